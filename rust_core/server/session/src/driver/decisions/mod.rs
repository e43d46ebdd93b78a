//! Requests from sessions to the control plane, and its answers, as CBOR.
//!
//! ```text
//! routes  cached routes of queries          schema        schema changes
//! rows    the catalog rows that they write  distribution  calls that distribute a table
//! calls   functions that the control plane runs
//! change  the stages of a schema change
//! lookups catalog look-ups of delegated statements
//! colocation  tables that join a colocation during its split
//! cursors changes that open cursors forbid
//! templates  the copy of a database
//! replication  replication connections, and the positions of slots
//! ```

mod backfill;
pub(super) mod builds;
mod calls;
pub mod change;
mod collations;
pub(super) mod colocation;
mod cursors;
mod distribution;
pub(super) mod homes;
mod key_types;
pub(super) mod lookups;
mod privileges;
pub(super) mod replication;
mod requests;
pub mod routes;
pub(super) mod rows;
mod schema;
mod templates;
mod validation;

use minicbor::bytes::ByteSlice;
use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Malformed, Read, named};
use phantom_base::{Error, GroupId, Severity, SqlState, sqlstate};
use phantom_catalog::{NO_COLOCATION, Object};
use phantom_ir::bound::Command;
use phantom_leader::catalog::OwnObjects;
use phantom_statement::Planned;
use phantom_statement::schema::message::Lookup;

pub(super) use self::requests::RequestBody;
use self::routes::Route;
use crate::pg::Outcome;

/// The version of the planner's input and output format.
const PLAN_FORMAT: u32 = 2;

/// The group id by which the control plane routes a query to the session's own node.
const HERE: GroupId = GroupId(0);

/// A request for a decision of the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionEvent {
    /// The event's id, which the answer repeats.
    pub id: u64,
    /// `plan`, `schema`, `call`, `prefixes`, `two_phase`, `compile`, `replication`, `interrupt`, `release` or
    /// `positions`.
    pub kind: &'static str,
    /// The request, as CBOR.
    pub body: Vec<u8>,
}

/// The control plane's decision on a schema change.
pub struct Decision {
    /// The new descriptors of changed objects; `None` if dropped.
    objects: OwnObjects,
    /// Notices for the client.
    notices: Vec<Error>,
    /// The statements that repeat the change on partitions.
    steps: Vec<String>,
    /// Set if the objects are a new database and its copied contents.
    template: Option<Box<templates::TemplateCopy>>,
}

/// A decision of the control plane.
pub enum Answer {
    /// The route of a query, and its distributed plan if that was requested.
    Plan(Route, Option<Vec<u8>>),
    /// The result of a schema change.
    Change(Decision),
    /// The look-ups without which a delegated statement cannot be decided.
    Lookups(Vec<Lookup>),
    /// The rows that a function returns, and notices for the client.
    Called(calls::TextRows, Vec<Error>),
    /// The program of a DO.
    Compiled(String),
    /// The output of a replication connection, and a snapshot for its transaction.
    Replicated(Outcome, Option<String>),
    /// The end of the journal if there are logical slots, and their rows in the views.
    Positions(Option<i64>, calls::TextRows),
    /// The request was refused.
    Failed(Error),
}

/// See `Answer`, and the methods of `Node` that call `resume` in `phantomdb/core/node.py`.
#[derive(Decode)]
#[cbor(flat)]
enum SentAnswer<'a> {
    /// A `SentPlan`.
    #[n(0)]
    Plan(#[b(0)] &'a ByteSlice),
    #[n(1)]
    Change {
        #[b(0)]
        descriptors: Vec<(u32, Option<&'a ByteSlice>)>,
        #[b(1)]
        notices: Vec<SentError<'a>>,
        #[cbor(n(2), default)]
        steps: Vec<String>,
        #[n(3)]
        template: Option<Box<templates::TemplateCopy>>,
    },
    #[n(2)]
    Failed(#[b(0)] SentError<'a>),
    #[n(7)]
    Called(#[n(0)] calls::TextRows, #[b(1)] Vec<SentError<'a>>),
    #[n(8)]
    Compiled(#[n(0)] String),
    #[n(9)]
    Lookups(#[b(0)] &'a ByteSlice),
    /// The output, whether the connection streams, and the snapshot.
    #[n(10)]
    Replicated(#[b(0)] &'a ByteSlice, #[n(1)] bool, #[n(2)] Option<String>),
    #[n(11)]
    Positions(#[n(0)] Option<i64>, #[n(1)] calls::TextRows),
}

#[derive(Decode)]
struct SentPlan<'a> {
    #[n(0)]
    format: u32,
    /// The group and the output of the only fragment. The catalog's version precedes it.
    #[n(2)]
    fragments: [(GroupId, u8); 1],
    #[b(3)]
    distributed: Option<&'a ByteSlice>,
}

/// An error or a notice.
#[derive(Decode)]
struct SentError<'a> {
    #[n(0)]
    sqlstate: &'a str,
    #[n(1)]
    message: &'a str,
    #[n(2)]
    hint: &'a str,
    #[cbor(n(3), default)]
    detail: &'a str,
    #[cbor(n(4), default)]
    position: u32,
    #[cbor(n(5), default)]
    context: &'a str,
    #[cbor(n(6), default)]
    is_refusal: bool,
}

impl SentError<'_> {
    fn to_error(&self) -> Error {
        let code = SqlState::parse(self.sqlstate).unwrap_or(sqlstate::INTERNAL_ERROR);
        let error = Error::new(code, self.message).with_hint(self.hint).with_detail(self.detail);
        let error = error.with_position(self.position).with_context(self.context);
        if self.is_refusal { error.into_refusal() } else { error }
    }

    fn to_notice(&self) -> Error {
        // Class 01 is for warnings. An invalid grant (0L) that does not fail its statement is one too.
        let notice = self.to_error();
        let is_warning =
            ["01", "0L"].iter().any(|class| notice.sqlstate.as_str().starts_with(class));
        notice.with_severity(if is_warning { Severity::Warning } else { Severity::Notice })
    }
}

/// Decodes an answer.
///
/// # Errors
/// If the bytes are malformed.
pub fn decode_answer(bytes: &[u8]) -> Read<Answer> {
    let to_notices = |sent: &[SentError<'_>]| sent.iter().map(SentError::to_notice).collect();
    Ok(match minicbor::decode(bytes)? {
        SentAnswer::Plan(plan) => decode_plan(plan)?,
        SentAnswer::Change { descriptors, notices, steps, template } => {
            let objects = descriptors.into_iter().map(decode_object).collect::<Read<_>>()?;
            Answer::Change(Decision { objects, notices: to_notices(&notices), steps, template })
        }
        SentAnswer::Failed(error) => Answer::Failed(error.to_error()),
        SentAnswer::Called(rows, notices) => Answer::Called(rows, to_notices(&notices)),
        SentAnswer::Compiled(program) => Answer::Compiled(program),
        SentAnswer::Lookups(lookups) => Answer::Lookups(named::decode(lookups)?),
        SentAnswer::Replicated(output, is_streaming, snapshot) => {
            let output = output.to_vec();
            Answer::Replicated(Outcome::Replicated { output, is_streaming }, snapshot)
        }
        SentAnswer::Positions(end, rows) => Answer::Positions(end, rows),
    })
}

fn decode_plan(bytes: &[u8]) -> Read<Answer> {
    let SentPlan { format, fragments: [(group, _)], distributed } = minicbor::decode(bytes)?;
    cbor::ensure(format == PLAN_FORMAT, "unsupported format of a plan")?;
    let route = Route { group: (group != HERE).then_some(group) };
    Ok(Answer::Plan(route, distributed.map(|plan| plan.to_vec())))
}

fn decode_object((oid, descriptor): (u32, Option<&ByteSlice>)) -> Read<(u32, Option<Object>)> {
    let object = descriptor.map(|bytes| Object::decode(bytes)).transpose();
    Ok((oid, object.map_err(|error| Malformed::message(&error.message))?))
}

/// Encodes a request for the program of a DO.
pub fn encode_compile(source: &str) -> Vec<u8> {
    RequestBody::Compile { source }.encode()
}

/// A request for a plan.
#[derive(Encode)]
struct SentQuery<'a> {
    #[n(0)]
    format: u32,
    #[n(1)]
    catalog_version: u64,
    #[n(2)]
    command: u8,
    /// The OID, the version, the colocation set and the storage id of each table.
    #[n(3)]
    tables: Vec<(u32, u32, u32, u32)>,
    #[n(4)]
    facts: Option<&'a ByteSlice>,
}

/// Encodes a request for a query's route. With the planner's `facts`, a distributed plan is wanted too.
pub fn encode_query(planned: &Planned, catalog_version: u64, facts: Option<&[u8]>) -> Vec<u8> {
    let command = match planned.query.command {
        Command::Select => 0,
        Command::Insert(_) => 1,
        Command::Update { .. } | Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_) => {
            2
        }
        Command::Delete => 3,
    };

    // A view over system relations alone is evaluated where those are, so it is not listed.
    let reads_system_relations =
        planned.tables.iter().any(|table| table.colocation == NO_COLOCATION);
    let tables = planned.tables.iter().filter(|table| !reads_system_relations || !table.is_view());
    let tables = tables
        .map(|table| (table.oid, table.version, table.colocation, table.storage_id))
        .collect();
    let facts = facts.map(Into::into);
    cbor::encode(SentQuery { format: PLAN_FORMAT, catalog_version, command, tables, facts })
}
