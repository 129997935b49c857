"""The objects with which other operators run ovnkube, Multus and the device plugin."""

import re
from pathlib import Path

import yaml


def render(name, **values):
    """Return the objects of a file, with each @NAME@ replaced by the argument `name`."""
    text = Path(__file__).with_name(f"{name}.yaml").read_text()
    return list(yaml.safe_load_all(re.sub(r"@(\w+)@", lambda found: str(values[found[1].lower()]), text)))
