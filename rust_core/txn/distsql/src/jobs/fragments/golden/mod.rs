//! The messages about fragments keep the bytes of release 0.3.0.

use phantom_base::golden::assert_golden;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, LogIndex, SourceLocation, Timestamp};
use phantom_catalog::Database;
use phantom_functions::catalog::default_format;
use phantom_gateway::TaskId;
use phantom_groups::entry::BoundTable;
use phantom_leader::RepeatedReads;
use phantom_leader::work::{Fence, ShardWork};
use phantom_memory::Meter;
use phantom_types::vector::SearchSettings;
use phantom_types::{EvalContext, SessionFormat, VolatileState};

use super::wire::{Order, Reply, Request};

const TASK: TaskId = TaskId { job: 1, number: 2 };

fn order() -> Order {
    let hnsw = SearchSettings { ef_search: 7, ..SearchSettings::default() };
    Order {
        catalog_version: 3,
        read_ts: Timestamp(4),
        query: vec![5],
        parameters: vec![Some(vec![6]), None],
        eval: EvalContext {
            transaction_time: 5,
            statement_time: 6,
            format: Arc::new(SessionFormat { hnsw, ..default_format() }),
            database: Database::first_name(),
            server_version: phantom_settings::version_text(),
            meter: Meter::default(),
            volatile_state: VolatileState::default(),
        },
        sets: vec![vec![7]],
        split: vec![8],
        driver: 9,
        shard_count: 10,
        workers_max: 11,
        fenced: vec![],
        records_reads: false,
    }
}

fn fence(tables: Vec<BoundTable>) -> (GroupId, ShardWork) {
    let fence = Fence {
        at: Timestamp(6),
        reads: vec![(vec![1], vec![2])],
        skips: vec![(vec![3], vec![4])],
        conflicts: vec![],
        tables,
        records_reads: false,
        repeated_reads: RepeatedReads::default(),
    };
    (GroupId(3), ShardWork::Fence(Box::new(fence)))
}

#[test]
fn requests_keep_their_bytes() {
    let fenced = vec![(GroupId(3), LogIndex(4))];
    let requests = [
        Request::Run(Box::new(order())),
        Request::Run(Box::new(Order { fenced, records_reads: true, ..order() })),
        Request::Credit(3),
        Request::Cancel,
        Request::Fence(vec![fence(vec![]), fence(vec![BoundTable { oid: 7, version: 8 }])]),
    ];
    let requests = requests.map(|request| (TASK, request));
    let encode = |(task, request): &(TaskId, Request)| request.encode(*task);
    assert_golden(include_str!("requests.hex"), &requests, encode, Request::decode);
}

#[test]
fn replies_keep_their_bytes() {
    let mut error = (*Error::internal("m")).clone();
    error.place = SourceLocation::default();
    let replies = [
        Reply::Rows { count: 3, credit: 4, bytes: vec![5] },
        Reply::Summary { workers: 3, task_plan: vec!["scan".into()] },
        Reply::RowsRead(3),
        Reply::Queued(true),
        Reply::Fenced(vec![(GroupId(3), LogIndex(4))]),
        Reply::Reads(vec![(vec![3], vec![4])]),
        Reply::Done,
        Reply::Failed(Error::from_fields(error)),
    ];
    let replies = replies.map(|reply| (TASK, reply));
    let encode = |(task, reply): &(TaskId, Reply)| reply.encode(*task);
    assert_golden(include_str!("replies.hex"), &replies, encode, Reply::decode);
}
