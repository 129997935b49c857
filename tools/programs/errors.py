"""The error types of the tools. Each error states a problem and a remedy."""

from collections.abc import Sequence


class LabError(Exception):
    """An error that the user can act on. Commands print it without a traceback."""

    def __init__(self, problem: str, remedy: str) -> None:
        super().__init__(f"{problem} {remedy}".strip())
        self.problem = problem
        self.remedy = remedy


class UnavailableError(LabError):
    """This system lacks a program or a privilege that the tools cannot get by themselves.

    Args:
        problem: what is missing.
        advice: the remedy as a clause, so that a summary can join several.
        packages: the Debian packages that provide what is missing, if there are any.
    """

    def __init__(self, problem: str, advice: str, packages: Sequence[str] = ()) -> None:
        super().__init__(problem, f"To continue, {advice}.")
        self.advice = advice
        self.packages = packages
