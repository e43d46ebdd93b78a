//! Operators for INSERT, UPDATE, DELETE and FOR UPDATE. They only collect writes and locks, which
//! the group's leader validates and applies.

mod analyze;
mod enforce;
mod insert;
mod lock;
mod modify;
mod references;
mod returning;
mod several;

pub(in crate::execute) use analyze::Analyze;
pub(in crate::execute) use enforce::{Enforce, EnforceParts};
pub(in crate::execute) use insert::{InsertParts, InsertRows, NewRows, Taken};
pub(in crate::execute) use lock::{LockRows, LockedRows, PassOver, RowByRow, RowsOf};
pub(in crate::execute) use modify::{Change, Modify, ModifyParts};
pub(in crate::execute) use references::References;
pub(in crate::execute) use returning::Returning;
pub(in crate::execute) use several::{Part, SeveralWrites};
