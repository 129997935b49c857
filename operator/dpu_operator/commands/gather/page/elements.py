"""Builds HTML as an element tree, so that all text is escaped."""

import re
from xml.etree import ElementTree as ET

Child = str | ET.Element
_CODE = re.compile(r"`([^`]+)`")


def element(tag: str, *children: Child, **attributes: str) -> ET.Element:
    """Return an element with text and child elements. Use `class_` for the class attribute."""
    made = ET.Element(tag, {name.rstrip("_"): value for name, value in attributes.items()})
    for child in children:
        if not isinstance(child, str):
            made.append(child)
        elif len(made):
            made[-1].tail = (made[-1].tail or "") + child
        else:
            made.text = (made.text or "") + child
    return made


def to_html(*elements: ET.Element) -> str:
    """Serialize the elements as HTML."""
    return "\n".join(ET.tostring(each, encoding="unicode", method="html") for each in elements)


def format_message(text: str) -> list[Child]:
    """Split a message into text and `code` elements at its backticks."""
    return [element("code", part) if odd % 2 else part for odd, part in enumerate(_CODE.split(text)) if part]
