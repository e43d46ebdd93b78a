//! SET CONSTRAINTS: a transaction's overrides of when foreign keys are checked.

use phantom_base::Map;
use phantom_base::sync::Arc;

use super::Settings;
use crate::bound::{Command, Query};
use crate::catalog::{Deferral, ForeignKey, Table};
use crate::statement::{Body, Planned, Prepared};

/// What a transaction has said of when its constraints are checked.
#[derive(Clone, Debug, Default)]
pub struct Constraints {
    /// Whether ALL are deferred, if that was said.
    all: Option<bool>,
    /// What was said since of single ones, by their OIDs.
    named: Map<u32, bool>,
    /// Those that the running statement neither checks nor leaves to the commit (`Step::untouched`).
    untouched: Vec<u32>,
}

impl Constraints {
    /// Whether the running statement leaves a foreign key to the commit.
    pub fn defers(&self, key: &ForeignKey) -> bool {
        let said = self.named.get(&key.oid).copied().or(self.all);
        match key.deferral {
            _ if self.untouched.contains(&key.oid) => false,
            Deferral::Never => false,
            Deferral::Possible => said.unwrap_or(false),
            Deferral::Initial => said.unwrap_or(true),
        }
    }

    /// Those foreign keys of some tables that are checked at another time than at first.
    fn switched(&self, tables: &[Arc<Table>]) -> Vec<u32> {
        if self.all.is_none() && self.named.is_empty() && self.untouched.is_empty() {
            return Vec::new();
        }
        let keys = tables.iter().flat_map(|table| &table.foreign_keys);
        let is_switched = |key: &&ForeignKey| {
            let is_passed_over = self.defers(key) || self.untouched.contains(&key.oid);
            is_passed_over != (key.deferral == Deferral::Initial)
        };
        keys.filter(is_switched).map(|key| key.oid).collect()
    }
}

impl Settings {
    /// When the transaction checks its constraints.
    pub fn constraints(&self) -> &Constraints {
        &self.transaction.constraints
    }

    /// Says which foreign keys are no matter of the next statement.
    pub fn leave_untouched(&mut self, keys: Vec<u32>) {
        self.transaction.constraints.untouched = keys;
    }

    /// Says when it does: of some, by their OIDs, or of all.
    pub fn set_constraints(&mut self, named: Option<&[u32]>, deferred: bool) {
        let said = &mut self.transaction.constraints;
        match named {
            None => *said = Constraints { all: Some(deferred), ..Constraints::default() },
            Some(named) => said.named.extend(named.iter().map(|oid| (*oid, deferred))),
        }
    }
}

impl Prepared {
    /// A write as a transaction runs it that checks foreign keys at other times than they say; `None` where that
    /// makes no difference.
    pub fn switched(&self, constraints: &Constraints) -> Option<Self> {
        let Body::Query(planned) = &self.body else { return None };
        if !planned.query.is_write()
            || matches!(planned.query.command, Command::Settle(_) | Command::Analyze(_))
        {
            return None;
        }
        let switched = constraints.switched(&planned.tables);
        if switched.is_empty() {
            return None;
        }
        let query = Query { switched, ..Query::clone(&planned.query) };
        let body = Body::Query(Arc::new(Planned::new(query, planned.tables.clone())));
        Some(Self { body, ..self.clone() })
    }
}
