//! `SECURITY LABEL FOR phantom`, which distributes a table or a schema. `schema::labels` has the form of the label.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ObjectType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::{BindContext, Binder, node_of, objects, strings_of};
use phantom_catalog::Table;
use phantom_ir::bound::Expr;
use phantom_statement::Body;
use phantom_statement::schema::labels::{HOME, Label, PROVIDER, colocations};
use phantom_statement::schema::{DistributionChange, DistributionFunction, SchemaChange};
use phantom_types::{Datum, TypeId, quoted};

pub(crate) fn security_label(
    binder: &mut Binder<'_>,
    statement: &protobuf::SecLabelStmt,
) -> Result<Body> {
    if statement.provider == PROVIDER
        && statement.objtype() == ObjectType::ObjectSchema
        && let Some(Node::String(name)) = node_of(statement.object.as_deref())
    {
        return schema_label(&name.sval, &statement.label);
    }
    let is_ours = statement.provider == PROVIDER && statement.objtype() == ObjectType::ObjectTable;
    let (true, Some(Node::List(names))) = (is_ours, node_of(statement.object.as_deref())) else {
        return Err(Error::unsupported("SECURITY LABEL"));
    };
    let table = objects::existing_relation(binder.resolver(), &strings_of(&names.items))?;
    binder.dependencies.relations.push(table.clone());
    binder.dependencies.is_single_use = true;
    let invalid = || {
        let message = format!("invalid security label \"{}\"", statement.label);
        Error::new(sqlstate::INVALID_PARAMETER_VALUE, message).with_hint(
            "Use 'reference', or 'shard_count=32, colocation=1, distribution_column=id'.",
        )
    };
    let mut values = vec![Datum::Registered(TypeId::REGCLASS, table.oid)];
    let function = match statement.label.as_str() {
        "" => DistributionFunction::Undistribute,
        text => match Label::read(text).ok_or_else(invalid)? {
            Label::Reference => DistributionFunction::Reference,
            Label::Hash { count, colocation, column } => {
                let peer = colocate_with(&binder.context, &table, column, (count, colocation));
                // A table to be colocated with decides the count.
                let count = if peer.contains('.') || column.is_empty() {
                    Datum::Null
                } else {
                    Datum::Int4(count.into())
                };
                let column = if column.is_empty() { Datum::Null } else { Datum::text(column) };
                values.extend([column, Datum::Null, Datum::text(&peer), count]);
                DistributionFunction::Distribute
            }
        },
    };
    let values = values.into_iter().chain(std::iter::repeat(Datum::Null));
    let arguments =
        values.zip(function.parameters()).map(|(value, (_, ty))| Expr::constant(value, *ty));
    let change = DistributionChange::new(function, arguments.collect());
    Ok(Body::Schema(SchemaChange::Distribution(Box::new(change))))
}

fn schema_label(name: &str, label: &str) -> Result<Body> {
    let function = match label {
        HOME => DistributionFunction::DistributeSchema,
        "" => DistributionFunction::UndistributeSchema,
        _ => {
            let message = format!("invalid security label \"{label}\"");
            return Err(
                Error::new(sqlstate::INVALID_PARAMETER_VALUE, message).with_hint("Use 'home'.")
            );
        }
    };
    let change = DistributionChange::new(
        function,
        vec![Expr::constant(Datum::text(&quoted(name)), TypeId::TEXT)],
    );
    Ok(Body::Schema(SchemaChange::Distribution(Box::new(change))))
}

/// The `colocate_with` argument that adds a table to the colocation group with this number, or
/// starts that group.
fn colocate_with(
    context: &BindContext<'_>,
    table: &Table,
    column: &str,
    (count, number): (u16, usize),
) -> String {
    let distribution_column = table.attnum(column).and_then(|attnum| table.column(attnum));
    let fits = |other: &&Table| {
        let column = other.sharding().and_then(|sharding| other.column(sharding.column));
        column.map(|column| column.ty) == distribution_column.map(|column| column.ty)
    };
    let peers = colocations(context.catalog, count.into());
    match peers.get(number - 1).copied().filter(fits) {
        Some(peer) => format!("{}.{}", quoted(&peer.schema), quoted(&peer.name)),
        None if peers.iter().any(fits) => "none".to_owned(),
        None => "default".to_owned(),
    }
}
