"""Parsing of JSON that users have saved or edited, with errors that point to the offending line."""

import json
from typing import Any

from dpu_shared.errors import UserError


def parse(text: str, *, what: str, remedy: str) -> Any:
    """Parse a JSON document, ignoring the byte order mark that some editors write.

    Args:
        text: the document.
        what: the document's name, used as the subject of error messages.
        remedy: the hint to show if the document is invalid.

    Raises:
        UserError: it is not valid JSON, or an object has a duplicate key.

    """
    if not text.strip("\ufeff \t\r\n"):
        raise UserError(f"{what} is empty.", remedy)
    try:
        return json.loads(text.removeprefix("\ufeff"), object_pairs_hook=_reject_duplicates)
    except json.JSONDecodeError as error:
        raise UserError(f"{what} is not valid JSON: in line {error.lineno}, {_lower(error.msg)}.", remedy) from error
    except _DuplicateKeyError as error:
        raise UserError(f"{what} has the duplicate key {error}.", remedy) from error
    except (ValueError, RecursionError) as error:
        raise UserError(
            f"{what} is not valid JSON: it is nested too deeply, or has a number that is too long.", remedy
        ) from error


class _DuplicateKeyError(Exception):
    pass


def _reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for key, value in pairs:
        if key in found:
            raise _DuplicateKeyError(json.dumps(key))
        found[key] = value
    return found


def _lower(text: str) -> str:
    return text[:1].lower() + text[1:]
