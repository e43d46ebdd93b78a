//! The fields of an index, and the values that a document has for them.

use std::borrow::Cow;

use jiff::civil::{Date, Time};
use jiff::fmt::{strtime, temporal::Pieces};
use jiff::tz::Offset;
use phantom_base::{Map, Result};
use serde::Deserialize;
use serde_json::Value;

use super::bad_request;

/// The limit on the fields of an index.
const FIELDS_MAX: usize = 1_000;
/// The limit on the bytes of a keyword, as in Lucene.
const KEYWORD_BYTES_MAX: usize = 32_766;

/// The type of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FieldType {
    Text,
    Keyword,
    Long,
    Double,
    Float,
    Boolean,
    Date,
}

/// How text is split into terms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Analyzer {
    #[default]
    Standard,
    Simple,
    Whitespace,
    Keyword,
    English,
}

/// One field.
#[derive(Debug, Deserialize)]
pub struct Field {
    pub path: String,
    #[serde(rename = "type")]
    pub ty: FieldType,
    min: Option<i64>,
    max: Option<i64>,
    #[serde(default)]
    pub analyzer: Analyzer,
    pub search_analyzer: Option<Analyzer>,
    ignore_above: Option<usize>,
    null_value: Option<Value>,
    #[serde(default)]
    formats: Vec<String>,
}

/// A value as a field stores it.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar<'a> {
    Text(Cow<'a, str>),
    Int(i64),
    Float(f64),
}

#[derive(Deserialize)]
struct Stored {
    #[serde(default)]
    fields: Vec<Field>,
    #[serde(default)]
    objects: Vec<String>,
    #[serde(default)]
    ignored: Vec<String>,
}

enum Place {
    Fields(Vec<usize>),
    Object,
    Ignored,
}

/// The fields of an index. They are named by their positions, and only ever appended.
pub struct Mapping {
    pub(super) fields: Vec<Field>,
    places: Map<String, Place>,
}

/// The parts of a document that its mapping rejects or does not name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Finding {
    /// The first violation.
    pub error: Option<String>,
    /// The paths without a field, each with its first value as JSON.
    pub unmapped: Map<String, String>,
}

impl Mapping {
    /// Parses the JSON of a table's `phantom.search_mapping`.
    ///
    /// # Errors
    /// `22023` if it is no mapping.
    pub fn parse(text: &str) -> Result<Self> {
        let stored: Stored = serde_json::from_str(text)
            .map_err(|error| bad_request(format!("invalid search mapping: {error}")))?;
        if stored.fields.len() > FIELDS_MAX {
            return Err(bad_request(format!("a search mapping has at most {FIELDS_MAX} fields")));
        }
        let mut places: Map<_, _> =
            stored.objects.into_iter().map(|it| (it, Place::Object)).collect();
        places.extend(stored.ignored.into_iter().map(|path| (path, Place::Ignored)));
        for (at, field) in stored.fields.iter().enumerate() {
            let place = places.entry(field.path.clone()).or_insert(Place::Fields(Vec::new()));
            if let Place::Fields(fields) = place {
                fields.push(at);
            }
        }
        Ok(Self { fields: stored.fields, places })
    }

    pub(super) fn field(&self, at: usize) -> Result<&Field> {
        self.fields.get(at).ok_or_else(|| bad_request(format!("the mapping has no field {at}")))
    }

    /// Checks a document without indexing it.
    pub fn check(&self, source: &[u8]) -> Finding {
        self.read(source, &mut |_, _| {})
    }

    /// Passes each valid value of a document to `emit`, with its field.
    pub(super) fn read(&self, source: &[u8], emit: &mut dyn FnMut(usize, Scalar<'_>)) -> Finding {
        let mut walk =
            Walk { mapping: self, path: String::new(), emit, finding: Finding::default() };
        match serde_json::from_slice(source) {
            Ok(Value::Object(members)) => walk.members(&members),
            Ok(_) => walk.refuse("failed to parse: a document must be a JSON object".to_owned()),
            Err(error) => walk.refuse(format!("failed to parse: {error}")),
        }
        walk.finding
    }
}

struct Walk<'a> {
    mapping: &'a Mapping,
    path: String,
    emit: &'a mut dyn FnMut(usize, Scalar<'_>),
    finding: Finding,
}

impl Walk<'_> {
    fn refuse(&mut self, message: String) {
        self.finding.error.get_or_insert(message);
    }

    fn members(&mut self, members: &serde_json::Map<String, Value>) {
        let length = self.path.len();
        for (name, value) in members {
            if name.split('.').any(|part| part.trim().is_empty()) {
                self.refuse(format!(
                    "failed to parse: the field name [{name}] is empty or has an empty part"
                ));
                continue;
            }
            if length > 0 {
                self.path.push('.');
            }
            self.path.push_str(name);
            self.value(self.mapping.places.get(&self.path), value);
            self.path.truncate(length);
        }
    }

    fn value(&mut self, place: Option<&Place>, value: &Value) {
        match (place, value) {
            (Some(Place::Ignored), _) | (None | Some(Place::Object), Value::Null) => {}
            (_, Value::Array(values)) => values.iter().for_each(|value| self.value(place, value)),
            (None | Some(Place::Object), Value::Object(members)) => self.members(members),
            (Some(Place::Fields(fields)), _) => fields.iter().for_each(|at| self.field(*at, value)),
            (Some(Place::Object), _) => self.refuse(format!(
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

    fn field(&mut self, at: usize, value: &Value) {
        let field = &self.mapping.fields[at];
        let Some(value) = Some(value).filter(|it| !it.is_null()).or(field.null_value.as_ref())
        else {
            return;
        };
        if field.is_ignored(value) {
            return;
        }
        match field.convert(value) {
            Some(scalar) => (self.emit)(at, scalar),
            None => self.refuse(format!(
                "failed to parse field [{}] of type [{}]",
                field.path,
                field.type_name()
            )),
        }
    }
}

impl Field {
    fn type_name(&self) -> String {
        match (self.ty, self.max) {
            (FieldType::Long, Some(..=0x7F)) => "byte".to_owned(),
            (FieldType::Long, Some(..=0x7FFF)) => "short".to_owned(),
            (FieldType::Long, Some(..=0x7FFF_FFFF)) => "integer".to_owned(),
            (ty, _) => format!("{ty:?}").to_lowercase(),
        }
    }

    fn is_ignored(&self, value: &Value) -> bool {
        let Value::String(text) = value else { return false };
        match self.ty {
            FieldType::Keyword => self
                .ignore_above
                .is_some_and(|most| text.len() > most && text.encode_utf16().count() > most),
            FieldType::Long | FieldType::Double | FieldType::Float => text.is_empty(),
            FieldType::Text | FieldType::Boolean | FieldType::Date => false,
        }
    }

    /// Converts a value of a document, with OpenSearch's coercions.
    fn convert<'v>(&self, value: &'v Value) -> Option<Scalar<'v>> {
        let real = || value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
        Some(match self.ty {
            FieldType::Text | FieldType::Keyword => Scalar::Text(match value {
                Value::String(text)
                    if self.ty == FieldType::Keyword && text.len() > KEYWORD_BYTES_MAX =>
                {
                    return None;
                }
                Value::String(text) => Cow::Borrowed(text),
                Value::Number(_) | Value::Bool(_) => Cow::Owned(value.to_string()),
                _ => return None,
            }),
            FieldType::Long => {
                let exact = value.as_i64().or_else(|| value.as_str()?.trim().parse().ok());
                let allowed = self.min.unwrap_or(i64::MIN)..=self.max.unwrap_or(i64::MAX);
                Scalar::Int(exact.or_else(|| truncated(real()?)).filter(|it| allowed.contains(it))?)
            }
            FieldType::Double => Scalar::Float(real().filter(|it| it.is_finite())?),
            FieldType::Float => {
                Scalar::Float(Some(f64::from(real()? as f32)).filter(|it| it.is_finite())?)
            }
            FieldType::Boolean => Scalar::Int(match (value.as_bool(), value.as_str()) {
                (Some(true), _) | (_, Some("true")) => 1,
                (Some(false), _) | (_, Some("false" | "")) => 0,
                _ => return None,
            }),
            FieldType::Date if self.formats.is_empty() => {
                Scalar::Int(date_ms("iso", value).or_else(|| date_ms("epoch_millis", value))?)
            }
            FieldType::Date => Scalar::Int(self.formats.iter().find_map(|it| date_ms(it, value))?),
        })
    }

    /// Converts a value of a request, which has the type that the field stores.
    pub(super) fn operand<'v>(&self, value: &'v Value) -> Result<Scalar<'v>> {
        let scalar = match self.ty {
            FieldType::Text | FieldType::Keyword => {
                value.as_str().map(|it| Scalar::Text(it.into()))
            }
            FieldType::Double | FieldType::Float => value.as_f64().map(Scalar::Float),
            FieldType::Long | FieldType::Boolean | FieldType::Date => {
                value.as_i64().map(Scalar::Int)
            }
        };
        scalar.ok_or_else(|| {
            bad_request(format!(
                "{value} is no value of field [{}] of type [{}]",
                self.path,
                self.type_name()
            ))
        })
    }
}

fn truncated(real: f64) -> Option<i64> {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    (-LIMIT..LIMIT).contains(&real).then_some(real as i64)
}

/// A date in one format, in Unix milliseconds.
fn date_ms(format: &str, value: &Value) -> Option<i64> {
    let real = || value.as_f64().or_else(|| value.as_str()?.parse().ok());
    let (date, time, offset) = match format {
        "epoch_millis" => return value.as_i64().or_else(|| truncated(real()?)),
        "epoch_second" => return truncated((real()? * 1e3).round()),
        "iso" => iso_date(value.as_str()?)?,
        _ => {
            let parsed = strtime::parse(format, value.as_str()?).ok()?;
            let first = || Date::new(parsed.year()?, parsed.month().unwrap_or(1), 1).ok();
            let date = if parsed.day().is_some() { parsed.to_date().ok() } else { first() };
            (date?, parsed.to_time().ok(), parsed.offset())
        }
    };
    let instant =
        offset.unwrap_or(Offset::UTC).to_timestamp(date.to_datetime(time.unwrap_or_default()));
    Some(instant.ok()?.as_nanosecond().div_euclid(1_000_000) as i64)
}

/// `strict_date_optional_time`: a year, a month, a day, or a day with a time.
fn iso_date(text: &str) -> Option<(Date, Option<Time>, Option<Offset>)> {
    let whole: Cow<'_, str> = match text.as_bytes() {
        [_, _, _, _] => format!("{text}-01-01").into(),
        [_, _, _, _, b'-', _, _] => format!("{text}-01").into(),
        [_, _, _, _, b'-', _, _, b'-', _, _] | [_, _, _, _, b'-', _, _, b'-', _, _, b'T', ..] => {
            text.into()
        }
        _ => return None,
    };
    let pieces = Pieces::parse(&*whole).ok()?;
    Some((pieces.date(), pieces.time(), pieces.to_numeric_offset()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(source: &str) -> (Vec<String>, Finding) {
        let mapping = Mapping::parse(
            r#"{"fields": [{"path": "a.n", "type": "long", "max": 127}, {"path": "at", "type": "date"},
                           {"path": "k", "type": "keyword", "ignore_above": 2, "null_value": "-"}],
                "objects": ["a"], "ignored": ["blob"]}"#,
        );
        let mut values = Vec::new();
        let finding = mapping
            .unwrap()
            .read(source.as_bytes(), &mut |at, it| values.push(format!("{at} {it:?}")));
        (values, finding)
    }

    #[test]
    fn values_are_coerced_and_flattened() {
        let source = r#"{"a": [{"n": "7"}, {"n": 1.9}], "a.n": 3, "at": ["1970-01-02", 5, "1970-01-01T01:00+01:00"],
                         "k": ["ab", "abc", null], "blob": {"x": 1}, "new": {"x": [null, true]}}"#;
        let (values, finding) = read(source);
        let expected =
            ["0 Int(7)", "0 Int(1)", "0 Int(3)", "1 Int(86400000)", "1 Int(5)", "1 Int(0)"];
        assert_eq!(values, [&expected[..], &["2 Text(\"ab\")", "2 Text(\"-\")"]].concat());
        assert_eq!(
            (finding.error, finding.unmapped),
            (None, [("new.x".into(), "true".into())].into())
        );
    }

    #[test]
    fn a_document_that_breaks_its_mapping_is_named() {
        for (source, error) in [
            (r#"{"a": {"n": 128}}"#, "field [a.n] of type [byte]"),
            (r#"{"a": 1}"#, "object mapping for [a]"),
            (r#"{"at": "2023-02-29"}"#, "field [at] of type [date]"),
            (r#"{"k": {}}"#, "field [k] of type [keyword]"),
            ("[1]", "must be a JSON object"),
            ("{", "EOF"),
        ] {
            assert!(read(source).1.error.unwrap().contains(error), "{source}");
        }
    }
}
