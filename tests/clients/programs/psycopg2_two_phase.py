"""psycopg2's own tests of two-phase commit, unchanged, from its source distribution."""

import os
import subprocess
import sys
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

SUITE = "tests.test_connection.ConnectionTwoPhaseTests"


def main(url):
    server = urlsplit(url)
    os.environ |= {
        "PSYCOPG2_TESTDB": server.path[1:],
        "PSYCOPG2_TESTDB_HOST": server.hostname,
        "PSYCOPG2_TESTDB_PORT": str(server.port),
        "PSYCOPG2_TESTDB_USER": server.username,
    }
    [archive] = Path().glob("psycopg2*.tar.gz")
    with TemporaryDirectory() as top:
        unpack = "tar", "-xf", archive, "-C", top, "--strip-components=1"
        subprocess.run(unpack, check=True, timeout=60)
        sys.path.insert(0, top)
        result = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromName(SUITE))
    assert result.wasSuccessful()
    # They skip themselves on a server without prepared transactions.
    assert result.testsRun
    assert not result.skipped, result.skipped


main(sys.argv[1])
