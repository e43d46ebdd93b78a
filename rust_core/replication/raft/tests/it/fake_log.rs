//! An in-memory write-ahead log, whose syncs and losses a test controls.

use phantom_base::{GroupId, LogIndex, Lsn, Term};
use phantom_raft::{Entries, Entry, HardState, LogRecord, SupportState};

/// A log of one group: records, of which a prefix is durable.
#[derive(Default)]
pub struct FakeLog {
    records: Vec<LogRecord>,
    pub durable: usize,
    released: u64,
    /// The index of the last snapshot. Unlike `released`, a crash may undo it.
    installed: u64,
    pub is_installing: bool,
    state: HardState,
    pub support: SupportState,
    entries: Vec<Entry>,
}

impl FakeLog {
    pub fn push(&mut self, records: Vec<LogRecord>) -> Lsn {
        for record in records {
            self.take(record);
        }
        Lsn(self.records.len() as u64)
    }

    pub fn take(&mut self, record: LogRecord) {
        match &record {
            LogRecord::State { state, .. } => self.state = *state,
            LogRecord::Support(support) => self.support = support.clone(),
            LogRecord::Installing { .. } => self.is_installing = true,
            LogRecord::Installed { at, truncates, .. } => {
                self.entries.retain(|entry| entry.index > at.index && !truncates);
                self.entries.insert(0, Entry { index: at.index, term: at.term, data: [].into() });
                (self.installed, self.is_installing) = (at.index.0, false);
            }
            LogRecord::Append { entries, .. } => {
                let first = entries[0].index;
                self.entries.retain(|entry| entry.index < first);
                self.entries.extend(entries.iter().cloned());
            }
        }
        self.records.push(record);
    }

    pub fn sync(&mut self) {
        self.durable = self.records.len();
    }

    pub fn pending(&self) -> usize {
        self.records.len() - self.durable
    }

    /// Loses the records that are not durable, except for the first `kept`.
    pub fn crash(&mut self, kept: usize) {
        let records: Vec<_> = self.records.drain(..).take(self.durable + kept).collect();
        let released = self.released;
        *self = Self { released, ..Self::default() };
        for record in records {
            self.take(record);
        }
        self.sync();
    }

    pub fn release(&mut self, upto: LogIndex) {
        self.released = self.released.max(upto.0);
    }

    pub fn last_released(&self) -> u64 {
        self.released.max(self.installed)
    }

    /// Whether a snapshot is being installed, or would be after a crash.
    pub fn may_be_installing(&self) -> bool {
        let is_end = |record: &LogRecord| matches!(record, LogRecord::Installed { .. });
        self.is_installing || self.records[self.durable..].iter().any(is_end)
    }

    /// Durably forgets the group, and keeps the node's promises.
    pub fn drop_group(&mut self) {
        let support = std::mem::take(self).support;
        self.take(LogRecord::Support(support));
        self.sync();
    }

    pub fn state(&self) -> HardState {
        self.state
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.index.0 > self.last_released())
    }
}

impl Entries for FakeLog {
    fn bounds(&self, _: GroupId) -> (LogIndex, LogIndex) {
        let last = self.entries.last().map_or(0, |entry| entry.index.0);
        (LogIndex(self.last_released() + 1), LogIndex(last))
    }

    fn term_at(&self, _: GroupId, index: LogIndex) -> Option<Term> {
        let known = self.entries.iter().filter(|entry| entry.index.0 >= self.last_released());
        known.filter(|entry| entry.index == index).map(|entry| entry.term).next()
    }

    fn read(&self, _: GroupId, from: LogIndex, bytes_max: usize) -> Vec<Entry> {
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let first = bytes == 0;
            bytes += entry.data.len() + 1;
            first || bytes <= bytes_max
        };
        self.entries().filter(|e| e.index >= from).take_while(fits).cloned().collect()
    }
}
