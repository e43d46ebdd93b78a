//! Encodes result rows and their descriptions.

use std::ops::Range;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Severity, SqlState};
use phantom_protocol::pg::codec::{
    try_write_message, write_encoded, write_error, write_message, write_text,
};
use phantom_protocol::pg::encoding::{encode, encode_tail};
use phantom_settings::Settings;
use phantom_statement::Prepared;
use phantom_types::{Batch, SessionFormat, TypeId, ValueRef, format};

use super::activity::Activity;
use super::buffers::Output;
use super::extended::format_of;
use super::session::PgSession;

impl Output {
    /// NoticeResponses.
    pub(super) fn notices(&mut self, settings: &Settings, notices: &[Error]) {
        for notice in notices.iter().filter(|notice| settings.wants(notice.severity)) {
            write_error(&mut self.bytes, notice, settings.client_encoding());
        }
    }

    /// ParameterDescription.
    pub(super) fn parameter_description(&mut self, types: &[u32]) {
        write_message(&mut self.bytes, b't', |out| {
            write_count(out, types.len());
            for oid in types {
                out.extend_from_slice(&oid.to_be_bytes());
            }
        });
    }

    /// DataRow for some rows of a batch.
    ///
    /// # Errors
    /// `22P05` for a value that the client's encoding cannot hold. The rows before it are written.
    pub(super) fn data_rows(
        &mut self,
        settings: &Settings,
        batch: &Batch,
        rows: Range<usize>,
        formats: &[i16],
        statement: &Prepared,
    ) -> Result<()> {
        assert_eq!(
            batch.columns().len(),
            statement.columns.len(),
            "a batch has the result's columns"
        );

        // The locale may have changed since the statement was bound.
        if statement
            .columns
            .iter()
            .any(|column| matches!(column.ty, TypeId::MONEY | TypeId::MONEY_ARRAY))
        {
            settings.format().locales.check_money()?;
        }

        // Choose each column's format once for the batch.
        let writer = ValueWriter {
            are_binary: (0..statement.columns.len())
                .map(|at| format_of(formats, at) == 1)
                .collect(),
            session: Arc::clone(settings.format()),
        };
        let encoding = settings.client_encoding();
        let mut text = String::new();

        // Write one message for each row, in the client's encoding.
        for row in rows {
            try_write_message(&mut self.bytes, b'D', |out| {
                write_count(out, statement.columns.len());
                let columns = batch.columns().iter().zip(&statement.columns);
                for ((column, result), is_binary) in columns.zip(&writer.are_binary) {
                    let length_at = out.len();
                    writer.write(column.value(row), *is_binary, &mut text, out);
                    if encoding.is_converted() && out.len() > length_at + 4 {
                        encode_tail(encoding, is_binary.then(|| column.ty()), out, length_at + 4)?;
                        close_value(out, length_at);
                    }
                    if *is_binary && let Some(described) = &result.described {
                        described.relabel(out.get_mut(length_at + 4..).unwrap_or_default());
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Writes `DataRow` messages of texts; text looks the same in both formats.
    ///
    /// # Errors
    /// As `data_rows`.
    pub(super) fn text_rows(&mut self, settings: &Settings, rows: &[Vec<String>]) -> Result<()> {
        let encoding = settings.client_encoding();
        for values in rows {
            try_write_message(&mut self.bytes, b'D', |out| {
                write_count(out, values.len());
                for value in values {
                    write_counted(out, &encode(encoding, value.as_bytes())?);
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// CommandComplete.
    pub(super) fn command_complete(&mut self, statement: &Prepared, rows: u64) {
        self.command_tag(&statement.tag(rows));
    }

    /// CommandComplete with this tag.
    pub(super) fn command_tag(&mut self, tag: &str) {
        write_message(&mut self.bytes, b'C', |out| write_text(out, tag));
    }

    /// Sends a warning.
    pub(super) fn warn(&mut self, settings: &Settings, code: SqlState, message: &str) {
        let warning = Error::new(code, message).with_severity(Severity::Warning);
        self.notices(settings, &[warning]);
    }
}

impl PgSession {
    /// RowDescription, or NoData for a statement without rows.
    pub(super) fn row_description(&mut self, statement: &Arc<Prepared>, formats: &[i16]) {
        let statement = self.statements.described(&self.portals, statement);
        if !statement.returns_rows() {
            write_message(&mut self.out.bytes, b'n', |_| {});
            return;
        }
        let encoding = self.settings.client_encoding();
        write_message(&mut self.out.bytes, b'T', |out| {
            write_count(out, statement.columns.len());
            for (at, column) in statement.columns.iter().enumerate() {
                write_encoded(out, &column.name, encoding);
                out.extend_from_slice(&column.table.to_be_bytes());
                out.extend_from_slice(&column.attnum.to_be_bytes());
                let (oid, typmod) = column.described_type();
                out.extend_from_slice(&oid.to_be_bytes());
                out.extend_from_slice(&column.ty.length().to_be_bytes());
                out.extend_from_slice(&typmod.to_be_bytes());
                out.extend_from_slice(&format_of(formats, at).to_be_bytes());
            }
        });
    }

    /// Replaces the buffered RowDescription of a running statement whose columns changed on
    /// rebinding.
    ///
    /// Returns false if the description may already have been sent, or if the client's per-column
    /// formats no longer fit.
    pub fn describe_again(&mut self, old: &Arc<Prepared>, new: &Arc<Prepared>) -> bool {
        let formats = match &self.activity {
            Activity::Running { .. } => Vec::new(),
            Activity::Executing(fetch) => fetch.formats.clone(),
            _ => return false,
        };
        if self.is_execute || formats.len() > 1 && formats.len() != new.columns.len() {
            return false;
        }
        let out = std::mem::take(&mut self.out.bytes);
        self.row_description(old, &formats);
        let former = std::mem::replace(&mut self.out.bytes, out);
        if !self.out.retract(&former) {
            return false;
        }
        self.row_description(new, &formats);
        match &mut self.activity {
            Activity::Running { statement, .. } => statement.clone_from(new),
            Activity::Executing(fetch) => {
                let portal = self.portals.get_mut(&fetch.portal).expect("the portal exists");
                portal.statement.clone_from(new);
            }
            _ => unreachable!("the variant was matched above"),
        }
        true
    }

    /// NoticeResponses.
    pub fn notices(&mut self, notices: &[Error]) {
        self.out.notices(&self.settings, notices);
    }
}

/// Writes result values in the formats that the client requested.
struct ValueWriter {
    are_binary: Vec<bool>,
    session: Arc<SessionFormat>,
}

impl ValueWriter {
    /// Appends a length-prefixed value. `text` is a scratch buffer for formatting.
    fn write(&self, value: ValueRef<'_>, is_binary: bool, text: &mut String, out: &mut Vec<u8>) {
        match value {
            ValueRef::Null => out.extend_from_slice(&(-1_i32).to_be_bytes()),
            ValueRef::Text(text) => write_counted(out, text.as_bytes()),
            _ if is_binary => {
                let length_at = out.len();
                out.extend_from_slice(&[0; 4]);
                format::send(value, &self.session, out);
                close_value(out, length_at);
            }
            _ => {
                if let Some(number) = value.as_i64() {
                    write_counted(out, decimal(number, &mut [0; DIGITS_MAX]));
                } else {
                    text.clear();
                    format::write_text(value, &self.session, text);
                    write_counted(out, text.as_bytes());
                }
            }
        }
    }
}

/// Bytes of the longest integer, with its sign.
const DIGITS_MAX: usize = 20;

/// The digits of an integer. Formatting by `std` takes several times as long, and most result
/// values are integers.
fn decimal(number: i64, digits: &mut [u8; DIGITS_MAX]) -> &[u8] {
    let mut rest = number.unsigned_abs();
    let mut start = DIGITS_MAX;
    for (at, place) in digits.iter_mut().enumerate().rev() {
        *place = b'0' + (rest % 10) as u8;
        rest /= 10;
        start = at;
        if rest == 0 {
            break;
        }
    }
    if number < 0 {
        start -= 1;
        *digits.get_mut(start).expect("19 digits and a sign") = b'-';
    }
    digits.get(start..).unwrap_or_default()
}

fn write_counted(out: &mut Vec<u8>, value: &[u8]) {
    let length = u32::try_from(value.len()).expect("a value is under 4 GiB");
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(value);
}

fn write_count(out: &mut Vec<u8>, count: usize) {
    let count = u16::try_from(count).expect("columns and parameters are bounded below 2^16");
    out.extend_from_slice(&count.to_be_bytes());
}

/// Fills in the length of a value that ends where `out` ends.
fn close_value(out: &mut [u8], length_at: usize) {
    let length = u32::try_from(out.len() - length_at - 4).expect("a value is under 4 GiB");
    out.get_mut(length_at..length_at + 4)
        .expect("the length was pushed before the value")
        .copy_from_slice(&length.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_printed_as_the_type_prints_them() {
        let powers = (0..19).map(|n| 10_i64.pow(n));
        let around = powers.flat_map(|power| [power - 1, power, power + 1]);
        for number in around.chain([i64::MAX, 0]).flat_map(|number| [number, -number]) {
            assert_eq!(decimal(number, &mut [0; DIGITS_MAX]), number.to_string().as_bytes());
        }
        let least = i64::MIN;
        assert_eq!(decimal(least, &mut [0; DIGITS_MAX]), least.to_string().as_bytes());
    }
}
