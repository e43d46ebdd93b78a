//! Divides a match among its capture groups by PostgreSQL's rules.
//!
//! From left to right and from the outside in, each part takes its longest span, or its shortest,
//! that lets the rest match. A backward pass over a span marks the *live* states at each position:
//! those from which the end of the span is reachable. A forward pass through live states then finds
//! where each part ends. Nothing backtracks, so each level of nesting takes time linear in the text.

use std::ops::Range;

use phantom_base::Result;

use super::passes::Search;
use super::program::{Part, Shape};

/// A part with the span that it matches.
type Placed<'p> = (&'p Part, Range<usize>);

impl Search<'_> {
    /// Sets `found` to the preferred match at `start`. `known_end` is the end of any match there.
    pub fn match_at(&mut self, start: usize, known_end: Option<usize>) -> Result<()> {
        let root = &self.program.root;
        let end = match known_end {
            Some(end) if end == self.text.len() && !root.is_shortest => end,
            _ => self.end_of(root, start..self.text.len(), |_, _| true)?,
        };
        self.found[0] = Some(start..end);
        self.divide(root, start..end)
    }

    /// Sets the groups in a part that matches exactly `span`.
    pub fn divide(&mut self, part: &Part, span: Range<usize>) -> Result<()> {
        match &part.shape {
            Shape::Plain => Ok(()),
            Shape::Group(number, child) => {
                self.found[*number] = Some(span.clone());
                self.divide(child, span)
            }
            Shape::Sequence(items) if items.len() == 1 => self.divide(&items[0], span),
            Shape::Sequence(items) => {
                let placed = self.place_items(part, items, span)?;
                placed.into_iter().try_for_each(|(item, span)| self.divide(item, span))
            }
            Shape::Alternation(branches) => {
                let live = self.live_states(part, &span)?;
                let first =
                    branches.iter().find(|branch| live.contains(branch.states.start, span.start));
                drop(live);
                self.divide(first.expect("a branch matches the span"), span)
            }
            Shape::Reference(..) => unreachable!("a part with references needs backtracking"),
            Shape::Iteration(_, copies) => {
                let last = self.last_iteration(part, copies, span)?;
                last.map_or(Ok(()), |(copy, span)| self.divide(copy, span))
            }
        }
    }

    fn place_items<'p>(
        &mut self,
        sequence: &Part,
        items: &'p [Part],
        mut rest: Range<usize>,
    ) -> Result<Vec<Placed<'p>>> {
        let live = self.live_states(sequence, &rest)?;
        let (last, others) = items.split_last().expect("a sequence with groups has items");
        let mut placed = Vec::with_capacity(items.len());
        for item in others {
            let end = self.end_of(item, rest.clone(), |state, at| live.contains(state, at))?;
            placed.push((item, rest.start..end));
            rest.start = end;
        }
        placed.push((last, rest));
        Ok(placed)
    }

    fn last_iteration<'p>(
        &mut self,
        iteration: &Part,
        copies: &'p [Part],
        mut rest: Range<usize>,
    ) -> Result<Option<Placed<'p>>> {
        // An empty span is one iteration of a greedy operand that can match it, and else none.
        let first = &copies[0];
        if rest.is_empty() {
            let is_taken = !first.is_shortest
                && self.live_states(first, &rest)?.contains(first.states.start, rest.start);
            return Ok(is_taken.then_some((first, rest)));
        }

        // `x?` ends with its only copy, and has no choice.
        if first.states.end == iteration.states.end {
            return Ok(Some((first, rest)));
        }

        // Every iteration consumes a character at least.
        let live = self.live_states(iteration, &rest)?;
        let mut number = 0;
        loop {
            let copy = copies.get(number).unwrap_or(first);
            let end = self.end_of(copy, rest.clone(), |state, at| {
                live.contains(state, at) && (state != copy.states.end || at > rest.start)
            })?;
            if end == rest.end {
                return Ok(Some((copy, rest)));
            }
            rest.start = end;
            number += 1;
        }
    }
}
