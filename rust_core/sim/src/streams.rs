//! A network of byte streams between simulated nodes.
//!
//! A link is `STREAMS` byte streams each way, as with TCP: ordered within a stream, unordered across
//! streams and peers, and delayed. A loss drops all later bytes until both ends reconnect. Unlike
//! with TCP, packets may also be duplicated and bits may flip. The bytes are opaque here.

use std::collections::VecDeque;

use phantom_base::{Map, Nanos, Random, SeededRandom, Set};

use crate::clock::MS;
use crate::seeds::sometimes;

struct Packet {
    at: Nanos,
    bytes: Vec<u8>,
}

/// One direction of a pair.
struct Direction<const STREAMS: usize> {
    streams: [VecDeque<Packet>; STREAMS],
    /// Everything is lost until the pair connects again.
    broken: bool,
    delay_max: Nanos,
}

/// All links of a cluster.
pub struct Links<const STREAMS: usize> {
    directions: Map<(usize, usize), Direction<STREAMS>>,
    /// Pairs that cannot connect.
    cuts: Set<(usize, usize)>,
    /// One in so many packets takes 20 times as long; 0 is never, here and below.
    pub slow: u64,
    /// One in so many packets is repeated.
    pub repeat: u64,
    /// One in so many packets has a bit flipped.
    pub flip: u64,
}

fn pair(a: usize, b: usize) -> (usize, usize) {
    (a.min(b), a.max(b))
}

impl<const STREAMS: usize> Links<STREAMS> {
    /// Creates the links of `nodes` nodes, all disconnected, with random delays.
    pub fn new(nodes: usize, random: &mut SeededRandom) -> Self {
        let mut ways = Map::new();
        for from in 0..nodes {
            for to in (0..nodes).filter(|to| *to != from) {
                let delay_max = MS / 10 + random.below(20 * MS);
                let streams = std::array::from_fn(|_| VecDeque::new());
                ways.insert((from, to), Direction { streams, broken: true, delay_max });
            }
        }
        Self { directions: ways, cuts: Set::new(), slow: 0, repeat: 0, flip: 0 }
    }

    fn direction(&mut self, from: usize, to: usize) -> &mut Direction<STREAMS> {
        self.directions.get_mut(&(from, to)).expect("a pair of nodes")
    }

    /// Drops the packets in flight in one direction, and all later ones.
    pub fn lose(&mut self, from: usize, to: usize) {
        let way = self.direction(from, to);
        way.broken = true;
        way.streams = std::array::from_fn(|_| VecDeque::new());
    }

    /// Reconnects a pair.
    pub fn mend(&mut self, a: usize, b: usize) {
        for (from, to) in [(a, b), (b, a)] {
            self.lose(from, to);
            self.direction(from, to).broken = false;
        }
    }

    /// Disconnects a pair until `join_all`.
    pub fn cut(&mut self, a: usize, b: usize) {
        self.cuts.insert(pair(a, b));
        self.lose(a, b);
        self.lose(b, a);
    }

    /// Ends all cuts and packet faults.
    pub fn calm(&mut self) {
        self.join_all();
        (self.slow, self.repeat, self.flip) = (0, 0, 0);
    }

    /// Ends all cuts.
    pub fn join_all(&mut self) {
        self.cuts.clear();
    }

    /// Pairs that are not connected both ways, and could be.
    pub fn to_dial(&self) -> Vec<(usize, usize)> {
        let broken = |(a, b): &(usize, usize)| {
            a < b && (self.directions[&(*a, *b)].broken || self.directions[&(*b, *a)].broken)
        };
        let all = self.directions.keys().copied();
        all.filter(broken).filter(|pair| !self.cuts.contains(pair)).collect()
    }

    /// Every direction.
    pub fn all(&self) -> Vec<(usize, usize)> {
        self.directions.keys().copied().collect()
    }

    /// Sends a packet, with random faults.
    pub fn send(
        &mut self,
        (from, to, stream): (usize, usize, usize),
        mut bytes: Vec<u8>,
        now: Nanos,
        random: &mut SeededRandom,
    ) {
        let (slow, repeat, flip) = (self.slow, self.repeat, self.flip);
        let way = self.direction(from, to);
        if way.broken {
            return;
        }
        if sometimes(random, flip) {
            let at = random.below(bytes.len() as u64) as usize;
            bytes[at] ^= 1 << random.below(8);
        }
        let mut delay = random.below(way.delay_max);
        if sometimes(random, slow) {
            delay *= 20;
        }
        let queue = &mut way.streams[stream];
        let at = queue.back().map_or(0, |packet| packet.at).max(now + delay);
        if sometimes(random, repeat) {
            queue.push_back(Packet { at, bytes: bytes.clone() });
        }
        queue.push_back(Packet { at, bytes });
    }

    /// The next bytes of a stream, if they have arrived.
    pub fn arrived(
        &mut self,
        (from, to, stream): (usize, usize, usize),
        now: Nanos,
    ) -> Option<Vec<u8>> {
        let queue = &mut self.direction(from, to).streams[stream];
        let due = queue.front().is_some_and(|packet| packet.at <= now);
        due.then(|| queue.pop_front().expect("the queue is not empty").bytes)
    }

    /// Requeues bytes that the receiver has not accepted.
    pub fn put_back(
        &mut self,
        (from, to, stream): (usize, usize, usize),
        bytes: Vec<u8>,
        now: Nanos,
    ) {
        self.direction(from, to).streams[stream].push_front(Packet { at: now + MS, bytes });
    }
}
