//! Expressions whose value is a row, such as `NEW` or `coalesce(NEW, OLD)`. A row is bound field by field.

use pg_query::protobuf;
use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog::{POPULATE_ROW, POPULATE_ROWS};
use phantom_ir::bound::{Expr, ExprKind, SetCall};
use phantom_statement::ResultColumn;
use phantom_statement::routine::{Fields, field};
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::ResolvedCall;
use super::inline::either;
use super::table_rows::{TableRows, row_type};
use super::variables::is_true;
use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::composites::named_row;
use crate::bind::expr::{int4, is_null_test, location_of, not};
use crate::bind::query::rows::column;
use crate::bind::scope::{NamedValue, RangeColumn};
use crate::bind::stored::constants::TextOrigin;
use crate::bind::stored::domain_rules::as_domain;
use crate::bind::stored::nested_domains::may_add_checks;
use crate::bind::{
    Binder, DeclaredType, NO_LOCATION, TypedExpr, node_of, strings_of, view, word, wrap_node,
};

/// A row.
#[derive(Clone, Debug)]
pub(crate) struct RowValue {
    /// True, or NULL if the row is NULL as a whole.
    pub presence: Expr,
    /// Its fields, with their names.
    pub values: Vec<NamedValue>,
    /// The OID of the table or view whose row type it is known to have.
    pub table: Option<u32>,
}

impl RowValue {
    /// A row that is not NULL.
    pub fn of(values: Vec<NamedValue>) -> Self {
        Self { presence: Expr::truth(true), values, table: None }
    }

    /// NULL, as a row of these fields.
    pub fn null(fields: &[ResultColumn]) -> Self {
        let values = fields
            .iter()
            .map(|field| NamedValue {
                name: field.name.clone(),
                value: Expr::null(field.ty).into(),
            })
            .collect();
        Self { presence: Expr::null(TypeId::BOOL), values, table: None }
    }

    /// Whether it is known not to be NULL.
    pub fn is_present(&self) -> bool {
        is_true(&self.presence)
    }

    /// The row as one value.
    pub fn record(self) -> Expr {
        let (is_present, presence) = (self.is_present(), self.presence);
        let row = named_row(self.values);
        if is_present { row } else { either(presence, row, Expr::null(TypeId::RECORD)) }
    }

    /// The names and types of its fields.
    pub fn fields(&self) -> Fields {
        let settled = |ty| if ty == TypeId::UNKNOWN { TypeId::TEXT } else { ty };
        self.values
            .iter()
            .map(|NamedValue { name, value }| field(name, settled(value.ty), NO_TYPMOD))
            .collect()
    }
}

fn named(
    names: impl Iterator<Item = String>,
    values: impl IntoIterator<Item = TypedExpr>,
) -> Vec<NamedValue> {
    names.zip(values).map(|(name, value)| NamedValue { name, value }).collect()
}

fn is_null(node: &Node) -> bool {
    matches!(node, Node::AConst(constant) if constant.isnull)
}

/// The results of a CASE, ELSE last.
fn results_of(case: &protobuf::CaseExpr) -> impl Iterator<Item = &Node> {
    let results = case.args.iter().filter_map(|when| match node_of(Some(when))? {
        Node::CaseWhen(when) => node_of(when.result.as_deref()),
        _ => None,
    });
    results.chain(node_of(case.defresult.as_deref()))
}

impl Binder<'_> {
    /// Whether `row_expression` binds a node.
    fn yields_row(&self, node: &Node) -> bool {
        match node {
            Node::CoalesceExpr(coalesce) => {
                node_of(coalesce.args.first()).is_some_and(|node| self.yields_row(node))
            }
            Node::CaseExpr(case) => results_of(case).any(|node| self.yields_row(node)),
            Node::TypeCast(cast) => cast
                .type_name
                .as_ref()
                .is_some_and(|type_name| self.resolver().table_named(type_name).is_some()),
            node => self.is_row(Some(node)),
        }
    }

    /// Binds an expression whose value is a row; `None` for any other.
    pub(super) fn row_expression(&mut self, node: &Node) -> Result<Option<RowValue>> {
        if self.yields_row(node) { self.row(node).map(Some) } else { Ok(None) }
    }

    /// The presence and the fields of a cast to a table's row type; `None` for any other expression.
    pub(crate) fn cast_row(
        &mut self,
        node: Option<&Node>,
    ) -> Result<Option<(Expr, Vec<NamedValue>)>> {
        // A stored expression would not follow the table's later columns.
        let Some(cast @ Node::TypeCast(_)) =
            node.filter(|_| !self.level.is_table_expression() && !self.level.is_default())
        else {
            return Ok(None);
        };
        Ok(self.row_expression(cast)?.map(|row| (row.presence, row.values)))
    }

    /// Binds `json_populate_record` or a related function, if the first argument is a row that is bound field by field.
    pub(super) fn populated_row(
        &mut self,
        call: &protobuf::FuncCall,
    ) -> Result<Option<ResolvedCall>> {
        let words = strings_of(&call.funcname);
        let ([name] | ["pg_catalog" | "public", name], [base, source]) =
            (&words[..], &call.args[..])
        else {
            return Ok(None);
        };
        let (ty, procedure) = match *name {
            "json_populate_record" => (TypeId::JSON, POPULATE_ROW),
            "jsonb_populate_record" => (TypeId::JSONB, POPULATE_ROW),
            "populate_record" => (TypeId::HSTORE, POPULATE_ROW),
            "json_populate_recordset" => (TypeId::JSON, POPULATE_ROWS),
            "jsonb_populate_recordset" => (TypeId::JSONB, POPULATE_ROWS),
            _ => return Ok(None),
        };
        let Some(base) = node_of(Some(base)).filter(|node| self.yields_row(node)) else {
            return Ok(None);
        };
        self.context.check_clauses(call)?;

        // The base row determines the result's columns.
        let mut columns = Vec::new();
        let mut base = self.row(base)?;
        let table = base.table.and_then(|table| self.context.catalog.table_by_oid(table));
        for NamedValue { name, value } in &mut base.values {
            *value = self.resolve_unknown_typed(value.clone(), call.location)?;
            let declared = match table.and_then(|table| table.column(table.attnum(name)?)?.domain) {
                Some(_) if !may_add_checks(self) => DeclaredType::Mixed,
                domain => DeclaredType::of_domain(domain),
            };
            columns.push(RangeColumn { declared, ..column(name, value.ty, value.typmod) });
        }

        // The arguments are the base row, the source, and each column's name and modifier.
        let source = self.bind_operand(Some(source))?;
        let mut arguments = vec![
            named_row(base.values.clone()),
            self.cast_implicitly(source.expr, ty, call.location)?,
        ];
        for column in &columns {
            arguments.push(Expr::constant(Datum::text(&column.name), TypeId::TEXT));
            arguments.push(int4(column.typmod));
        }
        self.collations().assign_each(&mut arguments)?;
        let call = SetCall {
            procedure,
            arguments,
            types: columns.iter().map(|column| column.ty).collect(),
        };
        let is_set = procedure == POPULATE_ROWS;
        Ok(Some(ResolvedCall::Rows { call, columns, is_set, is_row: true, base: Some(base) }))
    }

    fn row(&mut self, node: &Node) -> Result<RowValue> {
        match node {
            Node::CoalesceExpr(coalesce) => {
                let rows = coalesce.args.iter().filter_map(|node| node_of(Some(node)));
                let rows = rows.map(|node| self.row(node)).collect::<Result<Vec<_>>>()?;
                let conditions =
                    rows.iter().map(|row| not(is_null_test(row.presence.clone()))).collect();
                self.chosen_row(conditions, &rows)
            }
            Node::CaseExpr(case) => self.row_case(case),
            Node::TypeCast(cast) if self.yields_row(node) => {
                let TableRows { table, fields } = row_type(self, cast);
                let operand = node_of(cast.arg.as_deref()).filter(|node| !is_null(node));
                let row = match operand {
                    Some(operand) if self.yields_row(operand) => {
                        let mut row = self.row(operand)?;
                        for (NamedValue { value, .. }, field) in
                            row.values.iter_mut().zip(fields.iter())
                        {
                            if matches!(operand, Node::RowExpr(_)) {
                                *value = self.coerce_typed(
                                    value.clone(),
                                    field.ty,
                                    field.typmod,
                                    CastContext::Explicit,
                                    cast.location,
                                )?;
                            }
                        }
                        Some(row)
                    }
                    Some(operand) => Some(row_of_text(self, operand, &fields)?),
                    None => None,
                };
                let mut values = self.row_arguments(row, &fields)?.into_iter();
                let presence = values.next().expect("a row begins with its presence flag").expr;
                Ok(RowValue {
                    presence,
                    values: named(fields.iter().map(|field| field.name.clone()), values),
                    table: Some(table),
                })
            }
            node if is_null(node) => Ok(RowValue::null(&[])),
            node => {
                if let Some(values) = self.row_value(Some(node))? {
                    return Ok(RowValue::of(named((1..).map(|at| format!("f{at}")), values)));
                }
                let location = location_of(node);
                let item = self.whole_row(Some(node)).cloned();
                let item = item.ok_or_else(|| {
                    self.unsupported(location, "mixing a scalar value with a row value")
                })?;
                let values = self.columns_of_row(&item, location)?;
                let presence =
                    self.presence_of_row(Some(node))?.expect("the node is a whole-row reference");
                Ok(RowValue {
                    presence,
                    values,
                    table: item.row_type.map(|row_type| row_type.table),
                })
            }
        }
    }

    /// Binds a CASE whose results are rows, by way of a CASE that yields the number of the result.
    fn row_case(&mut self, case: &protobuf::CaseExpr) -> Result<RowValue> {
        let number = |ival| {
            let val = Some(Val::Ival(protobuf::Integer { ival }));
            Some(Box::new(wrap_node(Node::AConst(protobuf::AConst {
                val,
                isnull: false,
                location: NO_LOCATION,
            }))))
        };
        let mut numbered = case.clone();
        for (at, when) in (0..).zip(&mut numbered.args) {
            if let Some(Node::CaseWhen(when)) = &mut when.node {
                when.result = number(at);
            }
        }
        numbered.defresult = number(i32::try_from(case.args.len()).unwrap_or(i32::MAX));
        let chosen = self.expr(&Node::CaseExpr(Box::new(numbered)))?;
        let (mut conditions, mut rows) = (Vec::new(), Vec::new());
        for (at, result) in (0..).zip(results_of(case)) {
            let (chosen, at) = (self.range_table.copy(&chosen)?, int4(at));
            conditions.push(self.operator_by_name("=", chosen, at)?);
            rows.push(self.row(result)?);
        }
        self.chosen_row(conditions, &rows)
    }

    /// The first row whose condition is true, or NULL.
    fn chosen_row(&mut self, conditions: Vec<Expr>, rows: &[RowValue]) -> Result<RowValue> {
        let first = rows.iter().find(|row| !row.values.is_empty());
        let fields = first.map_or_default(RowValue::fields);
        if conditions.iter().any(Expr::may_be_volatile) {
            return Err(Error::unsupported("choosing between row values by a volatile condition"));
        }
        let mut whens = vec![Vec::new(); fields.len() + 1];
        for (condition, row) in conditions.into_iter().zip(rows) {
            let values = self
                .row_arguments(Some(row.clone()).filter(|row| !row.values.is_empty()), &fields)?;
            for (whens, value) in whens.iter_mut().zip(values) {
                whens.push((self.range_table.copy(&condition)?, value.expr));
            }
        }
        let mut cases = whens.into_iter().map(|whens: Vec<(Expr, Expr)>| {
            let ty = whens.first().map_or(TypeId::BOOL, |(_, value)| value.ty);
            Expr {
                kind: ExprKind::Case { whens, otherwise: Some(Box::new(Expr::null(ty))) },
                ty,
                typmod: NO_TYPMOD,
            }
        });
        let presence = cases.next().expect("a row begins with its presence flag");
        Ok(RowValue {
            presence,
            values: named(
                fields.iter().map(|field| field.name.clone()),
                cases.map(TypedExpr::from),
            ),
            table: first.and_then(|row| row.table),
        })
    }

    /// The presence of a row, followed by its values in the types of `fields`. `None` is NULL.
    pub(super) fn row_arguments(
        &mut self,
        row: Option<RowValue>,
        fields: &[ResultColumn],
    ) -> Result<Vec<TypedExpr>> {
        let RowValue { presence, values, table } = row.unwrap_or_else(|| RowValue::null(fields));
        let mut values: Vec<_> = values.into_iter().map(|field| field.value).collect();
        view::fit_row(&self.source, &mut values, fields.iter().map(|field| field.ty));
        if values.len() != fields.len() {
            let how = if values.len() < fields.len() { "few" } else { "many" };
            return Err(Error::new(
                sqlstate::CANNOT_COERCE,
                "cannot cast type record to this row type",
            )
            .with_detail(format!("Input has too {how} columns.")));
        }
        let mut arguments = vec![TypedExpr::from(presence)];
        for (value, field) in values.into_iter().zip(fields) {
            let new_domain = DeclaredType::of_domain(field.domain)
                .domain()
                .filter(|oid| table != Some(field.table) && value.declared.domain() != Some(*oid));
            let mut value = self.coerce_typed(
                value,
                field.ty,
                field.typmod,
                CastContext::Assignment,
                NO_LOCATION,
            )?;
            if let Some(domain) = new_domain.filter(|_| may_add_checks(self)) {
                let is_present = not(is_null_test(self.range_table.copy(&arguments[0])?));
                value = as_domain(self, Some(value.expr), domain)?
                    .map(|value| value.only_if(is_present));
            }
            arguments.push(value);
        }
        Ok(arguments)
    }

    /// A list of values with each `row.*` replaced by the row's fields; `None` if it has no such value.
    pub(crate) fn with_rows_expanded(&self, list: &protobuf::List) -> Option<protobuf::List> {
        self.variables()?;
        let expanded = |item: &protobuf::Node| self.expanded_row(item.node.as_ref()?);
        let items =
            list.items.iter().flat_map(|item| expanded(item).unwrap_or_else(|| vec![item.clone()]));
        list.items
            .iter()
            .any(|item| expanded(item).is_some())
            .then(|| protobuf::List { items: items.collect() })
    }

    /// A reference to each field, if a node is `row.*`, `(row).*` or `($1).*`.
    pub(crate) fn expanded_row(&self, node: &Node) -> Option<Vec<protobuf::Node>> {
        let is_star = |part: Option<&protobuf::Node>| matches!(node_of(part), Some(Node::AStar(_)));
        let row = match node {
            Node::ColumnRef(column) if is_star(column.fields.last()) => node,
            Node::AIndirection(of)
                if of.indirection.len() == 1 && is_star(of.indirection.last()) =>
            {
                node_of(of.arg.as_deref())?
            }
            _ => return None,
        };
        let item = self.whole_row(Some(row))?;
        let reference = |name: &str| {
            let fields = vec![word(&item.name), word(name)];
            wrap_node(Node::ColumnRef(protobuf::ColumnRef { fields, location: location_of(row) }))
        };
        Some(item.columns.iter().map(|column| reference(&column.name)).collect())
    }
}

/// Reads the fields of a row from a string, or from the text of a record.
fn row_of_text(binder: &mut Binder<'_>, node: &Node, fields: &[ResultColumn]) -> Result<RowValue> {
    let (value, location) = (binder.expr(node)?, location_of(node));
    if !value.ty.is_text() && value.ty != TypeId::RECORD {
        let message = format!("cannot cast type {} to this row type", binder.type_name(value.ty));
        return Err(binder.error(sqlstate::CANNOT_COERCE, location, message));
    }
    if value.is_volatile() || matches!(binder.source.origin, TextOrigin::Definition(_)) {
        return Err(binder
            .unsupported(location, "a volatile or stored cast of a value to a table's row type"));
    }
    let text = binder.cast(value.expr, TypeId::TEXT, location)?;

    let number = |count: usize| int4(i32::try_from(count).expect("a table has few columns"));
    let mut values = Vec::with_capacity(fields.len());
    for (at, field) in fields.iter().enumerate() {
        let arguments = vec![binder.range_table.copy(&text)?, number(fields.len()), number(at)];
        let part = call_by_name(binder, "phantom.field_text", arguments, location)?;
        let value = binder.cast(part, field.ty, location)?;
        values.push(NamedValue { name: field.name.clone(), value: value.into() });
    }
    Ok(RowValue {
        presence: Expr::truth(true).only_if(not(is_null_test(text))),
        values,
        table: None,
    })
}
