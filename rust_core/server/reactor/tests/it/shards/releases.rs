//! Once a client has read the end of its transaction, its locks are free on every node.

use phantom_base::NodeId;
use phantom_gateway::SILENCE_NS;
use phantom_reactor::traffic::Command;
use phantom_sim::{MS, Simulation};

use super::bank::{Bank, GATEWAY, WAIT_STEPS, balances};
use crate::client::{Client as Connection, message, query};
use crate::cluster::Cluster;
use crate::statements::client::{Answer, Client, Progress};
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

/// A session whose commit the second shard has refused, while its part for the first one is delayed.
fn refused_commit(bank: &mut Bank) -> Client {
    let mut holder = bank.transfer();
    // The second shard loses the transaction's locks.
    bank.cluster.core(LEADER + 1).disconnected(NodeId(GATEWAY as u32 + 1));
    bank.cluster.steps(3_000);
    delay_gateway(bank, true);
    assert_eq!(promptly(bank, &mut holder, "COMMIT"), None);
    holder
}

#[test]
fn a_refused_commit_that_is_cancelled_still_has_a_known_outcome() {
    let mut bank = bank();
    let mut holder = refused_commit(&mut bank);
    holder.cancel(&mut bank.cluster);
    let answer = small_steps(&mut bank.cluster, &mut holder, 3_000).expect("the wait is limited");
    assert_eq!(answer.error.unwrap().0, "40001");
}

#[test]
fn a_refused_commit_is_answered_once_all_its_parts_have_arrived() {
    let mut bank = bank();
    let mut holder = refused_commit(&mut bank);
    delay_gateway(&mut bank, false);
    assert_eq!(bank.answer(&mut holder).error.unwrap().0, "40001");
    let lock = format!("{} FOR UPDATE NOWAIT", bank.read(0));
    assert_eq!(balances(&bank.cluster.ask(LEADER, &lock)), [100]);
}

#[test]
fn a_client_is_not_idle_while_its_answer_is_withheld() {
    let mut bank = bank();
    let begin = "SET idle_in_transaction_session_timeout = 300; BEGIN; SAVEPOINT s";
    let mut holder = bank.session(GATEWAY, &format!("{begin}; {}", bank.add(0, 1)));
    delay_gateway(&mut bank, true);
    holder.query("ROLLBACK TO s");
    assert_eq!(small_steps(&mut bank.cluster, &mut holder, 400), None);
    delay_gateway(&mut bank, false);
    assert_eq!(bank.answer(&mut holder).error, None);
    assert_eq!(bank.run(&mut holder, "ROLLBACK TO s"), None);

    // The timeout starts with the answer.
    bank.cluster.until("the session ends", |cluster| holder.pump(cluster) == Progress::Lost);
}

/// A connection to the gateway whose transaction has locked the first account.
fn locking_connection(bank: &mut Bank) -> Connection {
    let mut connection = Connection::connect(&bank.cluster, GATEWAY);
    connection.say(&query(&format!("BEGIN; {}", bank.add(0, 1))));
    bank.cluster.until_ready(&mut connection, 2);
    connection
}

#[test]
fn a_connection_closes_once_the_leader_has_released_its_locks() {
    let mut bank = bank();
    let mut connection = locking_connection(&mut bank);
    delay_gateway(&mut bank, true);
    connection.say(&message(b'X', &[]));
    bank.cluster.steps(PROMPT_STEPS);
    connection.pump();
    assert!(!connection.has_ended);

    delay_gateway(&mut bank, false);
    bank.cluster.until_ended(&mut connection);
}

#[test]
fn a_node_that_stops_does_not_withhold_its_last_error() {
    let mut bank = bank();
    let mut connection = locking_connection(&mut bank);
    bank.cluster.post(GATEWAY, Command::Drain(100 * MS));
    bank.cluster.until_ended(&mut connection);
    assert_eq!(connection.errors(), ["57P01"]);
}
