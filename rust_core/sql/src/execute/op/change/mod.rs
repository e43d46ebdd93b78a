//! What a statement does to rows: INSERT, UPDATE, DELETE, and the locks of FOR UPDATE. Nothing is written
//! or locked here: whoever leads the group does that, with what the statement saw.

mod analyze;
mod enforce;
mod insert;
mod lock;
mod modify;
mod references;

pub(in crate::execute) use analyze::Analyze;
pub(in crate::execute) use enforce::{Enforce, EnforceParts};
pub(in crate::execute) use insert::{InsertParts, InsertRows, NewRows, Taken};
pub(in crate::execute) use lock::{LockRows, LockedRows, PassOver, RowByRow, RowsOf};
pub(in crate::execute) use modify::{Change, Modify, ModifyParts};
pub(in crate::execute) use references::References;
