//! Proxy locks, which let a shard check foreign keys to a reference table without a second group in the commit.
//!
//! Each shard has a lock key for each row of such a table, and one for the table. A statement that is pinned to
//! the shard reads a parent from its node's replica, and locks only the proxies. A statement that removes a
//! parent, or locks it FOR UPDATE, locks its proxies in all shards of its children.
//!
//! ```text
//!                      the row's proxy   the table's proxy
//! adding a child       KEY SHARE         KEY SHARE
//! removing parents     UPDATE            SHARE
//! removing very many                     UPDATE
//! ```
//!
//! The child's statement locks after it has read. A removal that may have ended in between makes it read again
//! under its locks. The table's proxy shows the leader whether a removal is under way.

use phantom_base::Timestamp;
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::Mode;
use phantom_mvcc::key::RelationId;

use super::work::RowLock;

/// A statement that removes more rows of one table locks the table's proxy alone.
const ROWS_MAX: usize = 1_024;

/// The proxy of a row in a shard. An empty `key` gives that of the table.
pub fn proxy(set: u32, table: u32, key: &[u8]) -> Vec<u8> {
    RelationId::proxies(set).key(&[&table.to_be_bytes(), key].concat())
}

/// Whether a storage key is a proxy.
pub fn is_proxy(key: &[u8]) -> bool {
    RelationId::parse(key)
        .is_some_and(|(relation, _)| relation == RelationId::proxies(relation.set))
}

/// The locks that keep a shard from adding children of these rows of a table.
pub fn locks_of_removal(set: u32, table: u32, rows: &[(&[u8], WaitPolicy)]) -> Vec<RowLock> {
    // Expecting no row makes these ordinary locks.
    let lock = |key: &[u8], mode, wait_policy| RowLock {
        key: proxy(set, table, key),
        version: Some(Timestamp::MIN),
        mode,
        // SKIP LOCKED has to wait: its next run could not tell which row was taken.
        wait_policy: if wait_policy == WaitPolicy::Fail { wait_policy } else { WaitPolicy::Wait },
    };
    let wait_policy = rows.first().map_or(WaitPolicy::Wait, |(_, wait_policy)| *wait_policy);
    if rows.len() > ROWS_MAX {
        return vec![lock(&[], Mode::Update, wait_policy)];
    }
    let of_rows = rows.iter().map(|(key, wait_policy)| lock(key, Mode::Update, *wait_policy));
    of_rows.chain([lock(&[], Mode::Share, wait_policy)]).collect()
}
