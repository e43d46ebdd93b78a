//! Schema changes that are written as a call of a function, such as `create_distributed_table`.

use phantom_sql::schema::Step;
use phantom_types::{Batch, Datum, TypeId};

use crate::pg::activity::Activity;
use crate::pg::session::PgSession;

impl PgSession {
    /// Sets the steps of the running schema change, which depend on its arguments and on the newest catalog.
    /// Returns false if the change began without steps, and so can run none.
    pub fn replace_steps(&mut self, new: Vec<Step>) -> bool {
        self.steps.as_mut().map(|steps| steps.added = new).is_some()
    }

    /// Returns the one row of a call that has succeeded.
    pub(super) fn return_void(&mut self, activity: &Activity) {
        let mut row = Batch::with_types(&[TypeId::VOID]);
        row.push_row(&[Datum::text("")]);
        match activity {
            Activity::Running { statement, .. } => {
                let written = self.out.data_rows(&self.settings, &row, 0..1, &[], statement);
                written.expect("every encoding holds an empty value");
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
