//! Steps: the statements that complete a schema change, and the rules that they are exempt from.
//!
//! Exemptions travel with the step's own statement and its parts. They are never state of the session, so a
//! routine that a step calls obeys every rule.

use phantom_base::{Error, Severity, sqlstate};

/// A statement that is part of a schema change. It runs in the same transaction, and sees the new
/// descriptors.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Step {
    /// Its text.
    pub text: String,
    /// The error to raise if the statement returns a row, or fails with the same SQLSTATE. If the row
    /// begins with a text, that is the error's detail.
    pub refusal: Option<Error>,
    /// The OIDs of foreign keys to skip for the rows that it writes, since those are only moved.
    pub skipped_foreign_keys: Vec<u32>,
    /// The OID of the table whose rows are missing until this step or a later one has filled its new storage.
    pub emptied: Option<u32>,
    /// Whether it copies a table's rows. It then skips triggers, CHECK constraints and foreign keys that are
    /// NOT VALID, and defers nothing.
    pub is_copy: bool,
    /// Whether it reads only those rows of its first table that lie outside the table's partition bound.
    pub reads_misplaced: bool,
    /// The owner of its materialized view or of the tables of large objects, as whom it runs.
    pub owner: Option<String>,
    /// The step's purpose, if `owner` is set.
    pub owners_purpose: StepKind,
    /// The name and the OID of the database that `owner` reads, unless it is the session's.
    pub database: Option<(String, u32)>,
    /// Whether it is maintenance that commits by itself, unless its statement is part of a larger transaction.
    pub commits: bool,
    /// Whether it runs as if the client had sent it, without exemptions.
    pub is_ordinary: bool,
    /// Set if the statement goes on without this step when the step's table is missing.
    pub skip: Option<Skip>,
    /// Set if it is an element of CREATE SCHEMA.
    pub element_of: Option<NewSchema>,
}

/// The schema whose element a step creates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewSchema {
    /// Its name, which leads the step's search path.
    pub name: String,
    /// The role of AUTHORIZATION, as whom the step runs.
    pub owner: Option<String>,
}

/// How VACUUM and ANALYZE pass over a table that is dropped or locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skip {
    /// The table. All of its steps are skipped together.
    pub table: u32,
    /// Whether the step only tries the table's lock.
    pub tries_lock: bool,
    /// The start of the warning, if the statement has named the table.
    pub subject: Option<String>,
}

impl Skip {
    /// The warning for a table that is locked, or else dropped.
    pub fn warning(&self, is_locked: bool) -> Option<Error> {
        let (code, reason) = if is_locked {
            (sqlstate::LOCK_NOT_AVAILABLE, "lock not available")
        } else {
            (sqlstate::UNDEFINED_TABLE, "relation no longer exists")
        };
        let message = format!("{} --- {reason}", self.subject.as_ref()?);
        Some(Error::new(code, message).with_severity(Severity::Warning))
    }
}

impl Step {
    /// A step that runs like an ordinary statement.
    pub fn of(text: String) -> Self {
        Self {
            text,
            refusal: None,
            skipped_foreign_keys: Vec::new(),
            emptied: None,
            is_copy: false,
            reads_misplaced: false,
            owner: None,
            owners_purpose: StepKind::Refresh,
            database: None,
            commits: false,
            is_ordinary: false,
            skip: None,
            element_of: None,
        }
    }

    /// Its exemptions, if it has any. `is_maintenance` is its change's `reads_newest_rows`.
    pub fn exemptions(&self, is_maintenance: bool) -> Option<Exemptions> {
        let kind = match self.owner {
            Some(_) => self.owners_purpose,
            None if self.is_ordinary => return None,
            None if self.is_copy => StepKind::Copy,
            None if is_maintenance || self.commits => StepKind::Maintenance,
            None => return None,
        };
        Some(Exemptions {
            kind,
            skipped_foreign_keys: self.skipped_foreign_keys.clone(),
            emptied: self.emptied,
            reads_misplaced: self.reads_misplaced,
        })
    }
}

/// The ways in which a step differs from an ordinary statement.
#[derive(Debug, PartialEq, Eq)]
pub struct Exemptions {
    /// The step's purpose.
    pub kind: StepKind,
    /// See `Step::skipped_foreign_keys`.
    pub skipped_foreign_keys: Vec<u32>,
    /// See `Step::emptied`.
    pub emptied: Option<u32>,
    /// See `Step::reads_misplaced`.
    pub reads_misplaced: bool,
}

/// The purpose of a step that has exemptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// The step validates or maintains the rows of its first table, or repeats a change on a partition.
    Maintenance,
    /// The step copies the rows of its first table.
    Copy,
    /// The step fills a materialized view, from the transaction's snapshot.
    Refresh,
}

impl StepKind {
    /// Whether the step covers all committed rows of its first table, whatever the policies and the snapshot,
    /// and none of the table's partitions.
    pub fn covers_all_rows(self) -> bool {
        self != Self::Refresh
    }
}

/// The error for a routine that uses the table of `Step::emptied`.
pub fn emptied_table_error(name: &str) -> Error {
    Error::unsupported(format!(
        "a function that uses \"{name}\" while it is rewritten or refreshed"
    ))
    .with_hint("Compute the values in a separate statement.")
}
