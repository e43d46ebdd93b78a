//! Tests that a campaigning replica counts each election under its cause.

use phantom_base::NodeId;
use phantom_raft::{ElectionCause, Limits};

use crate::cluster::{Cluster, GROUP};
use crate::rules::led;

const ALL: [ElectionCause; 5] = [
    ElectionCause::Silence,
    ElectionCause::SupportWithdrawn,
    ElectionCause::Handover,
    ElectionCause::Resignation,
    ElectionCause::Alone,
];

/// Commit indexes are sent at once; otherwise `settle` would advance time for all nodes, including
/// those that must stay silent.
fn limits() -> Limits {
    Limits { commit_notice_ns: 0, ..Limits::default() }
}

/// A node's campaign counts, by cause.
fn causes(cluster: &mut Cluster, n: u32) -> Vec<(ElectionCause, u64)> {
    let counted = cluster.machine(n).elections();
    ALL.iter().map(|cause| (*cause, counted.by(*cause))).filter(|(_, count)| *count > 0).collect()
}

fn live(cluster: &mut Cluster, nodes: &[u32], ms: u64) {
    for _ in 0..ms / 10 {
        cluster.advance(10_000_000);
        for n in nodes {
            cluster.tick(*n);
        }
        cluster.settle(&[]);
    }
}

fn campaign(cluster: &mut Cluster, n: u32) {
    let now = cluster.now();
    cluster.machine(n).campaign(now, GROUP, true).expect("nobody leads");
    cluster.pump(n);
    cluster.settle(&[]);
}

/// Three nodes with clocks, of which the first leads and is supported.
fn counted_on() -> Cluster {
    let mut cluster = Cluster::new(3, limits(), 1);
    cluster.has_clocks = true;
    cluster.start_all();
    live(&mut cluster, &[1, 2, 3], 300);
    campaign(&mut cluster, 1);
    live(&mut cluster, &[1, 2, 3], 300);
    assert!(cluster.lease(1));
    cluster
}

#[test]
fn silence_is_the_cause_where_nothing_else_is_known() {
    let mut cluster = led(3, limits());
    assert_eq!(causes(&mut cluster, 1), [(ElectionCause::Silence, 1)]);
    live(&mut cluster, &[2, 3], 3_000);
    campaign(&mut cluster, 2);
    assert_eq!(causes(&mut cluster, 2), [(ElectionCause::Silence, 1)]);
}

#[test]
fn a_refused_campaign_is_not_counted() {
    let mut cluster = led(3, limits());
    let now = cluster.now();
    assert!(cluster.machine(2).campaign(now, GROUP, true).is_err());
    assert_eq!(causes(&mut cluster, 2), []);
}

#[test]
fn a_promise_that_was_withdrawn_is_the_cause_where_its_leader_is_silent() {
    let mut cluster = counted_on();
    live(&mut cluster, &[2, 3], 1_300);
    campaign(&mut cluster, 2);
    assert_eq!(causes(&mut cluster, 2), [(ElectionCause::SupportWithdrawn, 1)]);
    assert_eq!(cluster.machine(2).withdrawals(), 1, "node 3 asks it still");
}

#[test]
fn resignations_and_transfers_are_counted_as_separate_causes() {
    let mut cluster = led(3, limits());
    let now = cluster.now();
    cluster.machine(1).step_down(now, GROUP).expect("it leads");
    cluster.pump(1);
    cluster.settle(&[]);
    campaign(&mut cluster, 2);
    assert_eq!(causes(&mut cluster, 2), [(ElectionCause::Resignation, 1)]);
    live(&mut cluster, &[1, 2, 3], 500);
    let now = cluster.now();
    cluster.machine(2).leave(now, GROUP).expect("others are there");
    live(&mut cluster, &[1, 2, 3], 500);
    let transfer_target = if cluster.machine(2).leader(GROUP) == NodeId(1) { 1 } else { 3 };
    assert!(causes(&mut cluster, transfer_target).contains(&(ElectionCause::Handover, 1)));
}

#[test]
fn a_campaign_without_the_control_plane_has_its_own_cause() {
    let mut cluster = Cluster::new(3, limits(), 1);
    cluster.start_all();
    let now = cluster.now();
    cluster.machine(1).campaign_alone(now, GROUP).expect("nobody leads");
    assert_eq!(causes(&mut cluster, 1), [(ElectionCause::Alone, 1)]);
}
