//! Generates the rows of a query's system relations, the most selective scan first.
//!
//! This is a semi-join reduction. In `pg_class c JOIN pg_attribute a ON a.attrelid = c.oid WHERE
//! c.relname = 't'`, the name finds a row of `c`, and that row's OID finds the rows of `a`.

use std::cmp::Reverse;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_catalog::Table;
use phantom_catalog::system::{self, Lookup, Relation, numbers};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::program::Compiler;
use phantom_types::{CatalogKey, ColumnFilter, Datum, EncodedRows, RowRequest};

use super::restrictions::{Restriction, Source};
use crate::memory::{Memory, Reservation};

/// The most rows for which an expression is evaluated in order to restrict another scan.
const COMPUTED_ROWS_MAX: usize = 500;

/// A scan whose rows are not generated yet.
struct PendingScan {
    number: u16,
    relation: &'static Relation,
    /// The restrictions that wait for the rows of other scans.
    waiting: Vec<Restriction>,
    /// The restrictions whose values are known.
    filters: Vec<ColumnFilter>,
}

/// The ways to generate a scan's rows, in the order in which scans take their turns.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    /// Some rows of `pg_namespace`. They come first, because many schemas may have a table of one name.
    Schemas,
    /// The objects with this many OIDs or names.
    Objects(usize),
    /// A relation that gains nothing by waiting, such as one without lookup columns.
    Unindexed,
    /// The dependents of this many objects.
    Dependents(usize),
    /// A view that has this many filters, and could wait for more.
    FilteredView(Reverse<usize>),
    /// The objects in some schemas.
    SchemaContents,
    All,
    /// A view that waits for other scans. Its query takes filters on any column.
    View,
}

impl PendingScan {
    fn access(&self) -> Access {
        if self.relation.table.is_view() {
            return match self.filters.len() {
                _ if self.waiting.is_empty() => Access::Unindexed,
                0 => Access::View,
                count => Access::FilteredView(Reverse(count)),
            };
        }
        if self.relation.lookups.is_empty() {
            return Access::Unindexed;
        }
        let by = |filter: &ColumnFilter| match self.relation.lookups.get(&filter.column) {
            None => Access::All,
            Some(_) if self.relation.table.oid == numbers::SCHEMAS => Access::Schemas,
            Some(Lookup::Schema) => Access::SchemaContents,
            Some(Lookup::Reference) => Access::Dependents(filter.keys.len()),
            Some(_) => Access::Objects(filter.keys.len()),
        };
        self.filters.iter().map(by).min().unwrap_or(Access::All)
    }

    /// Turns the restrictions whose sources have been generated into filters.
    fn resolve(&mut self, generated: &Generated, compiler: Compiler<'_>) {
        let is_known = |source: &Source| match source {
            Source::Key(_) => true,
            Source::Column { scan, .. } | Source::Computed { scan, .. } => {
                generated.contains_key(scan)
            }
        };
        for restriction in
            self.waiting.extract_if(.., |restriction| restriction.sources.iter().all(is_known))
        {
            let Some(keys) = keys_of(restriction.sources, generated, compiler) else { continue };
            match self.filters.iter_mut().find(|filter| filter.column == restriction.column) {
                Some(filter) => filter.keys.retain(|key| keys.contains(key)),
                None => self.filters.push(ColumnFilter { column: restriction.column, keys }),
            }
        }
    }
}

type Generated = Map<u16, (&'static Relation, EncodedRows)>;

/// The values of some sources; `None` if they cannot be computed.
fn keys_of(
    sources: Vec<Source>,
    generated: &Generated,
    compiler: Compiler<'_>,
) -> Option<Set<CatalogKey>> {
    let mut keys = Set::new();
    for source in sources {
        match source {
            Source::Key(key) => keys.extend([key]),
            Source::Column { scan, column } => {
                let (relation, rows) = &generated[&scan];
                for row in rows.iter() {
                    let value = relation.layout.open(row).ok()?.column(column).ok()?;
                    keys.extend(value.as_ref().and_then(CatalogKey::of));
                }
            }
            Source::Computed { scan, value } => {
                let (relation, rows) =
                    generated.get(&scan).filter(|(_, rows)| rows.len() <= COMPUTED_ROWS_MAX)?;
                // An outer join may add a row of NULLs.
                let nulls = vec![Datum::Null; relation.table.columns.len()];
                let decoded = rows.iter().map(|row| relation.layout.open(row)?.values(&nulls));
                for row in decoded.chain([Ok(nulls.clone())]) {
                    let mut of_row = value.clone();
                    replace_columns(&mut of_row, &row.ok()?);
                    keys.extend(CatalogKey::of(&compiler.constant(&of_row)?));
                }
            }
        }
    }
    Some(keys)
}

fn replace_columns(expr: &mut Expr, row: &[Datum]) {
    match expr.kind {
        ExprKind::Column { attnum, .. } => {
            expr.kind = ExprKind::Const(row[usize::from(attnum) - 1].clone());
        }
        _ => expr.for_each_operand_mut(&mut |operand| replace_columns(operand, row)),
    }
}

/// The rows of each scan.
pub(super) fn rows(
    scans: Map<u16, Vec<Restriction>>,
    tables: &[Arc<Table>],
    compiler: Compiler<'_>,
    memory: &mut Memory,
) -> Result<Map<u16, EncodedRows>> {
    let pending = scans.into_iter().filter_map(|(number, mut waiting)| {
        let relation = system::relation(tables.get(usize::from(number))?.oid)?;
        waiting.retain(|_| !relation.lookups.is_empty() || relation.table.is_view());
        Some(PendingScan { number, relation, waiting, filters: Vec::new() })
    });
    let mut pending: Vec<PendingScan> = pending.collect();
    let mut generated = Generated::new();
    let eval = compiler.eval;
    // Once all rows of a relation exist, its remaining scans share them.
    let mut complete: Map<u32, EncodedRows> = Map::new();

    loop {
        for scan in &mut pending {
            scan.resolve(&generated, compiler);
        }
        let Some(next) = (0..pending.len()).min_by_key(|at| pending[*at].access()) else {
            return Ok(generated.into_iter().map(|(scan, (_, rows))| (scan, rows)).collect());
        };
        let scan = pending.remove(next);
        let relation = scan.relation.table.oid;
        if let Some(rows) = complete.get(&relation) {
            generated.insert(scan.number, (scan.relation, Arc::clone(rows)));
            continue;
        }

        let filters = if scan.access() == Access::All { &[][..] } else { &scan.filters };
        let rows = eval.format.names.rows(RowRequest {
            relation,
            filters,
            eval,
            memory: memory.of_query(),
        })?;
        let size_bytes = rows.iter().map(|row| row.capacity() + size_of::<Vec<u8>>()).sum();
        memory.resize(&mut Reservation::new("A system relation"), size_bytes)?;
        if filters.is_empty() {
            complete.insert(relation, Arc::clone(&rows));
        }
        generated.insert(scan.number, (scan.relation, rows));
    }
}
