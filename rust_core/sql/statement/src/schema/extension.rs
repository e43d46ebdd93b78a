//! The extensions that CREATE EXTENSION knows.
//!
//! Their types, functions and views are built in, and most work without them. Creating an extension only records it, as a
//! schema with a reserved name, so that `pg_extension` and dumps show it.

use phantom_catalog::{CatalogSnapshot, Index, Table};
use phantom_functions::builtins::extensions::{
    BLOOM_MARKER, BTREE_GIN_MARKER, BTREE_GIST_MARKER, CITEXT_MARKER, FUZZYSTRMATCH_MARKER,
    HSTORE_MARKER, LTREE_MARKER, PG_TRGM_MARKER, PGCRYPTO_MARKER, UNACCENT_MARKER,
    UUID_OSSP_MARKER, marker_of_type,
};
use phantom_functions::inverted::Class;
use phantom_types::{TypeId, vector};
use serde::Serialize;

/// The schema whose existence records that a database has the extension `citus`.
pub const CITUS_SCHEMA: &str = "pg_citus";

/// An extension.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Extension {
    /// Its name.
    pub name: &'static str,
    /// The release whose interface is implemented.
    pub version: &'static str,
    /// Its description in `pg_available_extensions`.
    pub comment: &'static str,
    /// The schema whose existence records that a database has it.
    pub marker: &'static str,
    /// Whether its objects appear in `public` instead of `pg_catalog`.
    pub is_in_public: bool,
}

/// All extensions.
#[rustfmt::skip] // A line a row.
pub const EXTENSIONS: &[Extension] = &[
    Extension { name: "citus", version: "12.1-1", comment: "distributed tables", marker: CITUS_SCHEMA, is_in_public: false },
    Extension { name: "vector", version: "0.8.0", comment: "vector data type and hnsw access method", marker: vector::EXTENSION_MARKER, is_in_public: true },
    Extension { name: "ruvector", version: "0.8.0", comment: "another name for vector", marker: "pg_ruvector", is_in_public: true },
    Extension { name: "pg_stat_statements", version: "1.10", comment: "execution statistics of SQL statements", marker: "pg_statements", is_in_public: false },
    Extension { name: "btree_gin", version: "1.3", comment: "support for indexing common datatypes in GIN", marker: BTREE_GIN_MARKER, is_in_public: true },
    Extension { name: "btree_gist", version: "1.7", comment: "scalars in gist indexes and exclusion constraints", marker: BTREE_GIST_MARKER, is_in_public: true },
    Extension { name: "citext", version: "1.6", comment: "text that ignores case", marker: CITEXT_MARKER, is_in_public: true },
    Extension { name: "hstore", version: "1.8", comment: "sets of keys and values", marker: HSTORE_MARKER, is_in_public: true },
    Extension { name: "unaccent", version: "1.1", comment: "removes accents from text", marker: UNACCENT_MARKER, is_in_public: true },
    Extension { name: "pg_trgm", version: "1.6", comment: "text similarity measurement and index searching based on trigrams", marker: PG_TRGM_MARKER, is_in_public: true },
    Extension { name: "pgcrypto", version: "1.3", comment: "cryptographic functions", marker: PGCRYPTO_MARKER, is_in_public: true },
    Extension { name: "fuzzystrmatch", version: "1.1", comment: "edit distances and phonetic codes", marker: FUZZYSTRMATCH_MARKER, is_in_public: true },
    Extension { name: "ltree", version: "1.2", comment: "paths of labels in a tree", marker: LTREE_MARKER, is_in_public: true },
    Extension { name: "uuid-ossp", version: "1.1", comment: "generate universally unique identifiers (UUIDs)", marker: UUID_OSSP_MARKER, is_in_public: true },
    Extension { name: "bloom", version: "1.0", comment: "indexes for equality on any of several columns", marker: BLOOM_MARKER, is_in_public: true },
];

/// The procedural language that every PostgreSQL database lists, and that schema files therefore enable. It cannot
/// be dropped.
pub const PLPGSQL: Extension = Extension {
    name: "plpgsql",
    version: "1.0",
    comment: "PL/pgSQL procedural language",
    marker: "pg_catalog",
    is_in_public: false,
};

impl Extension {
    /// The extension with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        EXTENSIONS.iter().chain([&PLPGSQL]).find(|extension| extension.name == name)
    }

    /// The installed extension that provides a type.
    pub fn of_type(catalog: &CatalogSnapshot, ty: TypeId) -> Option<&'static Self> {
        if ty.has_vectors() {
            return Self::vector_providers(catalog).next();
        }
        let marker = marker_of_type(ty).filter(|marker| catalog.has_schema(marker))?;
        EXTENSIONS.iter().find(|extension| extension.marker == marker)
    }

    /// Whether a type exists only once its extension is created, and that has not happened. Drivers and ORMs look
    /// `citext` and `hstore` up to learn whether they are installed.
    pub fn is_missing(catalog: &CatalogSnapshot, ty: TypeId) -> bool {
        ty.is_of_extension() && !ty.has_vectors() && Self::of_type(catalog, ty).is_none()
    }

    fn vector_providers(catalog: &CatalogSnapshot) -> impl Iterator<Item = &'static Self> {
        let all = ["vector", "ruvector"].into_iter().filter_map(Self::named);
        all.filter(|extension| catalog.has_schema(extension.marker))
    }

    /// The schema in which its objects appear.
    pub fn schema(&self, catalog: &CatalogSnapshot) -> &'static str {
        if self.is_in_public && catalog.has_schema("public") { "public" } else { "pg_catalog" }
    }

    /// Whether an index of a table uses one of its operator classes.
    fn has_class_of(&self, table: &Table) -> bool {
        let has_trigrams = |index: &Index| {
            index.classes(table).is_ok_and(|classes| classes.contains(&Class::Trigram))
        };
        table.uses_classes_of(self.marker)
            || self.marker == PG_TRGM_MARKER && table.indexes.iter().any(has_trigrams)
    }

    /// A table or view that keeps it from being dropped.
    pub(super) fn dependent<'c>(&self, catalog: &'c CatalogSnapshot) -> Option<&'c Table> {
        let is_last_of_vectors = Self::vector_providers(catalog).eq([self]);
        catalog.tables().map(|table| &**table).find(|table| {
            let mut columns = table.columns.iter().filter(|column| !column.is_dropped);
            table.schema == self.marker
                || self.has_class_of(table)
                || self.marker == CITUS_SCHEMA && !table.is_plain()
                || columns.any(|column| {
                    if column.ty.has_vectors() {
                        is_last_of_vectors
                    } else {
                        marker_of_type(column.ty) == Some(self.marker)
                    }
                })
        })
    }
}
