//! The facts that binding relied on. A kept plan is valid only while they hold.

use std::cell::RefCell;

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Table, UserType};

use crate::prepared::Prepared;
use crate::schema::TableName;

/// The dependencies of a statement, besides the tables that it reads and writes.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Dependencies {
    /// True if the plan must not be cached, for example because a literal such as 'now' was bound.
    pub is_single_use: bool,
    /// True if the statement reads a per-session value, such as the role or the current schema.
    pub asks_session: bool,
    /// True if such a value comes from the search path.
    pub asks_path: bool,
    /// The qualified names that were looked up, and whether each existed.
    pub looked_for: RefCell<Vec<(TableName, bool)>>,
    /// The OIDs that literals name, as `'t'::regclass` does.
    pub named: Vec<u32>,
    /// The enum types that the statement uses.
    pub types: Vec<Arc<UserType>>,
    /// Whether any change of the catalog may change the statement.
    pub follows_catalog: bool,
    /// Whether a change of the session's time zone or formats changes the statement.
    pub follows_formats: bool,
    /// The views that were expanded, and the relations from which a new one derives its columns.
    pub relations: Vec<Arc<Table>>,
    /// See `Prepared::additions`.
    pub additions: u64,
}

impl Dependencies {
    /// Records a user's type, or the element of an array, so that a change of that type invalidates the plan.
    pub fn add_type(&mut self, catalog: &CatalogSnapshot, ty: phantom_types::TypeId) {
        let found = ty.user_type().and_then(|of| catalog.user_type_by_oid(of.0));
        if let Some(found) = found.filter(|found| !self.types.contains(found)) {
            self.types.push(Arc::clone(found));
        }
    }

    /// Adds these dependencies to a statement that was bound in `catalog`.
    pub fn record_in(self, mut prepared: Prepared, catalog: &CatalogSnapshot) -> Prepared {
        prepared.is_single_use |= self.is_single_use;
        prepared.asks_session |= self.asks_session;
        prepared.asks_path |= self.asks_path;
        prepared.looked_for.extend(self.looked_for.into_inner());
        prepared.named.extend(self.named);
        prepared.view_dependencies.extend(self.relations);
        prepared.additions |= self.additions;
        prepared.types.extend(self.types);
        if self.follows_catalog {
            prepared.catalog_version = Some(catalog.version());
        }
        prepared
    }
}
