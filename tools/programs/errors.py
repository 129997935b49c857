"""The error type of the tools. Each error states a problem and a remedy."""


class LabError(Exception):
    """An error that the user can act on. Commands print it without a traceback."""

    def __init__(self, problem: str, remedy: str) -> None:
        super().__init__(f"{problem} {remedy}".strip())
        self.problem = problem
        self.remedy = remedy
