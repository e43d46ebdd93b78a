//! Recognises the statements that are long operations, and lists the sessions that run one.

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Index, Table};
use phantom_executor::Fill;
use phantom_gateway::FillPhase;
use phantom_ir::bound::Command as Bound;
use phantom_leader::catalog::Catalog;
use phantom_pg_catalog::progress::{Command, Operation, Phase, Progress};
use phantom_statement::Planned;
use phantom_statement::schema::SchemaChange;

use super::session_poll::CountedSession;

/// The progress of a CREATE INDEX that has not locked its table yet.
pub fn of_change(change: &SchemaChange, catalog: &CatalogSnapshot) -> Option<Progress> {
    let SchemaChange::CreateIndex(create) = change else { return None };
    let table = catalog.table(&create.table.0, &create.table.1)?;
    let command =
        if create.is_concurrent { Command::CreateIndexConcurrently } else { Command::CreateIndex };
    Some(Progress::new(command, (table.oid, &table.name), Phase::WaitingForWriters))
}

/// The progress of a query that builds indexes or validates foreign keys. `before` is that of its statement so far.
pub fn of_enforcement(
    planned: &Planned,
    before: Option<&Progress>,
    catalog: &Catalog,
) -> Option<Progress> {
    let (Bound::Enforce(rules), Some(table)) = (&planned.query.command, planned.tables.first())
    else {
        return None;
    };
    let built: Vec<_> = table.indexes.iter().filter(|index| rules.contains(&index.oid)).collect();
    let (command, phase) = match before.map(|progress| progress.command) {
        _ if built.is_empty() => (Command::Validate, Phase::Scanning),
        Some(command @ Command::CreateIndexConcurrently) => (command, Phase::ScanningForIndex),
        _ => (Command::CreateIndex, Phase::ScanningForIndex),
    };
    let mut progress = Progress::new(command, (table.oid, &table.name), phase);
    progress.rows_estimate = estimate(table, catalog);
    progress.has_many_entries = has_many_entries(&built);
    Some(progress)
}

/// The progress of a backfill at the start of a phase. `before` is that of its statement so far.
pub fn of_fill(
    phase: FillPhase,
    fill: &Fill,
    before: Option<&Progress>,
    catalog: &Catalog,
) -> Progress {
    let command = match before.map(|progress| progress.command) {
        _ if fill.moves_rows() => Command::Redistribute,
        Some(command @ Command::CreateIndexConcurrently) => command,
        _ => Command::CreateIndex,
    };
    let shown = match (phase, command) {
        (FillPhase::Copying, Command::Redistribute) => Phase::Copying,
        (FillPhase::Copying | FillPhase::Building, _) => Phase::ScanningForIndex,
        (FillPhase::CatchingUp, _) => Phase::CatchingUp,
        (FillPhase::Locking, Command::CreateIndex) => Phase::WaitingForWriters,
        (FillPhase::Locking, _) => Phase::WaitingToSwitch,
    };
    let mut progress = Progress::new(command, (fill.source.oid, &fill.source.name), shown);
    if matches!(phase, FillPhase::Copying | FillPhase::Building) {
        progress.rows_estimate = estimate(&fill.source, catalog);
    }
    progress.has_many_entries = phase == FillPhase::Building
        && has_many_entries(&fill.filled_indexes().collect::<Vec<_>>());
    progress
}

fn has_many_entries(built: &[&Index]) -> bool {
    built.len() > 1 || built.iter().any(|index| !index.method.is_ordered())
}

/// The progress of the step of a schema change that copies a table's rows.
pub fn of_copy_step(planned: &Planned, catalog: &Catalog) -> Option<Progress> {
    let [new, old, ..] = planned.tables.as_slice() else { return None };
    let is_moved = new.distribution != old.distribution;
    let command = if is_moved { Command::Redistribute } else { Command::Rewrite };
    let mut progress = Progress::new(command, (new.oid, &new.name), Phase::Copying);
    // Statistics are stored under the OID, which the new rows take over.
    progress.rows_estimate =
        estimate(catalog.snapshot().table_by_oid(new.oid).unwrap_or(old), catalog);
    Some(progress)
}

/// The progress of the ANALYZE of one table.
pub fn of_analysis(planned: &Planned) -> Option<Progress> {
    let table = planned.tables.first()?;
    Some(Progress::new(Command::Analyze, (table.oid, &table.name), Phase::Sampling))
}

/// The progress of the wait for the vector index with this storage id.
pub fn of_vector_build(index: u32, catalog: &CatalogSnapshot) -> Option<Progress> {
    let table = catalog
        .tables()
        .find(|table| table.indexes.iter().any(|candidate| candidate.storage_id == index))?;
    Some(Progress::new(Command::CreateIndex, (table.oid, &table.name), Phase::BuildingIndex))
}

fn estimate(table: &Arc<Table>, catalog: &Catalog) -> u64 {
    catalog.estimated_rows(std::slice::from_ref(table)).first().copied().unwrap_or(0)
}

/// The operations of these sessions, as a role sees them. As in PostgreSQL, the details need the
/// privileges of the session's role or of `pg_read_all_stats`.
pub fn operations<'s>(
    sessions: &'s [CountedSession],
    reader: u32,
    catalog: &CatalogSnapshot,
) -> Vec<Operation<'s>> {
    let operation = |session: &'s CountedSession| {
        let progress = session.progress.as_ref()?;
        let is_visible = session.is_open_to(reader, catalog);
        Some(Operation { pid: session.pid, database: &session.database, is_visible, progress })
    };
    sessions.iter().filter_map(operation).collect()
}
