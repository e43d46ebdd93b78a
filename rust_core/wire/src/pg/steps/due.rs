//! Deferred constraints, which are checked at commit, and SET CONSTRAINTS.
//!
//! The session records only which keys may need a check; the driver holds the writes. Keys stay
//! recorded until commit, because ROLLBACK TO can make them pending again.

use phantom_base::Set;
use phantom_exec::ForeignKeyChecks;
use phantom_query::bound::{Command, Query};
use phantom_query::catalog::{ForeignKey, Table};
use phantom_sql::schema::Step;
use phantom_sql::schema::foreign_keys::{due, due_triggers};
use phantom_sql::settings::Settings;
use phantom_sql::statement::{Body, Discard, Planned, Prepared, Utility};

use super::super::transaction::Transaction;

/// The checks that a write may need. Its partitions may be chosen later, and have keys of their own.
fn possible_checks(planned: &Planned) -> ForeignKeyChecks {
    let own = ForeignKeyChecks::of_statement(&planned.query, &planned.tables);
    let has_partitions = planned.written_tables().any(|it| it.partitioning.is_some());
    let only_adds =
        |it: &Query| matches!(&it.command, Command::Insert(insert) if insert.update.is_none());
    ForeignKeyChecks {
        parents: own.parents || has_partitions,
        children: own.children || has_partitions && !planned.query.writes().all(only_adds),
        duplicates: own.duplicates || has_partitions,
    }
}

/// Whether a write may violate a foreign key of one of its tables, on a side that is not disabled.
fn may_violate(planned: &Planned, child: &Table, key: &ForeignKey) -> bool {
    // The parents of a table that is only looked up are not in the plan.
    if planned.tables.iter().all(|table| table.oid != key.parent) {
        return false;
    }
    let is_written = || {
        planned
            .written_tables()
            .any(|it| it.oid == child.oid || it.partitioning.is_some() && child.partition.is_some())
    };
    let may_cascade = || child.foreign_keys.iter().any(|it| !it.disabled.parent);
    if possible_checks(planned).children {
        !key.disabled.parent || key.checks_new_rows() && (is_written() || may_cascade())
    } else {
        key.checks_new_rows() && is_written()
    }
}

impl Transaction {
    /// Records the deferred keys that a statement may violate, for checking at commit.
    pub(in crate::pg) fn note_due(&mut self, settings: &Settings, statement: &Prepared) {
        let Body::Query(planned) = &statement.body else { return };
        if !planned.query.is_write() {
            return;
        }
        let constraints = statement.constraints(settings.constraints());
        for table in &planned.tables {
            let keys = table.foreign_keys.iter().filter(|key| constraints.defers(key));
            for key in keys.filter(|key| may_violate(planned, table, key)) {
                self.owed.insert(key.oid);
                self.owed_by_parents.extend(possible_checks(planned).children.then_some(key.oid));
            }
        }

        // The action of a foreign key may repeat a value too.
        let indexes = planned.tables.iter().flat_map(|table| table.deferrable_keys());
        for index in indexes.filter(|it| constraints.is_deferred(it.oid, it.deferral())) {
            let checks = possible_checks(planned);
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
