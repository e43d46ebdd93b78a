//! Tests of index maintenance and index scans.

use phantom_base::{Result, sqlstate};
use phantom_catalog::{Index, IndexKey, Table};
use phantom_executor::{Fragment, FragmentInput, RowWrite};
use phantom_ir::bound::IndexFormulas;
use phantom_statement::Planned;
use phantom_types::TypeId;

use crate::{Database, PLENTY, run, shop, shown};

impl Database {
    /// Adds an index to a table, with entries for the existing rows.
    pub(super) fn index(&mut self, table: &str, columns: &[u16], is_unique: bool) {
        let mut table = (**self.catalog.table("public", table).unwrap()).clone();
        let oid = 30_000 + self.rows.len() as u32;
        let key = |column: &u16| IndexKey::of(*column);
        table.indexes.push(Index {
            oid,
            storage_id: oid,
            name: format!("{}_{}", table.name, table.indexes.len()),
            keys: columns.iter().map(key).collect(),
            is_unique,
            ..Index::default()
        });
        self.fill(table, Vec::new()).unwrap();
    }

    /// Publishes a table whose last index is new, and builds that index's entries.
    pub(super) fn fill(&mut self, table: Table, formulas: Vec<IndexFormulas>) -> Result<()> {
        let oid = table.indexes.last().unwrap().oid;
        self.rows.insert(oid, phantom_base::Map::new());
        let version = self.catalog.version() + 1;
        self.catalog = self.catalog.with(version, vec![(table.oid, Some(table.clone()))]);
        let planned = Planned::enforcing(vec![table.into()], vec![oid], formulas);
        let writes = self.enforced(&planned, 3)?;
        self.apply(writes, 7);
        Ok(())
    }

    fn enforced(&self, planned: &Planned, rows: u32) -> Result<Vec<RowWrite>> {
        let input = FragmentInput {
            query: planned.query.clone(),
            tables: planned.tables.clone(),
            parameters: [].into(),
            eval: crate::eval(),
            defers: false,
            hidden_keys: Vec::new(),
            memory: phantom_memory::QueryMemory::alone(PLENTY),
            known: Vec::new(),
            clock: None,
        };
        Ok(run(Fragment::new(input).unwrap(), self, rows)?.finished.writes)
    }

    /// Checks that every index has the entries that a rebuild would give.
    pub(super) fn check_entries(&self) {
        for table in self.catalog.tables() {
            let rows =
                |oid| self.rows[&oid].iter().map(|(key, row)| (key.clone(), row.bytes.clone()));
            for index in &table.indexes {
                let mut anew = Self { catalog: self.catalog.clone(), rows: self.rows.clone() };
                anew.rows.insert(index.oid, phantom_base::Map::new());
                let formulas = self.bind(&format!("SELECT FROM {}", table.name)).unwrap();
                let formulas = formulas.query.indexes.clone();
                let planned = Planned::enforcing(vec![table.clone()], vec![index.oid], formulas);
                let writes = anew.enforced(&planned, 8_192).unwrap();
                let wanted: phantom_base::Map<Vec<u8>, Vec<u8>> =
                    writes.into_iter().map(|write| (write.key, write.row.unwrap())).collect();
                assert_eq!(
                    rows(index.oid).collect::<phantom_base::Map<_, _>>(),
                    wanted,
                    "{}",
                    index.name
                );
            }
        }
    }

    /// Runs a write in steps of `rows` rows, applies it, and checks the index entries.
    pub(super) fn write(&mut self, text: &str, rows: u32) -> String {
        let ran = self.run_with(text, &[], rows, PLENTY).unwrap_or_else(|e| panic!("{text}: {e}"));
        let version = self.catalog.version() + 10;
        self.catalog =
            self.catalog.with(version, Vec::<(u32, Option<phantom_catalog::Table>)>::new());
        self.apply(ran.finished.writes, version);
        self.check_entries();
        shown(&ran.rows)
    }
}

fn indexed() -> Database {
    let mut database = shop();
    database.index("people", &[2], true);
    database.index("people", &[3], false);
    database.index("people", &[3, 2], true);
    database.index("notes", &[1], false);
    database.index("notes", &[2, 1], false);
    database
}

#[test]
fn entries_follow_their_rows() {
    for rows in [1, 2, 8_192] {
        let mut database = indexed();
        database.check_entries();
        for text in [
            "INSERT INTO people SELECT id + 10, name || 'x', age FROM people",
            "UPDATE people SET age = 5 WHERE id < 3",
            "UPDATE people SET name = 'Eve', age = NULL WHERE id = 4",
            // Each row takes a key that another one gives up.
            "UPDATE people SET name = CASE id WHEN 1 THEN 'Ben' ELSE 'Ada' END WHERE id IN (1, 2)",
            "UPDATE people SET id = 100 - id",
            "UPDATE people SET id = 99 - id + 98 WHERE id > 96",
            "UPDATE notes SET note = note || person WHERE person = 1",
            "DELETE FROM people WHERE age = 36",
            "DELETE FROM notes WHERE person IS NULL",
            "INSERT INTO people VALUES (1, 'Ada', 7), (2, 'Fay', 7) ON CONFLICT DO NOTHING",
            "DELETE FROM people",
        ] {
            database.write(text, rows);
        }
    }
}

#[test]
fn a_value_that_another_row_has_is_refused() {
    let database = indexed();
    for text in [
        "INSERT INTO people SELECT 9, 'Ada', 1",
        "INSERT INTO people SELECT id + 10, 'Zoe', id FROM people",
        "UPDATE people SET name = 'Ada' WHERE id = 2",
        "UPDATE people SET name = 'Zoe'",
    ] {
        assert_eq!(database.refused(text).sqlstate, sqlstate::UNIQUE_VIOLATION, "{text}");
    }
}

#[test]
fn index_scans_and_table_scans_return_the_same_rows() {
    let (plain, mut database) = (shop(), indexed());
    for text in [
        "SELECT id FROM people WHERE name = 'Ada'",
        "SELECT id FROM people WHERE age = 36 AND name > 'Ada'",
        "SELECT id FROM people WHERE age IN (12, 36, 99, NULL)",
        "SELECT id FROM people WHERE age = 36 AND name IN ('Cy', 'Di')",
        "SELECT id FROM people WHERE age = NULL",
        "SELECT note FROM notes WHERE person = 1",
        "SELECT id FROM people WHERE id = 1 AND name = 'Ben'",
    ] {
        assert_eq!(shown(&database.rows(text)), shown(&plain.rows(text)), "{text}");
    }
    // Too many matches for index look-ups, so the whole table is scanned.
    database.create("many", &[("ID", TypeId::INT4), ("a", TypeId::INT4)], &[1]);
    database.index("many", &[2], false);
    database.write("INSERT INTO many SELECT n, n % 2 FROM generate_series(1, 20000) n", 8_192);
    assert_eq!(shown(&database.rows("SELECT count(*) FROM many WHERE a = 1")), "10000");
}

#[test]
fn an_upsert_finds_the_row_by_the_key_that_it_names() {
    let mut database = indexed();
    let text = "INSERT INTO people SELECT 9, 'Ada', 50 \
                ON CONFLICT (name) DO UPDATE SET age = excluded.age RETURNING id, age";
    assert_eq!(database.write(text, 1), "1|50");
    let text = "INSERT INTO people SELECT 1, 'Zoe', 1 ON CONFLICT (name) DO NOTHING";
    assert_eq!(database.refused(text).sqlstate, sqlstate::UNIQUE_VIOLATION);
}
