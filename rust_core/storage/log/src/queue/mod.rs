//! The queue between `push` and the disk: assigns addresses, orders the I/O steps and tracks their
//! waiters.
//!
//! A record is framed when it is pushed, so its address is known at once. It joins the last queued
//! write of its segment. Only one I/O step runs at a time. A sync covers everything written before
//! it started, and records queued meanwhile share the next sync: group commit without a timer. A
//! segment is closed with a trailer and a sync before any frame is written to the next one, whose
//! file is preallocated (`segment.rs`) or created on demand.

pub(crate) mod pace;
pub(crate) mod published;
pub(crate) mod unframed;

use std::collections::VecDeque;
use std::sync::Arc;

use phantom_base::{Lsn, Map, Nanos, mutant};
use phantom_vfs::VfsFile;

use crate::frame::{self, FRAME_HEADER, Framing, PAGE};
use crate::header::FILE_HEADER;
use crate::record::{Level, Ticket};
use crate::{Error, Result, codec};
use pace::Pace;
use published::Published;
use unframed::{LargeAppend, Unframed};

/// The size limit of one write, unless a single record is larger. Syncing more takes noticeably
/// longer.
const GROUP_BYTES: usize = 256 << 10;

/// The segment that records are pushed to.
pub(crate) struct Tail {
    pub framing: Framing,
    /// The end offset of the last record pushed.
    pub at: u64,
    pub capacity: u64,
}

/// A queued step, in log order.
#[derive(Debug)]
pub(crate) enum Step {
    /// Starts a new segment file.
    Begin {
        number: u64,
        base: Lsn,
    },
    Write {
        offset: u64,
        bytes: Vec<u8>,
        end: Lsn,
    },
    /// Frames a large append, and writes it.
    Frame {
        offset: u64,
        record: Box<Unframed>,
        end: Lsn,
    },
    /// Syncs the segment after its trailer, before the next segment starts.
    Seal,
}

/// The action that `next` hands out.
pub(crate) enum NextStep {
    /// Switches to a preallocated segment; needs no I/O.
    Begin {
        base: Lsn,
    },
    Make {
        number: u64,
        base: Lsn,
        freed: Option<u64>,
    },
    Write {
        file: Arc<dyn VfsFile>,
        offset: u64,
        bytes: Vec<u8>,
        /// The record to write instead of `bytes`.
        unframed: Option<Box<Unframed>>,
        end: Lsn,
    },
    Sync {
        file: Arc<dyn VfsFile>,
        upto: Lsn,
    },
}

/// The state of segment preallocation.
#[derive(Default)]
pub(crate) struct Preallocation {
    /// The number and file of the preallocated segment.
    pub ready: Option<(u64, Arc<dyn VfsFile>)>,
    /// Whether a segment is being created, in advance or on demand.
    pub is_making: bool,
    /// Whether `asks_for_segment` has already requested the preallocation.
    pub is_asked: bool,
    /// The segment whose preallocation failed; it is created on demand instead.
    pub given_up: Option<u64>,
    /// The numbers of reclaimed segments whose files can be recycled.
    pub freed: Vec<u64>,
}

pub(crate) struct Queue {
    database: [u8; 16],
    segment_bytes: u64,
    pub ahead: Preallocation,
    /// `None` until the first push after an open.
    pub tail: Option<Tail>,
    next_number: u64,
    next_base: Lsn,
    steps: VecDeque<Step>,
    /// The file of the segment that is being written.
    pub active: Option<Arc<dyn VfsFile>>,
    pub busy: bool,
    pub end: Lsn,
    pub written: Lsn,
    pub durable: Lsn,
    /// The address up to which a sync has been requested.
    pub wanted: Lsn,
    pub last_is_idle: bool,
    pub poisoned: Option<String>,
    pub pace: Pace,
    /// The copy of the status that can be read without the lock.
    pub published: Arc<Published>,
    /// The start address and queueing time of each unsynced write.
    unsynced: VecDeque<(Lsn, Nanos)>,
    /// The waiting tickets of each `Level`, by address and then by order of arrival.
    tickets: [Map<(Lsn, u64), Ticket>; 2],
    tickets_seen: u64,
    pub completed: Vec<(Ticket, Result<()>)>,
    /// The buffer of a finished write, kept for reuse.
    spare: Vec<u8>,
}

/// The location that was assigned to a record.
pub(crate) struct RecordLocation {
    pub at: Lsn,
    pub end: Lsn,
    /// The number and base of the segment that was started for it, if any.
    pub begun: Option<(u64, Lsn)>,
    /// The end of the previous segment, if a new one was started.
    pub closed: Lsn,
}

impl Queue {
    pub fn new(database: [u8; 16], segment_bytes: u64, next: (u64, Lsn), end: Lsn) -> Self {
        Self {
            database,
            segment_bytes,
            ahead: Preallocation::default(),
            tail: None,
            next_number: next.0,
            next_base: next.1,
            steps: VecDeque::new(),
            active: None,
            busy: false,
            end,
            written: end,
            durable: end,
            wanted: end,
            last_is_idle: false,
            poisoned: None,
            pace: Pace::default(),
            published: Arc::new(Published::new(end)),
            unsynced: VecDeque::new(),
            tickets: [Map::new(), Map::new()],
            tickets_seen: 0,
            completed: Vec::new(),
            spare: Vec::new(),
        }
    }

    /// Frames a record at the end of the log, starting a new segment if the current one is full.
    pub fn place(&mut self, kind: u8, payload: &[u8], now: impl Fn() -> Nanos) -> RecordLocation {
        let begun = self.make_space(payload.len(), &now);
        let closed = self.end;
        let tail = self.tail.as_mut().expect("a segment is open");

        // Extend the last queued write if it is contiguous and has room, or else queue a new one.
        let end_of = frame::end_of(tail.at, payload.len());
        let bytes = match self.steps.back_mut() {
            Some(Step::Write { bytes, end, .. })
                if bytes.len() + payload.len() <= GROUP_BYTES
                    && *end == Lsn(tail.framing.base.0 + tail.at) =>
            {
                *end = Lsn(tail.framing.base.0 + end_of);
                bytes
            }
            _ => {
                self.unsynced.push_back((Lsn(tail.framing.base.0 + tail.at), now()));
                self.steps.push_back(Step::Write {
                    offset: tail.at,
                    bytes: std::mem::take(&mut self.spare),
                    end: Lsn(tail.framing.base.0 + end_of),
                });
                match self.steps.back_mut() {
                    Some(Step::Write { bytes, .. }) => bytes,
                    _ => unreachable!("the last step is a write"),
                }
            }
        };

        // Encode the record, and publish the new end of the log.
        bytes.reserve((end_of - tail.at) as usize);
        let start = tail.framing.encode(bytes, tail.at, self.durable, kind, payload);
        tail.at = end_of;
        self.end = Lsn(tail.framing.base.0 + end_of);
        self.published.set_end(self.end);
        self.last_is_idle = kind == codec::IDLE;
        RecordLocation { at: Lsn(tail.framing.base.0 + start), end: self.end, begun, closed }
    }

    /// Like `place`, but leaves the framing to the write.
    pub fn place_large(&mut self, append: LargeAppend, now: impl Fn() -> Nanos) -> RecordLocation {
        let begun = self.make_space(append.payload_bytes, &now);
        let closed = self.end;
        let tail = self.tail.as_mut().expect("a segment is open");
        let Tail { framing, at: offset, .. } = *tail;
        tail.at = frame::end_of(offset, append.payload_bytes);
        self.end = Lsn(framing.base.0 + tail.at);

        let record = Box::new(Unframed { append, framing, durable: self.durable });
        self.unsynced.push_back((Lsn(framing.base.0 + offset), now()));
        self.steps.push_back(Step::Frame { offset, record, end: self.end });
        self.published.set_end(self.end);
        self.last_is_idle = false;

        // Padding may precede the first frame.
        let start = frame::end_of(offset, 0) - FRAME_HEADER;
        RecordLocation { at: Lsn(framing.base.0 + start), end: self.end, begun, closed }
    }

    /// Starts a new segment unless the record and a trailer fit into the current one. Returns the new
    /// segment's number and base.
    fn make_space(&mut self, payload: usize, now: &impl Fn() -> Nanos) -> Option<(u64, Lsn)> {
        if let Some(tail) = &self.tail {
            let end = frame::end_of(frame::end_of(tail.at, payload), 0);
            if end <= tail.capacity {
                return None;
            }
            self.close_segment(now);
        }
        let (number, base) = (self.next_number, self.next_base);
        let needed = frame::end_of(frame::end_of(FILE_HEADER, payload), 0) + FRAME_HEADER;
        let capacity = needed.max(self.segment_bytes).next_multiple_of(PAGE);
        self.next_number += 1;
        self.next_base = Lsn(base.0 + capacity);
        let framing = Framing::new(&self.database, base);
        self.tail = Some(Tail { framing, at: FILE_HEADER, capacity });
        self.steps.push_back(Step::Begin { number, base });
        Some((number, base))
    }

    /// The number and base of the segment to preallocate now; `None` if none is needed.
    pub fn wanted_ahead(&self) -> Option<(u64, Lsn)> {
        let ahead = &self.ahead;
        let wanted = ahead.ready.is_none()
            && !ahead.is_making
            && self.poisoned.is_none()
            && ahead.given_up != Some(self.next_number)
            // A segment that is already queued comes first, and the writer creates it.
            && !self.steps.iter().any(|step| matches!(step, Step::Begin { .. }));
        wanted.then_some((self.next_number, self.next_base))
    }

    /// Whether the next step is waiting for another thread to create a segment.
    pub fn awaits_segment(&self) -> bool {
        !self.busy && self.ahead.is_making && matches!(self.steps.front(), Some(Step::Begin { .. }))
    }

    fn close_segment(&mut self, now: &impl Fn() -> Nanos) {
        let tail = self.tail.as_ref().expect("a segment is open");
        let end = frame::end_of(tail.at, 0);
        assert!(end <= tail.capacity, "the trailer ends at {end} of {}", tail.capacity);
        let was_idle = self.last_is_idle;
        // A closed segment is synced as a whole, so its trailer need not fit into a group.
        let tail = self.tail.as_mut().expect("a segment is open");
        let mut bytes = Vec::new();
        tail.framing.encode(&mut bytes, tail.at, self.durable, codec::TRAILER, &[]);
        let end_lsn = Lsn(tail.framing.base.0 + end);
        self.unsynced.push_back((Lsn(tail.framing.base.0 + tail.at), now()));
        self.steps.push_back(Step::Write { offset: tail.at, bytes, end: end_lsn });
        self.steps.push_back(Step::Seal);
        tail.at = end;
        self.end = end_lsn;
        self.wanted = self.wanted.max(end_lsn);
        self.last_is_idle = was_idle;
    }

    /// The next step, if one is due and none is running.
    pub fn next(&mut self) -> Option<NextStep> {
        if self.busy || self.poisoned.is_some() || self.awaits_segment() {
            return None;
        }

        // Queued steps go before a sync, except at a seal or after a full group of unsynced bytes.
        let sync_due = self.wanted > self.durable && self.written > self.durable;
        let unsynced_bytes = self.written.0 - self.durable.0;
        let next = match self.steps.front() {
            Some(Step::Seal) => {
                if self.written == self.durable {
                    self.steps.pop_front();
                    return self.next();
                }
                self.sync()
            }
            Some(_) if sync_due && unsynced_bytes >= GROUP_BYTES as u64 => self.sync(),
            Some(_) => match self.steps.pop_front() {
                Some(Step::Begin { number, base }) => {
                    self.published.mark_new_segment();
                    if let Some((ready, file)) = self.ahead.ready.take() {
                        assert_eq!(ready, number, "segments are made in order");
                        self.active = Some(file);
                        return Some(NextStep::Begin { base });
                    }
                    self.ahead.is_making = true;
                    NextStep::Make { number, base, freed: self.ahead.freed.pop() }
                }
                Some(Step::Write { offset, bytes, end, .. }) => {
                    NextStep::Write { file: self.active(), offset, bytes, unframed: None, end }
                }
                Some(Step::Frame { offset, record, end }) => {
                    let unframed = Some(record);
                    NextStep::Write {
                        file: self.active(),
                        offset,
                        bytes: Vec::new(),
                        unframed,
                        end,
                    }
                }
                _ => unreachable!("the first step was matched above"),
            },
            None if sync_due => self.sync(),
            None => return None,
        };

        self.busy = true;
        Some(next)
    }

    /// Whether `next` would return a step.
    pub fn has_work(&self) -> bool {
        let sync_due = self.wanted > self.durable && self.written > self.durable;
        !self.busy
            && self.poisoned.is_none()
            && !self.awaits_segment()
            && (!self.steps.is_empty() || sync_due)
    }

    fn active(&self) -> Arc<dyn VfsFile> {
        self.active.clone().expect("a segment is made before it is written")
    }

    fn sync(&self) -> NextStep {
        NextStep::Sync { file: self.active(), upto: self.written }
    }

    pub fn wrote(&mut self, end: Lsn, mut buffer: Vec<u8>) {
        assert!(end > self.written, "{end} was written after {}", self.written);
        self.written = end;
        if buffer.capacity() <= 4 * GROUP_BYTES {
            buffer.clear();
            self.spare = buffer;
        }
        if mutant!("answer_before_sync") {
            self.durable = end;
            self.published.set_durable(end);
        }
        self.complete_tickets();
    }

    pub fn synced(&mut self, upto: Lsn, now: Nanos) {
        self.pace.synced(now);
        self.published.set_rests_until(self.pace.rests_until());
        self.durable = self.durable.max(upto);
        self.published.set_durable(self.durable);
        assert!(self.durable <= self.written, "{} is durable but not written", self.durable);
        while self.unsynced.front().is_some_and(|(start, _)| *start < self.durable) {
            self.unsynced.pop_front();
        }
        self.complete_tickets();
    }

    /// Poisons the log after a failure: waiting tickets fail, and no later write is reported as
    /// done.
    pub fn poison(&mut self, cause: String) {
        let unknown = Error::UnknownOutcome { cause: cause.clone() };
        for tickets in &mut self.tickets {
            let waiting = std::mem::take(tickets).into_values();
            self.completed.extend(waiting.map(|ticket| (ticket, Err(unknown.clone()))));
        }
        self.poisoned.get_or_insert(cause);
        self.published.poison();
        self.steps.clear();
        self.ahead.ready = None;
    }

    pub fn reached(&self, level: Level) -> Lsn {
        match level {
            Level::Written => self.written,
            Level::Durable => self.durable,
        }
    }

    pub fn want(&mut self, at: Lsn, level: Level) {
        assert!(at <= self.end, "nothing was pushed at {at}; the log ends at {}", self.end);
        if level == Level::Durable {
            self.wanted = self.wanted.max(at);
        }
    }

    pub fn notify(&mut self, at: Lsn, level: Level, ticket: Ticket) {
        if at <= self.reached(level) {
            self.completed.push((ticket, Ok(())));
        } else if let Some(cause) = &self.poisoned {
            let unknown = Error::UnknownOutcome { cause: cause.clone() };
            self.completed.push((ticket, Err(unknown)));
        } else {
            self.want(at, level);
            self.tickets_seen += 1;
            self.tickets[level as usize].insert((at, self.tickets_seen), ticket);
        }
    }

    fn complete_tickets(&mut self) {
        for level in [Level::Written, Level::Durable] {
            let reached = self.reached(level);
            let tickets = &mut self.tickets[level as usize];
            while let Some(first) = tickets.first_entry().filter(|first| first.key().0 <= reached) {
                self.completed.push((first.remove(), Ok(())));
            }
        }
    }

    pub fn pending_age(&self, now: Nanos) -> Nanos {
        match self.unsynced.front() {
            Some((start, since)) if *start < self.wanted => now.saturating_sub(*since),
            _ => 0,
        }
    }
}
