//! Reads on a thread that other work is waiting for. They never wait for the disk, and end at a budget.
//!
//! The budget belongs to the thread, so the code between the caller of `within` and the engine need not pass
//! it along.

use std::cell::Cell;
use std::io;

use crate::error::{Error, Result};

/// Copying this many bytes of values costs as much as visiting one entry.
const BYTES_PER_ENTRY: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Budget {
    Unlimited,
    Entries(usize),
    Spent,
}

thread_local! {
    static BUDGET: Cell<Budget> = const { Cell::new(Budget::Unlimited) };
}

/// Runs `work`, whose reads may visit at most `entries` entries. Returns `None` if a read was refused, even
/// if `work` has ignored that error.
pub fn within<T>(entries: usize, work: impl FnOnce() -> T) -> Option<T> {
    struct Restore(Budget);
    impl Drop for Restore {
        fn drop(&mut self) {
            BUDGET.set(self.0);
        }
    }

    let _restore = Restore(BUDGET.replace(Budget::Entries(entries)));
    let result = work();
    (BUDGET.get() != Budget::Spent).then_some(result)
}

/// Whether this thread is inside `within`.
pub fn is_active() -> bool {
    BUDGET.get() != Budget::Unlimited
}

/// Ends the budget, because the work needs something slow.
#[cold]
pub fn refuse() -> Error {
    debug_assert!(is_active(), "only a brief read can be refused");
    BUDGET.set(Budget::Spent);
    Error::Io { what: "a brief read".to_owned(), kind: io::ErrorKind::WouldBlock }
}

/// Charges one entry with a value of this size.
///
/// # Errors
/// `WouldBlock` beyond the budget.
pub fn spend(value_bytes: usize) -> Result<()> {
    match BUDGET.get() {
        Budget::Unlimited => {}
        Budget::Entries(left) => BUDGET.set(Budget::Entries(
            left.checked_sub(1 + value_bytes / BYTES_PER_ENTRY).ok_or_else(refuse)?,
        )),
        Budget::Spent => return Err(refuse()),
    }
    Ok(())
}
