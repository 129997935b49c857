"""The parts of the fault matrix in `tests/dpu/test_traffic.py`."""

from pathlib import Path

GUEST = Path(__file__).with_name("guest")
"""The programs that run in the virtual DPU."""
