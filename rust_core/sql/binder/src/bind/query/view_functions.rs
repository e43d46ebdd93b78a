//! The functions behind PostgreSQL's system views. Here each is a query of its view.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_ir::bound::JoinTree;

use crate::bind::scope::Scope;
use crate::bind::stored::constants::TextOrigin;
use crate::bind::{Binder, node_of, strings_of};

/// The view and the columns of a function.
fn source(function: &str) -> Option<(&'static str, &'static str)> {
    Some(match function {
        "pg_show_all_settings" => ("pg_settings", "*"),
        "pg_available_extensions" => ("pg_available_extensions", "name, default_version, comment"),
        "pg_available_extension_versions" => (
            "pg_available_extension_versions",
            "name, version, superuser, trusted, relocatable, schema, requires, comment",
        ),
        "pg_timezone_names" => ("pg_timezone_names", "*"),
        "pg_timezone_abbrevs" => ("pg_timezone_abbrevs", "*"),
        "pg_lock_status" => ("pg_locks", "*"),
        "pg_cursor" => ("pg_cursors", "*"),
        "pg_prepared_statement" => ("pg_prepared_statements", "*"),
        _ => return None,
    })
}

/// Binds a call of one of them in FROM; `None` for any other function, and in a definition that is stored.
pub(super) fn bind(
    binder: &mut Binder<'_>,
    range: &protobuf::RangeFunction,
) -> Result<Option<(JoinTree, Scope)>> {
    let [item] = range.functions.as_slice() else { return Ok(None) };
    let Some(Node::List(list)) = node_of(Some(item)) else { return Ok(None) };
    let Some(Node::FuncCall(call)) = node_of(list.items.first()) else { return Ok(None) };
    let ([name] | ["pg_catalog", name]) = strings_of(&call.funcname)[..] else { return Ok(None) };
    let is_plain = call.args.is_empty() && !range.ordinality && range.coldeflist.is_empty();
    let is_stored = matches!(binder.source.origin, TextOrigin::Definition(_));
    let Some((view, columns)) = source(name).filter(|_| is_plain && !is_stored) else {
        return Ok(None);
    };

    let node = phantom_parser::parse(&format!("SELECT {columns} FROM pg_catalog.{view}"))?
        .pop()
        .map(|statement| statement.node);
    let unnamed = protobuf::Alias { aliasname: name.to_owned(), colnames: Vec::new() };
    let query = protobuf::RangeSubselect {
        lateral: false,
        subquery: Some(Box::new(protobuf::Node { node })),
        alias: range.alias.clone().or(Some(unnamed)),
    };
    binder.range_subquery(&query).map(Some)
}
