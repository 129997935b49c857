"""Find the commands that messages, alerts and docs suggest, and validate them without a cluster or a DPU.

A command is text in backticks that starts with a program's name. In a message, `{…}` stands for a formatted value.
"""

import ast
import contextlib
import io
import os
import re
import shlex
import subprocess
import sys
from functools import cache
from pathlib import Path

from dpu_agent import cli as agent_cli
from dpu_operator import cli as operator_cli
from dpu_shared.errors import UserError
from tests.unit.docpages import ROOT, code_spans
from tools.programs import binaries, workstation

PRODUCTS = ("operator/dpu_operator", "agent/dpu_agent", "shared/dpu_shared")
PAGES = (
    *(
        path
        for path in sorted((ROOT / "docs").glob("*.md"))
        if path.name not in ("catalogues.md", "development.md", "testing.md", "releasing.md")
    ),
    ROOT / "systemd/README.md",
)
ALERTS = ROOT / "charts/dpu-network-operator/monitoring/prometheusrule.yaml"
_PROGRAM = re.compile(r"[a-z][a-z0-9-]*")
_NO_PROGRAMS = frozenset(
    {
        "apply",
        "check",
        "completion",
        "explain",
        "hosts",
        "render",
        "add-tenant",
        "verify",
        "tenant-rbac",
        "pull",
        "go",
        "other",
    }
)
"""First words that do not start a complete command: our own subcommands, and names."""
_GIVEN = re.compile(r"\{\{.*?\}\}|\{([^{}]*)\}|<[^>]*>")

_KUBECONFIG = """\
{current-context: x, contexts: [{name: x, context: {cluster: x, user: x}}], users: [{name: x, user: {token: x}}],
 clusters: [{name: x, cluster: {server: "https://127.0.0.1:6443"}}]}
"""


@cache
def commands():
    """Return each command with a file that contains it."""
    found = {}
    for product in PRODUCTS:
        for path in sorted((ROOT / product).rglob("*.py")):
            for text in _texts(ast.parse(path.read_text())):
                commands_found = (
                    [text] if _PROGRAM.fullmatch(text.partition(" ")[0]) and _is_unquoted_command(text) else []
                )
                found.update(dict.fromkeys([*re.findall(r"`([^`]+)`", text), *commands_found], path.name))
    for path in (*PAGES, ALERTS):
        found.update(dict.fromkeys(code_spans(path.read_text()), path.name))
    return {command: name for command, name in found.items() if _is_command(command)}


def _is_command(text):
    program, _, rest = text.partition(" ")
    return bool(_PROGRAM.fullmatch(program) and rest and program not in _NO_PROGRAMS and "…" not in text)


def _is_unquoted_command(text):
    """Return whether a string without backticks is a command that is put in backticks elsewhere."""
    return re.match(r"(kubectl|oc|ovs-vsctl) [a-z-]+ .*\{", text) and ". " not in text


def _texts(tree):
    """Yield a module's strings except docstrings. Each value in an f-string appears as `{code}`."""
    skipped = set()
    for node in ast.walk(tree):  # visits a node before its children
        if isinstance(getattr(node, "body", None), list):
            skipped |= {id(one.value) for one in node.body if isinstance(one, ast.Expr)}
        if isinstance(node, ast.JoinedStr):
            skipped |= {id(one) for one in node.values}
        if id(node) in skipped:
            continue
        if isinstance(node, ast.JoinedStr):
            yield "".join(
                one.value if isinstance(one, ast.Constant) else f"{{{ast.unparse(one.value)}}}" for one in node.values
            )
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def filled(command):
    """Return the command as a user would type it, with a sample value for each placeholder."""

    def thing(match):
        code = match[1] or ""
        if "address" in code:
            return "0000:03:00.0"
        if "workload" in code:
            return "shop/deployment/web"
        return {"where": "a=b", "quoted(pair)": "a=b", "kind": "cluster", "verb": "hand-over"}.get(code, "x")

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
    """Run in a network namespace with only a loopback, which is down and has the qdisc of an Open vSwitch port."""
    workstation.require({"ip": "iproute2", "tc": "iproute2"})
    script = 'tc qdisc add dev lo ingress; exec "$@"'
    return _run([*workstation.unshare("--net"), "sh", "-c", script, "sh", *argv], folder, **environment)


def refused_by_journalctl(argv, folder):
    """An empty journal has no boots, so a boot filter would make journalctl exit before it checks the other options."""
    workstation.require({"journalctl": "systemd"})
    rest = [word for word in argv[1:] if word not in ("-k", "-b")]
    output = _run(["journalctl", "--no-pager", "--directory", str(folder), *rest], folder).stdout
    return output if re.search("fail|invalid|unknown|unrecognized", output, re.IGNORECASE) else ""


def refused_by_systemctl(argv, folder):
    """In offline mode, systemctl validates its arguments and does nothing."""
    workstation.require({"systemctl": "systemd"})
    done = _run(argv, folder, SYSTEMD_OFFLINE="1")
    return done.stdout if done.returncode else ""


def refused_by_kernel(argv, folder):
    """`ip` and `tc` really run the command, in a network namespace of this test."""
    done = _in_new_namespace(argv, folder)
    return done.stdout if done.returncode else ""


def refused_by_kubectl(argv, folder):
    """kubectl runs until it contacts the API server, which is unreachable. A bare subcommand is run with --help."""
    (folder / "x").write_text("x\n")
    (folder / "config").write_text(_KUBECONFIG)
    if not (folder / "charts").exists():
        (folder / "charts").symlink_to(ROOT / "charts")
    bare = len(argv) < 4 and not any(word.startswith("-") for word in argv)
    argv = [binaries.path("kubectl"), *argv[1:], *(["--help"] if bare else [])]
    for tried in (argv, [*argv, "x"]):  # a message may omit the pod's name
        done = _in_new_namespace(tried, folder, KUBECONFIG=str(folder / "config"))
        if not done.returncode or "network is unreachable" in done.stdout:
            return ""
        if not re.search("USAGE|required argument", done.stdout):
            break
    return done.stdout


def refused_by_parser(parse):
    """Our own commands only have to parse. A message may omit their positional argument."""

    def refused(argv, _folder):
        output = io.StringIO()
        try:
            with contextlib.redirect_stderr(output), contextlib.redirect_stdout(output):
                parse(argv[1:])
        except SystemExit as end:
            return "" if end.code == 0 or "required" in output.getvalue() else output.getvalue()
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
    "dpu-agent": refused_by_parser(lambda argv: agent_cli._parser().parse_args(argv)),
    "dpu-operator": refused_by_parser(operator_cli._parse),
}
"""A function that returns a program's error message if it rejects a command, and nothing otherwise."""
ON_A_DPU = ("devlink", "ethtool", "ovs-vsctl", "ovs-appctl", "ovsdb-client")
"""Programs whose commands are run on the virtual DPU."""
