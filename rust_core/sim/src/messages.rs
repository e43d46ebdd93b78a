//! A network of whole messages, for state machines without I/O.
//!
//! Messages have no delay: a script or a seed picks the next one to deliver. Nodes are named by
//! their ids.

use std::collections::VecDeque;

use phantom_base::{Map, Random, SeededRandom};

use crate::seeds::sometimes;

/// The rates of faults, each as one in so many messages; 0 is never.
#[derive(Clone, Copy, Debug)]
pub struct Faults {
    /// A message is lost.
    pub lose: u64,
    /// A message is delivered twice.
    pub repeat: u64,
    /// A message may overtake earlier ones.
    pub reorder: u64,
}

/// The messages in flight between all nodes.
#[derive(Default)]
pub struct Messages {
    /// The queues, by sender and receiver.
    pub links: Map<(u32, u32), VecDeque<Vec<u8>>>,
    /// Pairs of nodes whose messages are lost, in both directions.
    pub cuts: Vec<(u32, u32)>,
}

impl Messages {
    /// Whether messages between two nodes are lost.
    pub fn is_cut(&self, a: u32, b: u32) -> bool {
        self.cuts.contains(&(a, b)) || self.cuts.contains(&(b, a))
    }

    /// Queues a message.
    pub fn send(&mut self, from: u32, to: u32, message: Vec<u8>) {
        self.links.entry((from, to)).or_default().push_back(message);
    }

    /// Removes the message at a position of a link, if there is one.
    pub fn take(&mut self, from: u32, to: u32, at: usize) -> Option<Vec<u8>> {
        self.links.get_mut(&(from, to))?.remove(at)
    }

    /// The links that hold messages, each with their number.
    pub fn waiting(&self) -> Vec<((u32, u32), usize)> {
        let busy = self.links.iter().filter(|(_, queue)| !queue.is_empty());
        busy.map(|(link, queue)| (*link, queue.len())).collect()
    }

    /// Picks a random message and applies random faults. Returns its sender, receiver and position, or `None`
    /// if no message waits or the picked one was lost.
    pub fn draw(&mut self, random: &mut SeededRandom, faults: Faults) -> Option<(u32, u32, usize)> {
        let links = self.waiting();
        if links.is_empty() {
            return None;
        }
        let ((from, to), waiting) = links[random.below(links.len() as u64) as usize];
        let at = if sometimes(random, faults.reorder) {
            random.below(waiting as u64) as usize
        } else {
            0
        };
        if sometimes(random, faults.repeat) {
            self.send(from, to, self.links[&(from, to)][at].clone());
        }
        if sometimes(random, faults.lose) {
            self.take(from, to, at);
            return None;
        }
        Some((from, to, at))
    }
}
