//! The parsers of queries: the text form, `to_tsquery` and its variants.
//!
//! A stop word vanishes from a query, but a phrase around it keeps its distance.

use phantom_base::{Error, Result, sqlstate};

use super::{DEPTH_MAX, DISTANCE_MAX, NODES_MAX, NOT_PRECEDENCE};
use super::{Node, Operand, Operator, Query, too_complex};
use crate::Budget;
use crate::characters::{is_alphanumeric, is_space};
use crate::config::{Config, LEXEME_BYTES_MAX};
use crate::literal::Literal;
use crate::vector::weight_of;

const OPERATORS: [char; 6] = ['!', '&', '|', '(', ')', '<'];

/// The notations of a query.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// `to_tsquery`: words with the operators of the text form.
    Operators,
    /// `plainto_tsquery`: all words.
    Plain,
    /// `phraseto_tsquery`: the words in their order.
    Phrase,
    /// `websearch_to_tsquery`: words, "quoted phrases", `or` and `-`. It has no syntax errors.
    Web,
}

/// A part of a query, with the positions that stop words at its two ends have taken.
#[derive(Default)]
struct Piece {
    /// `None` if the piece has only stop words. Both gaps are then its width.
    node: Option<Node<'static>>,
    /// The positions that stop words take before and after the node.
    gaps: (usize, usize),
    depth: usize,
}

impl Piece {
    fn nested(node: Node<'static>, gaps: (usize, usize), below: usize) -> Result<Self> {
        if below < DEPTH_MAX {
            Ok(Self { node: Some(node), gaps, depth: below + 1 })
        } else {
            Err(too_complex())
        }
    }

    fn negated(self) -> Result<Self> {
        match self.node {
            Some(node) => Self::nested(Node::Not(Box::new(node)), self.gaps, self.depth),
            None => Ok(self),
        }
    }

    fn join(self, operator: Operator, right: Self) -> Result<Self> {
        let depth = self.depth.max(right.depth);
        let between = match operator {
            Operator::FollowedBy(distance) => {
                Some(self.gaps.1 + usize::from(distance) + right.gaps.0)
            }
            _ => None,
        };
        let (node, gaps) = match (self.node, right.node) {
            (Some(a), Some(b)) => {
                let phrase =
                    between.map(|gap| Operator::FollowedBy(gap.min(DISTANCE_MAX.into()) as u16));
                let gaps = between.map_or((0, 0), |_| (self.gaps.0, right.gaps.1));
                let node = Node::Binary(phrase.unwrap_or(operator), Box::new([a, b]));
                return Self::nested(node, gaps, depth);
            }
            (None, None) => (None, [between.unwrap_or(self.gaps.0.max(right.gaps.0)); 2].into()),
            (None, node) => (node, (between.unwrap_or(right.gaps.0), right.gaps.1)),
            (node, None) => (node, (self.gaps.0, between.unwrap_or(self.gaps.1))),
        };
        Ok(Self { node, gaps, depth })
    }
}

/// An operator that waits for its right operand.
#[derive(Clone, Copy)]
enum Waiting {
    Parenthesis,
    Not,
    Binary(Operator),
}

/// An operator-precedence parser.
struct Parser<'a> {
    input: Literal<'a>,
    /// `None` takes lexemes as they are written.
    config: Option<&'a Config>,
    budget: &'a dyn Budget,
    pieces: Vec<Piece>,
    waiting: Vec<Waiting>,
    operands: usize,
}

impl Parser<'_> {
    /// Pushes the lexemes of a text, joined as a phrase or by AND. `flags` has their weights, and whether
    /// they match as prefixes.
    fn push_operand(&mut self, text: &str, flags: (u8, bool), is_phrase: bool) -> Result<()> {
        let (weights, is_prefix) = flags;
        let (mut piece, mut last) = (Piece::default(), None);
        let mut add = |lexeme: String, at: usize| {
            self.operands += 1;
            if self.operands > NODES_MAX {
                return Err(too_complex());
            }
            let distance = at - last.replace(at).unwrap_or(at);
            let distance = distance.min(DISTANCE_MAX.into()) as u16;
            let operator = if is_phrase { Operator::FollowedBy(distance) } else { Operator::And };
            let operand = Operand { lexeme: lexeme.into(), weights, is_prefix, number: 0 };
            let next = Piece { node: Some(Node::Operand(operand)), ..Piece::default() };
            std::mem::take(&mut piece).join(operator, next).map(|joined| piece = joined)
        };
        match self.config {
            Some(config) => drop(config.lexemes((text, 0), self.budget, add)?),
            None if text.len() <= LEXEME_BYTES_MAX => add(text.to_owned(), 0)?,
            None => {
                let message = self.input.error("word is too long").message.clone();
                return Err(
                    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_routine("pushValue")
                );
            }
        }
        self.pieces.push(piece);
        Ok(())
    }

    /// Applies the waiting operators that have at least this precedence, back to the last parenthesis.
    fn reduce(&mut self, precedence: u8) -> Result<()> {
        while let Some(waiting) = self.waiting.pop_if(|waiting| match waiting {
            Waiting::Parenthesis => false,
            Waiting::Not => NOT_PRECEDENCE >= precedence,
            Waiting::Binary(operator) => operator.precedence() >= precedence,
        }) {
            let mut pop = || self.pieces.pop().expect("each operator has its operands");
            let right = pop();
            let piece = match waiting {
                Waiting::Binary(operator) => pop().join(operator, right)?,
                _ => right.negated()?,
            };
            self.pieces.push(piece);
        }
        Ok(())
    }

    fn push_operator(&mut self, operator: Operator) -> Result<()> {
        self.reduce(operator.precedence())?;
        self.waiting.push(Waiting::Binary(operator));
        Ok(())
    }

    /// Reads operands and operators in turn.
    fn with_operators(&mut self) -> Result<()> {
        loop {
            self.operand()?;
            while self.input.peek() == Some(')') {
                self.reduce(0)?;
                self.waiting.pop().ok_or_else(|| self.input.syntax_error())?;
                self.input.skip(')');
            }
            let operator = match self.input.peek() {
                None => return Ok(()),
                _ if self.input.skip('&') => Operator::And,
                _ if self.input.skip('|') => Operator::Or,
                _ => self.followed_by()?,
            };
            self.push_operator(operator)?;
        }
    }

    /// Reads an operand, with the negations and parentheses before it and the flags behind it.
    fn operand(&mut self) -> Result<()> {
        loop {
            match self.input.peek() {
                None => return Err(self.input.error("no operand")),
                Some(':') => return Err(self.input.syntax_error()),
                _ if self.input.skip('!') => self.waiting.push(Waiting::Not),
                _ if self.input.skip('(') => self.waiting.push(Waiting::Parenthesis),
                _ => break,
            }
        }
        let text = self.input.lexeme(&OPERATORS)?;
        let is_flag = |c| c == '*' || weight_of(c).is_some();
        let flags = if self.input.skip(':') { self.input.take_while(is_flag) } else { "" };
        let weights = flags.chars().filter_map(weight_of).fold(0, |all, weight| all | 1 << weight);
        self.push_operand(&text, (weights, flags.contains('*')), true)
    }

    fn followed_by(&mut self) -> Result<Operator> {
        let input = &mut self.input;
        let inside = input
            .skip('<')
            .then(|| if input.skip('-') { "1" } else { input.take_while(|c| c.is_ascii_digit()) });
        let digits =
            inside.filter(|digits| !digits.is_empty()).ok_or_else(|| input.syntax_error())?;
        let operator = Operator::followed_by(digits.parse().unwrap_or(i64::MAX))?;
        if input.skip('>') && !input.rest.is_empty() {
            Ok(operator)
        } else {
            Err(input.syntax_error())
        }
    }

    /// Reads the notation of web search engines, in which other operators are noise.
    fn for_web(&mut self) -> Result<()> {
        let is_noise = |c| is_space(c) || OPERATORS.contains(&c);
        loop {
            let signs = self.input.take_while(|c| is_noise(c) || c == '-');
            self.waiting.extend(signs.matches('-').map(|_| Waiting::Not));
            let is_quoted = self.input.skip('"');
            let start = self.input.rest;
            let colon = usize::from(!is_quoted && self.input.skip(':'));
            let taken =
                self.input.take_while(|c| c != '"' && (is_quoted || c != ':' && !is_noise(c)));
            self.push_operand(&start[..colon + taken.len()], (0, false), true)?;
            if is_quoted {
                self.input.skip('"');
            }
            self.input.take_while(is_noise);
            if self.input.rest.is_empty() {
                return Ok(());
            }
            let operator = if self.skip_or() { Operator::Or } else { Operator::And };
            self.push_operator(operator)?;
        }
    }

    /// Skips the word `or`, if more follows.
    fn skip_or(&mut self) -> bool {
        let Some((word, rest)) = self.input.rest.split_at_checked(2) else { return false };
        let mut after = rest.chars();
        let is_or = word.eq_ignore_ascii_case("or")
            && after.next().is_some_and(|c| !is_alphanumeric(c) && c != '-' && c != '_')
            && after.any(|c| !is_space(c));
        if is_or {
            self.input.rest = rest;
        }
        is_or
    }
}

fn parse(
    config: Option<&Config>,
    (text, syntax): (&str, Syntax),
    budget: &dyn Budget,
) -> Result<Vec<u8>> {
    budget.afford(text.len() * 16)?;
    let (input, pieces, waiting) = (Literal::new(text, "tsquery"), Vec::new(), Vec::new());
    let mut parser = Parser { input, config, budget, pieces, waiting, operands: 0 };
    match syntax {
        _ if parser.input.peek().is_none() => {}
        Syntax::Operators => parser.with_operators()?,
        Syntax::Web => parser.for_web()?,
        _ => parser.push_operand(text, (0, false), syntax == Syntax::Phrase)?,
    }
    parser.reduce(0)?;
    if !parser.waiting.is_empty() {
        return Err(parser.input.syntax_error());
    }
    Query(parser.pieces.pop().and_then(|piece| piece.node)).pack()
}

/// Reads the text form, and returns the packed value.
///
/// # Errors
/// `42601` for bad syntax; `54000` and `54001` for a lexeme or a query that is too large.
pub fn read_text(text: &str, budget: &dyn Budget) -> Result<Vec<u8>> {
    parse(None, (text, Syntax::Operators), budget)
}

/// Like `read_text`, but turns words into lexemes.
pub fn of_text(
    config: &Config,
    text: &str,
    syntax: Syntax,
    budget: &dyn Budget,
) -> Result<Vec<u8>> {
    parse(Some(config), (text, syntax), budget)
}
