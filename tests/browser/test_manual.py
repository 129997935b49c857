"""The manual's site, as `make docs` builds it."""

import sys

import pytest
from playwright.sync_api import expect

from tests.install import commands
from tests.unit.docpages import ROOT

SITE = ROOT / "dist/site"
PHONE = 390
LAPTOP = 1366
WIDEST_PAGES = ("troubleshooting", "features", "metrics", "agent-reference", "ovnkube-reference", "chart-values")
CUT_OFF = """() => {
    const edge = Math.min(document.querySelector("article").getBoundingClientRect().right, innerWidth);
    return [...document.querySelectorAll("article p, article p code")]
        .filter(element => element.getBoundingClientRect().right > edge + 1)
        .map(element => element.textContent);
}"""
"""Returns the texts that a reader would have to scroll sideways for. Code blocks may scroll."""


@pytest.fixture(scope="module")
def site():
    commands.run("make", "docs", cwd=ROOT)


@pytest.fixture
def tab(chromium, site):
    with chromium.new_context(offline=True) as context:
        yield context.new_page()


def test_navigation_leads_to_the_tutorial(tab):
    tab.goto((SITE / "index.html").as_uri())
    tab.locator(".sidebar-tree").get_by_role("link", name="From two clusters to a pod").click()
    expect(tab.get_by_role("heading", level=1)).to_contain_text("Tutorial")


def test_search_finds_a_reason(tab):
    tab.goto((SITE / "docs/index.html").as_uri())
    tab.get_by_placeholder("Search").fill("PoolHasOtherNodes")
    tab.keyboard.press("Enter")
    expect(tab.locator("#search-results")).to_contain_text("Troubleshooting")


def test_search_for_a_field_begins_with_its_task_and_its_reference(tab):
    tab.goto(f"{(SITE / 'search.html').as_uri()}?q=drainHosts")
    expect(tab.locator(".search-summary")).to_contain_text("Search finished")
    titles = tab.locator("#search-results li > a").all_inner_texts()
    assert set(titles[:2]) == {"Reboot DPUs safely", "OVNKubeConfig"}
    assert tab.page_errors() == []


@pytest.mark.parametrize("width", [PHONE, LAPTOP])
def test_no_text_is_cut_off(tab, width):
    tab.set_viewport_size({"width": width, "height": 800})
    cut_off = {}
    for page in WIDEST_PAGES:
        tab.goto((SITE / f"docs/{page}.html").as_uri())
        if texts := tab.evaluate(CUT_OFF):
            cut_off[page] = texts[0]
    assert cut_off == {}


def test_remedy_has_its_label_and_the_whole_width_on_a_phone(tab):
    tab.set_viewport_size({"width": PHONE, "height": 800})
    tab.goto((SITE / "docs/troubleshooting.html").as_uri())
    remedy = tab.locator("tr", has_text="PoolHasOtherNodes").first.locator("td").last
    expect(remedy.locator("[data-column='What to do']")).to_be_visible()
    assert remedy.bounding_box()["width"] > 0.8 * PHONE


@pytest.mark.parametrize("target", ["missing.md", "index.md#missing"])
def test_broken_link_fails_the_build(target, tmp_path):
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/index.md").write_text(f"# Manual\n\nSee [this]({target}).\n")
    (tmp_path / "tools").symlink_to(ROOT / "tools")
    make = ["make", "--file", ROOT / "Makefile", "--assume-old=setup", f"PY={sys.executable}", "docs"]
    assert "missing" in commands.run(*make, cwd=tmp_path, code=2).stderr
