//! The cursors that routines open and close. They are portals like any other, so the client can fetch from them.
//!
//! While a routine runs, a portal is running only if its query has called that routine.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_plpgsql::{OpenedCursor, Rows};
use phantom_settings::Settings;
use phantom_statement::routine::Fields;
use phantom_statement::{Declare, LastValues};

use super::buffer::{History, RowBuffer};
use super::{Holder, Lifetime, Origin, Portal, Portals, UnsentRows, no_cursor};

impl Portal {
    /// Gives a new cursor the rows that its routine has read.
    pub(in crate::pg) fn filled(mut self, mut rows: Rows) -> Self {
        let types = self.statement.row_types();
        let rest = self.rest.get_or_insert_default();
        rest.end = Some(Ok(rows.count));
        rest.continuation = rows.rest.take();
        while let Some(batch) = rows.pop_batch(&types) {
            rest.rows.push(batch);
        }
        self
    }

    /// The portal of an OPEN. It begins with all its rows, so it keeps them unless it has NO SCROLL.
    pub(in crate::pg) fn opened(
        cursor: OpenedCursor,
        time: i64,
        settings: &Settings,
        last_values: &LastValues,
    ) -> Self {
        let OpenedCursor { statement: query, rows, scroll, .. } = cursor;
        let origin = Origin { command: Some(Arc::clone(&query.text)), time };
        let declare =
            Declare { name: String::new(), is_binary: false, is_with_hold: false, scroll, query };
        let history = if scroll == Some(false) { History::None } else { History::All };
        let rest = Some(UnsentRows { rows: RowBuffer::new(history), ..UnsentRows::default() });
        Self {
            rest,
            holder: Holder::Routine,
            ..Self::of_cursor(&declare, origin, settings, last_values)
        }
        .filled(rows)
    }

    /// Whether the running routine's statement may still need it.
    fn is_active(&self) -> bool {
        self.is_running() || self.origin.command.is_none() && !self.reads_rows()
    }
}

impl Portals {
    /// See `Host::cursor_fields`.
    pub(in crate::pg) fn fields_of(&self, name: &str) -> Result<Fields> {
        let portal = self.get(name).ok_or_else(|| no_cursor(name))?;
        Ok(Arc::clone(portal.fields.get_or_init(|| portal.statement.columns.as_slice().into())))
    }

    /// Closes one cursor, or all, for a routine.
    pub(in crate::pg) fn close_inactive(&mut self, name: Option<&str>) -> Result<()> {
        let Some(name) = name else {
            self.retain(|portal| portal.is_active());
            return Ok(());
        };
        if self.get(name).ok_or_else(|| no_cursor(name))?.is_active() {
            let message = format!("cannot drop active portal \"{name}\"");
            return Err(Error::new(sqlstate::INVALID_CURSOR_STATE, message));
        }
        self.remove(name);
        Ok(())
    }

    /// Closes the cursors of a transaction that a procedure ends.
    pub(in crate::pg) fn close_in_procedure(&mut self) {
        self.retain(|portal| {
            portal.lifetime != Lifetime::Transaction
                || portal.origin.command.is_none()
                || portal.is_running()
        });
    }

    /// See `Host::orphan_cursor`.
    pub(in crate::pg) fn orphan(&mut self, name: &str) {
        if let Some(portal) = self.get_mut(name) {
            portal.holder = Holder::Nobody;
        }
    }

    /// See `Host::prepare_restart`. `depth` includes the restart point.
    pub(in crate::pg) fn fail_moved(&mut self, depth: usize) {
        for portal in self
            .values_mut()
            .filter(|portal| portal.moved_at_depth >= depth && !portal.is_running())
        {
            let message =
                "could not repeat a statement that has moved a cursor, after a concurrent update";
            let end = Some(Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message)));
            portal.rest = Some(UnsentRows { end, ..UnsentRows::default() });
        }
    }
}
