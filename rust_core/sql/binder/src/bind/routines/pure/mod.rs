//! Binds the whole body of a pure routine, so that the executor can run it for each row.
//!
//! A body is not pure if it runs a statement, sends a notice, has a row variable other than OLD and NEW, or needs its
//! session in any other way. The session then runs it instead.
//!
//! An IMMUTABLE routine is bound under fixed settings. Every session thus gets the same expression, which is what
//! lets an index store its results and a query find that index. `zones` chooses the time zone.

mod lowering;
mod trigger;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{Declared, Language, Routine};
use phantom_ir::bound::{Expr, ExprKind, Pure, PureOp};
use phantom_optimizer::simplify::fold::substitute;
use phantom_statement::routine::{Callee, LoadedRoutine};
use phantom_types::signature::Volatility;
use phantom_types::{EvalContext, NO_TYPMOD, TimeZone, quoted};

use super::inline::{always_evaluates, may_fail};
use crate::bind::expr::{collation, variable};
use crate::bind::stored::{checks, domain_rules, generation};
use crate::bind::{Binder, DeclaredType, SessionContext, TypedExpr, exprs_of};
use lowering::Lowering;
pub(super) use trigger::pure_trigger;

/// The limit on the nesting of a body's expression. The bodies that it calls add theirs on the same stack.
pub(super) const DEPTH_MAX: usize = 40;
/// The settings that an IMMUTABLE routine is bound under.
const FIXED_SETTINGS: [(&str, &str); 8] = [
    ("datestyle", "ISO, MDY"),
    ("intervalstyle", "postgres"),
    ("extra_float_digits", "1"),
    ("bytea_output", "hex"),
    ("quote_all_identifiers", "off"),
    ("lc_numeric", "C"),
    ("lc_time", "C"),
    ("lc_monetary", "C"),
];

fn not_pure() -> Error {
    Error::unsupported("a routine that is not pure")
}

pub(super) fn depth_of(expr: &Expr) -> usize {
    let mut deepest = 0;
    expr.for_each_operand(&mut |operand| deepest = deepest.max(depth_of(operand)));
    deepest + 1
}

/// The volatility of an expression over variables.
fn volatility_of(expr: &Expr) -> Volatility {
    let mut closed = expr.clone();
    substitute(&mut closed, &|_, ty| Expr::null(ty));
    match (closed.is_immutable(), closed.may_be_volatile()) {
        (true, _) => Volatility::Immutable,
        (_, false) => Volatility::Stable,
        (_, true) => Volatility::Volatile,
    }
}

/// A routine without its instructions.
pub(super) fn empty(routine: &Routine) -> Pure {
    let is_variadic = routine.inputs().any(|input| input.mode == phantom_catalog::Mode::Variadic);
    Pure {
        routine: routine.oid,
        is_variadic,
        is_strict: routine.is_strict,
        ..unnamed(routine.volatility, 0, Vec::new())
    }
}

/// A routine that the binder writes itself.
pub(crate) fn unnamed(volatility: Volatility, slots: u16, code: Vec<PureOp>) -> Pure {
    Pure {
        routine: 0,
        is_variadic: false,
        volatility,
        is_strict: false,
        ignores_session: false,
        zone: None,
        slots,
        code,
    }
}

/// Whether pure bodies may have domains here: in a CHECK or a generated column. The entries of an index must not
/// change with a domain, and a query leaves such routines to its session.
pub(crate) fn applies_domains(binder: &Binder<'_>) -> bool {
    binder.routines.applies_domains
        || matches!(binder.level.no_aggregates_in, Some(checks::WHERE | generation::CLAUSE))
}

/// Converts the arguments of a call to the domains that its routine declares.
fn in_declared_domains(
    binder: &mut Binder<'_>,
    routine: &Routine,
    arguments: &[TypedExpr],
) -> Result<Vec<Expr>> {
    let mut arguments = arguments.to_vec();
    for (parameter, argument) in routine.inputs().zip(&mut arguments) {
        if let Declared::Domain(oid) = parameter.declared
            && applies_domains(binder)
            && argument.declared != DeclaredType::Domain(oid)
        {
            *argument = domain_rules::as_domain(binder, Some(argument.expr.clone()), oid)?;
        }
    }
    Ok(exprs_of(arguments))
}

/// Binds a routine's body under the routine's own settings and, if `zone` is set, under `FIXED_SETTINGS`.
/// `None` if the body is not pure.
fn in_own_binder<T>(
    binder: &mut Binder<'_>,
    routine: &Routine,
    is_stored: bool,
    zone: Option<&TimeZone>,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Option<T> {
    let has_other_settings =
        routine.settings.iter().any(|(name, _)| !name.eq_ignore_ascii_case("search_path"));
    if routine.is_security_definer || has_other_settings || !binder.routines.may_enter(routine.oid)
    {
        return None;
    }
    let mut settings = binder.context.settings.clone();
    // Only a stored value must not depend on the session's path.
    let of_session = binder
        .context
        .settings
        .path()
        .iter()
        .filter(|schema| !is_stored && !phantom_types::is_temporary(schema));
    let schemas = of_session.map(String::as_str).chain([routine.schema.as_str(), "public"]);
    let own_path = schemas.map(quoted).collect::<Vec<_>>().join(", ");
    let fixed = FIXED_SETTINGS
        .into_iter()
        .filter(|_| !binder.routines.follows_writer)
        .chain([("search_path", own_path.as_str()), ("timezone", zone.map_or("", TimeZone::name))])
        .filter(|_| zone.is_some());
    for (name, value) in
        fixed.chain(routine.settings.iter().map(|(name, value)| (name.as_str(), value.as_str())))
    {
        settings.set(name, Some(value)).ok()?;
    }
    let eval = EvalContext { format: Arc::clone(settings.format()), ..binder.context.eval.clone() };
    // A stored value must not depend on the schemas that its writer may use.
    let role = if is_stored { "" } else { binder.context.role };
    let mut inner = Binder::new(
        "",
        &[],
        SessionContext { settings: &settings, eval: &eval, role, ..*binder.context },
    )
    .ok()?;
    (inner.routines.inlining, inner.routines.inlined) =
        (binder.routines.inlining.clone(), binder.routines.inlined + 1);
    inner.literals.is_in_storable_call =
        binder.literals.is_in_storable_call || zone.is_some() || binder.level.is_table_expression();
    inner.routines.pinned.clone_from(&binder.routines.pinned);
    inner.routines.applies_domains = applies_domains(binder);
    inner.routines.domain_depth = binder.routines.domain_depth;
    let call = bind(&mut inner);
    binder.routines.inlined = inner.routines.inlined;
    let call = call
        .ok()
        .filter(|_| !inner.dependencies.asks_session && !inner.dependencies.is_single_use)?;
    let mut called = inner.routines.called;
    called.append(&mut inner.routines.indirect);
    if is_stored {
        // No dependency is recorded on the relations that a body names.
        let mut routines = called.iter().filter_map(|oid| binder.context.catalog.routine(*oid));
        if !inner.dependencies.named.is_empty()
            || routines.any(|routine| routine.volatility != Volatility::Immutable)
        {
            return None;
        }
        // Indexes are bound for readers too, who need no right to run them.
        inner.seen.routines.clear();
    }
    binder.routines.indirect.append(&mut called);
    binder.dependencies.additions |= inner.dependencies.additions;
    binder.dependencies.follows_formats |= inner.dependencies.follows_formats;
    binder.literals.has_inlined |= inner.literals.has_inlined && !is_stored;
    binder.seen.routines.append(&mut inner.seen.routines);
    binder
        .seen
        .others
        .extend(inner.seen.others.into_iter().filter(|_| routine.aggregate.is_some()));
    Some(call)
}

/// Loads a routine in a binder of its own, and enters its body.
fn load_body(
    binder: &mut Binder<'_>,
    callee: &Arc<Callee>,
    routine: &Routine,
) -> Result<LoadedRoutine> {
    binder.routines.inlining.push(routine.oid);

    // The constraints of its domains may call the routines that are being bound. Only their nesting counts.
    let nesting = vec![0; binder.routines.inlining.len()];
    let entered = std::mem::replace(&mut binder.routines.inlining, nesting);
    let loaded = binder.load(callee, None)?;
    binder.routines.inlining = entered;

    if loaded.has_domains() {
        // A domain's constraints are no part of the body: they need not be IMMUTABLE, and may name relations.
        binder.routines.called.clear();
        binder.routines.indirect.clear();
        binder.dependencies.named.clear();
        binder.dependencies.is_single_use = false;
    }
    Ok(loaded)
}

impl Binder<'_> {
    /// A call that the executor can run, if the routine is pure. With `is_stored`, its value must be the same in every
    /// session. An IMMUTABLE routine is bound in `zone`.
    pub(super) fn pure_call(
        &mut self,
        callee: &Arc<Callee>,
        arguments: &[TypedExpr],
        is_stored: bool,
        zone: &TimeZone,
    ) -> Option<Expr> {
        let routine = callee.routine()?;
        let zone = (is_stored || routine.volatility == Volatility::Immutable).then_some(zone);
        let arguments = &in_declared_domains(self, routine, arguments).ok()?;
        let bind = |binder: &mut Self, is_stored| {
            let outer_indirect = std::mem::take(&mut binder.routines.indirect);
            let call = in_own_binder(binder, routine, is_stored, zone, |inner| {
                inner.whole_body(callee, routine, arguments)
            });
            let reached = std::mem::replace(&mut binder.routines.indirect, outer_indirect);
            call.map(|expr| (expr, reached))
        };
        let (mut call, mut reached) = bind(self, is_stored)?;

        // A session that defines an index or computes a column must reach the same routines by its own path and rights.
        if is_stored && !reached.is_empty() && self.routines.pinned.is_none() {
            let (own_call, own_reached) = bind(self, false)?;
            if own_reached != reached {
                // A write only compares its own value with the stored one.
                (call, reached) =
                    self.routines.follows_writer.then_some((own_call, own_reached))?;
            }
        }
        self.routines.indirect.append(&mut reached);
        Some(call)
    }

    /// Binds a call in a binder of its own.
    fn whole_body(
        &mut self,
        callee: &Arc<Callee>,
        routine: &Routine,
        arguments: &[Expr],
    ) -> Result<Expr> {
        let variables: Vec<TypedExpr> = (0..)
            .zip(arguments)
            .map(|(slot, argument)| variable(slot, argument.ty).into())
            .collect();
        let call = |pure| Expr {
            kind: ExprKind::Pure(Arc::new(pure), arguments.to_vec()),
            ty: callee.columns[0].ty,
            typmod: NO_TYPMOD,
        };

        // If the body inlines to an immutable expression, one RETURN is enough.
        if let Some(mut value) = self.inlined(callee, &variables, true)
            && volatility_of(&value) == Volatility::Immutable
            && !value.has_subquery()
            && (routine.language == Language::Sql
                || arguments
                    .iter()
                    .zip(&variables)
                    .all(|(given, slot)| !may_fail(given) || always_evaluates(&value, slot)))
            && depth_of(&value) <= DEPTH_MAX
        {
            self.collations().assign_each([&mut value])?;
            collation::strip_from(&mut value);
            let (code, slots) = (vec![PureOp::Return(value)], arguments.len() as u16);
            return Ok(call(Pure {
                code,
                slots,
                volatility: Volatility::Immutable,
                is_strict: false,
                ..empty(routine)
            }));
        }

        // Otherwise translate it instruction by instruction.
        let loaded = load_body(self, callee, routine)?;
        let mut body = Lowering::new(self, &loaded)?;
        body.lower_all()?;
        let Lowering { code, types, volatility, reads_clock, .. } = body;

        // Trust a declared IMMUTABLE, unless the body is volatile or reads the clock.
        let is_immutable = routine.volatility == Volatility::Immutable;
        if is_immutable && (volatility == Volatility::Volatile || reads_clock) {
            return Err(not_pure());
        }
        let pure = Pure {
            volatility: if is_immutable { Volatility::Immutable } else { volatility },
            ignores_session: is_immutable && volatility != Volatility::Immutable,
            slots: u16::try_from(types.len()).map_err(|_| not_pure())?,
            code,
            ..empty(routine)
        };
        Ok(call(pure))
    }
}
