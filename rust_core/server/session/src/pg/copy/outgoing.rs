//! COPY TO STDOUT: encodes the rows of its query as messages.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_pg_catalog::progress::Progress as CopyProgress;
use phantom_protocol::pg::codec;
use phantom_protocol::pg::copy::writer;
use phantom_protocol::pg::encoding::encode_tail;
use phantom_settings::Settings;
use phantom_statement::Prepared;
use phantom_statement::copy::{Copy, CopyFormat, ForceOptions, Header};
use phantom_types::Batch;

use super::{encoding_of, head, progress};
use crate::pg::activity::After;

/// The state of a COPY TO STDOUT.
#[derive(Debug)]
pub(in crate::pg) struct Outgoing {
    copy: Arc<Copy>,
    pub after: After,
    /// For each column, whether `FORCE_QUOTE` applies.
    quoted: Vec<bool>,
    pub statement: Option<Arc<Prepared>>,
    /// Bytes that begin the next message: drivers expect the binary header together with the first row.
    prefix: &'static [u8],
    pub progress: Box<CopyProgress>,
}

impl Outgoing {
    pub(super) fn new(copy: Arc<Copy>, after: After) -> Self {
        let prefix = if copy.form.format == CopyFormat::Binary { writer::BINARY_HEAD } else { &[] };
        let progress = progress::begin(&copy).into();
        Self { copy, after, quoted: Vec::new(), statement: None, prefix, progress }
    }

    /// Sends `CopyOutResponse` and the header line, once the columns are known.
    pub(super) fn write_head(
        &mut self,
        out: &mut Vec<u8>,
        settings: &Settings,
        query: &Prepared,
    ) -> Result<()> {
        query.plan_error.clone().map_or(Ok(()), Err)?;
        let form = &self.copy.form;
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
        self.quoted = names.iter().map(|name| ForceOptions::applies(forced, name)).collect();
        let is_binary = form.format == CopyFormat::Binary;
        codec::write_message(out, b'H', |out| head(is_binary, names.len(), out));
        if form.header != Header::Absent {
            let mut line = Vec::new();
            writer::write_header(form, &names, &mut line);
            encode_tail(encoding_of(&self.copy, settings), None, &mut line, 0)?;
            write_data(out, &line);
        }
        Ok(())
    }

    pub(super) fn write_batch(
        &mut self,
        out: &mut Vec<u8>,
        settings: &Settings,
        batch: &Batch,
    ) -> Result<()> {
        let Self { copy, quoted, prefix, progress, .. } = self;
        let (session, encoding) = (settings.format().clone(), encoding_of(copy, settings));
        for row in 0..batch.len() {
            codec::try_write_message(out, b'd', |out| {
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

    /// Sends the end of the data, and `CopyDone`.
    pub(super) fn write_end(&self, out: &mut Vec<u8>) {
        if self.copy.form.format == CopyFormat::Binary {
            write_data(out, &[self.prefix, writer::BINARY_END].concat());
        }
        codec::write_message(out, b'c', |_| {});
    }
}

fn write_data(out: &mut Vec<u8>, bytes: &[u8]) {
    codec::write_message(out, b'd', |out| out.extend_from_slice(bytes));
}
