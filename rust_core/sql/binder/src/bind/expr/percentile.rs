//! `percentile_cont`, `percentile_disc` and `mode`. The other aggregates WITHIN GROUP are in `hypothetical`.
//!
//! A call becomes a function of its fraction and of `array_agg(value ORDER BY value)` without NULLs.
//! Several percentiles of one value therefore share one sort.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SortBy};
use phantom_base::{Result, sqlstate};
use phantom_functions::aggregates::Phase;
use phantom_functions::catalog;
use phantom_ir::bound::{Aggregate, Expr, ExprKind, Test};
use phantom_parser::unsupported;
use phantom_types::TypeId;

use super::{location_of, not};
use crate::bind::calls::builtin::Overload;
use crate::bind::calls::{CallSite, builtin};
use crate::bind::query::order::order_of;
use crate::bind::{Binder, NO_LOCATION, TypedExpr, exprs_of, node_of};

/// The OID of `array_agg(anynonarray)`.
const ARRAY_AGG: u32 = 2335;

pub(crate) fn is_percentile(name: &str) -> bool {
    matches!(name, "percentile_cont" | "percentile_disc" | "mode")
}

impl Binder<'_> {
    /// Binds a call that has WITHIN GROUP, or needs it.
    #[inline(never)]
    pub(super) fn ordered_set_call(
        &mut self,
        name: &str,
        call: &protobuf::FuncCall,
    ) -> Result<TypedExpr> {
        let location = call.location;
        self.check_aggregate_place(location)?;

        // The sort expressions follow the direct arguments in the signature.
        let (mut arguments, filter) =
            self.in_aggregate(|binder| binder.aggregate_operands(call))?;
        let order = call.agg_order.iter().filter_map(|item| match node_of(Some(item)) {
            Some(Node::SortBy(by)) if call.agg_within_group => Some(&**by),
            _ => None,
        });
        let order: Vec<&SortBy> = order.collect();
        for by in &order {
            arguments.push(self.in_aggregate(|binder| binder.bind_operand(by.node.as_deref()))?);
        }
        if let Some(last_step) = super::hypothetical::last_step(name) {
            return super::hypothetical::bind(self, call, last_step, arguments, &order, filter)
                .map(TypedExpr::from);
        }
        let types: Vec<TypeId> = arguments.iter().map(|argument| argument.ty).collect();
        let site = CallSite::of(&self.context, call)?;
        let wrong =
            |binder: &Self, code, message: String| Err(binder.error(code, location, message));

        // Any other function is an error, whose message depends on the function's kind.
        if !is_percentile(name) {
            if builtin::aggregates(name).any(|row| row.args.len() == types.len()) {
                let message = format!(
                    "{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP"
                );
                return wrong(self, sqlstate::WRONG_OBJECT_TYPE, message);
            }
            builtin::scalar_call(self, &site, arguments)?;
            let message =
                format!("WITHIN GROUP specified, but {name} is not an aggregate function");
            return wrong(self, sqlstate::WRONG_OBJECT_TYPE, message);
        }

        // Resolve the overload, and coerce the operands.
        let wanted =
            Overload::choose(self.resolver(), &site, &types, unsupported::overloads(name))?.wanted;
        let (Some(value), [by]) = (arguments.pop(), order.as_slice()) else {
            let message = format!("WITHIN GROUP is required for ordered-set aggregate {name}");
            return wrong(self, sqlstate::WRONG_OBJECT_TYPE, message);
        };
        if call.over.is_some() {
            let message = format!("OVER is not supported for ordered-set aggregate {name}");
            return wrong(self, sqlstate::FEATURE_NOT_SUPPORTED, message);
        }
        let fraction =
            arguments.pop().map(|fraction| self.coerce_operand(fraction, wanted[0], location));
        let fraction = fraction.transpose()?;
        let value = match wanted[wanted.len() - 1] {
            TypeId::ANYELEMENT => self.resolve_unknown_typed(value, location)?,
            ty => self.coerce_operand(value, ty, location)?,
        };

        // The result is a scalar function of the sorted array of all values.
        let ty = value.ty;
        let values =
            TypedExpr::new(self.sorted_values(value.expr, filter, by)?, value.declared.array());
        let first = fraction.as_ref().map_or(TypeId::ANYARRAY, |fraction| fraction.ty);
        let ty = if first == TypeId::FLOAT8_ARRAY { values.ty } else { ty };
        let name = format!("{name} of an array");
        let procedure =
            catalog::procedures_named(&name).find(|signature| signature.args[0] == first);
        let procedure = procedure.expect("each percentile overload has an array function").oid;
        let arguments: Vec<_> = fraction.into_iter().chain([values]).collect();
        let declared = super::polymorphic::built_in_result_type(
            self.context.catalog,
            procedure,
            &arguments,
            ty,
        );
        Ok(TypedExpr::new(Expr::call(procedure, exprs_of(arguments), ty), declared))
    }

    /// The aggregate that lists the values that are not NULL, in order.
    fn sorted_values(&mut self, value: Expr, filter: Option<Expr>, by: &SortBy) -> Result<Expr> {
        let location = node_of(by.node.as_deref()).map_or(NO_LOCATION, location_of);
        self.context.check_comparable(value.ty, "ordering", location)?;
        let Some(ty) = value.ty.array().filter(|_| !value.ty.is_array()) else {
            let what = format!("a percentile of type {}", self.type_name(value.ty));
            return Err(self.unsupported(location, what));
        };
        let is_null = self.range_table.copy(&value)?.is(Test::Null);
        let conditions = filter.into_iter().chain([not(is_null)]).collect();
        let aggregate = Aggregate {
            procedure: ARRAY_AGG,
            arguments: vec![value],
            distinct: false,
            sort: vec![self.at(by.location, order_of(by, 0))?],
            keys: Vec::new(),
            filter: Some(Expr::condition(ExprKind::And(conditions))),
            ty,
            phase: Phase::Whole,
        };
        if self.depth_of(&aggregate).is_some() {
            return Err(self.unsupported(location, "a percentile of an outer query"));
        }
        self.aggregate_reference(aggregate, location)
    }
}
