//! MERGE, as one statement whose WITH has a write for each WHEN.
//!
//! All writes read one snapshot, and their conditions exclude each other. The executor adds up their row counts,
//! and refuses to change a row twice (`Query::is_merge`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{
    self, BoolExprType, CmdType, MergeMatchKind, MergeStmt, MergeWhenClause, SelectStmt,
};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Common, Expr, Query};

use crate::bind::query::nested::Selected;
use crate::bind::{Binder, BoundStatement, inner};
use crate::needs::{self, Seen};
use crate::simplify::forget_unnamed;

/// The name of the WITH query that computes a source once for all actions.
const SOURCE: &str = "........pg.source........";

fn node(node: Node) -> protobuf::Node {
    protobuf::Node { node: Some(node) }
}

fn connected(how: BoolExprType, args: Vec<protobuf::Node>) -> protobuf::Node {
    node(Node::BoolExpr(Box::new(protobuf::BoolExpr {
        boolop: how.into(),
        args,
        location: -1,
        ..Default::default()
    })))
}

fn is_not_true(condition: protobuf::Node) -> protobuf::Node {
    let (arg, booltesttype) = (Some(Box::new(condition)), protobuf::BoolTestType::IsNotTrue.into());
    node(Node::BooleanTest(Box::new(protobuf::BooleanTest {
        xpr: None,
        arg,
        booltesttype,
        location: -1,
    })))
}

fn select(
    values: Vec<protobuf::Node>,
    from: protobuf::Node,
    filter: Option<Box<protobuf::Node>>,
) -> protobuf::Node {
    let target = |value: protobuf::Node| {
        let location = value.node.as_ref().map_or(-1, crate::bind::expr::location_of);
        node(Node::ResTarget(Box::new(protobuf::ResTarget {
            val: Some(Box::new(value)),
            location,
            ..Default::default()
        })))
    };
    node(Node::SelectStmt(Box::new(SelectStmt {
        target_list: values.into_iter().map(target).collect(),
        from_clause: vec![from],
        where_clause: filter,
        op: protobuf::SetOperation::SetopNone.into(),
        limit_option: protobuf::LimitOption::Default.into(),
        ..Default::default()
    })))
}

/// Moves a subquery or a function into WITH, and returns the FROM item that reads it there.
fn computed_once(source: &protobuf::Node, with: &mut protobuf::WithClause) -> protobuf::Node {
    let alias = match &source.node {
        Some(Node::RangeSubselect(it)) => it.alias.as_ref(),
        Some(Node::RangeFunction(it)) => it.alias.as_ref(),
        _ => None,
    };
    let Some(alias) = alias else { return source.clone() };
    let star = node(Node::ColumnRef(protobuf::ColumnRef {
        fields: vec![node(Node::AStar(protobuf::AStar {}))],
        location: -1,
    }));
    let ctequery = Some(Box::new(select(vec![star], source.clone(), None)));
    with.ctes.push(node(Node::CommonTableExpr(Box::new(protobuf::CommonTableExpr {
        ctename: SOURCE.to_owned(),
        ctequery,
        ..Default::default()
    }))));
    let alias = Some(protobuf::Alias { aliasname: alias.aliasname.clone(), colnames: Vec::new() });
    node(Node::RangeVar(protobuf::RangeVar {
        relname: SOURCE.to_owned(),
        inh: true,
        alias,
        ..Default::default()
    }))
}

/// The condition that a source row matches no row of the target.
fn has_no_partner(merge: &MergeStmt, target: protobuf::Node) -> protobuf::Node {
    let partner = protobuf::SubLink {
        sub_link_type: protobuf::SubLinkType::ExistsSublink.into(),
        subselect: Some(Box::new(select(Vec::new(), target, merge.join_condition.clone()))),
        ..Default::default()
    };
    connected(BoolExprType::NotExpr, vec![node(Node::SubLink(Box::new(partner)))])
}

impl Binder<'_> {
    pub(in crate::bind) fn merge_statement(&mut self, merge: &MergeStmt) -> Result<BoundStatement> {
        let mut with = merge.with_clause.clone().unwrap_or_default();
        if with.recursive {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "WITH RECURSIVE is not supported for MERGE statement",
            ));
        }
        if merge.returning_clause.is_some() {
            return Err(Error::unsupported("MERGE .. RETURNING"));
        }
        let source =
            computed_once(merge.source_relation.as_ref().expect("MERGE has a source"), &mut with);
        let mut with = self.with_clause(Some(&with))?;
        let target = node(Node::RangeVar(merge.relation.clone().expect("MERGE has a target")));
        // The join is bound once as it is written, for its errors.
        let join = protobuf::JoinExpr {
            jointype: protobuf::JoinType::JoinInner.into(),
            larg: Some(Box::new(target.clone())),
            rarg: Some(Box::new(source.clone())),
            quals: merge.join_condition.clone(),
            ..Default::default()
        };
        let join = node(Node::JoinExpr(Box::new(join)));
        self.inside(|binder| binder.bind_from(std::slice::from_ref(&join)))?;
        // For matched and for other rows: the conditions that no earlier WHEN has taken them, if any are left.
        let mut matched = merge.join_condition.clone().map(|it| vec![*it]);
        let mut unmatched = Some(vec![has_no_partner(merge, target)]);
        let first = with.len();
        for when in &merge.merge_when_clauses {
            let Some(Node::MergeWhenClause(when)) = inner(Some(when)) else { continue };
            let left = match when.match_kind() {
                MergeMatchKind::MergeWhenMatched => &mut matched,
                MergeMatchKind::MergeWhenNotMatchedByTarget => &mut unmatched,
                _ => return Err(Error::unsupported("WHEN NOT MATCHED BY SOURCE")),
            };
            let message = "unreachable WHEN clause specified after unconditional WHEN clause";
            let mut conditions =
                left.take().ok_or_else(|| Error::new(sqlstate::SYNTAX_ERROR, message))?;
            *left = when
                .condition
                .clone()
                .map(|it| [conditions.clone(), vec![is_not_true(*it)]].concat());
            conditions.extend(when.condition.as_deref().cloned());
            let condition = in_turn(conditions);
            let Some(write) = self.merge_action(merge, when, &source, condition.clone())? else {
                let from = if when.match_kind() == MergeMatchKind::MergeWhenMatched {
                    &join
                } else {
                    &source
                };
                require_reads(
                    self,
                    &select(Vec::new(), from.clone(), Some(Box::new(condition))),
                    &with[..first],
                )?;
                continue;
            };
            let mut query = self.inside(|binder| binder.write(&write))?.query;
            query.mark_as_merge();
            // The last write of a WITH runs first.
            with.insert(first, Common { number: self.next_common, query, recursion: None });
            self.next_common += 1;
        }
        let mut query = Query {
            with,
            filter: Some(Expr::truth(false)),
            ..Query::select(Vec::new(), Vec::new())
        };
        query.mark_as_merge();
        Ok(self.outermost(Selected { query, columns: Vec::new() }))
    }

    /// The statement that performs one WHEN; `None` for DO NOTHING.
    fn merge_action(
        &self,
        merge: &MergeStmt,
        when: &MergeWhenClause,
        source: &protobuf::Node,
        condition: protobuf::Node,
    ) -> Result<Option<Node>> {
        let (relation, where_clause, from) =
            (merge.relation.clone(), Some(Box::new(condition)), vec![source.clone()]);
        Ok(Some(match when.command_type() {
            CmdType::CmdUpdate => Node::UpdateStmt(Box::new(protobuf::UpdateStmt {
                relation,
                where_clause,
                target_list: when.target_list.clone(),
                from_clause: from,
                ..Default::default()
            })),
            CmdType::CmdDelete => Node::DeleteStmt(Box::new(protobuf::DeleteStmt {
                relation,
                where_clause,
                using_clause: from,
                ..Default::default()
            })),
            CmdType::CmdInsert => {
                let (mut cols, mut values) = (when.target_list.clone(), when.values.clone());
                if cols.is_empty() {
                    let table = self.look_up(relation.as_ref().expect("MERGE has a target"))?;
                    let names = table
                        .columns
                        .iter()
                        .filter(|it| !it.is_dropped)
                        .take(values.len())
                        .map(|it| it.name.clone());
                    cols.extend(names.map(|name| {
                        node(Node::ResTarget(Box::new(protobuf::ResTarget {
                            name,
                            ..Default::default()
                        })))
                    }));
                }
                // A select list cannot have DEFAULT, but an omitted column gets its default too.
                for at in (0..cols.len().min(values.len())).rev() {
                    if matches!(values[at].node, Some(Node::SetToDefault(_))) {
                        drop((cols.remove(at), values.remove(at)));
                    }
                }
                let select_stmt = Some(Box::new(select(values, source.clone(), where_clause)));
                Node::InsertStmt(Box::new(protobuf::InsertStmt {
                    relation,
                    cols,
                    select_stmt,
                    r#override: when.r#override,
                    ..Default::default()
                }))
            }
            _ => return Ok(None),
        }))
    }
}

/// Requires the privileges for the rows of a DO NOTHING, which no write reads.
fn require_reads(binder: &mut Binder<'_>, rows: &protobuf::Node, with: &[Common]) -> Result<()> {
    let query =
        binder.inner_select(inner(Some(rows)).expect("the statement is a SELECT"), true)?.query;
    let mut query = Query { with: with.to_vec(), relations: binder.relations.clone(), ..query };
    forget_unnamed(&mut query);
    let seen = Seen { owners: binder.seen.owners.clone(), ..Seen::default() };
    binder.seen.others.extend(needs::of(&query, seen, binder.context.catalog));
    Ok(())
}

/// The first condition, which the planner joins by, and the others in their order: an earlier WHEN may exclude
/// the rows on which a later one would fail.
fn in_turn(mut conditions: Vec<protobuf::Node>) -> protobuf::Node {
    let join = conditions.remove(0);
    let chain = conditions.into_iter().rev().reduce(|later, earlier| {
        let when = protobuf::CaseWhen {
            expr: Some(Box::new(earlier)),
            result: Some(Box::new(later)),
            ..Default::default()
        };
        node(Node::CaseExpr(Box::new(protobuf::CaseExpr {
            args: vec![node(Node::CaseWhen(Box::new(when)))],
            ..Default::default()
        })))
    });
    chain.into_iter().fold(join, |join, chain| connected(BoolExprType::AndExpr, vec![join, chain]))
}
