//! Binds `CREATE INDEX .. USING hnsw` and `USING ivfflat`, with pgvector's options and errors.

use std::ops::RangeInclusive;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DefElem, SortByDir, SortByNulls};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::stored::formulas::EXPRESSIONS;
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::{Hnsw, Method};
use phantom_ir::bound::{ExprKind, converted_vector};
use phantom_statement::Body;
use phantom_statement::schema::{CreateIndex, NewIndex, NewIndexKey, SchemaChange, TableName};

use super::index::require_table;
use super::{alter, index};

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// The only key of the index.
fn key_of(create: &protobuf::IndexStmt) -> Result<&protobuf::IndexElem> {
    let method = &create.access_method;
    let lacks = |what: &str| {
        let message = format!("access method \"{method}\" does not support {what}");
        Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
    };
    let (Some(Node::IndexElem(key)), 1) =
        (node_of(create.index_params.first()), create.index_params.len())
    else {
        return lacks("multicolumn indexes");
    };
    match () {
        () if create.unique => lacks("unique indexes"),
        () if !create.index_including_params.is_empty() => lacks("included columns"),
        () if key.ordering() != SortByDir::SortbyDefault => lacks("ASC/DESC options"),
        () if key.nulls_ordering() != SortByNulls::SortbyNullsDefault => {
            lacks("NULLS FIRST/LAST options")
        }
        () if !create.table_space.is_empty() => Err(Error::unsupported("TABLESPACE")),
        () => Ok(key),
    }
}

fn class_of(key: &protobuf::IndexElem, method: &str) -> Result<Hnsw> {
    let hint = "Use vector_l2_ops, vector_ip_ops or vector_cosine_ops, the same for halfvec, \
                or bit_hamming_ops.";
    let words = strings_of(&key.opclass);
    let name = match words[..] {
        [] if method == "ivfflat" => "vector_l2_ops".to_owned(),
        [] => {
            let message =
                "data type vector has no default operator class for access method \"hnsw\"";
            return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message).with_hint(hint));
        }
        [name] | ["public" | "pg_catalog", name] => name.to_owned(),
        _ => words.join("."),
    };
    let own = name.strip_prefix("ru").unwrap_or(&name);
    Hnsw::classes(method == "ivfflat").find(|class| class.operator_class() == own).ok_or_else(
        || {
            let absent = ["vector_l1_ops", "halfvec_l1_ops", "sparsevec_", "bit_jaccard_ops"];
            if absent.iter().any(|start| name.starts_with(start)) {
                return Error::unsupported(format!("operator class {name}")).with_hint(hint);
            }
            let message =
                format!("operator class \"{name}\" does not exist for access method \"{method}\"");
            Error::new(sqlstate::UNDEFINED_OBJECT, message).with_hint(hint)
        },
    )
}

fn number_of(option: &DefElem, range: &RangeInclusive<u16>) -> Result<u16> {
    let text = match node_of(option.arg.as_deref()) {
        Some(Node::Integer(number)) => number.ival.to_string(),
        Some(Node::Float(number)) => number.fval.clone(),
        Some(Node::String(text)) => text.sval.clone(),
        Some(Node::TypeName(word)) => strings_of(&word.names).join("."),
        _ => "true".to_owned(),
    };
    let name = &option.defname;
    let number: i32 = text
        .trim()
        .parse()
        .map_err(|_| invalid(format!("invalid value for integer option \"{name}\": {text}")))?;
    u16::try_from(number).ok().filter(|number| range.contains(number)).ok_or_else(|| {
        let (least, most) = (range.start(), range.end());
        invalid(format!("value {text} out of bounds for option \"{name}\""))
            .with_detail(format!("Valid values are between \"{least}\" and \"{most}\"."))
    })
}

fn options_of(mut hnsw: Hnsw, options: &[protobuf::Node]) -> Result<Hnsw> {
    for option in options {
        let Some(Node::DefElem(option)) = node_of(Some(option)) else { continue };
        let name = option.defname.as_str();
        let (value, range) = match (name, hnsw.is_ivfflat) {
            ("lists", true) => (&mut hnsw.m, 1..=32_768),
            ("m", false) => (&mut hnsw.m, 2..=100),
            ("ef_construction", false) => (&mut hnsw.ef_construction, 4..=1_000),
            _ => return Err(invalid(format!("unrecognized parameter \"{name}\""))),
        };
        if value.replace(number_of(option, &range)?).is_some() {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
    }
    if hnsw.build_candidates() < 2 * hnsw.links() {
        return Err(invalid("ef_construction must be greater than or equal to 2 * m"));
    }
    Ok(hnsw)
}

/// The column of a key that is an expression, and whether the expression converts it.
fn converted_column(
    binder: &mut Binder<'_>,
    name: &TableName,
    node: &Node,
    hnsw: Hnsw,
) -> Result<(String, bool)> {
    let table = binder.context.catalog.table(&name.0, &name.1).cloned();
    let table = require_table(table.as_ref(), name)?;
    binder.dependencies.is_single_use = true;
    let expr = index::index_formula(binder, table, node, EXPRESSIONS)?.expr;
    let converted = converted_vector(&expr, hnsw.ty);
    let column = match converted.map_or(&expr, |(of, _)| of).kind {
        ExprKind::Column { attnum, .. } => table.column(attnum),
        _ => None,
    };
    let column =
        column.filter(|column| converted.is_none_or(|(_, length)| length == column.typmod));
    let column = column.ok_or_else(|| {
        let hint = "Index a column of type vector(n), its cast to halfvec(n), or \
                    binary_quantize(column)::bit(n).";
        Error::unsupported(format!("an index USING {} over this expression", hnsw.method()))
            .with_hint(hint)
    })?;
    Ok((column.name.clone(), converted.is_some()))
}

/// Binds the statement. The column's type is checked later, with the new descriptor (`Table::check_methods`).
pub(super) fn create_hnsw(binder: &mut Binder<'_>, create: &protobuf::IndexStmt) -> Result<Body> {
    let table = alter::changed_name(
        binder.resolver(),
        create.relation.as_ref().expect("CREATE INDEX names a table"),
    )?;
    let key = key_of(create)?;
    let hnsw = options_of(class_of(key, &create.access_method)?, &create.options)?;
    let (column, is_converted) = match node_of(key.expr.as_deref()) {
        Some(node) => converted_column(binder, &table, node, hnsw)?,
        None => (key.name.clone(), false),
    };
    let mut index = NewIndex {
        name: create.idxname.clone(),
        keys: vec![NewIndexKey { column, ..NewIndexKey::default() }],
        method: Method::Hnsw(Hnsw { is_converted, ..hnsw }),
        ..NewIndex::default()
    };
    let descriptor = binder.context.catalog.table(&table.0, &table.1).cloned();
    let formulas = index::add_predicate(binder, create, &table, descriptor.as_ref(), &mut index)?;
    let over = descriptor.filter(|_| !index.is_plain()).map(|table| (table, formulas));
    let create = CreateIndex {
        table,
        index,
        over,
        if_not_exists: create.if_not_exists,
        is_concurrent: create.concurrent,
        is_only: create.relation.as_ref().is_some_and(|range| !range.inh),
    };
    Ok(Body::Schema(SchemaChange::CreateIndex(create)))
}
