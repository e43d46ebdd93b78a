//! The control plane is asked where a query runs only once per statement, until one of its tables changes.

use phantom_base::GroupId;
use phantom_catalog::Table;
use phantom_reactor::traffic::Event;
use phantom_sim::Simulation;
use phantom_types::TypeId;

use crate::cluster::Cluster;
use crate::statements::client::Client;
use crate::statements::control;
use crate::statements::resets::{answered, connected, leader, started as three};

const TEXT: &str = "SELECT count(*) FROM birds WHERE id > 0";
const PREPARED: &str = "SELECT count(*) FROM birds WHERE id > $1";

fn birds(n: u32) -> Table {
    control::table(n, "birds", &[("id", TypeId::INT8, -1)])
}

/// One node with a table that has a row.
fn started() -> (Cluster, Client) {
    let mut cluster = Cluster::new(4, 1);
    cluster.start(0);
    cluster.create(0, &birds(0));
    let mut client = connected(&mut cluster, 0);
    client.query("INSERT INTO birds VALUES (1)");
    assert_eq!(finished(&mut cluster, &mut client), Vec::<String>::new());
    client.prepare("p", PREPARED);
    cluster.take_events(0);
    (cluster, client)
}

/// The first column of an answer.
fn finished(cluster: &mut Cluster, client: &mut Client) -> Vec<String> {
    let answer = cluster.calm_until("an answer", |cluster| answered(cluster, client));
    assert_eq!(answer.error, None);
    answer.rows.into_iter().map(|row| row[0].clone().unwrap()).collect()
}

/// Runs both statements `times` times, and returns how many plans were requested.
fn plans(cluster: &mut Cluster, client: &mut Client, times: usize, count: &str) -> usize {
    for _ in 0..times {
        client.run("p", &["0".to_owned()]);
        assert_eq!(finished(cluster, client), [count]);
        client.query(TEXT);
        assert_eq!(finished(cluster, client), [count]);
    }
    let told = cluster.take_events(0);
    told.iter().filter(|event| matches!(event, Event::Session(_, _, "plan", _))).count()
}

#[test]
fn a_plan_is_asked_for_once_for_each_statement() {
    let (mut cluster, mut client) = started();
    assert_eq!(plans(&mut cluster, &mut client, 100, "1"), 2);
    let mut other = connected(&mut cluster, 0);
    other.prepare("p", PREPARED);
    assert_eq!(plans(&mut cluster, &mut other, 1, "1"), 0, "statements are the node's");
}

#[test]
fn an_insert_requests_no_plan() {
    let (mut cluster, mut client) = started();
    let rows: Vec<_> = (2..=1_000).map(|id| format!("({id})")).collect();
    client.query(&format!("INSERT INTO birds VALUES {}", rows.join(",")));
    assert_eq!(finished(&mut cluster, &mut client), Vec::<String>::new());
    assert_eq!(plans(&mut cluster, &mut client, 0, ""), 0);
    assert_eq!(plans(&mut cluster, &mut client, 1, "1000"), 2);
}

#[test]
fn a_plan_is_asked_for_again_once_its_table_has_changed() {
    let (mut cluster, mut client) = started();
    assert_eq!(plans(&mut cluster, &mut client, 2, "1"), 2);
    // Another table is created.
    cluster.create(0, &control::table(1, "nests", &[("id", TypeId::INT8, -1)]));
    assert_eq!(plans(&mut cluster, &mut client, 2, "1"), 0);
    // The table was altered, or moved: it has another descriptor.
    let altered = control::change(&Table { version: 2, ..birds(0) });
    cluster.write_rows(0, GroupId::ROWS, &altered);
    assert_eq!(plans(&mut cluster, &mut client, 2, "1"), 2);
    // The table is dropped and created again, so the name refers to a different table.
    cluster.write_rows(0, GroupId::ROWS, &control::drop(&birds(0)));
    cluster.write_rows(0, GroupId::ROWS, &control::creation(&birds(2)));
    assert_eq!(plans(&mut cluster, &mut client, 2, "0"), 2);
}

/// A node learns of a schema change some time after it was committed through another node. Until
/// then it has the old columns, and the leader of the rows corrects it.
#[test]
fn new_columns_show_at_once_through_a_node_with_a_stale_catalog() {
    let mut cluster = three();
    let leader = leader(&mut cluster);
    let behind = (leader + 1) % 3;
    let columns = [("id", TypeId::INT8, -1), ("a", TypeId::INT8, -1), ("b", TypeId::INT8, -1)];
    let mut table = control::table(3, "grown", &columns[..1]);
    cluster.create(leader, &table);
    let mut client = connected(&mut cluster, behind);
    let mut ask = |cluster: &mut Cluster| {
        client.query("SELECT * FROM grown");
        let answer = cluster.calm_until("an answer", |cluster| answered(cluster, &mut client));
        assert_eq!(answer.error, None);
        answer.rows[0].len()
    };
    cluster.ask(leader, "INSERT INTO grown VALUES (1)");
    for count in 1..=3 {
        if count > 1 {
            let columns = control::table(3, "grown", &columns[..count]).columns;
            table = Table { version: table.version + 1, columns, ..table };
            cluster.write_rows(leader, GroupId::ROWS, &control::change(&table));
        }
        assert_eq!(ask(&mut cluster), count);
    }
}
