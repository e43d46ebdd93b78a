"""The storage engine alone, beside RocksDB's `db_bench` from Debian's `rocksdb-tools`.

Both have the same memory, LZ4, Bloom filters of 10 bits, three background threads, and a log that
is written but not synced for each key. `PHANTOMDB_BENCH_KEYS` is the number of keys, 5 million by
default. Each read load has a tenth as many operations.
"""

import os
import re
import resource
import shutil
import statistics
import subprocess
from tempfile import TemporaryDirectory

import pytest
from kit.cells import rounds
from kit.cluster.engine_examples import example
from kit.targets import verdict

KEYS = int(os.environ.get("PHANTOMDB_BENCH_KEYS", "5000000"))
READS = KEYS // 10
MEMORY_BYTES = 256 << 20
#: The rate of the writer beside the reads of the last load.
WRITES_PER_S = 20_000
LOADS = ["fillrandom", "overwrite", "readrandom", "seekrandom", "readwhilewriting"]
WRITTEN = "MiB written"
RUN_S = 3_600
ROCKSDB = {
    "num": KEYS,
    "reads": READS,
    "key_size": 16,
    "value_size": 100,
    "seek_nexts": 10,
    "compression_type": "lz4",
    "bloom_bits": 10,
    "cache_size": MEMORY_BYTES // 2,
    "cache_numshardbits": 3,
    "cache_index_and_filter_blocks": 1,
    "pin_l0_filter_and_index_blocks_in_cache": 1,
    "write_buffer_size": MEMORY_BYTES // 8,
    "max_write_buffer_number": 3,
    "level_compaction_dynamic_level_bytes": 1,
    "max_background_jobs": 3,
    "sync": 0,
}


def rocksdb(directory):
    """Return the commands. The limit on writes would slow the fill too, so it has its own run."""
    first = {"benchmarks": ",".join([*LOADS[:2], "waitforcompaction", *LOADS[2:4]])}
    last = {
        "benchmarks": f"readrandom,{LOADS[4]}",  # The first only warms the cache again.
        "use_existing_db": 1,
        "benchmark_write_rate_limit": WRITES_PER_S * 116,
    }
    runs = (ROCKSDB | run | {"db": directory} for run in (first, last))
    return [["db_bench", *(f"--{name}={value}" for name, value in run.items())] for run in runs]


def phantomdb(directory):
    arguments = (
        example("engine_bench", "wheel"),
        directory,
        KEYS,
        READS,
        MEMORY_BYTES,
        WRITES_PER_S,
    )
    return [list(map(str, arguments))]


def run(commands_for, parent):
    """Return the rate of each load, and the bytes that all of them have written."""
    with TemporaryDirectory(dir=parent) as directory:
        commands = commands_for(directory)
        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock
        output = ""
        for command in commands:
            done = subprocess.run(
                command, capture_output=True, text=True, check=False, timeout=RUN_S
            )
            assert done.returncode == 0, done.stderr[-2_000:]
            output += done.stdout
        sectors = resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock - before
    rates = {
        it: int(re.search(rf"^{it} +:.*? (\d+) ops/sec", output, re.MULTILINE)[1]) for it in LOADS
    }
    return rates | {WRITTEN: sectors / 2_048}


@pytest.mark.timeout(4 * RUN_S)
def test_beside_rocksdb(benchmark, tmp_path):
    assert shutil.which("db_bench"), "RocksDB is the peer: apt-get install rocksdb-tools"
    results = {rocksdb: [], phantomdb: []}

    def one_round():
        for program, found in results.items():
            found.append(run(program, tmp_path))

    benchmark.pedantic(one_round, rounds=rounds(3), iterations=1)
    print("\n| | RocksDB | PhantomDB |")
    ratios = {}
    for name in [*LOADS, WRITTEN]:
        peer, own = (statistics.median(it[name] for it in found) for found in results.values())
        ratios[name] = own / peer
        print(f"| {name} | {peer:,.0f} | {own:,.0f} ({ratios[name]:.2f}x) |")
    ratios["geometric mean"] = statistics.geometric_mean(ratios[it] for it in LOADS)
    benchmark.extra_info.update(ratios)
    for name in ("geometric mean", WRITTEN):
        print(verdict("engine", name, ratios[name]))
