//! Binds CREATE INDEX, index expressions and the predicates of partial indexes.
//!
//! Expressions and predicates are stored like CHECK conditions (`check`), and bound again for each
//! statement on the table. Writes evaluate them and scans match them against their conditions, so
//! they must be immutable.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SortByDir, SortByNulls};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::expr::collation;
use phantom_binder::bind::expr::location_of;
use phantom_binder::bind::names::key_name;
use phantom_binder::bind::rewrite::bounds::KEY_CLAUSE;
use phantom_binder::bind::stored::formulas::{self, EXPRESSIONS, PREDICATES};
use phantom_binder::bind::stored::row_scope;
use phantom_binder::bind::stored::type_usage::storing;
use phantom_binder::bind::{BindContext, Binder, node_of, strings_of};
use phantom_catalog::{
    Collation, DeferrableKey, Deferral, Formula, Inverted, InvertedKind, KeyExpression, Method,
    PATTERN_CLASSES, Table,
};
use phantom_ir::bound::{Expr, ExprKind, IndexFormulas, is_call, shown};
use phantom_optimizer::collation::is_collatable;
use phantom_parser::words;
use phantom_statement::Body;
use phantom_statement::schema::{CreateIndex, NewIndex, NewIndexKey, SchemaChange, TableName};
use phantom_types::{Datum, TypeId, stored_calls};

use super::column::KeyConstraint;
use super::table::{check_order, check_width};
use super::{alter, hnsw, inverted};

impl KeyConstraint {
    /// The index of a UNIQUE constraint, or of a deferrable primary key.
    pub fn into_index(self) -> NewIndex {
        let key = |column| NewIndexKey { column, ..NewIndexKey::default() };
        NewIndex {
            name: self.name,
            keys: self.columns.into_iter().map(key).collect(),
            is_unique: self.deferral == Deferral::Never,
            deferrable: DeferrableKey::of(self.deferral, self.is_primary),
            is_constraint: true,
            nulls_are_equal: self.nulls_are_equal,
            included: self.included,
            parameters: self.parameters,
            ..NewIndex::default()
        }
    }
}

/// A bound index expression or predicate.
pub(super) struct BoundFormula {
    /// The form that is evaluated.
    pub expr: Expr,
    pub collation: Collation,
    pub is_call: bool,
    /// The stored form.
    pub formula: Formula,
}

impl BoundFormula {
    /// Whether the formula calls a routine. `expr` may have inlined the routine's current body, which can be
    /// replaced.
    fn may_change(&self) -> bool {
        !stored_calls(&self.formula.text).is_empty()
    }
}

pub(crate) fn create_index(binder: &mut Binder<'_>, create: &protobuf::IndexStmt) -> Result<Body> {
    if matches!(create.access_method.as_str(), "hnsw" | "ivfflat") {
        return hnsw::create_hnsw(binder, create);
    }
    let range = create.relation.as_ref().expect("CREATE INDEX names a table");
    let name = alter::changed_name(binder.resolver(), range)?;
    let table = binder.context.catalog.table(&name.0, &name.1).cloned();
    let (index, formulas) = new_index(binder, create, &name, table.as_ref())?;

    let over = table.filter(|_| !index.is_plain()).map(|table| (table, formulas));
    let create = CreateIndex {
        table: name,
        index,
        over,
        if_not_exists: create.if_not_exists,
        is_concurrent: create.concurrent,
        is_only: create.relation.as_ref().is_some_and(|range| !range.inh),
    };
    Ok(Body::Schema(SchemaChange::CreateIndex(create)))
}

/// Binds the definition of an index that has entries.
pub(super) fn new_index(
    binder: &mut Binder<'_>,
    create: &protobuf::IndexStmt,
    name: &TableName,
    table: Option<&Arc<Table>>,
) -> Result<(NewIndex, IndexFormulas)> {
    let kind = InvertedKind::all_in(binder.context.catalog)
        .find(|kind| kind.name() == create.access_method);
    if kind.is_none() && !matches!(create.access_method.as_str(), "" | "btree") {
        return Err(absent_method(&binder.context, &create.access_method));
    }
    if !matches!(create.table_space.as_str(), "" | "pg_default") {
        return Err(Error::unsupported("TABLESPACE"));
    }

    kind.map_or(Ok(()), |kind| super::inverted::check_form(kind, create))?;
    let inverted = kind.map(|kind| Inverted { kind, classes: Vec::new() });
    let mut index = NewIndex {
        name: create.idxname.clone(),
        method: inverted.map_or(Method::BTree, Method::Inverted),
        is_unique: create.unique,
        nulls_are_equal: create.nulls_not_distinct,
        parameters: super::hints::parameters(&create.options, true)?,
        ..NewIndex::default()
    };
    // The operator classes depend on the table's columns, and on the extensions.
    binder.dependencies.is_single_use |= kind.is_some();
    let mut formulas = add_predicate(binder, create, name, table, &mut index)?;
    for element in &create.index_params {
        let Some(Node::IndexElem(element)) = node_of(Some(element)) else {
            return Err(Error::unsupported(words::of(node_of(Some(element)))));
        };
        add_key(binder, element, (name, table), (&mut index, &mut formulas))?;
    }
    index.included = create.index_including_params.iter().map(included).collect::<Result<_>>()?;
    check_width(index.keys.len() + index.included.len())?;
    index.name_expressions();
    Ok((index, formulas))
}

/// Gives an index the predicate of its WHERE clause, if any. The returned formulas contain only that
/// predicate.
pub(super) fn add_predicate(
    binder: &mut Binder<'_>,
    create: &protobuf::IndexStmt,
    name: &TableName,
    table: Option<&Arc<Table>>,
    index: &mut NewIndex,
) -> Result<IndexFormulas> {
    let mut formulas = IndexFormulas::default();
    if let Some(condition) = node_of(create.where_clause.as_deref()) {
        let predicate = index_formula(binder, require_table(table, name)?, condition, PREDICATES)?;
        // A predicate that is always true is dropped.
        if predicate.expr.kind != ExprKind::Const(Datum::Bool(true)) || predicate.may_change() {
            (index.condition, formulas.condition) = (Some(predicate.formula), Some(predicate.expr));
        }
    }
    Ok(formulas)
}

fn absent_method(context: &BindContext<'_>, name: &str) -> Error {
    if name == "spgist" {
        return Error::unsupported(format!("an index USING {name}"));
    }
    let message = format!("access method \"{name}\" does not exist");
    context.error(sqlstate::UNDEFINED_OBJECT, -1, message)
}

/// Adds a column or an expression to the keys of an index.
fn add_key(
    binder: &mut Binder<'_>,
    element: &protobuf::IndexElem,
    (name, table): (&TableName, Option<&Arc<Table>>),
    (index, formulas): (&mut NewIndex, &mut IndexFormulas),
) -> Result<()> {
    let mut column = element.name.clone();
    let mut type_and_collation = None;
    let mut explicit_collation = None;
    if let Some(node) = node_of(element.expr.as_deref()) {
        let table = require_table(table, name)?;
        let bound = index_formula(binder, table, node, EXPRESSIONS)?;
        let own = match bound.expr.kind {
            ExprKind::Column { attnum, .. } if !bound.may_change() => table.column(attnum),
            _ => None,
        };
        type_and_collation = Some((bound.expr.ty, bound.collation));
        if let Some(own) = own {
            // A column in parentheses is still a plain column.
            column.clone_from(&own.name);
            type_and_collation = Some((own.ty, own.collation));
            explicit_collation = matches!(node, Node::CollateClause(_)).then_some(bound.collation);
        } else {
            let (formula, is_call) = (bound.formula, bound.is_call);
            let (name, ty, collation) = (key_name(node), bound.expr.ty, bound.collation);
            index.expressions.push(KeyExpression { name, ty, collation, formula, is_call });
            formulas.expressions.push(bound.expr);
        }
    } else if let Some(table) = table {
        let own = table.attnum(&column).and_then(|attnum| table.column(attnum));
        let own = own.ok_or_else(|| {
            let message = format!("column \"{column}\" does not exist");
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })?;
        type_and_collation = Some((own.ty, own.collation));
    }
    match (&mut index.method, type_and_collation) {
        (Method::Inverted(Inverted { kind, classes }), Some((ty, _))) => {
            classes.push(inverted::inverted_class(&binder.context, *kind, element, ty)?);
        }
        (_, Some((ty, _))) => check_order(ty)?,
        (_, None) => {}
    }
    if !element.collation.is_empty() {
        explicit_collation = Some(collation::named(binder, &strings_of(&element.collation))?);
    }
    let (ty, own) = type_and_collation.unwrap_or((TypeId::TEXT, Collation::Default));
    if explicit_collation.is_some() && !is_collatable(ty) {
        let message = format!("collations are not supported by type {}", binder.type_name(ty));
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let collation = explicit_collation.filter(|collation| *collation != own).map(Collation::stored);
    let pattern_class = if index.method.is_ordered() && type_and_collation.is_some() {
        pattern_class(element, ty, explicit_collation.unwrap_or(own))?
    } else {
        None
    };

    let descending = element.ordering() == SortByDir::SortbyDesc;
    let nulls_first = match element.nulls_ordering() {
        SortByNulls::SortbyNullsFirst => true,
        SortByNulls::SortbyNullsLast => false,
        _ => descending,
    };
    index.keys.push(NewIndexKey { column, descending, nulls_first, pattern_class, collation });
    Ok(())
}

/// Binds an index expression or predicate.
///
/// # Errors
/// `42P17` if it is not immutable.
pub(super) fn index_formula(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    node: &Node,
    clause: &'static str,
) -> Result<BoundFormula> {
    let outer_asks_session = std::mem::take(&mut binder.dependencies.asks_session);
    binder.routines.indirect.clear();
    let (bound, (settled, collation)) = row_scope::over_table(binder, table, |binder| {
        let bound = storing(binder, |binder| formulas::over_row(binder, node, clause))?;
        Ok((bound.clone(), formulas::normalized(binder, bound)?))
    })?;
    let asks_session = std::mem::replace(&mut binder.dependencies.asks_session, outer_asks_session);
    let singular_clause = clause.trim_end_matches('s');
    if asks_session || !settled.is_immutable() {
        let message = format!("functions in {singular_clause} must be marked IMMUTABLE");
        return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
    }
    if settled.ty == TypeId::RECORD && clause != KEY_CLAUSE {
        let message = format!("{singular_clause} has pseudo-type record");
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    if let Some(ty) = shown_by_settings(&settled) {
        let what = format!("the text of type {} in an {singular_clause}", ty.sql_name());
        return Err(binder.unsupported(location_of(node), what));
    }
    let names = |expr: &Expr| match expr.kind {
        ExprKind::Column { attnum, .. } => format!("${attnum}"),
        _ => String::new(),
    };
    let formula =
        Formula { text: shown(&bound, false, &names), shown: shown(&bound, true, &names) }
            .with_indirect_calls(&binder.routines.indirect);
    // Bind the stored text again, since later writes will evaluate that.
    let Ok(expr) = formulas::bound_formula(binder, table, &formula, clause) else {
        let what = format!("storing this expression in an {singular_clause}");
        return Err(binder.unsupported(location_of(node), what));
    };
    Ok(BoundFormula { expr, collation, is_call: is_call(&bound), formula })
}

/// The name of a column of INCLUDE.
fn included(node: &protobuf::Node) -> Result<String> {
    let Some(Node::IndexElem(element)) = node_of(Some(node)) else {
        return Err(Error::unsupported(words::of(node_of(Some(node)))));
    };
    let what = match element {
        _ if element.expr.is_some() => {
            let message = "expressions are not supported in included columns";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        _ if !element.collation.is_empty() => "a collation",
        _ if !element.opclass.is_empty() => "an operator class",
        _ if element.ordering() != SortByDir::SortbyDefault => "ASC/DESC options",
        _ if element.nulls_ordering() != SortByNulls::SortbyNullsDefault => {
            "NULLS FIRST/LAST options"
        }
        _ => return Ok(element.name.clone()),
    };
    let message = format!("including column does not support {what}");
    Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message))
}

pub(super) fn require_table<'t>(
    table: Option<&'t Arc<Table>>,
    (_, name): &TableName,
) -> Result<&'t Arc<Table>> {
    let message = || format!("relation \"{name}\" does not exist");
    table.ok_or_else(|| Error::new(sqlstate::UNDEFINED_TABLE, message()))
}

/// Whether an operator class orders a type as its default class does.
pub(super) fn is_usual_class(name: &str, ty: TypeId) -> bool {
    let name = if name == "varchar_ops" { "text_ops" } else { name };
    TypeId::operator_classes()
        .any(|(of, class)| class.name == name && (of == ty || of.is_text() && ty.is_text()))
}

/// Checks the operator class of a B-tree's key, and returns its position if it is a class for patterns.
fn pattern_class(
    element: &protobuf::IndexElem,
    ty: TypeId,
    collation: Collation,
) -> Result<Option<u8>> {
    let Some(name) = strings_of(&element.opclass).pop() else { return Ok(None) };
    if !element.opclassopts.is_empty() {
        let message = format!("operator class {name} has no options");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    let position = PATTERN_CLASSES.iter().position(|(known, _)| *known == name);
    if position.is_some() && !collation.is_deterministic() {
        let message =
            format!("nondeterministic collations are not supported for operator class \"{name}\"");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    if position.is_none() && !is_usual_class(name, ty) && name != "citext_pattern_ops" {
        return Err(Error::unsupported(format!("operator class {name}")));
    }
    Ok(position.map(|at| at as u8))
}

/// Finds a cast to text whose output depends on settings, although PostgreSQL treats it as
/// immutable. Returns its source type.
fn shown_by_settings(expr: &Expr) -> Option<TypeId> {
    let mut found = None;
    expr.any(&mut |expr| {
        if let ExprKind::CastByText(of) = &expr.kind
            && (of.ty.is_float() || of.ty == TypeId::BYTEA)
        {
            found = Some(of.ty);
        }
        found.is_some()
    });
    found
}
