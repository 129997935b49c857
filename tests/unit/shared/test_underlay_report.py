"""The annotation with a DPU's addresses is bounded, and a malformed one is ignored."""

from dpu_shared.underlay_report import ADDRESS_LIMIT, SIZE_LIMIT, Attachment, DpuAddress, UnderlayReport, parse

ADDRESS = DpuAddress("192.0.2.7", "br-ex", Attachment.BRIDGE)
REPORT = UnderlayReport("br-ex", (ADDRESS,), "192.0.2.1", "192.0.2.7", "192.0.2.2", "192.0.2.0/24", "None.")
TEXT = REPORT.to_json()


def test_report_round_trips():
    assert parse(TEXT) == REPORT


def test_addresses_are_limited():
    assert len(parse(UnderlayReport("br-ex", (ADDRESS,) * 5000).to_json()).addresses) == ADDRESS_LIMIT


def test_malformed_report_is_ignored():
    for text in ("", "7", "{}", "[" * 5000, TEXT + " " * SIZE_LIMIT, TEXT.replace('"br-ex"', "1")):
        assert parse(text) is None


def test_name_cannot_pose_as_a_command():
    assert parse(UnderlayReport("`ls`\n").to_json()).bridge == "?ls??"
