"""Citus's functions for moving shards, `pg_stat_statements`, and ALTER SYSTEM.

The core has checked a call's rights and the types of its arguments
(`rust_core/sql/statement/src/prepared/cluster_calls.rs`). Values travel as text, and a table as its
OID. A call takes effect at once, whatever becomes of its transaction.
"""

import json
import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

import trio

from phantomdb.base.errors import Conflict, Notice, PhantomError, Refused, UsageError
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.retries import retrying
from phantomdb.base.world import Address
from phantomdb.control.catalog.decisions import SUCCESS, WARNING
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.keys import AUDIT, SHARD_ID_FACTOR
from phantomdb.control.cluster.activity.citus import CitusActivity
from phantomdb.control.cluster.activity.statements import Statements
from phantomdb.control.cluster.availability.configuration import check_parameters
from phantomdb.control.cluster.journal import Journal
from phantomdb.control.cluster.large_objects import prepare_tables
from phantomdb.control.sharding.jobs import ClusterState, Progress
from phantomdb.control.sharding.planner import THRESHOLD, Move, MoveKind, Rules
from phantomdb.control.sharding.rebalancing.display import describe_job, describe_move
from phantomdb.control.sharding.rebalancing.operations import Operations, single_move
from phantomdb.control.transactions.prepared.service import PreparedTransactions
from phantomdb.core.session_events import CallWanted

logger = logging.getLogger("phantomdb.cluster.rebalancing.functions")

type Row = Sequence[str | None]
#: The values that Citus's options may have. Shards always move online, and by size.
_CHOICES = {
    "shard_transfer_mode": ("auto", "force_logical", "block_writes"),
    "rebalance_strategy": ("by_disk_size", "by_shard_count"),
}
#: The hosts that a call may name as `localhost`.
_LOOPBACK = ("127.0.0.1", "::1")
#: How long `citus_rebalance_wait` sleeps between checks.
_CHECK_S = 0.1
#: Attempts at a change of the configuration that conflicts with others.
_TRIES = 5


@dataclass(frozen=True, slots=True)
class Result:
    """A function's rows and notices. The default is the one row of a `void` function."""

    rows: Sequence[Row] = (("",),)
    notices: Sequence[Notice] = ()


class ClusterFunctions:
    """Answers the sessions' calls."""

    def __init__(
        self,
        operations: Operations,
        publish: Callable[[], None],
        statements: Statements,
        activity: CitusActivity,
        prepared: PreparedTransactions,
    ) -> None:
        """`publish` gives the core the current placements and settings, which sessions show."""
        self._operations = operations
        self._survey = operations.survey
        self._node = operations.survey.node
        self._publish = publish
        self._prepared = prepared
        self._statements, self._activity = statements, activity
        self._functions: dict[str, Callable[[CallWanted], Awaitable[Result]]] = {
            "citus_rebalance_start": self._start,
            "citus_rebalance_status": self._status,
            "citus_rebalance_wait": self._wait,
            "citus_rebalance_stop": self._stop,
            "rebalance_table_shards": self._rebalance,
            "get_rebalance_table_shards_plan": self._plan,
            "citus_move_shard_placement": self._move,
            "citus_schema_move": self._move_schema,
            "citus_stat_activity": self._list_sessions,
            "citus_drain_node": self._drain,
            "citus_remove_node": self._drain,
            "pg_prepared_xacts": self._list_prepared,
            "pg_reload_conf": self._reload,
            "pg_stat_statements": self._list_statements,
            "pg_stat_statements_reset": self._reset_statements,
            "phantom_prepare_large_objects": self._prepare_large_objects,
            "ALTER SYSTEM": self._alter_system,
        }

    def add(self, handlers: Mapping[str, Callable[[CallWanted], Awaitable[Result]]]) -> None:
        """Let another service answer the calls with these names."""
        self._functions |= handlers

    async def answer(self, session: int, call: CallWanted) -> None:
        """Run a call, and give the session its result or its error."""
        try:
            _check_choices(call)
            result = await self._functions[call.function](call)
        except PhantomError as error:
            self._node.fail_session(session, call.event, error)
        except Exception:
            # A bug here fails its statement, and not the node.
            logger.exception("%s failed", call.function)
            self._node.fail_session(session, call.event, PhantomError(f"{call.function} failed"))
        else:
            self._publish()
            self._node.answer_call(session, call.event, result.rows, result.notices)

    async def _list_statements(self, call: CallWanted) -> Result:
        shows_text = call.arguments.get("showtext") != "f"
        return Result(*await self._statements.rows(call.role, shows_text=shows_text))

    async def _reset_statements(self, _call: CallWanted) -> Result:
        return Result(notices=await self._statements.reset())

    async def _list_prepared(self, _call: CallWanted) -> Result:
        return Result(await self._prepared.rows())

    async def _list_sessions(self, call: CallWanted) -> Result:
        return Result(*await self._activity.rows(call.role))

    async def _start(self, call: CallWanted) -> Result:
        rules = Rules(balances=call.arguments.get("drain_only") != "t")
        job = await self._operations.start(call.role, rules)
        if job is None:
            return Result([[None]], [Notice(SUCCESS, "No moves available for rebalancing")])
        hint = "SELECT * FROM citus_rebalance_status() shows its progress."
        notice = Notice(SUCCESS, f"Scheduled {len(job.tasks)} moves as job {job.id}", hint)
        return Result([[str(job.id)]], [notice])

    async def _status(self, _call: CallWanted) -> Result:
        await self._survey.store.refresh()
        job = self._survey.store.state.job
        if job is None:
            return Result([])
        described = describe_job(self._survey, job)
        # Citus calls a finished task "done", and lists only those that run.
        states = Counter(
            "done" if task.state is Progress.FINISHED else str(task.state) for task in job.tasks
        )
        running = [move for moves in job.moves(Progress.RUNNING).values() for move in moves]
        details = {key: described[key] for key in ("bytes_done", "bytes_total", "error", "waiting")}
        details |= {
            "tasks": [describe_move(self._survey, move) for move in running],
            "task_state_counts": states,
        }
        description = f"{job.kind} ({job.author})"
        times = [job.started_at, job.finished_at or None]
        return Result(
            [[str(job.id), str(job.state), "rebalance", description, *times, json.dumps(details)]]
        )

    async def _wait(self, _call: CallWanted) -> Result:
        store = self._survey.store
        await store.refresh()
        if not (store.state.running or store.state.leaving):
            return Result(notices=[Notice(WARNING, "no ongoing rebalance that can be waited on")])
        while store.state.running or store.state.leaving:
            await trio.sleep(_CHECK_S)
        return Result()

    async def _stop(self, call: CallWanted) -> Result:
        job = await self._operations.stop(call.role)
        paused = Notice(
            SUCCESS, "automatic rebalancing is paused", "citus_rebalance_start() resumes it."
        )
        idle = [] if job else [Notice(WARNING, "no ongoing rebalance that can be stopped")]
        return Result(notices=[*idle, paused])

    async def _rebalance(self, call: CallWanted) -> Result:
        moves = await self._operations.run(call.role, await self._planner(call))
        return Result(notices=[Notice(SUCCESS, f"{len(moves)} moves are done")])

    async def _plan(self, call: CallWanted) -> Result:
        """List the copies that would be made, once for each table that has a shard in the group."""
        choose, tables = await self._planner(call), await self._tables(call.database)
        moves = choose(await self._survey.look())
        sizes = {(table, group): size for table, group, size in await self._node.shard_sizes()}
        return Result(
            [
                [
                    str(table.oid),
                    str(table.shard_ids()[move.group]),
                    str(sizes.get((table.oid, move.group), 0)),
                    *self._address(move.source),
                    *self._address(move.target),
                ]
                for move in moves
                for table in tables.values()
                if move.copies_data and move.group in table.groups
            ]
        )

    async def _planner(self, call: CallWanted) -> Callable[[ClusterState], list[Move]]:
        """Return the function that plans by a call's arguments. Raises `UsageError`."""
        arguments, tables = call.arguments, await self._tables(call.database)
        threshold, moves_max = (
            float(arguments.get("threshold", THRESHOLD)),
            arguments.get("max_shard_moves"),
        )
        if not 0 <= threshold <= 1 or int(moves_max or 0) < 0:
            raise UsageError("threshold must be from 0 to 1, and max_shard_moves 0 or more")
        table = tables.get(int(arguments["relation"])) if "relation" in arguments else None
        if "relation" in arguments and table is None:
            raise Refused("the table is not distributed")
        listed = arguments.get("excluded_shard_list", "").rpartition("=")[2].replace("{", "")
        shards = [
            int(number)
            for number in listed.replace("}", "").split(",")
            if number not in ("", "NULL")
        ]
        excluded = {_group_of(shard, tables) for shard in shards}

        def choose(cluster: ClusterState) -> list[Move]:
            groups = frozenset(table.groups if table else cluster.placements) - excluded
            rules = Rules(arguments.get("drain_only") != "t", threshold, groups=groups)
            moves = [move for move in cluster.plan(rules) if move.group in groups]
            kept = set(
                list(dict.fromkeys(move.group for move in moves))[
                    : int(moves_max) if moves_max else None
                ]
            )
            return [move for move in moves if move.group in kept]

        return choose

    async def _move(self, call: CallWanted) -> Result:
        group = _group_of(int(call.arguments.get("shard_id", 0)), await self._tables(call.database))
        await self._survey.membership.learn()
        source, target = (self._node_of(call, f"{side}_node_") for side in ("source", "target"))

        def choose(cluster: ClusterState) -> list[Move]:
            if not {source, target} <= cluster.hosts.keys():
                raise Refused("one of the nodes has been removed")
            return single_move(cluster, group, source, target)

        await self._operations.run(call.role, choose, pins=True)
        return Result()

    async def _move_schema(self, call: CallWanted) -> Result:
        tables = await self._tables(call.database)
        groups = {
            oid: home_group
            for oid, home_group, _ in await self._node.shard_sizes()
            if oid not in tables
        }
        if (group := groups.get(int(call.arguments.get("schema_id", 0)))) is None:
            raise Refused("the schema is not distributed", hint="See citus_schemas.")
        await self._survey.membership.learn()
        target = self._node_of(call, "target_node_")

        def choose(cluster: ClusterState) -> list[Move]:
            placement = cluster.placements[group]
            if target not in cluster.hosts or not cluster.hosts[target].can_lead:
                raise Refused("the target node cannot lead a group")
            if target == placement.leader:
                return []
            moves = []
            if target not in placement.voters:
                moves = single_move(cluster, group, placement.leader, target)
            lead = Move(
                group, MoveKind.LEAD, placement.leader, target, f"{call.role} has asked for it"
            )
            return [*(move for move in moves if move.kind is not MoveKind.LEAD), lead]

        await self._operations.run(call.role, choose, pins=True)
        return Result()

    async def _drain(self, call: CallWanted) -> Result:
        membership = self._survey.membership
        await membership.learn()
        node, removes = self._node_of(call, "node"), call.function == "citus_remove_node"
        name = membership.nodes.name_of(node)
        if removes and name == membership.own.name and len(membership.nodes.live) > 1:
            # A removed node has no quorum, so the statement could never complete.
            raise Refused(
                f"cannot remove {name} through a session on {name}",
                hint="Connect to another node, and call citus_remove_node there.",
            )
        warnings = await self._operations.drain(name, call.role, removes=removes)
        await self._operations.wait_for_drain(node, removes=removes)
        return Result(notices=[Notice(WARNING, warning) for warning in warnings])

    async def _prepare_large_objects(self, call: CallWanted) -> Result:
        await prepare_tables(self._node, call.database)
        return Result()

    async def _reload(self, _call: CallWanted) -> Result:
        await self._survey.configured.read()
        return Result([["t"]])

    async def _alter_system(self, call: CallWanted) -> Result:
        name, value = call.arguments.get("name"), call.arguments.get("value")
        configured = self._survey.configured
        entry = {
            "role": call.role,
            "login": "sql",
            "from": "",
            "node": self._survey.membership.own.name,
            "act": call.function,
            "detail": dict(call.arguments),
        }
        with suppress(Conflict):
            async for attempt in retrying(Conflict, attempts=_TRIES, pause_s=0):
                configuration, version = await configured.read()
                parameters = configuration.parameters.items()
                kept = {key: old for key, old in parameters if name and key.lower() != name}
                if name and value is not None:
                    kept[name] = value
                check_parameters(kept)
                rows = [replace(configuration, parameters=kept).write(version)]
                with attempt:
                    audited = await Journal(self._node, AUDIT).writes(entry)
                    await self._node.write_rows(SYSTEM_GROUP, rows + audited)
            await configured.read()
            return Result([])
        raise Conflict("the configuration keeps changing", hint="Try again.")

    async def _tables(self, database: str) -> dict[int, Table]:
        """Return a database's distributed tables by OID."""
        await self._node.barrier(ROWS_GROUP)
        found = await self._node.distributed_tables()
        tables = (Table.decode(encoded) for name, encoded in found if name == database)
        return {table.oid: table for table in tables if table.sharding}

    def _address(self, node: int) -> tuple[str | None, str | None]:
        """Return the host and port of a node's SQL listener, if they are known."""
        with suppress(KeyError, ValueError):
            address = Address.parse(self._survey.membership.members[node].pg)
            return address.host, str(address.port)
        return None, None

    def _node_of(self, call: CallWanted, prefix: str) -> int:
        """Return the member that arguments name, by its id or by its SQL address."""
        number, host, port = (
            call.arguments.get(prefix + suffix) for suffix in ("id", "name", "port")
        )
        for member in self._survey.membership.nodes.live.values():
            own_host, own_port = self._address(member.id)
            hosts = {member.name, own_host, "localhost" if own_host in _LOOPBACK else member.name}
            if number == str(member.id) or (port and port == own_port and host in hosts):
                return member.id
        named = f"with id {number}" if number else f'at "{host}:{port}"'
        raise UsageError(f"node {named} does not exist", hint="See pg_dist_node.")


def _check_choices(call: CallWanted) -> None:
    for name, choices in _CHOICES.items():
        if (value := call.arguments.get(name, choices[0])) not in choices:
            hint = f"Its values are {', '.join(choices)}."
            raise UsageError(f'invalid value for {name}: "{value}"', hint=hint)


def _group_of(shard: int, tables: dict[int, Table]) -> int:
    table = tables.get(shard // SHARD_ID_FACTOR)
    for group, shard_id in table.shard_ids().items() if table else ():
        if shard_id == shard:
            return group
    hint = "See pg_dist_shard. Reference tables are on every node, and do not move."
    raise UsageError(f"no distributed table has shard {shard}", hint=hint)
