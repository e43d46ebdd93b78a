//! Row values: `ROW(..)`, whole rows, their casts to composite types, and `(value).field`.
//!
//! Comparisons and null tests of rows that are written out expand into their fields instead, so that
//! indexes serve them (`row_values`, `whole_rows`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AIndirection};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::UserType;
use phantom_functions::catalog::{MAKE_ROW, ROW_FIELD, ROW_NULL_TEST, ROW_TO_RECORD};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId};

use super::coerce::{Context, can_coerce};
use super::location_of;
use super::whole_rows::use_columns;
use crate::bind::scope::{Scope, Visible};
use crate::bind::{Binder, inner, string_of, strings_of, view};

/// PostgreSQL's limit on the fields of `ROW(..)`.
const FIELDS_MAX: usize = 1664;

fn list(ty: TypeId, elements: &[Datum]) -> Expr {
    let array = if elements.is_empty() { Array::empty(ty) } else { Array::of(ty, elements) };
    Expr::constant(Datum::Array(array.into()), ty)
}

fn names_list<'n>(names: impl Iterator<Item = &'n str>) -> Expr {
    list(TypeId::TEXT_ARRAY, &names.map(Datum::text).collect::<Vec<_>>())
}

/// A row value of type `ty`. `names` is NULL unless it is an anonymous record with named fields.
pub(super) fn made_row(ty: TypeId, names: Expr, fields: Vec<Expr>) -> Expr {
    let types: Vec<Datum> = fields.iter().map(|field| Datum::Oid(field.ty.0)).collect();
    let arguments = [list(TypeId::OID_ARRAY, &types), names].into_iter().chain(fields).collect();
    Expr { kind: ExprKind::Call(MAKE_ROW, arguments), ty, typmod: NO_TYPMOD }
}

/// An anonymous record of named values.
pub(in crate::bind) fn named_row(fields: Vec<Visible>) -> Expr {
    let names = names_list(fields.iter().map(|it| &*it.name));
    made_row(TypeId::RECORD, names, fields.into_iter().map(|it| it.value).collect())
}

/// `IS NULL` or `IS NOT NULL` of a row value, which tests all of its fields.
pub(in crate::bind) fn row_is_null(row: Expr, is_null: bool) -> Expr {
    let is_null = Expr::constant(Datum::Bool(is_null), TypeId::BOOL);
    Expr::condition(ExprKind::Call(ROW_NULL_TEST, vec![row, is_null]))
}

/// The field with index `at` of a composite value.
fn field_at(row: Expr, of: &UserType, at: usize) -> Visible {
    let column = of.columns.get(at).expect("the field exists");
    let index = Datum::Int4(i32::try_from(at).expect("a type has few attributes"));
    let name = Expr::constant(Datum::text(&column.name), TypeId::TEXT);
    let kind = ExprKind::Call(ROW_FIELD, vec![row, Expr::constant(index, TypeId::INT4), name]);
    Visible {
        name: column.name.clone(),
        value: Expr { kind, ty: column.ty, typmod: column.typmod },
    }
}

/// The composite value whose fields these are, in order, if there is one.
fn source_of(fields: &[Visible], count: impl Fn(TypeId) -> usize) -> Option<&Expr> {
    fn source((at, field): (i32, &Visible)) -> Option<&Expr> {
        let ExprKind::Call(ROW_FIELD, arguments) = &field.value.kind else { return None };
        let [row, index, _] = arguments.as_slice() else { return None };
        (index.kind == ExprKind::Const(Datum::Int4(at))).then_some(row)
    }
    let mut sources = (0..).zip(fields).map(source);
    let first = sources.next()??;
    (sources.all(|it| it == Some(first)) && count(first.ty) == fields.len()).then_some(first)
}

impl Binder<'_> {
    /// The definition of a composite type, on which the statement then depends.
    fn composite(&mut self, ty: TypeId) -> Option<Arc<UserType>> {
        self.rest_on(ty);
        self.context.catalog.user_type_by_oid(ty.0).filter(|_| ty.is_composite()).cloned()
    }

    /// Binds `ROW(..)`. Untyped fields stay so, until a cast gives them types.
    pub(super) fn row_constructor(&mut self, node: &Node) -> Result<Expr> {
        let fields = self.row_value(Some(node))?.expect("the caller matched the variant");
        if fields.len() > FIELDS_MAX {
            let message = format!("ROW expressions can have at most {FIELDS_MAX} entries");
            return Err(self.error(sqlstate::TOO_MANY_COLUMNS, location_of(node), message));
        }
        Ok(made_row(TypeId::RECORD, Expr::null(TypeId::TEXT_ARRAY), fields))
    }

    /// Binds a reference to a column, or to the whole row of a FROM item.
    pub(super) fn column_or_row(
        &mut self,
        node: &Node,
        column: &protobuf::ColumnRef,
    ) -> Result<Expr> {
        let error = match self.column_reference(column) {
            Err(error) if error.sqlstate == sqlstate::FEATURE_NOT_SUPPORTED => error,
            Err(error) if error.sqlstate == sqlstate::UNDEFINED_TABLE => {
                return self.field_of_variable(column)?.ok_or(error);
            }
            bound => return bound,
        };
        // A stored expression would not follow the table's later columns.
        let item = self.whole_row(Some(node)).filter(|_| !self.is_kept()).cloned().ok_or(error)?;
        let fields = self.columns_of_row(&item, column.location)?;
        let catalog = self.context.catalog;
        let count = |ty: TypeId| catalog.user_type_by_oid(ty.0).map_or(0, |it| it.columns.len());
        if let Some(value) = source_of(&fields, count) {
            return Ok(value.clone());
        }
        let row =
            self.at(column.location, item.unless_lacking(named_row(fields), "the whole row"))?;
        let table = item.row_type.map(|it| it.table);
        Ok(crate::bind::described::as_row_of(self, row, table))
    }

    /// Binds `variable.field`, if a variable of a routine has that name and a composite type.
    fn field_of_variable(&mut self, column: &protobuf::ColumnRef) -> Result<Option<Expr>> {
        let words = strings_of(&column.fields);
        let split = words.split_last().filter(|_| words.len() == column.fields.len());
        let found =
            split.and_then(|(field, name)| Some((*field, self.variables()?.find(name)?.ok()?)));
        let Some((field, row)) = found.filter(|(_, it)| it.ty.is_composite()) else {
            return Ok(None);
        };
        self.field_named(row, field, column.location).map(Some)
    }

    /// Casts between a composite type and `record`. A record that is not written out goes by way of its text.
    pub(super) fn coerce_row(
        &mut self,
        value: Expr,
        ty: TypeId,
        context: Context,
        location: i32,
    ) -> Result<Expr> {
        // A record carries the names of its fields.
        if let Some(of) = self.composite(value.ty).filter(|_| ty == TypeId::RECORD) {
            let names = names_list(of.columns.iter().map(|it| &*it.name));
            let kind = ExprKind::Call(ROW_TO_RECORD, vec![value, names]);
            return Ok(Expr { kind, ty, typmod: NO_TYPMOD });
        }

        // The only other cast is from a record to a composite type.
        let message =
            format!("cannot cast type {} to {}", self.type_name(value.ty), self.type_name(ty));
        let refusal = self.error(sqlstate::CANNOT_COERCE, location, message);
        let of = self.composite(ty).filter(|_| value.ty == TypeId::RECORD);
        let Some(of) = of else { return Err(refusal) };
        let ExprKind::Call(MAKE_ROW, arguments) = value.kind else {
            let by_text =
                |of, ty| Expr { kind: ExprKind::CastByText(Box::new(of)), ty, typmod: NO_TYPMOD };
            return Ok(by_text(by_text(value, TypeId::TEXT), ty));
        };

        // Coerce a row constructor field by field.
        let mut given = arguments.into_iter().skip(2).collect();
        view::fit_row(self, &mut given, of.columns.iter().map(|it| it.ty));
        let mut given = given.into_iter();
        let mut fields = Vec::with_capacity(of.columns.len());
        for (number, column) in (1..).zip(&of.columns) {
            let Some(field) = given.next() else {
                return Err(refusal.with_detail("Input has too few columns."));
            };
            if !can_coerce(field.ty, column.ty, context) {
                let (from, to) = (self.type_name(field.ty), self.type_name(column.ty));
                let detail = format!("Cannot cast type {from} to {to} in column {number}.");
                return Err(refusal.with_detail(detail));
            }
            fields.push(self.coerce(field, column.ty, column.typmod, context, location)?);
        }
        if given.next().is_some() {
            return Err(refusal.with_detail("Input has too many columns."));
        }
        Ok(made_row(ty, Expr::null(TypeId::TEXT_ARRAY), fields))
    }

    /// The fields of a composite value; `None` for any other value.
    pub(in crate::bind) fn fields_of_value(&mut self, row: &Expr) -> Result<Option<Vec<Visible>>> {
        let Some(of) = self.composite(row.ty) else { return Ok(None) };
        let fields = (0..of.columns.len()).map(|at| Ok(field_at(self.copy(row)?, &of, at)));
        fields.collect::<Result<_>>().map(Some)
    }

    /// The field of a row value that has this name.
    pub(in crate::bind) fn field_named(
        &mut self,
        row: Expr,
        name: &str,
        location: i32,
    ) -> Result<Expr> {
        if let Some(of) = self.composite(row.ty) {
            let Some(at) = of.columns.iter().position(|column| column.name == name) else {
                let ty = self.type_name(row.ty);
                let message = format!("column \"{name}\" not found in data type {ty}");
                return Err(self.error(sqlstate::UNDEFINED_COLUMN, location, message));
            };
            return Ok(field_at(row, &of, at).value);
        }
        if let Some(fields) = written_fields(&row) {
            let message = format!("could not identify column \"{name}\" in record data type");
            let field = fields.into_iter().find(|it| it.name == name);
            return field
                .map(|it| it.value)
                .ok_or_else(|| self.error(sqlstate::UNDEFINED_COLUMN, location, message));
        }
        if row.ty == TypeId::RECORD {
            return Err(self
                .unsupported(location, "selecting a field of an anonymous record")
                .with_hint("Cast the row to a composite type where it is made."));
        }
        let ty = self.type_name(row.ty);
        let message =
            format!("column notation .{name} applied to type {ty}, which is not a composite type");
        Err(self.error(sqlstate::WRONG_OBJECT_TYPE, location, message))
    }

    /// Binds `(value).field`, with any subscripts around it; `None` if no field is selected.
    pub(super) fn selected_field(&mut self, of: &AIndirection) -> Result<Option<Expr>> {
        let Some(at) = of.indirection.iter().rposition(|it| string_of(it).is_some()) else {
            return Ok(None);
        };
        let (head, subscripts) = of.indirection.split_at(at + 1);
        if !subscripts.is_empty() {
            let arg = Some(Box::new(with_parts(of, head)));
            return self
                .subscripts(&AIndirection { arg, indirection: subscripts.to_vec() })
                .map(Some);
        }
        let (name, before) = head.split_last().expect("the path is not empty");
        let (row, name) = (with_parts(of, before), string_of(name).unwrap_or_default());
        let location = inner(of.arg.as_deref()).map_or(-1, location_of);
        if let Some((_, fields)) = self.cast_row(inner(Some(&row)))? {
            let missing = || {
                self.error(
                    sqlstate::UNDEFINED_COLUMN,
                    location,
                    format!("column \"{name}\" not found in this row type"),
                )
            };
            return Ok(Some(
                fields.into_iter().find(|it| it.name == name).ok_or_else(missing)?.value,
            ));
        }
        let row = self.child(Some(&row))?;
        self.field_named(row, name, location).map(Some)
    }

    /// Expands `(value).*` in a select list; `None` for other targets.
    pub(in crate::bind) fn starred_fields(
        &mut self,
        target: &Node,
    ) -> Result<Option<Vec<Visible>>> {
        let Node::AIndirection(of) = target else { return Ok(None) };
        let Some((last, before)) = of.indirection.split_last() else { return Ok(None) };
        if !matches!(inner(Some(last)), Some(Node::AStar(_))) {
            return Ok(None);
        }

        // A FROM item or a function call may supply its columns directly.
        let row = with_parts(of, before);
        if let Some(item) = self.whole_row(inner(Some(&row))).cloned() {
            return use_columns(self, &item.columns, location_of(target)).map(Some);
        }
        if let Some(Node::FuncCall(call)) = inner(Some(&row))
            && let Some(fields) = self.fields_of_call(call)?
        {
            return Ok(Some(fields));
        }

        if let Some((_, fields)) = self.cast_row(inner(Some(&row)))? {
            return Ok(Some(fields));
        }

        // Any other value needs a composite type.
        let row = self.child(Some(&row))?;
        match self.fields_of_value(&row)?.or_else(|| written_fields(&row)) {
            Some(fields) => Ok(Some(fields)),
            None if row.ty == TypeId::RECORD => {
                Err(Error::unsupported("expanding an anonymous record"))
            }
            None => {
                let message = format!("type {} is not composite", self.type_name(row.ty));
                Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
            }
        }
    }

    /// Replaces the composite columns of a function in FROM by their fields, and applies the column aliases.
    pub(in crate::bind) fn spread_rows(
        &mut self,
        scope: &mut Scope,
        alias: &protobuf::Alias,
    ) -> Result<()> {
        let mut columns = Vec::new();
        for column in std::mem::take(&mut scope.visible) {
            columns.extend(self.fields_of_value(&column.value)?.unwrap_or_else(|| vec![column]));
        }
        let names = strings_of(&alias.colnames);
        if names.len() > columns.len() {
            let (name, count, specified) = (&alias.aliasname, columns.len(), names.len());
            let message = format!(
                "table \"{name}\" has {count} columns available but {specified} columns specified"
            );
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
        }
        columns.iter_mut().zip(names).for_each(|(column, name)| name.clone_into(&mut column.name));
        scope.items.iter_mut().for_each(|item| item.columns.clone_from(&columns));
        scope.visible = columns;
        Ok(())
    }
}

/// The operand of an indirection, followed by only some of its parts.
fn with_parts(of: &AIndirection, parts: &[protobuf::Node]) -> protobuf::Node {
    if parts.is_empty() {
        return of.arg.as_deref().cloned().unwrap_or_default();
    }
    let shorter = AIndirection { arg: of.arg.clone(), indirection: parts.to_vec() };
    protobuf::Node { node: Some(Node::AIndirection(Box::new(shorter))) }
}

/// Binds a cast to a table's row type as a record; `None` for any other cast.
#[inline(never)]
pub(super) fn cast_record(binder: &mut Binder<'_>, cast: &Node) -> Result<Option<Expr>> {
    let Some((presence, fields)) = binder.cast_row(Some(cast))? else { return Ok(None) };
    let row = named_row(fields).only_if(super::not(super::is_null_test(presence)));
    let Node::TypeCast(cast) = cast else { return Ok(Some(row)) };
    let table = cast.type_name.as_ref().and_then(|name| binder.table_named(name));
    Ok(Some(crate::bind::described::as_row_of(binder, row, table.map(|it| it.oid))))
}

/// The fields of a record that is written out, unless leaving one out would skip an effect.
fn written_fields(row: &Expr) -> Option<Vec<Visible>> {
    let ExprKind::Call(MAKE_ROW, arguments) = &row.kind else { return None };
    let name = |at: usize| match &arguments[1].kind {
        ExprKind::Const(Datum::Array(names)) => {
            names.elements().datum(at).as_str().unwrap_or_default().to_owned()
        }
        _ => format!("f{}", at + 1),
    };
    let fields = arguments[2..]
        .iter()
        .enumerate()
        .map(|(at, it)| Visible { name: name(at), value: it.clone() });
    (!row.may_be_volatile()).then(|| fields.collect())
}
