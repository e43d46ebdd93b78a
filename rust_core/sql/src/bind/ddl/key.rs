//! ALTER TABLE additions that need more than a new descriptor: primary keys and column sequences.
//!
//! Rows are stored by primary key, so adding one rewrites the table (`rewrite`).

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::catalog::{Column, Identity, NEXTVAL};
use phantom_types::{Datum, TEMPORARY, is_temporary};

use crate::bind::{Binder, strings_of};
use crate::schema::{Action, TableName, object_name};

/// The action that adds a primary key. Without a name, one is derived from the table's.
pub(super) fn key_of_rows(table: &str, name: &str, columns: Vec<String>) -> Action {
    let name = match name {
        "" => object_name(table, "", "pkey"),
        name => name.to_owned(),
    };
    Action::AddKey { name, columns }
}

impl Binder<'_> {
    /// The table that a foreign key refers to. A bare name may mean the table that is being created.
    pub(super) fn parent_name(&self, range: &protobuf::RangeVar) -> Result<TableName> {
        let found = self.changed_name(range)?;
        let is_meant = |(schema, name): &&TableName| {
            let place = |schema: &str| self.path().iter().position(|it| *it == schema);
            let is_there = self.context.catalog.has_name(&found);
            let comes_first = is_temporary(schema)
                || place(schema).is_some_and(|own| {
                    !is_there || place(&found.0).is_some_and(|other| own < other)
                });
            let may_be_it = range.schemaname.is_empty()
                || range.schemaname == TEMPORARY && is_temporary(schema);
            *name == range.relname && may_be_it && comes_first
        };
        Ok(self.creating.as_ref().filter(is_meant).cloned().unwrap_or(found))
    }

    /// ADD PRIMARY KEY.
    pub(super) fn added_key(
        &self,
        constraint: &protobuf::Constraint,
        (_, table): &TableName,
    ) -> Result<Action> {
        if !constraint.indexname.is_empty() {
            return Err(self.unsupported(constraint.location, "ADD PRIMARY KEY USING INDEX"));
        }
        super::table::refuse_key_options(constraint)?;
        let columns = strings_of(&constraint.keys).into_iter().map(str::to_owned).collect();
        Ok(key_of_rows(table, &constraint.conname, columns))
    }

    /// ADD GENERATED .. AS IDENTITY.
    pub(super) fn added_identity(
        &mut self,
        constraint: &protobuf::Constraint,
        (schema, table): &TableName,
        column: String,
    ) -> Result<Action> {
        let known = self.context.catalog.table(schema, table);
        let known = known.and_then(|table| table.column(table.attnum(&column)?)).cloned();
        let identity = match constraint.generated_when.as_str() {
            "a" => Identity::Always,
            _ => Identity::ByDefault,
        };
        let ty = known.as_ref().map(|known| known.ty);
        let (sequence, name) = self.identity_options(&constraint.options, ty)?;
        let name = name.unwrap_or_else(|| object_name(table, &column, "seq"));
        Ok(Action::AddIdentity { column, identity, name, sequence, fills_rows: false })
    }

    /// The sequence that a DEFAULT calls `nextval` on, if the column owns it.
    pub(super) fn own_sequence(
        &mut self,
        value: &Node,
        column: &Column,
        (schema, table): &TableName,
    ) -> Result<Option<u32>> {
        let bound = self.default_value(value, column).map_err(|error| error.with_position(0))?;
        let mut drawn = &bound;
        // Its value may be cast to the column's type.
        while let ExprKind::Call(oid, of) = &drawn.kind
            && *oid != NEXTVAL
            && let [only] = of.as_slice()
        {
            drawn = only;
        }
        let ExprKind::Call(NEXTVAL, of) = &drawn.kind else { return Ok(None) };
        let Some(Expr { kind: ExprKind::Const(Datum::Registered(_, oid)), .. }) = of.first() else {
            return Ok(None);
        };
        let catalog = self.context.catalog;
        let table = catalog.table(schema, table);
        let place = table.and_then(|table| Some((table.oid, table.attnum(&column.name)?)));
        let owner = catalog.table_by_oid(*oid).and_then(|table| table.sequence?.owner);
        Ok((owner.is_some() && owner == place).then_some(*oid))
    }

    /// Refuses a role that does not exist.
    ///
    /// # Errors
    /// `42704`
    pub(super) fn known_role(&self, role: Option<&protobuf::RoleSpec>) -> Result<()> {
        let Some(role) = role else { return Ok(()) };
        let name = self.role_name(role)?;
        if self.context.catalog.role(&name).is_some() {
            return Ok(());
        }
        let message = format!("role \"{name}\" does not exist");
        Err(Error::new(sqlstate::UNDEFINED_OBJECT, message))
    }
}
