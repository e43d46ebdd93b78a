"""Runs statements on PhantomDB and on two PostgreSQL servers, and gives each a verdict.

The *reference* runs every statement, and decides whether PhantomDB's result is equal. The *shadow*
fails wherever PhantomDB has failed, so it has the same objects and rows. It tells a wrong value
from the consequence of an earlier refusal.
"""

import re
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass

from kit.sql.regression.definitions import are_reworded
from kit.sql.regression.scripts import RECONNECT, Statement
from kit.sql.regression.sessions import Result, Session

EQUAL = "equal"
PLAN = "plan"
REFUSED = "refused"
OTHER_ERROR = "other error"
CONSEQUENCE = "consequence"
ACCEPTED = "accepted"
OTHER_VALUES = "other values"
#: Other values that are only the wording of a definition, or that a list explains.
REWORDED = "reworded"
EXPLAINED = "explained"
#: A captured value, such as an OID, on which the two PostgreSQL servers disagree too.
VARYING = "varying"
INTERNAL = "internal error"

_PLAN = re.compile(r"\bexplain|_explain|check_estimated_rows", re.IGNORECASE)
_ENDS_BLOCK = re.compile(r"(COMMIT|END|PREPARE TRANSACTION)\b", re.IGNORECASE)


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


def compare(
    statements: Iterable[Statement], ports: list[int], explained: Container[int] = ()
) -> Iterator[Verdict]:
    """Run one script. `ports` are those of PhantomDB, the reference and the shadow.

    `explained` has the lines of the statements whose other values have a known reason.
    """
    sessions = phantom, reference, shadow = [Session(port) for port in ports]
    # Whether a wrongly accepted statement has failed only the shadow's transaction.
    has_diverged = False
    for it in [*statements, Statement(0, RECONNECT)]:
        if it.sql == RECONNECT:
            for session in sessions:
                session.close()
            continue

        ours = phantom.run(it.sql, it.data)
        theirs = reference.run(it.sql, it.data)
        failure = "ROLLBACK" if _ENDS_BLOCK.match(it.sql) else "SELECT 1 / 0"
        # A statement that fails everywhere may still have effects, such as on a sequence.
        # But two servers may refuse it for different features, and the shadow for none.
        is_refused = ours.sqlstate and (ours != theirs or ours.sqlstate == "0A000")
        shadowed = shadow.run(failure if is_refused else it.sql, it.data)
        kind = _kind(it.sql, ours, theirs, shadowed)
        if kind == OTHER_VALUES:
            if has_diverged and (ours.tags, shadowed.tags) == (["COMMIT"], ["ROLLBACK"]):
                kind = CONSEQUENCE
            elif it.line in explained:
                kind = EXPLAINED
            elif it.is_captured and _varies(ours, theirs, shadowed):
                kind = VARYING
            elif are_reworded(shadow, ours, shadowed):
                kind = REWORDED
        has_diverged = shadow.status == "E" and (has_diverged or kind == ACCEPTED)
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


def _varies(*results: Result) -> bool:
    """Whether each result is a single value of its own, and none is NULL or 0."""
    values = {it.rows[0] for it in results if len(it.rows) == 1 and len(it.rows[0]) == 1}
    return len(values - {(None,), (b"0",)}) == len(results)
