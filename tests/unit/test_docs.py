"""The docs match the code: names, tables, links, commands and reasons are compared with it."""

import argparse
import contextlib
import io
import json
import re
import shlex
from typing import Any, cast

import pytest

from dpu_agent import cli as agent_cli
from dpu_agent.api import endpoints
from dpu_agent.model.reasons import Reason
from dpu_operator import cli
from dpu_operator.commands.check.plan import prerequisites
from dpu_operator.commands.check.prerequisites import unchecked_lines
from dpu_operator.hosts.plan import status_report
from dpu_operator.model import objects
from dpu_operator.plan.conditions import deletion_protected, host_taints_applied
from dpu_operator.plan.conditions import tenant_credentials_valid as credentials
from dpu_operator.plan.delivery import agent_daemonset
from dpu_operator.plan.nodes import overrides, variables
from dpu_operator.plan.ovnkube import tenant_copies
from dpu_operator.plan.ovnkube.script_map import scripts_name
from dpu_operator.plan.pods import waiting
from dpu_operator.plan.tenant import topology
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared.node_report import NodeReport, State
from tests import libyaml as yaml
from tests.install import reader
from tests.unit.docpages import ROOT, anchors, blocks, code_spans, page, prose, rows, section, without
from tests.unit.operator.plan.plan_inputs import infra_with
from tools.lab import cli as lab_cli

DOCS = sorted((ROOT / "docs").glob("*.md"))
PAGES = [*sorted(ROOT.glob("*.md")), ROOT / "examples/README.md", *DOCS]
TEXTS = [*PAGES, *sorted((ROOT / "docs/images").glob("*.svg"))]
EXAMPLES = ROOT / "operator/dpu_operator/examples"
CRD = ROOT / "charts/dpu-network-operator/crd/ovnkubeconfigs.dpu.openshift.io.yaml"
PUBLIC_HOSTS = {"keepachangelog.com", "semver.org", "www.w3.org", "0.0.0.0:8080", "127.0.0.1:9917", "HOST:PORT"}
"""Hosts that docs may use in a URL: two conventional ones, a file format's identifier, and listening addresses."""


# -- the checklist ---------------------------------------------------------------------------------------------------


def test_prerequisites_match_check():
    infra = infra_with(yaml.safe_load((ROOT / "operator/dpu_operator/examples/ovnkubeconfig.yaml").read_text()))
    lines = [*prerequisites.infra_lines(infra, prerequisites.Installed()), *unchecked_lines(infra)]
    documented = [
        [cluster, code_spans(name)[0]]
        for cluster, name, _ in rows(section(page("add-tenant.md"), "## Check the prerequisites"))
    ]
    assert documented == [[line.cluster, line.name] for line in lines]


# -- links, names of machines ---------------------------------------------------------------------------------------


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


def test_index_links_to_every_page():
    assert [path.name for path in DOCS if f"({path.name})" not in page("index.md")] == ["index.md", "ten-commands.md"]


RELEASED_ADDRESSES = (
    *("add-tenant.md", "agent.md", "api.md", "install.md", "features.md#while-a-feature-breaks-hosts"),
    *("hosts.md#the-pods", "metrics.md#the-card", "troubleshooting.md#by-symptom"),
)
"""Messages and alerts of released versions name these, and the conditions' sections in troubleshooting.md."""


def test_pages_that_messages_name_exist():
    sources = [path for folder in ("operator", "agent", "shared") for path in (ROOT / folder).rglob("*.py")]
    current = {name for path in sources for name in re.findall(r"docs/([\w-]+\.md[\w#-]*)", path.read_text())}
    for address in {*RELEASED_ADDRESSES, *current}:
        name, _, anchor = address.partition("#")
        assert anchor in {"", *anchors(ROOT / "docs" / name)}, address


def test_only_the_pages_for_upgrade_and_rollback_name_earlier_releases():
    earlier = re.compile(r"(?<![\w.])0\.\d+\.0(?![\w/]|\.\d)")
    found = {path.name for path in DOCS if earlier.search(prose(path.read_text()))}
    assert found == {"index.md", "upgrade.md", "upgrade-older.md", "rollback.md", "rollback-older.md"}


@pytest.mark.parametrize("path", TEXTS, ids=lambda path: path.name)
def test_no_document_names_a_machine_or_a_registry(path):
    text = path.read_text()
    hosts = set(re.findall(r"\bhttps?://([^/\s,)\"'`]+)", text))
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
    folders.discard("dist")  # not in the repository: each target that has run leaves its own files there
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
    joined = re.sub(r"\s*\\\n\s*", " ", text).replace("$release", "4.20.3")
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
    commands = [text for text in texts if re.match(rf"(?:\S*/)?{program} (?:hosts )?+[a-z]+ \S", text)]
    plain = [text for text in commands if not re.search(r"[|…]", text)]
    return [line for text in plain for line in command_lines(text.replace("[", "").replace("]", ""), program)]


def in_code_blocks(program):
    commands = (code for path in PAGES for language, code in blocks(path.read_text()) if language != "text")
    return [line for code in commands for line in command_lines(code, program)]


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
            "init",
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
            "version",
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


def test_tutorial_builds_the_images_as_the_tested_page_does():
    _, build = blocks(section(page("tutorial.md"), "## Step 1: Install the command, and build the images"))
    assert build in blocks(page("install.md"))


def test_tutorial_takes_as_many_commands_as_it_promises():
    text = page("tutorial.md")
    steps = blocks(text[text.index("## Step 1") : text.index("## If a step does not finish")])
    script = "".join(commands for language, commands in steps if language == "sh")
    assert len(re.sub(r"(?s)<<EOF.*?\nEOF", "", script).splitlines()) == 11
    assert "takes eleven commands" in text


# -- the API --------------------------------------------------------------------------------------------------------


def test_resource_names_match_the_crd():
    names = yaml.safe_load(CRD.read_text())["spec"]["names"]
    first = page("api.md").split("\n## ")[0]
    assert f"short name `{names['shortNames'][0]}` and the category `{names['categories'][0]}`" in first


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


def test_every_condition_is_described(rendered):
    table = re.findall(r"^(?:### |- `)(\w+)", without(page("conditions.md"), "## For Git tools"), re.MULTILINE)
    optional = (status_report.TYPE, host_taints_applied.TYPE, deletion_protected.TYPE)
    assert sorted(table) == sorted([*optional, *(condition["type"] for condition in rendered["conditions"])])


def test_each_condition_has_a_file_of_its_name(rendered):
    for kind in {each["type"] for each in rendered["conditions"]} - {"Available", "Progressing", "Degraded"}:
        name = re.sub(r"(?<!^)(?=[A-Z])", "_", kind.replace("OvnKube", "Ovnkube")).lower()
        assert f'"{kind}"' in (ROOT / f"operator/dpu_operator/plan/conditions/{name}.py").read_text()


def test_object_table_matches_rendered_objects(rendered):
    documented = set()
    for _, names, _ in rows(page("objects.md")):
        documented |= set(re.findall(r"(\w+) `([^`]+)`", names.replace("ovnkube-node-scripts-<hash>", scripts_name())))
    made = {(obj["kind"], obj["metadata"]["name"].replace("-dpu-dpu-", "-<pool>-dpu-")) for obj in rendered["objects"]}
    copies = {tenant_copies.copy_ref(key, "x") for kind in Topology for key in tenant_copies.required(kind)}
    elsewhere = {("DaemonSet", agent_daemonset.NAME)}  # in place of the MachineConfig
    assert documented == made | elsewhere | {(ref.kind.kind, ref.name) for ref in copies}
    marks = page("objects.md")
    assert objects.FIELD_MANAGER in marks
    assert {f"{objects.MANAGED_BY_LABEL}: {objects.FIELD_MANAGER}", objects.FINALIZER} <= set(code_spans(marks))
    assert objects.OWNER_ANNOTATION in marks


def test_support_matrix_matches_the_code():
    names = {
        "central OVN": Topology.CENTRAL,
        "interconnect with a single zone": Topology.SINGLE_ZONE,
        "interconnect": Topology.INTERCONNECT,
    }
    text = section(page("limits.md"), "## Which tenants can work")
    table = [(names[kind], releases) for kind, releases in rows(text)]
    assert table == [(row.topology, topology._range(row)) for row in topology.SUPPORT]
    assert set(re.findall(r"[\w-]+", section(page("api.md"), "## status"))) >= {kind.value for kind in Topology}


def test_documented_env_overrides_match_the_code():
    text = page("mapping.md")
    listed = [name for names, _, source in rows(text) if "`env-overrides`" in source for name in code_spans(names)]
    assert sorted(listed) == sorted(variables.PERMITTED)
    assert f"`{overrides.TENANT_NODE_VARIABLE}=<tenant node>`" in text
    assert f"`{objects.TENANT_NODE_ANNOTATION}`" in text


def test_agent_reason_table_matches_the_code():
    shown = rows(section(page("agent-reference.md"), "## Reasons"))
    assert [tuple(row) for row in shown] == [(f"`{reason}`", reason.meaning, reason.remedy) for reason in Reason]


def test_agent_annotations_match_the_code():
    shown = " ".join(row[0] for row in rows(section(page("agent-reference.md"), "## On the Node")))
    assert set(re.findall(r"`([^`]+)`", shown)) == set(NodeReport(State.READY).to_annotations())
    (forget,) = [text for _, text in blocks(page("remove.md")) if "kubectl annotate node" in text and "agent-" in text]
    tokens = set(re.findall(r"[\w-]+", forget))
    assert {name.split("/")[1].removeprefix("agent-") for name in NodeReport(State.READY).to_annotations()} <= tokens


def test_agent_serves_every_documented_path():
    shown = " ".join(row[0] for row in rows(section(page("agent-reference.md"), "## Over HTTP, on the DPU only")))
    paths = {getattr(route, "path", "") for route in endpoints.application(cast("Any", None)).routes}
    assert set(re.findall(r"`([^`]+)`", shown)) <= paths


def test_documented_numbers_match_the_code():
    assert (credentials.WARN.days, credentials.SHORT_LIVED_SHARE) == (30, 10)
    text = " ".join(page("conditions.md").split())
    assert "within 30 days. For a credential that lasts less than 300 days, it means within the last tenth" in text
    assert waiting.GRACE_PERIOD.total_seconds() == 10 * 60
    assert "is given ten minutes" in page("troubleshooting.md")


FOLLOWED_BY = {
    **dict.fromkeys(reader.PAGES, "install/test_docs.py"),
    **dict.fromkeys(
        (
            *("serve-hosts.md", "gitops.md", "add-host.md", "verify.md", "failed-dpus.md", "dpu-credentials.md"),
            *("features.md", "change-mtu.md", "primary-networks.md"),
        ),
        "install/test_topic_pages.py",
    ),
    "sign-images.md": "images/test_published.py",
    "replace-card.md": "install/test_releases.py",
    "olm-v1.md": "install/test_olm_v1.py",
    "system-pods.md": "cluster/test_system_pods.py",
    "without-openshift.md": "install/test_plain.py",
    "tutorial.md": "install/test_tutorial.py",
    "quickstart.md": "lab/test_quickstart.py",
    "agent-console.md": "dpu/test_agent_console.py",
    "bond-ports.md": "dpu/test_uplinks.py",
    "one-card.md": "dpu/test_stock_card.py",
}
NOT_FOLLOWED = {
    "testing.md": "it runs the tests",
    "firmware.md": "it needs a card",
    "prepare-dpu.md": "it needs a card",
}


def test_every_page_with_commands_has_a_test_that_follows_it():
    with_commands = {path.name for path in DOCS if dict(blocks(path.read_text())).keys() - {"text"}}
    assert with_commands == {*FOLLOWED_BY, *NOT_FOLLOWED}
    assert all((ROOT / "tests" / test).exists() for test in FOLLOWED_BY.values())
