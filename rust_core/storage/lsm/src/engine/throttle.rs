//! Slows writes down to the rate that compaction sustains, long before they would have to stop.
//!
//! Under pressure (`compact/shape.rs`) each written byte has a *price*: the bytes that merges must
//! process in return. Merges pay continuously, and new writes wait while too much is owed. The price
//! doubles with each eighth of the pressure, so level 0 settles at the depth at which the price
//! equals the write amplification. This needs neither a clock nor an estimate of the disk's speed.
//!
//! Small and large writes have separate debts, and merges pay the small ones' first. So a bulk load
//! does not delay short transactions.
//!
//! The debt is forgiven when no compaction is due or one fails, since nothing would pay it.

use std::time::Duration;

use phantom_base::sync::{Condvar, Mutex};

use crate::compact::shape::FULL;

/// How often the price doubles between no pressure and a stall.
const DOUBLINGS: u64 = 8;
/// Merges report their progress this often for each full table.
const STEPS_PER_TABLE: u64 = 64;
/// The highest cost of one write, in full tables. This bounds the wait after a very large write.
const COST_TABLES_MAX: u64 = 8;
/// The debt that small writes may run up, in full tables. It lets them continue while merges sync, which pays
/// off no debt.
const SMALL_DEBT_TABLES: u64 = 1;
/// From this debt of large writes on, in full tables, small writes wait too.
const LARGE_DEBT_TABLES: u64 = 24;
/// The most that either kind of write can owe, in full tables.
const OWED_TABLES_MAX: u64 = 32;
/// While both kinds owe, large writes get one part in this many of each payment.
const LARGE_PART: u64 = 4;

/// Which new writes an engine can take now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum WritePressure {
    /// Background work keeps up.
    #[default]
    Free = 0,
    /// Compactions are behind, but have paid for all writes so far. Few bytes should be in flight.
    Paced = 1,
    /// Large writes must wait.
    LargeWait = 2,
    /// All writes must wait.
    AllWait = 3,
}

pub(super) struct Throttle {
    /// The unit of progress, and the amount that large writes may owe without a wait.
    step_bytes: u64,
    account: Mutex<Account>,
    paid: Condvar,
}

#[derive(Default)]
struct Account {
    /// The debts of small and of large writes.
    small_bytes: u64,
    large_bytes: u64,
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

    /// The size from which a write is large.
    pub fn large_write_bytes(&self) -> u64 {
        self.step_bytes.div_ceil(4)
    }

    fn bytes_of(&self, tables: u64) -> u64 {
        self.step_bytes.saturating_mul(STEPS_PER_TABLE * tables)
    }

    /// Records writes.
    pub fn charge(&self, batches: &[&[u8]], pressure: u64) {
        if pressure == 0 {
            return;
        }
        let Account { small_bytes, large_bytes, .. } = &mut *self.account.lock();
        for bytes in batches.iter().map(|batch| batch.len() as u64) {
            let cost = bytes << (pressure * DOUBLINGS).div_ceil(FULL);
            let is_large = bytes >= self.large_write_bytes();
            let owed = if is_large { &mut *large_bytes } else { &mut *small_bytes };
            *owed += cost.min(self.bytes_of(COST_TABLES_MAX));
            *owed = self.bytes_of(OWED_TABLES_MAX).min(*owed);
        }
    }

    fn is_overdrawn(&self, account: &Account) -> bool {
        account.is_paying
            && (account.large_bytes > self.step_bytes
                || account.small_bytes > self.bytes_of(SMALL_DEBT_TABLES))
    }

    /// The writes that the debts hold back.
    pub fn write_pressure(&self, pressure: u64) -> WritePressure {
        if pressure == 0 {
            return WritePressure::Free;
        }
        let account = self.account.lock();
        if !self.is_overdrawn(&account) {
            WritePressure::Paced
        } else if account.small_bytes > self.bytes_of(SMALL_DEBT_TABLES)
            || account.large_bytes > self.bytes_of(LARGE_DEBT_TABLES)
        {
            WritePressure::AllWait
        } else {
            WritePressure::LargeWait
        }
    }

    /// Waits until merges have paid for earlier writes, at most `timeout`.
    pub fn wait(&self, timeout: Duration) {
        self.paid.wait_while_for(
            &mut self.account.lock(),
            |account| self.is_overdrawn(account),
            timeout,
        );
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
        let for_small = account.small_bytes.min(paid - account.large_bytes.min(paid / LARGE_PART));
        account.small_bytes -= for_small;
        account.large_bytes = account.large_bytes.saturating_sub(paid - for_small);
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
