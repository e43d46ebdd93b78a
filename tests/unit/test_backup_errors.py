"""The errors of a backup's files and requests."""

import errno
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from phantomdb.base.errors import DiskFull, Refused
from phantomdb.tools.backup.copying import Copier
from phantomdb.tools.backup.folder import Folder
from phantomdb.tools.backup.storage import file_errors


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
def test_an_exceeded_quota_counts_as_a_full_disk(number):
    with pytest.raises(DiskFull, match="left for backup"), file_errors(Path("backup")):
        raise OSError(number, "refused")


@pytest.mark.parametrize(
    ("failing", "answers", "hold_s", "words"),
    [
        ("done", [None], 7_200, None),
        ("done", [Refused("no")], 7_200, "has not recorded"),
        ("hold", [1, Refused("no")], 7_200, "was not set to 7200 s"),
        ("holds", [Refused("no")], 7_200, "was not set to 7200 s"),
        ("release", [Refused("no")], 0, "was not released"),
    ],
)
def test_a_failure_after_a_whole_backup_is_a_warning(tmp_path, failing, answers, hold_s, words):
    plan = {"to": "2", "time_us": 2, "skipped": [], "parts": [], "bytes": 0}
    source = Mock(cluster_id=lambda: "1", holds=Mock(return_value=[]))
    source.connection.ask = lambda into, *_: msgspec.convert(plan, into)
    source.connection.request = source.done
    getattr(source, failing).side_effect = answers
    folder, warnings = Folder.prepare(tmp_path / "backups", "1"), []
    piece = Copier(source, folder, warn=warnings.append).create(Mock(), hold_s)
    assert folder.newest(folder.index(), "full") == piece
    assert [words in it for it in warnings] == ([True] if words else [])
