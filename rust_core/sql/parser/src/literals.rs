//! Replaces literals with parameters, for clients that write values into their statements.
//!
//! `SELECT v FROM t WHERE k = 17` and `.. k = 18` share the *shape* `.. k = $1`. This pass is
//! purely lexical, and leaves anything unusual unchanged. `bind::shape` checks that a shape means
//! the same as its text.

use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format};

/// Texts that are longer or have more literals get no shape, since they rarely repeat.
const BYTES_MAX: usize = 4 << 10;
const LITERALS_MAX: usize = 128;

/// A literal that was extracted from a text.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Literal {
    Integer(i64),
    Text(String),
}

/// A text with `$1`, `$2`, .. in place of its literals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// The text.
    pub text: String,
    literals: Vec<Literal>,
}

impl Shape {
    /// Takes the literals out of a text; `None` if it has none, parameters of its own, comments, or several
    /// statements.
    pub fn of(text: &str) -> Option<Self> {
        if text.len() > BYTES_MAX {
            return None;
        }
        let mut shape = Self { text: String::with_capacity(text.len()), literals: Vec::new() };
        let mut rest = text;
        while let Some(first) = rest.bytes().next() {
            let length = match first {
                b'\'' => shape.take_text(rest)?,
                b'0'..=b'9' => shape.take_number(rest),
                b'"' => shape.copy(rest, 2 + rest.get(1..)?.find('"')?),
                b'$' | b'\\' => return None,
                b'-' if rest.starts_with("--") => return None,
                b'/' if rest.starts_with("/*") => return None,
                b';' if !rest.trim_end_matches([';', ' ', '\n', '\t', '\r']).is_empty() => {
                    return None;
                }
                _ if is_word(first) => shape.copy(rest, word_length(rest)),
                _ => shape.copy(rest, 1),
            };
            rest = rest.get(length..)?;
        }
        let count = shape.literals.len();
        (count > 0 && count <= LITERALS_MAX).then_some(shape)
    }

    /// The declared parameter types; 0 leaves a type to be inferred.
    pub fn types(&self) -> Vec<u32> {
        let ty = |literal: &Literal| match literal {
            // Follow the grammar, which types a number before applying its sign.
            Literal::Integer(value)
                if value.unsigned_abs() <= u64::from(i32::MAX.unsigned_abs()) =>
            {
                TypeId::INT4.0
            }
            Literal::Integer(_) => TypeId::INT8.0,
            Literal::Text(_) => 0,
        };
        self.literals.iter().map(ty).collect()
    }

    /// Converts the literals to the inferred parameter types; `None` if one is invalid, or if its
    /// value can change over time.
    pub fn values(&self, types: &[TypeId], eval: &EvalContext) -> Option<Vec<Datum>> {
        if types.len() != self.literals.len() {
            return None;
        }
        let value = |(literal, ty): (&Literal, &TypeId)| match literal {
            Literal::Integer(value) => match *ty {
                TypeId::INT4 => i32::try_from(*value).ok().map(Datum::Int4),
                TypeId::INT8 => Some(Datum::Int8(*value)),
                _ => None,
            },
            Literal::Text(text) if ty.has_plain_input() => {
                format::read_text(*ty, NO_TYPMOD, text, eval).ok()
            }
            Literal::Text(_) => None,
        };
        self.literals.iter().zip(types).map(value).collect()
    }

    /// Copies `length` bytes that are not a literal.
    fn copy(&mut self, rest: &str, length: usize) -> usize {
        self.text.push_str(rest.get(..length).unwrap_or_default());
        length
    }

    fn put(&mut self, literal: Literal) {
        self.literals.push(literal);
        self.text.push('$');
        self.text.push_str(&self.literals.len().to_string());
    }

    /// Extracts a string literal, unless it has a prefix that changes its meaning.
    fn take_text(&mut self, left: &str) -> Option<usize> {
        if self.text.bytes().last().is_some_and(|before| is_word(before) || before == b'&') {
            return None;
        }
        let (mut value, mut at) = (String::new(), 1);
        loop {
            let rest = left.get(at..)?;
            let end = rest.find('\'')?;
            value.push_str(rest.get(..end)?);
            at += end + 1;
            if !left.get(at..)?.starts_with('\'') {
                break;
            }
            value.push('\'');
            at += 1;
        }
        if value.contains(['\\', '\0']) {
            return None;
        }
        self.put(Literal::Text(value));
        Some(at)
    }

    /// Extracts an integer, with its minus sign if it has one.
    fn take_number(&mut self, left: &str) -> usize {
        let length = left
            .bytes()
            .take_while(|byte| byte.is_ascii_digit() || is_word(*byte) || *byte == b'.');
        let length = length.count();
        let number: Option<i64> = left.get(..length).and_then(|digits| digits.parse().ok());
        let Some(number) = number.filter(|_| !self.text.ends_with('.')) else {
            return self.copy(left, length);
        };
        let is_cast = left.get(length..).is_some_and(|rest| rest.trim_start().starts_with("::"));
        // A minus without a space before it may be part of another operator.
        let before = self.text.trim_end().strip_suffix('-');
        let before = before.filter(|prefix| prefix.ends_with([' ', '\n', '\t', '(', ',']));
        let is_operator =
            |prefix: &&str| prefix.ends_with(['=', '<', '>', '(', ',', '+', '*', '/', '%']);
        match before.map(str::trim_end).filter(is_operator) {
            Some(_) if is_cast => return self.copy(left, length),
            Some(before) => {
                self.text.truncate(before.len());
                self.text.push(' ');
                self.put(Literal::Integer(-number));
            }
            None => self.put(Literal::Integer(number)),
        }
        length
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
}

fn word_length(text: &str) -> usize {
    text.bytes().take_while(|byte| is_word(*byte)).count()
}

#[cfg(test)]
mod tests {
    use super::Literal::{Integer, Text};
    use super::*;

    fn shape(text: &str) -> Option<(String, Vec<Literal>)> {
        Shape::of(text).map(|shape| (shape.text, shape.literals))
    }

    #[test]
    fn whole_numbers_and_texts_are_taken_out() {
        let text = "SELECT a1, 1.5, \"b 2\" FROM t4 WHERE k = 17 AND n IN ('it''s', '') ;";
        let without = "SELECT a1, 1.5, \"b 2\" FROM t4 WHERE k = $1 AND n IN ($2, $3) ;";
        let literals = vec![Integer(17), Text("it's".into()), Text(String::new())];
        assert_eq!(shape(text), Some((without.into(), literals)));
    }

    #[test]
    fn a_minus_belongs_to_a_number_where_nothing_is_before_it() {
        let found = |text| shape(text).expect("it has a literal");
        assert_eq!(found("a + -5"), ("a + $1".into(), vec![Integer(-5)]));
        assert_eq!(found("a -5"), ("a -$1".into(), vec![Integer(5)]));
        assert_eq!(found("a %-5"), ("a %-$1".into(), vec![Integer(5)]));
        assert_eq!(shape("(-5::int2)"), None);
    }

    #[test]
    fn a_statement_that_is_not_plain_has_no_shape() {
        for text in [
            "SELECT $1, 2",
            "SELECT 1; SELECT 2",
            "SELECT 1 -- one",
            "SELECT /* one */ 1",
            "SELECT e'x'",
            "SELECT 'a\\b'",
            "SELECT 'open",
            "SELECT \"open",
            "SELECT x",
            "SELECT 99999999999999999999, 1e5, 0x1F",
        ] {
            assert_eq!(shape(text), None, "{text}");
        }
    }
}
