//! The CBOR encoding of a request's transaction state: isolation level, snapshot, writes and locks.

use crate::cbor::{
    Out, Read, Written, counted, expect_fields, list, maybe, write_list, write_maybe,
};
use crate::leader::work::{ANY_TERM, Finish, Fragment, Grant, Held, Level, Visit};
use minicbor::Decoder;
use minicbor::decode::Error as DecodeError;
use phantom_base::sync::Arc;
use phantom_base::{Term, Timestamp};
use phantom_mvcc::{Overlay, Own};

use super::shards::{read_range, write_range};

/// Encodes a request's transaction state. The buffered writes are included if `with_rows`.
pub fn write_part(fragment: &Fragment, with_rows: bool, out: &mut Out<'_>) -> Written {
    out.u8(fragment.level as u8)?;
    match fragment.read_ts {
        Some(at) => out.u64(at.0)?,
        None => out.null()?,
    };
    out.bool(fragment.finish == Finish::Keep)?;
    out.u64(fragment.known.unwrap_or(fragment.overlay.revision()))?;
    if with_rows && fragment.known.is_none() {
        write_rows(fragment.overlay.len(), fragment.overlay.iter(), out)?;
    } else {
        out.null()?;
    }
    Ok(())
}

/// Encodes the lock timeout, grant, intents and session fields, omitting trailing ones that are
/// unset.
pub fn write_locks(fragment: &Fragment, out: &mut Out<'_>) -> Written {
    // Fields are positional, so writing one requires all those before it.
    let has_visit = fragment.visit != Visit::Untracked;
    let has_unlocked = fragment.unlocked_reads.is_some();
    let has_reads = !fragment.reads.is_empty() || has_unlocked;
    assert!(has_visit || !has_reads, "a cluster that records reads also has receipts");
    let has_term = fragment.in_term > ANY_TERM || has_visit;
    let has_session = fragment.pid > 0 || has_term;
    let is_held = fragment.held.is_some() || has_session;
    let has_intents = !fragment.intents.is_empty() || is_held;
    let fields = 2 + u64::from(has_intents) + u64::from(is_held) + u64::from(has_session);
    let fields = fields + u64::from(has_term) + u64::from(has_visit) + u64::from(has_reads);

    out.array(fields + u64::from(has_unlocked))?.u32(fragment.lock_timeout_ms)?;
    match fragment.grant {
        Some(grant) => write_grant(grant, out)?,
        None => out.null().map(|_| ())?,
    }
    if has_intents {
        write_stamps(fragment.intents.iter().copied(), out)?;
    }
    match fragment.held {
        Some(Held { txn, grant, .. }) => {
            out.array(2)?.bytes(&txn)?;
            write_grant(grant, out)?;
        }
        None if is_held => {
            out.null()?;
        }
        None => {}
    }
    if has_session {
        out.u32(fragment.pid)?;
    }
    if has_term {
        out.u64(fragment.in_term.0)?;
    }
    if has_visit {
        out.bool(fragment.visit == Visit::First)?;
    }
    if has_reads {
        write_list(&fragment.reads, out, write_range)?;
    }
    if let Some(reads) = &fragment.unlocked_reads {
        out.encode(&**reads)?;
    }
    Ok(())
}

pub fn write_stamps(stamps: impl ExactSizeIterator<Item = u64>, out: &mut Out<'_>) -> Written {
    out.array(stamps.len() as u64)?;
    for stamp in stamps {
        out.u64(stamp)?;
    }
    Ok(())
}

/// Decodes a list of timestamps, which must ascend.
pub fn read_stamps(input: &mut Decoder<'_>) -> Read<Vec<u64>> {
    let stamps = list(input, stamp)?;
    if !stamps.is_sorted() {
        return Err(DecodeError::message("timestamps out of order"));
    }
    Ok(stamps)
}

fn stamp(input: &mut Decoder<'_>) -> Read<u64> {
    input.u64()
}

/// Reads the output of `write_locks`.
pub fn read_locks(fragment: &mut Fragment, input: &mut Decoder<'_>) -> Read<()> {
    let fields = counted(input)?;
    if !(2..=9).contains(&fields) {
        return Err(DecodeError::message(format!("invalid locks with {fields} fields")));
    }
    fragment.lock_timeout_ms = input.u32()?;
    fragment.grant = maybe(input, read_grant)?;

    // The writer omits trailing fields that are unset.
    if fields > 2 {
        fragment.intents = read_stamps(input)?.into();
    }
    if fields > 3 {
        fragment.held = maybe(input, |input| {
            expect_fields(input, 2)?;
            let txn = input
                .bytes()?
                .try_into()
                .map_err(|_| DecodeError::message("invalid transaction ID"))?;
            Ok(Held { group: fragment.group, txn, grant: read_grant(input)? })
        })?;
    }
    if fields > 4 {
        fragment.pid = input.u32()?;
    }
    if fields > 5 {
        fragment.in_term = Term(input.u64()?);
    }
    if fields > 6 {
        fragment.visit = if input.bool()? { Visit::First } else { Visit::Again };
    }
    if fields > 7 {
        fragment.reads = list(input, read_range)?;
    }
    if fields > 8 {
        fragment.unlocked_reads = Some(Arc::new(input.decode()?));
    }
    Ok(())
}

pub fn write_grant(grant: Grant, out: &mut Out<'_>) -> Written {
    out.array(2)?.u64(grant.term.0)?.u64(grant.owner)?;
    Ok(())
}

pub fn read_grant(input: &mut Decoder<'_>) -> Read<Grant> {
    expect_fields(input, 2)?;
    Ok(Grant { term: Term(input.u64()?), owner: input.u64()? })
}

pub fn write_rows<'a>(
    count: usize,
    rows: impl Iterator<Item = (&'a Vec<u8>, &'a Own)>,
    out: &mut Out<'_>,
) -> Written {
    out.array(count as u64)?;
    for (key, own) in rows {
        out.array(3)?.bytes(key)?;
        write_maybe(own.row.as_deref(), out)?;
        out.u64(own.seen.0)?;
    }
    Ok(())
}

pub fn read_rows(input: &mut Decoder<'_>) -> Read<Vec<(Vec<u8>, Own)>> {
    list(input, |input| {
        expect_fields(input, 3)?;
        let key = input.bytes()?.to_vec();
        let row = maybe(input, |input| input.bytes().map(Arc::from))?;
        Ok((key, Own { row, seen: Timestamp(input.u64()?) }))
    })
}

pub fn read_part(fragment: Fragment, input: &mut Decoder<'_>) -> Read<Fragment> {
    let level = match input.u8()? {
        0 => Level::ReadCommitted,
        1 => Level::RepeatableRead,
        2 => Level::Serializable,
        other => return Err(DecodeError::message(format!("unknown isolation level {other}"))),
    };
    let read_ts = maybe(input, |input| Ok(Timestamp(input.u64()?)))?;
    let finish = if input.bool()? { Finish::Keep } else { Finish::Commit };
    let revision = input.u64()?;
    let fragment = Fragment { level, read_ts, finish, ..fragment };
    let Some(rows) = maybe(input, read_rows)? else {
        return Ok(Fragment { known: Some(revision), ..fragment });
    };
    let mut overlay = Overlay::default();
    for (key, Own { row, seen }) in rows {
        if overlay.get(&key).is_some() || !overlay.allows(&key, seen) {
            return Err(DecodeError::message("inconsistent uncommitted rows"));
        }
        overlay.write(key, row, seen);
    }
    Ok(Fragment { overlay: Arc::new(overlay.at_revision(revision)), ..fragment })
}
