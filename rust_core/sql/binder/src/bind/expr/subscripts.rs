//! Subscripts of `jsonb`, and the assignments of UPDATE to parts of columns.

use pg_query::protobuf::{self, AIndices};
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Table;
use phantom_functions::catalog::JSONB_SUBSCRIPT;
use phantom_ir::bound::Expr;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

use super::coerce::can_coerce;
use super::location_of;
use super::parts::{part_has_no_default, with_part};
use crate::bind::stored::generation;
use crate::bind::{Binder, NO_LOCATION, TypedExpr, node_of};

impl Binder<'_> {
    /// `whole['key'][0]`
    pub(super) fn jsonb_subscripts(&mut self, whole: Expr, indices: &[&AIndices]) -> Result<Expr> {
        let arguments = [vec![whole], self.jsonb_path(indices)?].concat();
        Ok(Expr::call(JSONB_SUBSCRIPT, arguments, TypeId::JSONB))
    }

    /// The subscript of an `hstore`.
    pub(super) fn hstore_key(&mut self, indices: &[&AIndices]) -> Result<Expr> {
        let [AIndices { is_slice: false, uidx, .. }] = indices else {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "hstore allows only one subscript",
            ));
        };
        let key = self.bind_operand(uidx.as_deref())?;
        self.coerce(key.expr, TypeId::TEXT, NO_TYPMOD, CastContext::Assignment, NO_LOCATION)
    }

    /// Subscripts of `jsonb`, each as `integer` or `text`.
    pub(super) fn jsonb_path(&mut self, indices: &[&AIndices]) -> Result<Vec<Expr>> {
        let mut path = Vec::with_capacity(indices.len());
        for index in indices {
            let node = node_of(index.uidx.as_deref()).or(node_of(index.lidx.as_deref()));
            let location = node.map_or(NO_LOCATION, location_of);
            let Some(node) = node.filter(|_| !index.is_slice) else {
                let message = "jsonb subscript does not support slices";
                return Err(self.error(sqlstate::DATATYPE_MISMATCH, location, message));
            };
            let step = self.expr(node)?;
            let fits = |ty: &TypeId| can_coerce(step.ty, *ty, CastContext::Implicit);
            let Some(ty) = [TypeId::TEXT, TypeId::INT4].into_iter().find(fits) else {
                let message =
                    format!("subscript type {} is not supported", self.type_name(step.ty));
                let error = self.error(sqlstate::DATATYPE_MISMATCH, location, message);
                return Err(
                    error.with_hint("jsonb subscript must be coercible to either integer or text.")
                );
            };
            path.push(self.cast_implicitly(step.expr, ty, location)?);
        }
        Ok(path)
    }

    /// Adds `SET column[..] = value` to the assignments of a statement. It applies after the earlier ones to parts of
    /// that column. `whole` are the columns that the statement assigns as a whole.
    pub(crate) fn assign_part(
        &mut self,
        (target, value): (&protobuf::ResTarget, Option<(TypedExpr, i32)>),
        (table, whole): (&Table, &[&str]),
        assignments: &mut Vec<(u16, Expr)>,
    ) -> Result<()> {
        let attnum = self.target_column(target, table)?;
        if whole.contains(&target.name.as_str()) {
            let message = format!("multiple assignments to same column \"{}\"", target.name);
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        let value = value.ok_or_else(|| part_has_no_default(&self.context, target))?;
        if let Some(column) = table.column(attnum).filter(|column| column.generated.is_some()) {
            let message = format!("column \"{}\" can only be updated to DEFAULT", column.name);
            return Err(generation::not_writable(message, column));
        }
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
            old.ok_or_else(|| Error::internal("an assigned column is out of scope"))?.expr
        };
        let clause = self.level.no_aggregates_in.replace("UPDATE");
        let new = with_part(self, old, target, value);
        self.level.no_aggregates_in = clause;
        assignments.push((attnum, new?));
        Ok(())
    }
}
