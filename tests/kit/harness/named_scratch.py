"""Checks a named cluster before the acceptance suite uses it, and cleans up afterwards."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import psycopg
import pytest
import redis
from kit.harness.named import CACHE_DATABASE, Target
from kit.redis.resp import client
from kit.search.indexes import send

from phantomdb.base.errors import PhantomError


def check_named(target: Target) -> None:
    """Raise `pytest.UsageError` unless every named listener works, and the suite can do no harm."""
    what = f"the admin listener at {target.admin}"
    try:
        for address in (target.pg, *(node.pg for node in target.cluster.nodes)):
            what = f"the SQL listener at {address}"
            with target.connect(address, "postgres") as db:
                if db.info.parameter_status("is_superuser") != "on":
                    raise ValueError(f'role "{target.user}" is not a superuser')  # noqa: TRY301
        for node in target.cluster.nodes if target.resp else ():
            what = f"the Redis listener at {node.resp}"
            with client(node) as cache:
                if cache.dbsize():
                    why = f"the tests flush database {CACHE_DATABASE}, and it has keys"
                    raise ValueError(why)  # noqa: TRY301
        for node in target.cluster.nodes if target.search else ():
            what = f"the search listener at {node.search}"
            if (answer := send(node.search, "GET", "/_cluster/health"))[0] != 200:
                raise ValueError(f"it answers {answer}")  # noqa: TRY301
    except (PhantomError, psycopg.Error, redis.RedisError, OSError, ValueError) as error:
        hint = "tests/acceptance/README.md lists the variables."
        raise pytest.UsageError(f"cannot use {what}: {error}\n{hint}") from None


@contextmanager
def scratch_objects(target: Target) -> Iterator[None]:
    """Create the database of `session`. Afterwards drop it, and the suite's keys and indexes."""
    first = target.cluster.nodes[0]

    def execute(statement: str) -> None:
        with target.connect(first.pg, "postgres") as db:
            db.execute(statement)

    def flush() -> None:
        with client(first) as cache:
            cache.flushdb()

    def delete_indexes() -> None:
        for it in send(first.search, "GET", f"/_cat/indices/{target.prefix}*?format=json")[1]:
            assert send(first.search, "DELETE", f"/{it['index']}")[0] == 200

    with ExitStack() as stack:
        execute(f"CREATE DATABASE {target.prefix}")
        stack.callback(execute, f"DROP DATABASE {target.prefix} WITH (FORCE)")
        if target.resp:
            stack.callback(flush)
        if target.search:
            stack.callback(delete_indexes)
        yield
