//! A session's side of PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED.
//!
//! Each ends the session's transaction like a commit, after the same deferred work.

use phantom_base::{Error, Result, sqlstate};
use phantom_statement::TwoPhaseVerb;

use super::activity::{Activity, After};
use super::message::Request;
use super::portals::Lifetime;
use super::session::PgSession;
use super::transaction::{Block, CommandResult};

/// The longest name of a prepared transaction.
const NAME_BYTES_MAX: usize = 199;

/// Begins one of the statements.
///
/// # Errors
/// `25001` for the second phase inside a transaction.
pub(super) fn begin(
    session: &mut PgSession,
    verb: TwoPhaseVerb,
    name: &str,
) -> Result<CommandResult> {
    let block = session.transaction.block;
    if verb != TwoPhaseVerb::Prepare {
        if block != Block::None || session.transaction.is_known_to_driver {
            let message = format!("{} cannot run inside a transaction block", verb.tag());
            return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
        }
    } else if block == Block::Failed {
        session.roll_back();
        session.end_transaction();
        return Ok(("ROLLBACK", false));
    } else if block != Block::Open {
        let message = "there is no transaction in progress";
        session.out.warn(&session.settings, sqlstate::NO_ACTIVE_SQL_TRANSACTION, message);
        if block == Block::None {
            return Ok(("ROLLBACK", false));
        }
    }
    session.transaction.two_phase = Some((verb, name.to_owned()));
    Ok((verb.tag(), true))
}

/// Asks the driver to end a transaction whose deferred work is done, by a commit or by one of the statements.
pub(super) fn request_end(session: &mut PgSession, tag: String, after: After) {
    let request = match session.transaction.two_phase.clone() {
        None => Request::Commit,
        Some((verb, name)) => Request::TwoPhase(verb, name),
    };
    session.ask(request, Activity::Committing { tag, after });
}

/// Refuses to prepare a transaction whose state is bound to its session.
pub(super) fn check(session: &PgSession) -> Result<()> {
    let Some((TwoPhaseVerb::Prepare, name)) = &session.transaction.two_phase else { return Ok(()) };
    if session.portals.values().any(|portal| portal.lifetime == Lifetime::SessionOnceCommitted) {
        return Err(cannot_prepare("created a cursor WITH HOLD"));
    }
    if name.len() > NAME_BYTES_MAX {
        let message = format!("transaction identifier \"{name}\" is too long");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    if session.notifications.mark() > 0 {
        return Err(cannot_prepare("executed LISTEN, UNLISTEN, or NOTIFY"));
    }
    Ok(())
}

/// The error for a transaction that has done something which a prepared one cannot keep.
pub fn cannot_prepare(done: &str) -> Error {
    let message = format!("cannot PREPARE a transaction that has {done}");
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
}
