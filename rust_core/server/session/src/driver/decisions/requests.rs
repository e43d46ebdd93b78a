//! The bodies of sessions' requests to the control plane. Each variant has the fields of a class in
//! `phantomdb/core/session_events.py`.

use phantom_base::GroupId;
use phantom_base::cbor::named::{self, Bytes, Pairs};
use phantom_groups::entry::TxnId;
use serde::Serialize;

#[derive(Serialize)]
#[serde(untagged)]
pub enum RequestBody<'a> {
    Call {
        function: &'a str,
        role: &'a str,
        database: &'a str,
        arguments: Pairs<'a, &'a str, String>,
    },
    Compile {
        source: &'a str,
    },
    TwoPhase {
        step: &'a str,
        name: &'a str,
        role: u32,
        is_superuser: bool,
        database: u32,
        transaction: Bytes<TxnId>,
        number: i64,
        participants: &'a [GroupId],
    },
    Replication {
        pid: u32,
        role: &'a str,
        database: &'a str,
        is_in_block: bool,
        may_import_snapshot: bool,
        has_other_encoding: bool,
        messages: Vec<(u8, Bytes)>,
    },
    Interrupt {
        status_updates: Vec<Bytes>,
    },
    Positions {
        needs_end: bool,
        has_publications: bool,
    },
}

impl RequestBody<'_> {
    pub fn encode(&self) -> Vec<u8> {
        named::encode(self)
    }
}
