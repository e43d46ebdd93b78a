//! A routine's use of cursors. They belong to the session, and a variable holds only a name.
//!
//! A cursor is *private* if its name was generated and no expression reads its variable. Using any other cursor is an
//! effect, since running the routine again would find it open, moved or closed.

use phantom_base::{Error, Result, Set, sqlstate};
use phantom_statement::FetchRows;
use phantom_types::{Datum, TypeId};

use super::variables::{Value, Variables};
use crate::context::{Context, Reply, Step, Stop};
use crate::host::{Action, OpenedCursor};
use crate::rows::Rows;

/// The state that one call keeps about cursors.
#[derive(Default)]
pub(super) struct Cursors {
    /// The names of its open private cursors.
    private: Set<String>,
    /// The names of all cursors that the call has opened, and not closed.
    pub opened: Set<String>,
    has_counted_effect: bool,
    /// The result of the running FETCH, whose assignment may have to wait.
    fetched: Option<Rows>,
}

impl Cursors {
    /// Reports the call's first effect to the machine. The instruction is then repeated.
    pub fn count_effect(&mut self, is_effect: bool) -> Step {
        if is_effect && !std::mem::replace(&mut self.has_counted_effect, true) {
            return Err(Stop::CountEffect);
        }
        Ok(())
    }

    /// Opens a cursor, and returns its name.
    pub fn open(
        &mut self,
        cursor: OpenedCursor,
        is_private: bool,
        cx: &mut Context<'_>,
    ) -> Result<String> {
        let name = cx.host.open_cursor(cursor)?;
        self.opened.insert(name.clone());
        if is_private {
            self.private.insert(name.clone());
        }
        Ok(name)
    }

    /// Moves a cursor, once for each instruction.
    pub fn fetch(&mut self, fetch: FetchRows, reply: Reply) -> Step<&Rows> {
        if let Reply::Rows(rows, _) = reply {
            self.fetched = Some(rows);
        }
        self.count_effect(!self.private.contains(&fetch.cursor))?;
        self.fetched.as_ref().ok_or(Stop::Ask(Action::Fetch(fetch)))
    }

    pub fn close(&mut self, name: &str, cx: &mut Context<'_>) -> Step {
        self.count_effect(!self.private.contains(name))?;
        self.private.remove(name);
        self.opened.remove(name);
        Ok(cx.host.close_cursor(name)?)
    }

    pub fn end_instruction(&mut self) {
        self.fetched = None;
    }

    /// Ends the call.
    pub fn leave(self, cx: &mut Context<'_>) {
        self.private.iter().for_each(|name| cx.host.orphan_cursor(name));
    }
}

/// The name in a cursor variable.
pub(super) fn name_in(
    variables: &Variables,
    slot: usize,
    cx: &Context<'_>,
) -> Result<Option<String>> {
    let value = &variables.values[slot];
    if !matches!(value, Value::Scalar(_, TypeId::REFCURSOR)) {
        let message =
            format!("variable \"{}\" must be of type cursor or refcursor", variables.name(slot));
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    Ok(value.shown(cx))
}

/// The count of a FETCH or MOVE, which is 1 by default.
pub(super) fn count_of(value: Option<&Value>, cx: &mut Context<'_>) -> Step<i64> {
    let count = value.map_or(Ok(Datum::Int8(1)), |given| given.to(TypeId::INT8, cx))?;
    let message = "relative or absolute cursor position is null";
    Ok(count.as_i64().ok_or_else(|| Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message))?)
}
