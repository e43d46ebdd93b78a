//! A view that calls a function which returns a table's rows depends on that table's columns.
//!
//! The view records them as it does for a table that it names. The columns that it reads then cannot be
//! dropped or changed, and those that are added later appear only in its whole rows.

use std::ops::Range;

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::{Declared, ViewTable};
use phantom_ir::bound::{JoinTree, Rows};
use phantom_statement::routine::{Fields, fields_of};
use phantom_types::FIRST_USER_OID;

use super::{ResolvedCall, bound_names};
use crate::bind::routines::Routines;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::stored::constants::TextOrigin;
use crate::bind::view::record_read;
use crate::bind::{BindContext, Binder, DeclaredType, TextSource, node_of, wrap_node};

/// The `schema` of such a record. `phantomdb/control/catalog/stored_queries.py` has it too.
const RETURNED: &str = "()";

/// The result of a call that returns a table's rows.
pub(crate) struct TableRows {
    pub(super) table: u32,
    pub(super) fields: Fields,
}

impl TableRows {
    /// `None` if the call returns anything else.
    pub fn of(
        context: &BindContext<'_>,
        routines: &Routines,
        resolved: &ResolvedCall,
    ) -> Option<Self> {
        let ResolvedCall::Rows { call, base, .. } = resolved else { return None };
        let routine = routines.callee(call.procedure).and_then(|callee| callee.routine());
        let table = match routine.map(|routine| routine.result) {
            Some(Declared::Row(table)) => table,
            _ => base.as_ref()?.table?,
        };
        let fields = fields_of(context.catalog.table_by_oid(table)?);
        (table >= FIRST_USER_OID).then_some(Self { table, fields })
    }

    fn is_recorded_by(&self, record: &ViewTable) -> bool {
        record.oid == self.table && record.schema == RETURNED
    }

    /// Records the table for a new view, and that the fields at these positions are used.
    pub fn record(&self, binder: &mut Binder<'_>, used: impl Iterator<Item = usize>) {
        if !binder.source.views.is_empty() || !binder.routines.is_printed {
            return;
        }
        let at = binder
            .definition
            .tables
            .iter()
            .position(|table| self.is_recorded_by(table))
            .unwrap_or_else(|| {
                binder
                    .dependencies
                    .relations
                    .extend(binder.context.catalog.table_by_oid(self.table).cloned());
                binder.definition.tables.push(ViewTable {
                    schema: RETURNED.to_owned(),
                    name: String::new(),
                    oid: self.table,
                    columns: self
                        .fields
                        .iter()
                        .map(|field| (field.attnum, field.name.clone()))
                        .collect(),
                    used: Vec::new(),
                });
                binder.definition.tables.len() - 1
            });
        binder.definition.tables[at]
            .used
            .extend(used.filter_map(|position| Some(self.fields.get(position)?.attnum)));
    }

    /// As `record`, for the first fields. A standard body checks their positions when it is called.
    fn record_leading(&self, binder: &mut Binder<'_>, count: usize) {
        let used = if bound_names::is_recording(binder) { 0 } else { count };
        self.record(binder, 0..used);
    }

    /// The table as of the creation of the view being expanded.
    fn at_creation<'b>(&self, source: &'b TextSource) -> Option<&'b ViewTable> {
        source.views.last()?.view.as_ref()?.tables.iter().find(|table| table.oid == self.table)
    }

    /// Gives the call's columns the names that the view being expanded uses. Newer ones get no name.
    pub fn restore_names(&self, source: &TextSource, columns: &mut [RangeColumn]) {
        let Some(record) = self.at_creation(source) else { return };
        for (column, field) in columns.iter_mut().zip(self.fields.iter()) {
            let known = record.columns.iter().find(|(attnum, _)| *attnum == field.attnum);
            column.name = known.map_or_default(|(_, name)| name.clone());
        }
    }

    /// The positions of the fields that are newer than the view being expanded.
    pub fn added(&self, source: &TextSource) -> Range<usize> {
        let record = self.at_creation(source);
        let last =
            record.map_or(u16::MAX, |table| table.columns.last().map_or(0, |(attnum, _)| *attnum));
        self.fields.partition_point(|field| field.attnum <= last)..self.fields.len()
    }

    /// Binds the call as a FROM item. An ordinality column may follow the table's in `columns`.
    pub fn range(
        &self,
        binder: &mut Binder<'_>,
        rows: Rows,
        mut columns: Vec<RangeColumn>,
        mut alias: protobuf::Alias,
    ) -> Result<(JoinTree, Scope)> {
        // Column aliases go by position, so each of them uses its column.
        self.record_leading(binder, alias.colnames.len());
        let added = self.added(&binder.source);
        if alias.colnames.len() > added.start {
            let unnamed = wrap_node(Node::String(protobuf::String::default()));
            alias.colnames.splice(added.start..added.start, vec![unnamed; added.len()]);
        }

        self.restore_names(&binder.source, &mut columns);
        for (column, field) in columns.iter_mut().zip(self.fields.iter()) {
            column.declared = DeclaredType::of_domain(field.domain);
        }
        let has_ordinality = columns.len() > self.fields.len();
        let (tree, mut scope) = binder.range_of(rows, columns, Some(&alias))?;
        scope.visible.drain(added.clone());
        for item in &mut scope.items {
            item.columns.drain(added.clone());
        }
        if !has_ordinality {
            scope.set_row_type(self.table, added.start);
        }
        for relation in &scope.relations {
            for (at, field) in (1..).zip(self.fields.iter()) {
                binder.routines.table_columns.insert((*relation, at), (self.table, field.attnum));
            }
        }
        Ok((tree, scope))
    }
}

/// The table whose row type a cast names. A new definition keeps that table.
pub(super) fn row_type(binder: &mut Binder<'_>, cast: &protobuf::TypeCast) -> TableRows {
    let name = cast.type_name.as_ref().expect("a cast has a type");
    let named = binder.resolver().table_named(name).expect("the row type's table exists");
    let current = binder.context.catalog.table_by_oid(named.oid).unwrap_or(&named);
    binder.dependencies.relations.push(Arc::clone(current));
    binder.note_for_printing(|notes| {
        notes.row_types.extend([(name.location, (name.names.len(), named.oid))]);
    });

    let rows = TableRows { table: named.oid, fields: fields_of(current) };
    let is_new =
        binder.source.views.is_empty() && matches!(binder.source.origin, TextOrigin::Definition(_));
    if !is_new || named.oid < FIRST_USER_OID {
        return rows;
    }

    // A view may use the fields by position. A standard body does so if it casts a row.
    let schemaname = if name.names.len() > 1 { named.schema.clone() } else { String::new() };
    let range = protobuf::RangeVar { schemaname, location: name.location, ..Default::default() };
    record_read(binder, &range, &named);
    rows.record_leading(binder, rows.fields.len());
    if !matches!(node_of(cast.arg.as_deref()), Some(Node::AConst(_))) {
        bound_names::note_leading(binder, &named, usize::MAX);
    }
    rows
}
