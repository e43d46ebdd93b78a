//! The catalog at one applied index of the system group: immutable, shared, cheap to replace. A new
//! version shares with the one before it all that has not changed.
//!
//! Methods that list all objects of a kind are for statements about all of them. Others use a `Term`.

use phantom_base::Set;
use phantom_base::sync::{Arc, AtomicU64, Ordering};
use phantom_types::{FIRST_USER_OID, SCHEMAS, TypeId, quoted};
use rpds::RedBlackTreeMapSync as SharedMap;

use super::descriptor::Table;
use super::system::{self, numbers};
use super::terms::{Term, TermIndex};
use super::{Database, FIRST_DATABASE, ForeignKey, Index, Namespace, Object, Role, UserType};
use crate::objects::{ClearedIndexes, Routine, Statistics, Trigger};

static VISITED: AtomicU64 = AtomicU64::new(0);

/// How many descriptors this process has listed, found by a term, or put into a snapshot.
pub fn descriptors_visited() -> u64 {
    VISITED.load(Ordering::Relaxed)
}

/// Counts the items that are taken from an iterator as visited descriptors.
pub fn counted<T>(items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    items.inspect(|_| {
        VISITED.fetch_add(1, Ordering::Relaxed);
    })
}

/// Whether a schema is built in.
fn is_system_schema(schema: &str) -> bool {
    SCHEMAS.iter().any(|(_, known)| *known == schema)
}

/// The OIDs of an object's indexes, constraints, triggers and policies, and the storage ids of its
/// inverted indexes.
fn parts_of(object: &Object) -> Vec<u32> {
    let table = match object {
        Object::Table(table) => table,
        Object::UserType(domain) => return domain.checks.iter().map(|check| check.oid).collect(),
        _ => return Vec::new(),
    };
    let inverted = table.indexes.iter().filter(|index| index.method.inverted().is_some());
    let mut parts: Vec<u32> = inverted.map(|index| index.storage_id).collect();
    parts.extend(table.indexes.iter().map(|index| index.oid));
    parts.extend(table.foreign_keys.iter().map(|key| key.branch.unwrap_or(key.oid)));
    parts.extend(table.statistics.iter().map(|object| object.oid));
    parts.extend(table.checks.iter().map(|check| check.oid));
    parts.extend(table.triggers.iter().map(|trigger| trigger.oid));
    parts.extend(table.security.policies.iter().map(|policy| policy.oid));
    parts
}

/// The OIDs and names of a table's indexes, starting with that of its primary key.
fn index_names(table: &Table) -> impl Iterator<Item = (u32, &str)> {
    let has_key = !table.primary_key.is_empty();
    let primary = has_key.then(|| (numbers::index_of(table.oid), table.primary_key_name.as_str()));
    primary.into_iter().chain(table.indexes.iter().map(|index| (index.oid, index.name.as_str())))
}

/// All descriptors at one applied index, possibly with a transaction's own changes.
#[derive(Clone, Debug, Default)]
pub struct CatalogSnapshot {
    version: u64,
    tables: SharedMap<u32, Arc<Table>>,
    namespaces: SharedMap<u32, Arc<Namespace>>,
    roles: SharedMap<u32, Arc<Role>>,
    user_types: SharedMap<u32, Arc<UserType>>,
    databases: SharedMap<u32, Arc<Database>>,
    routines: SharedMap<u32, Arc<Routine>>,
    /// The overloads of each qualified routine name, in OID order.
    overloads: SharedMap<(String, String), Vec<Arc<Routine>>>,
    /// The database from which it is seen, if that is not the first.
    seen_from: Option<u32>,
    /// The OIDs of all objects by qualified name. The name of an index maps to its table.
    names: SharedMap<(String, String), u32>,
    /// The OID of the object that each index, constraint, trigger and policy is a part of.
    owners: SharedMap<u32, u32>,
    terms: TermIndex,
    /// The statistics of ANALYZE, by table OID.
    statistics: SharedMap<u32, Arc<Statistics>>,
    /// The indexes of earlier releases that queries may read. Each node's control plane sets it.
    pub cleared_indexes: ClearedIndexes,
    /// If the snapshot includes a transaction's changes: the catalog without them.
    pub committed: Option<Arc<Self>>,
}

impl CatalogSnapshot {
    /// The applied index of the catalog's group that it shows; 0 is the empty catalog.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The user table or system relation of that name.
    pub fn table(&self, schema: &str, name: &str) -> Option<&Arc<Table>> {
        if let Some(relation) = system::named(schema, name) {
            return Some(&relation.table);
        }
        // The lookup has to allocate its key, but only plan cache misses come here.
        let key = (schema.to_owned(), name.to_owned());
        let table = self.table_by_oid(*self.names.get(&key)?);
        table.filter(|table| table.name == name)
    }

    /// The table that has this name, or has an index of this name.
    pub fn holder(&self, schema: &str, name: &str) -> Option<&Arc<Table>> {
        if let Some(relation) = system::named(schema, name) {
            return Some(&relation.table);
        }
        let key = (schema.to_owned(), name.to_owned());
        match self.names.get(&key) {
            Some(oid) => self.table_by_oid(*oid),
            // Release 0.1 let other relations have the names of primary keys.
            None => self
                .tables_with(Term::name(schema, name))
                .find(|table| !table.primary_key.is_empty() && table.primary_key_name == name),
        }
    }

    /// The user table or system relation of that OID.
    pub fn table_by_oid(&self, oid: u32) -> Option<&Arc<Table>> {
        if oid < FIRST_USER_OID {
            return system::relation(oid).map(|relation| &relation.table);
        }
        self.tables.get(&oid)
    }

    /// Whether the snapshot has exactly this descriptor. Comparing versions is not enough: after a
    /// rollback, another transaction may reuse them for different tables.
    pub fn holds(&self, table: &Arc<Table>) -> bool {
        self.table_by_oid(table.oid).is_some_and(|now| Arc::ptr_eq(now, table) || now == table)
    }

    /// Whether a relation number is that of the entries of an inverted index.
    pub fn is_inverted(&self, storage_id: u32) -> bool {
        let table = self.owners.get(&storage_id);
        let mut indexes = table
            .and_then(|oid| self.table_by_oid(*oid))
            .into_iter()
            .flat_map(|table| &table.indexes);
        indexes.any(|index| index.storage_id == storage_id && index.method.inverted().is_some())
    }

    /// The index of that OID, and its table; not that of a primary key.
    pub fn index_by_oid(&self, oid: u32) -> Option<(&Arc<Table>, &Index)> {
        let table = self.table_by_oid(*self.owners.get(&oid)?)?;
        Some((table, table.indexes.iter().find(|index| index.oid == oid)?))
    }

    /// The OID of the table or index of that name.
    pub fn relation_oid(&self, schema: &str, name: &str) -> Option<u32> {
        self.table(schema, name).map(|table| table.oid).or_else(|| {
            let mut indexes = index_names(self.holder(schema, name)?);
            indexes.find(|(_, known)| *known == name).map(|(oid, _)| oid)
        })
    }

    /// The schema and name of the table or index of that OID.
    pub fn relation_name(&self, oid: u32) -> Option<(String, String)> {
        let table = self.table_by_oid(oid);
        table
            .map(|table| (table.schema.clone(), table.name.clone()))
            .or_else(|| self.index_name(oid))
    }

    /// The schema and name of an index, which may be that of a primary key.
    fn index_name(&self, oid: u32) -> Option<(String, String)> {
        let table = match numbers::table_of_index(oid) {
            Some(table) => self.table_by_oid(table)?,
            None => self.index_by_oid(oid)?.0,
        };
        let (_, name) = index_names(table).find(|(known, _)| *known == oid)?;
        Some((table.schema.clone(), name.to_owned()))
    }

    /// The foreign key of that OID, and its table.
    pub fn foreign_key_by_oid(&self, oid: u32) -> Option<(&Arc<Table>, &ForeignKey)> {
        let table = self.table_by_oid(*self.owners.get(&oid)?)?;
        Some((table, table.foreign_keys.iter().find(|key| key.branch.unwrap_or(key.oid) == oid)?))
    }

    /// The descriptor of the schema of that name, if it has one.
    pub fn namespace(&self, name: &str) -> Option<&Arc<Namespace>> {
        // Most databases have none, and this runs for every statement.
        if self.namespaces.is_empty() {
            return None;
        }
        let key = (String::new(), name.to_owned());
        self.namespace_by_oid(*self.names.get(&key)?)
    }

    /// The descriptor of a schema, by the descriptor's OID.
    pub fn namespace_by_oid(&self, oid: u32) -> Option<&Arc<Namespace>> {
        self.namespaces.get(&oid)
    }

    /// All schemas with their OIDs: the built-in ones, then those of users.
    pub fn schemas(&self) -> impl Iterator<Item = (u32, &str)> {
        let systems = SCHEMAS.iter().copied().filter(|(_, name)| self.has_schema(name));
        let others =
            counted(self.namespaces.values()).map(|schema| (schema.oid, schema.name.as_str()));
        systems.chain(others.filter(|(_, name)| !is_system_schema(name)))
    }

    /// Whether a schema exists.
    pub fn has_schema(&self, name: &str) -> bool {
        self.namespace(name).map_or_else(|| is_system_schema(name), |schema| !schema.is_dropped)
    }

    /// The OID of a schema, even of a dropped built-in one.
    pub fn schema_oid(&self, name: &str) -> Option<u32> {
        let systems = SCHEMAS.iter().find(|(_, known)| *known == name).map(|(oid, _)| *oid);
        systems.or_else(|| self.namespace(name).map(|schema| schema.oid))
    }

    /// The name of the schema with that OID.
    pub fn schema_name(&self, oid: u32) -> Option<&str> {
        match SCHEMAS.iter().find(|(known, _)| *known == oid) {
            Some((_, name)) => self.has_schema(name).then_some(*name),
            None => Some(&*self.namespace_by_oid(oid)?.name).filter(|name| !is_system_schema(name)),
        }
    }

    /// The role of that name.
    pub fn role(&self, name: &str) -> Option<&Arc<Role>> {
        let key = (Role::SCHEMA.to_owned(), name.to_owned());
        match self.names.get(&key) {
            Some(oid) => self.role_by_oid(*oid),
            None => self.known_roles().find(|role| role.name == name),
        }
    }

    /// The role of that OID.
    pub fn role_by_oid(&self, oid: u32) -> Option<&Arc<Role>> {
        let stored = self.roles.get(&oid);
        stored.or_else(|| Role::known().iter().find(|role| role.oid == oid))
    }

    /// All roles: the built-in ones that have no catalog row, then the stored ones.
    pub fn roles(&self) -> impl Iterator<Item = &Arc<Role>> {
        self.known_roles().chain(self.roles.values())
    }

    fn known_roles(&self) -> impl Iterator<Item = &Arc<Role>> {
        Role::known().iter().filter(|role| self.roles.get(&role.oid).is_none())
    }

    /// The database that it shows.
    pub fn database(&self) -> &Arc<Database> {
        let shown = self.database_by_oid(self.seen_from.unwrap_or(FIRST_DATABASE));
        match shown {
            Some(database) => database,
            None => Database::first(),
        }
    }

    /// The database of that OID.
    pub fn database_by_oid(&self, oid: u32) -> Option<&Arc<Database>> {
        let first = Some(Database::first()).filter(|first| first.oid == oid);
        self.databases.get(&oid).or(first)
    }

    /// The database of that name.
    pub fn database_named(&self, name: &str) -> Option<&Arc<Database>> {
        self.databases().find(|database| database.name == name)
    }

    /// All databases, the first one before others.
    pub fn databases(&self) -> impl Iterator<Item = &Arc<Database>> {
        let first = self.database_by_oid(FIRST_DATABASE);
        let others = self.databases.values().filter(|database| database.oid != FIRST_DATABASE);
        first.into_iter().chain(others)
    }

    /// Whether there are databases other than the initial one.
    pub fn has_databases(&self) -> bool {
        self.databases.size() > usize::from(self.databases.contains_key(&FIRST_DATABASE))
    }

    /// The catalog as it is seen from one database.
    #[must_use]
    pub fn of_database(&self, database: u32) -> Self {
        let seen = self.objects().filter_map(|object| object.seen_from(database));
        let statistics = self.statistics.clone();
        let cleared_indexes = self.cleared_indexes.clone();
        let none =
            Self { seen_from: Some(database), statistics, cleared_indexes, ..Self::default() };
        none.with(self.version, seen.map(|object| (object.oid(), Some(object))).collect())
    }

    /// All stored objects.
    pub fn objects(&self) -> impl Iterator<Item = Object> {
        let oids = self.tables.values().map(|table| table.oid);
        let oids = oids.chain(self.namespaces.values().map(|schema| schema.oid));
        let oids = oids.chain(self.roles.values().map(|role| role.oid));
        let oids = oids.chain(self.user_types.values().map(|ty| ty.oid));
        let oids = oids.chain(self.databases.values().map(|database| database.oid));
        let oids = oids.chain(self.routines.values().map(|routine| routine.oid));
        counted(oids).filter_map(|oid| self.object_by_oid(oid))
    }

    /// The functions and procedures of that name, in OID order.
    pub fn routines(
        &self,
        schema: &str,
        name: &str,
    ) -> impl Iterator<Item = &Arc<Routine>> + use<'_> {
        let key = self.has_routines().then(|| (schema.to_owned(), name.to_owned()));
        key.and_then(|key| self.overloads.get(&key)).into_iter().flatten()
    }

    /// The function or procedure of that OID.
    pub fn routine(&self, oid: u32) -> Option<&Arc<Routine>> {
        self.routines.get(&oid)
    }

    /// The function of a trigger, which may be built in.
    pub fn trigger_function(&self, oid: u32) -> Option<&Arc<Routine>> {
        self.routine(oid).or_else(|| super::built_in_routines::by_oid(oid))
    }

    /// The routine with a `Routine::unique_name` in a reserved schema (`Routine::names_of`).
    pub fn routine_named(&self, reserved_schema: &str, name: &str) -> Option<&Arc<Routine>> {
        let key = (reserved_schema.to_owned(), name.to_owned());
        self.routine(*self.names.get(&key)?)
    }

    /// Whether users have defined any function or procedure.
    pub fn has_routines(&self) -> bool {
        !self.routines.is_empty()
    }

    /// All functions and procedures of users, in OID order.
    pub fn all_routines(&self) -> impl Iterator<Item = &Arc<Routine>> {
        counted(self.routines.values())
    }

    /// The trigger of that OID, and its table.
    pub fn trigger_by_oid(&self, oid: u32) -> Option<(&Arc<Table>, &Trigger)> {
        let table = self.table_by_oid(*self.owners.get(&oid)?)?;
        Some((table, table.triggers.iter().find(|trigger| trigger.oid == oid)?))
    }

    /// The enumerated type of that name.
    pub fn user_type(&self, schema: &str, name: &str) -> Option<&Arc<UserType>> {
        self.user_type_named(&UserType::names_of(schema), name)
    }

    /// The enum type of that name in a reserved schema (`UserType::names_of`).
    pub fn user_type_named(&self, reserved_schema: &str, name: &str) -> Option<&Arc<UserType>> {
        // Most databases have none.
        if self.user_types.is_empty() {
            return None;
        }
        let key = (reserved_schema.to_owned(), name.to_owned());
        self.user_type_by_oid(*self.names.get(&key)?)
    }

    /// The enumerated type of that OID.
    pub fn user_type_by_oid(&self, oid: u32) -> Option<&Arc<UserType>> {
        self.user_types.get(&oid)
    }

    /// Whether a type exists: it is built in, or an enum type of this snapshot.
    pub fn has_type(&self, ty: TypeId) -> bool {
        ty.user_type().is_none_or(|of| self.user_type_by_oid(of.0).is_some())
    }

    /// The name of a type, qualified unless it is built in or in `public`.
    pub fn type_name(&self, ty: TypeId) -> String {
        let found = ty.user_type().and_then(|of| self.user_type_by_oid(of.0));
        let Some(of) = found else { return ty.sql_name().to_owned() };
        let schema = if of.schema == "public" { String::new() } else { quoted(&of.schema) + "." };
        format!("{schema}{}{}", quoted(&of.name), if ty.is_array() { "[]" } else { "" })
    }

    /// All enumerated types in OID order.
    pub fn user_types(&self) -> impl Iterator<Item = &Arc<UserType>> {
        counted(self.user_types.values())
    }

    /// Whether a qualified name is taken. An empty schema means the names of schemas.
    pub fn has_name(&self, key: &(String, String)) -> bool {
        let (schema, name) = key;
        if schema.is_empty() {
            return self.has_schema(name);
        }
        let is_of_others = !is_system_schema(schema) && self.namespaces.is_empty();
        !is_of_others && self.names.get(key).is_some()
    }

    /// Whether any object has that OID, including indexes and foreign keys.
    pub fn has_object(&self, oid: u32) -> bool {
        self.owners.get(&oid).is_some()
            || self.tables.get(&oid).is_some()
            || self.namespace_by_oid(oid).is_some()
            || self.role_by_oid(oid).is_some()
            || self.database_by_oid(oid).is_some()
            || self.routine(oid).is_some()
            || TypeId(oid).user_type().is_some_and(|of| self.user_type_by_oid(of.0).is_some())
            || self.index_name(oid).is_some()
    }

    /// The object of that OID.
    pub fn object_by_oid(&self, oid: u32) -> Option<Object> {
        let table = self.tables.get(&oid).map(|table| Object::Table(Table::clone(table)));
        let namespace = || self.namespace_by_oid(oid).map(|schema| Namespace::clone(schema).into());
        let role = || self.roles.get(&oid).map(|role| Role::clone(role).into());
        let of_types = || self.user_type_by_oid(oid).map(|ty| UserType::clone(ty).into());
        let database = || self.databases.get(&oid);
        let database = || database().map(|database| Database::clone(database).into());
        let routine = || self.routine(oid).map(|routine| Routine::clone(routine).into());
        table.or_else(namespace).or_else(role).or_else(of_types).or_else(database).or_else(routine)
    }

    /// The statistics of the table of that OID.
    pub fn statistics_by_oid(&self, oid: u32) -> Option<&Arc<Statistics>> {
        self.statistics.get(&oid)
    }

    /// A copy with changed statistics; `None` removes those of a table.
    #[must_use]
    pub fn with_statistics(&self, changes: Vec<(u32, Option<Arc<Statistics>>)>) -> Self {
        let mut next = self.clone();
        for (oid, change) in changes {
            match change {
                Some(statistics) => next.statistics.insert_mut(oid, statistics),
                None => _ = next.statistics.remove_mut(&oid),
            }
        }
        next
    }

    /// All tables of users in OID order.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        counted(self.tables.values())
    }

    /// The OIDs of the objects with a term, in order.
    pub fn find(&self, term: Term) -> impl Iterator<Item = u32> {
        counted(self.terms.find(term))
    }

    /// The OIDs of the objects that have a `Term::Name` with this name, in any schema.
    pub fn find_name(&self, name: &str) -> impl Iterator<Item = u32> {
        counted(self.terms.find_name(name))
    }

    /// The names with a prefix that a `Term::Name` has in any schema, each once.
    pub(super) fn names_starting_with(&self, prefix: &str) -> impl Iterator<Item = &str> {
        counted(self.terms.names_starting_with(prefix))
    }

    /// The tables with a term, in OID order.
    pub fn tables_with(&self, term: Term) -> impl Iterator<Item = &Arc<Table>> {
        self.find(term).filter_map(|oid| self.tables.get(&oid))
    }

    /// The OIDs of the objects that have any of the terms.
    pub fn find_any(&self, terms: impl IntoIterator<Item = Term>) -> Set<u32> {
        terms.into_iter().flat_map(|term| self.find(term)).collect()
    }

    /// The tables, views and sequences that depend directly on any of these objects, in OID order.
    pub fn dependent_tables(&self, oids: impl IntoIterator<Item = u32>) -> Vec<&Arc<Table>> {
        let found = self.find_any(oids.into_iter().map(Term::DependsOn));
        found.iter().filter_map(|oid| self.tables.get(oid)).collect()
    }

    /// The OID of the descriptor that has an index, constraint, rule, trigger or policy. The OID of a
    /// table is returned as it is.
    pub fn container_of(&self, part: u32) -> u32 {
        let derived_from = numbers::table_of_index(part).or(numbers::table_of_constraint(part));
        let oid = derived_from.unwrap_or(part);
        self.owners.get(&oid).copied().unwrap_or(oid)
    }

    /// The snapshot after some changes of descriptors: `None` is a removed row.
    #[must_use]
    pub fn with<O: Into<Object>>(&self, version: u64, changes: Vec<(u32, Option<O>)>) -> Self {
        assert!(
            version > self.version,
            "catalog version {version} is not newer than {}",
            self.version
        );
        let mut next = self.clone();
        next.version = version;
        for (oid, change) in counted(changes.into_iter()) {
            next.forget(oid);
            let Some(object) = change.map(Into::into) else { continue };
            assert_eq!(object.oid(), oid, "a descriptor is stored under its own OID");

            // Index the object by its names, its parts and its terms.
            for key in object.names() {
                next.names.insert_mut(key, oid);
            }
            for part in parts_of(&object) {
                next.owners.insert_mut(part, oid);
            }
            next.terms.insert(&object);

            match object {
                Object::Table(table) => {
                    next.tables.insert_mut(oid, Arc::new(table));
                }
                Object::Namespace(namespace) => {
                    next.namespaces.insert_mut(oid, Arc::new(namespace));
                }
                Object::Role(role) => next.roles.insert_mut(oid, Arc::new(role)),
                Object::UserType(of) => {
                    next.user_types.insert_mut(oid, Arc::new(of));
                }
                Object::Database(database) => {
                    next.databases.insert_mut(oid, Arc::new(database));
                }
                Object::Routine(routine) => {
                    let routine = Arc::new(routine);
                    next.change_overloads(&routine, |all| all.push(Arc::clone(&routine)));
                    next.routines.insert_mut(oid, routine);
                }
            }
        }
        next
    }

    /// Changes the list of the routines that have the name of `routine`.
    fn change_overloads(&mut self, routine: &Routine, change: impl FnOnce(&mut Vec<Arc<Routine>>)) {
        let key = (routine.schema.clone(), routine.name.clone());
        let mut all = self.overloads.get(&key).cloned().unwrap_or_default();
        change(&mut all);
        all.sort_by_key(|overload| overload.oid);
        if all.is_empty() {
            self.overloads.remove_mut(&key);
        } else {
            self.overloads.insert_mut(key, all);
        }
    }

    /// Removes the object of this OID.
    fn forget(&mut self, oid: u32) {
        let Some(old) = self.object_by_oid(oid) else { return };
        for key in old.names() {
            if self.names.get(&key) == Some(&oid) {
                self.names.remove_mut(&key);
            }
        }
        self.terms.remove(&old);
        for part in parts_of(&old) {
            self.owners.remove_mut(&part);
        }
        self.tables.remove_mut(&oid);
        self.namespaces.remove_mut(&oid);
        self.roles.remove_mut(&oid);
        self.user_types.remove_mut(&oid);
        self.databases.remove_mut(&oid);
        if let Some(routine) = self.routines.get(&oid).cloned() {
            self.routines.remove_mut(&oid);
            self.change_overloads(&routine, |all| all.retain(|overload| overload.oid != oid));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::descriptor::tests::flights;

    #[test]
    fn a_table_is_found_by_its_newest_name_until_it_is_dropped() {
        let table = flights();
        let oid = table.oid;
        let first = CatalogSnapshot::default().with(3, vec![(oid, Some(table.clone()))]);
        assert!(first.table("public", "flights").is_some());
        let renamed = Table { name: "trips".into(), version: 2, ..table.clone() };
        let later = first.with(4, vec![(oid, Some(renamed))]);
        assert!(later.table("public", "flights").is_none());
        assert_eq!(later.table("public", "trips").map(|t| (t.oid, t.version)), Some((oid, 2)));
        let dropped = later.with(5, vec![(oid, None::<Table>)]);
        assert!(dropped.table_by_oid(oid).is_none() && dropped.table("public", "trips").is_none());
        // One entry may drop a table and create another of the same name, with a lower or a higher
        // OID.
        for other in [oid - 1, oid + 1] {
            let table = Table { oid: other, ..table.clone() };
            let replaced = first.with(4, vec![(oid, None), (other, Some(table.clone()))]);
            assert_eq!(replaced.table("public", "flights").map(|t| t.oid), Some(other));
            let replaced = first.with(4, vec![(other, Some(table)), (oid, None)]);
            assert_eq!(replaced.table("public", "flights").map(|t| t.oid), Some(other));
        }
        assert!(first.table("public", "flights").is_some(), "a snapshot never changes");
    }

    #[test]
    fn a_changed_snapshot_shares_its_unchanged_descriptors() {
        let table = |oid: u32| Table { oid, name: format!("t{oid}"), ..flights() };
        let first = flights().oid;
        let all = (first..first + 1_000).map(|oid| (oid, Some(table(oid)))).collect();
        let before = CatalogSnapshot::default().with(3, all);
        let changes = vec![(first + 7, None), (first + 2_000, Some(table(first + 2_000)))];
        let after = before.with(4, changes);
        assert!(Arc::ptr_eq(&after.tables[&first], &before.tables[&first]));
        assert_eq!(after.find(Term::Schema("public".into())).count(), 1_000);
        assert_eq!(after.find_name(&format!("t{}", first + 7)).count(), 0);
        assert!(after.table("public", &format!("t{}", first + 7)).is_none());
        assert!(after.table("public", &format!("t{}", first + 2_000)).is_some());
        let oids: Vec<u32> = after.tables().map(|table| table.oid).collect();
        assert_eq!(oids.len(), 1_000);
        assert!(oids.is_sorted(), "in OID order");
        assert_eq!(before.tables().count(), 1_000, "a snapshot never changes");
    }
}
