"""Schema changes of tables, decided from descriptors alone and by PostgreSQL's rules."""

from dataclasses import replace

import pytest
from kit.unit.schema_messages import decoded, encoded, message

from phantomdb.base.errors import Notice, NotSupported
from phantomdb.control.catalog import changes
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    DuplicateColumn,
    DuplicateObject,
    DuplicateTable,
    InvalidDefinition,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.control.catalog.descriptors import Check, Column, Namespace, Table
from phantomdb.control.catalog.foreign_keys import has_unique_key
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.sequence_options import SequenceOptions

BIRDS = Table(
    20_000,
    1,
    20_001,
    1,
    "public",
    "birds",
    (Column("n", 20, -1, not_null=True), Column("code", 25, -1, not_null=False, collation="C")),
    (1,),
    "birds_pkey",
)


def decide(change, *existing: Table | None, numbers: tuple[int, ...] = ()) -> Decision:
    """Decide a change as it comes from the core."""
    read = decoded(change, *existing)
    assert read.oids_needed == len(numbers)
    return read.decide(numbers)


def create_table(*, sequences=(), if_not_exists=False, **changed):
    table = replace(BIRDS, oid=0, version=0, storage_id=0, **changed)
    return message(
        "create_table", table=table, sequences=sequences, indexes=[], if_not_exists=if_not_exists
    )


def alter_table(names, *actions):
    return message("alter_table", names=names, actions=actions, if_exists=False)


def dropping(kind, /, **fields):
    return message(kind, **{"if_exists": False, "cascades": False, **fields})


def new_index(name, *keys, **fields):
    flags = {"is_unique": True, "is_constraint": False, "nulls_are_equal": False}
    return {"name": name, "keys": keys, **flags, **fields}


def create(existing: Table | None, *, if_not_exists: bool) -> Decision:
    """Decide CREATE TABLE."""
    wanted = create_table(if_not_exists=if_not_exists)
    return decide(wanted, existing, numbers=(20_000, 20_001))


def test_a_table_is_created_unless_it_exists() -> None:
    assert create(None, if_not_exists=False) == Decision({20_000: BIRDS})
    with pytest.raises(DuplicateTable, match='relation "birds" already exists'):
        create(BIRDS, if_not_exists=False)
    notice = Notice("42P07", 'relation "birds" already exists, skipping')
    assert create(BIRDS, if_not_exists=True) == Decision(notices=(notice,))


def test_the_first_temporary_table_creates_its_schema() -> None:
    schema = "pg_temp_1_2_3"
    wanted = create_table(schema=schema, if_not_exists=True)

    def made(existing: Table | None, schema: str | None) -> Decision:
        change = decoded(wanted, existing, new_schema=schema)
        return change.decide(range(30_000, 30_000 + change.oids_needed))

    first, birds = made(None, schema).objects.values()
    assert first == Namespace(30_000, 1, schema, access=Access(10))
    assert isinstance(birds, Table)
    assert (birds.oid, birds.schema) == (30_001, schema)
    assert len(made(None, None).objects) == 1
    assert not made(birds, schema).objects, "nothing is made"


def test_discard_drops_all_that_is_temporary() -> None:
    own = replace(BIRDS, schema="pg_temp_1_2_3")
    change = decoded(message("clear_schema", schema=own.schema), None, related=[own, NESTS])
    assert change.decide(()) == Decision({own.oid: None})


def test_tables_are_dropped_all_or_none() -> None:
    with pytest.raises(UndefinedTable, match='table "bees" does not exist'):
        decide(dropping("drop", kind="table", names=["birds", "bees"], owned=[]), BIRDS, None)
    notice = Notice("00000", 'table "bees" does not exist, skipping')
    assert decide(
        dropping("drop", kind="table", names=["birds", "bees"], if_exists=True, owned=[]),
        BIRDS,
        None,
    ) == Decision({20_000: None}, (notice,))
    bees = replace(BIRDS, oid=20_010, name="bees")
    dropped = decide(dropping("drop", kind="table", names=["birds", "bees"], owned=[]), BIRDS, bees)
    assert dropped == Decision({20_000: None, 20_010: None})


OPTIONS = [23, 1, 1, 1, 2**31 - 1, False, 1, None]


def test_a_sequence_is_dropped_with_its_column() -> None:
    own = [{"column": 1, "identity": 0, "name": "birds_n_seq", "options": encoded(OPTIONS)}]
    wanted = create_table(sequences=own)
    made = decide(wanted, None, numbers=(20_000, 20_001, 20_002)).objects
    table, sequence = made[20_000], made[20_002]
    assert table is not None
    assert sequence is not None
    assert table.columns[0].default == (20_002, 0)
    assert sequence.sequence is not None
    assert (sequence.name, sequence.sequence.owner) == ("birds_n_seq", (20_000, 1))
    drop = dropping("drop", kind="table", names=["birds"], owned=[20002])
    assert decide(drop, table).objects == {20_000: None, 20_002: None}
    alone = changes.Drop("sequence", ("birds_n_seq",), False, False, (), (sequence,), (table,))  # noqa: FBT003
    with pytest.raises(DependentObjectsExist, match="cannot drop sequence birds_n_seq"):
        alone.decide(())
    with pytest.raises(WrongObjectType, match='"birds" is not a sequence'):
        decide(dropping("drop", kind="sequence", names=["birds"], owned=[]), table)


def test_a_standalone_sequence_is_created() -> None:
    [made] = decide(
        message(
            "create_sequence",
            schema="public",
            name="s",
            options=encoded(OPTIONS),
            if_not_exists=False,
        ),
        None,
        numbers=(9,),
    ).objects.values()
    assert made is not None
    assert (made.name, made.columns, made.sequence) == ("s", (), SequenceOptions.read(OPTIONS))
    assert decide(dropping("drop", kind="sequence", names=["s"], owned=[]), made).objects == {
        9: None
    }
    with pytest.raises(DuplicateTable, match='relation "s" already exists'):
        decide(
            message(
                "create_sequence",
                schema="public",
                name="s",
                options=encoded(OPTIONS),
                if_not_exists=False,
            ),
            BIRDS,
            numbers=(9,),
        )


def alter(*actions, existing: Table | None = BIRDS) -> Table:
    """Return a table after ALTER TABLE."""
    [made] = decide(alter_table(["birds"], *actions), existing).objects.values()
    assert made is not None
    return made


def test_a_table_is_altered_action_by_action() -> None:
    seen = ["seen", 1082, -1, False]
    made = alter(
        message("rename_column", name="code", new="short"),
        message(
            "add_column", column=encoded(seen), missing=b"\x00\x00\x00\x01", if_not_exists=False
        ),
    )
    assert [column.name for column in made.columns] == ["n", "short", "seen"]
    assert (made.version, made.columns[2].missing) == (2, b"\0\0\0\1")
    made = alter(
        dropping("drop_column", name="code"),
        message("add_column", column=encoded(seen), missing=None, if_not_exists=False),
    )
    assert [column.is_dropped for column in made.columns] == [False, True, False]
    assert alter(message("set_default", name="code", default="'x'")).columns[1].default == "'x'"
    notice = Notice("00000", 'column "x" of relation "birds" does not exist, skipping')
    nothing = alter_table(["birds"], dropping("drop_column", name="x", if_exists=True))
    assert decide(nothing, BIRDS) == Decision(notices=(notice,))


@pytest.mark.parametrize(
    ("action", "error", "text"),
    [
        (message("rename_column", name="x", new="y"), UndefinedColumn, 'column "x" does not exist'),
        (
            dropping("drop_column", name="x"),
            UndefinedColumn,
            'column "x" of relation "birds" does not',
        ),
        (
            message("rename_column", name="n", new="code"),
            DuplicateColumn,
            'column "code" of relation "birds"',
        ),
        (
            message(
                "add_column",
                column=encoded(["n", 20, -1, False]),
                missing=None,
                if_not_exists=False,
            ),
            DuplicateColumn,
            "already exists",
        ),
        (message("drop_not_null", name="n"), InvalidDefinition, 'column "n" is in a primary key'),
    ],
)
def test_an_invalid_alteration_is_refused(action, error: type[Exception], text: str) -> None:
    with pytest.raises(error, match=text):
        alter(action)


def test_constraints_come_and_go_with_their_columns() -> None:
    check = [0, "long", "(length($2) > $1)", "length($2) > $1"]
    wanted = create_table(checks=(Check(*check),))
    made = decide(wanted, None, numbers=(20_000, 20_001, 20_002)).objects[20_000]
    assert made is not None
    assert made.checks == (Check(20_002, *check[1:]),)
    assert made.checks[0].columns == {1, 2}
    more = [0, "more", "($2 <> '$1'::text)", "$2 <> '$1'::text"]
    altered = alter_table(["birds"], message("add_check", check=encoded(more)))
    made = decide(altered, made, numbers=(20_003,)).objects[20_000]
    assert made is not None
    assert [(check.oid, check.name) for check in made.checks] == [
        (20_002, "long"),
        (20_003, "more"),
    ]
    assert made.checks[1].columns == {2}
    with pytest.raises(DuplicateObject, match='constraint "more" for relation "birds" already'):
        decide(altered, made, numbers=(20_004,))
    assert alter(dropping("drop_constraint", name="long"), existing=made).checks == made.checks[1:]
    assert alter(dropping("drop_column", name="code"), existing=made).checks == ()
    with pytest.raises(UndefinedObject, match='constraint "short" of relation "birds" does not'):
        alter(dropping("drop_constraint", name="short"), existing=made)
    assert (
        alter(
            dropping("drop_constraint", name="birds_pkey", if_exists=True), existing=made
        ).primary_key
        == ()
    )
    assert alter(dropping("drop_column", name="n"), existing=made).primary_key == ()


def test_a_table_is_renamed_only_to_a_free_name() -> None:
    rename = alter_table(["birds", "bees"], message("rename", name="bees"))
    [made] = decide(rename, BIRDS, None).objects.values()
    assert made is not None
    assert made.name == "bees"
    with pytest.raises(DuplicateTable, match='relation "bees" already exists'):
        decide(rename, BIRDS, BIRDS)


def test_a_truncated_table_gets_a_new_storage_id() -> None:
    [made] = decide(
        message("truncate", names=["birds"], cascades=False, sequences=[]), BIRDS, numbers=(30_000,)
    ).objects.values()
    assert made is not None
    assert (made.oid, made.version, made.storage_id) == (BIRDS.oid, 2, 30_000)


UNIQUE = new_index("birds_code_key", {"column": "code"}, is_constraint=True)
DESCENDING = {"column": "code", "descending": True, "nulls_first": True}
PLAIN = new_index("by_code", DESCENDING, {"column": "n"}, is_unique=False)


def indexed() -> Table:
    """Return the table with a constraint and an index of its own."""
    add = alter_table(["birds"], message("add_index", index=UNIQUE))
    [made] = decide(add, BIRDS, numbers=(40_000, 40_001)).objects.values()
    create = message("create_index", table="birds", index=PLAIN, if_not_exists=False)
    [made] = decide(create, made, None, numbers=(40_002, 40_003)).objects.values()
    assert made is not None
    return made


def test_indexes_are_parts_of_their_table() -> None:
    table = indexed()
    assert table.version == 3
    assert [(it.oid, it.storage_id, it.keys) for it in table.indexes] == [
        (40_000, 40_001, ((2, 0),)),
        (40_002, 40_003, ((2, 3), (1, 0))),
    ]
    again = message("create_index", table="birds", index=PLAIN, if_not_exists=False)
    with pytest.raises(DuplicateTable, match='relation "by_code" already exists'):
        decide(again, table, table, numbers=(1, 2))
    [emptied] = decide(
        message("truncate", names=["birds"], cascades=False, sequences=[]), table, numbers=(1, 2, 3)
    ).objects.values()
    assert emptied is not None
    assert [index.storage_id for index in emptied.indexes] == [2, 3]
    assert alter(dropping("drop_column", name="code"), existing=table).indexes == ()


def test_an_index_is_dropped_with_any_column_that_it_uses() -> None:
    lower = ["lower", 25, "default", ["lower($2)", "lower($2)"], True]
    late = ["($1 > 0)", "$1 > 0"]
    over = new_index("by_lower", {"column": ""}, expressions=[encoded(lower)])
    some = new_index("some", {"column": "code"}, condition=encoded(late))
    [table] = decide(
        message("create_index", table="birds", index=over, if_not_exists=False),
        BIRDS,
        numbers=(1, 2),
    ).objects.values()
    assert table is not None
    create = message("create_index", table="birds", index=some, if_not_exists=False)
    [table] = decide(create, table, None, numbers=(3, 4)).objects.values()
    assert table is not None
    assert [(index.keys, index.columns) for index in table.indexes] == [
        (((0, 0),), {2}),
        (((2, 0),), {1, 2}),
    ]
    # Neither keeps the column unique for others.
    assert not has_unique_key(table, [2])
    keyless = replace(table, primary_key=(), primary_key_name="")
    assert [
        it.name for it in alter(dropping("drop_column", name="n"), existing=keyless).indexes
    ] == ["by_lower"]
    assert alter(dropping("drop_column", name="code"), existing=table).indexes == ()


def test_the_index_of_a_constraint_is_dropped_only_with_the_constraint() -> None:
    table = indexed()
    drop = dropping("drop_index", names=["by_code"])
    [made] = decide(drop, table).objects.values()
    assert made is not None
    assert [index.name for index in made.indexes] == ["birds_code_key"]
    with pytest.raises(
        DependentObjectsExist, match="constraint birds_code_key on table birds requires"
    ):
        decide(dropping("drop_index", names=["birds_code_key"]), table)
    with pytest.raises(UndefinedObject, match='index "x" does not exist'):
        decide(dropping("drop_index", names=["x"]), None)
    with pytest.raises(WrongObjectType, match='"by_code" is not a table'):
        decide(dropping("drop", kind="table", names=["by_code"], owned=[]), table)
    made = alter(dropping("drop_constraint", name="birds_code_key"), existing=table)
    assert [index.name for index in made.indexes] == ["by_code"]
    with pytest.raises(UndefinedObject, match='constraint "by_code" of relation "birds"'):
        alter(dropping("drop_constraint", name="by_code"), existing=table)


NESTS = replace(BIRDS, oid=50_000, name="nests", primary_key_name="nests_pkey")


def linked() -> tuple[Table, Table]:
    """Return the table, and one that refers to it."""
    add = alter_table(["nests"], message("add_foreign_key"))
    key = {
        "name": "nests_n_fkey",
        "columns": ["n"],
        "parent": BIRDS.oid,
        "parent_columns": [1],
        "on_delete": 0,
        "on_update": 0,
    }
    made = decoded(add, NESTS, related=[BIRDS], foreign_keys=[key])
    tables = made.decide((60_000,)).objects
    parent, child = tables[BIRDS.oid], tables[NESTS.oid]
    assert parent is not None
    assert child is not None
    return parent, child


def test_existing_constraints_can_be_altered() -> None:
    _, child = linked()
    key = replace(child.foreign_keys[0], flags=8 | 4)
    check = Check(60_001, "odd", "($1 > 0)", "$1 > 0", is_not_valid=True)
    child = replace(child, foreign_keys=(key,), checks=(check,))

    def changed(kind, name, **fields) -> Table:
        change = alter_table(["nests"], message(kind, name=name, **fields))
        table = decide(change, child).objects[NESTS.oid]
        assert isinstance(table, Table)
        return table

    assert changed("validate_constraint", "nests_n_fkey").foreign_keys[0].flags == 4
    assert changed("alter_constraint", "nests_n_fkey", deferral=3).foreign_keys[0].flags == 15
    assert [it.is_not_valid for it in changed("validate_constraint", "odd").checks] == [False]
    with pytest.raises(WrongObjectType, match="is not a foreign key or check constraint"):
        changed("validate_constraint", "nests_pkey")
    with pytest.raises(WrongObjectType, match="is not a foreign key constraint"):
        changed("alter_constraint", "odd", deferral=1)
    for kind, fields in (("validate_constraint", {}), ("alter_constraint", {"deferral": 1})):
        with pytest.raises(UndefinedObject, match='constraint "x" of relation "nests" does not'):
            changed(kind, "x", **fields)


def test_a_table_records_the_tables_that_reference_it() -> None:
    parent, child = linked()
    assert (parent.version, parent.referenced_by) == (2, (NESTS.oid,))
    assert [(key.oid, key.columns) for key in child.foreign_keys] == [(60_000, (1,))]

    def drop(*, cascades: bool) -> Decision:
        change = dropping("drop", kind="table", names=["birds"], cascades=cascades, owned=[])
        return decoded(change, parent, related=[child]).decide(())

    with pytest.raises(
        DependentObjectsExist, match="cannot drop table birds because other"
    ) as error:
        drop(cascades=False)
    assert error.value.detail == "constraint nests_n_fkey on table nests depends on table birds"
    decision = drop(cascades=True)
    left = decision.objects[NESTS.oid]
    assert left is not None
    assert (decision.objects[BIRDS.oid], left.foreign_keys, left.version) == (None, (), 3)
    [notice] = decision.notices
    assert notice.message == "drop cascades to constraint nests_n_fkey on table nests"


def test_a_referenced_table_is_not_truncated_alone() -> None:
    parent, child = linked()

    def truncate(*, cascades: bool) -> Decision:
        change = message("truncate", names=["birds"], cascades=cascades, sequences=[])
        read = decoded(change, parent, related=[child])
        return read.decide(range(read.oids_needed))

    with pytest.raises(NotSupported, match="cannot truncate a table referenced"):
        truncate(cascades=False)
    assert truncate(cascades=True).objects.keys() == {BIRDS.oid, NESTS.oid}


def test_a_sequence_is_altered_and_a_restart_gives_it_new_storage() -> None:
    options = SequenceOptions.read([*OPTIONS, 7])
    sequence = Table(9, 1, 9, 1, "public", "s", (), (), "", options)
    alter = message(
        "alter_sequence", name="s", options=encoded(OPTIONS), restarts=False, if_exists=False
    )
    [made] = decide(alter, replace(sequence, sequence=replace(options, cache=5))).objects.values()
    assert made == replace(sequence, version=2), "only RESTART changes the first value"
    alter = message(
        "alter_sequence", name="s", options=encoded([*OPTIONS, 7]), restarts=True, if_exists=False
    )
    [made] = decide(alter, sequence, numbers=(30_000,)).objects.values()
    assert made == replace(sequence, version=2, storage_id=30_000)
    owned = replace(sequence, sequence=replace(options, owner=(BIRDS.oid, 1)))
    truncate = message(
        "truncate", names=["birds"], cascades=False, sequences=[sequence.encode(), owned.encode()]
    )
    made = decide(truncate, BIRDS, numbers=(30_000, 30_001)).objects[9]
    assert made is not None
    options = replace(SequenceOptions.read(OPTIONS), owner=(BIRDS.oid, 1))
    assert (made.storage_id, made.sequence) == (30_001, options)
    with pytest.raises(WrongObjectType, match='"s" is not a sequence'):
        decide(alter, BIRDS, numbers=(1,))
    notice = Notice("00000", 'relation "s" does not exist, skipping')
    absent = message(
        "alter_sequence", name="s", options=encoded(OPTIONS), restarts=False, if_exists=True
    )
    assert decide(absent, None) == Decision(notices=(notice,))


def test_a_change_that_the_core_does_not_write_is_a_bug() -> None:
    with pytest.raises(KeyError, match="rain"):
        decoded(message("rain"))
    with pytest.raises(KeyError, match="misspelt"):
        decoded(message("clear_schema", schema="s", misspelt=True))


def test_the_public_schema_is_dropped_once_and_with_its_grants() -> None:
    database = Database(5, 0, "postgres", None, Access(10))
    drop = dropping("drop_schema", names=["public", "public"], database=database)
    assert decide(drop, None, None, numbers=(5, 6)).objects == {
        5: Namespace(5, 1, "public", is_dropped=True)
    }
    said = Namespace(5, 3, "public", access=Access(20_001))
    change = dropping("drop_schema", names=["public"], database=database)
    [gone] = decoded(change, said).decide((9,)).objects.values()
    assert gone == Namespace(5, 4, "public", is_dropped=True)
