//! The keys that were written since an index's last refresh.

use phantom_base::sync::Mutex;
use phantom_base::{Map, Timestamp};
use phantom_lsm::Sight;

/// Beyond this many bytes of keys, they are dropped and the next refresh compares all rows.
const BYTES_MAX: usize = 16 << 20;
/// The memory that a key takes beside its bytes.
const KEY_OVERHEAD_BYTES: usize = 32;

#[derive(Default)]
struct State {
    /// By the timestamp of their version, which may be that of intents.
    keys: Map<u64, Vec<Vec<u8>>>,
    bytes: usize,
    /// The keys of versions up to this timestamp are unknown.
    lost_until: Option<u64>,
    /// Open intents whose keys are unknown.
    lost_intents: Vec<u64>,
}

/// Shared between the apply worker and an index.
pub struct Notes(Mutex<State>);

fn size_bytes(key: &[u8]) -> usize {
    key.len() + KEY_OVERHEAD_BYTES
}

impl Notes {
    /// Notes that have missed the versions up to a timestamp.
    pub fn after(missed: Timestamp) -> Self {
        Self(Mutex::new(State { lost_until: Some(missed.0), ..State::default() }))
    }

    /// Notes a version, before any reader can see it. The key is without its relation.
    pub fn add(&self, at: Timestamp, key: &[u8]) {
        let mut state = self.0.lock();
        state.bytes += size_bytes(key);
        state.keys.entry(at.0).or_default().push(key.to_vec());
        if state.bytes > BYTES_MAX {
            let newest = state.keys.last_key_value().map(|(at, _)| *at);
            state.lost_until = state.lost_until.max(newest);
            (state.keys, state.bytes) = (Map::new(), 0);
        }
    }

    /// Notes that any row may have changed, up to a timestamp.
    pub fn lose(&self, until: Timestamp) {
        let mut state = self.0.lock();
        state.lost_until = state.lost_until.max(Some(until.0));
    }

    pub(super) fn has_many(&self) -> bool {
        self.0.lock().bytes > BYTES_MAX / 4
    }

    /// Whether a reader may see a version that no refresh has taken.
    pub(super) fn has_changes(&self, sight: &Sight) -> bool {
        let state = self.0.lock();
        let mut unseen = state.keys.keys().chain(&state.lost_intents);
        state.lost_until.is_some() || unseen.any(|at| sight.sees(*at))
    }

    /// Takes the keys of the versions that a reader sees, sorted; `None` if not all of them are known.
    pub(super) fn take(&self, sight: &Sight, aborted: &[u64]) -> Option<Vec<Vec<u8>>> {
        let mut state = self.0.lock();
        let is_open = |at: &u64| !sight.sees(*at) && aborted.binary_search(at).is_err();
        let mut keys = Vec::new();
        state.keys.retain(|at, noted| {
            if !is_open(at) {
                keys.append(noted);
            }
            !noted.is_empty()
        });
        state.bytes -= keys.iter().map(|key| size_bytes(key)).sum::<usize>();
        let is_lost =
            state.lost_until.is_some() || state.lost_intents.iter().any(|at| sight.sees(*at));
        state.lost_intents.retain(is_open);
        if let Some(until) = state.lost_until.take_if(|until| *until <= sight.at) {
            state
                .lost_intents
                .extend(sight.hidden.iter().filter(|at| **at <= until && is_open(at)));
        }
        drop(state);
        keys.sort_unstable();
        keys.dedup();
        (!is_lost).then_some(keys)
    }
}
