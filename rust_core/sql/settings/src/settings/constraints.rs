//! SET CONSTRAINTS: a transaction's overrides of when constraints are checked.

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_catalog::{Deferral, ForeignKey, Table};

use super::Settings;

/// A transaction's SET CONSTRAINTS state.
#[derive(Clone, Debug, Default)]
pub struct Constraints {
    /// Whether SET CONSTRAINTS ALL deferred them; `None` if it was not run.
    all: Option<bool>,
    /// Later overrides for single constraints, by OID.
    named: Map<u32, bool>,
    /// The foreign keys that the running statement neither checks nor defers (`Step::untouched`).
    untouched: Vec<u32>,
    /// Whether the statement copies a table's rows. Only `for_step` sets it.
    is_copy: bool,
    /// Whether all are skipped, actions too, as in the replica role.
    checks_none: bool,
}

impl Constraints {
    /// The foreign keys that the running statement skips.
    pub fn untouched(&self) -> &[u32] {
        &self.untouched
    }

    fn is_untouched(&self, key: &ForeignKey) -> bool {
        self.checks_none || self.untouched.contains(&key.oid) || self.is_copy && key.is_not_valid
    }

    /// This state as it applies to one step of a schema change.
    #[must_use]
    pub fn for_step(&self, untouched: &[u32], is_copy: bool) -> Self {
        Self { untouched: untouched.to_vec(), is_copy, ..self.clone() }
    }

    /// Whether the running statement defers a foreign key's check to the commit.
    pub fn defers(&self, key: &ForeignKey) -> bool {
        !self.is_untouched(key) && self.is_deferred(key.oid, key.deferral)
    }

    /// Whether the constraint of the foreign key, index or trigger with this OID is deferred.
    pub fn is_deferred(&self, oid: u32, deferral: Deferral) -> bool {
        let specified = self.named.get(&oid).copied().or(self.all);
        match deferral {
            _ if self.is_copy => false,
            Deferral::Never => false,
            Deferral::Possible => specified.unwrap_or(false),
            Deferral::Initial => specified.unwrap_or(true),
        }
    }

    /// The value of `Query::switched` for a write that uses these tables.
    pub fn switched(&self, tables: &[Arc<Table>]) -> Vec<u32> {
        if self.all.is_none()
            && self.named.is_empty()
            && self.untouched.is_empty()
            && !self.checks_none
            && !self.is_copy
        {
            return Vec::new();
        }
        let keys = tables.iter().flat_map(|table| &table.foreign_keys);
        let is_switched = |key: &&ForeignKey| {
            let is_passed_over = self.defers(key) || self.is_untouched(key);
            is_passed_over != (key.deferral == Deferral::Initial)
        };
        let parents =
            tables.iter().filter(|table| self.checks_none && !table.referenced_by.is_empty());
        let indexes = tables.iter().flat_map(|table| table.checked_keys()).filter(|index| {
            self.is_deferred(index.oid, index.deferral()) != (index.deferral() == Deferral::Initial)
        });
        keys.filter(is_switched)
            .map(|key| key.oid)
            .chain(indexes.map(|index| index.oid))
            .chain(parents.map(|table| table.oid))
            .collect()
    }
}

impl Settings {
    /// The transaction's SET CONSTRAINTS state.
    pub fn constraints(&self) -> &Constraints {
        &self.transaction.constraints
    }

    /// Sets the foreign keys that the next statement skips.
    pub fn leave_untouched(&mut self, keys: Vec<u32>) {
        self.transaction.constraints.untouched = keys;
    }

    /// Notes whether the next statement ignores foreign keys, and returns that.
    pub fn skip_checks_of(&mut self, writes_rows: bool) -> bool {
        let checks_none = writes_rows && self.skips_foreign_keys();
        self.transaction.constraints.checks_none = checks_none;
        checks_none
    }

    /// Applies SET CONSTRAINTS to the constraints with these OIDs, or to all if `named` is `None`.
    pub fn set_constraints(&mut self, named: Option<&[u32]>, deferred: bool) {
        let specified = &mut self.transaction.constraints;
        match named {
            None => *specified = Constraints { all: Some(deferred), ..Constraints::default() },
            Some(named) => specified.named.extend(named.iter().map(|oid| (*oid, deferred))),
        }
    }
}
