//! Requests and replies keep the bytes of release 0.3.0, with each optional field set and unset.

use phantom_base::golden::assert_golden;
use phantom_base::sync::Arc;
use phantom_base::{
    Error, GroupId, LogIndex, NodeId, Severity, SourceLocation, Term, Timestamp, sqlstate,
};
use phantom_catalog::{Database, Table};
use phantom_functions::catalog::{built_in_view, default_format};
use phantom_groups::entry::BoundTable;
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::changes::{ChangePage, ChangeRead};
use phantom_mvcc::run::Run;
use phantom_mvcc::{BufferedRow, Mode, Overlay};
use phantom_types::vector::SearchSettings;
use phantom_types::{
    BytesOutput, DateOrder, DateOutput, EvalContext, IntervalOutput, Locales, Notification,
    RowEvent, SequenceValues, SessionFormat, SideEffects, TextSettings,
};

use super::{decode_reply, decode_to_leader, encode_reply, encode_to_leader};
use crate::leader::work::*;
use crate::leader::{RepeatedReads, UnlockedReads};

const GROUP: GroupId = GroupId(2);
const TXN: [u8; 16] = [3; 16];
const GRANT: Grant = Grant { term: Term(4), owner: 5 };
const AT: Timestamp = Timestamp(6);

fn range(start: u8) -> KeyRange {
    (vec![start], vec![start + 1])
}

fn tables() -> Vec<BoundTable> {
    vec![BoundTable { oid: 7, version: 8 }]
}

fn repeated_reads() -> RepeatedReads {
    RepeatedReads { reused: vec![(1, 2)], earlier: vec![], tables: vec![3] }
}

fn error() -> Error {
    let mut fields = (*Error::new(sqlstate::UNIQUE_VIOLATION, "m")).clone();
    fields.detail = "d".into();
    fields.hint = "h".into();
    fields.position = 3;
    fields.schema = "s".into();
    fields.table = "t".into();
    fields.column = "c".into();
    fields.data_type = "y".into();
    fields.constraint = "k".into();
    fields.place = SourceLocation::default();
    Error::from_fields(fields)
}

fn errors() -> Vec<Error> {
    let mut placed = (*error()).clone();
    placed.place = SourceLocation { file: "f".into(), line: 4, routine: "".into() };
    let placed = Error::from_fields(placed);
    let severities = [Severity::Info, Severity::Notice, Severity::Warning, Severity::Fatal];
    let mut errors: Vec<_> = severities.map(|severity| error().with_severity(severity)).into();
    errors.extend([
        placed.clone(),
        placed.into_refusal(),
        error().with_context("PL/pgSQL function f"),
    ]);
    errors
}

fn sequence_values() -> Vec<SequenceValues> {
    let values =
        SequenceValues { sequence: 7, next: -1, increment: 2, left: 3, is_called: true, end: None };
    vec![values.clone(), SequenceValues { end: Some(error()), ..values }]
}

/// The context of a statement, as a peer decodes it.
fn eval(format: SessionFormat) -> EvalContext {
    EvalContext {
        transaction_time: 5,
        statement_time: 6,
        format: Arc::new(format),
        database: Database::first_name(),
        server_version: phantom_settings::version_text(),
        meter: phantom_memory::Meter::default(),
        volatile_state: phantom_types::VolatileState::default(),
    }
}

fn formats() -> Vec<SessionFormat> {
    let plain = default_format;
    let names = built_in_view;
    let hnsw = SearchSettings { ef_search: 7, max_scan_tuples: 8, ..SearchSettings::default() };
    let locales = Locales { has_c_separators: false, has_english_names: true, currency: Some('$') };
    vec![
        SessionFormat { date_output: DateOutput::Sql, date_order: DateOrder::Ymd, ..plain() },
        SessionFormat {
            date_output: DateOutput::German,
            bytea_output: BytesOutput::Escape,
            ..plain()
        },
        SessionFormat {
            date_order: DateOrder::Dmy,
            interval_output: IntervalOutput::SqlStandard,
            ..plain()
        },
        SessionFormat { names: names().with_search_path(Some(["s".to_owned()].into())), ..plain() },
        SessionFormat { names: names().with_role(Some(10)), ..plain() },
        SessionFormat { names: names().in_database(Some(11)), ..plain() },
        SessionFormat {
            hnsw,
            text: TextSettings { thresholds: [0.25, 0.5, 0.75], config: 7 },
            ..plain()
        },
        SessionFormat { quotes_all: true, ..plain() },
        SessionFormat { locales, ..plain() },
    ]
}

fn queries() -> Vec<Work> {
    let call = Call::Remote {
        hash: 1 << 100,
        tree: Some([1].into()),
        parameters: vec![Some(vec![2]), None],
    };
    let query = |format| Query::new(call.clone(), eval(format), true);
    let plain = || query(default_format());
    let mut queries = vec![
        Query {
            call: Call::Remote { hash: 1, tree: None, parameters: vec![] },
            is_point: false,
            ..plain()
        },
        Query { values: sequence_values(), ..plain() },
        Query { repeated_reads: repeated_reads(), ..plain() },
        Query { indexed_table: Some(Arc::new(Table::default())), ..plain() },
    ];
    queries.extend(formats().into_iter().map(query));
    queries.into_iter().map(|query| Work::Query(Box::new(query))).collect()
}

fn rows_and_locks() -> Vec<Work> {
    let put = |expected| RowPut { relation: 9, key: vec![1], value: Some(vec![2]), expected };
    let puts = vec![
        RowPut { value: None, ..put(Expected::Anything) },
        put(Expected::Version(3)),
        put(Expected::Row(None)),
        put(Expected::Row(Some(vec![3]))),
        put(Expected::Held(vec![3])),
        put(Expected::Unused),
    ];
    let spans =
        vec![RowSpan { relation: 9, key: None }, RowSpan { relation: 9, key: Some(vec![1]) }];
    let advisory = |beside, ask| Work::Advisory(Advisory { sibling_txn: beside, ask });
    let table_step = |step| {
        advisory(
            None,
            AdvisoryAsk::Tables(TableLocks { keys: vec![vec![1]], mode: Mode::Update, step }),
        )
    };

    let mut works = vec![
        Work::ReadRows(spans),
        Work::WriteRows(puts),
        Work::Commit(tables()),
        Work::Locks,
        Work::Ask(Term(4)),
        advisory(None, AdvisoryAsk::Take { key: vec![1], mode: Mode::NoKeyUpdate, waits: true }),
        advisory(
            Some([4; 16]),
            AdvisoryAsk::Leave(vec![(vec![1], None), (vec![2], Some(Mode::Share))]),
        ),
    ];
    works.extend([TableStep::Try, TableStep::Close, TableStep::Drain(AT)].map(table_step));
    works
}

fn fences() -> Vec<ShardWork> {
    let plain = Fence {
        at: AT,
        reads: vec![range(1)],
        skips: vec![range(3)],
        conflicts: vec![],
        tables: vec![],
        records_reads: false,
        repeated_reads: RepeatedReads::default(),
    };
    let fences = [
        plain.clone(),
        Fence { tables: tables(), ..plain.clone() },
        Fence { conflicts: vec![7], ..plain.clone() },
        Fence { records_reads: true, ..plain.clone() },
        Fence { repeated_reads: repeated_reads(), ..plain },
    ];
    fences.map(|fence| ShardWork::Fence(Box::new(fence))).into()
}

fn applies() -> Vec<ShardWork> {
    let lock = |taken| RowLock {
        key: vec![4],
        version: (taken == WaitPolicy::Wait).then_some(AT),
        mode: Mode::KeyShare,
        wait_policy: taken,
    };
    let full = Apply {
        tables: tables(),
        writes: vec![(vec![1], BufferedRow { row: Some([2].into()), seen: AT }, Mode::Update)],
        locks: [WaitPolicy::Pass, WaitPolicy::Wait, WaitPolicy::Skip, WaitPolicy::Fail]
            .map(lock)
            .into(),
        nowait_table: "t".into(),
        needs_locks: true,
        ..Apply::default()
    };
    let mut rows = SortedRows::default();
    rows.push(b"t", NewRow { key: b"a", row: b"row", is_unique: true });
    let applies = [
        full,
        Apply { then: ApplyAction::Hold, ..Apply::default() },
        Apply { then: ApplyAction::HoldTables, ..Apply::default() },
        Apply { then: ApplyAction::WriteIntents, inserts: Some(rows.into()), ..Apply::default() },
    ];
    applies.map(|apply| ShardWork::Apply(apply.into(), true)).into()
}

fn other_shard_works() -> Vec<ShardWork> {
    let draw = Draw { calls: vec![(7, 2)], unused: sequence_values(), sequences: vec![] };
    let prepare =
        Prepare { tables: tables(), participants: vec![GROUP], receipt: GRANT, is_held: false };
    let changes = ChangeRead {
        range: range(1),
        from: None,
        to: AT,
        resume: Timestamp(7),
        with_before: true,
        bytes: 8,
    };
    let read = |kind| {
        let read = ShardRead {
            at: AT,
            snapshot: Timestamp(5),
            intents: [4].into(),
            range: range(1),
            kind,
        };
        ShardWork::Read(Box::new(read))
    };
    let resolutions = [
        Resolution::Status,
        Resolution::Commit(AT),
        Resolution::Decided(AT),
        Resolution::Abort,
        Resolution::DiscardHeld,
    ];

    let mut works = vec![
        ShardWork::Newest(AT, range(1)),
        ShardWork::Run(Run([1].into())),
        ShardWork::Draw(Box::new(draw.clone())),
        ShardWork::Draw(Box::new(Draw { sequences: vec![Arc::default()], ..draw })),
        ShardWork::Prepare(Box::new(prepare.clone())),
        ShardWork::Prepare(Box::new(Prepare { is_held: true, ..prepare })),
        ShardWork::Waits,
        ShardWork::BreakDeadlock(TXN, 4),
        read(ReadKind::Rows { is_backward: false, bytes: 9 }),
        read(ReadKind::Rows { is_backward: true, bytes: 9 }),
        read(ReadKind::Spans { ranges: [range(3)].into(), bytes: 9 }),
        read(ReadKind::Size),
        read(ReadKind::Split(9)),
        ShardWork::Changes(Box::new(changes.clone()), false),
        ShardWork::Changes(Box::new(ChangeRead { from: Some(Timestamp(5)), ..changes }), true),
    ];
    works.extend(resolutions.map(|resolution| ShardWork::Resolve(TXN, resolution)));
    works
}

fn request(work: Work) -> Fragment {
    Fragment { flow: 1, ..Fragment::autocommit(GROUP, TXN, 9, work) }
}

fn transaction_states() -> Vec<Fragment> {
    let plain = || request(Work::Locks);
    let mut overlay = Overlay::default();
    overlay.write(vec![1], Some([2].into()), AT);
    overlay.write(vec![3], None, AT);
    let unlocked = UnlockedReads { read: vec![(1, 2)], set: 3, closed: vec![], listed_at: None };
    vec![
        Fragment {
            level: Level::Serializable,
            read_ts: Some(AT),
            overlay: overlay.into(),
            ..plain()
        },
        Fragment { level: Level::RepeatableRead, overlay_revision: Some(2), pid: 7, ..plain() },
        Fragment { finish: Finish::Keep, ..plain() },
        Fragment { lock_timeout_ms: 5, ..plain() },
        Fragment { grant: Some(GRANT), ..plain() },
        Fragment { intents: [5, 6].into(), ..plain() },
        Fragment {
            session_locks: Some(SessionLocks { group: GROUP, txn: [4; 16], grant: GRANT }),
            ..plain()
        },
        Fragment { pid: 7, ..plain() },
        Fragment { in_term: Term(4), ..plain() },
        Fragment { visit: Visit::First, ..plain() },
        Fragment { visit: Visit::Again, reads: vec![range(1)], ..plain() },
        Fragment { visit: Visit::Again, unlocked_reads: Some(unlocked.into()), ..plain() },
    ]
}

#[test]
fn requests_keep_their_bytes() {
    let shard_works =
        [fences(), applies(), other_shard_works()].concat().into_iter().map(Work::Shard);
    let works = queries().into_iter().chain(rows_and_locks()).chain(shard_works);
    let mut requests: Vec<_> =
        works.map(request).chain(transaction_states()).map(ToLeader::Run).collect();
    requests.extend([
        ToLeader::Credit(1, 4),
        ToLeader::Cancel(1),
        ToLeader::End(GROUP, TXN),
        ToLeader::Leave(GROUP, TXN, vec![(vec![1], Some(Mode::Share))]),
        ToLeader::Undo(GROUP, TXN, 1),
        ToLeader::Forget(GROUP, TXN),
        ToLeader::Hurry(GROUP),
        ToLeader::Confirm(1),
    ]);
    let encode = |request: &ToLeader| encode_to_leader(request, true);
    assert_golden(include_str!("requests.hex"), &requests, encode, decode_to_leader);
}

fn shard_replies() -> Vec<ShardReply> {
    let wait = LockWait {
        group: GROUP,
        request: 4,
        txn: TXN,
        pid: 5,
        wants_table: true,
        blockers: vec![6],
    };
    let rows = vec![PageRow { key: vec![1], bytes: vec![2], version: AT }];
    let states =
        [PartState::Held, PartState::Prepared(AT), PartState::Committed(AT), PartState::Never(AT)];
    let mut replies = vec![
        ShardReply::Fenced(LogIndex(4), vec![(vec![1], Mode::Share)]),
        ShardReply::Newest(LogIndex(4), AT),
        ShardReply::Values(sequence_values()),
        ShardReply::Waits(vec![wait]),
        ShardReply::Page(Box::new(RowPage { rows, has_more: true, hidden: vec![7] })),
        ShardReply::Size(4),
        ShardReply::Split(vec![vec![1]]),
        ShardReply::Changes(Box::new(ChangePage { ops: vec![1], next: None })),
        ShardReply::Changes(Box::new(ChangePage { ops: vec![1], next: Some((vec![2], AT)) })),
    ];
    replies.extend(states.map(ShardReply::Part));
    replies
}

#[test]
fn replies_keep_their_bytes() {
    let writes = vec![
        (vec![1], BufferedRow { row: Some([2].into()), seen: AT }),
        (vec![3], BufferedRow { row: None, seen: AT }),
    ];
    let open = UncommittedResult { count: 2, read_ts: AT, writes, grant: None, intents: vec![] };
    let granted = UncommittedResult { grant: Some(GRANT), ..open.clone() };
    let effects =
        SideEffects { allocated: vec![(7, -2)], set: vec![(8, 9, true)], ..SideEffects::default() };
    let notifications = vec![Notification::new("c", "p").unwrap()];
    let event = |old, new| RowEvent { table: 7, old, new };
    let events = vec![event(None, Some(vec![1])), event(Some(vec![2]), None)];

    let mut replies = vec![
        Reply::Rows(Rows::Remote { count: 2, bytes: vec![3] }),
        Reply::Sequences(effects.clone()),
        Reply::Sequences(SideEffects { notifications, ..effects.clone() }),
        Reply::Sequences(SideEffects { events, ..effects }),
        Reply::RowsRead(2),
        Reply::Progress(RowCounts { group: 2, scanned: 3, written: 4 }),
        Reply::Queued(true),
        Reply::Finished { count: 2, commit: AT },
        Reply::Uncommitted(Box::new(open)),
        Reply::Uncommitted(Box::new(granted.clone())),
        Reply::Uncommitted(Box::new(UncommittedResult {
            intents: vec![Timestamp(5), AT],
            ..granted
        })),
        Reply::NotLeader(NodeId(2)),
        Reply::NeedPlan,
        Reply::SystemRows(vec![vec![(vec![2], 3)], vec![]]),
        Reply::Registered(GRANT),
    ];
    replies.extend(errors().into_iter().map(Reply::Failed));
    replies.extend(shard_replies().into_iter().map(Reply::Shard));
    let replies: Vec<_> = replies.into_iter().map(|reply| (1, reply)).collect();
    let encode = |(flow, reply): &(FlowId, Reply)| encode_reply(*flow, reply);
    assert_golden(include_str!("replies.hex"), &replies, encode, decode_reply);
}
