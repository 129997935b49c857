"""Parses Kubernetes quantities, such as `100m` and `64Mi`."""

from decimal import Decimal


def parse_quantity(quantity: str) -> Decimal:
    from kubernetes.utils import quantity as library  # noqa: PLC0415 - slow to import

    return Decimal(library.parse_quantity(quantity))  # type: ignore[no-untyped-call]
