//! ALTER TABLE additions that need more than a new descriptor: primary keys and column sequences.
//!
//! Rows are stored by primary key, so adding one rewrites the table. The table gets empty storage,
//! and the old rows form another table until a follow-up statement has copied them.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, quoted};

use super::{Binder, strings_of};
use crate::bound::{Expr, ExprKind};
use crate::catalog::{Column, Identity, Table};
use crate::schema::{Action, Step, TableName, object_name};
use crate::statement::NEXTVAL;

/// The primary key that a table gets; without a name it has one made of the table's.
pub(super) fn key_of_rows(table: &str, name: &str, columns: Vec<String>) -> Action {
    let name = match name {
        "" => object_name(table, "", "pkey"),
        name => name.to_owned(),
    };
    Action::AddKey { name, columns, old: name_of_rows(table) }
}

/// What a table is called that holds the rows of another while they are written anew: no name that somebody
/// would choose.
pub(super) fn name_of_rows(table: &str) -> String {
    object_name(table, "", "........pg.rows........")
}

/// The foreign keys of a table whose rows are written anew, but for those that are to be proved of them. No
/// value of their columns changes: that is refused.
pub(super) fn untouched_keys(table: &Table, actions: &[Action]) -> Vec<u32> {
    let is_validated = |key: &str| {
        actions.iter().any(|it| matches!(it, Action::ValidateConstraint(name) if name == key))
    };
    table.foreign_keys.iter().filter(|key| !is_validated(&key.name)).map(|key| key.oid).collect()
}

impl Binder<'_> {
    /// ADD PRIMARY KEY.
    pub(super) fn added_key(
        &self,
        constraint: &protobuf::Constraint,
        (_, table): &TableName,
    ) -> Result<Action> {
        if !constraint.indexname.is_empty() {
            return Err(self.unsupported(constraint.location, "ADD PRIMARY KEY USING INDEX"));
        }
        super::ddl::refuse_key_options(constraint)?;
        let columns = strings_of(&constraint.keys).into_iter().map(str::to_owned).collect();
        Ok(key_of_rows(table, &constraint.conname, columns))
    }

    /// What gives rows new keys, if the table is there.
    pub(super) fn rekeying(&self, (schema, name): &TableName, actions: &[Action]) -> Vec<Step> {
        let key = actions.iter().find_map(|action| match action {
            Action::AddKey { name, columns, old } => Some((name, columns, old)),
            _ => None,
        });
        let table = self.context.catalog.table(schema, name);
        let (Some((key, columns, old)), Some(table)) = (key, table) else { return Vec::new() };
        let (to, from) = (quoted(name), quoted(old));
        let schema = quoted(schema);
        let null = |column: &String| {
            let message =
                format!("column \"{column}\" of relation \"{name}\" contains null values");
            let refusal = Error::new(sqlstate::NOT_NULL_VIOLATION, message);
            let refusal = refusal.with_table(&table.schema, name).with_column(column);
            let column = quoted(column);
            let text = format!("SELECT 1 FROM {schema}.{from} WHERE {column} IS NULL LIMIT 1");
            Step { refusal: Some(refusal), ..Step::of(text) }
        };
        // A column that comes with the key has its values from the copy on.
        let known = columns.iter().filter(|column| table.attnum(column).is_some());
        let mut steps: Vec<Step> = known.map(null).collect();
        let there = table.columns.iter().filter(|column| column.is_writable());
        let there: Vec<String> = there.map(|column| quoted(&column.name)).collect();
        let there = there.join(", ");
        let message = format!("could not create unique index \"{key}\"");
        let taken = Error::new(sqlstate::UNIQUE_VIOLATION, message);
        let taken = taken.with_table(&table.schema, name).with_constraint(key);
        steps.push(Step {
            text: format!(
                "INSERT INTO {schema}.{to} ({there}) OVERRIDING SYSTEM VALUE \
                 SELECT {there} FROM {schema}.{from}"
            ),
            refusal: Some(taken),
            untouched: untouched_keys(table, actions),
        });
        steps.push(Step::of(format!("DROP TABLE {schema}.{from}")));
        steps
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
        Ok(Action::AddIdentity { column, identity, name, sequence })
    }

    /// The sequence that a DEFAULT draws from, if it goes with that column.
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

    /// Refuses a role that there is not.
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
