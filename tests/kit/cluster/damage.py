"""Damages the files of running nodes, and watches their repair."""

import json
import os
import struct
from contextlib import suppress
from pathlib import Path

from kit.backup.backups import attempt
from kit.backup.table_files import crc32c, indexed, unpacked
from kit.cluster.descriptors import open_descriptors
from kit.cluster.gauges import metric
from kit.cluster.nodes import LOOK_S, running_cluster, session, wait_until
from kit.transactions.steady import settled

from phantomdb.client import view
from phantomdb.control.repair.record import Record
from phantomdb.tools.processes import COMMAND

#: So little that two megabytes of rows fill a memtable.
MEMORY_BYTES = 16 << 20
ROWS = 5_000
#: A query that reads all rows of `fill`, and its answer.
SUM, RIGHT = "SELECT count(*), sum(length(v)) FROM cold", [(ROWS, ROWS * 1_000)]
#: A text in one of those rows.
NEEDLE = b"the needle"
NEEDLE_ROW = "SELECT substr(v, 1, 10) FROM cold WHERE k = 700"
#: The result of `verify` without findings.
CLEAN = (0, [])
#: The keyspaces of rows, and of the replicas' own state.
DATA, APPLIED = 1, 4


def fill(nodes, *, setup=()):
    """Make the table `cold`, whose rows do not compress, and push it into table files."""
    with session(nodes[0]) as db:
        settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS cold (k int PRIMARY KEY, v bytea)"))
        for statement in setup:
            db.execute(statement)
        with db.cursor().copy("COPY cold FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "bytea"])
            for k in range(ROWS):
                copy.write_row((k, (NEEDLE * (k == 700) + os.urandom(1_000))[:1_000]))
    flush(nodes)


def flush(nodes):
    """Write enough to fill the memtables."""
    before = [metric(it, "phantomdb_flushes_total") for it in nodes]
    with session(nodes[0]) as db:
        settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS filler (v text)"))
        for _ in range(30):
            settled(lambda: db.execute("INSERT INTO filler VALUES (repeat('w', 60000))"))
    for node, count in zip(nodes, before, strict=True):
        wait_metric(node, "flushes_total", count + 1)


def wait_metric(node, name, least):
    wait_until(node, f"{name} is {least}", lambda: metric(node, f"phantomdb_{name}") >= least)


def flip(path: Path, offset=None, bits=0x10):
    """Change one byte, by default in the middle."""
    offset = path.stat().st_size // 2 if offset is None else offset
    with path.open("r+b") as file:
        [byte] = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte ^ bits]), offset)


def table_files(node):
    """Return the content of each whole table file, the newest first."""
    found = {}
    for path in sorted(node.directory.glob("tables/*.tbl"), reverse=True):
        with suppress(FileNotFoundError):
            if (data := path.read_bytes())[-64:].startswith(b"PHANTTBL"):
                found[path] = data
    return found


def index_file(node, folder):
    """Wait until the node has saved a file of an index, and return it.

    A file exists before it is written. The node maps and verifies it, and only then closes it.
    """
    saved = []

    def has_one():
        maps = Path(f"/proc/{node.pid}/maps").read_text()
        unfinished = open_descriptors(node.pid).values()
        files = {str(it.resolve()): it for it in node.directory.glob(f"{folder}/*")}
        saved.extend(it for name, it in files.items() if name in maps and name not in unfinished)
        return bool(saved)

    wait_until(node, f"a file in {folder} is saved", has_one, seconds=90)
    return max(saved)


def needle_of(node, needle=NEEDLE):
    """Return the table file that has the needle, and its offset."""
    return next(
        (it, data.index(needle)) for it, data in table_files(node).items() if needle in data
    )


def table_of(node, keyspace):
    """Return the newest table file of a keyspace."""
    for path, data in table_files(node).items():
        length, offset = struct.unpack_from("<IQ", data, len(data) - 28)
        if unpacked(data, offset, length, int(path.stem))[0] == keyspace:
            return path
    raise AssertionError(f"{node.name} has no table of keyspace {keyspace}")


def plant(node, text):
    """Overwrite the needle, and give its block a valid checksum."""
    path, at = needle_of(node)
    data = bytearray(path.read_bytes())
    data[at : at + len(text)] = text
    start, size = next(it for it in data_blocks(data, int(path.stem)) if at < sum(it))
    seed = crc32c(struct.pack("<QQ", int(path.stem), start))
    struct.pack_into("<I", data, start + size - 4, crc32c(data[start : start + size - 4], seed))
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), data[start : start + size], start)


def data_blocks(data, file):
    """Yield the offset and the size of each data block of a table."""
    form, _, filter_len, filter_at, _, index_len = struct.unpack_from(
        "<HHIQQI", data, len(data) - 56
    )
    places = [(filter_at, filter_len, index_len)]
    if form == 2:
        places = struct.iter_unpack("<QII", unpacked(data, filter_at, filter_len, file))
    for at, filter_size, index_size in places:
        for *_, offset, size in indexed(unpacked(data, at + filter_size, index_size, file)):
            yield offset, size


def verify(node, *options):
    """Run `phantomdb verify`, and return its exit code and its findings."""
    done = attempt("verify", "--json", "--address", str(node.admin), *options)
    checks = json.loads(done.stdout)["checks"] if done.stdout else []
    findings = [it for check in checks for it in check["problems"] + check["failures"]]
    return done.returncode, findings if checks else [done.stderr]


def problems(node):
    """Return the last line of `phantomdb status`, or nothing if the cluster is healthy."""
    return "; ".join(view.ask(node.admin, LOOK_S).problems())


def wait_problem(node, words):
    wait_until(node, f"status says {words!r}", lambda: words in problems(node))


def wait_healthy(nodes):
    """Wait until all nodes are healthy, and have a replica of each group that is in use."""

    def is_healthy(node):
        seen = view.ask(node.admin, LOOK_S)
        return not seen.problems() and seen.survivable_failures == (len(nodes) - 1) // 2

    wait_until(nodes[0], "all are healthy", lambda: all(map(is_healthy, nodes)), seconds=180)


def events(node, *names):
    """Return the log lines of a node that have one of these events."""
    lines = [json.loads(it) for it in node.log.read_text().splitlines() if it.endswith("}")]
    return [it for it in lines if it.get("event") in names]


def running(folder, *options, command=COMMAND, **more):
    command = (*command, "--network", "shared", "--auto-analyze-s", "0", *options)
    return running_cluster(folder, command=command, memory_bytes=MEMORY_BYTES, **more)


def rows(node, query):
    with session(node) as db:
        return settled(lambda: db.execute(query).fetchall())


def restart(node):
    node.kill()
    node.start()
    node.wait_ready()


def log_segment(node):
    """Return the newest segment with records, which no flush can remove."""
    segments = sorted(node.directory.glob("log/*.log"), reverse=True)
    for path in segments:
        head = path.read_bytes()[:80]
        if int.from_bytes(head[72:], "little") == int.from_bytes(head[40:48], "little") + 64:
            return path
    raise AssertionError(segments)


def record_of(node):
    return Record.decode((node.directory / "integrity").read_bytes())
