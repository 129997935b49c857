"""Selects the proxy for a registry from HTTPS_PROXY, HTTP_PROXY and NO_PROXY, which OLM sets for an operator.

NO_PROXY is written for Go programs, so it is interpreted as in golang.org/x/net/http/httpproxy.
"""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field

_PORTS = {"https": 443, "http": 80}


@dataclass(frozen=True, slots=True)
class Proxies:
    """The proxies by scheme, and the NO_PROXY entries. The repr hides the proxies, whose URLs may contain passwords."""

    by_scheme: Mapping[str, str] = field(default_factory=dict, repr=False)
    exceptions: tuple[str, ...] = ()

    def proxy_for(self, scheme: str, host: str, port: int | None = None) -> str:
        """Return the proxy URL for a server, or '' to connect directly. Loopback addresses never use a proxy."""
        proxy = self.by_scheme.get(scheme, "")
        if not proxy or is_loopback(host):
            return ""
        name = host.strip("[]").rstrip(".").lower()
        number = port or _PORTS.get(scheme, 0)
        return "" if any(_bypasses_proxy(entry, name, number) for entry in self.exceptions) else proxy


def read_proxies(environ: Mapping[str, str]) -> Proxies:
    """Read the proxy settings from the environment. Upper-case variables take precedence, as in Go."""

    def variable(name: str) -> str:
        return environ.get(name.upper(), "").strip() or environ.get(name, "").strip()

    chosen = {scheme: _url(variable(f"{scheme}_proxy")) for scheme in _PORTS}
    entries = (entry.strip().lower() for entry in variable("no_proxy").split(","))
    return Proxies({scheme: url for scheme, url in chosen.items() if url}, tuple(entry for entry in entries if entry))


def is_loopback(host: str) -> bool:
    """Return whether the host is `localhost` or a loopback address. IPv6 addresses may have brackets."""
    bare = host.strip("[]").rstrip(".").lower()
    if bare == "localhost":
        return True
    try:
        return ipaddress.ip_address(bare).is_loopback
    except ValueError:
        return False


def _url(text: str) -> str:
    """Add the default scheme to a value such as `proxy.example.com:3128`."""
    return text if not text or "://" in text else f"http://{text}"


def _bypasses_proxy(entry: str, host: str, port: int) -> bool:
    if entry == "*":
        return True
    if "/" in entry:
        return _in_network(entry, host)
    name, colon, number = entry.rpartition(":")
    if colon and number.isdigit() and (name.endswith("]") or ":" not in name):
        if int(number) != port:
            return False
        entry = name
    entry = entry.strip("[]").removeprefix("*")
    if entry.startswith("."):
        return host.endswith(entry)
    return host == entry or host.endswith(f".{entry}")


def _in_network(entry: str, host: str) -> bool:
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        return False
