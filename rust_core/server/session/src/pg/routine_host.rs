//! The part of a session that a running routine may use: settings, savepoints, cursors and notices.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_plpgsql::{
    CurrentRow, DeferredTriggers, Descriptors, EarlyCursors, Host, LoopRows, OpenedCursor,
    SeededRandom, StatementShare,
};
use phantom_settings::{SavedSettings, Settings};
use phantom_statement::routine::Fields;
use phantom_statement::routine::view::Suspension;
use phantom_statement::{LastValues, Prepared};
use phantom_types::EvalContext;

use super::buffers::Output;
use super::calls::ViewNumbers;
use super::message::Request;
use super::portals::Portal;
use super::savepoints::Savepoints;
use super::session::Times;

/// The environment of one run of an interpreter.
pub(super) struct RoutineHost<'a> {
    pub savepoints: Savepoints<'a>,
    pub out: &'a mut Output,
    pub views: &'a mut ViewNumbers,
    pub cursor_names: &'a mut u64,
    pub random: &'a mut Option<SeededRandom>,
    pub last_values: &'a mut LastValues,
    pub times: Times,
    pub catalog_version: u64,
}

impl Host for RoutineHost<'_> {
    fn settings(&self) -> &Settings {
        self.savepoints.settings
    }

    fn last_values(&self) -> &LastValues {
        self.last_values
    }

    fn eval(&self) -> EvalContext {
        self.times.eval(self.settings())
    }

    fn catalog_version(&self) -> u64 {
        self.catalog_version
    }

    fn notice(&mut self, notice: Error) {
        self.out.notices(self.savepoints.settings, &[notice]);
        self.out.flush();
    }

    fn next_view(&mut self) -> u64 {
        self.views.view_for(StatementShare::Whole)
    }

    fn deferred_triggers(&mut self) -> &mut DeferredTriggers {
        &mut self.savepoints.transaction.deferred_triggers
    }

    fn descriptors(&mut self) -> &mut Descriptors {
        &mut self.savepoints.transaction.descriptors
    }

    fn delay_keys(&mut self, statement: &Prepared, turn: usize) {
        self.savepoints.transaction.delay_keys(self.savepoints.settings, statement, turn);
    }

    fn savepoint(&mut self) -> Result<()> {
        self.savepoints.add("")
    }

    fn restart_point(&mut self) -> Result<()> {
        self.savepoints.add("")?;
        let added =
            self.savepoints.transaction.savepoints.last_mut().expect("a savepoint was added");
        added.at_start = Some(Box::new((self.last_values.clone(), self.random.clone())));
        self.savepoints.requests.send(Request::RestartPoint);
        Ok(())
    }

    fn end_savepoint(&mut self, keeps: bool) {
        let savepoints = &mut self.savepoints;
        let at = savepoints.transaction.depth() - 1;
        if !keeps {
            savepoints.portals.close_unless(savepoints.requests, |portal| portal.depth <= at);
            savepoints.undo_since(at);
        }
        savepoints.release(at);
    }

    fn abandon(&mut self, query: u64) {
        self.savepoints.requests.send(Request::Abandon(query));
    }

    fn suspend(&mut self, suspension: Suspension) {
        self.savepoints.requests.send(Request::Suspend(suspension));
    }

    fn early_cursors(&mut self) -> (&mut EarlyCursors, usize) {
        let depth = self.savepoints.transaction.depth();
        (&mut self.savepoints.transaction.early_cursors, depth)
    }

    fn open_cursor(&mut self, mut cursor: OpenedCursor) -> Result<String> {
        let Savepoints { transaction, settings, portals, requests, .. } = &mut self.savepoints;
        let name = cursor.name.take().filter(|name| !name.is_empty()).unwrap_or_else(|| {
            loop {
                *self.cursor_names += 1;
                let name = format!("<unnamed portal {}>", self.cursor_names);
                if !portals.contains_key(&name) {
                    break name;
                }
            }
        });
        if portals.contains_key(&name) {
            let message = format!("cursor \"{name}\" already in use");
            return Err(Error::new(sqlstate::DUPLICATE_CURSOR, message));
        }
        let portal = Portal::opened(cursor, self.times.statement, settings, self.last_values);
        portals.add(requests, transaction.depth(), &name, portal)?;
        Ok(name)
    }

    fn cursor_fields(&self, name: &str) -> Result<Fields> {
        self.savepoints.portals.fields_of(name)
    }

    fn current_row(&self, name: &str) -> Result<CurrentRow> {
        self.savepoints.portals.current_row(name)
    }

    fn loop_rows(&mut self) -> &mut LoopRows {
        &mut self.savepoints.transaction.loop_rows
    }

    fn channels(&self) -> Vec<Arc<str>> {
        self.savepoints.notifications.channels.iter().cloned().collect()
    }

    fn set_seed(&mut self, seed: f64) {
        *self.random = Some(SeededRandom::new(seed));
        self.savepoints.settings.mark_seeded();
    }

    fn seeded_random(&mut self) -> Option<f64> {
        self.random.as_mut().map(SeededRandom::draw)
    }

    fn close_cursor(&mut self, name: &str) -> Result<()> {
        self.savepoints.portals.close_inactive(Some(name))
    }

    fn orphan_cursor(&mut self, name: &str) {
        self.savepoints.portals.orphan(name);
    }

    fn prepare_restart(&mut self) {
        let Savepoints { transaction, portals, .. } = &mut self.savepoints;
        portals.fail_moved(transaction.depth());
        if let Some(savepoint) = transaction.savepoints.last_mut() {
            transaction.descriptors.close_moved_since(savepoint.descriptors);
            if let Some(at_start) = savepoint.at_start.take() {
                (*self.last_values, *self.random) = *at_start;
            }
        }
    }

    fn enter(
        &mut self,
        definer: Option<&str>,
        clauses: &[(String, String)],
    ) -> Result<SavedSettings> {
        let Savepoints { transaction, settings, .. } = &mut self.savepoints;
        transaction.save_settings(settings);
        settings.enter_routine(definer, clauses)
    }

    fn leave(&mut self, replaced: SavedSettings) {
        let Savepoints { transaction, settings, .. } = &mut self.savepoints;
        transaction.save_settings(settings);
        settings.leave_routine(replaced);
    }
}
