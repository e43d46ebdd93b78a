//! A view that calls a function which returns a table's rows depends on that table's columns.
//!
//! The view records them as it does for a table that it names. The columns that it reads then cannot be
//! dropped or changed, and those that are added later stay out of it.

use std::ops::Range;

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::bound::{JoinTree, Rows, SetCall};
use phantom_query::catalog::{Declared, FIRST_USER_OID, ViewTable};

use crate::bind::Binder;
use crate::bind::scope::{RangeColumn, Scope};
use crate::routine::Fields;

/// The `schema` of such a record. `phantomdb/control/catalog/stored_queries.py` has it too.
const RETURNED: &str = "()";

/// The result of a call that returns a table's rows.
pub(in crate::bind) struct TableRows {
    table: u32,
    fields: Fields,
}

impl TableRows {
    /// `None` if the call returns anything else.
    pub fn of(binder: &Binder<'_>, call: &SetCall) -> Option<Self> {
        let callee = binder.routines.callee(call.procedure)?;
        let Declared::Row(table) = callee.routine()?.result else { return None };
        (table >= FIRST_USER_OID).then(|| Self { table, fields: Arc::clone(&callee.columns) })
    }

    fn is_recorded_by(&self, record: &ViewTable) -> bool {
        record.oid == self.table && record.schema == RETURNED
    }

    /// Records the table for a new view, and that the fields at these positions are used.
    pub fn record(&self, binder: &mut Binder<'_>, used: impl Iterator<Item = usize>) {
        if !binder.views.is_empty() || !binder.routines.is_printed {
            return;
        }
        let at = binder.read.iter().position(|it| self.is_recorded_by(it)).unwrap_or_else(|| {
            binder
                .dependencies
                .relations
                .extend(binder.context.catalog.table_by_oid(self.table).cloned());
            binder.read.push(ViewTable {
                schema: RETURNED.to_owned(),
                name: String::new(),
                oid: self.table,
                columns: self.fields.iter().map(|it| (it.attnum, it.name.clone())).collect(),
                used: Vec::new(),
            });
            binder.read.len() - 1
        });
        binder.read[at].used.extend(used.filter_map(|it| Some(self.fields.get(it)?.attnum)));
    }

    /// The positions of the fields that are newer than the view being expanded.
    pub fn added(&self, binder: &Binder<'_>) -> Range<usize> {
        let view = binder.views.last().and_then(|it| it.view.as_ref());
        let record = view.and_then(|view| view.tables.iter().find(|it| self.is_recorded_by(it)));
        let last = record.map_or(u16::MAX, |it| it.columns.last().map_or(0, |(attnum, _)| *attnum));
        self.fields.partition_point(|it| it.attnum <= last)..self.fields.len()
    }

    /// Binds the call as a FROM item. An ordinality column may follow the table's in `columns`.
    pub fn range(
        &self,
        binder: &mut Binder<'_>,
        rows: Rows,
        columns: Vec<RangeColumn>,
        mut alias: protobuf::Alias,
    ) -> Result<(JoinTree, Scope)> {
        // Column aliases go by position, so each of them uses its column.
        self.record(binder, 0..alias.colnames.len());
        let added = self.added(binder);
        if alias.colnames.len() > added.start {
            let unnamed = protobuf::Node { node: Some(Node::String(protobuf::String::default())) };
            alias.colnames.splice(added.start..added.start, vec![unnamed; added.len()]);
        }

        let (tree, mut scope) = binder.range_of(rows, columns, Some(&alias))?;
        scope.visible.drain(added.clone());
        for item in &mut scope.items {
            item.columns.drain(added.clone());
        }
        for relation in &scope.relations {
            for (at, field) in (1..).zip(self.fields.iter()) {
                binder.routines.table_columns.insert((*relation, at), (self.table, field.attnum));
            }
        }
        Ok((tree, scope))
    }
}
