//! Operators, and the choice among overloads (PostgreSQL, "Type Conversion": operators, functions).

use pg_query::protobuf;
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::builtins::extensions::PG_TRGM_MARKER;
use phantom_functions::catalog;
use phantom_ir::bound::Expr;
use phantom_parser::unsupported;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

use super::coerce::{as_argument, can_coerce};
use super::polymorphic::{built_in_result_type, fits, resolve};
use crate::bind::stored::nested_domains::checked_fields;
use crate::bind::{Binder, NO_LOCATION, Resolver, TypedExpr};

/// A resolved binary operator with its coerced operands.
pub(crate) struct ResolvedOperator {
    /// The operator's procedure.
    pub procedure: u32,
    /// The result type.
    pub ty: TypeId,
    /// The left operand.
    pub left: TypedExpr,
    /// The right operand.
    pub right: TypedExpr,
}

impl Resolver<'_> {
    fn no_operator(
        self,
        name: &str,
        given: &[TypeId],
        why: ResolutionFailure<'_>,
        location: i32,
    ) -> Error {
        let signature_of = |types: &[TypeId]| match types {
            [left, right] => format!("{} {name} {}", self.type_name(*left), self.type_name(*right)),
            [right, ..] => format!("{name} {}", self.type_name(*right)),
            [] => name.to_owned(),
        };
        let shown = signature_of(given);
        let error = match why {
            ResolutionFailure::Foreign(types) => Error::unsupported(format!("operator {}", signature_of(types))),
            ResolutionFailure::Ambiguous => {
                Error::new(sqlstate::AMBIGUOUS_FUNCTION, format!("operator is not unique: {shown}"))
                    .with_hint(
                        "Could not choose a best candidate operator. You might need to add explicit type casts.",
                    )
            }
            ResolutionFailure::Nothing => {
                Error::new(sqlstate::UNDEFINED_FUNCTION, format!("operator does not exist: {shown}"))
                    .with_hint(
                        "No operator matches the given name and argument types. You might need to add explicit type casts.",
                    )
            }
        };
        self.context.located(location, error)
    }
}

impl Binder<'_> {
    /// `left name right`.
    pub(crate) fn binary_operator(
        &mut self,
        name: &str,
        left: TypedExpr,
        right: TypedExpr,
        location: i32,
    ) -> Result<TypedExpr> {
        let (left, right) = match name {
            "||" if !has_concat_overload([left.ty, right.ty]) => {
                self.cast_concat_operands(left, right, location)?
            }
            _ => (left, right),
        };
        let bound = self.resolve_binary(name, left, right, location)?;
        let operands = [bound.left, bound.right];
        let declared =
            built_in_result_type(self.context.catalog, bound.procedure, &operands, bound.ty);
        let value =
            Expr::call(bound.procedure, operands.map(|operand| operand.expr).into(), bound.ty);
        // This operator of hstore reads a row's fields from text.
        let value = if name == "#=" { checked_fields(self, value)? } else { value };
        Ok(TypedExpr::new(value, declared))
    }

    /// Binds an operator that other syntax stands for, over values of base types.
    pub(crate) fn operator_by_name(&mut self, name: &str, left: Expr, right: Expr) -> Result<Expr> {
        Ok(self.binary_operator(name, left.into(), right.into(), NO_LOCATION)?.expr)
    }

    /// Prepares the operands of `||`: if one is a string, the other is cast to text.
    fn cast_concat_operands(
        &mut self,
        left: TypedExpr,
        right: TypedExpr,
        location: i32,
    ) -> Result<(TypedExpr, TypedExpr)> {
        let is_text =
            |ty| matches!(ty, TypeId::TEXT | TypeId::VARCHAR | TypeId::CITEXT | TypeId::UNKNOWN);
        let (prints_left, prints_right) = (!is_text(left.ty), !is_text(right.ty));
        let has_one_string = is_string(left.ty) != is_string(right.ty);
        let mut print = |value| {
            self.coerce_typed(value, TypeId::TEXT, NO_TYPMOD, CastContext::Explicit, location)
        };
        match (prints_left, prints_right) {
            (true, true) if has_one_string => Ok((print(left)?, print(right)?)),
            (true, false) => Ok((print(left)?, right)),
            (false, true) => Ok((left, print(right)?)),
            _ => Ok((left, right)),
        }
    }

    /// `name operand`.
    #[inline(never)]
    pub(super) fn unary_operator(
        &mut self,
        name: &str,
        operand: Expr,
        location: i32,
    ) -> Result<Expr> {
        let candidates: Vec<_> =
            catalog::operators_named(name).filter(|row| row.left.is_none()).collect();
        let ours = candidates.iter().map(|row| vec![row.right]).collect();
        let signatures = unsupported::beside(ours, unsupported::prefix(name));
        let chosen = choose(&[operand.ty], &signatures);
        let Some(row) = chosen.and_then(|at| candidates.get(at)) else {
            let why = ResolutionFailure::of(chosen, &[operand.ty], &signatures);
            return Err(self.resolver().no_operator(name, &[operand.ty], why, location));
        };
        let operand = self.cast_implicitly(operand, row.right, location)?;
        Ok(Expr::call(row.procedure, vec![operand], row.ret))
    }

    /// Resolves a binary operator, and coerces the operands to its types.
    pub(super) fn resolve_binary(
        &mut self,
        name: &str,
        left: TypedExpr,
        right: TypedExpr,
        location: i32,
    ) -> Result<ResolvedOperator> {
        let (name, mut types) = (super::citext::operator(name, left.ty), [left.ty, right.ty]);
        // pg_trgm's operators on text would win `$1 % $2`, which is ambiguous without it.
        let hides_trigrams = types == [TypeId::UNKNOWN; 2]
            && self.context.catalog.namespace(PG_TRGM_MARKER).is_none();
        let mut candidates: Vec<_> =
            catalog::operators_named(name).filter(|row| row.left.is_some()).collect();
        candidates.retain(|row| {
            !(hides_trigrams
                && row.right == TypeId::TEXT
                && catalog::is_of_extension(row.procedure))
        });
        // Nor may those of `hstore` make an operator over literals ambiguous.
        candidates
            .retain(|row| row.left != Some(TypeId::HSTORE) || types.contains(&TypeId::HSTORE));
        // Nor those of `ltree`: `$1 ? $2` is the operator of `jsonb`.
        if types == [TypeId::UNKNOWN; 2] && matches!(name, "?" | "@") {
            candidates.retain(|row| !row.left.is_some_and(TypeId::is_of_extension));
        }
        let exact = exact_types(types);
        let mut chosen =
            candidates.iter().position(|row| (row.left, row.right) == (Some(exact[0]), exact[1]));
        let mut signatures: Vec<Vec<TypeId>> =
            candidates.iter().map(|row| vec![row.left.unwrap_or(row.right), row.right]).collect();
        if chosen.is_none() {
            signatures = unsupported::beside(signatures, unsupported::infix(name));
            // varchar has no operators of its own, so PostgreSQL tries those of text first. The
            // operators of name behave like those of text under name's collation.
            let is_text = |ty| [TypeId::VARCHAR, TypeId::NAME].contains(&ty);
            // Next to a character(n), varchar is treated as character(n).
            let is_padded = types.contains(&TypeId::BPCHAR);
            let stays = |ty| is_padded && ty == TypeId::VARCHAR;
            types = types.map(|ty| if is_text(ty) && !stays(ty) { TypeId::TEXT } else { ty });
            let exact = exact_types(types);
            chosen = signatures.iter().position(|row| *row == exact);
            chosen = chosen.or_else(|| choose(&types, &signatures));
        }
        let Some(row) = chosen.and_then(|at| candidates.get(at)) else {
            let why = ResolutionFailure::of(chosen, &types, &signatures);
            return Err(self.resolver().no_operator(name, &[left.ty, right.ty], why, location));
        };
        let left_type = row.left.expect("binary operators have a left operand");
        let resolved = resolve((&[left_type, row.right], row.ret), &[left.ty, right.ty]);
        let (wanted, ty) = self.at(location, resolved)?;
        let mut operands = [left, right];
        super::domain_arrays::convert_literals(self, &[left_type, row.right], &mut operands)?;
        let [left, right] = operands;
        let (left, right) = (as_argument(left_type, left), as_argument(row.right, right));
        let [left_type, right_type] = wanted[..] else { unreachable!("the operator is binary") };
        let left = self.coerce_operand(left, left_type, location)?;
        let right = self.coerce_operand(right, right_type, location)?;
        Ok(ResolvedOperator { procedure: row.procedure, ty, left, right })
    }

    /// The error for an operator in a schema other than `pg_catalog`.
    #[inline(never)]
    pub(super) fn no_operator_in(&mut self, shown: &str, expr: &protobuf::AExpr) -> Result<Error> {
        let mut types = Vec::with_capacity(2);
        for operand in [expr.lexpr.as_deref(), expr.rexpr.as_deref()] {
            if operand.is_some() {
                types.push(self.bind_operand(operand)?.ty);
            }
        }
        Ok(self.resolver().no_operator(shown, &types, ResolutionFailure::Nothing, expr.location))
    }
}

/// The reason why overload resolution failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResolutionFailure<'a> {
    /// No candidate matches.
    Nothing,
    /// Several candidates match equally well.
    Ambiguous,
    /// PostgreSQL would choose an unsupported overload, with these argument types.
    Foreign(&'a [TypeId]),
}

impl<'a> ResolutionFailure<'a> {
    /// Derives the reason from the choice among supported and unsupported signatures.
    pub fn of(chosen: Option<usize>, given: &[TypeId], signatures: &'a [Vec<TypeId>]) -> Self {
        match chosen.and_then(|at| signatures.get(at)) {
            Some(types) => Self::Foreign(types),
            None if signatures.iter().any(|wanted| matches(given, wanted)) => Self::Ambiguous,
            None => Self::Nothing,
        }
    }
}

/// Whether a type casts to text implicitly.
fn is_string(ty: TypeId) -> bool {
    can_coerce(ty, TypeId::TEXT, CastContext::Implicit)
}

/// Whether `||` is resolved like any other operator: if an exact match exists, or an operand is an
/// array, or a `"char"` stands beside a string.
fn has_concat_overload(types: [TypeId; 2]) -> bool {
    let [left, right] = exact_types(types);
    types.contains(&TypeId::CHAR) && types.into_iter().all(is_string)
        || types.contains(&TypeId::LTREE)
        || types.iter().any(|ty| ty.is_array())
        || catalog::operators_named("||").any(|row| (row.left, row.right) == (Some(left), right))
}

/// The types for an exact match, in which an unknown operand takes the other's type.
fn exact_types(types: [TypeId; 2]) -> [TypeId; 2] {
    match types {
        [TypeId::UNKNOWN, known] | [known, TypeId::UNKNOWN] => [known, known],
        other => other,
    }
}

fn matches(given: &[TypeId], wanted: &[TypeId]) -> bool {
    given.len() == wanted.len()
        && given.iter().zip(wanted).all(|(from, to)| can_coerce(*from, *to, CastContext::Implicit))
        && fits(wanted, given)
}

/// The index of the best of `signatures` for operands of the `given` types, if there is one.
pub(crate) fn choose(given: &[TypeId], signatures: &[Vec<TypeId>]) -> Option<usize> {
    choose_with_domains(given, signatures, &|_, _| false)
}

/// Like `choose`. `is_domain` says whether a signature has a domain over its type at a position. Such a type is neither
/// exact nor preferred.
pub(crate) fn choose_with_domains(
    given: &[TypeId],
    signatures: &[Vec<TypeId>],
    is_domain: &dyn Fn(usize, usize) -> bool,
) -> Option<usize> {
    // An exact match wins. Otherwise keep the signatures that accept the operands.
    let mut candidates: Vec<usize> = Vec::new();
    for (at, wanted) in signatures.iter().enumerate() {
        if given == wanted.as_slice() && !(0..given.len()).any(|place| is_domain(at, place)) {
            return Some(at);
        }
        if matches(given, wanted) {
            candidates.push(at);
        }
    }

    // Prefer the most exact types, then the most preferred types.
    let pairs = |at: usize| {
        let all = given.iter().zip(&signatures[at]).enumerate();
        all.filter(move |(place, _)| !is_domain(at, *place)).map(|(_, pair)| pair)
    };
    keep_best(&mut candidates, |at| {
        pairs(*at).filter(|(g, w)| g == w && **g != TypeId::UNKNOWN).count()
    });
    if candidates.len() > 1 {
        keep_best(&mut candidates, |at| {
            let fits = |(g, w): &(&TypeId, &TypeId)| {
                let (given, (category, preferred)) =
                    (unsupported::category(**g).0, unsupported::category(**w));
                **g != TypeId::UNKNOWN && (g == w || (preferred && category == given))
            };
            pairs(*at).filter(fits).count()
        });
    }

    // Break remaining ties by inferring the types of unknown operands.
    if candidates.len() > 1 && given.contains(&TypeId::UNKNOWN) {
        candidates = by_unknown_categories(given, candidates, signatures, is_domain);
    }
    if candidates.len() > 1 {
        candidates = as_if_all_alike(given, candidates, signatures);
    }

    match candidates.as_slice() {
        [only] => Some(*only),
        _ => None,
    }
}

/// Keeps the candidates with the highest score.
fn keep_best(candidates: &mut Vec<usize>, score: impl Fn(&usize) -> usize) {
    let best = candidates.iter().map(&score).max().unwrap_or(0);
    candidates.retain(|at| score(at) == best);
}

/// The category of text.
const STRING: char = 'S';

/// Narrows the candidates by their categories at unknown operands. A position takes the string
/// category if any candidate does, or else the category that all share. Candidates of that category
/// are kept, and its preferred type wins.
fn by_unknown_categories(
    given: &[TypeId],
    candidates: Vec<usize>,
    signatures: &[Vec<TypeId>],
    is_domain: &dyn Fn(usize, usize) -> bool,
) -> Vec<usize> {
    let category_at = |at: usize, position: usize| {
        let (category, is_preferred) = unsupported::category(signatures[at][position]);
        (category, is_preferred && !is_domain(at, position))
    };

    // Choose a category for each unknown operand, or give up.
    let mut wanted: Vec<Option<(char, bool)>> = Vec::with_capacity(given.len());
    for (position, ty) in given.iter().enumerate() {
        if *ty != TypeId::UNKNOWN {
            wanted.push(None);
            continue;
        }
        let categories: Vec<(char, bool)> =
            candidates.iter().map(|at| category_at(*at, position)).collect();
        let Some((first, _)) = categories.first() else { return candidates };
        let category = if categories.iter().any(|(category, _)| *category == STRING) {
            STRING
        } else if categories.iter().all(|(category, _)| category == first) {
            *first
        } else {
            return candidates;
        };
        wanted.push(Some((category, categories.contains(&(category, true)))));
    }

    // Narrow the candidates, unless none would remain.
    let fits = |at: &usize| {
        wanted.iter().enumerate().all(|(position, wanted)| {
            wanted.is_none_or(|(wanted, preferred)| {
                let (category, is_preferred) = category_at(*at, position);
                category == wanted && (!preferred || is_preferred)
            })
        })
    };
    let narrowed: Vec<usize> = candidates.iter().copied().filter(|at| fits(at)).collect();
    if narrowed.is_empty() { candidates } else { narrowed }
}

/// If all known operands have one type, the unknown ones are taken to have it too.
fn as_if_all_alike(
    given: &[TypeId],
    candidates: Vec<usize>,
    signatures: &[Vec<TypeId>],
) -> Vec<usize> {
    let mut known_types = given.iter().filter(|ty| **ty != TypeId::UNKNOWN);
    let Some(first) = known_types.next() else { return candidates };
    if !given.contains(&TypeId::UNKNOWN) || known_types.any(|ty| ty != first) {
        return candidates;
    }
    let alike = vec![*first; given.len()];
    let narrowed: Vec<usize> = candidates
        .iter()
        .copied()
        .filter(|at| signatures.get(*at).is_some_and(|wanted| matches(&alike, wanted)))
        .collect();
    if narrowed.len() == 1 { narrowed } else { candidates }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLUS: [[TypeId; 2]; 5] = [
        [TypeId::INT4, TypeId::INT4],
        [TypeId::INT8, TypeId::INT8],
        [TypeId::INT4, TypeId::INT8],
        [TypeId::NUMERIC, TypeId::NUMERIC],
        [TypeId::FLOAT8, TypeId::FLOAT8],
    ];

    fn chosen(given: [TypeId; 2]) -> Option<[TypeId; 2]> {
        let signatures: Vec<Vec<TypeId>> = PLUS.iter().map(|row| row.to_vec()).collect();
        choose(&given, &signatures).map(|at| PLUS[at])
    }

    #[test]
    fn exact_matches_win_and_preferred_types_break_ties() {
        assert_eq!(chosen([TypeId::INT4, TypeId::INT8]), Some([TypeId::INT4, TypeId::INT8]));
        assert_eq!(chosen([TypeId::INT4, TypeId::NUMERIC]), Some([TypeId::NUMERIC; 2]));
        assert_eq!(chosen([TypeId::NUMERIC, TypeId::FLOAT8]), Some([TypeId::FLOAT8; 2]));
        assert_eq!(chosen([TypeId::TEXT, TypeId::INT4]), None);
    }
}
