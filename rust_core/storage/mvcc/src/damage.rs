//! The errors of reads that meet a damaged table file.
//!
//! While another node may have an undamaged copy, the error is `40001`, because a second attempt will succeed
//! there. Otherwise it is `XX001`.

use std::ops::RangeInclusive;

use phantom_base::{Error, sqlstate};
use phantom_lsm::{Integrity, StoredTable};

use crate::key::RelationId;

const DAMAGED_COPY: &str = "could not read a damaged copy of the rows: ";
const RELATIONS: &str = "The file holds the relations ";
const RUNBOOK: &str = "No whole copy is available. See \"Data is corrupt\" in the runbooks.";

/// The client's error for a failed read.
#[cold]
pub fn read_error(integrity: Integrity<'_>, error: &phantom_lsm::Error) -> Error {
    let plain = Error::new(error.sqlstate(), error.to_string());
    let Some(file) = error.damaged_table() else { return plain };
    if !integrity.is_last_copy(file) {
        return Error::new(sqlstate::SERIALIZATION_FAILURE, format!("{DAMAGED_COPY}{error}"))
            .with_hint("Another copy takes over; the transaction might succeed if retried.");
    }
    let relations = integrity.table(file).as_ref().and_then(relations_in);
    let detail =
        relations.map(|range| format!("{RELATIONS}{:?} to {:?}.", range.start(), range.end()));
    plain.with_detail(detail.unwrap_or_default()).with_hint(RUNBOOK)
}

/// Whether a read has failed in a replica, and may succeed in another.
pub fn is_damaged_copy(error: &Error) -> bool {
    error.sqlstate == sqlstate::SERIALIZATION_FAILURE && error.message.starts_with(DAMAGED_COPY)
}

/// The relations within the bounds of a table file; `None` if it holds no rows.
pub fn relations_in(table: &StoredTable) -> Option<RangeInclusive<RelationId>> {
    let [first, last] = table.bounds().map(|key| key.first_chunk().map(RelationId::of_prefix));
    (table.keyspace().0 == crate::key::DATA).then_some(first?..=last?)
}

/// The relations that an `XX001` of `read_error` names. The error may come from another node.
pub fn lost_relations(error: &Error) -> Option<RangeInclusive<RelationId>> {
    let parse = |text: &str| {
        let (set, number) = text.split_once('/')?;
        Some(RelationId { set: set.parse().ok()?, number: number.parse().ok()? })
    };
    let (first, last) =
        error.detail.strip_prefix(RELATIONS)?.strip_suffix('.')?.split_once(" to ")?;
    (error.sqlstate == sqlstate::DATA_CORRUPTED).then_some(parse(first)?..=parse(last)?)
}
