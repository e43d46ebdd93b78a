//! Binds partition keys and bounds, as expressions over one row.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_ir::bound::{Expr, ExprKind, ROW_KEY, TABLE_OID};
use phantom_ir::partition_map::PartitionMap;
use phantom_optimizer::simplify::Values;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::substituted;
use crate::bind::Binder;
use crate::bind::stored::formulas;

/// The function of `=` over `oid`.
const OID_EQUAL: u32 = 184;

/// The replacement of the columns of one relation by those of the same names in another.
pub(super) fn columns_as((from, old): (&Table, u16), (to, relation): (&Table, u16)) -> Values {
    let columns = (1..).zip(&from.columns).map(|(at, column)| {
        let dropped = Expr::null(column.ty).kind;
        let kind =
            to.attnum(&column.name).map_or(dropped, |attnum| ExprKind::Column { relation, attnum });
        ((old, at), Expr { kind, ty: column.ty, typmod: column.typmod })
    });
    let oid = Expr::constant(Datum::Oid(to.oid), TypeId::OID);
    columns.chain([((old, ROW_KEY), row_key(relation)), ((old, TABLE_OID), oid)]).collect()
}

pub(super) fn row_key(relation: u16) -> Expr {
    Expr { kind: ExprKind::Column { relation, attnum: ROW_KEY }, ..Expr::null(TypeId::BYTEA) }
}

fn belongs_to(partition: u32, map: &PartitionMap, keys: Vec<Expr>) -> Expr {
    let sides = vec![
        map.partition_of(keys, Some(partition)),
        Expr::constant(Datum::Oid(partition), TypeId::OID),
    ];
    Expr::call(OID_EQUAL, sides, TypeId::BOOL)
}

impl Binder<'_> {
    /// The partition key of `table`, over a `row` of any table of its tree.
    pub(super) fn partition_key(
        &mut self,
        table: &Arc<Table>,
        row: (&Table, u16),
    ) -> Result<Vec<Expr>> {
        let (values, keys) = (
            columns_as((table, 0), row),
            table.partitioning.iter().flat_map(|partitioning| &partitioning.keys),
        );
        let keys = keys.map(|key| match key.column().and_then(|attnum| values.get(&(0, attnum))) {
            Some(column) => Ok(column.clone()),
            None => Ok(substituted(
                formulas::bound_formula(self, table, &key.formula, KEY_CLAUSE)?,
                &values,
            )),
        });
        keys.collect()
    }

    /// The condition that relation 0, a row of a partition, lies within its bound and those of its ancestors.
    pub(crate) fn partition_bound(&mut self, table: &Table) -> Result<Option<Expr>> {
        let (catalog, mut child, mut all) = (self.context.catalog, table.oid, Vec::new());
        for parent in catalog.ancestors(table) {
            let keys = self.partition_key(parent, (table, 0))?;
            all.extend(PartitionMap::of(catalog, parent).map(|map| belongs_to(child, &map, keys)));
            child = parent.oid;
        }
        Ok(Expr::all(all))
    }

    /// The OID of the partition under `table` that holds relation 0, a row of `root`.
    pub(crate) fn partition_route(&mut self, table: &Arc<Table>, root: &Table) -> Result<Expr> {
        let (catalog, keys) = (self.context.catalog, self.partition_key(table, (root, 0))?);
        let (map, mut whens) =
            (PartitionMap::of(catalog, table).expect("the table is partitioned"), Vec::new());
        for child in
            catalog.partitions(table).into_iter().filter(|table| table.partitioning.is_some())
        {
            whens.push((
                belongs_to(child.oid, &map, keys.clone()),
                self.partition_route(child, root)?,
            ));
        }
        let direct_route = map.partition_of(keys, None);
        if whens.is_empty() {
            return Ok(direct_route);
        }
        Ok(Expr {
            kind: ExprKind::Case { whens, otherwise: Some(Box::new(direct_route)) },
            ty: TypeId::OID,
            typmod: NO_TYPMOD,
        })
    }
}

/// The name of a partition key in errors.
pub const KEY_CLAUSE: &str = "partition key expressions";
