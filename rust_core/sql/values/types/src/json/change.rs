//! Modifying a `jsonb`: `jsonb_set`, `jsonb_insert`, `-` and `#-`.

use phantom_base::{Error, Result, sqlstate};

use super::{Json, Members, View, array, index, object};

/// The change to make at the end of a path.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    /// Sets the value, creating a missing one if the flag is true.
    Set(Json<'a>, bool),
    /// Inserts the value before the element, or after it if the flag is true.
    Insert(Json<'a>, bool),
    /// Removes the value.
    Remove,
}

/// Applies a change at `path`, which must not be empty.
pub fn change(document: Json<'_>, path: &[&str], change: Change<'_>) -> Result<Vec<u8>> {
    let is_empty = matches!(document.view(), View::Array(items) if items.is_empty());
    if is_empty && matches!(change, Change::Remove | Change::Set(_, false)) {
        return Ok(document.bytes().to_vec());
    }
    at_step(document, path, (0, change))
}

fn at_step(
    document: Json<'_>,
    path: &[&str],
    (depth, operation): (usize, Change<'_>),
) -> Result<Vec<u8>> {
    let step = path[depth];
    let is_last = depth + 1 == path.len();
    match document.view() {
        View::Object(members) => in_object(members, path, (depth, operation)),
        View::Array(items) => {
            let Some(number) = index(step) else {
                let message =
                    format!("path element at position {} is not an integer: \"{step}\"", depth + 1);
                return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message));
            };
            let count = items.len() as i64;
            let number = i64::from(number);
            // An index out of range can create an element at the start or the end.
            let at = if number < 0 { count + number } else { number };
            let mut elements: Vec<Vec<u8>> =
                items.iter().map(|item| item.bytes().to_vec()).collect();
            let is_there = (0..count).contains(&at);
            let position = at.clamp(0, count) as usize;
            match operation {
                _ if !is_last => {
                    if is_there {
                        let inner = items.get(at).expect("the item exists");
                        elements[position] = at_step(inner, path, (depth + 1, operation))?;
                    }
                }
                Change::Set(value, _) if is_there => elements[position] = value.bytes().to_vec(),
                Change::Set(value, true) => elements.insert(position, value.bytes().to_vec()),
                Change::Insert(value, is_behind) => {
                    let position = position + usize::from(is_behind && is_there);
                    elements.insert(position, value.bytes().to_vec());
                }
                Change::Remove if is_there => drop(elements.remove(position)),
                Change::Set(_, false) | Change::Remove => {}
            }
            Ok(array(&elements))
        }
        _ => Ok(document.bytes().to_vec()),
    }
}

fn in_object(
    members: Members<'_>,
    path: &[&str],
    (depth, operation): (usize, Change<'_>),
) -> Result<Vec<u8>> {
    let step = path[depth];
    let found = members.get(step);
    let mut kept: Vec<(&str, Vec<u8>)> = members
        .iter()
        .filter(|(name, _)| *name != step)
        .map(|(name, value)| (name, value.bytes().to_vec()))
        .collect();

    // Recurse until the last step. A missing key on the way changes nothing.
    let is_last = depth + 1 == path.len();
    let changed = match (found, operation) {
        (Some(inner), _) if !is_last => Some(at_step(inner, path, (depth + 1, operation))?),
        (None, _) if !is_last => None,
        (Some(_), Change::Set(value, _))
        | (None, Change::Set(value, true) | Change::Insert(value, _)) => {
            Some(value.bytes().to_vec())
        }
        (Some(_), Change::Insert(..)) => {
            let message = "cannot replace existing key";
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
                .with_hint("Try using the function jsonb_set to replace key value."));
        }
        (_, Change::Remove) | (None, Change::Set(_, false)) => None,
    };

    kept.extend(changed.map(|value| (step, value)));
    Ok(object(kept))
}

fn reject_scalar(whole: Json<'_>, what: &str) -> Result<()> {
    if !whole.is_scalar() {
        return Ok(());
    }
    Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, format!("cannot {what} scalar")))
}

/// `jsonb - text[]`: removes the members with these keys, or the equal strings from an array.
pub fn without(whole: Json<'_>, names: &[&str]) -> Result<Vec<u8>> {
    reject_scalar(whole, "delete from")?;
    Ok(match whole.view() {
        View::Object(members) => {
            let kept = members.iter().filter(|(name, _)| !names.contains(name));
            object(kept.map(|(name, value)| (name, value.bytes())).collect())
        }
        View::Array(items) => {
            let is_named = |item: &Json<'_>| matches!(item.view(), View::String(text) if names.contains(&text));
            let kept = items.iter().filter(|item| !is_named(item));
            array(&kept.map(Json::bytes).collect::<Vec<_>>())
        }
        _ => unreachable!("scalars were refused"),
    })
}

/// `jsonb - number`
pub fn without_element(whole: Json<'_>, number: i32) -> Result<Vec<u8>> {
    reject_scalar(whole, "delete from")?;
    let View::Array(items) = whole.view() else {
        let message = "cannot delete from object using integer index";
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    };
    let number = i64::from(number);
    let at = if number < 0 { number + items.len() as i64 } else { number };
    let kept = (0..).zip(items.iter()).filter(|(place, _)| *place != at);
    Ok(array(&kept.map(|(_, item)| item.bytes()).collect::<Vec<_>>()))
}

/// `jsonb #- path`
pub fn without_path(whole: Json<'_>, path: &[&str]) -> Result<Vec<u8>> {
    reject_scalar(whole, "delete path in")?;
    if path.is_empty() { Ok(whole.bytes().to_vec()) } else { change(whole, path, Change::Remove) }
}

/// `jsonb_strip_nulls`: removes object members that are null, at any depth.
pub fn without_nulls(whole: Json<'_>) -> Vec<u8> {
    match whole.view() {
        View::Object(members) => {
            let kept = members.iter().filter(|(_, value)| !matches!(value.view(), View::Null));
            object(kept.map(|(name, value)| (name, without_nulls(value))).collect())
        }
        View::Array(items) => array(&items.iter().map(without_nulls).collect::<Vec<_>>()),
        _ => whole.bytes().to_vec(),
    }
}
