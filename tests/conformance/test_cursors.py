"""Results that drivers read in pieces, while they do other things: as PostgreSQL 15 gives them."""

import asyncpg
from kit.sql.databases import Database

ROWS = 5_000


def by_psycopg(database: Database) -> object:
    """Read two server-side cursors in turns and update what one of them reads."""
    seen: list[object] = []
    with database.begun() as connection:
        connection.execute("CREATE TABLE pieces (k int PRIMARY KEY, v text)")
        fill = "INSERT INTO pieces SELECT n, 'v' || n FROM generate_series(1, %s::int) n"
        connection.execute(fill, (ROWS,))
        with (
            connection.cursor(name="all rows") as every,
            connection.cursor(name="some", binary=True) as some,
        ):
            every.itersize = 700
            every.execute("SELECT * FROM pieces ORDER BY k")
            some.execute("SELECT k FROM pieces WHERE k %% %s = 0 ORDER BY k", (1_000,))
            seen += [every.description, some.description]
            for k, v in every:
                if k % 1_000 == 0:
                    connection.execute("UPDATE pieces SET v = 'new' WHERE k >= %s", (k,))
                    seen += [(k, v), some.fetchone()]
            some.scroll(1)
            seen += [some.fetchall(), every.fetchone()]
        with connection.cursor(name="kept", withhold=True) as kept:
            kept.execute("SELECT k FROM pieces WHERE k < 6 ORDER BY k")
            connection.commit()
            seen += [kept.fetchmany(2), kept.fetchall()]
    return seen


async def by_asyncpg(connection: asyncpg.Connection) -> object:
    """Read two portals in turns, skip rows of one, and ask for something else between them."""
    seen: list[object] = []
    async with connection.transaction():
        first = await connection.cursor("SELECT n FROM generate_series(1, 9000) n")
        second = await connection.cursor("SELECT -n FROM generate_series(1, $1::int) n", 3_000)
        seen.append(await first.forward(3))
        for _ in range(3):
            seen += [[tuple(row) for row in await it.fetch(1_500)] for it in (first, second)]
            seen.append(await connection.fetchval("SELECT 1"))
        async with connection.transaction():
            seen.append(await first.forward(100))
            seen.append(await second.fetchrow())
        seen.append(len(await first.fetch(100_000)))
        async for row in connection.cursor("SELECT n FROM generate_series(1, 120) n"):
            seen += [tuple(row), await connection.fetchval("SELECT $1::int", row[0])]
    return seen


def test_psycopg_reads_cursors_in_turns(both: tuple[Database, Database]) -> None:
    wanted, found = (by_psycopg(database) for database in both)
    assert repr(found) == repr(wanted)


def test_asyncpg_reads_portals_in_turns(both: tuple[Database, Database]) -> None:
    wanted, found = (database.by_asyncpg(by_asyncpg) for database in both)
    assert found == wanted
