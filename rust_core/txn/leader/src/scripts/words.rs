//! Parses the words of leader scripts, and formats replies as text.

use crate::wire;
use phantom_base::sync::Arc;
use phantom_base::{Term, Timestamp};
use phantom_catalog::{Table, layout_of};
use phantom_executor::key_of;
use phantom_groups::entry::BoundTable;
use phantom_mvcc::Mode;
use phantom_mvcc::key::RelationId;
use phantom_types::Datum;

use super::harness::{bound, eval, named, number, table};
use super::{GROUP, OWN, Open};
use crate::catalog::{number_key, schema_value};
use crate::leader::work::{
    Advisory, AdvisoryAsk, Apply, ApplyAction, Call, Expected, Finish, Fragment, Grant, Level,
    NewRow, Origin, Prepare, Query, Reply, Resolution, RowPut, Rows, SessionLocks, ShardWork,
    SortedRows, Staleness, ToLeader, UncommittedResult, Work,
};
use crate::leader::{NoSpace, Refusal, storage_key_of};

/// The options that may precede a request's text.
const OPTIONS: [&str; 11] = [
    "peer=",
    "catalog=",
    "in=",
    "level=",
    "rows=",
    "patience=",
    "of=",
    "held=",
    "beside=",
    "stale=",
    "only=",
];

/// Builds a gateway's request: by value for this node, encoded and decoded for a peer.
pub fn fragment(
    origin: Origin,
    words: &[&str],
    open: Option<Open>,
    held: Option<SessionLocks>,
) -> Fragment {
    let is_option = |word: &&&str| OPTIONS.iter().any(|name| word.starts_with(name));
    let text: Vec<&str> = words[2..].iter().skip_while(is_option).copied().collect();
    let version = named(words, "of").map_or(1, |version| version as u32);
    let work = if let Some(work) = ending(&text, version) {
        work
    } else if let ["ALTER", version] = text.as_slice() {
        Work::WriteRows(altered(version.parse().expect("a version")))
    } else if let ["LOAD", keys @ ..] = text.as_slice() {
        Work::Shard(ShardWork::Apply(Arc::new(load(keys, version)), true))
    } else if let ["ASK", term] = text.as_slice() {
        Work::Ask(Term(term.parse().expect("a term")))
    } else if let ["KEY", key] = text.as_slice() {
        let relation = RelationId::outcomes(phantom_mvcc::key::FIRST_SET);
        Work::WriteRows(vec![RowPut {
            relation: u64::from(relation.set) << 32 | u64::from(relation.number),
            key: key.as_bytes().to_vec(),
            value: Some(Vec::new()),
            expected: Expected::Unused,
        }])
    } else if let ["LOCK" | "LEAVE", ..] = text.as_slice() {
        let beside = named(words, "beside").map(|txn| [txn as u8; 16]);
        Work::Advisory(Advisory { sibling_txn: beside, ask: advisory(&text) })
    } else {
        let planned = bound(&text.join(" "), version);
        let is_point = planned.point.is_some();
        let call = Call::Local { planned, parameters: Arc::from([]) };
        Work::Query(Box::new(Query::new(call, eval(), is_point)))
    };
    let commits = work.ends_transaction();
    let catalog = named(words, "catalog").unwrap_or(1);
    let mut fragment =
        Fragment { flow: origin.flow, ..Fragment::autocommit(GROUP, [7; 16], catalog, work) };
    fragment.session_locks = held;
    fragment.in_term = Term(named(words, "only").unwrap_or_default());
    fragment.staleness = named(words, "stale")
        .map(|ms| Box::new(Staleness { max_ns: Some(ms * 1_000_000), seen: Timestamp::MIN }));
    fragment.lock_timeout_ms = named(words, "patience").unwrap_or_default() as u32;
    if let Some(Open { read_ts, overlay, grant, intents, .. }) = open {
        (fragment.grant, fragment.intents) = (grant, intents.into());
        fragment.txn = [named(words, "in").expect("it is of one") as u8; 16];
        fragment.level = match named(words, "level") {
            Some(1) => Level::RepeatableRead,
            Some(2) => Level::Serializable,
            _ => Level::ReadCommitted,
        };
        let has_snapshot = fragment.level > Level::ReadCommitted;
        (fragment.read_ts, fragment.overlay) = (read_ts.filter(|_| has_snapshot), overlay);
        fragment.finish = if commits { Finish::Commit } else { Finish::Keep };
    }
    if origin.gateway == OWN {
        return fragment;
    }
    let along = wire::RequestParts { tree: true, rows: named(words, "rows") != Some(0) };
    let bytes = wire::encode_work(&fragment, origin.flow, along);
    let ToLeader::Run(fragment) = wire::decode_to_leader(&bytes).expect("work") else {
        panic!("work is read as work");
    };
    fragment
}

/// Parses a step of a commit.
fn ending(text: &[&str], version: u32) -> Option<Work> {
    let tables = vec![BoundTable { oid: table().oid, version }];
    let resolve = |how| Work::Shard(ShardWork::Resolve([number(text, 1) as u8; 16], how));
    Some(match *text.first()? {
        "COMMIT" => Work::Commit(tables),
        word @ ("PREPARE" | "HOLD") => {
            let receipt = Grant { term: Term(1), owner: 1 << 61 | number(text, 1) };
            let prepare =
                Prepare { tables, participants: vec![GROUP], receipt, is_held: word == "HOLD" };
            Work::Shard(ShardWork::Prepare(Box::new(prepare)))
        }
        "DECIDE" => resolve(Resolution::Decided(Timestamp(number(text, 2)))),
        "RESOLVE" => resolve(Resolution::Commit(Timestamp(number(text, 2)))),
        "STATUS" => resolve(Resolution::Status),
        "DISCARD" => resolve(Resolution::DiscardHeld),
        _ => return None,
    })
}

/// A part of a bulk load, with keys and ranges of keys such as `5` and `1..9`.
fn load(keys: &[&str], version: u32) -> Apply {
    let (table, mut rows) = (table(), SortedRows::default());
    for word in keys {
        let (first, last) = word.split_once("..").unwrap_or((word, word));
        for key in first.parse().expect("a key")..=last.parse().expect("a key") {
            let (values, mut row) = ([Datum::Int4(key), Datum::Int4(0)], Vec::new());
            layout_of(&table).encode(&values, &mut row).expect("a short row");
            let key = storage_key_of(&table, &key_of(&table, &values).expect("a short key"));
            rows.push(&[], NewRow { key: &key, row: &row, is_unique: true });
        }
    }
    let tables = vec![BoundTable { oid: table.oid, version }];
    Apply {
        tables,
        then: ApplyAction::WriteIntents,
        inserts: Some(Arc::new(rows)),
        ..Apply::default()
    }
}

/// Parses an advisory lock request.
fn advisory(text: &[&str]) -> AdvisoryAsk {
    let has = |word| text.contains(&word);
    let mode = if has("shared") { Mode::Share } else { Mode::Update };
    let key = text
        .get(1)
        .map(|key| RelationId::advisory(phantom_mvcc::key::FIRST_SET).key(key.as_bytes()));
    match (text.first(), key) {
        (Some(&"LOCK"), Some(key)) => AdvisoryAsk::Take { key, mode, waits: !has("try") },
        (_, key) => {
            let left = key.map(|key| (key, has("shared").then_some(mode)));
            AdvisoryAsk::Leave(left.into_iter().collect())
        }
    }
}

/// The rows of a schema change that follows the version before.
fn altered(version: u32) -> Vec<RowPut> {
    let of = |version| Table { version, ..table() };
    let put = |relation: RelationId, value, expected| RowPut {
        relation: u64::from(relation.set) << 32 | u64::from(relation.number),
        key: number_key(table().oid),
        value: Some(value),
        expected,
    };
    let before = Expected::Row(Some(schema_value(table().oid, version - 1)));
    vec![
        put(RelationId::schema(table().colocation), schema_value(table().oid, version), before),
        put(RelationId::TABLES, of(version).encode(), Expected::Anything),
    ]
}

pub fn refusal(word: &str) -> Refusal {
    match word {
        "not-leader" => Refusal::NotLeader,
        "full" | "leaving" => {
            let is_leaving = word == "leaving";
            Refusal::NoSpace(NoSpace {
                is_leaving,
                local_disk: None,
                full_members: vec!["n2".to_owned()],
            })
        }
        other => panic!("unknown refusal {other}"),
    }
}

pub fn shown(reply: &Reply) -> String {
    match reply {
        Reply::Rows(Rows::Local(batch)) => {
            let rows: Vec<_> = batch.selection().iter().map(|at| batch.row(at)).collect();
            if rows.len() > 3 { format!("{} rows", rows.len()) } else { format!("rows {rows:?}") }
        }
        Reply::Rows(Rows::Remote { count, .. }) => format!("{count} rows, encoded"),
        Reply::Sequences(side_effects) => {
            let drawn = side_effects
                .allocated
                .iter()
                .map(|(sequence, value)| format!("{sequence} at {value}"));
            format!("drawn {}", drawn.collect::<Vec<_>>().join(", "))
        }
        Reply::Finished { count, commit: Timestamp::MIN } => format!("finished {count}"),
        Reply::Finished { count, commit } => format!("finished {count} at {}", commit.0),
        Reply::Failed(error) => format!("failed {} {}", error.sqlstate, error.message),
        Reply::NotLeader(leader) => format!("not the leader, but {leader}"),
        Reply::Queued(is_queued) => format!("queued: {is_queued}"),
        Reply::Progress(counts) => {
            format!("{} rows scanned, {} written", counts.scanned, counts.written)
        }
        Reply::RowsRead(count) => format!("{count} rows read"),
        Reply::Registered(_) => "registered".to_owned(),
        Reply::Shard(reply) => format!("{reply:?}"),
        Reply::NeedPlan => "the plan is needed".to_owned(),
        Reply::SystemRows(rows) => format!("{} spans", rows.len()),
        Reply::Uncommitted(kept) => {
            let seen: Vec<u64> = kept.writes.iter().map(|(_, own)| own.seen.0).collect();
            let UncommittedResult { count, read_ts, .. } = kept.as_ref();
            let locks = if kept.grant.is_some() { ", rows locked" } else { "" };
            let intents: Vec<u64> = kept.intents.iter().map(|at| at.0).collect();
            let intents = match intents.as_slice() {
                [] => String::new(),
                some => format!(", intents at {some:?}"),
            };
            format!("kept {count}, read at {}, written over {seen:?}{locks}{intents}", read_ts.0)
        }
    }
}
