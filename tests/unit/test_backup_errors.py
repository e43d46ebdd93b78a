"""The errors of a backup's files."""

import errno
from pathlib import Path

import pytest

from phantomdb.base.errors import DiskFull
from phantomdb.tools.backup.storage import file_errors


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
def test_an_exceeded_quota_counts_as_a_full_disk(number):
    with pytest.raises(DiskFull, match="left for backup"), file_errors(Path("backup")):
        raise OSError(number, "refused")
