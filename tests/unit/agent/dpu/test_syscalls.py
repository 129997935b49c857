"""The fallbacks for a Python that was built for an old glibc."""

import os
import select
import subprocess

import pytest

from dpu_agent.dpu.syscalls import open_anonymous_file, open_pidfd


def test_pidfd_reports_the_exit(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        descriptor = open_pidfd(process.pid)
        assert not select.select([descriptor], [], [], 0)[0]
    assert select.select([descriptor], [], [], 0)[0]
    os.close(descriptor)
    with pytest.raises(ProcessLookupError):
        open_pidfd(process.pid)


def test_anonymous_file_has_no_path(monkeypatch):
    monkeypatch.delattr(os, "memfd_create", raising=False)
    with open_anonymous_file("tool") as file:
        assert os.fstat(file.fileno()).st_nlink == 0
