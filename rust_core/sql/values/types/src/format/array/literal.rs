//! Arrays as text: `{1,NULL,"a, b"}`, `{{1,2},{3,4}}`, `[0:1]={a,b}`; `int2vector` and `oidvector`
//! as `1 2`.

use std::fmt::Write;

use phantom_base::{Error, Result, sqlstate};

use crate::lexical::{TO_STRING, is_space};
use crate::quoting::{element_text, is_bare};
use crate::value::array::{Array, DIMENSIONS_MAX, Dimension, count, element_of, too_deep};
use crate::{Column, Datum, SessionFormat, TypeId, ValueRef, format};

/// Appends an array's text.
pub fn write_text(array: &Array, format: &SessionFormat, out: &mut String) {
    if array.ty().is_vector() {
        for row in 0..array.len() {
            if row > 0 {
                out.push(' ');
            }
            format::write_text(array.elements().value(row), format, out);
        }
        return;
    }
    if array.dimensions().iter().any(|dimension| dimension.lower != 1) {
        for dimension in array.dimensions() {
            write!(out, "[{}:{}]", dimension.lower, dimension.upper()).expect(TO_STRING);
        }
        out.push('=');
    }
    if array.is_empty() {
        out.push_str("{}");
        return;
    }
    array.each_with_braces(|opened, row, closed| {
        if row > 0 {
            out.push(',');
        }
        out.extend(std::iter::repeat_n('{', opened));
        write_element(array.elements().value(row), format, out);
        out.extend(std::iter::repeat_n('}', closed));
    });
}

fn write_element(value: ValueRef<'_>, format: &SessionFormat, out: &mut String) {
    if value.is_null() {
        out.push_str("NULL");
        return;
    }
    let start = out.len();
    format::write_text(value, format, out);
    if !is_bare(&out[start..]) {
        let text = out.split_off(start);
        *out += &element_text(&text);
    }
}

/// Parses an array of type `ty`; `read` parses each element. Fails with 22P02 for a malformed
/// literal.
pub(crate) fn read_text(
    ty: TypeId,
    text: &str,
    mut read: impl FnMut(&str) -> Result<Datum>,
) -> Result<Array> {
    let mut elements = Column::new(element_of(ty));

    // `int2vector` and `oidvector` are separated by spaces, without braces.
    if ty.is_vector() {
        for word in text.split(is_space).filter(|word| !word.is_empty()) {
            elements.push(&read(word)?);
        }
        return Ok(Array::list(ty, elements));
    }

    // Parse the optional bounds and the braces.
    let mut parser = Parser { text, rest: text, lengths: Vec::new(), elements: Vec::new() };
    let declared = parser.bounds()?;
    if !parser.rest.starts_with('{') {
        return Err(parser.malformed(if declared.is_empty() {
            "Array value must start with \"{\" or dimension information."
        } else {
            "Array contents must start with \"{\"."
        }));
    }
    parser.braces(0)?;
    if !parser.rest.trim_start_matches(is_space).is_empty() {
        return Err(parser.malformed("Junk after closing right brace."));
    }

    // Explicit bounds must match the contents.
    let lengths: Vec<i32> = if parser.elements.is_empty() {
        Vec::new()
    } else {
        parser.lengths.iter().map(|length| length.unwrap_or(0)).collect()
    };
    let dimensions = if declared.is_empty() {
        lengths.iter().map(|&length| Dimension { length, lower: 1 }).collect()
    } else if declared.iter().map(|dimension| dimension.length).eq(lengths) {
        declared
    } else {
        return Err(parser.malformed("Specified array dimensions do not match array contents."));
    };
    count(&dimensions)?;

    for element in parser.elements {
        match element {
            None => elements.push_null(),
            Some(text) => elements.push(&read(&text)?),
        }
    }
    Array::new(ty, dimensions, elements)
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    /// The number of items at each depth, known once the first pair of braces at that depth has
    /// closed.
    lengths: Vec<Option<i32>>,
    elements: Vec<Option<String>>,
}

impl Parser<'_> {
    fn malformed(&self, detail: impl Into<String>) -> Error {
        let message = format!("malformed array literal: \"{}\"", self.text);
        Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_detail(detail)
    }

    fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_start_matches(is_space);
    }

    /// Parses optional explicit bounds, such as `[1:2][0:3]=`.
    fn bounds(&mut self) -> Result<Vec<Dimension>> {
        let mut dimensions = Vec::new();
        self.skip_spaces();
        while let Some(rest) = self.rest.strip_prefix('[') {
            if dimensions.len() == DIMENSIONS_MAX {
                return Err(too_deep(DIMENSIONS_MAX + 1));
            }
            self.rest = rest;
            let detail = "\"[\" must introduce explicitly-specified array dimensions.";
            let mut lower = 1;
            let mut upper = self.number().ok_or_else(|| self.malformed(detail))?;
            if let Some(rest) = self.rest.strip_prefix(':') {
                self.rest = rest;
                lower = upper;
                let detail = "Missing array dimension value.";
                upper = self.number().ok_or_else(|| self.malformed(detail))?;
            }
            let closed = self.rest.strip_prefix(']');
            self.rest =
                closed.ok_or_else(|| self.malformed("Missing \"]\" after array dimensions."))?;
            if upper < lower {
                let message = "upper bound cannot be less than lower bound";
                return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
            }
            // A length beyond 32 bits exceeds the array size limit, which `count` reports.
            let length = upper.checked_sub(lower).and_then(|length| length.checked_add(1));
            dimensions.push(Dimension { length: length.unwrap_or(i32::MAX), lower });
            self.skip_spaces();
        }
        if !dimensions.is_empty() {
            let behind = self.rest.strip_prefix('=');
            self.rest =
                behind.ok_or_else(|| self.malformed("Missing \"=\" after array dimensions."))?;
            self.skip_spaces();
        }
        Ok(dimensions)
    }

    /// Consumes a run of digits and signs. A run that is no valid number yields 0.
    fn number(&mut self) -> Option<i32> {
        let is_of_number = |c: char| c.is_ascii_digit() || matches!(c, '-' | '+');
        let end = self.rest.find(|c| !is_of_number(c)).unwrap_or(self.rest.len());
        let (number, rest) = self.rest.split_at(end);
        self.rest = rest;
        (end > 0).then(|| number.parse().unwrap_or(0))
    }

    /// Parses a pair of braces and its contents. The opening brace is the next character.
    fn braces(&mut self, depth: usize) -> Result<()> {
        if depth == DIMENSIONS_MAX {
            return Err(too_deep(DIMENSIONS_MAX + 1));
        }
        if self.lengths.len() == depth {
            self.lengths.push(None);
        }

        // Only the outermost braces may be empty.
        self.rest = &self.rest[1..];
        self.skip_spaces();
        if depth == 0
            && let Some(rest) = self.rest.strip_prefix('}')
        {
            self.rest = rest;
            return Ok(());
        }

        // The first item decides whether this level holds subarrays or elements.
        let is_nested = self.rest.starts_with('{');
        let mut length = 0;
        loop {
            match self.rest.chars().next() {
                None => return Err(self.malformed("Unexpected end of input.")),
                Some('{') if is_nested => self.braces(depth + 1)?,
                Some(c @ ('{' | '}' | ',')) => {
                    return Err(self.malformed(format!("Unexpected \"{c}\" character.")));
                }
                Some(_) if is_nested || self.lengths.len() > depth + 1 => {
                    return Err(self.malformed("Unexpected array element."));
                }
                Some(_) => self.element()?,
            }
            length += 1;
            self.skip_spaces();
            let mut rest = self.rest.chars();
            match rest.next() {
                Some(',') => {}
                Some('}') => break,
                None => return Err(self.malformed("Unexpected end of input.")),
                Some(c @ '{') => {
                    return Err(self.malformed(format!("Unexpected \"{c}\" character.")));
                }
                Some(_) => return Err(self.malformed("Unexpected array element.")),
            }
            self.rest = rest.as_str();
            self.skip_spaces();
        }

        // All subarrays at one depth must have the same length.
        self.rest = &self.rest[1..];
        match self.lengths[depth].replace(length) {
            Some(other) if other != length => Err(self.malformed(
                "Multidimensional arrays must have sub-arrays with matching dimensions.",
            )),
            _ => Ok(()),
        }
    }

    fn element(&mut self) -> Result<()> {
        let end = || "Unexpected end of input.";
        let mut text = String::new();
        let mut characters = self.rest.chars();
        if self.rest.starts_with('"') {
            characters.next();
            loop {
                match characters.next() {
                    None => return Err(self.malformed(end())),
                    Some('"') => break,
                    Some('\\') => {
                        text.push(characters.next().ok_or_else(|| self.malformed(end()))?);
                    }
                    Some(c) => text.push(c),
                }
            }
            self.rest = characters.as_str();
            self.elements.push(Some(text));
            return Ok(());
        }
        // Trailing spaces are dropped unless they were escaped.
        let (mut kept, mut has_escape) = (0, false);
        loop {
            let before = characters.as_str();
            match characters.next() {
                None => return Err(self.malformed(end())),
                Some('\\') => {
                    text.push(characters.next().ok_or_else(|| self.malformed(end()))?);
                    (kept, has_escape) = (text.len(), true);
                }
                Some(',' | '{' | '}' | '"') => {
                    self.rest = before;
                    break;
                }
                Some(c) => {
                    text.push(c);
                    if !is_space(c) {
                        kept = text.len();
                    }
                }
            }
        }
        text.truncate(kept);
        let is_null = !has_escape && text.eq_ignore_ascii_case("null");
        self.elements.push((!is_null).then_some(text));
        Ok(())
    }
}
