//! Schema changes that are written as a call of a function, such as `create_distributed_table`.

use phantom_base::{Error, Result, sqlstate};
use phantom_statement::schema::{DistributionChange, Step};
use phantom_types::{Batch, Datum, TypeId};

use crate::pg::activity::Activity;
use crate::pg::session::PgSession;

/// A transaction's call that splits a shard.
#[derive(Debug, Default)]
pub(in crate::pg) struct SplitCall {
    /// The result that the client has, if the call has ended once.
    returned: Option<Datum>,
}

/// Notes the result of the running call, which has just been resolved.
///
/// # Errors
/// `40001` if a split has started again after it returned the id of another shard.
pub fn note_call(session: &mut PgSession, call: &DistributionChange) -> Result<()> {
    if call.function.is_split() {
        let returned = &session.transaction.split.get_or_insert_default().returned;
        if returned.is_some() && *returned != call.result {
            return Err(Error::new(
                sqlstate::SERIALIZATION_FAILURE,
                "could not serialize access due to a concurrent split",
            ));
        }
    }
    if let Some((steps, value)) = session.steps.as_mut().zip(call.result.clone()) {
        steps.result = Some((call.function.result_type(), value));
    }
    Ok(())
}

impl PgSession {
    /// Sets the steps of the running schema change, which depend on its arguments and on the newest catalog.
    /// Returns false if the change began without steps, and so can run none.
    pub fn replace_steps(&mut self, new: Vec<Step>) -> bool {
        self.steps.as_mut().map(|steps| steps.added = new).is_some()
    }

    /// Returns the one row of a call that has succeeded.
    pub(super) fn return_call_row(&mut self, activity: &Activity, result: Option<(TypeId, Datum)>) {
        if let Some(split) = &mut self.transaction.split {
            split.returned = result.clone().map(|(_, value)| value);
        }
        let (ty, value) = result.unwrap_or_else(|| (TypeId::VOID, Datum::text("")));
        let mut row = Batch::with_types(&[ty]);
        row.push_row(&[value]);
        match activity {
            Activity::Running { statement, .. } => {
                let written = self.out.data_rows(&self.settings, &row, 0..1, &[], statement);
                written.expect("every encoding holds ASCII");
            }
            Activity::Executing(fetch) => self.portals.rest_of(&fetch.portal).push(row),
            Activity::Keeping { portal, .. } => self.portals.rest_of(portal).push(row),
            Activity::Calling => self.calls.add_row(&row),
            // The call has started again after its row was sent.
            Activity::PreCommit { .. } => {}
            other => unreachable!("{other:?} runs no call"),
        }
    }
}
