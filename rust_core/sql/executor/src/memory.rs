//! A fragment's memory account. Operators reserve memory before they buffer rows. Reservations are taken from
//! the node's account in increments, and released with the fragment.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_memory::{Account, QueryMemory, Share, SpillFile};

/// The limit for one operator, because columns and hash tables use 32-bit row numbers and offsets.
const OPERATOR_BYTES_MAX: usize = 2 << 30;
/// An operator that holds less never spills, however full the account is.
const SPILLED_BYTES_MIN: usize = 1 << 20;

/// A fragment's memory use and limit, in bytes.
#[derive(Debug)]
pub(crate) struct Memory {
    used: usize,
    query: QueryMemory,
    share: Share,
    spilled: u64,
}

/// The memory that one operator holds.
#[derive(Debug)]
pub(crate) struct Reservation {
    operator: &'static str,
    bytes: usize,
}

impl Memory {
    /// The limit and the account of the whole query.
    pub fn of_query(&self) -> &QueryMemory {
        &self.query
    }

    /// An empty account with a query's limit.
    pub fn new(memory: &QueryMemory) -> Self {
        Self { used: 0, query: memory.clone(), share: memory.share(), spilled: 0 }
    }

    /// See `QueryMemory::demand_bytes`.
    pub fn demand_bytes(&self) -> usize {
        self.query.demand_bytes()
    }

    /// Bytes that the values of expressions may take.
    pub fn free(&self) -> usize {
        if self.query.account.is_some() { self.query.bytes } else { self.query.bytes - self.used }
    }

    /// Grows or shrinks a reservation to `bytes`.
    ///
    /// # Errors
    /// `53200` beyond the limit, or if the node's account is exhausted. The reservation is then
    /// unchanged.
    pub fn resize(&mut self, reservation: &mut Reservation, bytes: usize) -> Result<()> {
        let others = self.used - reservation.bytes;
        let exceeded = if bytes > OPERATOR_BYTES_MAX {
            Some((OPERATOR_BYTES_MAX, "an operator"))
        } else {
            let is_alone = self.query.account.is_none();
            (is_alone && bytes > self.query.bytes - others).then_some((self.query.bytes, "a query"))
        };
        if let Some((limit, owner)) = exceeded {
            let operator = reservation.operator;
            return Err(Error::new(sqlstate::OUT_OF_MEMORY, "out of memory")
                .with_detail(format!("{operator} needs more than the {limit} bytes of {owner}."))
                .with_hint("Select fewer rows or columns."));
        }
        self.share.cover(others + bytes)?;
        self.used = others + bytes;
        reservation.bytes = bytes;
        Ok(())
    }

    /// Like `resize`, for an operator that can spill. False means that it should; the reservation then
    /// stays as it was.
    ///
    /// # Errors
    /// As `resize`, for a size that is not worth spilling or if there are no spill files.
    pub fn try_resize(&mut self, reservation: &mut Reservation, bytes: usize) -> Result<bool> {
        if bytes > reservation.bytes && bytes > self.bytes_before_spilling(reservation) {
            return Ok(false);
        }
        self.resize(reservation, bytes).map(|()| true)
    }

    /// The size to which a reservation can grow before its operator should spill.
    pub fn bytes_before_spilling(&self, reservation: &Reservation) -> usize {
        self.spare_beside(reservation.bytes).max(reservation.bytes)
    }

    /// The bytes that an operator which holds nothing could take without spilling.
    pub fn spare_bytes(&self) -> usize {
        self.spare_beside(0)
    }

    /// Whether the node has temporary files.
    pub fn can_spill(&self) -> bool {
        self.query.account.as_ref().is_some_and(|account| account.spill_files().is_some())
    }

    fn spare_beside(&self, reserved_bytes: usize) -> usize {
        let account = self.query.account.as_ref().filter(|account| account.spill_files().is_some());
        let spare = |node_account: &Arc<Account>| {
            node_account.spare(reserved_bytes).min(OPERATOR_BYTES_MAX / 4 * 3)
        };
        account.map_or(usize::MAX, spare).max(SPILLED_BYTES_MIN)
    }

    /// Creates a temporary file, after `try_resize` has refused.
    ///
    /// # Errors
    /// Errors from the disk.
    pub fn spill_file(&self) -> Result<Arc<dyn SpillFile>> {
        self.query.mark_spilled();
        let files = self.query.account.as_deref().and_then(Account::spill_files);
        Ok(files.expect("spilling requires temporary files").create()?.into())
    }

    /// Counts bytes that were written to a temporary file.
    pub fn count_spilled(&mut self, bytes: usize) {
        self.spilled += bytes as u64;
    }

    /// The bytes that were written to temporary files.
    pub fn spilled_bytes(&self) -> u64 {
        self.spilled
    }

    /// Releases everything. All operators with reservations must have been dropped.
    pub fn forget(&mut self) {
        self.used = 0;
        self.share.release();
    }
}

impl Reservation {
    /// Empties the reservation, after its account has been dropped.
    pub fn forget(&mut self) {
        self.bytes = 0;
    }

    /// An empty reservation. `operator` is the name for error messages.
    pub fn new(operator: &'static str) -> Self {
        Self { operator, bytes: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_over_the_limit_fails_and_keeps_its_size() {
        let mut memory = Memory::new(&QueryMemory::alone(100));
        let (mut sort, mut join) = (Reservation::new("Sort"), Reservation::new("HashJoin"));
        memory.resize(&mut sort, 60).unwrap();
        memory.resize(&mut join, 40).unwrap();
        let error = memory.resize(&mut sort, 61).unwrap_err();
        assert_eq!(error.sqlstate, sqlstate::OUT_OF_MEMORY);
        assert!(error.detail.contains("Sort") && error.detail.contains("100"), "{}", error.detail);
        memory.resize(&mut join, 10).unwrap();
        memory.resize(&mut sort, 90).unwrap();
    }
    #[test]
    fn operator_memory_is_charged_to_the_nodes_account() {
        let account = Account::new(1 << 20);
        let query = QueryMemory::new(usize::MAX, account.clone());
        let (mut one, mut other) = (Memory::new(&query), Memory::new(&query));
        let (mut sort, mut join) = (Reservation::new("Sort"), Reservation::new("HashJoin"));
        one.resize(&mut sort, 600 << 10).unwrap();
        let error = other.resize(&mut join, 600 << 10).unwrap_err();
        assert!(error.hint.contains("--sql-memory"), "{}", error.hint);
        one.resize(&mut sort, 0).unwrap();
        other.resize(&mut join, 600 << 10).unwrap();
        drop((one, other));
        assert_eq!(account.held(), 0);
    }
}
