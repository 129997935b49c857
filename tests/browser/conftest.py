"""Fixtures for headless Chromium. Pages are opened offline, and any console output fails the test."""

import json
import shutil
from collections.abc import Callable

import pytest
from playwright.sync_api import Page, expect, sync_playwright

from dpu_operator.commands.gather.page import page
from tools.programs import workstation

Open = Callable[..., Page]
"""Opens the report for a summary. `place` is the URL fragment; other options go to Playwright's `new_context`."""

QUIET = (
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-gpu",
    "--no-first-run",
)
"""Flags that stop Chromium from contacting external servers at startup."""

TIMEOUT_MS = 120_000
"""Timeout in milliseconds, long enough for a busy machine."""


@pytest.fixture(scope="module")
def chromium():
    """One browser per module. Playwright runs an event loop while it is open, which conflicts with asyncio tests."""
    workstation.require({"chromium": "chromium"})
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium"), args=list(QUIET), timeout=TIMEOUT_MS
        )
        yield browser
        browser.close()


@pytest.fixture
def console_errors():
    """Console messages and page errors. The list must be empty when the test ends."""
    return []


@pytest.fixture
def opened(chromium, tmp_path, console_errors):
    requested = []
    file = tmp_path / "index.html"

    def open_page(summary, place="", **options):
        file.write_text(page(summary), encoding="utf-8")
        context = chromium.new_context(offline=True, **options)
        context.set_default_timeout(TIMEOUT_MS)
        tab = context.new_page()
        tab.on("console", lambda message: console_errors.append(message.text))
        tab.on("pageerror", lambda error: console_errors.append(str(error)))
        tab.on("request", lambda request: requested.append(request.url.partition("#")[0]))
        tab.goto(f"{file.as_uri()}{place and '#'}{place}")
        return tab

    yield open_page
    for context in chromium.contexts:
        context.close()
    assert console_errors == []
    assert set(requested) <= {file.as_uri()}, json.dumps(requested)
