//! Stand-ins for unit tests. Tests that need the parser are in `rust_core/sql/ddl/tests/it`.

use phantom_base::sync::Arc;
use phantom_functions::catalog::default_format;
use phantom_types::EvalContext;

pub use crate::storage::NoStorage;

pub fn eval() -> EvalContext {
    EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::new(default_format()),
        database: "postgres".into(),
        server_version: "x".into(),
        meter: phantom_memory::Meter::default(),
        volatile_state: phantom_types::VolatileState::default(),
    }
}
