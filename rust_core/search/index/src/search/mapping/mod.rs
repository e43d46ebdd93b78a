//! The fields of an index, and the values that a document has for them.
//!
//! Each object of a `nested` field is a document of its own, in that field's *level*. Level 0 has the rows.
//!
//! ```text
//! field  one field, and the conversion of its values     walk  finds the values of a document
//! dates  the formats of dates
//! ```

mod dates;
mod field;
mod walk;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use serde::Deserialize;
use serde_json::Value;

pub use self::field::{Field, FieldType, NS_PER_MS, Scalar};
pub(super) use self::walk::Event;
use super::bad_request;
use super::text::Analyzer;

/// The limits on the fields of an index, and on those of type `nested`.
const FIELDS_MAX: usize = 1_000;
const NESTED_MAX: usize = 50;

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredMapping {
    fields: Vec<Value>,
    objects: Vec<String>,
    ignored: Vec<String>,
    nested: Vec<String>,
    analyzers: Map<String, Value>,
}

/// The target to which the mapping assigns a path of a document.
enum PathTarget {
    Fields(Vec<usize>),
    Object,
    /// A nested object, with its level.
    Nested(usize),
    Ignored,
}

/// The fields of an index. They and the levels are named by their positions, and only ever appended.
pub struct Mapping {
    pub(super) fields: Vec<Field>,
    places: Map<String, PathTarget>,
    /// For each level, the one that contains it.
    pub(super) parents: Vec<usize>,
    analyzers: Map<String, Arc<Analyzer>>,
}

/// The parts of a document that its mapping rejects or does not name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Finding {
    /// The first violation.
    pub error: Option<String>,
    /// The paths without a field, each with its first value as JSON.
    pub unmapped: Map<String, String>,
}

/// The level of the innermost nested object above a path.
fn level_of(path: &str, nested: &[String]) -> usize {
    let is_above = |outer: &str| path.strip_prefix(outer).is_some_and(|rest| rest.starts_with('.'));
    let above = nested.iter().zip(1..).filter(|(outer, _)| is_above(outer));
    above.max_by_key(|(outer, _)| outer.len()).map_or(0, |(_, level)| level)
}

impl Mapping {
    /// Parses the JSON of a table's `phantom.search_mapping`.
    ///
    /// # Errors
    /// `22023` if the text is not a valid mapping.
    pub fn parse(text: &str) -> Result<Self> {
        let invalid = |error| bad_request(format!("invalid search mapping: {error}"));
        let StoredMapping { fields, objects, ignored, nested, analyzers } =
            serde_json::from_str(text).map_err(invalid)?;
        if fields.len() > FIELDS_MAX || nested.len() > NESTED_MAX {
            return Err(bad_request(format!(
                "a search mapping has at most {FIELDS_MAX} fields and {NESTED_MAX} nested objects"
            )));
        }

        // Register the paths of objects, and compile the named analyzers.
        let mut places: Map<_, _> =
            objects.into_iter().map(|object| (object, PathTarget::Object)).collect();
        places.extend(nested.iter().cloned().zip((1..).map(PathTarget::Nested)));
        places.extend(ignored.into_iter().map(|path| (path, PathTarget::Ignored)));
        let compiled = analyzers
            .iter()
            .map(|(name, definition)| Ok((name.clone(), Analyzer::new(definition)?)));
        let mut mapping = Self {
            fields: Vec::new(),
            places,
            parents: [0]
                .into_iter()
                .chain(nested.iter().map(|object| level_of(object, &nested)))
                .collect(),
            analyzers: compiled.collect::<Result<_>>()?,
        };

        // Resolve each field's analyzer and nesting level. Several fields can share a path.
        for (at, given) in fields.iter().enumerate() {
            let mut field = Field::deserialize(given).map_err(invalid)?;
            let analyzer_name = given.get("analyzer").or(given.get("normalizer"));
            let standard = Value::from("standard");
            let analyzer_name =
                analyzer_name.or((field.ty == FieldType::Text).then_some(&standard));
            field.analyzer =
                analyzer_name.map(|name_or_spec| mapping.analyzer(name_or_spec)).transpose()?;
            field.level = level_of(&field.path, &nested);
            let spec = analyzer_name.and_then(Value::as_str).and_then(|name| analyzers.get(name));
            field.definition = serde_json::json!([given, spec, field.level]).to_string();
            let place = mapping.places.entry(field.path.clone());
            if let PathTarget::Fields(fields) = place.or_insert(PathTarget::Fields(Vec::new())) {
                fields.push(at);
            }
            mapping.fields.push(field);
        }
        Ok(mapping)
    }

    pub(super) fn field(&self, at: usize) -> Result<&Field> {
        self.fields.get(at).ok_or_else(|| bad_request(format!("the mapping has no field {at}")))
    }

    /// The analyzer with a name, or with a definition.
    pub(super) fn analyzer(&self, given: &Value) -> Result<Arc<Analyzer>> {
        let named = given.as_str().and_then(|name| self.analyzers.get(name));
        named.map_or_else(|| Analyzer::new(given), |analyzer| Ok(Arc::clone(analyzer)))
    }

    /// The levels from `inner` up to `outer`, without the latter.
    ///
    /// # Errors
    /// `22023` unless `outer` is `inner`, or contains it.
    pub(super) fn levels_between(&self, mut inner: usize, outer: usize) -> Result<Vec<usize>> {
        let mut levels = Vec::new();
        while inner != outer {
            levels.push(inner);
            let parent = self.parents.get(inner).filter(|_| inner > 0);
            inner = *parent.ok_or_else(|| bad_request("a nested path lies outside its parent"))?;
        }
        Ok(levels)
    }

    /// Checks a document without indexing it.
    pub fn check(&self, source: &[u8]) -> Finding {
        self.read(source, &mut |_| {})
    }

    /// Passes each valid value of a document to `emit`.
    pub(super) fn read(&self, source: &[u8], emit: &mut dyn FnMut(Event<'_>)) -> Finding {
        walk::read(self, source, emit)
    }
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
        let finding = mapping.unwrap().read(source.as_bytes(), &mut |event| {
            if let Event::Value(at, scalar) = event {
                values.push(format!("{at} {scalar:?}"));
            }
        });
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
    fn a_document_that_breaks_its_mapping_is_reported() {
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
