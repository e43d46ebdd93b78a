//! Finds the OIDs and names to which a query's conditions restrict its scans of system relations.
//!
//! A restriction says that a row cannot affect the result unless a column equals a constant, or a
//! value in the rows of another scan. The query is not changed, so missing one only costs time.
//!
//! Only equalities count, which NULL never satisfies. So a condition above an outer join restricts
//! its nullable side too: the padded rows that replace those left out fail the same condition.

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_catalog::equality::is_equality;
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_ir::bound::{Expr, ExprKind, JoinKind, JoinTree, Outer, Query, Rows, SubqueryKind};
use phantom_ir::program::Compiler;
use phantom_types::{CatalogKey, Datum, TypeId};

/// The most expressions through which one value is traced to its sources.
const TRACED_MAX: usize = 64;
/// The most conditions that are applied to one item of FROM.
const CONDITIONS_MAX: usize = 64;

/// The functions that cast a `name` to `text` and to `varchar`.
const NAME_CASTS: [u32; 2] = [406, 1401];
/// The function of `text ~ text`.
const TEXT_MATCHES: u32 = 1254;
/// The function of `text LIKE text`.
const TEXT_LIKE: u32 = 850;

/// An origin of the values that a column may have.
#[derive(Clone, PartialEq)]
pub(super) enum Source {
    Key(CatalogKey),
    /// A column of a scan, by its position.
    Column {
        scan: u16,
        column: usize,
    },
    /// An expression over the columns of one scan.
    Computed {
        scan: u16,
        value: Expr,
    },
}

/// The column at this position must have a value from one of the sources.
#[derive(Clone, PartialEq)]
pub(super) struct Restriction {
    pub column: usize,
    pub sources: Vec<Source>,
}

/// A restriction, with the number of the relation that it applies to.
type Condition = (u16, Restriction);

/// A query within the queries that enclose it.
#[derive(Clone, Copy)]
struct Level<'a> {
    query: &'a Query,
    outer: &'a [Outer],
    parent: Option<&'a Level<'a>>,
}

impl<'a> Level<'a> {
    fn inner(&'a self, query: &'a Query, outer: &'a [Outer]) -> Self {
        Self { query, outer, parent: Some(self) }
    }

    /// The queries from which the rows of a derived relation come.
    fn inputs(&'a self, rows: &'a Rows) -> Option<Vec<Self>> {
        match rows {
            Rows::Query(nested) => Some(vec![self.inner(&nested.query, &nested.outer)]),
            Rows::Set { of, .. } => Some(of.iter().map(|arm| self.inner(arm, &[])).collect()),
            _ => None,
        }
    }

    /// A column of the query's result.
    fn output(&self, column: usize) -> Option<&'a Expr> {
        let expr = uncast(&self.query.visible_targets().nth(column)?.expr);
        match expr.kind {
            ExprKind::GroupKey(at) => self.query.grouping.as_ref()?.keys.get(usize::from(at)),
            _ => Some(expr),
        }
    }
}

/// The restrictions on each scan of a system relation, by its number in `tables`.
pub(super) fn of_scans(
    query: &Query,
    tables: &[Arc<Table>],
    compiler: Compiler<'_>,
) -> Map<u16, Vec<Restriction>> {
    let mut finder = Finder { tables, compiler, scans: Map::new() };
    finder.visit_query(&Level { query, outer: &[], parent: None }, &[]);
    finder.scans
}

struct Finder<'a> {
    tables: &'a [Arc<Table>],
    compiler: Compiler<'a>,
    scans: Map<u16, Vec<Restriction>>,
}

impl Finder<'_> {
    fn is_system(&self, relation: u16) -> bool {
        self.tables
            .get(usize::from(relation))
            .is_some_and(|table| table.colocation == NO_COLOCATION)
    }

    /// Visits a query on whose result columns the enclosing query has these restrictions.
    fn visit_query(&mut self, level: &Level<'_>, result_restrictions: &[Restriction]) {
        let query = level.query;
        let mut conditions = self.conditions(query.filter.as_ref(), level);
        for Restriction { column, sources } in result_restrictions {
            let output = level.output(*column).filter(|expr| is_filterable_by(query, expr));
            conditions.extend(output.and_then(|expr| condition(expr, || Some(sources.clone()))));
        }
        self.visit_from(level, conditions);

        for cte in &query.with {
            let recursive = cte.recursion.as_ref().map(|recursion| &recursion.query);
            for part in [&cte.query].into_iter().chain(recursive) {
                self.visit_query(&level.inner(part, &[]), &[]);
            }
        }
        query.for_each_expr(&mut |expr| {
            expr.any(&mut |part| {
                if let ExprKind::Subquery(subquery) = &part.kind {
                    self.visit_query(
                        &level.inner(&subquery.nested.query, &subquery.nested.outer),
                        &[],
                    );
                }
                false
            });
        });
    }

    /// Visits the items of FROM, given the conditions on their joined rows.
    fn visit_from(&mut self, level: &Level<'_>, mut conditions: Vec<Condition>) {
        let mut pending: Vec<&JoinTree> = level.query.from.iter().collect();
        while let Some(tree) = pending.pop() {
            let restrictions_on = |relation: u16| -> Vec<Restriction> {
                let applicable = conditions.iter().filter(|(number, _)| *number == relation);
                applicable
                    .take(CONDITIONS_MAX)
                    .map(|(_, restriction)| restriction.clone())
                    .collect()
            };
            match tree {
                JoinTree::Relation(scan) if self.is_system(*scan) => {
                    // Copies of a subquery share their scans, which must then serve them all.
                    let applicable = restrictions_on(*scan);
                    let entry = self.scans.entry(*scan);
                    entry
                        .and_modify(|shared| {
                            shared.retain(|restriction| applicable.contains(restriction));
                        })
                        .or_insert(applicable);
                }
                JoinTree::Relation(_) => {}
                JoinTree::Derived(derived) => {
                    let applicable = restrictions_on(derived.relation);
                    for input in level.inputs(&derived.rows).unwrap_or_default() {
                        self.visit_query(&input, &applicable);
                    }
                }
                JoinTree::Join { kind, left, right, on } => {
                    pending.extend([&**left, &**right]);
                    // ON does not restrict a side whose unmatched rows are returned.
                    let (restricted, _) = match kind {
                        JoinKind::Inner | JoinKind::Semi => tree.relations(),
                        JoinKind::Left | JoinKind::Anti => right.relations(),
                        JoinKind::Full => continue,
                    };
                    let applicable = self.conditions(on.as_ref(), level).into_iter();
                    conditions.extend(applicable.filter(|(number, _)| restricted.contains(number)));
                }
            }
        }
    }

    /// The conditions that a WHERE or ON clause implies.
    fn conditions(&self, clause: Option<&Expr>, level: &Level<'_>) -> Vec<Condition> {
        let sources = |value: &Expr| self.sources(value, level, &mut 0);
        let mut found = Vec::new();
        let mut pending = Vec::from_iter(clause);
        while let Some(expr) = pending.pop() {
            match &expr.kind {
                ExprKind::And(operands) => pending.extend(operands),
                ExprKind::Or(arms) => {
                    let of_arms = arms.iter().map(|arm| self.conditions(Some(arm), level));
                    found.extend(of_arms.reduce(|a, b| either(a, &b)).unwrap_or_default());
                }
                ExprKind::Call(function, operands) => match operands.as_slice() {
                    [a, b] if is_equality(*function) => {
                        found.extend(condition(a, || sources(b)));
                        found.extend(condition(b, || sources(a)));
                    }
                    [name, pattern] if [TEXT_MATCHES, TEXT_LIKE].contains(function) => {
                        found.extend(condition(name, || {
                            only_match(*function, self.constant(pattern)?.as_str()?)
                        }));
                    }
                    _ => {}
                },
                ExprKind::In { equal, needle, list } if is_equality(*equal) => {
                    found.extend(condition(needle, || union(list.iter().map(sources))));
                }
                ExprKind::AnyOf { procedure, all: false, needle, array }
                    if is_equality(*procedure) =>
                {
                    found.extend(condition(needle, || self.elements(array)));
                }
                _ => {}
            }
        }
        found
    }

    fn constant(&self, expr: &Expr) -> Option<Datum> {
        if expr.has_subquery() { None } else { self.compiler.constant(expr) }
    }

    fn elements(&self, array: &Expr) -> Option<Vec<Source>> {
        let Datum::Array(array) = self.constant(array)? else { return None };
        let elements = array.elements();
        union((0..elements.len()).map(|at| key_source(&elements.datum(at))))
    }

    /// The sources of all values that an expression can have, except NULL; `None` if they are unknown.
    fn sources(&self, expr: &Expr, level: &Level<'_>, traced: &mut usize) -> Option<Vec<Source>> {
        *traced += 1;
        if *traced > TRACED_MAX || !is_key_type(expr.ty) {
            return None;
        }
        match &uncast(expr).kind {
            ExprKind::Column { relation, attnum } => {
                self.column_sources(*relation, *attnum, level, traced)
            }
            ExprKind::NullIf(_, value, _) => self.sources(value, level, traced),
            ExprKind::Coalesce(values) => {
                union(values.iter().map(|value| self.sources(value, level, traced)))
            }
            ExprKind::Subquery(subquery) if subquery.kind == SubqueryKind::Scalar => {
                let inner = level.inner(&subquery.nested.query, &subquery.nested.outer);
                self.sources(inner.output(0)?, &inner, traced)
            }
            _ if expr.reads_columns() => self.computed_source(expr, level, traced),
            _ => key_source(&self.constant(expr)?),
        }
    }

    /// An expression as a source, if its value depends only on a row of one scan.
    fn computed_source(
        &self,
        expr: &Expr,
        level: &Level<'_>,
        traced: &mut usize,
    ) -> Option<Vec<Source>> {
        let mut only_scan = None;
        let reads_more = expr.any(&mut |part| match part.kind {
            ExprKind::Column { relation, attnum } => {
                let scan = *only_scan.get_or_insert(relation);
                let itself = Source::Column { scan, column: usize::from(attnum).saturating_sub(1) };
                self.sources(part, level, traced) != Some(vec![itself]) || relation != scan
            }
            ExprKind::Subquery(_) | ExprKind::Pure(..) => true,
            _ => false,
        });
        let scan = only_scan.filter(|_| !reads_more && !expr.may_be_volatile())?;
        Some(vec![Source::Computed { scan, value: expr.clone() }])
    }

    /// Whether a condition is false for all rows, like one on a constant column of an arm of UNION.
    fn is_false(&self, condition: &Expr) -> bool {
        match &condition.kind {
            ExprKind::And(operands) => operands.iter().any(|operand| self.is_false(operand)),
            _ => self.constant(condition) == Some(Datum::Bool(false)),
        }
    }

    fn column_sources(
        &self,
        relation: u16,
        attnum: u16,
        level: &Level<'_>,
        traced: &mut usize,
    ) -> Option<Vec<Source>> {
        let column = usize::from(attnum).checked_sub(1)?;
        for level in std::iter::successors(Some(level), |level| level.parent) {
            if let Some(derived) =
                level.query.derived().find(|derived| derived.relation == relation)
            {
                let mut inputs = level.inputs(&derived.rows)?;
                inputs.retain(|Level { query, .. }| {
                    query.grouping.is_some()
                        || !query.filter.as_ref().is_some_and(|filter| self.is_false(filter))
                });
                return union(
                    inputs.iter().map(|input| self.sources(input.output(column)?, input, traced)),
                );
            }
            if let Some(outer) = level
                .outer
                .iter()
                .find(|reference| (reference.relation, reference.attnum) == (relation, attnum))
            {
                return self.sources(&outer.value, level.parent?, traced);
            }
        }
        self.is_system(relation).then(|| vec![Source::Column { scan: relation, column }])
    }
}

/// Whether values of a type are equal exactly if their `CatalogKey`s are.
fn is_key_type(ty: TypeId) -> bool {
    ty == TypeId::OID || ty.is_text() || ty.is_registered() && !ty.is_enum()
}

/// An expression without the casts that keep its key.
fn uncast(expr: &Expr) -> &Expr {
    let operand = match &expr.kind {
        ExprKind::Relabel(operand) => Some(&**operand),
        ExprKind::Call(function, operands) if NAME_CASTS.contains(function) => operands.first(),
        _ => None,
    };
    operand.filter(|inner| is_key_type(inner.ty) && is_key_type(expr.ty)).map_or(expr, uncast)
}

/// The condition that an expression has a value from some sources, if it is a column.
fn condition(expr: &Expr, sources: impl FnOnce() -> Option<Vec<Source>>) -> Option<Condition> {
    let ExprKind::Column { relation, attnum } = uncast(expr).kind else { return None };
    let column = usize::from(attnum).checked_sub(1).filter(|_| is_key_type(expr.ty))?;
    Some((relation, Restriction { column, sources: sources()? }))
}

/// The conditions that hold if either list does: those on the columns that both restrict.
fn either(mut left: Vec<Condition>, right: &[Condition]) -> Vec<Condition> {
    left.retain_mut(|(relation, restriction)| {
        let same =
            right.iter().find(|(of, other)| of == relation && other.column == restriction.column);
        restriction.sources.extend(same.iter().flat_map(|(_, other)| &other.sources).cloned());
        same.is_some()
    });
    left
}

/// Whether rows that differ in a result column never affect each other.
fn is_filterable_by(query: &Query, output: &Expr) -> bool {
    query.limit.is_none()
        && query.offset.is_none()
        && query.distinct_on.is_empty()
        && query.windows.iter().all(|window| window.partition.contains(output))
}

fn key_source(value: &Datum) -> Option<Vec<Source>> {
    if value.is_null() { Some(Vec::new()) } else { Some(vec![Source::Key(CatalogKey::of(value)?)]) }
}

fn union(parts: impl Iterator<Item = Option<Vec<Source>>>) -> Option<Vec<Source>> {
    Some(parts.collect::<Option<Vec<_>>>()?.concat())
}

/// The only name that a pattern matches. psql writes a name as `^(name)$`, and JDBC uses LIKE.
fn only_match(function: u32, pattern: &str) -> Option<Vec<Source>> {
    let is_word = |text: &str| text.chars().all(char::is_alphanumeric);
    let (text, underscore) = match function {
        TEXT_MATCHES => (pattern.strip_prefix("^(")?.strip_suffix(")$")?, "_"),
        _ => (pattern, "\\_"),
    };
    let name = CatalogKey::Name(text.replace(underscore, "_"));
    text.split(underscore).all(is_word).then(|| vec![Source::Key(name)])
}
