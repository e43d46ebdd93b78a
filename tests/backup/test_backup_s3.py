"""Backups in a real S3 server: parts, pages of listings, locks, outages, and a restore."""

import base64
import hashlib
import itertools
import os
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import datetime

import boto3
import pytest
from kit.backup.backups import Printing, attempt, back_up, restored, run
from kit.backup.logged_bank import WORK, check_bank, create_bank, work
from kit.backup.s3 import Proxy, point_at, s3_server, weed_program
from kit.clients.applications import eventually
from kit.cluster.nodes import running_cluster, session

from phantomdb.base.errors import InUse, NotSupported, PhantomError
from phantomdb.tools.backup import leases, s3
from phantomdb.tools.backup.folder import Folder
from phantomdb.tools.backup.storage import MissingFile

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

BUCKET = "backups"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Give the server's port, and a client that does not pass the proxy."""
    if (program := weed_program()) is None:
        pytest.skip("needs SeaweedFS, or micromamba to install it")
    with s3_server(program, tmp_path_factory.mktemp("s3")) as port:
        with pytest.MonkeyPatch.context() as patch:
            point_at(patch, port)
            client = boto3.Session().client("s3")
        with closing(client):
            client.create_bucket(Bucket=BUCKET)
            yield port, client


@pytest.fixture(autouse=True)
def proxy(server, monkeypatch):
    with closing(Proxy(server[0])) as proxy:
        point_at(monkeypatch, proxy.port)
        yield proxy


@pytest.fixture
def url():
    return f"s3://{BUCKET}/{uuid.uuid4().hex}/shop floor"


def uploads(server, url):
    prefix = url.removeprefix(f"s3://{BUCKET}/")
    found = server[1].list_multipart_uploads(Bucket=BUCKET, Prefix=prefix).get("Uploads", ())
    return sorted(it["Key"].removeprefix(prefix) for it in found)


def test_a_large_file_survives_broken_connections_in_both_directions(server, proxy, url):
    bucket = s3.Bucket(url)
    data = b"".join(os.urandom(1 << 20) + (b"<%d>" % number) * 9 for number in range(20))
    proxy.cuts += [("up", b"<3><3>"), ("up", b"<18><18>"), ("down", b"<9><9>")]
    with closing(bucket.create("piece/large")) as upload:
        upload.write(data)
        assert (uploads(server, url), bucket.names()) == (["/piece/large"], set())
        upload.finish()
    with bucket.open("piece/large") as (file, size):
        assert (size, file.read() == data) == (len(data), True)
    assert (proxy.cuts, uploads(server, url)) == ([], [])
    bucket.replace("empty", b"")
    with bucket.open("empty") as (file, size):
        assert (size, file.read()) == (0, b"")
    with pytest.raises(MissingFile, match=f"{url}/absent is missing"), bucket.open("absent"):
        pass


def test_listings_and_removals_go_through_all_pages_and_spare_neighbours(server, url, monkeypatch):
    monkeypatch.setattr(s3, "PAGE_NAMES", 2)
    bucket, neighbour = s3.Bucket(url), s3.Bucket(url + "2")
    names = [f"piece-{number}" for number in (1, 10, 2, 3, 4)]
    for name in names:
        for file in "abc":
            bucket.replace(f"{name}/{file}", b"x")
        bucket.create(f"{name}/killed").write(bytes(s3.PART_BYTES))
    neighbour.replace("piece-1/a", b"x")
    assert bucket.names() == set(names)
    bucket.remove({"piece-1", "piece-2", "piece-4", "piece-5"})
    assert uploads(server, url) == ["/piece-10/killed", "/piece-3/killed"]
    left = server[1].list_objects_v2(Bucket=BUCKET, Prefix=url.split("/", 3)[3])["Contents"]
    assert sorted(it["Key"].split("/", 1)[1] for it in left) == [
        *(f"shop floor/piece-{number}/{file}" for number in (10, 3) for file in "abc"),
        "shop floor2/piece-1/a",
    ]


def test_a_second_writer_is_refused_while_the_first_is_alive(url, proxy, monkeypatch):
    monkeypatch.setattr(leases, "RENEW_S", 0.2)
    first, second = Folder(url), Folder(url)
    proxy.cuts.append(("down", b"200 OK"))  # The lock is taken, but the response is lost.
    with (
        first.locked("changes"),
        pytest.raises(InUse, match="another `backup follow`"),
        second.locked("changes"),
    ):
        pass
    assert (proxy.cuts, second.storage.read("changes.lock").data) == ([], b"")


def test_a_frozen_writer_loses_its_lock_and_changes_nothing(url, monkeypatch):
    monkeypatch.setattr(leases, "RENEW_S", 3_600)
    frozen, successor, now = s3.Bucket(url), s3.Bucket(url), leases._now
    with frozen.locked("full.lock", wait=False):
        monkeypatch.setattr(leases, "LEASE_S", 1)
        with successor.locked("full.lock", wait=False):
            successor.replace("piece/data", b"new")
            monkeypatch.setattr(leases, "_now", lambda: now() + 10_000)
            with pytest.raises(InUse, match="taken over"):
                frozen.replace("piece/data", b"old")
            with pytest.raises(InUse, match="taken over"):
                frozen.remove(["piece"])
    assert successor.read("piece/data").data == b"new"


def test_a_bucket_with_object_lock_gets_content_md5_with_every_body(server):
    server[1].create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    server[1].put_object_lock_configuration(
        Bucket="locked", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    bucket, checked = s3.Bucket("s3://locked/shop"), set()

    def check(request, event_name, **_):
        if request.method == "PUT" or request.url.endswith("?delete"):
            body = request.body.getvalue() if request.method == "PUT" else request.body
            digest = hashlib.md5(body, usedforsecurity=False).digest()
            assert base64.b64decode(request.headers["Content-MD5"]) == digest
            assert not [it for it in request.headers if "checksum" in it.lower()]
            checked.add(event_name.rpartition(".")[2])

    bucket._client.meta.events.register("before-send.s3", check)
    with bucket.locked("full.lock", wait=False), closing(bucket.create("piece/large")) as upload:
        upload.write(bytes(s3.PART_BYTES + 1))
        upload.finish()
        bucket.remove(["piece"])
    assert checked == {"PutObject", "UploadPart", "DeleteObjects"}
    assert bucket.read("piece/large") is None


def test_all_parts_but_the_last_have_one_size(url, monkeypatch):
    monkeypatch.setattr(s3, "PART_BYTES", 4)
    bucket, sizes = s3.Bucket(url), set()

    def change(operation, _name, **arguments):
        if operation == "upload_part":
            sizes.add(len(arguments["Body"]))
        return {"UploadId": "id", "ETag": "tag"}

    monkeypatch.setattr(bucket, "change", change)
    bucket.create("large").write(bytes(40_000))
    assert sizes == {4}


def matching_only(url, is_understood):
    """Return a folder whose server matches only some spellings of an ETag."""

    def spoil(params, **_):
        if "IfMatch" in params and not is_understood(params["IfMatch"]):
            params["IfMatch"] = '"another"'

    folder = Folder(url)
    folder.storage._client.meta.events.register("provide-client-params.s3", spoil)
    return folder


@pytest.mark.parametrize("has_quotes", [True, False])
def test_locks_work_with_the_one_spelling_of_etags_that_a_server_matches(url, has_quotes):
    for _ in range(2):
        folder = matching_only(url, lambda tag: tag.startswith('"') == has_quotes)
        with folder.locked("full"):
            assert folder.storage.swap("full.lock", "stale", b"thief") is None
        assert folder.storage.read("full.lock").data == b""


def test_a_server_that_matches_no_etag_is_refused_each_time(url, monkeypatch):
    monkeypatch.setattr(leases, "LEASE_S", 0)
    monkeypatch.setattr(leases, "POLL_S", 0)
    for _ in range(2):
        with pytest.raises(NotSupported), matching_only(url, lambda _: False).locked("full"):
            pass


@pytest.mark.parametrize("ignored", ["IfNoneMatch", "IfMatch"])
def test_a_server_that_ignores_conditions_is_refused(url, ignored):
    def drop_conditions(params, **_):
        params.pop(ignored, None)

    folder = Folder(url)
    folder.storage._client.meta.events.register("provide-client-params.s3", drop_conditions)
    with pytest.raises(NotSupported, match="conditional writes"), folder.locked("full"):
        pass


@pytest.mark.parametrize(
    ("where", "settings", "message"),
    [
        ("s3://", {}, "not a valid URL"),
        ("s3://absent/shop", {}, "bucket 'absent' does not exist"),
        (f"s3://{BUCKET}/nothing", {}, "has no backup"),
        (f"s3://{BUCKET}", {"AWS_SECRET_ACCESS_KEY": "wrong"}, "SignatureDoesNotMatch"),
        (f"s3://{BUCKET}", {"AWS_ACCESS_KEY_ID": ""}, "Unable to locate credentials"),
        (f"s3://{BUCKET}", {"AWS_PROFILE": "absent"}, "could not be found"),
    ],
)
def test_wrong_settings_are_explained(where, settings, message, monkeypatch):
    for name, value in settings.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(PhantomError, match=message):
        Folder(where).index()


def test_a_missing_extra_is_named(url, monkeypatch):
    monkeypatch.setitem(sys.modules, "boto3", None)
    with pytest.raises(PhantomError, match=r"phantomdb\[s3\]"):
        Folder(url)


def test_a_killed_upload_leaves_no_backup_and_the_next_one_removes_it(server, proxy, url, tmp_path):
    with running_cluster(tmp_path / "old", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        db.execute("CREATE TABLE t (v bytea)")
        back_up(node, url)
        for _ in range(10):
            db.execute("INSERT INTO t VALUES ($1)", [os.urandom(1_000_000)])
        proxy.cuts += [("up", b"partNumber=2")] * 100
        with Printing("backup", "follow", url, "--address", node.admin):
            eventually(lambda: len(proxy.cuts) < 100, 240)
        proxy.cuts.clear()
        assert uploads(server, url) == ["/changes-00000001/00000.data"]
        assert run("backup", "list", url)[0]["changes_bytes"] == 0
        assert back_up(node, url, "follow")["bytes"] > 10_000_000
        assert uploads(server, url) == []
        wanted = db.execute("SELECT md5(v) FROM t ORDER BY 1").fetchall()
    with restored(url, tmp_path / "new") as copy, session(copy.nodes[0]) as db:
        assert db.execute("SELECT md5(v) FROM t ORDER BY 1").fetchall() == wanted


def back_up_through_an_outage(node, url, proxy):
    back_up(node, url)
    with Printing("backup", "follow", url, "--address", node.admin, "--every", 1) as follower:

        def wait_for_changes():
            count = len(follower.lines) + 3
            eventually(lambda: follower.reached("ts") and len(follower.lines) >= count, 240)

        wait_for_changes()
        proxy.is_down = True
        eventually(lambda: proxy.refused > 8, 240)  # That is more than boto3 itself retries.
        proxy.is_down = False
        back_up(node, url)
        wait_for_changes()
        follower.process.terminate()
        assert follower.process.wait(120) == 0


def test_an_encrypted_backup_under_load_is_restored_to_a_chosen_time(
    server, proxy, url, tmp_path, monkeypatch
):
    (tmp_path / "key").write_text(os.urandom(32).hex())
    monkeypatch.setenv("PHANTOMDB_BACKUP_KEY_FILE", str(tmp_path / "key"))
    log, numbers, stop = {}, itertools.count(1), threading.Event()
    with running_cluster(tmp_path / "bank", nodes=1) as cluster, ThreadPoolExecutor(4) as pool:
        with session(cluster.nodes[0]) as db:
            create_bank(db)
        workers = [pool.submit(work, cluster, *it, numbers, stop, log) for it in WORK]
        try:
            back_up_through_an_outage(cluster.nodes[0], url, proxy)
        finally:
            stop.set()
        for worker in workers:
            worker.result()

    def check_restore(chain, home):
        start, end = (datetime.fromisoformat(chain[it]) for it in ("from", "to"))
        times = sorted(at for _, _, at in log.values() if at and start < at < end)
        at = times[len(times) // 2]
        with restored(url, home, at.isoformat()) as copy, session(copy.nodes[0]) as db:
            check_bank(db, log, at)

    older, newer = run("backup", "list", url)
    assert older["to"] == newer["to"], "the outage left no gap"
    check_restore(older, tmp_path / "older")
    assert run("backup", "prune", url, "--keep", 1)[0]["pieces"][0] == "full-00000001"
    server[1].delete_object(Bucket=BUCKET, Key=url.split("/", 3)[3] + "/backup.json")
    assert "backup reindex" in attempt("backup", "list", url).stderr
    run("backup", "reindex", url)
    assert run("backup", "list", url) == [newer]
    assert run("backup", "verify", url)[0]["whole"]
    check_restore(newer, tmp_path / "newer")
