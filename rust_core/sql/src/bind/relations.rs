//! Resolves relation names: in the given schema, or else among temporary tables and system
//! relations and then along the search path.
//!
//! A statement records each look-up and whether it succeeded. If a result changes, the statement is
//! bound again.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{Table, system};
use phantom_types::TEMPORARY;

use super::Binder;
use crate::schema::TableName;

impl Binder<'_> {
    /// The schemas that the search path names and that exist, in its order.
    pub(super) fn path(&self) -> Vec<&str> {
        let names = self.context.settings.named_path().iter().map(String::as_str);
        // The plan is out of date once one of them is created or dropped.
        names.clone().for_each(|name| self.looked_for((String::new(), name.to_owned())));
        names.filter(|name| self.context.catalog.has_schema(name)).collect()
    }

    /// A schema by its name; `pg_temp` is another one for each session that has made something there.
    pub(super) fn schema_meant<'n>(&'n self, schema: &'n str) -> &'n str {
        let settings = self.context.settings;
        if schema == TEMPORARY && settings.uses_temporary() {
            return settings.temporary_schema();
        }
        schema
    }

    /// What the session's temporary schema has, where that stands before the system's.
    fn ahead<T>(&self, name: &str, find: impl Fn(&str) -> Option<T>) -> Option<T> {
        let schema = self.context.settings.leading_schema()?;
        let found = find(schema);
        if found.is_none() {
            self.looked_for((schema.to_owned(), name.to_owned()));
        }
        found
    }

    /// What the first schema of the path has that has it.
    pub(super) fn along_path<T>(&self, name: &str, find: impl Fn(&str) -> Option<T>) -> Option<T> {
        for schema in self.context.settings.path().iter() {
            if let Some(found) = find(schema) {
                return Some(found);
            }
            self.looked_for((schema.to_owned(), name.to_owned()));
        }
        None
    }

    pub(super) fn looked_for(&self, name: TableName) {
        // What has it need not be what was looked for.
        let is_there = self.context.catalog.has_name(&name);
        let mut looked_for = self.looked_for.borrow_mut();
        if !looked_for.iter().any(|(known, _)| *known == name) {
            looked_for.push((name, is_there));
        }
    }

    /// A table or a sequence by its name; the system's stand in front of every path.
    pub(super) fn relation(&self, schema: &str, name: &str) -> Option<Arc<Table>> {
        let catalog = self.context.catalog;
        let schema = self.schema_meant(schema);
        if let Some(seen) = self.in_view(schema, name) {
            return Some(seen);
        }
        if !schema.is_empty() {
            return catalog.table(schema, name).cloned();
        }
        let find = |schema: &str| catalog.table(schema, name).cloned();
        let systems = || system::named("pg_catalog", name).map(|found| Arc::clone(&found.table));
        self.ahead(name, find).or_else(systems).or_else(|| self.along_path(name, find))
    }

    /// The whole name of what is to be changed; it need not be there.
    pub(super) fn whole_name(&self, schema: &str, name: &str) -> TableName {
        let of = |schema: &str| (schema.to_owned(), name.to_owned());
        if !schema.is_empty() {
            return of(self.schema_meant(schema));
        }
        let has_it = |schema: &str| self.context.catalog.holder(schema, name).map(|_| of(schema));
        if let Some(found) = self.ahead(name, has_it) {
            return found;
        }
        if system::named("pg_catalog", name).is_some() {
            return of("pg_catalog");
        }
        let found = self.along_path(name, has_it);
        if let Some(found) = &found {
            self.looked_for(found.clone());
        }
        found.unwrap_or_else(|| of(self.path().first().copied().unwrap_or("pg_catalog")))
    }

    /// The schema in which something is made whose name says none.
    ///
    /// # Errors
    /// `3F000` if there is none.
    pub(super) fn first_schema(&self) -> Result<String> {
        let settings = self.context.settings;
        for schema in settings.named_path() {
            // That of temporary tables is made with the first.
            if self.context.catalog.has_schema(schema) || **schema == **settings.temporary_schema()
            {
                return Ok(schema.to_owned());
            }
            // Schemas themselves are in the one without a name.
            self.looked_for((String::new(), schema.to_owned()));
        }
        let message = "no schema has been selected to create in";
        Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message))
    }

    /// Whether a schema exists.
    ///
    /// # Errors
    /// `3F000` for one that does not.
    pub(super) fn check_schema(&self, schema: &str) -> Result<()> {
        if self.context.catalog.has_schema(schema) {
            return Ok(());
        }
        let message = format!("schema \"{schema}\" does not exist");
        Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message))
    }
}
