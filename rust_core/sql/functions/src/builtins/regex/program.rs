//! Compiles a syntax tree into a nondeterministic automaton over characters.
//!
//! Each subexpression is a range of instructions, which is entered at its start and left at its end.
//! So `groups` can run any subexpression alone, in either direction.

use std::ops::Range;

use phantom_base::{Map, Result};
use phantom_types::Ctype;
use phantom_types::regex::syntax::{TranslatedPattern, too_complex};
use phantom_types::regex::tree::{Count, Lookaround, Node, NodeKind, Preference};
use regex_automata::util::look::Look;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{self, HirKind};

const INSTRUCTIONS_MAX: usize = 100_000;

/// A state of the automaton. All but `Jump` continue with the next instruction.
#[derive(Clone, Copy)]
pub(super) enum Instruction {
    /// Consumes a character of the class with this number.
    Character(usize),
    Constraint(Look),
    /// Requires the lookaround constraint with this number.
    Around(usize),
    /// Also continues at the target.
    Fork(usize),
    Jump(usize),
}

/// A set of characters.
pub(super) struct Class {
    /// One bit for each ASCII character.
    ascii: u128,
    /// Inclusive ranges, ascending.
    ranges: Vec<(char, char)>,
}

impl Class {
    fn new(ranges: Vec<(char, char)>) -> Self {
        let ascii =
            ranges.iter().flat_map(|&(first, last)| first..=last).take_while(char::is_ascii);
        Self { ascii: ascii.fold(0, |bits, c| bits | 1 << u32::from(c)), ranges }
    }

    #[inline]
    pub fn contains(&self, c: char) -> bool {
        if c.is_ascii() {
            return self.ascii >> u32::from(c) & 1 == 1;
        }
        let at = self.ranges.partition_point(|&(_, last)| last < c);
        self.ranges.get(at).is_some_and(|&(first, _)| first <= c)
    }
}

/// A subexpression that receives its own span of a match.
pub(super) struct Part {
    pub states: Range<usize>,
    pub is_shortest: bool,
    /// Whether the part has back references. If so, its instructions accept more texts than it matches.
    pub has_references: bool,
    pub shape: Shape,
}

/// How the span of a part is divided further.
pub(super) enum Shape {
    /// Not at all, since it has no groups.
    Plain,
    Group(usize, Box<Part>),
    Sequence(Vec<Part>),
    Alternation(Vec<Part>),
    /// A copy of the operand for each iteration. Without a bound, the last one repeats.
    Iteration(Count, Vec<Part>),
    /// Repetitions of the text of the group with this number.
    Reference(Count, usize),
}

pub(super) struct Program {
    pub instructions: Vec<Instruction>,
    pub classes: Vec<Class>,
    /// For each state, the forks and jumps that target it.
    pub sources: Vec<Vec<usize>>,
    pub root: Part,
    pub arounds: Vec<Lookaround<Part>>,
    pub ignores_case: bool,
    pub ctype: Ctype,
}

impl Program {
    /// # Errors
    /// `2201B` if the pattern is too large.
    pub fn new(written: &TranslatedPattern) -> Result<Self> {
        let ignores_case = written.flags.ignores_case;
        let mut compiler = Compiler::default();
        let root = compiler.part(&written.tree)?;
        let mut arounds = Vec::new();
        for &Lookaround { ref operand, is_behind, is_negated } in &written.lookarounds {
            arounds.push(Lookaround { operand: compiler.part(operand)?, is_behind, is_negated });
        }
        let Compiler { instructions, classes, .. } = compiler;

        let mut sources = vec![Vec::new(); instructions.len() + 1];
        for (state, instruction) in instructions.iter().enumerate() {
            if let Instruction::Fork(target) | Instruction::Jump(target) = instruction {
                sources[*target].push(state);
            }
        }
        Ok(Self {
            instructions,
            classes,
            sources,
            root,
            arounds,
            ignores_case,
            ctype: written.ctype,
        })
    }
}

#[derive(Default)]
struct Compiler<'a> {
    instructions: Vec<Instruction>,
    classes: Vec<Class>,
    /// The characters and constraints that were parsed already, by their text.
    leaves: Map<&'a str, Instruction>,
    /// The number of nodes compiled. Repetitions of an empty node cost time but no instructions.
    nodes: usize,
    /// The contents of the groups, by their numbers.
    groups: Map<usize, &'a Node>,
    /// Whether a group is being compiled again, in the place of a reference to it.
    is_in_reference: bool,
}

impl<'a> Compiler<'a> {
    fn next_state(&self) -> usize {
        self.instructions.len()
    }

    /// Reserves an instruction whose target is not known yet.
    fn reserve(&mut self) -> usize {
        self.instructions.push(Instruction::Jump(0));
        self.instructions.len() - 1
    }

    /// The instructions from `start` on, as a part without groups.
    fn plain_since(&self, start: usize, preference: Option<Preference>) -> Part {
        let is_shortest = preference == Some(Preference::Shortest);
        Part {
            states: start..self.next_state(),
            is_shortest,
            has_references: false,
            shape: Shape::Plain,
        }
    }

    fn part(&mut self, node: &'a Node) -> Result<Part> {
        let start = self.next_state();
        self.nodes += 1;
        if start.max(self.nodes) > INSTRUCTIONS_MAX {
            return Err(too_complex());
        }

        let shape = match &node.kind {
            NodeKind::Constraint(_) | NodeKind::Around(_) if self.is_in_reference => Shape::Plain,
            NodeKind::Around(number) => {
                self.instructions.push(Instruction::Around(*number));
                Shape::Plain
            }
            NodeKind::Reference(number) => {
                self.reference(*number)?;
                Shape::Reference(Count { least: 1, most: Some(1) }, *number)
            }
            NodeKind::Character(text) | NodeKind::Constraint(text) => {
                let instruction = self.leaf(text)?;
                self.instructions.push(instruction);
                Shape::Plain
            }
            NodeKind::Group(number, child) => {
                self.groups.insert(*number, child);
                Shape::Group(*number, Box::new(self.part(child)?))
            }
            NodeKind::Sequence(items) => Shape::Sequence(self.sequence(items)?),
            NodeKind::Alternation(branches) => Shape::Alternation(self.alternation(branches)?),
            // The earlier iterations choose their span together, and the last one sets the groups.
            NodeKind::Repetition(Count { least: least @ 1.., most }, child)
                if node.has_groups && !node.has_references =>
            {
                self.repetition(
                    Count { least: least - 1, most: most.map(|bound| bound - 1) },
                    child,
                )?;
                let earlier = self.plain_since(start, node.preference);
                Shape::Sequence(vec![earlier, self.part(child)?])
            }
            NodeKind::Repetition(count, child) => {
                let copies = self.repetition(*count, child)?;
                match child.kind {
                    NodeKind::Reference(number) => Shape::Reference(*count, number),
                    _ => Shape::Iteration(*count, copies),
                }
            }
        };
        let shape = if node.has_groups { shape } else { Shape::Plain };
        Ok(Part {
            states: start..self.next_state(),
            is_shortest: node.is_shortest(),
            has_references: node.has_references,
            shape,
        })
    }

    /// Accepts all texts that a group could have captured. Inside such a copy, a reference accepts
    /// any text, which bounds the depth.
    fn reference(&mut self, number: usize) -> Result<()> {
        if self.is_in_reference {
            let start = self.next_state();
            let any = self.leaf("(?s:.)")?;
            self.instructions.extend([Instruction::Fork(start + 3), any, Instruction::Jump(start)]);
        } else if let Some(group) = self.groups.get(&number).copied() {
            self.is_in_reference = true;
            self.part(group)?;
            self.is_in_reference = false;
        }
        Ok(())
    }

    /// As in PostgreSQL, a run of items without groups is one part while their preferences agree.
    fn sequence(&mut self, items: &'a [Node]) -> Result<Vec<Part>> {
        let mut parts = Vec::new();
        let mut run_start = self.next_state();
        let mut run_preference = None;
        for item in items {
            if item.has_groups || item.conflicts_with(run_preference) {
                parts.push(self.plain_since(run_start, run_preference.take()));
                parts.push(self.part(item)?);
                run_start = self.next_state();
            } else {
                self.part(item)?;
                run_preference = run_preference.or(item.preference);
            }
        }
        parts.push(self.plain_since(run_start, run_preference));
        parts.retain(|part| !part.states.is_empty() || !matches!(part.shape, Shape::Plain));
        Ok(parts)
    }

    fn alternation(&mut self, branches: &'a [Node]) -> Result<Vec<Part>> {
        let (last, others) = branches.split_last().expect("an alternation has branches");
        let mut parts = Vec::new();
        let mut exits = Vec::new();
        for branch in others {
            let fork = self.reserve();
            parts.push(self.part(branch)?);
            exits.push(self.reserve());
            self.instructions[fork] = Instruction::Fork(self.next_state());
        }
        parts.push(self.part(last)?);
        for exit in exits {
            self.instructions[exit] = Instruction::Jump(self.next_state());
        }
        Ok(parts)
    }

    /// Compiles a quantified operand, and returns its copies.
    fn repetition(&mut self, count: Count, operand: &'a Node) -> Result<Vec<Part>> {
        let mut copies = Vec::new();
        let mut exits = Vec::new();
        for number in 0..count.most.unwrap_or(count.least.max(1)) {
            if number >= count.least {
                exits.push(self.reserve());
            }
            copies.push(self.part(operand)?);
        }
        if let (None, Some(last)) = (count.most, copies.last()) {
            self.instructions.push(Instruction::Fork(last.states.start));
        }
        for exit in exits {
            self.instructions[exit] = Instruction::Fork(self.next_state());
        }
        Ok(copies)
    }

    /// The library parses a leaf, so that its engines and this one agree on classes and on case.
    fn leaf(&mut self, text: &'a str) -> Result<Instruction> {
        if let Some(known) = self.leaves.get(text) {
            return Ok(*known);
        }
        let parsed = ParserBuilder::new().build().parse(text);
        let instruction = match parsed.map_err(|_| too_complex())?.kind() {
            HirKind::Look(look) => Instruction::Constraint(constraint(*look)),
            characters => {
                self.classes.push(Class::new(ranges(characters)));
                Instruction::Character(self.classes.len() - 1)
            }
        };
        self.leaves.insert(text, instruction);
        Ok(instruction)
    }
}

fn ranges(characters: &HirKind) -> Vec<(char, char)> {
    match characters {
        HirKind::Literal(bytes) => {
            String::from_utf8_lossy(&bytes.0).chars().map(|c| (c, c)).collect()
        }
        HirKind::Class(hir::Class::Unicode(class)) => {
            class.iter().map(|range| (range.start(), range.end())).collect()
        }
        HirKind::Class(class) if class.is_empty() => Vec::new(),
        other => unreachable!("{other:?} is not a single character"),
    }
}

fn constraint(look: hir::Look) -> Look {
    match look {
        hir::Look::Start => Look::Start,
        hir::Look::End => Look::End,
        hir::Look::StartLF => Look::StartLF,
        hir::Look::EndLF => Look::EndLF,
        hir::Look::WordUnicode => Look::WordUnicode,
        hir::Look::WordUnicodeNegate => Look::WordUnicodeNegate,
        hir::Look::WordStartUnicode => Look::WordStartUnicode,
        hir::Look::WordEndUnicode => Look::WordEndUnicode,
        other => unreachable!("no pattern translates to the constraint {other:?}"),
    }
}
