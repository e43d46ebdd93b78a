"""The demo of the flights, from the command line, on few rows."""

import subprocess
import sys

import pytest


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_flights_are_distributed_and_every_sum_survives_a_kill_and_a_join(tmp_path):
    options = (
        "--trouble",
        "kill-leader",
        "--add-node",
        "--rows",
        "300",
        "--directory",
        str(tmp_path),
    )
    command = [sys.executable, "-P", "-m", "phantomdb", "demo", *options]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    lines = [line.split()[:4] for line in done.stdout.splitlines()]
    assert ["flights", "distributed", "flight", "32"] in lines
    assert ["airlines", "reference", "<none>", "1"] in lines
    assert "every node leads shards" in done.stdout
    assert "Strategy: reference join, partial aggregate" in done.stdout
    assert "Task Count: 32" in done.stdout
    assert "every sum was 100,000" in done.stdout
    assert "no GET after an UPDATE was stale" in done.stdout
    assert "n4 has its share of the shards" in done.stdout
    assert "tenants have spread to n4" in done.stdout
    assert "28 of 28 checks hold" in done.stdout
