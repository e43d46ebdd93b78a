//! Logs the large rows of a write in pieces, before its entry (`phantom_groups::pieces`).
//!
//! The request holds its latches meanwhile, but has no timestamp yet, so no read waits for it. To the rest
//! of the leader this looks like a slow worker: the last result before the write is held back until all
//! pieces are committed. One piece is in flight at a time.

use phantom_base::{GroupId, mark};
use phantom_executor::RowWrite;
use phantom_groups::entry::NewEntry;
use phantom_groups::pieces::{Piece, ValueId};
use phantom_groups::write_queue::{Admission, WriteTicket};
use phantom_mvcc::RequestId;
use phantom_mvcc::key::{ROW_FLAGS, RelationId};
use phantom_raft::Outcome;
use phantom_types::FIRST_USER_OID;

use super::active::{Active, Job, Stage, TaskOutput};
use super::commit::ENTRY_BYTES_MAX;
use super::requests::Requests;
use super::storage::storage_key;
use super::work::{ApplyAction, ShardWork};
use super::{Context, Effect, GroupLeader, VALUES_IN_USE};

/// The smallest large value has this many pieces.
const PIECES_MIN: usize = 4;
/// After this many writes that had to start again, the rows go into their entry. A write that is always
/// overtaken during its pieces could otherwise never finish.
const UNUSED_ROUNDS_MAX: u8 = 3;

/// A large row or run, which is stored as `head` followed by `bytes`.
struct Value<'a> {
    head: &'static [u8],
    bytes: &'a [u8],
}

/// The pieces of one request.
#[derive(Default)]
pub struct Pieces {
    sending: Option<Box<Sending>>,
    logged: LoggedValues,
    unused_rounds: u8,
}

struct Sending {
    /// The result that is held back.
    result: TaskOutput,
    /// The ids of the request's `large_values`.
    ids: Vec<ValueId>,
    /// The number of values that are logged, and the logged bytes of the next.
    finished: usize,
    offset: usize,
    ticket: Option<WriteTicket>,
}

/// The logged values, by their address and size in memory. The list exists only while the held result is
/// delivered, so the values cannot be freed and their addresses reused meanwhile.
#[derive(Default)]
pub struct LoggedValues(Vec<((usize, usize), ValueId)>);

fn address_and_size(bytes: &[u8]) -> (usize, usize) {
    (bytes.as_ptr().addr(), bytes.len())
}

impl LoggedValues {
    pub fn id_of(&self, bytes: &[u8]) -> Option<ValueId> {
        self.0.iter().find(|(place, _)| *place == address_and_size(bytes)).map(|(_, id)| *id)
    }
}

impl Pieces {
    pub fn are_being_sent(&self) -> bool {
        self.sending.is_some()
    }

    /// Takes the values that the request's entry can refer to.
    pub fn take_logged(&mut self) -> LoggedValues {
        self.unused_rounds = 0;
        std::mem::take(&mut self.logged)
    }
}

/// The large values that a request logs if its checks pass. `evaluated` has the writes of a point statement.
fn large_values<'a>(
    active: &'a Active,
    context: &Context<'_>,
    evaluated: &'a [RowWrite],
) -> Vec<Value<'a>> {
    let is_large = |bytes: &[u8]| bytes.len() > context.shared.pieces_from_bytes;
    // Observers of applied entries read the rows of the catalog, and would see only a reference.
    let of_row = |key: &[u8], row: Option<&'a [u8]>| {
        let bytes = row.filter(|row| is_large(row))?;
        (RelationId::parse(key)?.0.number >= FIRST_USER_OID)
            .then_some(Value { head: &ROW_FLAGS, bytes })
    };
    let unless_buffered =
        |key: &[u8], row| of_row(key, row).filter(|_| active.overlay.get(key).is_none());
    let of_writes = |writes: &'a [RowWrite], is_part: bool| {
        let large = writes.iter().filter(|write| write.row.as_deref().is_some_and(is_large));
        let values: Vec<_> = large
            .filter_map(|write| unless_buffered(&storage_key(write), write.row.as_deref()))
            .collect();
        let is_logged =
            || is_part || !active.scope.stays_open() || active.writes_intents(context, writes);
        if values.is_empty() || is_logged() { values } else { Vec::new() }
    };
    let of_run = |bytes| Vec::from_iter(is_large(bytes).then_some(Value { head: &[], bytes }));

    match &active.job {
        Job::Point(_) => of_writes(evaluated, false),
        Job::Steps(job) => match job.to_store() {
            (Some(run), _) => of_run(&run.0),
            (None, writes) => of_writes(writes, job.is_storing_a_part()),
        },
        Job::Commit(_) if active.prepare.is_none() => {
            active.overlay.iter().filter_map(|(key, own)| of_row(key, own.row.as_deref())).collect()
        }
        Job::Shard(ShardWork::Run(run)) => of_run(&run.0),
        Job::Shard(ShardWork::Apply(apply, _)) => match (&apply.inserts, &apply.then) {
            (Some(rows), _) if rows.size_bytes() > context.shared.pieces_from_bytes => {
                rows.iter().filter_map(|new| unless_buffered(new.key, Some(new.row))).collect()
            }
            (None, ApplyAction::WriteIntents) => {
                let writes = apply.writes.iter();
                writes
                    .filter_map(|(key, own, _)| unless_buffered(key, own.row.as_deref()))
                    .collect()
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

fn evaluated_writes(result: &TaskOutput) -> &[RowWrite] {
    if let TaskOutput::Evaluated(Ok(evaluated)) = result { &evaluated.writes } else { &[] }
}

/// Whether a request must log pieces before it goes on to its write.
pub fn are_due(active: &Active, context: &Context<'_>, evaluated: &[RowWrite]) -> bool {
    let bytes: usize =
        large_values(active, context, evaluated).iter().map(|value| value.bytes.len()).sum();
    (1..=ENTRY_BYTES_MAX).contains(&bytes)
        && active.pieces.logged.0.is_empty()
        && active.pieces.unused_rounds < UNUSED_ROUNDS_MAX
}

/// Logs the pieces that `are_due`, and then delivers `result` again.
pub fn begin(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    result: TaskOutput,
) {
    let active = &mut leader.active[request];
    let count = large_values(active, context, evaluated_writes(&result)).len();
    let ids = (0..count).map(|_| context.shared.next_request()).collect();
    active.pieces.unused_rounds += 1;
    active.pieces.sending =
        Some(Box::new(Sending { result, ids, finished: 0, offset: 0, ticket: None }));
    leader.may_have_pieces = true;
    send_next(leader, context, request);
}

/// Proposes the next piece, or delivers the held result after the last.
pub fn send_next(leader: &mut GroupLeader, context: &mut Context<'_>, request: RequestId) {
    let active = &mut leader.active[request];
    active.stage = Stage::Working;
    let mut sending = active.pieces.sending.take().expect("pieces are being sent");
    if active.is_cancelled || active.latched_in != leader.term {
        return leader.on_task_output(context, request, sending.result);
    }

    let values = large_values(active, context, evaluated_writes(&sending.result));
    let Some((value, id)) = values.iter().zip(&sending.ids).nth(sending.finished) else {
        let places = values.iter().map(|value| address_and_size(value.bytes));
        active.pieces.logged = LoggedValues(places.zip(sending.ids).collect());
        leader.on_task_output(context, request, sending.result);
        if leader.active.contains(request) {
            leader.active[request].pieces.logged = LoggedValues::default();
        }
        return;
    };

    let end = value.bytes.len().min(sending.offset + piece_bytes(context));
    let head = if sending.offset == 0 { value.head } else { &[] };
    let piece = Piece {
        id: *id,
        offset: (value.head.len() - head.len() + sending.offset) as u32,
        value_bytes: (value.head.len() + value.bytes.len()) as u32,
        bytes: &[head, &value.bytes[sending.offset..end]].concat(),
    };
    context.effects.push_back(Effect::Propose(leader.group, request, NewEntry::piece(&piece)));
    if end == value.bytes.len() {
        sending.finished += 1;
        sending.offset = 0;
    } else {
        sending.offset = end;
    }
    active.pieces.sending = Some(sending);
}

fn piece_bytes(context: &Context<'_>) -> usize {
    context.shared.pieces_from_bytes.div_ceil(PIECES_MIN)
}

/// Goes on after the entry of a piece, once flushes and compactions allow that.
pub fn ended(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    outcome: Outcome,
) {
    if outcome != Outcome::Committed || !leader.is_in_its_term(request) {
        mark!("a_write_loses_its_leader_between_pieces");
        return leader.retry_after_lost_term(context, request);
    }
    let active = &mut leader.active[request];
    let sending = active.pieces.sending.as_mut().expect("pieces are being sent");
    sending.ticket = None;
    let pressure = context.replica.write_pressure(leader.group);
    match context.shared.writes.request_piece(
        leader.group,
        request,
        pressure,
        context.replica.now(),
    ) {
        Admission::Queued(ticket) if !active.is_cancelled => {
            sending.ticket = Some(ticket);
            active.stage = Stage::Throttled;
        }
        _ => send_next(leader, context, request),
    }
}

/// Makes the replicas drop the pieces of writes that have failed. Returns whether others are in use.
pub fn drop_unused(requests: &Requests, context: &mut Context<'_>, group: GroupId) -> bool {
    let sending = requests.values().filter_map(|active| active.pieces.sending.as_ref());
    let mut ids: Vec<ValueId> = sending.flat_map(|sending| &sending.ids).copied().collect();
    ids.sort_unstable();
    context.effects.push_back(Effect::Propose(group, VALUES_IN_USE, NewEntry::values_in_use(&ids)));
    !ids.is_empty()
}
