//! A catalog snapshot as SQL functions see it: with the rows of system relations, and with the
//! definitions of views and indexes, which need the binder.

use std::ops::Deref;

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::{
    Access, CatalogSnapshot, Column, Event, Index, Sequence, Term, rights_to, system,
};
use phantom_functions::catalog::view_of;
use phantom_types::record::Attribute;
use phantom_types::{
    CatalogView, Datum, Definition, EncodedRows, EvalContext, Label, Relations, Right, Routine,
    RowRequest, Securable, SequenceBounds, TableFacts, UserRoutine, quoted, with_routine_names,
    with_type_names,
};

/// Implements `Relations` for a shared or borrowed snapshot.
pub struct SystemCatalog<C = Arc<CatalogSnapshot>>(pub C);

/// Returns a catalog view that resolves names in this snapshot.
pub fn catalog_view(catalog: Arc<CatalogSnapshot>) -> CatalogView {
    view_of(Arc::new(SystemCatalog(catalog)))
}

/// Returns a stored expression with the names of its routines, types and labels in place of their numbers.
pub(super) fn with_names(catalog: &CatalogSnapshot, text: &str) -> String {
    let text = with_routine_names(text, &|oid| routine_name(catalog, oid));
    with_type_names(&text, &SystemCatalog(catalog), &|ty| Some(catalog.type_name(ty)))
}

/// A routine's name, qualified unless it is in `public`.
fn routine_name(catalog: &CatalogSnapshot, oid: u32) -> Option<String> {
    let routine = catalog.routine(oid)?;
    let (schema, name) = (quoted(&routine.schema), quoted(&routine.name));
    Some(if schema == "public" { name } else { format!("{schema}.{name}") })
}

impl<C: Deref<Target = CatalogSnapshot> + Send + Sync> Relations for SystemCatalog<C> {
    fn built_ins(&self) -> Vec<Routine> {
        let all = phantom_functions::aggregates::AGGREGATES
            .iter()
            .map(|function| &function.signature)
            .chain(phantom_catalog::built_in_routines::signatures());
        all.map(|row| Routine::new(row.oid, row.name, row.args, row.ret)).collect()
    }

    fn user_routine(&self, oid: u32) -> Option<UserRoutine> {
        let routine = self.0.routine(oid)?;
        Some(UserRoutine {
            oid,
            schema: routine.schema.clone(),
            name: routine.name.clone(),
            arguments: routine.inputs().map(|parameter| parameter.declared.oid()).collect(),
            kind: routine.kind(),
        })
    }

    fn user_routines(&self, schema: &str, name: &str) -> Vec<UserRoutine> {
        self.0.routines(schema, name).filter_map(|routine| self.user_routine(routine.oid)).collect()
    }

    fn schema(&self, name: &str) -> Option<u32> {
        self.0.schema_oid(name).filter(|_| self.0.has_schema(name))
    }

    fn schema_name(&self, oid: u32) -> Option<String> {
        self.0.schema_name(oid).map(str::to_owned)
    }

    fn database_named(&self, name: &str) -> Option<u32> {
        self.0.database_named(name).map(|database| database.oid)
    }

    fn role(&self, name: &str) -> Option<u32> {
        self.0.role(name).map(|role| role.oid)
    }

    fn role_name(&self, oid: u32) -> Option<String> {
        self.0.role_by_oid(oid).map(|role| role.name.clone())
    }

    fn is_superuser(&self, role: u32) -> bool {
        self.0.is_superuser(role)
    }

    fn is_member(&self, role: u32, other: u32, kind: phantom_types::MembershipKind) -> bool {
        self.0.is_member(role, other, kind)
    }

    fn may_become(&self, role: u32, other: u32) -> bool {
        self.0.may_become(role, other)
    }

    fn acts_for(&self, role: u32, other: u32) -> bool {
        self.0.acts_for(role, other)
    }

    fn rights(&self, role: u32, of: Securable) -> Option<(u16, u16)> {
        let (access, all) = match of {
            Securable::Column(oid, _) | Securable::AnyColumn(oid) => {
                let (rights, options) = self.rights(role, Securable::Relation(oid))?;
                let Some(table) = self.0.table_by_oid(oid) else { return Some((rights, options)) };
                let column =
                    if let Securable::Column(_, number) = of { Some(number) } else { None };
                if column.is_some_and(|attnum| {
                    table.column(attnum).is_none_or(|definition| definition.is_dropped)
                }) {
                    return None;
                }
                let granted = self.0.column_grants_to(role, table, column);
                return Some(granted.fold((rights, options), |(rights, options), grant| {
                    (rights | grant.rights, options | grant.options)
                }));
            }
            Securable::Schema(oid) => {
                (self.0.access_of_schema(&self.schema_name(oid)?), Right::OF_SCHEMAS)
            }
            Securable::Database(oid) => {
                (self.0.database_by_oid(oid)?.granted_access(), Right::OF_DATABASES)
            }
            Securable::Type(oid) => {
                let element = phantom_types::TypeId(oid).user_type()?;
                (self.0.user_type_by_oid(element.0)?.granted_access(), Right::Usage as u16)
            }
            Securable::Routine(oid) => {
                (self.0.routine(oid)?.granted_access(), Right::Execute as u16)
            }
            Securable::Relation(oid) => match self.0.table_by_oid(oid) {
                // Like PostgreSQL's catalogs, large objects and the positions of subscriptions are closed to `pg_write_all_data`.
                Some(table)
                    if matches!(&*table.schema, "phantom_subscription" | "pg_large_objects")
                        && !self.0.acts_for(role, table.access.owner) =>
                {
                    (self.0.access_of(table), Right::Select as u16)
                }
                Some(table) => (self.0.access_of(table), rights_to(table) | Right::Maintain as u16),
                // An index has no privileges.
                None => self.name(oid).map(|_| (Access::default(), 0))?,
            },
        };
        Some((self.0.rights_of(role, &access, all), self.0.options_of(role, &access, all)))
    }

    fn oid(&self, schema: &str, name: &str) -> Option<u32> {
        self.0.relation_oid(schema, name)
    }

    fn name(&self, oid: u32) -> Option<(String, String)> {
        self.0.relation_name(oid)
    }

    fn kind(&self, oid: u32) -> &'static str {
        match self.0.table_by_oid(oid) {
            _ if system::relation(oid).is_some_and(|relation| relation.is_view) => "view",
            Some(table) => table.kind(),
            None => "index",
        }
    }

    fn definition(&self, of: Definition, names: &CatalogView) -> Option<String> {
        super::definition(&self.0, of, names)
    }

    fn is_writable(
        &self,
        relation: u32,
        write: Right,
        column: Option<u16>,
        uses_triggers: bool,
    ) -> bool {
        let event = match write {
            Right::Insert => Event::Insert,
            Right::Update => Event::Update,
            _ => Event::Delete,
        };
        self.0.table_by_oid(relation).is_some_and(|table| {
            phantom_binder::bind::is_writable(&self.0, table, event, column, uses_triggers)
        })
    }

    fn column_number(&self, table: u32, column: &str) -> Option<u16> {
        self.0.table_by_oid(table)?.attnum(column)
    }

    fn sequence_of(&self, table: u32, column: &str) -> Option<u32> {
        let table = self.0.table_by_oid(table)?;
        let attnum = table.attnum(column)?;
        let owner = Some((table.oid, attnum));
        let other = || {
            let mut sequences = self.0.tables_with(Term::DependsOn(table.oid));
            sequences
                .find(|table| table.sequence.is_some_and(|sequence| sequence.owner == owner))
                .map(|table| table.oid)
        };
        table.column(attnum)?.sequence().or_else(other)
    }

    fn comment(&self, class: Option<&str>, oid: u32, column: i32) -> Option<String> {
        super::comment(&self.0, class, oid, column)
    }

    fn user_type(&self, schema: &str, name: &str) -> Option<u32> {
        self.0.user_type(schema, name).map(|of| of.oid)
    }

    fn array_element(&self, schema: &str, name: &str) -> Option<u32> {
        self.0.array_element(schema, name)
    }

    fn user_type_name(&self, oid: u32) -> Option<(String, String)> {
        self.0.user_type_by_oid(oid).map(|of| (of.schema.clone(), of.name.clone()))
    }

    fn attributes(&self, oid: u32) -> Option<Vec<Attribute>> {
        let columns = self.0.user_type_by_oid(oid)?.columns.iter();
        let attribute = |column: &Column| Attribute {
            name: column.name.clone(),
            ty: column.ty,
            typmod: column.typmod,
        };
        Some(columns.map(attribute).collect())
    }

    fn labels(&self, oid: u32) -> Option<Arc<[Label]>> {
        self.0.user_type_by_oid(oid).map(|of| Arc::clone(&of.labels))
    }

    fn brief(&self, table: u32, text: &str) -> Option<String> {
        let table = self.0.table_by_oid(table)?;
        let mut formulas = table.indexes.iter().flat_map(Index::formulas);
        let found = formulas.find(|formula| formula.text(table, false) == text)?;
        Some(found.text(table, true))
    }

    fn table_facts(&self, table: u32, role: u32) -> TableFacts {
        let of_index = || super::partitions::index_facts(&self.0, table).unwrap_or_default();
        self.0.table_by_oid(table).map_or_else(of_index, |table| TableFacts {
            is_restricted: self.0.is_restricted(table, role),
            parent: table.partition.as_ref().map(|partition| partition.parent),
            partitions: table
                .partitioning
                .as_ref()
                .map(|partitioning| partitioning.partitions.clone()),
            identity_index: table.identity_index(),
        })
    }

    fn published_tables(&self, publication: &str) -> Option<Vec<u32>> {
        let found = self
            .0
            .database()
            .publications
            .iter()
            .find(|candidate| candidate.name == publication)?;
        Some(found.published(&self.0).iter().map(|table| table.oid).collect())
    }

    fn sequence(&self, oid: u32) -> Option<SequenceBounds> {
        let table = self.0.table_by_oid(oid)?;
        let Sequence { min, max, .. } = table.sequence?;
        Some(SequenceBounds { name: table.name.clone(), min, max })
    }

    fn rows(&self, request: RowRequest<'_>) -> Result<EncodedRows> {
        super::rows(&self.0, request)
    }

    fn shard_id(&self, table: u32, value: &Datum, eval: &EvalContext) -> Result<Option<i64>> {
        let table = self.0.table_by_oid(table);
        table.map_or(Ok(None), |table| super::shards::shard_id(table, value, eval))
    }

    fn fixed(&self) -> Option<Arc<dyn Relations>> {
        None
    }
}
