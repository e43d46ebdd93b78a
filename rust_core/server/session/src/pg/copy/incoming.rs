//! COPY FROM STDIN as a state machine: it takes data and outcomes, and returns the session's next action.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_executor::Chunk;
use phantom_pg_catalog::progress::Progress as CopyProgress;
use phantom_plpgsql::StatementShare;
use phantom_protocol::pg::copy::reader::Reader;
use phantom_settings::{Constraints, Settings};
use phantom_statement::copy::{Copy, CopyEndpoint};
use phantom_statement::schema::{Step, foreign_keys};
use phantom_statement::{Body, Prepared, check_unchanged, is_relative_time};
use phantom_types::{Datum, EvalContext, RowEvent};

use super::chunk::Input;
use super::load::{Load, Next};
use super::{encoding_of, progress};
use crate::pg::activity::After;
use crate::pg::conversion::LARGE_BYTES;
use crate::pg::message::{Outcome, Request};
use crate::pg::session::Times;

/// The rows of one INSERT at the start of a COPY.
pub(super) const ROWS_MAX: usize = 500;
/// Once this many rows are copied into a distributed table, an INSERT takes as many, since each costs an
/// entry in every shard. A local table loads faster in small batches.
const LONG_ROWS: usize = 8_000;
/// The parameters of one INSERT, which the protocol counts in 16 bits.
const PARAMETERS_MAX: usize = 60_000;
/// The size of the buffered values at which an INSERT starts, however few rows there are.
const BYTES_MAX: usize = 1 << 20;

/// The stages of a COPY FROM STDIN, in order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The client sends data.
    Receiving,
    /// The client has sent all its data, and the remaining rows are inserted.
    Draining,
    /// All rows are inserted, and the foreign keys that the INSERTs have skipped are checked.
    CheckingKeys,
    /// The AFTER triggers of the whole COPY fire, if there are any.
    Firing { has_checked_keys: bool },
}

impl Stage {
    fn has_all_data(self) -> bool {
        self != Self::Receiving
    }

    /// Whether the check of foreign keys has begun. Outcomes then no longer concern lines of the data.
    fn has_begun_check(self) -> bool {
        matches!(self, Self::CheckingKeys | Self::Firing { has_checked_keys: true })
    }
}

/// The session's next action in a COPY FROM STDIN.
pub(super) enum CopyAction {
    /// Wait for more data.
    Read,
    /// Prepare an INSERT with this request.
    Prepare(Request),
    /// Run a step of the bulk load.
    Load {
        insert: Arc<Prepared>,
        chunks: Vec<Arc<dyn Chunk>>,
        writes: bool,
    },
    /// Insert a batch of rows.
    Insert {
        insert: Arc<Prepared>,
        values: Vec<Datum>,
        course: StatementShare,
    },
    CheckKeys(Step),
    /// Fire the AFTER triggers of an INSERT, for all rows and for the statement.
    Fire {
        insert: Arc<Prepared>,
        events: Vec<RowEvent>,
        course: StatementShare,
    },
    /// Report this number of rows.
    Finish(u64),
}

/// The first and the last of some lines of the data. The first line of all is 1.
#[derive(Clone, Copy, Default)]
struct Lines {
    first: u64,
    last: u64,
}

/// The state of a COPY FROM STDIN.
pub(in crate::pg) struct Incoming {
    stage: Stage,
    input: Input,
    /// The settings with which the COPY reads values. Rows are read ahead of their triggers, so the triggers
    /// must not change these settings.
    start_settings: Box<Settings>,
    /// The names of the settings that the rows so far depend on.
    pub fixed_settings: Set<String>,
    pub after: After,
    reader: Reader,
    load: Load,
    /// Data behind the start of a large row, which the reader does not have yet.
    postponed: Vec<u8>,
    /// The values of the buffered rows.
    values: Vec<Datum>,
    bytes: usize,
    /// The most recently prepared INSERT, with its number of rows.
    insert: Option<(usize, Arc<Prepared>)>,
    /// The lines of the latest INSERT or step of the load.
    inserted: Lines,
    copied: u64,
    /// The rows that were passed to the running INSERT.
    submitted: u64,
    pub progress: Box<CopyProgress>,
    /// An error in a row that was read ahead during an INSERT.
    failed: Option<Error>,
    /// Foreign keys that the INSERTs have skipped, by OID.
    unchecked_keys: Set<u32>,
    /// The INSERT that has run last, until the triggers of the whole COPY have fired.
    pub last_insert: Option<Arc<Prepared>>,
    /// The inserted rows, if the table has AFTER triggers.
    pub events: Vec<RowEvent>,
}

impl Incoming {
    pub(super) fn new(copy: Arc<Copy>, after: After, settings: &Settings) -> Self {
        let input = Input { encoding: encoding_of(&copy, settings), copy };
        Self {
            stage: Stage::Receiving,
            progress: progress::begin(&input.copy).into(),
            reader: input.reader(),
            load: Load::new(input.clone()),
            fixed_settings: input.copy.fixed_settings().cloned().unwrap_or_default(),
            input,
            start_settings: Box::new(settings.clone()),
            after,
            postponed: Vec::new(),
            values: Vec::new(),
            bytes: 0,
            insert: None,
            inserted: Lines::default(),
            copied: 0,
            submitted: 0,
            failed: None,
            unchecked_keys: Set::new(),
            last_insert: None,
            events: Vec::new(),
        }
    }

    /// Notes that the client has sent all its data.
    pub(super) fn end_data(&mut self) {
        self.stage = Stage::Draining;
    }

    /// Collects the short messages of a large row, so that not each of them visits a worker. Returns whether it has.
    pub(super) fn postpones(&mut self, bytes: &[u8]) -> bool {
        let postpones = self.largest_input_bytes() >= LARGE_BYTES
            && self.postponed.len() + bytes.len() < BYTES_MAX;
        if postpones {
            self.postponed.extend_from_slice(bytes);
        }
        postpones
    }

    pub(super) fn feed(&mut self, bytes: &[u8]) {
        self.progress.bytes_done += (self.postponed.len() + bytes.len()) as u64;
        self.reader.feed(&std::mem::take(&mut self.postponed));
        self.reader.feed(bytes);
    }

    /// A bound on the size of a row that the next step may copy or convert.
    pub(super) fn largest_input_bytes(&self) -> usize {
        self.reader.unread_bytes().max(self.load.largest_chunk_bytes())
    }

    /// Counts inserted rows. WHERE or a trigger has excluded the other submitted ones.
    fn count(&mut self, rows: u64) {
        self.copied += rows;
        self.progress.add_rows(rows);
        self.progress.rows_excluded += std::mem::take(&mut self.submitted).saturating_sub(rows);
    }

    /// Reads a row, if a whole one has come. The context of an error names the column.
    fn read_row(&mut self, eval: &EvalContext) -> Result<bool> {
        let Some(fields) = self.reader.next(self.stage.has_all_data())? else { return Ok(false) };
        self.bytes += fields.iter().flatten().map(|field| field.len()).sum::<usize>();
        self.input.convert(&fields, eval, &mut self.values)?;

        let mut typed = self.input.columns().iter().zip(fields.iter());
        if !self.fixed_settings.contains("timezone")
            && typed.any(|((_, ty), text)| {
                text.as_ref().is_some_and(|text| is_relative_time(*ty, text))
            })
        {
            self.fixed_settings.insert("timezone".to_owned());
        }
        Ok(true)
    }

    /// Adds the position in the COPY data to an error's context.
    fn with_copy_context(&self, error: Error, place: &str) -> Error {
        let CopyEndpoint::Table { name: (_, table), .. } = &self.input.copy.endpoint else {
            return error;
        };
        error.with_position(0).with_context(format!("COPY {table}, {place}"))
    }

    /// The number of buffered rows.
    fn rows(&self) -> usize {
        self.values.len() / self.input.columns().len().max(1)
    }

    fn is_distributed(&self) -> bool {
        let table = self.insert.as_ref().and_then(|(_, insert)| insert.query()?.tables.first());
        table.is_some_and(|table| table.is_distributed())
    }

    pub(super) fn is_full(&self) -> bool {
        let columns = self.input.columns().len().max(1);
        let is_long = self.inserted.last >= LONG_ROWS as u64
            && self.load.has_ended()
            && self.is_distributed();
        let rows_max = if is_long { LONG_ROWS } else { ROWS_MAX };
        self.rows() >= rows_max.min(PARAMETERS_MAX / columns).max(1)
            || self.bytes >= BYTES_MAX
            || self.load.resumes_after(self.reader.lines())
    }

    /// Reads rows until the batch is full, or no complete row is left.
    fn read_rows(&mut self, eval: &EvalContext) -> Result<()> {
        while !self.is_full() {
            let has_read = contain("input of values", || self.read_row(eval)).map_err(|error| {
                let line = format!("line {}{}", self.reader.lines(), error.context);
                self.with_copy_context(error, &line)
            });
            if !has_read? {
                break;
            }
        }
        Ok(())
    }

    /// Reads the buffered input during a request, since one message may hold more rows than a request takes.
    /// Returns whether it takes more data, which it never does after `CopyDone`.
    pub(super) fn read_ahead(&mut self, settings: &Settings, times: Times) -> bool {
        let has_all_data = self.stage.has_all_data();
        if self.load.is_active() {
            return self.load.fill(&mut self.reader, has_all_data) && !has_all_data;
        }
        if self.has_room() {
            self.failed = self.read_rows(&times.eval(settings)).err();
        }
        self.has_room() && !has_all_data
    }

    fn has_room(&self) -> bool {
        !self.is_full() && self.failed.is_none()
    }

    /// Reads rows, and chooses the next action. No request may be in flight.
    pub(super) fn advance(&mut self, settings: &mut Settings, times: Times) -> Result<CopyAction> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }

        // The load takes the rows where it can.
        if self.values.is_empty() && self.load.resumes_after(self.reader.lines()) {
            self.load.resume();
        }
        if self.load.is_active() {
            match self.load.next(&mut self.reader, self.stage.has_all_data()) {
                Next::Read => return Ok(CopyAction::Read),
                Next::Prepare => return Ok(self.prepare_insert(1)),
                Next::Step { insert, chunks, writes } => {
                    self.postpone_self_references(&insert, settings);
                    return Ok(CopyAction::Load { insert, chunks, writes });
                }
                Next::Insert => {}
            }
        }

        // Insert a batch that is full, or the last one.
        self.read_rows(&times.eval(settings))?;
        let rows = self.rows();
        if rows > 0 && (self.is_full() || self.stage.has_all_data()) {
            return Ok(match self.insert.clone() {
                Some((prepared_rows, insert)) if prepared_rows == rows => {
                    self.insert_batch(insert, settings)
                }
                _ => self.prepare_insert(rows),
            });
        }

        // After the last row, check the skipped foreign keys, and then fire the triggers.
        match self.stage {
            Stage::Receiving => Ok(CopyAction::Read),
            stage if !self.unchecked_keys.is_empty() => {
                self.stage = match stage {
                    Stage::Firing { .. } => Stage::Firing { has_checked_keys: true },
                    _ => Stage::CheckingKeys,
                };
                Ok(CopyAction::CheckKeys(foreign_keys::due(&self.unchecked_keys)))
            }
            Stage::Draining | Stage::CheckingKeys => match self.last_insert.take() {
                Some(insert) => self.fire_triggers(insert, settings, times),
                // A COPY that has run no INSERT binds one to find the triggers.
                None => Ok(self.prepare_insert(1)),
            },
            Stage::Firing { .. } => Ok(CopyAction::Finish(self.copied)),
        }
    }

    /// Takes the outcome of the last action, and chooses the next one.
    pub(super) fn on_outcome(
        &mut self,
        outcome: Outcome,
        settings: &mut Settings,
        times: Times,
    ) -> Result<CopyAction> {
        match outcome {
            Outcome::Done { .. } if self.stage.has_begun_check() => self.unchecked_keys.clear(),
            Outcome::Done { rows, .. } => {
                self.check_formats(settings)?;
                self.count(rows);
            }
            Outcome::Loaded { rows, end } => {
                self.count(rows);
                if let Some(last) = self.load.stepped(end, &mut self.reader) {
                    self.inserted = Lines { first: self.inserted.last + 1, last };
                }
            }
            Outcome::Prepared(insert, _) if self.load.is_active() => {
                self.load.insert = Some(insert);
            }
            Outcome::Prepared(insert, _) if self.rows() == 0 => {
                return self.fire_triggers(insert, settings, times);
            }
            Outcome::Prepared(insert, _) => {
                self.insert = Some((self.rows(), insert.clone()));
                return Ok(self.insert_batch(insert, settings));
            }
            Outcome::Failed(error) => return Err(self.failure(error)),
            outcome => panic!("an INSERT of COPY was answered with {outcome:?}"),
        }
        self.advance(settings, times)
    }

    /// Checks the fixed settings after a batch. Each row's trigger is checked by its INSERT, but a statement's trigger is not.
    fn check_formats(&self, settings: &Settings) -> Result<()> {
        if matches!(self.stage, Stage::Firing { .. }) {
            return Ok(());
        }
        check_unchanged(&self.fixed_settings, &self.start_settings, settings)
    }

    /// The error to report for a failed action.
    fn failure(&self, error: Error) -> Error {
        if self.stage.has_begun_check() {
            return error;
        }
        // A data or constraint error, for which the exact row is unknown.
        if matches!(&error.sqlstate.as_str()[..2], "22" | "23") && error.context.is_empty() {
            let Lines { first, last } = self.inserted;
            return self.with_copy_context(error, &format!("one of lines {first} to {last}"));
        }
        error.with_position(0)
    }

    fn prepare_insert(&self, rows: usize) -> CopyAction {
        let types: Vec<u32> = self.input.columns().iter().map(|(_, ty)| ty.0).collect();
        let text = self.input.copy.insert_text(rows).into();
        CopyAction::Prepare(Request::Prepare { text, parameter_types: types.repeat(rows) })
    }

    fn insert_batch(&mut self, insert: Arc<Prepared>, settings: &mut Settings) -> CopyAction {
        let is_first = self.inserted.last == 0;
        let is_only_insert = is_first && !self.is_full();
        if !is_only_insert {
            self.postpone_self_references(&insert, settings);
        }
        self.last_insert = Some(Arc::clone(&insert));
        self.bytes = 0;
        self.submitted = self.rows() as u64;
        self.inserted = Lines { first: self.inserted.last + 1, last: self.reader.lines() };
        let next = Vec::with_capacity(self.values.len());
        let values = std::mem::replace(&mut self.values, next);
        CopyAction::Insert { insert, values, course: StatementShare::Batch { is_first } }
    }

    /// Enters the last stage. Only a staged INSERT has triggers.
    fn fire_triggers(
        &mut self,
        insert: Arc<Prepared>,
        settings: &mut Settings,
        times: Times,
    ) -> Result<CopyAction> {
        self.stage = Stage::Firing { has_checked_keys: self.stage.has_begun_check() };
        if !matches!(insert.body, Body::Staged(_)) {
            return self.advance(settings, times);
        }
        let course = StatementShare::End { is_first: self.inserted.last == 0 };
        Ok(CopyAction::Fire { insert, events: std::mem::take(&mut self.events), course })
    }

    /// Makes the next request skip the foreign keys from the table to itself, which are checked at the end.
    fn postpone_self_references(&mut self, insert: &Prepared, settings: &mut Settings) {
        let keys = self_references(insert, settings.constraints());
        self.unchecked_keys.extend(&keys);
        settings.leave_untouched(keys);
    }
}

/// The foreign keys from an INSERT's table to itself that can wait for the end of the COPY. Deferred keys
/// wait for the commit anyway. The late check may read the whole table, whose old rows can violate a key that
/// is NOT VALID, so such a key is checked with each INSERT.
fn self_references(insert: &Prepared, constraints: &Constraints) -> Vec<u32> {
    let Some(planned) = insert.main_query() else { return Vec::new() };
    let keys = planned
        .tables
        .iter()
        .filter(|table| table.oid == planned.tables[0].oid || table.partition.is_some())
        .flat_map(|table| &table.foreign_keys);
    let keys = keys.filter(|key| {
        key.checks_new_rows() && planned.tables.first().is_some_and(|table| table.oid == key.parent)
    });
    keys.filter(|key| !key.is_not_valid && !constraints.defers(key)).map(|key| key.oid).collect()
}
