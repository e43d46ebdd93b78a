"""LlamaIndex finds notes by vectors, by words and by both. Takes the URL of an empty database."""

import asyncio
import math
import sys

import sqlalchemy as sa
from llama_index.core.schema import NodeRelationship, RelatedNodeInfo, TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.vector_stores.postgres import PGVectorStore

URL = sa.make_url(sys.argv[1]).set(query={})
TEXTS = {17: "Foxes jumped over the sleeping dogs", 18: "A fox sleeps"}


def embedding(n):
    return [math.cos(n / 10), math.sin(n / 10), 0]


def note(n):
    return TextNode(
        id_=str(n),
        text=TEXTS.get(n, f"Minutes of meeting {n}"),
        embedding=embedding(n),
        metadata={"page": n, "lang": "de" if n % 2 else "en", "tags": ["all", f"t{n % 5}"]},
        relationships={NodeRelationship.SOURCE: RelatedNodeInfo(node_id=f"book{n // 10}")},
    )


def query(mode, *filters):
    conditions = [MetadataFilter(key=key, operator=op, value=value) for key, op, value in filters]
    return VectorStoreQuery(
        query_embedding=embedding(3.2),
        query_str="jumping fox",
        similarity_top_k=2,
        sparse_top_k=2,
        mode=mode,
        filters=MetadataFilters(filters=conditions) if filters else None,
    )


async def check(table, **options):
    store = PGVectorStore.from_params(
        connection_string=URL.set(drivername="postgresql+psycopg2"),
        async_connection_string=URL.set(drivername="postgresql+asyncpg"),
        table_name=table,
        embed_dim=3,
        hybrid_search=True,
        hnsw_kwargs={"hnsw_m": 16, "hnsw_ef_construction": 64, "hnsw_ef_search": 40},
        **options,
    )
    # By default, it only logs a table or an index that it could not create.
    store.initialization_fail_on_error = True

    async def found(*arguments):
        ids = store.query(query(*arguments)).ids
        assert (await store.aquery(query(*arguments))).ids == ids
        return [int(it) for it in ids]

    store.add([note(n) for n in range(10)])
    await store.async_add([note(n) for n in range(10, 20)])
    assert await found("default") == [3, 4]
    assert await found("sparse") == [17, 18]
    assert await found("hybrid") == [3, 4, 17, 18]
    assert await found("hybrid", ("lang", "==", "en"), ("page", ">", 2)) == [4, 6, 18]
    assert await found("hybrid", ("tags", "contains", "t2")) == [2, 7, 17]
    assert await found("hybrid", ("tags", "any", ["t0", "t3"])) == [3, 5, 18]
    assert [it.text for it in store.get_nodes(["18"])] == [TEXTS[18]]
    store.delete("book0")
    await store.adelete_nodes(["17"])
    assert await found("hybrid") == [10, 11, 18]
    store.clear()
    assert await found("hybrid") == []
    await store.close()


asyncio.run(check("notes"))
KEYS = {("lang", "text"), ("page", "float"), ("tags", "text[]")}
asyncio.run(
    check("halves", schema_name="rag", use_jsonb=True, use_halfvec=True, indexed_metadata_keys=KEYS)
)
