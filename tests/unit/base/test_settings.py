"""Valid node names, which must be printable in logs and tables, and default memory limits."""

from dataclasses import replace

import pytest

from phantomdb.base.settings import (
    MEMORY_BYTES_MIN,
    SQL_MEMORY_BYTES_MIN,
    NodeSettings,
    memory_bytes,
    sql_memory_bytes,
)
from phantomdb.base.world import Address


@pytest.mark.parametrize("name", ["n1", "node-1.example", "N_1", "x" * 63])
def test_a_name_of_letters_digits_and_marks_is_valid(name: str) -> None:
    assert NodeSettings.is_name(name)


@pytest.mark.parametrize("name", ["", "a\n", "\na", "a b", "é", "a/b", "\x1b[31m", "x" * 64])
def test_an_unprintable_name_is_invalid(name: str) -> None:
    assert not NodeSettings.is_name(name)


@pytest.mark.parametrize(
    ("directory", "name"),
    [("/srv/n1", "n1"), ("n1/", "n1"), ("/srv/my data\n", "my-data-"), ("/", "node"), ("", "node")],
)
def test_a_valid_name_is_derived_from_the_directory(directory: str, name: str) -> None:
    assert NodeSettings.name_of(directory) == name
    assert NodeSettings.is_name(name)


def test_statements_may_hold_a_quarter_of_the_machine_and_never_less_than_they_need() -> None:
    assert sql_memory_bytes(24 << 30) == 6 << 30
    assert sql_memory_bytes(1 << 20) == SQL_MEMORY_BYTES_MIN


def test_the_engine_gets_an_eighth_of_the_machine():
    assert memory_bytes(24 << 30) == 3 << 30
    assert memory_bytes(1 << 20) == MEMORY_BYTES_MIN


@pytest.mark.parametrize(("cores", "threads"), [(1, 0), (4, 0), (5, 2), (16, 8), (256, 16)])
def test_the_default_number_of_session_threads_grows_with_the_cores(cores, threads):
    here = Address("127.0.0.1", 1)
    settings = NodeSettings("d", "n1", 1, 1, (), (here,), (here,), here)
    assert settings.session_threads_on(cores) == threads
    assert replace(settings, session_threads=0).session_threads_on(cores) == 0
    assert replace(settings, session_threads=3).session_threads_on(cores) == 3
