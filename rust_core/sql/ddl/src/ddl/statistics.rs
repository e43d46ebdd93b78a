//! Binds the table and the keys of CREATE STATISTICS. The control plane does the rest.

use pg_query::protobuf::ObjectType::ObjectStatisticExt;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, CreateStatsStmt};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::{check_owner, check_usage};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::type_usage::storing;
use phantom_binder::bind::stored::{formulas, row_scope};
use phantom_binder::bind::{BindContext, Binder, node_of, strings_of};
use phantom_catalog::{Collation, Formula, KeyExpression, StatisticsObject, Table};
use phantom_ir::bound::{Expr, ExprKind, is_call, shown};
use phantom_statement::schema::{CreateTable, Delegated, object_name};
use phantom_types::TypeId;

use super::collation::words;
use super::delegated::relation_of;
use super::table::creation_schema;

/// PostgreSQL's limit on the columns and expressions of a statistics object.
const KEYS_MAX: usize = 8;
const SYSTEM_COLUMNS: [&str; 6] = ["ctid", "xmin", "xmax", "cmin", "cmax", "tableoid"];

/// The command tag of a statement on statistics objects, and the names of the existing objects that it refers
/// to.
fn describe(node: &Node) -> Option<(&'static str, Vec<Vec<&str>>)> {
    const ALTER: &str = "ALTER STATISTICS";
    let (tag, object) = match node {
        Node::CreateStatsStmt(_) => return Some(("CREATE STATISTICS", Vec::new())),
        Node::AlterStatsStmt(alter) => return Some((ALTER, vec![strings_of(&alter.defnames)])),
        Node::DropStmt(removal) if removal.remove_type() == ObjectStatisticExt => {
            return Some((
                "DROP STATISTICS",
                removal.objects.iter().map(Some).map(words).collect(),
            ));
        }
        Node::RenameStmt(rename) if rename.rename_type() == ObjectStatisticExt => {
            (ALTER, &rename.object)
        }
        Node::AlterOwnerStmt(alter) if alter.object_type() == ObjectStatisticExt => {
            (ALTER, &alter.object)
        }
        Node::AlterObjectSchemaStmt(alter) if alter.object_type() == ObjectStatisticExt => {
            (ALTER, &alter.object)
        }
        Node::CommentStmt(comment) if comment.objtype() == ObjectStatisticExt => {
            ("COMMENT", &comment.object)
        }
        _ => return None,
    };
    Some((tag, vec![words(object.as_deref())]))
}

pub(super) fn tag_of(node: &Node) -> Option<&'static str> {
    describe(node).map(|(tag, _)| tag)
}

/// Returns whether the statement is about statistics objects.
pub(super) fn resolve(binder: &mut Binder<'_>, node: &Node, bound: &mut Delegated) -> Result<bool> {
    let Some((_, names)) = describe(node) else { return Ok(false) };
    binder.dependencies.is_single_use = true;
    for name in names {
        if let [.., schema, _] = name[..] {
            check_usage(binder.resolver(), schema)?;
        }
    }
    let path = binder.context.settings.path().iter();
    bound.search_path =
        path.filter(|path| check_usage(binder.resolver(), path).is_ok()).cloned().collect();
    if let Node::CreateStatsStmt(create) = node {
        bind_creation(binder, create, bound)?;
    }
    Ok(true)
}

fn refusal(message: impl Into<String>) -> Error {
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message.into())
}

fn bind_creation(
    binder: &mut Binder<'_>,
    create: &CreateStatsStmt,
    bound: &mut Delegated,
) -> Result<()> {
    let (1, Some(Node::RangeVar(range))) =
        (create.relations.len(), node_of(create.relations.first()))
    else {
        return Err(refusal("only a single relation is allowed in CREATE STATISTICS"));
    };
    let table = relation_of(binder.resolver(), range)?;
    if table.is_view() || table.sequence.is_some() {
        let message = format!("cannot define statistics for relation \"{}\"", table.name);
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message)
            .with_detail(format!("This operation is not supported for {}s.", table.kind())));
    }
    check_owner(&binder.context, table.access.owner, table.kind(), &table.name)?;

    // An object without a name goes into its table's schema.
    let mut parts = strings_of(&create.defnames);
    if let Some(name) = parts.pop() {
        let range = protobuf::RangeVar {
            relname: name.to_owned(),
            schemaname: parts.pop().unwrap_or_default().to_owned(),
            catalogname: parts.join("."),
            location: -1,
            ..protobuf::RangeVar::default()
        };
        bound.new_schema = Some(creation_schema(binder.resolver(), &range)?);
    }

    if create.exprs.len() > KEYS_MAX {
        let message = format!("cannot have more than {KEYS_MAX} columns in statistics");
        return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
    }
    for element in &create.exprs {
        let Some(Node::StatsElem(element)) = &element.node else { continue };
        let key = match node_of(element.expr.as_deref()) {
            Some(node) => expression_key(binder, &table, node)?,
            None => column_key(&table, &element.name)?,
        };
        check_order(binder.resolver(), &key, create.exprs.len())?;
        bound.keys.push(key);
    }
    bound.names.push((table.schema.clone(), table.name.clone()));
    bound.keyed_table = Some(table);
    Ok(())
}

/// A key that is a column. Only such a key has a name.
fn column_key(table: &Table, name: &str) -> Result<KeyExpression> {
    let Some((attnum, column)) =
        table.attnum(name).and_then(|attnum| Some((attnum, table.column(attnum)?)))
    else {
        return Err(if SYSTEM_COLUMNS.contains(&name) {
            refusal("statistics creation on system columns is not supported")
        } else {
            Error::new(sqlstate::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist"))
        });
    };
    let formula = Formula { text: format!("${attnum}"), shown: format!("${attnum}") };
    Ok(KeyExpression {
        name: name.to_owned(),
        ty: column.ty,
        collation: Collation::Default,
        formula,
        is_call: false,
    })
}

fn expression_key(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    node: &Node,
) -> Result<KeyExpression> {
    let outer_asks_session = std::mem::take(&mut binder.dependencies.asks_session);
    let expr = row_scope::over_table(binder, table, |binder| {
        storing(binder, |binder| {
            binder.for_printing(|binder| formulas::over_row(binder, node, formulas::STATISTICS))
        })
    })?;
    if std::mem::replace(&mut binder.dependencies.asks_session, outer_asks_session)
        || binder.has_parameters()
    {
        return Err(Error::unsupported(
            "a parameter or a value of the session in a statistics expression",
        ));
    }
    if matches!(expr.ty, TypeId::RECORD | TypeId::RECORD_ARRAY | TypeId::VOID) {
        let message = format!("expression has pseudo-type {}", binder.type_name(expr.ty));
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    if let ExprKind::Column { attnum, .. } = expr.kind
        && let Some(column) = table.column(attnum)
    {
        return column_key(table, &column.name);
    }
    let names = |part: &Expr| match part.kind {
        ExprKind::Column { attnum, .. } => format!("${attnum}"),
        _ => String::new(),
    };
    let formula = Formula { text: shown(&expr, false, &names), shown: shown(&expr, true, &names) };
    Ok(KeyExpression {
        name: String::new(),
        ty: expr.ty,
        collation: Collation::Default,
        formula,
        is_call: is_call(&expr),
    })
}

/// Refuses a key whose type has no ordering, unless the key is an expression and the object's only key.
/// `count` is the number of keys.
fn check_order(resolver: Resolver<'_>, key: &KeyExpression, count: usize) -> Result<()> {
    if key.ty.has_order() || key.name.is_empty() && count == 1 {
        return Ok(());
    }
    let subject = match key.name.as_str() {
        "" => "expression cannot be used in multivariate statistics".to_owned(),
        name => format!("column \"{name}\" cannot be used in statistics"),
    };
    let ty = resolver.type_name(key.ty);
    Err(refusal(format!("{subject} because its type {ty} has no default btree operator class")))
}

/// The copy that LIKE makes of an object, for a table in which the columns have other numbers.
pub(super) fn copied(
    context: &BindContext<'_>,
    original: &StatisticsObject,
    table: &CreateTable,
    number: &impl Fn(u16) -> u16,
) -> StatisticsObject {
    let catalog = context.catalog;
    let mut copy =
        StatisticsObject { oid: 0, target: -1, schema: table.name.0.clone(), ..original.clone() };
    copy.owner = catalog.role(context.role).map_or(original.owner, |role| role.oid);
    copy.columns = original.columns.iter().copied().map(number).collect();
    copy.columns.sort_unstable();
    for expression in &mut copy.expressions {
        expression.formula = expression.formula.renumbered(number);
    }

    // The copy is named after its table and its keys.
    let described = table.described();
    let columns = copy
        .columns
        .iter()
        .filter_map(|column| described.column(*column))
        .map(|column| column.name.as_str());
    let keys = columns.chain(copy.expressions.iter().map(|_| "expr")).collect::<Vec<_>>().join("_");
    let namespace = StatisticsObject::names_of(&copy.schema);
    copy.name = object_name(&table.name.1, &keys, "stat");
    let mut suffix = 0;
    while catalog.holder(&namespace, &copy.name).is_some()
        || table.statistics.iter().any(|object| object.name == copy.name)
    {
        suffix += 1;
        copy.name = object_name(&table.name.1, &keys, &format!("stat{suffix}"));
    }
    copy
}
