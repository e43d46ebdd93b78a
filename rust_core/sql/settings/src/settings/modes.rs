//! The `transaction_` settings, and the point after which a transaction may no longer change them.

use phantom_base::{Error, Result, sqlstate};

use super::constraints::Constraints;
use super::known::IDEMPOTENCY_KEY;

/// The hint of an error that the listener for readers gives, as a standby would.
pub const READ_LISTENER_HINT: &str =
    "This address is for readers. Connect to the --listen-pg address of any node.";

/// The `transaction_` settings: those of one transaction, which begins with the defaults.
#[derive(Clone, Debug, Default)]
pub(super) struct Modes {
    /// The isolation level; `None` means the built-in default.
    pub(super) isolation: Option<String>,
    pub(super) is_read_only: bool,
    /// Whether no statement can end the read-only mode, as on a standby.
    pub(super) is_always_read_only: bool,
    pub(super) is_deferrable: bool,
    pub(super) constraints: Constraints,
    pub(super) progress: TransactionProgress,
}

/// A transaction's progress, which decides whether its modes can still change.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TransactionProgress {
    pub(super) has_queried: bool,
    pub(super) has_written: bool,
    /// Whether it has savepoints.
    pub(super) is_nested: bool,
}

impl Modes {
    pub(super) fn show(&self, lower: &str) -> Option<String> {
        let on_or_off = |is_on| Some(if is_on { "on" } else { "off" }.to_owned());
        match lower {
            "transaction_isolation" => self.isolation.clone(),
            "transaction_read_only" => on_or_off(self.is_read_only || self.is_always_read_only),
            "transaction_deferrable" => on_or_off(self.is_deferrable),
            _ => None,
        }
    }

    /// # Errors
    /// `25001` for a value that can be set only before the transaction's first query.
    pub(super) fn check_still_settable(&self, lower: &str, value: &str) -> Result<()> {
        let isolation = self.isolation.as_deref().unwrap_or("read committed");
        let TransactionProgress { has_queried, has_written, is_nested } = self.progress;
        let message = match lower {
            // A retry would repeat the writes that were made before the key was set.
            IDEMPOTENCY_KEY if has_written => {
                "phantom.idempotency_key must be set before the transaction writes"
            }
            "transaction_read_only" if value != "on" && self.is_always_read_only => {
                let message = "cannot set transaction read-write mode during recovery";
                let error = Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message);
                return Err(error.with_hint(READ_LISTENER_HINT));
            }
            _ if !has_queried && !is_nested => return Ok(()),
            "transaction_isolation" if value == isolation => return Ok(()),
            "transaction_isolation" if has_queried => {
                "SET TRANSACTION ISOLATION LEVEL must be called before any query"
            }
            "transaction_isolation" => {
                "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction"
            }
            "transaction_read_only" if value == "on" || !self.is_read_only => return Ok(()),
            "transaction_read_only" if is_nested => {
                "cannot set transaction read-write mode inside a read-only transaction"
            }
            "transaction_read_only" => "transaction read-write mode must be set before any query",
            "transaction_deferrable" if is_nested => {
                "SET TRANSACTION [NOT] DEFERRABLE cannot be called within a subtransaction"
            }
            "transaction_deferrable" => {
                "SET TRANSACTION [NOT] DEFERRABLE must be called before any query"
            }
            _ => return Ok(()),
        };
        Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message))
    }

    /// Stores a validated value. Returns whether the setting is a transaction mode.
    pub(super) fn set(&mut self, lower: &str, value: &str) -> bool {
        match lower {
            "transaction_isolation" => self.isolation = Some(value.to_owned()),
            "transaction_read_only" => self.is_read_only = value == "on",
            "transaction_deferrable" => self.is_deferrable = value == "on",
            _ => return false,
        }
        true
    }
}
