//! `tsvector`: distinct lexemes in order, each with its weighted positions or with none.
//!
//! A value is packed into bytes that compare as PostgreSQL compares the values. Rows store them.
//!
//! ```text
//! value    size in PostgreSQL u32 | count u32 | entry .. | where each entry begins u32 ..
//! entry    0 | lexeme | 0 | !count u16 | !(position << 2 | weight) u16 ..      or      1 | lexeme | 0
//! ```
//!
//! Big endian. `!` inverts all bits, since PostgreSQL sorts those numbers in descending order.

use std::fmt::Write as _;

use phantom_base::{Error, Map, Result, sqlstate};

use crate::Budget;
use crate::characters::is_space;
use crate::config::{Config, LEXEME_BYTES_MAX};
use crate::literal::{Binary, Literal, invalid_binary, write_lexeme};

/// Later positions become this one.
pub const POSITION_MAX: u16 = 16_383;
/// The most positions of a lexeme. `to_tsvector` keeps one fewer.
const POSITIONS_MAX: usize = 256;
/// The most bytes of all lexemes and positions.
const DATA_BYTES_MAX: usize = (1 << 20) - 1;
const HEADER_BYTES: usize = 8;

/// An occurrence of a lexeme.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The number of the word, from 1.
    pub at: u16,
    /// From 0 for D to 3 for A.
    pub weight: u8,
}

impl Position {
    /// The position of the word with this number, with the lowest weight.
    pub fn of(at: usize) -> Self {
        Self { at: at.min(POSITION_MAX.into()) as u16, weight: 0 }
    }

    /// The letter of its weight.
    pub fn letter(self) -> char {
        char::from(b'D' - self.weight)
    }
}

/// The weight that a letter names, in either case.
pub fn weight_of(letter: char) -> Option<u8> {
    matches!(letter, 'a'..='d' | 'A'..='D').then(|| b'D' - letter.to_ascii_uppercase() as u8)
}

/// A packed `tsvector`.
#[derive(Clone, Copy)]
pub struct Vector<'a>(&'a [u8]);

/// A lexeme of a vector.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    /// Its text.
    pub lexeme: &'a [u8],
    positions: &'a [u8],
}

impl<'a> Entry<'a> {
    fn read(input: &mut Binary<'a>) -> Option<Self> {
        let (has_positions, lexeme) = (input.u8()? == 0, input.terminated()?);
        let count = if has_positions { !input.u16()? } else { 0 };
        Some(Self { lexeme, positions: input.bytes(2 * usize::from(count))? })
    }

    /// Its positions, ascending.
    pub fn positions(self) -> impl ExactSizeIterator<Item = Position> + Clone + use<'a> {
        self.positions.as_chunks::<2>().0.iter().map(|bytes| {
            let both = !u16::from_be_bytes([bytes[0], bytes[1]]);
            Position { at: both >> 2, weight: (both & 3) as u8 }
        })
    }

    /// Whether it was stripped of its positions.
    pub fn is_stripped(self) -> bool {
        self.positions.is_empty()
    }
}

impl<'a> Vector<'a> {
    /// Wraps bytes that `Builder` has packed.
    pub fn new(packed: &'a [u8]) -> Self {
        Self(packed)
    }

    /// Whether bytes are a packed value.
    pub fn is_valid(packed: &[u8]) -> bool {
        let check = || {
            let mut entries = Binary(packed.get(4..)?);
            let count = entries.u32()?;
            let mut starts =
                Binary(entries.0.split_off(entries.0.len().checked_sub(4 * count)?..)?);
            for _ in 0..count {
                (starts.u32()? + entries.0.len() + 4 * count == packed.len()).then_some(())?;
                Entry::read(&mut entries)?;
            }
            entries.0.is_empty().then_some(())
        };
        check().is_some()
    }

    /// The number of its lexemes.
    pub fn count(self) -> usize {
        Binary(&self.0[4..]).u32().expect("the vector has a header")
    }

    /// The lexeme with this number.
    pub fn entry(self, at: usize) -> Entry<'a> {
        let start = Binary(&self.0[self.0.len() - 4 * (self.count() - at)..]).u32();
        start
            .and_then(|start| Entry::read(&mut Binary(&self.0[start..])))
            .expect("the vector was validated")
    }

    /// Its lexemes in order.
    pub fn entries(self) -> impl Iterator<Item = Entry<'a>> {
        (0..self.count()).map(move |at| self.entry(at))
    }

    /// The numbers of the lexemes that equal a text, or that begin with it.
    pub fn find(self, text: &[u8], is_prefix: bool) -> impl Iterator<Item = usize> {
        let (mut from, mut to) = (0, self.count());
        while from < to {
            let middle = usize::midpoint(from, to);
            if self.entry(middle).lexeme < text { from = middle + 1 } else { to = middle }
        }
        (from..self.count()).take_while(move |at| {
            let lexeme = self.entry(*at).lexeme;
            if is_prefix { lexeme.starts_with(text) } else { lexeme == text }
        })
    }

    /// A copy in which each lexeme has the positions that `change` returns, or is left out.
    pub fn changed(self, change: impl Fn(Entry<'a>) -> Option<Vec<Position>>) -> Result<Vec<u8>> {
        let kept = self.entries().filter_map(|entry| Some((entry.lexeme.to_vec(), change(entry)?)));
        Builder(kept.collect()).pack()
    }

    /// Concatenates two vectors. The positions of `other` are shifted to follow those of `self`.
    pub fn concat(self, other: Self) -> Result<Vec<u8>> {
        let last = self
            .entries()
            .flat_map(Entry::positions)
            .map(|position| position.at)
            .max()
            .unwrap_or(0);
        let mut both = Builder::default();
        for (vector, offset) in [(self, 0), (other, last)] {
            for entry in vector.entries() {
                let positions = both.positions(entry.lexeme.to_vec());
                for Position { at, weight } in entry.positions() {
                    let moved = Position { weight, ..Position::of((at + offset).into()) };
                    push(positions, moved, POSITIONS_MAX);
                }
            }
        }
        both.pack()
    }

    /// Appends its text form.
    pub fn write_text(self, out: &mut String) {
        for (at, entry) in self.entries().enumerate() {
            out.extend((at > 0).then_some(' '));
            write_lexeme(entry.lexeme, out);
            for (at, position) in entry.positions().enumerate() {
                let separator = if at == 0 { ':' } else { ',' };
                write!(out, "{separator}{}", position.at).expect("writing to a String cannot fail");
                out.extend((position.weight > 0).then(|| position.letter()));
            }
        }
    }

    /// Appends its binary form.
    pub fn write_binary(self, out: &mut Vec<u8>) {
        out.extend((self.count() as u32).to_be_bytes());
        for entry in self.entries() {
            out.extend(entry.lexeme.iter().chain(&[0]));
            out.extend((entry.positions().len() as u16).to_be_bytes());
            let encode =
                |position: Position| (u16::from(position.weight) << 14 | position.at).to_be_bytes();
            out.extend(entry.positions().flat_map(encode));
        }
    }
}

/// Appends a later position, unless there are `most` already.
fn push(positions: &mut Vec<Position>, position: Position, most: usize) {
    if positions.len() < most && positions.last().is_none_or(|last| last.at < position.at) {
        positions.push(position);
    }
}

/// A vector under construction.
#[derive(Default)]
pub struct Builder(Map<Vec<u8>, Vec<Position>>);

impl Builder {
    /// Adds a lexeme unless it is there, and returns its positions.
    pub fn positions(&mut self, lexeme: Vec<u8>) -> &mut Vec<Position> {
        self.0.entry(lexeme).or_default()
    }

    /// The packed value. Of equal positions, the one with the highest weight stays.
    ///
    /// # Errors
    /// `54000` if a lexeme or the whole is too long.
    pub fn pack(self) -> Result<Vec<u8>> {
        let (mut out, mut starts, mut data) = (vec![0; HEADER_BYTES], Vec::new(), 0_usize);
        let count = self.0.len();
        for (lexeme, mut positions) in self.0 {
            if lexeme.len() > LEXEME_BYTES_MAX {
                return Err(too_long("word is too long", lexeme.len(), LEXEME_BYTES_MAX));
            }
            positions.sort_unstable_by_key(|position| (position.at, !position.weight));
            positions.dedup_by_key(|position| position.at);
            positions.truncate(POSITIONS_MAX);
            starts.extend((out.len() as u32).to_be_bytes());
            out.push(positions.is_empty().into());
            out.extend(lexeme.iter().chain(&[0]));
            data += lexeme.len();
            if !positions.is_empty() {
                data = data.next_multiple_of(2) + 2 + 2 * positions.len();
                out.extend((!(positions.len() as u16)).to_be_bytes());
                let encode = |position: &Position| {
                    (!(position.at << 2 | u16::from(position.weight))).to_be_bytes()
                };
                out.extend(positions.iter().flat_map(encode));
            }
        }
        if data > DATA_BYTES_MAX {
            return Err(too_long("string is too long for tsvector", data, DATA_BYTES_MAX));
        }
        out[..4].copy_from_slice(&((HEADER_BYTES + 4 * count + data) as u32).to_be_bytes());
        out[4..HEADER_BYTES].copy_from_slice(&(count as u32).to_be_bytes());
        out.extend(starts);
        Ok(out)
    }
}

fn too_long(what: &str, bytes: usize, most: usize) -> Error {
    Error::new(
        sqlstate::PROGRAM_LIMIT_EXCEEDED,
        format!("{what} ({bytes} bytes, max {most} bytes)"),
    )
    .with_routine("make_tsvector")
}

/// `to_tsvector`. One position is left free between texts, so that no phrase spans two.
///
/// # Errors
/// `54000` if the vector is too long; those of the budget.
pub fn of_texts<T: AsRef<str>>(
    config: &Config,
    texts: impl IntoIterator<Item = T>,
    has_gaps: bool,
    budget: &dyn Budget,
) -> Result<Vec<u8>> {
    let (mut builder, mut last, mut bytes) = (Builder::default(), 0, 0);
    for text in texts {
        let mut has_lexemes = false;
        last = config.lexemes((text.as_ref(), last), budget, |lexeme, at| {
            let len = lexeme.len();
            let positions = builder.positions(lexeme.into_bytes());
            bytes += if positions.is_empty() { len + 96 } else { 0 };
            push(positions, Position::of(at), POSITIONS_MAX - 1);
            has_lexemes = true;
            budget.afford(bytes)
        })?;
        last += usize::from(has_gaps && has_lexemes);
    }
    builder.pack()
}

/// Reads the text form.
///
/// # Errors
/// `42601` for bad syntax, `54000` for a lexeme or a value that is too long.
pub fn read_text(text: &str, budget: &dyn Budget) -> Result<Vec<u8>> {
    budget.afford(text.len() * 24)?;
    let (mut input, mut builder) = (Literal::new(text, "tsvector"), Builder::default());
    while input.peek().is_some() {
        let positions = builder.positions(input.lexeme(&[])?.into_bytes());
        let mut separator = ':';
        while input.skip(separator) {
            positions.push(read_position(&mut input)?);
            separator = ',';
        }
    }
    builder.pack()
}

fn read_position(input: &mut Literal<'_>) -> Result<Position> {
    let digits = input.take_while(|c| c.is_ascii_digit());
    let mut position = match digits.parse() {
        _ if digits.is_empty() => return Err(input.syntax_error()),
        Ok(0) => return Err(input.error("wrong position info")),
        at => Position::of(at.unwrap_or(usize::MAX)),
    };
    for c in input.take_while(|c| c != ',' && !is_space(c)).chars().filter(|c| !c.is_ascii_digit())
    {
        let weight = if c == '*' { Some(3) } else { weight_of(c) };
        position.weight =
            weight.filter(|_| position.weight == 0).ok_or_else(|| input.syntax_error())?;
    }
    Ok(position)
}

/// Reads the binary form.
///
/// # Errors
/// `22P03` for bytes that are no `tsvector`, `54000` for one that is too long.
pub fn read_binary(bytes: &[u8]) -> Result<Vec<u8>> {
    let read = || {
        let (mut input, mut builder) = (Binary(bytes), Builder::default());
        for _ in 0..input.u32().filter(|count| *count <= DATA_BYTES_MAX)? {
            let positions =
                builder.positions(input.text().filter(|lexeme| !lexeme.is_empty())?.into());
            for _ in 0..input.u16()? {
                let both = input.u16().filter(|both| both & POSITION_MAX != 0)?;
                positions.push(Position { at: both & POSITION_MAX, weight: (both >> 14) as u8 });
            }
        }
        input.0.is_empty().then_some(builder)
    };
    read().ok_or_else(|| invalid_binary("tsvector"))?.pack()
}
