"""Loads an administrator's kubeconfig, so that commands connect wherever kubectl connects.

The `kubernetes` package resolves the server, the TLS settings and the credential: files, embedded data, exec plugins,
OIDC and basic authentication. The code here covers what the package lacks or does differently from kubectl, and says
so in each case. These files are trusted; a kubeconfig in a Secret goes through `vetting` instead.
"""

import copy
import datetime as dt
import logging.handlers
import os
import re
import shlex
import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml
from yarl import URL

from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig import certificates, field_types, vetting
from dpu_operator.kube.kubeconfig.field_types import PATH_FIELDS
from dpu_operator.kube.kubeconfig.own_cluster import in_a_pod, pod_access, pod_namespace
from dpu_operator.kube.login import Login, LoginCredential
from dpu_operator.kube.proxies import read_proxies
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_shared import kubeconfig, tls
from dpu_shared.errors import InternalError, UserError
from dpu_shared.yaml_loader import SafeLoader, yaml_errors

_STATIC_CREDENTIALS = {"token", "tokenFile", "username", "client-certificate", "client-certificate-data"}
_LOG_IN = "Check that `kubectl get nodes` works with it, and log in again."
_SECRET_OPTION = re.compile(r"\A(--[a-z-]*(?:secret|password|token)=)[\w.~+/=-]+\Z")
"""An argument such as kubelogin's --oidc-client-secret. A value that could hide code does not match."""
_CONTEXTS_SHOWN = 10
_LOADING = threading.Lock()
"""Renewals run in threads. The package caches its temporary files globally, and plugins share the terminal."""


def admin_access(
    paths: str | None, context: str = "", *, lasting: bool = False, announce: Callable[[str], None] = lambda _: None
) -> Access:
    """Return the server and identity that kubectl would use.

    Args:
        paths: one or more kubeconfigs, as in `$KUBECONFIG`. Default: `~/.kube/config`, else the pod's ServiceAccount.
        context: the context to use instead of the current one.
        lasting: for the operator, which neither renews its credential nor repeats requests. Plugins are rejected.
        announce: called beforehand with the program that the kubeconfig runs, or the file whose content it sends.

    Raises:
        UserError: there is no usable kubeconfig.

    """
    selected = _select(paths, context)
    if selected is None:
        return pod_access() if lasting else pod_access().with_retries()
    for use in _local_uses(selected["user"]):
        announce(use)
    source = _Source(selected, context)
    access = source.load(lasting=lasting)
    if lasting:
        return access
    # The client itself follows a token file.
    login = None if access.token_file else Login(_credential(access), source.reload)
    return replace(access, login=login, retries=True)


class _Source:
    """Loads the credentials of one context. Its server, CA and proxy stay as they were when the command started."""

    def __init__(self, selected: Obj, context: str) -> None:
        self._selected = selected
        self._requested = context
        # The package stores refreshed OIDC tokens in this copy. The file's refresh token may be valid only once.
        self._user: Obj = copy.deepcopy(selected["user"])

    def load(self, *, lasting: bool = False) -> Access:
        with _LOADING, _reported_for(self._selected["files"]):
            return _load(self._selected["cluster"], self._user, lasting=lasting)

    def reload(self) -> LoginCredential:
        """Run the plugin again, or pick up a new login from the kubeconfig."""
        if (user := self._read_user()) and user != self._selected["user"]:
            self._selected["user"] = user
            self._user = copy.deepcopy(user)
        return _credential(self.load())

    def _read_user(self) -> Obj | None:
        """Return the user that the kubeconfig now has for the same server, or None."""
        files = self._selected["files"]
        # The original context goes first, because `kubectl config use-context` may have selected another meanwhile.
        for context in (self._selected["name"], self._requested):
            with suppress(UserError, OSError):
                if any(path.is_fifo() or path.is_char_device() for path in map(Path, files.split(os.pathsep))):
                    return None  # a second read could block
                found = _select(files, context)
                if found and found["cluster"].get("server") == self._selected["cluster"]["server"]:
                    return dict(found["user"])
        return None


def _credential(access: Access) -> LoginCredential:
    return LoginCredential(access.auth_scheme, access.token, access.pair_pem, access.tls_context(), access.expires)


def _local_uses(user: Obj) -> Iterator[str]:
    if "tokenFile" in user:
        yield f"sends the content of {user['tokenFile']} to its server"
    if "exec" in user and not user.keys() & _STATIC_CREDENTIALS:
        plugin = user["exec"]
        # A variable such as LD_PRELOAD can choose code too. Its value may be a secret.
        variables = [f"{text_at(each, 'name')}=…" for each in list_at(plugin, "env")]
        words = (_SECRET_OPTION.sub(r"\1…", str(word)) for word in (plugin.get("command"), *list_at(plugin, "args")))
        yield f"runs {' '.join([*variables, shlex.join(words)])}"


def admin_namespace(paths: str | None, context: str = "") -> str:
    """Return the namespace that kubectl would use for these arguments."""
    selected = _select(paths, context)
    return str(selected.get("namespace", "default")) if selected else pod_namespace()


def _select(paths: str | None, context: str) -> Obj | None:
    """Return the context with its cluster and user filled in, or None if the pod's ServiceAccount applies."""
    home = Path(os.environ.get("HOME", "/"), ".kube", "config")  # a container's user may have no home directory
    named = [Path(path) for path in (paths or "").split(os.pathsep) if path]
    files = [path for path in named or [home] if os.path.exists(path)]  # noqa: PTH110 - Path.exists can raise
    if not files and not context and (not named or (in_a_pod() and paths == os.environ.get("KUBECONFIG"))):
        return None
    names = os.pathsep.join(map(str, named or [home]))
    if not files and len(named) != 1:
        raise UserError(f"There is no kubeconfig at {names}.", "Name the kubeconfig in an option, or in KUBECONFIG.")
    current, entries = _merge(files or named)
    with _reported_for(names):
        context = context or current
        if context not in entries["context"]:
            known = list(entries["context"])
            raise UserError(
                f"There is no context {context!r}." if context else "The kubeconfig has no current-context.",
                f"Use one of these: {listed(known, _CONTEXTS_SHOWN)}." if known else "Use another kubeconfig.",
            )
        found: Obj = entries["context"][context]
        field_types.require(found, str, "cluster", "user")
        return (
            found
            | {kind: entries[kind].get(found.get(kind, ""), {}) for kind in ("cluster", "user")}
            | {"files": names, "name": context}
        )


def _merge(files: list[Path]) -> tuple[str, dict[str, Obj]]:
    """Return the current context's name, and all contexts, clusters and users by name. The first definition wins.

    The package's own merge takes the last current-context, fails on an empty file, and does not expose the users.
    """
    current = ""
    entries: dict[str, Obj] = {"context": {}, "cluster": {}, "user": {}}
    for path in files:
        try:
            raw = path.read_bytes()
        except OSError as error:
            raise UserError(f"The kubeconfig {path} can't be read: {error.strerror}.", "Name another one.") from None
        with _reported_for(str(path)):
            try:
                with yaml_errors():
                    document = yaml.load(raw, Loader=SafeLoader)  # noqa: S506 - it is safe
            except yaml.YAMLError:
                document = ""
            if document is None and len(files) > 1:
                continue
            if not isinstance(document, dict):
                document = kubeconfig.read_document(raw)  # explains the problem without quoting secrets
            current = current or kubeconfig.text_of(document, "current-context")
            for kind, by_name in entries.items():
                field_types.require(document, list, f"{kind}s")
                for entry in document.get(f"{kind}s") or ():
                    if isinstance(entry, dict):
                        field_types.require(entry, dict, kind)
                        fields = _normalize(entry.get(kind) or {}, path.absolute().parent)
                        by_name.setdefault(kubeconfig.text_of(entry, "name"), fields)
    return current, entries


def _normalize(entry: Obj, folder: Path) -> Obj:
    """Drop empty fields, which the package would treat as set, and resolve paths against the kubeconfig's folder."""
    field_types.check_paths(entry)
    entry = {key: str(folder / value) if key in PATH_FIELDS else value for key, value in entry.items() if value}
    if os.sep in text_at(entry, "exec", "command"):
        entry["exec"] = entry["exec"] | {"command": str(folder / entry["exec"]["command"])}
    return entry


def _load(cluster: Obj, user: Obj, *, lasting: bool) -> Access:
    vetting.reject_redacted(cluster, user)
    field_types.check_selected(cluster, user)
    server = cluster.get("server", "")
    url = _parse_url(server if "://" in server else f"https://{server}")
    if not url.host or url.scheme not in ("http", "https"):
        raise UserError(
            "The context has no cluster with a valid server address.", "Check it with `kubectl config view`."
        )
    server = f"{url.scheme}://{url.host_subcomponent}:{url.port}{url.raw_path.rstrip('/')}"
    # The package's rules for proxy variables differ from Go's: it uses ALL_PROXY, and proxies loopback addresses.
    proxy = cluster.get("proxy-url") or read_proxies(os.environ).proxy_for(url.scheme, url.host, url.port)
    if proxy and not _parse_url(proxy):
        raise UserError("The proxy's address is not a valid URL.", "Check proxy-url, HTTPS_PROXY and HTTP_PROXY.")
    if proxy and URL(proxy).scheme not in ("http", "https"):
        raise UserError("Only http and https proxies are supported.", "Use one, or connect through `kubectl proxy`.")
    access = Access(server, "", proxy_url=proxy, trusted=True, **_impersonation(user))
    if url.scheme == "http":  # such as `kubectl proxy`; like kubectl, send no credential without TLS
        return access
    # The package writes keys to files and keeps them until exit. Give it a folder, in memory if possible.
    user = _prepare_user(user, lasting=lasting)
    with _file_errors(cluster, user), tls.private_folder() as folder:
        loaded, expires = _run_loader(cluster | {"server": server}, user, folder)
        ca, certificate, key = (
            Path(name).read_bytes() if name else b"" for name in (loaded.ssl_ca_cert, loaded.cert_file, loaded.key_file)
        )
    scheme, _, token = loaded.api_key.get("BearerToken", "Bearer").strip().partition(" ")
    if not token and not certificate:
        raise UserError("The kubeconfig carries no credential for this context.", _LOG_IN)
    certificate_pem, key_pem, _ = certificates.client_pair(certificate, key) if certificate else ("", "", None)
    access = replace(
        access,
        ca_pem=certificates.ca_bundle(ca, require_ca=False) if ca else "",
        insecure=not loaded.verify_ssl and not ca,
        tls_server_name=loaded.tls_server_name or "",
        client_cert_pem=certificate_pem,
        client_key_pem=key_pem,
        expires=expires,
        auth_scheme=scheme,
        token=token and certificates.checked_token(token),
        token_file=user.get("tokenFile", ""),  # the package reads it only once
    )
    return vetting.check_tls(access)


def _parse_url(text: str) -> URL:
    """Return the URL, or an empty one if it is invalid."""
    try:
        url = URL(text)
        _ = url.host, url.port  # parsed on first use
    except ValueError:
        return URL()
    return url


def _impersonation(user: Obj) -> Obj:
    """Return the impersonation fields of `Access`. The package ignores them."""
    extra = user.get("as-user-extra", {})
    headers = [(f"Impersonate-Extra-{quote(key, safe='')}", value) for key in extra for value in extra[key]]
    headers += [("Impersonate-Uid", user["as-uid"])] if "as-uid" in user else []
    return {"as_user": user.get("as", ""), "as_groups": tuple(user.get("as-groups", ())), "as_extra": tuple(headers)}


def _prepare_user(user: Obj, *, lasting: bool) -> Obj:
    if user.keys() & _STATIC_CREDENTIALS:  # kubectl then skips the plugin; the package would run it
        user = {key: value for key, value in user.items() if key != "exec"}
    if lasting and user.keys() & {"exec", "auth-provider"}:
        raise UserError(
            "The kubeconfig gets its credential from a plugin, and it would expire while the operator runs.",
            "Use a token or a client certificate of an account that was created for the operator.",
        )
    if "exec" in user and not shutil.which(command := text_at(user, "exec", "command")):
        raise UserError(
            f"The kubeconfig gets its credential from {command}, which is not installed or not executable.",
            user["exec"].get("installHint") or "Install it, or use another kubeconfig.",
        )
    if provider := user.get("auth-provider"):
        # Without a CA the package would not verify the OIDC provider's certificate. It also requires a client secret.
        defaults = {"idp-certificate-authority": tls.system_ca_file(), "client-secret": ""}
        provider["config"] = defaults | (provider.get("config") or {})
    return user


def _run_loader(cluster: Obj, user: Obj, folder: str) -> tuple[Any, dt.datetime | None]:
    """Return the package's `Configuration` for this cluster and user, and when a plugin's credential expires."""
    from kubernetes import client  # noqa: PLC0415 - slow to import, and not needed in a pod
    from kubernetes.config.kube_config import KubeConfigLoader  # noqa: PLC0415

    document = {
        "contexts": [{"name": "selected", "context": {"cluster": "selected", "user": "selected"}}],
        "clusters": [{"name": "selected", "cluster": cluster}],
        "users": [{"name": "selected", "user": user}],
    }
    loaded = client.Configuration()
    # The package only logs the failure of an exec plugin, and continues without a credential.
    log = logging.handlers.BufferingHandler(capacity=100)
    log.setLevel(logging.ERROR)
    thread = threading.get_ident()
    log.addFilter(lambda record: record.thread == thread)
    logging.root.addHandler(log)
    try:
        loader: Any = KubeConfigLoader(document, "selected", temp_file_path=folder)  # type: ignore[no-untyped-call]
        loader.load_and_set(loaded)
    except Exception as error:  # the package does not validate its input, so any exception is possible
        kind = type(error).__name__
        if "auth-provider" in user:
            raise UserError(f"The auth-provider's token can't be refreshed ({kind}).", _LOG_IN) from None
        if isinstance(error, OSError):
            raise
        raise UserError(
            f"The Python package kubernetes can't load this context ({kind}).",
            "Run `kubectl get nodes` to find an invalid field. If kubectl works, please report this as a bug.",
        ) from None
    finally:
        logging.root.removeHandler(log)
    if log.buffer and "exec" in user:
        # On a terminal the plugin has printed its own error, and the package's message is not about the plugin.
        message = log.buffer[0].getMessage().rstrip(".")
        cause = f": {message.removeprefix('exec: ')}" if message.startswith(("exec: ", "[Errno")) else ""
        raise UserError(f"The credential plugin {user['exec']['command']} failed{cause}.", _LOG_IN)
    return loaded, getattr(loader, "expiry", None)


@contextmanager
def _file_errors(cluster: Obj, user: Obj) -> Iterator[None]:
    """Report an I/O error, either of a file that the kubeconfig names or of a temporary one."""
    named = [entry[field] for entry in (cluster, user) for field in PATH_FIELDS if field in entry]
    try:
        for path in named:
            Path(path).stat()  # the package raises no OSError for a missing file
        yield
    except OSError as error:
        if os.path.normpath(error.filename or "") not in map(os.path.normpath, named):
            raise vetting.temporary_file_error(error) from None
        raise UserError(
            f"The kubeconfig names the file {error.filename}, which can't be read: {error.strerror}.",
            "Correct the path in it, or the file's permissions.",
        ) from None


@contextmanager
def _reported_for(files: str) -> Iterator[None]:
    """Add the kubeconfigs' names to a UserError. Report any other exception as a bug, without quoting secrets."""
    try:
        yield
    except UserError as error:
        raise UserError(f"{files}: {error.message}", error.hint) from None
    except Exception as error:  # noqa: BLE001 - its message may quote secrets
        raise InternalError.replacing(error, "loading the kubeconfig") from None
