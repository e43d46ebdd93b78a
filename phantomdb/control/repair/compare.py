"""Compares the replicas of a group by digests of their rows, one key range at a time.

Each range gets a timestamp of its own, which the replicas hold while they read. So a long
comparison keeps no old versions. The first replica decides where the range ends, and the others
read that same range. A replica with a damaged file votes only on the ranges that it can read.
"""

from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, replace

import trio

from phantomdb.base.errors import PhantomError, Refused, UnknownOutcome
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.retries import SqlStates, retrying
from phantomdb.control.repair.disputes import Span, bounded, read_spans, witnesses_of
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.plan import outvoted
from phantomdb.core import Node
from phantomdb.core.changes import Changes, KeyRange
from phantomdb.core.integrity import Integrity

#: The size of a range, in bytes of rows.
RANGE_BYTES = 16 << 20
#: The size of the ranges in which a dispute is located, and the most ranges that are split so.
NARROW_BYTES = 64 << 10
NARROWED_MAX = 4
#: How often a range is tried before a failing replica is left out, and the pause in between.
ATTEMPTS = 4
AGAIN_S = 0.5
#: How long a replica waits for the prepared parts below the timestamp, and how often it checks.
SETTLE_S = 2.0
SETTLE_AGAIN_S = 0.02
_UNSETTLED = SqlStates(Refused.sqlstate)
#: The most tables that a message names.
NAMED_MAX = 20
#: Relations with lower numbers belong to the system, and have no descriptors.
_FIRST_USER_RELATION = 16_384


@dataclass(frozen=True, slots=True)
class Digest:
    """A replica's rows in one range."""

    #: The first key after the range; `None` at the requested end.
    rest: bytes | None
    read_bytes: int
    #: The count of rows and their hash, by the relation's number.
    relations: dict[int, list[int]]


def listed(tables: set[str]) -> str:
    """Return the names of some tables, for a message."""
    more = f" and {len(tables) - NAMED_MAX} more" if len(tables) > NAMED_MAX else ""
    return ", ".join(sorted(tables)[:NAMED_MAX]) + more


async def local_digest(
    node: Node, span: tuple[int, bytes, bytes], at: int, bytes_max: int
) -> list[object]:
    """Return the fields of this node's `Digest` of a range that is fenced at `at`.

    Returns no fields if a damaged file prevents the read.
    """
    keys = KeyRange(*span)
    core = Integrity(node.reactor)
    if any(await local_progress(node, keys.group)):
        # Each attempt would otherwise wait out the barrier's timeout.
        raise Refused(f"the replica of group {keys.group} awaits a snapshot")
    attempts = retrying(_UNSETTLED, deadline_s=SETTLE_S, pause_s=SETTLE_AGAIN_S)
    await node.barrier(keys.group)
    try:
        async for attempt in attempts:
            with attempt:
                digest = await core.digest(keys, at, bytes_max)
    except PhantomError as error:
        if error.sqlstate in _UNSETTLED:
            raise
        if not any(damage.file.holds(keys.group) for damage in await core.damaged()):
            raise
        return []
    return digest


async def local_progress(node: Node, group: int) -> list[object]:
    """Return whether this node's replica awaits a snapshot, and whether it is emptied for that."""
    await node.look()
    status = node.find_group(group)
    return [status.too_far_behind, status.is_installing] if status else [False, False]


async def local_tables(node: Node, first: int, last: int) -> list[object]:
    """Return the numbers of the relations in a range, each with the name of its table."""
    await node.barrier(ROWS_GROUP)
    return list((await Integrity(node.reactor).tables(first, last)).items())


async def unpaced(_read_bytes: int) -> None:
    """Let a comparison go on to its next range at once."""
    await trio.lowlevel.checkpoint()


class Comparison:
    """One comparison of one group."""

    def __init__(self, peers: Peers, group: int, members: Callable[[], Sequence[int]]) -> None:
        """`members` returns the nodes that have a replica now."""
        self._peers = peers
        self._group = group
        self._members = members
        self._nodes = list(members())
        self._copies = len(self._nodes)
        self.outvoted: set[int] = set()
        self._is_disputed = False
        #: All ranges that differ. A dispute outvotes no node, so it covers them all.
        self.differing: list[Span] = []
        self._range_bytes = RANGE_BYTES
        #: The scan ends when fewer replicas are left.
        self._nodes_min = 2
        self._tables: set[str] = set()
        #: The replicas that could not read some range, and the fewest that read any one range.
        self.damaged: set[int] = set()
        self._votes_min = self._copies
        self._has_ended = False
        self._failed: list[int] = []
        #: Why some replicas were not compared to the end.
        self.failures: list[str] = []

    async def run(self, on_range: Callable[[int], Awaitable[None]]) -> str:
        """Compare all rows, send the verdict to the replicas, and return it if they differ.

        `on_range` receives the bytes of each range.
        """
        await self._scan(KeyRange.of_group(self._group), on_range)

        finding = self._finding()
        is_conclusive = await self._is_conclusive()
        errors: dict[int, PhantomError] = {}
        if finding or is_conclusive:
            losers = [] if self._is_disputed else sorted(self.outvoted)
            spans = await self._narrow_disputed_spans() if self._is_disputed else []
            verdict = self._group, finding, losers, is_conclusive, spans
            # A dispute also concerns a replica that was left out.
            told = filter(self._peers.reaches, self._members())
            _, errors = await self._peers.call_all(told, "verdict", *verdict)
            self.failures += [error.message for error in errors.values()]
        if not (is_conclusive or self._is_disputed or errors):
            await self._settle_disputes()
        for name in map(self._peers.name_of, sorted(self.damaged)):
            self.failures.append(f"{name}: some rows are in a damaged file")
        return finding

    async def _scan(self, keys: KeyRange, on_range: Callable[[int], Awaitable[None]]) -> None:
        try:
            while first := await self._compare(keys):
                await on_range(first.read_bytes)
                if first.rest is None:
                    break
                keys = replace(keys, start=first.rest)
            self._has_ended = True
        except PhantomError as error:
            self.failures.append(error.message)

    async def _rescan(self, span: Span, range_bytes: int) -> Comparison:
        """Compare only a span, among the replicas that are left, and send no verdict."""
        rescan = Comparison(self._peers, self._group, self._members)
        rescan._nodes = list(self._nodes)
        rescan._range_bytes = range_bytes
        rescan._nodes_min = 1  # Even the last replica counts only for rows that it can read.
        keys = KeyRange(self._group, bytes.fromhex(span.start), bytes.fromhex(span.end))
        await rescan._scan(keys, unpaced)
        return rescan

    async def _narrow_disputed_spans(self) -> list[Span]:
        """Return the disputed spans, so small that later damage nearby leaves them readable."""
        spans = self.differing[NARROWED_MAX:]
        for span in self.differing[:NARROWED_MAX]:
            rescan = await self._rescan(span, NARROW_BYTES)
            is_located = rescan.differing and all(map(rescan.has_covered, span.witnesses))
            spans += rescan.differing if is_located else [span]
        return bounded(spans)

    async def _settle_disputes(self) -> None:
        """End the recorded disputes whose rows now agree, even if other rows were not compared."""
        reached = filter(self._peers.reaches, self._members())
        recorded, errors = await self._peers.call_all(reached, "spans", self._group)
        if errors:
            self.failures += [error.message for error in errors.values()]
            return
        spans = read_spans(span for spans in recorded.values() for span in spans)
        settled = []
        for span in spans:
            rescan = await self._rescan(span, RANGE_BYTES)
            agreeing = {
                node
                for node in self._nodes
                if rescan.has_covered(node) and not rescan.is_suspect(node)
            }
            # A replica that still differs must have received that verdict.
            if rescan.outvoted <= self.outvoted and span.is_settled_by(agreeing, self._copies):
                settled.append(span)
        has_ended = settled == spans
        if not has_ended:
            # Until the dispute ends, some span must keep naming each absent witness, because the
            # end rejects those witnesses.
            named_witnesses = witnesses_of(set(spans) - set(settled)).union(recorded)
            settled = [span for span in settled if named_witnesses.issuperset(span.witnesses)]
        if not settled:
            return
        try:
            if has_ended:
                await self._reject_absent(spans, recorded)
        except PhantomError as error:
            self.failures.append(error.message)
            return
        _, errors = await self._peers.call_all(recorded, "settled", self._group, settled, has_ended)
        self.failures += [error.message for error in errors.values()]

    async def _reject_absent(self, spans: list[Span], present: Collection[int]) -> None:
        """Have the leader reject the witnesses that will miss the end of the dispute."""
        absent = sorted(witnesses_of(spans).intersection(self._members()).difference(present))
        if not absent:
            return
        results, errors = await self._peers.call_all(present, "reject", self._group, absent)
        if not any(is_done for [is_done] in results.values()):
            why = errors[min(errors)].message if errors else "the group has no leader"
            raise Refused(f"the dispute cannot end without the absent replicas: {why}")

    async def end_dispute(self) -> list[int]:
        """End a dispute without the witnesses that are absent, or cannot read its rows.

        Returns the nodes that have read them all. Raises `Refused` while readable copies differ.
        """
        reached = list(filter(self._peers.reaches, self._members()))
        recorded = [await self._peers.call(node, "spans", self._group) for node in reached]
        spans = read_spans(span for spans in recorded for span in spans)
        if not spans:
            raise Refused(f"no reachable replica of group {self._group} reports a dispute")

        readers = set(reached)
        damaged: set[int] = set()
        for span in spans:
            rescan = await self._rescan(span, RANGE_BYTES)
            await rescan.check_agreement()
            readers = set(filter(rescan.has_covered, readers))
            damaged |= rescan.damaged

        await self._reject_absent(spans, reached)
        # The damage may be transient, and the rejected rows would then be read again.
        finding = f"the dispute in group {self._group} has ended against its rows"
        for node in sorted(damaged) if readers else ():
            await self._peers.call(node, "verdict", self._group, finding, [node], 0)
        _, errors = await self._peers.call_all(reached, "settled", self._group, spans, 1)
        if errors:
            why = errors[min(errors)].message
            raise UnknownOutcome(f"some nodes may keep the dispute: {why}", hint="Try again.")
        return sorted(readers)

    async def check_agreement(self) -> None:
        """Raise `Refused` if replicas differ, none has read a range, or a whole one is left out."""
        if finding := self._finding():
            raise Refused(finding, hint="Rewrite those rows, then run `phantomdb verify`.")
        failed = filter(self._peers.reaches, self._failed)
        progress, errors = await self._peers.call_all(failed, "progress", self._group)
        if not (self._has_ended and self._nodes) or errors or not all(map(any, progress.values())):
            why = "; ".join(self.failures)
            raise Refused(f"the replicas of group {self._group} cannot be compared: {why}")

    async def _is_conclusive(self) -> bool:
        """Whether a majority of the copies took part in every range, and all others that could.

        A dispute holds snapshots back, so its end must not depend on a replica that awaits one.
        """
        if not self._has_ended:
            return False
        progress, errors = await self._peers.call_all(self._failed, "progress", self._group)
        if errors or not all(awaits_snapshot for awaits_snapshot, _ in progress.values()):
            return False
        copies = self._copies - sum(bool(is_empty) for _, is_empty in progress.values())
        return 2 * min(self._votes_min, len(self._nodes)) > copies

    def is_suspect(self, node: int) -> bool:
        """Whether the replicas differ, and no majority agrees with that of a node."""
        return self._is_disputed or node in self.outvoted

    def has_covered(self, node: int) -> bool:
        """Whether a node's replica took part in every range that was compared."""
        return self._has_ended and node in self._nodes and node not in self.damaged

    def _finding(self) -> str:
        if not self._tables:
            return ""
        rows = f"rows of {listed(self._tables)} in group {self._group}"
        if self._is_disputed:
            return f"the replicas differ in {rows}, and no majority agrees"
        names = " and ".join(map(self._peers.name_of, sorted(self.outvoted)))
        return f"{rows} on {names} differ from those of the majority"

    async def _compare(self, keys: KeyRange) -> Digest | None:
        """Compare the first range of `keys`; `None` if too few replicas are left."""
        attempts = 0
        while len(self._nodes) >= self._nodes_min:
            attempts += 1
            try:
                digests, errors = await self._digests(keys)
            except PhantomError:
                if attempts >= ATTEMPTS:
                    raise
            else:
                if not errors:
                    await self._judge(keys, digests)
                    self.damaged |= set(self._nodes) - digests.keys()
                    self._votes_min = min(self._votes_min, len(digests))
                    return next(iter(digests.values()))
                if self._leave_out(errors, is_final=attempts >= ATTEMPTS):
                    continue
            await trio.sleep(AGAIN_S)
        return None

    def _leave_out(self, errors: dict[int, PhantomError], *, is_final: bool) -> bool:
        """Stop comparing the replicas that have moved or keep failing; return whether any did."""
        count = len(self._nodes)
        for node, error in errors.items():
            if node not in self._members():
                self._nodes.remove(node)
            elif is_final or not self._peers.reaches(node):
                self._nodes.remove(node)
                self._failed.append(node)
                self.failures.append(error.message)
        return len(self._nodes) < count

    async def _digests(self, keys: KeyRange) -> tuple[dict[int, Digest], dict[int, PhantomError]]:
        # The leader answers a read once nothing more can commit at or below its timestamp.
        # The window is empty, so it reads no older file, which may be damaged.
        changes = Changes(self._peers.node.reactor)
        at, _ = await changes.now()
        await changes.read(keys, at, at, 1, for_text=False)

        span = [keys.group, keys.start, keys.end]
        for count, first in enumerate(self._nodes, 1):
            results, errors = await self._peers.call_all(
                [first], "digest", span, at, self._range_bytes
            )
            if errors:
                return {}, errors
            if results[first]:
                span = [keys.group, keys.start, Digest(*results[first]).rest or keys.end]
                others = self._nodes[count:]
                other_results, errors = await self._peers.call_all(others, "digest", span, at, 0)
                results |= other_results
                return {node: Digest(*fields) for node, fields in results.items() if fields}, errors
        raise Refused("all reachable replicas are damaged")

    async def _judge(self, keys: KeyRange, digests: dict[int, Digest]) -> None:
        differing = {}
        for number in sorted(
            {number for digest in digests.values() for number in digest.relations}
        ):
            votes = {
                node: tuple(digest.relations.get(number, ())) for node, digest in digests.items()
            }
            if (losers := outvoted(votes, self._copies)) != set():
                differing[number] = losers
        if not differing:
            return

        # Each replica collects the rows of dropped relations at its own pace.
        base = (self._group - 1) << 32
        names = await self._table_names(base + min(differing), base + max(differing))
        differs = False
        for number, losers in differing.items():
            if number in names or number < _FIRST_USER_RELATION:
                self._tables.add(names.get(number, "the catalog"))
                self.outvoted |= losers or set()
                self._is_disputed |= losers is None
                differs = True
        if differs:
            end = next(iter(digests.values())).rest or keys.end
            span = Span(keys.start.hex(), end.hex(), tuple(sorted(digests)))
            self.differing.append(span)

    async def _table_names(self, first: int, last: int) -> dict[int, str]:
        """Ask the catalog's leader, since the local catalog may be damaged or emptied."""
        node = self._peers.node
        catalog = node.find_group(ROWS_GROUP)
        asked = catalog.leader if catalog and self._peers.reaches(catalog.leader) else node.id
        return dict(await self._peers.call(asked, "tables", first, last))
