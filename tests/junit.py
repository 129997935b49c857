"""Read the results of a pytest run from its JUnit report."""

import re


def module(case):
    """Return the path of a case's test module, or None for an error outside any."""
    # If a module can't be collected, its case has no class, and the module is the name.
    dotted = re.match(r".*?\btest_\w+", case.get("classname") or case.get("name", ""))
    return f"{dotted[0].replace('.', '/')}.py" if dotted else None


def identity(case):
    return case.get("classname"), case.get("name")


def error(case):
    """Return the first line of a case's error, or None if it has not failed."""
    for found in (*case.iter("failure"), *case.iter("error")):
        return found.get("message", "").partition("\n")[0] or "no message"
    return None


def outcome(case):
    if error(case):
        return "failed"
    skipped = case.find("skipped")
    return "passed" if skipped is None else f"skipped ({skipped.get('message')})"
