//! `phantom.lock_token()`: tells a reader whether a row was locked for writing between two reads.
//!
//! A row's version shows only committed writes. A cache also needs to know of those that were rolled
//! back, since their transaction may have computed a value from them. So a read gives each of its keys
//! a random token, and a request for a write lock removes it. Equal tokens prove that there was no such
//! request in between. Tokens are also lost with leadership, and when there are too many.

use phantom_base::{Error, Map, Timestamp};
use phantom_functions::builtins::cache::key_hash;
use phantom_mvcc::{Mode, RequestId};

use super::locks::not_available;
use super::schema::schema_key_in;
use crate::leader::active::Job;
use crate::leader::{Context, GroupLeader};

/// A token lasts until at least this many other keys of its group were watched.
const GENERATION_KEYS: usize = 64 << 10;

/// Tokens by the hashes of their keys. A collision only removes a token needlessly.
#[derive(Debug, Default)]
pub(in crate::leader) struct Watches {
    young: Map<u64, u64>,
    old: Map<u64, u64>,
}

impl Watches {
    /// The token of a key, which becomes `fresh` if it has none.
    fn token(&mut self, key: &[u8], fresh: u64) -> u64 {
        let hash = key_hash(key);
        let token = self.young.remove(&hash).or_else(|| self.old.remove(&hash)).unwrap_or(fresh);
        if self.young.len() >= GENERATION_KEYS {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(hash, token);
        token
    }

    /// Removes the tokens of the keys that a request wants to lock for writing.
    pub(in crate::leader) fn note_locks(&mut self, wanted: &[(Vec<u8>, Mode)]) {
        let written = wanted.iter().filter(|(_, mode)| mode.conflicts(Mode::Share));
        self.note_writes(written.map(|(key, _)| key.as_slice()));
    }

    /// Removes the tokens of keys that are about to be written.
    pub(in crate::leader) fn note_writes<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        if self.young.is_empty() && self.old.is_empty() {
            return;
        }
        for key in keys {
            let hash = key_hash(key);
            self.young.remove(&hash);
            self.old.remove(&hash);
        }
    }
}

impl GroupLeader {
    /// Gives a read that calls `phantom.lock_token()` the token of its rows and its table. Returns the
    /// open intents of other transactions, which stand for locks and so must not cover the rows.
    ///
    /// # Errors
    /// `55P03` if another transaction has locked a row or the table for writing, or waits to.
    pub(in crate::leader) fn watch_locks(
        &mut self,
        context: &Context<'_>,
        request: RequestId,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Timestamp>, Error> {
        let set = self.set();
        let active = &mut self.active[request];
        let (owner, is_at_leader) = (active.scope.owner, active.scope.staleness.is_none());
        let Job::Point(job) = &mut active.job else { return Ok(Vec::new()) };
        let table = job.tables().first().filter(|_| is_at_leader && job.watches_locks());
        let Some(table) = table else { return Ok(Vec::new()) };
        let keys = [keys, &[schema_key_in(set, table.oid)]].concat();
        if keys.iter().any(|key| self.lock_table.is_taken(owner, key, Mode::Share)) {
            return Err(not_available(&table.name));
        }
        let volatile_state = job.draws_mut();
        let mut sum = 0_u64;
        for key in &keys {
            sum = sum.wrapping_add(self.watches.token(key, volatile_state.next_u64()));
        }
        volatile_state.set_lock_token(sum);
        Ok(self.transactions.intents_of_others(active, context.shared.horizon.pending(self.group)))
    }
}

#[cfg(test)]
mod tests {
    use super::{GENERATION_KEYS, Mode, Watches};

    #[test]
    fn only_a_write_lock_on_its_key_changes_a_token() {
        let mut watches = Watches::default();
        assert_eq!(watches.token(b"a", 1), 1);
        watches.note_locks(&[(b"a".to_vec(), Mode::Share), (b"b".to_vec(), Mode::Update)]);
        assert_eq!(watches.token(b"a", 2), 1);
        watches.note_locks(&[(b"a".to_vec(), Mode::NoKeyUpdate)]);
        assert_eq!(watches.token(b"a", 3), 3);
    }

    #[test]
    fn the_tokens_that_were_read_longest_ago_are_dropped() {
        let mut watches = Watches::default();
        watches.token(b"cold", 1);
        watches.token(b"hot", 1);
        for number in 0..2 * GENERATION_KEYS {
            watches.token(&number.to_be_bytes(), 0);
            assert_eq!(watches.token(b"hot", 2), 1);
        }
        assert_eq!(watches.token(b"cold", 2), 2);
        assert!(watches.young.len() + watches.old.len() <= 2 * GENERATION_KEYS);
    }
}
