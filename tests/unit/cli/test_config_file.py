"""`phantomdb start --config`, as far as parsing goes. No node is started."""

import click
import pytest

from phantomdb.base.world import Address
from phantomdb.cli import main

start = main.get_command(click.Context(main), "start")


@pytest.fixture
def parse(tmp_path):
    def parsed(text, *flags):
        (tmp_path / "node.toml").write_bytes(text.encode(errors="surrogateescape"))
        return start.make_context("start", ["--config", str(tmp_path / "node.toml"), *flags]).params

    return parsed


def test_every_kind_of_value_means_what_its_flag_does(parse):
    found = parse("""
        memory = "64MiB"
        sql_memory = 33554432
        insecure = true
        join = ["a:1", "dns:b:2"]
        listen-pg = ["127.0.0.1:1", "127.0.0.1:2"]
        tags = {nofailover = true}
        labels = {zone = "a", rack = 7}
    """)
    flags = (
        "--memory 64MiB --sql-memory 32MiB --insecure --join a:1,dns:b:2 --tags nofailover "
        "--listen-pg 127.0.0.1:1,127.0.0.1:2 --labels zone=a,rack=7"
    )
    assert found == start.make_context("start", flags.split()).params
    assert found["listen_pg"] == (Address("127.0.0.1", 1), Address("127.0.0.1", 2))


def test_a_flag_overrides_a_variable_which_overrides_the_file(parse, monkeypatch):
    assert parse('name = "file"')["name"] == "file"
    monkeypatch.setenv("PHANTOMDB_NAME", "variable")
    assert parse('name = "file"')["name"] == "variable"
    assert parse('name = "file"', "--name=flag")["name"] == "flag"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('listen-pq = "a:1"', "unknown key 'listen-pq'; the nearest one is 'listen-pg'"),
        ('[lables]\nzone = "a"', "the nearest one is 'labels'"),
        ('config = "other.toml"', "unknown key 'config'"),
        ('listen-pg = "a:1"\nlisten_pg = "a:2"', "sets listen-pg twice"),
        ("memory = 5", "memory in .*node.toml: 5 is less than 16 MiB"),
        ('insecure = "no"', "must be true or false"),
        ("data = true", "cannot be true or false"),
        ('data = ["a", "b"]', "takes one value"),
        ('data = "a\\u0000"', "null character"),
        ("join = [[1]]", "neither text nor an integer"),
        ('join = ["a"]', "'a' is not HOST:PORT"),
        ("name = ", "is not valid TOML"),
        ("\n\udcff", "line 2 of .* is not UTF-8"),
        pytest.param("a = " + "[" * 10_000, "is not valid TOML", id="deep"),
        pytest.param("#" * (1 << 21), "more than 1 MiB", id="large"),
    ],
)
def test_a_mistake_is_named(parse, text, said):
    with pytest.raises(click.BadParameter, match=said):
        parse(text)


def test_a_byte_order_mark_is_ignored(parse):
    assert parse('\ufeffname = "n1"')["name"] == "n1"


def test_a_missing_file_is_named(tmp_path):
    with pytest.raises(click.BadParameter, match=r"absent\.toml cannot be read"):
        start.make_context("start", ["--config", str(tmp_path / "absent.toml")])
