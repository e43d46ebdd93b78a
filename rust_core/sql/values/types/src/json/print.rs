//! `jsonb` as text.

use std::fmt::Write;

use super::{Json, View};
use crate::lexical::TO_STRING;

/// Appends a text in quotation marks.
pub fn write_quoted(text: &str, out: &mut String) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\0'..='\u{1f}' => write!(out, "\\u{:04x}", u32::from(c)).expect(TO_STRING),
            _ => out.push(c),
        }
    }
    out.push('"');
}

/// Appends a value in one line.
pub fn write_text(json: Json<'_>, out: &mut String) {
    write(json, None, out);
}

/// Appends a value indented over several lines, as `jsonb_pretty` does.
pub fn write_pretty(json: Json<'_>, out: &mut String) {
    write(json, Some(0), out);
}

/// `indent` is the nesting depth for pretty output, or `None` for a single line.
fn write(json: Json<'_>, indent: Option<usize>, out: &mut String) {
    let line = |indent: Option<usize>, is_first: bool, out: &mut String| match indent {
        Some(depth) => {
            out.push_str(if is_first { "\n" } else { ",\n" });
            out.extend(std::iter::repeat_n("    ", depth));
        }
        None if is_first => {}
        None => out.push_str(", "),
    };
    let inner = indent.map(|depth| depth + 1);
    let close = |bracket: char, out: &mut String| {
        line(indent, true, out);
        out.push(bracket);
    };
    match json.view() {
        View::Null => out.push_str("null"),
        View::Bool(value) => out.push_str(if value { "true" } else { "false" }),
        View::String(text) => write_quoted(text, out),
        View::Number(value) => value.write(out),
        View::Array(items) => {
            out.push('[');
            for (at, item) in items.iter().enumerate() {
                line(inner, at == 0, out);
                write(item, inner, out);
            }
            close(']', out);
        }
        View::Object(members) => {
            out.push('{');
            for (at, (name, value)) in members.iter().enumerate() {
                line(inner, at == 0, out);
                write_quoted(name, out);
                out.push_str(": ");
                write(value, inner, out);
            }
            close('}', out);
        }
    }
}
