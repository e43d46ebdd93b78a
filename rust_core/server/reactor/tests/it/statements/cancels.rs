//! Cancellation of statements. If a worker is running the statement, its result must not answer the
//! next statement. If the statement waits for the disk and may be too late to cancel, the wait is
//! bounded.

use phantom_reactor::traffic::Event;
use phantom_sim::{MS, Simulation};
use phantom_vfs::Crash;

use super::client::Client;
use super::resets::{answered, connected, small_steps, started};
use super::workload::prepare;
use crate::client::Client as Wire;
use crate::cluster::Cluster;

/// No table, and no point plan: a worker of the gateway runs it.
const COUNT: &str = "SELECT count(*) + $1::int8";

/// Turns in which no worker does anything.
fn idle_workers(cluster: &mut Cluster, client: &mut Client) -> Option<super::client::Answer> {
    (0..10).find_map(|_| {
        let answer = answered(cluster, client);
        cluster.run(client.node, 0);
        answer
    })
}

#[test]
fn the_result_of_a_cancelled_statement_never_answers_the_next() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    // Run it once beforehand, so that both statements share one plan.
    client.execute(COUNT, &["1".to_owned()]);
    let first = cluster.calm_until(COUNT, |cluster| answered(cluster, &mut client));
    assert_eq!(first.rows, [[Some("2".to_owned())]]);

    client.execute(COUNT, &["10".to_owned()]);
    assert_eq!(idle_workers(&mut cluster, &mut client), None);
    client.cancel(&mut cluster);
    let cancelled = idle_workers(&mut cluster, &mut client).expect("it ends at once");
    assert_eq!(cancelled.error.expect("an error").0, "57014");

    client.execute(COUNT, &["100".to_owned()]);
    let next = cluster.calm_until(COUNT, |cluster| answered(cluster, &mut client));
    assert_eq!(next.rows, [[Some("101".to_owned())]]);
}

/// Waits until the node has closed the connection that sent a cancel request.
fn is_closed(cluster: &mut Cluster, listener: &mut Wire) {
    cluster.until("who asked is closed", |cluster| {
        cluster.net.pass(cluster.now());
        listener.pump();
        listener.has_ended
    });
}

#[test]
fn any_node_cancels_a_statement_without_the_control_plane() {
    let mut cluster = started();
    for through in 0..3 {
        let mut client = connected(&mut cluster, 0);
        // The statement waits for a plan from the control plane, which no longer answers.
        cluster.keeps_plans = true;
        client.query("SELECT count(*) FROM rows");
        assert_eq!(small_steps(&mut cluster, &mut client, 100), None);
        (0..3).for_each(|n| drop(cluster.take_events(n)));
        let mut listener = client.cancel_through(&cluster, through);
        is_closed(&mut cluster, &mut listener);
        let answer =
            cluster.calm_until("it is cancelled", |cluster| answered(cluster, &mut client));
        assert_eq!(answer.error.expect("an error").0, "57014", "through {through}");
        for n in 0..3 {
            let told = cluster.take_events(n);
            let is_asked = |event: &Event| matches!(event, Event::Session(..) | Event::Control(..));
            assert!(!told.iter().any(is_asked), "{told:?}");
        }
        cluster.keeps_plans = false;
        client.close();
    }
}

#[test]
fn a_cancel_request_for_an_unknown_or_stopped_node_has_no_effect() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    cluster.keeps_plans = true;
    client.query("SELECT count(*) FROM rows");
    assert_eq!(small_steps(&mut cluster, &mut client, 100), None);
    cluster.end(2, true, Crash::KeepAll);
    for (node, secret) in [(1, 1), (2, 7), (3, 7), (9, 7), (0, 7), (2047, 7)] {
        let mut listener = Client::cancel_of(&cluster, 1, (node << 21 | 1, secret));
        is_closed(&mut cluster, &mut listener);
    }
    assert_eq!(small_steps(&mut cluster, &mut client, 200), None, "it waits as before");
}

#[test]
fn a_write_that_times_out_on_a_hung_disk_has_an_unknown_outcome() {
    let mut cluster = Cluster::new(4, 1);
    cluster.start(0);
    prepare(&mut cluster);
    let mut client = connected(&mut cluster, 0);
    client.query("SET statement_timeout = 1000");
    cluster.calm_until("a setting", |cluster| answered(cluster, &mut client));

    client.query("INSERT INTO rows VALUES (1, 'one')");
    let asked_at = cluster.now();
    // The disk hangs, so no worker returns from it.
    let answer = loop {
        if let Some(answer) = answered(&mut cluster, &mut client) {
            break answer;
        }
        assert!(cluster.now() < asked_at + 5_000 * MS, "it waits for the disk");
        if cluster.now() > asked_at + 1_500 * MS {
            // A repeated cancel request does not extend the wait.
            client.cancel(&mut cluster);
        }
        cluster.pass(MS);
        cluster.run(0, 0);
    };
    let (code, message) = answer.error.expect("nobody knows what has become of it");
    assert_eq!(code, "40003", "{message}");
    assert!(message.contains("statement timeout"), "{message}");
    assert!(cluster.now() >= asked_at + 1_000 * MS, "it had its time");

    // Once the disk is back, the session and the row are both usable.
    client.query("SELECT id FROM rows");
    let rows = cluster.calm_until("rows", |cluster| answered(cluster, &mut client));
    assert_eq!((rows.error, rows.rows.len()), (None, 1));
}
