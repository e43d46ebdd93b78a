//! `tid`, `xid`, `xid8`, `pg_snapshot` and `txid_snapshot`. A value is packed as its binary form.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};

use crate::lexical::{invalid_input, is_space, too_short};
use crate::{Datum, TypeId};

/// An unsigned big-endian number.
pub fn number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Splits a text after its leading number, by the rules of C's `strtoul`. With `has_prefixes`,
/// `0x` and `0` choose the radix.
fn leading_number(text: &str, has_prefixes: bool) -> (u64, &str) {
    let signed = text.trim_start_matches(is_space);
    let bare = signed.strip_prefix(['-', '+']).unwrap_or(signed);
    let (radix, bare) = match bare.as_bytes() {
        [b'0', b'x' | b'X', ..] if has_prefixes => (16, &bare[2..]),
        [b'0', ..] if has_prefixes => (8, bare),
        _ => (10, bare),
    };
    let rest = bare.trim_start_matches(|c: char| c.is_digit(radix));
    match u64::from_str_radix(&bare[..bare.len() - rest.len()], radix) {
        Ok(value) if signed.starts_with('-') => (value.wrapping_neg(), rest),
        Ok(value) => (value, rest),
        Err(_) if rest.len() == bare.len() => (0, text),
        Err(_) => (u64::MAX, rest),
    }
}

/// Reads an `xid` or an `xid8`. PostgreSQL 15 takes any text for one.
pub(crate) fn read_xid(ty: TypeId, text: &str) -> Datum {
    let (value, _) = leading_number(text, true);
    Datum::packed(ty, &value.to_be_bytes()[8 - ty.length() as usize..])
}

/// The size of a `tid`'s block and offset. In a row's `ctid`, its key and a hash of its values follow them.
pub const POSITION_BYTES: usize = 6;

/// The row key in a `ctid`; `None` for any other value.
pub fn key_of_tid(value: &Datum) -> Option<&[u8]> {
    let Datum::Packed(TypeId::TID, bytes) = value else { return None };
    bytes.get(POSITION_BYTES..bytes.len().checked_sub(size_of::<u64>())?)
}

/// Reads `(block,offset)`, or `(block,offset,key)` with a key in hexadecimal digits after an `x`.
pub(crate) fn read_tid(text: &str) -> Result<Datum> {
    let read = || {
        let (block, offset) = text.split_once(')')?.0.split_once('(')?.1.split_once(',')?;
        let (offset, key) = offset.split_once(",x").unwrap_or((offset, ""));
        let byte = |at| u8::from_str_radix(key.get(at..at + 2)?, 16).ok();
        let key: Vec<u8> = (0..key.len()).step_by(2).map(byte).collect::<Option<_>>()?;
        let signed = |digits: &str| match digits {
            "" => Some(0),
            _ => digits.trim_start_matches(is_space).parse::<i64>().ok(),
        };
        let block =
            signed(block).filter(|block| (i32::MIN.into()..=u32::MAX.into()).contains(block))?;
        let offset = u16::try_from(signed(offset)?).ok()?;
        Some([(block as u32).to_be_bytes().as_slice(), &offset.to_be_bytes(), &key].concat())
    };
    Ok(Datum::packed(TypeId::TID, read().ok_or_else(|| invalid_input(TypeId::TID, text))?))
}

pub(crate) fn tid_text(bytes: &[u8]) -> String {
    let (position, key) = bytes.split_at(POSITION_BYTES);
    let digits: Vec<_> = key.iter().map(|byte| format!("{byte:02x}")).collect();
    let mark = if key.is_empty() { "" } else { ",x" };
    format!("({},{}{mark}{})", number(&position[..4]), number(&position[4..]), digits.concat())
}

/// The transactions below `xmax`, without the running ones. Those are at least `xmin`.
pub struct Snapshot {
    /// All transactions before this one had ended.
    pub xmin: u64,
    /// No transaction from this one on had ended.
    pub xmax: u64,
    /// The transactions between the two that were in progress.
    pub running: Vec<u64>,
}

impl Snapshot {
    /// `None` if the numbers are out of order.
    fn new(xmin: u64, xmax: u64, mut running: Vec<u64>) -> Option<Self> {
        running.dedup();
        // The lower half of a transaction's ID is never zero.
        let is_valid = xmin as u32 != 0
            && xmax as u32 != 0
            && xmin <= xmax
            && running.is_sorted()
            && running.iter().all(|id| (xmin..xmax).contains(id));
        is_valid.then_some(Self { xmin, xmax, running })
    }

    /// Reads PostgreSQL's binary form, which is also the stored one.
    pub fn read_binary(bytes: &[u8]) -> Result<Self> {
        const RUNNING_MAX: u64 = (1 << 27) - 4;
        let invalid = || {
            Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, "invalid external pg_snapshot data")
        };

        // An invalid field is reported before the missing ones after it.
        let count = number(bytes.get(..4).ok_or_else(too_short)?);
        if count > RUNNING_MAX {
            return Err(invalid());
        }
        let (head, rest) = bytes.split_at_checked(20).ok_or_else(too_short)?;
        let running = rest.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect();
        let snapshot =
            Self::new(number(&head[4..12]), number(&head[12..]), running).ok_or_else(invalid)?;
        match (rest.len() as u64).cmp(&(8 * count)) {
            Ordering::Less => Err(too_short()),
            Ordering::Equal => Ok(snapshot),
            Ordering::Greater => Err(invalid()),
        }
    }

    /// Reads a stored snapshot.
    pub fn of(bytes: &[u8]) -> Self {
        Self::read_binary(bytes).expect("the bytes were checked when they were read")
    }

    /// The stored form, as a `pg_snapshot` or a `txid_snapshot`.
    pub fn pack(&self, ty: TypeId) -> Datum {
        let mut out = (self.running.len() as u32).to_be_bytes().to_vec();
        for id in [self.xmin, self.xmax].iter().chain(&self.running) {
            out.extend(id.to_be_bytes());
        }
        Datum::packed(ty, out)
    }

    /// Reads `xmin:xmax:running,..`.
    pub fn read_text(text: &str) -> Result<Self> {
        let id = |text| match leading_number(text, false) {
            (id, "") => Some(id),
            _ => None,
        };
        let read = || {
            let (xmin, rest) = text.split_once(':')?;
            let (xmax, running) = rest.split_once(':')?;
            let running = running.split_terminator(',').map(id).collect::<Option<_>>()?;
            Self::new(id(xmin)?, id(xmax)?, running)
        };
        read().ok_or_else(|| invalid_input(TypeId::PG_SNAPSHOT, text))
    }

    /// The text form, `xmin:xmax:running,..`.
    pub fn text(&self) -> String {
        let running: Vec<String> = self.running.iter().map(u64::to_string).collect();
        format!("{}:{}:{}", self.xmin, self.xmax, running.join(","))
    }
}
