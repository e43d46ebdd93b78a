"""A role that cannot log in to SQL cannot reach the documents either."""

import base64
import http.client
from contextlib import closing

import pytest
from kit.cluster.nodes import session, wait_until
from kit.redis.resp import login_role, without_connect
from kit.search.indexes import load, send


@pytest.fixture(scope="module")
def index(client):
    return load(client, {str(n): {"n": n} for n in range(3)}, replicas=0)


@pytest.fixture
def db(search_node):
    with session(search_node) as db:
        yield db


@pytest.fixture
def reader(search_node, db, index):
    """Give the name of a role that may read and write the index, and the headers of its login."""
    with login_role(search_node) as login:
        db.execute(f'GRANT ALL ON es."{index}" TO {login["username"]}')
        secret = base64.b64encode(":".join(login.values()).encode()).decode()
        yield login["username"], {"authorization": f"Basic {secret}"}


def test_a_role_needs_connect_on_the_database(search_node, db, index, reader):
    role, headers = reader
    requests = [("GET", f"/{index}/_search"), ("GET", f"/{index}/_doc/1"), ("GET", "/_cat/indices")]
    with without_connect(db):
        for method, path in [*requests, ("DELETE", f"/{index}/_doc/1")]:
            status, reply = send(search_node.search, method, path, None, headers)
            assert (status, "no CONNECT privilege" in reply["error"]["reason"]) == (403, True)
        db.execute(f"GRANT CONNECT ON DATABASE postgres TO {role}")
        assert {send(search_node.search, *it, None, headers)[0] for it in requests} == {200}
        db.execute(f"REVOKE CONNECT ON DATABASE postgres FROM {role}")


@pytest.mark.parametrize("option", ["NOLOGIN", "VALID UNTIL '2001-01-01'"])
def test_a_role_that_may_not_log_in_is_refused(search_node, db, index, reader, option):
    role, headers = reader
    db.execute(f"ALTER ROLE {role} {option}")
    assert send(search_node.search, "GET", f"/{index}/_search", None, headers)[0] == 401


def test_a_remembered_login_does_not_admit_another_address(search_node, db, index, reader):
    role, headers = reader
    db.execute(f"ALTER ROLE {role} SET phantom.login_from = '127.0.0.1'")
    statuses, address = [], search_node.search
    for source in ("127.0.0.1", "127.0.0.2"):
        opened = http.client.HTTPConnection(address.host, address.port, 60, (source, 0))
        with closing(opened):
            opened.request("GET", f"/{index}/_search", headers=headers)
            statuses.append(opened.getresponse().status)
    assert statuses == [200, 401]


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        'REVOKE ALL ON es."{index}" FROM {role}',
        'REVOKE ALL ON es."{index}" FROM {role}; DROP ROLE {role}',
        "REVOKE CONNECT ON DATABASE postgres FROM PUBLIC",
    ],
)
def test_an_open_scroll_ends_with_the_right_to_read(search_node, db, index, reader, change):
    role, headers = reader
    _, first = send(search_node.search, "GET", f"/{index}/_search?scroll=5m&size=1", None, headers)
    path = f"/_search/scroll/{first['_scroll_id']}"
    assert send(search_node.search, "GET", path, None, headers)[0] == 200
    db.execute(change.format(index=index, role=role))
    try:
        wait_until(
            search_node,
            "it is refused",
            lambda: send(search_node.search, "GET", path, None, headers)[0] in (401, 403),
        )
    finally:
        db.execute("GRANT CONNECT ON DATABASE postgres TO PUBLIC")


def test_a_role_under_row_security_cannot_search(search_node, db, index, reader):
    role, headers = reader

    def statuses():
        paths = (f"/{index}/{it}" for it in ("_search", "_count", "_doc/1"))
        return [send(search_node.search, "GET", it, None, headers)[0] for it in paths]

    assert statuses() == [200, 200, 200]
    db.execute(f'ALTER TABLE es."{index}" ENABLE ROW LEVEL SECURITY')
    assert statuses() == [403, 403, 404]
    db.execute(f"ALTER ROLE {role} BYPASSRLS")
    assert statuses() == [200, 200, 200]
    db.execute(f"ALTER ROLE {role} NOBYPASSRLS")
    assert statuses() == [403, 403, 404]
    db.execute(f'ALTER TABLE es."{index}" DISABLE ROW LEVEL SECURITY')
