//! The changes of a domain's default and constraints.

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Check, Column, Table, UserType};

use super::Step;

/// ALTER DOMAIN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterDomain {
    /// The domain at bind time.
    pub bound: Arc<UserType>,
    /// The tables with columns of it at that time.
    pub users: Vec<Arc<Table>>,
    /// The action.
    pub action: DomainAction,
    /// The steps that check those columns.
    pub steps: Vec<Step>,
}

/// An action on a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DomainAction {
    /// SET DEFAULT, or DROP DEFAULT.
    SetDefault(Option<String>),
    /// SET NOT NULL, or DROP NOT NULL.
    SetNotNull(bool),
    /// ADD CONSTRAINT. The constraint has no OID yet.
    AddCheck(Check),
    /// DROP CONSTRAINT: its name, and IF EXISTS.
    DropCheck(String, bool),
    /// VALIDATE CONSTRAINT.
    Validate(String),
    /// RENAME CONSTRAINT: its name, and the new one.
    RenameCheck(String, String),
    /// COMMENT ON CONSTRAINT: its name, and the text, which is empty for none.
    CommentCheck(String, String),
}

impl AlterDomain {
    /// Whether a column's values, or parts of them, have a domain.
    pub fn is_within(domain: u32, column: &Column, catalog: &CatalogSnapshot) -> bool {
        !column.is_dropped
            && catalog.types_within(column.declared_type()).iter().any(|ty| ty.oid == domain)
    }

    /// The tables with such columns.
    pub fn users_of(domain: u32, catalog: &CatalogSnapshot) -> impl Iterator<Item = &Arc<Table>> {
        catalog.tables().filter(move |table| {
            table.columns.iter().any(|column| Self::is_within(domain, column, catalog))
        })
    }

    /// Whether its steps still cover all columns of the domain.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        catalog.user_type_by_oid(self.bound.oid) == Some(&self.bound)
            && Self::users_of(self.bound.oid, catalog).eq(&self.users)
    }
}
