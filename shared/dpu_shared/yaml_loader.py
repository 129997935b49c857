"""PyYAML's fastest safe loader. If pip had neither a wheel nor a compiler, PyYAML was installed without libyaml."""

from typing import TYPE_CHECKING

import yaml

if TYPE_CHECKING or hasattr(yaml, "CSafeLoader"):
    from yaml import CSafeLoader as SafeLoader
else:
    from yaml import SafeLoader

__all__ = ["SafeLoader"]
