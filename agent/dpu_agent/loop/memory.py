"""Keeps the resident memory of the long-running agent close to what it really uses."""

import ctypes
import gc

_M_ARENA_MAX = -8
"""From glibc's malloc.h."""


def use_single_arena() -> None:
    """Make all threads share one malloc arena. Call this before starting any thread.

    By default glibc gives each thread its own arena, which returns freed memory late or never. The agent's threads
    rarely contend for the allocator.
    """
    library = ctypes.CDLL(None)
    if hasattr(library, "mallopt"):  # other C libraries may lack it
        library.mallopt(_M_ARENA_MAX, 1)


def settled() -> None:
    """Release the memory used during startup, and exclude all existing objects from garbage collection."""
    gc.collect()
    gc.freeze()
    library = ctypes.CDLL(None)
    if hasattr(library, "malloc_trim"):
        library.malloc_trim(0)
