//! A follower serves the large reads of its clients only while its replica is current.

use phantom_base::{GroupId, marks};
use phantom_groups::link::STREAM_CONTROL;
use phantom_sim::Simulation;

use super::bank::{Bank, balances};
use crate::statements::resets::small_steps;

const COUNT: &str = "SELECT count(*) FROM rates";
const PASSED_ON: &str = "a_replica_is_too_old_for_a_read";

#[test]
fn a_lagging_replica_passes_a_large_read_on() {
    let mut bank = Bank::open(1);
    bank.create_rates();
    let leader = bank.cluster.leader(0, GroupId::ROWS) as usize - 1;
    let follower = (leader + 1) % 3;
    let mut writer =
        bank.session(leader, "INSERT INTO rates SELECT generate_series(1, 200), 0; ANALYZE rates");
    bank.cluster.steps(200);
    let mut reader = bank.session(follower, COUNT);
    bank.cluster.keep((leader, follower, STREAM_CONTROL), true);
    assert_eq!(bank.run(&mut writer, "INSERT INTO rates VALUES (0, 0)"), None);
    let passed_on = marks::count(PASSED_ON);

    reader.query(COUNT);
    let early = small_steps(&mut bank.cluster, &mut reader, 20);
    bank.cluster.steps(280);

    assert_eq!(early, None);
    assert!(marks::count(PASSED_ON) > passed_on);
    bank.cluster.keep((leader, follower, STREAM_CONTROL), false);
    assert_eq!(balances(&bank.answer(&mut reader)), [201]);
}
