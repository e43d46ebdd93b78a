//! Keeps a statement that starts again from taking or releasing its session-level advisory locks twice.
//!
//! Such locks do not roll back. So each call of an undone attempt stands for one equal call of the next attempt.

use phantom_base::Map;
use phantom_statement::internal_requests::AdvisoryKey;

/// A lock, and whether it is shared.
type Lock = (AdvisoryKey, bool);

/// The session-level locks that were taken under restart points.
#[derive(Default)]
pub struct RepeatedLocks {
    /// The running statements that can start again, innermost last.
    statements: Vec<Statement>,
}

#[derive(Default)]
struct Statement {
    /// The position of its restart point among the savepoints.
    savepoint: usize,
    /// Whether it has undone an attempt, and has not begun the next.
    is_undone: bool,
    /// How often its current attempt has taken each lock.
    taken: Map<Lock, u32>,
    /// The locks of undone attempts that no call has taken over.
    spare: Map<Lock, u32>,
    /// Like `taken` and `spare`, for its releases of the locks that the session held before.
    released: Map<Lock, u32>,
    spare_releases: Map<Lock, u32>,
}

fn take_one(counts: &mut Map<Lock, u32>, lock: Lock) -> bool {
    counts.get_mut(&lock).filter(|count| **count > 0).map(|count| *count -= 1).is_some()
}

fn add_all(counts: &mut Map<Lock, u32>, more: Map<Lock, u32>) {
    for (lock, count) in more {
        *counts.entry(lock).or_default() += count;
    }
}

impl RepeatedLocks {
    /// Begins an attempt at the restart point with this position.
    pub fn begin(&mut self, savepoint: usize) {
        let undone = self.statements.pop_if(|statement| statement.is_undone).unwrap_or_default();
        self.statements.push(Statement { savepoint, is_undone: false, ..undone });
    }

    /// Undoes the attempt that began at a restart point.
    pub fn undo(&mut self, savepoint: usize) {
        if let Some(inner) = self.statements.last_mut() {
            inner.is_undone = false;
        }
        self.end(savepoint + 1);
        if let Some(statement) = self.statements.last_mut() {
            add_all(&mut statement.spare, std::mem::take(&mut statement.taken));
            add_all(&mut statement.spare_releases, std::mem::take(&mut statement.released));
            statement.is_undone = true;
        }
    }

    /// Ends the statements from a savepoint on. One that was undone there is about to begin again.
    pub fn end(&mut self, savepoint: usize) {
        let ends = |statement: &mut Statement| {
            statement.savepoint > savepoint
                || statement.savepoint == savepoint && !statement.is_undone
        };
        while let Some(ended) = self.statements.pop_if(ends) {
            if let Some(around) = self.statements.last_mut() {
                add_all(&mut around.taken, ended.taken);
                add_all(&mut around.taken, ended.spare);
                add_all(&mut around.released, ended.released);
                add_all(&mut around.released, ended.spare_releases);
            }
        }
    }

    /// Records a call that has got a lock. Returns whether it takes over one from an undone attempt.
    pub fn lock(&mut self, lock: Lock) -> bool {
        let Some(innermost) = self.statements.last_mut() else { return false };
        *innermost.taken.entry(lock).or_default() += 1;
        self.statements.iter_mut().rev().any(|statement| take_one(&mut statement.spare, lock))
    }

    /// Takes over a release from an undone attempt, if there is one. The call must then not release the lock again.
    pub fn take_release(&mut self, lock: Lock) -> bool {
        self.statements
            .iter_mut()
            .rev()
            .any(|statement| take_one(&mut statement.spare_releases, lock))
    }

    /// Records a call that has released a lock once, or has taken a release over.
    pub fn unlock(&mut self, lock: Lock) {
        if !self.statements.iter_mut().rev().any(|statement| take_one(&mut statement.taken, lock))
            && let Some(innermost) = self.statements.last_mut()
        {
            *innermost.released.entry(lock).or_default() += 1;
        }
    }
}
