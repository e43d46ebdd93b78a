//! One field, and the conversion of JSON values to what it stores.

use std::borrow::Cow;
use std::net::IpAddr;

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_types::TypeId;
use phantom_types::vector::converted;
use serde::Deserialize;
use serde_json::Value;

use super::dates::{DatePattern, read_format};
use crate::search::bad_request;
use crate::search::geo::Point;
use crate::search::text::{Analyzer, VectorField};

/// The limit on the bytes of a keyword, as in Lucene.
const KEYWORD_BYTES_MAX: usize = 32_766;
/// The greatest number of half precision.
const HALF_MAX: f32 = 65_504.0;
pub const NS_PER_MS: i64 = 1_000_000;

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
    GeoPoint,
    Vector,
}

/// One field.
#[derive(Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are options of a stored mapping")]
pub struct Field {
    pub path: String,
    #[serde(rename = "type")]
    pub ty: FieldType,
    min: Option<i64>,
    max: Option<i64>,
    /// The analyzer of a text field, or the normalizer of a keyword.
    #[serde(skip)]
    pub analyzer: Option<Arc<Analyzer>>,
    pub search_analyzer: Option<Value>,
    pub position_increment_gap: Option<u16>,
    ignore_above: Option<usize>,
    pub(super) null_value: Option<Value>,
    #[serde(default)]
    formats: Vec<String>,
    #[serde(default)]
    patterns: Vec<DatePattern>,
    /// Whether a keyword is an IP address. It is stored as the 32 hex digits of its IPv6 form, which sort alike.
    #[serde(default)]
    is_address: bool,
    /// A double is rounded to a multiple of the inverse of this.
    scaling_factor: Option<f64>,
    /// Whether a float is rounded to half precision.
    #[serde(default)]
    is_half: bool,
    /// Whether a date is stored in nanoseconds. Aggregations and scores still use milliseconds.
    #[serde(default)]
    pub has_nanos: bool,
    pub vector: Option<VectorField>,
    /// The paths of the fields that also get its values.
    #[serde(default)]
    pub(super) copy_to: Vec<String>,
    #[serde(default)]
    pub(super) ignore_malformed: bool,
    #[serde(skip)]
    pub level: usize,
    /// The options that determine the field's stored values.
    #[serde(skip)]
    pub definition: String,
}

/// A value as a field stores it.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar<'a> {
    Text(Cow<'a, str>),
    Int(i64),
    Float(f64),
    Vector(Vec<f32>),
}

impl Field {
    /// Whether it has postings.
    pub fn is_textual(&self) -> bool {
        matches!(self.ty, FieldType::Text | FieldType::Keyword)
    }

    /// The analyzer of a text field, if it can give several terms for one word.
    pub fn expanding_analyzer(&self) -> Option<&Analyzer> {
        self.analyzer
            .as_deref()
            .filter(|analyzer| self.ty == FieldType::Text && analyzer.can_expand())
    }

    /// Whether an array is one value, rather than several.
    pub(super) fn is_one_value(&self, array: &[Value]) -> bool {
        self.ty == FieldType::Vector
            || self.ty == FieldType::GeoPoint && array.first().is_some_and(Value::is_number)
    }

    pub(super) fn type_name(&self) -> String {
        match (self.ty, self.max) {
            _ if self.is_address => "ip".to_owned(),
            _ if self.scaling_factor.is_some() => "scaled_float".to_owned(),
            _ if self.is_half => "half_float".to_owned(),
            _ if self.has_nanos => "date_nanos".to_owned(),
            (FieldType::GeoPoint, _) => "geo_point".to_owned(),
            (FieldType::Long, Some(..=0x7F)) => "byte".to_owned(),
            (FieldType::Long, Some(..=0x7FFF)) => "short".to_owned(),
            (FieldType::Long, Some(..=0x7FFF_FFFF)) => "integer".to_owned(),
            (ty, _) => format!("{ty:?}").to_lowercase(),
        }
    }

    pub(super) fn is_ignored(&self, value: &Value) -> bool {
        let Value::String(text) = value else { return false };
        match self.ty {
            FieldType::Keyword => self
                .ignore_above
                .is_some_and(|most| text.len() > most && text.encode_utf16().count() > most),
            FieldType::Long | FieldType::Double | FieldType::Float => text.is_empty(),
            _ => false,
        }
    }

    /// Converts a value of a document, with OpenSearch's coercions.
    pub(super) fn convert<'v>(&self, value: &'v Value) -> Option<Scalar<'v>> {
        let real = || value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
        Some(match self.ty {
            FieldType::Keyword if self.is_address => {
                let address = match value.as_str()?.parse().ok()? {
                    IpAddr::V4(address) => address.to_ipv6_mapped(),
                    IpAddr::V6(address) => address,
                };
                Scalar::Text(format!("{:032x}", address.to_bits()).into())
            }
            FieldType::Text => Scalar::Text(text_of(value)?),
            FieldType::Keyword => {
                let mut text = text_of(value)?;
                if let Some(normalizer) = &self.analyzer {
                    let normalized = normalizer.tokens(&text).ok()?.pop()?.text.into_owned();
                    text = normalized.into();
                }
                Scalar::Text(Some(text).filter(|keyword| keyword.len() <= KEYWORD_BYTES_MAX)?)
            }
            FieldType::GeoPoint if self.ignore_malformed => {
                Scalar::Int(Point::read_wrapped(value)?.encode())
            }
            FieldType::GeoPoint => Scalar::Int(Point::read(value)?.encode()),
            FieldType::Vector => Scalar::Vector(self.vector?.read(value.as_array()?)?),
            FieldType::Long => {
                let exact = value.as_i64().or_else(|| value.as_str()?.trim().parse().ok());
                let allowed = self.min.unwrap_or(i64::MIN)..=self.max.unwrap_or(i64::MAX);
                Scalar::Int(
                    exact
                        .or_else(|| truncated(real()?))
                        .filter(|number| allowed.contains(number))?,
                )
            }
            FieldType::Double => {
                let real = real()?;
                let scaled =
                    self.scaling_factor.map(|factor| (real * factor + 0.5).floor() / factor);
                Scalar::Float(Some(scaled.unwrap_or(real)).filter(|number| number.is_finite())?)
            }
            FieldType::Float if self.is_half => {
                let single = real()? as f32;
                let half = converted(single, TypeId::HALFVEC);
                Scalar::Float((half.abs() <= HALF_MAX).then_some(half.into())?)
            }
            FieldType::Float => {
                Scalar::Float(Some(f64::from(real()? as f32)).filter(|number| number.is_finite())?)
            }
            FieldType::Boolean => Scalar::Int(match (value.as_bool(), value.as_str()) {
                (Some(true), _) | (_, Some("true")) => 1,
                (Some(false), _) | (_, Some("false" | "")) => 0,
                _ => return None,
            }),
            FieldType::Date if self.has_nanos => Scalar::Int(self.date_ns(&text_of(value)?)?),
            FieldType::Date => Scalar::Int(self.date_ms(&text_of(value)?)?),
        })
    }

    /// Reads a date by the first alternative of the field's format that fits. A number counts as its text.
    fn date_ms(&self, text: &str) -> Option<i64> {
        let exact = self.patterns.iter().find_map(|pattern| pattern.read(text));
        if exact.is_some() || self.ignore_malformed && !self.patterns.is_empty() {
            return exact;
        }
        if self.formats.is_empty() {
            return read_format("iso", text).or_else(|| read_format("epoch_millis", text));
        }
        self.formats.iter().find_map(|format| read_format(format, text))
    }

    /// Like `date_ms`, in nanoseconds, which reach from 1970 to 2262.
    fn date_ns(&self, text: &str) -> Option<i64> {
        let (pattern, ms) =
            self.patterns.iter().find_map(|candidate| Some((candidate, candidate.read(text)?)))?;
        let ns = ms.checked_mul(NS_PER_MS)?.checked_add(pattern.finer_ns(text).unwrap_or(0))?;
        (ns >= 0 && !text.starts_with("-0.")).then_some(ns)
    }

    /// Converts a value of a request, which has the type that the field stores.
    pub fn operand<'v>(&self, value: &'v Value) -> Result<Scalar<'v>> {
        let scalar = match self.ty {
            FieldType::Text | FieldType::Keyword => {
                value.as_str().map(|text| Scalar::Text(text.into()))
            }
            FieldType::Double | FieldType::Float => value.as_f64().map(Scalar::Float),
            FieldType::Long | FieldType::Boolean | FieldType::Date => {
                value.as_i64().map(Scalar::Int)
            }
            FieldType::GeoPoint | FieldType::Vector => None,
        };
        scalar.ok_or_else(|| {
            bad_request(format!(
                "{value} is not a valid value for field [{}] of type [{}]",
                self.path,
                self.type_name()
            ))
        })
    }
}

fn text_of(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Number(_) | Value::Bool(_) => Some(Cow::Owned(value.to_string())),
        _ => None,
    }
}

pub(super) fn truncated(real: f64) -> Option<i64> {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    (-LIMIT..LIMIT).contains(&real).then_some(real as i64)
}
