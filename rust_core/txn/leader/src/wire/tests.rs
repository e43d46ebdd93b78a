//! Damaged messages are refused.

use crate::leader::work::{
    Advisory, AdvisoryAsk, Apply, ApplyAction, Call, Expected, Finish, Fragment, Grant, Level,
    NewRow, Query, RowPut, SessionLocks, ShardWork, SortedRows, TableLocks, TableStep, ToLeader,
    Work,
};
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Random, SeededRandom, Term, Timestamp};
use phantom_functions::catalog::default_format;
use phantom_groups::entry::BoundTable;
use phantom_mvcc::{Mode, Overlay};
use phantom_types::{Datum, EvalContext};

use super::*;

fn run() -> ToLeader {
    let eval = EvalContext {
        transaction_time: 5,
        statement_time: 6,
        format: Arc::new(default_format()),
        database: Arc::from("postgres"),
        server_version: Arc::from("x"),
        meter: phantom_memory::Meter::default(),
        volatile_state: phantom_types::VolatileState::default(),
    };
    let call = Call::Remote {
        hash: 1 << 100,
        tree: Some(Arc::from([1, 2, 3].as_slice())),
        parameters: encode_values(&[Datum::Int4(5), Datum::Null]),
    };
    let work = Work::Query(Box::new(Query::new(call, eval, true)));
    ToLeader::Run(Fragment { flow: 7, ..Fragment::autocommit(GroupId(2), [3; 16], 9, work) })
}

/// Advisory lock messages of a session that already holds some.
fn advisory() -> [ToLeader; 6] {
    let left = vec![(vec![1], None), (vec![2], Some(Mode::Share))];
    let take = AdvisoryAsk::Take { key: vec![1], mode: Mode::Update, waits: true };
    let run = |beside, ask| {
        let work = Work::Advisory(Advisory { sibling_txn: beside, ask });
        let held = SessionLocks {
            group: GroupId(2),
            txn: [5; 16],
            grant: Grant { term: Term(3), owner: 4 },
        };
        let fragment = Fragment::autocommit(GroupId(2), [3; 16], 9, work);
        let pid = u32::from(fragment.txn[0]);
        ToLeader::Run(Fragment { finish: Finish::Keep, pid, session_locks: Some(held), ..fragment })
    };
    let leave = run(Some([4; 16]), AdvisoryAsk::Leave(left.clone()));
    let (keys, step) = (vec![vec![1], vec![2]], TableStep::Drain(Timestamp(6)));
    [
        run(None, take),
        run(None, AdvisoryAsk::Tables(TableLocks { keys, mode: Mode::Update, step })),
        leave,
        ToLeader::Leave(GroupId(2), [3; 16], left),
        ToLeader::Undo(GroupId(2), [3; 16], 9),
        ToLeader::Confirm(9),
    ]
}

/// A part of a transaction, its commit, and a part whose leader has its rows.
fn parts() -> [ToLeader; 4] {
    let mut overlay = Overlay::default();
    overlay.write(vec![1], Some(Arc::from([2, 3].as_slice())), Timestamp(4));
    overlay.write(vec![2], None, Timestamp(5));
    let ToLeader::Run(run) = run() else { unreachable!("it runs something") };
    let part = Fragment {
        level: Level::Serializable,
        read_ts: Some(Timestamp(6)),
        finish: Finish::Keep,
        overlay: Arc::new(overlay),
        grant: Some(Grant { term: Term(3), owner: 1 << 61 }),
        ..run
    };
    let work = Work::Commit(vec![BoundTable { oid: 7, version: 1 }]);
    let commit = Fragment { finish: Finish::Commit, work, ..part.clone() };
    let known = Fragment { overlay: Arc::default(), overlay_revision: Some(2), ..part.clone() };
    let intents = Arc::from([5, 6]);
    let known = Fragment { lock_timeout_ms: 5, grant: None, intents, ..known };
    let put = RowPut { relation: 9, key: vec![1], value: None, expected: Expected::Unused };
    let key = Fragment { work: Work::WriteRows(vec![put]), ..part.clone() };
    [part, commit, known, key].map(ToLeader::Run)
}

/// A part of a bulk load with these keys.
fn load(keys: [&[u8]; 2]) -> ToLeader {
    let mut rows = SortedRows::default();
    for key in keys {
        rows.push(&[], NewRow { key, row: b"row", is_unique: true });
    }
    let apply =
        Apply { then: ApplyAction::WriteIntents, inserts: Some(rows.into()), ..Apply::default() };
    let work = Work::Shard(ShardWork::Apply(apply.into(), true));
    ToLeader::Run(Fragment::autocommit(GroupId(2), [3; 16], 9, work))
}

#[test]
fn the_rows_of_a_load_must_be_sorted() {
    assert!(decode_to_leader(&encode_to_leader(&load([b"b", b"a"]), true)).is_err());
}

#[test]
fn damaged_bytes_are_refused_without_a_panic() {
    let sent = parts().into_iter().chain([run()]).chain(advisory());
    let sent: Vec<_> = sent.map(|message| encode_to_leader(&message, true)).collect();
    let mut random = SeededRandom::new(1);
    for _ in 0..60_000 {
        let mut damaged = sent[random.below(7) as usize].clone();
        let at = random.below(damaged.len() as u64) as usize;
        damaged[at] = random.next_u64() as u8;
        damaged.truncate(random.below(damaged.len() as u64 + 1) as usize);
        let _ = decode_to_leader(&damaged);
        let _ = decode_reply(&damaged);
    }
}
