"""The docs match the code: names, tables, links, commands and reasons are compared with it."""

import argparse
import contextlib
import io
import json
import re
import shlex
from typing import Any, NamedTuple, cast

import pytest

from dpu_agent import cli as agent_cli
from dpu_agent.api import endpoints
from dpu_agent.model.reasons import Reason
from dpu_operator import cli
from dpu_operator.commands.check.plan import prerequisites
from dpu_operator.commands.check.prerequisites import unchecked_lines
from dpu_operator.hosts.plan import status_report
from dpu_operator.model import objects
from dpu_operator.plan.conditions import host_taints_applied
from dpu_operator.plan.conditions import tenant_credentials_valid as credentials
from dpu_operator.plan.delivery import agent_daemonset
from dpu_operator.plan.nodes import overrides, variables
from dpu_operator.plan.ovnkube import tenant_copies
from dpu_operator.plan.pods import waiting
from dpu_operator.plan.tenant import topology
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared.node_report import NodeReport, State
from tests import libyaml as yaml
from tests.install import reader
from tests.unit.docpages import ROOT, blocks, code_spans, page, prose, rows, section
from tests.unit.operator.plan.worlds import infra_with
from tools.lab import cli as lab_cli

DOCS = sorted((ROOT / "docs").glob("*.md"))
PAGES = [ROOT / "README.md", ROOT / "SECURITY.md", ROOT / "CHANGELOG.md", *DOCS]
TEXTS = [*PAGES, *sorted((ROOT / "docs/images").glob("*.svg"))]
EXAMPLES = ROOT / "operator/dpu_operator/examples"
CRD = ROOT / "charts/dpu-network-operator/crd/ovnkubeconfigs.dpu.openshift.io.yaml"
PUBLIC_HOSTS = {"keepachangelog.com", "semver.org", "www.w3.org", "0.0.0.0:8080", "127.0.0.1:9917"}
"""Hosts that docs may use in a URL: two conventional ones, a file format's identifier, and listening addresses."""


# -- the checklist ---------------------------------------------------------------------------------------------------


def test_prerequisites_match_check():
    infra = infra_with(yaml.safe_load((ROOT / "operator/dpu_operator/examples/ovnkubeconfig.yaml").read_text()))
    lines = [*prerequisites.infra_lines(infra, prerequisites.Installed()), *unchecked_lines(infra)]
    documented = [[cluster, code_spans(name)[0]] for cluster, name, _ in rows(section(page("install.md"), "## Before"))]
    assert documented == [[line.cluster, line.name] for line in lines]


# -- links, names of machines ---------------------------------------------------------------------------------------


def anchors(path):
    """Return the anchors of a page's headings, as GitHub generates them."""
    heads = re.findall(r"^#+ (.+)$", prose(path.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", head.lower()).replace(" ", "-") for head in heads}


@pytest.mark.parametrize("path", [*PAGES, ROOT / "systemd/README.md"], ids=lambda path: str(path.relative_to(ROOT)))
def test_relative_links_and_images_resolve(path):
    for target in re.findall(r"\]\(([^)\s]+)\)", path.read_text()):
        if "://" in target:
            continue
        file, _, anchor = target.partition("#")
        there = (path.parent / file).resolve() if file else path
        assert there.exists(), target
        assert there.is_relative_to(ROOT), target
        assert not anchor or anchor in anchors(there), target


def test_readme_links_to_every_page():
    index = section((ROOT / "README.md").read_text(), "## Read on")
    assert [path.name for path in DOCS if f"(docs/{path.name})" not in index] == []


def test_sizing_table_repeats_the_measured_figures():
    measured = [row[1:] for row in rows(section(page("performance.md"), "## Large fleets"))]
    sizing = [row[1:] for row in rows(section(page("operations.md"), "## Sizing"))]
    assert sizing
    assert [row for row in sizing if row not in measured] == []


@pytest.mark.parametrize("path", TEXTS, ids=lambda path: path.name)
def test_no_document_names_a_machine_or_a_registry(path):
    text = path.read_text()
    hosts = set(re.findall(r"\bhttps?://([^/\s)\"'`]+)", text))
    assert hosts <= PUBLIC_HOSTS
    paths = re.findall(r"(?<![\w~./-])/(?:work|home|root|tmp|Users|mnt|srv|private|var/tmp)\b\S*", text)
    assert paths == []
    registries = re.findall(
        r"\b(?:quay|ghcr|gcr|docker|registry)\.[a-z][\w.-]*|\b[\w-]+\.[a-z]{2,}(?::\d+)?/\S+@sha256", text
    )
    assert registries == []


def test_files_that_the_documents_name_exist():
    """Check paths in backticks that start with a repository directory. `…/x` means `x` in the operator's package."""
    folders = {entry.name for entry in ROOT.iterdir() if entry.is_dir() and not entry.name.startswith(".")}
    for path in PAGES:
        for name in code_spans(path.read_text()):
            full = name.replace("…", "operator/dpu_operator")
            if "/" in full and full.partition("/")[0] in folders and " " not in full:
                assert (ROOT / full).exists(), f"{path.name}: {name}"


# -- commands -------------------------------------------------------------------------------------------------------


def test_documented_make_targets_exist():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    for path in PAGES:
        code = [*code_spans(path.read_text()), *(content for _, content in blocks(path.read_text()))]
        named = {name for text in code for name in re.findall(r"^(?:[A-Z]+=\S+ )?make ([\w-]+)", text, re.MULTILINE)}
        assert named <= targets, path.name


def command_lines(text, program):
    """Return the arguments of each call of a program in shell text, up to a pipe, a redirection or a description."""
    joined = re.sub(r"\s*\\\n\s*", " ", text)
    found = re.findall(rf"(?:^|\| |/){program} (.*?)(?:  |$| [|>])", joined, re.MULTILINE)
    return [shlex.split(arguments, comments=True) for arguments in found]


def collect_epilogs(parser):
    """Return the epilogs of the command and of each subcommand."""
    yield parser.epilog or ""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for verb in action.choices.values():
                yield from collect_epilogs(verb)


def inline(program):
    """Return the commands in inline code, except bare names and synopses (`up | down`, `break …`)."""
    texts = [code for path in PAGES for code in code_spans(path.read_text())]
    commands = [text for text in texts if re.match(rf"(?:\S*/)?{program} [a-z]+ \S", text)]
    plain = [text for text in commands if not re.search(r"[|…]", text)]
    return [line for text in plain for line in command_lines(text.replace("[", "").replace("]", ""), program)]


def in_code_blocks(program):
    return [line for path in PAGES for _, code in blocks(path.read_text()) for line in command_lines(code, program)]


def test_every_dpu_operator_command_that_is_shown_parses():
    parser = cli._parser()
    epilogs = [
        line
        for text in collect_epilogs(parser)
        for line in command_lines(re.sub(r"^ +", "", text, flags=re.MULTILINE), "dpu-operator")
    ]
    shown = [*epilogs, *in_code_blocks("dpu-operator"), *inline("dpu-operator")]
    assert len(epilogs) >= 10
    assert {arguments[0] for arguments in shown} == {
        *(
            "run",
            "render",
            "check",
            "status",
            "explain",
            "gather",
            "add-tenant",
            "verify",
            "tenant-rbac",
            "hosts",
            "delete-all",
            "completion",
        )
    }
    for arguments in shown:
        parser.parse_args(arguments)


def test_every_dpu_lab_command_that_is_shown_parses():
    parser = lab_cli.parser()
    epilog = command_lines(re.sub(r"^ +", "", lab_cli.EPILOG, flags=re.MULTILINE), "dpu-lab")
    shown = [*epilog, *in_code_blocks("dpu-lab"), *inline("dpu-lab")]
    assert {arguments[0] for arguments in epilog} == {"up", "kubectl", "break", "repair", "down"}
    for arguments in shown:
        wanted = parser.parse_args(arguments)
        assert wanted.verb != "break" or wanted.how in lab_cli.WAYS[wanted.what]


def test_every_dpu_agent_command_that_is_shown_parses():
    parser = agent_cli._parser()
    epilogs = [
        line
        for text in collect_epilogs(parser)
        for line in command_lines(re.sub(r"^ +", "", text, flags=re.MULTILINE), "dpu-agent")
    ]
    shown = [*epilogs, *in_code_blocks("dpu-agent"), *inline("dpu-agent")]
    assert {arguments[0] for arguments in shown} == {"run", "apply", "status", "observe", "plan", "completion"}
    for arguments in shown:
        parser.parse_args(arguments)


def test_the_readme_renders_the_example(monkeypatch, capsys):
    monkeypatch.chdir(ROOT)
    (arguments,) = [line for line in in_code_blocks("dpu-operator") if line[0] == "render" and "-f" in line]
    assert cli.main(arguments) == 0
    kinds = [obj["kind"] for obj in yaml.safe_load_all(capsys.readouterr().out)]
    assert kinds[-2:] == ["DaemonSet", "MachineConfig"]


def test_readme_installation_matches_install_page():
    install = page("install.md")
    steps = "".join(next(blocks(section(install, heading)))[1] for heading in ("## The images", "### By Helm"))
    assert steps in {content for _, content in blocks((ROOT / "README.md").read_text())}


def test_the_readme_shows_the_example_resource():
    (shown,) = [content for language, content in blocks((ROOT / "README.md").read_text()) if language == "yaml"]
    example = ROOT / "operator/dpu_operator/examples/ovnkubeconfig.yaml"
    assert yaml.safe_load(shown) == yaml.safe_load(example.read_text())


# -- the API --------------------------------------------------------------------------------------------------------


class Field(NamedTuple):
    required: bool
    default: str | None
    enum: tuple[str, ...]


def fields():
    """Return the leaf fields of the CRD's spec, by dotted name."""
    schema = yaml.safe_load(CRD.read_text())["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    found = {}

    def walk(node, prefix):
        for name, child in node["properties"].items():
            if "properties" in child:
                walk(child, f"{prefix}{name}.")
            else:
                enum = tuple(child.get("enum", ()))
                found[prefix + name] = Field(name in node.get("required", ()), child.get("default"), enum)

    walk(schema["properties"]["spec"], "")
    return found


def test_field_table_matches_the_crd():
    table = {
        code_spans(name)[0]: (default, meaning) for name, default, meaning in rows(section(page("api.md"), "## spec"))
    }
    assert set(table) == set(fields())
    for name, field in fields().items():
        default, meaning = table[name]
        assert (default == "required") == field.required, name
        if field.default is not None:
            assert default == "`" + json.dumps(field.default).strip('"') + "`", name
        elif default.startswith("`"):
            assert code_spans(default)[0] in fields(), name  # it falls back to another field
        assert set(field.enum) <= set(code_spans(f"{default} {meaning}")), name


def test_resource_names_match_the_crd():
    names = yaml.safe_load(CRD.read_text())["spec"]["names"]
    first = page("api.md").split("\n## ")[0]
    assert f"short name `{names['shortNames'][0]}`, category `{names['categories'][0]}`" in first


@pytest.fixture(scope="module")
def rendered(tmp_path_factory):
    """The output of `dpu-operator render -o json` for the example, with every option enabled."""
    config = tmp_path_factory.mktemp("docs") / "config.yaml"
    example = (EXAMPLES / "ovnkubeconfig.yaml").read_text()
    config.write_text(example.rstrip() + "\n  maintenance: {drainHosts: Enabled, recreatePods: Enabled}\n")
    with contextlib.redirect_stdout(io.StringIO()) as out:
        assert (
            cli.main(
                [
                    "render",
                    "-f",
                    str(config),
                    "--tenant",
                    str(EXAMPLES / "tenant-4.20"),
                    "--infra",
                    str(EXAMPLES / "infra"),
                    "-o",
                    "json",
                ]
            )
            == 0
        )
    return json.loads(out.getvalue())


def test_condition_table_is_complete(rendered):
    table = [code_spans(row[0])[0] for row in rows(section(page("conditions.md"), "## Types"))]
    optional = (status_report.TYPE, host_taints_applied.TYPE)
    assert sorted(table) == sorted([*optional, *(condition["type"] for condition in rendered["conditions"])])
    assert {16: "Sixteen"}[len(table)] in (ROOT / "README.md").read_text()


def test_each_condition_has_a_file_of_its_name(rendered):
    for kind in {each["type"] for each in rendered["conditions"]} - {"Available", "Progressing", "Degraded"}:
        name = re.sub(r"(?<!^)(?=[A-Z])", "_", kind.replace("OvnKube", "Ovnkube")).lower()
        assert f'"{kind}"' in (ROOT / f"operator/dpu_operator/plan/conditions/{name}.py").read_text()


def test_object_table_matches_rendered_objects(rendered):
    documented = set()
    for _, names, _ in rows(section(page("api.md"), "## What the operator makes")):
        documented |= set(re.findall(r"(\w+) `([^`]+)`", names))
    made = {(obj["kind"], obj["metadata"]["name"].replace("-dpu-dpu-", "-<pool>-dpu-")) for obj in rendered["objects"]}
    copies = {tenant_copies.copy_ref(key, "x") for kind in Topology for key in tenant_copies.required(kind)}
    elsewhere = {("DaemonSet", agent_daemonset.NAME)}  # in place of the MachineConfig
    assert documented == made | elsewhere | {(ref.kind.kind, ref.name) for ref in copies}
    marks = section(page("api.md"), "## What the operator makes")
    assert objects.FIELD_MANAGER in marks
    assert {f"{objects.MANAGED_BY_LABEL}: {objects.FIELD_MANAGER}", objects.FINALIZER} <= set(code_spans(marks))
    assert objects.OWNER_ANNOTATION in marks


def test_support_matrix_matches_the_code():
    names = {
        "central OVN": Topology.CENTRAL,
        "interconnect with a single zone": Topology.SINGLE_ZONE,
        "interconnect": Topology.INTERCONNECT,
    }
    text = section(page("api.md"), "## Which tenants can work")
    table = [(names[kind], releases) for kind, releases in rows(text)]
    assert table == [(row.topology, topology._range(row)) for row in topology.SUPPORT]
    assert set(code_spans(section(page("api.md"), "## status"))) >= {kind.value for kind in Topology}


def test_documented_env_overrides_match_the_code():
    text = section(page("api.md"), "## Which DPU belongs to which tenant node")
    listed = [name for names, _, source in rows(text) if "`env-overrides`" in source for name in code_spans(names)]
    assert sorted(listed) == sorted(variables.PERMITTED)
    assert f"`{overrides.TENANT_NODE_VARIABLE}=<tenant node>`" in text
    assert f"`{objects.TENANT_NODE_ANNOTATION}`" in text


def test_agent_reason_table_matches_the_code():
    shown = rows(section(page("agent.md"), "## Reasons"))
    assert [tuple(row) for row in shown] == [(f"`{reason}`", reason.meaning, reason.remedy) for reason in Reason]


def test_agent_annotations_match_the_code():
    shown = " ".join(row[0] for row in rows(section(page("agent.md"), "## On the Node")))
    assert set(re.findall(r"`([^`]+)`", shown)) == set(NodeReport(State.READY).to_annotations())
    (forget,) = [text for _, text in blocks(page("remove.md")) if "kubectl annotate node" in text and "agent-" in text]
    tokens = set(re.findall(r"[\w-]+", forget))
    assert {name.split("/")[1].removeprefix("agent-") for name in NodeReport(State.READY).to_annotations()} <= tokens


def test_agent_serves_every_documented_path():
    shown = " ".join(row[0] for row in rows(section(page("agent.md"), "## Over HTTP, on the DPU only")))
    paths = {getattr(route, "path", "") for route in endpoints.application(cast("Any", None)).routes}
    assert set(re.findall(r"`([^`]+)`", shown)) <= paths


def test_documented_numbers_match_the_code():
    assert (credentials.WARN.days, credentials.SHORT_LIVED_SHARE) == (30, 10)
    assert "within 30 days, or within the last tenth of its life for one that lives less than 300 days" in page(
        "conditions.md"
    )
    assert waiting.GRACE_PERIOD.total_seconds() == 10 * 60
    assert "is given ten minutes" in page("troubleshooting.md")


FOLLOWED_BY = {
    **dict.fromkeys(reader.PAGES, "install/test_docs.py"),
    **dict.fromkeys(("gitops.md", "verify.md", "features.md", "failed-dpus.md"), "install/test_topic_pages.py"),
    "dpu-credentials.md": "install/test_topic_pages.py",
    "olm-v1.md": "install/test_olm_v1.py",
    "ten-commands.md": "install/test_ten_commands.py",
    "troubleshooting.md": "install/test_docs.py",
    "quickstart.md": "lab/test_demo.py",
    "agent.md": "dpu/test_agent_console.py",
}
NOT_FOLLOWED = {"development.md": "it runs the tests", "architecture.md": "diagrams", "firmware.md": "it needs a card"}


def test_every_page_with_commands_has_a_test_that_follows_it():
    assert {path.name for path in DOCS if list(blocks(path.read_text()))} <= {*FOLLOWED_BY, *NOT_FOLLOWED}
    assert all((ROOT / "tests" / test).exists() for test in FOLLOWED_BY.values())
