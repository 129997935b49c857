"""Plants secrets everywhere that people and programs leave them, and searches gathered files for them.

The search is independent of how the product redacts: it decodes and decompresses everything that it can.
"""

import base64
import binascii
import contextlib
import gzip
import json
import re
import urllib.parse
import zlib
from collections.abc import Callable

from tests import libyaml as yaml

Object = dict[str, object]
Make = Callable[[], str]
"""Returns a new, unique secret."""


def encode_base64(text):
    return base64.b64encode(text.encode()).decode()


def kubeconfig(secret):
    user = {
        "token": secret(),
        "password": secret(),
        "client-key-data": encode_base64(private_key(secret)),
    }
    env = [{"name": "AWS_SECRET_ACCESS_KEY", "value": secret()}]
    user |= {"exec": {"command": "login", "args": ["--token", secret(), f"--password={secret()}"], "env": env}}
    cluster = {"server": "https://api.example.com:6443", "proxy-url": f"http://me:{secret()}@proxy.example.com:3128"}
    named = {"clusters": [{"name": "a", "cluster": cluster}], "users": [{"name": "a", "user": user}]}
    context = {"contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}], "current-context": "a"}
    return yaml.safe_dump({"apiVersion": "v1", "kind": "Config", **named, **context})


def private_key(secret):
    lines = "\n".join(encode_base64(secret()) for _ in range(3))
    return f"-----BEGIN RSA PRIVATE KEY-----\n{lines}\n-----END RSA PRIVATE KEY-----\n"


def pull_secret(secret):
    logins = {host: {"auth": encode_base64(f"robot:{secret()}")} for host in ("quay.io", "registry.example.com")}
    return json.dumps({"auths": logins})


def jwt(secret):
    head, body = (
        base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=")
        for part in ({"alg": "RS256"}, {"sub": secret()})
    )
    return f"{head}.{body}.{base64.urlsafe_b64encode(secret().encode()).decode().rstrip('=')}"


def texts(secret):
    """Yield samples of logs, scripts and configuration files that contain secrets."""
    yield f"level=info msg=connecting password={secret()} user=admin"
    yield f'I1221 00:33:34.123 12 x.go:1] "Login" token="{secret()} {secret()}" attempt=3'
    yield f"Authorization: Bearer {secret()}"
    yield f'curl -H "Authorization: Basic {encode_base64("me:" + secret())}" https://api.example.com'
    yield f"curl -u admin:{secret()} https://api.example.com/x"
    yield f"GET https://me:{secret()}@registry.example.com/v2/ 401"
    yield f"HTTPS_PROXY=http://me:{secret()}@proxy.example.com:3128"
    yield f"a token {jwt(secret)} was shown"
    yield f"export DB_PASSWORD='{secret()}'; export API_KEY={secret()}"
    yield f"client_secret: {secret()} {secret()}"
    yield f"ipsec_psk = {secret()}"
    yield f"run --password {secret()} --token-file /var/run/token"
    yield json.dumps({"msg": "x", "credentials": {"password": secret(), "apiKey": secret()}})
    yield json.dumps({"inner": json.dumps({"access_token": secret(), "refreshToken": secret()})})
    yield "map[password:" + secret() + " user:me]"
    yield private_key(secret)
    yield json.dumps({"key": private_key(secret)})
    yield "2026-12-21T00:00:00Z " + private_key(secret).replace("\n", "\n2026-12-21T00:00:00Z ")
    yield pull_secret(secret)
    yield kubeconfig(secret)
    yield yaml.safe_dump({"env": [{"name": "REGISTRY_TOKEN", "value": secret()}], "args": ["--secret", secret()]})
    yield f"password: |\n  {secret()}\n  {secret()}\nuser: me"


def encoded(text):
    """Yield the text in each of the encodings that are used to embed one file in another."""
    yield text
    yield encode_base64(text)
    yield base64.encodebytes(text.encode()).decode()
    yield f"data:,{urllib.parse.quote(text)}"
    yield f"data:text/plain;charset=utf-8;base64,{encode_base64(text)}"
    yield f"data:;base64,{base64.b64encode(gzip.compress(text.encode())).decode()}"


def decoded_layers(raw, seen, depth=6):
    """Yield the bytes and everything encoded or compressed in them, except what is already in `seen`."""
    if depth == 0 or raw in seen:
        return
    seen.add(raw)
    yield raw
    if raw.startswith(b"\x1f\x8b"):
        yield from decoded_layers(unpacked(raw), seen, depth - 1)
    if b"%" in raw:
        yield from decoded_layers(urllib.parse.unquote_to_bytes(raw), seen, depth - 1)
    for run in set(re.findall(rb"(?:[A-Za-z0-9+/]{60,80}\s+)*[A-Za-z0-9+/_-]{12,}={0,2}", raw)):
        bare = b"".join(run.split()).rstrip(b"=").replace(b"-", b"+").replace(b"_", b"/")
        for begin in range(4):  # the base64 may be preceded by other letters
            piece = bare[begin:]
            try:
                yield from decoded_layers(base64.b64decode(piece + b"=" * (-len(piece) % 4)), seen, depth - 1)
            except binascii.Error:
                continue


def unpacked(raw):
    """Decompress gzip up to the first error. The data may be damaged by URL-decoding, or only look like gzip."""
    unpacker = zlib.decompressobj(wbits=31)
    plain = bytearray()
    with contextlib.suppress(zlib.error):
        for byte in raw:
            plain += unpacker.decompress(bytes([byte]))
    return bytes(plain)


def leaked(files, secrets):
    """Return which secrets occur in which files."""
    seen = set()
    secret_pattern = re.compile(b"|".join(re.escape(secret.encode()) for secret in secrets))
    return sorted(
        {
            f"{found.decode()} ({secrets[found.decode()]}) in {path}"
            for path, raw in files.items()
            for plain in decoded_layers(raw, seen)
            for found in secret_pattern.findall(plain)
        }
    )
