//! CREATE TABLE .. INHERITS, which merges the definitions of the parents with the table's own, and the checks of ALTER
//! TABLE .. INHERIT.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, RangeVar};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::{check_owner, check_usage};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::{Binder, node_of};
use phantom_catalog::{Column, Hint, Table};
use phantom_statement::schema::{Action, CreateTable};
use phantom_types::{FIRST_USER_OID, is_temporary};

use super::generated::INVALID_COLUMN_DEFINITION;
use super::{like, partition, trigger};

/// The parents of a new table.
pub(super) struct Parents(Vec<Arc<Table>>);

impl Parents {
    /// Gives the columns of the parents to a table that has none yet. `complete` adds their expressions
    /// later.
    pub fn add_to(
        binder: &mut Binder<'_>,
        table: &mut CreateTable,
        ranges: &[protobuf::Node],
    ) -> Result<Self> {
        let mut parents = Vec::new();
        for range in ranges {
            let Some(Node::RangeVar(range)) = node_of(Some(range)) else { continue };
            let parent = new_parent(binder, range, &table.name.0, &table.inheritance.parents)?;
            for column in parent.columns.iter().filter(|column| !column.is_dropped) {
                if let Some(existing) =
                    table.columns.iter_mut().find(|other| other.name == column.name)
                {
                    check_same_type("inherited column", existing, column)?;
                    existing.not_null |= column.not_null;
                } else {
                    super::table::append_column(
                        table,
                        Column { default: None, generated: None, missing: None, ..column.clone() },
                    )?;
                    table.inheritance.columns.push(column.name.clone());
                }
            }
            table.inheritance.parents.push(parent.oid);
            parents.push(parent);
        }
        Ok(Self(parents))
    }

    /// Adds the defaults, generation expressions and CHECK constraints, once the table has its own.
    pub fn complete(&self, table: &mut CreateTable, elements: &[protobuf::Node]) -> Result<()> {
        let declared = table.described();
        let own_checks = table.checks.len();
        for parent in &self.0 {
            let number =
                |attnum| declared.column_like(parent, attnum).expect("the column is inherited");
            for (attnum, column) in
                (1..).zip(&parent.columns).filter(|(_, column)| !column.is_dropped)
            {
                let at = usize::from(number(attnum)) - 1;
                for name in [Hint::STORAGE, Hint::COMPRESSION] {
                    if let Some(letter) = parent.hint((Hint::TABLE, attnum), name) {
                        super::hints::merge(table, at, name, letter.to_owned())?;
                    }
                }
                if column.generated.is_some()
                    && table.sequences.iter().any(|sequence| sequence.column == number(attnum))
                {
                    let message = format!(
                        "column \"{}\" inherits from generated column but specifies identity",
                        column.name
                    );
                    return Err(Error::new(INVALID_COLUMN_DEFINITION, message));
                }
                let generated =
                    column.generated.as_ref().map(|formula| formula.renumbered(&number));
                let default = like::copied_default(column)
                    .filter(|_| !specifies_default(elements, &column.name));
                let inherited = Column { default, generated, ..column.clone() };
                merge_expressions(&mut table.columns[at], &declared.columns[at], inherited)?;
            }

            for check in parent.inheritable_checks().map(|check| check.renumbered(&number)) {
                let (name, table_name) = (&check.name, &declared.name);
                let message = match table
                    .checks
                    .iter()
                    .enumerate()
                    .find(|(_, check)| check.name == *name)
                {
                    None => {
                        table.inheritance.checks.push(name.clone());
                        table.checks.push(check);
                        continue;
                    }
                    Some((_, existing))
                        if existing.condition == check.condition && !existing.is_no_inherit =>
                    {
                        continue;
                    }
                    Some((_, existing)) if existing.condition == check.condition => {
                        let message = format!(
                            "constraint \"{name}\" conflicts with inherited constraint on relation \"{table_name}\""
                        );
                        return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
                    }
                    Some((at, _)) if at < own_checks => {
                        format!(
                            "constraint \"{name}\" for relation \"{table_name}\" already exists"
                        )
                    }
                    Some(_) => format!(
                        "check constraint name \"{name}\" appears multiple times but with different expressions"
                    ),
                };
                return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
            }
        }
        Ok(())
    }
}

/// Whether a column's definition has a DEFAULT clause. DEFAULT NULL is stored as none, but overrides a parent's.
fn specifies_default(elements: &[protobuf::Node], name: &str) -> bool {
    let is_default = |node: &protobuf::Node| matches!(&node.node, Some(Node::Constraint(constraint)) if constraint.contype() == protobuf::ConstrType::ConstrDefault);
    elements.iter().any(|node| match &node.node {
        Some(Node::ColumnDef(column)) => {
            column.colname == name && column.constraints.iter().any(is_default)
        }
        _ => false,
    })
}

/// Gives a column an inherited default or generation expression. `declared` is its definition in the table itself.
fn merge_expressions(column: &mut Column, declared: &Column, inherited: Column) -> Result<()> {
    let name = &declared.name;
    let conflict = |message: String| Error::new(INVALID_COLUMN_DEFINITION, message);
    match (&inherited.generated, &column.generated) {
        (Some(_), _) if column.default.is_some() => {
            return Err(conflict(format!(
                "column \"{name}\" inherits from generated column but specifies default"
            )));
        }
        (Some(new), Some(existing)) if new != existing => {
            return Err(conflict(format!(
                "column \"{name}\" inherits conflicting generation expressions"
            )));
        }
        (None, Some(_)) => {
            return Err(Error::unsupported(format!(
                "generating column \"{name}\" only in a child table"
            )));
        }
        _ => column.generated = inherited.generated,
    }

    if let Some(default) = inherited.default.filter(|_| declared.default.is_none())
        && *column.default.get_or_insert_with(|| default.clone()) != default
    {
        return Err(conflict(format!("column \"{name}\" inherits conflicting default values"))
            .with_hint("To resolve the conflict, specify a default explicitly."));
    }
    Ok(())
}

/// Merges a table's own definition of a column with the inherited one, if there is one. Returns its index.
pub(super) fn merge_column(table: &mut CreateTable, column: &Column) -> Result<Option<usize>> {
    let Some(inherited_position) =
        table.inheritance.columns.iter().position(|name| *name == column.name)
    else {
        return Ok(None);
    };
    table.inheritance.columns.remove(inherited_position);
    let at = table
        .columns
        .iter()
        .position(|other| other.name == column.name)
        .expect("the column is inherited");
    check_same_type("column", &table.columns[at], column)?;
    table.columns[at] =
        Column { not_null: column.not_null || table.columns[at].not_null, ..column.clone() };
    Ok(Some(at))
}

fn check_same_type(what: &str, existing: &Column, other: &Column) -> Result<()> {
    let name = &existing.name;
    if (existing.ty, existing.typmod, existing.domain) != (other.ty, other.typmod, other.domain) {
        let detail = format!("{} versus {}", existing.ty.sql_name(), other.ty.sql_name());
        return Err(Error::new(
            sqlstate::DATATYPE_MISMATCH,
            format!("{what} \"{name}\" has a type conflict"),
        )
        .with_detail(detail));
    }
    if existing.collation != other.collation {
        return Err(Error::new(
            sqlstate::COLLATION_MISMATCH,
            format!("{what} \"{name}\" has a collation conflict"),
        ));
    }
    Ok(())
}

/// Looks up a further parent for a table in `schema`.
fn new_parent(
    binder: &mut Binder<'_>,
    range: &RangeVar,
    schema: &str,
    others: &[u32],
) -> Result<Arc<Table>> {
    let parent = trigger::target_relation(binder.resolver(), Some(range))?;
    let name = &parent.name;
    check_usage(binder.resolver(), &parent.schema)?;
    check_owner(&binder.context, parent.access.owner, "table", name)?;
    binder.dependencies.relations.push(Arc::clone(&parent));
    if others.contains(&parent.oid) {
        return Err(Error::new(
            sqlstate::DUPLICATE_TABLE,
            format!("relation \"{name}\" would be inherited from more than once"),
        ));
    }

    let message = match () {
        () if parent.kind() != "table" || parent.oid < FIRST_USER_OID => {
            format!("inherited relation \"{name}\" is not a table or foreign table")
        }
        () if parent.partitioning.is_some() => {
            format!("cannot inherit from partitioned table \"{name}\"")
        }
        () if parent.partition.is_some() => format!("cannot inherit from partition \"{name}\""),
        () if is_temporary(&parent.schema) && parent.schema != schema => {
            format!("cannot inherit from temporary relation \"{name}\"")
        }
        () if is_temporary(schema) && parent.schema != schema => {
            return Err(Error::unsupported("a temporary child of a permanent table"));
        }
        () => return Ok(parent),
    };
    Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
}

/// ALTER TABLE .. INHERIT.
pub(super) fn inherit(binder: &mut Binder<'_>, table: &Table, range: &RangeVar) -> Result<Action> {
    let parent = new_parent(binder, range, &table.schema, &table.inheritance.parents)?;
    if parent.oid == table.oid
        || binder.context.catalog.descendants(table).iter().any(|table| table.oid == parent.oid)
    {
        return Err(Error::new(sqlstate::DUPLICATE_TABLE, "circular inheritance not allowed")
            .with_detail(format!(
                "\"{}\" is already a child of \"{}\".",
                parent.name, table.name
            )));
    }
    partition::check_definition(table, &parent)?;
    Ok(Action::SetParent { parent: parent.oid, inherits: true })
}

/// ALTER TABLE .. NO INHERIT.
pub(super) fn disinherit(
    resolver: Resolver<'_>,
    table: &Table,
    range: &RangeVar,
) -> Result<Action> {
    let parent = trigger::target_relation(resolver, Some(range))?;
    if !table.inheritance.parents.contains(&parent.oid) {
        let message =
            format!("relation \"{}\" is not a parent of relation \"{}\"", parent.name, table.name);
        return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
    }
    Ok(Action::SetParent { parent: parent.oid, inherits: false })
}
