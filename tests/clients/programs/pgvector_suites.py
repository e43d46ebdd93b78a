"""pgvector-python's own tests of each driver, unchanged, from its source distribution."""

import os
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit
from xml.etree import ElementTree as ET

import psycopg

SUITES = ("asyncpg", "django", "peewee", "pg8000", "psycopg", "psycopg2", "sqlalchemy", "sqlmodel")
#: The suites name this database, and leave the rest of the address to the drivers' defaults.
DATABASE = "pgvector_python_test"
#: The distribution lacks the file from which the suites import `numpy`.
CONFTEST = """
import os

import numpy
import pg8000.core

connect = pg8000.core.CoreConnection.__init__


def connect_by_environment(self, *arguments, **options):
    '''Unlike the other drivers, pg8000 does not read PGHOST and PGPORT.'''
    address = {"host": os.environ["PGHOST"], "port": int(os.environ["PGPORT"])}
    connect(self, *arguments, **options | address)


pg8000.core.CoreConnection.__init__ = connect_by_environment
"""
RUN_S = 300


def unpack(top):
    """Unpack the sources that run.py has downloaded, and return their folder."""
    archive = Path(f"pgvector-{version('pgvector')}.tar.gz")
    subprocess.run(["tar", "-xf", archive, "-C", top], check=True, timeout=RUN_S)
    sources = top / archive.name.removesuffix(".tar.gz")
    (sources / "tests/__init__.py").touch()
    (sources / "tests/conftest.py").write_text(CONFTEST)
    return sources


def passes(sources, suite, environment):
    """Run a suite. It passes only if it has tests, and none fails or is skipped."""
    command = sys.executable, "-m", "pytest", "-q", "--junitxml=run.xml", f"tests/test_{suite}.py"
    done = subprocess.run(
        command, cwd=sources, env=environment, stdout=sys.stderr, check=False, timeout=RUN_S
    )
    counts = ET.parse(sources / "run.xml").getroot()[0].attrib
    return done.returncode == 0 and counts["skipped"] == "0"


def main(url):
    server = urlsplit(url)
    # pg8000's suites take the role's name from LOGNAME.
    names = dict.fromkeys(("PGUSER", "LOGNAME"), server.username)
    environment = os.environ | names | {"PGHOST": server.hostname, "PGPORT": str(server.port)}
    with TemporaryDirectory() as top, psycopg.connect(url, autocommit=True) as db:
        sources = unpack(Path(top))
        db.execute(f"CREATE DATABASE {DATABASE}")
        try:
            failed = [it for it in SUITES if not passes(sources, it, environment)]
        finally:
            db.execute(f"DROP DATABASE {DATABASE} WITH (FORCE)")
    assert not failed, failed


main(sys.argv[1])
