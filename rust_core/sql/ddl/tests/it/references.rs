//! Foreign keys: every statement either leaves each row with its parent or is refused.

use phantom_base::{Random, SeededRandom, sqlstate};
use phantom_catalog::{ColumnDefault, ForeignKey, Referential};
use phantom_types::TypeId;

use crate::{Database, PLENTY, shown};

impl Database {
    /// Gives a table a foreign key of one column.
    fn refer(&mut self, child: (&str, u16), parent: (&str, u16), how: [Referential; 2]) {
        let oid = 40_000 + self.catalog.version() as u32;
        let parent_oid = self.catalog.table("public", parent.0).unwrap().oid;
        let mut table = (**self.catalog.table("public", child.0).unwrap()).clone();
        if how.contains(&Referential::SetDefault) {
            // The default's parent row may be missing, or be deleted itself.
            let default = Some(ColumnDefault::Expression("3".to_owned()));
            table.columns[usize::from(child.1) - 1].default = default;
        }
        table.foreign_keys.push(ForeignKey {
            oid,
            name: format!("key {oid}"),
            columns: vec![child.1],
            parent: parent_oid,
            parent_columns: vec![parent.1],
            on_delete: how[0],
            on_update: how[1],
            ..ForeignKey::default()
        });
        let version = self.catalog.version() + 1;
        self.catalog = self.catalog.with(version, vec![(table.oid, Some(table.clone()))]);
        let mut referenced = (**self.catalog.table("public", parent.0).unwrap()).clone();
        if !referenced.referenced_by.contains(&table.oid) {
            referenced.referenced_by.push(table.oid);
        }
        self.catalog = self.catalog.with(version + 1, vec![(parent_oid, Some(referenced))]);
    }
}

/// `p`: key id, unique u; `c`: key id, refers to both; `s`: refers to itself and to `c`.
fn family(how: [Referential; 2]) -> Database {
    let (int4, int8) = (TypeId::INT4, TypeId::INT8);
    let mut database = Database::default();
    database.create("p", &[("ID", int4), ("u", int8)], &[1]);
    database.create("c", &[("ID", int4), ("p", int8), ("u", int4)], &[1]);
    database.create("s", &[("ID", int4), ("up", int4), ("c", int4)], &[1]);
    database.index("p", &[2], true);
    database.index("c", &[2], false);
    database.refer(("c", 2), ("p", 1), how);
    database.refer(("c", 3), ("p", 2), [Referential::SetNull, Referential::Cascade]);
    database.refer(("s", 2), ("s", 1), how);
    database.refer(("s", 3), ("c", 1), [Referential::Cascade, Referential::Cascade]);
    database
}

const ORPHANS: &str = "SELECT 'c.p', id FROM c WHERE p IS NOT NULL AND p NOT IN (SELECT id FROM p) \
    UNION ALL SELECT 'c.u', id FROM c WHERE u IS NOT NULL AND u NOT IN (SELECT u FROM p WHERE u IS NOT NULL) \
    UNION ALL SELECT 's.up', id FROM s WHERE up IS NOT NULL AND up NOT IN (SELECT id FROM s) \
    UNION ALL SELECT 's.c', id FROM s WHERE c IS NOT NULL AND c NOT IN (SELECT id FROM c)";

fn drawn(random: &mut SeededRandom) -> String {
    let mut value = || match random.below(8) {
        0 => "NULL".to_owned(),
        other => other.to_string(),
    };
    let (a, b, c, d) = (value(), value(), value(), value());
    match random.below(12) {
        0 | 1 => format!("INSERT INTO p SELECT {a}, {b}"),
        2 | 3 => format!("INSERT INTO c SELECT {a}, {b}, {c}"),
        4 | 5 => format!("INSERT INTO s VALUES ({a}, {b}, {c}), ({b}, {d}, NULL)"),
        6 => format!("UPDATE p SET id = {a}, u = {b} WHERE id = {c}"),
        7 => format!("UPDATE c SET id = {a}, p = {b} WHERE id <= {c}"),
        8 => format!("UPDATE s SET id = id + {a} WHERE id > {b}"),
        9 => format!("DELETE FROM p WHERE id = {a} OR u = {b}"),
        10 => format!("DELETE FROM c WHERE id = {a}"),
        _ => format!("DELETE FROM s WHERE id = {a} OR up = {b}"),
    }
}

#[test]
#[ignore = "slow"]
fn each_row_has_its_parent_whatever_statements_do() {
    let ways = [
        Referential::NoAction,
        Referential::Restrict,
        Referential::Cascade,
        Referential::SetNull,
        Referential::SetDefault,
    ];
    let refusals =
        [sqlstate::FOREIGN_KEY_VIOLATION, sqlstate::UNIQUE_VIOLATION, sqlstate::NOT_NULL_VIOLATION];
    for (seed, how) in (0..).zip(ways.into_iter().cycle().take(15)) {
        let mut random = SeededRandom::new(seed);
        let mut database = family([how, how]);
        let mut done = 0;
        for step in 0..150 {
            let text = drawn(&mut random);
            let rows = [1, 7, 8_192][random.below(3) as usize];
            match database.run_with(&text, &[], rows, PLENTY) {
                Ok(ran) => {
                    done += 1;
                    database.apply(ran.finished.writes, 100 + step);
                }
                Err(error) if refusals.contains(&error.sqlstate) => {}
                Err(error) => panic!("seed {seed}: {text}: {error}"),
            }
            assert_eq!(shown(&database.rows(ORPHANS)), "", "seed {seed}, {how:?}: after {text}");
            database.check_entries();
        }
        assert!(done > 30, "seed {seed} has done {done} statements");
    }
}
