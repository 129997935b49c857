"""Client certificates and system CAs on platforms other than the images' Linux and Python."""

import errno
import os
import ssl
import stat
import tempfile
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from dpu_shared import tls
from tests.unit.operator.hostile_kubeconfigs import CA, CLIENT

PAIR = CLIENT.key + CLIENT.cert


class RecordingContext(ssl.SSLContext):
    def load_cert_chain(self, certfile, **options):
        self.path = Path(certfile)
        self.modes = [stat.S_IMODE(each.stat().st_mode) for each in (self.path, self.path.parent)]
        super().load_cert_chain(certfile, **options)


@pytest.fixture(params=["no function", "no system call", "no /proc"])
def without_memory_files(request, monkeypatch, tmp_path):
    if request.param == "no function":
        monkeypatch.delattr(os, "memfd_create", raising=False)
    elif request.param == "no system call":
        monkeypatch.setattr(os, "memfd_create", Mock(side_effect=OSError(errno.ENOSYS, "")), raising=False)
    else:
        monkeypatch.setattr(tls, "_OPEN_FILES", str(tmp_path / "proc"))


@pytest.fixture(autouse=True)
def folders(monkeypatch, tmp_path):
    """Neither folder exists until a test creates it."""
    monkeypatch.setattr(tls, "_TMPFS", str(tmp_path / "memory"))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "disk"))


@pytest.mark.parametrize("valid", [True, False])
@pytest.mark.parametrize("existing", [("memory", "disk"), ("disk",)])
def test_fallback_file_is_private_and_removed(without_memory_files, tmp_path, existing, valid):
    for name in existing:
        (tmp_path / name).mkdir()
    context = RecordingContext(ssl.PROTOCOL_TLS_CLIENT)
    with nullcontext() if valid else pytest.raises(ssl.SSLError):
        tls.load_pair(context, PAIR if valid else CLIENT.key)
    assert context.path.is_relative_to(tmp_path / existing[0])
    assert context.modes == [0o600, 0o700]
    assert list(tmp_path.glob("*/*")) == []


def test_only_the_fallback_needs_a_writable_folder():
    with nullcontext() if hasattr(os, "memfd_create") else pytest.raises(FileNotFoundError):
        tls.client_context(CA.cert, PAIR)


@pytest.mark.parametrize("overridden", [False, True])
def test_system_bundle_is_trusted_unless_overridden(monkeypatch, tmp_path, overridden):
    (tmp_path / "bundle").write_text(CA.cert)
    monkeypatch.setattr(tls, "_CA_BUNDLES", (str(tmp_path / "missing"), str(tmp_path / "bundle")))
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    if overridden:
        monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
    trusted = tls.system_context().get_ca_certs(binary_form=True)
    assert (ssl.PEM_cert_to_DER_cert(CA.cert) in trusted) is not overridden
