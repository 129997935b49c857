"""Checks the types of the fields that `admin_access` reads itself, so that any exception there is a bug.

Empty values count as missing. The other fields are left to the `kubernetes` package.
"""

from dpu_operator.model.kinds import Obj
from dpu_shared.errors import UserError

PATH_FIELDS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_TYPE_NAMES: dict[type, str] = {str: "a string", list: "a list", dict: "a mapping"}


def check_paths(entry: Obj) -> None:
    """Check the fields that name a file or a program."""
    require(entry, str, *PATH_FIELDS)
    require(entry, dict, "exec")
    require(entry.get("exec") or {}, str, "command")


def check_selected(cluster: Obj, user: Obj) -> None:
    """Check the other fields of the cluster and the user that are used."""
    require(cluster, str, "server", "proxy-url", "tls-server-name")
    require(user, str, "as", "as-uid")
    require(user, dict, "as-user-extra", "auth-provider")
    require(user.get("auth-provider", {}), dict, "config")
    require(user.get("exec", {}), str, "installHint")
    if not _is_string_list(user.get("as-groups", [])):
        raise invalid("as-groups", "a list of strings")
    for key, values in user.get("as-user-extra", {}).items():
        if not isinstance(key, str) or not _is_string_list(values):
            raise invalid("as-user-extra", "a mapping from strings to lists of strings")


def require(entry: Obj, expected: type, *fields: str) -> None:
    """Raise a UserError if one of the fields is set to a value of another type."""
    for field in fields:
        value = entry.get(field)
        if value and not isinstance(value, expected):
            raise invalid(field, _TYPE_NAMES[expected])
        if isinstance(value, str) and "\0" in value:
            raise invalid(field, "a string without NUL characters")


def invalid(field: str, expected: str) -> UserError:
    return UserError(f"The kubeconfig's field {field} has an invalid value.", f"Change it to {expected}.")


def _is_string_list(value: object) -> bool:
    return isinstance(value, list) and all(isinstance(each, str) for each in value)
