//! `ltxtquery`, such as `europe & russia*@ & !transport`. A word matches at any level of a path.

use std::fmt;

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;

use super::words::{Scanner, Word};
use crate::TypeId;

/// The most operators, and the most parentheses, since all walks recurse.
const OPERATORS_MAX: usize = 250;

/// A parsed `ltxtquery`.
pub enum Search<'a> {
    /// A word that some label must match.
    Word(Word<'a>),
    /// `!query`
    Not(Box<Self>),
    /// `query & query`
    And(Box<[Self; 2]>),
    /// `query | query`
    Or(Box<[Self; 2]>),
}

fn skip(scanner: &mut Scanner<'_>, sign: char) -> bool {
    scanner.take_while(char::is_whitespace);
    scanner.skip(sign)
}

impl<'a> Search<'a> {
    /// Parses the text of an `ltxtquery`.
    pub fn parse(text: &'a str) -> Result<Self> {
        if text.matches(['!', '&', '|']).count().max(text.matches('(').count()) > OPERATORS_MAX {
            let message = format!("an ltxtquery can have at most {OPERATORS_MAX} operators");
            return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
        }
        let mut scanner = Scanner::new(TypeId::LTXTQUERY, text);
        let search = Self::any(&mut scanner)?;
        scanner.require(scanner.rest.is_empty()).map(|()| search)
    }

    fn any(scanner: &mut Scanner<'a>) -> Result<Self> {
        let mut left = Self::all(scanner)?;
        while skip(scanner, '|') {
            left = Self::Or([left, Self::all(scanner)?].into());
        }
        Ok(left)
    }

    fn all(scanner: &mut Scanner<'a>) -> Result<Self> {
        let mut left = Self::operand(scanner)?;
        while skip(scanner, '&') {
            left = Self::And([left, Self::operand(scanner)?].into());
        }
        Ok(left)
    }

    fn operand(scanner: &mut Scanner<'a>) -> Result<Self> {
        if skip(scanner, '!') {
            return Ok(Self::Not(Self::operand(scanner)?.into()));
        }
        if !skip(scanner, '(') {
            return scanner.word().map(Self::Word);
        }
        let inner = Self::any(scanner)?;
        if skip(scanner, ')') { Ok(inner) } else { Err(scanner.error()) }
    }

    /// Whether the query matches a path of these labels.
    pub fn matches(&self, labels: &[&str], meter: &Meter) -> Result<bool> {
        Ok(match self {
            Self::Word(word) => {
                for label in labels {
                    if word.matches(label, meter)? {
                        return Ok(true);
                    }
                }
                false
            }
            Self::Not(inner) => !inner.matches(labels, meter)?,
            Self::And(inner) => {
                inner[0].matches(labels, meter)? && inner[1].matches(labels, meter)?
            }
            Self::Or(inner) => {
                inner[0].matches(labels, meter)? || inner[1].matches(labels, meter)?
            }
        })
    }
}

impl fmt::Display for Search<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |operand: &Self| {
            if matches!(operand, Self::Or(_)) {
                format!("( {operand} )")
            } else {
                operand.to_string()
            }
        };
        match self {
            Self::Word(word) => word.fmt(f),
            Self::Not(inner) if matches!(**inner, Self::Word(_)) => write!(f, "!{inner}"),
            Self::Not(inner) => write!(f, "!( {inner} )"),
            Self::And(inner) => write!(f, "{} & {}", side(&inner[0]), side(&inner[1])),
            Self::Or(inner) => write!(f, "{} | {}", side(&inner[0]), side(&inner[1])),
        }
    }
}
