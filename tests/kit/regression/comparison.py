"""Runs statements on PhantomDB and on two PostgreSQL servers, and gives each a verdict.

The *reference* runs every statement, and decides whether PhantomDB's result is equal. The *shadow*
fails wherever PhantomDB has failed, so it has the same objects and rows. It tells a wrong value
from the consequence of an earlier refusal.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from kit.frontend import Answer, Frontend, message, query
from kit.regression.scripts import RECONNECT, Statement

EQUAL = "equal"
PLAN = "plan"
REFUSED = "refused"
OTHER_ERROR = "other error"
CONSEQUENCE = "consequence"
ACCEPTED = "accepted"
OTHER_VALUES = "other values"
INTERNAL = "internal error"

_PLAN = re.compile(r"\bexplain|_explain|check_estimated_rows", re.IGNORECASE)
_ENDS_BLOCK = re.compile(r"(COMMIT|END|PREPARE TRANSACTION)\b", re.IGNORECASE)


@dataclass(frozen=True)
class Result:
    sqlstate: str
    tags: list[str]
    #: Sorted, because the order of a scan counts as no difference.
    rows: list[str]
    error: str = field(default="", compare=False)

    def beside(self, other: "Result") -> str:
        """Describe the part that another result lacks."""
        if self.sqlstate:
            return f"{self.sqlstate} {self.error}"
        own = sorted(set(self.rows) - set(other.rows))
        return f"{' '.join(self.tags)} {' '.join(own)}"[:600]


@dataclass(frozen=True)
class Verdict:
    statement: Statement
    kind: str
    ours: Result
    theirs: Result

    def __str__(self) -> str:
        return (
            f"-- line {self.statement.line}: {self.kind}\n{self.statement.sql}\n"
            f"-- PhantomDB:  {self.ours.beside(self.theirs)}\n"
            f"-- PostgreSQL: {self.theirs.beside(self.ours)}"
        )


class _Session:
    def __init__(self, port: int) -> None:
        self._port = port
        self._frontend: Frontend | None = None

    def close(self) -> None:
        if self._frontend:
            self._frontend.socket.close()
        self._frontend = None

    def run(self, sql: str, data: bytes = b"") -> Result:
        if not self._frontend:
            self._frontend = Frontend.connect(
                self._port, TimeZone="America/Los_Angeles", statement_timeout="10s"
            )
        self._frontend.send(query(sql))
        answer = Answer()
        while not answer.status:
            kind, body = self._frontend.receive()
            answer.take(kind, body.decode(errors="replace").encode() if kind in "EN" else body)
            if kind == "G":
                self._frontend.send(message(b"d", data), message(b"c"))
            elif kind == "d":
                answer.rows.append((body,))
            elif kind == "E" and answer.errors[-1]["S"] == "FATAL":
                self.close()
                break
        if answer.errors:
            return Result(answer.sqlstate, [], [], answer.errors[0]["M"])
        return Result("", answer.tags, sorted(map(repr, answer.rows)))


def compare(statements: Iterable[Statement], ports: list[int]) -> Iterator[Verdict]:
    """Run one script. `ports` are those of PhantomDB, the reference and the shadow."""
    sessions = phantom, reference, shadow = [_Session(port) for port in ports]
    for it in [*statements, Statement(0, RECONNECT)]:
        if it.sql == RECONNECT:
            for session in sessions:
                session.close()
            continue

        ours = phantom.run(it.sql, it.data)
        theirs = reference.run(it.sql, it.data)
        failure = "ROLLBACK" if _ENDS_BLOCK.match(it.sql) else "SELECT 1 / 0"
        # A statement that fails everywhere may still have effects, such as on a sequence.
        is_refused = ours.sqlstate and ours != theirs
        shadowed = shadow.run(failure if is_refused else it.sql, it.data)
        kind = _kind(it.sql, ours, theirs, shadowed)
        yield Verdict(it, kind, ours, theirs if ours.sqlstate else shadowed)


def _kind(sql: str, ours: Result, theirs: Result, shadowed: Result) -> str:
    if ours == theirs:
        return EQUAL
    if ours.sqlstate == "XX000":
        return INTERNAL
    if ours.sqlstate:
        return OTHER_ERROR if theirs.sqlstate else REFUSED
    if ours == shadowed:
        return CONSEQUENCE
    if shadowed.sqlstate:
        return ACCEPTED
    return PLAN if _PLAN.search(sql) else OTHER_VALUES
