//! Splits the query of a cursor with a locking clause, so that rows are locked as they are fetched.
//!
//! DECLARE starts the query without locks, to list the primary keys of its rows. Each FETCH runs the query with
//! its locks for the next keys. As in PostgreSQL, DECLARE's snapshot thus decides the rows and their order, and
//! a row that another transaction has changed since is checked again.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, BoolExpr, BoolExprType, SelectStmt};
use phantom_base::sync::Arc;
use phantom_query::bound::{CursorLocks, JoinKind, JoinTree, Query};
use phantom_types::{TypeId, quoted};

use super::cursor::text_of;
use super::{Binder, prepare_query};
use crate::bind::stored::parsed;
use crate::statement::LockingCursor;

fn node(node: Node) -> protobuf::Node {
    protobuf::Node { node: Some(node) }
}

impl Binder<'_> {
    /// The two queries of such a cursor. `None` if primary keys do not identify its rows, or if running it in
    /// parts would change them. The cursor then locks all rows at once.
    pub(super) fn locking_cursor(
        &mut self,
        select: &SelectStmt,
        query: &Query,
    ) -> Option<LockingCursor> {
        let is_limited = select.limit_count.is_some() || select.limit_offset.is_some();
        if query.locks.is_empty() || is_limited || query.draws() {
            return None;
        }
        let (keys, arrays): (Vec<String>, Vec<TypeId>) =
            self.keys_of_rows(query)?.into_iter().unzip();
        let mut types: Vec<u32> = self.finish_parameters().ok()?.iter().map(|ty| ty.0).collect();
        let mut listing = select.clone();
        for key in &keys {
            let val = Some(Box::new(node(parsed(key).ok()?)));
            let target =
                protobuf::ResTarget { name: "?key?".to_owned(), val, ..Default::default() };
            listing.target_list.push(node(Node::ResTarget(Box::new(target))));
        }
        let listing = text_of(&Node::SelectStmt(Box::new(listing))).ok()?;
        let listing =
            prepare_query(&listing, &types, Some(CursorLocks::AtFetch), false, None, self.context)
                .ok()
                .filter(|it| it.cursor.is_some())?;

        let lists: Vec<String> =
            (1..=keys.len()).map(|at| format!("${}", types.len() + at)).collect();
        let mut conditions: Vec<String> =
            keys.iter().zip(&lists).map(|(key, list)| format!("{key} = ANY ({list})")).collect();
        if keys.len() > 1 {
            let unnested: Vec<String> =
                lists.iter().map(|list| format!("pg_catalog.unnest({list})")).collect();
            conditions.push(format!("({}) IN (SELECT {})", keys.join(", "), unnested.join(", ")));
        }
        let mut args: Vec<protobuf::Node> =
            select.where_clause.as_deref().cloned().into_iter().collect();
        args.push(node(parsed(&conditions.join(" AND ")).ok()?));
        let filter = match args.len() {
            1 => args.pop()?,
            _ => node(Node::BoolExpr(Box::new(BoolExpr {
                boolop: BoolExprType::AndExpr.into(),
                args,
                ..Default::default()
            }))),
        };
        let locking = SelectStmt { where_clause: Some(Box::new(filter)), ..select.clone() };
        types.extend(arrays.iter().map(|ty| ty.0));
        let locking = prepare_query(
            &text_of(&Node::SelectStmt(Box::new(locking))).ok()?,
            &types,
            None,
            true,
            None,
            self.context,
        )
        .ok()?;
        Some(LockingCursor { listing: Arc::new(listing), locking: Arc::new(locking), arrays })
    }

    /// The key columns of all tables of an inner join, each with the type of an array of its values.
    fn keys_of_rows(&self, query: &Query) -> Option<Vec<(String, TypeId)>> {
        let (mut pending, mut keys): (Vec<&JoinTree>, _) =
            (query.from.iter().collect(), Vec::new());
        while let Some(tree) = pending.pop() {
            let range = match tree {
                JoinTree::Relation(relation) => self.ranges.get(relation)?,
                JoinTree::Join { kind: JoinKind::Inner, left, right, .. } => {
                    pending.extend([&**left, &**right]);
                    continue;
                }
                _ => return None,
            };
            for attnum in &range
                .table
                .as_ref()
                .filter(|it| !it.primary_key.is_empty() && !it.has_children())?
                .primary_key
            {
                let column =
                    range.columns.get(usize::from(*attnum) - 1).filter(|it| !it.ty.is_array())?;
                keys.push((
                    format!("{}.{}", quoted(&range.name), quoted(&column.name)),
                    column.ty.array()?,
                ));
            }
        }
        Some(keys)
    }
}
