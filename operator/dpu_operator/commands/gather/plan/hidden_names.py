"""Replaces node names and addresses with pseudonyms, consistently, so related data can still be matched up."""

import base64
import binascii
import hmac
import ipaddress
import re
from collections.abc import Iterable
from functools import lru_cache

from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj

_PART = re.compile(r"[A-Za-z0-9]+")
_HEX = re.compile(r"(?<![0-9A-Fa-f])(?:[0-9A-Fa-f]{12}|[0-9A-Fa-f]{16})(?![0-9A-Fa-f])")
_MAC = re.compile(
    r"(?<![0-9A-Fa-f:-])(?:[0-9A-Fa-f]{2}(?P<gap>[:-]))(?:[0-9A-Fa-f]{2}(?P=gap)){4}[0-9A-Fa-f]{2}(?![0-9A-Fa-f:-])"
)
_IPV4 = re.compile(r"(?<![\w.])(?:[0-9]{1,3}\.){3}[0-9]{1,3}(?:/[0-9]{1,2}(?![0-9.]))?(?![\w]|\.[0-9])")
_IPV6 = re.compile(r"(?<![\w:.])(?=[0-9A-Fa-f]*:)[0-9A-Fa-f:]{3,39}(?:/[0-9]{1,3})?(?![\w:])")
_CERTIFICATE = re.compile(
    r"-----BEGIN CERTIFICATE-----(?P<body>[\sA-Za-z0-9+/=]+|(?:\\n|[A-Za-z0-9+/=])+)-----END CERTIFICATE-----"
)
_ADDRESS_IN_CERTIFICATE = re.compile(rb"\x87(?:\x04....|\x10.{16})", re.DOTALL)
_NODE_NAMES = ("Hostname", "InternalDNS", "ExternalDNS")
KEPT_BITS = {4: 8, 6: 16}
"""Leading bits of an address that are kept, so its range (private, link-local) remains recognizable."""

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


def node_names(nodes: Iterable[Obj]) -> set[str]:
    """Return the nodes' Kubernetes names, host names and DNS names."""
    return {
        name
        for node in nodes
        for name in (
            name_of(node),
            text_at(node, "metadata", "labels", "kubernetes.io/hostname"),
            *(
                text_at(each, "address")
                for each in list_at(node, "status", "addresses")
                if text_at(each, "type") in _NODE_NAMES
            ),
        )
        if name and not _IPV4.fullmatch(name)
    }


def node_macs(nodes: Iterable[Obj]) -> set[str]:
    """Return the MAC addresses in the nodes' annotations. They also occur within names, such as interface names."""
    notes = (str(value) for node in nodes for value in map_at(node, "metadata", "annotations").values())
    return {match[0] for note in notes for match in _MAC.finditer(note)}


class HiddenNames:
    """Replaces node names, IP addresses and MAC addresses in strings.

    Args:
        key: a random key for this run.
        names: the node names. Their first DNS labels are also replaced, unless these are plain words.
        macs: MAC addresses that may occur within names, without separators.

    """

    def __init__(self, key: bytes, names: Iterable[str], macs: Iterable[str] = ()) -> None:
        self._key = key
        self._names = _numbered(key, names)
        self._longest = max((len(_PART.findall(name)) for name in self._names), default=0)
        firsts = {re.escape(_PART.findall(name)[0]) for name in self._names}
        self._word = re.compile(
            rf"(?<![A-Za-z0-9])(?:{'|'.join(sorted(firsts)) or '(?!)'})(?![A-Za-z0-9])(?:[._-]+[A-Za-z0-9]+)*"
        )
        self._macs = {form: self._mac(form) for mac in map(_digits, macs) for form in _forms(mac)}
        self._renamed = lru_cache(maxsize=1 << 16)(self._rename)
        self._readdressed = lru_cache(maxsize=1 << 16)(self._readdress)

    def text(self, text: str) -> str:
        """Return the text with pseudonyms in place of names and addresses."""
        if "CERTIFICATE" in text:
            text = _CERTIFICATE.sub(self._certificate, text)
        text = _MAC.sub(lambda match: self._mac(match[0]), text)
        if self._macs:
            text = _HEX.sub(lambda match: self._macs.get(match[0].lower(), match[0]), text)
        text = self._word.sub(lambda match: self._renamed(match[0]), text)
        text = _IPV4.sub(lambda match: self._readdressed(match[0]), text)
        if "::" in text or text.count(":") > 6:
            text = _IPV6.sub(lambda match: self._readdressed(match[0]), text)
        return text

    def _rename(self, word: str) -> str:
        """Replace every node name within a compound word, whose parts are joined by `.`, `_` or `-`."""
        parts = list(_PART.finditer(word))
        found = ""
        done = 0
        index = 0
        while index < len(parts):
            begin = parts[index].start()
            for last in range(min(len(parts), index + self._longest), index, -1):
                end = parts[last - 1].end()
                if other := self._names.get(word[begin:end]):
                    found = f"{found}{word[done:begin]}{other}"
                    done = end
                    index = last - 1
                    break
            index += 1
        return found + word[done:]

    def _mac(self, mac: str) -> str:
        """Return a locally administered MAC address with the same length and separator."""
        gap = mac[2] if mac[2] in ":-" else ""
        code = hmac.digest(self._key, _digits(mac).encode(), "sha256").hex()
        return gap.join(("02", *(code[at : at + 2] for at in range(0, len(_digits(mac)) - 2, 2))))

    def _readdress(self, text: str) -> str:
        """Return the pseudonym of an IP address or subnet."""
        plain, slash, bits = text.partition("/")
        try:
            address = ipaddress.ip_address(plain)
        except ValueError:
            return text
        if address.is_loopback or address.is_unspecified or address.is_multicast or _is_netmask(address):
            return text
        other = self._pseudonym(address)
        if slash and int(bits) <= address.max_prefixlen:
            size = address.max_prefixlen - int(bits)
            if int(address) >> size << size == int(address):  # a subnet's own address ends in zeros
                other = type(address)(int(other) >> size << size)
        return f"{other}{slash}{bits}"

    def _pseudonym(self, address: Address) -> Address:
        """Map an address so that common prefixes are preserved, which keeps the members of a subnet together."""
        size = address.max_prefixlen
        kept = KEPT_BITS[address.version]
        value = int(address)
        flips = 0
        for length in range(kept, size):
            prefix = f"{address.version}/{length}/{value >> (size - length)}"
            flips = flips << 1 | _bit(self._key, prefix)
        return type(address)(value ^ flips)

    def _certificate(self, match: re.Match[str]) -> str:
        """Remove a certificate that contains a node name or an IP address. CA certificates usually contain neither."""
        body = match["body"].replace("\\n", "")
        try:
            raw = base64.b64decode("".join(body.split()))
        except (binascii.Error, ValueError):
            return match[0]
        plain = raw.decode("latin-1")
        identifying = _ADDRESS_IN_CERTIFICATE.search(raw) or any(
            self._renamed(word[0]) != word[0] for word in self._word.finditer(plain)
        )
        return "(certificate removed to hide names)" if identifying else match[0]


@lru_cache(maxsize=1 << 18)
def _bit(key: bytes, prefix: str) -> int:
    return hmac.digest(key, prefix.encode(), "sha256")[0] & 1


def _digits(mac: str) -> str:
    return mac.replace(":", "").replace("-", "").lower()


def _forms(mac: str) -> tuple[str, ...]:
    """Return the forms of a MAC address within names: as it is, and expanded to eight bytes."""
    return mac, f"{mac[:6]}0300{mac[6:]}", f"{mac[:6]}fffe{mac[6:]}"


def _is_netmask(address: Address) -> bool:
    """Return whether the address is a netmask, such as 255.255.0.0."""
    value = int(address) ^ (1 << address.max_prefixlen) - 1
    return value & (value + 1) == 0


def _numbered(key: bytes, names: Iterable[str]) -> dict[str, str]:
    """Assign `node-1`, `node-2`, … in a random order. A name's first DNS label gets the same pseudonym."""
    whole = sorted(set(names), key=lambda name: hmac.digest(key, name.encode(), "sha256"))
    found = {name: f"node-{number}" for number, name in enumerate(whole, 1)}
    for name in whole:
        short = name.partition(".")[0]
        if re.search(r"[0-9-]", short):  # a plain word such as `worker` would match everywhere
            found.setdefault(short, found[name])
    return found
