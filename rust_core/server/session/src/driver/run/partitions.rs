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
    begun: PendingStatement,
) -> Option<PendingStatement> {
    let Some(choice) = begun.statement.query().and_then(|it| it.choice.as_ref()) else {
        return Some(begun);
    };
    let session = &mut sessions.live[id];
    let catalog = sessions.catalogs.of(session);
    if begun.chosen.is_some() || !is_current(&begun.statement, &catalog) {
        return Some(begun);
    }

    let mut selection = choice.select(&begun.parameters, &session.pg.eval());
    if let Some(plan) = choice.plan_for(&mut selection).filter(|it| is_current(it, &catalog)) {
        return Some(PendingStatement { chosen: Some(plan), ..begun });
    }

    let running =
        Running::new(Some(begun.statement.clone()), begun.parameters.clone(), begun.is_part);
    session.rebinding = Some(begun);
    session.timing.wait(services.now, Some(Wait::Text));
    sessions.run_next(services, id, running);
    // A newer catalog cannot help, so there is no further try.
    sessions.submit(id, PreparePurpose::Partitions(selection), true);
    None
}
