//! A transfer between two shards, stopped at the steps of its commit that random faults seldom hit.

use phantom_base::{NodeId, marks};
use phantom_catalog::{Index, IndexKey, Table};
use phantom_leader::answers::encode_ok;
use phantom_reactor::traffic::Command;
use phantom_sim::{MS, Simulation};
use phantom_types::TypeId;
use phantom_vfs::Crash;

use super::bank::{Bank, GATEWAY, WAIT_STEPS, balances, shard_of};
use super::distribution;
use super::transactions::commit_command;
use crate::statements::control;
use crate::statements::resets::{connected, small_steps};

#[test]
fn one_refused_vote_aborts_the_other_part() {
    Bank::each(|mut bank| {
        let mut client = bank.transfer();
        bank.move_leader(1, 1);
        assert_eq!(bank.run(&mut client, "COMMIT").as_deref(), Some("40001"));
        bank.ends_with([100, 100]);
    });
    assert!(marks::count("a_prepared_part_is_aborted") > 0);
}

#[test]
fn a_spanning_read_waits_for_a_commit_that_is_acknowledged_but_not_resolved() {
    Bank::each(|mut bank| {
        let mut client = bank.prepared_transfer();
        bank.command(&[("answer", Vec::new())]);
        assert_eq!(bank.answer(&mut client).error, None);
        client.query(&bank.select());
        assert_eq!(small_steps(&mut bank.cluster, &mut client, 100), None);
        bank.resume();
        assert_eq!(balances(&bank.answer(&mut client)), [90, 110]);
    });
}

#[test]
fn a_spanning_read_waits_for_a_part_that_has_only_an_entry_of_a_unique_index() {
    let mut bank = Bank::open(1);
    let columns = ["id", "code"].map(|name| (name, TypeId::INT8, -1));
    let Table { oid, storage_id, .. } = control::table(2, "", &[]);
    let keys = vec![IndexKey::of(2)];
    let name = "cards_code".to_owned();
    let indexes = vec![Index { oid, storage_id, name, keys, is_unique: true, ..Index::default() }];
    let cards = control::table(1, "cards", &columns);
    bank.cluster.create(1, &Table { distribution: distribution(2), indexes, ..cards });
    // The row belongs to the first shard, and its code to the second.
    let [id, code] = bank.ids;
    let mut client =
        bank.session(GATEWAY, &format!("BEGIN; INSERT INTO cards VALUES ({id}, {code})"));
    bank.prepare(&mut client);
    bank.command(&[("answer", Vec::new()), ("commit", vec![bank.groups[0].0])]);
    assert_eq!(bank.answer(&mut client).error, None);
    client.query(&format!("SELECT id FROM cards WHERE code = {code}"));
    assert_eq!(small_steps(&mut bank.cluster, &mut client, 100), None);
    bank.resume();
    assert_eq!(balances(&bank.answer(&mut client)), [id]);
}

#[test]
fn a_prepared_part_keeps_its_locks_under_a_new_leader() {
    Bank::each(|mut bank| {
        let mut client = bank.prepared_transfer();
        bank.move_leader(0, 2);
        let mut other = connected(&mut bank.cluster, 1);
        other.query(&bank.add(0, 1));
        assert_eq!(small_steps(&mut bank.cluster, &mut other, WAIT_STEPS), None);
        bank.resume();
        assert_eq!((bank.answer(&mut client).error, bank.answer(&mut other).error), (None, None));
        bank.ends_with([91, 110]);
    });
    assert!(marks::count("a_new_leader_restores_prepared_parts") > 0);
}

#[test]
fn an_outcome_outlasts_a_coordinator_that_forgets_early_and_dies() {
    Bank::each(|mut bank| {
        let _client = bank.prepared_transfer();
        bank.command(&[("commit", vec![bank.groups[0].0])]);
        bank.command(&[("forget", Vec::new())]);
        bank.cluster.end(GATEWAY, true, Crash::LoseAll);
        bank.resume();
        bank.cluster.start(GATEWAY);
        bank.cluster.steps(3_000);
        bank.ends_with([90, 110]);
        // Recovery drops the outcomes a minute after the commit.
        bank.until_all_count("commit_outcomes", 2);
        (0..1_000).for_each(|_| bank.cluster.calm_step(50 * MS));
        bank.until_all_count("commit_outcomes", 0);
    });
    assert!(marks::count("a_prepared_part_is_recovered") > 0);
}

#[test]
fn outcomes_are_forgotten_within_seconds_although_a_leader_moves() {
    Bank::each(|mut bank| {
        let _client = bank.prepared_transfer();
        bank.command(&[("commit", bank.groups.iter().map(|group| group.0).collect())]);
        bank.until_all_count("commit_outcomes", 2);
        let last = [("forget", Vec::new()), ("close", Vec::new())];
        bank.cluster.post(GATEWAY, commit_command(1, &last));
        bank.move_leader(0, 2);
        let moved_at = bank.cluster.now();
        bank.until_all_count("commit_outcomes", 0);
        assert!(bank.cluster.now() - moved_at < 10_000 * MS, "sooner than by recovery");
    });
    assert!(marks::count("a_forget_is_repeated") > 0);
}

#[test]
fn a_client_gets_its_answer_although_its_coordinator_hangs() {
    let mut bank = Bank::open(1);
    let mut client = bank.prepared_transfer();
    bank.resume();
    bank.cluster.hosts[GATEWAY].coordinator_waits_until = u64::MAX;
    assert_eq!(bank.answer(&mut client).error, None);
    // The answer leaves at the last vote. The gateway waits ten seconds more for its coordinator.
    (0..250).for_each(|_| bank.cluster.calm_step(50 * MS));
    bank.ends_with([90, 110]);
    assert_eq!(marks::count("a_commit_is_left_to_recovery"), 1);
}

#[test]
fn write_skew_across_shards_fails_only_at_serializable() {
    for (level, error, end) in
        [("SERIALIZABLE", Some("40001"), [0, 100]), ("REPEATABLE READ", None, [0, 0])]
    {
        Bank::each(|mut bank| {
            let [mut first, mut second] = [0, 1].map(|own| {
                let read = format!("SELECT v FROM accounts WHERE id = {}", bank.ids[1 - own]);
                let write = bank.add(own, -100);
                bank.session(own, &format!("BEGIN ISOLATION LEVEL {level}; {read}; {write}"))
            });
            assert_eq!(bank.run(&mut first, "COMMIT"), None);
            // Once the first is resolved, only the check of its reads can refuse the second.
            bank.until_all_count("prepared_parts", 0);
            assert_eq!(bank.run(&mut second, "COMMIT").as_deref(), error);
            bank.ends_with(end);
        });
    }
}

#[test]
fn a_deadlock_across_shards_aborts_the_younger_transaction() {
    Bank::each(|mut bank| {
        let [mut older, mut younger] =
            [0, 1].map(|own| bank.session(GATEWAY, &format!("BEGIN; {}", bank.add(own, -10))));
        older.query(&format!("{}; COMMIT", bank.add(1, 10)));
        let began = bank.cluster.now();
        assert_eq!(small_steps(&mut bank.cluster, &mut older, 1), None);
        assert_eq!(bank.run(&mut younger, &bank.add(0, 10)).as_deref(), Some("40P01"));
        assert!(bank.cluster.now() - began < 1_000 * MS, "in simulated time");
        assert_eq!(bank.answer(&mut older).error, None);
        bank.ends_with([90, 110]);
    });
    assert_eq!(marks::count("a_deadlock_across_groups_is_broken"), 4);
}

#[test]
fn a_part_with_too_many_locks_to_list_keeps_them_under_a_new_leader() {
    let mut bank = Bank::open(0);
    let others = "INSERT INTO accounts SELECT id, 0 FROM generate_series(100, 119) id";
    assert_eq!(bank.cluster.ask(1, others).error, None);
    let mut client = bank.transfer();
    assert_eq!(bank.run(&mut client, "SELECT id FROM accounts FOR SHARE"), None);
    bank.prepare(&mut client);
    bank.move_leader(0, 2);
    let mut other = connected(&mut bank.cluster, 1);
    let id = (100..120).find(|id| shard_of(*id) == 0).unwrap();
    other.query(&format!("UPDATE accounts SET v = 1 WHERE id = {id}"));
    assert_eq!(small_steps(&mut bank.cluster, &mut other, WAIT_STEPS), None);
    bank.resume();
    assert_eq!((bank.answer(&mut client).error, bank.answer(&mut other).error), (None, None));
}

#[test]
fn a_waiting_schema_change_lets_a_holder_into_other_shards_and_no_new_writer() {
    Bank::each(|mut bank| {
        let mut holder = bank.session(GATEWAY, &format!("BEGIN; {}", bank.add(0, -10)));
        let [mut changer, mut late] = [1, 2].map(|n| connected(&mut bank.cluster, n));
        changer.query("ALTER TABLE accounts ADD COLUMN note int8");
        assert_eq!(small_steps(&mut bank.cluster, &mut changer, WAIT_STEPS), None);
        late.query(&bank.add(1, 1));
        assert_eq!(small_steps(&mut bank.cluster, &mut late, WAIT_STEPS), None);
        assert_eq!(bank.run(&mut holder, &format!("{}; COMMIT", bank.add(1, 10))), None);
        assert_eq!((bank.answer(&mut changer).error, bank.answer(&mut late).error), (None, None));
        bank.ends_with([90, 111]);
    });
}

#[test]
fn a_planned_transfer_lets_open_transactions_end_and_holds_new_ones_back() {
    Bank::each(|mut bank| {
        let (group, target) = (bank.groups[0], NodeId(3));
        let leave = |bank: &mut Bank, pause_ms: u64| {
            let token = bank.cluster.token();
            bank.cluster.post(1, Command::LeaveWhenIdle(token, group, target, pause_ms * MS));
            token
        };
        let has_begun = |bank: &mut Bank, token| {
            bank.cluster.calm_until("a result", |cluster| cluster.up(1).written.remove(&token))
                == encode_ok(true)
        };
        let (mut open, mut late) = (bank.transfer(), connected(&mut bank.cluster, 2));
        let token = leave(&mut bank, 1);
        assert!(!has_begun(&mut bank, token));
        let token = leave(&mut bank, 5_000);
        bank.cluster.steps(10);
        late.query(&format!("BEGIN; {}; {}", bank.add(0, 1), bank.add(1, 1)));
        assert_eq!(small_steps(&mut bank.cluster, &mut late, 200), None);
        assert_eq!(bank.run(&mut open, "COMMIT"), None);
        assert!(has_begun(&mut bank, token));
        assert_eq!(bank.answer(&mut late).error, None);
        assert_eq!(bank.cluster.leader(2, group), target.0);
        assert_eq!(bank.run(&mut late, "COMMIT"), None);
        bank.ends_with([91, 111]);
    });
}
