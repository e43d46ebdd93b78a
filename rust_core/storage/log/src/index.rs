//! The in-memory index of the log: the location of each stream's entries and slots, and the
//! reference counts of segments.
//!
//! - Every live entry and the latest value of every slot count as a reference to their segment. A
//!   segment without references or unflushed batches can be reclaimed (`reclaim.rs`).
//! - A reference is always dropped by some record. The segment must stay until that record is
//!   durable (`freed_at`), or a crash would restore the reference without the data.
//! - Replay and `push` call the same functions, so they cannot disagree.
//!
//! Recent entries are cached in memory up to a budget; older ones are read from segments.

use std::collections::VecDeque;
use std::sync::Arc;

use phantom_base::{Lsn, Map};

use crate::codec::{APPEND_HEADER, ENTRY_HEADER};
use crate::record::{Bounds, Entry, Record, Stream};

/// An entry's term and location, and its content if cached.
#[derive(Clone, Debug)]
pub(crate) struct IndexedEntry {
    pub term: u64,
    /// The record that holds it.
    pub lsn: Lsn,
    /// The offset and length of its content within the record's payload.
    pub at: u32,
    pub len: u32,
    pub cached: Option<Arc<[u8]>>,
}

/// The latest value of a small state, such as a group's term and vote, and the address of its record.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    pub lsn: Lsn,
    pub bytes: Arc<[u8]>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct StreamState {
    /// The last index released, and its term.
    pub released: u64,
    pub released_term: u64,
    /// The address of the latest release record, which is retained as long as the stream exists.
    pub released_lsn: Option<Lsn>,
    /// Entries start at `floor + 1`. Equal to `released` except during replay, when it can be
    /// higher until the release records have been read.
    pub floor: u64,
    pub entries: VecDeque<IndexedEntry>,
    pub slots: Map<u16, Slot>,
}

impl StreamState {
    pub fn last(&self) -> u64 {
        self.floor + self.entries.len() as u64
    }

    fn check_append(
        &self,
        first: u64,
        entries: &[Entry<'_>],
        is_replay: bool,
    ) -> Result<(), Inconsistency> {
        if entries.is_empty() && !is_replay && first > self.last() {
            return Err(Inconsistency("an append without entries truncates nothing"));
        }
        if first <= self.floor {
            return Err(Inconsistency("appended entries overlap released ones"));
        }
        if first > self.last() + 1 {
            return Err(Inconsistency("appended entries leave a gap"));
        }
        Ok(())
    }

    pub fn entry(&self, index: u64) -> Option<&IndexedEntry> {
        let position = index.checked_sub(self.floor + 1)?;
        self.entries.get(position as usize)
    }
}

/// One file of the log.
pub(crate) struct Segment {
    pub number: u64,
    /// `None` until the file has been created. A reader holds a clone, which keeps the file in place.
    pub pin: Option<Arc<()>>,
    /// The end address of its last record, trailer included; grows while it is written.
    pub end: Lsn,
    /// The end address of its last batch.
    pub batches_end: Lsn,
    pub live_entries: u64,
    /// The number of live stream slots, node slots and release records.
    pub live_slots: u64,
    /// The end address of the last record that dropped a reference to this segment.
    pub freed_at: Lsn,
}

impl Segment {
    pub fn new(number: u64, base: Lsn, is_created: bool) -> Self {
        Self {
            number,
            pin: is_created.then(Arc::default),
            end: base,
            batches_end: Lsn(0),
            live_entries: 0,
            live_slots: 0,
            freed_at: Lsn(0),
        }
    }
}

/// A record is inconsistent with earlier ones, which means lost or corrupt data or a caller's bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Inconsistency(pub &'static str);

pub(crate) struct Index {
    pub streams: Map<Stream, StreamState>,
    pub node: Map<u64, Slot>,
    /// The segments, by the address of their first byte.
    pub segments: Map<Lsn, Segment>,
    /// The eviction queue of cached entries, oldest first: stream, index and record address.
    cached: VecDeque<(Stream, u64, Lsn)>,
    cached_bytes: usize,
    cache_bytes_max: usize,
    live_entries: usize,
}

impl Index {
    pub fn new(cache_bytes_max: usize) -> Self {
        Self {
            streams: Map::new(),
            node: Map::new(),
            segments: Map::new(),
            cached: VecDeque::new(),
            cached_bytes: 0,
            cache_bytes_max,
            live_entries: 0,
        }
    }

    /// Checks that a record to push is consistent with the index. A failure is the caller's bug.
    pub fn check(&self, record: &Record<'_>) -> Result<(), Inconsistency> {
        match record {
            Record::Append { stream, first, entries } => match self.streams.get(stream) {
                Some(state) => state.check_append(*first, entries, false),
                None => StreamState::default().check_append(*first, entries, false),
            },
            _ => Ok(()),
        }
    }

    /// Applies the record between `at` and `end` to the index. Replay tolerates missing entries,
    /// because the start of the log may have been reclaimed.
    pub fn apply(
        &mut self,
        record: &Record<'_>,
        at: Lsn,
        end: Lsn,
        replay: bool,
    ) -> Result<(), Inconsistency> {
        match *record {
            Record::Batch { .. } => {
                self.segment_of(at).batches_end = end;
            }
            Record::Append { stream, first, entries } => {
                self.append(stream, first, entries, at, end, replay)?;
            }
            Record::State { stream, slot, bytes } => {
                let new = Slot { lsn: at, bytes: bytes.into() };
                let old = self.streams.entry(stream).or_default().slots.insert(slot, new);
                self.segment_of(at).live_slots += 1;
                self.unreference_slot(old.map(|slot| slot.lsn), end);
            }
            Record::Node { slot, bytes } => {
                let old = self.node.insert(slot, Slot { lsn: at, bytes: bytes.into() });
                self.segment_of(at).live_slots += 1;
                self.unreference_slot(old.map(|slot| slot.lsn), end);
            }
            Record::Release { stream, index, term } => self.release(stream, index, term, at, end),
            Record::Drop { stream } => {
                if let Some(state) = self.streams.remove(&stream) {
                    for entry in &state.entries {
                        self.unreference_entry(entry, end);
                    }
                    for slot in state.slots.values() {
                        self.unreference_slot(Some(slot.lsn), end);
                    }
                    self.unreference_slot(state.released_lsn, end);
                }
            }
        }
        Ok(())
    }

    fn append(
        &mut self,
        stream: Stream,
        first: u64,
        entries: &[Entry<'_>],
        at: Lsn,
        end: Lsn,
        replay: bool,
    ) -> Result<(), Inconsistency> {
        let state = self.streams.entry(stream).or_default();
        let mut stale_entries = VecDeque::new();
        if replay && first > state.released && (first <= state.floor || state.entries.is_empty()) {
            // The earlier entries, or those that this append replaces, were in reclaimed segments.
            stale_entries = std::mem::take(&mut state.entries);
            state.floor = first - 1;
        }
        state.check_append(first, entries, replay)?;
        let truncated = state.entries.split_off((first - state.floor - 1) as usize);
        for entry in stale_entries.iter().chain(&truncated) {
            self.unreference_entry(entry, end);
        }
        let mut payload_offset = APPEND_HEADER;
        let state = self.streams.entry(stream).or_default();
        for (entry, index) in entries.iter().zip(first..) {
            payload_offset += ENTRY_HEADER;
            state.entries.push_back(IndexedEntry {
                term: entry.term,
                lsn: at,
                at: payload_offset as u32,
                len: entry.bytes.len() as u32,
                cached: Some(entry.keep()),
            });
            payload_offset += entry.bytes.len();
            self.cached.push_back((stream, index, at));
            self.cached_bytes += entry.bytes.len();
        }
        self.live_entries += entries.len();
        self.segment_of(at).live_entries += entries.len() as u64;
        Ok(())
    }

    fn release(&mut self, stream: Stream, index: u64, term: u64, at: Lsn, end: Lsn) {
        let state = self.streams.entry(stream).or_default();
        if index < state.released {
            return;
        }
        let count = index.saturating_sub(state.floor).min(state.entries.len() as u64);
        let released: Vec<IndexedEntry> = state.entries.drain(..count as usize).collect();
        state.floor = state.floor.max(index);
        (state.released, state.released_term) = (index, term);
        let old = state.released_lsn.replace(at);
        for entry in &released {
            self.unreference_entry(entry, end);
        }
        self.segment_of(at).live_slots += 1;
        self.unreference_slot(old, end);
    }

    fn unreference_entry(&mut self, entry: &IndexedEntry, end: Lsn) {
        if let Some(bytes) = &entry.cached {
            self.cached_bytes -= bytes.len();
        }
        self.live_entries -= 1;
        let segment = self.segment_of(entry.lsn);
        segment.live_entries -= 1;
        segment.freed_at = segment.freed_at.max(end);
    }

    fn unreference_slot(&mut self, lsn: Option<Lsn>, end: Lsn) {
        if let Some(lsn) = lsn {
            let segment = self.segment_of(lsn);
            segment.live_slots -= 1;
            segment.freed_at = segment.freed_at.max(end);
        }
    }

    /// The segment that holds an address.
    pub fn segment_of(&mut self, lsn: Lsn) -> &mut Segment {
        let found = self.segments.range_mut(..=lsn).next_back();
        found.expect("a segment with live records is retained").1
    }

    /// The segment that holds an address that was written: its base, number and pin.
    pub fn file_of(&self, lsn: Lsn) -> (Lsn, (u64, Arc<()>)) {
        let found = self.segments.range(..=lsn).next_back();
        let (base, segment) = found.expect("a segment with live records is retained");
        let pin = segment.pin.clone().expect("a written segment has a file");
        (*base, (segment.number, pin))
    }

    /// Evicts the oldest cached entries until the cache fits its budget. Entries that have not been
    /// written to a segment yet stay.
    pub fn shrink_cache(&mut self, written: Lsn) {
        while self.cached_bytes > self.cache_bytes_max {
            let Some((stream, index, lsn)) = self.cached.front().copied() else { return };
            if lsn >= written {
                return;
            }
            self.cached.pop_front();
            let Some(state) = self.streams.get_mut(&stream) else { continue };
            let Some(position) = index.checked_sub(state.floor + 1) else { continue };
            if let Some(entry) = state.entries.get_mut(position as usize)
                && entry.lsn == lsn
                && let Some(bytes) = entry.cached.take()
            {
                self.cached_bytes -= bytes.len();
            }
        }
        self.prune_eviction_queue();
    }

    /// Removes truncated and released entries from the eviction queue once they outnumber live
    /// ones, which keeps the amortised cost constant.
    fn prune_eviction_queue(&mut self) {
        if self.cached.len() < 1024 || self.cached.len() < 2 * self.live_entries {
            return;
        }
        let streams = &self.streams;
        self.cached.retain(|(stream, index, lsn)| {
            let entry = streams.get(stream).and_then(|state| state.entry(*index));
            entry.is_some_and(|entry| entry.lsn == *lsn && entry.cached.is_some())
        });
    }

    pub fn bounds(&self, stream: Stream) -> Bounds {
        self.streams.get(&stream).map_or(Bounds { first: 1, last: 0, term_before: 0 }, |state| {
            Bounds { first: state.floor + 1, last: state.last(), term_before: state.released_term }
        })
    }

    pub fn term_at(&self, stream: Stream, index: u64) -> Option<u64> {
        let state = self.streams.get(&stream)?;
        if index == state.floor && index > 0 {
            return Some(state.released_term);
        }
        state.entry(index).map(|entry| entry.term)
    }

    /// Whether a stream lacks early entries that were never released, which means that replay lost
    /// data.
    pub fn has_missing_entries(&self) -> bool {
        self.streams.values().any(|state| state.floor != state.released)
    }

    /// The live slots of the segment at `base`, as records to rewrite.
    pub fn slots_in(&self, base: Lsn, end: Lsn) -> Vec<OwnedSlot> {
        let inside = |lsn: Lsn| lsn >= base && lsn < end;
        let mut slots = Vec::new();
        for (stream, state) in &self.streams {
            for (slot, value) in state.slots.iter().filter(|(_, value)| inside(value.lsn)) {
                slots.push(OwnedSlot::State(*stream, *slot, value.bytes.clone()));
            }
            if state.released_lsn.is_some_and(inside) {
                slots.push(OwnedSlot::Release(*stream, state.released, state.released_term));
            }
        }
        for (slot, value) in self.node.iter().filter(|(_, value)| inside(value.lsn)) {
            slots.push(OwnedSlot::Node(*slot, value.bytes.clone()));
        }
        slots
    }
}

/// An owned copy of a slot or release record that is to be rewritten.
pub(crate) enum OwnedSlot {
    State(Stream, u16, Arc<[u8]>),
    Node(u64, Arc<[u8]>),
    Release(Stream, u64, u64),
}

impl OwnedSlot {
    pub fn as_record(&self) -> Record<'_> {
        match self {
            Self::State(stream, slot, bytes) => {
                Record::State { stream: *stream, slot: *slot, bytes }
            }
            Self::Node(slot, bytes) => Record::Node { slot: *slot, bytes },
            Self::Release(stream, index, term) => {
                Record::Release { stream: *stream, index: *index, term: *term }
            }
        }
    }
}
