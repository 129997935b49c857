"""The command line accepts what users of kubectl type."""

import pytest

from dpu_operator import __version__, cli
from dpu_operator.commands.common.arguments import typed
from dpu_operator.commands.common.options import TenantOptions
from dpu_operator.commands.gather.options import GatherOptions


def parse(line):
    return cli._parse(line.split())


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("status -n a", {"tenant": "a"}),
        ("explain x --namespace a", {"tenant": "a"}),
        ("-n a status -A", {"tenant": None}),
        ("-A gather", {"tenant": None}),
        ("-na status", {"tenant": "a"}),
        ("-n a status -n b", {"tenant": "b"}),
        ("--context status --debug -n=a status", {"infra_context": "status", "debug": True, "tenant": "a"}),
        ("--kubeconfig k verify x", {"infra_kubeconfig": "k", "tenant_kubeconfig": None}),
        ("verify x --kubeconfig k", {"infra_kubeconfig": None, "tenant_kubeconfig": "k"}),
        ("--tenant-context t hosts -n a list", {"tenant_context": "t", "tenant": "a"}),
        ("hosts --kubeconfig k -f f --list", {"tenant_kubeconfig": "k", "list": True}),
        ("--context c hosts --kubeconfig k -f f", {"tenant_kubeconfig": "k", "infra_context": "c"}),
        ("explain node/x", {"node": "x"}),
        ("verify nodes/x y", {"hosts": ["x", "y"]}),
        ("hosts take-back no/x", {"hosts": ["x"]}),
        ("gather --dpu node/x", {"dpu": ["x"]}),
    ],
)
def test_line_is_understood(line, expected):
    assert expected.items() <= vars(parse(line)).items()


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("status --w --t a", {"watch": True, "wait": False, "tenant": "a"}),
        ("status --wa", {"watch": True}),
        ("hosts hand-over x --n", {"verify": False}),
        ("hosts hand-over x", {"verify": None}),
        ("--deb status", {"debug": True}),
    ],
)
def test_released_abbreviation_still_works(line, expected):
    assert expected.items() <= vars(parse(line)).items()


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("explain pod/x", "is not a node"),
        ("explain node/", "is empty"),
        ("status --timeout 5m", "--timeout is for --wait"),
        ("status --wait --watch", "not allowed with"),
        ("-n a", "required: COMMAND"),
        ("-n a delete-all", "unrecognized arguments"),
    ],
)
def test_invalid_line_is_a_usage_error(capsys, line, message):
    with pytest.raises(SystemExit) as end:
        cli.main(line.split())
    assert (end.value.code, message in capsys.readouterr().err) == (2, True)


def test_version_is_a_command(capsys):
    assert (cli.main(["version"]), capsys.readouterr().out) == (0, f"dpu-operator {__version__}\n")


@pytest.fixture
def variables(monkeypatch):
    monkeypatch.setenv("DPU_TENANT_KUBECONFIG", "file")
    monkeypatch.setenv("DPU_TENANT_CONTEXT", "context")


@pytest.mark.parametrize(
    ("options", "expected"),
    [("", ("file", "context")), ("--tenant-context c", ("file", "c")), ("--tenant-kubeconfig f", ("f", None))],
)
def test_variables_name_the_tenant_unless_options_do(variables, options, expected):
    found = typed(TenantOptions, parse(f"hosts list {options}"))
    assert (found.tenant_kubeconfig, found.tenant_context) == expected


def test_empty_variable_names_no_tenant(monkeypatch):
    monkeypatch.setenv("DPU_TENANT_KUBECONFIG", "")
    assert not typed(TenantOptions, parse("hosts list")).names_tenant


def test_gather_ignores_the_variables(variables):
    assert not typed(GatherOptions, parse("gather")).names_tenant
