"""Parses Kubernetes' resource quantities."""

import math
import re
from fractions import Fraction

ONE = 1000
_QUANTITY = re.compile(r"\+?([0-9]{1,30}(?:\.[0-9]{0,30})?(?:[eE][+-]?[0-9]{1,2})?)([numkMGTPE]?|[KMGTPE]i)")
_FACTORS = {
    **{suffix: Fraction(1000) ** power for power, suffix in enumerate((*"num", "", *"kMGTPE"), -3)},
    **{f"{suffix}i": Fraction(1024) ** power for power, suffix in enumerate("KMGTPE", 1)},
}


def parse_quantity(quantity: object) -> int:
    """Return a quantity such as `100m` or `64Mi` in thousandths, or 0 if it is not valid."""
    found = _QUANTITY.fullmatch(str(quantity))
    return math.ceil(Fraction(found[1]) * _FACTORS[found[2]] * ONE) if found else 0
