//! Subscripts of `jsonb`, and assignment to a part of a `jsonb` or an array: `SET doc['k'] = ..`, `SET a[1:2] = ..`.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AIndices};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::catalog::Table;
use phantom_types::catalog::{
    ASSIGN_ELEMENT, ASSIGN_HSTORE, ASSIGN_JSONB, ASSIGN_SLICE, JSONB_SUBSCRIPT,
};
use phantom_types::{Array, Datum, NO_TYPMOD, TypeId};

use super::coerce::{Context, can_coerce};
use super::location_of;
use crate::bind::{Binder, inner};

impl Binder<'_> {
    /// `whole['key'][0]`
    pub(super) fn jsonb_subscripts(&mut self, whole: Expr, indices: &[&AIndices]) -> Result<Expr> {
        let arguments = [vec![whole], self.jsonb_path(indices)?].concat();
        Ok(Expr {
            kind: ExprKind::Call(JSONB_SUBSCRIPT, arguments),
            ty: TypeId::JSONB,
            typmod: NO_TYPMOD,
        })
    }

    /// The subscript of an `hstore`.
    pub(super) fn hstore_key(&mut self, indices: &[&AIndices]) -> Result<Expr> {
        let [AIndices { is_slice: false, uidx, .. }] = indices else {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "hstore allows only one subscript",
            ));
        };
        let key = self.child(uidx.as_deref())?;
        self.coerce(key, TypeId::TEXT, NO_TYPMOD, Context::Assignment, -1)
    }

    /// Subscripts of `jsonb`, each as `integer` or `text`.
    fn jsonb_path(&mut self, indices: &[&AIndices]) -> Result<Vec<Expr>> {
        let mut path = Vec::with_capacity(indices.len());
        for index in indices {
            let node = inner(index.uidx.as_deref()).or(inner(index.lidx.as_deref()));
            let location = node.map_or(-1, location_of);
            let Some(node) = node.filter(|_| !index.is_slice) else {
                let message = "jsonb subscript does not support slices";
                return Err(self.error(sqlstate::DATATYPE_MISMATCH, location, message));
            };
            let step = self.expr(node)?;
            let fits = |ty: &TypeId| can_coerce(step.ty, *ty, Context::Implicit);
            let Some(ty) = [TypeId::TEXT, TypeId::INT4].into_iter().find(fits) else {
                let message =
                    format!("subscript type {} is not supported", self.type_name(step.ty));
                let error = self.error(sqlstate::DATATYPE_MISMATCH, location, message);
                return Err(
                    error.with_hint("jsonb subscript must be coercible to either integer or text.")
                );
            };
            path.push(self.coerce(step, ty, NO_TYPMOD, Context::Implicit, location)?);
        }
        Ok(path)
    }

    /// Adds `SET column[..] = value` to the assignments of a statement. It applies after the earlier ones to parts of
    /// that column. `whole` are the columns that the statement assigns as a whole.
    pub(in crate::bind) fn assign_part(
        &mut self,
        (target, value): (&protobuf::ResTarget, Option<(Expr, i32)>),
        (table, whole): (&Table, &[&str]),
        assignments: &mut Vec<(u16, Expr)>,
    ) -> Result<()> {
        let column = protobuf::ResTarget { indirection: Vec::new(), val: None, ..target.clone() };
        let attnum = self.target_column(&column, table)?;
        if whole.contains(&target.name.as_str()) {
            let message = format!("multiple assignments to same column \"{}\"", target.name);
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        let Some(value) = value else {
            let message = "cannot set an array element to DEFAULT";
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, target.location, message));
        };
        let old = if let Some(at) = assignments.iter().position(|(known, _)| *known == attnum) {
            assignments.remove(at).1
        } else {
            // The written table is the first in the scope.
            let old = self
                .level
                .scope
                .items
                .first()
                .map(|item| item.column(&target.name))
                .transpose()?
                .flatten();
            old.ok_or_else(|| Error::internal("an assigned column is out of scope"))?
        };
        let clause = self.level.no_aggregates_in.replace("UPDATE");
        let new = self.with_part(old, target, value);
        self.level.no_aggregates_in = clause;
        assignments.push((attnum, new?));
        Ok(())
    }

    /// `old` with the part that `target` names replaced.
    pub(in crate::bind) fn with_part(
        &mut self,
        old: Expr,
        target: &protobuf::ResTarget,
        (value, location): (Expr, i32),
    ) -> Result<Expr> {
        let index = |part| match inner(Some(part)) {
            Some(Node::AIndices(index)) => Ok(&**index),
            _ => Err(self.unsupported(target.location, "assignment to a field of a column")),
        };
        let indices: Vec<&AIndices> =
            target.indirection.iter().map(index).collect::<Result<_>>()?;

        // Choose the assignment function and the type of the part. A NULL array counts as empty.
        let (ty, typmod) = (old.ty, old.typmod);
        let (procedure, old, part, place) = if ty == TypeId::JSONB {
            (ASSIGN_JSONB, old, ty, self.jsonb_path(&indices)?)
        } else if ty == TypeId::HSTORE {
            (ASSIGN_HSTORE, old, TypeId::TEXT, vec![self.hstore_key(&indices)?])
        } else {
            let element = self.subscripted_element(ty, indices.len(), target.location)?;
            let empty = Expr::constant(Datum::Array(Array::empty(ty).into()), ty);
            let old = Expr { kind: ExprKind::Coalesce(vec![old, empty]), ty, typmod };
            let place = self.array_subscripts(&indices)?;
            if indices.iter().any(|index| index.is_slice) {
                (ASSIGN_SLICE, old, ty, place)
            } else {
                (ASSIGN_ELEMENT, old, element, place)
            }
        };

        if !can_coerce(value.ty, part, Context::Assignment) {
            let (name, wanted, found) =
                (&target.name, self.type_name(part), self.type_name(value.ty));
            let message = format!(
                "subscripted assignment to \"{name}\" requires type {wanted} but expression is of type {found}"
            );
            let error = self.error(sqlstate::DATATYPE_MISMATCH, target.location, message);
            return Err(error.with_hint("You will need to rewrite or cast the expression."));
        }
        let value = self.coerce(value, part, typmod, Context::Assignment, location)?;
        Ok(Expr { kind: ExprKind::Call(procedure, [vec![old, value], place].concat()), ty, typmod })
    }
}
