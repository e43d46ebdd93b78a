//! ORDER BY: the target that each item means, and its direction.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SortBy, SortByDir, SortByNulls};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{SortKey, Target};
use phantom_parser::words;
use phantom_types::TypeId;

use super::select::{TARGETS_MAX, is_same, too_many_targets};
use crate::bind::expr::location_of;
use crate::bind::{Binder, NO_LOCATION, node_of, strings_of};

/// The sort key for an ORDER BY item on a target.
///
/// # Errors
/// `42809` for USING with a comparison that is no order, `0A000` for one that is not the type's default.
pub(crate) fn order_of(by: &SortBy, target: u16) -> Result<SortKey> {
    let operator = strings_of(&by.use_op);
    let descending = match operator.strip_prefix(&["pg_catalog"]).unwrap_or(&operator) {
        [] => by.sortby_dir() == SortByDir::SortbyDesc,
        ["<"] => false,
        [">"] => true,
        [name @ ("=" | "<>" | "<=" | ">=")] => {
            let message = format!("operator {name} is not a valid ordering operator");
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message).with_hint("Use < or >."));
        }
        other => return Err(Error::unsupported(format!("ORDER BY USING {}", other.join(".")))),
    };
    let nulls_first = match by.sortby_nulls() {
        SortByNulls::SortbyNullsFirst => true,
        SortByNulls::SortbyNullsLast => false,
        _ => descending,
    };
    Ok(SortKey { target, descending, nulls_first })
}

impl Binder<'_> {
    /// Binds ORDER BY.
    pub(super) fn sort_clause(
        &mut self,
        clause: &[protobuf::Node],
        distinct: bool,
        targets: &mut Vec<Target>,
        sort: &mut Vec<SortKey>,
    ) -> Result<()> {
        for item in clause {
            let Some(Node::SortBy(by)) = node_of(Some(item)) else {
                return Err(Error::unsupported(words::of(node_of(Some(item)))));
            };
            let node = node_of(by.node.as_deref()).expect("ORDER BY has an expression");
            let at = self.sort_target(node, ("ORDER BY", distinct), targets)?;
            let ty = targets.get(at).map_or(TypeId::TEXT, |target| target.expr.ty);
            self.context.check_comparable(ty, "ordering", location_of(node))?;
            let key = order_of(by, u16::try_from(at).expect("TARGETS_MAX fits"));
            let key = self.at(by.location, key)?;
            if !sort.iter().any(|known| known.target == key.target) {
                sort.push(key);
            }
        }
        Ok(())
    }

    /// The target that an item of ORDER BY or DISTINCT ON means: an output name, a position, or an
    /// expression that is added as a hidden target where no target equals it.
    pub(super) fn sort_target(
        &mut self,
        node: &Node,
        (clause, distinct): (&str, bool),
        targets: &mut Vec<Target>,
    ) -> Result<usize> {
        // Look for an existing target by name, then by position, then by expression.
        let mut found = self.output_name(node, clause, targets)?;
        if found.is_none() {
            found = self.context.output_position(node, clause, targets)?;
        }
        let mut bound = None;
        if found.is_none() {
            self.level.may_repeat_target = true;
            let expr = self.expr(node);
            self.level.may_repeat_target = false;
            let expr = expr?.expr;
            found = targets.iter().position(|target| is_same(&target.expr, &expr));
            bound = Some(expr);
        }
        if let Some(at) = found {
            self.resolve_unknown_target(targets.get_mut(at).expect("the target exists"))?;
            return Ok(at);
        }

        // Add a hidden target. DISTINCT cannot have one, since it would change the duplicates.
        let bound = bound.expect("a new target has been bound");
        let bound = self.resolve_unknown(bound, location_of(node))?;
        if distinct {
            return Err(self.error(
                sqlstate::INVALID_COLUMN_REFERENCE,
                location_of(node),
                "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
            ));
        }
        if targets.len() >= TARGETS_MAX {
            return Err(too_many_targets(TARGETS_MAX));
        }
        targets.push(Target { expr: bound, name: String::new(), hidden: true, origin: (0, 0) });
        Ok(targets.len() - 1)
    }
}

/// The position of an ORDER BY item in the text.
pub(super) fn sorted_at(node: Option<&Node>) -> i32 {
    match node {
        Some(Node::SortBy(by)) => node_of(by.node.as_deref()).map_or(NO_LOCATION, location_of),
        _ => NO_LOCATION,
    }
}
