"""Lets the options that select a cluster or a tenant come before the command, as kubectl does.

They are moved behind it, so that each command's own parser remains the only one that defines and checks them.
"""

from collections.abc import Sequence

_WITH_VALUE = (
    "-n", "--namespace", "--tenant", "--kubeconfig", "--context", "--infra-kubeconfig", "--infra-context",
    "--tenant-kubeconfig", "--tenant-context",
)  # fmt: skip
_FLAGS = ("-A", "--all-namespaces")
_OF_PROGRAM = "--debug"
_RENAMED = {"--kubeconfig": "--infra-kubeconfig", "--context": "--infra-context"}
"""Some commands have released --kubeconfig as the tenant's. Before a command, it must mean the same for all of them."""


def move_behind_command(argv: Sequence[str]) -> list[str]:
    """Return the arguments with such options right after the command and its verb, so that later ones override them."""
    options, rest = _split(argv)
    if not rest or rest[0].startswith("-"):
        # Without a command, there is only something like --help, or an error to report.
        return [*options, *rest] if options == [_OF_PROGRAM] else rest
    command, *rest = rest
    words = [command]
    if command == "hosts":
        more, after = _split(rest)
        if after and not after[0].startswith("-"):  # otherwise it has the flags of earlier releases, and no verb
            options += more
            words.append(after[0])
            rest = after[1:]
    own = [word for word in options if word == _OF_PROGRAM]
    moved = [word for word in options if word != _OF_PROGRAM]
    return [*own[:1], *words, *moved, *rest]


def _split(argv: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the leading global options, each as one word, and the remaining arguments."""
    options = []
    rest = list(argv)
    while rest:
        name, equals, value = rest[0].partition("=")
        if name in _WITH_VALUE and equals:
            options.append(f"{_RENAMED.get(name, name)}={value}")
        elif name in _WITH_VALUE and len(rest) > 1:
            options.append(f"{_RENAMED.get(name, name)}={rest.pop(1)}")
        elif rest[0] in (*_FLAGS, _OF_PROGRAM) or (name.startswith("-n") and name != "-n"):
            options.append(rest[0])
        else:
            break
        rest.pop(0)
    return options, rest
