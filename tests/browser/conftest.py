"""Chromium without a window, and pages in it that are offline and may not complain."""

import json
import shutil
from collections.abc import Callable

import pytest
from playwright.sync_api import Page, expect, sync_playwright

from dpu_operator.commands.gather.page import page
from tools.programs import debs

Open = Callable[..., Page]
"""Opens the page of a summary; `place` is the part of its location after '#', the rest is for Playwright's `new_context`."""

QUIET = (
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-gpu",
    "--no-first-run",
)
"""What keeps Chromium from looking for its maker's servers at its start."""

PATIENCE = 120_000
"""Milliseconds: a loaded machine is no defect."""


@pytest.fixture(scope="module")
def chromium():
    """One for a module: while it is there, Playwright has a loop running, in which no test with one of its own can be."""
    debs.installed({"chromium": "chromium"})
    expect.set_options(timeout=PATIENCE)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium"), args=list(QUIET), timeout=PATIENCE
        )
        yield browser
        browser.close()


@pytest.fixture
def complaints():
    """What the pages wrote to the console, mostly errors. It must be empty in the end."""
    return []


@pytest.fixture
def opened(chromium, tmp_path, complaints):
    asked = []
    file = tmp_path / "index.html"

    def open_page(summary, place="", **options):
        file.write_text(page(summary), encoding="utf-8")
        context = chromium.new_context(offline=True, **options)
        context.set_default_timeout(PATIENCE)
        tab = context.new_page()
        tab.on("console", lambda message: complaints.append(message.text))
        tab.on("pageerror", lambda error: complaints.append(str(error)))
        tab.on("request", lambda request: asked.append(request.url.partition("#")[0]))
        tab.goto(f"{file.as_uri()}{place and '#'}{place}")
        return tab

    yield open_page
    for context in chromium.contexts:
        context.close()
    assert complaints == []
    assert set(asked) <= {file.as_uri()}, json.dumps(asked)
