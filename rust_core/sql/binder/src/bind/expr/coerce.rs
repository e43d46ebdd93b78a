//! Type coercion: typing literals and parameters, casts, and the common type of several
//! expressions.

use pg_query::protobuf;
use pg_query::protobuf::a_const::Val;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::ViewTable;
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_optimizer::collation::is_collatable;
use phantom_parser::unsupported;
use phantom_types::postgres::{CastContext, CastMethod};
use phantom_types::{Datum, FIRST_USER_OID, NO_TYPMOD, TypeId, format};

use super::{int4, variable};
use crate::bind::access::{check_literal, check_usage};
use crate::bind::names::qualified;
use crate::bind::row_types::check_row_types;
use crate::bind::stored::nested_domains::checked_fields;
use crate::bind::stored::{constants, type_usage};
use crate::bind::user_types::is_named_by_oid;
use crate::bind::view::row_labels;
use crate::bind::{
    BindContext, Binder, DeclaredType, Resolver, TypedExpr, node_of, strings_of, view,
};

/// The OIDs of the procedures that cast each array element, and that apply a modifier to each.
const ARRAY_CAST: u32 = 9024;
const ARRAY_LIMIT: u32 = 9025;

/// How a cast is done.
enum Method {
    /// By a function.
    Call(u32),
    /// By relabelling the same bytes.
    Relabel,
    /// By I/O conversion through text.
    ByText,
}

/// Whether `from` can be coerced to `to` in this context.
pub fn can_coerce(from: TypeId, to: TypeId, context: CastContext) -> bool {
    if let Some(takes) = unsupported::takes(to, from) {
        return takes;
    }
    from == to
        || from == TypeId::UNKNOWN
        // Polymorphic types are checked for all arguments together.
        || to.is_pseudo()
        || from.is_row() && to.is_row() && [from, to].contains(&TypeId::RECORD)
        || method(from, to, context).is_some()
}

/// Whether PostgreSQL performs an explicit cast without a function: by relabelling or through text.
pub(crate) fn casts_without_function(from: TypeId, to: TypeId) -> bool {
    from == to
        || match method(from, to, CastContext::Explicit) {
            Some(Method::Relabel | Method::ByText) => true,
            // Some casts need a procedure here, although they have none in PostgreSQL.
            Some(Method::Call(oid)) => oid >= phantom_types::signature::FIRST_PHANTOM_OID,
            None => false,
        }
}

fn method(from: TypeId, to: TypeId, context: CastContext) -> Option<Method> {
    if let Some(row) = catalog::cast(from, to) {
        let method = match row.how {
            CastMethod::Binary => Method::Relabel,
            CastMethod::Function(oid) => Method::Call(oid),
        };
        return (row.context <= context).then_some(method);
    }
    if let (Some(from), Some(to_element)) = (from.element(), to.element())
        && (!to.is_vector() || context == CastContext::Explicit)
        && (from == to_element || method(from, to_element, context).is_some())
    {
        return Some(Method::Call(ARRAY_CAST));
    }
    let needs = catalog::in_out_cast(from, to)?;
    (needs <= context).then_some(Method::ByText)
}

/// The assignment cast of a value that is not a row; `None` if there is no such cast.
pub(crate) fn assignment_cast(value: Expr, ty: TypeId) -> Option<Expr> {
    let method = method(value.ty, ty, CastContext::Assignment)?;
    Some(cast_by(&method, value, ty, NO_TYPMOD))
}

fn cast_by(method: &Method, value: Expr, ty: TypeId, typmod: i32) -> Expr {
    let kind = match *method {
        // The length of a bit string decides which bits of an integer it takes.
        Method::Call(oid) if ty == TypeId::BIT && value.ty.is_integer() => {
            let length = int4(typmod);
            ExprKind::Call(oid, vec![value, length])
        }
        Method::Call(oid) => ExprKind::Call(oid, vec![value]),
        Method::Relabel => ExprKind::Relabel(Box::new(value)),
        Method::ByText => ExprKind::CastByText(Box::new(value)),
    };
    Expr { kind, ty, typmod: NO_TYPMOD }
}

/// Applies a modifier by the type's cast to itself; a type without one has no modifiers.
fn apply_typmod(value: Expr, ty: TypeId, typmod: i32, explicit: bool) -> Expr {
    let cast = if ty.is_array() && ty.has_modifiers() {
        Some(Method::Call(ARRAY_LIMIT))
    } else {
        method(ty, ty, CastContext::Implicit)
    };
    let Some(Method::Call(oid)) = cast else { return value };
    let parameter_count = catalog::procedure(oid).map_or(0, |procedure| procedure.args.len());
    let mut arguments = vec![value, int4(typmod)];
    // A third parameter says whether the cast is explicit.
    if parameter_count == 3 {
        arguments.push(Expr::truth(explicit));
    }
    Expr { kind: ExprKind::Call(oid, arguments), ty, typmod }
}

/// The common type of several types. On failure, returns two conflicting types and the second one's
/// position.
pub(super) fn common_of(
    types: impl Iterator<Item = (TypeId, i32)>,
) -> std::result::Result<TypeId, (TypeId, TypeId, i32)> {
    let mut known_types = types.filter(|(ty, _)| *ty != TypeId::UNKNOWN);
    let Some((mut chosen, _)) = known_types.next() else { return Ok(TypeId::TEXT) };
    for (ty, location) in known_types {
        if ty == chosen {
            continue;
        }
        if ty.category() != chosen.category() {
            return Err((chosen, ty, location));
        }
        if chosen == TypeId::RECORD
            || !chosen.is_preferred()
                && can_coerce(chosen, ty, CastContext::Implicit)
                && !can_coerce(ty, chosen, CastContext::Implicit)
        {
            chosen = ty;
        }
    }
    Ok(chosen)
}

/// The result of a cast to a base type. If the cast has changed nothing but the domain, a relabelling stands for it,
/// so that it is printed with the expression.
pub(super) fn without_domain(value: TypedExpr) -> Expr {
    match value.declared {
        DeclaredType::Base | DeclaredType::Row(_) => value.expr,
        DeclaredType::Domain(_) | DeclaredType::Mixed => Expr {
            ty: value.ty,
            typmod: value.typmod,
            kind: ExprKind::Relabel(Box::new(value.expr)),
        },
    }
}

/// Undoes `without_domain` for a column that is passed to a built-in function, if the declared type removes the domain
/// anyway. `lower(name::text)` then equals `lower(name)`, as in GROUP BY.
pub(crate) fn as_argument(declared: TypeId, value: TypedExpr) -> TypedExpr {
    let is_same_column = |operand: &Expr| {
        matches!(operand.kind, ExprKind::Column { .. })
            && (operand.ty, operand.typmod) == (value.ty, value.typmod)
    };
    match value.expr.kind {
        ExprKind::Relabel(operand) if !declared.is_pseudo() && is_same_column(&operand) => {
            (*operand).into()
        }
        _ => value,
    }
}

impl Resolver<'_> {
    /// The common type of several values, as for CASE, COALESCE and IN.
    ///
    /// # Errors
    /// `42804` at the position of the first value that does not match the earlier ones, or `42846` if both are rows.
    pub(crate) fn common_type(self, values: &[(&TypedExpr, i32)], context: &str) -> Result<TypeId> {
        let rows = values.iter().map(|(value, location)| (value.row_type(), *location));
        check_row_types(self, rows, context)?;
        let types = values.iter().map(|(value, location)| (value.ty, *location));
        common_of(types).map_err(|(chosen, ty, location)| {
            let message = format!(
                "{context} types {} and {} cannot be matched",
                self.type_name(chosen),
                self.type_name(ty)
            );
            self.context.error(sqlstate::DATATYPE_MISMATCH, location, message)
        })
    }
}

impl BindContext<'_> {
    /// Packs the modifiers after a type name. Strings and identifiers among them are parsed as
    /// numbers.
    fn type_modifier(&self, ty: TypeId, name: &protobuf::TypeName) -> Result<i32> {
        let mut modifiers = Vec::with_capacity(name.typmods.len());
        for modifier in &name.typmods {
            let text = match node_of(Some(modifier)) {
                Some(Node::AConst(constant)) if !constant.isnull => match &constant.val {
                    None => Some("0".to_owned()),
                    Some(Val::Ival(value)) => Some(value.ival.to_string()),
                    Some(Val::Fval(value)) => Some(value.fval.clone()),
                    Some(Val::Sval(value)) => Some(value.sval.clone()),
                    Some(Val::Boolval(_) | Val::Bsval(_)) => None,
                },
                Some(Node::ColumnRef(column)) => match strings_of(&column.fields).as_slice() {
                    [word] if column.fields.len() == 1 => Some((*word).to_owned()),
                    _ => None,
                },
                _ => None,
            };
            let Some(text) = text else {
                let message = "type modifiers must be simple constants or identifiers";
                return Err(self.error(sqlstate::SYNTAX_ERROR, name.location, message));
            };
            modifiers.push(text);
        }
        // A type without modifiers rejects them before they are parsed.
        let are_read = ty.has_modifiers();
        let mut numbers = Vec::with_capacity(modifiers.len());
        for text in modifiers {
            let number = if are_read {
                let read = format::read_literal(TypeId::INT4, NO_TYPMOD, &text, self.eval);
                self.at(name.location, read)?.0
            } else {
                Datum::Int4(0)
            };
            let Datum::Int4(number) = number else { unreachable!("an int4 was read") };
            numbers.push(number);
        }
        self.at(name.location, ty.pack_typmod(&numbers))
    }
}

impl Binder<'_> {
    /// An explicit cast to a type without a modifier.
    pub(crate) fn cast(&mut self, value: Expr, ty: TypeId, location: i32) -> Result<Expr> {
        self.coerce(value, ty, NO_TYPMOD, CastContext::Explicit, location)
    }

    /// An implicit cast, which keeps the modifier of a value that has the type already.
    pub(crate) fn cast_implicitly(
        &mut self,
        value: Expr,
        ty: TypeId,
        location: i32,
    ) -> Result<Expr> {
        self.coerce(value, ty, NO_TYPMOD, CastContext::Implicit, location)
    }

    /// Like `cast_implicitly`. A value that needs no cast keeps its domain or row type.
    pub(crate) fn coerce_operand(
        &mut self,
        value: TypedExpr,
        ty: TypeId,
        location: i32,
    ) -> Result<TypedExpr> {
        self.coerce_typed(value, ty, NO_TYPMOD, CastContext::Implicit, location)
    }

    /// Like `coerce`. A value that needs no cast keeps its domain or row type.
    #[inline(never)]
    pub fn coerce_typed(
        &mut self,
        value: TypedExpr,
        ty: TypeId,
        typmod: i32,
        context: CastContext,
        location: i32,
    ) -> Result<TypedExpr> {
        let keeps_modifier =
            value.typmod == typmod || typmod == NO_TYPMOD && context != CastContext::Explicit;
        let declared =
            if value.ty == ty && keeps_modifier { value.declared } else { DeclaredType::Base };
        Ok(TypedExpr::new(self.coerce(value.expr, ty, typmod, context, location)?, declared))
    }

    /// Coerces a value to a type and modifier.
    ///
    /// # Errors
    /// `42846` if no cast applies in this context; the input function's error for a bad literal, at
    /// `location`.
    pub fn coerce(
        &mut self,
        value: Expr,
        ty: TypeId,
        typmod: i32,
        context: CastContext,
        location: i32,
    ) -> Result<Expr> {
        if let ExprKind::Collate(collate, operand) = value.kind {
            // Cast the operand of COLLATE, which may still be untyped.
            let operand = self.coerce(*operand, ty, typmod, context, location)?;
            if !is_collatable(operand.ty) {
                return Ok(operand);
            }
            let (ty, typmod) = (operand.ty, operand.typmod);
            return Ok(Expr { kind: ExprKind::Collate(collate, Box::new(operand)), ty, typmod });
        }
        let makes_rows = ty.has_rows() && value.ty != ty;
        let typed = match (&value.kind, value.ty) {
            (_, from) if from == ty || ty == TypeId::ANY => value,
            (ExprKind::Const(_), TypeId::UNKNOWN) => {
                // An interval's field mask determines the unit of a bare number.
                let typmod = if ty == TypeId::INTERVAL { typmod } else { NO_TYPMOD };
                self.literal(value, (ty, typmod), location)?
            }
            (ExprKind::Param(index), TypeId::UNKNOWN) => {
                self.typed_parameter(*index, ty, value.typmod)?
            }
            (_, from) if from.is_row() && ty.is_row() => {
                self.coerce_row(value, ty, context, location)?
            }
            (_, from) => {
                let Some(method) = method(from, ty, context) else {
                    let (from, to) = (self.type_name(from), self.type_name(ty));
                    let message = format!("cannot cast type {from} to {to}");
                    return Err(self.error(sqlstate::CANNOT_COERCE, location, message));
                };
                cast_by(&method, value, ty, typmod)
            }
        };
        if makes_rows {
            return checked_fields(self, typed);
        }
        if typed.typmod == typmod || (typmod == NO_TYPMOD && context != CastContext::Explicit) {
            return Ok(typed);
        }
        if typmod == NO_TYPMOD {
            // A cast to the bare type drops the modifier.
            return Ok(Expr { kind: ExprKind::Relabel(Box::new(typed)), ty, typmod });
        }
        Ok(apply_typmod(typed, ty, typmod, context == CastContext::Explicit))
    }

    /// Like `resolve_unknown`, for a value that keeps its declared type.
    pub(crate) fn resolve_unknown_typed(
        &mut self,
        value: TypedExpr,
        location: i32,
    ) -> Result<TypedExpr> {
        Ok(TypedExpr::new(self.resolve_unknown(value.expr, location)?, value.declared))
    }

    /// Gives an unknown value the type that PostgreSQL falls back to: text.
    ///
    /// # Errors
    /// `42P08`, at `location`, for a parameter that has got another type since it was bound.
    pub(crate) fn resolve_unknown(&mut self, value: Expr, location: i32) -> Result<Expr> {
        if value.ty != TypeId::UNKNOWN {
            return Ok(value);
        }
        self.cast_implicitly(value, TypeId::TEXT, location)
    }

    fn literal(&mut self, value: Expr, (ty, typmod): (TypeId, i32), location: i32) -> Result<Expr> {
        // An untyped literal holds its position in the text in place of a modifier.
        let location = if value.typmod >= 0 { value.typmod } else { location };
        let ExprKind::Const(datum) = value.kind else {
            unreachable!("the caller matched the variant")
        };
        type_usage::note(self, ty);
        let Datum::Text(text) = datum else { return Ok(Expr::null(ty)) };
        if ty == TypeId::TEXT {
            return Ok(Expr::constant(Datum::Text(text), ty)); // The literal needs no parsing.
        }
        if ty.user_type().is_some_and(TypeId::is_enum) {
            let label = self.label(ty, &text, false);
            return self
                .at(location, label)
                .inspect(|label| view::note_labels(self, location, label));
        }
        let renamed = row_labels::current_text(self, ty, &text, location);
        if let Some(value) = view::literal(self, ty, &text, location) {
            return Ok(value);
        }
        let parsed = constants::read_literal(
            self,
            (ty, typmod),
            renamed.as_deref().unwrap_or(&text),
            location,
        );
        let (datum, is_single_use) = self.at(location, parsed)?;
        // Plans do not track the names of roles.
        self.dependencies.is_single_use |= is_single_use || ty == TypeId::REGROLE;
        // A schema keeps its OID when it is renamed.
        self.dependencies.follows_catalog |= ty.element().unwrap_or(ty) == TypeId::REGNAMESPACE;
        if let Datum::Registered(_, oid) = datum
            && oid >= FIRST_USER_OID
            && self.context.catalog.has_object(oid)
        {
            self.dependencies.named.push(oid);
            if ty == TypeId::REGTYPE {
                type_usage::note(self, TypeId(oid));
            }
            if ty == TypeId::REGCLASS && self.source.views.is_empty() {
                let checked = check_literal(self, &text, oid);
                self.at(location, checked)?;
                self.definition.tables.push(ViewTable::of_literal(&text, oid));
            }
        }
        Ok(Expr::constant(datum, ty))
    }

    /// Infers the type of a parameter that was untyped at `location`.
    fn typed_parameter(&mut self, index: u16, ty: TypeId, location: i32) -> Result<Expr> {
        let slot = &mut self.parameters.0[usize::from(index)].ty;
        match slot {
            Some(inferred) if *inferred != ty => {
                let inferred = *inferred;
                let error = Error::new(
                    sqlstate::AMBIGUOUS_PARAMETER,
                    format!("inconsistent types deduced for parameter ${}", index + 1),
                )
                .with_detail(format!(
                    "{} versus {}",
                    self.type_name(inferred),
                    self.type_name(ty)
                ));
                Err(self.context.located(location, error))
            }
            slot => {
                *slot = Some(ty);
                Ok(variable(index, ty))
            }
        }
    }

    /// Coerces a condition to boolean. Errors name `clause`.
    pub(super) fn boolean(&mut self, value: Expr, clause: &str, location: i32) -> Result<Expr> {
        if !can_coerce(value.ty, TypeId::BOOL, CastContext::Implicit) {
            let message = format!(
                "argument of {clause} must be type boolean, not type {}",
                self.type_name(value.ty)
            );
            return Err(self.error(sqlstate::DATATYPE_MISMATCH, location, message));
        }
        self.cast_implicitly(value, TypeId::BOOL, location)
    }

    /// Coerces LIMIT and OFFSET to int8.
    pub(crate) fn row_count(&mut self, value: Expr, clause: &str, location: i32) -> Result<Expr> {
        if !can_coerce(value.ty, TypeId::INT8, CastContext::Assignment) {
            let message = format!(
                "argument of {clause} must be type bigint, not type {}",
                self.type_name(value.ty)
            );
            return Err(self.error(sqlstate::DATATYPE_MISMATCH, location, message));
        }
        self.coerce(value, TypeId::INT8, NO_TYPMOD, CastContext::Assignment, location)
    }

    /// Resolves a type name to a type and modifier.
    pub fn resolve_type(&mut self, name: &protobuf::TypeName) -> Result<(TypeId, i32)> {
        let words = strings_of(&name.names);
        let (schema, word) = qualified(&words, self.context.database())?;
        // A view keeps its types when their schema is renamed.
        if let Some(schema) =
            schema.filter(|_| !is_named_by_oid(name) && self.source.views.is_empty())
        {
            self.at(name.location, self.context.check_schema(schema))?;
            self.at(name.location, check_usage(self.resolver(), schema))?;
        }
        let in_catalog = matches!(schema, None | Some("pg_catalog"));
        let resolved_type = TypeId::from_name(word)
            .filter(|_| in_catalog)
            .filter(|ty| *ty != TypeId::UNKNOWN && !ty.is_pseudo() && !ty.is_of_extension());
        let mut resolved_type =
            resolved_type.or_else(|| self.type_of_user(schema, word, name.location));
        if let Some(domain) = resolved_type.filter(|ty| ty.is_domain()) {
            let suffix = if name.array_bounds.is_empty() { "" } else { "[]" };
            let what = format!("this use of domain {}{suffix}", self.type_name(domain));
            return Err(self.unsupported(name.location, what).with_hint("Use its base type."));
        }

        // A user's type named `vector` may be older than the built-in one, so it comes first.
        if resolved_type.is_none() && (in_catalog || schema == Some("public")) {
            resolved_type = TypeId::of_extension(word).filter(|ty| {
                !phantom_statement::schema::Extension::is_missing(self.context.catalog, *ty)
            });
        }
        let is_foreign = in_catalog && unsupported::is_foreign_type(word)
            || unsupported::is_system_relation(schema.unwrap_or("pg_catalog"), word)
// A table's row type.
|| resolved_type.is_none() && self.resolver().relation(schema.unwrap_or_default(), word).is_some_and(|table| table.sequence.is_none());
        let is_array = !name.array_bounds.is_empty() && !name.pct_type && !name.setof;
        if is_array
            && let Some(element) = resolved_type
            && let Some(array) = element.array()
        {
            return Ok((array, self.context.type_modifier(element, name)?));
        }
        let shown = match resolved_type {
            Some(ty) => self.type_name(ty),
            None => unsupported::shown_name(word).to_owned(),
        };
        let (prefix, name_suffix) = match name {
            _ if name.pct_type => ("", "%TYPE"),
            _ if name.setof => ("SETOF ", ""),
            _ if !name.array_bounds.is_empty() => ("", "[]"),
            _ => ("", ""),
        };
        let is_of_type = !prefix.is_empty() || !name_suffix.is_empty();
        match resolved_type {
            Some(ty) if !is_of_type => Ok((ty, self.context.type_modifier(ty, name)?)),
            None if !is_foreign && !name.pct_type => {
                let message = format!("type \"{}{name_suffix}\" does not exist", words.join("."));
                Err(self.error(sqlstate::UNDEFINED_OBJECT, name.location, message))
            }
            _ => Err(self.unsupported(name.location, format!("type {prefix}{shown}{name_suffix}"))),
        }
    }
}
