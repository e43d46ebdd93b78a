//! COPY FROM STDIN, run as a bulk load or as batched INSERTs, and COPY TO STDOUT, run as a query.
//!
//! - A load (`load`) takes the rows where it can. INSERTs take the others, and raise all errors of rows.
//! - All rows of a COPY are inserted in one transaction. The next batch is parsed while one is
//!   inserted; once it is full, reading from the client pauses.
//! - A row may refer to a later one, so self-referencing foreign keys are checked after the last
//!   INSERT.
//! - After an error, the client's remaining data is discarded.
//! - In the extended protocol, Sync is ignored until the data have ended, and the next one commits.

mod chunk;
mod load;
mod progress;
mod reader;
mod writer;

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_routines::Course;
use phantom_sql::copy::{Copy, CopyFormat, CopyWith, Forced, Header};
use phantom_sql::needs;
use phantom_sql::schema::foreign_keys;
use phantom_sql::settings::{Constraints, Encoding};
use phantom_sql::statement::{Body, Prepared};
use phantom_system::progress::Progress as CopyProgress;
use phantom_types::{Batch, Datum, EvalContext, RowEvent};

use super::activity::{Activity, After};
use super::codec::{self, Frontend};
use super::encoding::encode_tail;
use super::message::{Outcome, Request};
use super::session::PgSession;
use chunk::Input;
use load::{Load, Next};
use reader::Reader;

/// The rows of one INSERT at the start of a COPY.
const ROWS_MAX: usize = 500;
/// Once this many rows are copied into a distributed table, an INSERT takes as many, since each costs an
/// entry in every shard. A local table loads faster in small batches.
const LONG_ROWS: usize = 8_000;
/// The parameters of one INSERT, which the protocol counts in 16 bits.
const PARAMETERS_MAX: usize = 60_000;
/// The size of the buffered values at which an INSERT starts, however few rows there are.
const BYTES_MAX: usize = 1 << 20;

/// The state of a COPY FROM STDIN.
pub(super) struct Incoming {
    input: Input,
    after: After,
    reader: Reader,
    load: Load,
    /// The values of the buffered rows.
    values: Vec<Datum>,
    bytes: usize,
    /// The most recently prepared INSERT, with its number of rows.
    insert: Option<(usize, Arc<Prepared>)>,
    /// The first and the last line of the rows that are inserted.
    inserted: (u64, u64),
    copied: u64,
    /// The rows that were passed to the running INSERT.
    submitted: u64,
    progress: Box<CopyProgress>,
    /// Whether the client has sent all its data.
    is_all: bool,
    /// An error in a row that was read ahead during an INSERT.
    failed: Option<Error>,
    /// Foreign keys that the INSERTs have skipped, by OID.
    unchecked_keys: Set<u32>,
    /// All rows are inserted, and those keys are being checked.
    is_checking: bool,
    /// The INSERT that has run last, until the triggers of the whole COPY have fired.
    pub last_insert: Option<Arc<Prepared>>,
    /// Whether those triggers have fired, or there are none.
    has_fired: bool,
    /// The inserted rows, if the table has AFTER triggers.
    pub events: Vec<RowEvent>,
}

/// The state of a COPY TO STDOUT.
#[derive(Debug)]
pub(super) struct Outgoing {
    copy: Arc<Copy>,
    after: After,
    /// For each column, whether `FORCE_QUOTE` applies.
    quoted: Vec<bool>,
    statement: Option<Arc<Prepared>>,
    /// Bytes that begin the next message: drivers expect the binary header together with the first row.
    prefix: &'static [u8],
    progress: Box<CopyProgress>,
}

impl Incoming {
    fn feed(&mut self, bytes: &[u8]) {
        self.progress.bytes_done += bytes.len() as u64;
        self.reader.feed(bytes);
    }

    /// Counts inserted rows. WHERE or a trigger has excluded the other submitted ones.
    fn count(&mut self, rows: u64) {
        self.copied += rows;
        self.progress.add_rows(rows);
        self.progress.rows_excluded += std::mem::take(&mut self.submitted).saturating_sub(rows);
    }

    /// Reads a row, if a whole one has come. The context of an error names the column.
    fn read_row(&mut self, eval: &EvalContext) -> Result<bool> {
        let Some(fields) = self.reader.next(self.is_all)? else { return Ok(false) };
        self.bytes += fields.iter().flatten().map(|field| field.len()).sum::<usize>();
        self.input.convert(&fields, eval, &mut self.values)?;
        Ok(true)
    }

    /// Adds the position in the COPY data to an error's context.
    fn blame(&self, error: Error, place: &str) -> Error {
        let CopyWith::Table { name: (_, table), .. } = &self.input.copy.with else { return error };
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

    fn is_full(&self) -> bool {
        let columns = self.input.columns().len().max(1);
        let is_long =
            self.inserted.1 >= LONG_ROWS as u64 && self.load.has_ended() && self.is_distributed();
        let rows_max = if is_long { LONG_ROWS } else { ROWS_MAX };
        self.rows() >= rows_max.min(PARAMETERS_MAX / columns).max(1)
            || self.bytes >= BYTES_MAX
            || self.load.resumes_after(self.reader.lines())
    }
}

impl PgSession {
    /// Starts a COPY.
    pub(super) fn begin_copy(&mut self, copy: Arc<Copy>, after: After) {
        // COPY TO runs as a query.
        let CopyWith::Table { columns, need, .. } = &copy.with else {
            let CopyWith::Query(text) = &copy.with else { unreachable!("the COPY has a query") };
            let request = Request::Prepare { text: text.as_str().into(), parameter_types: vec![] };
            let prefix =
                if copy.form.format == CopyFormat::Binary { writer::BINARY_HEAD } else { &[] };
            let (quoted, progress) = (Vec::new(), progress::begin(&copy).into());
            let outgoing = Outgoing { copy, after, quoted, statement: None, prefix, progress };
            self.ask(request, Activity::CopyingOut(outgoing));
            return;
        };
        // Check privileges before the client sends its data.
        if let Err(error) = needs::check(&[*need], &self.settings.format().names) {
            self.fail(&error, &after);
            return;
        }

        // Send CopyInResponse, and wait for the data.
        let is_binary = copy.form.format == CopyFormat::Binary;
        codec::write_message(&mut self.out, b'G', |out| head(is_binary, columns.len(), out));
        self.sendable = self.out.len();
        let input = Input { encoding: self.copy_encoding(&copy), copy };
        self.incoming = Some(Box::new(Incoming {
            progress: progress::begin(&input.copy).into(),
            reader: input.reader(),
            load: Load::new(input.clone()),
            input,
            after,
            values: Vec::new(),
            bytes: 0,
            insert: None,
            inserted: (0, 0),
            copied: 0,
            submitted: 0,
            is_all: false,
            failed: None,
            unchecked_keys: Set::new(),
            is_checking: false,
            last_insert: None,
            has_fired: false,
            events: Vec::new(),
        }));
    }

    /// The encoding of a COPY's data. As in PostgreSQL, binary data ignore the ENCODING option.
    fn copy_encoding(&self, copy: &Copy) -> Encoding {
        let given = copy.form.encoding.filter(|_| copy.form.format != CopyFormat::Binary);
        given.unwrap_or_else(|| self.settings.client_encoding())
    }

    /// Whether a COPY FROM STDIN is in progress.
    pub fn is_copying_in(&self) -> bool {
        self.incoming.is_some()
    }

    /// Handles a message during COPY FROM STDIN.
    pub(super) fn copy_message(&mut self, message: Frontend) {
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        match message {
            Frontend::CopyData(bytes) => incoming.feed(&bytes),
            Frontend::CopyDone => incoming.is_all = true,
            Frontend::Flush | Frontend::Sync => return,
            Frontend::CopyFail(why) => {
                let message = format!("COPY from stdin failed: {why}");
                self.fail_copy(&Error::new(sqlstate::QUERY_CANCELED, message));
                return;
            }
            _ => {
                let message = "unexpected message during COPY from stdin";
                self.fail_copy(&Error::new(sqlstate::PROTOCOL_VIOLATION, message));
                return;
            }
        }
        self.go_on_copying();
    }

    /// Aborts the COPY and the rest of its query string.
    pub(super) fn fail_copy(&mut self, error: &Error) {
        let incoming = self.incoming.take().expect("COPY FROM is active");
        self.fail(error, &incoming.after);
    }

    /// Reads rows, inserts each full batch, and finishes at the end of the data.
    fn go_on_copying(&mut self) {
        match self.copy_rows() {
            Ok(()) => {}
            Err(error) => self.fail_copy(&error),
        }
    }

    /// Reads ahead during a request, unless the next batch or round is full. Returns whether it took a
    /// message.
    pub(super) fn copy_ahead(&mut self) -> bool {
        if !matches!(self.activity, Activity::CopyingIn) || !self.read_ahead() {
            return false;
        }
        let Some(bytes) = self.next_copy_data() else { return false };
        self.incoming.as_mut().expect("COPY FROM is active").feed(&bytes);
        true
    }

    /// Reads the buffered input, since one message may hold more rows than a request takes. Returns whether
    /// there is room for more.
    fn read_ahead(&mut self) -> bool {
        let has_room = |it: &Incoming| !it.is_full() && it.failed.is_none();
        match self.incoming.as_deref_mut() {
            Some(it) if it.load.is_active() => it.load.fill(&mut it.reader, it.is_all),
            Some(it) if has_room(it) => {
                let read = self.read_rows();
                let incoming = self.incoming.as_mut().expect("COPY FROM is active");
                incoming.failed = read.err();
                has_room(incoming)
            }
            _ => false,
        }
    }

    /// Takes the next message if it is data.
    fn next_copy_data(&mut self) -> Option<Vec<u8>> {
        self.unread().first().filter(|kind| **kind == b'd')?;
        match codec::read_message(self.unread(), Encoding::Utf8).ok().flatten()? {
            (Frontend::CopyData(bytes), length) => {
                self.consume(length);
                Some(bytes)
            }
            _ => None,
        }
    }

    fn copy_rows(&mut self) -> Result<()> {
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        if let Some(error) = incoming.failed.take() {
            return Err(error);
        }
        if incoming.values.is_empty() && incoming.load.resumes_after(incoming.reader.lines()) {
            incoming.load.resume();
        }
        if incoming.load.is_active() && self.go_on_loading() {
            return Ok(());
        }
        self.read_rows()?;
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        let rows = incoming.rows();
        if rows == 0 && incoming.is_all && !incoming.unchecked_keys.is_empty() {
            incoming.is_checking = true;
            let check = foreign_keys::due(&incoming.unchecked_keys);
            self.run_steps(&[check], Activity::CopyingIn);
        } else if rows == 0 && incoming.is_all && !incoming.has_fired {
            self.fire_after_copy();
        } else if rows == 0 && incoming.is_all {
            let incoming = self.incoming.take().expect("COPY FROM is active");
            self.command_done(format!("COPY {}", incoming.copied), incoming.after);
        } else if rows > 0 && (incoming.is_full() || incoming.is_all) {
            match incoming.insert.clone() {
                Some((of, insert)) if of == rows => self.insert_copied(insert),
                _ => self.prepare_insert(rows),
            }
        }
        Ok(())
    }

    /// Takes the next action of an active load. Returns false if that leaves the next rows to INSERTs.
    fn go_on_loading(&mut self) -> bool {
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        match incoming.load.next(&mut incoming.reader, incoming.is_all) {
            Next::Read => {}
            Next::Prepare => self.prepare_insert(1),
            Next::Step { insert, chunks, writes } => {
                self.postpone_self_references(&insert);
                // The step joins the transaction as a run of its INSERT would.
                drop(self.run_request(Arc::clone(&insert), Vec::new(), false));
                self.ask(Request::Load { insert, chunks, writes }, Activity::CopyingIn);
            }
            Next::Insert => return false,
        }
        true
    }

    /// Makes the next request skip the foreign keys from the table to itself, which are checked at the end.
    fn postpone_self_references(&mut self, insert: &Prepared) {
        let keys = self_references(insert, self.settings.constraints());
        self.incoming.as_mut().expect("COPY FROM is active").unchecked_keys.extend(&keys);
        self.settings.leave_untouched(keys);
    }

    fn prepare_insert(&mut self, rows: usize) {
        let input = &self.incoming.as_ref().expect("COPY FROM is active").input;
        let types: Vec<u32> = input.columns().iter().map(|(_, ty)| ty.0).collect();
        let (text, parameter_types) = (input.copy.insert_text(rows).into(), types.repeat(rows));
        self.ask(Request::Prepare { text, parameter_types }, Activity::CopyingIn);
    }

    /// Fires the AFTER triggers of all rows and of the statement. A COPY without rows binds an INSERT to find them.
    fn fire_after_copy(&mut self) {
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        let Some(insert) = incoming.last_insert.take() else { return self.prepare_insert(1) };
        incoming.has_fired = true;
        if !matches!(insert.body, Body::Staged(_)) {
            return self.go_on_copying();
        }
        let course = Course::End { is_first: incoming.inserted.1 == 0 };
        self.calls.copy = Some((course, std::mem::take(&mut incoming.events)));
        self.begin_call(insert, Vec::new(), Activity::CopyingIn);
    }

    /// Reads rows until the batch is full, or no complete row is left.
    fn read_rows(&mut self) -> Result<()> {
        let eval = self.eval();
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        while !incoming.is_full() {
            let has_read =
                contain("input of values", || incoming.read_row(&eval)).map_err(|error| {
                    let line = format!("line {}{}", incoming.reader.lines(), error.context);
                    incoming.blame(error, &line)
                });
            if !has_read? {
                break;
            }
        }
        Ok(())
    }

    fn insert_copied(&mut self, insert: Arc<Prepared>) {
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        let is_only_insert = incoming.inserted.1 == 0 && !incoming.is_full();
        if !is_only_insert {
            self.postpone_self_references(&insert);
        }
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        self.calls.copy = Some((Course::Batch { is_first: incoming.inserted.1 == 0 }, Vec::new()));
        incoming.last_insert = Some(Arc::clone(&insert));
        incoming.bytes = 0;
        incoming.submitted = incoming.rows() as u64;
        incoming.inserted = (incoming.inserted.1 + 1, incoming.reader.lines());
        let next = Vec::with_capacity(incoming.values.len());
        let values = std::mem::replace(&mut incoming.values, next);
        let request = self.run_request(insert, values, false);
        self.ask(request, Activity::CopyingIn);
    }

    /// Handles the outcome of preparing or running an INSERT, or of the foreign key check.
    pub(super) fn copying_in_outcome(&mut self, outcome: Outcome) {
        self.settings.leave_untouched(Vec::new());
        self.calls.copy = None;
        let Some(incoming) = self.incoming.as_mut() else { return };
        match outcome {
            Outcome::Done { .. } if incoming.is_checking => {
                incoming.unchecked_keys.clear();
                self.go_on_copying();
            }
            Outcome::Failed(error) if incoming.is_checking => self.fail_copy(&error),
            Outcome::Prepared(insert, _) if incoming.load.is_active() => {
                incoming.load.insert = Some(insert);
                self.go_on_copying();
            }
            Outcome::Loaded { rows, end } => {
                incoming.count(rows);
                if let Some(line) = incoming.load.stepped(end, &mut incoming.reader) {
                    incoming.inserted = (incoming.inserted.1 + 1, line);
                }
                self.go_on_copying();
            }
            Outcome::Prepared(insert, _) if incoming.rows() == 0 => {
                incoming.last_insert = Some(insert);
                self.fire_after_copy();
            }
            Outcome::Prepared(insert, _) => {
                incoming.insert = Some((incoming.rows(), insert.clone()));
                self.insert_copied(insert);
            }
            Outcome::Done { rows, .. } => {
                incoming.count(rows);
                self.go_on_copying();
            }
            // A data or constraint error, for which the exact row is unknown.
            Outcome::Failed(error)
                if matches!(&error.sqlstate.as_str()[..2], "22" | "23")
                    && error.context.is_empty() =>
            {
                let (first, last) = incoming.inserted;
                let error = incoming.blame(error, &format!("one of lines {first} to {last}"));
                self.fail_copy(&error);
            }
            Outcome::Failed(error) => self.fail_copy(&error.with_position(0)),
            outcome => panic!("an INSERT of COPY was answered with {outcome:?}"),
        }
    }

    /// Handles an outcome of the query of a COPY TO.
    pub(super) fn copying_out_outcome(&mut self, mut outgoing: Outgoing, outcome: Outcome) {
        match outcome {
            Outcome::Prepared(query, _) if outgoing.statement.is_none() => {
                if let Err(error) = self.begin_copy_data(&mut outgoing, &query) {
                    return self.fail(&error, &outgoing.after);
                }
                let is_last = matches!(&outgoing.after, After::Pieces(rest) if rest.is_empty());
                let request = self.run_request(query.clone(), Vec::new(), is_last);
                progress::name_source(&mut outgoing.progress, &query);
                outgoing.statement = Some(query);
                self.ask(request, Activity::CopyingOut(outgoing));
            }
            Outcome::Rows(batch) => {
                if let Err(error) = self.copy_batch(&mut outgoing, &batch) {
                    self.notify(Request::Stop);
                    return self.fail(&error, &outgoing.after);
                }
                self.ask(Request::More, Activity::CopyingOut(outgoing));
            }
            Outcome::Done { rows, notices } => {
                self.notices(&notices);
                if outgoing.copy.form.format == CopyFormat::Binary {
                    self.copy_data(&[outgoing.prefix, writer::BINARY_END].concat());
                }
                codec::write_message(&mut self.out, b'c', |_| {});
                self.command_done(format!("COPY {rows}"), outgoing.after);
            }
            Outcome::Failed(error) => self.fail(&error.with_position(0), &outgoing.after),
            outcome => panic!("the query of a COPY was answered with {outcome:?}"),
        }
    }

    /// Sends `CopyOutResponse` and the header line, once the columns are known.
    fn begin_copy_data(&mut self, outgoing: &mut Outgoing, query: &Prepared) -> Result<()> {
        query.plan_error.clone().map_or(Ok(()), Err)?;
        let form = &outgoing.copy.form;
        let names: Vec<&str> = query.columns.iter().map(|column| column.name.as_str()).collect();
        let forced = form.forced.quote.as_ref();
        if let Some(name) =
            forced.into_iter().flatten().find(|name| !names.contains(&name.as_str()))
        {
            return Err(Error::new(
                sqlstate::UNDEFINED_COLUMN,
                format!("column \"{name}\" does not exist"),
            ));
        }
        outgoing.quoted = names.iter().map(|name| Forced::applies(forced, name)).collect();
        let is_binary = form.format == CopyFormat::Binary;
        codec::write_message(&mut self.out, b'H', |out| head(is_binary, names.len(), out));
        if form.header != Header::Absent {
            let mut line = Vec::new();
            writer::write_header(form, &names, &mut line);
            encode_tail(self.copy_encoding(&outgoing.copy), None, &mut line, 0)?;
            self.copy_data(&line);
        }
        Ok(())
    }

    fn copy_batch(&mut self, outgoing: &mut Outgoing, batch: &Batch) -> Result<()> {
        let Outgoing { copy, quoted, prefix, progress, .. } = outgoing;
        let (session, encoding) = (self.settings.format().clone(), self.copy_encoding(copy));
        for row in 0..batch.len() {
            codec::try_write_message(&mut self.out, b'd', |out| {
                let start = out.len();
                out.extend_from_slice(std::mem::take(prefix));
                writer::write_row((&copy.form, quoted), (&session, encoding), (batch, row), out)?;
                progress.bytes_done += (out.len() - start) as u64;
                Ok(())
            })?;
        }
        progress.add_rows(batch.len() as u64);
        Ok(())
    }

    fn copy_data(&mut self, bytes: &[u8]) {
        codec::write_message(&mut self.out, b'd', |out| out.extend_from_slice(bytes));
    }
}

/// Writes the body of `CopyInResponse` and `CopyOutResponse`.
fn head(is_binary: bool, columns: usize, out: &mut Vec<u8>) {
    let form = u16::from(is_binary);
    out.push(u8::from(is_binary));
    out.extend((columns as u16).to_be_bytes());
    (0..columns).for_each(|_| out.extend(form.to_be_bytes()));
}

/// The foreign keys from an INSERT's table to itself that can wait for the end of the COPY. Deferred keys
/// wait for the commit anyway. The late check may read the whole table, whose old rows can violate a key that
/// is NOT VALID, so such a key is checked with each INSERT.
fn self_references(insert: &Prepared, constraints: &Constraints) -> Vec<u32> {
    let Some(table) = insert.query().and_then(|planned| planned.tables.first()) else {
        return Vec::new();
    };
    let keys = table.foreign_keys.iter().filter(|key| key.parent == table.oid);
    keys.filter(|key| !key.is_not_valid && !constraints.defers(key)).map(|key| key.oid).collect()
}

#[cfg(test)]
mod tests {
    use phantom_sql::copy::CopyForm;
    use phantom_sql::needs::Need;
    use phantom_types::TypeId;

    use super::super::Progress;
    use super::super::session::tests::{prepared, started};
    use super::*;

    #[test]
    fn no_message_is_taken_while_rows_of_the_last_one_wait() {
        let (format, null) = (CopyFormat::Csv, String::new());
        let form = CopyForm {
            format,
            delimiter: b',',
            null,
            header: Header::Absent,
            forced: Forced::default(),
            quote: b'"',
            escape: b'"',
            encoding: None,
        };
        let need = Need { of: 0, rights: 0, any: false, by: None, is_named: true };
        let columns = vec![("a".into(), TypeId::INT4)];
        // With a WHERE, all rows are inserted in batches.
        let filter = Some("true".into());
        let with = CopyWith::Table { name: ("public".into(), "t".into()), columns, need, filter };
        let mut session = started();
        session.begin_copy(Arc::new(Copy { form, with }), After::Message);
        let mut data = Vec::new();
        codec::write_message(&mut data, b'd', |out| out.extend(b"1\n".repeat(5 * ROWS_MAX)));
        session.feed(&data.repeat(2));

        assert_eq!(session.step(0), Progress::Meanwhile);
        assert!(matches!(session.next_request(), Some(Request::Prepare { .. })));
        session.resume(Outcome::Prepared(prepared(&session, "SELECT 1"), 0));
        for _ in 0..4 {
            assert_eq!(session.step(0), Progress::Meanwhile);
            assert!(matches!(session.next_request(), Some(Request::Run { .. })));
            assert_eq!(session.step(0), Progress::Waiting);
            assert!(session.incoming.as_ref().unwrap().is_full(), "the next rows are read");
            assert_eq!(session.unread(), data);
            session.resume(Outcome::Done { rows: ROWS_MAX as u64, notices: Vec::new() });
        }
    }
}
