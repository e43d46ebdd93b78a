//! CREATE, ALTER, DROP and COMMENT ON TRIGGER.

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Table, Trigger};

use super::TableName;

/// A change of one trigger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TriggerChange {
    /// The name of its table.
    pub table: TableName,
    /// The table at bind time, if it existed.
    pub bound: Option<Arc<Table>>,
    /// The trigger's name.
    pub name: String,
    /// The action.
    pub action: TriggerAction,
}

/// An action on a trigger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TriggerAction {
    /// CREATE.
    Create {
        /// The trigger, without its OID.
        trigger: Trigger,
        /// OR REPLACE.
        replaces: bool,
    },
    /// RENAME TO.
    Rename(String),
    /// COMMENT ON; `None` removes the comment.
    Comment(Option<String>),
    /// DROP. With IF EXISTS, it has the notice for a missing trigger.
    Drop(Option<String>),
}

impl TriggerChange {
    pub(super) fn tag(&self) -> &'static str {
        match self.action {
            TriggerAction::Create { .. } => "CREATE TRIGGER",
            TriggerAction::Rename(_) => "ALTER TRIGGER",
            TriggerAction::Comment(_) => "COMMENT",
            TriggerAction::Drop(_) => "DROP TRIGGER",
        }
    }

    /// Whether its table is unchanged, and its function still exists.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        let has_function = match &self.action {
            TriggerAction::Create { trigger, .. } => {
                catalog.trigger_function(trigger.function).is_some()
            }
            _ => true,
        };
        has_function && catalog.table(&self.table.0, &self.table.1) == self.bound.as_ref()
    }
}
