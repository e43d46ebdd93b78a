//! Simulates a cluster of whole nodes, each with its listeners and a control plane.
//!
//! The shipped core and reactor run over the simulated network. `control` stands in for the control
//! plane.
//!
//! - The Raft invariants are checked after each turn.
//! - A node that asks to sleep must be idle: an immediate second turn finds no work.
//! - No link closes because of a message that a member must not send.
//! - `/primary` is checked before and after each turn: no two nodes are primary at the same time.

use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::sync::Arc;

use phantom_base::{
    Clock, Error, GroupId, Map, Nanos, NodeId, Random, SeededRandom, Set, SqlState, sqlstate,
};
use phantom_groups::features::FEATURES;
use phantom_groups::link::SMALL_PART_BYTES_MAX;
use phantom_groups::{Formation, FormedMember, form};
use phantom_node::control::NodeSettings;
use phantom_node::core::NodeCore;
use phantom_reactor::connections::{Connections, Limits, ListenerKind};
use phantom_reactor::net::sim::{SimNet, SimSockets, SimTrouble};
use phantom_reactor::traffic::{Command, Event};
use phantom_runtime::Runtime;
use phantom_sim::{Boot, DIR, MS, Machines, Simulation, cluster_id, fresh_disks};
use phantom_vfs::{Crash, SimFs};

use crate::control::{self, Control};
use crate::primaries::Primaries;
use crate::shards;
use crate::threads::Threads;

pub const PG: u16 = 5432;
pub const PEER: u16 = 7432;
pub const ADMIN: u16 = 8008;

/// The settings of a cluster.
#[derive(Clone, Copy)]
pub struct Plan {
    pub nodes: usize,
    pub seed: u64,
    pub slots: usize,
    pub sessions: usize,
    pub session_threads: u8,
}

impl Plan {
    pub fn of(nodes: usize) -> Self {
        Self { nodes, seed: 1, slots: 1_000, sessions: 100, session_threads: 0 }
    }
}

/// The process of a node.
pub struct Up {
    pub connections: Connections,
    threads: Threads,
    runtime: Arc<Runtime>,
    control: Control,
    commands: Vec<Command>,
    /// The deadline of the next turn.
    wakes_at: Nanos,
    /// The outcomes of writes of system rows, by token.
    pub written: Map<u64, Vec<u8>>,
}

/// The state of a node that outlives its process.
pub struct Host {
    /// No worker takes a statement before this time.
    pub sql_waits_until: Nanos,
    /// The node's commit coordinator and deadlock detector issue no command before this time.
    pub coordinator_waits_until: Nanos,
    /// The reactor's thread runs no turn before this time, and the session threads none before that.
    pub core_waits_until: Nanos,
    pub threads_wait_until: Nanos,
    /// The events that the control plane has received, for tests to inspect.
    pub events: Vec<Event>,
    sockets: SimSockets,
}

#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Cluster {
    machines: Machines<Up>,
    pub hosts: Vec<Host>,
    pub net: SimNet,
    pub limits: Limits,
    /// How many shard groups a node adds when it starts.
    pub shards: u32,
    /// The number of further shard groups, for the children of splits.
    pub spare_shards: u32,
    /// The feature word that the nodes announce to each other.
    pub features: u64,
    /// Whether undisturbed commits across groups skip the coordinator.
    pub announces_commits: bool,
    /// A larger part of a request or reply takes the bulk stream.
    pub small_part_bytes_max: usize,
    /// Whether queries fence on demand, and prefer their gateway's replica to the leader.
    pub spreads_reads: bool,
    /// Whether nodes route silent links through each other.
    pub has_detours: bool,
    /// The longest delay of lazy output. It is drawn from the seed.
    pub lazy_ns: Nanos,
    /// Whether the test answers requests for plans itself.
    pub keeps_plans: bool,
    /// A group in which nodes campaign only on the test's command.
    pub keeps_elections: Option<GroupId>,
    pub packets: SimTrouble,
    /// Streams whose packets are held back, also after a reconnect.
    kept: Set<(usize, usize, u8)>,
    plan: Plan,
    pub primaries: Primaries,
}

impl Deref for Cluster {
    type Target = Machines<Up>;

    fn deref(&self) -> &Self::Target {
        &self.machines
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.machines
    }
}

impl Cluster {
    /// Whether nearly all rows of this run count as large.
    pub fn logs_in_pieces(&self) -> bool {
        self.plan.seed % 3 == 2
    }

    /// Formed nodes with fresh disks; none runs.
    pub fn new(seed: u64, nodes: u32) -> Self {
        Self::formed(Plan { seed, ..Plan::of(nodes as usize) })
    }

    pub fn formed(plan: Plan) -> Self {
        let member = |n: usize| FormedMember {
            node: NodeId(n as u32 + 1),
            name: format!("n{}", n + 1),
            address: format!("127.0.0.1:{}", 7_001 + n),
        };
        let members: Vec<_> = (0..plan.nodes).map(member).collect();
        let disks = fresh_disks(plan.seed, plan.nodes as u32, |node, fs| {
            let formation =
                Formation { cluster: cluster_id(plan.seed), node, members: members.clone() };
            form(fs, Path::new(DIR), &formation, b"").expect("a fresh disk");
        });
        Self::with(plan, disks)
    }

    /// Nodes on disks that were formed before.
    pub fn on_disks(seed: u64, disks: Vec<(NodeId, SimFs)>) -> Self {
        Self::with(Plan { seed, ..Plan::of(disks.len()) }, disks)
    }

    fn with(plan: Plan, disks: Vec<(NodeId, SimFs)>) -> Self {
        let mut machines = Machines::new(plan.seed, disks);
        let random = &mut machines.random;
        // One extra host for the clients.
        let net = SimNet::new(random.next_u64(), plan.nodes + 1);
        let delay_max = MS / 10 + random.below(20 * MS);
        // Half of all responses go through the sender thread.
        let (nodes, carried) = (plan.nodes, 2);
        let packets = SimTrouble { nodes, delay_max, carried, ..SimTrouble::default() };
        net.set_trouble(packets);
        let mut draws = SeededRandom::new(plan.seed);
        let host = |n| Host {
            sql_waits_until: 0,
            coordinator_waits_until: 0,
            core_waits_until: 0,
            threads_wait_until: 0,
            events: Vec::new(),
            sockets: net.host(n),
        };
        Self {
            machines,
            hosts: (0..plan.nodes).map(host).collect(),
            net,
            limits: Limits::default(),
            shards: 0,
            spare_shards: 0,
            features: FEATURES,
            announces_commits: true,
            small_part_bytes_max: SMALL_PART_BYTES_MAX,
            spreads_reads: true,
            lazy_ns: [0, 2, 10, 40][draws.below(4) as usize] * MS / (1 + draws.below(2)),
            has_detours: false,
            keeps_plans: false,
            keeps_elections: None,
            packets,
            kept: Set::new(),
            plan,
            primaries: Primaries::default(),
        }
    }

    /// A cluster whose nodes have started.
    pub fn running(plan: Plan) -> Self {
        let mut made = Self::formed(plan);
        made.set_packets_delay(1);
        (0..plan.nodes).for_each(|n| made.start(n));
        made
    }

    /// A cluster in which every node knows the leaders of the first two groups.
    pub fn serving(plan: Plan) -> Self {
        let mut made = Self::running(plan);
        made.until("all groups have leaders", |made| {
            let both = [GroupId::ROWS, GroupId::SYSTEM];
            (0..made.nodes.len()).all(|n| both.iter().all(|group| made.leader(n, *group) > 0))
        });
        made
    }

    /// Sets the longest delay of a packet between nodes.
    pub fn set_packets_delay(&mut self, delay_max: Nanos) {
        self.packets.delay_max = delay_max;
        self.net.set_trouble(self.packets);
    }

    /// The leader of a group according to a node; 0 if it knows none.
    pub fn leader(&mut self, n: usize, group: GroupId) -> u32 {
        self.core(n).replication().leader(group).0
    }

    /// The clients' host.
    pub fn clients(&self) -> SimSockets {
        self.net.host(self.plan.nodes)
    }

    pub fn core(&mut self, n: usize) -> &mut NodeCore {
        self.up(n).connections.core().expect("it was attached")
    }

    pub fn post(&mut self, n: usize, command: Command) {
        self.up(n).commands.push(command);
    }

    /// Ends a node as SIGTERM does.
    ///
    /// # Errors
    /// Any error from the node's last sync.
    pub fn stop(&mut self, n: usize) -> Result<(), Error> {
        let mut up = self.nodes[n].up.take().expect("it runs");
        self.net.crash(n, true);
        up.connections.detach().expect("it has a core").close(std::time::Duration::ZERO)
    }

    /// Stops a node as SIGTERM does, or crashes it if its last sync fails.
    pub fn stop_if_it_can(&mut self, n: usize) {
        if let Err(error) = self.stop(n) {
            self.fail(n, &error);
        }
    }

    fn on_event(&mut self, n: usize, at: Nanos, event: &Event, is_full: bool) {
        match event {
            Event::Core(event) => self.note(event),
            Event::LinkUp(peer, _) => {
                // Hold a stream only once both ends have the link, so that greetings arrive.
                let pair = [n, peer.0 as usize - 1];
                let is_of_pair = |link: &(usize, usize, u8)| {
                    pair == [link.0, link.1] || pair == [link.1, link.0]
                };
                let kept: Vec<_> = self.kept.iter().copied().filter(is_of_pair).collect();
                for stream in kept {
                    if self.are_linked(stream.0, stream.1) {
                        self.keep_now(stream, true);
                    }
                }
            }
            Event::LinkDown(peer, _, why) => assert!(
                !why.contains(": a message: ") && !why.contains("malformed entry"),
                "{peer} to node {n}: {why}"
            ),
            _ => {}
        }
        let (keeps_plans, keeps_elections) = (self.keeps_plans, self.keeps_elections);
        let up = self.up(n);
        if let Event::Ended(token, outcome) = event {
            up.written.insert(*token, outcome.clone());
        }
        if !(keeps_plans && matches!(event, Event::Session(..))) {
            up.control.decide(at, event, is_full, &mut up.commands);
            if let Some(group) = keeps_elections {
                up.control.let_be(group);
            }
        }
    }

    /// Takes the events of a node since the last call.
    pub fn take_events(&mut self, n: usize) -> Vec<Event> {
        std::mem::take(&mut self.hosts[n].events)
    }

    /// A counter of a node's core.
    pub fn counter(&mut self, n: usize, name: &str) -> u64 {
        control::counter(&self.core(n).stats(), name)
    }

    /// Holds back the packets of a stream from one node to another, or releases them.
    pub fn keep(&mut self, stream: (usize, usize, u8), is_kept: bool) {
        if is_kept {
            self.kept.insert(stream);
        } else {
            self.kept.remove(&stream);
        }
        self.keep_now(stream, is_kept);
    }

    fn keep_now(&mut self, (from, to, stream): (usize, usize, u8), is_kept: bool) {
        let peer = self.nodes[to].id;
        if let Some(conn) = self.up(from).connections.stream(peer, stream) {
            self.net.keep(from, conn, is_kept);
        }
    }

    /// Whether both nodes of a pair have a link to each other.
    pub fn are_linked(&mut self, a: usize, b: usize) -> bool {
        [(a, b), (b, a)].into_iter().all(|(n, other)| {
            let peer = self.nodes[other].id;
            self.nodes[n].up.as_ref().is_some_and(|up| up.connections.stream(peer, 0).is_some())
        })
    }

    /// Breaks all connections of a pair and prevents new ones until links are mended.
    pub fn part(&mut self, a: usize, b: usize) {
        self.net.reset(a, b);
        self.net.cut(a, b);
        self.net.cut(b, a);
    }

    fn run_threads(&mut self, n: usize) -> Result<(), Error> {
        let is_waiting = self.now() < self.hosts[n].threads_wait_until;
        let node = &mut self.machines.nodes[n];
        let up = node.up.as_mut().filter(|_| !is_waiting);
        up.map_or(Ok(()), |up| up.threads.run_some(node.clock.monotonic_ns()))
    }

    /// Runs some work of the workers, and a turn of the reactor's thread if one is due.
    fn run_core(&mut self, n: usize, items: u64) -> Result<(), Error> {
        let now = self.now();
        let (node, host) = (&mut self.machines.nodes[n], &mut self.hosts[n]);
        let Some(up) = &mut node.up else { return Ok(()) };
        // A machine's own time may have run ahead.
        let (id, at) = (node.id, node.clock.monotonic_ns());
        let core = up.connections.core().expect("it was attached");
        let pending = core.replication().engine().log().pace(at).pending;
        let is_sync_delayed = node.is_sync_delayed(now, pending);
        let (up, sockets) = (node.up.as_mut().expect("checked above"), &mut host.sockets);
        up.runtime.let_log_wait(is_sync_delayed);
        up.runtime.let_sql_wait(now < host.sql_waits_until);
        let worked = (0..items).take_while(|_| up.runtime.step()).count() > 0;
        if self.has_detours {
            let replication = up.connections.look().expect("it was attached").replication();
            up.control.route_silent_links(at, replication, &mut up.commands);
        }
        up.control.look(at, &mut up.commands);
        if now >= host.coordinator_waits_until {
            up.commands.append(&mut up.control.transactions.commands);
        }
        let ready = sockets.take_ready();
        let worked = worked || up.threads.has_any() && up.runtime.has_rung();
        if !worked && ready.is_empty() && up.commands.is_empty() && at < up.wakes_at {
            return Ok(());
        }
        // A node that was paused has not received anything yet.
        let core = up.connections.core().expect("it was attached");
        self.primaries.ask(id, core);
        let commands = std::mem::take(&mut up.commands);
        let turn = up.connections.turn(sockets, &ready, commands, at)?;
        let mut sleep_ns = turn.sleep_ns;
        if sleep_ns > 0 && !sockets.has_ready() {
            let again = up.connections.turn(sockets, &[], Vec::new(), at)?;
            assert!(!again.moved, "{id} sleeps for {sleep_ns} ns over work");
            sleep_ns = again.sleep_ns;
        }
        up.wakes_at = at.saturating_add(sleep_ns);
        let core = up.connections.core().expect("it was attached");
        self.primaries.ask(id, core);
        let broken = core.replication().check();
        assert!(broken.is_empty(), "{broken:#?}");
        let is_full = core.replication().disk().is_short();
        let events = up.connections.take_events();
        for event in &events {
            self.on_event(n, at, event, is_full);
        }
        self.hosts[n].events.extend(events);
        Ok(())
    }
}

impl Simulation for Cluster {
    type Process = Up;

    // A failed last sync before a stop has an unknown outcome.
    const DISK_ERRORS: &[SqlState] =
        &[sqlstate::IO_ERROR, sqlstate::DISK_FULL, sqlstate::STATEMENT_COMPLETION_UNKNOWN];

    fn boot(&mut self, n: usize, boot: Boot) -> Result<Up, Error> {
        let Boot { fs, clock, runtime, random } = boot;
        // The sockets of the previous process are gone.
        self.net.crash(n, true);
        let settings = NodeSettings {
            tracked_statements: 10,
            open_tables_max: 128,
            memory_bytes: 16 << 20,
            cores: 2,
            sessions_max: self.plan.sessions,
            sql_memory_bytes: 16 << 20,
            log_bytes_max: 1 << 30,
            slow_statement_ns: 500 * MS,
            network: phantom_raft::Network::default(),
            // Short enough that versions are collected while reads run. A shard's leader retains
            // nothing for a snapshot that it has not seen yet.
            keep_versions_ns: if self.shards == 0 { 200 * MS } else { 1_000 * MS },
            // In some runs nearly all transactions are large, in some a few, in the others none.
            intents_from_bytes: [100, 2 << 20, 100, 4 << 10][(self.plan.seed % 4) as usize],
            pieces_from_bytes: if self.logs_in_pieces() { 40 } else { 4 << 20 },
            lazy_ns: self.lazy_ns,
            small_part_bytes_max: self.small_part_bytes_max,
            announces_commits: self.announces_commits,
            session_threads: self.plan.session_threads,
        };
        let draws = Box::new(random.fork(2));
        let workers = Arc::clone(&runtime);
        let mut core = NodeCore::open(fs, Path::new(DIR), &settings, workers, clock, draws)?;
        let incarnation = core.replication().incarnation();
        let limits =
            Limits { clients_max: self.plan.slots, operators_max: self.plan.slots, ..self.limits };
        let sockets = &mut self.hosts[n].sockets;
        let mut connections = Connections::new(limits);
        connections.add_listener(sockets.listen(PG), ListenerKind::Clients);
        connections.add_listener(sockets.listen(PEER), ListenerKind::Peers);
        connections.add_listener(sockets.listen(ADMIN), ListenerKind::Operators);
        let threads = Threads::new(connections.attach(core), sockets, random.fork(4));
        let mut control =
            Control::new(n, self.plan.nodes, incarnation, self.shards, random.fork(3));
        control.features = self.features;
        control.spreads_reads = self.spreads_reads;
        let groups = shards::sets(self.shards + self.spare_shards).map(shards::group_of);
        let commands = groups.map(Command::AddGroup).chain([Command::OpenClients]).collect();
        let (wakes_at, written) = (self.now(), Map::new());
        Ok(Up { connections, threads, runtime, control, commands, wakes_at, written })
    }

    fn try_run(&mut self, n: usize, items: u64) -> Result<(), Error> {
        self.net.pass(self.now());
        if self.is_paused(n) {
            return Ok(());
        }
        self.run_threads(n)?;
        if self.now() >= self.hosts[n].core_waits_until {
            self.run_core(n, items)?;
        }
        self.run_threads(n)
    }

    fn crash(&mut self, n: usize, policy: Crash) {
        let has_power = self.random.one_in(2);
        self.end(n, has_power, policy);
    }

    fn disconnect(&mut self, n: usize, has_power: bool) {
        // Clients notice in either case.
        self.net.reset(n, self.plan.nodes);
        self.net.crash(n, has_power);
    }

    fn deliver(&mut self) {
        self.net.pass(self.now());
    }

    fn set_packets(&mut self, slow: u64, flip: u64) {
        (self.packets.slow, self.packets.flip) = (slow, flip);
        self.net.set_trouble(self.packets);
    }

    fn cut(&mut self, a: usize, b: usize) {
        self.part(a, b);
    }

    fn lose(&mut self, from: usize, to: usize) {
        // Cuts one direction only: packets in the other direction still arrive.
        self.net.cut(from, to);
    }

    fn reset(&mut self, a: usize, b: usize) {
        self.net.reset(a, b);
    }

    fn mend_links(&mut self) {
        self.net.mend_all();
    }

    fn calm_links(&mut self) {
        self.net.mend_all();
        let SimTrouble { nodes, delay_max, carried, .. } = self.packets;
        self.packets = SimTrouble { nodes, delay_max, carried, ..SimTrouble::default() };
        self.net.set_trouble(self.packets);
    }
}
