//! Deferred constraints, which are checked at commit, and SET CONSTRAINTS.
//!
//! The session records only which keys may need a check; the driver holds the writes. Keys stay
//! recorded until commit, because ROLLBACK TO can make them pending again.

use phantom_base::{Error, Set, sqlstate};
use phantom_catalog::{ForeignKey, Table};
use phantom_executor::ForeignKeyChecks;
use phantom_ir::bound::{Command, Query};
use phantom_settings::Settings;
use phantom_statement::routine::staged::Verb;
use phantom_statement::schema::Step;
use phantom_statement::schema::foreign_keys::{BY_OID, TRIGGERS_BY_OID, due, due_triggers};
use phantom_statement::{Body, Discard, Planned, Prepared, Utility};

use super::super::PgSession;
use super::super::transaction::Transaction;

/// Whether a write changes no existing row.
fn only_adds(write: &Query) -> bool {
    matches!(&write.command, Command::Insert(insert) if insert.update.is_none())
}

/// The checks that a write may need. Its partitions may be chosen later, and have keys of their own.
fn possible_checks(planned: &Planned) -> ForeignKeyChecks {
    let checks = ForeignKeyChecks::of_statement(&planned.query, &planned.tables);
    let has_partitions = planned.written_tables().any(|table| table.partitioning.is_some());
    ForeignKeyChecks {
        parents: checks.parents || has_partitions,
        children: checks.children || has_partitions && !planned.query.writes().all(only_adds),
        duplicates: checks.duplicates || has_partitions,
    }
}

/// Whether a write may violate a foreign key of one of its tables, on a side that is not disabled.
fn may_violate(planned: &Planned, child: &Table, key: &ForeignKey) -> bool {
    // The parents of a table that is only looked up are not in the plan.
    if planned.tables.iter().all(|table| table.oid != key.parent) {
        return false;
    }
    let is_plain_values = || {
        planned.written_tables().any(|table| {
            table.oid == child.oid || table.partitioning.is_some() && child.partition.is_some()
        })
    };
    let may_cascade = || child.foreign_keys.iter().any(|other| !other.disabled.parent);
    if possible_checks(planned).children {
        !key.disabled.parent || key.checks_new_rows() && (is_plain_values() || may_cascade())
    } else {
        key.checks_new_rows() && is_plain_values()
    }
}

/// The OIDs of the deferred keys that a statement may violate, each with whether it may lose a parent.
fn endangered_keys(settings: &Settings, statement: &Prepared) -> Vec<(u32, bool)> {
    let mut endangered = Vec::new();
    let Body::Query(planned) = &statement.body else { return endangered };
    if !planned.query.is_write() {
        return endangered;
    }
    let constraints = statement.constraints(settings.constraints());
    for table in &planned.tables {
        let keys = table.foreign_keys.iter().filter(|key| constraints.defers(key));
        for key in keys.filter(|key| may_violate(planned, table, key)) {
            endangered.push((key.oid, possible_checks(planned).children));
        }
    }

    // The action of a foreign key may repeat a value too.
    let indexes = planned.tables.iter().flat_map(|table| table.checked_keys());
    for index in indexes.filter(|index| constraints.is_deferred(index.oid, index.deferral())) {
        let checks = possible_checks(planned);
        endangered.extend((checks.duplicates || checks.children).then_some((index.oid, false)));
    }
    endangered
}

/// Records the deferred keys of a transaction's statement that runs again. Its first attempt may have had other keys, or
/// may have begun outside a transaction, where nothing is deferred.
pub fn note_retry(session: &mut PgSession, statement: &Prepared) {
    session.transaction.note_due(&session.settings, statement);
}

/// The error for a client's statement that names constraints by OID, as only steps and the actions of foreign keys may.
/// It would otherwise lock and scan tables without any privilege. The binder refuses that form in routines.
pub(in crate::pg) fn refusal_of_check(statement: &Prepared) -> Option<Error> {
    let schema = match &statement.body {
        _ if statement.nested.is_some() => return None,
        Body::Query(planned) if matches!(planned.query.command, Command::Settle(_)) => BY_OID,
        Body::Staged(staged) if matches!(staged.verb, Verb::SetConstraints) => TRIGGERS_BY_OID,
        _ => return None,
    };
    Some(Error::new(sqlstate::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist")))
}

impl Transaction {
    /// Records the deferred keys that a statement may violate, for checking at commit.
    pub(in crate::pg) fn note_due(&mut self, settings: &Settings, statement: &Prepared) {
        for (key, may_lose_parent) in endangered_keys(settings, statement) {
            self.owed.insert(key);
            self.owed_by_parents.extend(may_lose_parent.then_some(key));
        }
        self.delay_keys(settings, statement, self.deferred_triggers.next_number());
    }

    /// See `Host::delay_keys`.
    pub(in crate::pg) fn delay_keys(
        &mut self,
        settings: &Settings,
        statement: &Prepared,
        turn: usize,
    ) {
        let Some(planned) =
            statement.query().filter(|planned| !self.owed.is_empty() && planned.query.is_write())
        else {
            return;
        };

        // Any update of a new row postpones its checks in PostgreSQL, even one of other columns.
        let may_update = planned
            .query
            .writes()
            .any(|write| !only_adds(write) && !matches!(write.command, Command::Settle(_)));
        let changed = planned.tables.iter().filter(|table| may_update && planned.may_change(table));
        let of_changed = changed.flat_map(|table| {
            let foreign = table.foreign_keys.iter().map(|key| key.oid);
            foreign.chain(table.checked_keys().map(|index| index.oid))
        });
        let endangered = endangered_keys(settings, statement).into_iter().map(|(key, _)| key);
        for key in endangered.chain(of_changed).filter(|key| self.owed.contains(key)) {
            self.deferred_triggers.delay_key(key, turn);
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
                    Some(oids).filter(|remaining| !remaining.is_empty())
                };
                let keys = listed(self.owed.clone()).unwrap_or_default();
                let triggers = listed(self.deferred_triggers.triggers())
                    .map(|oids| due_triggers(&oids, &keys));
                return triggers
                    .into_iter()
                    .chain((!keys.is_empty()).then(|| due(&keys)))
                    .collect();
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
