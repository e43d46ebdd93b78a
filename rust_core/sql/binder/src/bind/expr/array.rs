//! Arrays in expressions: `ARRAY[..]`, subscripts, `= ANY (array)`.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExprKind};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::words;
use phantom_types::postgres::CastContext;
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId};

use super::polymorphic::{built_in_result_type, no_array_type};
use super::{int4, location_of, not};
use crate::bind::calls::builtin::call_by_name;
use crate::bind::{Binder, DeclaredType, NO_LOCATION, Resolver, TypedExpr, exprs_of, node_of};

/// The OIDs of unnamed procedures that implement array syntax.
pub(crate) const OF_ELEMENTS: u32 = 9020;
pub(crate) const OF_ARRAYS: u32 = 9021;
pub(super) const SUBSCRIPT: u32 = 9022;
const SLICE: u32 = 9023;
/// The most dimensions of an array.
const DIMENSIONS_MAX: usize = 6;

/// An array of a type, from elements of its element type.
pub(crate) fn of_elements(ty: TypeId, elements: Vec<Expr>) -> Expr {
    Expr::call(OF_ELEMENTS, elements, ty)
}

impl Resolver<'_> {
    /// The element type of an array that gets `count` subscripts.
    ///
    /// # Errors
    /// `42804` for another type, `54000` for too many subscripts.
    pub(super) fn subscripted_element(
        self,
        ty: TypeId,
        count: usize,
        location: i32,
    ) -> Result<TypeId> {
        let Some(element) = ty.element() else {
            let message = format!(
                "cannot subscript type {} because it does not support subscripting",
                self.type_name(ty)
            );
            return Err(self.context.error(sqlstate::DATATYPE_MISMATCH, location, message));
        };
        if count > DIMENSIONS_MAX {
            let message = format!(
                "number of array dimensions ({count}) exceeds the maximum allowed ({DIMENSIONS_MAX})"
            );
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_routine("transformContainerSubscripts"));
        }
        Ok(element)
    }
}

impl Binder<'_> {
    /// Binds `ARRAY[a, b]`. If a cast follows, `wanted` has its type and modifier, and each element
    /// is cast.
    pub(crate) fn array(
        &mut self,
        array: &protobuf::AArrayExpr,
        wanted: Option<(TypeId, i32)>,
    ) -> Result<TypedExpr> {
        let mut elements = Vec::with_capacity(array.elements.len());
        let mut locations = Vec::with_capacity(array.elements.len());
        for element in &array.elements {
            let node = node_of(Some(element)).expect("the grammar gives elements");
            elements.push(match node {
                Node::AArrayExpr(nested) => self.array(nested, wanted)?,
                node => self.expr(node)?,
            });
            locations.push(location_of(node));
        }

        // Without a cast, the type is the common type of the elements.
        let is_nested = elements.iter().any(|element| element.ty.is_array());
        let (ty, typmod, context) = match wanted {
            Some((ty, typmod)) => (ty, typmod, CastContext::Explicit),
            None if elements.is_empty() => {
                let message = "cannot determine type of empty array";
                let error = self.error(sqlstate::INDETERMINATE_DATATYPE, array.location, message);
                return Err(error.with_hint(
                    "Explicitly cast to the desired type, for example ARRAY[]::integer[].",
                ));
            }
            None => {
                let shapes: Vec<(&TypedExpr, i32)> =
                    elements.iter().zip(locations.iter().copied()).collect();
                let common = self.resolver().common_type(&shapes, "ARRAY")?;
                super::domain_arrays::convert_alternatives(self, common, &mut elements)?;
                super::polymorphic::check_element(common)?;
                let ty = if is_nested { Some(common) } else { common.array() };
                let ty = self.at(array.location, ty.ok_or_else(|| no_array_type(common)))?;
                (ty, NO_TYPMOD, CastContext::Implicit)
            }
        };
        if elements.is_empty() {
            return Ok(Expr::constant(Datum::Array(Array::empty(ty).into()), ty).into());
        }

        // Coerce the elements, which are themselves arrays if there are several dimensions.
        let element_type =
            if is_nested { ty } else { ty.element().expect("an array has an element type") };
        let mut coerced = Vec::with_capacity(elements.len());
        for (element, location) in elements.into_iter().zip(locations) {
            coerced.push(self.coerce_typed(element, element_type, typmod, context, location)?);
        }
        let (procedure, declared) = match DeclaredType::common(self.context.catalog, coerced.iter())
        {
            // The elements of the inner arrays do not have a domain over those arrays.
            declared if is_nested && declared.plain_domain().is_some() => {
                (OF_ARRAYS, DeclaredType::Base)
            }
            declared if is_nested => (OF_ARRAYS, declared),
            declared => (OF_ELEMENTS, declared.array()),
        };
        Ok(TypedExpr::new(
            Expr { kind: ExprKind::Call(procedure, exprs_of(coerced)), ty, typmod },
            declared,
        ))
    }

    /// `value[i]`, `value[i:j]`.
    pub(crate) fn subscripts(&mut self, indirection: &protobuf::AIndirection) -> Result<TypedExpr> {
        // Field selection has the same syntax node as a subscript.
        if let Some(field) = self.field(indirection)? {
            return Ok(field);
        }
        if let Some(field) = self.selected_field(indirection)? {
            return Ok(field);
        }

        let base = node_of(indirection.arg.as_deref()).expect("a subscript has an operand");
        let whole = self.expr(base)?;
        let mut indices = Vec::with_capacity(indirection.indirection.len());
        for part in &indirection.indirection {
            let Some(Node::AIndices(index)) = node_of(Some(part)) else {
                return Err(self.unsupported(location_of(base), words::of(node_of(Some(part)))));
            };
            indices.push(&**index);
        }

        // Types other than arrays that take subscripts.
        if whole.ty == TypeId::HSTORE {
            let key = self.hstore_key(&indices)?;
            return self.binary_operator("->", whole, key.into(), location_of(base));
        }
        if whole.ty == TypeId::JSONB {
            return self.jsonb_subscripts(whole.expr, &indices).map(TypedExpr::from);
        }
        if let (TypeId::NAME, [index]) = (whole.ty, indices.as_slice())
            && !index.is_slice
        {
            return self.name_character(whole.expr, index.uidx.as_deref()).map(TypedExpr::from);
        }

        // If any subscript is a slice, the result is an array.
        let element =
            self.resolver().subscripted_element(whole.ty, indices.len(), location_of(base))?;
        let (typmod, subscript_arguments) = (whole.typmod, self.array_subscripts(&indices)?);
        let (procedure, ty, whole) = if indices.iter().any(|index| index.is_slice) {
            let array = element.array().expect("the element has an array type");
            (
                SLICE,
                array,
                self.coerce_typed(whole, array, typmod, CastContext::Implicit, location_of(base))?,
            )
        } else {
            (SUBSCRIPT, element, whole)
        };
        let declared =
            built_in_result_type(self.context.catalog, procedure, std::slice::from_ref(&whole), ty);
        let kind = ExprKind::Call(procedure, [vec![whole.expr], subscript_arguments].concat());
        Ok(TypedExpr::new(Expr { kind, ty, typmod }, declared))
    }

    /// The arguments that select part of an array: an element's subscripts or, for a slice, a
    /// bitmask of the given bounds followed by all bounds.
    pub(super) fn array_subscripts(
        &mut self,
        indices: &[&protobuf::AIndices],
    ) -> Result<Vec<Expr>> {
        if !indices.iter().any(|index| index.is_slice) {
            return indices.iter().map(|index| self.subscript(index.uidx.as_deref())).collect();
        }
        let mut ends = Vec::with_capacity(indices.len() * 2);
        for index in indices {
            // Next to slices, a single subscript is the upper bound of a slice from 1.
            let first = if index.is_slice {
                self.end_of_slice(index.lidx.as_deref())?
            } else {
                Some(int4(1))
            };
            ends.push(first);
            ends.push(self.end_of_slice(index.uidx.as_deref())?);
        }
        let bounds_mask =
            ends.iter().rev().fold(0, |bits, end| bits << 1 | i32::from(end.is_some()));
        let absent = || int4(0);
        let mut arguments = vec![int4(bounds_mask)];
        arguments.extend(ends.into_iter().map(|end| end.unwrap_or_else(absent)));
        Ok(arguments)
    }

    /// `name[i]`: one character, counted from 0.
    fn name_character(&mut self, name: Expr, index: Option<&protobuf::Node>) -> Result<Expr> {
        let one = int4(1);
        let index = self.subscript(index)?;
        let from = self.operator_by_name("+", index, one.clone())?;
        let text = self.cast_implicitly(name, TypeId::TEXT, NO_LOCATION)?;
        let character = call_by_name(self, "substr", vec![text, from, one], NO_LOCATION)?;
        self.cast(character, TypeId::CHAR, NO_LOCATION)
    }

    fn end_of_slice(&mut self, node: Option<&protobuf::Node>) -> Result<Option<Expr>> {
        if node_of(node).is_none() { Ok(None) } else { self.subscript(node).map(Some) }
    }

    fn subscript(&mut self, node: Option<&protobuf::Node>) -> Result<Expr> {
        let node = node_of(node).expect("the grammar gives a subscript");
        let value = self.expr(node)?;
        let location = location_of(node);
        self.coerce(value.expr, TypeId::INT4, NO_TYPMOD, CastContext::Assignment, location).map_err(
            |error| {
                if error.sqlstate != sqlstate::CANNOT_COERCE {
                    return error;
                }
                self.error(
                    sqlstate::DATATYPE_MISMATCH,
                    location,
                    "array subscript must have type integer",
                )
            },
        )
    }

    /// `needle operator ANY (array)`, and ALL.
    #[inline(never)]
    pub(super) fn any_of(&mut self, name: &str, expr: &protobuf::AExpr) -> Result<Expr> {
        let all = expr.kind() == AExprKind::AexprOpAll;
        let needle = self.bind_operand(expr.lexpr.as_deref())?;
        let array = self.bind_operand(expr.rexpr.as_deref())?.expr;
        let element = match array.ty {
            TypeId::UNKNOWN => TypeId::UNKNOWN,
            ty => ty.element().ok_or_else(|| {
                let message = "op ANY/ALL (array) requires array on right side";
                self.error(sqlstate::WRONG_OBJECT_TYPE, expr.location, message)
            })?,
        };
        if element.is_composite() {
            let error =
                self.unsupported(expr.location, "ANY or ALL of an array of a composite type");
            return Err(error.with_hint("Use a subquery of unnest()."));
        }
        let stand_in = TypedExpr::from(Expr::null(element));
        let mut needle = needle;
        let mut negated = false;
        if all && name == "<>" {
            // Rewrite as a negated equality, which can use keys. Errors must still name the written
            // operator.
            self.resolve_binary(name, needle.clone(), stand_in.clone(), expr.location)?;
            needle = self.rebind_copy(&needle)?;
            negated = true;
        }
        let name = if negated { "=" } else { name };
        let bound = self.resolve_binary(name, needle, stand_in, expr.location)?;
        if bound.ty != TypeId::BOOL {
            let message = "op ANY/ALL (array) requires operator to yield boolean";
            return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, expr.location, message));
        }
        let wanted = bound.right.ty;
        let wanted = self.at(expr.location, wanted.array().ok_or_else(|| no_array_type(wanted)))?;
        // The operator takes the elements of `int2vector` and `oidvector` without a cast.
        let needs_no_cast = array.ty.is_vector() && array.ty.element() == wanted.element();
        let array =
            if needs_no_cast { array } else { self.cast_implicitly(array, wanted, expr.location)? };
        let comparison = Expr::condition(ExprKind::AnyOf {
            procedure: bound.procedure,
            all: all && !negated,
            needle: Box::new(bound.left.expr),
            array: Box::new(array),
        });
        Ok(if negated { not(comparison) } else { comparison })
    }
}
