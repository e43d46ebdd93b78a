//! The catalog's inverted index, which finds objects by name, schema, owner, dependency or property.
//!
//! It exists so that no statement about one object has to visit all of them.

use phantom_base::Set;
use rpds::RedBlackTreeSetSync;

use super::system::numbers::default_of;
use super::{ChangedSettings, Column, Object, Table};

/// A fact by which objects are found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Term {
    /// The object has this name, or one of its indexes or constraints has.
    Name {
        /// The name is the first field, and so sorts first, so that it can be found in all schemas.
        name: String,
        /// Empty for the name of a schema.
        schema: String,
    },
    /// The object is in this schema.
    Schema(String),
    /// The table has a statistics object in this schema.
    StatisticsIn(String),
    /// The object depends on the relation, type or routine with this OID.
    DependsOn(u32),
    /// The role with this OID owns the object, or one of its statistics objects.
    Owner(u32),
    /// The OIDs of the table's column defaults are counted from this number.
    DefaultsFrom(u32),
    /// The object is a distributed table or a reference table.
    NotLocal,
    /// The object is a schema or a database with a home.
    HasHome,
    /// The object is a sequence in a home.
    HomeSequence,
    /// The table has row security enabled.
    RowSecurity,
    /// The table is bound to Redis keys.
    KeyPrefixes,
    /// The table has a vector index.
    VectorIndex,
    /// The routine has a polymorphic parameter, or an input of a domain.
    TakesDomains,
    /// The text of the routine changes a setting.
    ChangesSettings,
    /// The type is a domain.
    Domain,
}

impl Term {
    /// The term of a qualified name.
    pub fn name(schema: &str, name: &str) -> Self {
        Self::Name { name: name.to_owned(), schema: schema.to_owned() }
    }
}

/// The OIDs of the objects that have each term. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub(super) struct TermIndex(RedBlackTreeSetSync<(Term, u32)>);

impl TermIndex {
    pub fn insert(&mut self, object: &Object) {
        for term in terms_of(object) {
            self.0.insert_mut((term, object.oid()));
        }
    }

    pub fn remove(&mut self, object: &Object) {
        for term in terms_of(object) {
            self.0.remove_mut(&(term, object.oid()));
        }
    }

    /// The objects with a term, in OID order.
    pub fn find(&self, term: Term) -> impl Iterator<Item = u32> {
        self.0.range((term.clone(), 0)..=(term, u32::MAX)).map(|(_, oid)| *oid)
    }

    /// The objects that have a name in any schema.
    pub fn find_name(&self, wanted: &str) -> impl Iterator<Item = u32> {
        self.0.range((Term::name("", wanted), 0)..).map_while(move |(term, oid)| {
            matches!(term, Term::Name { name, .. } if name == wanted).then_some(*oid)
        })
    }

    /// The names with a prefix that objects have in any schema, each once.
    pub fn names_starting_with(&self, prefix: &str) -> impl Iterator<Item = &str> {
        let first_from = move |start: &str| match self.0.range((Term::name("", start), 0)..).next()
        {
            Some((Term::Name { name, .. }, _)) if name.starts_with(prefix) => Some(name.as_str()),
            _ => None,
        };
        std::iter::successors(first_from(prefix), move |last| first_from(&format!("{last}\0")))
    }
}

fn terms_of(object: &Object) -> Vec<Term> {
    let (names, dependencies, owner) = match object {
        Object::Table(table) => (names_of(table), dependencies_of(table), table.access.owner),
        Object::UserType(ty) => {
            let checks = ty.checks.iter().map(|check| &check.name);
            (checks.chain([&ty.name]).collect(), ty.dependencies(), ty.access.owner)
        }
        Object::Routine(routine) => {
            (vec![&routine.name], routine.dependencies(), routine.access.owner)
        }
        Object::Namespace(schema) => {
            let owner = schema.access.iter().map(|access| Term::Owner(access.owner));
            return owner
                .chain([Term::name("", &schema.name)])
                .chain(schema.home.map(|_| Term::HasHome))
                .collect();
        }
        Object::Database(database) => {
            let owner = Term::Owner(database.access.owner);
            return [owner]
                .into_iter()
                .chain(database.home.or(database.first_home).map(|_| Term::HasHome))
                .collect();
        }
        Object::Role(_) => return Vec::new(),
    };

    let schema = object.schema().unwrap_or_default();
    let mut terms = vec![Term::Schema(schema.to_owned()), Term::Owner(owner)];
    terms.extend(names.into_iter().map(|name| Term::name(schema, name)));
    terms.extend(dependencies.into_iter().map(Term::DependsOn));
    if matches!(object, Object::Routine(routine) if routine.is_polymorphic() || routine.has_domain_input())
    {
        terms.push(Term::TakesDomains);
    }
    if matches!(object, Object::Routine(routine) if !ChangedSettings::of_text(&routine.source).is_empty())
    {
        terms.push(Term::ChangesSettings);
    }
    terms.extend(
        matches!(object, Object::UserType(ty) if ty.ty().is_domain()).then_some(Term::Domain),
    );
    if let Some(table) = object.table() {
        terms.push(Term::DefaultsFrom(default_of(table.oid, 0)));
        for object in &table.statistics {
            terms.extend([Term::StatisticsIn(object.schema.clone()), Term::Owner(object.owner)]);
        }
        if !table.is_local() {
            terms.push(if table.sequence.is_some() { Term::HomeSequence } else { Term::NotLocal });
        }
        terms.extend(table.security.is_enabled.then_some(Term::RowSecurity));
        terms.extend((!table.prefixes.is_empty()).then_some(Term::KeyPrefixes));
        terms.extend(table.has_hnsw().then_some(Term::VectorIndex));
    }
    terms
}

fn names_of(table: &Table) -> Vec<&String> {
    let mut names = vec![&table.name];
    names.extend(Some(&table.primary_key_name).filter(|name| !name.is_empty()));
    names.extend(table.indexes.iter().map(|index| &index.name));
    names.extend(table.checks.iter().map(|check| &check.name));
    names.extend(table.foreign_keys.iter().map(|key| &key.name));
    names.extend(table.constraint_triggers().map(|(_, constraint)| &constraint.name));
    names
}

fn dependencies_of(table: &Table) -> Set<u32> {
    let mut oids = table.user_types();
    oids.extend(table.routines());
    oids.extend(table.stored_queries().flat_map(|query| &query.tables).map(|read| read.oid));
    oids.extend(table.columns.iter().filter_map(Column::sequence));
    oids.extend(table.columns.iter().flat_map(Column::default_relations));
    oids.extend(table.foreign_keys.iter().map(|key| key.parent));
    oids.extend(
        table
            .constraint_triggers()
            .map(|(_, constraint)| constraint.referenced)
            .filter(|oid| *oid != 0),
    );
    oids.extend(table.partition.as_ref().map(|partition| partition.parent));
    oids.extend(&table.inheritance.parents);
    oids.extend(table.sequence.and_then(|sequence| sequence.owner).map(|(owner, _)| owner));
    oids
}
