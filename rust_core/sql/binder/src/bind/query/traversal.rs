//! SEARCH and CYCLE, which add columns to a recursive query: the order of the search, a cycle's mark, and the path.
//!
//! Each side of the UNION becomes a subquery. The recursive side also returns the added columns of the row that it has
//! read, and the query around it computes their next values.

use pg_query::protobuf::{self, CommonTableExpr, CteCycleClause, SelectStmt};
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog::ROW_FIELD;
use phantom_ir::bound::{Expr, ExprKind, Nested, Query, Rows, Target, Test};
use phantom_parser::words;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::nested::BoundSelect;
use super::rows::column;
use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::array::of_elements;
use crate::bind::expr::collation::has_own_order;
use crate::bind::expr::composites::named_row;
use crate::bind::expr::{int4, location_of, text};
use crate::bind::scope::{NamedValue, RangeColumn};
use crate::bind::{BindContext, Binder, NO_LOCATION, node_of, strings_of};

/// The first field of a breadth-first order.
const DEPTH: &str = "*DEPTH*";

/// The content of an added column.
enum Content {
    /// The keys of all rows from the start.
    Path,
    /// The depth, followed by the row's keys.
    Level,
    /// Whether the path in the next column already has the row's keys.
    Mark { if_cycle: Expr, otherwise: Expr },
}

struct AddedColumn {
    column: RangeColumn,
    /// The positions and names of the key columns.
    keys: Vec<(usize, String)>,
    content: Content,
    /// The column's description in errors.
    role: &'static str,
}

/// The columns that the clauses of one query add. There are none without such clauses.
#[derive(Default)]
pub(super) struct Traversal(Vec<AddedColumn>);

fn has_clauses(cte: &CommonTableExpr) -> bool {
    cte.search_clause.is_some() || cte.cycle_clause.is_some()
}

/// Refuses the clauses for a query that does not read itself.
pub(super) fn refuse_clauses(context: &BindContext<'_>, cte: &CommonTableExpr) -> Result<()> {
    if has_clauses(cte) {
        return Err(context.error(
            sqlstate::SYNTAX_ERROR,
            cte.location,
            "WITH query is not recursive",
        ));
    }
    Ok(())
}

impl Traversal {
    /// Binds the clauses of a UNION with these columns.
    pub fn of(
        binder: &mut Binder<'_>,
        cte: &CommonTableExpr,
        union: &SelectStmt,
        columns: &[RangeColumn],
    ) -> Result<Self> {
        let mut all = Self::default();
        if !has_clauses(cte) {
            return Ok(all);
        }
        check_sides(union)?;

        if let Some(search) = &cte.search_clause {
            let keys = binder.at(
                search.location,
                keys(&binder.context, "search", &search.search_col_list, columns),
            )?;
            let content = if search.search_breadth_first { Content::Level } else { Content::Path };
            let added =
                AddedColumn::new("search sequence", &search.search_seq_column, keys, content);
            binder.at(search.location, all.add(added, columns))?;
        }
        if let Some(cycle) = &cte.cycle_clause {
            let keys = binder.at(
                cycle.location,
                keys(&binder.context, "cycle", &cycle.cycle_col_list, columns),
            )?;
            let mark = AddedColumn::new(
                "cycle mark",
                &cycle.cycle_mark_column,
                keys.clone(),
                mark(binder, cycle)?,
            );
            let path =
                AddedColumn::new("cycle path", &cycle.cycle_path_column, keys, Content::Path);
            binder.at(cycle.location, all.add(mark, columns))?;
            binder.at(cycle.location, all.add(path, columns))?;
        }
        Ok(all)
    }

    fn add(&mut self, added: AddedColumn, columns: &[RangeColumn]) -> Result<()> {
        let AddedColumn { role, column: RangeColumn { name, .. }, .. } = &added;
        let message = if columns.iter().any(|column| column.name == *name) {
            format!("{role} column name \"{name}\" already used in WITH query column list")
        } else if let Some(other) = self.0.iter().find(|column| column.column.name == *name) {
            format!("{} column name and {role} column name are the same", other.role)
        } else {
            self.0.push(added);
            return Ok(());
        };
        Err(Error::new(sqlstate::SYNTAX_ERROR, message))
    }

    pub fn columns(&self) -> impl ExactSizeIterator<Item = RangeColumn> {
        self.0.iter().map(|column| column.column.clone())
    }

    /// Adds the columns to the side that starts the recursion.
    pub fn first_rows(&self, binder: &mut Binder<'_>, side: BoundSelect) -> Query {
        if self.0.is_empty() {
            return side.query;
        }
        let mut query = wrap_in_subquery(binder, side);
        for added in &self.0 {
            let value = match &added.content {
                Content::Path => of_elements(added.column.ty, vec![added.row(&query, None)]),
                Content::Level => added.row(&query, Some(depth(0))),
                Content::Mark { otherwise, .. } => otherwise.clone(),
            };
            query.targets.push(Target::of(value));
        }
        query
    }

    /// Adds the columns to the recursive side of the WITH query with this number.
    pub fn next_rows(
        &self,
        binder: &mut Binder<'_>,
        mut side: BoundSelect,
        number: u16,
    ) -> Result<Query> {
        if self.0.is_empty() {
            return Ok(side.query);
        }
        let width = side.columns.len();
        let working = working_relation(&side.query, number)?;
        for (attnum, column) in (1..).skip(width).zip(self.columns()) {
            side.query.targets.push(Target::of(Expr::column(working, attnum, column.ty)));
            side.columns.push(column);
        }

        let mut query = wrap_in_subquery(binder, side);
        let previous = query.targets.split_off(width);
        for (at, added) in self.0.iter().enumerate() {
            let old = previous[at].expr.clone();
            let value = match &added.content {
                Content::Path => call_by_name(
                    binder,
                    "array_append",
                    vec![old, added.row(&query, None)],
                    NO_LOCATION,
                )?,
                Content::Level => {
                    let first = int4(0);
                    let name = text(DEPTH);
                    let old = Expr::call(ROW_FIELD, vec![old, first, name], TypeId::INT8);
                    added.row(&query, Some(binder.operator_by_name("+", old, depth(1))?))
                }
                Content::Mark { if_cycle, otherwise } => {
                    query.filter = Some(binder.operator_by_name("<>", old, if_cycle.clone())?);
                    let searched = vec![previous[at + 1].expr.clone(), added.row(&query, None)];
                    let position = call_by_name(binder, "array_position", searched, NO_LOCATION)?;
                    let whens = vec![(position.is(Test::Null), otherwise.clone())];
                    let kind =
                        ExprKind::Case { whens, otherwise: Some(Box::new(if_cycle.clone())) };
                    Expr { kind, ..Expr::null(if_cycle.ty) }
                }
            };
            query.targets.push(Target::of(value));
        }
        Ok(query)
    }
}

impl AddedColumn {
    fn new(role: &'static str, name: &str, keys: Vec<(usize, String)>, content: Content) -> Self {
        let ty = match &content {
            Content::Path => TypeId::RECORD.array().expect("records have arrays"),
            Content::Level => TypeId::RECORD,
            Content::Mark { if_cycle, .. } => if_cycle.ty,
        };
        Self { column: column(name, ty, NO_TYPMOD), keys, content, role }
    }

    /// The keys of a query's row as one value.
    fn row(&self, query: &Query, depth: Option<Expr>) -> Expr {
        let depth = depth.map(|value| NamedValue { name: DEPTH.to_owned(), value: value.into() });
        let keys = self.keys.iter().map(|(at, name)| NamedValue {
            name: name.clone(),
            value: query.targets[*at].expr.clone().into(),
        });
        named_row(depth.into_iter().chain(keys).collect())
    }
}

fn depth(levels: i64) -> Expr {
    Expr::constant(Datum::Int8(levels), TypeId::INT8)
}

/// Wraps a side of the UNION in a subquery, and selects all its columns.
fn wrap_in_subquery(binder: &mut Binder<'_>, side: BoundSelect) -> Query {
    binder.select_from(Rows::Query(Box::new(Nested::of(side.query))), side.columns).query
}

fn check_sides(union: &SelectStmt) -> Result<()> {
    let sides = [
        ("left", &union.larg, sqlstate::FEATURE_NOT_SUPPORTED),
        ("right", &union.rarg, sqlstate::SYNTAX_ERROR),
    ];
    for (name, side, code) in sides {
        if side.as_ref().is_some_and(|select| words::set_operation(select.op()).is_some()) {
            let message = format!(
                "with a SEARCH or CYCLE clause, the {name} side of the UNION must be a SELECT"
            );
            return Err(Error::new(code, message));
        }
    }
    Ok(())
}

/// The FROM item by which the recursive side reads the rows of the previous round.
fn working_relation(side: &Query, number: u16) -> Result<u16> {
    if side.distinct || side.grouping.is_some() || side.targets.iter().any(|target| target.hidden) {
        return Err(Error::unsupported("SEARCH or CYCLE with a grouped or sorted recursive term"));
    }
    let self_reference = side.derived().find(|derived| derived.rows == Rows::Cte(number));
    self_reference.map(|derived| derived.relation).ok_or_else(|| {
        Error::unsupported("SEARCH or CYCLE with the recursive reference in a subquery")
    })
}

fn keys(
    context: &BindContext<'_>,
    clause: &str,
    names: &[protobuf::Node],
    columns: &[RangeColumn],
) -> Result<Vec<(usize, String)>> {
    let mut keys: Vec<(usize, String)> = Vec::new();
    for name in strings_of(names) {
        let Some(at) = columns.iter().position(|column| column.name == name) else {
            let message = format!("{clause} column \"{name}\" not in WITH query column list");
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        };
        if keys.iter().any(|(key_position, _)| *key_position == at) {
            let message = format!("{clause} column \"{name}\" specified more than once");
            return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
        }
        if has_own_order(context.catalog, columns[at].collation) {
            return Err(Error::unsupported(format!(
                "a {clause} column with a collation of its own"
            )));
        }
        keys.push((at, name.to_owned()));
    }
    Ok(keys)
}

fn mark(binder: &mut Binder<'_>, cycle: &CteCycleClause) -> Result<Content> {
    let nodes = [cycle.cycle_mark_value.as_deref(), cycle.cycle_mark_default.as_deref()];
    let [first, second] = nodes.map(|node| node_of(node).map_or(NO_LOCATION, location_of));
    let if_cycle = binder.bind_operand(nodes[0])?;
    let otherwise = binder.bind_operand(nodes[1])?;
    let ty = binder.resolver().common_type(&[(&if_cycle, first), (&otherwise, second)], "CYCLE")?;
    binder.context.check_comparable(ty, "equality", NO_LOCATION)?;
    Ok(Content::Mark {
        if_cycle: binder.cast_implicitly(if_cycle.expr, ty, first)?,
        otherwise: binder.cast_implicitly(otherwise.expr, ty, second)?,
    })
}
