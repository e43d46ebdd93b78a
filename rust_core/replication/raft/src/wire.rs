//! Parcels as bytes, little endian.
//!
//! ```text
//! parcel     kind u8, then for a group message: gid u64 | from u32 | to u32 | term u64 | fields
//! entries    count u32 of (term u64 | length u32 | data); indexes follow from the one before them
//! heartbeat  kind u8 | incarnation u32 [| sum u64]
//!            | count u32 of (gid | from | to | term | commit | all_have)
//! answer     kind u8 [| sum u64] | count u32 of (gid | from | to | term | applied [| epoch u64
//!            [| all_have]]); its kind gives the sender's free space level, and whether there
//!            are epochs or, to a heartbeat with a sum, a sum, epochs and all_have
//! support    kind u8 | epoch u64 | until u64
//! ```
//!
//! Messages with promise fields have their own kinds; without those fields they keep the older
//! encoding. Parcels are concatenated in a section of a frame. Malformed bytes cause an error,
//! never a panic, and counts are trusted only as far as bytes follow.

use std::sync::Arc;

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, LogIndex, ReplicaId, Term, Timestamp};

use crate::{
    Body, Entry, Heartbeat, HeartbeatAnswer, LeadershipTransfer, Line, LineAnswer, Message, Parcel,
};
use crate::{FreeSpace, Position, Promise};

/// The reason why a peer's bytes do not decode as a parcel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedParcel {
    /// The bytes end too early.
    #[error(transparent)]
    Truncated(#[from] Truncated),
    /// No such kind.
    #[error("unknown kind of message: {0}")]
    UnknownKind(u8),
    /// A flag that is neither 0 nor 1.
    #[error("invalid boolean {0}")]
    BadFlag(u8),
    /// Entries whose terms decrease, or exceed the sender's term.
    #[error("entries out of order")]
    BadEntries,
    /// An index above the limit.
    #[error("index {0} is out of range")]
    BadIndex(u64),
    /// A term above the limit.
    #[error("term {0} is out of range")]
    BadTerm(u64),
}

const HEARTBEAT: u8 = 32;
const HEARTBEAT_ANSWER: u8 = 33;
const HEARTBEAT_ANSWER_SCARCE: u8 = 34;
const PROMISING_ANSWER: u8 = 35;
const PROMISING_ANSWER_SCARCE: u8 = 36;
const SUPPORT_ASKED: u8 = 37;
const SUPPORT_GIVEN: u8 = 38;
const HEARTBEAT_WITH_SUM: u8 = 39;
const ANSWER_WITH_SUM: u8 = 40;
const ANSWER_WITH_SUM_SCARCE: u8 = 41;
const ANSWER_WITH_SUM_SHORT: u8 = 42;

const RESIGNATION: u8 = 9;
const HANDOVER: u8 = 15;
const TRANSFER_PRE_VOTE_ANSWER: u8 = 16;
const PERMITTED_VOTE: u8 = 17;
const PROMISING_ACCEPTED: u8 = 18;
const TRANSFER_RESIGNATION: u8 = 19;
const TOO_FAR_BEHIND_WITH_TERM: u8 = 20;

/// The absence of a step-down statement.
const NONE: LeadershipTransfer = LeadershipTransfer { term: Term(0), served: Timestamp::MIN };

/// Whether an encoded parcel announces a step-down or leadership transfer, on which no promise
/// depends.
pub fn is_transferring(encoded: &[u8]) -> bool {
    encoded.first().is_some_and(|kind| [RESIGNATION, HANDOVER, TRANSFER_RESIGNATION].contains(kind))
}

fn kind_of(body: &Body) -> u8 {
    match body {
        Body::PreVote { .. } => 1,
        Body::PreVoteAnswer { transfer: NONE, .. } => 2,
        Body::PreVoteAnswer { .. } => TRANSFER_PRE_VOTE_ANSWER,
        Body::Vote { permit: NONE, .. } => 3,
        Body::Vote { .. } => PERMITTED_VOTE,
        Body::VoteAnswer { .. } => 4,
        Body::Append { .. } => 5,
        Body::Accepted { epoch: 0, .. } => 6,
        Body::Accepted { .. } => PROMISING_ACCEPTED,
        Body::Rejected { .. } => 7,
        Body::Commit { .. } => 8,
        Body::Resignation { served: Timestamp::MIN } => RESIGNATION,
        Body::Resignation { .. } => TRANSFER_RESIGNATION,
        Body::TooFarBehind { released: Position { term: Term(0), .. } } => 10,
        Body::TooFarBehind { .. } => TOO_FAR_BEHIND_WITH_TERM,
        Body::Round { .. } => 11,
        Body::RoundAnswer { .. } => 12,
        Body::Ask { .. } => 13,
        Body::Answer { .. } => 14,
        Body::Handover { .. } => HANDOVER,
    }
}

/// How many bytes `encode_parcel` will append.
pub fn encoded_len(parcel: &Parcel) -> usize {
    const GROUP: usize = 1 + 8 + 4 + 4 + 8;
    match parcel {
        Parcel::Heartbeat(beat) => 1 + 4 + beat.led.map_or(0, |_| 8) + 4 + beat.lines.len() * 40,
        Parcel::HeartbeatAnswer(answer) => {
            let (sum, line) = match answer.follows {
                Some(_) => (8, 48),
                None if answer.promises() => (0, 40),
                None => (0, 32),
            };
            1 + sum + 4 + answer.lines.len() * line
        }
        Parcel::SupportAsked(_) | Parcel::SupportGiven(_) => 1 + 16,
        Parcel::Group(message) => {
            GROUP
                + match &message.body {
                    Body::PreVote { .. }
                    | Body::Vote { permit: NONE, .. }
                    | Body::TooFarBehind { released: Position { term: Term(1..), .. } }
                    | Body::Accepted { epoch: 1.., .. } => 16,
                    Body::Vote { .. } => 32,
                    Body::PreVoteAnswer { transfer: NONE, .. } | Body::VoteAnswer { .. } => 1,
                    Body::PreVoteAnswer { .. } => 17,
                    Body::Append { entries, .. } => {
                        28 + entries.iter().map(|e| 12 + e.data.len()).sum::<usize>()
                    }
                    Body::Rejected { .. } | Body::Answer { .. } => 24,
                    Body::Resignation { served: Timestamp::MIN } => 0,
                    Body::Handover { .. } => 12,
                    Body::Resignation { .. }
                    | Body::Accepted { .. }
                    | Body::Commit { .. }
                    | Body::TooFarBehind { .. }
                    | Body::Round { .. }
                    | Body::RoundAnswer { .. }
                    | Body::Ask { .. } => 8,
                }
        }
    }
}

/// Encodes a parcel in two parts. The second is the data of an append's last entry, which is not copied.
pub fn encode_parcel_parts(parcel: &Parcel) -> (Vec<u8>, std::sync::Arc<[u8]>) {
    let (mut parcel, mut head) = (parcel.clone(), Vec::new());
    let last = match &mut parcel {
        Parcel::Group(Message { body: Body::Append { entries, .. }, .. }) => entries.last_mut(),
        _ => None,
    };
    let tail = last.map(|entry| std::mem::take(&mut entry.data));
    encode_parcel(&parcel, &mut head);
    if let Some(tail) = &tail {
        // The head ends with the length of the entry that was emptied.
        head.truncate(head.len() - size_of::<u32>());
        put_count(&mut head, tail.len());
    }
    (head, tail.unwrap_or_default())
}

/// Decodes the start of a parcel of `total` bytes, if the parcel is an append of one entry. Returns it
/// without the entry's data, and the start of that data.
pub fn decode_append_head(start: &[u8], total: usize) -> Option<(Parcel, &[u8])> {
    /// The route, the fields of an append, and the entry's term.
    const HEAD_BYTES: usize = 25 + 28 + 8;
    let (head, rest) = start.split_at_checked(HEAD_BYTES)?;
    let mut data = Reader::new(rest);
    let data_bytes = data.u32().ok()? as usize;

    let emptied = [head, &[0; size_of::<u32>()]].concat();
    let parcel = decode_parcel(&mut Reader::new(&emptied)).ok()?;
    let Parcel::Group(Message { body: Body::Append { entries, .. }, .. }) = &parcel else {
        return None;
    };
    (entries.len() == 1 && emptied.len() + data_bytes == total).then(|| (parcel, data.rest()))
}

/// Appends one parcel to `out`.
pub fn encode_parcel(parcel: &Parcel, out: &mut Vec<u8>) {
    let start = out.len();
    match parcel {
        Parcel::Group(message) => encode_message(message, out),
        Parcel::Heartbeat(beat) => {
            out.push(if beat.led.is_some() { HEARTBEAT_WITH_SUM } else { HEARTBEAT });
            out.extend_from_slice(&beat.incarnation.to_le_bytes());
            beat.led.into_iter().for_each(|sum| put_u64(out, sum));
            put_count(out, beat.lines.len());
            for line in &beat.lines {
                put_route(out, line.gid, line.from, line.to, line.term);
                put_u64(out, line.commit.0);
                put_u64(out, line.all_have.0);
            }
        }
        Parcel::HeartbeatAnswer(answer) => {
            let (has_sum, promises) = (answer.follows.is_some(), answer.promises());
            out.push(match (has_sum, promises, answer.free_space) {
                (true, _, FreeSpace::Enough) => ANSWER_WITH_SUM,
                (true, _, FreeSpace::Short) => ANSWER_WITH_SUM_SHORT,
                (true, _, _) => ANSWER_WITH_SUM_SCARCE,
                (false, false, FreeSpace::Enough) => HEARTBEAT_ANSWER,
                (false, false, _) => HEARTBEAT_ANSWER_SCARCE,
                (false, true, FreeSpace::Enough) => PROMISING_ANSWER,
                (false, true, _) => PROMISING_ANSWER_SCARCE,
            });
            answer.follows.into_iter().for_each(|sum| put_u64(out, sum));
            put_count(out, answer.lines.len());
            for line in &answer.lines {
                put_route(out, line.gid, line.from, line.to, line.term);
                put_u64(out, line.applied.0);
                if promises || has_sum {
                    put_u64(out, line.epoch);
                }
                if has_sum {
                    put_u64(out, line.all_have.0);
                }
            }
        }
        Parcel::SupportAsked(promise) => put_promise(out, SUPPORT_ASKED, *promise),
        Parcel::SupportGiven(promise) => put_promise(out, SUPPORT_GIVEN, *promise),
    }
    assert_eq!(out.len() - start, encoded_len(parcel), "{parcel:?}");
}

fn encode_message(message: &Message, out: &mut Vec<u8>) {
    out.push(kind_of(&message.body));
    put_route(out, message.gid, message.from, message.to, message.term);
    match &message.body {
        Body::PreVote { last } => put_position(out, *last),
        Body::Vote { last, permit } => {
            put_position(out, *last);
            put_transfer(out, *permit);
        }
        Body::PreVoteAnswer { granted, transfer } => {
            out.push(u8::from(*granted));
            put_transfer(out, *transfer);
        }
        Body::VoteAnswer { granted } => out.push(u8::from(*granted)),
        Body::Append { prev, commit, entries } => {
            put_position(out, *prev);
            put_u64(out, commit.0);
            put_count(out, entries.len());
            for entry in entries {
                put_u64(out, entry.term.0);
                put_count(out, entry.data.len());
                out.extend_from_slice(&entry.data);
            }
        }
        Body::Rejected { prev, hint } => {
            put_u64(out, prev.0);
            put_position(out, *hint);
        }
        Body::Accepted { matched, epoch } => {
            put_u64(out, matched.0);
            if *epoch > 0 {
                put_u64(out, *epoch);
            }
        }
        Body::Commit { index } => put_u64(out, index.0),
        Body::TooFarBehind { released: Position { index, term: Term(0) } } => {
            put_u64(out, index.next().0);
        }
        Body::TooFarBehind { released } => put_position(out, *released),
        Body::Round { context: number }
        | Body::RoundAnswer { context: number }
        | Body::Ask { request: number } => put_u64(out, *number),
        Body::Answer { request, index, timestamp } => {
            put_u64(out, *request);
            put_u64(out, index.0);
            put_u64(out, timestamp.0);
        }
        Body::Handover { transfer_target, served } => {
            out.extend_from_slice(&transfer_target.0.to_le_bytes());
            put_u64(out, served.0);
        }
        Body::Resignation { served: Timestamp::MIN } => {}
        Body::Resignation { served } => put_u64(out, served.0),
    }
}

fn put_promise(out: &mut Vec<u8>, kind: u8, promise: Promise) {
    out.push(kind);
    put_u64(out, promise.epoch);
    put_u64(out, promise.until.0);
}

fn put_transfer(out: &mut Vec<u8>, transfer: LeadershipTransfer) {
    if transfer != NONE {
        put_u64(out, transfer.term.0);
        put_u64(out, transfer.served.0);
    }
}

fn put_u64(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(&value.to_le_bytes());
}

fn put_count(out: &mut Vec<u8>, count: usize) {
    let count = u32::try_from(count).expect("messages are bounded far below 4 GiB");
    out.extend_from_slice(&count.to_le_bytes());
}

fn put_position(out: &mut Vec<u8>, position: Position) {
    put_u64(out, position.index.0);
    put_u64(out, position.term.0);
}

fn put_route(out: &mut Vec<u8>, gid: GroupId, from: ReplicaId, to: ReplicaId, term: Term) {
    put_u64(out, gid.0);
    out.extend_from_slice(&from.0.to_le_bytes());
    out.extend_from_slice(&to.0.to_le_bytes());
    put_u64(out, term.0);
}

/// Reads one parcel and advances the reader past it.
pub fn decode_parcel(reader: &mut Reader<'_>) -> Result<Parcel, MalformedParcel> {
    let kind = reader.u8()?;
    match kind {
        HEARTBEAT | HEARTBEAT_WITH_SUM => {
            let incarnation = reader.u32()?;
            let led = (kind == HEARTBEAT_WITH_SUM).then(|| reader.u64()).transpose()?;
            let lines = repeat(reader, |r| {
                let (gid, from, to, term) = route(r)?;
                let (commit, all_have) = (index(r)?, index(r)?);
                Ok(Line { gid, from, to, term, commit, all_have })
            })?;
            Ok(Parcel::Heartbeat(Heartbeat { incarnation, led, lines }))
        }
        HEARTBEAT_ANSWER..=PROMISING_ANSWER_SCARCE | ANSWER_WITH_SUM..=ANSWER_WITH_SUM_SHORT => {
            decode_answer(kind, reader)
        }
        SUPPORT_ASKED => Ok(Parcel::SupportAsked(promise(reader)?)),
        SUPPORT_GIVEN => Ok(Parcel::SupportGiven(promise(reader)?)),
        _ => {
            let (gid, from, to, term) = route(reader)?;
            let body = decode_body(kind, term, reader)?;
            Ok(Parcel::Group(Message { gid, from, to, term, body }))
        }
    }
}

fn decode_answer(kind: u8, reader: &mut Reader<'_>) -> Result<Parcel, MalformedParcel> {
    let free_space = match kind {
        HEARTBEAT_ANSWER | PROMISING_ANSWER | ANSWER_WITH_SUM => FreeSpace::Enough,
        ANSWER_WITH_SUM_SHORT => FreeSpace::Short,
        _ => FreeSpace::Scarce,
    };
    let has_sum = kind >= ANSWER_WITH_SUM;
    let follows = has_sum.then(|| reader.u64()).transpose()?;
    let lines = repeat(reader, |r| {
        let (gid, from, to, term) = route(r)?;
        let applied = index(r)?;
        let epoch = if kind >= PROMISING_ANSWER { r.u64()? } else { 0 };
        let all_have = if has_sum { index(r)? } else { LogIndex(0) };
        Ok(LineAnswer { gid, from, to, term, applied, epoch, all_have })
    })?;
    Ok(Parcel::HeartbeatAnswer(HeartbeatAnswer { free_space, follows, lines }))
}

/// `sent_in` is the sender's term.
fn decode_body(kind: u8, sent_in: Term, r: &mut Reader<'_>) -> Result<Body, MalformedParcel> {
    Ok(match kind {
        1 => Body::PreVote { last: position(r)? },
        2 => Body::PreVoteAnswer { granted: flag(r)?, transfer: NONE },
        TRANSFER_PRE_VOTE_ANSWER => {
            Body::PreVoteAnswer { granted: flag(r)?, transfer: transfer(r)? }
        }
        3 => Body::Vote { last: position(r)?, permit: NONE },
        PERMITTED_VOTE => Body::Vote { last: position(r)?, permit: transfer(r)? },
        4 => Body::VoteAnswer { granted: flag(r)? },
        5 => {
            let (prev, commit) = (position(r)?, index(r)?);
            let mut before = prev;
            let entries = repeat(r, |r| {
                let term = term(r)?;
                let length = r.u32()? as usize;
                let data = Arc::from(r.take(length)?);
                if term < before.term || term > sent_in {
                    return Err(MalformedParcel::BadEntries);
                }
                before = Position { index: before.index.next(), term };
                Ok(Entry { index: before.index, term, data })
            })?;
            Body::Append { prev, commit, entries }
        }
        6 => Body::Accepted { matched: index(r)?, epoch: 0 },
        PROMISING_ACCEPTED => Body::Accepted { matched: index(r)?, epoch: r.u64()? },
        7 => Body::Rejected { prev: index(r)?, hint: position(r)? },
        8 => Body::Commit { index: index(r)? },
        RESIGNATION => Body::Resignation { served: Timestamp::MIN },
        TRANSFER_RESIGNATION => Body::Resignation { served: Timestamp(r.u64()?) },
        10 => {
            let index = LogIndex(index(r)?.0.saturating_sub(1));
            Body::TooFarBehind { released: Position { index, term: Term(0) } }
        }
        TOO_FAR_BEHIND_WITH_TERM => Body::TooFarBehind { released: position(r)? },
        11 => Body::Round { context: r.u64()? },
        12 => Body::RoundAnswer { context: r.u64()? },
        13 => Body::Ask { request: r.u64()? },
        14 => Body::Answer { request: r.u64()?, index: index(r)?, timestamp: Timestamp(r.u64()?) },
        HANDOVER => {
            Body::Handover { transfer_target: ReplicaId(r.u32()?), served: Timestamp(r.u64()?) }
        }
        _ => return Err(MalformedParcel::UnknownKind(kind)),
    })
}

fn repeat<T>(
    reader: &mut Reader<'_>,
    mut one: impl FnMut(&mut Reader<'_>) -> Result<T, MalformedParcel>,
) -> Result<Vec<T>, MalformedParcel> {
    let count = reader.u32()?;
    let mut all = Vec::new();
    for _ in 0..count {
        all.push(one(reader)?);
    }
    Ok(all)
}

fn flag(reader: &mut Reader<'_>) -> Result<bool, MalformedParcel> {
    match reader.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        other => Err(MalformedParcel::BadFlag(other)),
    }
}

fn index(reader: &mut Reader<'_>) -> Result<LogIndex, MalformedParcel> {
    // Far below 2^64, so that incrementing an index cannot overflow.
    const INDEX_MAX: u64 = 1 << 62;
    let index = reader.u64()?;
    if index > INDEX_MAX { Err(MalformedParcel::BadIndex(index)) } else { Ok(LogIndex(index)) }
}

fn term(reader: &mut Reader<'_>) -> Result<Term, MalformedParcel> {
    // As for indexes: a term adopted from a peer must be safe to increment.
    const TERM_MAX: u64 = 1 << 62;
    let term = reader.u64()?;
    if term > TERM_MAX { Err(MalformedParcel::BadTerm(term)) } else { Ok(Term(term)) }
}

fn position(reader: &mut Reader<'_>) -> Result<Position, MalformedParcel> {
    let index = index(reader)?;
    Ok(Position { index, term: term(reader)? })
}

fn promise(reader: &mut Reader<'_>) -> Result<Promise, MalformedParcel> {
    Ok(Promise { epoch: reader.u64()?, until: Timestamp(reader.u64()?) })
}

fn transfer(reader: &mut Reader<'_>) -> Result<LeadershipTransfer, MalformedParcel> {
    Ok(LeadershipTransfer { term: term(reader)?, served: Timestamp(reader.u64()?) })
}

type Route = (GroupId, ReplicaId, ReplicaId, Term);

fn route(reader: &mut Reader<'_>) -> Result<Route, MalformedParcel> {
    let gid = GroupId(reader.u64()?);
    Ok((gid, ReplicaId(reader.u32()?), ReplicaId(reader.u32()?), term(reader)?))
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom};

    use super::*;

    fn every_kind() -> Vec<Parcel> {
        let at = |index, term| Position { index: LogIndex(index), term: Term(term) };
        let entry = |index, term, data: &[u8]| Entry {
            index: LogIndex(index),
            term: Term(term),
            data: Arc::from(data),
        };
        let entries = vec![entry(8, 3, b"one"), entry(9, 4, b"")];
        let transfer = LeadershipTransfer { term: Term(3), served: Timestamp(1 << 40) };
        let bodies = vec![
            Body::PreVote { last: at(7, 3) },
            Body::PreVoteAnswer { granted: true, transfer: NONE },
            Body::PreVoteAnswer { granted: false, transfer },
            Body::Vote { last: at(7, 3), permit: NONE },
            Body::Vote { last: at(7, 3), permit: transfer },
            Body::VoteAnswer { granted: false },
            Body::Append { prev: at(7, 3), commit: LogIndex(6), entries },
            Body::Accepted { matched: LogIndex(9), epoch: 0 },
            Body::Accepted { matched: LogIndex(9), epoch: 1 << 32 },
            Body::Rejected { prev: LogIndex(9), hint: at(4, 2) },
            Body::Commit { index: LogIndex(9) },
            Body::Resignation { served: Timestamp::MIN },
            Body::Resignation { served: transfer.served },
            Body::Handover { transfer_target: ReplicaId(3), served: transfer.served },
            Body::TooFarBehind { released: Position { index: LogIndex(99), term: Term(0) } },
            Body::TooFarBehind { released: Position { index: LogIndex(99), term: Term(2) } },
            Body::Round { context: 77 },
            Body::RoundAnswer { context: 77 },
            Body::Ask { request: 78 },
            Body::Answer { request: 78, index: LogIndex(9), timestamp: Timestamp(1 << 40) },
        ];
        let mut parcels: Vec<Parcel> = bodies
            .into_iter()
            .map(|body| {
                let (from, to) = (ReplicaId(2), ReplicaId(3));
                Parcel::Group(Message { gid: GroupId(5), from, to, term: Term(4), body })
            })
            .collect();
        let (gid, from, to, term) = (GroupId(5), ReplicaId(2), ReplicaId(3), Term(4));
        let (commit, all_have, applied) = (LogIndex(9), LogIndex(8), LogIndex(7));
        let line = Line { gid, from, to, term, commit, all_have };
        for led in [None, Some(1 << 50)] {
            let lines = vec![line, line];
            parcels.push(Parcel::Heartbeat(Heartbeat { incarnation: 6, led, lines }));
        }
        for (free_space, epoch) in [
            (FreeSpace::Enough, 0),
            (FreeSpace::Scarce, 0),
            (FreeSpace::Enough, 7),
            (FreeSpace::Scarce, 7),
        ] {
            for follows in [None, Some(1 << 50)] {
                let all_have = LogIndex(follows.map_or(0, |_| 6));
                let line = LineAnswer { gid, from, to, term, applied, epoch, all_have };
                let answer = HeartbeatAnswer { free_space, follows, lines: vec![line] };
                parcels.push(Parcel::HeartbeatAnswer(answer));
            }
        }
        let short =
            HeartbeatAnswer { free_space: FreeSpace::Short, follows: Some(1), lines: Vec::new() };
        parcels.push(Parcel::HeartbeatAnswer(short));
        let promise = Promise { epoch: 1 << 32, until: Timestamp(1 << 40) };
        parcels.extend([Parcel::SupportAsked(promise), Parcel::SupportGiven(promise)]);
        parcels
    }

    #[test]
    fn every_parcel_survives_the_wire() {
        let parcels = every_kind();
        let mut bytes = Vec::new();
        for parcel in &parcels {
            encode_parcel(parcel, &mut bytes);
        }
        let mut reader = Reader::new(&bytes);
        for parcel in &parcels {
            assert_eq!(decode_parcel(&mut reader).as_ref(), Ok(parcel));
        }
        assert!(reader.is_empty());
    }

    #[test]
    fn truncated_parcels_are_refused() {
        for parcel in every_kind() {
            let mut bytes = Vec::new();
            encode_parcel(&parcel, &mut bytes);
            for length in 0..bytes.len() {
                assert!(decode_parcel(&mut Reader::new(&bytes[..length])).is_err(), "{parcel:?}");
            }
        }
    }

    #[test]
    fn a_huge_term_and_entries_above_the_senders_term_are_refused() {
        let at = |index, term| Position { index: LogIndex(index), term: Term(term) };
        let data: Arc<[u8]> = Arc::from(&b"x"[..]);
        let entry = |index, term| Entry { index: LogIndex(index), term: Term(term), data };
        let (future, vote) = (entry(8, 5), Body::Vote { last: at(7, 3), permit: NONE });
        let append = Body::Append { prev: at(7, 3), commit: LogIndex(6), entries: vec![future] };
        let refused = [
            (4, append, MalformedParcel::BadEntries),
            (u64::MAX, vote, MalformedParcel::BadTerm(u64::MAX)),
        ];
        for (term, body, why) in refused {
            let (gid, from, to) = (GroupId(5), ReplicaId(2), ReplicaId(3));
            let message = Message { gid, from, to, term: Term(term), body };
            let mut bytes = Vec::new();
            encode_parcel(&Parcel::Group(message), &mut bytes);
            assert_eq!(decode_parcel(&mut Reader::new(&bytes)), Err(why));
        }
    }

    #[test]
    fn changed_bytes_never_panic() {
        let mut random = SeededRandom::new(1);
        for parcel in every_kind() {
            let mut bytes = Vec::new();
            encode_parcel(&parcel, &mut bytes);
            for _ in 0..500 {
                let mut changed = bytes.clone();
                let at = random.below(changed.len() as u64) as usize;
                changed[at] = random.next_u64() as u8;
                let _ = decode_parcel(&mut Reader::new(&changed));
            }
        }
    }
}
