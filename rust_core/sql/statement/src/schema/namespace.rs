//! CREATE, ALTER and DROP SCHEMA. The names of schemas live in the schema whose name is empty.

use phantom_catalog::{CatalogSnapshot, Table, Term};

use super::{Step, TableName};

/// A change of SQL schemas, or namespaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamespaceChange {
    /// CREATE SCHEMA.
    Create {
        /// Its name.
        name: String,
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// The role of AUTHORIZATION.
        owner: Option<String>,
        /// The statements that create its objects.
        elements: Vec<Step>,
    },
    /// ALTER SCHEMA .. RENAME TO: its name, and the new one.
    Rename([String; 2]),
    /// ALTER SCHEMA .. OWNER TO: its name, and the role.
    SetOwner(String, String),
    /// DROP SCHEMA.
    Drop {
        /// The names to drop.
        names: Vec<String>,
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE: also drops their contents.
        cascades: bool,
    },
    /// DISCARD TEMP: empties the session's temporary schema, which itself remains.
    Clear(String),
}

impl NamespaceChange {
    pub(super) fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE SCHEMA",
            Self::Rename(_) | Self::SetOwner(..) => "ALTER SCHEMA",
            Self::Drop { .. } => "DROP SCHEMA",
            Self::Clear(_) => "DISCARD TEMP",
        }
    }

    pub(super) fn names(&self) -> Vec<TableName> {
        let names = match self {
            Self::Create { name, .. } | Self::SetOwner(name, _) | Self::Clear(name) => {
                std::slice::from_ref(name)
            }
            Self::Rename(names) => names,
            Self::Drop { names, .. } => names,
        };
        names.iter().map(|name| (String::new(), name.clone())).collect()
    }

    /// The schemas whose tables change with them. No other transaction may create a table there
    /// meanwhile.
    pub(super) fn moved(&self) -> &[String] {
        match self {
            Self::Rename(names) => names.get(..1).unwrap_or_default(),
            Self::Drop { names, .. } => names,
            // No other session creates objects in a temporary schema.
            _ => &[],
        }
    }

    /// The tables and sequences in the schemas that are renamed, dropped or emptied, and the tables of their statistics objects.
    pub(super) fn contents<'c>(
        &'c self,
        catalog: &'c CatalogSnapshot,
    ) -> impl Iterator<Item = &'c Table> {
        let schemas = match self {
            Self::Clear(name) => std::slice::from_ref(name),
            _ => self.moved(),
        };
        let terms = schemas
            .iter()
            .flat_map(|schema| [Term::Schema(schema.clone()), Term::StatisticsIn(schema.clone())]);
        let inside = catalog.find_any(terms);
        inside.into_iter().filter_map(|oid| catalog.table_by_oid(oid)).map(|table| &**table)
    }
}
