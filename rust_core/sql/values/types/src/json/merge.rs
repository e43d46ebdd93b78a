//! Containment (`@>`) and concatenation (`||`) of `jsonb` values.

use phantom_base::Result;
use phantom_memory::Meter;

use super::{Json, View, array, object};

/// Whether `whole` contains `part` structurally. Array elements match in any order, and an array
/// contains a scalar that is one of its elements.
pub fn contains(whole: Json<'_>, part: Json<'_>, meter: &Meter) -> Result<bool> {
    match (whole.view(), part.view()) {
        (View::Array(items), _) if part.is_scalar() => is_among(items.iter(), part, meter),
        _ => contains_nested(whole, part, meter),
    }
}

fn is_among<'a>(
    mut items: impl ExactSizeIterator<Item = Json<'a>>,
    part: Json<'_>,
    meter: &Meter,
) -> Result<bool> {
    meter.spend(items.len())?;
    Ok(items.any(|item| item.is_scalar() && item.compare(part).is_eq()))
}

fn contains_nested(whole: Json<'_>, part: Json<'_>, meter: &Meter) -> Result<bool> {
    match (whole.view(), part.view()) {
        (View::Object(whole), View::Object(part)) => {
            for (name, value) in part.iter() {
                let found = whole.get(name);
                if !found.map_or(Ok(false), |found| contains_nested(found, value, meter))? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (View::Array(whole), View::Array(part)) => {
            for wanted in part.iter() {
                let mut is_there = false;
                if wanted.is_scalar() {
                    is_there = is_among(whole.iter(), wanted, meter)?;
                } else {
                    for item in whole.iter().filter(|item| !item.is_scalar()) {
                        meter.spend(1)?;
                        is_there = is_there || contains_nested(item, wanted, meter)?;
                    }
                }
                if !is_there {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        _ => Ok(whole.is_scalar() && part.is_scalar() && whole.compare(part).is_eq()),
    }
}

/// Merges two objects, or concatenates two arrays. Otherwise, a non-array counts as a one-element
/// array.
pub fn concat(left: Json<'_>, right: Json<'_>) -> Vec<u8> {
    if let (View::Object(left), View::Object(right)) = (left.view(), right.view()) {
        let members = left.iter().chain(right.iter());
        return object(members.map(|(name, value)| (name, value.bytes())).collect());
    }
    let mut elements = Vec::new();
    for side in [left, right] {
        match side.view() {
            View::Array(items) => elements.extend(items.iter().map(Json::bytes)),
            _ => elements.push(side.bytes()),
        }
    }
    array(&elements)
}
