"""Checks that no client of any node uses a database that is to be dropped, renamed or copied."""

import cbor2
import trio

from phantomdb.base.errors import InUse
from phantomdb.control.cluster.activity.citus import COLUMNS, TOPIC
from phantomdb.control.cluster.activity.peers import Peers

#: As in PostgreSQL, sessions get this long to end, since their clients may just have left.
SESSIONS_WAIT_S = 5.0
_POLL_S = 0.1


async def check_unused(peers: Peers, database: int, subject: str, own_count: int = 0) -> None:
    """Raise `InUse` if more than `own_count` sessions stay in the database with an OID.

    `subject` names the database in the error. A node without a link to this one counts as down. A
    linked node that does not answer may have sessions, so it causes the error too.
    """
    deadline = trio.current_time() + SESSIONS_WAIT_S
    while True:
        shares = await peers.gather(TOPIC)
        others = sum(_count(share, database) for share in shares.answers.values()) - own_count
        silent = [name for name in shares.missing if peers.is_linked(name)]
        if others <= 0 and not silent:
            return
        if trio.current_time() >= deadline:
            break
        await trio.sleep(_POLL_S)

    if others <= 0:
        raise InUse(
            f"{subject} may be in use by other users",
            detail=f"Node {silent[0]} has not reported its sessions.",
            hint="Try again once that node answers, or after it has been stopped.",
        )
    counted = "is 1 other session" if others == 1 else f"are {others} other sessions"
    raise InUse(
        f"{subject} is being accessed by other users",
        detail=f"There {counted} using the database.",
    )


def _count(share: bytes, database: int) -> int:
    """Count a node's sessions in a database. Its internal ones have no start time."""
    sessions = (dict(zip(COLUMNS, row, strict=True)) for row in cbor2.loads(share))
    return sum(it["datid"] == str(database) and bool(it["backend_start"]) for it in sessions)
