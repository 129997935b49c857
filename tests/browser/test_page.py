"""The HTML report that `gather` writes: mouse and keyboard use, screen sizes, and untrusted text."""

import re

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from tests.unit.operator.commands.gather.summaries import condition, dpu, event, fleet, summary, tenant_troubles

FLEET = fleet(40, 60)
"""Unhealthy: dpu-0 and dpu-20 (agent), dpu-10 and dpu-30 (node). Even-numbered DPUs belong to tenant-1."""
TENANT = {
    "name": "tenant-1/cluster",
    "pool": "dpu",
    "release": "4.20.3",
    "conditions": [condition("VersionAligned", "False", "VersionDiffers"), condition("NodesMapped", "True", "Mapped")],
}
TENANT["troubles"] = tenant_troubles(TENANT, summary()["made"])
EVIL = (
    '</script><script>window.hit = 1</script><img src=x onerror="window.hit = 2">"\'&amp;\u2028\u202emarks'
    + "verylongword" * 40
)


def rows(page, table="#dpus"):
    return page.locator(f"{table} tbody tr").count()


def marks(page):
    return page.locator("#picture .mark:visible").count()


@pytest.mark.parametrize(
    ("place", "left"),
    [
        ("", 40),
        ("find=DPU-3", 11),
        ("tenant=tenant-2/cluster", 20),
        ("state=unwell", 4),
        ("state=well", 36),
        ("state=agent", 2),
        ("state=node:NotReported", 2),
        ("state=agent&tenant=tenant-2/cluster", 0),
    ],
)
def test_url_fragment_filters_table_and_picture(opened, place, left):
    page = opened(FLEET, place)
    assert (rows(page), marks(page)) == (left, left)
    expect(page.locator("#dpus-shown")).to_have_text(f"{left} of 40 DPUs")


def test_view_state_is_saved_in_url(opened):
    page = opened(FLEET)
    page.get_by_label("Find").fill("dpu-")
    page.get_by_role("combobox", name="Tenant").select_option("tenant-1/cluster")
    page.get_by_role("combobox", name="State").select_option("unhealthy")
    page.get_by_role("button", name="DPU", exact=True).click()
    page.get_by_role("button", name="DPU", exact=True).click()
    page.locator("#dpus").get_by_role("link", name="dpu-20").click()
    again = opened(FLEET, page.url.partition("#")[2])
    expect(again.get_by_role("dialog", name="dpu-20")).to_be_visible()
    again.keyboard.press("Escape")
    assert again.locator("#dpus tbody th").all_text_contents() == ["dpu-30", "dpu-20", "dpu-10", "dpu-0"]
    again.get_by_role("button", name="Clear").click()
    assert rows(again) == 40


def test_cause_links_to_affected_dpus(opened):
    page = opened(fleet(280, 1))
    page.get_by_role("link", name="and 2 more").first.click()
    assert (rows(page), marks(page)) == (14, 14)
    expect(page.get_by_role("heading", name="Fleet")).to_be_in_viewport()
    page.locator(".faults").get_by_role("link", name="dpu-20", exact=True).click()
    expect(page.get_by_role("dialog", name="dpu-20")).to_be_visible()
    assert rows(page) == 14


def test_dpu_dialog_shows_cause_fix_and_events(opened):
    events = [
        event("Node dpu-1", "Of its node."),
        event("Node host-of-dpu-1", "Of its host."),
        event("Pod other", "dpu-1 is named."),
        event("Pod other", "dpu-10 is another."),
        event("Node dpu-10", "Of another."),
    ]
    page = opened(summary(dpus=[dpu(broken="agent"), dpu("dpu-10")], events=events), "dpu=tenant-1/cluster/dpu-1")
    shown = page.get_by_role("dialog", name="dpu-1")
    expect(shown.locator(".cause")).to_contain_text("dpu-1: agent fails.")
    expect(shown.locator(".cause")).to_contain_text("Run repair agent")
    links = shown.get_by_role("listitem")
    expect(links).to_have_count(7)
    expect(links.filter(has=page.get_by_role("img", name="wrong"))).to_contain_text("agent")
    assert sorted(shown.locator("tbody td:last-child").all_text_contents()) == [
        "Happened Of its host.", "Happened Of its node.", "Happened dpu-1 is named.",
    ]  # fmt: skip


def test_draining_dpu_is_shown_as_changing(opened):
    dpus = [dpu("a"), dpu("b", broken="drain", reason="HostDrained", transient=True), dpu("c", broken="agent")]
    page = opened(summary(dpus=dpus))
    for place in ("#dpus tbody", "#picture"):
        appearances = (
            page.locator(place)
            .locator(".wrong, .changing, .fine")
            .evaluate_all("(all) => all.map((one) => one.className)")
        )
        assert [appearance.split()[-1] for appearance in appearances] == (
            ["wrong", "changing", "fine"] if place == "#dpus tbody" else ["fine", "changing", "wrong"]
        )
    expect(page.locator("#dpus")).to_contain_text("host-of-b (drained)")
    page.get_by_role("combobox", name="State").select_option("changing")
    assert (rows(page), marks(page)) == (1, 1)
    page.locator("#dpus").get_by_role("link", name="b").click()
    panel = page.get_by_role("dialog", name="b")
    expect(panel).to_contain_text("host-of-b (drained)")
    expect(panel.locator(".cause")).to_contain_text("resolves on its own")
    expect(panel).not_to_contain_text("Run repair")


@pytest.mark.parametrize(
    ("days", "times"),
    [(["21", "21"], ["00:20:00"] * 2), (["21", "20"], ["2026-12-21 00:20:00", "2026-12-20 00:20:00"])],
)
def test_rows_show_date_only_across_days(opened, days, times):
    page = opened(
        summary(events=[event(time=f"2026-12-{day}T00:20:00Z") for day in days]), "dpu=tenant-1/cluster/dpu-1"
    )
    for table in ("#happened", "dialog"):
        assert page.locator(f"{table} time").all_text_contents() == times
        assert ("2026-12-21" in (page.locator(f"{table} caption").text_content() or "")) is (len(times[0]) == 8)


def test_expected_drain_warnings_are_hidden(opened):
    gate = event("Pod dpu-drain-gate-5f6c-x2x9k", reason="FailedScheduling", type="Warning")
    real = [
        event("Pod dpu-drain-gate-5f6c-x2x9k", reason="Failed", type="Warning"),
        event("Pod web", reason="FailedScheduling", type="Warning"),
    ]
    page = opened(summary(events=[gate, *real]), "warnings=1")
    assert rows(page, "#happened") == 2


def test_unknown_dpu_shows_a_message(opened):
    page = opened(FLEET, "dpu=tenant-1/cluster/gone")
    expect(page.get_by_role("dialog")).to_contain_text("not in this report")


def test_only_commands_have_a_copy_button(opened):
    page = opened(
        summary(missing=["Run `oc get pods`, see `spec.poolName`."]), permissions=["clipboard-read", "clipboard-write"]
    )
    page.get_by_role("button", name="Copy").click()
    expect(page.get_by_role("button", name="Copied")).to_have_count(1)
    assert page.evaluate("navigator.clipboard.readText()") == "oc get pods"


def test_keyboard_reaches_every_control(opened):
    page = opened(FLEET)
    seen = []
    while "Warnings only" not in seen:
        page.keyboard.press("Tab")
        name, outline = page.evaluate(
            """() => {
                const at = document.activeElement;
                const name = at.labels?.[0]?.textContent.trim() || at.textContent.trim() || at.title;
                return [name, getComputedStyle(at).outlineStyle];
            }"""
        )
        assert outline != "none", name
        assert len(seen) < 100, seen
        seen.append(name)
    assert {"Fleet", "dpu-0", "Clear", "Host"} <= set(seen)
    page.locator("#picture [tabindex='0']").focus()
    for key in ("ArrowRight", "Home", "End", "ArrowLeft"):
        page.keyboard.press(key)
    name = page.evaluate("document.activeElement.title.split(',')[0]")
    assert name == "dpu-37"
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog", name=name)).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert page.evaluate("document.activeElement.title").startswith(name)


def test_events_are_filtered_by_time_and_kind(opened):
    page = opened(FLEET)
    assert rows(page, "#happened") == 50
    page.get_by_role("button", name="Show 10 more of 10").click()
    assert rows(page, "#happened") == 60
    page.get_by_label("Warnings only").check()
    assert rows(page, "#happened") == 6
    bar = page.locator("#timeline button").first
    bar.click()
    held = int(re.search(r"(\d+) event", bar.get_attribute("title") or "")[1])
    assert 0 < held < 6
    assert rows(page, "#happened") == held
    bar.click()
    assert rows(page, "#happened") == 6


def hostile():
    name = "tenant-1/cluster"
    return summary(
        tenants=[{"name": EVIL, "pool": EVIL, "release": EVIL, "conditions": [condition(EVIL, "False", EVIL, EVIL)]}],
        dpus=[dpu(EVIL, broken="agent", reason=EVIL, tenant=EVIL), dpu(EVIL, tenant=name)],
        events=[event(EVIL, EVIL, reason=EVIL, tenant=EVIL, count=4)],
        missing=[EVIL],
    )


def test_untrusted_text_is_escaped_and_contained(opened):
    page = opened(hostile(), viewport={"width": 360, "height": 740})
    page.locator("#dpus tbody a").first.click()
    for place in (
        ".missing li",
        ".faults li",
        "#dpus tbody tr",
        "#happened tbody tr",
        "details",
        "dialog h2",
        "dialog .cause",
    ):
        assert EVIL in page.locator(place).first.text_content(), place
    assert page.evaluate("[window.hit ?? 0, document.images.length, document.scripts.length]") == [0, 0, 2]
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    after = page.evaluate(
        """() => {
            const cell = document.querySelector("#happened td:last-child");
            const ours = document.createRange();
            ours.selectNodeContents(cell.lastChild);
            return cell.lastChild.data + (ours.getBoundingClientRect().left > cell.getBoundingClientRect().left + 20);
        }"""
    )
    assert after == " (4 times)true"


def test_csp_blocks_injected_content(opened, console_errors):
    """Defence in depth: even if text escaped its element, it could not run scripts or load anything."""
    page = opened(FLEET)
    refused = page.evaluate(
        """async () => {
            const refused = new Set();
            document.addEventListener("securitypolicyviolation", (event) => refused.add(event.effectiveDirective));
            const script = document.createElement("script");
            script.append("window.hit = 1");
            const style = document.createElement("style");
            style.append("* { color: red }");
            document.body.append(script, style);
            new Image().src = "data:image/gif;base64,R0lGODlhAQABAAAAACw=";
            await fetch("data:,").catch(() => refused.add("fetch"));
            try { document.body.innerHTML = "<b>"; } catch { refused.add("innerHTML"); }
            await new Promise((done) => setTimeout(done));
            return [...refused, window.hit ?? "no script"];
        }"""
    )
    assert {"style-src-elem", "img-src", "connect-src", "fetch", "innerHTML", "no script"} <= set(refused)
    assert any("script" in complaint for complaint in console_errors)
    console_errors.clear()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_page_passes_accessibility_checks(opened, scheme):
    """Check the WCAG 2.2 level AA rules that can be automated, including contrast."""
    given = fleet(4, 6, missing=["Run `oc get pods`."]) | {"tenants": [TENANT]}
    page = opened(given, color_scheme=scheme, viewport={"width": 360, "height": 740}, bypass_csp=True)
    assert barriers(page) == []
    page.locator("#dpus tbody a").first.click()
    assert barriers(page) == []
    page.locator("dialog dt").first.evaluate("(name) => (name.style.color = 'gray')")
    assert barriers(page) == ["color-contrast"]


def barriers(page):
    found = Axe().run(page, options={"resultTypes": ["violations"]})
    return [rule["id"] for rule in found.response["violations"]]


@pytest.mark.parametrize("width", [360, 800, 1400])
def test_page_fits_the_screen(opened, width):
    page = opened(FLEET, viewport={"width": width, "height": 900})
    assert page.evaluate("document.documentElement.scrollWidth") == width
    for name, least in (("State", 0), ("DPU", 0), ("Host", 0), ("Release", 800), ("Tenant", 1400)):
        assert page.locator("#dpus").get_by_role("columnheader", name=name).is_visible() is (width >= least)


def test_page_has_no_animations(opened):
    page = opened(FLEET, "dpu=tenant-1/cluster/dpu-0")
    assert page.evaluate("document.getAnimations().length") == 0
    styles = "[...document.querySelectorAll('*')].map((each) => getComputedStyle(each))"
    assert page.evaluate(f"{styles}.filter((style) => style.transitionDuration !== '0s').length") == 0


def test_page_shows_problems_without_javascript(opened):
    page = opened(FLEET | {"tenants": [TENANT]}, java_script_enabled=False)
    expect(page.get_by_role("heading", level=1)).to_contain_text("36 of 40 DPUs are healthy")
    expect(page.get_by_text("Run repair agent on dpu-0.")).to_be_visible()
    expect(page.locator("noscript p")).to_be_visible()
    assert page.get_by_role("table").count() == 1
    assert page.get_by_role("search").count() == 0


def test_print_is_dark_on_white_without_buttons(opened):
    page = opened(FLEET | {"tenants": [TENANT, TENANT]}, color_scheme="dark")
    colours = "[getComputedStyle(document.body).color, getComputedStyle(document.body).backgroundColor]"
    on_screen = page.evaluate(colours)
    page.emulate_media(media="print", color_scheme="dark")
    assert page.evaluate(colours) == ["rgb(28, 33, 40)", "rgb(255, 255, 255)"] != on_screen
    assert page.get_by_role("button", name="Copy").count() == 0
    assert page.get_by_role("search").count() == 0
    expect(page.get_by_text("repair agent", exact=True)).to_be_visible()
    expect(page.get_by_text("VersionAligned").last).to_be_visible()


def test_print_shows_only_the_open_dpu(opened):
    page = opened(FLEET, "dpu=tenant-1/cluster/dpu-0")
    assert page.locator("h1").is_visible()
    page.emulate_media(media="print")
    assert not page.locator("h1").is_visible()
    expect(page.get_by_role("heading", name="dpu-0")).to_be_visible()


def test_empty_fleet_shows_placeholders(opened):
    page = opened(summary(tenants=[], dpus=[], events=[]))
    for phrase in ("No DPU was found", "Nothing is wrong", "There is no tenant", "No events"):
        expect(page.get_by_text(phrase)).to_be_visible()
    assert page.get_by_role("table").count() == 0


def test_large_fleet_is_rendered_on_demand(opened):
    page = opened(fleet(1000, 10_000, tenants=20))
    assert (rows(page), rows(page, "#happened"), marks(page)) == (50, 50, 1000)
    page.get_by_role("button", name="Show 500 more of 950").click()
    page.get_by_role("button", name="Show 450 more of 450").click()
    assert rows(page) == len(set(page.locator("#dpus tbody th").all_text_contents())) == 1000
    page.get_by_label("Find").fill("event 9999 ")
    assert (rows(page), rows(page, "#happened")) == (0, 1)
