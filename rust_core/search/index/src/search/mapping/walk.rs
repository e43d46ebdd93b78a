//! Finds the values of a document, and what its mapping rejects.

use std::cell::OnceCell;

use serde_json::Value;

use super::{FIELDS_MAX, FieldType, Finding, Mapping, PathTarget, Scalar};
use crate::search::text::VectorField;

/// The limit on the nested objects of a document.
const OBJECTS_MAX: usize = 10_000;

/// An item that the walk over a document passes to the index.
pub enum Event<'a> {
    /// A value of a field. It belongs to the open object of the field's level.
    Value(usize, Scalar<'a>),
    /// The number of positions in a text of a field with an expanding analyzer.
    Length(usize, usize),
    /// A field with `ignore_malformed` has left out a value.
    Malformed(usize),
    /// The end of an object of a level.
    Close(usize),
}

/// One step from a JSON value to a part of it.
#[derive(Clone, Copy)]
enum Step<'a> {
    Member(&'a str),
    Element(usize),
}

struct Walk<'a> {
    mapping: &'a Mapping,
    source: &'a [u8],
    /// The document with each number as a string, once one is needed as it is written.
    quoted: OnceCell<Value>,
    steps: Vec<Step<'a>>,
    path: String,
    /// The levels that have an open object.
    levels: Vec<usize>,
    object_count: usize,
    is_copying: bool,
    /// The vector fields that have their one value.
    vectors: Vec<usize>,
    emit: &'a mut dyn FnMut(Event<'_>),
    finding: Finding,
}

pub(super) fn read(mapping: &Mapping, source: &[u8], emit: &mut dyn FnMut(Event<'_>)) -> Finding {
    let parsed = serde_json::from_slice(source);
    let mut walk = Walk {
        mapping,
        source,
        quoted: OnceCell::new(),
        steps: Vec::new(),
        path: String::new(),
        levels: vec![0],
        object_count: 0,
        is_copying: false,
        vectors: Vec::new(),
        emit,
        finding: Finding::default(),
    };
    match &parsed {
        Ok(Value::Object(members)) => walk.members(members),
        Ok(_) => walk.refuse("failed to parse: a document must be a JSON object".to_owned()),
        Err(error) => walk.refuse(format!("failed to parse: {error}")),
    }
    walk.finding
}

/// Parses valid JSON as if its numbers were in quotes.
fn with_quoted_numbers(source: &[u8]) -> Value {
    let (mut out, mut in_string, mut had_digit, mut is_escaped) = (Vec::new(), false, false, false);
    for &byte in source {
        let continues = had_digit && matches!(byte, b'.' | b'+' | b'e' | b'E');
        let is_number = !in_string && (continues || byte == b'-' || byte.is_ascii_digit());
        if std::mem::replace(&mut had_digit, is_number) != is_number {
            out.push(b'"');
        }
        in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        out.push(byte);
    }
    serde_json::from_slice(&out).unwrap_or_default()
}

impl<'a> Walk<'a> {
    fn refuse(&mut self, message: String) {
        self.finding.error.get_or_insert(message);
    }

    fn members(&mut self, members: &'a serde_json::Map<String, Value>) {
        for (name, value) in members {
            if name.split('.').any(|part| part.trim().is_empty()) {
                self.refuse(format!(
                    "failed to parse: the field name [{name}] is empty or has an empty part"
                ));
                continue;
            }
            self.steps.push(Step::Member(name));
            self.member(name, value);
            self.steps.pop();
        }
    }

    fn member(&mut self, name: &str, value: &'a Value) {
        let (mapping, length) = (self.mapping, self.path.len());
        if length > 0 {
            self.path.push('.');
        }
        let start = self.path.len();
        self.path.push_str(name);
        // A dotted name may lead through a nested object.
        let dots = name.match_indices('.').filter(|_| mapping.parents.len() > 1);
        let mut places = dots.map(|(at, _)| (at, mapping.places.get(&self.path[..start + at])));
        match places.find(|(_, place)| matches!(place, Some(PathTarget::Nested(_)))) {
            Some((at, Some(PathTarget::Nested(level)))) => {
                self.path.truncate(start + at);
                self.nested(*level, |walk| walk.member(&name[at + 1..], value));
            }
            _ => self.value(mapping.places.get(&self.path), value),
        }
        self.path.truncate(length);
    }

    fn nested(&mut self, level: usize, read: impl FnOnce(&mut Self)) {
        self.object_count += 1;
        if self.object_count > OBJECTS_MAX {
            return self.refuse(format!("a document has at most {OBJECTS_MAX} nested objects"));
        }
        self.levels.push(level);
        read(self);
        self.levels.pop();
        (self.emit)(Event::Close(level));
    }

    fn value(&mut self, place: Option<&PathTarget>, value: &'a Value) {
        match (place, value) {
            (Some(PathTarget::Ignored), _)
            | (None | Some(PathTarget::Object | PathTarget::Nested(_)), Value::Null) => {}
            (_, Value::Array(values)) if !self.is_one_value(place, values) => {
                for (at, value) in values.iter().enumerate() {
                    self.steps.push(Step::Element(at));
                    self.value(place, value);
                    self.steps.pop();
                }
            }
            (Some(PathTarget::Fields(fields)), _) => fields.iter().for_each(|at| self.field(*at, value)),
            (None | Some(PathTarget::Object), Value::Object(members)) if !self.is_copying => {
                self.members(members);
            }
            (Some(PathTarget::Nested(level)), Value::Object(members)) if !self.is_copying => {
                self.nested(*level, |walk| walk.members(members));
            }
            (Some(_), _) | (None, Value::Object(_)) => self.refuse(format!(
                "object mapping for [{0}] tried to parse field [{0}] as object, but found a concrete value",
                self.path
            )),
            // One field more than a mapping can take is enough to refuse the document.
            (None, _) if self.finding.unmapped.len() > FIELDS_MAX => {}
            (None, _) => {
                self.finding.unmapped.entry(self.path.clone()).or_insert_with(|| value.to_string());
            }
        }
    }

    fn is_one_value(&self, place: Option<&PathTarget>, array: &[Value]) -> bool {
        matches!(place, Some(PathTarget::Fields(fields)) if self.mapping.fields[fields[0]].is_one_value(array))
    }

    /// The current value, which is a number, as the document spells it.
    fn as_written(&self) -> Option<Value> {
        let root = self.quoted.get_or_init(|| with_quoted_numbers(self.source));
        let found = self.steps.iter().try_fold(root, |value, step| match *step {
            Step::Member(name) => value.get(name),
            Step::Element(at) => value.get(at),
        });
        found.cloned()
    }

    fn field(&mut self, at: usize, given: &'a Value) {
        let mapping = self.mapping;
        let field = &mapping.fields[at];

        // Index the value in the `copy_to` targets too. Copies are not copied again.
        if !self.is_copying {
            for target in &field.copy_to {
                let path = std::mem::replace(&mut self.path, target.clone());
                self.is_copying = true;
                self.value(mapping.places.get(target), given);
                (self.path, self.is_copying) = (path, false);
            }
        }

        // Convert the value to the field's type.
        let reads_text = field.is_textual() || field.ty == FieldType::Date;
        let written = (reads_text && given.is_f64()).then(|| self.as_written()).flatten();
        let value = written.as_ref().or(Some(given)).filter(|value| !value.is_null());
        let Some(value) =
            value.or(field.null_value.as_ref()).filter(|value| !field.is_ignored(value))
        else {
            return;
        };
        let failure = |why: &str| {
            format!("failed to parse field [{}] of type [{}]{why}", field.path, field.type_name())
        };
        let Some(scalar) = field.convert(value) else {
            if field.ignore_malformed {
                (self.emit)(Event::Malformed(at));
            } else {
                self.refuse(failure(&field.vector.map_or_default(VectorField::expected)));
            }
            return;
        };

        // Check the document's limits, and emit the value.
        if !self.levels.contains(&field.level) {
            return self.refuse(failure(": [copy_to] cannot lead into another nested object"));
        }
        match (&scalar, field.expanding_analyzer()) {
            (Scalar::Vector(_), _) if self.vectors.contains(&at) => {
                return self.refuse(failure(": a document has at most one vector in a field"));
            }
            (Scalar::Vector(_), _) => self.vectors.push(at),
            (Scalar::Text(text), Some(analyzer)) => match analyzer.tokens(text) {
                Ok(tokens) => {
                    let length = tokens.chunk_by(|a, b| a.position == b.position).count();
                    (self.emit)(Event::Length(at, length));
                }
                Err(error) => return self.refuse(failure(&format!(": {}", error.message))),
            },
            _ => {}
        }
        (self.emit)(Event::Value(at, scalar));
    }
}
