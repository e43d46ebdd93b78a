//! Binds EXCLUDE constraints, and the queries that validate them on a table's existing rows.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::formulas::{EXPRESSIONS, PREDICATES, bound_formula};
use phantom_binder::bind::stored::parsed;
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::{
    DeferrableKey, Deferral, Exclusion, ExclusionOperator, Index, InvertedKind, KeyExpression,
    Method, Table,
};
use phantom_ir::bound::IndexFormulas;
use phantom_statement::schema::{Action, NewIndex, NewIndexKey, Step};
use phantom_types::{TypeId, quoted};

use super::{index, inherit, key};

/// The index of a constraint.
pub(super) fn index_of(
    binder: &mut Binder<'_>,
    constraint: &protobuf::Constraint,
    table: &Arc<Table>,
) -> Result<NewIndex> {
    let method = &constraint.access_method;
    if matches!(method.as_str(), "gin" | "brin" | "bloom" | "hnsw" | "ivfflat") {
        let message = format!("access method \"{method}\" does not support exclusion constraints");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }

    // Bind it as the declared index, which checks the operator classes.
    let (elements, operators): (Vec<_>, Vec<_>) =
        constraint.exclusions.iter().filter_map(element_of).unzip();
    let create = protobuf::IndexStmt {
        idxname: constraint.conname.clone(),
        access_method: method.clone(),
        table_space: constraint.indexspace.clone(),
        index_params: elements,
        options: constraint.options.clone(),
        where_clause: constraint.where_clause.clone(),
        ..protobuf::IndexStmt::default()
    };
    let name = (table.schema.clone(), table.name.clone());
    let (declared, _) = index::new_index(binder, &create, &name, Some(table))?;
    let method = declared.method.inverted().map(|inverted| inverted.kind);

    // Sort the keys by their operators.
    let mut keys = Vec::new();
    for (position, ((key, expression), operator)) in (0..).zip(parts(&declared).zip(operators)) {
        if key.collation.is_some() {
            return Err(Error::unsupported("COLLATE in an exclusion constraint"));
        }
        let ty = type_of((key, expression), table);
        let operator =
            operator_of(binder.resolver(), operator, method, ty.expect("the key was bound"))?;
        keys.push((operator, position, key, expression));
    }
    keys.sort_by_key(|(operator, ..)| *operator);

    let (operators, positions) =
        keys.iter().map(|(operator, position, ..)| (*operator, *position)).unzip();
    let deferral = Deferral::of(constraint.deferrable, constraint.initdeferred);
    let mut index = NewIndex {
        keys: keys.iter().map(|(_, _, key, _)| (*key).clone()).collect(),
        expressions: keys.iter().filter_map(|(.., expression)| expression.cloned()).collect(),
        method: Method::BTree,
        is_constraint: true,
        deferrable: DeferrableKey::of(deferral, false),
        exclusion: Some(Exclusion { method, operators, positions }),
        included: strings_of(&constraint.including).into_iter().map(str::to_owned).collect(),
        ..declared.clone()
    };
    add_width_class(binder, &mut index, table)?;
    Ok(index)
}

/// Adds a hidden index key for the width class of a range, if the constraint needs one and has a range.
fn add_width_class(
    binder: &mut Binder<'_>,
    index: &mut NewIndex,
    table: &Arc<Table>,
) -> Result<()> {
    let Some(mut exclusion) =
        index.exclusion.clone().filter(|exclusion| !exclusion.conflicts_are_adjacent())
    else {
        return Ok(());
    };
    let at = exclusion.equal_keys();
    let range = parts(index).nth(at).expect("a key has another operator than =");
    if exclusion.operators[at] == ExclusionOperator::NotEqual
        || !type_of(range, table).is_some_and(TypeId::is_range)
    {
        return Ok(());
    }

    let element = protobuf::IndexElem {
        expr: Some(Box::new(protobuf::Node {
            node: Some(parsed(&format!("phantom.width_key({})", text_of(range, table, false)))?),
        })),
        ordering: protobuf::SortByDir::SortbyDefault.into(),
        nulls_ordering: protobuf::SortByNulls::SortbyNullsDefault.into(),
        ..protobuf::IndexElem::default()
    };
    let create = protobuf::IndexStmt {
        access_method: "btree".to_owned(),
        index_params: vec![protobuf::Node { node: Some(Node::IndexElem(Box::new(element))) }],
        ..protobuf::IndexStmt::default()
    };
    let (mut hidden, _) = index::new_index(
        binder,
        &create,
        &(table.schema.clone(), table.name.clone()),
        Some(table),
    )?;

    let expressions_before = index.keys[..at].iter().filter(|key| key.column.is_empty()).count();
    index.expressions.insert(expressions_before, hidden.expressions.remove(0));
    index.keys.insert(at, hidden.keys.remove(0));
    exclusion.operators.insert(at, ExclusionOperator::WidthClass);
    exclusion.positions.insert(at, Exclusion::HIDDEN);
    index.exclusion = Some(exclusion);
    Ok(())
}

/// A key, with its expression if it is not a column.
type KeyWithExpression<'i> = (&'i NewIndexKey, Option<&'i KeyExpression>);

fn type_of((key, expression): KeyWithExpression<'_>, table: &Table) -> Option<TypeId> {
    expression.map(|key| key.ty).or_else(|| Some(table.column(table.attnum(&key.column)?)?.ty))
}

fn text_of((key, expression): KeyWithExpression<'_>, table: &Table, brief: bool) -> String {
    expression.map_or_else(|| quoted(&key.column), |key| key.text(table, brief))
}

/// ADD EXCLUDE. The constraint gets its name here, because `formulas` and `probes` need the name.
pub(super) fn added(
    binder: &mut Binder<'_>,
    constraint: &protobuf::Constraint,
    table: &Table,
) -> Result<Action> {
    let mut index = index_of(binder, constraint, &Arc::new(table.clone()))?;
    if index.name.is_empty() {
        index.name = key::free_name(
            &binder.context,
            &mut binder.dependencies,
            table,
            &index.name_of_keys(),
            "excl",
        );
    }
    Ok(Action::AddIndex(index))
}

/// Splits `element WITH operator`.
fn element_of(pair: &protobuf::Node) -> Option<(protobuf::Node, &str)> {
    let Node::List(pair) = node_of(Some(pair))? else { return None };
    let Node::List(operator) = node_of(pair.items.last())? else { return None };
    Some((pair.items.first()?.clone(), strings_of(&operator.items).pop()?))
}

/// The keys of an index.
fn parts(index: &NewIndex) -> impl Iterator<Item = KeyWithExpression<'_>> {
    let mut expressions = index.expressions.iter();
    index
        .keys
        .iter()
        .map(move |key| (key, if key.column.is_empty() { expressions.next() } else { None }))
}

fn operator_of(
    resolver: Resolver<'_>,
    name: &str,
    method: Option<InvertedKind>,
    ty: TypeId,
) -> Result<ExclusionOperator> {
    let shown = resolver.type_name(ty);
    let wrong = |why: &str| {
        let message = format!("operator {name}({shown},{shown}) is not {why}");
        Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
    };
    match ExclusionOperator::ALL.into_iter().find(|operator| operator.name() == name) {
        None if ["<", "<=", ">", ">=", "@>", "<@", "<<", ">>"].contains(&name) => {
            wrong("commutative")
        }
        Some(ExclusionOperator::Equal) => Ok(ExclusionOperator::Equal),
        Some(_) if method != Some(InvertedKind::Gist) => {
            wrong("a member of the index's operator family")
        }
        Some(operator) if operator.takes(ty) => Ok(operator),
        _ => Err(Error::unsupported(format!("{name} of type {shown} in an exclusion constraint"))),
    }
}

fn new_constraints(actions: &[Action]) -> impl Iterator<Item = (&NewIndex, &Exclusion)> {
    actions.iter().filter_map(|action| match action {
        Action::AddIndex(index) => Some((index, index.exclusion.as_ref()?)),
        _ => None,
    })
}

/// The bound expressions and predicates of new EXCLUDE constraints, by index name (`AlterTable::formulas`).
pub(super) fn formulas(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    actions: &[Action],
) -> Result<Map<String, IndexFormulas>> {
    let mut all = Map::new();
    for (index, _) in new_constraints(actions).filter(|(index, _)| !index.is_plain()) {
        let mut bound = IndexFormulas::default();
        for expression in &index.expressions {
            bound.expressions.push(bound_formula(binder, table, &expression.formula, EXPRESSIONS)?);
        }
        if let Some(condition) = &index.condition {
            bound.condition = Some(bound_formula(binder, table, condition, PREDICATES)?);
        }
        all.insert(index.name.clone(), bound);
    }
    Ok(all)
}

/// The steps that look for existing rows which violate new constraints.
pub(super) fn probes(table: &Table, actions: &[Action]) -> Vec<Step> {
    let probe = |(index, exclusion): (&NewIndex, _)| {
        let message = format!("could not create exclusion constraint \"{}\"", index.name);
        let refusal = Error::new(sqlstate::EXCLUSION_VIOLATION, message)
            .with_table(&table.schema, &table.name)
            .with_constraint(&index.name);
        Step { refusal: Some(refusal), ..Step::of(conflict_query(table, index, exclusion)) }
    };
    new_constraints(actions).map(probe).collect()
}

/// The query that returns a row if a table violates an index's EXCLUDE constraint; `None` for other indexes.
pub fn conflict_query_of(table: &Table, index: &Index) -> Option<String> {
    let key = |attnum| NewIndexKey {
        column: table.column(attnum).map_or_default(|column| column.name.clone()),
        ..NewIndexKey::default()
    };
    let declared = NewIndex {
        keys: index.columns().map(key).collect(),
        expressions: index.expressions.clone(),
        condition: index.condition.clone(),
        ..NewIndex::default()
    };
    Some(conflict_query(table, &declared, index.exclusion.as_ref()?))
}

/// The query that describes one conflict. It calls the keys of two rows `a0`, `a1`.. and `b0`, `b1`..
fn conflict_query(table: &Table, index: &NewIndex, exclusion: &Exclusion) -> String {
    let names =
        |row: char| (0..index.keys.len()).map(|at| format!("{row}{at}")).collect::<Vec<_>>();
    let (a, b) = (names('a'), names('b'));
    let (a_list, b_list) = (a.join(", "), b.join(", "));
    let texts = |brief| parts(index).map(|part| text_of(part, table, brief)).collect::<Vec<_>>();
    let mut keys = texts(false);
    if exclusion.has_width_class() {
        // Keep only the width class of the hidden index key.
        let hidden = &mut keys[exclusion.equal_keys()];
        *hidden = format!("{hidden} >> {0} << {0}", phantom_functions::Extent::BOUND_BITS);
    }
    let keys = keys.join(", ");
    let condition =
        index.condition.as_ref().map_or("true".into(), |formula| formula.text(table, false));
    let rows = format!("FROM ONLY {} WHERE {condition}", inherit::name_of(table));

    // The pairs of rows to compare.
    let pairs = if exclusion.conflicts_are_adjacent() {
        let next: Vec<_> =
            a.iter().map(|value| format!("pg_catalog.lead({value}) OVER w")).collect();
        format!(
            "SELECT *, {} FROM (SELECT {keys} {rows}) keys ({a_list}) WINDOW w AS (ORDER BY {a_list})",
            next.join(", ")
        )
    } else {
        let equal = a.iter().zip(&b).take(exclusion.equal_keys());
        let equal: Vec<_> = equal.map(|(a, b)| format!(" AND {a} = {b}")).collect();
        let mut joined = format!("keys a (n, {a_list}) JOIN keys b (n, {b_list}) ON a.n < b.n");
        if exclusion.has_width_class() {
            // Compare each range with the ranges that begin nearby and are in the same or a wider width
            // class.
            let (class, range) = (exclusion.equal_keys(), exclusion.equal_keys() + 1);
            joined = format!(
                "(SELECT *, phantom.width_cell(a{range}, class) + step AS cell FROM keys a (n, {a_list}) \
                 JOIN (SELECT DISTINCT b{class} FROM keys b (n, {b_list})) classes (class) ON class >= a{class}, \
                 (VALUES (-1), (0), (1)) steps (step) OFFSET 0) a \
                 JOIN keys b (n, {b_list}) ON class = b{class} AND cell = phantom.width_cell(b{range}, b{class}) \
                 AND (a{class}, a.n) < (b{class}, b.n)"
            );
        }
        // The earlier row comes first.
        let ordered = a.iter().zip(&b).chain(b.iter().zip(&a));
        let ordered: Vec<_> = ordered
            .map(|(one, other)| format!("CASE WHEN a.n < b.n THEN {one} ELSE {other} END"))
            .collect();
        format!(
            "WITH keys AS MATERIALIZED (SELECT pg_catalog.row_number() OVER (), {keys} {rows}) \
             SELECT {} FROM {joined}{}",
            ordered.join(", "),
            equal.concat()
        )
    };

    let conflicts = exclusion.as_declared(exclusion.operators.iter().enumerate()).into_iter();
    let conflicts: Vec<_> =
        conflicts.map(|(at, operator)| format!("a{at} {} b{at}", operator.name())).collect();
    let heading = exclusion.as_declared(texts(true)).join(", ").replace('\'', "''");
    let [one, other] = [a, b].map(|row| {
        let values = exclusion.as_declared(row).join(", ");
        format!("'({heading})=(' || pg_catalog.concat_ws(', ', {values}) || ')'")
    });
    format!(
        "SELECT 'Key ' || {one} || ' conflicts with key ' || {other} || '.' \
         FROM ({pairs}) pairs ({a_list}, {b_list}) WHERE {} LIMIT 1",
        conflicts.join(" AND ")
    )
}
