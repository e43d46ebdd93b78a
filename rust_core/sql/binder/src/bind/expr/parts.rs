//! Assignment to a part of a value: `doc['k']`, `a[1:2]`, `address.city`, `lines[2].price`.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AIndices, ResTarget};
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog::{
    ASSIGN_ELEMENT, ASSIGN_HSTORE, ASSIGN_JSONB, ASSIGN_SLICE, MAKE_ROW,
};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::postgres::CastContext;
use phantom_types::{Array, Datum, TypeId};

use super::array::SUBSCRIPT;
use super::coerce::can_coerce;
use super::composites::make_row;
use crate::bind::{BindContext, Binder, TypedExpr, node_of, string_of};

/// `old` with the part that `target` names replaced.
pub(crate) fn with_part(
    binder: &mut Binder<'_>,
    old: Expr,
    target: &ResTarget,
    (value, location): (TypedExpr, i32),
) -> Result<Expr> {
    Assignment { binder, target, value: value.expr, location }.replace(
        old,
        &target.name,
        &target.indirection,
    )
}

/// The error for DEFAULT as the value of a part.
pub(crate) fn part_has_no_default(context: &BindContext<'_>, target: &ResTarget) -> Error {
    let is_field = target.indirection.first().and_then(string_of).is_some();
    let part = if is_field { "a subfield" } else { "an array element" };
    context.error(
        sqlstate::FEATURE_NOT_SUPPORTED,
        target.location,
        format!("cannot set {part} to DEFAULT"),
    )
}

struct Assignment<'b, 'a> {
    binder: &'b mut Binder<'a>,
    target: &'b ResTarget,
    value: Expr,
    /// The position of `value` in the text.
    location: i32,
}

impl Assignment<'_, '_> {
    /// Replaces the part of `old` at the end of `path`. `name` is that of the column or field.
    fn replace(self, old: Expr, name: &str, path: &[protobuf::Node]) -> Result<Expr> {
        match node_of(path.first()) {
            None => self.converted(&old, &format!("subfield \"{name}\" is of")),
            Some(Node::String(field)) => self.replace_field(old, name, &field.sval, &path[1..]),
            Some(Node::AIndices(_)) => self.replace_element(old, name, path),
            Some(_) => Err(self.binder.unsupported(self.target.location, "assignment to *")),
        }
    }

    fn replace_field(
        self,
        old: Expr,
        name: &str,
        field: &str,
        rest: &[protobuf::Node],
    ) -> Result<Expr> {
        let ty = old.ty;
        let fields = self.binder.fields_of_value(&old)?;
        let type_name = self.binder.type_name(ty);
        let refusal = |code, reason: String| {
            let message =
                format!("cannot assign to field \"{field}\" of column \"{name}\" because {reason}");
            self.binder.error(code, self.target.location, message)
        };
        let fields = fields.ok_or_else(|| {
            refusal(
                sqlstate::DATATYPE_MISMATCH,
                format!("its type {type_name} is not a composite type"),
            )
        })?;
        let at = fields.iter().position(|column| column.name == field).ok_or_else(|| {
            refusal(
                sqlstate::UNDEFINED_COLUMN,
                format!("there is no such column in data type {type_name}"),
            )
        })?;

        // After an earlier assignment the row is written out, and its fields need no copies.
        let mut values: Vec<Expr> = if let ExprKind::Call(MAKE_ROW, mut arguments) = old.kind {
            arguments.split_off(2)
        } else {
            self.check_repeatable(&old)?;
            fields.iter().map(|column| column.value.expr.clone()).collect()
        };
        let part = Expr { typmod: fields[at].value.typmod, ..values.remove(at) };
        values.insert(at, self.replace(part, field, rest)?);
        Ok(make_row(ty, Expr::null(TypeId::TEXT_ARRAY), values))
    }

    fn replace_element(self, old: Expr, name: &str, path: &[protobuf::Node]) -> Result<Expr> {
        let index = |part| match node_of(Some(part))? {
            Node::AIndices(index) => Some(&**index),
            _ => None,
        };
        let indices: Vec<&AIndices> = path.iter().map_while(index).collect();
        let rest = &path[indices.len()..];

        // Choose the assignment function and the type of the part. A NULL array counts as empty.
        let (ty, typmod) = (old.ty, old.typmod);
        let (procedure, mut old, part, place) = if ty == TypeId::JSONB {
            (ASSIGN_JSONB, old, ty, self.binder.jsonb_path(&indices)?)
        } else if ty == TypeId::HSTORE {
            (ASSIGN_HSTORE, old, TypeId::TEXT, vec![self.binder.hstore_key(&indices)?])
        } else {
            let element = self.binder.resolver().subscripted_element(
                ty,
                indices.len(),
                self.target.location,
            )?;
            let place = self.binder.array_subscripts(&indices)?;
            if indices.iter().any(|index| index.is_slice) {
                (ASSIGN_SLICE, old, ty, place)
            } else {
                (ASSIGN_ELEMENT, old, element, place)
            }
        };

        // Only a row has further parts. Assignments to the fields of one element are combined.
        let mut part = Expr { typmod, ..Expr::null(part) };
        if !rest.is_empty() && part.ty.is_composite() {
            match &old.kind {
                ExprKind::Call(ASSIGN_ELEMENT, earlier) if earlier[2..] == place => {
                    part = earlier[1].clone();
                    old = earlier[0].clone();
                }
                _ => {
                    part.kind = ExprKind::Call(
                        SUBSCRIPT,
                        [vec![before_other_elements(&old, &place).clone()], place.clone()].concat(),
                    );
                }
            }
        }
        if ty.is_array() {
            let empty = Expr::constant(Datum::Array(Array::empty(ty).into()), ty);
            old = Expr { kind: ExprKind::Coalesce(vec![old, empty]), ty, typmod };
        }

        let value = if rest.is_empty() {
            self.converted(&part, &format!("subscripted assignment to \"{name}\" requires"))?
        } else {
            self.replace(part, name, rest)?
        };
        Ok(Expr { kind: ExprKind::Call(procedure, [vec![old, value], place].concat()), ty, typmod })
    }

    /// Refuses a volatile row, because it would be computed again for each of its fields.
    fn check_repeatable(&self, row: &Expr) -> Result<()> {
        if !row.may_be_volatile() {
            return Ok(());
        }
        Err(self
            .binder
            .unsupported(self.target.location, "assignment to a field of a volatile row"))
    }

    /// The value in the type of the part. `subject` begins the error's message.
    fn converted(self, part: &Expr, subject: &str) -> Result<Expr> {
        let Self { binder, target, value, location } = self;
        if can_coerce(value.ty, part.ty, CastContext::Assignment) {
            return binder.coerce(value, part.ty, part.typmod, CastContext::Assignment, location);
        }
        let (wanted, found) = (binder.type_name(part.ty), binder.type_name(value.ty));
        let message = format!("{subject} type {wanted} but expression is of type {found}");
        let error = binder.error(sqlstate::DATATYPE_MISMATCH, target.location, message);
        Err(error.with_hint("You will need to rewrite or cast the expression."))
    }
}

/// Strips the last assignments from an array, as long as they cannot affect the element at `place`.
fn before_other_elements<'e>(mut array: &'e Expr, place: &[Expr]) -> &'e Expr {
    let is_constant =
        |place: &[Expr]| place.iter().all(|expr| matches!(expr.kind, ExprKind::Const(_)));
    loop {
        array = match &array.kind {
            ExprKind::Call(ASSIGN_ELEMENT, arguments)
                if is_constant(place)
                    && is_constant(&arguments[2..])
                    && arguments[2..] != *place =>
            {
                &arguments[0]
            }
            // The alternative is the empty array.
            ExprKind::Coalesce(arguments)
                if matches!(arguments[0].kind, ExprKind::Call(ASSIGN_ELEMENT, _)) =>
            {
                &arguments[0]
            }
            _ => return array,
        };
    }
}
