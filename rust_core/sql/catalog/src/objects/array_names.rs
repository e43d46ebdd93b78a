//! The names of the array types of users' types and tables.
//!
//! No descriptor stores them. An array type takes its element's name after as many underscores as make it free, cut
//! to the length of an identifier. It gives that name up to a later type. So the names follow from repeating the
//! creation of the few types that compete for them.

use phantom_base::Map;
use phantom_types::FIRST_USER_OID;

use super::CatalogSnapshot;

/// The length limit of an identifier.
const NAME_BYTES_MAX: usize = 63;
/// Types compete if their names agree in this many bytes after their leading underscores. That leaves room for seven.
const STEM_BYTES_MAX: usize = 56;

fn cut(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// The number of a name's leading underscores, and the part that all its competitors share.
fn split(name: &str) -> (usize, &str) {
    let rest = name.trim_start_matches('_');
    (name.len() - rest.len(), cut(rest, STEM_BYTES_MAX))
}

/// The names that the array of a type may take, in the order of preference.
fn candidates(name: &str) -> impl Iterator<Item = String> {
    (1..NAME_BYTES_MAX)
        .map(move |count| cut(&("_".repeat(count) + name), NAME_BYTES_MAX).to_owned())
}

impl CatalogSnapshot {
    /// The names that a cut could make equal to one, in any schema. A short name stands only for itself.
    pub fn names_like(&self, name: &str) -> Vec<String> {
        let (underscores, stem) = split(name);
        if stem.len() + char::MAX.len_utf8() <= STEM_BYTES_MAX {
            return vec![name.to_owned()];
        }
        let found = self.names_starting_with(&name[..underscores + stem.len()]);
        found.filter(|name| split(name).1 == stem).map(str::to_owned).collect()
    }

    /// The OID of the user's type, or of the table with a row type, that has a name.
    fn element_named(&self, schema: &str, name: &str) -> Option<u32> {
        let table = || {
            self.table(schema, name).filter(|table| table.sequence.is_none()).map(|table| table.oid)
        };
        let oid = self.user_type(schema, name).map(|ty| ty.oid).or_else(table);
        oid.filter(|oid| *oid >= FIRST_USER_OID)
    }

    /// The names of the types whose arrays compete with that of a name, by OID.
    fn competitors(&self, schema: &str, name: &str) -> Map<u32, String> {
        let (mut longest, stem) = split(name);
        let mut types = Map::new();
        for underscores in 0..NAME_BYTES_MAX {
            // Each type takes two names, so a type beyond them all competes with none.
            if underscores > longest + 2 * types.len() {
                break;
            }
            for name in self.names_like(&("_".repeat(underscores) + stem)) {
                if let Some(oid) = self.element_named(schema, &name) {
                    types.insert(oid, name);
                    longest = longest.max(underscores);
                }
            }
        }
        types
    }

    /// The names of the array types that compete with that of a name, by the OIDs of their elements.
    pub fn array_names(&self, schema: &str, name: &str) -> Map<u32, String> {
        // The element of the array that has each name, unless the name is an element's own.
        let mut taken: Map<String, Option<u32>> = Map::new();
        let mut names = Map::new();
        for (oid, name) in self.competitors(schema, name) {
            let displaced = taken.insert(name.clone(), None).flatten();
            for element in displaced.into_iter().chain([oid]) {
                // PostgreSQL refuses a type for whose array no name is left. Here it shares the first.
                let free = candidates(&name).find(|candidate| !taken.contains_key(candidate));
                let chosen = free.or_else(|| candidates(&name).next()).unwrap_or_default();
                taken.entry(chosen.clone()).or_insert(Some(element));
                names.insert(element, chosen);
            }
        }
        names
    }

    /// The OID of the user's type or table whose array type has a name.
    pub fn array_element(&self, schema: &str, name: &str) -> Option<u32> {
        if !name.starts_with('_') {
            return None;
        }
        self.array_names(schema, name)
            .into_iter()
            .find(|(_, array_name)| array_name == name)
            .map(|(oid, _)| oid)
    }
}
