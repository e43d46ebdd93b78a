//! The slow statement log: it reports every detail of slow statements, and nothing about others.

use std::collections::BTreeMap;

use minicbor::Decoder;
use minicbor::data::Type;
use phantom_reactor::traffic::{Command, Event};
use phantom_sim::{MS, Simulation};

use crate::cluster::Cluster;
use crate::control::plan;
use crate::schema::Value;
use crate::statements::client::Client;
use crate::statements::resets::{answered, connected};
use crate::statements::workload::{COUNT, prepare};

/// The threshold at which these nodes consider a statement slow.
const SLOW_MS: u64 = 500;
const INSERT: &str = "INSERT INTO rows VALUES (1, $1)";

/// One node with tables.
fn started() -> Cluster {
    let mut cluster = Cluster::new(4, 1);
    cluster.start(0);
    prepare(&mut cluster);
    cluster.take_events(0);
    cluster
}

/// The report of a slow statement, with all values as text and waits under `waited_ms.what`.
type Report = BTreeMap<String, String>;

fn value(input: &mut Decoder<'_>) -> String {
    match input.datatype().unwrap() {
        Type::String => input.str().unwrap().to_owned(),
        _ => input.u64().unwrap().to_string(),
    }
}

/// The slow statements reported since the last call, and the counts of omitted reports.
fn take_reports(cluster: &mut Cluster) -> (Vec<Report>, Vec<u64>) {
    let (mut statements, mut left_out) = (Vec::new(), Vec::new());
    for event in cluster.take_events(0) {
        let Event::Core(event) = event else { continue };
        let mut input = Decoder::new(&event);
        let fields = input.map().unwrap().unwrap();
        assert_eq!(input.str().unwrap(), "kind");
        match input.str().unwrap() {
            "SlowStatement" => {
                let mut report = Report::new();
                for _ in 1..fields {
                    let key = input.str().unwrap().to_owned();
                    if input.datatype().unwrap() != Type::Map {
                        report.insert(key, value(&mut input));
                        continue;
                    }
                    for _ in 0..input.map().unwrap().unwrap() {
                        let what = input.str().unwrap().to_owned();
                        report.insert(format!("{key}.{what}"), value(&mut input));
                    }
                }
                statements.push(report);
            }
            "SlowStatementsLeftOut" => left_out.push(Value(&event).field("count").read()),
            _ => {}
        }
    }
    (statements, left_out)
}

fn take_one_report(cluster: &mut Cluster) -> Report {
    let (mut statements, left_out) = take_reports(cluster);
    assert_eq!((statements.len(), left_out.len()), (1, 0), "{statements:?}");
    statements.remove(0)
}

/// Lets time pass while no worker runs, neither for the disk nor for a query.
fn nothing_is_worked(cluster: &mut Cluster, ms: u64) {
    (0..ms).for_each(|_| {
        cluster.pass(MS);
        cluster.run(0, 0);
    });
}

fn answer(cluster: &mut Cluster, client: &mut Client) -> Option<(String, String)> {
    cluster.calm_until("an answer", |cluster| answered(cluster, client)).error
}

#[test]
fn a_slow_statement_is_logged_in_full_except_for_its_values() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    client.query("SET application_name = 'shop'");
    assert_eq!(answer(&mut cluster, &mut client), None);
    client.execute(INSERT, &["secret".to_owned()]);
    // The statement arrives, is bound, and then waits for the disk.
    cluster.until("the statement waits for its leader", |cluster| cluster.counter(0, "flows") == 1);
    nothing_is_worked(&mut cluster, SLOW_MS);
    assert_eq!(answer(&mut cluster, &mut client), None);

    let report = take_one_report(&mut cluster);
    let find = |name: &str| report.get(name).map(String::as_str);
    assert_eq!(find("statement"), Some("INSERT INTO rows VALUES ($2, $1)"));
    assert_eq!((find("user"), find("database")), (Some("postgres"), Some("postgres")));
    assert_eq!((find("application_name"), find("rows")), (Some("shop"), Some("1")));
    assert_eq!(find("sqlstate"), Some(""));
    assert_eq!(find("session"), Some(client.pid().to_string().as_str()));
    assert!(find("client").is_some_and(|from| !from.is_empty()), "{report:?}");
    let number = |name| find(name).unwrap_or("0").parse::<u64>().unwrap();
    assert!((SLOW_MS..SLOW_MS + 100).contains(&number("ms")), "{report:?}");
    assert!(number("waited_ms.leader") >= SLOW_MS, "{report:?}");
    assert!(!report.values().any(|value| value.contains("secret")), "{report:?}");
    assert_eq!(cluster.counter(0, "slow_statements"), 1);
}

#[test]
fn a_fast_statement_is_not_logged() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    for _ in 0..3 {
        client.query(COUNT);
        assert_eq!(answer(&mut cluster, &mut client), None);
        // The time that the client takes to send the next statement does not count for this one.
        nothing_is_worked(&mut cluster, 2 * SLOW_MS);
    }
    assert_eq!(take_reports(&mut cluster), (Vec::new(), Vec::new()));
    assert_eq!(cluster.counter(0, "slow_statements"), 0);
}

#[test]
fn a_failed_statement_is_logged_with_its_sqlstate() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    client.query("SET statement_timeout = 600");
    assert_eq!(answer(&mut cluster, &mut client), None);
    // No worker has taken the statement, so nothing was done.
    client.query("SELECT count(*) FROM rows");
    cluster.until("it is bound", |cluster| cluster.counter(0, "flows") == 1);
    nothing_is_worked(&mut cluster, 700);
    assert_eq!(answer(&mut cluster, &mut client).expect("it has had its time").0, "57014");
    let report = take_one_report(&mut cluster);
    assert_eq!((report["sqlstate"].as_str(), report["rows"].as_str()), ("57014", "0"));
}

#[test]
fn a_statement_is_logged_when_its_client_disconnects() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    client.execute(INSERT, &["a".to_owned()]);
    cluster.until("it waits for its leader", |cluster| cluster.counter(0, "flows") == 1);
    nothing_is_worked(&mut cluster, SLOW_MS);
    // The clients' host is numbered after the nodes' hosts.
    cluster.net.reset(0, 1);
    nothing_is_worked(&mut cluster, 1);
    assert_eq!(cluster.counter(0, "sessions"), 0);
    // The statement ends once it has waited two seconds for the outcome of its write.
    nothing_is_worked(&mut cluster, 2_001);
    assert_eq!(take_one_report(&mut cluster)["sqlstate"], "08006");
}

#[test]
fn the_wait_for_a_decision_is_logged_separately() {
    let mut cluster = started();
    cluster.keeps_plans = true;
    let mut client = connected(&mut cluster, 0);
    client.query("SELECT count(*) FROM rows");
    cluster.steps(SLOW_MS + 100);
    assert_eq!(answered(&mut cluster, &mut client), None);
    cluster.keeps_plans = false;
    let wanted = |event: &Event| match event {
        Event::Session(session, number, "plan", body) => Some((*session, *number, plan(body))),
        _ => None,
    };
    let (session, number, plan) = cluster.take_events(0).iter().find_map(wanted).expect("a plan");
    cluster.post(0, Command::Resume(session, number, plan));
    assert_eq!(answer(&mut cluster, &mut client), None);
    let report = take_one_report(&mut cluster);
    let decision: u64 = report["waited_ms.decision"].parse().unwrap();
    assert!(decision >= SLOW_MS, "{report:?}");
    assert!(!report.contains_key("waited_ms.client"), "{report:?}");
}

#[test]
fn the_wait_for_a_slow_client_is_logged_separately() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    let rows = "INSERT INTO rows VALUES (1, repeat('x', 1000000)), (2, repeat('y', 1000000))";
    client.query(rows);
    assert_eq!(answer(&mut cluster, &mut client), None);
    client.query("SELECT v, v FROM rows");
    // The client does not read, so more output is pending than its socket holds.
    cluster.steps(SLOW_MS + 100);
    assert_eq!(take_reports(&mut cluster), (Vec::new(), Vec::new()), "it is not over");
    assert_eq!(answer(&mut cluster, &mut client), None);
    let report = take_one_report(&mut cluster);
    assert_eq!(report["rows"], "2");
    let client: u64 = report["waited_ms.client"].parse().unwrap();
    assert!(client >= SLOW_MS, "{report:?}");
}

#[test]
fn reports_are_rate_limited_and_omitted_ones_are_counted() {
    let mut cluster = started();
    let mut clients: Vec<_> = (0..13).map(|_| connected(&mut cluster, 0)).collect();
    let columns = vec![format!("id AS {}", "é".repeat(30)); 40].join(", ");
    for (at, client) in clients.iter_mut().enumerate() {
        client.query(&format!("INSERT INTO rows VALUES ({at}, 'a') RETURNING {columns}"));
    }
    cluster.until("all wait for the disk", |cluster| cluster.counter(0, "flows") == 13);
    nothing_is_worked(&mut cluster, SLOW_MS);
    for client in &mut clients {
        assert_eq!(answer(&mut cluster, client), None);
    }
    let (statements, left_out) = take_reports(&mut cluster);
    assert_eq!((statements.len(), left_out.as_slice()), (10, &[][..]));
    for report in statements {
        // A character is not cut in two.
        assert!((999..=1_000).contains(&report["statement"].len()), "{report:?}");
    }
    cluster.steps(1_100);
    assert_eq!(take_reports(&mut cluster), (Vec::new(), vec![3]));
    assert_eq!(cluster.counter(0, "slow_statements"), 13);
    cluster.steps(1_100);
    assert_eq!(take_reports(&mut cluster), (Vec::new(), Vec::new()), "and that once");
}

#[test]
fn a_pause_between_fetches_of_a_portal_counts_as_client_time() {
    let mut cluster = started();
    let mut client = connected(&mut cluster, 0);
    client.query("INSERT INTO rows VALUES (1, 'a'), (2, 'b'), (3, 'c')");
    assert_eq!(answer(&mut cluster, &mut client), None);
    client.begin_pieces("SELECT id FROM rows", 1);
    cluster.until("its first row is there", |cluster| {
        let _ = client.pump(cluster);
        client.is_suspended()
    });
    cluster.steps(2 * SLOW_MS);
    client.sync();
    assert_eq!(answer(&mut cluster, &mut client), None);
    assert_eq!(take_reports(&mut cluster), (Vec::new(), Vec::new()));
    // The next statement is timed separately.
    client.query(COUNT);
    assert_eq!(answer(&mut cluster, &mut client), None);
    assert_eq!(take_reports(&mut cluster), (Vec::new(), Vec::new()));
}
