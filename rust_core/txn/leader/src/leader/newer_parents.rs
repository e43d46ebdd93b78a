//! The check of an INSERT's parents against its transaction's snapshot.

use phantom_executor::StoredRow;
use phantom_mvcc::Mode;

use super::active::{Active, Job};
use super::transactions::Transactions;

/// Whether an INSERT has found a parent that has changed since its snapshot. The snapshot may lack that row, which
/// only execution in steps finds out.
pub(super) fn has_newer_parent(
    active: &Active,
    transactions: &Transactions,
    found: &[Option<StoredRow>],
) -> bool {
    let Job::Point(job) = &active.job else { return false };
    if !active.scope.has_snapshot() || !job.is_insert() {
        return false;
    }
    let parents =
        job.latched_keys().into_iter().zip(found).filter(|((_, mode), _)| *mode == Mode::KeyShare);
    transactions.is_beyond_snapshot(active, parents.filter_map(|(_, row)| row.as_ref()))
}
