"""Records a search segment of a release: `python tests/upgrade/record_segments.py PYTHON`.

PYTHON is the interpreter that has the release installed. See README.md.
"""

import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parents[1]))

from kit.cluster.nodes import running_cluster, wait_until
from kit.search.indexes import ok
from upgrade.test_segments import ARCHIVE, DOCUMENTS, FIELDS


def main(python: str) -> None:
    if ARCHIVE.exists():
        sys.exit(f"{ARCHIVE} exists: a recorded release is never changed")
    command = python, "-P", "-m", "phantomdb", "start"
    with TemporaryDirectory() as top:
        with running_cluster(Path(top), nodes=1, command=command, serves_search=True) as cluster:
            [node] = cluster.nodes
            ok(node, "PUT", "/old", {"mappings": {"properties": FIELDS}})
            lines = (f'{{"index": {{"_id": "{at}"}}}}\n{it}\n' for at, it in enumerate(DOCUMENTS))
            assert not ok(node, "POST", "/old/_bulk?refresh=true", "".join(lines))["errors"]
            files = node.directory / "indexes"
            wait_until(node, "a segment is saved", lambda: any(files.glob("*.seg")), seconds=90)
        ARCHIVE.parent.mkdir(exist_ok=True)
        with tarfile.open(ARCHIVE, "w:xz") as tar:
            tar.add(node.directory, node.name)


if __name__ == "__main__":
    main(*sys.argv[1:])
