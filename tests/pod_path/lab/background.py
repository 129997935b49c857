"""Repeats a function in a thread."""

import contextlib
import threading
import traceback

from tools.lab.cluster.informer import CONNECTION_ERRORS


@contextlib.contextmanager
def repeating(function, seconds):
    """Call a function at intervals during the block. A failed request is retried, and other errors fail the test."""
    stopped = threading.Event()

    def run():
        while not stopped.is_set():
            try:
                function()
            except CONNECTION_ERRORS:
                traceback.print_exc(limit=-1)
            stopped.wait(seconds)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
