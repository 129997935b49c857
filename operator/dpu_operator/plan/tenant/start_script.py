"""Extracts the arguments that the tenant's start script passes to ovnkube, without executing the script.

Up to 4.13, and in the single zone of 4.14, the script is a container's command. From 4.14 on, it is the function
`start-ovnkube-node` in ConfigMap `ovnkube-script-lib` (the cluster-network-operator's common/008-script-lib.yaml). Both
are rendered templates, in which the cluster's settings have become constants. This module interprets only the subset of
bash that those scripts use: assignments, `if` with string tests, expansions, and the final command. Anything else makes
the affected flags uncertain instead of causing an error.

The tenant is not trusted, and all plans share one event loop. So the work is linear in the script's length, and a
script that exceeds one of the limits below is rejected: settings from a partly read script could break running pods.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import takewhile
from types import MappingProxyType

from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_shared.errors import UserError

FUNCTION = "start-ovnkube-node"
LIB_KEY = "ovnkube-lib.sh"
"""The key of ConfigMap ovnkube-script-lib."""

SIZE_LIMIT = 300_000
"""Maximum length of a script. Real ones have up to 30,000 characters."""
STATEMENT_LIMIT = 5_000
"""Maximum statements in the function, or in a script without it. Real ones have 150."""
DEPTH_LIMIT = 50
"""Maximum nesting of `if` statements. Real scripts have a few levels."""
EXPANSION_LIMIT = 200_000
"""Maximum total length of all variable expansions. Real scripts need a few thousand characters."""

_LIBRARY = "ConfigMap ovnkube-script-lib"
_UNKNOWN = "\0"
"""A placeholder for text that is known only at run time, such as the output of a command."""
_ASSIGNMENT = re.compile(r"(?:local\s+|export\s+|declare\s+)?([A-Za-z_]\w*)=(.*)", re.DOTALL)
_CALL = re.compile(r"(?:exec\s+)?(?:/usr/bin/)?ovnkube\s+(.*)", re.DOTALL)
# The closing double quote is optional. Otherwise an unclosed string is searched again from each escaped quote in it.
_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"?|\'[^\']*\'|&&|\|\||==|!=|=|[^\s"\'&|=!]+|\S')
_WORD = re.compile(r'(?:"(?:[^"\\]|\\.)*"?|\'[^\']*\'|[^\s"\'])+')
_PIECE = re.compile(r'"((?:[^"\\]|\\.)*)"?|\'([^\']*)\'|([^"\']+)')
_EXPANSION = re.compile(r"\$\{(\w+)(?::-([^{}]*))?\}|\$(\w+)|\$\{[^{}]*\}|\$\([^()]*\)|`[^`]*`|\$[#@*?!$]")
_OPENS = re.compile(r"(?:while|until|for|case|select)\b")


@dataclass(frozen=True, slots=True)
class Passed:
    """One argument of ovnkube. `value` is `true` for a bare flag, and None if it is unknown.

    `certain` is false if passing the argument depends on the state of the node.
    """

    value: str | None
    certain: bool


Flags = Mapping[str, Passed]
"""Arguments by name, without the leading dashes."""


class _LimitError(Exception):
    """The script exceeds a limit. The message is a phrase such as `has more than 50 levels`."""


def tenant_flags(tenant: TenantCluster) -> Flags:
    """Return ovnkube's arguments on the tenant's ordinary nodes; empty if the script can't be read.

    Raises:
        UserError: the script exceeds a limit.

    """
    container = _ovnkube_container(tenant.object(TenantKey.NODE_DAEMON_SET))
    words = [w for w in (*list_at(container, "command"), *list_at(container, "args")) if isinstance(w, str)]
    text = "\n".join(words[-1:])
    source = "DaemonSet ovnkube-node"
    if LIB_KEY in text or not text:
        text = text_at(tenant.object(TenantKey.SCRIPT_LIB), "data", LIB_KEY)
        source = _LIBRARY
    return passed_flags(text, plain_env(container), source)


def plain_env(container: Obj) -> dict[str, str]:
    """Return the container's environment variables that have a literal value."""
    entries = (entry for entry in list_at(container, "env") if text_at(entry, "name") and text_at(entry, "value"))
    return {entry["name"]: entry["value"] for entry in entries}


def ovnkube_env(daemon_set: Obj | None) -> dict[str, str]:
    """Return the literal environment variables of the ovnkube container in a tenant's DaemonSet."""
    return plain_env(_ovnkube_container(daemon_set))


def _ovnkube_container(daemon_set: Obj | None) -> Obj:
    for container in list_at(daemon_set, "spec", "template", "spec", "containers"):
        if isinstance(container, dict) and container.get("name") in ("ovnkube-controller", "ovnkube-node"):
            return container
    return {}


def passed_flags(text: str, env: Mapping[str, str], source: str = _LIBRARY) -> Flags:
    """Return the arguments that a start script passes to ovnkube, or none if it never calls ovnkube.

    Args:
        text: the script library, or the script of one container.
        env: the literal environment variables of that container.
        source: kind and name of the object that contains the script.

    Raises:
        UserError: the script exceeds a limit.

    """
    try:
        return _read(text, tuple(sorted(env.items())))
    except _LimitError as error:
        raise UserError(
            f"The start script in the tenant's {source} {error}, which is the operator's limit.",
            "Let the tenant's network operator restore that object.",
        ) from None


@lru_cache(maxsize=8)
def _read(text: str, env: tuple[tuple[str, str], ...]) -> Flags:
    if len(text) > SIZE_LIMIT:
        raise _LimitError(f"has more than {SIZE_LIMIT} characters")
    found = _Interpreter({**dict(env), "K8S_NODE": _UNKNOWN, "POD_NAME": _UNKNOWN})
    for count, statement in enumerate(_statements(_function(text)), start=1):
        if count > STATEMENT_LIMIT:
            raise _LimitError(f"has more than {STATEMENT_LIMIT} statements")
        found.take(statement)
    return MappingProxyType(_flags(found.words))


def _function(text: str) -> str:
    """Return the body of the start function, or the whole text if it does not define one."""
    head = re.search(rf"^([ \t]*)(?:function[ \t]+)?{FUNCTION}[ \t]*\(\)", text, re.MULTILINE)
    if head is None:
        return text
    end = head[1] + "}"
    return "\n".join(takewhile(lambda line: line.rstrip(" \t") != end, text[head.end() :].split("\n")))


def _statements(text: str) -> Iterator[str]:
    """Yield logical lines, joining continuations and multi-line strings, and skipping comments and blank lines."""
    pending: list[str] = []
    quotes = 0
    for raw in text.split("\n"):
        line = raw.rstrip("\r")
        if not pending and line.lstrip()[:1] in ("", "#"):
            continue
        quotes += line.count('"') - line.count('\\"')
        if line.endswith("\\"):
            pending.append(line[:-1] + " ")
        elif quotes % 2:
            pending.append(line + "\n")
        else:
            yield _bare("".join([*pending, line]))
            pending = []
            quotes = 0
    if pending:
        yield _bare("".join(pending))


def _bare(statement: str) -> str:
    """Strip a trailing `; then` or `; do`. Other semicolons are kept, because strings and patterns contain them."""
    line = statement.strip()
    for word in ("then", "do"):
        if line.endswith(word) and line.removesuffix(word).rstrip().endswith(";"):
            return line.removesuffix(word).rstrip()[:-1].rstrip()
    return line


@dataclass
class _Branch:
    """An open `if`: whether its current branch is taken, and whether an earlier one was. Each is None if unknown."""

    taken: bool | None
    before: bool | None


@dataclass
class _Interpreter:
    """Tracks variables and control flow, one statement at a time."""

    values: dict[str, str]
    uncertain: set[str] = field(default_factory=set)
    branches: list[_Branch] = field(default_factory=list)
    loops: int = 0
    expanded: int = 0
    """Characters that variables have expanded to so far."""
    words: list[tuple[str, bool]] = field(default_factory=list)
    """The words of the last call of ovnkube, each with whether it is certain."""

    def take(self, statement: str) -> None:
        first = statement.split(None, 1)[0] if statement else ""
        if _OPENS.match(statement):
            self.loops += 1
        elif first in ("done", "esac"):
            self.loops = max(0, self.loops - 1)
        elif first == "if":
            if not re.search(r"\bfi\s*$", statement):
                if len(self.branches) >= DEPTH_LIMIT:
                    raise _LimitError(f"has more than {DEPTH_LIMIT} levels of nested `if` statements")
                met = self._evaluate(statement[2:])
                self.branches.append(_Branch(met, met))
        elif first in ("elif", "else", "fi"):
            self._switch_branch(first, statement)
        elif self._is_reached() is not False:
            self._run(statement)

    def _is_reached(self) -> bool | None:
        """Return whether the current statement is reached, or None if that is unknown, as it is inside a loop."""
        states = [branch.taken for branch in self.branches]
        if False in states:
            return False
        return None if None in states or self.loops else True

    def _switch_branch(self, word: str, statement: str) -> None:
        if not self.branches:
            return
        if word == "fi":
            self.branches.pop()
            return
        branch = self.branches[-1]
        met = True if word == "else" else self._evaluate(statement[4:])
        branch.taken = False if branch.before is True else (met if branch.before is False or met is False else None)
        branch.before = _or(branch.before, met)

    def _run(self, statement: str) -> None:
        live = self._is_reached()
        if call := _CALL.fullmatch(statement):
            self.words = [(word, sure and live is True) for word, sure in self._words(call[1])]
        elif found := _ASSIGNMENT.fullmatch(statement):
            name = found[1]
            words = self._words(found[2], joined=True)
            if live is True:
                self.uncertain.discard(name)
            else:
                self.uncertain.add(name)
            if any(not sure for _, sure in words):
                self.uncertain.add(name)
            self.values[name] = words[0][0] if words else ""

    def _words(self, text: str, *, joined: bool = False) -> list[tuple[str, bool]]:
        """Expand and split the words of a command. With `joined`, do not split, as for the value of an assignment."""
        found: list[tuple[str, bool]] = []
        for raw in _WORD.findall(text):
            if raw[0] == "#":
                break
            pieces = [
                (single, True) if single else self._expand(double or bare)
                for double, single, bare in _PIECE.findall(raw)
            ]
            whole = "".join(value for value, _ in pieces)
            sure = all(known for _, known in pieces)
            quoted = raw[0] in "\"'" or joined
            found += [(whole, sure)] if quoted else [(word, sure) for word in whole.split()]
            if joined:
                break
        return found

    def _expand(self, text: str) -> tuple[str, bool]:
        """Return the text with its variables expanded, and whether all of them are certain."""
        sure = True

        def replace(match: re.Match[str]) -> str:
            nonlocal sure
            name = match[1] or match[3]
            if not name or name.isdigit():
                return _UNKNOWN
            sure = sure and name not in self.uncertain
            value = self.values.get(name) or (match[2] or "")
            self.expanded += len(value)
            if self.expanded > EXPANSION_LIMIT:
                raise _LimitError(f"has variables that expand to more than {EXPANSION_LIMIT} characters")
            return value

        return _EXPANSION.sub(replace, text), sure

    def _evaluate(self, condition: str) -> bool | None:
        """Evaluate a `[ … ]` or `[[ … ]]` of string tests. Return None for any other condition."""
        text = condition.strip()
        inner = re.fullmatch(r"\[\[(.*)\]\]|\[(.*)\]", text, re.DOTALL)
        if inner is None:
            return None
        words = _TOKEN.findall(inner[1] if inner[1] is not None else inner[2])
        result: bool | None = False
        for alternative in _split_at(words, "||"):
            every: bool | None = True
            for test in _split_at(alternative, "&&"):
                met = self._test(test)
                every = False if False in (every, met) else (None if None in (every, met) else True)
            result = _or(result, every)
        return result

    def _test(self, words: list[str]) -> bool | None:
        if len(words) == 2 and words[0] in ("-n", "-z"):
            value = self._operand(words[1])
            return None if value is None else bool(value) is (words[0] == "-n")
        if len(words) == 3 and words[1] in ("==", "=", "!="):
            left = self._operand(words[0])
            right = self._operand(words[2])
            return None if left is None or right is None else (left == right) is (words[1] != "!=")
        return None

    def _operand(self, word: str) -> str | None:
        single = word.startswith("'")
        value, sure = (word, True) if single else self._expand(word)
        return None if _UNKNOWN in value or not sure else value.strip("\"'")


def _or(left: bool | None, right: bool | None) -> bool | None:  # noqa: FBT001 - the two sides of a logical or
    return True if True in (left, right) else (None if None in (left, right) else False)


def _split_at(words: list[str], by: str) -> Iterator[list[str]]:
    part: list[str] = []
    for word in words:
        if word == by:
            yield part
            part = []
        else:
            part.append(word)
    yield part


def _flags(words: list[tuple[str, bool]]) -> dict[str, Passed]:
    found: dict[str, Passed] = {}
    name = ""
    certain = False
    for word, sure in words:
        if flag := re.fullmatch(r"--([a-z0-9][a-z0-9-]{0,99})(?:=(.*))?", word, re.DOTALL):
            name = flag[1]
            certain = sure
            found[name] = Passed(_known(flag[2] if flag[2] is not None else "true"), sure)
            if flag[2] is not None:
                name = ""
        elif name:
            found[name] = Passed(_known(word), certain and sure)
            name = ""
    return found


def _known(value: str) -> str | None:
    return None if _UNKNOWN in value else value
