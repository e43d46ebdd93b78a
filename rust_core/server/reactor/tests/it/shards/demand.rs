//! Statements that fence their shards on demand keep all that a fence guarantees.

use phantom_base::GroupId;
use phantom_catalog::Table;
use phantom_types::TypeId;

use super::bank::{Bank, GATEWAY, balances};
use super::{distribution, sets};
use crate::statements::control;
use crate::statements::resets::{connected, small_steps};

#[test]
fn a_shard_that_is_needed_later_is_not_read_beside_its_prepared_part() {
    let mut bank = Bank::open(1);
    let mut client = bank.prepared_transfer();
    bank.command(&[("answer", Vec::new()), ("commit", vec![bank.groups[0].0])]);
    assert_eq!(bank.answer(&mut client).error, None);

    client.query(&format!("{} UNION ALL {}", bank.read(0), bank.read(1)));

    assert_eq!(small_steps(&mut bank.cluster, &mut client, 100), None);
    bank.resume();
    assert_eq!(balances(&bank.answer(&mut client)), [90, 110]);
}

#[test]
fn the_schema_is_checked_in_the_shard_that_is_read() {
    let mut bank = Bank::open(1);
    let cards = Table {
        distribution: distribution(2),
        ..control::table(1, "cards", &[("id", TypeId::INT8, -1)])
    };
    // The second shard lacks the table, as if it had applied a DROP before the others.
    bank.cluster.write_rows(1, bank.groups[0], &control::creation_in_shard(&cards, sets(2).start));
    bank.cluster.write_rows(1, GroupId::ROWS, &control::creation(&cards));
    let mut client = connected(&mut bank.cluster, GATEWAY);

    let errors = bank
        .ids
        .map(|id| bank.run(&mut client, &format!("SELECT count(*) FROM cards WHERE id = {id}")));

    assert_eq!(errors, [None, Some("40001".to_owned())]);
}

#[test]
fn a_write_that_reads_no_shard_waits_for_its_table() {
    let mut bank = Bank::open(1);
    let mut holder = bank.session(1, "BEGIN; LOCK accounts");
    let mut client = connected(&mut bank.cluster, GATEWAY);

    client.query("DELETE FROM accounts WHERE id = (SELECT 1 WHERE false)");

    assert_eq!(small_steps(&mut bank.cluster, &mut client, 200), None);
    assert_eq!(bank.run(&mut holder, "COMMIT"), None);
    assert_eq!(bank.answer(&mut client).error, None);
}
