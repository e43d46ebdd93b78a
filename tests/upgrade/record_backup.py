"""Records a backup folder: `python tests/upgrade/record_backup.py`; see README.md.

The installed package backs up the workload, half in a full backup and half as changes. The folder
is encrypted, and archived with its key under the number of its format.
"""

import os
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
sys.path.append(str(HERE.parent))

from kit.backup.backups import back_up  # noqa: E402
from kit.cluster.nodes import running_cluster  # noqa: E402
from upgrade import workload  # noqa: E402
from upgrade.record import psql, save  # noqa: E402

from phantomdb.tools.backup.files import FORMAT  # noqa: E402

#: Rows that do not compress, so that a page is stored as it is.
DENSE = """
CREATE TABLE dense AS SELECT n, (SELECT string_agg(md5(n || '.' || m), '')
    FROM generate_series(1, 50) m) AS v FROM generate_series(1, 30) n;
"""
QUERIES = [*workload.ALL_QUERIES, "SELECT md5(string_agg(v, '' ORDER BY n)) FROM dense"]


def main() -> None:
    target = HERE / f"backup-{FORMAT}"
    if target.exists():
        sys.exit(f"{target} exists: a recorded backup is never changed")
    with TemporaryDirectory() as top, running_cluster(Path(top), nodes=1) as cluster:
        [node], folder = cluster.nodes, Path(top) / "backups"
        key = Path(top) / "key"
        key.write_text(os.urandom(32).hex())
        os.environ["PHANTOMDB_BACKUP_KEY_FILE"] = str(key)
        psql(node, workload.OBJECTS.format(s="flushed"))
        psql(node, workload.FILLER)
        back_up(node, folder)
        for script in (DENSE, workload.OBJECTS.format(s="logged"), workload.CHANGES):
            psql(node, script)
            back_up(node, folder, "follow")
        answers = {query: psql(node, query).splitlines() for query in QUERIES}
        target.mkdir()
        with tarfile.open(target / "folder.tar.xz", "w:xz") as tar:
            tar.add(folder, folder.name)
            tar.add(key, key.name)
        save(target / "folder.json", answers)


if __name__ == "__main__":
    main()
