"""docs/troubleshooting.md shows the table of reasons as it is."""

import re

from dpu_operator.reasons import Reason
from tests.unit.docpages import page, rows, section, ticked

SUMMARY = ("Available", "Progressing", "Degraded")


def test_every_reason_is_explained_as_the_table_has_it():
    parts = re.split(r"^## ", page("troubleshooting.md"), flags=re.MULTILINE)[1:]
    explained = {ticked(row[0])[0]: tuple(row[1:]) for part in parts if "| reason |" in part for row in rows(part)}
    assert explained == {str(reason): (reason.meaning, reason.remedy) for reason in Reason}


def test_every_condition_has_its_section():
    types = [ticked(row[0])[0] for row in rows(section(page("conditions.md"), "## Types"))]
    heads = re.findall(r"^## (.+)$", page("troubleshooting.md"), re.MULTILINE)
    assert [head for head in heads if head in types] == [kind for kind in types if kind not in SUMMARY]
    assert ", ".join(SUMMARY) in heads
