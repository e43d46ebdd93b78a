//! Once a client has read the end of its transaction, its locks are free on every node.

use phantom_base::release::ReleaseLevel;
use phantom_sim::MS;
use phantom_txn::gateway::SILENCE_NS;

use super::bank::{Bank, GATEWAY, WAIT_STEPS, balances};
use crate::cluster::Cluster;
use crate::statements::client::{Answer, Client};
use crate::statements::resets::{connected, small_steps};

/// The node that leads the first account's shard.
const LEADER: usize = 1;
/// Enough for any statement that does not wait.
const PROMPT_STEPS: u64 = 60;

fn bank() -> Bank {
    Bank::on(Cluster::new(1, 3))
}

/// Holds back all that the gateway sends to `LEADER`, or lets it pass again.
fn delay_gateway(bank: &mut Bank, is_delayed: bool) {
    for stream in 0..2 {
        bank.cluster.keep((GATEWAY, LEADER, stream), is_delayed);
    }
}

fn promptly(bank: &mut Bank, client: &mut Client, text: &str) -> Option<Answer> {
    client.query(text);
    small_steps(&mut bank.cluster, client, PROMPT_STEPS)
}

#[test]
fn a_rollback_is_answered_once_the_leader_has_released_its_locks() {
    let mut bank = bank();
    let lock = format!("{} FOR UPDATE", bank.read(0));
    let mut other = connected(&mut bank.cluster, LEADER);
    for locking in [lock.clone(), bank.add(0, 1), "UPDATE accounts SET v = 0".to_owned()] {
        for ending in ["ROLLBACK", "ROLLBACK TO s", "SELECT 1 / 0", "ROLLBACK AND CHAIN"] {
            let mut holder = bank.session(GATEWAY, &format!("BEGIN; SAVEPOINT s; {locking}"));
            delay_gateway(&mut bank, true);
            assert_eq!(promptly(&mut bank, &mut holder, ending), None, "{locking}; {ending}");

            delay_gateway(&mut bank, false);
            small_steps(&mut bank.cluster, &mut holder, PROMPT_STEPS).expect(ending);
            other.query(&format!("{lock} NOWAIT"));
            assert_eq!(balances(&bank.answer(&mut other)), [100]);
            holder.close();
        }
    }
}

#[test]
fn a_transaction_that_has_only_read_ends_without_its_leaders() {
    let mut bank = bank();
    for ending in ["ROLLBACK", "COMMIT"] {
        let (by_key, all) = (bank.read(0), bank.select());
        let begin = format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {by_key}; {all}");
        let mut reader = bank.session(GATEWAY, &begin);
        delay_gateway(&mut bank, true);
        assert_eq!(promptly(&mut bank, &mut reader, ending).expect(ending).error, None);
        delay_gateway(&mut bank, false);
    }
}

#[test]
fn a_rollback_does_not_wait_long_for_a_frozen_leader() {
    let mut bank = bank();
    let mut holder = bank.transfer();
    bank.cluster.hosts[LEADER].core_waits_until = u64::MAX;
    assert_eq!(promptly(&mut bank, &mut holder, "ROLLBACK"), None);
    let answer = small_steps(&mut bank.cluster, &mut holder, SILENCE_NS / MS + PROMPT_STEPS);
    assert_eq!(answer.expect("the leader is silent").error, None);
}

#[test]
fn a_rollback_is_answered_when_its_link_breaks() {
    let mut bank = bank();
    let mut holder = bank.transfer();
    delay_gateway(&mut bank, true);
    assert_eq!(promptly(&mut bank, &mut holder, "ROLLBACK"), None);
    bank.cluster.part(GATEWAY, LEADER);
    let answer = small_steps(&mut bank.cluster, &mut holder, PROMPT_STEPS);
    assert_eq!(answer.expect("the link is gone").error, None);
}

#[test]
fn an_older_node_is_asked_for_no_confirmation() {
    let mut cluster = Cluster::new(1, 3);
    cluster.features &= !ReleaseLevel(1).bits();
    let mut bank = Bank::on(cluster);
    let mut holder = bank.transfer();
    delay_gateway(&mut bank, true);
    assert_eq!(promptly(&mut bank, &mut holder, "ROLLBACK").expect("an answer").error, None);
}

#[test]
fn skip_locked_does_not_skip_a_row_whose_holder_has_been_told_of_its_commit() {
    let mut bank = Bank::open(1);
    let by_key = format!("{} FOR UPDATE", bank.read(0));
    let spanning = format!("SELECT v FROM accounts WHERE id + 0 = {} FOR UPDATE", bank.ids[0]);
    for lock in [&by_key, &spanning] {
        let snapshot = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {}", bank.select());
        let mut other = bank.session(LEADER, &snapshot);
        let begin = format!("BEGIN; {} FOR SHARE; {}", bank.read(0), bank.add(1, 1));
        let mut holder = bank.session(GATEWAY, &begin);
        bank.prepare(&mut holder);
        assert_eq!(bank.answer(&mut holder).error, None);

        other.query(&format!("{lock} SKIP LOCKED"));
        let early = small_steps(&mut bank.cluster, &mut other, WAIT_STEPS);
        bank.resume();
        let answer = early.unwrap_or_else(|| bank.answer(&mut other));
        assert_eq!(balances(&answer), [100], "{lock}");
        assert_eq!(bank.run(&mut other, "ROLLBACK"), None);
        bank.until_all_count("prepared_parts", 0);
    }
}
