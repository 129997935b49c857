"""The commands that messages, alerts and documents tell a person to type, and how each is tried without a cluster or a DPU.

A command is what stands in backticks and begins with a program's name. In a message, `{…}` is what the code puts there.
"""

import ast
import contextlib
import io
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from dpu_agent import cli as agent_cli
from dpu_operator import cli as operator_cli
from dpu_shared.errors import UserError
from tests.unit.docpages import ROOT, ticked

PRODUCTS = ("operator/dpu_operator", "agent/dpu_agent", "shared/dpu_shared")
PAGES = (
    *(path for path in sorted((ROOT / "docs").glob("*.md")) if path.name not in ("catalogues.md", "development.md")),
    ROOT / "systemd/README.md",
)
ALERTS = ROOT / "charts/dpu-network-operator/monitoring/prometheusrule.yaml"
_PROGRAM = re.compile(r"[a-z][a-z0-9-]*")
_NO_PROGRAMS = frozenset(
    {"apply", "check", "completion", "explain", "hosts", "render", "add-tenant", "verify", "tenant-rbac", "pull", "go"}
)
"""First words of what is no whole command: our own commands' verbs, and names."""
_GIVEN = re.compile(r"\{\{.*?\}\}|\{([^{}]*)\}|<[^>]*>")

_KUBECONFIG = """\
{current-context: x, contexts: [{name: x, context: {cluster: x, user: x}}], users: [{name: x, user: {token: x}}],
 clusters: [{name: x, cluster: {server: "https://127.0.0.1:6443"}}]}
"""


def commands():
    """Each command, and a file that has it."""
    found = {}
    for product in PRODUCTS:
        for path in sorted((ROOT / product).rglob("*.py")):
            for text in _texts(ast.parse(path.read_text())):
                whole = [text] if _PROGRAM.fullmatch(text.partition(" ")[0]) and _assembled(text) else []
                found.update(dict.fromkeys([*re.findall(r"`([^`]+)`", text), *whole], path.name))
    for path in (*PAGES, ALERTS):
        found.update(dict.fromkeys(ticked(path.read_text()), path.name))
    return {command: name for command, name in found.items() if _is_command(command)}


def _is_command(text):
    program, _, rest = text.partition(" ")
    return bool(_PROGRAM.fullmatch(program) and rest and program not in _NO_PROGRAMS and "…" not in text)


def _assembled(text):
    """Whether a text without backticks is a command that gets them elsewhere."""
    return re.match(r"(kubectl|oc|ovs-vsctl) [a-z-]+ .*\{", text) and ". " not in text


def _texts(tree):
    """All texts of a module but its docstrings; of an f-string, each value as `{code}`."""
    skipped = set()
    for node in ast.walk(tree):
        if isinstance(getattr(node, "body", None), list):
            skipped |= {id(one.value) for one in node.body if isinstance(one, ast.Expr)}
        if isinstance(node, ast.JoinedStr):
            skipped |= {id(one) for one in node.values}
    for node in ast.walk(tree):
        if id(node) in skipped:
            continue
        if isinstance(node, ast.JoinedStr):
            yield "".join(
                one.value if isinstance(one, ast.Constant) else f"{{{ast.unparse(one.value)}}}" for one in node.values
            )
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def filled(command):
    """The command as a person would type it, with something in each place."""

    def thing(match):
        code = match[1] or ""
        if "address" in code:
            return "0000:03:00.0"
        return {"where": "a=b", "quoted(pair)": "a=b", "kind": "cluster"}.get(code, "x")

    text = re.sub(r"\s[>|] .*", "", _GIVEN.sub(thing, command))
    return shlex.split(re.sub(r"\b(FILE|NODE|DIR|PATH)\b", "x", text.replace("NETDEV", "lo")))


def _run(argv, folder, **environment):
    # kubectl finds its plugins there.
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return subprocess.run(
        argv, cwd=folder, env={"PATH": path, "HOME": str(folder), "LC_ALL": "C.UTF-8", **environment},
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60, check=False,
    )  # fmt: skip


def _in_new_namespace(argv, folder, **environment):
    """With no network but a loopback of its own, which is down and has the qdisc that Open vSwitch gives a port."""
    own = [] if os.geteuid() == 0 else ["--map-root-user"]
    script = 'tc qdisc add dev lo ingress; exec "$@"'
    return _run(["unshare", "--net", *own, "sh", "-c", script, "sh", *argv], folder, **environment)


def refused_by_journalctl(argv, folder):
    """An empty journal has no boots, so that a filter by boot would end it before the others are looked at."""
    rest = [word for word in argv[1:] if word not in ("-k", "-b")]
    said = _run(["journalctl", "--no-pager", "--directory", str(folder), *rest], folder).stdout
    return said if re.search("fail|invalid|unknown|unrecognized", said, re.IGNORECASE) else ""


def refused_by_systemctl(argv, folder):
    """Offline it looks at its arguments and does nothing."""
    done = _run(argv, folder, SYSTEMD_OFFLINE="1")
    return done.stdout if done.returncode else ""


def refused_by_kernel(argv, folder):
    """`ip` and `tc` do what they are told, in a network namespace of this test."""
    done = _in_new_namespace(argv, folder)
    return done.stdout if done.returncode else ""


def refused_by_kubectl(argv, folder):
    """It gets as far as asking the API server, which nobody can reach; what only names a verb is asked for its help."""
    (folder / "x").write_text("x\n")
    (folder / "config").write_text(_KUBECONFIG)
    if not (folder / "charts").exists():
        (folder / "charts").symlink_to(ROOT / "charts")
    bare = len(argv) < 4 and not any(word.startswith("-") for word in argv)
    argv = ["kubectl", *argv[1:], *(["--help"] if bare else [])]
    for tried in (argv, [*argv, "x"]):  # a sentence may leave out whose logs
        done = _in_new_namespace(tried, folder, KUBECONFIG=str(folder / "config"))
        if not done.returncode or "network is unreachable" in done.stdout:
            return ""
        if not re.search("USAGE|required argument", done.stdout):
            break
    return done.stdout


def refused_by_parser(parser):
    """Our own commands only have to be understood; a sentence may leave out what they are about."""

    def refused(argv, _folder):
        said = io.StringIO()
        try:
            with contextlib.redirect_stderr(said), contextlib.redirect_stdout(said):
                parser().parse_args(argv[1:])
        except SystemExit as end:
            return "" if end.code == 0 or "required" in said.getvalue() else said.getvalue()
        except UserError as error:
            return str(error)
        return ""

    return refused


TRIALS = {
    "journalctl": refused_by_journalctl,
    "systemctl": refused_by_systemctl,
    "ip": refused_by_kernel,
    "tc": refused_by_kernel,
    "kubectl": refused_by_kubectl,
    "oc": refused_by_kubectl,
    "dpu-agent": refused_by_parser(agent_cli._parser),
    "dpu-operator": refused_by_parser(operator_cli._parser),
}
"""How a program says that it does not take a command: its words, or nothing."""
ON_A_DPU = ("devlink", "ovs-vsctl", "ovs-appctl", "ovsdb-client")
"""Programs whose commands are typed on the virtual DPU."""


def is_here(program):
    return any((Path(folder) / program).exists() for folder in os.environ["PATH"].split(":"))
