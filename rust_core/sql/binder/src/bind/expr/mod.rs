//! Expressions: one function for each form of the grammar.
//!
//! Binding recurses as deep as expressions nest. The rarer forms are `#[inline(never)]`, so that their variables stay
//! out of the stack frames of the frequent ones.

pub(super) mod aggregate;
pub(super) mod array;
mod between;
mod citext;
pub mod coerce;
pub mod collation;
mod comparison;
pub(super) mod composites;
pub mod domain_arrays;

pub(super) mod fields;
mod frame;
mod function;
mod hypothetical;
mod identity;
pub(super) mod operator;
pub(crate) mod parts;
pub(super) mod percentile;
pub mod polymorphic;
mod query_row;
mod records;
mod row_values;
pub(super) mod sql_json;
mod sublink;
mod subscripts;
mod whole_rows;
mod window;

use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{
    self, AExprKind, BoolExprType, BoolTestType, MinMaxOp, NullTestType, SqlValueFunctionOp,
};
use phantom_base::{Result, sqlstate};
use phantom_catalog::CatalogSnapshot;
use phantom_ir::bound::{Expr, ExprKind, Test};
use phantom_parser::words;
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, NO_TYPMOD, Numeric, TypeId};

use super::view::row_labels;
use super::{Binder, names, node_of, strings_of};
use crate::bind::calls::builtin::call_by_name;
use crate::bind::calls::extensions;
use crate::bind::parameters::Parameter;
use crate::bind::rewrite::bounds;
use crate::bind::routines::once::with_subjects_once;
use crate::bind::stored::{checks, domain_rules, formulas, generation};
use crate::bind::user_types::is_named_by_oid;
use crate::bind::{BindContext, DeclaredType, NO_LOCATION, QueryLevel, TypedExpr, exprs_of};

impl QueryLevel {
    /// Whether the expression being bound is stored with a table, as that of a CHECK or an index is. It may read only
    /// one row.
    pub(super) fn is_table_expression(&self) -> bool {
        let clause = self.no_aggregates_in;
        clause.is_some_and(|clause| {
            [
                bounds::KEY_CLAUSE,
                checks::WHERE,
                formulas::EXPRESSIONS,
                formulas::PREDICATES,
                formulas::STATISTICS,
                generation::CLAUSE,
            ]
            .contains(&clause)
        })
    }

    /// Whether the expression being bound is the default of a column.
    pub(super) fn is_default(&self) -> bool {
        self.no_aggregates_in == Some("DEFAULT expressions")
    }
}

impl BindContext<'_> {
    fn constant(&self, constant: &protobuf::AConst) -> Result<Expr> {
        if constant.isnull {
            return Ok(Expr::null(TypeId::UNKNOWN));
        }
        Ok(match &constant.val {
            // The parser's protobuf message omits 0, which is the default value.
            None => Expr::constant(Datum::Int4(0), TypeId::INT4),
            Some(Val::Ival(value)) => Expr::constant(Datum::Int4(value.ival), TypeId::INT4),
            Some(Val::Fval(value)) => self.at(constant.location, number(&value.fval))?,
            Some(Val::Boolval(value)) => Expr::truth(value.boolval),
            Some(Val::Sval(value)) => Expr {
                typmod: constant.location,
                ..Expr::constant(Datum::text(&value.sval), TypeId::UNKNOWN)
            },
            Some(Val::Bsval(value)) => {
                let (ty, eval) = (TypeId::BIT, self.eval);
                let bits = phantom_types::format::read_text(ty, NO_TYPMOD, &value.bsval, eval);
                Expr::constant(self.at(constant.location, bits)?, ty)
            }
        })
    }
}

impl Binder<'_> {
    /// Binds an expression. Untyped literals and parameters get type `unknown`, and hold their
    /// position in the text in place of a modifier, because their errors arise only when they are
    /// typed.
    ///
    /// Parameter types are inferred from their first use, so operands and clauses must everywhere
    /// be bound in PostgreSQL's order.
    pub fn expr(&mut self, node: &Node) -> Result<TypedExpr> {
        let bound = match node {
            Node::ColumnRef(column) => self.column_or_row(node, column),
            Node::ParamRef(parameter) => self.parameter(parameter.number, parameter.location),
            Node::AExpr(expr) => self.operator_expression(expr),
            Node::TypeCast(cast) => self.type_cast(node, cast),
            Node::FuncCall(call) => {
                self.function_call(call).inspect(|call| self.seen.note_call(call))
            }
            Node::CaseExpr(case) => {
                self.forbidding_set_functions("CASE", |binder| binder.case(case))
            }
            Node::CoalesceExpr(coalesce) => self.coalesce(coalesce),
            Node::MinMaxExpr(extreme) => self.extreme(extreme),
            Node::CollateClause(collate) => self.collate(collate),
            Node::SubLink(link) => self.sublink(link),
            Node::AArrayExpr(array) => self.array(array, None),
            Node::AIndirection(indirection) => self.subscripts(indirection),
            other => self.of_base_type(other).map(TypedExpr::from),
        };
        if let Ok(bound) = &bound {
            self.dependencies.additions |= bound.own_additions();
        }
        bound
    }

    /// Binds the forms whose value never has a domain or a table's row type.
    fn of_base_type(&mut self, node: &Node) -> Result<Expr> {
        match node {
            Node::AConst(constant) => self.context.constant(constant),
            Node::RowExpr(_) => self.row_constructor(node).map(composites::unnamed_row),
            Node::BoolExpr(expr) => self.bool_expression(expr),
            Node::GroupingFunc(call) => self.grouping_call(call),
            Node::MergeSupportFunc(call) => super::dml::merge::merge_action(self, call.location),
            Node::NullTest(test) => self.null_test(test),
            Node::BooleanTest(test) => self.boolean_test(test),
            Node::SqlvalueFunction(function) if self.definition.keeps_keywords => {
                self.keyword_placeholder(function)
            }
            Node::SqlvalueFunction(function) => self.sql_value_function(function),
            Node::SetToDefault(default) => Err(self.error(
                sqlstate::SYNTAX_ERROR,
                default.location,
                "DEFAULT is not allowed in this context",
            )),
            other => sql_json::bind(self, other),
        }
    }

    fn coalesce(&mut self, coalesce: &protobuf::CoalesceExpr) -> Result<TypedExpr> {
        let bind = |binder: &mut Self| {
            binder.bind_with_common_type(&coalesce.args, "COALESCE", coalesce.location)
        };
        // The views of earlier releases may have sets here.
        let values = if self.source.views.is_empty() {
            self.forbidding_set_functions("COALESCE", bind)
        } else {
            bind(self)
        }?;
        Ok(choice_among(self.context.catalog, values, ExprKind::Coalesce))
    }

    fn extreme(&mut self, extreme: &protobuf::MinMaxExpr) -> Result<TypedExpr> {
        let greatest = extreme.op() == MinMaxOp::IsGreatest;
        let context = if greatest { "GREATEST" } else { "LEAST" };
        let values = self.bind_with_common_type(&extreme.args, context, extreme.location)?;
        Ok(choice_among(self.context.catalog, values, |values| ExprKind::Extreme {
            greatest,
            of: values,
        }))
    }

    /// Binds `current_user` or a similar keyword as a placeholder, so that it can be printed.
    fn keyword_placeholder(&mut self, function: &protobuf::SqlValueFunction) -> Result<Expr> {
        let asked = self.dependencies.asks_session;
        let value = self.sql_value_function(function)?;
        self.dependencies.asks_session = asked;
        Ok(Expr { kind: ExprKind::Param(function.op() as u16), ..value })
    }

    /// Binds an operand that the grammar always supplies.
    pub(super) fn bind_operand(&mut self, node: Option<&protobuf::Node>) -> Result<TypedExpr> {
        let node = node_of(node).expect("the grammar gives this operand");
        self.expr(node)
    }

    /// Binds an expression that must be boolean: WHERE, ON, HAVING, FILTER.
    pub fn condition(
        &mut self,
        node: &Node,
        clause: &'static str,
        no_aggregates: &'static str,
    ) -> Result<Expr> {
        let outer = self.level.no_aggregates_in;
        if !no_aggregates.is_empty() {
            self.level.no_aggregates_in = Some(no_aggregates);
        }
        let place = if no_aggregates.is_empty() { clause } else { no_aggregates };
        let outer_no_windows_in = self.level.no_windows_in.replace(place);
        let bound = self.forbidding_set_functions(place, |binder| binder.expr(node));
        self.level.no_windows_in = outer_no_windows_in;
        let bound = bound.and_then(|bound| self.boolean(bound.expr, clause, location_of(node)));
        self.level.no_aggregates_in = outer;
        bound
    }

    fn parameter(&mut self, written_number: i32, location: i32) -> Result<TypedExpr> {
        if let Some(variable) = self.routines.positional_variable(written_number) {
            return self.at(location, variable);
        }
        let number = usize::try_from(written_number).unwrap_or(0);
        if number == 0 || number > phantom_ir::bound::PARAMETERS_MAX {
            let message = format!("there is no parameter ${written_number}");
            return Err(self.error(sqlstate::UNDEFINED_PARAMETER, location, message));
        }
        let parameters = &mut self.parameters.0;
        parameters.resize(parameters.len().max(number), Parameter::default());
        let Parameter { ty, domain } = parameters[number - 1];
        let (ty, typmod) = ty.map_or((TypeId::UNKNOWN, location), |ty| (ty, NO_TYPMOD));
        let index = u16::try_from(number - 1).expect("PARAMETERS_MAX fits");
        let value = Expr { kind: ExprKind::Param(index), ty, typmod };
        let domain = domain.filter(|domain| domain.is_declared).map(|domain| domain.oid);
        domain_rules::checked_input(self, TypedExpr::new(value, DeclaredType::of_domain(domain)))
    }

    /// Copies a bound operand as if it were bound now, since a parameter may have been typed
    /// meanwhile.
    ///
    /// # Errors
    /// As `copy`.
    pub(super) fn rebind_copy(&mut self, bound: &TypedExpr) -> Result<TypedExpr> {
        if let ExprKind::Param(index) = bound.kind
            && bound.ty == TypeId::UNKNOWN
            && let Some(ty) = self.parameters.type_of(index)
        {
            return Ok(Expr { kind: ExprKind::Param(index), ty, typmod: NO_TYPMOD }.into());
        }
        self.range_table.copy_typed(bound)
    }

    fn operator_expression(&mut self, expr: &protobuf::AExpr) -> Result<TypedExpr> {
        let words = strings_of(&expr.name);
        match names::qualified(&words, self.context.database())? {
            (None | Some("pg_catalog"), name) => return self.named_operator(name, expr),
            // The only operators in `public` are those of extensions.
            (Some("public"), name) if extensions::has_operator(name) => {
                let bound = self.named_operator(name, expr)?;
                let is_extension_operator = |expr: &Expr| match expr.kind {
                    ExprKind::Call(procedure, _) | ExprKind::AnyOf { procedure, .. } => {
                        phantom_functions::catalog::is_of_extension(procedure)
                    }
                    _ => false,
                };
                if bound.any(&mut |node| {
                    is_extension_operator(node) || node.ty.is_of_extension() && !node.ty.is_array()
                }) {
                    return Ok(bound);
                }
            }
            (Some(schema), _) => self.at(expr.location, self.context.check_schema(schema))?,
        }
        Err(self.no_operator_in(&words.join("."), expr)?)
    }

    fn named_operator(&mut self, name: &str, expr: &protobuf::AExpr) -> Result<TypedExpr> {
        match expr.kind() {
            AExprKind::AexprOp
            | AExprKind::AexprLike
            | AExprKind::AexprIlike
            | AExprKind::AexprSimilar => {
                if expr.lexpr.is_none() {
                    let operand = self.bind_operand(expr.rexpr.as_deref())?;
                    return self
                        .unary_operator(name, operand.expr, expr.location)
                        .map(TypedExpr::from);
                }
                if let Some(compared) = self.row_comparison(name, expr)? {
                    return Ok(compared.into());
                }
                let left = self.bind_operand(expr.lexpr.as_deref())?;
                let right = self.bind_operand(expr.rexpr.as_deref())?;
                self.binary_operator(name, left, right, expr.location)
            }
            AExprKind::AexprIn => self.in_list(expr, name == "<>").map(TypedExpr::from),
            AExprKind::AexprBetween
            | AExprKind::AexprNotBetween
            | AExprKind::AexprBetweenSym
            | AExprKind::AexprNotBetweenSym => between::between(self, expr).map(TypedExpr::from),
            AExprKind::AexprDistinct | AExprKind::AexprNotDistinct => {
                self.distinct(expr).map(TypedExpr::from)
            }
            AExprKind::AexprNullif => self.null_if(expr),
            AExprKind::AexprOpAny | AExprKind::AexprOpAll => {
                self.any_of(name, expr).map(TypedExpr::from)
            }
            AExprKind::Undefined => {
                Err(self.unsupported(expr.location, format!("operator {name}")))
            }
        }
    }

    fn bool_expression(&mut self, expr: &protobuf::BoolExpr) -> Result<Expr> {
        let clause = match expr.boolop() {
            BoolExprType::OrExpr => "OR",
            BoolExprType::NotExpr => "NOT",
            _ => "AND",
        };
        let mut operands = Vec::with_capacity(expr.args.len());
        for operand in &expr.args {
            let node = node_of(Some(operand)).expect("the grammar gives operands");
            let bound = self.expr(node)?;
            operands.push(self.boolean(bound.expr, clause, location_of(node))?);
        }
        Ok(match expr.boolop() {
            BoolExprType::OrExpr => Expr::condition(ExprKind::Or(operands)),
            BoolExprType::NotExpr => not(operands.pop().expect("NOT has one operand")),
            _ => Expr::condition(ExprKind::And(operands)),
        })
    }

    fn type_cast(&mut self, node: &Node, cast: &protobuf::TypeCast) -> Result<TypedExpr> {
        if let Some(record) = composites::cast_record(self, node)? {
            return Ok(record);
        }
        if let Some(checked) = domain_rules::domain_cast(self, cast)? {
            return Ok(checked);
        }
        let name = cast.type_name.as_ref().expect("the grammar gives a cast its type");
        let (ty, typmod) = self.resolve_type(name)?;
        let mut value = match node_of(cast.arg.as_deref()) {
            Some(Node::AArrayExpr(array)) if ty.is_array() && !ty.is_vector() => {
                let value = self.array(array, Some((ty, typmod)))?;
                return Ok(coerce::without_domain(value).into());
            }
            _ => self.bind_operand(cast.arg.as_deref())?,
        };
        let location = node_of(cast.arg.as_deref()).map_or(cast.location, location_of);
        let location = if value.ty == TypeId::UNKNOWN { location } else { cast.location };
        if is_named_by_oid(name)
            && value.ty == TypeId::UNKNOWN
            && let ExprKind::Const(Datum::Text(text)) = &value.kind
        {
            if !ty.has_rows() {
                return self.label(ty, text, true).map(TypedExpr::from);
            }
            if let Some(text) = row_labels::of_positions(self.context.catalog, ty, text) {
                value.expr.kind = ExprKind::Const(Datum::text(&text));
            }
        }
        let value = self.coerce_typed(value, ty, typmod, CastContext::Explicit, location)?;
        Ok(coerce::without_domain(value).into())
    }

    fn null_test(&mut self, test: &protobuf::NullTest) -> Result<Expr> {
        let is_not = test.nulltesttype() == NullTestType::IsNotNull;
        if let Some(tested) = self.row_null_test(node_of(test.arg.as_deref()), is_not)? {
            return Ok(tested);
        }
        let value = self.bind_operand(test.arg.as_deref())?;
        if value.ty.is_row() {
            return Ok(composites::row_is_null(value.expr, !is_not));
        }
        let is_null = is_null_test(value.expr);
        Ok(if is_not { not(is_null) } else { is_null })
    }

    fn boolean_test(&mut self, test: &protobuf::BooleanTest) -> Result<Expr> {
        let (what, negated, clause) = match test.booltesttype() {
            BoolTestType::IsNotTrue => (Test::True, true, "IS NOT TRUE"),
            BoolTestType::IsFalse => (Test::False, false, "IS FALSE"),
            BoolTestType::IsNotFalse => (Test::False, true, "IS NOT FALSE"),
            BoolTestType::IsUnknown => (Test::Unknown, false, "IS UNKNOWN"),
            BoolTestType::IsNotUnknown => (Test::Unknown, true, "IS NOT UNKNOWN"),
            _ => (Test::True, false, "IS TRUE"),
        };
        let value = self.bind_operand(test.arg.as_deref())?;
        let location = node_of(test.arg.as_deref()).map_or(test.location, location_of);
        let value = self.boolean(value.expr, clause, location)?;
        let is = value.is(what);
        Ok(if negated { not(is) } else { is })
    }

    fn case(&mut self, case: &protobuf::CaseExpr) -> Result<TypedExpr> {
        let subject = match node_of(case.arg.as_deref()) {
            None => None,
            Some(node) => {
                let bound = self.expr(node)?;
                let bound = self.resolve_unknown_typed(bound, location_of(node))?;
                Some(self.collations().case_subject(bound)?)
            }
        };
        let mut conditions = Vec::with_capacity(case.args.len());
        let mut values = Vec::with_capacity(case.args.len() + 1);
        for when in &case.args {
            let Some(Node::CaseWhen(when)) = node_of(Some(when)) else {
                return Err(self.unsupported(case.location, words::of(node_of(Some(when)))));
            };
            let condition = self.bind_operand(when.expr.as_deref())?;
            conditions.push(match &subject {
                None => {
                    let location = node_of(when.expr.as_deref()).map_or(when.location, location_of);
                    self.boolean(condition.expr, "CASE/WHEN", location)?
                }
                Some(subject) => {
                    let subject = self.rebind_copy(subject)?;
                    self.binary_operator("=", subject, condition, when.location)?.expr
                }
            });
            let location = node_of(when.result.as_deref()).map_or(when.location, location_of);
            values.push((self.bind_operand(when.result.as_deref())?, location));
        }
        let mut otherwise = match node_of(case.defresult.as_deref()) {
            None => Expr::null(TypeId::UNKNOWN).into(),
            Some(node) => self.expr(node)?,
        };
        // PostgreSQL considers the type of ELSE first.
        let mut shapes: Vec<(&TypedExpr, i32)> = vec![(&otherwise, case.location)];
        shapes.extend(values.iter().map(|(value, location)| (value, *location)));
        let ty = self.resolver().common_type(&shapes, "CASE")?;
        let alternatives =
            [&mut otherwise].into_iter().chain(values.iter_mut().map(|value| &mut value.0));
        domain_arrays::convert_alternatives(self, ty, alternatives)?;
        let otherwise = self.coerce_operand(otherwise, ty, case.location)?;
        let mut results = Vec::with_capacity(values.len() + 1);
        for (value, _) in values {
            results.push(self.coerce_operand(value, ty, case.location)?);
        }
        results.push(otherwise);

        let mut case = choice_among(self.context.catalog, results, |mut results| {
            let otherwise = results.pop().map(Box::new);
            ExprKind::Case { whens: conditions.into_iter().zip(results).collect(), otherwise }
        });
        if let Some(subject) = subject {
            case.expr = with_subjects_once(self, vec![subject.expr], case.expr, false)?;
        }
        Ok(case)
    }

    /// Binds expressions and coerces them to their common type.
    fn bind_with_common_type(
        &mut self,
        nodes: &[protobuf::Node],
        context: &'static str,
        location: i32,
    ) -> Result<Vec<TypedExpr>> {
        let mut bound = Vec::with_capacity(nodes.len());
        let mut locations = Vec::with_capacity(nodes.len());
        for node in nodes {
            bound.push(self.bind_operand(Some(node))?);
            locations.push(node_of(Some(node)).map_or(location, location_of));
        }
        let shapes: Vec<(&TypedExpr, i32)> = bound.iter().zip(locations).collect();
        let ty = self.resolver().common_type(&shapes, context)?;
        domain_arrays::convert_alternatives(self, ty, &mut bound)?;
        let mut coerced = Vec::with_capacity(bound.len());
        for value in bound {
            coerced.push(self.coerce_operand(value, ty, location)?);
        }
        Ok(coerced)
    }

    fn sql_value_function(&mut self, function: &protobuf::SqlValueFunction) -> Result<Expr> {
        use SqlValueFunctionOp as Op;
        let op = function.op();
        Ok(match op {
            Op::SvfopCurrentDate => {
                let now = call_by_name(self, "now", Vec::new(), function.location)?;
                self.cast(now, TypeId::DATE, function.location)?
            }
            Op::SvfopCurrentTimestamp => call_by_name(self, "now", Vec::new(), function.location)?,
            Op::SvfopCurrentTimestampN => {
                let now = call_by_name(self, "now", Vec::new(), function.location)?;
                let typmod = function.typmod;
                self.coerce(
                    now,
                    TypeId::TIMESTAMPTZ,
                    typmod,
                    CastContext::Explicit,
                    function.location,
                )?
            }
            Op::SvfopLocaltimestamp
            | Op::SvfopLocaltimestampN
            | Op::SvfopLocaltime
            | Op::SvfopLocaltimeN => {
                let is_time = matches!(op, Op::SvfopLocaltime | Op::SvfopLocaltimeN);
                let ty = if is_time { TypeId::TIME } else { TypeId::TIMESTAMP };
                let now = call_by_name(self, "now", Vec::new(), function.location)?;
                self.coerce(now, ty, function.typmod, CastContext::Explicit, function.location)?
            }
            Op::SvfopCurrentTime | Op::SvfopCurrentTimeN => {
                let now = call_by_name(self, "now", Vec::new(), function.location)?;
                self.coerce(
                    now,
                    TypeId::TIMETZ,
                    function.typmod,
                    CastContext::Explicit,
                    function.location,
                )?
            }
            Op::SvfopCurrentRole | Op::SvfopCurrentUser | Op::SvfopUser => {
                identity::current_user(self)
            }
            Op::SvfopSessionUser => identity::session_user(self),
            Op::SvfopCurrentCatalog => Expr::constant(self.context.database().into(), TypeId::NAME),
            Op::SvfopCurrentSchema => identity::current_schema(self),
            Op::SqlvalueFunctionOpUndefined => {
                let what = names::sql_value_function_name(op);
                return Err(self.unsupported(function.location, what));
            }
        })
    }
}

/// A constant of type `text`.
pub(super) fn text(value: &str) -> Expr {
    Expr::constant(Datum::text(value), TypeId::TEXT)
}

/// A constant of type `integer`.
pub(super) fn int4(value: i32) -> Expr {
    Expr::constant(Datum::Int4(value), TypeId::INT4)
}

/// A parameter, or a variable of a pure routine.
pub(super) fn variable(slot: u16, ty: TypeId) -> Expr {
    Expr { kind: ExprKind::Param(slot), ty, typmod: NO_TYPMOD }
}

/// NOT.
pub(super) fn not(of: Expr) -> Expr {
    Expr::condition(ExprKind::Not(Box::new(of)))
}

/// IS NULL, of any type.
pub(super) fn is_null_test(mut value: Expr) -> Expr {
    if value.ty == TypeId::UNKNOWN && matches!(value.kind, ExprKind::Const(_)) {
        value.typmod = NO_TYPMOD;
    }
    value.is(Test::Null)
}

/// A numeric literal that is too large for int4, or not an integer.
fn number(text: &str) -> Result<Expr> {
    if let Ok(value) = text.parse::<i32>() {
        // The smallest int4 fits only once the minus sign is attached.
        return Ok(Expr::constant(Datum::Int4(value), TypeId::INT4));
    }
    if let Ok(value) = text.parse::<i64>() {
        return Ok(Expr::constant(Datum::Int8(value), TypeId::INT8));
    }
    Ok(Expr::constant(Datum::Numeric(Numeric::parse(text)?), TypeId::NUMERIC))
}

/// An expression whose value is one of some `values` of one type. It keeps a modifier that they all share.
#[inline(never)]
pub(super) fn choice_among(
    catalog: &CatalogSnapshot,
    values: Vec<TypedExpr>,
    kind: impl FnOnce(Vec<Expr>) -> ExprKind,
) -> TypedExpr {
    let Expr { ty, typmod, .. } = values[0].expr;
    let typmod = if values.iter().all(|value| value.typmod == typmod) { typmod } else { NO_TYPMOD };
    let declared = DeclaredType::common(catalog, values.iter());
    TypedExpr::new(Expr { kind: kind(exprs_of(values)), ty, typmod }, declared)
}

/// The byte offset at which an expression starts; -1 if the parser gives none.
pub fn location_of(node: &Node) -> i32 {
    let leftmost = |operand: Option<&protobuf::Node>, node_location: i32| {
        let operand = node_of(operand).map_or(NO_LOCATION, location_of);
        if operand >= 0 && (node_location < 0 || operand < node_location) {
            operand
        } else {
            node_location
        }
    };
    match node {
        Node::AConst(node) => node.location,
        Node::ColumnRef(node) => node.location,
        Node::ParamRef(node) => node.location,
        Node::AExpr(node) => leftmost(node.lexpr.as_deref(), node.location),
        Node::BoolExpr(node) => leftmost(node.args.first(), node.location),
        Node::TypeCast(node) => match node_of(node.arg.as_deref()) {
            // Such a literal becomes a constant of the type, at the literal's own position.
            Some(Node::AConst(literal))
                if literal.isnull || matches!(literal.val, Some(Val::Sval(_))) =>
            {
                literal.location
            }
            _ => leftmost(node.arg.as_deref(), node.location),
        },
        Node::FuncCall(node) => node.location,
        Node::NullTest(node) => leftmost(node.arg.as_deref(), node.location),
        Node::BooleanTest(node) => leftmost(node.arg.as_deref(), node.location),
        Node::CaseExpr(node) => node.location,
        Node::CoalesceExpr(node) => node.location,
        Node::MinMaxExpr(node) => node.location,
        Node::SqlvalueFunction(node) => node.location,
        Node::CollateClause(node) => leftmost(node.arg.as_deref(), node.location),
        Node::SubLink(node) => leftmost(node.testexpr.as_deref(), node.location),
        Node::AArrayExpr(node) => node.location,
        Node::AIndirection(node) => node_of(node.arg.as_deref()).map_or(NO_LOCATION, location_of),
        Node::RowExpr(node) => node.location,
        Node::GroupingFunc(node) => node.location,
        Node::GroupingSet(node) => node.location,
        Node::XmlExpr(node) => node.location,
        Node::XmlSerialize(node) => node.location,
        Node::NamedArgExpr(node) => leftmost(node.arg.as_deref(), node.location),
        Node::JsonFuncExpr(node) => node.location,
        Node::JsonIsPredicate(node) => leftmost(node.expr.as_deref(), node.location),
        _ => NO_LOCATION,
    }
}
