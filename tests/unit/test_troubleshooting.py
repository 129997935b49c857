"""docs/troubleshooting.md matches the code's table of reasons."""

import re

from dpu_operator.model.reasons import Reason
from tests.unit.docpages import code_spans, page, rows

SUMMARY = ("Available", "Progressing", "Degraded")


def test_documented_reasons_match_the_code():
    parts = re.split(r"^## ", page("troubleshooting.md"), flags=re.MULTILINE)[1:]
    explained = {code_spans(row[0])[0]: tuple(row[1:]) for part in parts if "| Reason |" in part for row in rows(part)}
    assert explained == {str(reason): (reason.meaning, reason.remedy) for reason in Reason}


def test_every_condition_has_its_section():
    types = re.findall(r"^### (.+)$", page("conditions.md"), re.MULTILINE)
    heads = re.findall(r"^## (.+)$", page("troubleshooting.md"), re.MULTILINE)
    assert sorted(head for head in heads if head in types) == types
    assert ", ".join(SUMMARY) in heads
