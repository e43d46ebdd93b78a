"""The owner of one index cannot redirect the reads or writes of another owner's alias."""

import base64
import json
from contextlib import contextmanager
from types import SimpleNamespace

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.redis.resp import login_role
from kit.search.indexes import new_name, ok, refusal, send

WRITES = {"is_write_index": True}
READS = {"is_write_index": False}


@contextmanager
def owner(node, db):
    """Give a role that may create indexes, and its first one."""
    with login_role(node) as login:
        role, index = login["username"], f"{new_name()}-000001"
        secret = base64.b64encode(":".join(login.values()).encode()).decode()
        headers = {"authorization": f"Basic {secret}"}
        db.execute(f"GRANT CREATE ON SCHEMA es TO {role}")

        def ask(method, path, body=None):
            return send(node.search, method, path, body, headers)[0]

        assert ask("PUT", f"/{index}") == 200
        try:
            yield SimpleNamespace(role=role, index=index, headers=headers, ask=ask)
        finally:
            db.execute(f"RESET ROLE; DROP OWNED BY {role}")


@pytest.fixture(scope="module")
def db(search_node):
    ok(search_node, "PUT", f"/{new_name()}")  # The first index creates the schema.
    with session(search_node) as db:
        yield db


@pytest.fixture
def ann(search_node, db):
    with owner(search_node, db) as made:
        yield made


@pytest.fixture
def bob(search_node, db):
    with owner(search_node, db) as made:
        yield made


@pytest.fixture
def alias(ann):
    name = new_name()
    assert ann.ask("PUT", f"/{ann.index}/_alias/{name}") == 200
    return name


def members(node, alias):
    return {name: it["aliases"][alias] for name, it in ok(node, "GET", f"/_alias/{alias}").items()}


def test_no_route_adds_an_index_to_another_owners_alias(search_node, ann, bob, alias):
    own, new = new_name(), new_name()
    assert bob.ask("PUT", f"/{bob.index}/_alias/{own}") == 200
    for options in ({}, WRITES):
        added = {"add": {"index": bob.index, "alias": alias, **options}}
        for request in (
            ("PUT", f"/{bob.index}/_alias/{alias}", options),
            ("POST", "/_aliases", {"actions": [added]}),
            ("PUT", f"/{new}", {"aliases": {alias: options}}),
            ("POST", f"/{own}/_rollover/{new}", {"aliases": {alias: options}}),
        ):
            status, reason = refusal(search_node, *request, bob.headers)
            assert (status, f"alias [{alias}]" in reason) == (403, True)
    assert bob.ask("POST", f"/{alias}/_rollover") == 403
    assert bob.ask("HEAD", f"/{new}") == 404
    assert members(search_node, alias) == {ann.index: {}}


def test_a_template_gives_an_alias_only_to_its_owners_indexes(search_node, ann, bob, alias):
    template = {"index_patterns": f"{alias}-*", "template": {"aliases": {alias: WRITES}}}
    ok(search_node, "PUT", f"/_index_template/{alias}", template)
    try:
        assert bob.ask("POST", f"/{alias}-1/_doc", {}) == 403
        assert ann.ask("POST", f"/{alias}-2/_doc", {}) == 201
    finally:
        ok(search_node, "DELETE", f"/_index_template/{alias}")
    assert members(search_node, alias) == {ann.index: {}, f"{alias}-2": WRITES}


def test_sql_takes_neither_another_owners_alias_nor_its_name(search_node, db, ann, bob, alias):
    def option(name):
        settings = {"aliases": {name: WRITES}}
        text = json.dumps({"mappings": {}, "settings": settings, "fields": [], "names": []})
        return f"(phantom.search_mapping = '{text}')"

    table, copy = f'es."{bob.index}"', f'es."{new_name()}"'
    db.execute(f"SET ROLE {bob.role}")
    db.execute(f"CREATE TABLE {copy} (LIKE {table} INCLUDING INDEXES) WITH {option(alias)}")
    for text in (
        f"ALTER TABLE {table} SET {option(alias)}",
        f"ALTER TABLE {table} SET {option(ann.index)}",
        f'ALTER TABLE {table} RENAME TO "{alias}"',
        f"SELECT create_distributed_table('{copy}', '_id', shard_count => 1)",
        f"SELECT create_distributed_table_concurrently('{copy}', '_id', shard_count => 1)",
    ):
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match="must own"):
            db.execute(text)
    assert members(search_node, alias) == {ann.index: {}}
    assert ok(search_node, "POST", f"/{alias}/_doc", {})["_index"] == ann.index

    # A superuser's restore of a dump distributes each table after giving it its owner.
    db.execute("RESET ROLE")
    label = "shard_count=1, colocation=77, distribution_column=_id"
    db.execute(f"SECURITY LABEL FOR phantom ON TABLE {copy} IS '{label}'")
    assert len(members(search_node, alias)) == 2


def test_an_owner_who_shares_an_alias_adds_indexes_but_takes_no_writes(
    search_node, db, ann, bob, alias
):
    ok(search_node, "PUT", f"/{bob.index}/_alias/{alias}", READS)
    assert bob.ask("PUT", f"/{new_name()}", {"aliases": {alias: READS}}) == 200
    assert bob.ask("POST", f"/{bob.index}/_doc", {"new": "field"}) == 201
    assert bob.ask("PUT", f"/{bob.index}/_alias/{alias}", WRITES) == 403

    ok(search_node, "PUT", f"/{ann.index}/_alias/{alias}", WRITES)
    assert bob.ask("POST", f"/{alias}/_rollover") == 403
    assert ann.ask("POST", f"/{alias}/_rollover") == 200

    db.execute(f"GRANT {ann.role} TO {bob.role}")
    assert bob.ask("POST", f"/{alias}/_rollover") == 200


def test_a_member_of_both_owners_joins_an_alias_and_changes_no_grant(
    search_node, db, ann, bob, alias
):
    table = f'es."{bob.index}"'
    rights = "SELECT relowner, relacl::text FROM pg_class WHERE relname = $1"
    with owner(search_node, db) as carl:
        db.execute(f"GRANT SELECT, INSERT ON {table} TO {carl.role} WITH GRANT OPTION")
        db.execute(f"SET ROLE {carl.role}; GRANT SELECT ON {table} TO {ann.role}; RESET ROLE")
        db.execute(f"GRANT {bob.role} TO {carl.role}")
        before = db.execute(rights, [bob.index]).fetchall()
        assert carl.ask("PUT", f"/{bob.index}/_alias/{alias}") == 403
        db.execute(f"GRANT {ann.role} TO {carl.role}")
        assert carl.ask("PUT", f"/{bob.index}/_alias/{alias}") == 200
        assert db.execute(rights, [bob.index]).fetchall() == before

        # The owner gains nothing by it.
        assert bob.ask("DELETE", f"/{bob.index}/_alias/{alias}") == 200
        assert bob.ask("PUT", f"/{bob.index}/_alias/{alias}") == 403

        # Nor by a privilege on the table that records such callers.
        db.execute(f"GRANT INSERT ON es_meta.alias_callers TO {bob.role}, PUBLIC")
        db.execute("INSERT INTO es_meta.alias_callers VALUES ('forged', 10)")
        assert carl.ask("PUT", f"/{bob.index}/_alias/{alias}") == 200
        may_forge = "SELECT has_table_privilege($1::text, 'es_meta.alias_callers', 'INSERT')"
        assert db.execute(may_forge, [bob.role]).fetchall() == [(False,)]
        assert db.execute("TABLE es_meta.alias_callers").fetchall() == []


@pytest.mark.parametrize("is_renamed", [False, True])
def test_a_name_that_two_owners_took_at_once_takes_no_writes(search_node, db, ann, bob, is_renamed):
    name = new_name()
    text = json.dumps(
        {"mappings": {}, "settings": {"aliases": {name: WRITES}}, "fields": [], "names": []}
    )
    change = f'RENAME TO "{name}"' if is_renamed else f"SET (phantom.search_mapping = '{text}')"
    db.execute(f'GRANT ALL ON es."{bob.index}" TO {ann.role}')
    with db.transaction():
        db.execute(f'SET LOCAL ROLE {bob.role}; ALTER TABLE es."{bob.index}" {change}')
        assert ann.ask("PUT", f"/{ann.index}/_alias/{name}") == 200
    ok(search_node, "GET", "/_alias")
    status, reason = refusal(search_node, "POST", f"/{name}/_doc", {}, ann.headers)
    assert (status, "different owners" in reason) == (400, True)
    if not is_renamed:
        assert ann.ask("PUT", f"/{ann.index}/_alias/{name}", READS) == 200
        assert ann.ask("POST", f"/{name}/_doc", {}) == 201
