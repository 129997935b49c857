"""A pytest plugin that makes a JUnit report show which test modules ran to their end."""

from collections import Counter

PROPERTY = "tests_in_module"
"""pytest adds a test's properties to the report only after its teardown."""


def pytest_collection_finish(session):
    sizes = Counter(item.path for item in session.items)
    for item in session.items:
        item.user_properties.append((PROPERTY, sizes[item.path]))
