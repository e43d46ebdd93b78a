//! Runs a part of a program over a text, forward or backward, in linear time.
//!
//! A lookaround constraint takes one pass over the whole text, which finds all positions where it holds.

use std::ops::Range;

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::{Meter, Pace};
use regex_automata::util::look::{Look, LookMatcher};

use super::program::{Instruction, Part, Program};

/// The cost of visiting a state, in steps of the meter.
const STATE_STEPS: usize = 5;

/// The byte range of a match, followed by those of its capture groups.
pub(super) type Found = Vec<Option<Range<usize>>>;

/// A pattern with back references may visit `VISITS_MAX` states in one text, plus `VISITS_PER_BYTE` for each
/// byte of the text.
const VISITS_MAX: usize = 100_000_000;
const VISITS_PER_BYTE: usize = 500;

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

/// The live states of a part: one bit for each state at each position of its span.
pub(super) struct LiveStates {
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

    pub fn size_bytes(&self) -> usize {
        size_of_val(self.bits.as_slice())
    }

    fn bit(&self, state: usize, position: usize) -> usize {
        (position - self.first_position) * self.width + (state - self.first_state)
    }

    pub fn contains(&self, state: usize, position: usize) -> bool {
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

/// The remaining work of a search.
pub(super) struct Budget<'a> {
    pace: Pace<'a>,
    visits: usize,
}

impl Budget<'_> {
    pub fn spend(&mut self, visits: usize) -> Result<()> {
        self.visits = self.visits.checked_sub(visits).ok_or_else(|| {
            let message = "regular expression with back references takes too many steps";
            Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
                .with_hint("Anchor the pattern, or make its groups match fewer texts.")
        })?;
        self.pace.step(visits * STATE_STEPS)
    }
}

/// The searches of one program in one text.
pub(super) struct Search<'a> {
    pub program: &'a Program,
    pub text: &'a str,
    pub meter: &'a Meter,
    pub budget: Budget<'a>,
    pub found: Found,
    buffers: Buffers,
    /// For each lookaround constraint, whether it holds at each position.
    arounds: Vec<Vec<bool>>,
}

impl<'a> Search<'a> {
    pub fn new(
        program: &'a Program,
        groups: usize,
        text: &'a str,
        meter: &'a Meter,
    ) -> Result<Self> {
        let visits = if program.root.has_references {
            VISITS_MAX + VISITS_PER_BYTE * text.len()
        } else {
            usize::MAX
        };
        let visited = vec![0; program.instructions.len() + 1];
        let mut search = Self {
            program,
            text,
            meter,
            budget: Budget { pace: meter.pace(), visits },
            found: vec![None; groups + 1],
            buffers: Buffers { visited, ..Buffers::default() },
            arounds: Vec::new(),
        };

        meter.afford(program.arounds.len().saturating_mul(text.len()))?;
        for around in &program.arounds {
            let part = &around.operand;
            let matches =
                if around.is_behind { search.all_ends(part) } else { search.all_starts(part) };
            search
                .arounds
                .push(matches?.into_iter().map(|is_match| is_match != around.is_negated).collect());
        }
        Ok(search)
    }

    /// Charges the meter for the work so far.
    pub fn settle(&mut self) -> Result<()> {
        std::mem::replace(&mut self.budget.pace, self.meter.pace()).end()
    }

    /// For each position, whether a match of a part starts there.
    pub fn all_starts(&mut self, part: &Part) -> Result<Vec<bool>> {
        let mut starts = vec![false; self.text.len() + 1];
        let mut last_visits = vec![usize::MAX; part.states.len() + 1];
        self.backward(part, &(0..self.text.len()), false, |state, at| {
            starts[at] |= state == part.states.start;
            std::mem::replace(&mut last_visits[state - part.states.start], at) != at
        })?;
        Ok(starts)
    }

    fn all_ends(&mut self, part: &Part) -> Result<Vec<bool>> {
        let mut ends = vec![false; self.text.len() + 1];
        let mark = |at| {
            ends[at] = true;
            true
        };
        self.forward(part, 0..self.text.len(), false, |_, _| true, mark)?;
        Ok(ends)
    }

    /// The preferred end of a part that matches at the start of `span`.
    pub fn end_of(
        &mut self,
        part: &Part,
        span: Range<usize>,
        is_allowed: impl Fn(usize, usize) -> bool,
    ) -> Result<usize> {
        let mut end = None;
        self.forward(part, span, true, is_allowed, |at| {
            end = Some(at);
            !part.is_shortest
        })?;
        Ok(end.expect("an earlier pass found that the part matches here"))
    }

    pub fn live_states(&mut self, part: &Part, span: &Range<usize>) -> Result<LiveStates> {
        let mut live = LiveStates::new(&part.states, span, self.meter)?;
        self.backward(part, span, true, |state, at| live.insert(state, at))?;
        Ok(live)
    }

    /// The forward pass, through the states that are allowed at each position. `take_end` receives
    /// the ends of matches until it returns false. Unanchored matches start anywhere.
    pub fn forward(
        &mut self,
        part: &Part,
        span: Range<usize>,
        is_anchored: bool,
        is_allowed: impl Fn(usize, usize) -> bool,
        mut take_end: impl FnMut(usize) -> bool,
    ) -> Result<()> {
        let Program { instructions, classes, .. } = self.program;
        let visited = &mut self.buffers.visited;
        let round = &mut self.buffers.round;
        let mut current = &mut self.buffers.current;
        let mut next = &mut self.buffers.next;
        current.clear();
        next.clear();
        current.push(part.states.start);

        let mut at = span.start;
        let mut characters = self.text[span].chars();
        while !current.is_empty() {
            let character = characters.next();
            let mut visits = 0;
            *round += 1;
            while let Some(mut state) = current.pop() {
                while visited[state] != *round && is_allowed(state, at) {
                    visited[state] = *round;
                    visits += 1;
                    if state == part.states.end {
                        if !take_end(at) {
                            return self.budget.spend(visits);
                        }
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
                        Instruction::Around(number) if self.arounds[number][at] => state + 1,
                        Instruction::Constraint(_) | Instruction::Around(_) => break,
                        Instruction::Fork(target) => {
                            current.push(state + 1);
                            target
                        }
                        Instruction::Jump(target) => target,
                    };
                }
            }
            self.budget.spend(visits)?;
            if !is_anchored && character.is_some() {
                next.push(part.states.start);
            }
            (current, next) = (next, current);
            at += character.map_or(0, char::len_utf8);
        }
        Ok(())
    }

    /// The backward pass. `visit` returns whether a state is new at a position. Unanchored matches end anywhere.
    fn backward(
        &mut self,
        part: &Part,
        span: &Range<usize>,
        is_anchored: bool,
        mut visit: impl FnMut(usize, usize) -> bool,
    ) -> Result<()> {
        let Program { instructions, classes, sources, .. } = self.program;
        let mut current = &mut self.buffers.current;
        let mut next = &mut self.buffers.next;
        current.clear();
        next.clear();
        current.push(part.states.end);

        let mut at = span.end;
        let mut characters = self.text[span.clone()].chars();
        while !current.is_empty() {
            let character = characters.next_back();
            let mut visits = 0;
            while let Some(mut state) = current.pop() {
                while visit(state, at) {
                    visits += 1;
                    for source in
                        sources[state].iter().filter(|origin| part.states.contains(origin))
                    {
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
                        Instruction::Around(number) if self.arounds[number][at] => {}
                        Instruction::Constraint(_)
                        | Instruction::Around(_)
                        | Instruction::Jump(_) => break,
                    }
                }
            }
            self.budget.spend(visits)?;
            if !is_anchored && character.is_some() {
                next.push(part.states.end);
            }
            (current, next) = (next, current);
            at -= character.map_or(0, char::len_utf8);
        }
        Ok(())
    }
}

fn holds(constraint: Look, text: &str, at: usize) -> bool {
    LookMatcher::new().matches(constraint, text.as_bytes(), at)
}
