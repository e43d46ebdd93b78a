//! Rows and JSON: `json_agg(t)`, `to_jsonb(ROW(a, b))`, and `json_to_recordset(j) AS t (a int)`.
//!
//! A function that would convert a row to a JSON object receives the
//! object instead.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::aggregates::JSON_ROW_TYPMOD;
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, SetCall};
use phantom_statement::routine::field;
use phantom_types::codec::row::COLUMNS_MAX;
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::{int4, location_of, text};
use crate::bind::calls::builtin::any_argument;
use crate::bind::query::citus_calls::name_of;
use crate::bind::query::rows::{column, set_function_named};
use crate::bind::routines::ResolvedCall;
use crate::bind::scope::RangeColumn;
use crate::bind::stored::domain_rules::domain_named;
use crate::bind::{
    Binder, DeclaredType, NO_LOCATION, RangeTable, TypedExpr, node_of, strings_of, word, wrap_node,
};

/// The JSON type to which a function converts row arguments, if it does.
fn json_type_for_rows(function: &str) -> Option<TypeId> {
    match function.split_once('_')? {
        ("to", "json") | ("json", "agg" | "object_agg" | "build_object" | "build_array") => {
            Some(TypeId::JSON)
        }
        ("to", "jsonb") | ("jsonb", "agg" | "object_agg" | "build_object" | "build_array") => {
            Some(TypeId::JSONB)
        }
        _ => None,
    }
}

/// Whether a value is a column of `pg_stats` that holds an array as its text.
fn is_any_array(range_table: &RangeTable, value: &Expr) -> bool {
    let ExprKind::Column { relation, .. } = value.kind else { return false };
    let table = range_table.entries.get(&relation).and_then(|entry| entry.table.as_ref());
    value.ty == TypeId::TEXT
        && table.is_some_and(|table| table.schema == "pg_catalog" && table.name == "pg_stats")
}

fn object_of(fields: Vec<(String, Expr)>) -> Expr {
    let member = |(name, value): (String, Expr)| [text(&name), value];
    if fields.is_empty() {
        return Expr::constant(Datum::Json("{}".into()), TypeId::JSON);
    }
    Expr::call(catalog::ROW_TO_JSON, fields.into_iter().flat_map(member).collect(), TypeId::JSON)
}

/// Rewrites `json_populate_recordset(NULL::record, j)` as `json_to_recordset(j)`, and likewise the `record`
/// and `jsonb` forms.
fn without_null_base(call: &protobuf::FuncCall) -> Option<protobuf::FuncCall> {
    let (ty @ ("json" | "jsonb"), result @ ("record" | "recordset")) =
        name_of(call)?.split_once("_populate_")?
    else {
        return None;
    };
    let [base, source] = call.args.as_slice() else { return None };
    let Node::TypeCast(cast) = node_of(Some(base))? else { return None };
    let is_null =
        matches!(node_of(cast.arg.as_deref())?, Node::AConst(constant) if constant.isnull);
    if !is_null || strings_of(&cast.type_name.as_ref()?.names) != ["record"] {
        return None;
    }

    let name = wrap_node(Node::String(protobuf::String { sval: format!("{ty}_to_{result}") }));
    Some(protobuf::FuncCall { funcname: vec![name], args: vec![source.clone()], ..call.clone() })
}

impl Binder<'_> {
    /// Binds an argument of a function or an aggregate.
    pub(crate) fn argument(
        &mut self,
        call: &protobuf::FuncCall,
        node: &protobuf::Node,
    ) -> Result<TypedExpr> {
        if let Some(ty) = strings_of(&call.funcname).last().and_then(|name| json_type_for_rows(name))
// DISTINCT compares the rows, and `json` has no equality.
&& !(call.agg_distinct && ty == TypeId::JSON)
&& let Some(object) = self.row_as_json(node)?
        {
            if name_of(call) == Some("json_agg") {
                return Ok(Expr { typmod: JSON_ROW_TYPMOD, ..object }.into());
            }
            return self.coerce_typed(
                object.into(),
                ty,
                NO_TYPMOD,
                CastContext::Explicit,
                call.location,
            );
        }
        if let Some(objects) = self.rows_as_objects(call, node) {
            return self.function_call(&objects);
        }
        if strings_of(&call.funcname).last() == Some(&"count")
            && !call.agg_distinct
            && let Some(presence) = self.presence_of_row(node_of(Some(node)))?
        {
            return Ok(presence.into());
        }
        // `unaccent` takes the name of its dictionary as text.
        if strings_of(&call.funcname).last() == Some(&"unaccent")
            && let Some(Node::TypeCast(cast)) = node_of(Some(node))
            && cast.type_name.as_ref().is_some_and(|type_name| {
                strings_of(&type_name.names).last() == Some(&"regdictionary")
            })
        {
            return self.bind_operand(cast.arg.as_deref());
        }
        let value = self.bind_operand(Some(node))?;
        if name_of(call).and_then(json_type_for_rows).is_some()
            && matches!(node.node, Some(Node::ColumnRef(_)))
            && is_any_array(&self.range_table, &value)
        {
            return Err(self
                .unsupported(call.location, "converting a column of type anyarray to JSON")
                .with_hint("Cast it, as in histogram_bounds::text::int[]."));
        }
        Ok(value)
    }

    /// Rewrites `array_agg(row)` as `array_agg(row_to_json(row))`, if `call` converts that argument to JSON.
    #[inline(never)]
    fn rows_as_objects(
        &self,
        call: &protobuf::FuncCall,
        argument: &protobuf::Node,
    ) -> Option<protobuf::FuncCall> {
        let Node::FuncCall(gathering) = node_of(Some(argument))? else { return None };
        let (name, inner_name) = (name_of(call)?, name_of(gathering)?);
        let converts = name == "array_to_json" || json_type_for_rows(name).is_some();
        if !converts || inner_name != "array_agg" || !self.is_row(node_of(gathering.args.first())) {
            return None;
        }

        let object = protobuf::FuncCall {
            funcname: vec![word("row_to_json")],
            args: gathering.args.clone(),
            location: gathering.location,
            ..protobuf::FuncCall::default()
        };
        Some(protobuf::FuncCall {
            args: vec![wrap_node(Node::FuncCall(Box::new(object)))],
            ..(**gathering).clone()
        })
    }

    /// Binds `t`, `t.*` or `ROW(..)` as a `json` object; `None` for other expressions.
    #[inline(never)]
    pub(super) fn row_as_json(&mut self, node: &protobuf::Node) -> Result<Option<Expr>> {
        let node = node_of(Some(node));
        let (location, mut fields) = (node.map_or(NO_LOCATION, location_of), Vec::new());
        if let Some(values) = self.row_value(node)? {
            for (number, value) in (1..).zip(values) {
                fields.push((format!("f{number}"), any_argument(self, value.expr, location)?));
            }
            return Ok(Some(object_of(fields)));
        }
        let Some(item) = self.whole_row(node).cloned() else { return Ok(None) };
        fields.extend(
            self.columns_of_row(&item, location)?
                .into_iter()
                .map(|column| (column.name, column.value.expr)),
        );
        self.at(location, item.null_if_unmatched(object_of(fields), "the whole row")).map(Some)
    }

    /// Binds a function in FROM that has a column definition list.
    pub(crate) fn defined_rows(
        &mut self,
        function: &Node,
        definitions: &[protobuf::Node],
    ) -> Result<(SetCall, Vec<RangeColumn>)> {
        let unsupported = || Error::unsupported("a list of column definitions in FROM");
        let Node::FuncCall(function) = function else { return Err(unsupported()) };
        let function = &without_null_base(function).unwrap_or_else(|| (**function).clone());
        let is_built_in = set_function_named(function).is_some_and(|row| row.columns.is_empty());
        let built_in = is_built_in.then(|| self.set_call(function)).transpose()?;
        let columns = self.defined_columns(definitions)?;
        let call = if let Some((mut call, _)) = built_in {
            for RangeColumn { name, ty, typmod, .. } in &columns {
                call.arguments.push(text(name));
                call.arguments.push(int4(*typmod));
                call.types.push(*ty);
            }
            call
        } else {
            if columns.iter().any(|column| column.declared != DeclaredType::Base) {
                return Err(Error::unsupported("a domain in the column definitions of a routine"));
            }
            let fields = columns
                .iter()
                .map(|column| field(&column.name, column.ty, column.typmod))
                .collect();
            let Some(ResolvedCall::Rows { call, .. }) =
                self.routine_call(function, Some(fields))?
            else {
                return Err(unsupported());
            };
            call
        };
        Ok((call, columns))
    }

    fn defined_columns(&mut self, definitions: &[protobuf::Node]) -> Result<Vec<RangeColumn>> {
        if definitions.len() > COLUMNS_MAX {
            let message = format!("column definition lists can have at most {COLUMNS_MAX} entries");
            return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
        }
        let mut columns: Vec<RangeColumn> = Vec::with_capacity(definitions.len());
        for definition in definitions {
            let Some(Node::ColumnDef(definition)) = node_of(Some(definition)) else { continue };
            let (name, location) = (&definition.colname, definition.location);
            let type_name = definition.type_name.as_ref().expect("a column has a type");
            let ((ty, typmod), domain) = match domain_named(self, type_name) {
                Some(base) => ((base.ty, base.typmod), base.domain),
                None => (self.resolve_type(type_name)?, None),
            };
            if ty.is_pseudo() || matches!(ty, TypeId::VOID | TypeId::UNKNOWN) {
                let message = format!("column \"{name}\" has pseudo-type {}", self.type_name(ty));
                return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
            }
            if definition.coll_clause.is_some() {
                return Err(self.unsupported(location, "COLLATE in a list of column definitions"));
            }
            if columns.iter().any(|column| column.name == *name) {
                let message = format!("column name \"{name}\" specified more than once");
                return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
            }
            columns.push(RangeColumn {
                declared: DeclaredType::of_domain(domain),
                ..column(name, ty, typmod)
            });
        }
        Ok(columns)
    }
}
