//! Evaluates a path depth first. Each item goes to a callback, so only operands are copied.

use std::cell::RefCell;
use std::rc::Rc;

use phantom_base::{Error, SqlState, sqlstate};
use phantom_memory::Meter;
use phantom_types::float::parse_float;
use phantom_types::json::path::{Expr, LAST_LEVEL, Path, Step};
use phantom_types::json::{Json, Members, View, scalar};
use phantom_types::{EvalContext, Locales, Numeric, json};

use super::moments::Moment;
use super::object_ids::ObjectIds;
use crate::builtins::format::reading::check_separators;
use crate::builtins::regex::PatternCache;

/// The cost of visiting an item, in steps of the meter.
const ITEM_STEPS: usize = 50;
/// The cost of reading a date or a time.
const DATETIME_STEPS: usize = 10_000;

/// The reason why an evaluation ends early.
pub(super) enum Halt {
    /// An existence test has found an item.
    Found,
    /// The data does not fit the path. That makes a predicate unknown.
    Data(Error),
    Fatal(Error),
}

impl From<Error> for Halt {
    fn from(error: Error) -> Self {
        let is_of_data = [sqlstate::DIVISION_BY_ZERO, sqlstate::NUMERIC_VALUE_OUT_OF_RANGE]
            .contains(&error.sqlstate);
        if is_of_data { Self::Data(error) } else { Self::Fatal(error) }
    }
}

type Flow<T = ()> = Result<T, Halt>;
type Sink<'s> = &'s mut dyn FnMut(Json<'_>) -> Flow;

fn data_error<T>(code: &str, message: impl Into<String>) -> Flow<T> {
    Err(Halt::Data(Error::new(SqlState::parse(code).expect("it is a constant"), message)))
}

fn emit(value: &View<'_>, out: Sink<'_>) -> Flow {
    out(Json::new(&scalar(value)))
}

fn integer(value: i64) -> View<'static> {
    View::Number(Numeric::from_i128(value.into(), 0))
}

/// One evaluation of a path.
pub(super) struct Evaluation<'a> {
    pub path: &'a Path,
    pub root: Json<'a>,
    /// The path's variables. If there are none, every variable is null.
    pub variables: Option<Members<'a>>,
    pub ids: RefCell<ObjectIds<'a>>,
    pub regex: RefCell<&'a mut PatternCache>,
    pub meter: &'a Meter,
    pub locales: Locales,
    pub names: &'a phantom_types::CatalogView,
    /// Set if comparisons may use the session's time zone.
    pub session: Option<&'a EvalContext>,
}

/// The values of `@` and `last`, and whether a step that does not fit its item yields nothing instead of an error.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    current: Json<'a>,
    last: i64,
    is_lenient: bool,
}

impl Evaluation<'_> {
    pub fn outermost(&self) -> Scope<'_> {
        Scope { current: self.root, last: 0, is_lenient: !self.path.is_strict }
    }

    /// Appends the items of the whole path.
    pub fn collect(&self, items: &mut Vec<Vec<u8>>) -> Flow {
        self.each(&self.path.expr, self.outermost(), &mut |item| match Moment::of_item(item) {
            Some(moment) => {
                emit(&View::String(&moment.text(self.names)), &mut |text| self.keep(text, items))
            }
            None => self.keep(item, items),
        })
    }

    /// Whether an expression has an item. A strict path is evaluated to its end, for its errors.
    pub fn exists(&self, expr: &Expr, scope: Scope<'_>) -> Flow<bool> {
        if let (Expr::Sign(_, operand), false) = (expr, self.path.is_strict) {
            // Here PostgreSQL skips the operands that are not numbers.
            let items = self.operand(operand, scope, true)?;
            return Ok(items.iter().any(|item| matches!(Json::new(item).view(), View::Number(_))));
        }
        let mut is_found = false;
        let flow = self.each(expr, scope, &mut |_| {
            is_found = true;
            if self.path.is_strict { Ok(()) } else { Err(Halt::Found) }
        });
        if matches!(flow, Err(Halt::Found)) { Ok(true) } else { flow.map(|()| is_found) }
    }

    fn keep(&self, item: Json<'_>, items: &mut Vec<Vec<u8>>) -> Flow {
        self.meter.spend(ITEM_STEPS + item.bytes().len())?;
        self.meter.grow(size_of::<Vec<u8>>() + item.bytes().len())?;
        items.push(item.bytes().to_vec());
        Ok(())
    }

    /// Passes an item on. With `unwraps`, a lax path passes the elements of an array instead.
    fn unwrapped(&self, item: Json<'_>, unwraps: bool, out: Sink<'_>) -> Flow {
        match item.view() {
            View::Array(items) if unwraps && !self.path.is_strict => items.iter().try_for_each(out),
            _ => out(item),
        }
    }

    fn operand(&self, expr: &Expr, scope: Scope<'_>, unwraps: bool) -> Flow<Vec<Vec<u8>>> {
        let mut items = Vec::new();
        self.each(expr, scope, &mut |item| {
            self.unwrapped(item, unwraps, &mut |element| self.keep(element, &mut items))
        })?;
        Ok(items)
    }

    /// The value of an operand, if that is a single number.
    fn number(&self, expr: &Expr, scope: Scope<'_>, unwraps: bool) -> Flow<Option<Numeric>> {
        let held_bytes = self.meter.held();
        let items = self.operand(expr, scope, unwraps)?;
        self.meter.settle(held_bytes);
        let [only] = items.as_slice() else { return Ok(None) };
        Ok(if let View::Number(number) = Json::new(only).view() { Some(number) } else { None })
    }

    fn each(&self, expr: &Expr, scope: Scope<'_>, out: Sink<'_>) -> Flow {
        match expr {
            Expr::Literal(bytes) => out(Json::new(bytes)),
            Expr::Root => out(self.root),
            Expr::Current => out(scope.current),
            Expr::Last => emit(&integer(scope.last), out),
            Expr::Variable(name) => {
                let Some(variables) = self.variables else { return emit(&View::Null, out) };
                let message = || format!("could not find jsonpath variable \"{name}\"");
                out(variables
                    .get(name)
                    .ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, message()))?)
            }
            Expr::Chain(first, steps) => {
                self.each(first, scope, &mut |item| self.follow(steps, item, scope, out))
            }
            Expr::Sign(sign, operand) => {
                self.operand(operand, scope, true)?.iter().try_for_each(|item| {
                    match Json::new(item).view() {
                        View::Number(number) if *sign == "-" => {
                            emit(&View::Number(number.negate()), out)
                        }
                        View::Number(_) => out(Json::new(item)),
                        _ => data_error(
                            "2203B",
                            format!(
                                "operand of unary jsonpath operator {sign} is not a numeric value"
                            ),
                        ),
                    }
                })
            }
            Expr::Binary(operator, sides) if !expr.is_predicate() => {
                emit(&View::Number(self.compute(operator, sides, scope)?), out)
            }
            _ => emit(&self.truth(expr, scope)?.map_or(View::Null, View::Bool), out),
        }
    }

    fn compute(
        &self,
        operator: &str,
        [left, right]: &[Expr; 2],
        scope: Scope<'_>,
    ) -> Flow<Numeric> {
        let (left, right) = (self.number(left, scope, true)?, self.number(right, scope, true)?);
        let (Some(a), Some(b)) = (&left, &right) else {
            let side = if left.is_none() { "left" } else { "right" };
            return data_error(
                "22038",
                format!(
                    "{side} operand of jsonpath operator {operator} is not a single numeric value"
                ),
            );
        };
        Ok(match operator {
            "+" => a.add(b),
            "-" => a.subtract(b),
            "*" => a.multiply_within(b, self.meter),
            "/" => a.divide_within(b, self.meter),
            _ => a.remainder_within(b, self.meter),
        }?)
    }

    /// Applies steps to an item.
    fn follow(&self, steps: &[Step], item: Json<'_>, scope: Scope<'_>, out: Sink<'_>) -> Flow {
        let Some((step, rest)) = steps.split_first() else { return out(item) };
        let takes_arrays = matches!(
            step,
            Step::Elements
                | Step::Subscripts(_)
                | Step::Descendants(..)
                | Step::Method("type" | "size")
        );
        let after = Scope {
            is_lenient: scope.is_lenient || matches!(step, Step::Descendants(..)),
            ..scope
        };
        self.unwrapped(item, !takes_arrays, &mut |item| {
            self.meter.spend(ITEM_STEPS)?;
            self.step(step, item, scope, &mut |next| self.follow(rest, next, after, out))
        })
    }

    fn step(&self, step: &Step, item: Json<'_>, scope: Scope<'_>, out: Sink<'_>) -> Flow {
        let is_lax = !self.path.is_strict;

        // A step that fits the item returns here. The other arms describe the mismatch.
        let (code, what, kind) = match (step, item.view()) {
            (Step::Member(name), View::Object(members)) => {
                return match members.get(name) {
                    Some(value) => out(value),
                    None if scope.is_lenient => Ok(()),
                    None => {
                        data_error("2203A", format!("JSON object does not contain key \"{name}\""))
                    }
                };
            }
            (Step::Member(_), _) => ("2203A", "member accessor", "object"),
            (Step::Members, View::Object(members)) => {
                return members.iter().try_for_each(|(_, value)| out(value));
            }
            (Step::Members, _) => ("2203C", "wildcard member accessor", "object"),
            (Step::Elements, View::Array(items)) => return items.iter().try_for_each(out),
            (Step::Elements, _) if is_lax => return out(item),
            (Step::Elements, _) => ("22039", "wildcard array accessor", "array"),
            (Step::Subscripts(all), view) if is_lax || matches!(view, View::Array(_)) => {
                return self.subscripts(all, item, scope, out);
            }
            (Step::Subscripts(_), _) => ("22039", "array accessor", "array"),
            (Step::Descendants(first, last), _) => {
                return self.descendants((*first, *last), item, out);
            }
            (Step::Filter(predicate), _) => {
                let passes = self.truth(predicate, Scope { current: item, ..scope })? == Some(true);
                return if passes { out(item) } else { Ok(()) };
            }
            (Step::Method("size"), View::Array(items)) => {
                return emit(&integer(items.len() as i64), out);
            }
            (Step::Method("size"), _) if is_lax => return emit(&integer(1), out),
            (Step::Method("size"), _) => ("22039", "item method .size()", "array"),
            (Step::Datetime(template), _) => return self.datetime(template.as_deref(), item, out),
            (Step::Method(name), _) => return self.method(name, item, out),
        };

        if scope.is_lenient {
            Ok(())
        } else {
            data_error(code, format!("jsonpath {what} can only be applied to an {kind}"))
        }
    }

    /// Any item other than an array counts as an array of itself.
    fn subscripts(
        &self,
        all: &[(Expr, Option<Expr>)],
        item: Json<'_>,
        scope: Scope<'_>,
        out: Sink<'_>,
    ) -> Flow {
        let items = if let View::Array(items) = item.view() { Some(items) } else { None };
        let last = items.map_or(0, |array| array.len() as i64 - 1);
        let index = |expr| {
            let Some(number) = self.number(expr, Scope { last, ..scope }, false)? else {
                return data_error(
                    "22033",
                    "jsonpath array subscript is not a single numeric value",
                );
            };
            let index = number
                .trunc(0)?
                .to_i64("integer")
                .ok()
                .filter(|number| i32::try_from(*number).is_ok());
            index.map_or_else(
                || data_error("22033", "jsonpath array subscript is out of integer range"),
                Ok,
            )
        };

        // In lenient mode, a range is clipped to the array instead of failing.
        for (from, to) in all {
            let from = index(from)?;
            let to = to.as_ref().map_or(Ok(from), index)?;
            if !scope.is_lenient && (from < 0 || from > to || to > last) {
                return data_error("22033", "jsonpath array subscript is out of bounds");
            }
            (from.max(0)..=to.min(last))
                .try_for_each(|at| out(items.and_then(|array| array.get(at)).unwrap_or(item)))?;
        }
        Ok(())
    }

    fn descendants(&self, (first, last): (u32, u32), item: Json<'_>, out: Sink<'_>) -> Flow {
        let mut pending = vec![(item, 0)];
        while let Some((item, level)) = pending.pop() {
            self.meter.spend(ITEM_STEPS)?;
            if level >= first || first.min(last) == LAST_LEVEL && level > 0 && item.is_scalar() {
                out(item)?;
            }
            let start = pending.len();
            match item.view() {
                View::Array(items) if level < last => {
                    pending.extend(items.iter().map(|element| (element, level + 1)));
                }
                View::Object(members) if level < last => {
                    pending.extend(members.iter().map(|(_, value)| (value, level + 1)));
                }
                _ => {}
            }
            pending[start..].reverse();
        }
        Ok(())
    }

    fn datetime(&self, template: Option<&str>, item: Json<'_>, out: Sink<'_>) -> Flow {
        let View::String(text) = item.view() else {
            return data_error(
                "22031",
                "jsonpath item method .datetime() can only be applied to a string",
            );
        };
        self.meter.spend(DATETIME_STEPS + ITEM_STEPS * template.map_or(0, str::len))?;
        let moment = match template {
            Some(template) => {
                check_separators(template, self.locales)?;
                Moment::read(text, template, self.locales)
            }
            None => Moment::read_iso(text),
        };
        out(Json::new(&moment.map_err(Halt::Data)?.to_item()))
    }

    /// `.keyvalue()`
    fn pairs(&self, object: Json<'_>, members: Members<'_>, out: Sink<'_>) -> Flow {
        let id = scalar(&integer(self.ids.borrow_mut().id_of(object, self.meter)?));
        members.iter().try_for_each(|(key, value)| {
            self.meter.spend(value.bytes().len())?;
            let key = scalar(&View::String(key));
            let pair: Rc<[u8]> =
                json::object(vec![("value", value.bytes()), ("key", &key), ("id", &id)]).into();

            self.ids.borrow_mut().enter_pair(Rc::clone(&pair));
            let flow = out(Json::new(&pair));
            self.ids.borrow_mut().leave_pair();
            flow
        })
    }

    fn method(&self, name: &str, item: Json<'_>, out: Sink<'_>) -> Flow {
        let only = |code, kind| {
            data_error(
                code,
                format!("jsonpath item method .{name}() can only be applied to {kind}"),
            )
        };
        let no_double = |kind, why| {
            data_error(
                "22036",
                format!("{kind} argument of jsonpath item method .double() is {why}"),
            )
        };
        let number = match (name, item.view()) {
            ("type", _) => return emit(&View::String(kind_of(item)), out),
            ("keyvalue", View::Object(members)) => return self.pairs(item, members, out),
            ("keyvalue", _) => return only("2203C", "an object"),
            ("abs", View::Number(number)) => number.abs(),
            ("floor", View::Number(number)) => number.floor()?,
            ("ceiling", View::Number(number)) => number.ceil()?,
            ("double", View::Number(number)) if number.to_f64().is_ok() => number,
            ("double", View::Number(_)) => {
                return no_double("numeric", "out of range for type double precision");
            }
            ("double", View::String(text)) => match parse_float(text) {
                Ok(value) if value.is_finite() => Numeric::from_f64(value)?,
                _ => {
                    return no_double(
                        "string",
                        "not a valid representation of a double precision number",
                    );
                }
            },
            ("double", _) => return only("22036", "a string or numeric value"),
            _ => return only("22036", "a numeric value"),
        };
        emit(&View::Number(number), out)
    }

    /// The value of a predicate; `None` is unknown.
    fn truth(&self, predicate: &Expr, scope: Scope<'_>) -> Flow<Option<bool>> {
        let held_bytes = self.meter.held();
        let truth = self.test(predicate, scope);
        self.meter.settle(held_bytes);
        if matches!(truth, Err(Halt::Data(_))) { Ok(None) } else { truth }
    }

    fn test(&self, predicate: &Expr, scope: Scope<'_>) -> Flow<Option<bool>> {
        match predicate {
            Expr::Not(operand) => Ok(self.truth(operand, scope)?.map(|is_true| !is_true)),
            Expr::IsUnknown(operand) => Ok(Some(self.truth(operand, scope)?.is_none())),
            Expr::Exists(operand) => self.exists(operand, scope).map(Some),
            Expr::Binary(operator @ ("&&" | "||"), sides) => {
                let (decides, left) = (Some(*operator == "||"), self.truth(&sides[0], scope)?);
                let right = if left == decides { left } else { self.truth(&sides[1], scope)? };
                Ok(if right == decides { right } else { left.and(right) })
            }
            Expr::Binary(operator, sides) => {
                let left = self.operand(&sides[0], scope, true)?;
                let right = self.operand(&sides[1], scope, *operator != "starts with")?;
                let pairs = left.iter().flat_map(|a| right.iter().map(move |b| (a, b)));
                self.any(pairs.map(|(a, b)| {
                    self.meter.spend(ITEM_STEPS + a.len() + b.len())?;
                    Ok(compare(operator, Json::new(a), Json::new(b), self.session)?)
                }))
            }
            Expr::Like(operand, pattern, flags) => {
                self.any(self.operand(operand, scope, true)?.iter().map(|item| {
                    let View::String(text) = Json::new(item).view() else { return Ok(None) };
                    Ok(Some(self.regex.borrow_mut().like_regex(
                        text,
                        (pattern, flags),
                        self.meter,
                    )?))
                }))
            }
            _ => unreachable!("the parser has required a predicate"),
        }
    }

    /// Whether any test is true. In a strict path, an unknown one takes precedence.
    fn any(&self, tests: impl Iterator<Item = Flow<Option<bool>>>) -> Flow<Option<bool>> {
        let (decides, mut result) = ((!self.path.is_strict).then_some(true), Some(false));
        for test in tests {
            match test? {
                Some(false) => {}
                truth if truth == decides => return Ok(truth),
                truth => result = truth,
            }
        }
        Ok(result)
    }
}

fn kind_of(item: Json<'_>) -> &'static str {
    Moment::of_item(item).map_or_else(|| item.kind(), |moment| moment.ty().sql_name())
}

fn compare(
    operator: &str,
    a: Json<'_>,
    b: Json<'_>,
    session: Option<&EvalContext>,
) -> Result<Option<bool>, Error> {
    if operator == "starts with" {
        let (View::String(a), View::String(b)) = (a.view(), b.view()) else { return Ok(None) };
        return Ok(Some(a.starts_with(b)));
    }
    let kinds = [a, b].map(kind_of);
    let order = match Moment::of_item(a).zip(Moment::of_item(b)) {
        Some((a, b)) => a.compare(b, session)?,
        None if kinds[0] == kinds[1] => a.is_scalar().then(|| a.compare(b)),
        None => return Ok(kinds.contains(&"null").then_some(operator == "!=")),
    };
    Ok(order.map(|order| match operator {
        "==" => order.is_eq(),
        "!=" => order.is_ne(),
        "<" => order.is_lt(),
        "<=" => order.is_le(),
        ">" => order.is_gt(),
        _ => order.is_ge(),
    }))
}
