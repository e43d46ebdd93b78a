//! Binds the statements that write rows: INSERT, UPDATE, DELETE and COPY.

mod change;
mod conflict;
pub(super) mod copy;
mod draws;
pub(super) mod insert;
pub(super) mod merge;
