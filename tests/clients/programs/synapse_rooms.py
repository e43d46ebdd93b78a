"""Synapse creates its schema, serves a chat, and starts again. Takes the URL of an empty database.

Federation, key servers and statistics are off, so it connects only to the database.
"""

import json
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
from web_server import free_port, send, serving, wait_for

URL, PORT = sys.argv[1], free_port()
LISTENER = {"port": PORT, "bind_addresses": ["127.0.0.1"], "type": "http"}
SETTINGS = {
    "server_name": "localhost",
    "report_stats": False,
    "trusted_key_servers": [],
    "federation_domain_whitelist": [],
    "listeners": [LISTENER | {"resources": [{"names": ["client"]}]}],
    # The database's ctype is C.UTF-8 on both servers, and Synapse expects C.
    "database": {"name": "psycopg2", "allow_unsafe_locale": True, "args": {"dsn": URL}},
    "background_updates": {"sleep_enabled": False},
    "enable_registration": True,
    "enable_registration_without_verification": True,
    "macaroon_secret_key": os.urandom(16).hex(),
    "bcrypt_rounds": 4,
}


def call(token, method, path, body=None):
    return send(PORT, method, f"/_matrix/client/v3{path}", body, token)


def has_finished_updates():
    """Whether the background updates, which build many of the indexes, have all run."""
    with psycopg.connect(URL) as db:
        return db.execute("SELECT count(*) FROM background_updates").fetchone() == (0,)


def register(name):
    body = {"username": name, "password": "a password", "auth": {"type": "m.login.dummy"}}
    return call(None, "POST", "/register", body)["access_token"]


def texts(events):
    return [it["content"]["body"] for it in events if it["type"] == "m.room.message"]


def chat(ann, bob):
    """Return a new room with two messages."""
    room = call(ann, "POST", "/createRoom", {"invite": ["@bob:localhost"]})["room_id"]
    call(bob, "POST", f"/join/{room}", {})
    for n, text in enumerate(["The foxes are jumping", "Lunch at noon"]):
        message = {"msgtype": "m.text", "body": text}
        sent = call(ann, "PUT", f"/rooms/{room}/send/m.room.message/{n}", message)
    timeline = call(bob, "GET", "/sync")["rooms"]["join"][room]["timeline"]
    assert texts(timeline["events"]) == ["The foxes are jumping", "Lunch at noon"]
    call(bob, "POST", f"/rooms/{room}/receipt/m.read/{sent['event_id']}", {})
    return room


def search(token):
    body = {"search_categories": {"room_events": {"search_term": "fox jumps"}}}
    found = call(token, "POST", "/search", body)["search_categories"]["room_events"]
    assert texts(it["result"] for it in found["results"]) == ["The foxes are jumping"]
    assert sorted(found["highlights"]) == ["foxes", "jumping"]
    body = {"search_term": "an"}
    users = wait_for(lambda: call(token, "POST", "/user_directory/search", body)["results"])
    assert [it["user_id"] for it in users] == ["@ann:localhost"]


def main(home):
    paths = {"signing_key_path": f"{home}/signing.key", "media_store_path": f"{home}/media"}
    Path(home, "homeserver.yaml").write_text(json.dumps(SETTINGS | paths))
    module = ("synapse.app.homeserver", "--config-path", f"{home}/homeserver.yaml")
    subprocess.run([sys.executable, "-m", *module, "--generate-keys"], check=True)
    with serving(PORT, *module):
        wait_for(has_finished_updates)
        ann, bob = register("ann"), register("bob")
        room = chat(ann, bob)
        search(bob)
    # A start checks the schema's version, and each sequence against its tables.
    with serving(PORT, *module):
        page = call(bob, "GET", f"/rooms/{room}/messages?dir=b")["chunk"]
        assert texts(page) == ["Lunch at noon", "The foxes are jumping"]


with TemporaryDirectory() as directory:
    main(directory)
