"""PyYAML's fastest safe loader. If pip had neither a wheel nor a compiler, PyYAML was installed without libyaml."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import yaml

if TYPE_CHECKING or hasattr(yaml, "CSafeLoader"):
    from yaml import CSafeLoader as SafeLoader
else:
    from yaml import SafeLoader

__all__ = ["NestingError", "SafeLoader", "parse_events", "yaml_errors"]


class NestingError(yaml.YAMLError):
    """libyaml 0.2.6 has reached its own limit of 1,000 levels. It reads ahead, so the caller may have seen none."""


@contextmanager
def yaml_errors() -> Iterator[None]:
    """Convert the built-in errors that PyYAML raises for input such as `!!bool maybe`. Wrap only the call of PyYAML."""
    try:
        yield
    except (ValueError, LookupError, AttributeError, TypeError, OverflowError, RecursionError):
        raise yaml.YAMLError("invalid value") from None


def parse_events(text: str) -> Iterator[yaml.Event]:
    """Yield the parser's events. Invalid input raises a YAMLError with either loader."""
    try:
        with yaml_errors():
            yield from yaml.parse(text, Loader=SafeLoader)
    except yaml.MarkedYAMLError as error:
        if error.problem == "exceeded maximum nesting depth":  # libyaml has no error codes
            raise NestingError from None
        raise
