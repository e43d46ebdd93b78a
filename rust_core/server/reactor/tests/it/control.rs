//! A minimal control plane for these tests. It decides which peers to dial and link with, when to
//! campaign, and where a query runs. `schema` handles schema changes, and `shards` commits across
//! groups.
//!
//! Its messages between nodes are plain bytes, since the reactor never inspects them.

use minicbor::{Decoder, Encoder};
use phantom_base::{GroupId, Map, Nanos, NodeId, Random, SeededRandom};
use phantom_groups::Replication;
use phantom_groups::features::FEATURES;
use phantom_groups::link::STREAMS;
use phantom_reactor::net::ConnId;
use phantom_reactor::net::sim::address;
use phantom_reactor::traffic::{Command, Event, LinkName, Peer};
use phantom_sim::MS;

use crate::cluster::PEER;
use crate::schema::Changes;
use crate::shards::transactions::Transactions;

const FORMAT: u32 = 2;
/// The delay after a failed dial, plus a random delay of up to the same length.
const REDIAL: Nanos = 20 * MS;
/// The extra delay before the higher-numbered node redials a lost link. Without it, the two nodes
/// would replace each other's links forever.
const HIGHER_DIALS_AFTER: Nanos = 1_000 * MS;
/// The longest delay between an election becoming due and the campaign.
const BACK_OFF_MAX: Nanos = 300 * MS;
/// The extra election delay of a node without free disk space, so that others win first.
const PATIENCE_WHEN_FULL: Nanos = 3_000 * MS;

/// How long a link is silent before its lower end dials through a relay, and between attempts.
const DETOUR_AFTER: Nanos = 3_000 * MS;
/// A relay's answer.
pub const SPLICED: &[u8] = b"spliced";

/// Asks a relay for a connection to a host's peer port.
pub fn splice_request(host: usize) -> Vec<u8> {
    format!("splice {host}").into_bytes()
}

/// The first message on each stream of a link.
#[derive(Clone, Copy)]
struct Hello {
    node: usize,
    incarnation: u32,
    link: LinkName,
    stream: u8,
}

impl Hello {
    fn encode(self) -> Vec<u8> {
        let node = (self.node as u32).to_be_bytes();
        let incarnation = self.incarnation.to_be_bytes();
        [&node[..], &incarnation, &self.link, &[self.stream]].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let number = |at: usize| Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        let link = bytes.get(8..24)?.try_into().ok()?;
        let stream = *bytes.get(24)?;
        Some(Self { node: number(0)? as usize, incarnation: number(4)?, link, stream })
    }

    /// Adopts a connection as a stream of the link to the sender of this greeting.
    fn adopt(self, conn: ConnId, features: u64, message: Option<Vec<u8>>) -> Command {
        let Self { node, incarnation, link, stream } = self;
        let node = NodeId(node as u32 + 1);
        let peer = Peer { node, incarnation, features };
        Command::Adopt { conn, peer, link, stream, message }
    }
}

/// A node's control plane.
pub struct Control {
    node: usize,
    nodes: usize,
    incarnation: u32,
    random: SeededRandom,
    next_token: u64,
    /// The peer and the greeting of each unanswered dial.
    dials: Map<u64, (usize, Hello)>,
    linked: Vec<Option<LinkName>>,
    dial_at: Vec<Nanos>,
    /// The link being dialled to each peer: one at a time.
    dialled: Vec<Option<LinkName>>,
    /// When each peer is next dialled through a relay, if it stays silent.
    detour_at: Map<usize, Nanos>,
    campaigns: Map<GroupId, Nanos>,
    changes: Changes,
    pub transactions: Transactions,
    /// The feature word that it takes all peers to have announced.
    pub features: u64,
    /// See `Cluster::spreads_reads`.
    pub spreads_reads: bool,
}

impl Control {
    pub fn new(
        node: usize,
        nodes: usize,
        incarnation: u32,
        shards: u32,
        random: SeededRandom,
    ) -> Self {
        Self {
            node,
            nodes,
            incarnation,
            random,
            next_token: 1,
            dials: Map::new(),
            linked: vec![None; nodes],
            dial_at: vec![0; nodes],
            dialled: vec![None; nodes],
            detour_at: Map::new(),
            campaigns: Map::new(),
            changes: Changes::new(node, incarnation, shards),
            transactions: Transactions::default(),
            features: FEATURES,
            spreads_reads: true,
        }
    }

    /// Starts the dials and campaigns that are due.
    pub fn look(&mut self, now: Nanos, commands: &mut Vec<Command>) {
        let own = self.node;
        for peer in (0..self.nodes).filter(|peer| *peer != own) {
            let may_dial = self.linked[peer].is_none() && self.dialled[peer].is_none();
            if may_dial && now >= self.dial_at[peer] {
                self.dial(peer, None, commands);
            }
        }
        let due: Vec<_> =
            self.campaigns.iter().filter(|(_, at)| **at <= now).map(|(gid, _)| *gid).collect();
        if !due.is_empty() {
            self.campaigns.retain(|gid, _| !due.contains(gid));
            commands.push(Command::Campaign(due));
        }
    }

    /// Dials each peer that stays silent through one that is not.
    pub fn route_silent_links(
        &mut self,
        now: Nanos,
        links: &Replication,
        commands: &mut Vec<Command>,
    ) {
        let (heard, silent): (Vec<_>, Vec<_>) = (0..self.nodes)
            .filter(|peer| *peer != self.node)
            .partition(|peer| links.hears(NodeId(*peer as u32 + 1), 500 * MS));
        self.detour_at.retain(|peer, _| silent.contains(peer));
        for peer in silent {
            let next = now + DETOUR_AFTER + if peer < self.node { HIGHER_DIALS_AFTER } else { 0 };
            if now >= *self.detour_at.entry(peer).or_insert(next) && !heard.is_empty() {
                self.detour_at.insert(peer, next);
                let relay = heard[self.random.below(heard.len() as u64) as usize];
                self.dial(peer, Some(relay), commands);
            }
        }
    }

    fn on_first_message(&self, conn: ConnId, message: &[u8]) -> Command {
        if let Some(host) = (0..=self.nodes).find(|host| splice_request(*host) == message) {
            return Command::Splice(conn, address(host, PEER), SPLICED.to_vec());
        }
        let Some(hello) = Hello::decode(message) else {
            return Command::Say(conn, b"who?".to_vec());
        };
        let Self { node, incarnation, .. } = *self;
        hello.adopt(conn, self.features, Some(Hello { node, incarnation, ..hello }.encode()))
    }

    /// Gives up a campaign that is due.
    pub fn let_be(&mut self, group: GroupId) {
        self.campaigns.remove(&group);
    }

    fn came_to_nothing(&mut self, now: Nanos, peer: usize, link: LinkName) {
        self.dialled[peer].take_if(|dialled| *dialled == link);
        self.dial_at[peer] = now + REDIAL + self.random.below(REDIAL);
    }

    fn dial(&mut self, peer: usize, relay: Option<usize>, commands: &mut Vec<Command>) {
        let (a, b) = (self.random.next_u64(), self.random.next_u64());
        let link = (u128::from(a) << 64 | u128::from(b)).to_be_bytes();
        self.dialled[peer] = Some(link);
        let Self { node, incarnation, .. } = *self;
        for stream in 0..STREAMS as u8 {
            let token = self.next_token;
            self.next_token += 1;
            let hello = Hello { node, incarnation, link, stream };
            self.dials.insert(token, (peer, hello));
            commands.push(Command::Dial {
                token,
                to: address(relay.unwrap_or(peer), PEER),
                message: if relay.is_some() { splice_request(peer) } else { hello.encode() },
            });
        }
    }

    /// Handles an event, and responds if it requires a response.
    pub fn decide(
        &mut self,
        now: Nanos,
        event: &Event,
        is_full: bool,
        commands: &mut Vec<Command>,
    ) {
        self.transactions.on_event(now, event);
        match event {
            Event::ElectionDue(groups) => {
                let patience = if is_full { PATIENCE_WHEN_FULL } else { 0 };
                for group in groups {
                    let at = now + patience + self.random.below(BACK_OFF_MAX);
                    self.campaigns.entry(*group).or_insert(at);
                }
            }
            Event::First { conn, message, .. } => {
                commands.push(self.on_first_message(*conn, message));
            }
            Event::Answer { token, conn, message, .. } if message == SPLICED => {
                commands.push(match self.dials.get(token) {
                    Some((_, hello)) => Command::DialThrough(*token, *conn, hello.encode()),
                    None => Command::Close(*conn),
                });
            }
            Event::Answer { token, conn, message, .. } => {
                // A connection that is closed here is reported as a failed dial.
                let adopted = self.dials.get(token).and_then(|(peer, said)| {
                    let hello = Hello::decode(message).filter(|hello| hello.node == *peer)?;
                    let hello = Hello { link: said.link, stream: said.stream, ..hello };
                    Some(hello.adopt(*conn, self.features, None))
                });
                commands.push(adopted.unwrap_or(Command::Close(*conn)));
            }
            Event::DialFailed { token, .. } => {
                if let Some((peer, hello)) = self.dials.remove(token) {
                    self.came_to_nothing(now, peer, hello.link);
                }
            }
            Event::LinkUp(peer, link) => {
                let peer = peer.0 as usize - 1;
                self.linked[peer] = Some(*link);
                self.dialled[peer].take_if(|dialled| dialled == link);
                self.dials.retain(|_, (_, said)| said.link != *link);
            }
            Event::LinkDown(peer, link, _) => {
                // A peer id that does not exist comes from a message corrupted by a fault.
                let peer = (peer.0 as usize).wrapping_sub(1);
                if peer >= self.nodes {
                    return;
                }
                self.linked[peer].take_if(|linked| linked == link);
                let wait = if peer < self.node { HIGHER_DIALS_AFTER } else { 0 };
                self.came_to_nothing(now, peer, *link);
                self.dials.retain(|_, (_, said)| said.link != *link);
                self.dial_at[peer] += wait;
            }
            Event::Session(session, event, kind, body) => {
                let is_plan = *kind == "plan";
                let answer = if is_plan {
                    plan_with(body, self.spreads_reads)
                } else {
                    self.changes.decide(body)
                };
                commands.push(Command::Resume(*session, *event, answer));
            }
            _ => {}
        }
    }
}

/// The answer to a session's event: the whole query to the one group of rows, or to the gateway.
pub fn plan(body: &[u8]) -> Vec<u8> {
    plan_with(body, true)
}

fn plan_with(body: &[u8], spreads_reads: bool) -> Vec<u8> {
    let mut input = Decoder::new(body);
    let has_facts = input.array().unwrap() == Some(5);
    let has_guesses = has_facts && spreads_reads;
    assert_eq!(input.u32().unwrap(), FORMAT);
    let catalog_version = input.u64().unwrap();
    input.skip().unwrap();
    let reads_tables = input.array().unwrap() != Some(0);
    let group = if reads_tables { GroupId::ROWS.0 } else { 0 };
    let mut plan = Vec::new();
    let mut out = Encoder::new(&mut plan);
    out.array(3 + u64::from(has_guesses))
        .unwrap()
        .u32(FORMAT)
        .unwrap()
        .u64(catalog_version)
        .unwrap()
        .array(1)
        .unwrap();
    out.array(2).unwrap().u64(group).unwrap().u8(0).unwrap();
    if has_guesses {
        // No guess may change a result, so all queries fence on demand, and prefer their replica.
        let none: [u8; 0] = [];
        out.bytes(&minicbor::to_vec((None::<u8>, "", none, none, true, true)).unwrap()).unwrap();
    }
    let mut answer = Vec::new();
    Encoder::new(&mut answer).array(2).unwrap().u8(0).unwrap().bytes(&plan).unwrap();
    answer
}

/// A counter of a node.
pub fn counter(stats: &[u8], name: &str) -> u64 {
    let mut input = Decoder::new(stats);
    let count = input.map().unwrap().unwrap();
    let counters = (0..count).map(|_| (input.str().unwrap(), input.u64().unwrap()));
    counters.into_iter().find(|(of, _)| *of == name).expect("a counter").1
}

/// Whether the core's answer reports that the rows were written.
pub fn is_ok(outcome: &[u8]) -> bool {
    let mut input = Decoder::new(outcome);
    input.array().unwrap();
    input.bool().unwrap()
}
