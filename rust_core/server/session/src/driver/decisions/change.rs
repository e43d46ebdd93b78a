//! The stages of a schema change, as a state machine. It sends nothing: `schema` runs the steps that it returns.
//!
//! ```text
//! [LockingSchemas -> AwaitingCatalog] -> Deciding -> [LockingTables] -> WritingDescriptors
//!     -> [Enforcing] -> [Rechecking] -> Ended
//! Committing -> Committed -> Ended
//! ```
//!
//! The last line is the COMMIT of a transaction that made changes. A change outside a transaction commits
//! with its descriptors, and so goes from `WritingDescriptors` to `Committed`.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map};
use phantom_catalog::CatalogSnapshot;
use phantom_leader::work::RowPut;

use super::colocation::ColocationGuard;
use crate::pg::Outcome;

/// The state of a running schema change, or of the commit of a transaction that made some.
pub struct Change {
    stage: ChangeStage,
    /// Notices to send to the client on success.
    notices: Vec<Error>,
    /// Whether it has passed `LockingSchemas`.
    pub(super) has_first_locks: bool,
}

enum ChangeStage {
    /// Locks are requested on the schemas and types whose dependents it changes, or on the tables that it copies.
    LockingSchemas,
    /// The change holds those locks, and waits for the catalog that their previous holders have left.
    AwaitingCatalog,
    /// The control plane decides the change for this catalog and database.
    Deciding { catalog: Arc<CatalogSnapshot>, database: u32 },
    /// A job locks its tables, after filling their new storage if they are large.
    LockingTables { descriptors: Vec<RowPut>, then: Enforcement },
    /// The descriptors are at the catalog's leader.
    WritingDescriptors { then: Enforcement },
    /// The descriptors are written, so the statement can no longer start again.
    Enforcing { rest: Enforcement },
    /// The change waits for the catalog that the previous holders of its colocation's lock have left.
    Rechecking(ColocationGuard),
    /// The transaction's COMMIT is at the leaders.
    Committing,
    /// The change has committed, and the client has no reply yet.
    Committed,
    /// The statement has its outcome.
    Ended,
}

/// The work that follows the write of the descriptors.
#[derive(Default)]
pub(super) struct Enforcement {
    /// The schema keys to write in shards, by set.
    pub shard_puts: Map<u32, Vec<RowPut>>,
    /// New indexes and foreign keys to enforce on existing rows, as OIDs by table OID.
    pub rules: Vec<(u32, Vec<u32>)>,
    /// The check of the colocation, which comes last.
    pub guard: Option<ColocationGuard>,
}

/// The next request of a schema change.
pub(super) enum ChangeStep {
    /// Wait for the newest catalog, and have the control plane decide.
    Decide,
    WriteDescriptors(Vec<RowPut>),
    /// Write schema keys in shards, by set.
    WriteShardKeys(Map<u32, Vec<RowPut>>),
    /// Enforce indexes and foreign keys on the rows of a table. All are given by OID.
    Enforce {
        table: u32,
        rules: Vec<u32>,
    },
    /// Wait for the newest catalog, and check the colocation in it.
    Recheck,
    /// End the statement.
    End(Outcome),
}

impl Change {
    pub(super) fn locking_schemas() -> Self {
        Self { stage: ChangeStage::LockingSchemas, notices: Vec::new(), has_first_locks: false }
    }

    pub(super) fn deciding(catalog: Arc<CatalogSnapshot>, database: u32) -> Self {
        Self {
            stage: ChangeStage::Deciding { catalog, database },
            notices: Vec::new(),
            has_first_locks: false,
        }
    }

    pub fn committing() -> Self {
        Self { stage: ChangeStage::Committing, notices: Vec::new(), has_first_locks: false }
    }

    /// The catalog and the database for which a decision is awaited.
    pub(super) fn basis(&self) -> Option<(Arc<CatalogSnapshot>, u32)> {
        let ChangeStage::Deciding { catalog, database } = &self.stage else { return None };
        Some((Arc::clone(catalog), *database))
    }

    /// Holds the decided descriptors back until a job has locked the tables.
    pub(super) fn await_table_locks(&mut self, descriptors: Vec<RowPut>, then: Enforcement) {
        self.stage = ChangeStage::LockingTables { descriptors, then };
    }

    /// Proceeds to the write of the decided descriptors.
    pub(super) fn write(&mut self, descriptors: Vec<RowPut>, then: Enforcement) -> ChangeStep {
        self.stage = ChangeStage::WritingDescriptors { then };
        ChangeStep::WriteDescriptors(descriptors)
    }

    /// Proceeds to the write of the descriptors, unless a job must lock the tables first.
    pub(super) fn write_unless(
        &mut self,
        needs_locks: bool,
        descriptors: Vec<RowPut>,
        then: Enforcement,
    ) -> Option<ChangeStep> {
        if needs_locks {
            self.await_table_locks(descriptors, then);
            return None;
        }
        Some(self.write(descriptors, then))
    }

    /// Takes the outcome of the last request, and returns the next step.
    pub(super) fn advance(&mut self, outcome: Outcome) -> ChangeStep {
        let stage = std::mem::replace(&mut self.stage, ChangeStage::Ended);
        if !matches!(outcome, Outcome::Done { .. }) {
            return ChangeStep::End(outcome);
        }
        match stage {
            ChangeStage::LockingSchemas => {
                self.stage = ChangeStage::AwaitingCatalog;
                ChangeStep::Decide
            }
            ChangeStage::LockingTables { descriptors, then } => self.write(descriptors, then),
            ChangeStage::WritingDescriptors { then: rest } | ChangeStage::Enforcing { rest } => {
                self.enforce(rest)
            }
            ChangeStage::AwaitingCatalog
            | ChangeStage::Deciding { .. }
            | ChangeStage::Rechecking(_)
            | ChangeStage::Committing
            | ChangeStage::Committed
            | ChangeStage::Ended => ChangeStep::End(self.end()),
        }
    }

    /// Writes the schema keys first, and then enforces the rules of one table at a time.
    fn enforce(&mut self, mut rest: Enforcement) -> ChangeStep {
        let step = if !rest.shard_puts.is_empty() {
            ChangeStep::WriteShardKeys(std::mem::take(&mut rest.shard_puts))
        } else if let Some((table, rules)) = rest.rules.pop() {
            ChangeStep::Enforce { table, rules }
        } else if let Some(guard) = rest.guard {
            self.stage = ChangeStage::Rechecking(guard);
            return ChangeStep::Recheck;
        } else {
            return ChangeStep::End(self.end());
        };
        self.stage = ChangeStage::Enforcing { rest };
        step
    }

    /// Ends a change that has waited to check its colocation, and returns its outcome.
    pub(super) fn recheck(&mut self, catalog: &CatalogSnapshot) -> Option<Outcome> {
        let ChangeStage::Rechecking(guard) = &self.stage else { return None };
        Some(guard.check(catalog).map_or_else(Outcome::Failed, |()| self.end()))
    }

    pub fn mark_committed(&mut self) {
        self.stage = ChangeStage::Committed;
    }

    pub fn add_notices(&mut self, notices: &[Error]) {
        self.notices.extend_from_slice(notices);
    }

    /// Ends the change. Returns its successful outcome, with its notices.
    pub(super) fn end(&mut self) -> Outcome {
        self.stage = ChangeStage::Ended;
        Outcome::Done { rows: 0, notices: std::mem::take(&mut self.notices) }
    }

    pub fn is_enforcing(&self) -> bool {
        matches!(self.stage, ChangeStage::Enforcing { .. })
    }

    /// Whether the change's commit was sent. `is_part` says whether the change runs in a transaction.
    pub fn may_have_committed(&self, is_part: bool) -> bool {
        match self.stage {
            ChangeStage::Committing | ChangeStage::Committed => true,
            ChangeStage::WritingDescriptors { .. } => !is_part,
            _ => false,
        }
    }

    pub(super) fn is_committed(&self) -> bool {
        matches!(self.stage, ChangeStage::Committed)
    }
}
