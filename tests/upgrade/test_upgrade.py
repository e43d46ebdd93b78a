"""Directories and messages of every release, read by the installed package.

Nodes run on copies of the recordings. README.md describes each recording and its tests.
"""

import math
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, get_args

import cbor2
import pytest
from kit.cluster.nodes import running_cluster, session
from upgrade.control_messages import MESSAGES

from phantomdb.core import messages
from phantomdb.core.messages import activity, cache, catalog, detours, membership, search
from phantomdb.core.messages.repair import RepairMessage
from phantomdb.core.messages.snapshots import SnapshotMessage
from phantomdb.tools.processes import NodeProcess

HERE = Path(__file__).parent
RELEASES = sorted(path for path in HERE.iterdir() if (path / "control.bin").exists())
FOLDER_BYTES_MAX = 512 << 10

Row = tuple[Any, ...]
#: Messages that release 0.1 did not have.
NEWER = {messages.DiskReport, messages.NodeReport, messages.HandOver, messages.LoadReport}
NEWER |= {membership.Join, membership.Welcome, membership.NodeListUpdate, membership.Beacon}
NEWER |= {cache.CacheRequest, cache.CacheAnswer, search.SearchPart}
NEWER |= {*get_args(SnapshotMessage), *get_args(catalog.CatalogMessage)}
NEWER |= {*get_args(activity.ActivityMessage), *get_args(RepairMessage)}
NEWER |= {detours.LinkReport, detours.LinkProbe, detours.Splice, detours.Spliced}
#: The tag of cancellations, which the core reads (`rust_core/server/node/src/core/cancels.rs`).
CANCELLATION = 7
#: Python cannot represent infinite dates, so the last two columns are read as text.
COLUMNS = "k, b, s, l, f, n, t, c, d::text, z::text"
ROWS: list[Row] = [
    (
        *(1, True, -32768, -9223372036854775808, -1.5, Decimal("-12345.6789"), ""),
        *("twenty characters ok", "2000-01-01", "2000-01-01 00:00:00+00"),
    ),
    (
        *(2, False, 32767, 9223372036854775807, 1e300, Decimal("0.000000000000000000001")),
        *("näive Größe 数据 🙂", "c", "1970-01-01", "1999-12-31 23:59:59.999999+00"),
    ),
    (3, *[None] * 9),
    (4, True, 0, 0, "NaN", "NaN", "after", "before", "infinity", "-infinity"),
]
ROW_OF_KILLED: Row = (
    *(6, False, 6, 6, 0.1, Decimal("99999999999999999999.5"), "only in the log", "six"),
    *("5874897-12-31", "294276-12-31 23:59:59.999999+00"),
)
EXPECTED = {"stopped": ROWS, "killed": [*ROWS, ROW_OF_KILLED]}


def comparable(row: Row) -> Row:
    """Return a row whose NaNs equal each other."""
    return tuple("NaN" if isinstance(v, float | Decimal) and math.isnan(v) else v for v in row)


@contextmanager
def node_on_copy(release: Path, kind: str, directory: Path) -> Iterator[NodeProcess]:
    """Run a node on a copy of a release's directory."""
    shutil.copytree(release / kind, directory / "n1")
    with running_cluster(directory, nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.mark.slow
@pytest.mark.parametrize("kind", EXPECTED)
@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_a_directory_of_a_release_opens_and_serves(
    release: Path, kind: str, tmp_path: Path
) -> None:
    with node_on_copy(release, kind, tmp_path) as node:
        for restarts in range(2):
            with session(node) as db:
                rows = db.execute(f"SELECT {COLUMNS} FROM types ORDER BY k").fetchall()
                assert [comparable(row) for row in rows] == EXPECTED[kind]
                [datetimes] = db.execute("SELECT d, z FROM types WHERE k = 1").fetchall()
                assert datetimes == (date(2000, 1, 1), datetime(2000, 1, 1, tzinfo=UTC))
                # Reads every block of the table files, and the rows that are only in the log.
                [totals] = db.execute("SELECT count(*), sum(length(v)) FROM wide").fetchall()
                assert totals == (60 + restarts, 60 * 160 + 3 * restarts)
                db.execute("INSERT INTO wide VALUES ($1, 'new')", (-1 - restarts,))
            node.stop()
            node.start()
            node.wait_ready()


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_messages_of_a_release_decode_unchanged(release: Path) -> None:
    rest = (release / "control.bin").read_bytes()
    found = []
    while rest:
        length = int.from_bytes(rest[:4], "big")
        body, rest = rest[4 : 4 + length], rest[4 + length :]
        if cbor2.loads(body)[0] == CANCELLATION:
            continue
        found.append(messages.decode(body))
        if release.name == "0.1":
            # If a field is appended, compare with the encoding for a 0.1 node instead.
            assert messages.encode(found[-1]) == body
    assert found == list(MESSAGES)
    assert {type(message) for message in found} | NEWER == set(messages._BY_TAG.values())


def test_the_folder_of_each_release_is_small() -> None:
    assert RELEASES
    for folder in (it for it in HERE.iterdir() if it.is_dir() and it.name != "__pycache__"):
        sizes = (path.stat().st_size for path in folder.rglob("*") if path.is_file())
        assert sum(sizes) <= FOLDER_BYTES_MAX, folder.name
