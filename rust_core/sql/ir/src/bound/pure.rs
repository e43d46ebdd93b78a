//! The bound body of a *pure* routine: one that reads no table and no state of its session. It travels inside its
//! query, so it runs wherever the query does, and can compute index entries.

use phantom_base::SqlState;
use phantom_base::sync::Arc;
use phantom_catalog::Event;
use phantom_types::signature::Volatility;

use super::Expr;

/// The function OIDs under which a pure call is encoded, by volatility. The planner needs no more than that.
const OIDS: [(Volatility, u32); 3] =
    [(Volatility::Immutable, 9801), (Volatility::Stable, 9802), (Volatility::Volatile, 9803)];

/// A pure routine. Its expressions read its variables as parameters, of which the arguments are the first.
#[derive(Clone, Debug, PartialEq)]
pub struct Pure {
    /// The routine's OID.
    pub routine: u32,
    /// Whether its last parameter is VARIADIC.
    pub is_variadic: bool,
    /// Its volatility.
    pub volatility: Volatility,
    /// STRICT: a NULL argument gives NULL without a call.
    pub is_strict: bool,
    /// Whether the routine runs under the default formats, and in `zone`. An IMMUTABLE routine may depend on
    /// the session's formats and time zone in spite of its declaration, and every writer must still compute
    /// the same index entries.
    pub ignores_session: bool,
    /// The time zone that its body was bound in, if that is not UTC and may change its result.
    pub zone: Option<phantom_types::TimeZone>,
    /// The number of variables.
    pub slots: u16,
    /// The instructions. Every path ends with `Return` or `Raise`.
    pub code: Vec<PureOp>,
}

/// A BEFORE ROW trigger with a pure body, which the executor runs.
#[derive(Clone, Debug, PartialEq)]
pub struct PureTrigger {
    /// The OID of its table.
    pub table: u32,
    /// The change that fires it.
    pub event: Event,
    /// The trigger's WHEN and its function. This body leaves the row to write in the variables of NEW, and
    /// returns NULL to skip the row.
    pub body: Arc<Pure>,
    /// The first of the variables that hold the columns of OLD, and then those of NEW, as far as the event has them.
    pub first_slot: u16,
    /// The context of errors, from each of these instructions on.
    pub contexts: Vec<(u32, String)>,
}

impl PureTrigger {
    /// Whether it may skip a row.
    pub fn may_skip(&self) -> bool {
        self.body
            .code
            .iter()
            .any(|op| matches!(op, PureOp::Return(value) if *value != Expr::truth(true)))
    }
}

/// An instruction of a pure routine. Those with `to` may continue at that position.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum PureOp {
    /// Assigns a variable.
    Set { slot: u16, value: Expr },
    /// Jumps if `condition IS TRUE` equals `when`.
    Branch { condition: Expr, when: bool, to: u32 },
    /// Assigns the element of the array in slot `array` whose position from 0 is in slot `index`. Jumps if there is none.
    Element { array: u16, index: u16, slot: u16, to: u32 },
    /// Ends the call.
    Return(Expr),
    /// Fails. The values are texts: the message, the detail and the hint.
    Raise(SqlState, Box<[Expr; 3]>),
    /// Begins a block with handlers. An error is stored in the slots `sqlstate` and `sqlerrm`.
    Try { sqlstate: u16, sqlerrm: u16, handlers: Vec<(String, u32)> },
    /// Ends the innermost block without an error.
    EndTry,
    /// Raises the error again that the `Try` with this slot `sqlstate` has caught.
    Reraise(u16),
}

impl Pure {
    /// The OID that stands for it in an encoded query.
    pub fn oid(&self) -> u32 {
        OIDS.iter()
            .find(|(volatility, _)| *volatility == self.volatility)
            .map_or(0, |(_, oid)| *oid)
    }

    /// The volatility that such an OID stands for; `None` for any other function.
    pub fn volatility_of(oid: u32) -> Option<Volatility> {
        OIDS.iter().find(|(_, listed_oid)| *listed_oid == oid).map(|(volatility, _)| *volatility)
    }
}
