//! Types, operators and functions of PostgreSQL 15 that are not implemented here.
//!
//! Using one reports "not supported" instead of "does not exist".
//!
//! These operators and overloads compete with ours in overload resolution, and can win or cause
//! ambiguity. Otherwise `date + $1` would resolve to its only candidate, `date + integer`, and the
//! client would get a different type than from PostgreSQL, or a result instead of an error.
//!
//! The lists are sorted extracts of PostgreSQL 15's catalogs. They include the implemented entries,
//! so they do not change as we implement more.
//!
//! - `operators.txt`: one line per `pg_operator` row: name, left operand or `none`, right operand.
//! - `overloads.txt`: one line per overloaded function or aggregate of `pg_proc`: name, arguments.
//!   Those that take `internal` are omitted, since no statement can call them.
//! - `functions.txt`: the names of all callable functions.
//! - `relations.txt`: one line per system table, view or domain: schema, name.

mod types;

use phantom_types::TypeId;

pub(super) use types::is_foreign_type;
use types::{Foreign, TYPES, named};

const OPERATORS: &str = include_str!("operators.txt");
const OVERLOADS: &str = include_str!("overloads.txt");
const FUNCTIONS: &str = include_str!("functions.txt");
const RELATIONS: &str = include_str!("relations.txt");

/// The signatures of the infix operators with this name.
pub(super) fn infix(name: &str) -> Vec<Vec<TypeId>> {
    let all = lines(OPERATORS, name).map(|words| words.map(type_named).collect::<Vec<_>>());
    all.filter(|operands| operands.len() == 2 && !operands.contains(&NONE)).collect()
}

/// The signatures of the prefix operators with this name.
pub(super) fn prefix(name: &str) -> Vec<Vec<TypeId>> {
    let all = lines(OPERATORS, name).filter_map(|mut words| {
        let is_prefix = words.next() == Some("none");
        is_prefix.then(|| words.map(type_named).collect())
    });
    all.collect()
}

/// The signatures of an overloaded function or aggregate.
pub(super) fn overloads(name: &str) -> Vec<Vec<TypeId>> {
    lines(OVERLOADS, name).map(|words| words.map(type_named).collect()).collect()
}

/// The supported signatures, followed by those of `all` that are unsupported.
pub(super) fn beside(mut ours: Vec<Vec<TypeId>>, all: Vec<Vec<TypeId>>) -> Vec<Vec<TypeId>> {
    let foreign: Vec<_> = all.into_iter().filter(|row| !ours.contains(row)).collect();
    ours.extend(foreign);
    ours
}

/// Whether PostgreSQL 15 has a function of that name.
pub(super) fn is_foreign_function(name: &str) -> bool {
    FUNCTIONS.split_whitespace().any(|known| known == name)
        || phantom_types::support_functions().any(|(known, _)| known == name)
}

/// Whether PostgreSQL 15 has a table, a view or a domain of that name in a system schema.
pub(super) fn is_system_relation(schema: &str, name: &str) -> bool {
    RELATIONS.lines().any(|line| line.split_once(' ') == Some((schema, name)))
}

/// The placeholder for the missing left operand of a prefix operator.
const NONE: TypeId = TypeId(0);

/// The remaining words of each line that starts with `name`.
fn lines<'a>(
    text: &'static str,
    name: &'a str,
) -> impl Iterator<Item = std::str::SplitWhitespace<'static>> + use<'a> {
    let of_name = move |line: &'static str| {
        let rest = line.strip_prefix(name)?;
        (rest.is_empty() || rest.starts_with(' ')).then(|| rest.split_whitespace())
    };
    let from = text.get(first_line(text, name)..).expect("a line begins there");
    from.lines().map_while(of_name)
}

/// The offset of the first line for `name`, or where it would be. This is a binary search, because
/// the lists are long and every operator is looked up.
fn first_line(list: &str, name: &str) -> usize {
    let bytes = list.as_bytes();
    let is_end = |byte: &u8| *byte == b'\n';
    let (mut from, mut to) = (0, bytes.len());
    while from < to {
        let (before, after) = bytes[from..to].split_at((to - from) / 2);
        let begin = from + before.iter().rposition(is_end).map_or(0, |at| at + 1);
        let end =
            from + before.len() + after.iter().position(is_end).map_or(after.len(), |at| at + 1);
        let known = bytes[begin..end].split(u8::is_ascii_whitespace).next();
        if known < Some(name.as_bytes()) {
            from = end;
        } else {
            to = begin;
        }
    }
    from
}

fn type_named(name: &str) -> TypeId {
    match name {
        "none" => return NONE,
        "record" => return TypeId::RECORD,
        // System catalogs store expressions as text here.
        "pg_node_tree" => return TypeId::TEXT,
        _ => {}
    }
    let foreign = named(name).map(|foreign| foreign.ty);
    foreign.or_else(|| TypeId::from_name(name)).expect("the lists name types that are known")
}

fn facts(ty: TypeId) -> Option<&'static Foreign> {
    if TypeId::from_oid(ty.0).is_some() {
        return None; // One of ours, as most are.
    }
    TYPES.iter().find(|foreign| foreign.ty == ty)
}

/// Whether `from` casts implicitly to the unsupported type `ty`; `None` if `ty` is supported.
pub(super) fn takes(ty: TypeId, from: TypeId) -> Option<bool> {
    facts(ty).map(|foreign| from == TypeId::UNKNOWN || foreign.from.contains(&from))
}

/// The category of a supported or unsupported type, and whether it is that category's preferred
/// type.
pub(super) fn category(ty: TypeId) -> (char, bool) {
    facts(ty).map_or_else(|| (ty.category().letter(), ty.is_preferred()), |found| found.category)
}

/// The name in messages of an unsupported type. Only a few array types are listed.
pub(super) fn type_of_oid(oid: u32) -> Option<&'static str> {
    facts(TypeId(oid)).map(|foreign| shown(foreign.ty))
}

/// The name in messages of a supported or unsupported type.
pub(super) fn shown(ty: TypeId) -> &'static str {
    facts(ty).map_or_else(|| ty.sql_name(), |foreign| shown_name(foreign.name))
}

/// The name in messages for a name in `pg_type`.
pub(super) fn shown_name(name: &str) -> &str {
    match name {
        "timetz" => "time with time zone",
        name => name,
    }
}

#[cfg(test)]
mod tests {
    use phantom_types::catalog;

    use super::*;

    #[test]
    fn the_lists_name_types_that_are_known_and_are_sorted() {
        assert!(TYPES.is_sorted_by(|a, b| a.name < b.name));
        for foreign in TYPES {
            assert!(TypeId::from_oid(foreign.ty.0).is_none(), "{} is ours", foreign.name);
            assert_eq!(facts(foreign.ty).map(|found| found.name), Some(foreign.name));
        }
        for (text, words) in [(OPERATORS, 3..=3), (OVERLOADS, 1..=10)] {
            let split = |line: &'static str| line.split_whitespace().collect::<Vec<_>>();
            for line in text.lines() {
                let row = split(line);
                assert!(words.contains(&row.len()), "{line}");
                for name in row.iter().skip(1) {
                    type_named(name);
                }
            }
            assert!(text.lines().map(split).is_sorted_by(|a, b| a < b), "after {words:?}");
        }
    }

    #[test]
    fn all_lines_of_a_name_are_found() {
        for text in [OPERATORS, OVERLOADS] {
            let first = |line: &'static str| line.split_whitespace().next().expect("a name");
            let names = text.lines().map(first).chain(["", "!", "a", "~~~~~", "zzz"]);
            for name in names {
                let all = text.lines().filter(|line| first(line) == name).count();
                assert_eq!(lines(text, name).count(), all, "{name}");
            }
        }
    }

    #[test]
    fn system_relations_are_known_by_schema_and_name() {
        assert!(is_system_relation("pg_catalog", "pg_class"));
        assert!(is_system_relation("information_schema", "sql_identifier"));
        assert!(!is_system_relation("pg_catalog", "tables"));
        assert!(RELATIONS.lines().all(|line| line.split(' ').count() == 2));
    }

    #[test]
    fn the_lists_include_our_operators_and_functions() {
        for row in catalog::OPERATORS.iter().filter(|row| !catalog::is_of_extension(row.oid)) {
            let found = match row.left {
                Some(left) => infix(row.name).contains(&vec![left, row.right]),
                None => prefix(row.name).contains(&vec![row.right]),
            };
            assert!(found, "{row:?}");
        }
        // The lists are PostgreSQL's: they lack unnamed functions, our own and those of Citus.
        let is_other = |name: &str| {
            ["phantom_", "phantom.", "citus_", "get_shard_id_", "column_"]
                .iter()
                .any(|it| name.starts_with(it))
        };
        let is_named = |name: &str| !name.is_empty() && !name.contains(' ') && !is_other(name);
        let named = catalog::PROCEDURES
            .iter()
            .filter(|row| is_named(row.name) && !catalog::is_of_extension(row.oid));
        let aggregates =
            phantom_agg::AGGREGATES.iter().filter(|row| !catalog::is_of_extension(row.oid));
        let ours = named.map(|row| (row.name, row.args));
        for (name, args) in ours.chain(aggregates.map(|row| (row.name, row.args))) {
            let overloads = overloads(name);
            assert!(overloads.is_empty() || overloads.contains(&args.to_vec()), "{name} {args:?}");
            assert!(is_foreign_function(name), "{name}");
        }
    }
}
