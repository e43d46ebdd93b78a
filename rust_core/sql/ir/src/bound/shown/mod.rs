//! Prints bound expressions as PostgreSQL's `ruleutils.c` does, for constraints and plans.
//!
//! - Parentheses go around every operator, or only where needed for `\d` and EXPLAIN.
//! - Implicit casts are printed too, so the text parses to the same expression.
//! - The caller supplies the names of columns.

mod sql_json;

use std::fmt::{self, Write as _};

use phantom_functions::catalog;
use phantom_functions::catalog::{Procedure, default_format};
use phantom_types::postgres::CastMethod;
use phantom_types::{Datum, NO_TYPMOD, TypeId, format, quoted};

use super::{Expr, ExprKind, Test};

/// Internal procedures that are printed with special syntax.
const OF_ELEMENTS: u32 = 9020;
const OF_ARRAYS: u32 = 9021;
const SUBSCRIPT: u32 = 9022;
const SLICE: u32 = 9023;
const JSONB_SUBSCRIPT: u32 = phantom_functions::catalog::JSONB_SUBSCRIPT;
const ARRAY_CAST: u32 = 9024;
const ARRAY_LIMIT: u32 = 9025;
const NOW: u32 = 1299;

/// The indentation of the branches of CASE.
const INDENT: usize = 4;

/// Returns the name of a column, parameter, group value or subquery.
pub type Names<'a> = dyn Fn(&Expr) -> String + 'a;

/// Prints an expression; `brief` omits redundant parentheses.
pub fn shown(expr: &Expr, brief: bool, names: &Names<'_>) -> String {
    let mut printer = Printer { out: String::new(), brief, names, indent: 0, previous: None };
    printer.expr(expr);
    printer.out
}

/// Whether an expression is printed as a call, and needs no brackets among the keys of an index.
pub fn is_call(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Call(
            OF_ELEMENTS
            | OF_ARRAYS
            | SUBSCRIPT
            | SLICE
            | JSONB_SUBSCRIPT
            | catalog::MAKE_ROW..=catalog::DOMAIN_TEST,
            _,
        ) => false,
        ExprKind::Call(oid, of) => {
            let casts = of.first().is_some_and(|first| is_cast(*oid, first, of.len(), expr.ty));
            !casts && operator_name(*oid, of.len()).is_none()
        }
        ExprKind::Coalesce(_)
        | ExprKind::NullIf(..)
        | ExprKind::Extreme { .. }
        | ExprKind::Pure(..) => true,
        _ => false,
    }
}

/// The syntactic class of an expression, which decides whether it needs parentheses.
enum Form<'a> {
    /// A single token, or a form with its own brackets.
    Word,
    /// A cast, which has the class of its operand.
    Cast(&'a Expr),
    /// An operator, with its name if it is binary.
    Operator(Option<&'static str>),
    /// IS NULL and its like.
    Test,
    /// AND, OR, NOT.
    Connective(Connective),
    Other,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Connective {
    And,
    Or,
    Not,
}

/// The parent of an expression.
#[derive(Clone, Copy)]
enum ParentExpr {
    /// An operator's name, and whether the expression is its left operand.
    Operator(Option<&'static str>, bool),
    Connective(Connective),
    Other,
}

struct Printer<'a> {
    out: String,
    brief: bool,
    names: &'a Names<'a>,
    indent: usize,
    /// The text of the step before.
    previous: Option<String>,
}

impl Printer<'_> {
    fn expr(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Const(Datum::Text(text)) => {
                self.constant(&Datum::text(phantom_types::Ctype::split(text).0), expr, true);
            }
            ExprKind::Const(value) => self.constant(value, expr, true),
            ExprKind::Param(_)
            | ExprKind::Column { .. }
            | ExprKind::GroupKey(_)
            | ExprKind::AggregateRef(_)
            | ExprKind::Subquery(_) => self.out += &(self.names)(expr),
            ExprKind::Call(catalog::SORT_KEY | catalog::VALUE_OF_SORT_KEY, of) => {
                self.inside(&of[0], ParentExpr::Other);
            }
            ExprKind::Call(catalog::MARKED_PATTERN, of) => {
                self.inside(&of[0], ParentExpr::Operator(None, false));
            }
            ExprKind::Call(catalog::COLLATED_LOWER, of) => self.listed("lower", &of[..1]),
            ExprKind::Call(catalog::COLLATED_UPPER, of) => self.listed("upper", &of[..1]),
            ExprKind::Call(oid, arguments) => self.call(*oid, arguments, expr),
            ExprKind::Pure(pure, arguments) => self.routine(pure, arguments),
            ExprKind::CastByText(of) | ExprKind::Relabel(of) => self.cast(of, expr),
            ExprKind::Collate(collate, of) => self.bracketed(|printer| {
                printer.inside(of, ParentExpr::Other);
                printer.put(format_args!(" {}", collate.collation.clause()));
            }),
            ExprKind::And(of) => self.connective(of, Connective::And),
            ExprKind::Or(of) => self.connective(of, Connective::Or),
            ExprKind::Not(of) => self.negated(of),
            ExprKind::Is(test, of) => self.test(*test, of, ""),
            ExprKind::Distinct(_, left, right) => {
                self.infix(left, "IS DISTINCT FROM", right, ParentExpr::Other, ParentExpr::Other);
            }
            ExprKind::Case { whens, otherwise } => self.case(whens, otherwise.as_deref(), expr),
            ExprKind::Coalesce(of) => self.listed("COALESCE", of),
            ExprKind::NullIf(_, left, right) => self.listed("NULLIF", [&**left, &**right]),
            ExprKind::Extreme { greatest, of } => {
                self.listed(if *greatest { "GREATEST" } else { "LEAST" }, of);
            }
            ExprKind::In { equal, needle, list } => self.member(*equal, needle, list, false),
            ExprKind::AnyOf { procedure, all, needle, array } => {
                let name = operator_name(*procedure, 2).unwrap_or("=");
                self.quantified(needle, (name, if *all { "ALL" } else { "ANY" }), array);
            }
            ExprKind::Steps(steps) => {
                let around = self.previous.take();
                let before = std::mem::take(&mut self.out);
                for step in steps {
                    self.expr(step);
                    self.previous = Some(std::mem::take(&mut self.out));
                }
                self.out = before + &self.previous.take().unwrap_or_default();
                self.previous = around;
            }
            ExprKind::Previous => self.out += &self.previous.clone().unwrap_or_default(),
        }
    }

    fn put(&mut self, text: fmt::Arguments<'_>) {
        self.out.write_fmt(text).expect("writing to a String cannot fail");
    }

    /// Prints an operand. In brief mode, adds parentheses if it needs them; otherwise it prints its
    /// own.
    fn inside(&mut self, expr: &Expr, around: ParentExpr) {
        if self.brief && !is_simple(expr, around) {
            self.out.push('(');
            self.expr(expr);
            self.out.push(')');
        } else {
            self.expr(expr);
        }
    }

    fn bracketed(&mut self, print: impl FnOnce(&mut Self)) {
        if self.brief {
            return print(self);
        }
        self.out.push('(');
        print(self);
        self.out.push(')');
    }

    fn infix(
        &mut self,
        left: &Expr,
        name: &str,
        right: &Expr,
        first: ParentExpr,
        second: ParentExpr,
    ) {
        self.bracketed(|printer| {
            printer.inside(left, first);
            printer.put(format_args!(" {name} "));
            printer.inside(&right.shown_beside(left), second);
        });
    }

    fn separated<'e>(&mut self, of: impl IntoIterator<Item = &'e Expr>) {
        for (at, expr) in of.into_iter().enumerate() {
            if at > 0 {
                self.out += ", ";
            }
            self.expr(expr);
        }
    }

    fn listed<'e>(&mut self, name: &str, of: impl IntoIterator<Item = &'e Expr>) {
        self.out += name;
        self.out.push('(');
        self.separated(of);
        self.out.push(')');
    }

    /// Prints a constant. The operand of a cast is printed without its type.
    fn constant(&mut self, value: &Datum, expr: &Expr, typed: bool) {
        let ty = expr.ty;
        let is_unknown = ty == TypeId::UNKNOWN;
        let typmod = if is_unknown { NO_TYPMOD } else { expr.typmod };
        let mut text = String::new();
        if !value.is_null() {
            format::write_text(value, &default_format(), &mut text);
        }

        // A literal needs a cast unless it would be parsed as its own type.
        let is_number = text.starts_with(|first: char| first.is_ascii_digit());
        let is_typed = match (value, ty) {
            (Datum::Null, _) => {
                self.out += "NULL";
                !is_unknown
            }
            (_, TypeId::BOOL) => {
                self.out += if text == "t" { "true" } else { "false" };
                false
            }
            (_, TypeId::INT4) if is_number => {
                self.out += &text;
                false
            }
            (_, TypeId::NUMERIC) if is_number && text.contains('.') => {
                self.out += &text;
                typmod >= 0
            }
            _ => {
                self.put(format_args!("'{}'", text.replace('\'', "''")));
                !is_unknown
            }
        };

        if is_typed && typed {
            self.put(format_args!("::{}", type_name(ty, typmod)));
        }
    }

    /// `operand::type`
    fn cast(&mut self, of: &Expr, to: &Expr) {
        match &of.kind {
            // The cast only applies a modifier to a literal that already has the type.
            ExprKind::Const(value) if of.ty == to.ty && of.typmod == NO_TYPMOD => {
                self.constant(value, of, false);
            }
            _ => self.bracketed(|printer| printer.inside(of, ParentExpr::Other)),
        }
        self.put(format_args!("::{}", type_name(to.ty, to.typmod)));
    }

    /// Prints a call of a user's routine by its OID, which readers replace with its current name.
    fn routine(&mut self, pure: &super::Pure, arguments: &[Expr]) {
        let interpreted = || {
            phantom_catalog::built_in_routines::signatures()
                .find(|signature| signature.oid == pure.routine)
        };
        match catalog::signature(pure.routine).or_else(interpreted) {
            Some(built_in) => self.out += &quoted(built_in.name),
            None => self.put(format_args!(
                "{}.\"{}\"",
                phantom_types::STORED_ROUTINE_SCHEMA,
                pure.routine
            )),
        }
        if let Some(zone) = &pure.zone {
            self.put(format_args!(".\"{}{}\"", phantom_types::STORED_ZONE_PREFIX, zone.name()));
        }
        self.arguments(arguments, pure.is_variadic);
    }

    /// Prints the arguments of a call. With `is_variadic`, the last is an array of further ones.
    fn arguments(&mut self, arguments: &[Expr], is_variadic: bool) {
        self.out.push('(');
        for (at, argument) in arguments.iter().enumerate() {
            self.out += if at == 0 { "" } else { ", " };
            self.out += if is_variadic && at + 1 == arguments.len() { "VARIADIC " } else { "" };
            self.expr(argument);
        }
        self.out.push(')');
    }

    fn call(&mut self, oid: u32, arguments: &[Expr], expr: &Expr) {
        match (oid, arguments) {
            (OF_ELEMENTS | OF_ARRAYS, _) => {
                self.out += "ARRAY[";
                self.separated(arguments);
                self.out.push(']');
            }
            (SUBSCRIPT | SLICE | JSONB_SUBSCRIPT, [of, indices @ ..]) => {
                self.subscripts(oid, of, indices);
            }
            (catalog::MAKE_ROW, [_, _, fields @ ..]) => {
                self.listed("ROW", fields);
                if expr.ty.is_composite() {
                    self.put(format_args!("::{}", type_name(expr.ty, NO_TYPMOD)));
                }
            }
            (
                catalog::ROW_FIELD,
                [row, _, Expr { kind: ExprKind::Const(Datum::Text(name)), .. }],
            ) => {
                self.listed("", [row]);
                self.put(format_args!(".{}", quoted(name)));
            }
            (
                catalog::DOMAIN_CAST,
                [of, Expr { kind: ExprKind::Const(Datum::Oid(oid)), .. }, ..],
            ) => {
                self.cast(of, &Expr::null(TypeId(*oid)));
            }
            (catalog::ROW_TO_RECORD, [row, _]) => self.expr(row),
            (catalog::ROW_NULL_TEST, [row, is_null]) => {
                let is_null = is_null.kind == ExprKind::Const(Datum::Bool(true));
                self.test(Test::Null, row, if is_null { "" } else { "NOT " });
            }
            _ if is_today(expr) => self.out += "CURRENT_DATE",
            (_, [of, ..]) if is_cast(oid, of, arguments.len(), expr.ty) => match &of.kind {
                // A change of type followed by a modifier is printed as one cast.
                ExprKind::Relabel(inner) | ExprKind::CastByText(inner) if arguments.len() > 1 => {
                    self.cast(inner, expr);
                }
                _ => self.cast(of, expr),
            },
            (_, [left, right]) if operator_name(oid, 2).is_some() => {
                let name = operator_name(oid, 2);
                let around = |is_left| ParentExpr::Operator(name, is_left);
                self.infix(left, name.unwrap_or_default(), right, around(true), around(false));
            }
            (_, [of]) if operator_name(oid, 1).is_some() => self.bracketed(|printer| {
                printer.put(format_args!("{} ", operator_name(oid, 1).unwrap_or_default()));
                printer.inside(of, ParentExpr::Operator(None, true));
            }),
            _ => self.function(oid, arguments),
        }
    }

    /// Prints a call by the function's name, or in the syntax that SQL has for it.
    fn function(&mut self, oid: u32, arguments: &[Expr]) {
        let name_of = |oid| procedure_of(oid).map_or("", |row| row.name);
        match (name_of(oid), arguments) {
            (_, [Expr { kind: ExprKind::Const(Datum::Oid(callee)), .. }, rest @ ..])
                if matches!(oid, catalog::SPREAD_IMMUTABLE | catalog::SPREAD_STABLE) =>
            {
                self.out += &quoted(name_of(*callee));
                self.arguments(rest, true);
            }
            ("extract", [Expr { kind: ExprKind::Const(Datum::Text(field)), .. }, from]) => {
                self.put(format_args!("EXTRACT({} FROM ", quoted(field)));
                self.expr(from);
                self.out.push(')');
            }
            ("timezone", [Expr { kind: ExprKind::Relabel(zone), ty, .. }, time])
                if zone.ty == *ty =>
            {
                self.listed("timezone", &[(**zone).clone(), time.clone()]);
            }
            ("timezone", [zone, time]) => {
                self.out.push('(');
                self.inside(time, ParentExpr::Other);
                self.out += " AT TIME ZONE ";
                self.inside(zone, ParentExpr::Other);
                self.out.push(')');
            }
            (name, _) if name.starts_with("phantom.") => {
                match sql_json::syntax_of(self, name, arguments) {
                    Some(text) => self.out += &text,
                    None => self.listed(name, arguments),
                }
            }
            (name, _) => {
                let variadic = procedure_of(oid).and_then(|row| row.variadic());
                self.out += &quoted(name);
                self.arguments(arguments, variadic.is_some_and(TypeId::is_array));
            }
        }
    }

    /// Prints `array[i]` or `array[i:j]`. For a slice, the first of `indices` is a mask of the
    /// given bounds.
    fn subscripts(&mut self, oid: u32, of: &Expr, indices: &[Expr]) {
        // Any operand but a column needs parentheses.
        let is_named = matches!(of.kind, ExprKind::Column { .. });
        if is_named {
            self.expr(of);
        } else {
            self.out.push('(');
            self.expr(of);
            self.out.push(')');
        }

        if oid != SLICE {
            for index in indices {
                self.out.push('[');
                self.expr(index);
                self.out.push(']');
            }
            return;
        }

        // The mask has two bits per dimension, for the lower and the upper bound.
        let Some((given, ends)) = indices.split_first() else { return };
        let given = match given.kind {
            ExprKind::Const(Datum::Int4(given)) => given,
            _ => !0,
        };
        for (at, pair) in ends.chunks(2).enumerate() {
            for (side, end) in pair.iter().enumerate() {
                self.out.push(if side == 0 { '[' } else { ':' });
                if given >> (2 * at + side) & 1 == 1 {
                    self.expr(end);
                }
            }
            self.out.push(']');
        }
    }

    fn connective(&mut self, of: &[Expr], kind: Connective) {
        let word = if kind == Connective::And { " AND " } else { " OR " };
        self.bracketed(|printer| {
            for (at, operand) in of.iter().enumerate() {
                if at > 0 {
                    printer.out += word;
                }
                printer.inside(operand, ParentExpr::Connective(kind));
            }
        });
    }

    fn negated(&mut self, of: &Expr) {
        match &of.kind {
            ExprKind::Is(test, of) => self.test(*test, of, "NOT "),
            ExprKind::In { equal, needle, list } => self.member(*equal, needle, list, true),
            // This is the bound form of `<> ALL`.
            ExprKind::AnyOf { procedure, all: false, needle, array }
                if operator_name(*procedure, 2) == Some("=") =>
            {
                self.quantified(needle, ("<>", "ALL"), array);
            }
            _ => self.bracketed(|printer| {
                printer.out += "NOT ";
                printer.inside(of, ParentExpr::Connective(Connective::Not));
            }),
        }
    }

    fn test(&mut self, test: Test, of: &Expr, not: &str) {
        let what = match test {
            Test::Null => "NULL",
            Test::True => "TRUE",
            Test::False => "FALSE",
            Test::Unknown => "UNKNOWN",
        };
        self.bracketed(|printer| {
            printer.inside(of, ParentExpr::Other);
            printer.put(format_args!(" IS {not}{what}"));
        });
    }

    /// `needle = ANY (ARRAY[..])`, as PostgreSQL keeps IN.
    fn member(&mut self, equal: u32, needle: &Expr, list: &[Expr], negated: bool) {
        let equals = operator_name(equal, 2).unwrap_or("=");
        let how = if negated { ("<>", "ALL") } else { (equals, "ANY") };
        let array_of = |values: Vec<Expr>| {
            let ty =
                values.first().and_then(|value| value.ty.array()).unwrap_or(TypeId::TEXT_ARRAY);
            Expr { kind: ExprKind::Call(OF_ELEMENTS, values), ty, typmod: NO_TYPMOD }
        };
        // PostgreSQL builds the array from the values' own type, and casts it for the operator.
        let own = |value: &Expr| match &value.kind {
            ExprKind::Relabel(of) if of.ty == TypeId::VARCHAR => Some((**of).clone()),
            _ => None,
        };
        let as_taken = array_of(list.to_vec());
        let array = match list.iter().map(own).collect::<Option<Vec<Expr>>>() {
            Some(own) => {
                let kind = ExprKind::Relabel(Box::new(array_of(own)));
                Expr { kind, ..as_taken }
            }
            None => as_taken,
        };
        self.quantified(needle, how, &array);
    }

    fn quantified(&mut self, needle: &Expr, (name, quantor): (&str, &str), array: &Expr) {
        self.bracketed(|printer| {
            printer.inside(needle, ParentExpr::Other);
            printer.put(format_args!(" {name} {quantor} ("));
            printer.inside(array, ParentExpr::Other);
            printer.out.push(')');
        });
    }

    fn case(&mut self, whens: &[(Expr, Expr)], otherwise: Option<&Expr>, expr: &Expr) {
        self.word("CASE");
        self.indent += INDENT;
        for (condition, value) in whens {
            self.word("WHEN ");
            self.expr(condition);
            self.out += " THEN ";
            self.expr(value);
        }
        self.word("ELSE ");
        match otherwise {
            Some(otherwise) => self.expr(otherwise),
            None => self.constant(&Datum::Null, expr, true),
        }
        self.indent -= INDENT;
        self.word("END");
    }

    /// Prints a keyword of CASE on a new line.
    fn word(&mut self, word: &str) {
        let end = self.out.trim_end_matches(' ').len();
        self.out.truncate(end);
        self.put(format_args!("\n{}{word}", " ".repeat(self.indent)));
    }
}

fn form(expr: &Expr) -> Form<'_> {
    match &expr.kind {
        ExprKind::CastByText(of) | ExprKind::Relabel(of) => Form::Cast(of),
        ExprKind::Call(ARRAY_CAST | ARRAY_LIMIT, of) => of.first().map_or(Form::Word, Form::Cast),
        ExprKind::Call(catalog::ROW_NULL_TEST, _) => Form::Test,
        _ if is_today(expr) => Form::Word,
        ExprKind::Call(oid, of) => match (operator_name(*oid, of.len()), of.as_slice()) {
            (Some(_), [first, ..]) if is_cast(*oid, first, of.len(), expr.ty) => Form::Word,
            (Some(name), [_, _]) => Form::Operator(Some(name)),
            (Some(_), _) => Form::Operator(None),
            _ => Form::Word,
        },
        ExprKind::And(_) => Form::Connective(Connective::And),
        ExprKind::Or(_) => Form::Connective(Connective::Or),
        ExprKind::Not(of) if matches!(of.kind, ExprKind::Is(..)) => Form::Test,
        ExprKind::Not(of) if matches!(of.kind, ExprKind::In { .. } | ExprKind::AnyOf { .. }) => {
            Form::Other
        }
        ExprKind::Not(_) => Form::Connective(Connective::Not),
        ExprKind::Is(..) | ExprKind::Distinct(..) => Form::Test,
        ExprKind::Collate(..) | ExprKind::In { .. } | ExprKind::AnyOf { .. } => Form::Other,
        ExprKind::Steps(of) => of.last().map_or(Form::Word, form),
        _ => Form::Word,
    }
}

/// Whether an expression needs no brackets where it stands (PostgreSQL's `isSimpleNode`).
fn is_simple(expr: &Expr, around: ParentExpr) -> bool {
    match (form(expr), around) {
        (Form::Word, _) | (Form::Operator(_) | Form::Test, ParentExpr::Connective(_)) => true,
        (Form::Cast(of), _) => is_simple(of, ParentExpr::Other),
        (Form::Operator(own), ParentExpr::Operator(outer, is_left)) => {
            let rank = |name: Option<&str>| match name {
                Some("+" | "-") => Some(1),
                Some("*" | "/" | "%") => Some(2),
                _ => None,
            };
            rank(own)
                .zip(rank(outer))
                .is_some_and(|(own, outer)| own > outer || own == outer && is_left)
        }
        (Form::Connective(own), ParentExpr::Connective(outer)) => match own {
            Connective::And | Connective::Not => outer != Connective::Not,
            Connective::Or => outer == Connective::Or,
        },
        _ => false,
    }
}

/// Whether it is what `CURRENT_DATE` is bound to.
fn is_today(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call(_, of)
        if expr.ty == TypeId::DATE && matches!(&**of, [Expr { kind: ExprKind::Call(NOW, _), .. }]))
}

/// The name of the operator that a function implements.
fn operator_name(oid: u32, operands: usize) -> Option<&'static str> {
    let oid = procedure_of(oid)?.oid;
    let mut rows = catalog::OPERATORS.iter();
    let row =
        rows.find(|row| row.procedure == oid && 1 + usize::from(row.left.is_some()) == operands);
    row.map(|row| row.name)
}

/// Looks a function up. A variant for some collations is replaced by the ordinary function.
fn procedure_of(oid: u32) -> Option<&'static Procedure> {
    let row = catalog::procedure(oid)?;
    if !row.name.is_empty() {
        return Some(row);
    }
    catalog::PROCEDURES
        .iter()
        .find(|signature| {
            [signature.properties.ascii_variant, signature.properties.icu_variant]
                .contains(&Some(oid))
        })
        .or(Some(row))
}

/// Whether a call is a cast of its first argument.
fn is_cast(oid: u32, of: &Expr, arguments: usize, to: TypeId) -> bool {
    let does = |row: &phantom_types::postgres::CastRow| row.how == CastMethod::Function(oid);
    match oid {
        ARRAY_CAST | ARRAY_LIMIT => true,
        _ if arguments == 1 => catalog::cast(of.ty, to).is_some_and(does),
        _ => of.ty == to && catalog::cast(to, to).is_some_and(does),
    }
}

/// The name of a type in a cast. Plain `character` and `bit` would have a length of 1.
fn type_name(ty: TypeId, typmod: i32) -> String {
    match ty {
        TypeId::BPCHAR if typmod < 0 => "bpchar".to_owned(),
        TypeId::BIT if typmod < 0 => "\"bit\"".to_owned(),
        TypeId::BIT_ARRAY if typmod < 0 => "\"bit\"[]".to_owned(),
        _ => ty.format(typmod),
    }
}
