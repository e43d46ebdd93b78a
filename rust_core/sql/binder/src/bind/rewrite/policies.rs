//! Applies row security to a bound query.
//!
//! A table that is read becomes a subquery that filters it, and the target of a write gets the filter in its
//! WHERE. The filter is marked (`Expr::is_policy`), so that it runs before any condition that could reveal a row.
//! New rows are checked on their way to the writer.

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::{Event, Policy, PolicyCondition, Table};
use phantom_functions::catalog::POLICY;
use phantom_ir::bound::{Checked, Command, Expr, ExprKind, JoinTree, Nested, Query, Rows, Test};
use phantom_statement::needs::{self, Need};
use phantom_statement::schema::{StepKind, emptied_table_error};
use phantom_types::TypeId;

use super::bounds::columns_as;
use super::{derive_item, select, substituted, tables_in_from, try_inside};
use crate::bind::expr::collation;
use crate::bind::scope::{RangeEntry, Scope};
use crate::bind::{Binder, node_of, view};

/// The deepest nesting of tables whose policies read each other.
const NESTED_MAX: usize = 32;

/// Leaves the checks of policies to the writers, if all new rows have the same ones, without subqueries or calls.
/// The write can then have a point plan.
pub(crate) fn merge_plain_checks(query: &mut Query) {
    for cte in &mut query.with {
        merge_plain_checks(&mut cte.query);
    }
    let conditions = |event| -> Vec<Expr> {
        query
            .checks
            .iter()
            .filter(|check| check.event() == Some(event))
            .map(|check| check.condition.clone())
            .collect()
    };
    let mut lists = vec![conditions(Event::Insert), conditions(Event::Update)];
    lists.retain(|list| !list.is_empty());
    lists.dedup();
    if let [only] = lists.as_slice()
        && !only.iter().any(|expr| expr.has_subquery() || expr.has_call())
    {
        query.checks.retain(|check| check.event().is_none());
        query.checks.extend(
            only.iter().map(|expr| Checked { name: "policy".to_owned(), condition: expr.clone() }),
        );
    }
}

/// Applies policies to a statement. Returns the privileges that the statement and those policies need.
pub(crate) fn apply(binder: &mut Binder<'_>, query: &mut Query) -> Result<Vec<Need>> {
    let (seen, catalog) = (std::mem::take(&mut binder.seen), binder.context.catalog);
    let mut tables =
        query.relations.iter().filter_map(|relation| catalog.table_by_oid(relation.table));
    if !tables.any(|table| {
        table.security.is_enabled || table.is_materialized() || table.is_in_partition_tree()
    }) {
        return Ok(needs::of(query, seen, catalog));
    }
    let (owners, compared) = (seen.owners.clone(), seen.compared.clone());
    let unread = seen.unread.clone();
    let needs = needs::of(query, seen, catalog);
    binder.range_table.tables = std::mem::take(&mut query.relations);
    let mut applier =
        Applier { binder, owners, compared, unread, locked: Set::new(), active: Vec::new(), needs };
    applier.query(query)?;
    query.relations = std::mem::take(&mut applier.binder.range_table.tables);
    collation::strip(query);
    Ok(applier.needs)
}

struct Applier<'b, 'a> {
    binder: &'b mut Binder<'a>,
    /// The relations that views read, each with the view's owner.
    owners: Map<u16, u32>,
    /// The targets of ON CONFLICT with a conflict target.
    compared: Vec<u16>,
    /// See `Seen::unread`.
    unread: Set<u16>,
    /// The relations whose rows are locked.
    locked: Set<u16>,
    /// The tables whose policies' subqueries are being visited, to detect recursion.
    active: Vec<u32>,
    needs: Vec<Need>,
}

/// A relation whose policies apply.
struct RestrictedRelation {
    relation: u16,
    table: Arc<Table>,
    role: u32,
}

/// Conditions of which a row must satisfy one, and the name of the policy if that is restrictive.
type Requirement<'t> = (Option<&'t str>, Vec<&'t PolicyCondition>);

impl RestrictedRelation {
    /// An expression that reads the table, and so keeps a condition without columns at its scan.
    fn witness(&self) -> Option<Expr> {
        let first =
            (1..).zip(&self.table.columns).find(|(_, column)| !column.is_dropped).map(|(at, _)| at);
        let attnum = self.table.primary_key.first().copied().or(first)?;
        Some(
            RangeEntry::of_table("", Arc::clone(&self.table))
                .column(self.relation, attnum)
                .is(Test::Null),
        )
    }

    /// The marked condition, and copies of its comparisons of a column with a value, for keys and shards.
    fn filter(&self, visible: Expr) -> Vec<Expr> {
        let is_fixed =
            |expr: &Expr| !expr.reads_columns() && !expr.is_volatile() && !expr.has_volatile_call();
        let mut copies = Expr::split_all(Some(visible.clone()));
        copies.retain(|expr| {
            let mut varying = Vec::new();
            expr.for_each_operand(&mut |operand| {
                varying.extend((!is_fixed(operand)).then_some(operand));
            });
            expr.is_leakproof()
                && matches!(varying[..], [column] if column.size() <= 2 && !column.may_be_volatile())
        });
        [vec![self.marked(visible)], copies].concat()
    }

    fn marked(&self, condition: Expr) -> Expr {
        Expr::call(
            POLICY,
            vec![condition, self.witness().unwrap_or_else(|| Expr::truth(true))],
            TypeId::BOOL,
        )
    }
}

impl Applier<'_, '_> {
    fn table(&self, relation: u16) -> Arc<Table> {
        self.binder.table_of(relation)
    }

    fn query(&mut self, query: &mut Query) -> Result<()> {
        self.locked
            .extend(query.locks.iter().filter(|_| !query.is_merge()).map(|lock| lock.relation));
        try_inside(query, &mut |inside| self.query(inside))?;
        let is_write =
            matches!(query.command, Command::Insert(_) | Command::Update { .. } | Command::Delete);
        for relation in tables_in_from(query) {
            if !is_write || relation != query.target {
                self.read(query, relation)?;
            }
        }
        if is_write { self.write(query) } else { Ok(()) }
    }

    /// The relation with its role, if policies apply to it.
    fn restricted(&mut self, relation: u16) -> Result<Option<RestrictedRelation>> {
        let (table, context) = (self.table(relation), *self.binder.context);
        // Memberships and BYPASSRLS decide the plan, even that of an exempt role.
        self.binder.dependencies.follows_catalog |= table.security.is_enabled;
        let current = || context.catalog.role(context.role).map_or(u32::MAX, |role| role.oid);
        let role = self.owners.get(&relation).copied().unwrap_or_else(current);
        let is_owner = || context.catalog.acts_for(role, table.access.owner);
        if !context.catalog.is_restricted(&table, role)
            || self.binder.context.is_maintained(relation)
            || relation == 0 && self.binder.routines.is_action && is_owner()
        {
            return Ok(None);
        }
        if context.settings.refuses_policies() {
            let message = format!(
                "query would be affected by row-level security policy for table \"{}\"",
                table.name
            );
            let hint = "To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.";
            return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
                .with_hint(if is_owner() { hint } else { "" }));
        }
        Ok(Some(RestrictedRelation { relation, table, role }))
    }

    /// Filters a table in FROM.
    fn read(&mut self, query: &mut Query, relation: u16) -> Result<()> {
        let (table, is_locked) = (self.table(relation), self.locked.contains(&relation));
        check_readable(&table, is_locked)?;
        if self
            .binder
            .context
            .exemptions
            .as_ref()
            .is_some_and(|exemptions| exemptions.emptied == Some(table.oid))
        {
            return Err(emptied_table_error(&table.name));
        }
        let filter = if table.partitioning.is_some()
            && self.binder.range_table.named_with_only.contains(&relation)
        {
            vec![Expr::truth(false)]
        } else if self.binder.context.is_maintained(relation)
            && self.binder.context.exemptions.as_ref().is_some_and(|step| step.reads_misplaced)
        {
            self.binder
                .partition_bound(&table)?
                .map(|expr| expr.is(Test::False))
                .into_iter()
                .collect()
        } else if let Some(restricted) =
            self.restricted(relation)?.filter(|_| !self.unread.contains(&relation))
        {
            let commands =
                if is_locked { &[Policy::UPDATE, Policy::SELECT][..] } else { &[Policy::SELECT] };
            restricted.filter(self.visible(&restricted, commands)?)
        } else {
            return Ok(());
        };
        let range = self.binder.range_table.entries[&relation].clone();

        derive_item(self.binder, query, (relation, &range), |values| {
            let rows = select(JoinTree::Relation(relation), values, Expr::all(filter));
            Rows::Query(Box::new(Nested::of(rows)))
        });
        Ok(())
    }

    fn write(&mut self, query: &mut Query) -> Result<()> {
        let (table, target) = (self.table(query.target), query.target);
        if table.is_materialized() && self.binder.context.step_kind() != Some(StepKind::Refresh) {
            let message = format!("cannot change materialized view \"{}\"", table.name);
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        if table.partitioning.is_some()
            && self.binder.range_table.named_with_only.contains(&target)
            && !matches!(query.command, Command::Insert(_))
        {
            query.filter = Some(Expr::truth(false));
        }
        let Some(restricted) = self.restricted(target)? else { return Ok(()) };
        let reads = needs::reads_target(query) && !self.unread.contains(&target)
            || self.compared.contains(&target);
        let with_select =
            |command| if reads { vec![command, Policy::SELECT] } else { vec![command] };
        let (inserting, updating) = (with_select(Policy::INSERT), with_select(Policy::UPDATE));
        let commands = match &mut query.command {
            Command::Insert(insert) => {
                if let Some(update) = &mut insert.update {
                    let allowed =
                        Expr::all(self.assertions(&restricted, &updating, Some("new"))?)
                            .expect("a check exists");
                    // Even a leakproof WHERE would reveal the row's values, by whether the statement fails.
                    update.filter = Some(
                        update.filter.take().unwrap_or_else(|| Expr::truth(true)).only_if(allowed),
                    );
                }
                [Some(inserting), insert.update.as_ref().map(|_| updating)]
            }
            Command::Update { .. } => {
                self.restrict_target(query, &restricted, &updating)?;
                [None, Some(updating)]
            }
            _ => return self.restrict_target(query, &restricted, &with_select(Policy::DELETE)),
        };
        let new_row = columns_as((&table, target), (&table, 0));
        for (event, commands) in [Event::Insert, Event::Update].into_iter().zip(commands) {
            for condition in self.assertions(&restricted, &commands.unwrap_or_default(), None)? {
                query.checks.push(Checked::on_event(event, substituted(condition, &new_row)));
            }
        }
        Ok(())
    }

    /// Hides rows from an UPDATE or a DELETE. MERGE fails on a row that it sees but may not change.
    fn restrict_target(
        &mut self,
        query: &mut Query,
        restricted: &RestrictedRelation,
        commands: &[&str],
    ) -> Result<()> {
        if query.is_merge() {
            query.filter =
                Expr::all(self.assertions(restricted, &commands[..1], Some("target"))?);
            return Ok(());
        }
        let visible = self.visible(restricted, commands)?;
        let mut user_conditions = Expr::split_all(query.filter.take());
        // A volatile policy must run once for a row, so the conditions that could reveal the row follow it in one CASE.
        let follows = |expr: &mut Expr| {
            visible.is_volatile()
                && !expr.is_leakproof()
                && !expr.has_subquery()
                && !reads(expr, |relation| relation != restricted.relation)
        };
        let following = Expr::all(user_conditions.extract_if(.., follows).collect());
        let mut filter = restricted.filter(visible.clone());
        if let Some(following) = following {
            filter[0] = restricted.marked(following.only_if(visible.clone()));
        }

        // A scan may check such a policy last, so each expression that could reveal a row checks it again.
        let guard = |expr: &mut Expr| {
            if !expr.is_leakproof() && reads(expr, |relation| relation == restricted.relation) {
                *expr = expr.clone().only_if(restricted.marked(visible.clone()));
            }
        };
        if visible.has_subquery() || visible.may_be_volatile() {
            user_conditions.iter_mut().for_each(guard);
        }

        query.filter = Expr::all([filter, user_conditions].concat());
        Ok(())
    }

    /// The requirements of some commands on existing rows, or on new ones.
    fn requirements<'t>(
        &self,
        restricted: &'t RestrictedRelation,
        commands: &[&str],
        is_new: bool,
    ) -> Vec<Requirement<'t>> {
        let mut all = Vec::new();
        for command in commands {
            let policies = restricted.table.security.policies.iter().filter(|policy| {
                policy.applies(command, restricted.role, self.binder.context.catalog)
            });

            // New rows use WITH CHECK if the policy has one, and otherwise USING.
            let condition = |policy: &'t Policy| {
                policy
                    .check
                    .as_ref()
                    .filter(|_| is_new && *command != Policy::SELECT)
                    .or(policy.using.as_ref())
            };

            // Any one permissive policy must hold, and every restrictive one. PostgreSQL tries the permissive
            // ones in reverse order of their names.
            let (permissive, restrictive): (Vec<_>, Vec<_>) =
                policies.partition(|policy| policy.is_permissive);
            let named = restrictive
                .into_iter()
                .filter_map(|policy| Some((Some(policy.name.as_str()), vec![condition(policy)?])));
            for requirement in
                [(None, permissive.into_iter().rev().filter_map(condition).collect())]
                    .into_iter()
                    .chain(named)
            {
                if !all.contains(&requirement) {
                    all.push(requirement);
                }
            }
        }
        all
    }

    /// The condition under which some commands see a row.
    fn visible(&mut self, restricted: &RestrictedRelation, commands: &[&str]) -> Result<Expr> {
        let all = self
            .requirements(restricted, commands, false)
            .into_iter()
            .map(|(_, conditions)| self.any_of(restricted, &conditions));
        Ok(Expr::all(all.collect::<Result<_>>()?).expect("a command has a requirement"))
    }

    /// Conditions that fail for a forbidden new row. If `existing` is set, they check an existing row
    /// instead, and the error calls the row by that word.
    fn assertions(
        &mut self,
        restricted: &RestrictedRelation,
        commands: &[&str],
        existing: Option<&str>,
    ) -> Result<Vec<Expr>> {
        let (row, clause) = existing.map_or(("new", ""), |row| (row, " (USING expression)"));
        let all = self.requirements(restricted, commands, existing.is_none()).into_iter().map(|(name, conditions)| {
            let (name, table) = (name.map_or_else(String::new, |name| format!(" \"{name}\"")), &restricted.table.name);
            let message = format!("{row} row violates row-level security policy{name}{clause} for table \"{table}\"");
            Ok(self.any_of(restricted, &conditions)?.or_fail(sqlstate::INSUFFICIENT_PRIVILEGE, &message, restricted.witness()))
        });
        all.collect()
    }

    fn any_of(
        &mut self,
        restricted: &RestrictedRelation,
        conditions: &[&PolicyCondition],
    ) -> Result<Expr> {
        let bound = conditions.iter().map(|condition| {
            self.condition(restricted, condition).map_err(|error| error.with_position(0))
        });
        let mut bound = bound.collect::<Result<Vec<_>>>()?;
        if bound.len() > 1 {
            return Ok(Expr::condition(ExprKind::Or(bound)));
        }
        Ok(bound.pop().unwrap_or_else(|| Expr::truth(false)))
    }

    /// Binds a stored condition, and applies policies to the tables that it reads.
    fn condition(
        &mut self,
        restricted: &RestrictedRelation,
        stored: &PolicyCondition,
    ) -> Result<Expr> {
        // The condition is stored as the WHERE clause of a query on the table.
        let parsed =
            phantom_parser::parse(&stored.query.text)?.pop().map(|statement| statement.node);
        let (Some(Node::SelectStmt(parsed)), Some(named)) = (parsed, stored.query.tables.first())
        else {
            return Err(Error::internal("a policy has no query"));
        };
        let node = node_of(parsed.where_clause.as_deref())
            .ok_or_else(|| Error::internal("a policy has no condition"))?;

        // Bind it like a view, isolated from the statement's scope.
        let bound = self.binder.isolated(None, |binder| {
            binder.source.views.push(Arc::new(stored.as_view(&restricted.table, restricted.role)));
            let table = view::table_at_creation(
                &binder.context,
                &binder.source,
                &named.schema,
                &named.name,
            )
            .expect("the query reads the policy's table");
            binder.level.scope =
                Scope::of(restricted.relation, &RangeEntry::of_table(&named.name, table), false);
            let mut bound = binder.condition(node, "POLICY", "policy expressions")?;
            binder.collations().assign_each([&mut bound]).map(|()| bound)
        })?;

        // Its subqueries may lead back to this table's policies.
        if bound.has_subquery()
            && (self.active.contains(&restricted.table.oid) || self.active.len() >= NESTED_MAX)
        {
            let message = format!(
                "infinite recursion detected in policy for relation \"{}\"",
                restricted.table.name
            );
            return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
        }

        // Record the privileges that it needs, and apply the policies of the tables that it reads.
        let (seen, relations) =
            (std::mem::take(&mut self.binder.seen), self.binder.range_table.tables.clone());
        let mut query =
            Query { filter: Some(bound), relations, ..Query::select(Vec::new(), Vec::new()) };
        self.owners.extend(seen.owners.clone());
        self.needs.extend(needs::of(&query, seen, self.binder.context.catalog));
        self.active.push(restricted.table.oid);
        self.query(&mut query)?;
        self.active.pop();
        Ok(query.filter.expect("the filter was set"))
    }
}

pub(crate) fn reads(expr: &Expr, is_meant: impl Fn(u16) -> bool) -> bool {
    expr.any(
        &mut |node| matches!(node.kind, ExprKind::Column { relation, .. } if is_meant(relation)),
    )
}

/// Refuses to read a materialized view without rows, or to lock the rows of any.
fn check_readable(table: &Table, is_locked: bool) -> Result<()> {
    let name = &table.name;
    match table.is_populated {
        Some(false) => Err(Error::new(
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("materialized view \"{name}\" has not been populated"),
        )
        .with_hint("Use the REFRESH MATERIALIZED VIEW command.")),
        Some(true) if is_locked => Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("cannot lock rows in materialized view \"{name}\""),
        )),
        _ => Ok(()),
    }
}
