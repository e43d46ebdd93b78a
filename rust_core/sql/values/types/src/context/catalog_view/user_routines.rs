//! The names of functions and procedures that users have defined.
//!
//! A stored expression calls one by OID, as in `pg_proc."16400"(1)`, so renames and the search path do
//! not affect it.

use std::ops::Range;

use super::CatalogView;
use crate::quoting::quoted;

/// The pseudo-schema in which stored expressions name routines by OID.
pub const STORED_ROUTINE_SCHEMA: &str = "pg_proc";
/// Begins a third part of such a name, which is the time zone that the call runs in. It is a Unicode
/// noncharacter, so that it differs from the routine's own name, which views put there.
pub const STORED_ZONE_PREFIX: char = '\u{FDD2}';

/// The identity of a function or procedure that a user has defined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserRoutine {
    /// Its OID.
    pub oid: u32,
    /// Its schema.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// The OIDs of its input types.
    pub arguments: Vec<u32>,
    /// The SQL word for its kind.
    pub kind: &'static str,
}

/// A part of a routine's definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutinePart {
    /// The CREATE statement.
    Whole,
    /// The parameters with their defaults.
    Parameters,
    /// The parameters as ALTER and DROP take them.
    Identity,
    /// The RETURNS clause.
    Result,
    /// A body that is written as RETURN or BEGIN ATOMIC.
    StandardBody,
    /// The default of a parameter, by its number from 1.
    Default(i32),
}

/// The byte ranges of the routine names in a stored expression, each with its OID. String literals are
/// skipped.
pub fn stored_calls(text: &str) -> Vec<(Range<usize>, u32)> {
    let mut calls = Vec::new();
    if !text.contains(STORED_ROUTINE_SCHEMA) {
        return calls;
    }
    let mut at = 0;
    while let Some(open) = text[at..].find(['\'', '"']).map(|found| at + found) {
        let Some(length) = text[open + 1..].find(&text[open..=open]) else { break };
        at = open + length + 2;
        let head = text[..open]
            .strip_suffix('.')
            .and_then(|before| before.strip_suffix(STORED_ROUTINE_SCHEMA));
        if let (Some(head), Ok(oid)) = (head, text[open + 1..at - 1].parse()) {
            let zone =
                text[at..].strip_prefix(".\"").filter(|part| part.starts_with(STORED_ZONE_PREFIX));
            at += zone.and_then(|part| part.find('"')).map_or(0, |length| length + 3);
            calls.push((head.len()..at, oid));
        }
    }
    calls
}

/// Replaces the OIDs of routines in a stored expression with the names that `name` supplies.
pub fn with_routine_names(text: &str, name: &dyn Fn(u32) -> Option<String>) -> String {
    let mut named = text.to_owned();
    for (range, oid) in stored_calls(text).into_iter().rev() {
        if let Some(name) = name(oid) {
            named.replace_range(range, &name);
        }
    }
    named
}

impl CatalogView {
    /// The user's routine with this OID.
    pub fn user_routine(&self, oid: u32) -> Option<UserRoutine> {
        self.relations.as_ref()?.user_routine(oid)
    }

    /// The users' routines of a name, in a schema or else along the search path. An earlier schema hides
    /// the routines with the same input types in later ones.
    pub(super) fn user_routines(&self, schema: Option<&str>, name: &str) -> Vec<UserRoutine> {
        let Some(relations) = &self.relations else { return Vec::new() };
        let schemas: Vec<&str> = match (schema, &self.path) {
            (Some(schema), _) => vec![schema],
            (None, Some(path)) => {
                path.iter().map(String::as_str).filter(|name| !super::is_temporary(name)).collect()
            }
            (None, None) => vec!["public"],
        };
        let mut found: Vec<UserRoutine> = Vec::new();
        for routine in schemas.into_iter().flat_map(|schema| relations.user_routines(schema, name))
        {
            if found.iter().all(|earlier| earlier.arguments != routine.arguments) {
                found.push(routine);
            }
        }
        found
    }

    /// Whether a routine's unqualified name and its input types resolve to it.
    pub fn is_visible_routine(&self, routine: &UserRoutine) -> bool {
        let is_named = |_, name: &str| name == routine.name;
        let built_in =
            self.procedures.find(&is_named, &|candidate| candidate.arguments == routine.arguments);
        built_in.is_none() && self.user_routines(None, &routine.name).contains(routine)
    }

    /// The name of a user's routine, qualified unless it is visible.
    pub fn user_routine_name(&self, oid: u32) -> Option<String> {
        let routine = self.user_routine(oid)?;
        Some(routine.quoted_name(self.is_visible_routine(&routine)))
    }

    /// The name of a user's routine as `regproc` prints it: qualified unless the name alone resolves to it.
    pub(super) fn user_function_name(&self, oid: u32) -> Option<String> {
        let routine = self.user_routine(oid)?;
        let is_only = self.procedures.oids(&routine.name).is_empty()
            && self.user_routines(None, &routine.name) == [routine.clone()];
        Some(routine.quoted_name(is_only))
    }
}

impl UserRoutine {
    fn quoted_name(&self, is_bare: bool) -> String {
        let name = quoted(&self.name);
        if is_bare { name } else { format!("{}.{name}", quoted(&self.schema)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_named_except_in_quoted_text() {
        let text = r#"(pg_proc."16400"($1, 'pg_proc."16401"') > pg_proc."16402"("it's"))"#;
        assert_eq!(
            with_routine_names(text, &|oid| Some(format!("f{oid}"))),
            r#"(f16400($1, 'pg_proc."16401"') > f16402("it's"))"#
        );
    }
}
