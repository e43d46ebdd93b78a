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
pub mod routes;
pub(super) mod rows;
mod schema;
mod templates;
mod validation;

use minicbor::{Decoder, Encoder};
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Severity, SqlState, sqlstate};
use phantom_catalog::{NO_COLOCATION, Object, Table};
use phantom_ir::bound::Command;
use phantom_leader::catalog::OwnObjects;
use phantom_statement::Planned;
use phantom_statement::schema::message::{Lookup, decode_lookups};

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

/// Decodes an answer: [0, plan] | [1, [[oid, descriptor | null]..], [error..], [step..]?, template?] | [2, error] |
/// [7, [[text | null..]..], [error..]] | [8, program] | [9, look-ups] |
/// [10, output, is streaming, snapshot | null] | [11, end | null, [[text | null..]..]]
///
/// # Errors
/// If the bytes are malformed.
pub fn decode_answer(bytes: &[u8]) -> Result<Answer, minicbor::decode::Error> {
    let mut input = Decoder::new(bytes);
    let fields = input.array()?;
    Ok(match input.u8()? {
        0 => decode_plan(input.bytes()?)?,
        1 => {
            let mut objects = Vec::new();
            for _ in 0..input.array()?.unwrap_or(0) {
                objects.push(decode_object(&mut input)?);
            }
            let notices = decode_notices(&mut input)?;
            let steps = if fields >= Some(4) { input.decode()? } else { Vec::new() };
            let template = if fields >= Some(5) { Some(Box::new(input.decode()?)) } else { None };
            Answer::Change(Decision { objects, notices, steps, template })
        }
        7 => Answer::Called(input.decode()?, decode_notices(&mut input)?),
        8 => Answer::Compiled(input.str()?.to_owned()),
        9 => Answer::Lookups(decode_lookups(input.bytes()?)?),
        10 => {
            let output = input.bytes()?.to_vec();
            let outcome = Outcome::Replicated { output, is_streaming: input.bool()? };
            Answer::Replicated(outcome, input.decode()?)
        }
        11 => Answer::Positions(input.decode()?, input.decode()?),
        2 => Answer::Failed(decode_error(&mut input)?),
        other => {
            return Err(minicbor::decode::Error::message(format!("unknown answer kind {other}")));
        }
    })
}

/// [format, catalog version, [[group, output]]], then the bytes of a distributed plan
fn decode_plan(bytes: &[u8]) -> Result<Answer, minicbor::decode::Error> {
    let mut input = Decoder::new(bytes);
    let has_plan = input.array()? == Some(4);
    let format = input.u32()?;
    let _catalog_version = input.u64()?;
    let fragments = input.array()?.unwrap_or(0);
    if format != PLAN_FORMAT || fragments != 1 {
        let message = format!("unsupported plan: format {format}, {fragments} fragments");
        return Err(minicbor::decode::Error::message(message));
    }
    input.array()?;
    let group = GroupId(input.u64()?);
    input.skip()?;
    let plan = has_plan.then(|| input.bytes().map(<[u8]>::to_vec)).transpose()?;
    Ok(Answer::Plan(Route { group: (group != HERE).then_some(group) }, plan))
}

fn decode_object(
    input: &mut Decoder<'_>,
) -> Result<(u32, Option<Object>), minicbor::decode::Error> {
    input.array()?;
    let oid = input.u32()?;
    if input.datatype()? == minicbor::data::Type::Null {
        input.null()?;
        return Ok((oid, None));
    }
    let object = Object::decode(input.bytes()?);
    let wrong = |error: Error| minicbor::decode::Error::message(error.message.clone());
    Ok((oid, Some(object.map_err(wrong)?)))
}

fn decode_notices(input: &mut Decoder<'_>) -> Result<Vec<Error>, minicbor::decode::Error> {
    let mut notices = Vec::new();
    for _ in 0..input.array()?.unwrap_or(0) {
        let notice = decode_error(input)?;
        // Class 01 is for warnings. An invalid grant (0L) that does not fail its statement is one too.
        let is_warning =
            ["01", "0L"].iter().any(|class| notice.sqlstate.as_str().starts_with(class));
        let severity = if is_warning { Severity::Warning } else { Severity::Notice };
        notices.push(notice.with_severity(severity));
    }
    Ok(notices)
}

/// [SQLSTATE, message, hint], then the detail if there is one, or the detail, position, context and whether it is a refusal
fn decode_error(input: &mut Decoder<'_>) -> Result<Error, minicbor::decode::Error> {
    let fields = input.array()?.unwrap_or(0);
    let code = SqlState::parse(input.str()?).unwrap_or(sqlstate::INTERNAL_ERROR);
    let message = input.str()?.to_owned();
    let error = Error::new(code, message).with_hint(input.str()?);
    let error = if fields > 3 { error.with_detail(input.str()?) } else { error };
    if fields <= 5 {
        return Ok(error);
    }
    let error = error.with_position(input.u32()?).with_context(input.str()?);
    Ok(if fields > 6 && input.bool()? { error.into_refusal() } else { error })
}

pub(super) const WRITES: &str = "writing to a Vec cannot fail";

type Written = Result<(), minicbor::encode::Error<std::convert::Infallible>>;

/// [format, catalog version, command, [[oid, version, colocation set, storage id]..]], then the
/// bytes of the planner's facts if a distributed plan is wanted
pub fn encode_query(planned: &Planned, catalog_version: u64, facts: Option<&[u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let command = match planned.query.command {
        Command::Select => 0,
        Command::Insert(_) => 1,
        Command::Update { .. } | Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_) => {
            2
        }
        Command::Delete => 3,
    };
    let mut write = || -> Written {
        out.array(4 + u64::from(facts.is_some()))?;
        out.u32(PLAN_FORMAT)?.u64(catalog_version)?.u8(command)?;
        // A view over system relations alone is evaluated where those are, so it is not listed.
        let reads_systems = planned.tables.iter().any(|table| table.colocation == NO_COLOCATION);
        let is_read = |table: &&Arc<Table>| !reads_systems || !table.is_view();
        let tables: Vec<_> = planned.tables.iter().filter(is_read).collect();
        out.array(tables.len() as u64)?;
        for table in tables {
            out.array(4)?.u32(table.oid)?.u32(table.version)?;
            out.u32(table.colocation)?.u32(table.storage_id)?;
        }
        facts.map_or(Ok(()), |facts| out.bytes(facts).map(drop))
    };
    write().expect(WRITES);
    bytes
}
