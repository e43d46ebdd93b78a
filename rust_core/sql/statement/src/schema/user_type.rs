//! CREATE TYPE, and ALTER, DROP and COMMENT ON TYPE. Types share a namespace with
//! tables.

use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{CatalogSnapshot, Check, Column, Object, Table, Term, UserType};
use phantom_types::FIRST_USER_OID;

use super::{Action, AlterDomain, SchemaChange, TableName};

/// A change of enumerated types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserTypeChange {
    /// The qualified names of the types.
    pub names: Vec<TableName>,
    /// The names as written in the statement, for errors.
    pub specified: Vec<String>,
    /// The action.
    pub action: UserTypeAction,
    /// Whether the statement says DOMAIN instead of TYPE.
    pub says_domain: bool,
}

/// An action on enum types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserTypeAction {
    /// CREATE, with the labels in their order.
    Create(Vec<String>),
    /// CREATE TYPE .. AS (..), with the attributes.
    CreateComposite(Vec<Column>),
    /// ALTER TYPE of attributes: all of them before, and all after.
    SetAttributes([Vec<Column>; 2]),
    /// CREATE DOMAIN: the base type with its default and NOT NULL, and the CHECK constraints.
    CreateDomain(Box<Column>, Vec<Check>),
    /// ALTER DOMAIN of the default or the constraints.
    AlterDomain(Box<AlterDomain>),
    /// ADD VALUE.
    AddLabel {
        /// Its text.
        label: String,
        /// BEFORE or AFTER: the neighbouring label, and true for AFTER.
        beside: Option<(String, bool)>,
        /// IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// RENAME VALUE: the label, and its new text.
    RenameLabel([String; 2]),
    /// RENAME TO.
    Rename(String),
    /// SET SCHEMA.
    SetSchema(String),
    /// OWNER TO.
    SetOwner(String),
    /// COMMENT ON; `None` removes the comment.
    Comment(Option<String>),
    /// DROP.
    Drop {
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE: also drops the columns of these types.
        cascades: bool,
    },
}

impl UserTypeChange {
    pub(super) fn tag(&self) -> &'static str {
        match &self.action {
            UserTypeAction::Create(_) | UserTypeAction::CreateComposite(_) => "CREATE TYPE",
            UserTypeAction::Comment(_) => "COMMENT",
            UserTypeAction::AlterDomain(alter)
                if matches!(alter.action, super::DomainAction::CommentCheck(..)) =>
            {
                "COMMENT"
            }
            UserTypeAction::CreateDomain(..) => "CREATE DOMAIN",
            UserTypeAction::Drop { .. } if self.says_domain => "DROP DOMAIN",
            UserTypeAction::Drop { .. } => "DROP TYPE",
            _ if self.says_domain => "ALTER DOMAIN",
            _ => "ALTER TYPE",
        }
    }

    /// The change of a domain's default or constraints, if it is one.
    pub(super) fn of_domain(&self) -> Option<&AlterDomain> {
        match &self.action {
            UserTypeAction::AlterDomain(alter) => Some(alter),
            _ => None,
        }
    }

    /// Whether it concerns all columns of its types: it drops the types, or changes a domain's rules.
    fn reaches_columns(&self) -> bool {
        matches!(
            self.action,
            UserTypeAction::Drop { .. }
                | UserTypeAction::AlterDomain(_)
                | UserTypeAction::SetAttributes(..)
        )
    }

    /// The type's new name, if the change gives it one.
    pub(super) fn new_name(&self) -> Option<TableName> {
        let (schema, name) = self.names.first()?;
        match &self.action {
            UserTypeAction::Create(_)
            | UserTypeAction::CreateComposite(_)
            | UserTypeAction::CreateDomain(..) => Some((schema.clone(), name.clone())),
            UserTypeAction::Rename(new) => Some((schema.clone(), new.clone())),
            UserTypeAction::SetSchema(new) if new != schema => Some((new.clone(), name.clone())),
            _ => None,
        }
    }

    /// The names to look up: the types, then the new name both as a type and as a relation.
    pub(super) fn names(&self) -> Vec<TableName> {
        let of_type = |(schema, name): &TableName| (UserType::names_of(schema), name.clone());
        let mut names: Vec<TableName> = self.names.iter().map(of_type).collect();
        if let Some(new) = self.new_name() {
            names.push(of_type(&new));
            names.push(new);
        }
        names
    }

    /// The types whose columns it reaches. No other transaction may create a column of one meanwhile.
    pub(super) fn locked<'c>(
        &self,
        catalog: &'c CatalogSnapshot,
    ) -> impl Iterator<Item = &'c UserType> {
        let reaches = self.reaches_columns();
        let found = self.names.iter().filter_map(|(schema, name)| catalog.user_type(schema, name));
        catalog.types_depending_on(found.filter(|_| reaches).map(|ty| ty.oid).collect()).into_iter()
    }
}

impl SchemaChange {
    /// The objects that the change locks before it looks for dependents: affected schemas,
    /// dropped types and roles, and changed routines.
    pub fn objects_to_lock(&self, catalog: &CatalogSnapshot) -> Vec<Object> {
        let schemas = self.moved_schemas().iter().filter_map(|name| catalog.namespace(name));
        let schemas = schemas.map(|schema| (**schema).clone().into());
        let types: Vec<&UserType> = match self {
            Self::UserType(change) => change.locked(catalog).collect(),
            _ => Vec::new(),
        };
        let routines = self.named_routines(catalog).into_iter().filter(|_| self.takes_first());
        let routines = routines.map(|routine| (**routine).clone().into());
        let roles = self.dropped_roles().iter().filter_map(|name| catalog.role(name));
        let roles =
            roles.filter(|role| role.oid >= FIRST_USER_OID).map(|role| (**role).clone().into());
        let owned = if let Self::Delegated(statement) = self {
            statement.locked(catalog)
        } else {
            Vec::new()
        };
        schemas
            .chain(types.into_iter().map(|ty| ty.clone().into()))
            .chain(routines)
            .chain(roles)
            .chain(owned)
            .collect()
    }

    pub(super) fn dropped_roles(&self) -> &[String] {
        match self {
            Self::Delegated(statement) => &statement.dropped_roles,
            _ => &[],
        }
    }

    /// Whether `objects_to_lock` can return any object.
    pub fn takes_first(&self) -> bool {
        let has_types = matches!(self, Self::UserType(change) if change.reaches_columns());
        let has_routines = matches!(self, Self::Routine(change) if !change.targets.is_empty());
        has_types
            || has_routines
            || !self.moved_schemas().is_empty()
            || !self.dropped_roles().is_empty()
            || matches!(self, Self::Delegated(statement) if !statement.dropped_owners.is_empty())
    }

    /// The types in the schemas that it moves or drops.
    pub fn types_inside<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c UserType> {
        let inside = catalog.find_any(self.moved_schemas().iter().cloned().map(Term::Schema));
        inside.into_iter().filter_map(|oid| catalog.user_type_by_oid(oid)).map(|ty| &**ty).collect()
    }

    /// The types in the schemas that it moves or drops, and those that are made of a type that it may drop.
    pub fn types_concerned<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c UserType> {
        let inside: Set<u32> = self.types_inside(catalog).iter().map(|ty| ty.oid).collect();
        let mut gone = inside.clone();
        if let Self::UserType(change) = self {
            gone.extend(change.locked(catalog).map(|object| object.oid));
        }
        let dependents = catalog.find_any(gone.into_iter().map(Term::DependsOn));
        inside
            .union(&dependents)
            .filter_map(|oid| catalog.user_type_by_oid(*oid))
            .map(|ty| &**ty)
            .collect()
    }

    /// The tables that depend on types which the change may drop.
    pub(super) fn depending_on_types<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c Table> {
        let mut gone = self.types_inside(catalog);
        if let Self::UserType(change) = self {
            gone.extend(change.locked(catalog));
        }
        let mut tables = catalog.dependent_tables(gone.into_iter().map(|ty| ty.oid));

        // A typed table goes with its type, and so do its children, their sequences and the defaults that use those.
        let typed = tables.iter().filter(|table| table.of_type().is_some());
        let parts = catalog.dependent_tables(
            typed.flat_map(|table| catalog.family(table)).map(|member| member.oid),
        );
        tables.extend(catalog.dependent_tables(parts.iter().map(|part| part.oid)));
        tables.extend(parts);
        tables.sort_by_key(|table| table.oid);
        tables.dedup_by_key(|table| table.oid);
        tables.into_iter().map(|table| &**table).collect()
    }

    /// Checks that a relation's new name is not a type's, since a relation also defines a row type.
    ///
    /// # Errors
    /// `42710` if a type has the name; `42P16` for a column of anonymous records.
    pub fn check_types(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let columns: &[Column] = match self {
            Self::CreateTable(create) => &create.columns,
            Self::CreateView(create) => &create.columns,
            _ => &[],
        };
        if let Some(column) =
            columns.iter().find(|column| column.ty.has_rows() && column.ty.user_type().is_none())
        {
            let message =
                format!("column \"{}\" has pseudo-type {}", column.name, column.ty.sql_name());
            return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
        }
        let name = match self {
            Self::CreateTable(create) => Some(&create.name),
            Self::CreateView(create) => Some(&create.name),
            Self::AlterTable(alter)
                if matches!(&*alter.actions, [Action::Rename(_) | Action::SetSchema(_)]) =>
            {
                alter.names.get(1)
            }
            _ => None,
        };
        let Some((schema, name)) = name else { return Ok(()) };
        if catalog.table(schema, name).is_some() || catalog.user_type(schema, name).is_none() {
            return Ok(());
        }
        let message = format!("type \"{name}\" already exists");
        let error = Error::new(sqlstate::DUPLICATE_OBJECT, message);
        Err(if matches!(self, Self::AlterTable(_)) {
            error
        } else {
            error.with_hint(
                "A relation has an associated type of the same name, so you must use a name that doesn't conflict with any existing type.",
            )
        })
    }
}
