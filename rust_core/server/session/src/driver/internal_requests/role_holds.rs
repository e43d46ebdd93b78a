//! `phantom.hold_role`, which keeps a role from being dropped until the transaction ends.
//!
//! Large objects name roles in ordinary rows, so their functions take the lock that a schema change takes for the
//! roles in its descriptors.

use phantom_leader::work::Work;

use crate::driver::decisions::rows::role_lock;
use crate::driver::{SessionId, Sessions, TxnServices};

/// Requests the lock from the catalog's leader. If the role has changed there, the statement is bound again.
pub(super) fn hold(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    role: u32,
) {
    let catalog = sessions.catalogs.of(&mut sessions.live[id]);
    match role_lock(&catalog, role) {
        Ok(lock) => {
            sessions.send_work(services, id, sessions.catalog.group(), Work::WriteRows(vec![lock]));
        }
        Err(error) => sessions.fail_running(services, id, error),
    }
}
