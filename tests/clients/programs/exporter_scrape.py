"""postgres_exporter scrapes a server after each of two migrations.

Takes the URL of an empty database.
"""

import os
import socket
import subprocess
import sys
import time
from tempfile import TemporaryFile
from urllib.error import URLError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

import psycopg

MIGRATIONS = [
    "CREATE TABLE pet (id int PRIMARY KEY); INSERT INTO pet SELECT generate_series(1, 100)",
    "ALTER TABLE pet ALTER id TYPE bigint, ADD name text; ANALYZE pet",
]
URL = sys.argv[1]
DATABASE = f'datname="{urlsplit(URL).path[1:]}"'


def scrape(port):
    """Return the value of each sample, once the exporter listens."""
    for _ in range(100):
        try:
            with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/metrics") as page:
                lines = page.read().decode().splitlines()
        except URLError:
            time.sleep(0.1)
        else:
            samples = (line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
            return {name: float(value) for name, value in samples}
    raise AssertionError("the exporter does not answer")


def total(samples, metric, *labels):
    """Return the sum of a metric's samples that have these labels. There must be one."""
    names = [name for name in samples if name.split("{")[0] == metric]
    values = [samples[name] for name in names if all(label in name for label in labels)]
    assert values, f"{metric} is missing"
    return sum(values)


def check(port):
    with psycopg.connect(URL, autocommit=True) as db:
        for migration in MIGRATIONS:
            db.execute(migration)
            samples = scrape(port)
            assert (samples["pg_up"], samples["pg_exporter_last_scrape_error"]) == (1, 0)
            assert total(samples, "pg_scrape_collector_success") == 2
            assert total(samples, "pg_database_size_bytes", 'datname="postgres"') >= 0
            assert total(samples, "pg_stat_activity_count", DATABASE, 'state="idle"') >= 1
            assert total(samples, "pg_locks_count", DATABASE) >= 0
            assert total(samples, "pg_settings_work_mem_bytes") > 0
            assert total(samples, "pg_settings_max_connections") >= 50
            assert total(samples, "pg_stat_database_numbackends", DATABASE) >= 1


def main():
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = ["prometheus-postgres-exporter", f"--web.listen-address=127.0.0.1:{port}"]
    with TemporaryFile("w+") as log:
        exporter = subprocess.Popen(command, env=os.environ | {"DATA_SOURCE_NAME": URL}, stderr=log)
        try:
            check(port)
        finally:
            exporter.terminate()
            exporter.wait()
            log.seek(0)
            errors = [line for line in log if "err=" in line or "level=error" in line]
            assert not errors, errors


main()
