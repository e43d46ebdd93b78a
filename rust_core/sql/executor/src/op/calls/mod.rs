//! Operators that pause their query for calls that the session runs (`pause`).

mod guarded;
mod triggers;
mod value;

pub(crate) use guarded::Guarded;
pub(crate) use triggers::{BeforeRowTriggers, PureTriggers, TriggerParts};
pub(crate) use value::CallColumn;
