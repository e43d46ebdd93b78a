"""CREATE, ALTER and DROP SUBSCRIPTION. The core has checked that the caller is a superuser.

A statement changes the definition, the positions and the source, which no transaction spans. So a
definition is stored before its slot is created, and removed after its slot is dropped: whatever
interrupts a statement, DROP SUBSCRIPTION can clean up.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import cast

from phantomdb.base.errors import (
    Conflict,
    LimitExceeded,
    Notice,
    PhantomError,
    Refused,
    UsageError,
    by_sqlstate,
)
from phantomdb.base.retries import CONNECTION_FAILED, SERVER_FAULT, SESSION_ENDED
from phantomdb.control.catalog.decisions import (
    SUCCESS,
    WARNING,
    DuplicateObject,
    InvalidSyntax,
    UndefinedObject,
    skipped,
)
from phantomdb.control.catalog.roles.changes import Denied
from phantomdb.control.catalog.statements.syntax import RoleSpecType
from phantomdb.control.subscriptions.options import (
    CREATE_OPTIONS,
    SETTABLE,
    Fields,
    Options,
    word_of,
)
from phantomdb.control.subscriptions.positions import Positions
from phantomdb.control.subscriptions.store import Store, Stored
from phantomdb.core.sql import SqlSession
from phantomdb.logical.jobs import Failure, Subscription
from phantomdb.logical.pgoutput import format_lsn, parse_lsn

#: The most subscriptions of a cluster. Each is a process on the primary.
SUBSCRIPTIONS_MAX = 32
_UNFINISHED = Failure(
    "CREATE SUBSCRIPTION has not finished; if it has failed, drop the subscription"
)


class _Alter(Enum):
    """The forms of ALTER SUBSCRIPTION, as the syntax tree numbers them."""

    OPTIONS = 1
    CONNECTION = 2
    SET_PUBLICATION = 3
    ADD_PUBLICATION = 4
    DROP_PUBLICATION = 5
    REFRESH = 6
    ENABLED = 7
    SKIP = 8


@dataclass(slots=True)
class Statement:
    """One statement, with the services that it needs."""

    store: Store
    #: A superuser's session in the statement's database.
    db: SqlSession
    #: Makes one of `logical.subscriber.requests`.
    ask: Callable[[str, Subscription], Awaitable[object]]
    take_oids: Callable[[int], Awaitable[Sequence[int]]]
    cluster: int
    database: int
    database_name: str
    role: str
    notices: list[Notice] = field(default_factory=list)

    async def run(self, kind: str, node: Fields) -> None:
        """Run the statement with this syntax node. Raises `PhantomError`."""
        name = node["subname"] if kind.endswith("SubscriptionStmt") else word_of(node["object"])
        if kind == "CreateSubscriptionStmt":
            await self._create(node)
        elif (old := await self._find(name)) is None:
            message = f'subscription "{name}" does not exist'
            if not node.get("missing_ok"):
                raise UndefinedObject(message)
            self.notices.append(skipped(message))
        elif kind == "DropSubscriptionStmt":
            await self._drop(old)
        elif kind == "RenameStmt":
            await self._check_unused(node["newname"])
            await self._change(old, replace(old.subscription, name=node["newname"]))
        elif kind == "AlterOwnerStmt":
            role = node["newowner"]
            is_public = RoleSpecType(role["roletype"]) is RoleSpecType.PUBLIC
            owner = await self._superuser("public" if is_public else role["rolename"] or self.role)
            await self._change(old, replace(old.subscription, owner=owner))
        else:
            await self._change(old, await self._altered(old.subscription, node))

    @property
    def _positions(self) -> Positions:
        return Positions(self.db)

    async def _find(self, name: str) -> Stored | None:
        in_database = (
            stored
            for stored in await self.store.read()
            if stored.subscription.database == self.database
        )
        return next((stored for stored in in_database if stored.subscription.name == name), None)

    async def _check_unused(self, name: str) -> None:
        if await self._find(name):
            raise DuplicateObject(f'subscription "{name}" already exists')

    async def _superuser(self, name: str) -> int:
        query = "SELECT oid, rolsuper FROM pg_roles WHERE rolname = $1"
        for oid, is_superuser in (await self.db.execute(query, name)).rows:
            if not is_superuser:
                raise Denied("the owner of a subscription must be a superuser")
            return int(oid)
        raise UndefinedObject(f'role "{name}" does not exist')

    async def _change(self, old: Stored, new: Subscription) -> Stored:
        """Store a definition. Once this returns, no former worker commits."""
        stored = await self.store.change(old, new)
        await self._positions.fence(stored.subscription)
        return stored

    async def _with_conninfo(self, subscription: Subscription, conninfo: str) -> Subscription:
        changed = replace(subscription, conninfo=conninfo)
        return replace(
            changed, shown_conninfo=cast("str", await self.ask("show_conninfo", changed))
        )

    async def _published_tables(self, subscription: Subscription) -> list[int]:
        names = cast("list[list[str]]", await self.ask("list_tables", subscription))
        return await self._positions.resolve(names)

    async def _new_definition(self, node: Fields, options: Options) -> Subscription:
        """Return a new definition, which is disabled."""
        name = node["subname"]
        if not options.is_on("connect"):
            options.turn_off(("enabled", "create_slot", "copy_data"), "connect = false")
        for other in ("enabled", "create_slot"):
            if options.is_on(other) and options.words.get("slot_name") == "none":
                message = f"subscription with slot_name = NONE must also set {other} = false"
                raise InvalidSyntax(message)
        await self._check_unused(name)
        if len(await self.store.read()) >= SUBSCRIPTIONS_MAX:
            raise LimitExceeded(f"a cluster can have at most {SUBSCRIPTIONS_MAX} subscriptions")

        [oid] = await self.take_oids(1)
        new = Subscription(
            oid=oid,
            name=name,
            database=self.database,
            owner=await self._superuser(self.role),
            conninfo="",
            shown_conninfo="",
            publications=_publications(node),
            slot=name,
            cluster=self.cluster,
        )
        return await self._with_conninfo(options.applied_to(new), node["conninfo"])

    async def _create(self, node: Fields) -> None:
        # Check all that can be checked before anything is stored.
        options = Options(node["options"], CREATE_OPTIONS)
        new = await self._new_definition(node, options)
        copies = options.is_on("copy_data")
        tables = await self._published_tables(new) if options.is_on("connect") else []
        if options.is_on("create_slot") and await self.ask("has_slot", new):
            raise DuplicateObject(
                f'replication slot "{new.slot}" already exists on the publisher',
                hint="Choose another slot_name, or use that slot with create_slot = false.",
            )

        await self._positions.add(new.oid)
        await self._positions.set_tables(new.oid, tables, copies=copies)
        try:
            stored = await self.store.add(replace(new, failure=_UNFINISHED), self.database_name)
        except Conflict:
            await self._positions.remove(new.oid)
            raise DuplicateObject(f'subscription "{new.name}" already exists') from None
        if options.is_on("create_slot"):
            await self._create_slot(stored)
        await self.store.change(stored, replace(new, is_enabled=options.is_on("enabled")))
        if not options.is_on("connect"):
            hint = "Create its slot, and run ALTER SUBSCRIPTION .. REFRESH PUBLICATION and ENABLE."
            self.notices.append(Notice(WARNING, "subscription is not connected", hint))

    async def _create_slot(self, stored: Stored) -> None:
        new = stored.subscription
        try:
            lsn = cast("int", await self.ask("create_slot", new))
        except PhantomError as error:
            if error.sqlstate in CONNECTION_FAILED | SESSION_ENDED | SERVER_FAULT:
                error.hint = "It is unknown whether the slot exists. DROP SUBSCRIPTION removes it."
            else:
                await self._remove(stored)
            raise
        await self._positions.start_at(new.oid, lsn)
        self.notices.append(Notice(SUCCESS, f'created replication slot "{new.slot}" on publisher'))

    async def _altered(self, old: Subscription, node: Fields) -> Subscription:
        match kind := _Alter(node["kind"]):
            case _Alter.OPTIONS:
                new = Options(node["options"], SETTABLE).applied_to(old)
                if new.is_enabled and new.slot is None:
                    raise Refused("cannot set slot_name = NONE for enabled subscription")
                return new
            case _Alter.CONNECTION:
                return await self._with_conninfo(old, node["conninfo"])
            case _Alter.ENABLED if Options(node["options"], ["enabled"]).is_on("enabled"):
                if old.slot is None:
                    raise Refused("cannot enable subscription that does not have a slot name")
                return replace(old, is_enabled=True, failure=None, cluster=self.cluster)
            case _Alter.ENABLED:
                return replace(old, is_enabled=False)
            case _Alter.SKIP:
                return await self._with_skip_lsn(
                    old, Options(node["options"], ["lsn"]).words["lsn"]
                )

        known = ["copy_data"] if kind is _Alter.REFRESH else ["copy_data", "refresh"]
        options = Options(node["options"], known)
        new = replace(old, publications=_changed_publications(old, kind, _publications(node)))
        copies = options.is_on("copy_data")
        if options.is_on("refresh"):
            await self._positions.set_tables(
                new.oid, await self._published_tables(new), copies=copies
            )
        return new

    async def _with_skip_lsn(self, old: Subscription, word: str) -> Subscription:
        if word == "none":
            return replace(old, skip_lsn=0)
        lsn = parse_lsn(word)
        applied = (await self._positions.applied()).get(old.oid, 0)
        if lsn == 0 or lsn < applied:
            raise UsageError(
                f"skip WAL location (LSN {word}) must be greater than"
                f" origin LSN {format_lsn(applied)}"
            )
        return replace(old, skip_lsn=lsn)

    async def _drop(self, old: Stored) -> None:
        stored = await self._change(old, replace(old.subscription, is_enabled=False))
        subscription = stored.subscription
        slot = f'replication slot "{subscription.slot}"'
        if subscription.slot and subscription.cluster != self.cluster:
            message = f"{slot} is kept, because the cluster that was backed up may still use it"
            hint = "If it does not, call pg_drop_replication_slot() on the publisher."
            self.notices.append(Notice(WARNING, message, hint))
        elif subscription.slot:
            try:
                existed = await self.ask("drop_slot", subscription)
            except PhantomError as error:
                error.detail = "The subscription is now disabled."
                error.hint = "To leave the slot, use ALTER SUBSCRIPTION .. SET (slot_name = NONE)."
                raise
            message = f"dropped {slot}" if existed else f"{slot} does not exist"
            self.notices.append(Notice(SUCCESS, f"{message} on publisher"))
        await self._remove(stored)

    async def _remove(self, stored: Stored) -> None:
        await self.store.remove(stored)
        await self._positions.remove(stored.subscription.oid)


def _publications(node: Fields) -> list[str]:
    names: dict[str, None] = {}
    for name in map(word_of, node["publication"]):
        if name in names:
            raise DuplicateObject(f'publication name "{name}" used more than once')
        names[name] = None
    return list(names)


def _changed_publications(old: Subscription, kind: _Alter, named: list[str]) -> list[str]:
    if kind is _Alter.SET_PUBLICATION:
        return named
    for name in named:
        if kind is _Alter.ADD_PUBLICATION and name in old.publications:
            raise DuplicateObject(f'publication "{name}" is already in subscription "{old.name}"')
        if kind is _Alter.DROP_PUBLICATION and name not in old.publications:
            raise by_sqlstate("42P17", f'publication "{name}" is not in subscription "{old.name}"')
    if kind is not _Alter.DROP_PUBLICATION:
        return old.publications + named
    if not (kept := [publication for publication in old.publications if publication not in named]):
        raise by_sqlstate("42P17", "cannot drop all the publications from a subscription")
    return kept
