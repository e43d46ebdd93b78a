//! The aggregates of users.
//!
//! Each is a routine whose generated body *folds* an array of its group's values. A call collects that array with
//! `array_agg`, so DISTINCT, ORDER BY, FILTER, windows and shards need nothing more.

use minicbor::{Decode, Encode};

/// The clauses of CREATE AGGREGATE.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UserAggregate {
    /// STYPE, as the OID of a type that may be polymorphic.
    #[n(0)]
    pub state_type: u32,
    /// The OID of SFUNC.
    #[n(1)]
    pub transition: u32,
    /// The OID of FINALFUNC, or 0.
    #[n(2)]
    pub finish: u32,
    /// INITCOND.
    #[n(3)]
    pub initial: Option<String>,
    /// `FINALFUNC_EXTRA`: the final function also gets a NULL for each argument.
    #[n(4)]
    pub has_extra_arguments: bool,
}
