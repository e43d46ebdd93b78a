//! The interpreter of routines and triggers: a state machine that runs inside a session, without I/O.
//!
//! A `Machine` runs one staged statement. It keeps a stack of *frames*, for the statement, the routines that it calls,
//! their statements, and so on. It asks its session for one thing at a time, as an `Action`. Nested statements are
//! ordinary requests of the session, so they get its routing, retries and privilege checks.
//!
//! ```text
//! machine    the stack, and the way of an error through it    statement  the frame of a staged statement
//! host       the session, as the machine sees it              triggers   the AFTER and statement triggers to fire
//! context    bound code, and the budget of a turn             routine    the frame of a routine
//! rows       rows that a frame holds                          code       a loaded routine
//! shortcut   faster forms of the expressions of loops         call       one call of a staged statement
//! actions    the statements of foreign keys                   deferred   the triggers that wait for the commit
//! large_cast the cast of a large value                        built_in   the functions that run statements
//! descriptors  the open large objects                         current_row  the rows of WHERE CURRENT OF
//! locking_cursor  the frame of a cursor that locks rows as they are fetched
//! early_effects   the calls that a locking cursor makes before its rows are fetched
//! ```

mod actions;
mod built_in;
mod call;
mod code;
mod context;
mod current_row;
mod deferred;
mod descriptors;
mod early_effects;
mod host;
mod large_cast;
mod locking_cursor;
mod machine;
mod routine;
mod rows;
mod settings_guard;
mod shortcut;
mod statement;
mod triggers;

pub use built_in::SeededRandom;
pub use code::COUNT_ALL;
pub use context::Cache;
pub use current_row::{CurrentRow, LoopRows};
pub use deferred::{DeferredMark, DeferredTriggers};
pub use descriptors::Descriptors;
pub use early_effects::EarlyCursors;
pub use host::{Action, Finished, Host, Input, OpenedCursor, PausedQuery};
pub use large_cast::LargeCast;
pub use machine::Machine;
pub use rows::{Continuation, Rows, failed_portal};
pub use settings_guard::TextSettings;
pub use statement::StatementShare;
