"""Build expensive artifacts once: take a lock, build next to the target, and rename when complete.

Long steps show progress, because a silent build looks hung.
"""

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from tools.programs import processes
from tools.programs.errors import LabError
from tools.programs.progress import Progress

LINES = 12
"""The number of output lines to show when a program fails."""


def build_once(target: Path, what: str, make: Callable[[Path], None]) -> Path:
    """Return `target`, first building it with `make(temporary_path)` if it is missing. Builds are serialized."""
    if target.exists():
        return target
    with locked(target, what):
        if target.exists():
            return target
        unfinished = target.parent / f".{target.name}.new"
        _remove(unfinished)
        make(unfinished)
        unfinished.rename(target)
    return target


@contextmanager
def locked(target: Path, what: str) -> Iterator[None]:
    """Hold an exclusive machine-wide lock on `target`. Waiting processes get it in order."""
    target.parent.mkdir(parents=True, exist_ok=True)
    with (target.parent / f".{target.name}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            with Progress(f"waiting for another process: {what}"):
                fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def step(
    what: str,
    argv: Sequence[str | Path],
    *,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    accept: Callable[[int], bool] = lambda code: code == 0,
    share: Callable[[str], float] | None = None,
) -> str:
    """Run a program and show progress. Return its output, or raise LabError with the last lines.

    `share` returns the completed fraction, given the output so far.
    """
    output = _scratch()
    try:
        with output.open("wb") as sink, Progress(what) as progress:
            child = subprocess.Popen(
                processes.tied([str(word) for word in argv]),
                stdin=subprocess.DEVNULL,
                stdout=sink,
                stderr=subprocess.STDOUT,
                cwd=cwd,
                env=dict(os.environ) | dict(env or {}),
            )
            try:
                while child.poll() is None:
                    if share:
                        progress.update(share(output.read_text(errors="replace")))
                    with suppress(subprocess.TimeoutExpired):
                        child.wait(timeout=0.25)
            finally:
                if child.poll() is None:
                    child.terminate()
                    child.wait()
        log_text = output.read_text(errors="replace")
    except FileNotFoundError as error:
        raise LabError(
            f"{argv[0]} is not installed, and is needed for {what}.", "Install it, then try again."
        ) from error
    finally:
        output.unlink(missing_ok=True)
    if not accept(child.returncode):
        tail = "\n".join(log_text.strip().splitlines()[-LINES:])
        raise LabError(
            f"This failed: {what} ({argv[0]}, exit code {child.returncode}):\n{tail}\n", "Fix that and try again."
        )
    return log_text


def forget_old(current: Path, pattern: str, *, keep: int) -> None:
    """Delete artifacts built from other sources, keeping the newest `keep` to make switching branches cheap."""
    os.utime(current)
    with locked(current.parent / "forget", "removing old builds"):
        others = sorted(
            (path for path in current.parent.glob(pattern) if path != current), key=lambda path: path.stat().st_mtime
        )
        for path in others[: max(0, len(others) - keep)]:
            _remove(path)


def _scratch() -> Path:
    descriptor, name = tempfile.mkstemp(prefix="dpu-lab-", suffix=".log")
    os.close(descriptor)
    return Path(name)


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
