//! Deferred constraints, which are checked at commit, and SET CONSTRAINTS.
//!
//! The session records only which keys may need a check; the driver holds the writes. Keys stay
//! recorded until commit, because ROLLBACK TO can make them pending again.

use phantom_base::Set;
use phantom_exec::ForeignKeyChecks;
use phantom_query::catalog::ForeignKey;
use phantom_sql::schema::Step;
use phantom_sql::schema::foreign_keys::{due, due_triggers};
use phantom_sql::settings::Settings;
use phantom_sql::statement::{Body, Discard, Prepared, Utility};

use super::super::transaction::Transaction;

impl Transaction {
    /// Records the deferred keys that a statement may violate, for checking at commit.
    pub(in crate::pg) fn note_due(&mut self, settings: &Settings, statement: &Prepared) {
        let Body::Query(planned) = &statement.body else { return };
        if !planned.query.is_write() {
            return;
        }
        let constraints = statement.constraints(settings.constraints());
        let keys = planned.tables.iter().flat_map(|table| &table.foreign_keys);
        let is_owed = |key: &&ForeignKey| {
            // Skip the keys of a parent that is only looked up: their own parents are not in the
            // plan.
            constraints.defers(key) && planned.tables.iter().any(|table| table.oid == key.parent)
        };
        self.owed.extend(keys.filter(is_owed).map(|key| key.oid));

        // The action of a foreign key may repeat a value too.
        let indexes = planned.tables.iter().flat_map(|table| table.deferrable_keys());
        for index in indexes.filter(|it| constraints.is_deferred(it.oid, it.deferral())) {
            let checks = ForeignKeyChecks::of_statement(&planned.query, &planned.tables);
            self.owed.extend((checks.duplicates || checks.children).then_some(index.oid));
        }
    }

    /// The steps that follow a utility statement, as part of it.
    pub(in crate::pg) fn steps_of(&self, settings: &Settings, utility: &Utility) -> Vec<Step> {
        let step = match utility {
            Utility::Vacuum { steps, .. } => return steps.clone(),
            Utility::ImportSnapshot(name) => {
                let name = name.replace('\'', "''");
                Some(Step::of(format!("SELECT WHERE phantom.import_snapshot('{name}') IS NULL")))
            }
            Utility::Constraints { named, deferred: false } => {
                let listed = |mut oids: Set<u32>| {
                    oids.retain(|oid| named.as_ref().is_none_or(|named| named.contains(oid)));
                    Some(oids).filter(|it| !it.is_empty())
                };
                let triggers =
                    listed(self.deferred_triggers.triggers()).map(|it| due_triggers(&it));
                let keys = listed(self.owed.clone()).map(|it| due(&it));
                return triggers.into_iter().chain(keys).collect();
            }
            Utility::Discard(Discard::All) if settings.uses_temporary() => {
                Some(Step::of("DISCARD TEMP".to_owned()))
            }
            _ => None,
        };
        step.into_iter().collect()
    }

    /// Returns the step that checks all deferred keys before commit, and stops deferring.
    pub(super) fn take_deferred_check(&mut self, settings: &mut Settings) -> Option<Step> {
        let owed = std::mem::take(&mut self.owed);
        settings.set_constraints(None, false);
        (!owed.is_empty()).then(|| due(&owed))
    }
}
