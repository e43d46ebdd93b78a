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

use super::bound_names;
use super::stars::has_unnamed_columns;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::stored::constants::Origin;
use crate::bind::view::record_read;
use crate::bind::view::tokens::Editor;
use crate::bind::{Binder, inner};
use crate::routine::{Fields, fields_of};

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

    /// As `record`, for the first fields. A standard body checks their positions when it is called.
    fn record_leading(&self, binder: &mut Binder<'_>, count: usize) {
        let used = if bound_names::is_recording(binder) { 0 } else { count };
        self.record(binder, 0..used);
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
        self.record_leading(binder, alias.colnames.len());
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

/// The fields of the table whose row type a cast names. A new definition keeps that table.
pub(super) fn row_type(binder: &mut Binder<'_>, cast: &protobuf::TypeCast) -> Result<Fields> {
    let name = cast.type_name.as_ref().expect("a cast has a type");
    let named = binder.table_named(name).expect("the row type's table exists");
    let current = binder.context.catalog.table_by_oid(named.oid).unwrap_or(&named);
    binder.dependencies.relations.push(Arc::clone(current));
    binder.note(|notes| notes.row_types.extend([(name.location, (name.names.len(), named.oid))]));

    // A view's row gains the table's later columns, unless a star would take them in.
    if let Some(view) = binder.views.last().and_then(|it| it.view.as_ref()) {
        let has_star = has_unnamed_columns(&Editor::new(&view.text)?);
        return Ok(fields_of(if has_star { &named } else { current }));
    }
    let rows = TableRows { table: named.oid, fields: fields_of(&named) };
    if !matches!(binder.origin, Origin::Definition(_)) || named.oid < FIRST_USER_OID {
        return Ok(rows.fields);
    }

    // A view may use the fields by position. A standard body does so if it casts a row.
    let schemaname = if name.names.len() > 1 { named.schema.clone() } else { String::new() };
    let range = protobuf::RangeVar { schemaname, location: name.location, ..Default::default() };
    record_read(binder, &range, &named);
    rows.record_leading(binder, rows.fields.len());
    if !matches!(inner(cast.arg.as_deref()), Some(Node::AConst(_))) {
        bound_names::note_leading(binder, &named, usize::MAX);
    }
    Ok(rows.fields)
}
