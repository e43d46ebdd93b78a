//! Divides a match among its capture groups by PostgreSQL's rules.
//!
//! From left to right and from the outside in, each part takes its longest span, or its shortest,
//! that lets the rest match. A backward pass over a span marks the *live* states at each position:
//! those from which the end of the span is reachable. A forward pass through live states then finds
//! where each part ends. Nothing backtracks, so each level of nesting takes time linear in the text.

use std::ops::Range;

use phantom_base::Result;
use regex_automata::util::look::{Look, LookMatcher};

use super::program::{Instruction, Part, Program, Shape};
use crate::Meter;
use phantom_memory::Pace;

/// The cost of visiting a state, in steps of the meter.
const STATE_STEPS: usize = 5;

/// The byte range of a match, followed by those of its capture groups.
pub(super) type Found = Vec<Option<Range<usize>>>;

/// A program with the buffers that its searches reuse.
pub(super) struct GroupMatcher {
    program: Program,
    buffers: Buffers,
}

#[derive(Default)]
struct Buffers {
    /// The states to visit at the current position.
    current: Vec<usize>,
    /// The states to visit after the next character.
    next: Vec<usize>,
    /// For each state, the last round that visited it. A round is one position of a forward pass.
    visited: Vec<u64>,
    round: u64,
}

impl GroupMatcher {
    pub fn new(program: Program) -> Self {
        let visited = vec![0; program.instructions.len() + 1];
        Self { program, buffers: Buffers { visited, ..Buffers::default() } }
    }

    /// The preferred match, given any match with the same start.
    ///
    /// # Errors
    /// Fails if the meter runs out, or the statement is cancelled.
    pub fn find(
        &mut self,
        text: &str,
        known: Range<usize>,
        groups: usize,
        meter: &Meter,
    ) -> Result<Found> {
        let root = &self.program.root;
        let mut search = Search {
            program: &self.program,
            buffers: &mut self.buffers,
            text,
            meter,
            pace: meter.pace(),
            found: vec![None; groups + 1],
        };
        let end = if known.end == text.len() && !root.is_shortest {
            known.end
        } else {
            search.end_of(root, known.start..text.len(), |_, _| true)?
        };
        search.found[0] = Some(known.start..end);
        search.divide(root, known.start..end)?;
        search.pace.end()?;
        Ok(search.found)
    }
}

/// The live states of a part: one bit for each state at each position of its span.
struct LiveStates {
    bits: Vec<u64>,
    first_state: usize,
    first_position: usize,
    width: usize,
}

impl LiveStates {
    fn new(states: &Range<usize>, span: &Range<usize>, meter: &Meter) -> Result<Self> {
        let width = states.len() + 1;
        let words = (width * (span.len() + 1)).div_ceil(64);
        meter.afford(words * size_of::<u64>())?;
        Ok(Self {
            bits: vec![0; words],
            first_state: states.start,
            first_position: span.start,
            width,
        })
    }

    fn bit(&self, state: usize, position: usize) -> usize {
        (position - self.first_position) * self.width + (state - self.first_state)
    }

    fn contains(&self, state: usize, position: usize) -> bool {
        let bit = self.bit(state, position);
        self.bits[bit / 64] >> (bit % 64) & 1 == 1
    }

    /// Returns whether the state is new at this position.
    fn insert(&mut self, state: usize, position: usize) -> bool {
        let is_new = !self.contains(state, position);
        let bit = self.bit(state, position);
        self.bits[bit / 64] |= 1 << (bit % 64);
        is_new
    }
}

struct Search<'a> {
    program: &'a Program,
    buffers: &'a mut Buffers,
    text: &'a str,
    meter: &'a Meter,
    pace: Pace<'a>,
    found: Found,
}

/// A part with the span that it matches.
type Placed<'p> = (&'p Part, Range<usize>);

impl Search<'_> {
    /// Sets the groups in a part that matches exactly `span`.
    fn divide(&mut self, part: &Part, span: Range<usize>) -> Result<()> {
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
                let first = branches.iter().find(|it| live.contains(it.states.start, span.start));
                drop(live);
                self.divide(first.expect("a branch matches the span"), span)
            }
            Shape::Iteration(copies) => {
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

    /// The forward pass: the preferred end of a part that matches at the start of `span`, through
    /// the states that are allowed at each position.
    fn end_of(
        &mut self,
        part: &Part,
        span: Range<usize>,
        is_allowed: impl Fn(usize, usize) -> bool,
    ) -> Result<usize> {
        let Program { instructions, classes, .. } = self.program;
        let Buffers { visited, round, .. } = self.buffers;
        let mut current = &mut self.buffers.current;
        let mut next = &mut self.buffers.next;
        current.clear();
        next.clear();
        current.push(part.states.start);

        let mut at = span.start;
        let mut characters = self.text[span].chars();
        let mut end = None;
        while !(current.is_empty() || part.is_shortest && end.is_some()) {
            let character = characters.next();
            let mut visits = 0;
            *round += 1;
            while let Some(mut state) = current.pop() {
                while visited[state] != *round && is_allowed(state, at) {
                    visited[state] = *round;
                    visits += 1;
                    if state == part.states.end {
                        end = Some(at);
                        break;
                    }
                    state = match instructions[state] {
                        Instruction::Character(class) => {
                            if character.is_some_and(|c| classes[class].contains(c)) {
                                next.push(state + 1);
                            }
                            break;
                        }
                        Instruction::Constraint(look) if holds(look, self.text, at) => state + 1,
                        Instruction::Constraint(_) => break,
                        Instruction::Fork(target) => {
                            current.push(state + 1);
                            target
                        }
                        Instruction::Jump(target) => target,
                    };
                }
            }
            self.pace.step(visits * STATE_STEPS)?;
            std::mem::swap(&mut current, &mut next);
            at += character.map_or(0, char::len_utf8);
        }
        Ok(end.expect("an earlier pass found that the part matches here"))
    }

    /// The backward pass.
    fn live_states(&mut self, part: &Part, span: &Range<usize>) -> Result<LiveStates> {
        let Program { instructions, classes, sources, .. } = self.program;
        let mut current = &mut self.buffers.current;
        let mut next = &mut self.buffers.next;
        current.clear();
        next.clear();
        current.push(part.states.end);

        let mut live = LiveStates::new(&part.states, span, self.meter)?;
        let mut at = span.end;
        let mut characters = self.text[span.clone()].chars();
        while !current.is_empty() {
            let character = characters.next_back();
            let mut visits = 0;
            while let Some(mut state) = current.pop() {
                while live.insert(state, at) {
                    visits += 1;
                    for source in sources[state].iter().filter(|it| part.states.contains(it)) {
                        current.push(*source);
                    }
                    if state == part.states.start {
                        break;
                    }
                    state -= 1;
                    match instructions[state] {
                        Instruction::Character(class) => {
                            if character.is_some_and(|c| classes[class].contains(c)) {
                                next.push(state);
                            }
                            break;
                        }
                        Instruction::Constraint(look) if holds(look, self.text, at) => {}
                        Instruction::Fork(_) => {}
                        Instruction::Constraint(_) | Instruction::Jump(_) => break,
                    }
                }
            }
            self.pace.step(visits * STATE_STEPS)?;
            std::mem::swap(&mut current, &mut next);
            at -= character.map_or(0, char::len_utf8);
        }
        Ok(live)
    }
}

fn holds(constraint: Look, text: &str, at: usize) -> bool {
    LookMatcher::new().matches(constraint, text.as_bytes(), at)
}
