//! `ts_rewrite`. Nested ANDs and ORs become sorted lists, so that a target matches in any order.

use std::cmp::{Ordering, Reverse};

use phantom_base::Result;
use phantom_memory::Meter;

use super::order::legacy_crc;
use super::{DEPTH_MAX, NODES_MAX, Node, Operand, Operator, Query, too_complex};

/// The cost of visiting a node, in steps of the meter.
const NODE_STEPS: usize = 1_000;

enum Head<'a> {
    Operator(Operator),
    Not,
    Operand(Operand<'a>),
}

/// A node with any number of operands, from right to left.
struct Tree<'a> {
    head: Head<'a>,
    children: Vec<Self>,
    is_substitute: bool,
}

impl<'a> Tree<'a> {
    fn of(node: &Node<'a>, flattens: bool) -> Self {
        let (head, operands) = match node {
            Node::Operand(operand) => (Head::Operand(operand.clone()), &[][..]),
            Node::Not(negated) => (Head::Not, std::slice::from_ref(&**negated)),
            Node::Binary(operator, sides) => (Head::Operator(*operator), &sides[..]),
        };
        let mut tree = Self { head, children: Vec::new(), is_substitute: false };
        for operand in operands.iter().rev() {
            let child = Self::of(operand, flattens);
            if flattens && tree.is_list() && child.rank() == tree.rank() {
                tree.children.extend(child.children);
            } else {
                tree.children.push(child);
            }
        }
        tree
    }

    fn is_list(&self) -> bool {
        matches!(self.head, Head::Operator(Operator::And | Operator::Or))
    }

    fn rank(&self) -> u8 {
        match self.head {
            Head::Operator(Operator::FollowedBy(_)) => 0,
            Head::Operator(Operator::Or) => 1,
            Head::Operator(Operator::And) => 2,
            Head::Not => 3,
            Head::Operand(_) => 4,
        }
    }

    /// Compares trees as the module `order` compares queries. Longer lists come first.
    fn compare(&self, other: &Self) -> Ordering {
        let shape = |tree: &Self| (tree.rank(), Reverse(tree.children.len()));
        let mut order = shape(self).cmp(&shape(other));
        for (own, other) in self.children.iter().zip(&other.children) {
            if order.is_ne() {
                break;
            }
            order = own.compare(other);
        }
        order.then_with(|| self.detail().cmp(&other.detail()))
    }

    fn detail(&self) -> (Reverse<i32>, &str) {
        match &self.head {
            Head::Operand(operand) => {
                (Reverse(legacy_crc(&operand.lexeme).cast_signed()), &operand.lexeme)
            }
            Head::Operator(Operator::FollowedBy(distance)) => (Reverse((*distance).into()), ""),
            _ => (Reverse(0), ""),
        }
    }

    fn sort(&mut self) {
        for child in &mut self.children {
            child.sort();
        }
        if self.is_list() {
            self.children.sort_by(Self::compare);
        }
    }

    /// Removes the operands of `target` from this list, if the list has them all. Returns whether it has.
    fn remove(&mut self, target: &Self) -> bool {
        if !self.is_list() || self.rank() != target.rank() {
            return false;
        }
        let mut wanted = target.children.iter().peekable();
        let stays = |child| wanted.next_if(|operand| operand.compare(child).is_eq()).is_none();
        let mut kept = self.children.iter().map(stays).collect::<Vec<_>>().into_iter();
        let has_all = wanted.next().is_none();
        self.children.retain(|_| !has_all || kept.next() == Some(true));
        has_all
    }

    fn replaced(
        mut self,
        target: &Self,
        substitute: &mut dyn FnMut() -> Result<Option<Self>>,
        meter: &Meter,
    ) -> Result<Option<Self>> {
        meter.spend(NODE_STEPS)?;
        if self.is_substitute {
            return Ok(Some(self));
        }
        if self.compare(target).is_eq() {
            return substitute();
        }
        if self.remove(target) {
            self.children.extend(substitute()?);
            self.sort();
        }
        for child in std::mem::take(&mut self.children) {
            self.children.extend(child.replaced(target, substitute, meter)?);
        }
        Ok(match (&self.head, self.children.len()) {
            (Head::Not, 0) | (Head::Operator(_), 0 | 1) => self.children.pop(),
            _ => Some(self),
        })
    }

    fn into_node(mut self, depth: usize) -> Result<Node<'a>> {
        let depth = depth + self.children.len().saturating_sub(1).max(1);
        let operator = match self.head {
            Head::Operand(operand) => return Ok(Node::Operand(operand)),
            _ if depth > DEPTH_MAX => return Err(too_complex()),
            Head::Not => return Ok(Node::Not(self.children.remove(0).into_node(depth)?.into())),
            Head::Operator(operator) => operator,
        };
        // This gives the order in which PostgreSQL prints a list.
        self.children[2..].reverse();
        let mut right = self.children.remove(0).into_node(depth)?;
        for left in self.children {
            right = Node::Binary(operator, Box::new([left.into_node(depth)?, right]));
        }
        Ok(right)
    }
}

impl Query<'_> {
    /// Replaces each occurrence of `target`. Fails with 54001 if the result is too large.
    pub fn rewritten(self, target: &Self, substitute: &Self, meter: &Meter) -> Result<Self> {
        let (Some(root), Some(target)) = (&self.0, &target.0) else { return Ok(self) };
        let [mut root, mut target] = [root, target].map(|node| Tree::of(node, true));
        root.sort();
        target.sort();

        let mut nodes_left = NODES_MAX;
        let mut copy = || {
            nodes_left = nodes_left.checked_sub(substitute.count()).ok_or_else(too_complex)?;
            Ok(substitute
                .0
                .as_ref()
                .map(|node| Tree { is_substitute: true, ..Tree::of(node, false) }))
        };
        root.replaced(&target, &mut copy, meter)?
            .map(|tree| tree.into_node(0))
            .transpose()
            .map(Self)
    }
}
