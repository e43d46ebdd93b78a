//! DEFAULT: the value of a column that a statement omits.
//!
//! A default is checked when it is defined, stored as text, and bound again by each statement that uses it.
//! Relations in it are stored by OID, as in `nextval('16390'::regclass)`, so renames and the search path do
//! not affect it. Defaults that earlier releases stored with a name are still resolved by that name.

use pg_query::protobuf::node::Node;
use pg_query::{DeparseOptions, protobuf};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind, shown};
use phantom_query::catalog::{Column, ColumnDefault, REGCLASS_CAST, Table};
use phantom_types::{Datum, TypeId};

use crate::bind::expr::coerce::{Context, can_coerce};
use crate::bind::expr::location_of;
use crate::bind::{Binder, inner};
use crate::parse;

/// The prefix that turns an expression into a statement.
const SELECT: &str = "SELECT ";

impl Binder<'_> {
    /// The value of a column when a statement supplies none.
    pub(in crate::bind) fn column_default(&mut self, table: &Table, attnum: u16) -> Result<Expr> {
        let column = table.column(attnum).expect("the caller looked it up");
        let inherited = column.domain.map(|_| self.with_domain_default(column));
        match &inherited.as_ref().unwrap_or(column).default {
            None => Ok(Expr::null(column.ty)),
            Some(ColumnDefault::Sequence(sequence, _)) => {
                let sequence = Datum::Registered(TypeId::REGCLASS, *sequence);
                let sequence = Expr::constant(sequence, TypeId::REGCLASS);
                let next = self.call_by_name(&["nextval"], vec![sequence], -1)?;
                self.coerce(next, column.ty, column.typmod, Context::Assignment, -1)
            }
            Some(ColumnDefault::Expression(text)) => self.default_of_text(text, column),
        }
    }

    /// Binds a stored DEFAULT.
    pub(super) fn default_of_text(&mut self, text: &str, column: &Column) -> Result<Expr> {
        let parsed = parse::parse(&format!("{SELECT}{text}"))?;
        let Some(Node::SelectStmt(select)) = parsed.first().map(|statement| &statement.node) else {
            return Err(Error::internal("a default is no expression"));
        };
        let Some(Node::ResTarget(target)) = inner(select.target_list.first()) else {
            return Err(Error::internal("a default is no expression"));
        };
        let value = inner(target.val.as_deref()).expect("a target has a value");
        // Positions in the stored text mean nothing in this statement.
        self.default_value(value, column).map_err(|error| error.with_position(0))
    }

    /// Checks a column's DEFAULT, and returns its stored text; `None` for NULL.
    ///
    /// # Errors
    /// `0A000` for an expression that is unsupported in a default, `42804` for a value of the wrong
    /// type.
    pub(super) fn default_text(&mut self, value: &Node, column: &Column) -> Result<Option<String>> {
        let asked = std::mem::take(&mut self.asks_session);
        let bound = self.for_printing(|binder| binder.default_value(value, column))?;
        let asks_session = self.asks_session;
        self.asks_session |= asked;
        if asks_session && bound.any(&mut |it| matches!(it.kind, ExprKind::Pure(..))) {
            // The binder has replaced it by its current value, which must not be stored.
            let what = "the role or the schema of a session beside a routine in a DEFAULT";
            return Err(self
                .unsupported(location_of(value), what)
                .with_hint("Read it in the function."));
        }
        if matches!(bound.kind, ExprKind::Const(Datum::Null)) {
            // NULL overrides the default of a domain.
            return Ok(column.domain.map(|_| "NULL".to_owned()));
        }
        if let Node::TypeCast(cast) = value
            && matches!(inner(cast.arg.as_deref()), Some(Node::AConst(_)))
            && !bound.any(&mut is_domain_cast)
            && let Some(constant) = cast_constant(&bound)
        {
            return Ok(Some(shown(constant, false, &|_| String::new())));
        }
        let is_named = |expr: &Expr| {
            expr.ty.enumeration().is_some()
                || is_domain_cast(expr)
                || matches!(expr.kind, ExprKind::Pure(..))
        };
        if bound.any(&mut |expr| is_named(expr)) {
            // Types, labels and routines can be renamed, so store them by number.
            let text = shown(&bound, false, &|_| String::new());
            if self.default_of_text(&text, column).is_err() {
                let what =
                    "a DEFAULT with a user-defined type or routine that cannot be read again";
                return Err(self.unsupported(location_of(value), what));
            }
            return Ok(Some(text));
        }
        self.with_relation_oids(text_of(value)?, column).map(Some)
    }

    /// Replaces the `regclass` literals in the text of a default by the OIDs that they name now.
    fn with_relation_oids(&mut self, mut text: String, column: &Column) -> Result<String> {
        if std::mem::take(&mut self.relation_literals).is_empty() {
            return Ok(text);
        }
        self.default_of_text(&text, column)?;
        for (location, oid) in std::mem::take(&mut self.relation_literals).into_iter().rev() {
            let start = usize::try_from(location).ok().and_then(|at| at.checked_sub(SELECT.len()));
            let literal =
                start.and_then(|start| Some(start..start + literal_length(text.get(start..)?)?));
            let literal = literal.ok_or_else(|| Error::internal("a default has lost a literal"))?;
            text.replace_range(literal, &format!("'{oid}'{REGCLASS_CAST}"));
        }
        Ok(text)
    }

    pub(super) fn default_value(&mut self, value: &Node, column: &Column) -> Result<Expr> {
        let scope = std::mem::take(&mut self.scope);
        let clause = self.no_aggregates_in.replace("DEFAULT expressions");
        let sets = self.no_sets_in.replace("DEFAULT expressions");
        let bound = self.expr(value);
        (self.scope, self.no_aggregates_in, self.no_sets_in) = (scope, clause, sets);
        let location = location_of(value);
        let refused = |what: &str| {
            let message = format!("cannot use {what} in DEFAULT expression");
            Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
        };
        let bound = match bound {
            Err(error)
                if [sqlstate::UNDEFINED_COLUMN, sqlstate::UNDEFINED_TABLE]
                    .contains(&error.sqlstate) =>
            {
                return Err(refused("column reference").with_position(error.position));
            }
            bound => bound?,
        };
        if bound.has_subquery() {
            return Err(self.located(location, refused("subquery")));
        }
        if !can_coerce(bound.ty, column.ty, Context::Assignment) {
            return Err(self.wrong_default_type(column, bound.ty));
        }
        self.coerce(bound, column.ty, column.typmod, Context::Assignment, location)
    }

    /// The error for a default or generation expression whose type does not fit its column.
    pub(super) fn wrong_default_type(&self, column: &Column, ty: TypeId) -> Error {
        let message = format!(
            "column \"{}\" is of type {} but default expression is of type {}",
            column.name,
            self.called(column.ty),
            self.called(ty)
        );
        Error::new(sqlstate::DATATYPE_MISMATCH, message)
            .with_hint("You will need to rewrite or cast the expression.")
    }
}

/// Deparses an expression.
///
/// # Errors
/// `XX000` if deparsing fails.
pub(in crate::bind) fn text_of(expression: &Node) -> Result<String> {
    let node = |node| protobuf::Node { node: Some(node) };
    let target = protobuf::ResTarget {
        val: Some(Box::new(node(expression.clone()))),
        ..protobuf::ResTarget::default()
    };
    let select = protobuf::SelectStmt {
        target_list: vec![node(Node::ResTarget(Box::new(target)))],
        limit_option: protobuf::LimitOption::Default as i32,
        op: protobuf::SetOperation::SetopNone as i32,
        ..protobuf::SelectStmt::default()
    };
    let text = Node::SelectStmt(Box::new(select)).deparse(DeparseOptions::default());
    let text = text.map_err(|error| Error::internal(format!("an expression: {error}")))?;
    Ok(text.strip_prefix(SELECT).unwrap_or(&text).to_owned())
}

/// The length of the string literal that starts a deparsed text, including a cast to `regclass`.
fn literal_length(text: &str) -> Option<usize> {
    let mut rest = text.strip_prefix('E').unwrap_or(text).strip_prefix('\'')?;
    loop {
        rest = rest.split_once('\'')?.1;
        match rest.strip_prefix('\'') {
            Some(after_doubled_quote) => rest = after_doubled_quote,
            None => break,
        }
    }
    let casts = [REGCLASS_CAST, "::pg_catalog.regclass"];
    let rest = casts.iter().find_map(|cast| rest.strip_prefix(cast)).unwrap_or(rest);
    Some(text.len() - rest.len())
}

fn is_domain_cast(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Call(phantom_types::catalog::DOMAIN_CAST, _))
}

/// The constant beneath the casts to a column's type.
fn cast_constant(expr: &Expr) -> Option<&Expr> {
    match &expr.kind {
        ExprKind::Const(_) => Some(expr),
        ExprKind::Call(_, of) => cast_constant(of.first()?),
        ExprKind::Relabel(of) | ExprKind::CastByText(of) => cast_constant(of),
        _ => None,
    }
}
