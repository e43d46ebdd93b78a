"""pgAdmin opens each object in a database's tree, and runs queries and edits in its query tool.

Takes the URL of an empty database, and prints the tree. The requests are those of pgAdmin's page.
"""

import os
import re
import sys
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
from web_server import wait_for

SETTINGS = """
SERVER_MODE = False
MASTER_PASSWORD_REQUIRED = False
USE_OS_SECRET_STORAGE = False
UPGRADE_CHECK_ENABLED = False
"""
#: The page chooses a number for each tab of the query tool.
TAB = 1
#: A part of the SQL that pgAdmin must write for an object.
DEFINITIONS = {
    ("table", "books"): "REFERENCES public.authors (id)",
    ("column", "price"): "numeric(6,2)",
    ("index", "books_by_author"): "price DESC",
    ("trigger", "trimmed"): "BEFORE INSERT OR UPDATE",
    ("row_security_policy", "priced"): "price IS NOT NULL",
    ("view", "cheap_books"): "WHERE books.price < 10",
    ("sequence", "tickets"): "INCREMENT 5",
    ("type", "genre"): "('novel', 'poetry')",
    ("type", "address"): "city text",
    ("domain", "isbn"): "length(VALUE) = 13",
    ("function", "search_books(word text)"): "RETURNS SETOF books",
}


def send(method, path, body=None):
    """Return the JSON of a reply, which must be a success."""
    reply = client.open(path, method=method, json=body, headers={"X-pgA-CSRFToken": token})
    assert reply.status_code == 200, f"{path}: {reply.text}"
    return reply.json


def expand(kind, ids, action="children"):
    """Yield the kind, label and IDs of each object below a node of the tree."""
    for node in send("GET", f"/browser/{kind}/{action}/{ids}")["data"]:
        child = node["_type"].removeprefix("coll-")
        if child == "catalog":
            continue  # The two servers have different system objects.
        if child != node["_type"]:
            yield from expand(child, f"{ids}/", "nodes")
            continue
        child_ids = f"{ids.rstrip('/')}/{node['_id']}"
        yield child, node["label"], child_ids
        # Below a trigger is only a link to its function.
        if node["inode"] and child != "trigger":
            yield from expand(child, child_ids)


def browse(database):
    """Open the properties and the SQL of each object."""
    definitions = {}
    for kind, label, ids in [("database", db.info.dbname, database), *expand("database", database)]:
        assert send("GET", f"/browser/{kind}/obj/{ids}")["name"] in label
        definitions[kind, label] = send("GET", f"/browser/{kind}/sql/{ids}")
    for key, part in DEFINITIONS.items():
        assert part in definitions[key], definitions[key]
    sys.stdout.writelines(f"{kind} {label}\n" for kind, label in sorted(definitions))


def query(sql):
    def poll():
        data = send("GET", f"/sqleditor/poll/{TAB}")["data"]
        return data["status"] == "Success" and data

    send("POST", f"/sqleditor/query_tool/start/{TAB}", {"sql": sql})
    return wait_for(poll)


def use_query_tool(database):
    send("POST", f"/sqleditor/initialize/sqleditor/{TAB}/{database}", {"dbname": db.info.dbname})
    sums = query("SELECT genre, sum(price) FROM books GROUP BY 1 ORDER BY 1")
    assert sums["result"] == [["novel", "20.50"], ["poetry", "20.00"]]
    assert [it["typname"] for it in sums["types"]] == ["numeric", "genre"]
    assert not sums["primary_keys"]

    # A result that has its table's primary key can be edited in the grid.
    assert query("SELECT id, title FROM books")["primary_keys"] == {"id": "int4"}
    edit = {"data": {"title": "Jerusalem"}, "primary_keys": {"id": 3}}
    assert send("POST", f"/sqleditor/save/{TAB}", {"updated": {"2": edit}})["data"]["status"]
    assert db.execute("SELECT title FROM books WHERE id = 3").fetchone() == ("Jerusalem",)

    typed = "SELECT * FROM books WHERE tit"
    assert "title" in send("POST", f"/sqleditor/autocomplete/{TAB}", [typed] * 2)["data"]["result"]
    send("DELETE", f"/sqleditor/close/{TAB}")


def connect():
    """Register the server, and return the IDs that lead to the database."""
    address = {"host": db.info.host, "port": db.info.port, "username": db.info.user}
    form = {"name": "tested", "db": "postgres", "connect_now": True, "connection_params": []}
    server = f"1/{send('POST', '/browser/server/obj/1/', form | address)['node']['_id']}"

    def listed(kind):
        nodes = send("GET", f"/browser/{kind}/nodes/{server}/")["data"]
        return {node["label"]: f"{server}/{node['_id']}" for node in nodes}

    assert "SUPERUSER" in send("GET", f"/browser/role/sql/{listed('role')['postgres']}").split()
    assert "pg_default" in listed("tablespace")
    database = listed("database")[db.info.dbname]
    send("POST", f"/browser/database/connect/{database}")
    return database


with TemporaryDirectory() as home, psycopg.connect(sys.argv[1], autocommit=True) as db:
    db.execute(Path("library.sql").read_text())
    settings = Path(home, "settings.py")
    settings.write_text(f"DATA_DIR = {home!r}{SETTINGS}")
    os.environ["CONFIG_DISTRO_FILE_PATH"] = str(settings)

    # pgAdmin reads its settings when it is imported.
    client = import_module("pgadmin4.pgAdmin4").app.test_client()
    client.get("/browser/")
    [token] = re.findall(r"\['csrf_token'\] = '(.*)'", client.get("/browser/js/utils.js").text)
    database_ids = connect()
    browse(database_ids)
    use_query_tool(database_ids)
