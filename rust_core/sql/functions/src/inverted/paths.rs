//! The items of an `ltree`: each subtree that holds it, and the path itself after `=`.

use phantom_base::Result;
use phantom_types::packed::ltree::pattern::Pattern;
use phantom_types::packed::text_of;
use phantom_types::{Datum, TypeId};

use super::{ITEM_BYTES_MAX, Search};

/// A path and its ancestors, without the empty one. Long ancestors are cut to the path's own item anyway.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    let proper = path.match_indices('.').map(|(at, _)| &path[..at]);
    proper.take_while(|ancestor| ancestor.len() < ITEM_BYTES_MAX).chain([path])
}

fn exact(path: &str) -> Vec<u8> {
    format!("={path}").into_bytes()
}

pub(super) fn items(path: &Datum) -> Vec<Vec<u8>> {
    ancestors(text_of(path)).map(Vec::from).chain([exact(text_of(path))]).collect()
}

/// The search for the ancestors of a path.
pub(super) fn above(path: &Datum) -> Search {
    Search::any(ancestors(text_of(path)).chain([""]).map(|ancestor| Search::item(exact(ancestor))))
}

/// The search for the descendants of a path, or for the matches of an `lquery`.
pub(super) fn below(query: &Datum) -> Result<Search> {
    let root = match query {
        Datum::Packed(TypeId::LQUERY, _) => Pattern::parse(text_of(query))?.root(),
        _ => text_of(query).to_owned(),
    };
    Ok(if root.is_empty() { Search::EVERYTHING } else { Search::item(root.into_bytes()) })
}
