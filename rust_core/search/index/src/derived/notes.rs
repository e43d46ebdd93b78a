//! The keys that were written since an index's last refresh.
//!
//! Notes may also keep a *history* of the keys that refreshes have taken. Then an index can serve a reader whose
//! timestamp is not that of its generation.

use phantom_base::sync::Mutex;
use phantom_base::{Map, Timestamp};
use phantom_lsm::Visibility;

/// Beyond this many bytes of keys, they are dropped and the next refresh compares all rows.
const BYTES_MAX: usize = 16 << 20;
/// The size of a history, in bytes.
const HISTORY_BYTES_MAX: usize = 4 << 20;
/// The memory that a key takes beside its bytes.
const KEY_OVERHEAD_BYTES: usize = 32;

#[derive(Default)]
struct NotesState {
    /// The written keys, by the timestamp of their version. That may be the timestamp of uncommitted intents.
    keys: Map<u64, Vec<Vec<u8>>>,
    bytes: usize,
    /// The keys of versions up to this timestamp are unknown.
    lost_until: Option<u64>,
    /// Open intents whose keys are unknown.
    lost_intents: Vec<u64>,
    history: Option<History>,
}

/// The keys that refreshes have taken, by timestamp.
#[derive(Default)]
struct History {
    keys: Map<u64, Vec<Vec<u8>>>,
    bytes: usize,
    /// Above this timestamp, the history and the notes together have the keys of all versions.
    floor: u64,
}

impl History {
    fn add(&mut self, at: u64, keys: &[Vec<u8>]) {
        self.bytes += keys.iter().map(|key| size_bytes(key)).sum::<usize>();
        self.keys.entry(at).or_default().extend_from_slice(keys);
        while self.bytes > HISTORY_BYTES_MAX
            && let Some((at, dropped)) = self.keys.pop_first()
        {
            self.bytes -= dropped.iter().map(|key| size_bytes(key)).sum::<usize>();
            self.floor = self.floor.max(at);
        }
    }
}

impl NotesState {
    fn lose(&mut self, until: u64) {
        self.lost_until = self.lost_until.max(Some(until));
        if let Some(history) = &mut self.history {
            history.floor = history.floor.max(until);
        }
    }
}

/// The keys that were written since the last refresh. Shared between the apply worker and an index.
pub struct Notes(Mutex<NotesState>);

fn size_bytes(key: &[u8]) -> usize {
    key.len() + KEY_OVERHEAD_BYTES
}

impl Notes {
    /// Notes that have missed the versions up to a timestamp.
    pub fn after(missed: Timestamp) -> Self {
        Self(Mutex::new(NotesState { lost_until: Some(missed.0), ..NotesState::default() }))
    }

    /// Like `after`, with a history.
    pub fn with_history(missed: Timestamp) -> Self {
        let mut state = NotesState { history: Some(History::default()), ..NotesState::default() };
        state.lose(missed.0);
        Self(Mutex::new(state))
    }

    /// The keys of the versions that just one of two readers sees, unsorted. `None` if some are unknown, or if they
    /// are more than `count_max`.
    pub fn between(
        &self,
        a: &Visibility,
        b: &Visibility,
        count_max: usize,
    ) -> Option<Vec<Vec<u8>>> {
        let state = self.0.lock();
        let history = state.history.as_ref()?;
        let (oldest, differs) = (a.at.min(b.at), |at: &u64| a.sees(*at) != b.sees(*at));
        let exceptions = [&a.hidden, &a.own, &b.hidden, &b.own]
            .into_iter()
            .flat_map(|timestamps| timestamps.iter());
        let intents: Vec<u64> =
            exceptions.copied().filter(|at| *at <= oldest && differs(at)).collect();
        if oldest < history.floor || intents.iter().any(|at| *at <= history.floor) {
            return None;
        }
        let mut keys = Vec::new();
        for noted in [&history.keys, &state.keys] {
            let newer = noted.range(oldest.saturating_add(1)..).filter(|(at, _)| differs(at));
            for more in newer
                .map(|(_, written)| written)
                .chain(intents.iter().filter_map(|at| noted.get(at)))
            {
                if keys.len() + more.len() > count_max {
                    return None;
                }
                keys.extend_from_slice(more);
            }
        }
        Some(keys)
    }

    /// Notes a version, before any reader can see it. The key is without its relation.
    pub fn add(&self, at: Timestamp, key: &[u8]) {
        let mut state = self.0.lock();
        state.bytes += size_bytes(key);
        state.keys.entry(at.0).or_default().push(key.to_vec());
        if state.bytes > BYTES_MAX {
            let newest = state.keys.last_key_value().map_or(at.0, |(at, _)| *at);
            state.lose(newest);
            (state.keys, state.bytes) = (Map::new(), 0);
        }
    }

    /// Notes that any row may have changed, up to a timestamp.
    pub fn mark_unknown_until(&self, until: Timestamp) {
        self.0.lock().lose(until.0);
    }

    pub(super) fn is_filling_up(&self) -> bool {
        self.0.lock().bytes > BYTES_MAX / 4
    }

    /// Whether a reader may see a version that no refresh has taken.
    pub(super) fn has_changes(&self, visibility: &Visibility) -> bool {
        let state = self.0.lock();
        let mut unseen = state.keys.keys().chain(&state.lost_intents);
        state.lost_until.is_some() || unseen.any(|at| visibility.sees(*at))
    }

    /// Takes the keys of the versions that a reader sees, sorted; `None` if not all of them are known.
    pub(super) fn take(&self, visibility: &Visibility, aborted: &[u64]) -> Option<Vec<Vec<u8>>> {
        let mut state = self.0.lock();
        let is_open = |at: &u64| !visibility.sees(*at) && aborted.binary_search(at).is_err();
        let mut keys = Vec::new();
        let NotesState { keys: by_time, history, .. } = &mut *state;
        by_time.retain(|at, noted| {
            if !is_open(at) {
                if let Some(history) = history.as_mut() {
                    history.add(*at, noted);
                }
                keys.append(noted);
            }
            !noted.is_empty()
        });
        state.bytes -= keys.iter().map(|key| size_bytes(key)).sum::<usize>();
        let is_lost =
            state.lost_until.is_some() || state.lost_intents.iter().any(|at| visibility.sees(*at));
        state.lost_intents.retain(is_open);
        if let Some(until) = state.lost_until.take_if(|until| *until <= visibility.at) {
            state
                .lost_intents
                .extend(visibility.hidden.iter().filter(|at| **at <= until && is_open(at)));
        }
        drop(state);
        keys.sort_unstable();
        keys.dedup();
        (!is_lost).then_some(keys)
    }
}
