"""Tests for locating the machine's files, both on the machine itself and from a container."""

import errno
import os
from pathlib import Path

import pytest

from dpu_agent import paths


@pytest.mark.parametrize(
    ("path", "links", "real"),
    [
        ("/a/b", {}, "a/b"),
        ("/../../a", {}, "a"),
        ("/a/up/c", {"a/up": "../.."}, "c"),
        ("/a/abs/c", {"a/abs": "/x/../y/./z"}, "y/z/c"),
        ("/one", {"one": "two", "two": "/a/three", "a/three": "four"}, "a/four"),
    ],
    ids=["plain", "above the root", "a symlink above the root", "an absolute symlink", "a chain"],
)
def test_paths_never_escape_the_root(tmp_path, path, links, real):
    (tmp_path / "a").mkdir()
    for name, target in links.items():
        (tmp_path / name).symlink_to(target)
    assert paths.below(tmp_path, path) == tmp_path / real


def test_symlink_loop_is_detected(tmp_path):
    (tmp_path / "loop").symlink_to("/loop")
    with pytest.raises(OSError, match="/loop/x") as raised:
        paths.below(tmp_path, "/loop/x")
    assert raised.value.errno == errno.ELOOP


def test_special_file_neither_blocks_nor_leaks(tmp_path):
    os.mkfifo(tmp_path / "fifo")
    opened = len(list(Path("/proc/self/fd").iterdir()))
    assert paths.regular_file(tmp_path / "fifo", 1) is None
    with pytest.raises(IsADirectoryError):
        paths.regular_file(tmp_path, 1)
    assert len(list(Path("/proc/self/fd").iterdir())) == opened


def test_outside_a_container_the_root_is_the_root():
    assert paths.default_root() == Path("/")


def test_container_root_is_the_root_of_pid_1(tmp_path, monkeypatch):
    init = tmp_path / "init"
    init.mkdir()
    (tmp_path / "other").mkdir()
    (tmp_path / "host").symlink_to(init)
    monkeypatch.setattr(paths, "_INIT_ROOT", init)
    monkeypatch.setattr(paths, "_MOUNTED", tmp_path / "host")
    assert paths.default_root() == tmp_path / "host"
    assert paths.command_prefix(tmp_path / "host")[-1] == str(init), "where the machine's mounts are"
    assert paths.command_prefix(tmp_path / "other")[-1] == str(tmp_path / "other")
    assert paths.command_prefix(Path("/")) == ()
    monkeypatch.setattr(paths, "_MOUNTED", tmp_path / "other")
    assert paths.default_root() == Path("/"), "a folder /host that is something else"
    monkeypatch.setattr(paths, "_INIT_ROOT", tmp_path / "missing")
    assert paths.default_root() == Path("/")
