"""The Python package `pgvector`, unmodified, with each library that it supports."""

import subprocess
import sys

import pgvector.asyncpg
import pgvector.psycopg
import pytest
import sqlalchemy as sa
from pgvector import HalfVector, SparseVector, Vector
from pgvector.sqlalchemy import VECTOR, avg

POINTS = {1: [1.0, 1.0, 1.0], 2: [2.0, 2.0, 2.0], 3: [1.0, 1.0, 2.5]}
TABLE = "CREATE TABLE items (id int PRIMARY KEY, embedding vector(3))"
DJANGO = """
import sys
import django
from django.conf import settings

database = {"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "USER": "postgres"}
settings.configure(DATABASES={"default": database | {"PORT": sys.argv[1], "NAME": sys.argv[2]}})
django.setup()
from django.db import connection, models
from pgvector.django import CosineDistance, HnswIndex, L2Distance, VectorExtension, VectorField

class Item(models.Model):
    embedding = VectorField(dimensions=3)
    class Meta:
        app_label = "shop"
        indexes = [
            HnswIndex(name="near", fields=["embedding"], m=8, opclasses=["vector_l2_ops"])
        ]

with connection.schema_editor() as editor:
    VectorExtension().database_forwards("shop", editor, None, None)
    editor.create_model(Item)
Item.objects.bulk_create(Item(embedding=it) for it in ([1, 1, 1], [2, 2, 2], [1, 1, 2.5]))
nearest = Item.objects.order_by(L2Distance("embedding", [1, 1, 1]))[:3]
assert [it.id for it in nearest] == [1, 3, 2]
assert "hnsw" in nearest.explain()
assert list(Item.objects.get(id=3).embedding) == [1, 1, 2.5]
parallel = Item.objects.alias(d=CosineDistance("embedding", [3, 3, 3])).filter(d__lt=0.01)
assert list(parallel.aggregate(it=models.Avg("embedding"))["it"]) == [1.5, 1.5, 1.5]
with connection.cursor() as cursor:
    index = connection.introspection.get_constraints(cursor, "shop_item")["near"]
assert (index["type"], index["options"]) == ("hnsw", ["m=8"])
"""


def listed(vector):
    return vector.to_list() if isinstance(vector, Vector) else list(vector)


@pytest.mark.parametrize("placeholder", ["t", "b"])
def test_psycopg_with_half_and_sparse_vectors(db, placeholder):
    pgvector.psycopg.register_vector(db)
    db.execute("CREATE TABLE items (h halfvec(3), s sparsevec(70000), many halfvec[])")
    half, sparse = HalfVector([1.5, -2, 0]), SparseVector({0: 1.5, 69_999: -2}, 70_000)
    row = half, sparse, [half]
    db.execute("INSERT INTO items VALUES (%s, %s, %s)".replace("%s", f"%{placeholder}"), row)
    assert db.execute("SELECT * FROM items", binary=placeholder == "b").fetchall() == [row]


@pytest.mark.parametrize("placeholder", ["%t", "%b"])
def test_psycopg(db, placeholder):
    pgvector.psycopg.register_vector(db)
    db.execute(TABLE)
    db.execute(f"INSERT INTO items VALUES (1, {placeholder})", (Vector(POINTS[1]),))
    with db.cursor().copy("COPY items FROM STDIN WITH (FORMAT BINARY)") as copy:
        copy.set_types(["int4", "vector"])
        for id_ in (2, 3):
            copy.write_row((id_, Vector(POINTS[id_])))
    query = f"SELECT embedding FROM items ORDER BY embedding <-> {placeholder} LIMIT 5"
    rows = db.execute(query, (Vector(POINTS[1]),), binary=placeholder == "%b")
    assert [listed(it) for (it,) in rows] == [POINTS[id_] for id_ in (1, 3, 2)]


def test_asyncpg(database):
    async def ask(db):
        await pgvector.asyncpg.register_vector(db)
        await db.execute(TABLE)
        await db.copy_records_to_table("items", records=POINTS.items())
        rows = await db.fetch("SELECT * FROM items ORDER BY embedding <#> $1 LIMIT 2", [1, 1, 1])
        both = await db.fetchval("SELECT array_agg(embedding ORDER BY id) FROM items WHERE id < 3")
        return [listed(it["embedding"]) for it in rows], [*map(listed, both)]

    assert database.by_asyncpg(ask) == ([POINTS[2], POINTS[3]], [POINTS[1], POINTS[2]])


def test_asyncpg_uses_text_for_unregistered_vectors(database):
    async def ask(db):
        return await db.fetchval("SELECT $1::vector", "[1, 2]")

    assert database.by_asyncpg(ask) == "[1,2]"


def test_sqlalchemy(database):
    index = sa.Index(
        "near",
        "embedding",
        postgresql_using="hnsw",
        postgresql_with={"m": 8},
        postgresql_ops={"embedding": "vector_cosine_ops"},
    )
    columns = sa.Column("id", sa.Integer, primary_key=True), sa.Column("embedding", VECTOR(3))
    items = sa.Table("items", sa.MetaData(), *columns, index)
    engine = database.engine()
    with engine.begin() as db:
        items.create(db)
        db.execute(items.insert(), [{"id": id_, "embedding": it} for id_, it in POINTS.items()])
    with engine.begin() as db:
        nearest = sa.select(items.c.id).order_by(items.c.embedding.cosine_distance([0, 0, 1]))
        assert db.scalars(nearest.limit(1)).all() == [3]
        mean = db.scalar(sa.select(avg(items.c.embedding)).where(items.c.id < 3))
        assert listed(mean) == [1.5, 1.5, 1.5]
        assert sa.inspect(db).get_columns("items")[1]["type"].dim == 3
        [reflected] = sa.inspect(db).get_indexes("items")
        assert reflected["dialect_options"]["postgresql_using"] == "hnsw"
        assert reflected["dialect_options"]["postgresql_with"] == {"m": "8"}
    engine.dispose()


@pytest.mark.slow
def test_django(database, db):
    db.execute("DROP EXTENSION vector")
    run = [sys.executable, "-c", DJANGO, str(database.port), database.name]
    done = subprocess.run(run, check=False, capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, done.stderr
