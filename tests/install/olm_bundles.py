"""Builds and reads the bundles that OLM installs, and finds the manual's command that completes an installation."""

import shutil

import yaml

from dpu_shared import __version__
from tests.unit.docpages import blocks, page
from tools import yamlfiles
from tools.bundle import Release
from tools.lab.stage import AGENT_IMAGE, CHARTS

OPERATOR_IMAGE = "registry.example.com/dpu-network-operator/dpu-operator@sha256:" + "b8" * 32


def properties(item):
    return {each["type"]: each["value"] for each in item["properties"]}


def texts(document):
    return [text for _, text in blocks(document)]


def bind():
    """Return the documented command that grants the operator its permissions in a tenant's namespace."""
    steps = texts(page("tenant-accounts.md"))
    (text,) = [each for each in steps if "create rolebinding dpu-network-operator-tenant" in each]
    return text


def version(number, folder, news=None, arguments="run"):
    """Build another version, with a new CRD field `news` or with other arguments for the operator."""
    chart = shutil.copytree(CHARTS, folder / number)
    replace(chart / "Chart.yaml", __version__, number)
    replace(chart / "templates/deployment.yaml", "args: [run", f"args: [{arguments}")
    (file,) = chart.glob("crd/*.yaml")
    (crd,) = yamlfiles.everything(file)
    if news:
        spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
        spec["properties"]["news"] = {"type": "string", "description": "Only the newer version has it.", **news}
    file.write_text(yaml.safe_dump(crd))
    return Release(OPERATOR_IMAGE, AGENT_IMAGE, chart)


def replace(file, old, new):
    text = file.read_text()
    assert old in text
    file.write_text(text.replace(old, new))
