//! FROM: tables, joins, and the scope that they make.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, JoinType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{NO_COLOCATION, Table, system};
use phantom_ir::bound::{Expr, ExprKind, JoinKind, JoinTree, Relation};
use phantom_parser::words;
use phantom_statement::schema::StepKind;
use phantom_types::{NO_TYPMOD, TypeId};

use super::nested::rename;
use super::rows::is_lateral;
use super::{citus_calls, sequences};
use crate::bind::expr::choice_among;
use crate::bind::expr::sql_json::json_table;
use crate::bind::routines::bound_names;
use crate::bind::scope::{FromItem, NamedValue, RangeColumn, RangeEntry, Scope};
use crate::bind::{
    BindContext, Binder, NO_LOCATION, Resolver, TypedExpr, names, node_of, string_of, view,
};

/// The maximum number of tables in a query. Range table indexes have 16 bits.
const RELATIONS_MAX: usize = 1_000;

impl BindContext<'_> {
    /// Whether a relation is the table whose rows a step of a schema change copies or validates.
    pub fn is_maintained(&self, relation: u16) -> bool {
        relation == 0 && self.step_kind().is_some_and(StepKind::covers_all_rows)
    }

    /// # Errors
    /// `0A000` for an unsupported system catalog.
    fn refuse_absent(&self, schema: &str, range: &protobuf::RangeVar) -> Result<()> {
        if system::named(schema, &range.relname).is_some() {
            return Ok(());
        }
        let absent = names::refuse_system_catalog(schema, &range.relname);
        self.at(range.location, absent)
    }
}

impl Resolver<'_> {
    /// Resolves the name of a relation that must exist.
    pub fn look_up(self, range: &protobuf::RangeVar) -> Result<Arc<Table>> {
        let table = table_or_view(self, range)?;
        if table.is_view() && table.colocation != NO_COLOCATION {
            return Err(self
                .context
                .unsupported(range.location, "a view as the target of this statement"));
        }
        Ok(table)
    }
}

impl Binder<'_> {
    /// Binds FROM and makes its scope the current one.
    pub(crate) fn bind_from(&mut self, items: &[protobuf::Node]) -> Result<Vec<JoinTree>> {
        let mut trees = Vec::with_capacity(items.len());
        let mut scope = Scope::default();
        let hidden_names_len = self.outer.hidden_names.len();
        let is_lateral = items.iter().any(is_lateral);
        let outer_siblings = std::mem::replace(&mut self.level.siblings, is_lateral.then(Vec::new));
        for item in items {
            let (tree, part) = self.bind_from_item(node_of(Some(item)))?;
            self.level.siblings.iter_mut().for_each(|siblings| siblings.push(part.clone()));
            scope = scope.concat(part)?;
            trees.push(tree);
        }
        self.level.siblings = outer_siblings;
        self.outer.hidden_names.truncate(hidden_names_len);
        self.level.scope = scope;
        Ok(trees)
    }

    fn bind_from_item(&mut self, node: Option<&Node>) -> Result<(JoinTree, Scope)> {
        let (tree, mut scope) = match node {
            Some(Node::RangeVar(range)) => {
                // A name is a stored table only if it is none of these, tried in order.
                if let Some(cte) = self.range_cte(range)? {
                    cte
                } else if let Some(changed) = self.range_transition(range)? {
                    changed
                } else if let Some(shown) = self.range_settings(range)? {
                    shown
                } else if let Some(stored) = crate::bind::large_objects::stored_range(self, range)?
                {
                    // Its columns are qualified like those of the system relation.
                    let (tree, mut scope) = self.bind_from_item(Some(&stored))?;
                    for schema in scope.items.iter_mut().filter_map(|item| item.schema.as_mut()) {
                        "pg_catalog".clone_into(schema);
                    }
                    return Ok((tree, scope));
                } else if let Some(sequence) = sequences::range_sequence(self, range)? {
                    sequence
                } else if let Some(view) = view::expand(self, range)? {
                    view
                } else {
                    let table = self.range_variable(range)?;
                    let (relation, scope) = self.table_scope(&table, range)?;
                    (JoinTree::Relation(relation), scope)
                }
            }
            Some(Node::RangeSubselect(range)) => self.range_subquery(range)?,
            Some(Node::RangeFunction(range)) => match citus_calls::range_citus(self, range)? {
                Some(relation) => relation,
                None => match super::view_functions::bind(self, range)? {
                    Some(view) => view,
                    None => self.range_function(range)?,
                },
            },
            Some(Node::JsonTable(table)) => json_table(self, table)?,
            Some(Node::RangeTableSample(sample)) => {
                let whole = self.bind_from_item(node_of(sample.relation.as_deref()))?;
                return self.sampled(sample, whole);
            }
            Some(Node::JoinExpr(join)) => return self.join(join),
            absent => return Err(Error::unsupported(words::of(absent))),
        };

        let range = if let Some(Node::RangeVar(range)) = node { Some(range) } else { None };
        if let Some(range) = range {
            self.complete_item(range, &tree, &mut scope)?;
        }
        self.note_item(range, &scope);
        if self.level.aliased_joins > 0 {
            view::joins::add_dropped(self, &mut scope);
        }
        self.outer.hidden_names.extend(scope.items.iter().map(|item| item.name.clone()));
        Ok((tree, scope))
    }

    /// Completes the FROM item of a named relation with its schema, and with column values that
    /// must be computed at run time.
    fn complete_item(
        &mut self,
        range: &protobuf::RangeVar,
        tree: &JoinTree,
        scope: &mut Scope,
    ) -> Result<()> {
        if let JoinTree::Relation(_) = tree {
            return sequences::show_last_values(self, scope);
        }
        let is_cte = range.schemaname.is_empty()
            && self.ctes.visible.iter().any(|cte| cte.name == range.relname);
        if let (None, false, Some(item)) = (&range.alias, is_cte, scope.items.first_mut()) {
            let found = self.resolver().relation(&range.schemaname, &range.relname);
            item.schema =
                Some(found.map_or_else(|| "pg_catalog".to_owned(), |table| table.schema.clone()));
        }
        Ok(())
    }

    /// Looks a table up and adds it to the range table.
    pub(crate) fn range_variable(&mut self, range: &protobuf::RangeVar) -> Result<Arc<Table>> {
        let table = self
            .resolver()
            .look_up(range)
            .map_err(|error| self.ctes.explain_absence(range, error))?;
        view::record_read(self, range, &table);
        if !range.inh {
            self.range_table.named_with_only.insert(self.range_table.tables.len() as u16);
        }
        self.add_relation(&table)?;
        self.note_gathered_view(&table)?;
        Ok(table)
    }

    /// Adds a table to the statement's relations and dependencies.
    ///
    /// # Errors
    /// `54000` for too many tables.
    pub fn add_relation(&mut self, table: &Table) -> Result<()> {
        if self.range_table.tables.len() >= RELATIONS_MAX {
            let message = format!("a query can use at most {RELATIONS_MAX} tables");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        if let Some(owner) = view::reader(&self.source) {
            let relation =
                u16::try_from(self.range_table.tables.len()).expect("bounded by RELATIONS_MAX");
            self.seen.owners.insert(relation, owner);
        }
        self.range_table.tables.push(Relation { table: table.oid, version: table.version });
        Ok(())
    }

    /// The table of one of the statement's relations.
    pub(crate) fn table_of(&self, relation: u16) -> Arc<Table> {
        let table =
            self.context.catalog.table_by_oid(self.range_table.tables[usize::from(relation)].table);
        Arc::clone(table.expect("a bound table is in the catalog snapshot"))
    }

    /// The number and the scope of the table that was added to the range table last.
    pub fn table_scope(
        &mut self,
        table: &Arc<Table>,
        range: &protobuf::RangeVar,
    ) -> Result<(u16, Scope)> {
        let relation =
            u16::try_from(self.range_table.tables.len() - 1).expect("bounded by RELATIONS_MAX");
        let alias = range.alias.as_ref();
        let name = alias.map_or(&range.relname, |alias| &alias.aliasname);
        let mut entry = RangeEntry::of_table(name, Arc::clone(table));
        if let Some(alias) = alias.filter(|alias| !alias.colnames.is_empty()) {
            let columns = (1..)
                .zip(&mut entry.columns)
                .filter(|(attnum, _)| view::takes_alias(&self.source, table, *attnum));
            let columns: Vec<&mut RangeColumn> = columns.map(|(_, column)| column).collect();
            let mut renamed: Vec<RangeColumn> =
                columns.iter().map(|column| (**column).clone()).collect();
            rename(&mut renamed, &alias.colnames, ("table", &alias.aliasname))?;
            columns.into_iter().zip(renamed).for_each(|(column, new)| *column = new);
            bound_names::note_leading(self, table, alias.colnames.len());
        }
        let scope = Scope::of(relation, &entry, alias.is_some());
        self.range_table.entries.insert(relation, entry);
        Ok((relation, scope))
    }

    fn join(&mut self, join: &protobuf::JoinExpr) -> Result<(JoinTree, Scope)> {
        let kind = match join.jointype() {
            JoinType::JoinInner => JoinKind::Inner,
            JoinType::JoinLeft | JoinType::JoinRight => JoinKind::Left,
            JoinType::JoinFull => JoinKind::Full,
            absent => return Err(Error::unsupported(words::join(absent))),
        };
        let is_right = join.jointype() == JoinType::JoinRight;
        let has_aliases = join.alias.as_ref().is_some_and(|alias| !alias.colnames.is_empty());
        self.level.aliased_joins += usize::from(has_aliases);
        let (left, left_scope) =
            self.join_side(join.larg.as_deref(), is_right || kind == JoinKind::Full)?;
        let siblings_len = self.level.siblings.as_ref().map_or(0, Vec::len);
        self.level.siblings.iter_mut().for_each(|siblings| siblings.push(left_scope.clone()));
        let (right, right_scope) =
            self.join_side(join.rarg.as_deref(), !is_right && kind != JoinKind::Inner)?;
        self.level.siblings.iter_mut().for_each(|siblings| siblings.truncate(siblings_len));
        self.level.aliased_joins -= usize::from(has_aliases);
        if kind != JoinKind::Inner {
            self.check_lateral_references(join.jointype(), &left, &right)?;
        }
        let nullable_relations =
            if is_right { &left_scope } else { &right_scope }.relations.clone();
        let merged = if join.is_natural {
            let names = left_scope.visible.iter().map(|visible| visible.name.clone());
            names.filter(|name| right_scope.visible.iter().any(|v| v.name == *name)).collect()
        } else {
            join.using_clause.iter().filter_map(string_of).map(str::to_owned).collect::<Vec<_>>()
        };
        view::note_join(self, join, [&left_scope, &right_scope], &merged);
        let (on, mut scope) = if merged.is_empty() {
            let scope = left_scope.concat(right_scope)?;
            match node_of(join.quals.as_deref()) {
                None => (None, scope),
                Some(quals) => self.on_clause(quals, scope)?,
            }
        } else {
            self.merge(join.jointype(), &merged, (left_scope, right_scope))?
        };
        if kind == JoinKind::Left {
            scope.find_witnesses(on.as_ref(), &nullable_relations);
        }
        // A right join becomes a left join with swapped sides. The scope keeps the written order.
        let (left, right) = if is_right { (right, left) } else { (left, right) };
        let tree = JoinTree::Join { kind, left: Box::new(left), right: Box::new(right), on };
        Ok((tree, self.with_aliases(join, merged.len(), scope)?))
    }

    /// Applies `USING (..) AS name`, which names the first `merged_column` columns, and the alias of the whole join,
    /// which hides the names inside it.
    fn with_aliases(
        &mut self,
        join: &protobuf::JoinExpr,
        merged: usize,
        mut scope: Scope,
    ) -> Result<Scope> {
        let item = |alias: &protobuf::Alias, columns: &[NamedValue]| FromItem {
            name: alias.aliasname.clone(),
            aliased: true,
            table: None,
            schema: None,
            witness: None,
            is_nullable_side: false,
            is_scalar: false,
            is_join: true,
            columns: columns.to_vec(),
            row_type: None,
        };

        if let Some(alias) = &join.join_using_alias {
            let items = vec![item(alias, scope.visible.get(..merged).unwrap_or_default())];
            scope = scope.concat(Scope { items, ..Scope::default() })?;
        }

        // The join's alias may rename the leading columns.
        let Some(alias) = &join.alias else { return Ok(scope) };

        let (name, count, given) = (&alias.aliasname, scope.visible.len(), alias.colnames.len());
        if given > count {
            let message = format!(
                "join expression \"{name}\" has {count} columns available but {given} columns specified"
            );
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
        }
        if given > 0 {
            bound_names::note_join(self, &scope);
        }
        for (column, new) in
            scope.visible.iter_mut().zip(alias.colnames.iter().filter_map(string_of))
        {
            new.clone_into(&mut column.name);
        }

        self.note_for_printing(|notes| match given {
            0 => notes.fixed_names.extend(scope.visible.iter().map(|column| column.name.clone())),
            _ => notes.joins.add_aliases(name, &scope),
        });

        if self.level.aliased_joins == 0 {
            scope
                .visible
                .retain(|column| !view::joins::is_dropped(&self.range_table, &column.value));
        }

        // From here on, the join is the only item in scope.
        scope.items = vec![item(alias, &scope.visible)];
        self.note_item(None, &scope);
        self.outer.hidden_names.push(name.clone());
        Ok(scope)
    }

    /// Binds one side of a join. `may_lack` marks the nullable side of an outer join.
    fn join_side(
        &mut self,
        side: Option<&protobuf::Node>,
        may_lack: bool,
    ) -> Result<(JoinTree, Scope)> {
        if !may_lack {
            return self.bind_from_item(node_of(side));
        }
        let bound = self
            .not_recursive(("an outer join", false), |binder| binder.bind_from_item(node_of(side)));
        bound.map(|(tree, mut scope)| {
            scope.items.iter_mut().for_each(|item| item.is_nullable_side = true);
            (tree, scope)
        })
    }

    /// Binds ON in the join's scope, and returns the scope. Copying it for each join would take
    /// quadratic time.
    fn on_clause(&mut self, quals: &Node, scope: Scope) -> Result<(Option<Expr>, Scope)> {
        let outer = std::mem::replace(&mut self.level.scope, scope);
        let bound = self.condition(quals, "JOIN/ON", "JOIN conditions");
        let scope = std::mem::replace(&mut self.level.scope, outer);
        Ok((Some(bound?), scope))
    }

    /// Binds USING and NATURAL: an equality for each merged column, which is visible once
    /// afterwards.
    fn merge(
        &mut self,
        kind: JoinType,
        names: &[String],
        (left, right): (Scope, Scope),
    ) -> Result<(Option<Expr>, Scope)> {
        // Find each named column on both sides.
        let mut sides = Vec::with_capacity(names.len());
        for (at, name) in names.iter().enumerate() {
            if names.iter().take(at).any(|before| before == name) {
                let message =
                    format!("column name \"{name}\" appears more than once in USING clause");
                return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
            }
            sides.push((merged_side(&left, name, "left")?, merged_side(&right, name, "right")?));
        }

        let mut conditions = Vec::with_capacity(names.len());
        for (of_left, of_right) in &sides {
            bound_names::note_column(self, of_left);
            bound_names::note_column(self, of_right);
            conditions.push(
                self.binary_operator("=", of_left.clone(), of_right.clone(), NO_LOCATION)?.expr,
            );
        }

        // The merged columns replace the originals, and come first.
        let mut merged: Vec<NamedValue> = Vec::with_capacity(names.len());
        for (name, (of_left, of_right)) in names.iter().zip(sides) {
            let value = self.merged_column(kind, of_left, of_right)?;
            merged.push(NamedValue { name: name.clone(), value });
        }
        let mut scope = left.concat(right)?;
        scope.visible.retain(|visible| !names.contains(&visible.name));
        scope.visible.splice(0..0, merged);

        let on = if conditions.len() == 1 {
            conditions.pop()
        } else {
            Some(Expr::condition(ExprKind::And(conditions)))
        };
        Ok((on, scope))
    }

    /// The value of a merged column, in the common type of both sides. An inner join prefers the
    /// side that already has that type, since equal values can print differently. An outer join
    /// takes the preserved side, and a full join coalesces both.
    fn merged_column(
        &mut self,
        kind: JoinType,
        left: TypedExpr,
        right: TypedExpr,
    ) -> Result<TypedExpr> {
        let ty = self
            .resolver()
            .common_type(&[(&left, NO_LOCATION), (&right, NO_LOCATION)], "JOIN/USING")?;
        let same = (left.ty, left.typmod) == (right.ty, right.typmod);
        let typmod = if same { left.typmod } else { NO_TYPMOD };
        let is_plain = |side: &TypedExpr| (side.ty, side.typmod) == (ty, typmod);
        match kind {
            JoinType::JoinFull => {
                let of = vec![
                    self.coerce_merged(left, ty, typmod)?,
                    self.coerce_merged(right, ty, typmod)?,
                ];
                Ok(choice_among(self.context.catalog, of, ExprKind::Coalesce))
            }
            JoinType::JoinRight => self.coerce_merged(right, ty, typmod),
            JoinType::JoinInner if !is_plain(&left) && is_plain(&right) => Ok(right),
            _ => self.coerce_merged(left, ty, typmod),
        }
    }

    fn coerce_merged(&mut self, value: TypedExpr, ty: TypeId, typmod: i32) -> Result<TypedExpr> {
        if (value.ty, value.typmod) == (ty, typmod) {
            return Ok(value);
        }
        if value.ty == ty {
            return Ok(Expr { kind: ExprKind::Relabel(Box::new(value.expr)), ty, typmod }.into());
        }
        self.coerce_operand(value, ty, NO_LOCATION)
    }
}

/// The column of one side that USING names.
fn merged_side(scope: &Scope, name: &str, side: &str) -> Result<TypedExpr> {
    let mut matching = scope.visible.iter().filter(|visible| visible.name == name);
    match (matching.next(), matching.next()) {
        (Some(only), None) => Ok(only.value.clone()),
        (Some(_), Some(_)) => {
            let message =
                format!("common column name \"{name}\" appears more than once in {side} table");
            Err(Error::new(sqlstate::AMBIGUOUS_COLUMN, message))
        }
        (None, _) => {
            let message = format!(
                "column \"{name}\" specified in USING clause does not exist in {side} table"
            );
            Err(Error::new(sqlstate::UNDEFINED_COLUMN, message))
        }
    }
}

/// As `look_up`, for a statement that also takes views.
pub(crate) fn table_or_view(
    resolver: Resolver<'_>,
    range: &protobuf::RangeVar,
) -> Result<Arc<Table>> {
    let shown = if range.schemaname.is_empty() {
        range.relname.clone()
    } else {
        format!("{}.{}", range.schemaname, range.relname)
    };
    if !range.catalogname.is_empty() && range.catalogname != resolver.context.database() {
        let what = format!(
            "cross-database references are not implemented: \"{}.{shown}\"",
            range.catalogname
        );
        let error = Error::new(sqlstate::FEATURE_NOT_SUPPORTED, what);
        return Err(resolver.context.located(range.location, error));
    }

    // Sequences share the namespace of tables, but are not valid here.
    let of_system = Some(range.schemaname.as_str()).filter(|schema| !schema.is_empty());
    resolver.context.refuse_absent(of_system.unwrap_or("pg_catalog"), range)?;
    let table = resolver.relation(&range.schemaname, &range.relname);
    if table.as_ref().is_some_and(|table| table.sequence.is_some()) {
        return Err(resolver
            .context
            .unsupported(range.location, "a sequence as the target of this statement"));
    }

    table.ok_or_else(|| {
        let message = format!("relation \"{shown}\" does not exist");
        resolver.context.error(sqlstate::UNDEFINED_TABLE, range.location, message)
    })
}
