//! Binds the options of a table that PhantomDB defines: `WITH (..)`, `SET (..)` and `RESET (..)`.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DefElem};
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::KeyPrefixes;

use phantom_binder::bind::{node_of, strings_of};
use phantom_statement::schema::Action;

/// The names of all options: those of `KeyPrefixes` first.
const NAMES: [&str; 3] = [KeyPrefixes::NAMES[0], KeyPrefixes::NAMES[1], "phantom.search_mapping"];

/// An option with its full name, if it is in the namespace `phantom`. `pg_dump` quotes the whole name.
fn phantom_option(option: &protobuf::Node) -> Option<(String, &DefElem)> {
    let Some(Node::DefElem(option)) = node_of(Some(option)) else { return None };
    let name = match option.defnamespace.as_str() {
        "" => option.defname.clone(),
        namespace => format!("{namespace}.{}", option.defname),
    };
    name.starts_with("phantom.").then_some((name, option))
}

/// Whether an option is in the namespace `phantom`.
pub(crate) fn is_phantom_option(option: &protobuf::Node) -> bool {
    phantom_option(option).is_some()
}

/// The position of each option in `NAMES`, and its value if it `has_values`.
fn assignments(
    options: &[protobuf::Node],
    has_values: bool,
) -> Result<Vec<(usize, Option<String>)>> {
    let invalid = |message: String| Error::new(sqlstate::INVALID_PARAMETER_VALUE, message);
    let mut all: Vec<(usize, Option<String>)> = Vec::new();
    for (name, option) in options.iter().filter_map(phantom_option) {
        let Some(at) = NAMES.iter().position(|known| *known == name) else {
            let hint = format!("The options are {}.", NAMES.join(", "));
            return Err(invalid(format!("unrecognized parameter \"{name}\"")).with_hint(hint));
        };
        if all.iter().any(|(other, _)| *other == at) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        all.push(match (node_of(option.arg.as_deref()), has_values) {
            (Some(Node::String(text)), true) => (at, Some(text.sval.clone())),
            // `pg_dump` leaves a value unquoted if it is a plain identifier.
            (Some(Node::TypeName(word)), true) => (at, Some(strings_of(&word.names).join("."))),
            (_, true) => return Err(invalid(format!("{name} takes a string, such as 'user:'"))),
            (None, false) => (at, None),
            (Some(_), false) => {
                let message = "RESET must not include values for parameters";
                return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
            }
        });
    }
    Ok(all)
}

/// The prefixes and the search mapping of a new table.
pub(super) fn of_new_table(options: &[protobuf::Node]) -> Result<(KeyPrefixes, Option<String>)> {
    let mut values = [None, None, None];
    for (at, value) in assignments(options, true)? {
        values[at] = value;
    }
    let [key, follow, mapping] = values;
    Ok((KeyPrefixes { key, follow }, mapping))
}

/// The actions of `SET (..)` if it `has_values`, and of `RESET (..)` otherwise.
pub(super) fn actions(options: &[protobuf::Node], has_values: bool) -> Result<Vec<Action>> {
    let action = |(at, value): (usize, _)| match KeyPrefixes::NAMES.get(at) {
        Some(name) => Action::SetPrefix(name, value),
        None => Action::SetSearchMapping(value),
    };
    Ok(assignments(options, has_values)?.into_iter().map(action).collect())
}
