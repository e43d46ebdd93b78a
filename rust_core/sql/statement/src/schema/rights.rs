//! Privilege checks for schema changes: ownership of the object, or CREATE on the schema.
//!
//! The handler of a delegated statement names the privileges that it requires, and they are checked here.
//! The control plane itself checks changes to roles and grants, because it knows the grantors.

use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{Attribute, CatalogSnapshot, Sequence, Table};
use phantom_types::{Right, is_temporary};
use serde::Deserialize;

use super::distribution::Unit;
use super::{
    Action, AlterTable, Drop, NamespaceChange, RelationKind, RoutineAction, RoutineChange,
    SchemaChange, TableName, TriggerAction, TriggerChange, Truncate, UserTypeAction,
    UserTypeChange,
};
use crate::schema::foreign_keys::NewForeignKey;

/// The role whose privileges are checked, and the catalog.
struct PrivilegeCheck<'c> {
    catalog: &'c CatalogSnapshot,
    role: u32,
}

/// A privilege that the handler of a delegated statement can require of the current role.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Privilege {
    /// The privileges of a role.
    ActsFor {
        /// The role's OID.
        role: u32,
        /// The message of the error.
        refusal: String,
    },
    /// Membership in this role.
    MemberOf(String),
    /// The right to change the settings of this role.
    Configures(String),
    /// CREATEDB, for the action with this description.
    CreatesDatabases(String),
    /// CREATE on the current database.
    CreatesSchemas,
    /// CREATE on this schema.
    CreatesIn(String),
    /// The right to give an object to a new owner.
    Gives {
        /// The object's schema.
        schema: String,
        /// The new owner.
        owner: String,
    },
}

impl Privilege {
    /// # Errors
    /// `42501` if the role lacks it.
    pub(super) fn check(&self, catalog: &CatalogSnapshot, role: u32) -> Result<()> {
        if catalog.is_superuser(role) {
            return Ok(());
        }
        let asked = PrivilegeCheck { catalog, role };
        match self {
            Self::ActsFor { role: other, .. } if catalog.acts_for(role, *other) => Ok(()),
            Self::ActsFor { refusal, .. } => {
                Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, refusal.clone()))
            }
            Self::MemberOf(other) => asked.may_become(other),
            Self::Configures(other) => asked.may_configure(other),
            Self::CreatesDatabases(action) => asked.may_create_databases(action),
            Self::CreatesIn(schema) => asked.may_create(schema),
            Self::CreatesSchemas => asked.may_make_schemas(),
            Self::Gives { schema, owner } => asked.may_give(schema, owner),
        }
    }
}

impl SchemaChange {
    /// Checks that a role may lock the objects of `objects_to_lock`, since even a waiting lock delays others.
    ///
    /// # Errors
    /// `42501` if it may not.
    pub fn check_locking(&self, catalog: &CatalogSnapshot, role: u32) -> Result<()> {
        let manages = catalog.is_superuser(role)
            || catalog.role_by_oid(role).is_some_and(|role| role.has(Attribute::CreateRole));
        if !manages && !self.dropped_roles().is_empty() {
            return Err(Error::new(
                sqlstate::INSUFFICIENT_PRIVILEGE,
                "permission denied to drop role",
            ));
        }
        // An outdated change has outdated owners, and will be bound again.
        if self.is_current(catalog) { self.check_rights(catalog, role) } else { Ok(()) }
    }

    /// Checks that a role may make this change.
    ///
    /// # Errors
    /// `42501` if it may not.
    pub fn check_rights(&self, catalog: &CatalogSnapshot, role: u32) -> Result<()> {
        if catalog.is_superuser(role) {
            return Ok(());
        }
        let asked = PrivilegeCheck { catalog, role };
        match self {
            Self::CreateTable(create) => {
                let may = asked.may_create(&create.name.0);
                may.map_err(|error| error.with_position(create.position))?;
                create.like.iter().try_for_each(|source| asked.may(source, Right::Select))?;
                asked.may_refer(&create.foreign_keys)
            }
            Self::CreateView(create) => {
                asked.may_create(&create.name.0)?;
                asked.owns(Some(&create.name), RelationKind::View)
            }
            Self::Namespace(NamespaceChange::Create { owner: Some(owner), .. }) => {
                asked.may_make_schemas()?;
                asked.may_become(owner)
            }
            Self::CreateSequence(create) => {
                asked.may_create(&create.name.0)?;
                asked.may_link(&create.sequence)
            }
            Self::AlterSequence(alter) => {
                asked.owns(alter.names.first(), RelationKind::Sequence)?;
                asked.may_link(&alter.sequence)
            }
            Self::AlterTable(alter) => asked.may_alter(alter),
            Self::CreateIndex(create) => {
                asked.owns(Some(&create.table), RelationKind::Table)?;
                asked.may_create(&create.table.0)
            }
            Self::RenameIndex { names, .. } => asked.owns(names.first(), RelationKind::Index),
            Self::Truncate(truncate) => asked.may_truncate(truncate),
            Self::Drop(Drop { kind, names, .. }) => {
                names.iter().try_for_each(|name| asked.may_drop(name, *kind))
            }
            Self::Distribution(change) => {
                change.unit().map_or(Ok(()), |unit| asked.owns_unit(unit))?;
                change
                    .names()
                    .iter()
                    .try_for_each(|name| asked.owns(Some(name), RelationKind::Table))
            }
            Self::Namespace(NamespaceChange::Create { .. }) => asked.may_make_schemas(),
            Self::Namespace(NamespaceChange::SetOwner(name, owner)) => {
                asked.owns_schema(name)?;
                asked.may_become(owner)?;
                asked.may_make_schemas()
            }
            // The handler of a delegated statement names the privileges that it needs.
            Self::Namespace(NamespaceChange::Clear(_)) | Self::Delegated(_) => Ok(()),
            Self::Namespace(change) => {
                let names = change.names();
                names.iter().try_for_each(|(_, name)| asked.owns_schema(name))
            }
            Self::UserType(change) => asked.may_change_types(change),
            Self::Routine(change) => asked.may_change_routines(change),
            Self::Trigger(change) => asked.may_change_trigger(change),
        }
    }
}

impl PrivilegeCheck<'_> {
    fn holder(&self, (schema, name): &TableName) -> Option<&Table> {
        self.catalog.holder(schema, name).map(|table| &**table)
    }

    fn owns(&self, name: Option<&TableName>, kind: RelationKind) -> Result<()> {
        let Some(name) = name else { return Ok(()) };
        match self.holder(name) {
            Some(table) if !self.catalog.acts_for(self.role, table.access.owner) => {
                let kind = if kind == RelationKind::Index { kind.name() } else { table.kind() };
                Err(no_owner(kind, &name.1))
            }
            _ => Ok(()),
        }
    }

    fn owns_unit(&self, unit: &Unit) -> Result<()> {
        match unit {
            Unit::Schema(schema) => self.owns_schema(&schema.name),
            Unit::Database(database) if self.catalog.acts_for(self.role, database.access.owner) => {
                Ok(())
            }
            Unit::Database(database) => Err(no_owner("database", &database.name)),
        }
    }

    fn may_make_schemas(&self) -> Result<()> {
        let may = self.may_in_database(Right::Create);
        if may { Ok(()) } else { Err(denied("database", &self.catalog.database().name)) }
    }

    fn may_in_database(&self, right: Right) -> bool {
        let access = self.catalog.database().granted_access();
        self.catalog.rights_of(self.role, &access, Right::OF_DATABASES) & right as u16 != 0
    }

    fn may_create_databases(&self, action: &str) -> Result<()> {
        if self.catalog.role_by_oid(self.role).is_some_and(|role| role.has(Attribute::CreateDb)) {
            return Ok(());
        }
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, format!("permission denied to {action}")))
    }

    /// Checks that the role may change the settings of another.
    fn may_configure(&self, other: &str) -> Result<()> {
        let manages =
            self.catalog.role_by_oid(self.role).is_some_and(|role| role.has(Attribute::CreateRole));
        let message = match self.catalog.role(other) {
            Some(target) if target.has(Attribute::Superuser) => {
                "must be superuser to alter superusers"
            }
            Some(target) if target.oid != self.role && !manages => "permission denied",
            _ => return Ok(()),
        };
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    }

    fn owns_schema(&self, name: &str) -> Result<()> {
        let owner = self.catalog.access_of_schema(name).owner;
        if !self.catalog.has_schema(name) || self.catalog.acts_for(self.role, owner) {
            return Ok(());
        }
        Err(no_owner("schema", name))
    }

    fn may_change_types(&self, change: &UserTypeChange) -> Result<()> {
        if let Some((schema, _)) = change.new_name() {
            self.may_create(&schema)?;
        }
        for (schema, name) in &change.names {
            let drops = matches!(change.action, UserTypeAction::Drop { .. });
            let of_schema = self.catalog.access_of_schema(schema).owner;
            let Some(found) = self.catalog.user_type(schema, name) else { continue };
            let is_owner = self.catalog.acts_for(self.role, found.access.owner);
            let may = is_owner || drops && self.catalog.acts_for(self.role, of_schema);
            if !may {
                return Err(no_owner("type", name));
            }
            if let UserTypeAction::SetOwner(owner) = &change.action {
                self.may_give(schema, owner)?;
            }
        }
        Ok(())
    }

    fn may_change_routines(&self, change: &RoutineChange) -> Result<()> {
        change.new_schema().map_or(Ok(()), |schema| self.may_create(schema))?;
        for routine in &change.targets {
            let of_schema = self.catalog.access_of_schema(&routine.schema).owner;
            let is_exempt = match &change.action {
                RoutineAction::Create { replaces, .. } => !replaces,
                RoutineAction::Drop { .. } => self.catalog.acts_for(self.role, of_schema),
                _ => false,
            };
            if !is_exempt && !self.catalog.acts_for(self.role, routine.access.owner) {
                let qualified = format!("{}.{}", routine.schema, routine.name);
                let name = change.qualified.iter().find(|name| **name == qualified);
                return Err(no_owner(routine.kind(), name.unwrap_or(&routine.name)));
            }
            if let RoutineAction::SetOwner(owner) = &change.action {
                self.may_give(&routine.schema, owner)?;
            }
        }
        Ok(())
    }

    fn may_change_trigger(&self, change: &TriggerChange) -> Result<()> {
        let TriggerAction::Create { trigger, .. } = &change.action else {
            let owns = self.owns(Some(&change.table), RelationKind::Table);
            let is_renamed = matches!(change.action, TriggerAction::Rename(_));
            let kind = if is_renamed { "table" } else { "relation" };
            return owns.map_err(|_| no_owner(kind, &change.table.1));
        };
        self.may(&change.table, Right::Trigger)?;
        if let Some(other) = trigger
            .constraint
            .as_ref()
            .and_then(|constraint| self.catalog.table_by_oid(constraint.referenced))
        {
            self.may(&(other.schema.clone(), other.name.clone()), Right::Trigger)?;
        }
        let execute = Right::Execute as u16;
        match self.catalog.routine(trigger.function) {
            Some(routine)
                if self.catalog.rights_of(self.role, &routine.granted_access(), execute) == 0 =>
            {
                Err(denied("function", &routine.name))
            }
            _ => Ok(()),
        }
    }

    /// Checks the named tables, those that CASCADE reaches, and the sequences that restart. Partitions need no
    /// privileges of their own.
    fn may_truncate(&self, truncate: &Truncate) -> Result<()> {
        let mut pending: Vec<TableName> = truncate.names.iter().rev().cloned().collect();
        let mut emptied = Set::new();
        while let Some(name) = pending.pop() {
            let table = self.catalog.table(&name.0, &name.1);
            if !table.is_some_and(|table| {
                table.inheritance.parents.iter().any(|parent| emptied.contains(parent))
            }) {
                self.may(&name, Right::Truncate)?;
            }
            let Some(table) = table else { continue };
            for member in self.catalog.partition_tree(table) {
                if emptied.insert(member.oid) && truncate.cascades {
                    let children = member
                        .referenced_by
                        .iter()
                        .filter_map(|oid| self.catalog.table_by_oid(*oid));
                    let is_top = |child: &Table| {
                        child.partition.as_ref().is_none_or(|partition| {
                            !member.referenced_by.contains(&partition.parent)
                        })
                    };
                    pending.extend(
                        children
                            .filter(|child| is_top(child))
                            .map(|child| (child.schema.clone(), child.name.clone())),
                    );
                }
            }
        }
        if !truncate.restarts {
            return Ok(());
        }

        for sequence in self.catalog.dependent_tables(emptied.iter().copied()) {
            let column = sequence.sequence.and_then(|sequence| sequence.owner);
            if column.is_some_and(|(table, _)| emptied.contains(&table))
                && !self.catalog.acts_for(self.role, sequence.access.owner)
            {
                return Err(no_owner("sequence", &sequence.name));
            }
        }
        Ok(())
    }

    /// Checks the table of a sequence's OWNED BY.
    fn may_link(&self, sequence: &Sequence) -> Result<()> {
        let table = sequence.owner.and_then(|(table, _)| self.catalog.table_by_oid(table));
        if table.is_none_or(|table| self.catalog.acts_for(self.role, table.access.owner)) {
            return Ok(());
        }
        let message = "sequence must have same owner as table it is linked to";
        Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
    }

    fn may_drop(&self, name: &TableName, kind: RelationKind) -> Result<()> {
        let schema = self.catalog.access_of_schema(&name.0).owner;
        if self.catalog.acts_for(self.role, schema) {
            return Ok(()); // A schema's owner may drop anything in it.
        }
        self.owns(Some(name), kind)
    }

    fn may_create(&self, schema: &str) -> Result<()> {
        if is_temporary(schema) {
            // The temporary schema belongs to the session, whatever its current role.
            if self.may_in_database(Right::Temporary) {
                return Ok(());
            }
            let name = &self.catalog.database().name;
            let message =
                format!("permission denied to create temporary tables in database \"{name}\"");
            return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
        }
        let access = self.catalog.access_of_schema(schema);
        let held = self.catalog.rights_of(self.role, &access, Right::OF_SCHEMAS);
        if held & Right::Create as u16 != 0 { Ok(()) } else { Err(denied("schema", schema)) }
    }

    fn may(&self, name: &TableName, right: Right) -> Result<()> {
        let Some(table) = self.holder(name) else { return Ok(()) };
        let held = self.catalog.rights_of(self.role, &table.access, Right::OF_TABLES);
        if held & right as u16 != 0 { Ok(()) } else { Err(denied("table", &name.1)) }
    }

    fn may_refer<'k>(&self, keys: impl IntoIterator<Item = &'k NewForeignKey>) -> Result<()> {
        keys.into_iter().try_for_each(|key| {
            let has_columns = self.holder(&key.parent).is_some_and(|parent| {
                let named: Vec<_> =
                    key.parent_columns.iter().filter_map(|name| parent.attnum(name)).collect();
                let columns =
                    if key.parent_columns.is_empty() { &parent.primary_key } else { &named };
                !columns.is_empty()
                    && columns.iter().all(|attnum| {
                        self.catalog.has_column_right(self.role, parent, *attnum, Right::References)
                    })
            });
            if has_columns { Ok(()) } else { self.may(&key.parent, Right::References) }
        })
    }

    fn may_alter(&self, alter: &AlterTable) -> Result<()> {
        let Some(name) = alter.names.first() else { return Ok(()) };
        match self.owns(Some(name), RelationKind::Table) {
            Err(_)
                if matches!(alter.actions[..], [Action::Refresh { .. }])
                    && self
                        .holder(name)
                        .is_some_and(|table| self.catalog.may_maintain(self.role, table)) => {}
            Err(_) if alter.tag() == "DROP POLICY" => return Err(no_owner("relation", &name.1)),
            result => result?,
        }
        for action in &alter.actions {
            match action {
                Action::Rename(_) | Action::AddIndex(_) => self.may_create(&name.0)?,
                Action::SetSchema(schema) => self.may_create(schema)?,
                Action::SetPartition { child: oid, bound: Some(_), .. } => {
                    self.owns(self.catalog.relation_name(*oid).as_ref(), RelationKind::Table)?;
                }
                Action::AddForeignKey(key) => self.may_refer([key])?,
                Action::SetOwner(owner) => self.may_give(&name.0, owner)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks a change of owner: the caller must be a member of the new owner, which needs CREATE
    /// on the schema.
    fn may_give(&self, schema: &str, owner: &str) -> Result<()> {
        self.may_become(owner)?;
        let Some(new) = self.catalog.role(owner) else { return Ok(()) };
        PrivilegeCheck { catalog: self.catalog, role: new.oid }.may_create(schema)
    }

    fn may_become(&self, owner: &str) -> Result<()> {
        match self.catalog.role(owner) {
            Some(new) if !self.catalog.may_become(self.role, new.oid) => {
                let message = format!("must be member of role \"{owner}\"");
                Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
            }
            _ => Ok(()),
        }
    }
}

fn denied(kind: &str, name: &str) -> Error {
    let message = format!("permission denied for {kind} {name}");
    Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
}

fn no_owner(kind: &str, name: &str) -> Error {
    let message = format!("must be owner of {kind} {name}");
    Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
}
