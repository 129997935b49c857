"""The manual's site, as `make docs` builds it."""

import sys

import pytest
from playwright.sync_api import expect

from tests.install import commands
from tests.unit.docpages import ROOT

SITE = ROOT / "dist/site"


@pytest.fixture(scope="module")
def tab(chromium):
    commands.run("make", "docs", cwd=ROOT)
    return chromium.new_context(offline=True).new_page()


def test_navigation_leads_to_the_tutorial(tab):
    tab.goto((SITE / "index.html").as_uri())
    tab.locator(".sidebar-tree").get_by_role("link", name="From two clusters to a pod").click()
    expect(tab.get_by_role("heading", level=1)).to_contain_text("Tutorial")


def test_search_finds_a_reason(tab):
    tab.goto((SITE / "docs/index.html").as_uri())
    tab.get_by_placeholder("Search").fill("PoolHasOtherNodes")
    tab.keyboard.press("Enter")
    expect(tab.locator("#search-results")).to_contain_text("Troubleshooting")


@pytest.mark.parametrize("target", ["missing.md", "index.md#missing"])
def test_broken_link_fails_the_build(target, tmp_path):
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/index.md").write_text(f"# Manual\n\nSee [this]({target}).\n")
    (tmp_path / "tools").symlink_to(ROOT / "tools")
    make = ["make", "--file", ROOT / "Makefile", "--assume-old=setup", f"PY={sys.executable}", "docs"]
    assert "missing" in commands.run(*make, cwd=tmp_path, code=2).stderr
