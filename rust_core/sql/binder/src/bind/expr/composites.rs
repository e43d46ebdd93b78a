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
use phantom_types::postgres::CastContext;
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId};

use super::coerce::can_coerce;
use super::whole_rows::use_columns;
use super::{location_of, text};
use crate::bind::row_types::row_of_table;
use crate::bind::scope::{NamedValue, Scope};
use crate::bind::{
    BindContext, Binder, DeclaredType, NO_LOCATION, TypedExpr, exprs_of, node_of, string_of,
    strings_of, view, wrap_node,
};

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
pub(super) fn make_row(ty: TypeId, names: Expr, fields: Vec<Expr>) -> Expr {
    let types: Vec<Datum> = fields.iter().map(|field| Datum::Oid(field.ty.0)).collect();
    let arguments = [list(TypeId::OID_ARRAY, &types), names].into_iter().chain(fields).collect();
    Expr::call(MAKE_ROW, arguments, ty)
}

/// An anonymous record, as `ROW(..)` makes it.
pub(super) fn unnamed_row(fields: Vec<TypedExpr>) -> Expr {
    make_row(TypeId::RECORD, Expr::null(TypeId::TEXT_ARRAY), exprs_of(fields))
}

/// An anonymous record of named values.
pub(crate) fn named_row(fields: Vec<NamedValue>) -> Expr {
    let names = names_list(fields.iter().map(|column| &*column.name));
    make_row(TypeId::RECORD, names, fields.into_iter().map(|field| field.value.expr).collect())
}

/// `IS NULL` or `IS NOT NULL` of a row value, which tests all of its fields.
pub(crate) fn row_is_null(row: Expr, is_null: bool) -> Expr {
    let is_null = Expr::truth(is_null);
    Expr::condition(ExprKind::Call(ROW_NULL_TEST, vec![row, is_null]))
}

/// The field with index `at` of a composite value.
fn field_at(row: Expr, composite: &UserType, at: usize) -> NamedValue {
    let column = composite.columns.get(at).expect("the field exists");
    let index = Datum::Int4(i32::try_from(at).expect("a type has few attributes"));
    let name = text(&column.name);
    let kind = ExprKind::Call(ROW_FIELD, vec![row, Expr::constant(index, TypeId::INT4), name]);
    NamedValue {
        name: column.name.clone(),
        value: TypedExpr::new(
            Expr { kind, ty: column.ty, typmod: column.typmod },
            DeclaredType::of_domain(column.domain),
        ),
    }
}

/// The composite value whose fields these are, in order, if there is one.
fn source_of(fields: &[NamedValue], count: impl Fn(TypeId) -> usize) -> Option<&Expr> {
    fn source((at, field): (i32, &NamedValue)) -> Option<&Expr> {
        let ExprKind::Call(ROW_FIELD, arguments) = &field.value.kind else { return None };
        let [row, index, _] = arguments.as_slice() else { return None };
        (index.kind == ExprKind::Const(Datum::Int4(at))).then_some(row)
    }
    let mut sources = (0..).zip(fields).map(source);
    let first = sources.next()??;
    (sources.all(|source| source == Some(first)) && count(first.ty) == fields.len())
        .then_some(first)
}

impl BindContext<'_> {
    /// The field with this name among those of a record that is written out.
    fn written_field(
        &self,
        fields: Vec<NamedValue>,
        name: &str,
        location: i32,
    ) -> Result<TypedExpr> {
        let field = fields.into_iter().find(|field| field.name == name);
        field.map(|field| field.value).ok_or_else(|| {
            let message = format!("could not identify column \"{name}\" in record data type");
            self.error(sqlstate::UNDEFINED_COLUMN, location, message)
        })
    }
}

impl Binder<'_> {
    /// The definition of a composite type, on which the statement then depends.
    fn composite(&mut self, ty: TypeId) -> Option<Arc<UserType>> {
        self.dependencies.add_type(self.context.catalog, ty);
        self.context.catalog.user_type_by_oid(ty.0).filter(|_| ty.is_composite()).cloned()
    }

    /// Binds the fields of `ROW(..)`. Untyped ones stay so, until a cast gives them types.
    pub(super) fn row_constructor(&mut self, node: &Node) -> Result<Vec<TypedExpr>> {
        let fields = self.row_value(Some(node))?.expect("the caller matched the variant");
        if fields.len() > FIELDS_MAX {
            let message = format!("ROW expressions can have at most {FIELDS_MAX} entries");
            return Err(self.error(sqlstate::TOO_MANY_COLUMNS, location_of(node), message));
        }
        Ok(fields)
    }

    /// Binds a reference to a column, or to the whole row of a FROM item.
    pub(super) fn column_or_row(
        &mut self,
        node: &Node,
        column: &protobuf::ColumnRef,
    ) -> Result<TypedExpr> {
        let error = match self.column_reference(column) {
            Err(error) if error.sqlstate == sqlstate::FEATURE_NOT_SUPPORTED => error,
            Err(error) if error.sqlstate == sqlstate::UNDEFINED_TABLE => {
                return self.field_of_variable(column)?.ok_or(error);
            }
            bound => return bound,
        };
        // A stored expression would not follow the table's later columns.
        let item = self
            .whole_row(Some(node))
            .filter(|_| !self.level.is_table_expression())
            .cloned()
            .ok_or(error)?;
        let fields = self.columns_of_row(&item, column.location)?;
        let catalog = self.context.catalog;
        let count = |ty: TypeId| {
            catalog.user_type_by_oid(ty.0).map_or(0, |user_type| user_type.columns.len())
        };
        if let Some(value) = source_of(&fields, count) {
            return Ok(match value.kind {
                ExprKind::Column { relation, attnum }
                    if let Some(range) = self.range_table.entries.get(&relation) =>
                {
                    range.typed_column(relation, attnum)
                }
                _ => value.clone().into(),
            });
        }
        let row =
            self.at(column.location, item.null_if_unmatched(named_row(fields), "the whole row"))?;
        Ok(TypedExpr::new(
            row,
            row_of_table(&self.level, item.row_type.map(|row_type| row_type.table)),
        ))
    }

    /// Binds `variable.field`, if a variable of a routine has that name and a composite type.
    fn field_of_variable(&mut self, column: &protobuf::ColumnRef) -> Result<Option<TypedExpr>> {
        let words = strings_of(&column.fields);
        let split = words.split_last().filter(|_| words.len() == column.fields.len());
        let found =
            split.and_then(|(field, name)| Some((*field, self.variables()?.find(name)?.ok()?)));
        let Some((field, row)) = found.filter(|(_, value)| value.ty.is_composite()) else {
            return Ok(None);
        };
        self.field_named(row.expr, field, column.location).map(Some)
    }

    /// Casts between a composite type and `record`. A record that is not written out goes by way of its text.
    pub(super) fn coerce_row(
        &mut self,
        value: Expr,
        ty: TypeId,
        context: CastContext,
        location: i32,
    ) -> Result<Expr> {
        // A record carries the names of its fields.
        if let Some(composite) = self.composite(value.ty).filter(|_| ty == TypeId::RECORD) {
            let names = names_list(composite.columns.iter().map(|column| &*column.name));
            return Ok(Expr::call(ROW_TO_RECORD, vec![value, names], ty));
        }

        // The only other cast is from a record to a composite type.
        let message =
            format!("cannot cast type {} to {}", self.type_name(value.ty), self.type_name(ty));
        let refusal = self.error(sqlstate::CANNOT_COERCE, location, message);
        let composite = self.composite(ty).filter(|_| value.ty == TypeId::RECORD);
        let Some(composite) = composite else { return Err(refusal) };
        let ExprKind::Call(MAKE_ROW, arguments) = value.kind else {
            let by_text = |composite, ty| Expr {
                kind: ExprKind::CastByText(Box::new(composite)),
                ty,
                typmod: NO_TYPMOD,
            };
            return Ok(by_text(by_text(value, TypeId::TEXT), ty));
        };

        // Coerce a row constructor field by field.
        let mut given = arguments.into_iter().skip(2).collect();
        view::fit_row(&self.source, &mut given, composite.columns.iter().map(|column| column.ty));
        let mut given = given.into_iter();
        let mut fields = Vec::with_capacity(composite.columns.len());
        for (number, column) in (1..).zip(&composite.columns) {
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
        Ok(make_row(ty, Expr::null(TypeId::TEXT_ARRAY), fields))
    }

    /// The fields of a composite value; `None` for any other value.
    pub(crate) fn fields_of_value(&mut self, row: &Expr) -> Result<Option<Vec<NamedValue>>> {
        let Some(composite) = self.composite(row.ty) else { return Ok(None) };
        let fields = (0..composite.columns.len())
            .map(|at| Ok(field_at(self.range_table.copy(row)?, &composite, at)));
        fields.collect::<Result<_>>().map(Some)
    }

    /// The field of a row value that has this name.
    pub(crate) fn field_named(
        &mut self,
        row: Expr,
        name: &str,
        location: i32,
    ) -> Result<TypedExpr> {
        if let Some(composite) = self.composite(row.ty) {
            let Some(at) = composite.columns.iter().position(|column| column.name == name) else {
                let ty = self.type_name(row.ty);
                let message = format!("column \"{name}\" not found in data type {ty}");
                return Err(self.error(sqlstate::UNDEFINED_COLUMN, location, message));
            };
            return Ok(field_at(row, &composite, at).value);
        }
        if let Some(fields) = written_fields(&row) {
            return self.context.written_field(fields, name, location);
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

    /// Binds the operand of a field selection. For `ROW(..)`, also returns its `written_fields` with their declared types.
    fn row_operand(&mut self, node: &protobuf::Node) -> Result<(Expr, Option<Vec<NamedValue>>)> {
        let Some(constructor @ Node::RowExpr(_)) = &node.node else {
            // The fields of a table's row keep the domains of its columns.
            let row = self.bind_operand(Some(node))?;
            let table = row.declared.table().and_then(|oid| self.context.catalog.table_by_oid(oid));
            let fields = table.and_then(|table| {
                let mut fields = written_fields(&row.expr)?;
                let columns = table.columns.iter().filter(|column| !column.is_dropped);
                for (field, column) in fields.iter_mut().zip(columns) {
                    field.value.declared = DeclaredType::of_domain(column.domain);
                }
                Some(fields)
            });
            return Ok((row.expr, fields));
        };
        let values = self.row_constructor(constructor)?;
        let row = unnamed_row(values.clone());
        let mut fields = written_fields(&row);
        fields.iter_mut().flatten().zip(values).for_each(|(field, value)| field.value = value);
        Ok((row, fields))
    }

    /// Binds `(value).field`, with any subscripts around it; `None` if no field is selected.
    #[inline(never)]
    pub(super) fn selected_field(&mut self, selection: &AIndirection) -> Result<Option<TypedExpr>> {
        let Some(at) = selection.indirection.iter().rposition(|node| string_of(node).is_some())
        else {
            return Ok(None);
        };
        let (head, subscripts) = selection.indirection.split_at(at + 1);
        if !subscripts.is_empty() {
            let arg = Some(Box::new(with_parts(selection, head)));
            return self
                .subscripts(&AIndirection { arg, indirection: subscripts.to_vec() })
                .map(Some);
        }
        let (name, before) = head.split_last().expect("the path is not empty");
        let (row, name) = (with_parts(selection, before), string_of(name).unwrap_or_default());
        let location = node_of(selection.arg.as_deref()).map_or(NO_LOCATION, location_of);
        if let Some((_, fields)) = self.cast_row(node_of(Some(&row)))? {
            let missing = || {
                self.error(
                    sqlstate::UNDEFINED_COLUMN,
                    location,
                    format!("column \"{name}\" not found in this row type"),
                )
            };
            return Ok(Some(
                fields.into_iter().find(|column| column.name == name).ok_or_else(missing)?.value,
            ));
        }
        match self.row_operand(&row)? {
            (_, Some(fields)) => self.context.written_field(fields, name, location).map(Some),
            (row, None) => self.field_named(row, name, location).map(Some),
        }
    }

    /// Expands `(value).*` in a select list; `None` for other targets.
    pub(crate) fn starred_fields(&mut self, target: &Node) -> Result<Option<Vec<NamedValue>>> {
        let Node::AIndirection(selection) = target else { return Ok(None) };
        let Some((last, before)) = selection.indirection.split_last() else { return Ok(None) };
        if !matches!(node_of(Some(last)), Some(Node::AStar(_))) {
            return Ok(None);
        }

        // A FROM item or a function call may supply its columns directly.
        let row = with_parts(selection, before);
        if let Some(item) = self.whole_row(node_of(Some(&row))).cloned() {
            return use_columns(self, &item.columns, location_of(target)).map(Some);
        }
        if let Some(Node::FuncCall(call)) = node_of(Some(&row))
            && let Some(fields) = self.fields_of_call(call)?
        {
            return Ok(Some(fields));
        }

        if let Some((_, fields)) = self.cast_row(node_of(Some(&row)))? {
            return Ok(Some(fields));
        }

        // Any other value needs a composite type.
        let (row, written) = self.row_operand(&row)?;
        match self.fields_of_value(&row)?.or(written).or_else(|| written_fields(&row)) {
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
    pub(crate) fn spread_rows(&mut self, scope: &mut Scope, alias: &protobuf::Alias) -> Result<()> {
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
fn with_parts(selection: &AIndirection, parts: &[protobuf::Node]) -> protobuf::Node {
    if parts.is_empty() {
        return selection.arg.as_deref().cloned().unwrap_or_default();
    }
    let shorter = AIndirection { arg: selection.arg.clone(), indirection: parts.to_vec() };
    wrap_node(Node::AIndirection(Box::new(shorter)))
}

/// Binds a cast to a table's row type as a record; `None` for any other cast.
#[inline(never)]
pub(super) fn cast_record(binder: &mut Binder<'_>, cast: &Node) -> Result<Option<TypedExpr>> {
    let Some((presence, fields)) = binder.cast_row(Some(cast))? else { return Ok(None) };
    let row = named_row(fields).only_if(super::not(super::is_null_test(presence)));
    let Node::TypeCast(cast) = cast else { return Ok(Some(row.into())) };
    let table = cast.type_name.as_ref().and_then(|name| binder.resolver().table_named(name));
    Ok(Some(TypedExpr::new(row, row_of_table(&binder.level, table.map(|table| table.oid)))))
}

/// The fields of a row constructor; `None` if it may be volatile, because dropping a field could then skip a
/// side effect.
fn written_fields(row: &Expr) -> Option<Vec<NamedValue>> {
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
        .map(|(at, expr)| NamedValue { name: name(at), value: expr.clone().into() });
    (!row.may_be_volatile()).then(|| fields.collect())
}
