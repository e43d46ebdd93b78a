//! The descriptors from which the rows that a query asks for are generated.
//!
//! A selection may have too many objects, but never too few.

use std::ops::Deref;

use phantom_base::Set;
use phantom_base::sync::Arc;
use phantom_catalog::system::{self, Lookup, Relation, numbers};
use phantom_catalog::{CatalogSnapshot, Hint, Routine, Table, Term, UserType, counted};
use phantom_types::{CatalogKey, ColumnFilter, FIRST_USER_OID, SCHEMAS, TypeId};

/// A catalog that lists only some of its objects. All of them can still be looked up.
pub struct Selection<'c> {
    catalog: &'c CatalogSnapshot,
    /// `None` selects everything.
    oids: Option<Set<u32>>,
}

impl Deref for Selection<'_> {
    type Target = CatalogSnapshot;

    fn deref(&self) -> &CatalogSnapshot {
        self.catalog
    }
}

impl<'c> Selection<'c> {
    /// Selects by the most selective of the filters on a relation's lookup columns.
    pub fn new(
        catalog: &'c CatalogSnapshot,
        relation: &Relation,
        filters: &[ColumnFilter],
    ) -> Self {
        let usable = filters
            .iter()
            .filter_map(|filter| Some((*relation.lookups.get(&filter.column)?, &filter.keys)));
        let mut usable: Vec<_> = usable.collect();
        usable.sort_by_key(|(lookup, keys)| (*lookup, keys.len()));
        let only_schema =
            usable.iter().find(|(lookup, keys)| *lookup == Lookup::Schema && keys.len() == 1);
        let only_schema = only_schema.and_then(|(_, keys)| schema_name(catalog, keys.first()?));

        let oids = usable.iter().find_map(|(lookup, keys)| {
            let mut oids = Set::new();
            for key in *keys {
                oids.extend(find(catalog, *lookup, key, only_schema)?);
            }
            Some(oids)
        });
        Self { catalog, oids }
    }

    /// Lists the selected objects of one kind, in OID order.
    fn list<T>(
        &self,
        all: impl Iterator<Item = T>,
        by_oid: impl Fn(u32) -> Option<T>,
    ) -> std::vec::IntoIter<T> {
        let listed: Vec<T> = match &self.oids {
            Some(oids) => counted(oids.iter().copied().filter_map(by_oid)).collect(),
            None => all.collect(),
        };
        listed.into_iter()
    }

    pub fn system_relations(&self) -> impl Iterator<Item = &'static Relation> {
        self.list(system::all(), system::relation)
    }

    pub fn tables(&self) -> impl Iterator<Item = &'c Arc<Table>> {
        let of_users = |oid| self.catalog.table_by_oid(oid).filter(|_| oid >= FIRST_USER_OID);
        self.list(self.catalog.tables(), of_users)
            .filter(|table| table.hint((Hint::TABLE, 0), Hint::UNLISTED).is_none())
    }

    pub fn user_types(&self) -> impl Iterator<Item = &'c Arc<UserType>> {
        self.list(self.catalog.user_types(), |oid| self.catalog.user_type_by_oid(oid))
    }

    pub fn all_routines(&self) -> impl Iterator<Item = &'c Arc<Routine>> {
        self.list(self.catalog.all_routines(), |oid| self.catalog.routine(oid))
    }

    pub fn schemas(&self) -> impl Iterator<Item = (u32, &'c str)> {
        self.list(self.catalog.schemas(), |oid| Some((oid, self.catalog.schema_name(oid)?)))
    }
}

fn schema_name<'a>(catalog: &'a CatalogSnapshot, key: &'a CatalogKey) -> Option<&'a str> {
    match key {
        CatalogKey::Oid(oid) => catalog.schema_name(*oid),
        CatalogKey::Name(name) => Some(name),
    }
}

/// The objects that may have rows with a key; `None` if any object may.
fn find(
    catalog: &CatalogSnapshot,
    lookup: Lookup,
    key: &CatalogKey,
    schema: Option<&str>,
) -> Option<Vec<u32>> {
    match (lookup, key) {
        (Lookup::Oid, &CatalogKey::Oid(oid))
        | (Lookup::OptionalOid, &CatalogKey::Oid(oid @ 1..)) => Some(containers(catalog, oid)),
        (Lookup::Name, CatalogKey::Name(name)) => Some(named(catalog, schema, name)),
        // Dependencies on built-in objects are not indexed.
        (Lookup::Reference, &CatalogKey::Oid(oid @ FIRST_USER_OID..)) => {
            let mut oids = containers(catalog, oid);
            let parent = catalog.table_by_oid(catalog.container_of(oid));
            oids.extend(catalog.find_any(oids.iter().copied().map(Term::DependsOn)));
            oids.extend(parent.iter().flat_map(|parent| &parent.referenced_by));
            oids.extend(contents(catalog, key));
            Some(oids)
        }
        (Lookup::Schema, _) => Some(contents(catalog, key)),
        _ => None,
    }
}

/// The descriptors that an OID may belong to.
fn containers(catalog: &CatalogSnapshot, oid: u32) -> Vec<u32> {
    let mut oids = vec![oid, catalog.container_of(oid)];
    let element_type = TypeId(oid).user_type().and_then(|ty| catalog.user_type_by_oid(ty.0));
    oids.extend(element_type.map(|ty| ty.oid));
    oids.extend(catalog.find(Term::DefaultsFrom(numbers::first_default(oid))));
    oids.extend(super::key_triggers::table_of(catalog, oid));
    oids
}

fn named(catalog: &CatalogSnapshot, schema: Option<&str>, name: &str) -> Vec<u32> {
    let built_in = SCHEMAS.iter().filter_map(|(_, schema)| system::named(schema, name));
    let mut oids: Vec<u32> = built_in.map(|relation| relation.table.oid).collect();
    oids.extend(catalog.schema_oid(name));

    // An array type is named after its element type.
    let elements = std::iter::successors(name.strip_prefix('_'), |rest| rest.strip_prefix('_'));
    for name in elements.flat_map(|element| catalog.names_like(element)).chain([name.to_owned()]) {
        match schema {
            Some(schema) => oids.extend(catalog.find(Term::name(schema, &name))),
            None => oids.extend(catalog.find_name(&name)),
        }
    }
    oids
}

/// The objects in a schema.
fn contents(catalog: &CatalogSnapshot, schema: &CatalogKey) -> Vec<u32> {
    let Some(schema) = schema_name(catalog, schema) else { return Vec::new() };
    let built_in =
        system::all().map(|relation| &relation.table).filter(|table| table.schema == schema);
    built_in.map(|table| table.oid).chain(catalog.find(Term::Schema(schema.to_owned()))).collect()
}
