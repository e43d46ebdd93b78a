//! Refuses a call's change of a setting that its statement has already used, or would apply to earlier rows.

use phantom_base::{Result, Set};
use phantom_settings::Settings;
use phantom_statement::check_unchanged;

/// The settings with which the session converts the text of a client's values. It does so for many rows at once,
/// while PostgreSQL converts each row between its calls.
#[derive(Clone, Debug, Default)]
pub struct TextSettings {
    /// The settings with which a COPY has read its rows.
    pub of_input: Set<String>,
    /// The settings with which the result will be printed.
    pub of_result: Set<String>,
}

/// Compares a statement's settings after each call with those at earlier points.
#[derive(Default)]
pub(crate) struct SettingsGuard {
    pub texts: TextSettings,
    /// The settings before the first call, or the first of this fetch.
    at_start: Option<Box<Settings>>,
    /// The settings before the first call that follows a result row.
    at_first_row: Option<Box<Settings>>,
}

impl SettingsGuard {
    /// Keeps the settings that `end_call` will need. `fixed` is `Staged::fixed_settings`.
    pub fn begin_call(&mut self, fixed: &Set<String>, has_rows: bool, settings: &Settings) {
        if !fixed.is_empty() || !self.texts.of_input.is_empty() {
            self.at_start.get_or_insert_with(|| Box::new(settings.clone()));
        }
        if has_rows && !self.texts.of_result.is_empty() {
            self.at_first_row.get_or_insert_with(|| Box::new(settings.clone()));
        }
    }

    /// Checks the settings that a call has left.
    ///
    /// # Errors
    /// `0A000`.
    pub fn end_call(&self, fixed: &Set<String>, settings: &Settings) -> Result<()> {
        if let Some(start) = &self.at_start {
            check_unchanged(fixed, start, settings)?;
            check_unchanged(&self.texts.of_input, start, settings)?;
        }
        let Some(earlier) = &self.at_first_row else { return Ok(()) };
        check_unchanged(&self.texts.of_result, earlier, settings)
    }

    /// Notes that the result rows so far have been returned or discarded.
    pub fn forget_rows(&mut self) {
        self.at_first_row = None;
    }

    /// Notes that a fetch has ended. The client may change settings before the next one.
    pub fn end_fetch(&mut self) {
        self.at_start = None;
        self.forget_rows();
    }
}
