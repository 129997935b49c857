"""Work, counted in lines of Python that are run, which no other load changes."""

import contextlib
import gc
import sys
from collections import Counter


@contextlib.contextmanager
def counted_lines():
    """Gives them by the name of their function."""
    lines = Counter()

    def count(frame, *_):
        lines[frame.f_code.co_qualname] += 1
        return count

    before = sys.gettrace()
    gc.disable()  # it would run the finalizers of what other tests have left
    sys.settrace(count)
    try:
        yield lines
    finally:
        sys.settrace(before)
        gc.enable()
