"""Reads the specs in `src/test/isolation` of PostgreSQL's sources."""

import re
from dataclasses import dataclass, field
from typing import NamedTuple

#: A comment, a block of SQL, a step's markers, or a name.
TOKEN = re.compile(r'#[^\n]*|\{[^}]*\}|\([^)]*\)|"[^"]*"|\w+')
KEYWORDS = {"setup", "teardown", "session", "step", "permutation"}


class Step(NamedTuple):
    name: str
    session: str
    sql: str
    #: The marker `(*)`: the step's wait ends without another step, as by a timeout.
    ends_by_itself: bool = False


@dataclass
class Script:
    """The statements of a session, or those around all sessions."""

    setup: list[str] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    teardown: list[str] = field(default_factory=list)


class Spec(NamedTuple):
    control: Script
    sessions: dict[str, Script]
    permutations: list[list[Step]]


def parse(text: str) -> Spec:
    """Return a spec. One that lists no permutations gets all."""
    clauses = []
    for token in TOKEN.findall(text):
        if token in KEYWORDS:
            clauses.append([token])
        elif not token.startswith("#"):
            clauses[-1].append(token[1:-1] if token[0] in '{"' else token)

    spec, steps = Spec(Script(), {}, []), {}
    script = spec.control
    for clause in clauses:
        match clause:
            case ["setup", sql]:
                script.setup.append(sql)
            case ["teardown", sql]:
                script.teardown.append(sql)
            case ["session", session]:
                script = spec.sessions[session] = Script()
            case ["step", name, sql]:
                steps[name] = Step(name, session, sql)
                script.steps.append(steps[name])
            case ["permutation", *words]:
                spec.permutations.append(_permutation(words, steps))
            case _:
                raise ValueError(f"unknown clause of a spec: {clause}")
    if not spec.permutations:
        spec.permutations.extend(_interleavings([it.steps for it in spec.sessions.values()]))
    return spec


def _permutation(words: list[str], steps: dict[str, Step]) -> list[Step]:
    """Markers other than `(*)` only order the lines of a transcript, and are ignored."""
    permutation = []
    for word in words:
        if not word.startswith("("):
            permutation.append(steps[word])
        elif "*" in word:
            permutation[-1] = permutation[-1]._replace(ends_by_itself=True)
    return permutation


def _interleavings(queues: list[list[Step]]):
    if not any(queues):
        yield []
    for at, queue in enumerate(queues):
        if queue:
            for rest in _interleavings([*queues[:at], queue[1:], *queues[at + 1 :]]):
                yield [queue[0], *rest]
