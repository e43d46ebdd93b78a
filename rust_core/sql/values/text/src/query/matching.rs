//! Decides whether a document matches a query.
//!
//! Below FOLLOWED BY, each node yields the positions at which its matches end, or for a negation the
//! positions at which they do not.

use phantom_base::Result;

use super::{Node, Operand, Operator, Query};
use crate::Budget;
use crate::vector::Vector;

/// The occurrences of a query's lexemes in a document.
pub(crate) trait Occurrences {
    fn has(&self, operand: &Operand<'_>) -> bool;

    /// The distinct positions of an operand, ascending; `None` if they were stripped.
    fn positions(&self, operand: &Operand<'_>) -> Option<Vec<usize>>;
}

impl Occurrences for Vector<'_> {
    fn has(&self, operand: &Operand<'_>) -> bool {
        let mut entries =
            self.find(operand.lexeme.as_bytes(), operand.is_prefix).map(|at| self.entry(at));
        entries.any(|entry| {
            entry.is_stripped()
                || entry.positions().any(|position| operand.matches_weight(position))
        })
    }

    fn positions(&self, operand: &Operand<'_>) -> Option<Vec<usize>> {
        let mut all = Vec::new();
        for at in self.find(operand.lexeme.as_bytes(), operand.is_prefix) {
            let entry = Some(self.entry(at)).filter(|entry| !entry.is_stripped())?;
            all.extend(
                entry
                    .positions()
                    .filter(|position| operand.matches_weight(*position))
                    .map(|position| usize::from(position.at)),
            );
        }
        all.sort_unstable();
        all.dedup();
        Some(all)
    }
}

/// The positions of each operand, by its number.
impl Occurrences for Vec<Vec<usize>> {
    fn has(&self, operand: &Operand<'_>) -> bool {
        !self[operand.number].is_empty()
    }

    fn positions(&self, operand: &Operand<'_>) -> Option<Vec<usize>> {
        let mut all = self[operand.number].clone();
        all.sort_unstable();
        all.dedup();
        Some(all)
    }
}

/// The matches of a part of a phrase.
#[derive(Default)]
struct Matches {
    /// The positions at which the matches end, ascending.
    ends: Vec<usize>,
    /// Whether the matches end at all positions except `ends`.
    is_negated: bool,
    /// The distance from a match's first lexeme to its last.
    width: usize,
}

impl Matches {
    fn is_none(&self) -> bool {
        self.ends.is_empty() && !self.is_negated
    }

    fn has(&self, end: usize, offset: usize) -> bool {
        let is_listed = end
            .checked_sub(offset)
            .is_some_and(|own_end| self.ends.binary_search(&own_end).is_ok());
        is_listed != self.is_negated
    }

    fn join(&self, operator: Operator, right: &Self) -> Self {
        let width_of = |side: &Self| if side.is_none() { 0 } else { side.width };
        let (a, b) = (width_of(self), width_of(right));
        // The matches of AND and OR begin together, so the shorter one is moved to the common end.
        let (offsets, width) = match operator {
            Operator::FollowedBy(distance) => {
                ((usize::from(distance) + b, 0), usize::from(distance) + a + b)
            }
            _ => ((a.max(b) - a, a.max(b) - b), a.max(b)),
        };
        let both = |a: bool, b: bool| if operator == Operator::Or { a || b } else { a && b };
        let is_negated = both(self.is_negated, right.is_negated);
        let left_ends = self.ends.iter().map(|end| end + offsets.0);
        let mut ends: Vec<usize> =
            left_ends.chain(right.ends.iter().map(|end| end + offsets.1)).collect();
        ends.sort_unstable();
        ends.dedup();
        ends.retain(|end| {
            both(self.has(*end, offsets.0), right.has(*end, offsets.1)) != is_negated
        });
        Self { ends, is_negated, width }
    }
}

impl Node<'_> {
    fn is_in(&self, document: &dyn Occurrences, budget: &dyn Budget) -> Result<bool> {
        budget.spend(16)?;
        Ok(match self {
            Self::Operand(operand) => document.has(operand),
            Self::Not(children) => !children.is_in(document, budget)?,
            Self::Binary(Operator::And, children) => {
                children[0].is_in(document, budget)? && children[1].is_in(document, budget)?
            }
            Self::Binary(Operator::Or, children) => {
                children[0].is_in(document, budget)? || children[1].is_in(document, budget)?
            }
            Self::Binary(..) => {
                self.matches(document, budget)?.is_some_and(|phrase| !phrase.is_none())
            }
        })
    }

    /// `None` if the result depends on positions that were stripped.
    fn matches(&self, document: &dyn Occurrences, budget: &dyn Budget) -> Result<Option<Matches>> {
        let result = match self {
            Self::Operand(operand) => {
                document.positions(operand).map(|ends| Matches { ends, ..Matches::default() })
            }
            Self::Not(children) => children
                .matches(document, budget)?
                .map(|inner| Matches { is_negated: !inner.is_negated, ..inner }),
            Self::Binary(operator, children) => {
                let sides = [
                    children[0].matches(document, budget)?,
                    children[1].matches(document, budget)?,
                ];
                let failed = sides.iter().flatten().filter(|side| side.is_none()).count();
                match sides {
                    _ if failed > usize::from(*operator == Operator::Or) => {
                        Some(Matches::default())
                    }
                    [left, right] => {
                        left.zip(right).map(|(left, right)| left.join(*operator, &right))
                    }
                }
            }
        };
        budget.spend(16 + 16 * result.as_ref().map_or(0, |phrase| phrase.ends.len()))?;
        Ok(result)
    }
}

impl Query<'_> {
    /// The operator `@@`.
    ///
    /// # Errors
    /// Fails if the budget runs out.
    pub fn matches(&self, vector: Vector<'_>, budget: &dyn Budget) -> Result<bool> {
        self.is_in(&vector, budget)
    }

    pub(crate) fn is_in(&self, document: &dyn Occurrences, budget: &dyn Budget) -> Result<bool> {
        self.0.as_ref().map_or(Ok(false), |root| root.is_in(document, budget))
    }
}
