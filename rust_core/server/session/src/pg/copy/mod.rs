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
mod incoming;
mod load;
mod outgoing;
mod progress;

use incoming::CopyAction;
pub(super) use incoming::Incoming;
pub(super) use outgoing::Outgoing;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::Frontend;
use phantom_settings::{Encoding, Settings};
use phantom_statement::copy::{Copy, CopyEndpoint, CopyFormat};
use phantom_statement::needs;

use super::activity::{Activity, After};
use super::conversion::{LARGE_BYTES, convert, write_rows};
use super::deadline;
use super::message::{Outcome, Request};
use super::session::{PgSession, Times};

impl PgSession {
    /// Starts a COPY.
    pub(super) fn begin_copy(&mut self, copy: Arc<Copy>, after: After) {
        // COPY TO runs as a query.
        let CopyEndpoint::Table { columns, need, .. } = &copy.endpoint else {
            let CopyEndpoint::Query(text) = &copy.endpoint else {
                unreachable!("the COPY has a query")
            };
            let request = Request::Prepare { text: text.as_str().into(), parameter_types: vec![] };
            self.ask(request, Activity::CopyingOut(Outgoing::new(copy, after)));
            return;
        };
        // Check privileges before the client sends its data.
        if let Err(error) = needs::check(&[*need], &self.settings.format().names) {
            self.fail(&error, &after);
            return;
        }

        // Send CopyInResponse, and wait for the data.
        let is_binary = copy.form.format == CopyFormat::Binary;
        codec::write_message(&mut self.out.bytes, b'G', |out| head(is_binary, columns.len(), out));
        self.out.flush();
        deadline::start(self);
        self.incoming = Some(Box::new(Incoming::new(copy, after, &self.settings)));
    }

    /// Whether a COPY FROM STDIN is in progress.
    pub fn is_copying_in(&self) -> bool {
        self.incoming.is_some()
            || self.conversion.as_ref().is_some_and(|conversion| conversion.has_copy)
    }

    /// Handles a message during COPY FROM STDIN.
    pub(super) fn copy_message(&mut self, message: Frontend) {
        let incoming = self.incoming.as_mut().expect("COPY FROM is active");
        let data = match message {
            Frontend::CopyData(bytes) if incoming.postpones(&bytes) => return,
            Frontend::CopyData(bytes) => bytes,
            Frontend::CopyDone => {
                incoming.end_data();
                Vec::new()
            }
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
        };
        step_copy(self, data.len(), move |incoming, settings, times| {
            incoming.feed(&data);
            incoming.advance(settings, times)
        });
    }

    /// Aborts the COPY and the rest of its query string.
    pub(super) fn fail_copy(&mut self, error: &Error) {
        let incoming = self.incoming.take().expect("COPY FROM is active");
        self.fail(error, &incoming.after);
    }

    fn run_copy_action(&mut self, action: Result<CopyAction>) {
        match action.and_then(|action| deadline::expiry(self).map_or(Ok(action), Err)) {
            Ok(CopyAction::Read) => {}
            Ok(CopyAction::Prepare(request)) => self.ask(request, Activity::CopyingIn),
            Ok(CopyAction::Load { insert, chunks, writes }) => {
                // The step joins the transaction as a run of its INSERT would.
                drop(self.run_request(Arc::clone(&insert), Vec::new(), false));
                self.ask(Request::Load { insert, chunks, writes }, Activity::CopyingIn);
            }
            Ok(CopyAction::Insert { insert, values, course }) => {
                self.calls.copy = Some((course, Vec::new()));
                let request = self.run_request(insert, values, false);
                self.ask(request, Activity::CopyingIn);
            }
            Ok(CopyAction::CheckKeys(check)) => self.run_steps(&[check], Activity::CopyingIn),
            Ok(CopyAction::Fire { insert, events, course }) => {
                self.calls.copy = Some((course, events));
                self.begin_call(insert, Vec::new(), Activity::CopyingIn);
            }
            Ok(CopyAction::Finish(rows)) => {
                let incoming = self.incoming.take().expect("COPY FROM is active");
                self.command_done(format!("COPY {rows}"), incoming.after);
            }
            Err(error) => self.fail_copy(&error),
        }
    }

    /// Reads ahead during a request, unless the next batch or round is full. Returns whether it took a
    /// message.
    pub(super) fn copy_ahead(&mut self) -> bool {
        let (Activity::CopyingIn, Some(incoming)) = (&self.activity, &mut self.incoming) else {
            return false;
        };
        if incoming.largest_input_bytes() >= LARGE_BYTES
            || !incoming.read_ahead(&self.settings, self.times)
        {
            return false;
        }
        let Some(bytes) = self.input.next_copy_data() else { return false };
        incoming.feed(&bytes);
        true
    }

    /// Handles the outcome of preparing or running an INSERT, or of the foreign key check.
    pub(super) fn copying_in_outcome(&mut self, outcome: Outcome) {
        self.settings.leave_untouched(Vec::new());
        self.calls.copy = None;
        step_copy(self, 0, |incoming, settings, times| {
            incoming.on_outcome(outcome, settings, times)
        });
    }

    /// Handles an outcome of the query of a COPY TO.
    pub(super) fn copying_out_outcome(&mut self, mut outgoing: Outgoing, outcome: Outcome) {
        match outcome {
            Outcome::Prepared(query, _) if outgoing.statement.is_none() => {
                if let Some(error) = self.refusal(&query) {
                    return self.fail(&error, &outgoing.after);
                }
                if let Err(error) = outgoing.write_head(&mut self.out.bytes, &self.settings, &query)
                {
                    return self.fail(&error, &outgoing.after);
                }
                let is_last = matches!(&outgoing.after, After::Pieces(rest) if rest.is_empty());
                let request = self.run_request(query.clone(), Vec::new(), is_last);
                progress::name_source(&mut outgoing.progress, &query);
                outgoing.statement = Some(query);
                self.ask(request, Activity::CopyingOut(outgoing));
            }
            Outcome::Rows(batch) => {
                write_rows(
                    self,
                    batch,
                    outgoing,
                    |outgoing, out, settings, batch| {
                        outgoing.write_batch(&mut out.bytes, settings, batch)
                    },
                    |session, outgoing, written| {
                        if let Err(error) = written {
                            session.requests.send(Request::Stop);
                            return session.fail(&error, &outgoing.after);
                        }
                        session.ask(Request::More, Activity::CopyingOut(outgoing));
                    },
                );
            }
            Outcome::Done { rows, notices } => {
                self.notices(&notices);
                outgoing.write_end(&mut self.out.bytes);
                self.command_done(format!("COPY {rows}"), outgoing.after);
            }
            Outcome::Failed(error) => self.fail(&error.with_position(0), &outgoing.after),
            outcome => panic!("the query of a COPY was answered with {outcome:?}"),
        }
    }
}

/// Runs a step of a COPY FROM that adds `new_bytes` of data, and then the action that it chooses.
fn step_copy(
    session: &mut PgSession,
    new_bytes: usize,
    step: impl FnOnce(&mut Incoming, &mut Settings, Times) -> Result<CopyAction> + Send + 'static,
) {
    let Some(incoming) = &mut session.incoming else { return };
    if incoming.largest_input_bytes() + new_bytes < LARGE_BYTES {
        let action = step(incoming, &mut session.settings, session.times);
        return session.run_copy_action(action);
    }

    let mut incoming = session.incoming.take().expect("COPY FROM is active");
    let (mut settings, times) = (session.settings.clone(), session.times);
    let work = move || (step(&mut incoming, &mut settings, times), incoming, settings);
    convert(session, LARGE_BYTES, work, |session, (action, incoming, settings), status| {
        session.incoming = Some(incoming);
        let action = status.and(action);
        if action.is_ok() {
            session.settings.leave_untouched(settings.constraints().untouched().to_vec());
        }
        session.run_copy_action(action);
    });
    session.conversion.iter_mut().for_each(|conversion| conversion.has_copy = true);
}

/// Writes the body of `CopyInResponse` and `CopyOutResponse`.
fn head(is_binary: bool, columns: usize, out: &mut Vec<u8>) {
    let form = u16::from(is_binary);
    out.push(u8::from(is_binary));
    out.extend((columns as u16).to_be_bytes());
    (0..columns).for_each(|_| out.extend(form.to_be_bytes()));
}

/// The encoding of a COPY's data. As in PostgreSQL, binary data ignore the ENCODING option.
fn encoding_of(copy: &Copy, settings: &Settings) -> Encoding {
    let given = copy.form.encoding.filter(|_| copy.form.format != CopyFormat::Binary);
    given.unwrap_or_else(|| settings.client_encoding())
}

#[cfg(test)]
mod tests {
    use phantom_statement::copy::{CopyForm, ForceOptions, Header};
    use phantom_statement::needs::{Extent, Need};
    use phantom_types::TypeId;

    use super::super::Progress;
    use super::super::session::tests::{prepared, started};
    use super::incoming::ROWS_MAX;
    use super::*;

    #[test]
    fn no_message_is_taken_while_rows_of_the_last_one_wait() {
        let (format, null) = (CopyFormat::Csv, String::new());
        let form = CopyForm {
            format,
            delimiter: b',',
            null,
            header: Header::Absent,
            forced: ForceOptions::default(),
            quote: b'"',
            escape: b'"',
            encoding: None,
        };
        let need = Need {
            object: 0,
            rights: 0,
            any: false,
            by: None,
            is_named: true,
            extent: Extent::Whole,
        };
        let columns = vec![("a".into(), TypeId::INT4)];
        // With a WHERE, all rows are inserted in batches.
        let filter = Some("true".into());
        let with = CopyEndpoint::Table {
            name: ("public".into(), "t".into()),
            columns,
            need,
            filter,
            fixed_settings: phantom_base::Set::new(),
        };
        let mut session = started();
        session.begin_copy(Arc::new(Copy { form, endpoint: with }), After::Message);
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
            assert_eq!(session.input.unread(), data);
            session.resume(Outcome::Done { rows: ROWS_MAX as u64, notices: Vec::new() });
        }
    }
}
