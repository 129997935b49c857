"""Tests for the configuration file: any invalid file gives a clear message, and the last good one is kept."""

import os
import sys

import pytest

from dpu_agent import config
from dpu_agent.machine import MachineError
from dpu_shared.host_config import PATH, VARIABLE, HostConfig, Mode
from tests.unit.agent.fakes import configured

OTHER = HostConfig(bridge="br-dpu", mode=Mode.REPORT_ONLY)


def the_file(root):
    return root / PATH.lstrip("/")


def the_memory(root):
    return root / config.LAST_GOOD.lstrip("/")


def test_a_good_file_is_read(tmp_path):
    found = config.read(configured(tmp_path, OTHER))
    assert (found.current, found.problem, found.last_good) == (OTHER, "", None)


def test_environment_overrides_the_file(tmp_path, monkeypatch):
    root = configured(tmp_path)
    monkeypatch.setenv(VARIABLE, OTHER.to_json())
    found = config.read(root)
    assert (found.current, found.at_boot) == (OTHER, False)
    monkeypatch.setenv(VARIABLE, "")
    found = config.read(root)
    assert (found.current, found.problem) == (None, "The host configuration is empty.")
    assert VARIABLE in found.hint, "there is no file that could be restored"
    assert not found.at_boot, "no reboot brings another one"


def test_missing_file_is_not_a_parse_error(tmp_path):
    found = config.read(tmp_path)
    assert (found.current, found.problem, found.hint) == (None, "", "")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "is empty"),
        (b'{"a": 1,\n"a": 2}', 'has the duplicate key "a"'),
        (b"\xff\xfe\x00", "not UTF-8"),
        (b'{"a": ' * 10_000, "nested too deeply" if sys.version_info < (3, 14) else "not valid JSON"),
        (b"{" + b" " * config.LIMIT + b"}", "larger than 64 KiB"),
        (b'{"schemaVersion": 99}', "schema version 99"),
        (HostConfig().to_json().replace("Enforce", "Perhaps").encode(), "mode"),
    ],
)
def test_invalid_file_has_message_and_hint(tmp_path, content, message):
    the_file(configured(tmp_path)).write_bytes(content)
    found = config.read(tmp_path)
    assert found.current is None
    assert message in found.problem
    assert PATH in found.problem
    assert found.problem.endswith(".")
    assert found.hint.endswith(".")


def test_a_file_that_an_editor_saved_with_a_byte_order_mark_is_read(tmp_path):
    the_file(configured(tmp_path)).write_text("\ufeff" + OTHER.to_json().replace("\n", "\r\n"))
    assert config.read(tmp_path).current == OTHER


def test_directory_is_reported(tmp_path):
    the_file(tmp_path).mkdir(parents=True)
    assert "not a regular file" in config.read(tmp_path).problem


def test_fifo_does_not_block(tmp_path):
    the_file(tmp_path).parent.mkdir(parents=True)
    os.mkfifo(the_file(tmp_path))
    assert "not a regular file" in config.read(tmp_path).problem


def test_symlink_loop_is_reported(tmp_path):
    the_file(tmp_path).parent.mkdir(parents=True)
    the_file(tmp_path).symlink_to(the_file(tmp_path))
    assert "cannot be opened" in config.read(tmp_path).problem


def test_last_good_is_available_if_file_is_invalid(tmp_path):
    configured(tmp_path, OTHER)
    config.keep(tmp_path, OTHER)
    the_file(tmp_path).write_text("{")
    found = config.read(tmp_path)
    assert (found.current, found.last_good) == (None, OTHER)


def test_corrupt_last_good_is_ignored(tmp_path):
    config.keep(configured(tmp_path), OTHER)
    the_memory(tmp_path).write_bytes(b"\x00" * 4096)
    found = config.read(tmp_path)
    assert found.last_good is None
    assert found.current is not None


def test_reading_leaves_nothing_behind(tmp_path):
    configured(tmp_path)
    before = sorted(tmp_path.rglob("*"))
    config.read(tmp_path)
    assert sorted(tmp_path.rglob("*")) == before


def test_last_good_is_replaced_atomically(tmp_path):
    config.keep(tmp_path, HostConfig())
    (the_memory(tmp_path).parent / ".host-config.json.new").write_text("what a power failure left behind")
    config.keep(tmp_path, OTHER)
    assert config.read(tmp_path).last_good == OTHER
    assert [one.name for one in the_memory(tmp_path).parent.iterdir()] == ["host-config.json"]


def test_the_same_configuration_is_not_written_again(tmp_path):
    config.keep(tmp_path, OTHER)
    written = the_memory(tmp_path).stat()
    config.keep(tmp_path, OTHER)
    assert the_memory(tmp_path).stat().st_ino == written.st_ino


def test_unwritable_location_is_reported(tmp_path):
    (tmp_path / "var").write_text("a file where the folder should be")
    with pytest.raises(MachineError, match="could not be saved to /var/lib/dpu-network-operator"):
        config.keep(tmp_path, OTHER)
