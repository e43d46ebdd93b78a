//! ON COMMIT of temporary tables: what a transaction does with them before it commits.
//!
//! Which tables have it their session alone knows, by their numbers: they may get other names, and go with a
//! savepoint. So nothing is kept of it in the catalog, and who has no such table pays for none.

use phantom_sql::schema::{CreateTable, OnCommit, SchemaChange, Step, TableName};
use phantom_sql::statement::{Body, Prepared};
use phantom_types::quoted;

use super::super::activity::{Activity, After};
use super::super::message::{Outcome, Request};
use super::super::session::PgSession;

/// The tables of a session that have ON COMMIT.
#[derive(Debug, Default)]
pub struct Clearing {
    tables: Vec<Cleared>,
    /// One that is being made, and has no number yet.
    new: Option<(TableName, OnCommit)>,
}

#[derive(Debug)]
struct Cleared {
    oid: u32,
    action: OnCommit,
    /// Whether the transaction may have left rows there.
    is_due: bool,
}

impl PgSession {
    /// Takes note of a statement that is about to run; whether something is to follow it before its transaction
    /// commits.
    pub(in crate::pg) fn note_clearing(&mut self, statement: &Prepared) -> bool {
        self.number_cleared();
        match &statement.body {
            Body::Schema(SchemaChange::CreateTable(CreateTable { name, on_commit, .. }))
                if *on_commit != OnCommit::Preserve =>
            {
                // One that is there already stays as it is.
                if self.settings.format().names.oid(&name.0, &name.1).is_none() {
                    self.clearing.new = Some((name.clone(), *on_commit));
                }
                true
            }
            Body::Query(planned) if planned.query.is_write() => {
                let target = planned.tables.first().map(|table| table.oid);
                let mut tables = self.clearing.tables.iter_mut();
                let cleared = tables.find(|table| Some(table.oid) == target);
                cleared.is_some_and(|table| {
                    table.is_due = true;
                    true
                })
            }
            _ => false,
        }
    }

    /// The statement that was to make a table is through: if that is there, it has a number.
    fn number_cleared(&mut self) {
        let Some(((schema, name), action)) = self.clearing.new.take() else { return };
        if let Some(oid) = self.settings.format().names.oid(&schema, &name) {
            self.clearing.tables.push(Cleared { oid, action, is_due: action == OnCommit::Drop });
        }
    }

    /// Has the driver commit, after what the transaction owes and what is to happen with temporary tables; `tag`
    /// is told then, if there is one.
    pub(in crate::pg) fn commit(&mut self, tag: String, after: After) {
        self.number_cleared();
        let settling = self.settling();
        let names = &self.settings.format().names;
        // Those that refer to others were made after them.
        let due = self.clearing.tables.iter().rev().filter(|table| table.is_due);
        let steps = due.filter_map(|table| {
            let (schema, name) = names.whole_name(table.oid)?;
            let name = format!("{}.{}", quoted(&schema), quoted(&name));
            let text = match table.action {
                OnCommit::Drop => format!("DROP TABLE {name} CASCADE"),
                OnCommit::DeleteRows | OnCommit::Preserve => format!("DELETE FROM {name}"),
            };
            Some(Step::of(text))
        });
        let steps: Vec<Step> = settling.into_iter().chain(steps).collect();
        if steps.is_empty() {
            self.ask(Request::Commit, Activity::Committing { tag, after });
        } else {
            self.run_steps(&steps, Activity::Clearing { tag, after });
        }
    }

    /// All is as it is to be: the transaction commits, or has failed.
    pub(in crate::pg) fn clearing_outcome(&mut self, tag: String, after: After, outcome: Outcome) {
        match outcome {
            Outcome::Done { .. } => {
                self.ask(Request::Commit, Activity::Committing { tag, after });
            }
            outcome => {
                self.tell(Request::Rollback);
                self.commit_outcome(&tag, after, outcome);
            }
        }
    }

    /// The transaction has committed: tables that are not there now have gone for good.
    pub(in crate::pg) fn forget_cleared(&mut self) {
        let names = &self.settings.format().names;
        self.clearing.tables.retain(|table| names.whole_name(table.oid).is_some());
    }

    /// The transaction is over, however it has ended.
    pub(in crate::pg) fn end_clearing(&mut self) {
        self.clearing.new = None;
        self.clearing.tables.iter_mut().for_each(|table| table.is_due = false);
    }
}
