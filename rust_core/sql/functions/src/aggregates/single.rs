//! The states that are a single value: extremes, booleans and the bits of integers.

use phantom_types::{Datum, ValueRef};

use crate::aggregates::registry::Function;

/// Keeps the first, the greater or the lesser value, and the new one on a tie. `heap_bytes` tracks the kept value.
pub(crate) fn keep_extreme(
    state: &mut Datum,
    value: ValueRef<'_>,
    function: Function,
    heap_bytes: &mut usize,
) {
    if value.is_null() {
        return;
    }
    let order = || value.compare(ValueRef::from(&*state));
    let keeps_state = !state.is_null()
        && match function {
            Function::Max => order().is_lt(),
            Function::Min => order().is_gt(),
            _ => true,
        };
    if keeps_state {
        return;
    }
    *heap_bytes = *heap_bytes - text_bytes(ValueRef::from(&*state)) + text_bytes(value);
    *state = value.to_datum();
}

fn text_bytes(value: ValueRef<'_>) -> usize {
    match value {
        ValueRef::Text(text) | ValueRef::Padded(text) => text.len(),
        ValueRef::Bytes(bytes) | ValueRef::Jsonb(bytes) | ValueRef::Packed(_, bytes) => bytes.len(),
        ValueRef::Array(array) => array.size_bytes(),
        _ => 0,
    }
}

pub(crate) fn add_boolean(state: &mut Option<bool>, value: bool, is_and: bool) {
    *state = Some(match *state {
        None => value,
        Some(before) if is_and => before && value,
        Some(before) => before || value,
    });
}

pub(crate) fn add_bits(state: &mut Option<i64>, value: Option<i64>, function: Function) {
    *state = match (*state, value) {
        (Some(a), Some(b)) => Some(match function {
            Function::BitAnd => a & b,
            Function::BitOr => a | b,
            _ => a ^ b,
        }),
        (one, other) => one.or(other),
    };
}
