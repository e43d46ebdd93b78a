//! Schema changes that are written as a call of a function, such as `create_distributed_table`.

use phantom_base::{Error, Result, sqlstate};
use phantom_sql::schema::Step;
use phantom_types::{Batch, Datum, TypeId};

use crate::pg::activity::Activity;
use crate::pg::session::PgSession;

/// A transaction's call that splits a shard.
#[derive(Debug, Default)]
pub(in crate::pg) struct SplitCall {
    /// Its result, unless that is void.
    shard_id: Option<i64>,
    is_returned: bool,
}

impl PgSession {
    /// Notes that the running call splits a shard, and will return this id.
    ///
    /// # Errors
    /// `40001` if the call has started again after it returned another id.
    pub fn note_split(&mut self, shard_id: Option<i64>) -> Result<()> {
        let call = self.transaction.split.get_or_insert_default();
        if call.is_returned && call.shard_id != shard_id {
            return Err(Error::new(
                sqlstate::SERIALIZATION_FAILURE,
                "could not serialize access due to a concurrent split",
            ));
        }
        call.shard_id = shard_id;
        Ok(())
    }

    /// Sets the steps of the running schema change, which depend on its arguments and on the newest catalog.
    /// Returns false if the change began without steps, and so can run none.
    pub fn replace_steps(&mut self, new: Vec<Step>) -> bool {
        self.steps.as_mut().map(|steps| steps.added = new).is_some()
    }

    /// Returns the one row of a call that has succeeded.
    pub(super) fn return_call_row(&mut self, activity: &Activity) {
        let shard_id = self.transaction.split.as_mut().and_then(|call| {
            call.is_returned = true;
            call.shard_id
        });
        let (ty, value) = shard_id
            .map_or_else(|| (TypeId::VOID, Datum::text("")), |id| (TypeId::INT8, Datum::Int8(id)));
        let mut row = Batch::with_types(&[ty]);
        row.push_row(&[value]);
        match activity {
            Activity::Running { statement, .. } => {
                let written = self.out.data_rows(&self.settings, &row, 0..1, &[], statement);
                written.expect("every encoding holds digits");
            }
            Activity::Executing(fetch) => self.portals.rest_of(&fetch.portal).put_first(row),
            Activity::Keeping { portal, .. } => self.portals.rest_of(portal).put_first(row),
            Activity::Calling => self.calls.add_row(&row),
            // The call has started again after its row was sent.
            Activity::PreCommit { .. } => {}
            other => unreachable!("{other:?} runs no call"),
        }
    }
}
