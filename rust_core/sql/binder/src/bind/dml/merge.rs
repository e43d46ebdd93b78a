//! MERGE, as one statement whose WITH has the join (`Query::merge_join`) and a write for each action.
//!
//! The join chooses each row's action once. An action reads the source's columns from the join, and the executor
//! supplies the target's. The outermost query only describes RETURNING.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, CmdType, MergeMatchKind, MergeStmt, MergeWhenClause};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{Event, Table};
use phantom_ir::bound::{
    Command, Cte, Derived, Expr, ExprKind, Insert, JoinKind, JoinTree, LockStrength, Nested, Query,
    ROW_KEY, RowLock, Rows, Target, Test, WaitPolicy,
};
use phantom_optimizer::simplify::{Values, replace_in};
use phantom_statement::needs::{PrivilegeFacts, reads_target};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use crate::bind::expr::{not, text};
use crate::bind::query::nested::BoundSelect;
use crate::bind::query::rows::column;
use crate::bind::query::select::TargetList;
use crate::bind::scope::Scope;
use crate::bind::stored::generation;
use crate::bind::view::columns_of;
use crate::bind::{Binder, BoundStatement, RangeTable, node_of, wrap_node};

/// Binds MERGE.
pub(crate) fn merge_statement(
    binder: &mut Binder<'_>,
    merge: &MergeStmt,
) -> Result<BoundStatement> {
    if merge.with_clause.as_ref().is_some_and(|with| with.recursive) {
        return Err(Error::new(
            sqlstate::SYNTAX_ERROR,
            "WITH RECURSIVE is not supported for MERGE statement",
        ));
    }
    let mut with = binder.with_clause(merge.with_clause.as_ref())?;
    let clauses = when_clauses(merge)?;
    let (sides, tree) = Sides::bind(binder, merge, &clauses)?;

    let mut whens = Vec::new();
    let mut actions = Vec::new();
    for when in clauses {
        let condition = sides.condition(binder, when)?;
        let mut number = Datum::Null;
        if let Some(event) = event_of(when) {
            let query = sides.action(binder, when, event)?;
            let action = merge_cte(&mut binder.range_table, query);
            number = Datum::Int4(action.number.into());
            actions.push((event, action));
        }
        whens.push((condition, Expr::constant(number, TypeId::INT4)));
    }
    let choice =
        Expr { kind: ExprKind::Case { whens, otherwise: None }, ..Expr::null(TypeId::INT4) };

    // Statement triggers fire in the order of the events.
    actions.sort_by_key(|(event, _)| *event);
    let mut actions: Vec<Cte> = actions.into_iter().map(|(_, action)| action).collect();
    with.push(sides.join(binder, tree, choice, &mut actions)?);
    with.extend(actions);

    let TargetList { mut targets, declared } =
        sides.returning(binder, sides.target_scope.clone(), Event::Update)?;
    let collations = binder.collations().assign_targets(&mut targets, (&[], false), &mut [])?;
    let columns = binder.result_columns(&targets, &declared, &collations);
    for target in &mut targets {
        target.expr.kind = ExprKind::Const(Datum::Null);
    }
    let mut query =
        Query { with, filter: Some(Expr::truth(false)), ..Query::select(Vec::new(), targets) };
    query.mark_as_merge();
    Ok(binder.outermost(BoundSelect { query, columns }))
}

/// The value of `merge_action()`.
pub(crate) fn merge_action(binder: &Binder<'_>, location: i32) -> Result<Expr> {
    let event =
        binder.outer.levels.iter().chain([&binder.level]).find_map(|level| level.merge_action);
    event.map(|event| text(event.name())).ok_or_else(|| {
        let message = "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command";
        binder.error(sqlstate::SYNTAX_ERROR, location, message)
    })
}

fn when_clauses(merge: &MergeStmt) -> Result<Vec<&MergeWhenClause>> {
    let mut all: Vec<&MergeWhenClause> = Vec::new();
    for when in &merge.merge_when_clauses {
        let Some(Node::MergeWhenClause(when)) = &when.node else { continue };
        if all
            .iter()
            .any(|earlier| earlier.match_kind == when.match_kind && earlier.condition.is_none())
        {
            let message = "unreachable WHEN clause specified after unconditional WHEN clause";
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        all.push(when);
    }
    Ok(all)
}

/// `None` for DO NOTHING.
fn event_of(when: &MergeWhenClause) -> Option<Event> {
    match when.command_type() {
        CmdType::CmdInsert => Some(Event::Insert),
        CmdType::CmdUpdate => Some(Event::Update),
        CmdType::CmdDelete => Some(Event::Delete),
        _ => None,
    }
}

/// Marks and numbers a query for the statement's WITH.
fn merge_cte(range_table: &mut RangeTable, mut query: Query) -> Cte {
    query.mark_as_merge();
    range_table.next_cte += 1;
    Cte::new(range_table.next_cte - 1, query)
}

fn joined(kind: JoinKind, left: JoinTree, right: JoinTree, on: Option<Expr>) -> JoinTree {
    JoinTree::Join { kind, left: Box::new(left), right: Box::new(right), on }
}

/// The target and the source.
struct Sides<'m> {
    merge: &'m MergeStmt,
    range: &'m protobuf::RangeVar,
    table: Arc<Table>,
    /// The relation under which the join reads the target.
    target: u16,
    target_scope: Scope,
    source_scope: Scope,
    /// A value that is NULL where the join has no row of the source.
    source_witness: Expr,
}

impl<'m> Sides<'m> {
    /// Binds both sides and their join, which keeps the unmatched rows that some clause wants.
    fn bind(
        binder: &mut Binder<'_>,
        merge: &'m MergeStmt,
        clauses: &[&MergeWhenClause],
    ) -> Result<(Self, JoinTree)> {
        let range = merge.relation.as_ref().expect("MERGE has a target");
        let table = binder.range_variable(range)?;
        let (target, target_scope) = binder.table_scope(&table, range)?;
        let source = merge.source_relation.as_deref().expect("MERGE has a source");
        let mut source = binder.bind_from(std::slice::from_ref(source))?.remove(0);
        let mut source_scope = std::mem::take(&mut binder.level.scope);
        binder.level.scope = target_scope.clone().concat(source_scope.clone())?;
        let on = node_of(merge.join_condition.as_deref()).expect("MERGE has a condition");
        let on = Some(binder.condition(on, "JOIN/ON", "JOIN conditions")?);

        let has = |kind| clauses.iter().any(|when| when.match_kind() == kind);
        let keeps_target = has(MergeMatchKind::MergeWhenNotMatchedBySource);
        let mut source_witness = Expr::truth(true);
        if keeps_target {
            let one_row = binder.derived(
                "",
                Rows::Values(vec![vec![source_witness]]),
                vec![column("", TypeId::BOOL, NO_TYPMOD)],
            );
            source_witness = Expr::column(one_row.relation, 1, TypeId::BOOL);
            source = joined(JoinKind::Inner, source, JoinTree::Derived(Box::new(one_row)), None);
            for item in source_scope.items.iter_mut().filter(|item| !item.is_nullable_side) {
                item.is_nullable_side = true;
                item.witness = Some(source_witness.clone());
            }
        }

        let rows = JoinTree::Relation(target);
        let tree = match (has(MergeMatchKind::MergeWhenNotMatchedByTarget), keeps_target) {
            (false, false) => joined(JoinKind::Inner, rows, source, on),
            (true, false) => joined(JoinKind::Left, source, rows, on),
            (false, true) => joined(JoinKind::Left, rows, source, on),
            (true, true) => joined(JoinKind::Full, source, rows, on),
        };
        Ok((Self { merge, range, table, target, target_scope, source_scope, source_witness }, tree))
    }

    /// The names that a clause sees.
    fn scope(&self, when: &MergeWhenClause, target: Scope) -> Result<Scope> {
        match when.match_kind() {
            MergeMatchKind::MergeWhenNotMatchedByTarget => Ok(self.source_scope.clone()),
            MergeMatchKind::MergeWhenNotMatchedBySource => Ok(target),
            _ => target.concat(self.source_scope.clone()),
        }
    }

    /// The condition under which a clause takes a row that no earlier one has taken.
    fn condition(&self, binder: &mut Binder<'_>, when: &MergeWhenClause) -> Result<Expr> {
        let lacks_target = Expr::column(self.target, ROW_KEY, TypeId::BYTEA).is(Test::Null);
        let lacks_source = self.source_witness.clone().is(Test::Null);
        let applies = match when.match_kind() {
            MergeMatchKind::MergeWhenNotMatchedByTarget => lacks_target,
            MergeMatchKind::MergeWhenNotMatchedBySource => lacks_source,
            _ => not(Expr::condition(ExprKind::Or(vec![lacks_target, lacks_source]))),
        };
        let Some(when_condition) = node_of(when.condition.as_deref()) else { return Ok(applies) };
        binder.level.scope = self.scope(when, self.target_scope.clone())?;
        Ok(binder.condition(when_condition, "WHEN", "MERGE WHEN conditions")?.only_if(applies))
    }

    /// The write of a clause, still over the source's own relations.
    fn action(
        &self,
        binder: &mut Binder<'_>,
        when: &MergeWhenClause,
        event: Event,
    ) -> Result<Query> {
        let table = binder.range_variable(self.range)?;
        let (target, scope) = binder.table_scope(&table, self.range)?;
        binder.level.scope = self.scope(when, scope.clone())?;
        let mut unconverted = Vec::new();
        let command = match event {
            Event::Insert => Command::Insert(self.insert(binder, when)?),
            Event::Update => {
                let mut assignments;
                (assignments, unconverted) = binder.set_clause(&when.target_list, &table)?;
                generation::add_recomputed(&mut assignments, &table);
                Command::Update { assignments }
            }
            Event::Delete | Event::Truncate => Command::Delete,
        };

        let TargetList { targets, declared } = self.returning(binder, scope, event)?;
        let query = Query { command, target, ..Query::select(Vec::new(), targets) };
        Ok(binder.write_query(&table, query, &declared, &unconverted)?.query)
    }

    fn insert(&self, binder: &mut Binder<'_>, when: &MergeWhenClause) -> Result<Insert> {
        let row = wrap_node(Node::List(protobuf::List { items: when.values.clone() }));
        let values = protobuf::SelectStmt { values_lists: vec![row], ..Default::default() };
        let insert = protobuf::InsertStmt {
            cols: when.target_list.clone(),
            r#override: when.r#override,
            ..Default::default()
        };
        let wanted = binder.insert_columns(&insert.cols, &self.table)?;
        let rows = binder.insert_rows(&values, &wanted, &self.table, &insert)?;
        Ok(Insert { rows, skip_conflicts: false, arbiters: Vec::new(), update: None })
    }

    fn returning(
        &self,
        binder: &mut Binder<'_>,
        target: Scope,
        event: Event,
    ) -> Result<TargetList> {
        binder.level.scope = self.source_scope.clone().concat(target)?;
        binder.level.merge_action = Some(event);
        let targets = binder.returning(self.merge.returning_clause.as_ref());
        binder.level.merge_action = None;
        targets
    }

    /// The target's rows need SELECT, before and after an action, if the statement reads them or has a DO NOTHING.
    fn note_reads(&self, seen: &mut PrivilegeFacts, conditions: &Query, actions: &[Cte]) {
        let mut read = Set::new();
        columns_of(conditions, &mut read);
        let has_do_nothing = actions.len() < self.merge.merge_when_clauses.len();
        let is_read = read.range((self.target, 0)..(self.target, ROW_KEY)).next().is_some()
            || actions.iter().any(|cte| reads_target(&cte.query));
        if !is_read && !has_do_nothing {
            seen.unread.insert(self.target);
            return;
        }
        let changes = actions.iter().filter(|cte| !matches!(cte.query.command, Command::Insert(_)));
        seen.compared.extend(changes.map(|cte| cte.query.target));
    }

    /// The query of the join. The actions are changed to read it.
    fn join(
        &self,
        binder: &mut Binder<'_>,
        tree: JoinTree,
        mut choice: Expr,
        actions: &mut [Cte],
    ) -> Result<Cte> {
        let mut sources = tree.relations().0;
        sources.remove(&self.target);
        let mut from = vec![tree];
        binder.collations().assign_joins(&mut from)?;
        binder.collations().assign_each([&mut choice])?;
        self.note_reads(
            &mut binder.seen,
            &Query::select(from.clone(), vec![Target::of(choice.clone())]),
            actions,
        );

        // The join returns the chosen action, the source columns that the actions read, and the target's row.
        let read = actions.iter().flat_map(|cte| Nested::of(cte.query.clone()).outer);
        let mut read: Values = read
            .filter(|outer| sources.contains(&outer.relation))
            .map(|outer| ((outer.relation, outer.attnum), outer.value))
            .collect();
        let mut targets: Vec<_> =
            [choice].into_iter().chain(read.values().cloned()).map(Target::of).collect();
        if actions.iter().any(|cte| !matches!(cte.query.command, Command::Insert(_))) {
            let row = self.target_scope.visible.iter();
            targets.extend(row.map(|column| Target {
                name: column.name.clone(),
                ..Target::of(column.value.expr.clone())
            }));
        }
        let columns = targets
            .iter()
            .map(|target| column(&target.name, target.expr.ty, target.expr.typmod))
            .collect();
        let lock = RowLock {
            relation: self.target,
            strength: LockStrength::NoKeyUpdate,
            wait_policy: WaitPolicy::Wait,
        };
        let join = merge_cte(
            &mut binder.range_table,
            Query { locks: vec![lock], ..Query::select(from, targets) },
        );

        let rows: Derived = binder.derived("", Rows::Cte(join.number), columns);
        for (attnum, value) in (2..).zip(read.values_mut()) {
            value.kind = ExprKind::Column { relation: rows.relation, attnum };
        }
        for action in actions {
            replace_in(&mut action.query, &read);
            action.query.from.push(JoinTree::Derived(Box::new(rows.clone())));
        }
        Ok(join)
    }
}
