"""The listeners run SQL as a superuser in their schemas, so they use none that a user has made."""

import pytest
import redis
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import client
from kit.search.indexes import ok, refusal

pytestmark = pytest.mark.slow

TEMPLATE = {"index_patterns": "logs-*"}
SQUATTERS = {
    "es": "",
    "es_meta": """CREATE FUNCTION es_meta.count_write() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN RETURN NEW; END'""",
    "kv": "CREATE TABLE kv.settings (name text PRIMARY KEY, value text NOT NULL)",
}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    home = tmp_path_factory.mktemp("own")
    with running_cluster(home, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        db.execute("CREATE ROLE eve; GRANT CREATE ON DATABASE postgres TO eve; SET ROLE eve")
        for schema, content in SQUATTERS.items():
            db.execute(f"CREATE SCHEMA {schema}; {content}")
    with running_cluster(home, nodes=1, serves_search=True, serves_resp=True) as cluster:
        yield cluster.nodes[0]


def test_search_refuses_a_users_schemas_and_what_is_in_them(node):
    def reason(path, body=None):
        return refusal(node, "PUT", path, body)[1]

    with session(node) as db:
        assert 'schema "es_meta" must be owned by a superuser' in reason("/books")
        assert '"es_meta" must be owned' in reason("/_index_template/logs", TEMPLATE)
        db.execute("ALTER SCHEMA es_meta OWNER TO postgres")
        assert 'function "es_meta.count_write" must be owned' in reason("/books")
        db.execute("DROP FUNCTION es_meta.count_write()")
        db.execute("CREATE VIEW es_meta.templates AS SELECT 1")
        db.execute("ALTER VIEW es_meta.templates OWNER TO eve")
        assert 'relation "es_meta.templates" must be owned' in reason("/books")
        db.execute("DROP VIEW es_meta.templates")
        assert 'schema "es" must be owned' in reason("/books")
        db.execute("DROP SCHEMA es")
    ok(node, "PUT", "/books")
    ok(node, "PUT", "/_index_template/logs", TEMPLATE)


def test_redis_refuses_a_users_schema_and_what_is_in_it(node):
    def store():
        try:
            with client(node) as cache:
                return cache.set("key", "value")
        except redis.RedisError as error:
            return str(error)

    with session(node) as db:
        assert 'schema "kv" must be owned by a superuser' in store()
        db.execute("ALTER SCHEMA kv OWNER TO postgres")
        assert 'relation "kv.settings" must be owned' in store()
        db.execute("DROP TABLE kv.settings")
    wait_until(node, "it stores a key", lambda: store() is True)
