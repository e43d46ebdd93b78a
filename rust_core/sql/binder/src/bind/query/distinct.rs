//! DISTINCT and DISTINCT ON: chooses the targets to compare.
//!
//! Among equal rows the first by ORDER BY is kept, so ORDER BY must begin with those targets.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::{SortKey, Target};
use phantom_types::TypeId;

use crate::bind::expr::location_of;
use crate::bind::{Binder, NO_LOCATION, node_of};

impl Binder<'_> {
    /// Checks that DISTINCT can compare its targets. Returns the targets of DISTINCT ON.
    ///
    /// # Errors
    /// As `distinct_on`; `42883` for a type without equality.
    pub(crate) fn distinct_clause(
        &mut self,
        select: &protobuf::SelectStmt,
        sort: &[SortKey],
        targets: &mut Vec<Target>,
    ) -> Result<Vec<u16>> {
        if select.distinct_clause.iter().any(|node| node.node.is_some()) {
            return self.distinct_on(&select.distinct_clause, sort, targets);
        }
        if !select.distinct_clause.is_empty() {
            self.resolve_unknown_targets(targets)?;
            let visible = targets.iter().filter(|target| !target.hidden);
            for (target, node) in visible.zip(&select.target_list) {
                let location = match node_of(Some(node)) {
                    Some(Node::ResTarget(target)) => target.location,
                    _ => NO_LOCATION,
                };
                self.context.check_comparable(target.expr.ty, "equality", location)?;
            }
        }
        Ok(Vec::new())
    }

    /// The targets of DISTINCT ON; those that are in no select list are added as hidden ones.
    ///
    /// # Errors
    /// `42P10` if ORDER BY has another expression before one of them.
    fn distinct_on(
        &mut self,
        clause: &[protobuf::Node],
        sort: &[SortKey],
        targets: &mut Vec<Target>,
    ) -> Result<Vec<u16>> {
        let mut wanted: Vec<(u16, i32)> = Vec::with_capacity(clause.len());
        for item in clause {
            let node = node_of(Some(item)).expect("DISTINCT ON has an expression");
            let at = self.sort_target(node, ("DISTINCT ON", false), targets)?;
            wanted.push((u16::try_from(at).expect("TARGETS_MAX fits"), location_of(node)));
        }

        // If ORDER BY has any other key, all DISTINCT ON expressions must come before it.
        let place = |target| wanted.iter().find(|(other, _)| *other == target).map(|(_, at)| *at);
        let other = sort.iter().position(|key| place(key.target).is_none());
        let behind = other.and_then(|other| sort.get(other..)).unwrap_or_default();
        let is_sorted = |target| sort.iter().any(|key| key.target == target);
        let mut late = behind.iter().filter_map(|key| place(key.target));
        let lacking = wanted.iter().find(|(target, _)| other.is_some() && !is_sorted(*target));
        if let Some(location) = late.next().or(lacking.map(|(_, location)| *location)) {
            let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
            return Err(self.error(sqlstate::INVALID_COLUMN_REFERENCE, location, message));
        }

        for (target, location) in &wanted {
            let ty = targets.get(usize::from(*target)).map_or(TypeId::TEXT, |of| of.expr.ty);
            self.context.check_comparable(ty, "equality", *location)?;
        }
        let mut on: Vec<u16> = wanted.into_iter().map(|(target, _)| target).collect();
        on.sort_unstable();
        on.dedup();
        Ok(on)
    }
}
