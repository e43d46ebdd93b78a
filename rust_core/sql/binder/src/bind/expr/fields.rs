//! Field selection from a function's row in a select list: `(jsonb_each(j)).key`.
//!
//! Such a row is no value. A subquery in FROM that outputs it gets one column per
//! field instead, under an internal name that `(column).field` resolves to. Drivers use this to
//! introspect indexes.

use std::borrow::Cow;

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};

use crate::bind::names::column_name;
use crate::bind::query::rows::set_function_named;
use crate::bind::{Binder, TypedExpr, node_of, string_of, word, wrap_node};

/// Separates a row's name from a field's name. It is a Unicode noncharacter, reserved for internal
/// use.
const SEPARATOR: char = '\u{FDD0}';

/// The name of the row that a column is a field of, if it is one.
pub(crate) fn row_of(column: &str) -> Option<&str> {
    column.split_once(SEPARATOR).map(|(row, _)| row)
}

/// A FROM subquery with its row-valued targets expanded into fields. If columns may be referenced
/// by position, the query is unchanged, and its row values are refused later.
pub(crate) fn with_fields(range: &protobuf::RangeSubselect) -> Cow<'_, Node> {
    let node = node_of(range.subquery.as_deref()).expect("the grammar gives a query");
    let Node::SelectStmt(select) = node else { return Cow::Borrowed(node) };
    let clauses = [&select.sort_clause, &select.group_clause, &select.distinct_clause];
    let mut positional_clauses =
        clauses.into_iter().chain(range.alias.iter().map(|alias| &alias.colnames));
    if positional_clauses.any(|clause| !clause.is_empty())
        || select.target_list.iter().all(|node| split_row_target(node).is_none())
    {
        return Cow::Borrowed(node);
    }
    let mut select = select.clone();
    let targets = std::mem::take(&mut select.target_list).into_iter();
    select.target_list =
        targets.flat_map(|node| split_row_target(&node).unwrap_or_else(|| vec![node])).collect();
    Cow::Owned(Node::SelectStmt(select))
}

/// A target for each field, if a target is a row.
fn split_row_target(target: &protobuf::Node) -> Option<Vec<protobuf::Node>> {
    let Node::ResTarget(target) = node_of(Some(target))? else { return None };
    let value @ Node::FuncCall(call) = node_of(target.val.as_deref())? else { return None };
    let fields = fields_of(call)?;
    let row = if target.name.is_empty() { column_name(value) } else { target.name.clone() };
    let result_field_collation = |field: &str| {
        let value =
            protobuf::AIndirection { arg: target.val.clone(), indirection: vec![word(field)] };
        let val = Some(Box::new(wrap_node(Node::AIndirection(Box::new(value)))));
        let name = format!("{row}{SEPARATOR}{field}");
        wrap_node(Node::ResTarget(Box::new(protobuf::ResTarget {
            name,
            val,
            ..Default::default()
        })))
    };
    Some(fields.into_iter().map(result_field_collation).collect())
}

/// The column names of a set-returning function with several columns.
fn fields_of(call: &protobuf::FuncCall) -> Option<Vec<&'static str>> {
    let columns = set_function_named(call)?.columns;
    (columns.len() > 1).then(|| columns.iter().map(|(name, _)| *name).collect())
}

impl Binder<'_> {
    /// Binds `(row).field`; `None` for anything else.
    ///
    /// # Errors
    /// `42703` for a field that the function does not return.
    #[inline(never)]
    pub(crate) fn field(
        &mut self,
        selection: &protobuf::AIndirection,
    ) -> Result<Option<TypedExpr>> {
        let [field] = selection.indirection.as_slice() else { return Ok(None) };
        let Some(field) = string_of(field) else { return Ok(None) };
        match node_of(selection.arg.as_deref()) {
            Some(Node::FuncCall(call)) => {
                let Some(fields) = fields_of(call) else { return self.field_of_call(call, field) };
                let Some(at) = fields.iter().position(|name| *name == field) else {
                    let message =
                        format!("could not identify column \"{field}\" in record data type");
                    return Err(self.error(sqlstate::UNDEFINED_COLUMN, call.location, message));
                };
                self.target_set_call(call, Some(at)).map(Some)
            }
            Some(Node::ParamRef(_)) => self.field_of_row(selection, field),
            Some(Node::ColumnRef(column)) => {
                if let Some(value) = self.field_of_row(selection, field)? {
                    return Ok(Some(value));
                }
                let mut column = column.clone();
                let last = column.fields.pop();
                let Some(row) = last.as_ref().and_then(string_of) else { return Ok(None) };
                column.fields.push(word(&format!("{row}{SEPARATOR}{field}")));
                // Ignore the error here, so that the reported one uses the name as written.
                Ok(self.column_reference(&column).ok())
            }
            _ => Ok(None),
        }
    }

    /// The error for an unresolved column: `error`, or "unsupported" if the name is a row value.
    pub(crate) fn unless_row(&self, name: Option<&str>, error: Error) -> Error {
        let mut columns = self.scopes().flat_map(|scope| &scope.visible);
        let is_row = name.is_some() && columns.any(|column| row_of(&column.name) == name);
        if is_row { Error::unsupported("a row value") } else { error }
    }
}
