//! OID alias types such as `regclass`, which are read and printed as catalog names. Enum labels,
//! which are positions, work the same way.
//!
//! Types and functions are resolved here, and relations through the `Relations` in the session's
//! format. An OID without a name is printed as a number.

pub mod extensions;
mod labels;
mod read;
mod request;
mod right;
mod routines;
mod row_labels;
mod user_routines;

use std::sync::Arc;

use phantom_base::{Error, Result};

use crate::quoting::quoted;
use crate::{Datum, EvalContext, SequenceBounds, TypeId};
pub use labels::{ENUM_IN, Label, with_type_names};
pub(crate) use read::read;
pub use read::{is_missing, read_checked};
pub use request::{CatalogKey, ColumnFilter, RowRequest};
pub use right::{MembershipKind, Right};
pub use routines::{Routine, support_routines};
pub use row_labels::replace_labels;
pub use user_routines::{
    RoutinePart, STORED_ROUTINE_SCHEMA, STORED_ZONE_PREFIX, UserRoutine, stored_calls,
    with_routine_names,
};

/// The schemas that every database has.
pub const SCHEMAS: [(u32, &str); 4] =
    [(11, "pg_catalog"), (99, "pg_toast"), (2200, "public"), (13_207, "information_schema")];
/// A session's alias for its temporary schema, and the prefix of that schema's real name.
pub const TEMPORARY: &str = "pg_temp";
/// The OID of the bootstrap superuser.
const FIRST_ROLE: u32 = 10;
/// The OID of the database that every cluster has.
const FIRST_DATABASE: u32 = 5;
/// The roles that every cluster has.
pub const ROLES: [(u32, &str); 14] = [
    (10, "postgres"),
    (3373, "pg_monitor"),
    (3374, "pg_read_all_settings"),
    (3375, "pg_read_all_stats"),
    (3377, "pg_stat_scan_tables"),
    (4200, "pg_signal_backend"),
    (4544, "pg_checkpoint"),
    (4569, "pg_read_server_files"),
    (4570, "pg_write_server_files"),
    (4571, "pg_execute_server_program"),
    (6171, "pg_database_owner"),
    (6181, "pg_read_all_data"),
    (6182, "pg_write_all_data"),
    (6337, "pg_maintain"),
];

/// Whether this is the name of a temporary schema.
pub fn is_temporary(schema: &str) -> bool {
    schema.strip_prefix(TEMPORARY).is_some_and(|rest| rest.starts_with('_'))
}

/// The rows of a relation, in the row codec.
pub type EncodedRows = Arc<[Vec<u8>]>;

/// An object whose SQL definition can be printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Definition {
    /// A constraint.
    Constraint {
        /// Its OID.
        oid: u32,
        /// Whether to omit redundant parentheses.
        brief: bool,
    },
    /// An index.
    Index {
        /// Its OID.
        oid: u32,
        /// Whether to omit schemas that are in the search path.
        brief: bool,
    },
    /// A view: its query.
    View(u32),
    /// A view's query, with the items of its lists on lines of this width. A negative width is unlimited.
    WrappedView(u32, i32),
    /// The rule that defines a view, by the rule's OID.
    Rule(u32),
    /// A statistics object.
    Statistics(u32),
    /// The columns and expressions of a statistics object.
    StatisticsKeys(u32),
    /// The expression of a statistics object at a position.
    StatisticsExpression(u32, usize),
    /// The name of a statistics object, which is empty unless the search path finds the object.
    StatisticsVisibleName(u32),
    /// The query for two rows that violate the EXCLUDE constraint of an index.
    ConflictQuery(u32),
    /// The partition key of a table.
    PartitionKey(u32),
    /// The condition that the rows of a partition satisfy.
    PartitionConstraint(u32),
    /// A part of the definition of a user's routine.
    Routine(u32, RoutinePart),
    /// A trigger.
    Trigger {
        /// Its OID.
        oid: u32,
        /// Whether to omit redundant parentheses and schemas.
        brief: bool,
    },
    /// The order of a key of an index, such as `desc nulls_first`; empty unless the index is a B-tree.
    IndexOrder(u32, u16),
    /// A column of an index.
    IndexColumn {
        /// The index's OID.
        oid: u32,
        /// The column number, from 1.
        column: u16,
        /// Whether to omit redundant parentheses.
        brief: bool,
    },
}

/// An object that has privileges, by OID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Securable {
    /// A table or a sequence.
    Relation(u32),
    /// A column of a table, by its number. The table's privileges count too.
    Column(u32, u16),
    /// Any column of a table.
    AnyColumn(u32),
    /// A schema.
    Schema(u32),
    /// A database.
    Database(u32),
    /// A function or a procedure.
    Routine(u32),
    /// A user's type, or its array type.
    Type(u32),
}

/// The catalog look-ups that expressions need.
pub trait Relations: Send + Sync {
    /// The OID of a schema.
    fn schema(&self, name: &str) -> Option<u32>;

    /// The name of a schema.
    fn schema_name(&self, oid: u32) -> Option<String>;

    /// The OID of a database.
    fn database_named(&self, name: &str) -> Option<u32>;

    /// The OID of a role.
    fn role(&self, name: &str) -> Option<u32>;

    /// The name of a role.
    fn role_name(&self, oid: u32) -> Option<String>;

    /// Whether a role is a superuser.
    fn is_superuser(&self, role: u32) -> bool;

    /// Whether `role` may SET ROLE to `other`.
    fn may_become(&self, role: u32, other: u32) -> bool;

    /// Whether a chain of memberships of a kind leads from `role` to `other`.
    fn is_member(&self, role: u32, other: u32, kind: MembershipKind) -> bool;

    /// Whether `role` has the privileges of `other`.
    fn acts_for(&self, role: u32, other: u32) -> bool;

    /// A role's privileges and grant options on an object, as bitmasks of `Right`; `None` if the
    /// object does not exist.
    fn rights(&self, role: u32, object: Securable) -> Option<(u16, u16)>;

    /// The OID of a relation.
    fn oid(&self, schema: &str, name: &str) -> Option<u32>;

    /// The schema and the name of a relation.
    fn name(&self, oid: u32) -> Option<(String, String)>;

    /// The SQL word for a relation's kind, such as "table".
    fn kind(&self, oid: u32) -> &'static str;

    /// An object's SQL definition, with names qualified for the search path of `names`.
    fn definition(&self, object: Definition, names: &CatalogView) -> Option<String>;

    /// Whether a relation accepts the kind of write that the privilege `write` stands for, into `column` if
    /// one is given.
    fn is_writable(
        &self,
        relation: u32,
        write: Right,
        column: Option<u16>,
        uses_triggers: bool,
    ) -> bool;

    /// The number of a relation's column.
    fn column_number(&self, table: u32, column: &str) -> Option<u16>;

    /// The OID of the sequence that a column owns.
    fn sequence_of(&self, table: u32, column: &str) -> Option<u32>;

    /// The COMMENT ON text of an object. `class` optionally names its system catalog, and `column`
    /// is 0 unless the object is a column.
    fn comment(&self, class: Option<&str>, oid: u32, column: i32) -> Option<String>;

    /// The OID of an enumerated type.
    fn user_type(&self, schema: &str, name: &str) -> Option<u32>;

    /// The OID of the user's type or table whose array type has this name.
    fn array_element(&self, schema: &str, name: &str) -> Option<u32>;

    /// The schema and the name of an enumerated type.
    fn user_type_name(&self, oid: u32) -> Option<(String, String)>;

    /// The attributes of a composite type.
    fn attributes(&self, oid: u32) -> Option<Vec<Attribute>>;

    /// The labels of an enumerated type, by their positions.
    fn labels(&self, oid: u32) -> Option<Arc<[Label]>>;

    /// A stored index expression of a table without redundant parentheses; `None` for any other
    /// text.
    fn brief(&self, table: u32, text: &str) -> Option<String>;

    /// The row security and the partitions of a table, as they apply to a role.
    fn table_facts(&self, table: u32, role: u32) -> TableFacts;

    /// The OIDs of the tables that a publication sends; `None` if it does not exist.
    fn published_tables(&self, publication: &str) -> Option<Vec<u32>>;

    /// A sequence's name and bounds; `None` if `oid` is not a sequence.
    fn sequence(&self, oid: u32) -> Option<SequenceBounds>;

    /// The rows of a system catalog.
    ///
    /// # Errors
    /// `54000` for a row that is too long.
    fn rows(&self, request: RowRequest<'_>) -> Result<EncodedRows>;

    /// The id of the shard of a table that holds a distribution value; `None` if there is no such shard.
    ///
    /// # Errors
    /// For a value that the distribution column cannot have.
    fn shard_id(&self, table: u32, value: &Datum, eval: &EvalContext) -> Result<Option<i64>>;

    /// The user's function or procedure with this OID.
    fn user_routine(&self, oid: u32) -> Option<UserRoutine>;

    /// The users' functions and procedures of a name.
    fn user_routines(&self, schema: &str, name: &str) -> Vec<UserRoutine>;

    /// The aggregates and the built-in routines, which are defined above this crate.
    fn built_ins(&self) -> Vec<Routine>;

    /// A snapshot of the catalog; `None` if this one is already immutable.
    fn fixed(&self) -> Option<Arc<dyn Relations>>;
}

/// The part of a relation to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationPart {
    /// Its rows, or the entries of an index.
    Own,
    /// The entries of all its indexes.
    Indexes,
}

/// Estimates storage sizes on this node.
pub trait Sizes: Send + Sync {
    /// The bytes of a part of a relation; `None` if no relation has that OID.
    fn relation(&self, oid: u32, part: RelationPart) -> Option<u64>;

    /// The bytes of all tables and indexes of a database; `None` if it does not exist.
    fn database(&self, oid: u32) -> Option<u64>;
}

/// The names of the built-in procedures. Their code depends on this module, so the table that lists
/// them is passed in.
pub trait ProcedureNames: Sync {
    /// The name of a procedure; `None` if it has none or does not exist.
    fn name(&self, oid: u32) -> Option<&'static str>;

    /// The OIDs of all overloads of a name, in ascending order.
    fn oids(&self, name: &str) -> Vec<u32>;

    /// The first function that `is_wanted` accepts by its OID and name, and `fits` as a whole.
    fn find(
        &self,
        is_wanted: &dyn Fn(u32, &str) -> bool,
        fits: &dyn Fn(&Routine) -> bool,
    ) -> Option<Routine>;
}

/// A session's view of the catalog. Without `relations` it resolves only built-in objects.
#[derive(Clone)]
pub struct CatalogView {
    procedures: &'static dyn ProcedureNames,
    relations: Option<Arc<dyn Relations>>,
    /// The search path, after the system schemas; `None` means just `public`.
    path: Option<Arc<[String]>>,
    /// The rows of dynamic system views, by relation OID, valid for one statement.
    live: Vec<(u32, EncodedRows)>,
    /// The source of relation sizes, if available.
    sizes: Option<Arc<dyn Sizes>>,
    /// The current role; `None` for a superuser.
    role: Option<u32>,
    /// The OID of the current database; `None` for the initial database.
    database: Option<u32>,
}

impl CatalogView {
    /// A view with the default search path, role and database.
    pub fn new(
        procedures: &'static dyn ProcedureNames,
        relations: Option<Arc<dyn Relations>>,
    ) -> Self {
        Self {
            procedures,
            relations,
            path: None,
            live: Vec::new(),
            sizes: None,
            role: None,
            database: None,
        }
    }

    /// Adds a source of relation sizes.
    #[must_use]
    pub fn with_sizes(self, sizes: Arc<dyn Sizes>) -> Self {
        Self { sizes: Some(sizes), ..self }
    }

    /// The source of the sizes of relations, if the statement has one.
    pub fn sizes(&self) -> Option<&dyn Sizes> {
        self.sizes.as_deref()
    }

    /// The approximate size of a table's rows in bytes, if sizes are available.
    pub fn size_bytes(&self, table: u32) -> Option<u64> {
        self.sizes()?.relation(table, RelationPart::Own)
    }

    /// Adds the current rows of a dynamic system view.
    #[must_use]
    pub fn with_rows(mut self, relation: u32, rows: EncodedRows) -> Self {
        self.live.push((relation, rows));
        self
    }

    /// Sets the search path.
    #[must_use]
    pub fn with_search_path(self, path: Option<Arc<[String]>>) -> Self {
        Self { path, ..self }
    }

    /// Sets the current role; `None` is a superuser.
    #[must_use]
    pub fn with_role(self, role: Option<u32>) -> Self {
        Self { role, ..self }
    }

    /// Sets the current database; `None` is the initial database.
    #[must_use]
    pub fn in_database(self, database: Option<u32>) -> Self {
        Self { database, ..self }
    }

    /// The OID of the current database; `None` for the initial database.
    pub fn database(&self) -> Option<u32> {
        self.database
    }

    /// Whether this is the name of the current database.
    fn is_current_database(&self, name: &str) -> bool {
        self.database_named(name) == Some(self.database.unwrap_or(FIRST_DATABASE))
    }

    /// The name of a type, which may be one of PostgreSQL's that are absent here. A row type has the OID
    /// of its relation.
    pub fn any_type_name(&self, oid: u32) -> Option<String> {
        if oid >= crate::FIRST_USER_OID && self.has_row_type(oid) {
            return self.row_type_name(oid);
        }
        if let Some(table) = crate::row_array::element(oid) {
            return Some(self.row_type_name(table)? + "[]");
        }
        let ty = TypeId::from_oid(oid).or(Some(TypeId(oid)).filter(|ty| ty.is_domain()));
        ty.and_then(|ty| self.type_name(ty, -1))
            .or_else(|| crate::postgres::type_row(TypeId(oid)).map(|row| row.sql_name.to_owned()))
    }

    /// The current role; `None` for a superuser.
    pub fn current_role(&self) -> Option<u32> {
        self.role
    }

    /// The SQL word for a relation's kind, such as "table".
    pub fn kind(&self, oid: u32) -> &'static str {
        self.relations.as_ref().map_or("table", |relations| relations.kind(oid))
    }

    /// A relation's schema and name, unquoted.
    pub fn schema_and_name(&self, oid: u32) -> Option<(String, String)> {
        self.relations.as_ref()?.name(oid)
    }

    /// The privileges and grant options of `role`, or else of the current role, on an object.
    pub fn rights(&self, role: Option<u32>, object: Securable) -> Option<(u16, u16)> {
        if matches!(object, Securable::Schema(oid) if oid == self.temporary_oid() && oid != 0) {
            return Some((Right::OF_SCHEMAS, 0)); // Whoever the session runs as.
        }
        let role = role.or(self.role).unwrap_or(FIRST_ROLE);
        self.relations.as_ref()?.rights(role, object)
    }

    /// The session's temporary schema, if it has one.
    pub fn temporary(&self) -> Option<&str> {
        let mut path = self.path.iter().flat_map(|path| path.iter());
        path.find(|schema| is_temporary(schema)).map(String::as_str)
    }

    /// The OID of the session's temporary schema; 0 if it has none.
    pub fn temporary_oid(&self) -> u32 {
        self.temporary().and_then(|schema| self.schema(schema)).unwrap_or_default()
    }

    /// Resolves the alias `pg_temp` to the session's temporary schema. Other names are unchanged.
    fn resolve_temporary_alias<'a>(&'a self, schema: &'a str) -> &'a str {
        let temporary = self
            .temporary()
            .filter(|temporary| schema == TEMPORARY && self.schema(temporary).is_some());
        temporary.unwrap_or(schema)
    }

    /// The OID of a relation, by qualified name.
    pub fn oid(&self, schema: &str, name: &str) -> Option<u32> {
        self.relation(Some(schema), name)
    }

    /// The search path, after the system schemas; `None` means just `public`.
    pub fn path(&self) -> Option<&Arc<[String]>> {
        self.path.as_ref().filter(|path| {
            let mut existing = path.iter().filter(|name| self.schema(name).is_some());
            !(existing.next().is_some_and(|name| name == "public") && existing.next().is_none())
        })
    }

    /// The OID of a schema.
    pub fn schema(&self, name: &str) -> Option<u32> {
        self.relations.as_ref()?.schema(name)
    }

    /// The name of a schema.
    pub fn schema_name(&self, oid: u32) -> Option<String> {
        self.relations.as_ref()?.schema_name(oid)
    }

    /// The OID of a database.
    pub fn database_named(&self, name: &str) -> Option<u32> {
        self.relations.as_ref()?.database_named(name)
    }

    /// The OID of a role.
    pub fn role(&self, name: &str) -> Option<u32> {
        match &self.relations {
            Some(relations) => relations.role(name),
            None => ROLES.iter().find(|(_, known)| *known == name).map(|(oid, _)| *oid),
        }
    }

    /// The name of a role.
    pub fn role_name(&self, oid: u32) -> Option<String> {
        self.relations.as_ref()?.role_name(oid)
    }

    /// Whether a role is a superuser.
    pub fn is_superuser(&self, role: u32) -> bool {
        let relations = self.relations.as_ref();
        relations.map_or(role == FIRST_ROLE, |relations| relations.is_superuser(role))
    }

    /// Whether `role` may SET ROLE to `other`.
    pub fn may_become(&self, role: u32, other: u32) -> bool {
        self.relations.as_ref().is_some_and(|relations| relations.may_become(role, other))
    }

    /// See `Relations::is_member`.
    pub fn is_member(&self, role: u32, other: u32, kind: MembershipKind) -> bool {
        self.relations.as_ref().is_some_and(|relations| relations.is_member(role, other, kind))
    }

    /// Whether `role` has the privileges of `other`.
    pub fn acts_for(&self, role: u32, other: u32) -> bool {
        self.relations.as_ref().is_some_and(|relations| relations.acts_for(role, other))
    }

    /// A stored index expression of a table without redundant parentheses.
    pub fn brief(&self, table: u32, text: &str) -> Option<String> {
        self.relations.as_ref()?.brief(table, text)
    }

    /// The facts of a table, as the current role may see them.
    pub fn table_facts(&self, table: u32) -> TableFacts {
        let role = self.role.unwrap_or(FIRST_ROLE);
        self.relations.as_ref().map_or_default(|relations| relations.table_facts(table, role))
    }

    /// The OIDs of a publication's tables; `None` if it does not exist.
    pub fn published_tables(&self, publication: &str) -> Option<Vec<u32>> {
        self.relations.as_ref()?.published_tables(publication)
    }

    /// Replaces the numbers of sequences, user-defined types and labels in a stored expression with
    /// their names.
    pub fn with_object_names(&self, text: &str) -> String {
        const END: &str = "'::regclass";
        let name = |ty| self.type_name(ty, -1);
        let text = extensions::qualify_calls(text, self.procedures, |marker| self.hides(marker));
        let text = with_routine_names(&text, &|oid| self.user_routine_name(oid));
        let text = &match &self.relations {
            Some(relations) => with_type_names(&text, &**relations, &name),
            None => text,
        };
        let mut named = String::new();
        let mut rest = text.as_str();
        while let Some((before, after)) = rest.split_once(END) {
            let digits = before.len() - before.trim_end_matches(|c: char| c.is_ascii_digit()).len();
            let (head, oid) = before.split_at(before.len() - digits);
            let name = oid.parse().ok().filter(|_| head.ends_with('\''));
            match name.and_then(|oid| self.relation_name(oid)) {
                Some(name) => named += &(head.to_owned() + &name.replace('\'', "''")),
                None => named += before,
            }
            named += END;
            rest = after;
        }
        named + rest
    }

    /// Whether the current role has a privilege on an object.
    pub fn has_right(&self, object: Securable, right: Right) -> bool {
        self.role.is_none()
            || self.rights(None, object).is_some_and(|(held, _)| held & right as u16 != 0)
    }

    /// Whether the current role has USAGE on a schema. The search path skips the others.
    fn may_use(&self, schema: &str) -> bool {
        self.role.is_none()
            || self
                .schema(schema)
                .is_some_and(|oid| self.has_right(Securable::Schema(oid), Right::Usage))
    }

    fn relation(&self, schema: Option<&str>, name: &str) -> Option<u32> {
        let relations = self.relations.as_ref()?;
        if let Some(schema) = schema {
            return relations.oid(schema, name);
        }
        let found = relations.oid("pg_catalog", name);
        found.or_else(|| match &self.path {
            Some(path) => path
                .iter()
                .find_map(|schema| relations.oid(schema, name).filter(|_| self.may_use(schema))),
            None => relations.oid("public", name),
        })
    }

    /// A relation's quoted name, qualified unless it is visible in the search path.
    pub fn relation_name(&self, oid: u32) -> Option<String> {
        let (schema, name) = self.relations.as_ref()?.name(oid)?;
        let is_visible = self.relation(None, &name) == Some(oid);
        let name = quoted(&name);
        Some(if is_visible { name } else { format!("{}.{name}", quoted(&schema)) })
    }

    /// Whether the relation's unqualified name resolves to it; `None` if it does not exist.
    pub fn is_visible(&self, oid: u32) -> Option<bool> {
        if TypeId(oid).is_composite()
            && let Some(is_visible) = self.is_visible_type(TypeId(oid))
        {
            return Some(is_visible);
        }
        let (_, name) = self.relations.as_ref()?.name(oid)?;
        Some(self.relation(None, &name) == Some(oid))
    }

    /// An object's SQL definition.
    pub fn definition(&self, object: Definition) -> Option<String> {
        self.relations.as_ref()?.definition(object, self)
    }

    /// Whether a relation accepts the kind of write that the privilege `write` stands for, into `column` if
    /// one is given.
    pub fn is_writable(
        &self,
        relation: u32,
        write: Right,
        column: Option<u16>,
        uses_triggers: bool,
    ) -> bool {
        self.relations
            .as_ref()
            .is_some_and(|relations| relations.is_writable(relation, write, column, uses_triggers))
    }

    /// The number of a relation's column.
    pub fn column_number(&self, table: u32, column: &str) -> Option<u16> {
        self.relations.as_ref()?.column_number(table, column)
    }

    /// The COMMENT ON text of an object.
    pub fn comment(&self, class: Option<&str>, oid: u32, column: i32) -> Option<String> {
        self.relations.as_ref()?.comment(class, oid, column)
    }

    /// A sequence's name and bounds; `None` if `oid` is not a sequence.
    pub fn sequence(&self, oid: u32) -> Option<SequenceBounds> {
        self.relations.as_ref()?.sequence(oid)
    }

    /// A relation's unqualified, unquoted name.
    pub fn name_of(&self, oid: u32) -> Option<String> {
        self.relations.as_ref()?.name(oid).map(|(_, name)| name)
    }

    /// The qualified name of the sequence that a column owns.
    pub fn sequence_of(&self, table: u32, column: &str) -> Option<String> {
        let relations = self.relations.as_ref()?;
        let (schema, name) = relations.name(relations.sequence_of(table, column)?)?;
        Some(format!("{}.{}", quoted(&schema), quoted(&name)))
    }

    /// The rows of a system catalog or view.
    ///
    /// # Errors
    /// Errors from `Relations::rows`; `XX000` where there is no catalog.
    pub fn rows(&self, request: RowRequest<'_>) -> Result<EncodedRows> {
        if let Some((_, rows)) =
            self.live.iter().find(|(relation, _)| *relation == request.relation)
        {
            return Ok(Arc::clone(rows));
        }
        let relations = self.relations.as_ref();
        let relations = relations.ok_or_else(|| Error::internal("no catalog is available"))?;
        relations.rows(request)
    }

    /// See `Relations::shard_id`.
    pub fn shard_id(&self, table: u32, value: &Datum, eval: &EvalContext) -> Result<Option<i64>> {
        self.relations.as_ref().map_or(Ok(None), |relations| relations.shard_id(table, value, eval))
    }

    /// A snapshot that later catalog changes do not affect.
    #[must_use]
    pub fn fixed(&self) -> Self {
        let fixed = self.relations.as_ref().and_then(|relations| relations.fixed());
        let fixed = fixed.map(|fixed| Self { relations: Some(fixed), ..self.clone() });
        fixed.unwrap_or_else(|| self.clone())
    }
}

impl std::fmt::Debug for CatalogView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.relations.is_some() { "relations" } else { "no relations" })
    }
}

impl PartialEq for CatalogView {
    /// Always equal: sessions are compared by their settings, not by the shared catalog.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// Appends the name of an OID or of an enum label.
pub(crate) fn write((ty, oid): (TypeId, u32), catalog_view: &CatalogView, out: &mut String) {
    let name = match ty {
        _ if ty.is_enum() => labels::label(ty, oid, catalog_view),
        _ if oid == 0 => Some("-".to_owned()),
        TypeId::REGCLASS => catalog_view.relation_name(oid),
        TypeId::REGTYPE => catalog_view.any_type_name(oid),
        TypeId::REGPROC => catalog_view
            .user_function_name(oid)
            .or_else(|| function_name(oid, catalog_view.procedures))
            .or_else(|| catalog_view.built_in_name(oid)),
        TypeId::REGPROCEDURE => catalog_view.routine_name(oid),
        TypeId::REGCONFIG => {
            phantom_text::config::Config::of(oid).map(|config| config.name.to_owned())
        }
        TypeId::REGNAMESPACE => catalog_view.schema_name(oid).map(|name| quoted(&name)),
        _ => catalog_view.role_name(oid).map(|name| quoted(&name)),
    };
    out.push_str(&name.unwrap_or_else(|| oid.to_string()));
}

/// The names and OIDs of the support functions, such as the input functions of types.
pub fn support_functions() -> impl Iterator<Item = (&'static str, u32)> {
    crate::SUPPORT_FUNCTIONS.iter().map(|row| (row.name, row.oid))
}

/// The OID of a support function.
pub(crate) fn support(name: &str) -> Option<u32> {
    support_functions().find(|(known, _)| *known == name).map(|(_, oid)| oid)
}

/// The OID of a PostgreSQL type that is not supported here.
fn absent_type(name: &str) -> Option<u32> {
    let name = name.trim().to_ascii_lowercase();
    let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
    let mut rows = crate::postgres::TYPES.iter();
    rows.find(|row| row.name == name || row.sql_name == name).map(|row| row.ty.0)
}

/// A function's name, qualified if it is overloaded.
fn function_name(oid: u32, procedures: &dyn ProcedureNames) -> Option<String> {
    if let Some((name, _)) = support_functions().find(|(_, known)| *known == oid) {
        return Some(quoted(name));
    }
    let name = procedures.name(oid)?;
    let is_only = procedures.oids(name).len() == 1;
    Some(if is_only { quoted(name) } else { format!("pg_catalog.{}", quoted(name)) })
}

/// An attribute of a composite type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attribute {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: TypeId,
    /// Its type's modifier.
    pub typmod: i32,
}

/// The row security and the partitions of a table.
#[derive(Debug, Default)]
pub struct TableFacts {
    /// Whether policies apply to the role.
    pub is_restricted: bool,
    /// The table of which it is a partition.
    pub parent: Option<u32>,
    /// Its partitions, if it is partitioned.
    pub partitions: Option<Vec<u32>>,
    /// The index that is its replica identity.
    pub identity_index: Option<u32>,
}
