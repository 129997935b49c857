"""Attach the user's terminal to the guest's serial console."""

import os
import select
import shutil
import socket
import sys
import termios
import tty
from pathlib import Path

LEAVE = b"\x1d"
"""Ctrl-], as in telnet and virsh."""


def join(serial: Path) -> None:
    """Forward bytes in both directions until the user presses Ctrl-] or either side closes."""
    line = socket.socket(socket.AF_UNIX)
    line.connect(str(serial))
    keyboard = sys.stdin.fileno()
    before = termios.tcgetattr(keyboard)
    try:
        tty.setraw(keyboard)
        line.sendall(b"\n")  # make the shell print its prompt again
        _pump(line, keyboard)
    finally:
        termios.tcsetattr(keyboard, termios.TCSADRAIN, before)
        line.close()
        print(file=sys.stderr)


def size() -> tuple[int, int]:
    """Return the terminal's rows and columns, which a serial line does not pass to the guest."""
    columns, rows = shutil.get_terminal_size()
    return rows, columns


def _pump(line: socket.socket, keyboard: int) -> None:
    sources: list[socket.socket | int] = [line, keyboard]
    while True:
        ready, _, _ = select.select(sources, [], [])
        if keyboard in ready:
            typed = os.read(keyboard, 1024)
            if not typed or LEAVE in typed:
                return
            line.sendall(typed)
        if line in ready:
            output = line.recv(65536)
            if not output:
                return
            os.write(sys.stdout.fileno(), output)
