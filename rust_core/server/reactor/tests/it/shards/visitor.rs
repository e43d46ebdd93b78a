//! A client that connects to some node now and then, for one statement.

use phantom_base::Random;
use phantom_sim::trouble;

use crate::cluster::Cluster;
use crate::statements::client::{Answer, Client, Progress};

#[derive(Default)]
pub struct Visitor {
    client: Option<Client>,
    has_asked: bool,
}

impl Visitor {
    /// Advances, and returns the answer to a statement that has ended. `text` draws the next one.
    pub fn step(
        &mut self,
        cluster: &mut Cluster,
        text: impl FnOnce(&mut Cluster) -> String,
    ) -> Option<Answer> {
        let Some(mut client) = self.client.take() else {
            let node = trouble::any(cluster);
            if cluster.random.one_in(30) && cluster.nodes[node].up.is_some() {
                self.client = Some(Client::connect(cluster, node));
                self.has_asked = false;
            }
            return None;
        };
        match client.pump(cluster) {
            Progress::Waiting => self.client = Some(client),
            Progress::Answered(greeting) if !self.has_asked && greeting.error.is_none() => {
                client.query(&text(cluster));
                self.client = Some(client);
                self.has_asked = true;
            }
            Progress::Answered(answer) => {
                if let Some((code, message)) = &answer.error {
                    assert_ne!(code, "XX000", "{message}");
                }
                client.close();
                return Some(answer);
            }
            Progress::Lost => {}
        }
        None
    }
}
