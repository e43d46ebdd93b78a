//! One-call operations that tests run on a cluster while no faults are injected.

use phantom_base::GroupId;
use phantom_catalog::Table;
use phantom_reactor::traffic::Command;
use phantom_sim::Simulation;

use super::client::{Answer, Client, Progress};
use super::control;
use crate::cluster::Cluster;
use crate::shards::group_of;

impl Cluster {
    /// Creates a table through a node, as CREATE TABLE does. No faults are injected meanwhile.
    pub fn create(&mut self, n: usize, table: &Table) {
        for set in table.sets().filter(|_| table.is_distributed()) {
            self.write_rows(n, group_of(set), &control::creation_in_shard(table, set));
        }
        self.write_rows(n, GroupId::ROWS, &control::creation(table));
    }

    /// Writes system rows through a node. No faults are injected meanwhile.
    pub fn write_rows(&mut self, n: usize, group: GroupId, puts: &[u8]) {
        let token = self.token();
        self.post(n, Command::WriteRows(token, group, puts.to_vec()));
        let outcome = self
            .calm_until("system rows are written", |cluster| cluster.up(n).written.remove(&token));
        assert!(control::is_ok(&outcome), "{outcome:02x?}");
    }

    /// Runs one statement on a connection of its own, without faults.
    pub fn ask(&mut self, n: usize, text: &str) -> Answer {
        let mut client = Client::connect(self, n);
        let wait = |cluster: &mut Self, client: &mut Client| {
            cluster.calm_until(text, |cluster| match client.pump(cluster) {
                Progress::Waiting => None,
                Progress::Answered(answer) => Some(answer),
                Progress::Lost => panic!("{text}: the connection is lost"),
            })
        };
        let greeting = wait(self, &mut client);
        assert_eq!(greeting.error, None);
        client.query(text);
        let answer = wait(self, &mut client);
        client.close();
        answer
    }
}
