//! Subqueries: which outer columns they can see, and which they reference.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{Derived, JoinTree, Nested, Query, Rows, Target};
use phantom_parser::words;

use crate::bind::expr::collation;
use crate::bind::expr::fields::with_fields;
use crate::bind::routines::bound_names;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, strings_of};

/// A bound query and its result columns.
pub struct BoundSelect {
    /// The query.
    pub query: Query,
    /// Its visible columns.
    pub columns: Vec<RangeColumn>,
}

impl Binder<'_> {
    /// Runs `bind` as a subquery of the current query, whose scope stays visible.
    pub(crate) fn in_subquery<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.outer.levels.push(std::mem::take(&mut self.level));
        let visible_ctes = self.ctes.visible.len();
        let bound = bind(self);
        self.ctes.visible.truncate(visible_ctes);
        self.level = self.outer.levels.pop().expect("the level was pushed");
        bound
    }

    /// Runs `bind` with the aggregates and the restrictions of the outer query at `depth`.
    pub(crate) fn at_depth<T>(&mut self, depth: usize, bind: impl FnOnce(&mut Self) -> T) -> T {
        let swap = |binder: &mut Self| {
            let level = binder.outer.levels.get_mut(depth).expect("the outer level exists");
            std::mem::swap(&mut binder.level.scope, &mut level.scope);
            std::mem::swap(&mut binder.level.aggregates, &mut level.aggregates);
            std::mem::swap(&mut binder.level.no_aggregates_in, &mut level.no_aggregates_in);
            std::mem::swap(&mut binder.level.inside_aggregate, &mut level.inside_aggregate);
        };
        swap(self);
        let bound = bind(self);
        swap(self);
        bound
    }

    /// Binds a SELECT as a subquery. With `resolves_unknowns`, its untyped literals become text.
    pub fn inner_select(&mut self, node: &Node, resolves_unknowns: bool) -> Result<BoundSelect> {
        match node {
            Node::SelectStmt(select) => {
                self.in_subquery(|binder| binder.select(select, resolves_unknowns))
            }
            absent => Err(Error::unsupported(words::of(Some(absent)))),
        }
    }

    /// Registers a derived relation, and gives it a number.
    pub(crate) fn derived(
        &mut self,
        name: &str,
        mut rows: Rows,
        mut columns: Vec<RangeColumn>,
    ) -> Derived {
        if let Rows::Calls { of, .. } = &mut rows {
            collation::clauses::pass_to_columns(&mut self.collations(), of, &mut columns);
        }
        let types = columns.iter().map(|column| column.ty).collect();
        Derived { relation: self.range_table.add_derived(name, columns), types, rows }
    }

    /// The query that selects all columns of `rows`, which remain in scope.
    pub(crate) fn select_from(&mut self, rows: Rows, columns: Vec<RangeColumn>) -> BoundSelect {
        let derived = self.derived("", rows, columns.clone());
        let relation = derived.relation;
        let range = &self.range_table.entries[&relation];
        let targets = (1..).zip(&columns).map(|(attnum, column)| Target {
            expr: range.column(relation, attnum),
            name: column.name.clone(),
            hidden: false,
            origin: column.origin,
        });
        let targets = targets.collect();
        self.level.scope = Scope::of(relation, range, false);
        let query = Query::select(vec![JoinTree::Derived(Box::new(derived))], targets);
        BoundSelect { query, columns }
    }

    /// A subquery of FROM.
    pub(super) fn range_subquery(
        &mut self,
        range: &protobuf::RangeSubselect,
    ) -> Result<(JoinTree, Scope)> {
        let node = &*with_fields(range);
        let BoundSelect { query, columns } = if range.lateral {
            self.with_lateral_scope(|binder| binder.inner_select(node, true))?
        } else {
            self.inner_select(node, true)?
        };
        let rows = Rows::Query(Box::new(Nested::of(query)));
        self.range_of(rows, columns, range.alias.as_ref())
    }

    /// Binds derived rows as a FROM item, renamed by an alias.
    pub(crate) fn range_of(
        &mut self,
        rows: Rows,
        mut columns: Vec<RangeColumn>,
        alias: Option<&protobuf::Alias>,
    ) -> Result<(JoinTree, Scope)> {
        if let Some(alias) = alias {
            rename(&mut columns, &alias.colnames, ("table", &alias.aliasname))?;
            if matches!(rows, Rows::Calls { .. }) {
                bound_names::note_aliases(self, &columns, alias.colnames.len());
            }
        }
        let name = alias.map_or("", |alias| alias.aliasname.as_str());
        let rows = super::populated::with_domain_checks(self, rows, &columns)?;
        let derived = self.derived(name, rows, columns);
        let range = &self.range_table.entries[&derived.relation];
        let scope = Scope::of(derived.relation, range, true);
        Ok((JoinTree::Derived(Box::new(derived)), scope))
    }
}

/// Renames the leading columns by a list of column aliases.
pub(crate) fn rename(
    columns: &mut [RangeColumn],
    names: &[protobuf::Node],
    (what, name): (&str, &str),
) -> Result<()> {
    let renamed = strings_of(names);
    if renamed.len() > columns.len() {
        let message = format!(
            "{what} \"{name}\" has {} columns available but {} columns specified",
            columns.len(),
            renamed.len()
        );
        return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
    }
    for (column, name) in columns.iter_mut().zip(renamed) {
        name.clone_into(&mut column.name);
    }
    Ok(())
}
