"""Lets a node whose directory does not open rejoin its cluster as its own replacement.

A damaged log or manifest may have lost votes, so the old id must never vote again. A member removes
that id, and only while the others have a majority and a verified copy in all its groups. Until then
only the record is written. The files then move to `damaged/`. After a crash the rejoin is repeated.

No core is open meanwhile, so this module may block on the disk.
"""

import fcntl
import logging
import math
import os
import shutil
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import trio

from phantomdb.base.errors import Corrupted, DiskFailed, InUse, Refused
from phantomdb.base.paths import exists
from phantomdb.base.retries import retrying
from phantomdb.base.settings import NodeSettings
from phantomdb.base.world import Address, World
from phantomdb.control.cluster.formation import Ask, LocalIdentity
from phantomdb.control.cluster.joining.discovery import Discovery
from phantomdb.control.cluster.joining.joiner import (
    Joiner,
    NotAdmitted,
    join_request,
    store_welcome,
)
from phantomdb.control.cluster.nodes import NodeList
from phantomdb.control.repair.files import log_damage
from phantomdb.control.repair.plan import BAD_DISK, NO_ROOM, REPAIRS_MAX, blames_disk
from phantomdb.control.repair.record import Record
from phantomdb.core import Node, claim
from phantomdb.core.messages.membership import Welcome
from phantomdb.server.node.world import RealWorld

logger = logging.getLogger("phantomdb.repair")

RECORD = "integrity"
KEPT = "damaged"
#: How often a member's refusal is tried again, a second apart. It may not have noticed the restart.
REFUSALS_MAX = 15
#: The pauses before a directory is opened again after `EIO`, and the interval during the rejoin.
REOPEN_PAUSES_S = (1.0, 2.0, 4.0)
REOPEN_S = 15.0
#: All that a node stores. Without the first, the rest cannot be opened.
_DATA = ("CURRENT", "candidate", "manifest-*", "log", "tables", "indexes", "vectors")
_ADMITTED = "an earlier request to rejoin has taken effect"
_RUNBOOK = 'See "Data is corrupt" in the runbooks.'


class Replacement:
    """The record of a data directory, and the rejoin that it makes possible."""

    def __init__(self, settings: NodeSettings, world: World) -> None:
        self._settings = settings
        self._world = world
        self._directory = Path(settings.directory)
        self._joiner: Joiner | None = None
        self._is_record_unreadable = False
        self._is_newly_admitted = False
        self.record = self._read()

    @property
    def missing(self) -> dict[str, str]:
        """Addresses that keep this node from rejoining, and why."""
        return self._joiner.missing if self._joiner else {}

    def check_current(self) -> None:
        """Raise `Corrupted` for damage that recovery might not notice."""
        if self.record.is_admitted:
            raise Corrupted(_ADMITTED)
        if self.record.peers and not exists(self._directory / "CURRENT"):
            raise Corrupted(f"{self._directory / 'CURRENT'} is missing")
        # Recovery takes a lost end of the log for a write that was never acknowledged.
        for number, damage in self.record.segments.items():
            # A node that cannot rejoin may start if it has released the segment since.
            if self.record.peers or exists(self._directory / "log" / f"{number:0>10}.log"):
                raise Corrupted(damage)

    def check_new(self) -> None:
        """Raise `Corrupted` if a directory without a cluster is that of a member."""
        if self.record.peers:
            raise Corrupted(f"{self._directory} has lost its membership, or a rejoin was cut short")

    def check_not_admitted(self, nodes: NodeList) -> None:
        """Raise `Corrupted` if the node's own rejoin has removed it. A restart finishes that."""
        pending = self.record.next_uuid
        if pending and any(entry.uuid.hex() == pending for entry in nodes.live.values()):
            self.record.is_admitted = True
            self._is_newly_admitted = True
            raise Corrupted(_ADMITTED)

    def allows_restart(self) -> bool:
        """Whether a node that damage has stopped may start again.

        That counts as a repair, unless it only finishes a rejoin.
        """
        counts = not self._is_newly_admitted
        is_blamed = counts and blames_disk(self.record.repairs, RealWorld.unix_s())
        if not self.record.peers or is_blamed:
            return False
        try:
            if counts:
                self._count_repair()
            self._save()
        except OSError:
            logger.exception("cannot record the restart")
            return False
        return True

    async def open_or_rejoin(
        self, open_node: Callable[[LocalIdentity], Awaitable[Node]], own: LocalIdentity, ask: Ask
    ) -> Node:
        """Open the data directory. If it is damaged, rejoin the cluster with an empty one."""
        pauses_s = iter(REOPEN_PAUSES_S)
        # The record may name damage that recovery would not notice.
        while self._is_record_unreadable and (pause_s := next(pauses_s, None)):
            await trio.sleep(pause_s)
            self.record = self._read()
        if self._is_record_unreadable:
            log_damage(f"{self._directory / RECORD} cannot be read, and is written anew")

        while True:
            try:
                return await open_node(own)
            except Corrupted as error:
                damage = error
            if _may_pass(damage) and (pause_s := next(pauses_s, None)):
                logger.warning("%s; trying again in %g s", damage.message, pause_s)
                await trio.sleep(pause_s)
                continue
            with suppress(NotAdmitted):
                await self.rejoin(damage, own, ask)
                return await open_node(own)

    async def rejoin(self, damage: Corrupted, own: LocalIdentity, ask: Ask) -> None:
        """Make the directory that of a new member. Raises `Corrupted` if that is not allowed.

        Raises `NotAdmitted` when it is time to try an unreadable directory again.
        """
        record = self.record
        log_damage(damage.message)
        if not record.peers:
            raise Corrupted(damage.message, hint=_RUNBOOK)
        if not record.node:
            why = "an older release has not recorded this node's id"
            raise Corrupted(damage.message, hint=f"It is not repaired: {why}. {_RUNBOOK}")
        has_begun = record.is_repairing or record.is_admitted
        if not has_begun and blames_disk(record.repairs, RealWorld.unix_s()):
            raise Corrupted(damage.message, hint=f"It is not repaired: {BAD_DISK}. {_RUNBOOK}")

        # The answer to an admission may be lost, so a repeated request has the same UUID.
        record.next_uuid = record.next_uuid or self._world.random.randbytes(16).hex()
        own = replace(own, uuid=bytes.fromhex(record.next_uuid), name=record.name)
        with self._locked():
            if not self._has_room():
                raise Corrupted(damage.message, hint=f"It is not repaired: {NO_ROOM}. {_RUNBOOK}")
            self._save()
            welcome, nodes = await self._ask_to_join(damage, own, ask)
            kept = self._set_aside()
            if not record.is_repairing:
                self._count_repair()
            self.record = Record(record.cluster, record.name, record.labels, record.peers)
            self.record.node = welcome.node
            self.record.repairs = record.repairs
            self.record.is_repairing = True
            self._save()
        claim(self._settings.directory, own.uuid)
        store_welcome(self._settings.directory, welcome, nodes)
        logger.warning(
            "rejoined as node %d; the former files are in %s",
            *(welcome.node, kept),
            extra={"fields": {"event": "repair"}},
        )

    async def _ask_to_join(
        self, damage: Corrupted, own: LocalIdentity, ask: Ask
    ) -> tuple[Welcome, NodeList]:
        settings, record = self._settings, self.record
        known = tuple(dict.fromkeys([*map(Address.parse, record.peers), *settings.join]))
        discovery = Discovery(self._world.network, known, settings.discovery, own.peer)
        request = replace(join_request(own, record.labels, replaces=True), former_id=record.node)
        self._joiner = Joiner(request, discovery, ask, rejoins=record.cluster)
        try:
            async for attempt in retrying(Refused, attempts=REFUSALS_MAX, pause_s=1):
                with attempt:
                    admitted = await self._joiner.run(REOPEN_S if _may_pass(damage) else math.inf)
        except Refused as error:
            hint = f"It is not repaired: {error.message}. {_RUNBOOK}"
            raise Corrupted(damage.message, hint=hint) from None
        return admitted

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Keep other processes out, as an open core does."""
        try:
            with (self._directory / "LOCK").open("ab") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                yield
        except BlockingIOError as error:
            raise InUse(f"{self._directory} is in use") from error
        except OSError as error:
            raise DiskFailed(f"cannot set the damaged files aside: {error}") from error

    def _has_room(self) -> bool:
        """The former files are kept, so the copies need as much space again."""
        needed_bytes = sum(path.stat().st_size for path in self._directory.glob("tables/*"))
        return shutil.disk_usage(self._directory).free > needed_bytes

    def _set_aside(self) -> Path:
        parent = self._directory / KEPT
        parent.mkdir(mode=0o700, exist_ok=True)
        numbers = [int(path.name) for path in parent.iterdir() if path.name.isdecimal()]
        kept = parent / str(max(numbers, default=0) + 1)
        kept.mkdir(mode=0o700)
        _sync(parent)
        for pattern in _DATA:
            for path in sorted(self._directory.glob(pattern)):
                path.rename(kept / path.name)
            _sync(kept)
            _sync(self._directory)
        return kept

    def _read(self) -> Record:
        path = self._directory / RECORD
        self._is_record_unreadable = False
        try:
            record = Record.decode(path.read_bytes())
        except FileNotFoundError, NotADirectoryError, PermissionError:
            return Record()  # The directory is new, or its opening reports the error.
        except OSError:
            self._is_record_unreadable = True
            return Record()
        if record is None:
            log_damage(f"{path} is damaged, and is written anew")
        return record or Record()

    def _count_repair(self) -> None:
        self.record.repairs = [*self.record.repairs, RealWorld.unix_s()][-REPAIRS_MAX:]
        self.record.is_repairing = True

    def _save(self) -> None:
        aside = self._directory / f"{RECORD}.tmp"
        aside.touch(mode=0o600)
        aside.write_bytes(self.record.encode())
        _sync(aside)
        aside.rename(self._directory / RECORD)
        _sync(self._directory)


def _may_pass(damage: Corrupted) -> bool:
    """Whether a read has failed with `EIO`, which an outage of the storage causes too."""
    return "input/output error" in damage.message


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
