"""Values and keys of every type arrive unchanged through a feed, a link, a backup and a dump."""

import json
import subprocess
from contextlib import ExitStack, closing, contextmanager

import pytest
from kit.backup.backups import COMMAND_S, apply_lines, back_up, restored
from kit.clients import pg_tools
from kit.sql import typed_tables as typed
from kit.sql.databases import Database, fresh_database
from kit.streams.regions import linked, wait_for

from phantomdb.client.admin import Admin
from phantomdb.feed import Source
from phantomdb.feed.lines import lines
from phantomdb.regions.site import Site

BASES = sorted(typed.SAMPLES)


def in_groups(size):
    groups = [BASES[at : at + size] for at in range(0, len(BASES), size)]
    return pytest.mark.parametrize("bases", groups, ids=lambda it: it[0])


def each(step, db, bases):
    for base in bases:
        step(db, base)


def tables_of(bases):
    return [it for base in bases for it in typed.tables(base)]


@contextmanager
def created(node, bases):
    """Give a session in a new database `typed`, with the empty tables of some types."""
    with fresh_database(node.pg.port, "typed") as database, database.connect() as db:
        db.execute(typed.PRELUDE)
        each(typed.create, db, bases)
        yield db


def test_every_type_of_the_server_has_samples(node):
    with created(node, []) as db:
        listed = {name for (name,) in db.execute(typed.LISTED)}
    assert listed == {it.strip('"') for it in BASES if "(" not in it}


@pytest.mark.slow
@in_groups(16)
def test_a_copy_that_follows_the_feed_equals_the_tables(pair, bases):
    names = tables_of(bases)
    with created(pair[0], bases) as db, Source(Admin(pair[0].admin), "typed") as source:
        copy, printed, upto = {name: {} for name in names}, {}, None
        for step in (typed.fill, typed.change):
            each(step, db, bases)
            window = source.window(names, upto)
            for it in window.changes():
                assert copy[it.table].pop(it.key["k"], None) == it.before, it
                copy[it.table] |= {it.key["k"]: it.after} if it.after else {}
            rows = {name: {tuple(it.values()) for it in copy[name].values()} for name in names}
            assert rows == typed.texts(db, names)
            apply_lines([json.loads(it) for it in lines(window)], printed)
            upto = window.upto
        for table in window.tables:
            described = db.execute(f"TABLE {table.name}").description
            assert [it.type_oid for it in table.columns] == [it.type_code for it in described]


@pytest.mark.slow
@in_groups(4)
def test_keys_have_one_normal_form_if_and_only_if_they_are_equal(pair, bases):
    with created(pair[0], bases) as db, closing(Site(Admin(pair[0].admin), "typed", None)) as site:
        for form in (it for base in bases for it in typed.key_forms(base)):
            [table] = site.inspect([form.key_table])
            values = f"SELECT c::{form.type} AS k FROM unnest($1::text[]) a(c)"
            ranked = f"SELECT k, rank() OVER (ORDER BY k) FROM ({values}) v"
            ranks = {}
            for text, rank in site.sql.texts(ranked, [*form.samples, *form.spellings]):
                [normal] = json.loads(table.encode_key({"k": text}))
                assert ranks.setdefault(normal, rank) == rank, (form.type, text)
                sides = (f"{typed.literal(it)}::{form.type}" for it in (text, normal))
                assert db.execute(f"SELECT {' = '.join(sides)}").fetchone()[0], (text, normal)
            assert len(ranks) == len(set(ranks.values())), ranks


@pytest.mark.slow
@in_groups(4)  # The cost of inspecting a table grows with the catalog.
def test_a_link_carries_every_value_and_every_key(pair, tmp_path, bases):
    names = tables_of(bases)
    with ExitStack() as stack:
        eu, us = (stack.enter_context(created(node, bases)) for node in pair)
        link = stack.enter_context(linked("typed", pair, ",".join(names), tmp_path))

        def arrives(source, target):
            for name, wanted in typed.texts(source, names).items():

                def is_equal(name=name, wanted=wanted):
                    assert "paused" not in link.log.read_text()
                    return typed.texts(target, [name])[name] == wanted

                wait_for(link, f"{name} is equal", is_equal)

        each(typed.fill, eu, bases)
        link.start("--database", "typed")
        arrives(eu, us)
        with eu.transaction():
            each(typed.change, eu, bases)
        arrives(eu, us)
        # The link compares the feed's texts with those of SQL, and a difference is a conflict.
        for db in (eu, us):
            assert db.execute("SELECT table_name FROM phantom_region.conflicts").fetchall() == []


@pytest.mark.slow
@in_groups(16)
def test_a_restored_backup_equals_the_tables(pair, tmp_path, bases):
    with created(pair[0], bases) as db:
        for step, command in ((typed.fill, "create"), (typed.change, "follow")):
            each(step, db, bases)
            back_up(pair[0], tmp_path / "backup", command)
        with (
            restored(tmp_path / "backup", tmp_path / "restored") as cluster,
            Database(cluster.nodes[0].pg.port, "typed").connect() as copy,
        ):
            assert typed.texts(copy, tables_of(bases)) == typed.texts(db, tables_of(bases))


@pytest.mark.slow
@in_groups(16)
def test_a_loaded_dump_equals_the_tables(pair, tmp_path, bases):
    file, source = tmp_path / "dump.sql", Database(pair[0].pg.port, "typed")
    with created(pair[0], bases) as db, fresh_database(pair[1].pg.port, "typed") as target:
        each(typed.fill, db, bases)
        subprocess.run(["pg_dump", "-f", file, source.url], check=True, timeout=COMMAND_S)
        pg_tools.run(target, "-f", file)
        with target.connect() as copy:
            assert typed.texts(copy, tables_of(bases)) == typed.texts(db, tables_of(bases))
