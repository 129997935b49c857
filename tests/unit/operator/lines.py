"""Measures work as the number of Python lines executed, which does not depend on the machine's load."""

import contextlib
import gc
import sys
from collections import Counter


@contextlib.contextmanager
def counted_lines():
    """Yield a Counter of executed lines, keyed by function name."""
    lines = Counter()

    def count(frame, *_):
        lines[frame.f_code.co_qualname] += 1
        return count

    before = sys.gettrace()
    gc.disable()  # a collection would run finalizers of objects left by other tests
    sys.settrace(count)
    try:
        yield lines
    finally:
        sys.settrace(before)
        gc.enable()
