//! One primary at a time: the checker used in every run, and attempts to cause a split brain.

use phantom_base::{GroupId, Map, NodeId, Term, Timestamp};
use phantom_node::core::NodeCore;
use phantom_protocol::http::Response;
use phantom_reactor::net::ConnId;
use phantom_reactor::traffic::{Command, Event};
use phantom_session::health::{Phase, Profile};
use phantom_sim::{MS, Simulation};

use crate::client::Client;
use crate::cluster::{ADMIN, Cluster, Plan};

/// The primary of each term, with the first and last time that it was primary, by its own clock.
#[derive(Debug, Default)]
pub struct Primaries(Map<Term, (NodeId, Timestamp, Timestamp)>);

impl Primaries {
    /// Records the status from which a node would answer `/primary` right now.
    pub fn ask(&mut self, node: NodeId, core: &mut NodeCore) {
        let role_status = core.role_status();
        if !role_status.is_primary {
            return;
        }
        let (term, at) = (role_status.term, role_status.hlc);
        let (only, _, last) = self.0.entry(term).or_insert((node, at, at));
        assert_eq!(*only, node, "two primaries in term {term}");
        *last = at.max(*last);
        let is_late = self
            .0
            .range(term.next()..)
            .any(|(_, (other, first, _))| *other != node && *first <= at);
        let is_early =
            self.0.range(..term).any(|(_, (other, _, last))| *other != node && at <= *last);
        assert!(!is_late && !is_early, "{node} is the primary at {at:?} beside another: {self:?}");
    }
}

const CHECK: &[u8] = b"OPTIONS /primary HTTP/1.0\r\n\r\n";

fn serving(seed: u64) -> Cluster {
    serving_with(Plan { seed, ..Plan::of(3) })
}

fn serving_with(plan: Plan) -> Cluster {
    let mut cluster = Cluster::serving(plan);
    for n in 0..3 {
        cluster.post(
            n,
            Command::Describe(Profile { phase: Phase::Serving, ..Profile::default() }.into()),
        );
    }
    cluster
}

/// Waits for a primary that is not `former`.
fn primary(cluster: &mut Cluster, former: Option<usize>) -> usize {
    cluster.calm_until("there is a primary", |cluster| {
        (0..3).find(|n| Some(*n) != former && cluster.core(*n).role_status().is_primary)
    })
}

fn asking(cluster: &Cluster, n: usize, request: &[u8]) -> Client {
    let mut client = Client::dial(cluster, n, ADMIN);
    client.say(request);
    client
}

fn statuses(cluster: &mut Cluster, mut client: Client) -> Vec<u16> {
    cluster.until_ended(&mut client);
    let heard = String::from_utf8(client.heard.clone()).unwrap();
    heard.split("HTTP/1.1 ").skip(1).map(|answer| answer[..3].parse().unwrap()).collect()
}

fn wait_for_http_event(cluster: &mut Cluster, n: usize, client: &mut Client) -> ConnId {
    cluster.calm_until("the control plane is asked", |cluster| {
        client.pump();
        cluster.take_events(n).into_iter().find_map(|event| match event {
            Event::Http { conn, .. } => Some(conn),
            _ => None,
        })
    })
}

fn check(cluster: &mut Cluster, n: usize) -> u16 {
    let client = asking(cluster, n, CHECK);
    statuses(cluster, client)[0]
}

#[test]
fn a_replaced_primary_fails_its_health_check_as_soon_as_it_resumes() {
    for seed in 0..8 {
        let mut cluster = serving(seed);
        let old = primary(&mut cluster, None);
        assert_eq!(check(&mut cluster, old), 200);
        cluster.nodes[old].paused_until = u64::MAX;
        cluster.part(old, (old + 1) % 3);
        cluster.part(old, (old + 2) % 3);
        let waiting = asking(&cluster, old, CHECK);
        let new = primary(&mut cluster, Some(old));
        assert_eq!(check(&mut cluster, new), 200);
        cluster.steps(100 << seed);
        cluster.nodes[old].paused_until = 0;
        assert_eq!(statuses(&mut cluster, waiting), [503]);
    }
}

#[test]
fn a_primary_that_is_cut_off_in_either_direction_loses_its_role() {
    for seed in 0..8 {
        let mut cluster = serving(seed);
        let old = primary(&mut cluster, None);
        for other in [(old + 1) % 3, (old + 2) % 3] {
            let (from, to) = if seed % 2 == 0 { (old, other) } else { (other, old) };
            cluster.net.cut(from, to);
        }
        cluster.nodes[(seed % 3) as usize].clock.run_ahead(seed * 5 * MS);
        let new = primary(&mut cluster, Some(old));
        assert_eq!([check(&mut cluster, old), check(&mut cluster, new)], [503, 200]);
    }
}

#[test]
fn a_leader_is_the_primary_only_while_its_lease_lasts() {
    let mut cluster = serving(1);
    let old = primary(&mut cluster, None);
    cluster.steps(1_000);
    cluster.part(old, (old + 1) % 3);
    cluster.part(old, (old + 2) % 3);
    // The old primary notices only a moment later that it has no majority. Others may have voted by
    // then.
    cluster
        .until("it is the primary no more", |cluster| !cluster.core(old).role_status().is_primary);
    assert_eq!(cluster.leader(old, GroupId::SYSTEM), cluster.nodes[old].id.0);
}

#[test]
fn leadership_moves_to_the_named_target_or_stays() {
    let mut cluster = serving(1);
    for step in [1, 2, 2, 1, 1, 1] {
        cluster.steps(500);
        let old = primary(&mut cluster, None);
        let transfer_target = (old + step) % 3;
        cluster.post(old, Command::Leave(1, GroupId::SYSTEM, cluster.nodes[transfer_target].id));
        assert_eq!(primary(&mut cluster, Some(old)), transfer_target);
    }
    let old = primary(&mut cluster, None);
    let away = (old + 1) % 3;
    cluster.nodes[away].paused_until = u64::MAX;
    cluster.steps(3_000);
    cluster.post(old, Command::Leave(1, GroupId::SYSTEM, cluster.nodes[away].id));
    cluster.steps(100);
    assert_eq!(check(&mut cluster, old), 200);
}

#[test]
fn a_request_for_the_control_plane_blocks_only_its_own_connection() {
    let mut cluster = serving(1);
    let n = primary(&mut cluster, None);
    let mut slow =
        asking(&cluster, n, &[b"GET /cluster HTTP/1.1\r\nHost: h\r\n\r\n", CHECK].concat());
    let conn = wait_for_http_event(&mut cluster, n, &mut slow);
    assert_eq!(check(&mut cluster, n), 200);
    for status in [202, 500] {
        cluster.post(n, Command::Respond(conn, Response::json(status, String::new())));
    }
    assert_eq!(statuses(&mut cluster, slow), [202, 200], "in their order, and each once");
}

#[test]
fn a_full_admin_listener_still_serves_health_checks() {
    let mut cluster = serving_with(Plan { slots: 8, ..Plan::of(3) });
    let n = primary(&mut cluster, None);
    let mut owed = asking(&cluster, n, b"GET /cluster HTTP/1.0\r\n\r\n");
    let conn = wait_for_http_event(&mut cluster, n, &mut owed);
    let mut idlers = Vec::new();
    for _ in 0..20 {
        let mut idler = asking(&cluster, n, b"OPTIONS /liveness HTTP/1.1\r\nHost: h\r\n\r\n");
        let asked_at = cluster.now();
        cluster.calm_until("it is answered", |_| {
            idler.pump();
            (!idler.heard.is_empty()).then_some(())
        });
        assert!(cluster.now() < asked_at + 1_000 * MS, "a balancer has given up by then");
        idlers.push(idler);
    }
    cluster.post(n, Command::Respond(conn, Response::json(202, String::new())));
    assert_eq!(statuses(&mut cluster, owed), [202]);
}
