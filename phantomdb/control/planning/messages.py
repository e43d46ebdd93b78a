"""The planner as the core calls it: a statement's facts in, a distributed plan out, both as CBOR.

`rust_core/txn/distsql/src/jobs/fragments/plan.rs` has the formats.
"""

import cbor2

from phantomdb.control.planning import planner
from phantomdb.control.planning.bound import codec
from phantomdb.control.planning.facts import Facts, Table
from phantomdb.control.planning.planner import Plan


def distribute(encoded: bytes) -> bytes:
    """Return the distributed plan of a statement."""
    query, raw_tables, *functions = cbor2.loads(encoded)
    tables = tuple(
        Table(
            *(name, rows, shards and tuple(shards), key, key_name, type_),
            *(frozenset(indexed), frozenset(unique), frozenset(map(tuple, searches))),
            tuple(map(frozenset, keys)),
        )
        for name, rows, shards, key, key_name, type_, indexed, unique, keys, searches in raw_tables
    )
    facts = Facts(tables, *map(frozenset, functions))
    try:
        return _encode(planner.plan(codec.decode(query), facts))
    except codec.TooDeep, RecursionError:
        return spanning("the statement is nested too deeply to plan")


def spanning(reason: str) -> bytes:
    """Return the plan that leaves a whole statement to the gateway."""
    return _encode(Plan(None, reason))


def _encode(plan: Plan) -> bytes:
    pins = [
        [relation, [[codec.encode_expr(value.expr), value.is_array] for value in values]]
        for relation, values in plan.pins
    ]
    fragments = [
        [
            *(codec.encode(fragment.query), fragment.relation, fragment.driver, fragment.split),
            *(fragment.tasks_max, fragment.workers_max, fragment.strategy, fragment.reason),
        ]
        for fragment in plan.fragments
    ]
    gateway = plan.gateway and codec.encode(plan.gateway)
    sizes = plan.reads_few_shards, plan.reads_many_rows
    return cbor2.dumps([gateway, plan.reason, pins, fragments, *sizes])
