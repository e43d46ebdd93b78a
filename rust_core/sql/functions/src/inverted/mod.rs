//! The operator classes of inverted indexes.
//!
//! An *item* is a searchable piece of a value, such as an element of an array. A class is two pure
//! functions: from a value to its items, and from a condition to the items that a matching value
//! must have. A search only proposes rows, so it may find too many, but never too few.
//!
//! Indexes store items. The items of a value must never change within one `VERSION`.

mod documents;
mod paths;
mod search;

use phantom_base::Result;
use phantom_text::characters::lower;
use phantom_text::query::{Node, Operator};
use phantom_text::trigram::{self, Trigram};
use phantom_text::vector::Vector;
use phantom_types::codec::key::{after_prefix, encode_column};
use phantom_types::json::Json;
use phantom_types::packed::address::Address;
use phantom_types::packed::query_of;
use phantom_types::{Array, Datum, EvalContext, ValueRef};
pub use search::Search;

use crate::builtins::extensions::pg_trgm::{Measure, trigrams};

/// The version of the functions from values to items, which each index records.
pub const VERSION: u8 = 1;

/// Longer items are cut to this many bytes.
pub const ITEM_BYTES_MAX: usize = 256;

/// The item of an array without elements. No element has it, since no key is empty.
const EMPTY: Vec<u8> = Vec::new();

/// An operator class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// `jsonb_ops`: the keys and scalars of a document, or of an `hstore`.
    Jsonb,
    /// `jsonb_path_ops`: a hash of each scalar with the keys that lead to it.
    JsonbPath,
    /// `array_ops`: the elements of an array.
    Array,
    /// `gin_trgm_ops` and `gist_trgm_ops`: the trigrams of a text.
    Trigram,
    /// `tsvector_ops`: the lexemes of a `tsvector`.
    Lexeme,
    /// `inet_ops`: the network of an address.
    Network,
    /// `gist_ltree_ops`: a path and its ancestors.
    Path,
    /// `hash`, `brin` and `btree_gin`: the value's key. The planner derives the spans of keys.
    Value,
}

/// A condition between an indexed value and an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Test {
    class: Class,
    strategy: Strategy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strategy {
    Contains,
    IsContained,
    Overlaps,
    Equals,
    HasKey,
    HasAnyKey,
    HasAllKeys,
    Like,
    Matches,
    IsSimilar(Measure),
}

impl Class {
    /// The distinct items of a value, sorted.
    pub fn items(self, value: &Datum, cx: &EvalContext) -> Result<Vec<Vec<u8>>> {
        cx.meter.spend(value.heap_bytes())?;
        let mut items = match (self, value) {
            (Self::Value, _) => vec![key_of(value)],
            (Self::Jsonb, Datum::Jsonb(bytes)) => documents::keys_and_scalars(Json::new(bytes)),
            (Self::Jsonb, Datum::Packed(_, hstore)) => {
                documents::keys_and_scalars(Json::new(hstore))
            }
            (Self::JsonbPath, Datum::Jsonb(bytes)) => documents::paths(Json::new(bytes)),
            (Self::Array, Datum::Array(array)) if array.is_empty() => vec![EMPTY],
            (Self::Array, Datum::Array(array)) => elements(array).map(key_of).collect(),
            (Self::Trigram, Datum::Text(_)) => of_trigrams(trigrams(value, cx)?),
            (Self::Lexeme, Datum::Packed(_, bytes)) => {
                Vector::new(bytes).entries().map(|entry| entry.lexeme.to_vec()).collect()
            }
            (Self::Network, Datum::Packed(_, bytes)) => vec![Address::of(bytes).network_key()],
            (Self::Path, Datum::Packed(..)) => paths::items(value),
            (_, Datum::Null) => Vec::new(),
            _ => panic!("{self:?} does not index {value:?}"),
        };
        for item in &mut items {
            item.truncate(ITEM_BYTES_MAX);
        }
        items.sort_unstable();
        items.dedup();
        Ok(items)
    }

    /// The test that an operator's procedure makes, if this class serves it. `is_left` says which
    /// argument is the indexed value.
    pub fn test(self, procedure: u32, is_left: bool) -> Option<Test> {
        // The numbers are the OIDs of the operators' procedures in `pg_proc`.
        let strategy = match (self, procedure, is_left) {
            (Self::Jsonb | Self::JsonbPath, 4046 | 9631, true)
            | (Self::Jsonb | Self::JsonbPath, 4050 | 9635, false)
            | (Self::Network, 929 | 930, true)
            | (Self::Network, 927 | 928, false)
            | (Self::Path, 9316, true)
            | (Self::Path, 9317, false)
            | (Self::Array, 2748, true)
            | (Self::Array, 2749, false) => Strategy::Contains,
            (Self::Jsonb, 4047 | 9632, true) => Strategy::HasKey,
            (Self::Jsonb, 4048 | 9633, true) => Strategy::HasAnyKey,
            (Self::Jsonb, 4049 | 9634, true) => Strategy::HasAllKeys,
            (Self::Array, 2749, true)
            | (Self::Path, 9317 | 9318, true)
            | (Self::Path, 9316 | 9319, false)
            | (Self::Array, 2748, false)
            | (Self::Network, 927 | 928, true)
            | (Self::Network, 929 | 930, false) => Strategy::IsContained,
            (Self::Array, 2747, _) | (Self::Network, 3551, _) => Strategy::Overlaps,
            (Self::Lexeme, 3634, true) | (Self::Lexeme, 3635, false) => Strategy::Matches,
            (Self::Array, 744, _)
            | (Self::Trigram, 67, _)
            | (Self::Network, 920, _)
            | (Self::Path, 9310, _) => Strategy::Equals,
            (Self::Trigram, 850 | 1633 | 9003 | 9715, true) => Strategy::Like,
            (Self::Trigram, 9578, _) => Strategy::IsSimilar(Measure::Whole),
            (Self::Trigram, 9579, false) | (Self::Trigram, 9580, true) => {
                Strategy::IsSimilar(Measure::Word)
            }
            (Self::Trigram, 9581, false) | (Self::Trigram, 9582, true) => {
                Strategy::IsSimilar(Measure::StrictWord)
            }
            _ => return None,
        };
        Some(Test { class: self, strategy })
    }
}

impl Test {
    /// The items that a value must have to pass the test with this operand.
    pub fn search(self, operand: &Datum, cx: &EvalContext) -> Result<Search> {
        let operand_items = || Ok(self.class.items(operand, cx)?.into_iter().map(Search::Item));
        Ok(match (self.strategy, operand) {
            (_, Datum::Null) => Search::NOTHING,
            (Strategy::Contains, _) if self.class == Class::Path => paths::above(operand),
            (Strategy::IsContained, _) if self.class == Class::Path => paths::below(operand)?,
            (Strategy::Matches, Datum::Packed(_, query)) => {
                query_of(query).0.as_ref().map_or(Search::NOTHING, of_query)
            }
            (
                Strategy::Contains | Strategy::IsContained | Strategy::Overlaps,
                Datum::Packed(_, of),
            ) if self.class == Class::Network => networks(Address::of(of), self.strategy),
            (Strategy::Contains, Datum::Array(array)) if array.is_empty() => Search::EVERYTHING,
            (Strategy::Contains | Strategy::Equals, _) => Search::all(operand_items()?),
            (Strategy::IsContained, _) => {
                Search::any(operand_items()?.chain([Search::Item(EMPTY)]))
            }
            (Strategy::Overlaps, _) => Search::any(operand_items()?),
            (Strategy::HasKey, Datum::Text(key)) => Search::item(documents::key(key)),
            (Strategy::HasAnyKey, Datum::Array(keys)) => Search::any(searches_of_keys(keys)),
            (Strategy::HasAllKeys, Datum::Array(keys)) => Search::all(searches_of_keys(keys)),
            (Strategy::Like, Datum::Text(pattern)) => {
                let items = of_trigrams(trigram::of_pattern(&lower(pattern)));
                Search::all(items.into_iter().map(Search::Item))
            }
            (Strategy::IsSimilar(measure), _) => {
                similar(operand_items()?.collect(), measure.threshold(cx))
            }
            _ => panic!("{self:?} does not take {operand:?}"),
        })
    }
}

/// A phrase needs all its lexemes, and a negation none.
fn of_query(node: &Node<'_>) -> Search {
    match node {
        Node::Operand(operand) if operand.is_prefix => Search::span(
            operand.lexeme.as_bytes().to_vec(),
            after_prefix(operand.lexeme.as_bytes()),
        ),
        Node::Operand(operand) => Search::item(operand.lexeme.as_bytes().to_vec()),
        Node::Not(_) => Search::EVERYTHING,
        Node::Binary(Operator::Or, sides) => Search::any(sides.iter().map(of_query)),
        Node::Binary(_, sides) => Search::all(sides.iter().map(of_query)),
    }
}

/// The search for the networks that contain an address, those that it contains, or both.
fn networks(address: Address, strategy: Strategy) -> Search {
    let masks = (0..=address.mask).filter(|_| strategy != Strategy::IsContained);
    let supernets = masks.map(|mask| Search::Item(Address { mask, ..address }.network_key()));
    let last = Address { mask: address.width, ..address.broadcast() };
    let subnets = Search::Span(address.network_key(), after_prefix(&last.network_key()));
    Search::any(supernets.chain((strategy != Strategy::Contains).then_some(subnets)))
}

/// The search for texts that may reach a similarity threshold. A text's similarity is at most the fraction of
/// the operand's trigrams that it has, which gives a minimum number of shared trigrams.
fn similar(trigrams: Vec<Search>, threshold: f64) -> Search {
    let total = trigrams.len();
    let is_enough = |count: &usize| f64::from(*count as f32 / total.max(1) as f32) >= threshold;
    Search::at_least((0..=total).find(is_enough).unwrap_or(total + 1), trigrams)
}

fn key_of<'a>(value: impl Into<ValueRef<'a>>) -> Vec<u8> {
    let mut key = Vec::new();
    encode_column(value, &mut key);
    key
}

/// The elements of an array that are not NULL.
fn elements(array: &Array) -> impl Iterator<Item = ValueRef<'_>> {
    (0..array.len()).map(|at| array.elements().value(at)).filter(|value| !value.is_null())
}

fn searches_of_keys(keys: &Array) -> impl Iterator<Item = Search> {
    elements(keys).filter_map(|key| match key {
        ValueRef::Text(key) => Some(Search::item(documents::key(key))),
        _ => None,
    })
}

fn of_trigrams(trigrams: Vec<Trigram>) -> Vec<Vec<u8>> {
    trigrams.into_iter().map(|trigram| trigram.map(i8::cast_unsigned).to_vec()).collect()
}
