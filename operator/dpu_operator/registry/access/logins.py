"""Selects a registry's credentials from a pull secret (`kubernetes.io/dockerconfigjson`)."""

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from dpu_operator.model.image_references import DOCKER_HUB, Reference
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed

KEY = ".dockerconfigjson"
_HUB_NAMES = ("docker.io", "index.docker.io", "registry-1.docker.io")


@dataclass(frozen=True, slots=True)
class RegistryLogin:
    """A user name and a password. The repr shows neither."""

    user: str = field(repr=False)
    password: str = field(repr=False)
    identity_token: str = field(default="", repr=False)
    """A refresh token that some registries, such as Azure's, issue instead of a password."""

    @property
    def basic(self) -> str:
        """The value of an Authorization header."""
        return "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode(errors="surrogateescape")).decode()


_UNREADABLE = RegistryLogin("", "")


@dataclass(frozen=True, slots=True)
class Logins:
    """The credentials of a pull secret, by `host[:port][/path]`. `problem` describes any invalid entries."""

    entries: Mapping[str, RegistryLogin] = field(default_factory=dict, repr=False)
    problem: str = ""

    def of(self, reference: Reference) -> RegistryLogin | None:
        """Return the entry with the longest path that contains the repository, as container engines do."""
        path = f"{reference.host}/{reference.repository}"
        while path:
            if path in self.entries:
                return self.entries[path]
            path = path.rpartition("/")[0]
        wildcards = sorted((key for key in self.entries if "*" in key), reverse=True)
        return next((self.entries[key] for key in wildcards if _matches_wildcard(key, reference)), None)


def parse_logins(pull_secret: Obj | None) -> Logins:
    """Parse a Secret of type kubernetes.io/dockerconfigjson. A missing Secret yields no credentials."""
    if pull_secret is None:
        return Logins()
    data = pull_secret.get("data")
    packed = data.get(KEY) if isinstance(data, dict) else None
    if not isinstance(packed, str):
        return Logins(problem=f"the pull secret has no {KEY}")
    try:
        document = json.loads(_decode_base64(packed))
    except (ValueError, RecursionError):
        document = None
    auths = document.get("auths") if isinstance(document, dict) else None
    if not isinstance(auths, dict):
        return Logins(problem=f"the {KEY} of the pull secret can't be read")
    found = {_normalize_key(key): _login(entry) for key, entry in auths.items()}
    broken = sorted(place for place, login in found.items() if login == _UNREADABLE)
    which = listed(broken)
    return Logins(
        {place: login for place, login in found.items() if login is not None and login != _UNREADABLE},
        problem=f"the pull secret's entry for {which} can't be read" if broken else "",
    )


def _login(entry: object) -> RegistryLogin | None:
    """Parse an entry. Return `_UNREADABLE` if it is invalid, and None if it has no credentials (a helper's entry)."""
    if not isinstance(entry, dict):
        return _UNREADABLE
    user, password, identity = (_text(entry, name) for name in ("username", "password", "identitytoken"))
    if not (user and isinstance(entry.get("password"), str)):
        try:
            packed = _decode_base64(_text(entry, "auth")).decode(errors="surrogateescape")
        except ValueError:
            packed = ""
        user, _, password = packed.partition(":") if ":" in packed else ("", "", "")
    if user or identity:
        # docker pads the password with NUL bytes
        return RegistryLogin(user, password.rstrip("\0"), identity)
    return _UNREADABLE if any(entry.get(name) for name in ("username", "password", "auth")) else None


def _text(entry: Mapping[str, object], name: str) -> str:
    value = entry.get(name)
    return value if isinstance(value, str) else ""


def _decode_base64(text: str) -> bytes:
    """Decode base64 that may be wrapped or lack padding. Nodes accept both when they pull images."""
    bare = "".join(text.split()).rstrip("=")
    return base64.b64decode(bare + "=" * (-len(bare) % 4), validate=True)


def _matches_wildcard(key: str, reference: Reference) -> bool:
    """Return whether a wildcard key matches the repository. As in the kubelet, `*` matches within one DNS label."""
    host, _, path = key.partition("/")
    parts = host.split(".")
    wanted = reference.host.split(".")
    inside = not path or f"{reference.repository}/".startswith(f"{path}/")
    return inside and len(parts) == len(wanted) and all(fnmatchcase(w, p) for w, p in zip(wanted, parts, strict=True))


def _normalize_key(key: str) -> str:
    """Normalize a key to `host[/path]`. Old tools write `https://index.docker.io/v1/`, which means the whole host."""
    bare = key.partition("://")[2] or key
    host, _, path = bare.strip("/").partition("/")
    host = DOCKER_HUB if host.lower() in _HUB_NAMES else host.lower()
    return f"{host}/{path}" if path and path not in ("v1", "v2") else host
