//! The memory and work that statements may use.
//!
//! All statements of a node reserve memory from one `Account`. A `Meter` bounds the evaluation of
//! expressions, and operators write the rows that do not fit to `SpillFiles`.

mod account;
mod meter;
mod spill;

pub use account::{Account, QueryMemory, Share};
pub use meter::{Meter, Pace};
pub use spill::{SpillFile, SpillFiles};
