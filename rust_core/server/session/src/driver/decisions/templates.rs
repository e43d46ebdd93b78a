//! Writes a new database with the contents of its template, in one transaction.
//!
//! The control plane decides twice. The first decision shows that the role may copy the template, whose tables are then
//! locked. The second reads the sequences under those locks, so that no copied row is ahead of its sequence.

use minicbor::Decode;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_catalog::{CatalogSnapshot, Position, Table};
use phantom_distsql::{Backfill, Request, Switch, TableLocking};
use phantom_executor::Fill;
use phantom_groups::entry::BoundTable;
use phantom_leader::catalog::{OwnObjects, number_key};
use phantom_leader::work::{Expected, RowPut};
use phantom_mvcc::Mode;
use phantom_mvcc::key::RelationId;

use super::Decision;
use super::change::{Change, ChangeStep, Enforcement};
use super::rows::{object_puts, put, shard_puts};
use crate::driver::TxnServices;
use crate::driver::state::{Session, Stage};

/// The data that a new database takes from its template.
#[derive(Decode)]
pub(super) struct TemplateCopy {
    /// The OID of the new database.
    #[n(0)]
    database: u32,
    /// The OID of each table that stores rows, and that of its copy.
    #[n(1)]
    tables: Vec<(u32, u32)>,
    /// The OID of each new sequence, its `last_value` and its `is_called`.
    #[n(2)]
    sequences: Vec<(u32, i64, bool)>,
}

/// The writes of a copy, apart from its descriptors.
#[derive(Default)]
struct Contents {
    originals: Vec<Arc<Table>>,
    fills: Vec<Fill>,
    /// The rows that go with the descriptors.
    puts: Vec<RowPut>,
    /// The rows in shards, by set.
    shard_puts: Map<u32, Vec<RowPut>>,
}

impl TemplateCopy {
    fn contents(&self, catalog: &CatalogSnapshot, objects: &OwnObjects) -> Result<Contents> {
        let unknown = || Error::internal("the copy of a template names an unknown relation");
        let copies: Map<u32, &Table> = objects
            .iter()
            .filter_map(|(oid, object)| Some((*oid, object.as_ref()?.table()?)))
            .collect();
        let mut contents =
            Contents { shard_puts: shard_puts(catalog, objects), ..Contents::default() };

        for (old, new) in &self.tables {
            let original = catalog.table_by_oid(*old).ok_or_else(unknown)?;
            let copy = copies.get(new).ok_or_else(unknown)?;
            contents.fills.extend(Fill::of_copy(original, copy));
            contents.originals.push(Arc::clone(original));
            if let Some(statistics) = catalog.statistics_by_oid(*old) {
                let row = Some(statistics.encode());
                contents.puts.push(put(
                    RelationId::STATISTICS,
                    number_key(*new),
                    row,
                    Expected::Anything,
                ));
            }
        }

        for &(oid, value, is_called) in &self.sequences {
            let sequence = copies.get(&oid).ok_or_else(unknown)?;
            let position = if is_called { Position::After(value) } else { Position::Before(value) };
            let relation = RelationId::sequences(sequence.sets().first());
            let key = number_key(sequence.storage_id);
            let row = put(relation, key, Some(position.encode()), Expected::Anything);
            match sequence.home() {
                Some(set) => contents.shard_puts.entry(set).or_default().push(row),
                None => contents.puts.push(row),
            }
        }
        Ok(contents)
    }
}

/// Plans the write of a copied database. Returns the first step, unless a job precedes it.
pub(super) fn accept_copy(
    session: &mut Session,
    services: &mut TxnServices<'_>,
    template: &TemplateCopy,
    decision: Decision,
) -> Result<Option<ChangeStep>> {
    let Some(running) = session.running.as_mut() else { return Ok(None) };
    let Some(change) = running.procedure.change_mut() else { return Ok(None) };
    let Some((catalog, _)) = change.basis() else { return Ok(None) };

    // Lock the template's tables, and have the change decided again.
    let contents = template.contents(&catalog, &decision.objects)?;
    let originals = contents.originals;
    if !change.has_first_locks && !originals.is_empty() {
        *change = Change::locking_schemas();
        session.begin_implicit_transaction(services);
        session.lock_in_all_groups(services, TableLocking::new(originals.iter(), Mode::Update));
        return Ok(None);
    }

    // Build the catalog rows.
    change.add_notices(&decision.notices);
    session.has_changed_prefixes = true;
    session.new_indexes.extend(super::builds::new_indexes(&catalog, &decision.objects));
    let mut puts = object_puts((&catalog, template.database), decision.objects)?;
    puts.extend(contents.puts);
    let then = Enforcement { shard_puts: contents.shard_puts, ..Enforcement::default() };
    let step = change.write_unless(!originals.is_empty(), puts, then);
    session.begin_implicit_transaction(services);

    // The job's own lock finds a table that has changed since the decision.
    if step.is_none() {
        let tables =
            originals.iter().map(|table| BoundTable { oid: table.oid, version: table.version });
        let switch =
            Switch::new(tables.collect(), TableLocking::of(originals.iter(), Mode::Update), true);
        let job = Backfill::new(contents.fills, switch, catalog, session.pg.eval());
        let job = Request::Backfill(session.caller(services), Box::new(job));
        session.submit_job(services, job, Stage::Submitted);
    }
    Ok(step)
}
