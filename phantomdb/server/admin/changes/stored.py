"""The routes of backups: which key ranges to copy, and their stored bytes, a page per request.

A *part* names a range as `group:resume:start:end`. Clients pass it on unread.
"""

import re
from itertools import pairwise

import trio

from phantomdb.base.errors import UsageError, by_sqlstate
from phantomdb.base.quoting import quote_identifier
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.sharding.placement import Condition
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.changes import Changes, KeyRange
from phantomdb.server.admin.calls import Call, Response, taken
from phantomdb.server.admin.changes.dropped import read_rows
from phantomdb.server.admin.changes.timestamps import now_from, timestamp, window

#: The size of a page before compression.
_PAGE_BYTES = 2 << 20
#: A full backup copies a group in parts of about this size, up to a limit on their number.
_PART_BYTES, _PARTS_MAX = 32 << 20, 64
_PART = re.compile(r"([0-9]{1,9}):([0-9]{1,18}):((?:[0-9a-f]{2})+):((?:[0-9a-f]{2})+)")
_BYPASSES = "SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = $1::text AND rolbypassrls"


def _encode(keys: KeyRange) -> str:
    return f"{keys.group}:{keys.resume}:{keys.start.hex()}:{keys.end.hex()}"


async def _abandoned(survey: Survey) -> list[int]:
    """Return the groups that no table uses, and that have lost their majority for good."""
    hosts, dead = survey.hosts(), []
    for placement in survey.store.placements.values():
        kept = [
            voter for voter in placement.voters if hosts[voter].condition is not Condition.REMOVED
        ]
        if 2 * len(kept) <= len(placement.voters) and placement.group not in survey.leaders():
            dead.append(placement.group)
    for _, encoded in await survey.node.distributed_tables(with_sequences=True) if dead else ():
        if sharding := Table.decode(encoded).sharding:
            dead = [group for group in dead if group not in sharding.groups]
    return dead


def _check_not_emptied(survey: Survey, group: int, since: int) -> None:
    """Refuse to read across the abandonment of a shard, which has left no versions."""
    if (placement := survey.store.placements.get(group)) and since <= placement.emptied_at > 0:
        raise by_sqlstate("72000", f"the rows of group {group} were lost with its nodes")


async def _audit(call: Call, after: int | None, upto: int) -> None:
    """Audit each full backup, and each session that follows the changes."""
    full = {"read": "full backup", "ts": str(upto)}
    await call.audit_read(full if after is None else {"read": "backup of changes"})


async def _warnings(call: Call) -> list[str]:
    """Warn a role whose backups any table's owner could stop."""
    role = call.caller.role
    if call.caller.is_superuser:
        return []
    with await call.services.node.connect() as session:
        if (await session.execute(_BYPASSES, role)).rows:
            return []
    risk = f'backups by role "{role}" will fail once any table has row security'
    return [f"{risk}; as a superuser, run: ALTER ROLE {quote_identifier(role)} BYPASSRLS"]


async def plan(call: Call) -> Response:
    """Return the present moment, and the parts of a backup up to it.

    With `from`, it is a backup of changes. `skipped` are the groups that its chain lacks.
    """
    call.caller.needs_all_rows()
    body, survey = call.body("from", "skipped"), call.services.rebalancing.survey
    after, changes = timestamp(body, "from"), Changes(survey.node.reactor)
    upto, wall_us = await now_from(survey.node, after)
    # Read after the timestamp was taken, so no group with older rows is missing.
    await survey.store.refresh()
    skipped = await _abandoned(survey)
    inherited: list[object] = taken(body, "skipped", [])
    if after is not None and (lost := [number for number in skipped if number not in inherited]):
        raise by_sqlstate("72000", f"the last changes of group {lost[0]} were lost with its nodes")
    await _audit(call, after, upto)  # The bounds of the parts are keys of rows.
    parts, total_bytes = [], 0
    for group in range(1, survey.store.end + 1):
        if group in skipped:
            continue
        _check_not_emptied(survey, group, upto if after is None else after)
        whole, splits = KeyRange.of_group(group), []
        if after is None:
            size_bytes = await changes.size_bytes(group, upto)
            total_bytes += size_bytes
            if size_bytes > _PART_BYTES:
                pieces = min(size_bytes // _PART_BYTES + 1, _PARTS_MAX)
                splits = await changes.split(group, upto, pieces)
        bounds = pairwise([whole.start, *splits, whole.end])
        parts += [_encode(KeyRange(group, start, end)) for start, end in bounds]
    moment = {"to": str(upto), "time_us": wall_us}
    contents = {"parts": parts, "bytes": total_bytes, "skipped": skipped}
    return Response.of(moment | contents | {"warnings": await _warnings(call)})


async def read_page(call: Call) -> Response:
    """Return a part's first page. The header `phantom-next` names the rest of the part, if any."""
    call.caller.needs_all_rows()
    body, node = call.body("part", "from", "to"), call.services.node
    part = _PART.fullmatch(taken(body, "part", ""))
    if part is None or body.get("to") is None:
        raise UsageError('"part" and "to" must come from /v1/backup/plan')
    keys = KeyRange(int(part[1]), bytes.fromhex(part[3]), bytes.fromhex(part[4]), int(part[2]))
    if keys.start >= keys.end:
        raise UsageError('"part" ends before it begins')
    after, upto = await window(node, body)
    await _audit(call, after, upto)
    if after is None:
        page = await read_rows(node, keys, upto, _PAGE_BYTES)
    else:
        page = await Changes(node.reactor).read(keys, after, upto, _PAGE_BYTES, for_text=False)
    _check_not_emptied(
        call.services.rebalancing.survey, keys.group, upto if after is None else after
    )
    if page.rest:
        # Like all bulk work, a backup leaves the disk to the log while its syncs are slow.
        await trio.sleep(node.stats()["bulk_pause_ms"] / 1_000)
    headers = (("phantom-next", _encode(page.rest)),) if page.rest else ()
    return Response(200, page.versions, "application/octet-stream", headers)
