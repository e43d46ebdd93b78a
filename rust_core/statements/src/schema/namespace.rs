//! CREATE, ALTER and DROP SCHEMA. The names of schemas live in the schema whose name is empty.

use phantom_query::catalog::{CatalogSnapshot, Table, Term};

use super::write::Out;
use super::{Extension, TableName, Written};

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
    },
    /// ALTER SCHEMA .. RENAME TO: its name, and the new one.
    Rename([String; 2]),
    /// ALTER SCHEMA .. OWNER TO: its name, and the role.
    SetOwner(String, String),
    /// COMMENT ON SCHEMA: its name and the text. `None` removes the comment.
    Comment(String, Option<String>),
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
    /// CREATE EXTENSION.
    CreateExtension {
        /// The extension.
        extension: &'static Extension,
        /// IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// DROP EXTENSION.
    DropExtension {
        /// The extension.
        extension: &'static Extension,
        /// IF EXISTS.
        if_exists: bool,
    },
}

impl NamespaceChange {
    pub(super) fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE SCHEMA",
            Self::Rename(_) | Self::SetOwner(..) => "ALTER SCHEMA",
            Self::Comment(..) => "COMMENT",
            Self::Drop { .. } => "DROP SCHEMA",
            Self::Clear(_) => "DISCARD TEMP",
            Self::CreateExtension { .. } => "CREATE EXTENSION",
            Self::DropExtension { .. } => "DROP EXTENSION",
        }
    }

    pub(super) fn names(&self) -> Vec<TableName> {
        let names = match self {
            Self::Create { name, .. }
            | Self::Comment(name, _)
            | Self::SetOwner(name, _)
            | Self::Clear(name) => std::slice::from_ref(name),
            Self::Rename(names) => names,
            Self::Drop { names, .. } => names,
            Self::CreateExtension { extension, .. } | Self::DropExtension { extension, .. } => {
                return vec![(String::new(), extension.marker.to_owned())];
            }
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

    /// The tables and sequences in the schemas that are renamed, dropped or emptied.
    pub(super) fn contents<'c>(
        &'c self,
        catalog: &'c CatalogSnapshot,
    ) -> impl Iterator<Item = &'c Table> {
        let schemas = match self {
            Self::Clear(name) => std::slice::from_ref(name),
            _ => self.moved(),
        };
        let inside = catalog.find_any(schemas.iter().cloned().map(Term::Schema));
        inside.into_iter().filter_map(|oid| catalog.table_by_oid(oid)).map(|table| &**table)
    }

    pub(super) fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        match self {
            Self::Create { name, if_not_exists, owner } => {
                let owner = owner.as_ref().and_then(|owner| catalog.role(owner));
                out.encode(("create_schema", name, if_not_exists, owner.map(|role| role.oid)))?;
            }
            Self::Rename([name, new]) => {
                out.array(3)?.str("rename_schema")?.str(name)?.str(new)?;
            }
            Self::SetOwner(name, owner) => {
                let owner = catalog.role(owner).map_or(0, |role| role.oid);
                out.array(4)?.str("own_schema")?.str(name)?.u32(owner)?;
                out.encode(catalog.access_of_schema(name))?;
            }
            Self::Comment(name, text) => {
                out.array(3)?.str("comment_schema")?.str(name)?;
                match text {
                    Some(text) => out.str(text)?,
                    None => out.null()?,
                };
            }
            Self::Drop { names, if_exists, cascades } => {
                out.array(4)?.str("drop_schema")?.array(names.len() as u64)?;
                for name in names {
                    out.str(name)?;
                }
                out.bool(*if_exists)?.bool(*cascades)?;
            }
            Self::Clear(name) => drop(out.array(2)?.str("clear_schema")?.str(name)?),
            Self::CreateExtension { extension, if_not_exists } => {
                out.array(4)?.str("create_extension")?.str(extension.name)?;
                out.str(extension.marker)?.bool(*if_not_exists)?;
            }
            Self::DropExtension { extension, if_exists } => {
                let dependent = extension.dependent(catalog).map(|table| &table.name);
                out.array(4)?.str("drop_extension")?.str(extension.name)?;
                out.bool(*if_exists)?.encode(dependent)?;
            }
        }
        Ok(())
    }
}
