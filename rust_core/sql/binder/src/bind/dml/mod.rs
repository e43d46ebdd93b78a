//! Binds the statements that write rows: INSERT, UPDATE, DELETE and COPY.

mod change;
mod conflict;
pub(super) mod copy;
pub(super) mod insert;
pub(super) mod merge;
mod sequence_order;
