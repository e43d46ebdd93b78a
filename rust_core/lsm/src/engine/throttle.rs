//! Slows writes down to the rate that compaction sustains, long before they would have to stop.
//!
//! Under pressure (`compact/shape.rs`) each written byte has a *price*: the bytes that merges must
//! process in return. Merges pay continuously, and a write waits while too much is owed. The price
//! doubles with each eighth of the pressure, so level 0 settles at the depth at which the price
//! equals the write amplification. This needs neither a clock nor an estimate of the disk's speed.
//!
//! The debt is forgiven when no compaction is due or one fails, since nothing would pay it.

use std::time::Duration;

use phantom_base::sync::{Condvar, Mutex};

use crate::compact::shape::FULL;

/// How often the price doubles between no pressure and a stall.
const DOUBLINGS: u64 = 8;
/// Merges report their progress this often for each full table.
const STEPS_PER_TABLE: u64 = 64;
/// The most that can be owed, in full tables. This bounds the wait after one very large write.
const OWED_TABLES_MAX: u64 = 4;

pub(super) struct Throttle {
    /// The unit of progress, and the amount that may be owed without a wait.
    step_bytes: u64,
    account: Mutex<Account>,
    paid: Condvar,
}

#[derive(Default)]
struct Account {
    owed_bytes: u64,
    /// Whether merges are running, or the next one is about to.
    is_paying: bool,
    /// The size of the running merges' inputs.
    input_bytes: u64,
}

impl Throttle {
    pub fn new(table_bytes: u64) -> Self {
        let step_bytes = table_bytes.div_ceil(STEPS_PER_TABLE);
        Self { step_bytes, account: Mutex::default(), paid: Condvar::new() }
    }

    /// Records a write.
    pub fn charge(&self, bytes: u64, pressure: u64) {
        if pressure > 0 {
            let cost = bytes << (pressure * DOUBLINGS).div_ceil(FULL);
            let most = self.step_bytes.saturating_mul(STEPS_PER_TABLE * OWED_TABLES_MAX);
            let mut account = self.account.lock();
            account.owed_bytes = (account.owed_bytes + cost).min(most);
        }
    }

    fn is_overdrawn(&self, account: &Account) -> bool {
        account.is_paying && account.owed_bytes > self.step_bytes
    }

    /// Whether the next write should wait.
    pub fn is_closed(&self, pressure: u64) -> bool {
        pressure > 0 && self.is_overdrawn(&self.account.lock())
    }

    /// Waits until merges have paid for earlier writes, at most `timeout`.
    pub fn wait(&self, timeout: Duration) {
        self.paid.wait_while_for(&mut self.account.lock(), |it| self.is_overdrawn(it), timeout);
    }

    /// Lets writes pass until the next merge begins, unless one is running.
    pub fn forgive(&self) {
        let mut account = self.account.lock();
        if account.input_bytes == 0 {
            *account = Account::default();
            self.paid.notify_all();
        }
    }

    /// Registers a merge, unless the inputs of all running merges would then exceed `room_bytes`.
    pub fn begin_merge(&self, input_bytes: u64, room_bytes: u64) -> Option<Progress<'_>> {
        let mut account = self.account.lock();
        if account.input_bytes + input_bytes > room_bytes {
            return None;
        }
        account.is_paying = true;
        account.input_bytes += input_bytes;
        Some(Progress { throttle: self, input_bytes, unreported_bytes: 0 })
    }
}

/// A running merge.
pub(super) struct Progress<'a> {
    throttle: &'a Throttle,
    input_bytes: u64,
    unreported_bytes: u64,
}

impl Progress<'_> {
    /// Counts the bytes of a processed entry.
    #[inline]
    pub fn add(&mut self, bytes: u64) {
        self.unreported_bytes += bytes;
        if self.unreported_bytes >= self.throttle.step_bytes {
            self.report();
        }
    }

    fn report(&mut self) {
        let paid = std::mem::take(&mut self.unreported_bytes);
        let mut account = self.throttle.account.lock();
        account.owed_bytes = account.owed_bytes.saturating_sub(paid);
        if !self.throttle.is_overdrawn(&account) {
            self.throttle.paid.notify_all();
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.throttle.account.lock().input_bytes -= self.input_bytes;
        self.report();
    }
}
