//! ON COMMIT actions of temporary tables, which run just before the commit.
//!
//! Only the session tracks these tables, by OID, because they can be renamed or rolled back with a
//! savepoint. The catalog stores nothing, and sessions without such tables pay nothing.

use phantom_catalog::Table;
use phantom_settings::Settings;
use phantom_statement::schema::foreign_keys::due_triggers;
use phantom_statement::schema::{CreateTable, OnCommit, SchemaChange, Step, TableName};
use phantom_statement::{Body, Prepared};
use phantom_types::quoted;

use super::super::activity::{Activity, After};
use super::super::message::Outcome;
use super::super::session::PgSession;
use crate::pg::portals::SuspendedWork;
use crate::pg::two_phase;

/// The tables of a session that have ON COMMIT.
#[derive(Debug, Default)]
pub struct OnCommitActions {
    tables: Vec<OnCommitTable>,
    /// A table that is being created, and has no OID yet.
    new: Option<(TableName, OnCommit)>,
}

#[derive(Debug)]
struct OnCommitTable {
    oid: u32,
    action: OnCommit,
    /// Whether the transaction may have left rows there.
    is_due: bool,
}

impl OnCommitActions {
    /// The steps that perform the actions which are due.
    fn steps(&self, settings: &Settings) -> Vec<Step> {
        let names = &settings.format().names;
        // Newest first, because a referencing table is created after its parent.
        let due = self.tables.iter().rev().filter(|table| table.is_due);
        let steps = due.filter_map(|table| {
            let (schema, name) = names.schema_and_name(table.oid)?;
            let name = format!("{}.{}", quoted(&schema), quoted(&name));
            let text = match table.action {
                OnCommit::Drop => format!("DROP TABLE {name} CASCADE"),
                OnCommit::DeleteRows | OnCommit::Preserve => format!("DELETE FROM ONLY {name}"),
            };
            Some(Step::of(text))
        });
        steps.collect()
    }

    /// Records a statement that is about to run; returns whether it needs an ON COMMIT action.
    pub(in crate::pg) fn note_statement(
        &mut self,
        settings: &Settings,
        statement: &Prepared,
    ) -> bool {
        self.note_created(settings);
        match &statement.body {
            Body::Schema(SchemaChange::CreateTable(CreateTable { name, on_commit, .. }))
                if *on_commit != OnCommit::Preserve =>
            {
                // A table that already exists keeps its ON COMMIT action.
                if settings.format().names.oid(&name.0, &name.1).is_none() {
                    self.new = Some((name.clone(), *on_commit));
                }
                true
            }
            Body::Query(planned) if planned.query.is_write() => {
                let mut is_due = false;
                for table in &mut self.tables {
                    if planned
                        .written_tables()
                        .any(|written| written.oid == table.oid || is_temporary_parent(written))
                    {
                        (table.is_due, is_due) = (true, true);
                    }
                }
                is_due
            }
            _ => false,
        }
    }

    /// Records the OID of a newly created table, if the creation succeeded.
    fn note_created(&mut self, settings: &Settings) {
        let Some(((schema, name), action)) = self.new.take() else { return };
        if let Some(oid) = settings.format().names.oid(&schema, &name) {
            self.tables.push(OnCommitTable { oid, action, is_due: action == OnCommit::Drop });
        }
    }

    /// After a commit, forgets the tables that no longer exist.
    pub(in crate::pg) fn forget_dropped(&mut self, settings: &Settings) {
        let names = &settings.format().names;
        self.tables.retain(|table| names.schema_and_name(table.oid).is_some());
    }

    /// Resets the per-transaction ON COMMIT state, after a commit or a rollback.
    pub(in crate::pg) fn end_transaction(&mut self) {
        self.new = None;
        self.tables.iter_mut().for_each(|table| table.is_due = false);
    }
}

impl PgSession {
    /// Runs deferred triggers, deferred checks and ON COMMIT actions, then commits, and sends `tag` unless it is
    /// empty.
    pub(in crate::pg) fn commit(&mut self, tag: String, after: After) {
        let triggers = self.transaction.deferred_triggers.triggers();
        self.transaction.is_firing = !triggers.is_empty();
        if self.transaction.is_firing {
            // The keys that the client's own writes endanger have their turns by the start of the second round.
            // A check covers all rows of the transaction, so one in each round would make the cost quadratic.
            self.transaction.firing_rounds += 1;
            let none = phantom_base::Set::new();
            let keys =
                if self.transaction.firing_rounds <= 2 { &self.transaction.owed } else { &none };
            let step = due_triggers(&triggers, keys);
            return self.run_steps(&[step], Activity::PreCommit { tag, after });
        }

        if let Err(error) = two_phase::check(self)
            .and_then(|()| self.portals.check_held(&self.settings, &self.last_values))
        {
            return self.pre_commit_outcome(tag, after, Outcome::Failed(error));
        }
        if let Some((portal, statement)) = self.portals.next_to_hold(&mut self.requests) {
            let then = SuspendedWork::Commit(tag, after);
            return match statement {
                Some(statement) => {
                    self.begin_call(statement, Vec::new(), Activity::Keeping { portal, then });
                }
                None => self.keep_rest(portal, then),
            };
        }

        if let Err(error) = self.transaction.early_cursors.check() {
            return self.pre_commit_outcome(tag, after, Outcome::Failed(error));
        }

        self.on_commit.note_created(&self.settings);
        let settling = self.transaction.take_deferred_check(&mut self.settings);
        let steps = self.on_commit.steps(&self.settings);
        let steps: Vec<Step> = settling.into_iter().chain(steps).collect();
        if steps.is_empty() {
            two_phase::request_end(self, tag, after);
        } else {
            // A cursor that ends with this commit must not prevent ON COMMIT DROP.
            self.portals.close_unless(&mut self.requests, |portal| !portal.is_locking_cursor);
            self.run_steps(&steps, Activity::PreCommit { tag, after });
        }
    }

    /// Commits if the pre-commit steps succeeded, and rolls back otherwise.
    pub(in crate::pg) fn pre_commit_outcome(
        &mut self,
        tag: String,
        after: After,
        outcome: Outcome,
    ) {
        match outcome {
            Outcome::Done { .. } if self.transaction.is_firing => self.commit(tag, after),
            Outcome::Done { .. } => {
                two_phase::request_end(self, tag, after);
            }
            outcome => self.commit_outcome(&tag, after, outcome),
        }
    }
}

/// Whether a write of a table may reach temporary partitions, which are chosen when it runs.
fn is_temporary_parent(table: &Table) -> bool {
    table.partitioning.is_some() && phantom_types::is_temporary(&table.schema)
}
