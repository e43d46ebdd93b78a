//! INSERT: the columns that it names, and where its rows come from.

use pg_query::NodeRef;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, OverridingKind, SetOperation};
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::{Column, ColumnDefault, Event, Identity, Table};
use phantom_ir::bound::{
    Command, Expr, ExprKind, Insert, JoinTree, Nested, Query, Rows, SetOperation as Operation,
    Target,
};
use phantom_parser::words;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

use super::conflict::OnConflict;
use super::sequence_order::sequence_order;
use crate::bind::expr::coerce::can_coerce;
use crate::bind::expr::location_of;
use crate::bind::expr::parts::{part_has_no_default, with_part};
use crate::bind::query::nested::BoundSelect;
use crate::bind::query::rows::set_function_named;
use crate::bind::query::select::TargetList;
use crate::bind::query::set;
use crate::bind::routines::bound_names;
use crate::bind::scope::RangeColumn;
use crate::bind::stored::{defaults, domain_rules, generation};
use crate::bind::view::written::WriteTarget;
use crate::bind::{Binder, DeclaredType, NO_LOCATION, TypedExpr, node_of, wrap_node};

/// The memory of one value of VALUES while its statement is bound, apart from its text.
const BOUND_VALUE_BYTES: usize = 2 * size_of::<Expr>();
/// The memory of a subquery in such a value.
const BOUND_SUBQUERY_BYTES: usize = 8 << 10;
/// How many copies of the rows' text exist while the statement is bound.
const BOUND_TEXT_COPIES: usize = 5;

/// The memory that a value of VALUES takes beyond that of a constant.
fn operand_bytes(value: &Expr) -> usize {
    let mut bytes = 0;
    value.any(&mut |node| {
        let is_subquery = matches!(node.kind, ExprKind::Subquery(..));
        bytes += if is_subquery { BOUND_SUBQUERY_BYTES } else { BOUND_VALUE_BYTES };
        false
    });
    bytes.saturating_sub(BOUND_VALUE_BYTES)
}

/// The source of an INSERT.
#[derive(Default)]
struct InsertSource {
    rows: Vec<Vec<Expr>>,
    /// The FROM items that the rows read, if they come from a query.
    from: Vec<JoinTree>,
    /// The columns for which that query's values already have the column's domain type.
    unconverted: Vec<u16>,
}

/// Whether a value has the domain of a column.
pub(super) fn has_domain_of(value: &TypedExpr, column: &Column) -> bool {
    column.domain.is_some() && value.declared.domain() == column.domain
}

/// The values of VALUES, if it has one row and that calls a set-returning function.
fn row_with_sets(select: &protobuf::SelectStmt) -> Option<&[protobuf::Node]> {
    let [row] = select.values_lists.as_slice() else { return None };
    let Node::List(row) = node_of(Some(row))? else { return None };
    let has_set = |value: &protobuf::Node| {
        match &value.node {
        None
        | Some(Node::AConst(_) | Node::ParamRef(_) | Node::SetToDefault(_) | Node::SubLink(_)) => {
            false
        }
        Some(value) => value
            .nodes()
            .iter()
            .any(|(node, ..)| matches!(node, NodeRef::FuncCall(call) if set_function_named(call).is_some())),
    }
    };
    row.items.iter().any(has_set).then_some(&row.items)
}

/// The default of a write's column. Through a view, those of the view and of the column's domain come first.
fn default_of_target(binder: &mut Binder<'_>, table: &Table, attnum: u16) -> Result<Expr> {
    let column = table.column(attnum).expect("the column exists");
    if let Some(view) = binder.level.written_view.clone()
        && let Some(value) = view.default(binder, column, attnum)?
    {
        return Ok(value);
    }
    if column.domain.is_some()
        && column.is_writable()
        && binder.level.written_view.as_ref().is_some_and(|view| view.shows(attnum))
    {
        let of_domain = domain_rules::with_domain_default(
            &binder.context,
            &mut binder.dependencies,
            &Column { default: None, ..column.clone() },
        );
        if let Some(ColumnDefault::Expression(text)) = &of_domain.default {
            return defaults::default_of_text(binder, text, column);
        }
    }
    defaults::column_default(binder, table, attnum)
}

impl Binder<'_> {
    pub(super) fn insert_statement(
        &mut self,
        insert: &protobuf::InsertStmt,
    ) -> Result<BoundSelect> {
        let range = insert.relation.as_ref().expect("INSERT names a table");
        let WriteTarget { table, target, scope, .. } = WriteTarget::of(self, range, Event::Insert)?;
        let with = self.with_clause(insert.with_clause.as_ref())?;

        // Bind the source: DEFAULT VALUES, a VALUES list or a query.
        let target_columns = self.insert_columns(&insert.cols, &table)?;
        let InsertSource { rows, from, unconverted } = match node_of(insert.select_stmt.as_deref())
        {
            None => InsertSource {
                rows: vec![self.default_row(&table, &[])?],
                ..InsertSource::default()
            },
            Some(Node::SelectStmt(select)) if is_plain_values(select) => {
                if let Some(values) = row_with_sets(select) {
                    self.insert_sets(values, &target_columns, &table, insert)?
                } else {
                    let rows = self.insert_rows(select, &target_columns, &table, insert)?;
                    let order = sequence_order(select, &rows, &target_columns);
                    self.source_of_values(rows, order, &table)
                }
            }
            Some(node) => self.insert_from_query(node, &target_columns, &table, insert)?,
        };

        // The target table is in scope only for ON CONFLICT and RETURNING.
        self.level.scope = scope;
        self.level.has_new_rows = true;
        let OnConflict { is_skipped, arbiters, update, guard } = match &insert.on_conflict_clause {
            None => OnConflict::default(),
            Some(clause) => self.on_conflict(clause, (target, &table))?,
        };
        self.level.returning_insert_relation = Some(target);
        let TargetList { targets, declared } = self.returning(insert.returning_clause.as_ref())?;
        let command =
            Command::Insert(Insert { rows, skip_conflicts: is_skipped, arbiters, update });
        let query = Query { command, target, with, ..Query::select(from, targets) };
        let mut written = self.write_query(&table, query, &declared, &unconverted)?;
        written.query.checks.extend(guard);
        Ok(written)
    }

    /// The columns that INSERT names, or all.
    pub(super) fn insert_columns(
        &mut self,
        names: &[protobuf::Node],
        table: &Table,
    ) -> Result<Vec<u16>> {
        if names.is_empty() {
            if let Some(view) = &self.level.written_view {
                return Ok(view.leading_columns().0);
            }
            let columns = (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped);
            return Ok(columns.map(|(attnum, _)| attnum).collect());
        }
        let mut columns: Vec<u16> = Vec::with_capacity(names.len());
        for name in names {
            let Some(Node::ResTarget(target)) = node_of(Some(name)) else {
                return Err(Error::unsupported(words::of(node_of(Some(name)))));
            };
            let attnum = self.target_column(target, table)?;
            let earlier = columns.iter().position(|column| *column == attnum);
            if earlier
                .is_some_and(|at| part_at(names, at).is_none() || target.indirection.is_empty())
            {
                let message = format!("column \"{}\" specified more than once", target.name);
                return Err(self.error(sqlstate::DUPLICATE_COLUMN, target.location, message));
            }
            columns.push(attnum);
        }
        Ok(columns)
    }

    pub(crate) fn target_column(
        &mut self,
        target: &protobuf::ResTarget,
        table: &Table,
    ) -> Result<u16> {
        let view = self.level.written_view.clone();
        let table = view.as_ref().map_or(table, |view| &view.view);
        let attnum = table.attnum(&target.name).ok_or_else(|| {
            let message =
                format!("column \"{}\" of relation \"{}\" does not exist", target.name, table.name);
            self.error(sqlstate::UNDEFINED_COLUMN, target.location, message)
        })?;
        bound_names::note_target(self, table, attnum);
        view.map_or(Ok(attnum), |view| view.column(attnum))
    }

    /// A row of defaults, with NULL placeholders for the `given` columns.
    fn default_row(&mut self, table: &Table, given: &[u16]) -> Result<Vec<Expr>> {
        self.seen.columns.inserted.extend(given.iter().map(|attnum| (table.oid, *attnum)));
        if let Some(view) = &self.level.written_view {
            view.check_defaults()?;
        }
        let mut row = Vec::with_capacity(table.columns.len());
        for (attnum, column) in (1..).zip(&table.columns) {
            let is_given = given.contains(&attnum);
            row.push(if is_given {
                Expr::null(column.ty)
            } else {
                default_of_target(self, table, attnum)?
            });
        }
        Ok(row)
    }

    /// Binds the value that INSERT supplies for a column, which may be a generated or identity
    /// column.
    fn insert_value(
        &mut self,
        value: Option<(TypedExpr, i32)>,
        table: &Table,
        attnum: u16,
        insert: &protobuf::InsertStmt,
    ) -> Result<Expr> {
        bound_names::note_target(self, table, attnum);
        let column = table.column(attnum).expect("the column exists");
        if column.generated.is_some() && value.is_some() {
            let message =
                format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
            return Err(generation::not_writable(message, column));
        }

        // OVERRIDING matters only for identity columns.
        let Some(ColumnDefault::Sequence(_, identity)) = column.default else {
            return self.assignment(value, table, attnum);
        };
        match insert.r#override() {
            OverridingKind::OverridingUserValue if identity != Identity::Serial => {
                default_of_target(self, table, attnum)
            }
            OverridingKind::OverridingSystemValue => self.assignment(value, table, attnum),
            _ if identity == Identity::Always && value.is_some() => {
                let name = &column.name;
                let message = format!("cannot insert a non-DEFAULT value into column \"{name}\"");
                Err(Error::new(sqlstate::GENERATED_ALWAYS, message)
                    .with_detail(format!(
                        "Column \"{name}\" is an identity column defined as GENERATED ALWAYS."
                    ))
                    .with_hint("Use OVERRIDING SYSTEM VALUE to override."))
            }
            _ => self.assignment(value, table, attnum),
        }
    }

    /// Binds INSERT .. SELECT: one expression per table column, over the query's rows.
    fn insert_from_query(
        &mut self,
        node: &Node,
        target_columns: &[u16],
        table: &Arc<Table>,
        insert: &protobuf::InsertStmt,
    ) -> Result<InsertSource> {
        let BoundSelect { mut query, mut columns } = self.inner_select(node, false)?;
        let locations = match node {
            Node::SelectStmt(select) if select.target_list.len() == columns.len() => {
                set::locations_of(&select.target_list)
            }
            _ => vec![NO_LOCATION; columns.len()],
        };
        self.check_width(&locations, target_columns.len(), insert)?;
        // A literal without a type gets that of its column.
        let mut values: Vec<Option<Expr>> = vec![None; columns.len()];
        for ((value, column), target) in values.iter_mut().zip(&mut columns).zip(&mut query.targets)
        {
            if column.ty == TypeId::UNKNOWN {
                let literal = std::mem::replace(&mut target.expr, Expr::null(TypeId::TEXT));
                *value = Some(literal);
                (column.ty, column.typmod) = (TypeId::TEXT, NO_TYPMOD);
            }
        }
        let derived = self.derived("", Rows::Query(Box::new(Nested::of(query))), columns);
        let relation = derived.relation;
        let given: Vec<u16> = target_columns.iter().take(values.len()).copied().collect();
        let mut row = self.default_row(table, &given)?;
        let range = &self.range_table.entries[&relation];
        let value = |(at, literal): (u16, Option<Expr>)| {
            literal.map_or_else(|| range.typed_column(relation, at), TypedExpr::from)
        };
        let values: Vec<_> = (1..).zip(values).map(value).collect();
        let is_unconverted = |at: &usize| {
            part_at(&insert.cols, *at).is_none()
                && table
                    .column(target_columns[*at])
                    .is_some_and(|column| has_domain_of(&values[*at], column))
        };
        let unconverted =
            (0..values.len()).filter(is_unconverted).map(|at| target_columns[at]).collect();
        let values = values.into_iter().zip(locations).map(Some).collect();
        fill_row(self, &mut row, values, target_columns, table, insert)?;
        Ok(InsertSource {
            rows: vec![row],
            from: vec![JoinTree::Derived(Box::new(derived))],
            unconverted,
        })
    }

    /// Binds one row of VALUES with set-returning functions, as a SELECT of the values other than DEFAULT.
    fn insert_sets(
        &mut self,
        values: &[protobuf::Node],
        target_columns: &[u16],
        table: &Arc<Table>,
        insert: &protobuf::InsertStmt,
    ) -> Result<InsertSource> {
        self.check_width(&set::locations_of(values), target_columns.len(), insert)?;
        let target = |(value, attnum): (&protobuf::Node, &u16)| {
            let location = node_of(Some(value)).map_or(NO_LOCATION, location_of);
            let target = protobuf::ResTarget {
                val: Some(Box::new(value.clone())),
                location,
                ..Default::default()
            };
            (wrap_node(Node::ResTarget(Box::new(target))), *attnum)
        };

        // A column with DEFAULT is omitted, which gives it its default.
        let given = values
            .iter()
            .zip(target_columns)
            .filter(|(node, _)| !matches!(node.node, Some(Node::SetToDefault(_))));
        let (target_list, target_columns): (Vec<_>, Vec<u16>) = given.map(target).unzip();

        if target_columns.len() < values.len()
            && (0..values.len()).any(|at| part_at(&insert.cols, at).is_some())
        {
            return Err(Error::unsupported(
                "DEFAULT beside a part of a column and a set-returning function",
            ));
        }
        let select = protobuf::SelectStmt {
            target_list,
            op: SetOperation::SetopNone.into(),
            limit_option: protobuf::LimitOption::Default.into(),
            ..Default::default()
        };
        self.insert_from_query(&Node::SelectStmt(Box::new(select)), &target_columns, table, insert)
    }

    /// Returns VALUES rows unchanged, unless they contain subqueries or their columns must be computed in an `order`.
    /// Then each row becomes a query.
    fn source_of_values(
        &mut self,
        rows: Vec<Vec<Expr>>,
        order: Option<Vec<usize>>,
        table: &Table,
    ) -> InsertSource {
        if order.is_none() && !rows.iter().flatten().any(Expr::has_subquery) {
            return InsertSource { rows, ..InsertSource::default() };
        }
        let order = order.unwrap_or_else(|| (0..table.columns.len()).collect());
        let columns = order.iter().map(|at| &table.columns[*at]).map(|column| RangeColumn {
            name: column.name.clone(),
            ty: column.ty,
            typmod: column.typmod,
            collation: column.collation,
            origin: (0, 0),
            declared: DeclaredType::Base,
        });
        let columns: Vec<RangeColumn> = columns.collect();
        let ordered = |row: &Vec<Expr>| order.iter().map(|at| row[*at].clone()).collect();
        let rows = queries_of(rows.iter().map(ordered).collect());
        let derived = self.derived("", rows, columns);
        let range = &self.range_table.entries[&derived.relation];
        let places: Map<usize, u16> = order.into_iter().zip(1..).collect();
        let row = places.into_values().map(|at| range.column(derived.relation, at));
        InsertSource {
            rows: vec![row.collect()],
            from: vec![JoinTree::Derived(Box::new(derived))],
            unconverted: Vec::new(),
        }
    }

    pub(super) fn insert_rows(
        &mut self,
        select: &protobuf::SelectStmt,
        target_columns: &[u16],
        table: &Arc<Table>,
        insert: &protobuf::InsertStmt,
    ) -> Result<Vec<Vec<Expr>>> {
        // Each row gets a value for every column of the table.
        let count = phantom_parser::row_count(&select.values_lists);
        let text_bytes = if count > 1 { self.context.text.len() * BOUND_TEXT_COPIES } else { 0 };
        phantom_parser::charge(count * (table.columns.len() + 1) * BOUND_VALUE_BYTES + text_bytes)?;

        let mut rows = Vec::with_capacity(count);
        let (mut width, mut defaults) = (None, None);
        let mut operands_charge = phantom_parser::RunningCharge::default();
        phantom_parser::for_each_row(&select.values_lists, self.context.text, &mut |list| {
            let Some(Node::List(list)) = node_of(Some(list)) else {
                return Err(Error::unsupported(words::of(node_of(Some(list)))));
            };
            let expanded = self.with_rows_expanded(list);
            let list = expanded.as_ref().unwrap_or(list);
            let location =
                list.items.first().and_then(|n| node_of(Some(n))).map_or(NO_LOCATION, location_of);
            if *width.get_or_insert(list.items.len()) != list.items.len() {
                let message = "VALUES lists must all be the same length";
                return Err(self.error(sqlstate::SYNTAX_ERROR, location, message));
            }
            self.check_width(&set::locations_of(&list.items), target_columns.len(), insert)?;
            // All values of a row are bound before any is coerced to its column.
            let mut bound = Vec::with_capacity(list.items.len());
            for value in &list.items {
                bound.push(self.bind_column_value(node_of(Some(value)), "VALUES")?);
            }
            if defaults.is_none() {
                defaults = Some(self.default_row(table, &target_columns[..bound.len()])?);
            }
            let mut row = defaults.clone().expect("the defaults are bound");
            fill_row(self, &mut row, bound, target_columns, table, insert)?;
            operands_charge.add(row.iter().map(operand_bytes).sum())?;
            rows.push(row);
            Ok(())
        })?;
        operands_charge.keep();
        Ok(rows)
    }

    /// Checks that the number of values matches the columns. `values` has their positions in the
    /// text.
    fn check_width(
        &self,
        values: &[i32],
        wanted: usize,
        insert: &protobuf::InsertStmt,
    ) -> Result<()> {
        if let Some(extra) = values.get(wanted) {
            let view = self.level.written_view.as_ref().filter(|_| insert.cols.is_empty());
            if let Some(error) = view.and_then(|view| view.leading_columns().1) {
                return Err(error);
            }
            let message = "INSERT has more expressions than target columns";
            return Err(self.error(sqlstate::SYNTAX_ERROR, *extra, message));
        }
        if !insert.cols.is_empty() && values.len() < wanted {
            let location = match insert.cols.get(values.len()).and_then(|node| node_of(Some(node)))
            {
                Some(Node::ResTarget(target)) => target.location,
                _ => NO_LOCATION,
            };
            let message = "INSERT has more target columns than expressions";
            return Err(self.error(sqlstate::SYNTAX_ERROR, location, message));
        }
        Ok(())
    }

    /// Binds a value for a column, with its position in the text; `None` for DEFAULT.
    pub(super) fn bind_column_value(
        &mut self,
        node: Option<&Node>,
        clause: &'static str,
    ) -> Result<Option<(TypedExpr, i32)>> {
        let node = node.expect("a list of values has values");
        if matches!(node, Node::SetToDefault(_)) {
            return Ok(None);
        }
        self.level.no_aggregates_in = Some(clause);
        let bound = self.expr(node);
        self.level.no_aggregates_in = None;
        Ok(Some((bound?, location_of(node))))
    }

    /// Coerces a value to its column's type, or uses the default if there is none.
    pub(super) fn assignment(
        &mut self,
        value: Option<(TypedExpr, i32)>,
        table: &Table,
        attnum: u16,
    ) -> Result<Expr> {
        let column = table.column(attnum).expect("the column exists");
        let Some((bound, location)) = value else {
            return default_of_target(self, table, attnum);
        };
        // The system catalogs show transaction IDs as `oid`.
        if bound.ty == TypeId::OID && column.ty == TypeId::XID {
            return Err(self.unsupported(location, "storing a catalog's transaction ID as xid"));
        }
        if !can_coerce(bound.ty, column.ty, CastContext::Assignment) {
            let message = format!(
                "column \"{}\" is of type {} but expression is of type {}",
                column.name,
                self.type_name(column.ty),
                self.type_name(bound.ty)
            );
            let error = self
                .error(sqlstate::DATATYPE_MISMATCH, location, message)
                .with_hint("You will need to rewrite or cast the expression.");
            return Err(error);
        }
        self.parameters.infer_domain(&bound, column.domain);
        self.coerce(bound.expr, column.ty, column.typmod, CastContext::Assignment, location)
    }
}

/// Whether the source of an INSERT is a plain VALUES list, without other clauses.
fn is_plain_values(select: &protobuf::SelectStmt) -> bool {
    !select.values_lists.is_empty()
        && select.with_clause.is_none()
        && matches!(select.op(), SetOperation::SetopNone | SetOperation::Undefined)
        && select.sort_clause.is_empty()
        && select.limit_count.is_none()
        && select.limit_offset.is_none()
}

/// The rows as a UNION ALL of queries without FROM.
pub(crate) fn queries_of(rows: Vec<Vec<Expr>>) -> Rows {
    let target = Target::of;
    let query = |row: Vec<Expr>| Query::select(Vec::new(), row.into_iter().map(target).collect());
    let of = rows.into_iter().map(query).collect();
    Rows::Set { operation: Operation::Union, all: true, of }
}

/// The target at a position of INSERT's column list, if it names a part of a column.
fn part_at(targets: &[protobuf::Node], at: usize) -> Option<&protobuf::ResTarget> {
    match node_of(targets.get(at))? {
        Node::ResTarget(target) if !target.indirection.is_empty() => Some(target),
        _ => None,
    }
}

/// Puts the values of INSERT into the `wanted` columns of a row, or into their parts. `None` stands for DEFAULT.
fn fill_row(
    binder: &mut Binder<'_>,
    row: &mut [Expr],
    values: Vec<Option<(TypedExpr, i32)>>,
    wanted: &[u16],
    table: &Table,
    insert: &protobuf::InsertStmt,
) -> Result<()> {
    for (at, (mut value, attnum)) in values.into_iter().zip(wanted).enumerate() {
        let index = usize::from(*attnum) - 1;
        if let Some(target) = part_at(&insert.cols, at) {
            let part = value.ok_or_else(|| part_has_no_default(&binder.context, target))?;
            let old = Expr { typmod: table.columns[index].typmod, ..row[index].clone() };
            let clause = binder.level.no_aggregates_in.replace("INSERT");
            let new = with_part(binder, old, target, part);
            binder.level.no_aggregates_in = clause;
            value = Some((new?.into(), target.location));
        }
        row[index] = binder.insert_value(value, table, *attnum, insert)?;
    }
    Ok(())
}
