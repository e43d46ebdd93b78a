"""Vectors that resemble embeddings, their true neighbours, and a real pgvector to compare with."""

import os
import struct
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from kit.harness.offline import provide_from_conda_forge

#: Row `id` has `bucket = id % BUCKETS`, so `bucket < n` keeps n thousandths of the rows.
BUCKETS = 1_000
TABLE = "CREATE TABLE items (id int PRIMARY KEY, bucket int, embedding vector({}))"
INDEX = "CREATE INDEX items_hnsw ON items USING hnsw (embedding vector_l2_ops)"
_PACKAGES = ("postgresql=17", "pgvector=0.8")


def text(vector) -> str:
    """Return a vector's text form."""
    return f"[{','.join(map(str, vector))}]"


def binary(vector) -> bytes:
    """Return a vector's binary form."""
    return struct.pack(">HH", len(vector), 0) + np.asarray(vector, ">f4").tobytes()


class Embeddings:
    """Draws points of 100 overlapping clusters that lie near a subspace, as embeddings do."""

    def __init__(self, dimensions: int = 128, seed: int = 1) -> None:
        self._random = np.random.default_rng(seed)
        self._centres = self._random.normal(size=(100, 24))
        self._basis = self._random.normal(size=(24, dimensions)) / 24**0.5

    def draw(self, count: int) -> np.ndarray:
        """Return `count` new points."""
        latent = self._random.choice(self._centres, count) + self._random.normal(size=(count, 24))
        points = latent @ self._basis
        return (points + self._random.normal(scale=0.1, size=points.shape)).astype(np.float32)


@dataclass
class Items:
    """What the table `items` should hold: row `id` has `vectors[id]`."""

    vectors: np.ndarray

    def copy(self, db, ids=None) -> None:
        """Load all rows, or those of `ids`, by binary COPY."""
        with db.cursor().copy("COPY items FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "int4", "bytea"])
            for id_ in range(len(self.vectors)) if ids is None else ids:
                copy.write_row((id_, id_ % BUCKETS, binary(self.vectors[id_])))

    def nearest(self, query, buckets: int = BUCKETS, count: int = 10) -> list[int]:
        """Return the ids of the true neighbours among the rows with `bucket < buckets`."""
        ids = np.flatnonzero(np.arange(len(self.vectors)) % BUCKETS < buckets)
        vectors = self.vectors if buckets == BUCKETS else self.vectors[ids]
        distances = np.einsum("ij,ij->i", vectors, vectors) - 2 * (vectors @ query)
        return ids[np.argsort(distances)[:count]].tolist()

    def recall(self, db, queries, buckets: int = BUCKETS) -> float:
        """Return the share of the true top 10 that queries find. Each must return 10 rows."""
        found = 0
        for query in queries:
            ids = [id_ for (id_,) in db.execute(top_10(buckets), (text(query),))]
            assert len(set(ids)) == len(ids) == 10
            found += len(set(ids).intersection(self.nearest(query, buckets)))
        return found / (10 * len(queries))


def top_10(buckets: int = BUCKETS) -> str:
    """Return the query for the ten nearest rows with `bucket < buckets`."""
    where = "" if buckets == BUCKETS else f"WHERE bucket < {buckets}"
    return f"SELECT id FROM items {where} ORDER BY embedding <-> %s LIMIT 10"


def searches(db, query: str, parameters=None) -> list[str]:
    """Run a query under EXPLAIN ANALYZE, and return how its scans by distance found their rows."""
    lines = (line.strip() for (line,) in db.execute(f"EXPLAIN ANALYZE {query}", parameters))
    return [line.removeprefix("Search: ") for line in lines if line.startswith("Search: ")]


def pgvector_programs() -> Path | None:
    """Return the `bin` of a PostgreSQL with pgvector, installing conda-forge's if possible."""
    # The user `postgres` must be able to read it, which rules out root's own cache.
    prefix = Path(os.environ.get("PHANTOMDB_PGVECTOR", "/var/tmp/phantomdb-pgvector"))
    is_installed = provide_from_conda_forge(prefix, "postgres", *_PACKAGES)
    return prefix / "bin" if is_installed and os.geteuid() == 0 else None
