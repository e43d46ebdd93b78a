//! The writes that wait at a node's leaders while compactions are behind.
//!
//! Small and large writes have a *lane* each, in the order of their arrival. A write leaves its lane
//! when its group's pressure allows that, and few bytes of the lane are in flight: pressure rises only
//! once writes are applied. A write of a very large row keeps to that window even without pressure, so that
//! a node replicates one at a time. Its pieces then have a third lane, since the write fills its own.
//!
//! Each lane also has a minimum rate, which nothing holds back. Otherwise writes in flight could wait
//! for the locks of a queued commit forever, and the entries of other leaders could starve this node's.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use phantom_base::{GroupId, Map, Nanos};
use phantom_lsm::WritePressure;
use phantom_raft::Token;

/// The interval between checks of the waiting writes.
const POLL_EVERY_NS: Nanos = 1_000_000;
/// The bytes of a lane that may be in flight, as a multiple of the smallest large write.
const WINDOW_WRITES: u64 = 32;
/// A write of this many windows is *oversized*.
const OVERSIZED_WINDOWS: u64 = 4;
/// The time that the smallest large write takes at the minimum rate.
const SLOWEST_WRITE_NS: Nanos = 250_000_000;
/// The longest that a lane admits nothing.
const PAUSE_NS_MAX: Nanos = 10_000_000_000;

/// A write's place in the queue, and then in the window. Drop it when the write is applied or given up.
pub struct WriteTicket {
    _alive: Arc<()>,
    is_large: bool,
}

/// The decision on a new write.
pub enum Admission {
    /// There is no pressure.
    Free,
    /// The write may proceed.
    Admitted(WriteTicket),
    /// The write must wait until `WriteQueue::poll` returns its token.
    Queued(WriteTicket),
}

/// The counters of a queue.
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteWaits {
    /// The writes that had to wait.
    pub delayed: u64,
    /// The time during which any write was waiting.
    pub throttled_ns: Nanos,
}

struct Write {
    group: GroupId,
    token: Token,
    bytes: u64,
    ticket: Weak<()>,
}

struct Lane {
    /// The pressure from which its writes wait.
    wait_from_pressure: WritePressure,
    large_bytes: u64,
    waiting: VecDeque<Write>,
    /// Admitted writes and their size. Those that have ended are removed once the window is full.
    in_flight: Vec<Write>,
    in_flight_bytes: u64,
    /// When the minimum rate admits the next write.
    due_at: Nanos,
}

impl Lane {
    fn new(closed_from: WritePressure, large_bytes: u64) -> Self {
        Self {
            wait_from_pressure: closed_from,
            large_bytes,
            waiting: VecDeque::new(),
            in_flight: Vec::new(),
            in_flight_bytes: 0,
            due_at: 0,
        }
    }

    fn is_window_full(&self) -> bool {
        self.in_flight_bytes >= WINDOW_WRITES * self.large_bytes
    }

    fn forget_ended(&mut self) {
        if self.is_window_full() {
            self.in_flight.retain(|write| write.ticket.strong_count() > 0);
            self.in_flight_bytes = self.in_flight.iter().map(|write| write.bytes).sum();
        }
    }

    fn is_free(&self, bytes: u64, pressure: WritePressure) -> bool {
        pressure == WritePressure::Free
            && bytes < OVERSIZED_WINDOWS * WINDOW_WRITES * self.large_bytes
    }

    fn is_open(&self, bytes: u64, pressure: WritePressure, now: Nanos) -> bool {
        self.is_free(bytes, pressure)
            || now >= self.due_at
            || pressure < self.wait_from_pressure && !self.is_window_full()
    }

    /// The time that a write takes at the minimum rate.
    fn pause_ns(&self, bytes: u64) -> Nanos {
        (bytes * SLOWEST_WRITE_NS / self.large_bytes).min(PAUSE_NS_MAX)
    }

    fn admit(&mut self, write: Write, now: Nanos) {
        // A write that overtakes a waiting write of another group must not postpone that write's turn.
        if self.waiting.is_empty() {
            self.due_at = now + self.pause_ns(write.bytes);
        }
        self.in_flight_bytes += write.bytes;
        self.in_flight.push(write);
    }
}

/// The waiting writes of all groups that a node leads.
pub struct WriteQueue {
    small: Lane,
    large: Lane,
    pieces: Lane,
    polled_at: Nanos,
    waits: WriteWaits,
}

impl WriteQueue {
    /// Creates a queue in which writes of `large_bytes` or more are large.
    pub fn new(large_bytes: u64) -> Self {
        Self {
            small: Lane::new(WritePressure::AllWait, large_bytes),
            large: Lane::new(WritePressure::LargeWait, large_bytes),
            pieces: Lane::new(WritePressure::LargeWait, large_bytes),
            polled_at: 0,
            waits: WriteWaits::default(),
        }
    }

    fn lane(&mut self, is_large: bool) -> &mut Lane {
        if is_large { &mut self.large } else { &mut self.small }
    }

    /// Decides on a write of about `bytes`, in a group that has this pressure.
    pub fn request(
        &mut self,
        group: GroupId,
        token: Token,
        bytes: u64,
        pressure: WritePressure,
        now: Nanos,
    ) -> Admission {
        if self.large.is_free(bytes, pressure) {
            return Admission::Free;
        }
        if self.waiting() == 0 {
            self.polled_at = now;
        }
        let (write, ticket) = self.new_write(group, token, bytes);

        let lane = self.lane(ticket.is_large);
        if lane.waiting.is_empty() {
            lane.forget_ended();
            if lane.is_open(bytes, pressure, now) {
                lane.admit(write, now);
                return Admission::Admitted(ticket);
            }
        }
        lane.waiting.push_back(write);
        self.waits.delayed += 1;
        Admission::Queued(ticket)
    }

    /// Decides on the next piece of an admitted write. That write holds its latches, so its minimum
    /// rate is higher: a piece counts like the smallest large write.
    pub fn request_piece(
        &mut self,
        group: GroupId,
        token: Token,
        pressure: WritePressure,
        now: Nanos,
    ) -> Admission {
        if pressure < self.pieces.wait_from_pressure {
            return Admission::Free;
        }
        if self.waiting() == 0 {
            self.polled_at = now;
        }
        let (write, ticket) = self.new_write(group, token, self.pieces.large_bytes);
        self.pieces.waiting.push_back(write);
        Admission::Queued(ticket)
    }

    /// Counts a write in the window again, after the write has left the window to wait for a lock. The write
    /// cannot queue, since others may now wait for its locks.
    pub fn readmit(&mut self, group: GroupId, token: Token, bytes: u64, now: Nanos) -> WriteTicket {
        let (write, ticket) = self.new_write(group, token, bytes);
        let lane = self.lane(ticket.is_large);
        lane.forget_ended();
        lane.admit(write, now);
        ticket
    }

    fn new_write(&self, group: GroupId, token: Token, bytes: u64) -> (Write, WriteTicket) {
        let alive = Arc::new(());
        let write = Write { group, token, bytes, ticket: Arc::downgrade(&alive) };
        (write, WriteTicket { _alive: alive, is_large: bytes >= self.large.large_bytes })
    }

    /// Counts the real size of an admitted write against the minimum rate, if it was taken for small.
    pub fn correct(&mut self, ticket: &WriteTicket, bytes: u64, now: Nanos) {
        if !ticket.is_large && bytes >= self.large.large_bytes {
            self.small.due_at = now + self.small.pause_ns(bytes);
        }
    }

    /// Returns the writes that may now proceed, if a check is due.
    pub fn poll(
        &mut self,
        now: Nanos,
        pressure_of: impl Fn(GroupId) -> WritePressure,
    ) -> Vec<(GroupId, Token)> {
        let mut admitted = Vec::new();
        if self.next_deadline().is_none_or(|at| now < at) {
            return admitted;
        }
        self.waits.throttled_ns += now - std::mem::replace(&mut self.polled_at, now);

        let mut pressures = Map::new();
        for lane in [&mut self.small, &mut self.large, &mut self.pieces] {
            lane.forget_ended();
            let waiting = std::mem::take(&mut lane.waiting);
            for write in waiting.into_iter().filter(|write| write.ticket.strong_count() > 0) {
                let pressure =
                    pressures.entry(write.group).or_insert_with(|| pressure_of(write.group));
                if lane.is_open(write.bytes, *pressure, now) {
                    admitted.push((write.group, write.token));
                    lane.admit(write, now);
                } else {
                    lane.waiting.push_back(write);
                }
            }
        }
        admitted
    }

    /// When `poll` is due.
    pub fn next_deadline(&self) -> Option<Nanos> {
        (self.waiting() > 0).then_some(self.polled_at + POLL_EVERY_NS)
    }

    /// The number of waiting writes.
    pub fn waiting(&self) -> usize {
        self.small.waiting.len() + self.large.waiting.len() + self.pieces.waiting.len()
    }

    /// The counters so far.
    pub fn waits(&self) -> WriteWaits {
        self.waits
    }
}

#[cfg(test)]
mod tests {
    use WritePressure::{AllWait, Free, Paced};

    use super::*;

    const ROWS: GroupId = GroupId::ROWS;

    #[test]
    fn a_full_window_opens_when_a_write_ends_or_at_the_minimum_rate() {
        let mut queue = WriteQueue::new(100);
        let mut writes: Vec<_> =
            (0..5).map(|number| queue.request(ROWS, number, 1_600, Paced, 0)).collect();
        assert!(matches!(queue.request(ROWS, 9, 99, Paced, 0), Admission::Admitted(_)));
        assert_eq!((queue.poll(POLL_EVERY_NS, |_| Paced), queue.waiting()), (vec![], 3));

        writes.remove(0);
        assert_eq!(queue.poll(2 * POLL_EVERY_NS, |_| Paced), [(ROWS, 2)]);
        assert_eq!(queue.poll(16 * SLOWEST_WRITE_NS, |_| AllWait), []);
        assert_eq!(queue.poll(17 * SLOWEST_WRITE_NS, |_| AllWait), [(ROWS, 3)]);
        assert_eq!((queue.waits().delayed, queue.waits().throttled_ns), (3, 17 * SLOWEST_WRITE_NS));
    }

    #[test]
    fn a_write_that_has_waited_for_a_lock_fills_the_window_again() {
        let mut queue = WriteQueue::new(64 << 10);
        let waiter = queue.readmit(ROWS, 0, 8 << 20, 0);
        let _later = queue.request(ROWS, 1, 8 << 20, Free, 0);
        assert_eq!(queue.poll(POLL_EVERY_NS, |_| Free), []);
        drop(waiter);
        assert_eq!(queue.poll(2 * POLL_EVERY_NS, |_| Free), [(ROWS, 1)]);
    }

    #[test]
    fn oversized_writes_take_turns_without_pressure_and_hold_no_other_back() {
        let mut queue = WriteQueue::new(64 << 10);
        let [first, _second] = [0, 1].map(|token| queue.request(ROWS, token, 8 << 20, Free, 0));
        assert!(matches!(queue.request(ROWS, 2, 4 << 20, Free, 0), Admission::Free));
        assert_eq!(queue.poll(POLL_EVERY_NS, |_| Free), []);
        drop(first);
        assert_eq!(queue.poll(2 * POLL_EVERY_NS, |_| Free), [(ROWS, 1)]);
    }

    #[test]
    fn a_group_under_pressure_neither_blocks_another_nor_starves_beside_it() {
        let mut queue = WriteQueue::new(100);
        let _writes = [0, 1].map(|token| queue.request(ROWS, token, 100, AllWait, 0));
        let pressure_of = |group| if group == ROWS { AllWait } else { Paced };
        let other = GroupId(3);
        let _passing = queue.request(other, 2, 100, Paced, 0);
        assert_eq!(queue.poll(SLOWEST_WRITE_NS / 2, pressure_of), [(other, 2)]);
        assert_eq!(queue.poll(SLOWEST_WRITE_NS, pressure_of), [(ROWS, 1)]);
    }
}
