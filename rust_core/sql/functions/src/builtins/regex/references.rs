//! Matches patterns with back references, by backtracking within the search's budget.
//!
//! The automaton proposes spans for each part, in the order of `groups`, and the references check
//! them. As in PostgreSQL, a part is divided in only one way for each span that it gets.

use std::ops::Range;

use phantom_base::{Result, Set};
use phantom_text::characters::lower;
use phantom_types::regex::tree::Count;

use super::passes::{LiveStates, Search};
use super::program::{Part, Shape};

/// The cost of trying a span, in visits of states.
const TRY_VISITS: usize = 20;

/// A point to backtrack to: the start of a part, and its untried ends with the preferred one last.
struct Choice {
    start: usize,
    ends: Vec<usize>,
}

impl Search<'_> {
    /// Sets `found` to the first match at one of `starts`.
    ///
    /// PostgreSQL tries starts in rounds, each up to the earliest proposed end, and begins no further round at the end
    /// of the text. So an empty match there can be missed.
    pub fn try_starts(&mut self, starts: impl Iterator<Item = usize>) -> Result<()> {
        let mut round_end = usize::MAX;
        for start in starts {
            if start > round_end {
                if self.text[round_end..].chars().nth(1).is_none() {
                    break;
                }
                round_end = usize::MAX;
            }
            round_end = round_end.min(self.try_at(start)?);
            if self.found[0].is_some() {
                break;
            }
        }
        Ok(())
    }

    /// Sets `found` to the preferred match at `start`, if there is one. Returns the earliest proposed end.
    fn try_at(&mut self, start: usize) -> Result<usize> {
        let root = &self.program.root;
        let held_bytes = self.meter.held();
        let mut choice = self.choice(root, start..self.text.len(), None)?;
        let earliest_end = choice.ends.iter().copied().min().unwrap_or(usize::MAX);
        while let Some(end) = choice.ends.pop().filter(|_| self.found[0].is_none()) {
            self.found[0] = self.try_span(root, start..end)?.then_some(start..end);
        }
        self.meter.settle(held_bytes);
        Ok(earliest_end)
    }

    /// The possible ends of a part. Their memory is charged until `drop_choice`, or the end of the attempt.
    fn choice(
        &mut self,
        part: &Part,
        span: Range<usize>,
        live: Option<&LiveStates>,
    ) -> Result<Choice> {
        let mut choice = Choice { start: span.start, ends: Vec::new() };
        let is_allowed = |state, at| live.is_none_or(|states| states.contains(state, at));
        self.forward(part, span, true, is_allowed, |at| {
            choice.ends.push(at);
            true
        })?;
        if part.is_shortest {
            choice.ends.reverse();
        }
        self.meter.grow(choice.ends.capacity() * size_of::<usize>())?;
        Ok(choice)
    }

    fn drop_choice(&self, choices: &mut Vec<Choice>) {
        let ends = choices.pop().map_or(0, |choice| choice.ends.capacity());
        self.meter.settle(self.meter.held() - ends * size_of::<usize>());
    }

    /// Whether a part matches a span that its instructions accept. Its groups are set only if it does.
    fn try_span(&mut self, part: &Part, span: Range<usize>) -> Result<bool> {
        self.budget.spend(TRY_VISITS)?;
        self.unset_groups(part)?;
        let held_bytes = self.meter.held();
        let is_match = match &part.shape {
            Shape::Plain => true,
            _ if !part.has_references => self.divide(part, span).map(|()| true)?,
            Shape::Reference(count, number) => self.repeats_group(*count, *number, span)?,
            Shape::Group(number, child) => {
                self.found[*number] = Some(span.clone());
                self.try_span(child, span)?
            }
            Shape::Sequence(items) => self.try_sequence(part, items, span)?,
            Shape::Alternation(branches) => self.try_branches(part, branches, span)?,
            Shape::Iteration(count, copies) => self.try_iterations(*count, &copies[0], span)?,
        };
        self.meter.settle(held_bytes);
        if !is_match {
            self.unset_groups(part)?;
        }
        Ok(is_match)
    }

    fn unset_groups(&mut self, part: &Part) -> Result<()> {
        self.budget.spend(1)?;
        match &part.shape {
            Shape::Plain | Shape::Reference(..) => Ok(()),
            Shape::Group(number, child) => {
                self.found[*number] = None;
                self.unset_groups(child)
            }
            Shape::Sequence(parts) | Shape::Alternation(parts) => {
                parts.iter().try_for_each(|child| self.unset_groups(child))
            }
            Shape::Iteration(_, copies) => self.unset_groups(&copies[0]),
        }
    }

    fn repeats_group(&mut self, count: Count, number: usize, span: Range<usize>) -> Result<bool> {
        let Some(group) = self.found[number].clone() else { return Ok(false) };
        self.budget.spend(group.len() + span.len())?;
        let repeats = |group: &str, text: &str| {
            let Some(times) = text.len().checked_div(group.len()) else { return text.is_empty() };
            (count.least..=count.most.unwrap_or(u32::MAX)).contains(&(times as u32))
                && text.as_bytes().chunks(group.len()).all(|chunk| chunk == group.as_bytes())
        };
        let [group, text] = [group, span].map(|range| &self.text[range]);
        Ok(if self.program.ignores_case && self.program.ctype == phantom_types::Ctype::Ascii {
            repeats(&group.to_ascii_lowercase(), &text.to_ascii_lowercase())
        } else if self.program.ignores_case {
            repeats(&lower(group), &lower(text))
        } else {
            repeats(group, text)
        })
    }

    fn try_branches(&mut self, part: &Part, branches: &[Part], span: Range<usize>) -> Result<bool> {
        let live = self.live_states(part, &span)?;
        self.meter.grow(live.size_bytes())?;
        for branch in
            branches.iter().filter(|branch| live.contains(branch.states.start, span.start))
        {
            if self.try_span(branch, span.clone())? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn try_sequence(&mut self, part: &Part, items: &[Part], span: Range<usize>) -> Result<bool> {
        let live = self.live_states(part, &span)?;
        self.meter.grow(live.size_bytes())?;
        let mut choices = vec![self.choice(&items[0], span.clone(), Some(&live))?];
        while let Some(Choice { start, ends }) = choices.last_mut() {
            let Some(tried) = ends.pop().map(|end| *start..end) else {
                self.drop_choice(&mut choices);
                continue;
            };
            if self.try_span(&items[choices.len() - 1], tried.clone())? {
                choices.push(match &items[choices.len()..] {
                    [] => return Ok(true),
                    // The live states show that the last item accepts the rest.
                    [_] => {
                        self.meter.grow(size_of::<usize>())?;
                        Choice { start: tried.end, ends: vec![span.end] }
                    }
                    [next, ..] => self.choice(next, tried.end..span.end, Some(&live))?,
                });
            }
        }
        Ok(false)
    }

    fn try_iterations(&mut self, count: Count, operand: &Part, span: Range<usize>) -> Result<bool> {
        let needs_none = count.least == 0 && span.is_empty();
        if needs_none && operand.is_shortest {
            return Ok(true);
        }
        let least = count.least as usize;
        let most = count.most.map_or(usize::MAX, |bound| bound as usize);

        // Iterations do not see each other's groups, so no position needs a second attempt.
        let mut reached = Set::new();
        let mut choices = vec![self.choice(operand, span.clone(), None)?];
        while let Some(Choice { start, ends }) = choices.last_mut() {
            let Some(tried) = ends.pop().map(|end| *start..end) else {
                self.drop_choice(&mut choices);
                continue;
            };

            // An iteration is empty only if the minimum cannot be reached otherwise.
            let done = choices.len();
            let rest = tried.end..span.end;
            let is_needed =
                || self.text[rest.clone()].chars().nth(least.saturating_sub(done)).is_none();
            let is_allowed = if rest.is_empty() {
                done >= least
            } else {
                done < most && (!tried.is_empty() || is_needed())
            };
            if !is_allowed || !self.try_span(operand, tried)? {
                continue;
            }
            if rest.is_empty() {
                return Ok(true);
            }
            if reached.insert((rest.start, count.most.map_or(done.min(least), |_| done))) {
                choices.push(self.choice(operand, rest, None)?);
            }
        }
        Ok(needs_none)
    }
}
