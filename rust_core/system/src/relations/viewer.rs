//! The objects that `information_schema` shows to a role: those that it owns, or has certain privileges on.

use phantom_query::catalog::system::rows::Rows;
use phantom_query::catalog::{Access, CatalogSnapshot, Routine, Table, rights_to};
use phantom_types::Right;

/// Any privilege reveals a relation.
pub const ANY: u16 = u16::MAX;
/// The privileges that reveal a table's constraints and triggers.
pub const BEYOND_SELECT: u16 = !(Right::Select as u16);
/// The privileges that reveal a table's columns.
pub const OF_COLUMNS: u16 =
    Right::Select as u16 | Right::Insert as u16 | Right::Update as u16 | Right::References as u16;

/// The role that reads a view.
#[derive(Clone, Copy)]
pub struct Viewer<'c> {
    catalog: &'c CatalogSnapshot,
    /// `None` for a superuser.
    role: Option<u32>,
}

impl<'c> Viewer<'c> {
    pub fn of(catalog: &'c CatalogSnapshot, rows: &Rows) -> Self {
        Self { catalog, role: rows.role() }
    }

    /// Whether it has the privileges of a role.
    pub fn acts_for(self, other: u32) -> bool {
        self.role.is_none_or(|role| self.catalog.acts_for(role, other))
    }

    pub fn owns(self, access: &Access) -> bool {
        self.acts_for(access.owner)
    }

    /// Whether it owns an object, or has one of the `rights` on it.
    pub fn sees(self, access: &Access, rights: u16) -> bool {
        self.owns(access)
            || self.role.is_some_and(|role| self.catalog.rights_of(role, access, rights) != 0)
    }

    pub fn sees_table(self, table: &Table, rights: u16) -> bool {
        self.sees(&self.catalog.access_of(table), rights & rights_to(table))
    }

    pub fn sees_routine(self, routine: &Routine) -> bool {
        self.sees(&routine.granted_access(), Right::Execute as u16)
    }
}
