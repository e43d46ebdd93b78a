//! `money`, as the locales C and `en_US` write it. A value is packed as its cents, big endian and
//! with the sign bit flipped.

use phantom_base::{Error, Result, sqlstate};

use crate::lexical::{invalid_input, is_space};
use crate::{Datum, TypeId};

/// A value of type `money`.
#[derive(Clone, Copy, Debug)]
pub struct Money {
    /// The amount.
    pub cents: i64,
}

impl Money {
    /// The result of a computation. Fails with 22003.
    pub fn new(cents: i128) -> Result<Self> {
        let overflow = |_| Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "money out of range");
        Ok(Self { cents: cents.try_into().map_err(overflow)? })
    }

    /// Unpacks a value.
    pub fn of(bytes: &[u8]) -> Self {
        let bytes = bytes.try_into().expect("money has eight bytes");
        Self { cents: i64::from_be_bytes(bytes) ^ i64::MIN }
    }

    /// Packs the value.
    pub fn pack(self) -> Datum {
        Datum::packed(TypeId::MONEY, (self.cents ^ i64::MIN).to_be_bytes())
    }

    /// Reads an amount such as `-$1,000.50` or `(12)`.
    pub(crate) fn read_text(text: &str) -> Result<Self> {
        let signed = after_symbol(text);
        let rest = after_symbol(signed.strip_prefix(['-', '(', '+']).unwrap_or(signed));

        // Digits beyond the cents only round.
        let mut letters = rest.chars().peekable();
        let mut cents = 0_i128;
        let mut decimals = None;
        while let Some(letter) = letters.peek() {
            match (letter, letter.to_digit(10)) {
                (_, Some(digit)) if decimals != Some(2) => {
                    cents = (cents * 10 + i128::from(digit)).min(u64::MAX.into());
                    decimals = decimals.map(|count| count + 1);
                }
                ('.', _) if decimals.is_none() => decimals = Some(0),
                (',', _) => {}
                _ => break,
            }
            letters.next();
        }
        cents += i128::from(matches!(letters.peek(), Some('5'..='9')));
        cents *= 10_i128.pow(2 - decimals.unwrap_or(0));

        if !letters.skip_while(char::is_ascii_digit).all(|c| is_space(c) || ")-+$".contains(c)) {
            return Err(invalid_input(TypeId::MONEY, text));
        }
        Self::new(if text.contains(['-', '(']) { -cents } else { cents }).map_err(|error| {
            Error::new(error.sqlstate, format!("value \"{text}\" is out of range for type money"))
        })
    }

    pub(crate) fn write_text(self, out: &mut String) {
        out.push_str(if self.cents < 0 { "-$" } else { "$" });
        let digits = format!("{:03}", self.cents.unsigned_abs());
        let (dollars, cents) = digits.split_at(digits.len() - 2);
        for (at, digit) in dollars.char_indices() {
            out.extend((at > 0 && (dollars.len() - at).is_multiple_of(3)).then_some(','));
            out.push(digit);
        }
        out.extend([".", cents]);
    }
}

fn after_symbol(text: &str) -> &str {
    let text = text.trim_start_matches(is_space);
    text.strip_prefix('$').unwrap_or(text).trim_start_matches(is_space)
}
