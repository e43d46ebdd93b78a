"""The soak test tells a leak from caches that fill."""

import os
import socket

from kit.soak.growth import Growth, Sample, sample_of


def leaks(memory_mib, descriptors):
    growth = Growth()
    growth.samples["n1", 1] = [Sample(memory_mib(at), descriptors(at)) for at in range(30)]
    return [leak.split()[0] for leak in growth.leaks()]


def test_only_growth_that_goes_on_is_a_leak():
    assert leaks(lambda at: min(30 * at, 300), lambda at: 40 + 9 * (at % 2)) == []
    assert leaks(lambda at: 100 + 6 * at, lambda _: 40) == ["memory_mib"]
    assert leaks(lambda _: 100, lambda at: 40 + 2 * at) == ["descriptors"]


def test_a_process_leaks_even_if_another_is_larger():
    growth = Growth()
    growth.samples["n1", 1] = [Sample(min(150 + 15 * at, 250), 40) for at in range(40)]
    growth.samples["n2", 2] = [Sample(80 + 20 * at, 40) for at in range(9)]
    assert [leak.split()[2] for leak in growth.leaks()] == ["n2"]


def test_sockets_and_deleted_files_count_and_live_data_files_do_not(tmp_path):
    before = sample_of(os.getpid(), tmp_path).descriptors
    with socket.socket(), (tmp_path / "live").open("w"), (tmp_path / "deleted").open("w"):
        (tmp_path / "deleted").unlink()
        assert sample_of(os.getpid(), tmp_path).descriptors == before + 2
