"""Hypothesis strategies for the keys and values of ovnkube.conf."""

from hypothesis import strategies as st

NAMES = st.text("abmtu019-", min_size=1, max_size=8).map("k{}".format)
VALUES = st.text(
    st.characters(min_codepoint=0x20, max_codepoint=0x24F, exclude_characters="\x7f"), max_size=40
) | st.sampled_from(["", " ", "#", '"', "\\", 'a\\"b', "x;y", "tab\there", "  spaced  "])
