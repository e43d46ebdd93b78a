//! The items of `jsonb` documents.

use phantom_types::ValueRef;
use phantom_types::codec::key::encode_column;
use phantom_types::json::{Json, View};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The first byte of an item.
const KEY: u8 = 1;
const NULL: u8 = 2;
const BOOL: u8 = 3;
const NUMBER: u8 = 4;
const STRING: u8 = 5;

/// The item of an object's key.
pub(super) fn key(name: &str) -> Vec<u8> {
    [&[KEY], name.as_bytes()].concat()
}

/// The item of a scalar. Equal numbers have the same one, whatever their scale.
fn scalar(value: &View<'_>) -> Vec<u8> {
    match value {
        View::Bool(value) => vec![BOOL, u8::from(*value)],
        View::String(text) => [&[STRING], text.as_bytes()].concat(),
        View::Number(number) => {
            let mut item = vec![NUMBER];
            encode_column(ValueRef::Numeric(number), &mut item);
            item
        }
        _ => vec![NULL],
    }
}

/// The items of `jsonb_ops`. A string that is no member of an object counts as a key, since `?`
/// finds it too.
pub(super) fn keys_and_scalars(document: Json<'_>) -> Vec<Vec<u8>> {
    let (mut items, mut pending) = (Vec::new(), vec![(document, false)]);
    while let Some((value, is_member)) = pending.pop() {
        match value.view() {
            View::Array(elements) => {
                pending.extend(elements.iter().map(|element| (element, false)));
            }
            View::Object(members) => {
                items.extend(members.iter().map(|(name, _)| key(name)));
                pending.extend(members.iter().map(|(_, value)| (value, true)));
            }
            View::String(text) if !is_member => items.push(key(text)),
            other => items.push(scalar(&other)),
        }
    }
    items
}

/// The items of `jsonb_path_ops`. Positions in arrays are no part of a path.
pub(super) fn paths(document: Json<'_>) -> Vec<Vec<u8>> {
    let (mut items, mut pending) = (Vec::new(), vec![(document, 0)]);
    while let Some((value, path)) = pending.pop() {
        match value.view() {
            View::Array(elements) => pending.extend(elements.iter().map(|element| (element, path))),
            View::Object(members) => {
                let below = |name: &str| xxh3_64_with_seed(name.as_bytes(), path);
                pending.extend(members.iter().map(|(name, value)| (value, below(name))));
            }
            other => items.push(xxh3_64_with_seed(&scalar(&other), path).to_be_bytes().to_vec()),
        }
    }
    items
}
