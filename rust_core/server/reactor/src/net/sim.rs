//! A simulated network, with a clock that the test advances and faults drawn from a seed.
//!
//! A connection has one `HalfConnection` per direction. Bytes travel as packets, arrive in order
//! after a delay, and are buffered until read. When the buffer is full, the sender gets
//! `WouldBlock`. As with TCP, a live connection never loses or duplicates bytes. The faults are
//! short reads and writes, spurious `WouldBlock` and readiness events, delays, resets and silent
//! hosts. Bits flip only if a test asks for it.
//!
//! Packets are held during a partition and arrive once it heals, like TCP retransmissions.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;

use phantom_base::{Map, Nanos, Random, SeededRandom, Set};

use super::{ConnId, DetachedSocket, ListenerId, Net, Ready, Released};
use crate::slots::Slots;

/// The most bytes that one direction holds between its sender and its reader.
const WAY_BYTES: usize = 256 << 10;

/// Fault rates, each as one in n; 0 means never.
#[derive(Clone, Copy, Debug)]
pub struct SimTrouble {
    /// A read or a write takes fewer bytes than it could.
    pub short: u64,
    /// A call returns a spurious `WouldBlock`, followed by a new readiness event.
    pub again: u64,
    /// A packet between nodes takes 20 times as long.
    pub slow: u64,
    /// A packet between nodes has a bit flipped.
    pub flip: u64,
    /// A response goes to the simulated sender thread, which sends it by the next turn.
    pub carried: u64,
    /// Hosts below this number are nodes. The others are clients, whose packets have no delay.
    pub nodes: usize,
    /// How long a packet between nodes takes at most.
    pub delay_max: Nanos,
}

impl Default for SimTrouble {
    fn default() -> Self {
        Self { short: 0, again: 0, slow: 0, flip: 0, carried: 0, nodes: 0, delay_max: 1 }
    }
}

#[derive(Debug)]
enum Packet {
    Bytes(Vec<u8>),
    /// A request to connect to a port.
    Open(u16),
    /// The connection is established.
    Opened,
    End,
    Reset,
}

/// One direction of a connection.
#[derive(Debug, Default)]
struct HalfConnection {
    packets: VecDeque<(Nanos, Packet)>,
    /// Bytes that have arrived but have not been read.
    arrived: VecDeque<u8>,
    /// Bytes that were sent and not read.
    held: usize,
    /// The sender got `WouldBlock`, and awaits a writable event.
    is_blocked: bool,
    /// No more bytes follow the ones that have arrived.
    has_ended: bool,
    /// Whether the test holds its packets back.
    is_kept: bool,
}

/// One connection.
#[derive(Debug)]
struct SimConnection {
    hosts: [usize; 2],
    ends: [Option<ConnId>; 2],
    /// The two directions, indexed by the sending side. Side 0 has dialled.
    ways: [HalfConnection; 2],
    /// Whether the dialling side knows that the connection is established.
    is_open: bool,
    entry: AcceptStage,
    was_reset: bool,
}

/// A connection's progress at the listener that it dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AcceptStage {
    /// The connection attempt is in flight.
    Coming,
    /// The connection and its bytes are waiting to be accepted.
    Waiting,
    /// The connection was accepted or refused.
    Over,
}

#[derive(Clone, Copy, Debug)]
struct End {
    line: usize,
    side: usize,
}

#[derive(Debug)]
struct Listener {
    port: u16,
    /// Connections that are not accepted yet.
    waiting: VecDeque<usize>,
}

#[derive(Debug, Default)]
struct Host {
    listeners: Vec<Option<Listener>>,
    ends: Slots<End>,
    /// Pending readiness events: readable, writable, ended.
    readiness: Map<ConnId, [bool; 3]>,
    accepts: Set<ListenerId>,
    /// Bytes handed to the simulated sender thread, and those that it returned.
    carried: Map<ConnId, Vec<u8>>,
    returned: Map<ConnId, Vec<u8>>,
    /// Whether the host is powered on. Packets sent to a host that is off stay in flight.
    is_up: bool,
}

struct Fabric {
    random: SeededRandom,
    now: Nanos,
    hosts: Vec<Host>,
    lines: Map<usize, SimConnection>,
    next_line: usize,
    cut: Set<(usize, usize)>,
    trouble: SimTrouble,
}

/// The simulated network. Clones share it.
#[derive(Clone)]
pub struct SimNet(Rc<RefCell<Fabric>>);

/// The sockets of one thread of a host. Clones share them.
#[derive(Clone)]
pub struct SimSockets {
    fabric: Rc<RefCell<Fabric>>,
    host: usize,
    thread: u8,
}

/// The address of a port of a host.
pub fn address(host: usize, port: u16) -> String {
    format!("{host}:{port}")
}

fn of_address(to: &str) -> Option<(usize, u16)> {
    let (host, port) = to.split_once(':')?;
    Some((host.parse().ok()?, port.parse().ok()?))
}

impl Fabric {
    fn sometimes(&mut self, one_in: u64) -> bool {
        one_in > 0 && self.random.one_in(one_in)
    }

    /// Adds a readiness event for a host's connection: `[readable, writable, ended]`.
    fn notify(&mut self, end: (usize, Option<ConnId>), readiness: [bool; 3]) {
        let (host, Some(conn)) = end else { return };
        let Some(host) = self.hosts.get_mut(host) else { return };
        let flags = host.readiness.entry(conn).or_default();
        for (flags, new) in flags.iter_mut().zip(readiness) {
            *flags |= new;
        }
    }

    fn end_of(&self, line: usize, side: usize) -> (usize, Option<ConnId>) {
        let line = self.lines.get(&line).expect("lines live as long as their ends");
        (line.hosts[side], line.ends[side])
    }

    /// Sends a packet.
    fn send(&mut self, line: usize, side: usize, mut packet: Packet) {
        let trouble = self.trouble;
        let hosts = self.lines.get(&line).expect("the connection exists").hosts;
        let is_between_nodes = hosts.iter().all(|host| *host < trouble.nodes);
        let mut delay =
            if is_between_nodes { self.random.below(trouble.delay_max.max(1)) } else { 0 };
        if is_between_nodes && self.sometimes(trouble.slow) {
            delay *= 20;
        }
        if let Packet::Bytes(bytes) = &mut packet
            && is_between_nodes
            && self.sometimes(trouble.flip)
        {
            let at = self.random.below(bytes.len() as u64) as usize;
            bytes[at] ^= 1 << self.random.below(8);
        }
        let now = self.now;
        let way = &mut self.lines.get_mut(&line).expect("the connection exists").ways[side];
        let at = way.packets.back().map_or(0, |(at, _)| *at).max(now + delay);
        way.packets.push_back((at, packet));
    }

    /// Delivers the packets that have arrived by now.
    fn deliver(&mut self) {
        let lines: Vec<usize> = self.lines.keys().copied().collect();
        for line in lines {
            for side in [0, 1] {
                while let Some(packet) = self.next_packet(line, side) {
                    self.arrive(line, side, packet);
                }
            }
        }
        self.lines.retain(|_, line| {
            line.entry == AcceptStage::Waiting
                || line.ends.iter().any(Option::is_some)
                || line.ways.iter().any(|way| !way.packets.is_empty())
        });
    }

    fn next_packet(&mut self, line: usize, side: usize) -> Option<Packet> {
        let (now, connection) = (self.now, self.lines.get_mut(&line)?);
        let (from, to) = (connection.hosts[side], connection.hosts[1 - side]);
        let is_held_back = self.cut.contains(&(from, to))
            || connection.ways[side].is_kept
            || !self.hosts.get(to)?.is_up;
        let is_due = connection.ways[side].packets.front().is_some_and(|(at, _)| *at <= now);
        (is_due && !is_held_back)
            .then(|| connection.ways[side].packets.pop_front())?
            .map(|(_, packet)| packet)
    }

    fn arrive(&mut self, line: usize, side: usize, packet: Packet) {
        let reader = self.end_of(line, 1 - side);
        if let Packet::Open(port) = packet {
            return self.handle_open(line, reader.0, port);
        }
        let entry = self.lines.get(&line).expect("the connection exists").entry;
        let is_in_backlog = side == 0 && entry == AcceptStage::Waiting;
        if reader.1.is_none() && !is_in_backlog {
            // The receiver has closed. Reply with a reset, unless the packet itself ends the
            // connection.
            if !matches!(packet, Packet::Reset | Packet::End) && self.end_of(line, side).1.is_some()
            {
                self.send(line, 1 - side, Packet::Reset);
            }
            return;
        }
        let connection = self.lines.get_mut(&line).expect("the connection exists");
        match packet {
            Packet::Bytes(bytes) => {
                connection.ways[side].arrived.extend(bytes);
                self.notify(reader, [true, false, false]);
            }
            Packet::Opened => {
                connection.is_open = true;
                self.notify(reader, [false, true, false]);
            }
            Packet::End => {
                connection.ways[side].has_ended = true;
                self.notify(reader, [true, false, true]);
            }
            Packet::Reset => self.reset_line(line),
            Packet::Open(_) => unreachable!("handled above"),
        }
    }

    /// Handles a connection request for a host's port.
    fn handle_open(&mut self, line: usize, host: usize, port: u16) {
        let listeners = &mut self.hosts[host].listeners;
        let open = listeners
            .iter_mut()
            .position(|slot| slot.as_ref().is_some_and(|listener| listener.port == port));
        let Some(at) = open else { return self.send(line, 1, Packet::Reset) };
        let id = ListenerId(at as u32);
        listeners[at].as_mut().expect("the listener is open").waiting.push_back(line);
        self.lines.get_mut(&line).expect("the connection exists").entry = AcceptStage::Waiting;
        self.hosts[host].accepts.insert(id);
        self.send(line, 1, Packet::Opened);
    }

    /// Refuses a connection in a listener's backlog.
    fn refuse(&mut self, line: usize) {
        self.lines.get_mut(&line).expect("the connection exists").entry = AcceptStage::Over;
        self.send(line, 1, Packet::Reset);
    }

    /// Resets a connection. Both ends see the reset after reading the bytes that had already
    /// arrived.
    fn reset_line(&mut self, line: usize) {
        let connection = self.lines.get_mut(&line).expect("the connection exists");
        connection.was_reset = true;
        for way in &mut connection.ways {
            let arrived = std::mem::take(&mut way.arrived);
            let held = arrived.len();
            *way = HalfConnection { has_ended: true, arrived, held, ..HalfConnection::default() };
        }
        for side in [0, 1] {
            let end = self.end_of(line, side);
            self.notify(end, [true, true, true]);
        }
    }
}

impl SimNet {
    /// Creates a network of `hosts` running hosts without listeners.
    pub fn new(seed: u64, hosts: usize) -> Self {
        let host = |_| Host { is_up: true, ..Host::default() };
        Self(Rc::new(RefCell::new(Fabric {
            random: SeededRandom::new(seed),
            now: 0,
            hosts: (0..hosts).map(host).collect(),
            lines: Map::new(),
            next_line: 0,
            cut: Set::new(),
            trouble: SimTrouble::default(),
        })))
    }

    /// The sockets of a host.
    pub fn host(&self, host: usize) -> SimSockets {
        SimSockets { fabric: Rc::clone(&self.0), host, thread: 0 }
    }

    /// Sets the fault rates.
    pub fn set_trouble(&self, trouble: SimTrouble) {
        self.0.borrow_mut().trouble = trouble;
    }

    /// Advances the clock, and delivers the packets that are due.
    pub fn pass(&self, now: Nanos) {
        let mut fabric = self.0.borrow_mut();
        assert!(now >= fabric.now, "time does not go back");
        fabric.now = now;
        fabric.deliver();
    }

    /// Holds back packets from one host to another, until `mend_all`.
    pub fn cut(&self, from: usize, to: usize) {
        self.0.borrow_mut().cut.insert((from, to));
    }

    /// Heals all partitions.
    pub fn mend_all(&self) {
        self.0.borrow_mut().cut.clear();
    }

    /// Holds back or releases the packets that a host sends on one connection.
    pub fn keep(&self, host: usize, conn: ConnId, is_kept: bool) {
        let mut fabric = self.0.borrow_mut();
        if let Ok(End { line, side }) = fabric.end(host, conn) {
            fabric.lines.get_mut(&line).expect("the connection exists").ways[side].is_kept =
                is_kept;
        }
    }

    /// Resets every connection between two hosts, at both ends.
    pub fn reset(&self, a: usize, b: usize) {
        let mut fabric = self.0.borrow_mut();
        let between = |line: &SimConnection| line.hosts == [a, b] || line.hosts == [b, a];
        let lines: Vec<usize> =
            fabric.lines.iter().filter(|(_, line)| between(line)).map(|(id, _)| *id).collect();
        for line in lines {
            fabric.reset_line(line);
        }
    }

    /// Crashes a host. With `has_power`, only the process dies, and its connections are reset after
    /// a delay. Without it, the host goes silent, and senders get a reset once it is back.
    pub fn crash(&self, host: usize, has_power: bool) {
        let mut fabric = self.0.borrow_mut();
        let gone = std::mem::take(&mut fabric.hosts[host]);
        fabric.hosts[host].is_up = has_power;
        for conn in gone.ends.ids() {
            let end = *gone.ends.get(conn).expect("the endpoint exists");
            fabric.lines.get_mut(&end.line).expect("the connection exists").ends[end.side] = None;
            if has_power {
                fabric.send(end.line, end.side, Packet::Reset);
            }
        }
        // Connections in the backlog belong to the kernel, not to the process.
        for line in gone.listeners.into_iter().flatten().flat_map(|listener| listener.waiting) {
            if has_power {
                fabric.refuse(line);
            } else {
                fabric.lines.get_mut(&line).expect("the connection exists").entry =
                    AcceptStage::Over;
            }
        }
    }

    /// Restores a host's power. It has no connections.
    pub fn start(&self, host: usize) {
        self.0.borrow_mut().hosts[host].is_up = true;
    }

    /// How many connections there are.
    pub fn connections(&self) -> usize {
        self.0.borrow().lines.values().filter(|line| line.ends.iter().all(Option::is_some)).count()
    }

    /// When the next packet arrives, if one is in flight.
    pub fn next_arrival(&self) -> Option<Nanos> {
        let fabric = self.0.borrow();
        let ways = fabric.lines.values().flat_map(|line| &line.ways);
        ways.filter_map(|way| way.packets.front().map(|(at, _)| *at)).min()
    }
}

impl SimSockets {
    /// The sockets of one of the host's session threads.
    #[must_use]
    pub fn of_thread(&self, thread: u8) -> Self {
        Self { thread, ..self.clone() }
    }

    /// Opens a listener on `port`.
    pub fn listen(&self, port: u16) -> ListenerId {
        let mut fabric = self.fabric.borrow_mut();
        let listeners = &mut fabric.hosts[self.host].listeners;
        listeners.push(Some(Listener { port, waiting: VecDeque::new() }));
        ListenerId(listeners.len() as u32 - 1)
    }

    /// Takes the thread's pending readiness events.
    pub fn take_ready(&self) -> Vec<Ready> {
        let mut fabric = self.fabric.borrow_mut();
        let host = &mut fabric.hosts[self.host];
        let accepts = if self.thread == 0 { std::mem::take(&mut host.accepts) } else { Set::new() };
        let accepts = accepts.into_iter().map(Ready::Accept);
        let (carried, words) =
            (self.take_own(&mut host.carried), self.take_own(&mut host.readiness));
        let conns = words.into_iter().map(|(conn, [readable, writable, ended])| Ready::Conn {
            conn,
            readable,
            writable,
            ended,
        });
        let mut ready: Vec<Ready> = accepts.chain(conns).collect();
        for (conn, mut bytes) in carried {
            let count = fabric.write(self.host, conn, &bytes).unwrap_or(0);
            bytes.drain(..count);
            fabric.hosts[self.host].returned.insert(conn, bytes);
            ready.push(Ready::Sent(conn));
        }
        ready
    }

    fn take_own<T>(&self, all: &mut Map<ConnId, T>) -> Map<ConnId, T> {
        let own;
        (own, *all) =
            std::mem::take(all).into_iter().partition(|(id, _)| id.thread() == self.thread);
        own
    }

    /// Aborts a connection as a killed process does: a reset follows the bytes already sent.
    pub fn abort(&mut self, conn: ConnId) {
        let mut fabric = self.fabric.borrow_mut();
        let Some(End { line, side }) = fabric.hosts[self.host].ends.free(conn) else { return };
        fabric.hosts[self.host].forget(conn);
        fabric.lines.get_mut(&line).expect("the connection exists").ends[side] = None;
        fabric.send(line, side, Packet::Reset);
    }

    /// Whether the thread has pending readiness events.
    pub fn has_ready(&self) -> bool {
        let fabric = self.fabric.borrow();
        let host = &fabric.hosts[self.host];
        self.thread == 0 && !host.accepts.is_empty()
            || host.readiness.keys().chain(host.carried.keys()).any(|id| id.thread() == self.thread)
    }
}

impl Host {
    /// Drops a connection's pending events, and returns any bytes handed over for sending.
    fn forget(&mut self, conn: ConnId) -> Option<Vec<u8>> {
        self.readiness.remove(&conn);
        self.returned.remove(&conn);
        self.carried.remove(&conn)
    }
}

impl Fabric {
    fn end(&self, host: usize, conn: ConnId) -> io::Result<End> {
        self.hosts[host].ends.get(conn).copied().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Randomly injects a spurious `WouldBlock`, and repeats the readiness event: `[readable, writable,
    /// ended]`.
    fn asks_again(&mut self, host: usize, conn: ConnId, readiness: [bool; 3]) -> bool {
        let again = self.sometimes(self.trouble.again);
        if again {
            self.notify((host, Some(conn)), readiness);
        }
        again
    }

    /// Sends as much as fits in the connection's buffer.
    fn write(&mut self, host: usize, conn: ConnId, from: &[u8]) -> io::Result<usize> {
        assert!(!from.is_empty(), "empty write on {conn}");
        let End { line, side } = self.end(host, conn)?;
        if self.asks_again(host, conn, [false, true, false]) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let connection = self.lines.get_mut(&line).expect("the connection exists");
        if connection.was_reset {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let free_space = WAY_BYTES - connection.ways[side].held;
        let is_open = connection.is_open || side == 1;
        if free_space == 0 || !is_open {
            connection.ways[side].is_blocked = true;
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let taken = self.some_of(free_space.min(from.len()));
        self.lines.get_mut(&line).expect("the connection exists").ways[side].held += taken;
        self.send(line, side, Packet::Bytes(from[..taken].to_vec()));
        Ok(taken)
    }

    /// The number of bytes, out of `bytes`, that one call transfers.
    fn some_of(&mut self, bytes: usize) -> usize {
        if self.sometimes(self.trouble.short) {
            1 + self.random.below(bytes as u64) as usize
        } else {
            bytes
        }
    }
}

impl Net for SimSockets {
    fn accept(&mut self, listener: ListenerId) -> io::Result<(ConnId, String)> {
        let mut fabric = self.fabric.borrow_mut();
        let open = fabric.hosts[self.host].listeners.get_mut(listener.0 as usize);
        let line = open.and_then(Option::as_mut).and_then(|listener| listener.waiting.pop_front());
        let line = line.ok_or(io::ErrorKind::WouldBlock)?;
        let conn = fabric.hosts[self.host].ends.take(End { line, side: 1 });
        let connection = fabric.lines.get_mut(&line).expect("the connection exists");
        connection.entry = AcceptStage::Over;
        connection.ends[1] = Some(conn);
        let from = connection.hosts[0];
        let readiness =
            [!connection.ways[0].arrived.is_empty(), true, connection.ways[0].has_ended];
        fabric.notify((self.host, Some(conn)), readiness);
        Ok((conn, from.to_string()))
    }

    fn release(&mut self, conn: ConnId) -> Released {
        Released(DetachedSocket::Simulated(conn))
    }

    fn adopt(&mut self, released: Released) -> io::Result<ConnId> {
        let DetachedSocket::Simulated(before) = released.0 else {
            unreachable!("a node has one kind of network")
        };
        let (mut fabric, conn) = (self.fabric.borrow_mut(), before.on_thread(self.thread));
        let End { line, side } = fabric.end(self.host, before)?;
        fabric.hosts[self.host].forget(before);
        let connection = fabric.lines.get_mut(&line).expect("the connection exists");
        connection.ends[side] = Some(conn);
        let (way, was_reset) = (&connection.ways[1 - side], connection.was_reset);
        let readiness = [!way.arrived.is_empty() || was_reset, true, way.has_ended || was_reset];
        fabric.notify((self.host, Some(conn)), readiness);
        Ok(conn)
    }

    fn dial(&mut self, to: &str) -> io::Result<ConnId> {
        let (to, port) = of_address(to).ok_or(io::ErrorKind::InvalidInput)?;
        let mut fabric = self.fabric.borrow_mut();
        let line = fabric.next_line;
        fabric.next_line += 1;
        let conn = fabric.hosts[self.host].ends.take(End { line, side: 0 });
        let ends = [Some(conn), None];
        let ways = Default::default();
        let hosts = [self.host, to];
        let (is_open, was_reset, entry) = (false, false, AcceptStage::Coming);
        fabric.lines.insert(line, SimConnection { hosts, ends, ways, is_open, entry, was_reset });
        fabric.send(line, 0, Packet::Open(port));
        Ok(conn)
    }

    fn recv(&mut self, conn: ConnId, into: &mut [u8]) -> io::Result<usize> {
        let mut fabric = self.fabric.borrow_mut();
        let End { line, side } = fabric.end(self.host, conn)?;
        if fabric.asks_again(self.host, conn, [true, false, false]) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let connection = fabric.lines.get(&line).expect("the connection exists");
        let way = &connection.ways[1 - side];
        let arrived_bytes = way.arrived.len();
        if arrived_bytes == 0 && connection.was_reset {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        if arrived_bytes == 0 {
            return if way.has_ended { Ok(0) } else { Err(io::ErrorKind::WouldBlock.into()) };
        }
        let taken = fabric.some_of(arrived_bytes.min(into.len()));
        let way = &mut fabric.lines.get_mut(&line).expect("the connection exists").ways[1 - side];
        for (to, byte) in into.iter_mut().zip(way.arrived.drain(..taken)) {
            *to = byte;
        }
        way.held -= taken;
        let was_blocked = std::mem::take(&mut way.is_blocked);
        if taken < arrived_bytes && taken < into.len() {
            // As if the rest had come a moment later.
            fabric.notify((self.host, Some(conn)), [true, false, false]);
        }
        if was_blocked {
            let sender = fabric.end_of(line, 1 - side);
            fabric.notify(sender, [false, true, false]);
        }
        Ok(taken)
    }

    fn send(&mut self, conn: ConnId, from: &[u8]) -> io::Result<usize> {
        let mut fabric = self.fabric.borrow_mut();
        assert!(!fabric.hosts[self.host].carried.contains_key(&conn), "{conn} waits for its turn");
        fabric.write(self.host, conn, from)
    }

    fn hand_over(&mut self, conn: ConnId, bytes: Vec<u8>) -> Result<(), Vec<u8>> {
        let mut fabric = self.fabric.borrow_mut();
        let one_in = fabric.trouble.carried;
        if !fabric.sometimes(one_in) {
            return Err(bytes);
        }
        let before = fabric.hosts[self.host].carried.insert(conn, bytes);
        assert!(before.is_none(), "{conn} waits for its turn");
        Ok(())
    }

    fn take_back(&mut self, conn: ConnId) -> Vec<u8> {
        let mut fabric = self.fabric.borrow_mut();
        fabric.hosts[self.host].returned.remove(&conn).expect("the send has completed")
    }

    fn finish(&mut self, conn: ConnId) {
        let mut fabric = self.fabric.borrow_mut();
        if let Ok(End { line, side }) = fabric.end(self.host, conn) {
            fabric.send(line, side, Packet::End);
        }
    }

    fn close(&mut self, conn: ConnId) {
        let mut fabric = self.fabric.borrow_mut();
        let Some(End { line, side }) = fabric.hosts[self.host].ends.free(conn) else { return };
        // The sender thread's bytes go out before the connection ends.
        if let Some(bytes) = fabric.hosts[self.host].forget(conn) {
            let connection = fabric.lines.get_mut(&line).expect("the connection exists");
            connection.ways[side].held += bytes.len();
            fabric.send(line, side, Packet::Bytes(bytes));
        }
        let connection = fabric.lines.get_mut(&line).expect("the connection exists");
        connection.ends[side] = None;
        let is_unread = !connection.ways[1 - side].arrived.is_empty();
        fabric.send(line, side, if is_unread { Packet::Reset } else { Packet::End });
    }

    fn close_listener(&mut self, listener: ListenerId) {
        let mut fabric = self.fabric.borrow_mut();
        let open = fabric.hosts[self.host].listeners.get_mut(listener.0 as usize);
        let waiting = open.and_then(Option::take).map(|listener| listener.waiting);
        for line in waiting.into_iter().flatten() {
            fabric.refuse(line);
        }
    }
}
