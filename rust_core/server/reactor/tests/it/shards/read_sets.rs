//! Which concurrent writes fail a serializable transaction, and which do not.

use phantom_base::marks;
use phantom_catalog::{Index, IndexKey, Table};
use phantom_types::TypeId;

use super::bank::{Bank, GATEWAY};
use crate::statements::control;

/// The seeds under which no write becomes intents, and nearly each does.
const BUFFERED: u64 = 1;
const INTENTS: u64 = 0;

/// Whether a write between a transaction's read and its commit fails that commit.
fn conflicts(seed: u64, read: &str, write: &str) -> bool {
    let mut bank = Bank::open(seed);
    let columns = ["id", "code", "v"].map(|name| (name, TypeId::INT8, -1));
    let Table { oid, storage_id, .. } = control::table(2, "", &[]);
    let keys = vec![IndexKey::of(2)];
    let name = "cards_code".to_owned();
    let indexes = vec![Index { oid, storage_id, name, keys, ..Index::default() }];
    bank.cluster.create(1, &Table { indexes, ..control::table(1, "cards", &columns) });
    bank.cluster.create(1, &control::table(3, "others", &columns));
    let fill = "INSERT INTO cards SELECT n, n, 0 FROM generate_series(10, 1000, 10) n";
    let mut writer = bank.session(GATEWAY, fill);
    assert_eq!(bank.run(&mut writer, "DELETE FROM cards WHERE id BETWEEN 200 AND 900"), None);

    let read = format!("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT v FROM cards {read}");
    let mut reader = bank.session(GATEWAY, &read);
    assert_eq!(bank.run(&mut writer, write), None);
    let error = bank.run(&mut reader, "INSERT INTO others VALUES (0, 0, 0); COMMIT");
    error.inspect(|code| assert_eq!(code, "40001")).is_some()
}

#[test]
fn a_scan_has_read_its_gaps_up_to_where_its_limit_stopped() {
    let read = "ORDER BY id LIMIT 2";
    assert!(conflicts(BUFFERED, read, "INSERT INTO cards VALUES (15, 0, 0)"));
    assert!(!conflicts(BUFFERED, read, "INSERT INTO cards VALUES (995, 0, 0)"));
}

#[test]
fn a_scan_has_read_the_deleted_keys_that_it_skipped() {
    assert!(conflicts(BUFFERED, "WHERE id < 905", "INSERT INTO cards VALUES (500, 0, 0)"));
}

#[test]
fn a_lookup_by_index_has_read_its_rows_and_no_others() {
    let read = "WHERE code = 20";
    assert!(conflicts(BUFFERED, read, "UPDATE cards SET v = 1 WHERE id = 20"));
    assert!(!conflicts(BUFFERED, read, "UPDATE cards SET v = 1 WHERE id = 30"));
}

#[test]
fn a_writer_is_compared_by_the_keys_that_it_adds_and_removes() {
    let read = "WHERE code = 20";
    assert!(conflicts(BUFFERED, read, "UPDATE cards SET code = 20 WHERE id = 30"));
    assert!(conflicts(BUFFERED, read, "UPDATE cards SET code = 30 WHERE id = 20"));
    assert!(conflicts(BUFFERED, read, "DELETE FROM cards WHERE id = 20"));
}

#[test]
fn a_large_commit_fails_only_the_readers_of_its_keys() {
    let load = |table| {
        format!(
            "BEGIN; INSERT INTO {table} SELECT n, n, 0 FROM generate_series(301, 320) n; COMMIT"
        )
    };
    assert!(conflicts(INTENTS, "WHERE id < 905", &load("cards")));
    assert!(!conflicts(INTENTS, "WHERE id < 905", &load("others")));
}

#[test]
fn a_leader_that_is_newer_than_the_snapshot_finds_conflicts_in_storage() {
    for seed in [BUFFERED, INTENTS] {
        for (written, error) in [("id > 1000", None), ("true", Some("40001"))] {
            let mut bank = Bank::open(seed);
            let [first, second] = bank.ids;
            let fill = "INSERT INTO accounts SELECT n, 0 FROM generate_series(1001, 1020) n";
            let mut writer = bank.session(GATEWAY, fill);
            assert_eq!(
                bank.run(
                    &mut writer,
                    &format!("BEGIN; DELETE FROM accounts WHERE {written} AND id <> {first}")
                ),
                None
            );
            let mut reader = bank.session(
                GATEWAY,
                &format!(
                    "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM accounts WHERE id = {first}"
                ),
            );
            assert_eq!(bank.run(&mut writer, "COMMIT"), None);
            bank.until_all_count("prepared_parts", 0);
            bank.move_leader(1, 1);

            let rest = format!(
                "SELECT FROM accounts WHERE id = {second}; INSERT INTO accounts VALUES (-1, 0); COMMIT"
            );
            assert_eq!(bank.run(&mut reader, &rest).as_deref(), error);
        }
    }
    assert!(marks::count("reads_are_checked_against_storage") > 0);
}
