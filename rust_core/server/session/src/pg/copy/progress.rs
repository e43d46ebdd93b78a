//! The progress of a COPY, for `pg_stat_progress_copy`.

use phantom_pg_catalog::progress::{Command, Phase, Progress};
use phantom_statement::Prepared;
use phantom_statement::copy::{Copy, CopyEndpoint};

use super::super::activity::Activity;
use super::super::session::PgSession;

/// The progress with which a COPY starts.
pub(super) fn begin(copy: &Copy) -> Progress {
    let (command, relation) = match &copy.endpoint {
        CopyEndpoint::Table { name: (_, name), need, .. } => {
            (Command::CopyFrom, (need.object, &**name))
        }
        CopyEndpoint::Query(_) => (Command::CopyTo, (0, "")),
    };
    Progress::new(command, relation, Phase::Copying)
}

/// Names the table of a COPY TO, if its query reads only one.
pub(super) fn name_source(progress: &mut Progress, query: &Prepared) {
    if let Some([table]) = query.query().map(|planned| planned.tables.as_slice()) {
        progress.relation = (table.oid, table.name.clone());
    }
}

impl PgSession {
    /// The progress of the COPY that runs, if any.
    pub fn copy_progress(&self) -> Option<&Progress> {
        match (&self.incoming, &self.activity) {
            (Some(incoming), _) => Some(&incoming.progress),
            (None, Activity::CopyingOut(outgoing)) => Some(&outgoing.progress),
            (None, _) => None,
        }
    }
}
