//! The messages from a gateway to a leader.

use std::borrow::Cow;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Read, ensure, field, is_default, never_omitted};
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Term, Timestamp};
use phantom_groups::entry::TxnId;
use phantom_mvcc::Mode;

use super::work::SentWork;
use super::writes::BufferedWrites;
use crate::leader::UnlockedReads;
use crate::leader::work::{
    ANY_TERM, Finish, FlowId, Fragment, Grant, KeyRange, Level, SessionLocks, ShardWork, ToLeader,
    Visit, Work,
};

/// Room for the usual fields of a request, apart from its values.
const REQUEST_HEAD_BYTES: usize = 256;

/// Selects the parts of a request to send. A part that the leader has cached can be omitted.
#[derive(Clone, Copy, Debug)]
pub struct RequestParts {
    /// Whether to include the plan of a bound query.
    pub tree: bool,
    /// Whether to include the transaction's buffered writes.
    pub rows: bool,
}

/// See `ToLeader` and `Fragment`.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum SentRequest<'a> {
    /// A request that is a whole transaction.
    #[n(1)]
    Autocommit {
        #[n(0)]
        flow: FlowId,
        #[n(1)]
        group: GroupId,
        #[cbor(n(2), with = "field")]
        txn: TxnId,
        #[n(3)]
        catalog_version: u64,
        #[cbor(n(4), with = "field")]
        work: SentWork<'a>,
        #[cbor(n(5), with = "field")]
        locks: Option<SentLocks<'a>>,
    },
    #[n(2)]
    Credit(#[n(0)] FlowId, #[n(1)] u64),
    #[n(3)]
    Cancel(#[n(0)] FlowId),
    /// A request that is a part of a transaction.
    #[n(4)]
    Part {
        #[n(0)]
        flow: FlowId,
        #[n(1)]
        group: GroupId,
        #[cbor(n(2), with = "field")]
        txn: TxnId,
        #[n(3)]
        catalog_version: u64,
        #[cbor(n(4), with = "field")]
        work: SentWork<'a>,
        #[n(5)]
        level: Level,
        #[n(6)]
        read_ts: Option<Timestamp>,
        #[n(7)]
        stays_open: bool,
        #[n(8)]
        revision: u64,
        /// `None` if the leader has a copy at that revision.
        #[cbor(n(9), with = "never_omitted", has_nil)]
        writes: Option<BufferedWrites<'a>>,
        #[cbor(n(10), with = "field")]
        locks: Option<SentLocks<'a>>,
    },
    #[n(5)]
    End(#[n(0)] GroupId, #[cbor(n(1), with = "field")] TxnId),
    #[n(6)]
    Leave(
        #[n(0)] GroupId,
        #[cbor(n(1), with = "field")] TxnId,
        #[cbor(n(2), with = "field")] Cow<'a, [(Vec<u8>, Option<Mode>)]>,
    ),
    #[n(7)]
    Undo(#[n(0)] GroupId, #[cbor(n(1), with = "field")] TxnId, #[n(2)] FlowId),
    #[n(8)]
    Forget(#[n(0)] GroupId, #[cbor(n(1), with = "field")] TxnId),
    #[n(9)]
    Hurry(#[n(0)] GroupId),
    #[n(10)]
    Confirm(#[n(0)] FlowId),
}

cbor::variants!(
    SentRequest<'_>,
    (1, 6 | 7) | (4, 11 | 12) | (3 | 9 | 10, 2) | (2 | 5 | 8, 3) | (6 | 7, 4)
);

/// The fields of a `Fragment` that concern its locks and its session.
#[derive(Encode, Decode)]
struct SentLocks<'a> {
    #[n(0)]
    lock_timeout_ms: u32,
    #[cbor(n(1), with = "never_omitted", has_nil)]
    grant: Option<Grant>,
    #[cbor(n(2), with = "field", skip_if = "is_default")]
    intents: Cow<'a, [u64]>,
    #[cbor(n(3), with = "field")]
    held: Option<(TxnId, Grant)>,
    #[cbor(n(4), skip_if = "is_default")]
    pid: u32,
    #[cbor(n(5), skip_if = "is_default")]
    in_term: Term,
    #[n(6)]
    is_first_visit: Option<bool>,
    #[cbor(n(7), with = "field", skip_if = "is_default")]
    reads: Cow<'a, [KeyRange]>,
    #[cbor(n(8), with = "field")]
    unlocked_reads: Option<Arc<UnlockedReads>>,
}

cbor::record!(SentLocks<'_>, 2..=9, |locks: &SentLocks<'_>| {
    ensure(locks.intents.is_sorted(), "timestamps out of order")
});

impl<'a> SentLocks<'a> {
    /// `None` if all fields are unset.
    fn of(fragment: &'a Fragment) -> Option<Self> {
        let has_visit = fragment.visit != Visit::Untracked;
        let is_needed = fragment.lock_timeout_ms > 0
            || fragment.grant.is_some()
            || fragment.session_locks.is_some()
            || fragment.pid > 0
            || has_visit
            || fragment.in_term > ANY_TERM
            || !fragment.intents.is_empty();
        if !is_needed {
            return None;
        }
        let has_reads = !fragment.reads.is_empty() || fragment.unlocked_reads.is_some();
        assert!(has_visit || !has_reads, "a cluster that records reads also has receipts");
        Some(Self {
            lock_timeout_ms: fragment.lock_timeout_ms,
            grant: fragment.grant,
            intents: Cow::Borrowed(&fragment.intents),
            held: fragment.session_locks.map(|held| (held.txn, held.grant)),
            pid: fragment.pid,
            in_term: fragment.in_term,
            is_first_visit: has_visit.then_some(fragment.visit == Visit::First),
            reads: Cow::Borrowed(&fragment.reads),
            unlocked_reads: fragment.unlocked_reads.clone(),
        })
    }

    fn add_to(self, fragment: &mut Fragment) {
        let group = fragment.group;
        fragment.lock_timeout_ms = self.lock_timeout_ms;
        fragment.grant = self.grant;
        if !self.intents.is_empty() {
            fragment.intents = self.intents.into();
        }
        fragment.session_locks = self.held.map(|(txn, grant)| SessionLocks { group, txn, grant });
        fragment.pid = self.pid;
        fragment.in_term = self.in_term;
        fragment.visit = match self.is_first_visit {
            None => Visit::Untracked,
            Some(true) => Visit::First,
            Some(false) => Visit::Again,
        };
        fragment.reads = self.reads.into_owned();
        fragment.unlocked_reads = self.unlocked_reads;
    }
}

/// Encodes a message for a leader. A bound query's plan is included if `has_tree`.
pub fn encode_to_leader(message: &ToLeader, has_tree: bool) -> Vec<u8> {
    let sent = match *message {
        ToLeader::Run(ref fragment) => {
            sent_run(fragment, fragment.flow, RequestParts { tree: has_tree, rows: true })
        }
        ToLeader::Credit(flow, bytes) => SentRequest::Credit(flow, bytes),
        ToLeader::Cancel(flow) => SentRequest::Cancel(flow),
        ToLeader::End(group, txn) => SentRequest::End(group, txn),
        ToLeader::Leave(group, txn, ref locks) => SentRequest::Leave(group, txn, locks.into()),
        ToLeader::Undo(group, txn, flow) => SentRequest::Undo(group, txn, flow),
        ToLeader::Forget(group, txn) => SentRequest::Forget(group, txn),
        ToLeader::Hurry(group) => SentRequest::Hurry(group),
        ToLeader::Confirm(flow) => SentRequest::Confirm(flow),
    };
    encode(&sent, REQUEST_HEAD_BYTES)
}

/// Encodes a request under the given flow id.
pub fn encode_work(fragment: &Fragment, flow: FlowId, parts: RequestParts) -> Vec<u8> {
    // Growth would copy large parameters again.
    let size = match &fragment.work {
        Work::Shard(ShardWork::Apply(apply, _)) => apply.size_bytes(),
        work => work.size_bytes(),
    };
    encode(&sent_run(fragment, flow, parts), REQUEST_HEAD_BYTES + size + size / 8)
}

fn encode(request: &SentRequest<'_>, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(capacity);
    cbor::append(request, &mut bytes);
    bytes
}

fn sent_run(fragment: &Fragment, flow: FlowId, parts: RequestParts) -> SentRequest<'_> {
    let Fragment { group, txn, catalog_version, level, read_ts, overlay_revision: known, .. } =
        *fragment;
    let work = SentWork::of(&fragment.work, parts.tree);
    let locks = SentLocks::of(fragment);
    if fragment.is_autocommit() {
        return SentRequest::Autocommit { flow, group, txn, catalog_version, work, locks };
    }
    let has_writes = parts.rows && known.is_none();
    SentRequest::Part {
        flow,
        group,
        txn,
        catalog_version,
        work,
        level,
        read_ts,
        stays_open: fragment.finish == Finish::Keep,
        revision: known.unwrap_or(fragment.overlay.revision()),
        writes: has_writes.then(|| BufferedWrites(Cow::Borrowed(&fragment.overlay))),
        locks,
    }
}

/// Reads a message for a leader.
///
/// # Errors
/// Fails on bytes that no peer of this version sends.
pub fn decode_to_leader(bytes: &[u8]) -> Read<ToLeader> {
    let run = |flow, mut fragment: Fragment, locks: Option<SentLocks<'_>>| {
        fragment.flow = flow;
        if let Some(locks) = locks {
            locks.add_to(&mut fragment);
        }
        ToLeader::Run(fragment)
    };
    Ok(match cbor::decode(bytes)? {
        SentRequest::Autocommit { flow, group, txn, catalog_version, work, locks } => {
            run(flow, Fragment::autocommit(group, txn, catalog_version, work.into_work()?), locks)
        }
        SentRequest::Part {
            flow,
            group,
            txn,
            catalog_version,
            work,
            level,
            read_ts,
            stays_open,
            revision,
            writes,
            locks,
        } => {
            let mut fragment = Fragment::autocommit(group, txn, catalog_version, work.into_work()?);
            fragment.level = level;
            fragment.read_ts = read_ts;
            fragment.finish = if stays_open { Finish::Keep } else { Finish::Commit };
            match writes {
                Some(writes) => {
                    fragment.overlay = Arc::new(writes.0.into_owned().at_revision(revision));
                }
                None => fragment.overlay_revision = Some(revision),
            }
            run(flow, fragment, locks)
        }
        SentRequest::Credit(flow, bytes) => ToLeader::Credit(flow, bytes),
        SentRequest::Cancel(flow) => ToLeader::Cancel(flow),
        SentRequest::End(group, txn) => ToLeader::End(group, txn),
        SentRequest::Leave(group, txn, locks) => ToLeader::Leave(group, txn, locks.into()),
        SentRequest::Undo(group, txn, flow) => ToLeader::Undo(group, txn, flow),
        SentRequest::Forget(group, txn) => ToLeader::Forget(group, txn),
        SentRequest::Hurry(group) => ToLeader::Hurry(group),
        SentRequest::Confirm(flow) => ToLeader::Confirm(flow),
    })
}
