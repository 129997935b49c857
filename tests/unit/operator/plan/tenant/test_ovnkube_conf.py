"""Reading and writing the format of ovnkube.conf."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.plan.tenant import ovnkube_conf
from dpu_shared.errors import UserError
from tests.unit.operator.plan.tenant.conf_strategies import NAMES, VALUES

SECTIONS = st.dictionaries(NAMES, st.dictionaries(NAMES, VALUES, min_size=1, max_size=4), min_size=1, max_size=3)


def test_values_are_read_as_git_config_reads_them():
    text = (
        '; a comment\n[Default]\nMTU="1400"\nflag\nwith = a b  ; the rest\nquoted=" a ; b " # no\n'
        'escaped="x\\"y\\\\z"\nlong=one\\\n two\n[default]\nmtu=9000\n[sub "Part"]\nkey=v\r\n'
    )
    assert ovnkube_conf.values(ovnkube_conf.parse(text)) == {
        ("default", "mtu"): "9000",
        ("default", "flag"): "true",
        ("default", "with"): "a b",
        ("default", "quoted"): " a ; b ",
        ("default", "escaped"): 'x"y\\z',
        ("default", "long"): "one two",
        ("sub.Part", "key"): "v",
    }


@pytest.mark.parametrize(
    "text",
    [
        "key=before a section",
        "[open",
        "[two] [sections]",
        "[a]\nno equals sign",
        "[a]\n=value",
        '[a]\nk="open',
        "[a]\nk=bad \\q escape",
        "[a]\nk=\x00",
        "\x89PNG\r\n\x1a\n",
        '{"json": true}',
        "[a]\nk=\\",
    ],
)
def test_invalid_file_is_rejected_with_its_line(text):
    with pytest.raises(UserError) as caught:
        ovnkube_conf.parse(text)
    assert caught.value.message.startswith("Line ")
    assert caught.value.hint.endswith(".")


@given(SECTIONS)
def test_conf_round_trips(sections):
    text = ovnkube_conf.render((), sections)
    expected = {(section, key): value for section, settings in sections.items() for key, value in settings.items()}
    assert ovnkube_conf.values(ovnkube_conf.parse(text)) == expected


@given(SECTIONS, st.dictionaries(NAMES, VALUES, max_size=4))
def test_kept_lines_are_unchanged_and_additions_win(sections, extra):
    text = ovnkube_conf.render((), sections)
    again = ovnkube_conf.render(ovnkube_conf.parse(text), {"default": extra})
    assert again.startswith(text.rstrip("\n"))
    assert ovnkube_conf.values(ovnkube_conf.parse(again)) == ovnkube_conf.values(ovnkube_conf.parse(text)) | {
        ("default", k): v for k, v in extra.items()
    }


@given(st.text(max_size=200))
def test_any_text_is_parsed_or_rejected(text):
    try:
        lines = ovnkube_conf.parse(text)
    except UserError:
        return
    assert "\n".join(line.text for line in lines) == text
