//! Finds the plan for the partitions that an execution needs (`PartitionChoice`).

use crate::driver::plans::{PreparePurpose, is_current};
use crate::driver::slow::Wait;
use crate::driver::state::{PendingStatement, Running};
use crate::driver::{SessionId, Sessions, TxnServices};

/// Returns the statement with that plan, unless it must wait for the binder. An outdated statement gets no plan.
pub(super) fn choose(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
    pending: PendingStatement,
) -> Option<PendingStatement> {
    let Some(choice) = pending.statement.query().and_then(|planned| planned.choice.as_ref()) else {
        return Some(pending);
    };
    let session = &mut sessions.live[id];
    let catalog = sessions.catalogs.of(session);
    if pending.chosen.is_some() || !is_current(&pending.statement, &catalog) {
        return Some(pending);
    }

    let mut selection = choice.select(&pending.parameters, &session.pg.eval());
    if let Some(plan) = choice.plan_for(&mut selection).filter(|plan| is_current(plan, &catalog)) {
        return Some(PendingStatement { chosen: Some(plan), ..pending });
    }

    let running =
        Running::new(Some(pending.statement.clone()), pending.parameters.clone(), pending.is_part);
    session.rebinding = Some(pending);
    session.timing.wait(services.now, Some(Wait::Text));
    sessions.run_next(services, id, running);
    // A newer catalog cannot help, so there is no further try.
    sessions.submit(id, PreparePurpose::Partitions(selection), true);
    None
}
