"""HTML elements whose text stays text, whatever is in it."""

import re
from xml.etree import ElementTree as ET

Child = str | ET.Element
_CODE = re.compile(r"`([^`]+)`")


def element(tag: str, *children: Child, **attributes: str) -> ET.Element:
    """An element with text and other elements in it; `class_` is its class."""
    made = ET.Element(tag, {name.rstrip("_"): value for name, value in attributes.items()})
    for child in children:
        if not isinstance(child, str):
            made.append(child)
        elif len(made):
            made[-1].tail = (made[-1].tail or "") + child
        else:
            made.text = (made.text or "") + child
    return made


def written(*elements: ET.Element) -> str:
    """As HTML."""
    return "\n".join(ET.tostring(each, encoding="unicode", method="html") for each in elements)


def said(text: str) -> list[Child]:
    """A sentence, in which what stands between backticks is code."""
    return [element("code", part) if odd % 2 else part for odd, part in enumerate(_CODE.split(text)) if part]
