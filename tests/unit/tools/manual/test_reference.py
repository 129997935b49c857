"""The manual's generated sections are current and complete."""

import json

import pytest

from tests.unit.docpages import code_spans, rows
from tools.manual import chart, markdown
from tools.manual.sections import GENERATORS, PAGES, SECTION, regenerate

GENERATED = {path.name: text for path in PAGES if "<!-- make reference" in (text := path.read_text())}


@pytest.mark.parametrize("name", GENERATED)
def test_page_is_current(name):
    text = GENERATED[name]
    assert len(SECTION.findall(text)) == text.count("<!-- make reference"), "a section has no end"
    assert text == regenerate(text), "run `make reference`"


def test_every_generator_is_used():
    assert {name for text in GENERATED.values() for _, name, _ in SECTION.findall(text)} == set(GENERATORS)


def test_only_the_section_is_replaced():
    page = "before\n<!-- make reference: values -->\n{}\n<!-- end -->\nafter\n"
    assert regenerate(page.format("stale")) == page.format(f"\n{chart.render()}\n")


def test_every_value_of_the_chart_is_described():
    values = json.loads(chart.VALUES.with_suffix(".schema.json").read_text())["properties"]
    nested = [f"{name}.{key}" for name, value in values.items() for key in value.get("properties", ())]
    assert {code_spans(row[0])[0] for row in rows(chart.render())} == {*values, *nested} - {"global"}


def test_plain_text_is_escaped_outside_of_code():
    assert markdown.from_plain("<name> with --dry-run, or `a --b <c>`") == r"\<name> with `--dry-run`, or `a --b <c>`"
