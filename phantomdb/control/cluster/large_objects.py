"""Creates the tables of a database's large objects, in a transaction of their own."""

import logging

from phantomdb.base.errors import PhantomError
from phantomdb.core import Node

logger = logging.getLogger("phantomdb.large_objects")


async def prepare_tables(node: Node, database: str) -> None:
    """Try to create them. After a failure, the caller's own transaction does."""
    try:
        with await node.connect(database=database) as db:
            # The caller may hold a lock, and its wait for this session is in no wait graph.
            await db.execute("SET lock_timeout = '2s'")
            await db.execute("SELECT pg_catalog.phantom_lo_create_tables()")
    except PhantomError as error:
        logger.info("the first large object of %s must create its tables: %s", database, error)
