//! `pg_logical_emit_message`. A message is a system row, so it commits, rolls back and reaches the read of changes
//! like any other. The control plane deletes it afterwards.
//!
//! ```text
//! row   [its key, database, is transactional, prefix, content]      CBOR; a session's keys ascend
//!     | [its key, database, [table..]]        of a commit with schema changes: the tables that its statements wrote
//! ```

use minicbor::bytes::ByteSlice;
use phantom_base::cbor;
use phantom_base::{Error, GroupId, sqlstate};
use phantom_catalog::FIRST_DATABASE;
use phantom_gateway::Input;
use phantom_groups::entry::TxnId;
use phantom_leader::work::{Expected, RowPut, Work};
use phantom_mvcc::key::{FIRST_SET, RelationId};
use phantom_statement::internal_requests::LogicalMessage;
use phantom_types::{Datum, codec};

use crate::driver::state::Stage;
use crate::driver::{SessionId, Sessions, TxnServices};

/// The relation of these rows, as in `phantomdb/control/catalog/keys.py`.
pub const RELATION: RelationId = RelationId { set: FIRST_SET, number: 63 };
/// The limit on a message with its prefix.
const BYTES_MAX: usize = 2 << 20;
/// A message gets its position when it is decoded, and a write must not wait for the decoder.
const NO_POSITION: &str = "pg_logical_emit_message() returns NULL, because a message's position is unknown until it is decoded";

/// The key of a row: as text, and encoded.
pub fn key_of(id: TxnId) -> (String, Vec<u8>) {
    let name = format!("{:032x}", u128::from_be_bytes(id));
    let mut columns = Vec::new();
    codec::key::encode_column(&Datum::text(&name), &mut columns);
    (name, columns)
}

/// Sends a message's row to its leader.
pub(super) fn emit(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    message: &LogicalMessage,
) {
    let LogicalMessage { is_transactional, prefix, content } = message;
    if prefix.len() + content.len() > BYTES_MAX {
        let text = format!("a logical message can have at most {BYTES_MAX} bytes");
        return sessions.fail_running(
            services,
            id,
            Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, text),
        );
    }

    let session = &mut sessions.live[id];
    if !std::mem::replace(&mut session.has_message_warning, true) {
        session.warn(NO_POSITION.to_owned());
    }
    let database = session.pg.settings().other_database().unwrap_or(FIRST_DATABASE);
    let (name, key) = key_of(services.gateway.next_txn(services.leaders));
    let mut row = Vec::new();
    let content: &ByteSlice = content[..].into();
    cbor::append((name, database, is_transactional, prefix, content), &mut row);
    let relation = u64::from(FIRST_SET) << 32 | u64::from(RELATION.number);
    let work = Work::WriteRows(vec![RowPut {
        relation,
        key,
        value: Some(row),
        expected: Expected::Anything,
    }]);

    if *is_transactional {
        return sessions.send_work(services, id, GroupId::ROWS, work);
    }
    session.running.as_mut().expect("a statement is running").stage = Stage::Submitted;
    services.send(Input::Start(session.request(GroupId::ROWS, work)));
}
