//! The constants in stored expressions, such as defaults, policies and views.
//!
//! They are written and read in one fixed format, so that no session can change their values. They are shown
//! in the session's format.

use std::sync::Arc;

use phantom_base::Result;
use phantom_memory::Meter;

use super::{read_literal, write_text};
use crate::context::catalog_view;
use crate::quoting::quoted_length;
use crate::{
    Category, DateOrder, Datum, EvalContext, NO_TYPMOD, SessionFormat, TypeId, VolatileState,
};

/// The start of a partition's bound, whose constants are shown without their types.
const BOUND: &str = "FOR VALUES ";

/// Whether a literal of this type may depend on the clock, on formatting settings or on the search path.
pub fn depends_on_session(ty: TypeId) -> bool {
    let ty = ty.element().unwrap_or(ty);
    let ty = ty.member_range().unwrap_or(ty);
    matches!(ty.subtype().unwrap_or(ty).category(), Category::DateTime | Category::TimeSpan)
        || ty.is_composite()
        || ty.is_registered() && !ty.is_enum() && ty != TypeId::REGCONFIG
}

/// Like `read_literal`, in UTC and with the default styles.
pub fn read_stored(ty: TypeId, typmod: i32, text: &str, cx: &EvalContext) -> Result<(Datum, bool)> {
    let read = |date_order| {
        let format = SessionFormat { date_order, ..SessionFormat::new(cx.format.names.clone()) };
        read_literal(ty, typmod, text, &EvalContext { format: Arc::new(format), ..cx.clone() })
    };
    // Earlier releases stored dates as they were typed, and some are valid only in another order.
    read(DateOrder::Mdy)
        .or_else(|error| read(DateOrder::Dmy).or_else(|_| read(DateOrder::Ymd)).or(Err(error)))
}

/// Rewrites each `'constant'::type` and identifier of a stored text in a session's format.
pub fn show_stored(text: &str, format: &SessionFormat) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(open) = rest.find(['\'', '"']) {
        let (before, from_quote) = rest.split_at(open);
        let (quoted, after) = from_quote.split_at(quoted_length(from_quote));
        shown += before;
        rest = after;

        let literal = quoted.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
        let cast = after.strip_prefix("::").filter(|_| !before.ends_with('E'));
        let Some((literal, cast)) = literal.zip(cast) else {
            shown += quoted;
            continue;
        };
        let (name, after_cast) = cast.split_at(type_length(cast));
        match show_constant(&literal.replace("''", "'"), name, format) {
            Some(value) => shown.extend(["'", &value.replace('\'', "''"), "'"]),
            None => shown += quoted,
        }
        if text.starts_with(BOUND) {
            rest = after_cast;
        }
    }
    shown += rest;
    if text.starts_with(BOUND) { shown } else { format.requoted(shown) }
}

/// A constant in a session's format; `None` if its stored text can be shown unchanged.
fn show_constant(text: &str, type_name: &str, format: &SessionFormat) -> Option<String> {
    let ty = TypeId::from_oid(catalog_view::read(TypeId::REGTYPE, type_name, &format.names).ok()?)?;
    // The unit of an interval without one comes from its cast's modifier.
    if !depends_on_session(ty) || ty == TypeId::INTERVAL && !is_written_interval(text) {
        return None;
    }
    let shown_at = |time| {
        let cx = EvalContext {
            transaction_time: time,
            statement_time: time,
            format: Arc::new(format.clone()),
            database: Arc::default(),
            server_version: Arc::default(),
            meter: Meter::folding(),
            volatile_state: VolatileState::default(),
        };
        let mut shown = String::new();
        write_text(&read_stored(ty, NO_TYPMOD, text, &cx).ok()?.0, format, &mut shown);
        Some(shown)
    };
    // A 'now' that an earlier release stored has no fixed value.
    shown_at(0).filter(|text_now| shown_at(-1).as_ref() == Some(text_now))
}

/// Whether an interval ends as `write_text` ends it: with a unit, or with a whole time.
fn is_written_interval(text: &str) -> bool {
    text.ends_with(char::is_alphabetic) || text.matches(':').count() == 2
}

/// The length of the type name that starts a text, with its modifier and brackets.
fn type_length(text: &str) -> usize {
    let mut rest = text;
    loop {
        rest = rest
            .trim_start_matches(|letter: char| letter.is_alphanumeric() || "_$.".contains(letter));
        if !rest.starts_with('"') {
            break;
        }
        rest = &rest[quoted_length(rest)..];
    }
    if rest.starts_with('(') {
        rest = rest.split_once(')').map_or(rest, |(_, after)| after);
    }
    for suffix in [" with time zone", " without time zone", "[]"] {
        rest = rest.strip_prefix(suffix).unwrap_or(rest);
    }
    text.len() - rest.len()
}
