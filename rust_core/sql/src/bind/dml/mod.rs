//! Binds the statements that write rows: INSERT, UPDATE, DELETE and COPY.

mod change;
mod conflict;
mod copy;
pub(super) mod insert;
mod merge;
