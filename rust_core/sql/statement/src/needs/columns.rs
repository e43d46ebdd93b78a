//! The privileges that a statement needs on single columns.
//!
//! They are listed only for a table with grants on columns. The first such grant changes the table's version, so older
//! plans are bound again.

use phantom_base::{Map, Set};
use phantom_catalog::CatalogSnapshot;
use phantom_functions::catalog::TID_OF_KEY;
use phantom_ir::bound::{Command, Expr, ExprKind, JoinTree, Query, ROW_KEY};
use phantom_types::Right;

use super::{Extent, Need};

/// The columns that a statement reads and assigns.
#[derive(Debug, Default)]
pub struct ColumnUses {
    /// The columns that are read, each with the number of its relation in the statement.
    pub read: Set<(u16, u16)>,
    /// The columns that are inserted, each with the OID of its table or view.
    pub inserted: Set<(u32, u16)>,
    /// The columns that are updated, each with the OID of its table or view.
    pub updated: Set<(u32, u16)>,
    /// The columns that an INSERT fills with the DEFAULT of a view above them, in the same form as
    /// `inserted`.
    pub defaulted: Set<(u32, u16)>,
    /// The table's column behind each column of a TABLESAMPLE, both as in `read`.
    pub sampled: Map<(u16, u16), (u16, u16)>,
    reads_ctid: bool,
}

fn for_each_column(expr: &Expr, mut visit: impl FnMut((u16, u16))) {
    expr.any(&mut |part| {
        if let ExprKind::Column { relation, attnum } = part.kind {
            visit((relation, attnum));
        }
        false
    });
}

impl ColumnUses {
    /// Records the columns that an expression reads.
    pub fn note_read(&mut self, expr: &Expr) {
        for_each_column(expr, |column| self.read.extend([column]));
    }

    /// Adds the columns that a query reads without naming them, as through USING.
    pub(super) fn complete(&mut self, query: &Query, catalog: &CatalogSnapshot) {
        let mut tables =
            query.relations.iter().filter_map(|relation| catalog.table_by_oid(relation.table));
        if tables.any(|table| table.access.columns.is_some()) {
            self.note_query(query);
            for (shown, column) in &self.sampled {
                if self.read.contains(shown) {
                    self.read.insert(*column);
                }
            }
        }
    }

    fn note_query(&mut self, query: &Query) {
        // A sample passes on all columns, and its reader decides which of them count.
        if let [JoinTree::Relation(table)] = query.from[..]
            && self.sampled.values().any(|(sampled, _)| *sampled == table)
        {
            return query.for_each_query(&mut |inside| self.note_query(inside));
        }
        query.for_each_expr(&mut |expr| {
            self.reads_ctid |=
                expr.any(&mut |part| matches!(part.kind, ExprKind::Call(TID_OF_KEY, _)));
        });
        let mut counts: Map<_, i32> = Map::new();
        query.for_each_expr(&mut |expr| {
            for_each_column(expr, |column| *counts.entry(column).or_default() += 1);
        });

        // Constraints, generated columns and the rows that are passed to MERGE's actions or a view's triggers need no privilege.
        let rules = query
            .checks
            .iter()
            .map(|check| &check.condition)
            .chain(query.generated.iter().map(|(_, value)| value));
        let is_merged_row = |expr: &Expr| matches!(expr.kind, ExprKind::Column { relation, .. } if query.is_merge() && query.locks.iter().any(|lock| lock.relation == relation));
        let passed = query.targets.iter().filter(|target| {
            is_merged_row(&target.expr) || target.hidden && query.command != Command::Select
        });
        for exempt in rules.chain(passed.map(|target| &target.expr)) {
            for_each_column(exempt, |column| *counts.entry(column).or_default() -= 1);
        }

        self.read
            .extend(counts.into_iter().filter_map(|(column, count)| (count > 0).then_some(column)));
        query.for_each_query(&mut |inside| self.note_query(inside));
    }

    /// Adds the need of a table that the statement reads as these relations, column by column if that matters.
    pub(super) fn add_needs(
        &self,
        need: Need,
        relations: impl IntoIterator<Item = u16>,
        catalog: &CatalogSnapshot,
        needs: &mut Vec<Need>,
    ) {
        let Some(table) =
            catalog.table_by_oid(need.object).filter(|table| table.access.columns.is_some())
        else {
            return needs.push(need);
        };
        needs.push(Need { rights: need.rights & !Right::OF_COLUMNS, ..need });

        let read =
            relations.into_iter().flat_map(|relation| columns_of(&self.read, relation)).collect();
        let uses = [
            (Right::Select, read),
            (
                Right::Insert,
                [columns_of(&self.inserted, need.object), columns_of(&self.defaulted, need.object)]
                    .concat(),
            ),
            (Right::Update, columns_of(&self.updated, need.object)),
        ];
        for (right, mut columns) in
            uses.into_iter().filter(|(right, _)| need.rights & *right as u16 != 0)
        {
            // A `ctid` reveals the key.
            if right == Right::Select && self.reads_ctid && columns.contains(&ROW_KEY) {
                needs.push(Need { rights: right as u16, ..need });
            }
            columns.retain(|attnum| table.column(*attnum).is_some_and(|column| !column.is_dropped));
            let extents = columns.into_iter().map(Extent::Column).chain([Extent::AnyColumn]);
            needs.extend(extents.map(|extent| Need { rights: right as u16, extent, ..need }));
        }
    }
}

fn columns_of<T: Copy + Ord>(all: &Set<(T, u16)>, of: T) -> Vec<u16> {
    all.range((of, 0)..=(of, u16::MAX)).map(|(_, column)| *column).collect()
}
