//! Resolves relation names: in the given schema, or else among temporary tables and system
//! relations and then along the search path.
//!
//! A statement records each look-up and whether it succeeded. If a result changes, the statement is
//! bound again.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Table, system};
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::TableName;
use phantom_types::TEMPORARY;

use super::access::{Lookups, may_use};
use super::stored::constants::TextOrigin;
use super::{BindContext, view};

/// The source of the text that is being bound.
#[derive(Default)]
pub struct TextSource {
    pub(super) origin: TextOrigin,
    /// The views being expanded, innermost last.
    pub(super) views: Vec<Arc<Table>>,
}

/// The parts of a binder that look up names. They change nothing but the record of those look-ups.
#[derive(Clone, Copy)]
pub struct Resolver<'b> {
    /// The statement's text, the catalog and the session.
    pub context: &'b BindContext<'b>,
    /// The source of the text that has the names.
    pub source: &'b TextSource,
    /// The facts that the plan relies on.
    pub dependencies: &'b Dependencies,
    pub(super) lookups: &'b Lookups,
    /// Whether the text is that of a routine.
    pub(super) is_in_routine: bool,
}

impl<'b> Resolver<'b> {
    /// The existing schemas of the search path, in order.
    pub fn path(self) -> Vec<&'b str> {
        let names = self.context.settings.named_path().iter().map(String::as_str);
        // The plan is out of date once one of them is created or dropped.
        names.clone().for_each(|name| self.record_lookup((String::new(), name.to_owned())));
        names.filter(|name| self.context.catalog.has_schema(name) && may_use(self, name)).collect()
    }

    /// Looks a name up in the session's temporary schema, if that precedes the system schemas.
    fn in_leading_schema<T>(self, name: &str, find: impl Fn(&str) -> Option<T>) -> Option<T> {
        let schema = self.context.settings.leading_schema()?;
        let found = find(schema);
        if found.is_none() {
            self.record_lookup((schema.to_owned(), name.to_owned()));
        }
        found
    }

    /// Looks a name up along the search path, and returns the first match.
    pub(super) fn along_path<T>(self, name: &str, find: impl Fn(&str) -> Option<T>) -> Option<T> {
        for schema in self.context.settings.path().iter() {
            if let Some(found) = find(schema).filter(|_| may_use(self, schema)) {
                return Some(found);
            }
            self.record_lookup((schema.to_owned(), name.to_owned()));
        }
        None
    }

    /// Records a name lookup, and whether the name exists, as a dependency of the plan.
    pub(super) fn record_lookup(self, name: TableName) {
        // The name may be held by another kind of object than the one looked for.
        let is_there = self.context.catalog.has_name(&name);
        let mut looked_for = self.dependencies.looked_for.borrow_mut();
        if !looked_for.iter().any(|(known, _)| *known == name) {
            looked_for.push((name, is_there));
        }
    }

    /// Resolves a relation name. System relations take precedence over the search path.
    pub fn relation(self, schema: &str, name: &str) -> Option<Arc<Table>> {
        let catalog = self.context.catalog;
        let schema = self.context.resolve_schema_alias(schema);
        if let Some(seen) = view::table_at_creation(self.context, self.source, schema, name) {
            return Some(seen);
        }
        if !schema.is_empty() {
            let is_internal =
                system::named(schema, name).is_some_and(system::Relation::is_internal);
            return catalog
                .table(schema, name)
                .filter(|_| !is_internal || view::is_system_text(self.context, self.source))
                .cloned();
        }
        if !self.source.views.is_empty() {
            // A view has qualified the names of users' tables, so no table of this session may take a bare name.
            let found = ["pg_catalog", "information_schema"]
                .into_iter()
                .find_map(|schema| system::named(schema, name));
            if let Some(found) = found {
                return Some(Arc::clone(&found.table));
            }
        }
        let find = |schema: &str| catalog.table(schema, name).cloned();
        let systems = || system::named("pg_catalog", name).map(|found| Arc::clone(&found.table));
        self.in_leading_schema(name, find).or_else(systems).or_else(|| self.along_path(name, find))
    }

    /// The qualified name of a relation to change, which need not exist.
    pub fn qualified_name(self, schema: &str, name: &str) -> TableName {
        let qualify = |schema: &str| (schema.to_owned(), name.to_owned());
        if !schema.is_empty() {
            return qualify(self.context.resolve_schema_alias(schema));
        }
        let find_holder =
            |schema: &str| self.context.catalog.holder(schema, name).map(|_| qualify(schema));
        if let Some(found) = self.in_leading_schema(name, find_holder) {
            return found;
        }
        if system::named("pg_catalog", name).is_some() {
            return qualify("pg_catalog");
        }
        let found = self.along_path(name, find_holder);
        if let Some(found) = &found {
            self.record_lookup(found.clone());
        }
        found.unwrap_or_else(|| qualify(self.path().first().copied().unwrap_or("pg_catalog")))
    }

    /// The schema in which an object with an unqualified name is created.
    ///
    /// # Errors
    /// `3F000` if there is none.
    pub fn first_schema(self) -> Result<String> {
        let settings = self.context.settings;
        for schema in settings.named_path() {
            // The temporary schema is created with its first table.
            if self.context.catalog.has_schema(schema) && may_use(self, schema)
                || **schema == **settings.temporary_schema()
            {
                return Ok(schema.to_owned());
            }
            // Schema names are recorded under the empty schema name.
            self.record_lookup((String::new(), schema.to_owned()));
        }
        let message = "no schema has been selected to create in";
        Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message))
    }
}

impl BindContext<'_> {
    /// Resolves the alias `pg_temp` to the session's temporary schema, if it uses one.
    pub fn resolve_schema_alias<'n>(&'n self, schema: &'n str) -> &'n str {
        let settings = self.settings;
        if schema == TEMPORARY && settings.uses_temporary() {
            return settings.temporary_schema();
        }
        schema
    }

    /// Checks that a schema exists.
    ///
    /// # Errors
    /// `3F000` if it does not.
    pub fn check_schema(&self, schema: &str) -> Result<()> {
        if self.catalog.has_schema(schema) {
            return Ok(());
        }
        let message = format!("schema \"{schema}\" does not exist");
        Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message))
    }
}
