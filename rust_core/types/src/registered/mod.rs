//! OID alias types such as `regclass`, which are read and printed as catalog names. Enum labels,
//! which are positions, work the same way.
//!
//! Types and functions are resolved here, and relations through the `Relations` in the session's
//! format. An OID without a name is printed as a number.

pub(crate) mod keywords;
mod labels;
mod read;
mod right;

use std::sync::Arc;

use phantom_base::{Error, Result};

use crate::{Datum, EvalContext, SequenceBounds, TypeId, catalog};
pub use labels::{ENUM_IN, Label, with_type_names};
pub(crate) use read::{is_missing, read};
pub use right::Right;

/// The schemas that every database has.
pub const SCHEMAS: [(u32, &str); 4] =
    [(11, "pg_catalog"), (99, "pg_toast"), (2200, "public"), (13_207, "information_schema")];
/// What a session calls the schema of its temporary tables; its name goes on behind that.
pub const TEMPORARY: &str = "pg_temp";
/// The role that is there before any other, and is a superuser.
const FIRST_ROLE: u32 = 10;
/// The roles that every cluster has.
pub const ROLES: [(u32, &str); 13] = [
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
];

/// Functions that only the system calls, to read and write values of types: `name=oid`, by name.
const SUPPORT: &str = include_str!("support.txt");
/// The types of PostgreSQL 15 that are absent here, which `regtype` still names. The first name of an OID is printed.
const ABSENT_TYPES: &str = include_str!("absent_types.txt");

/// Whether a schema is that of some session's temporary tables.
pub fn is_temporary(schema: &str) -> bool {
    schema.strip_prefix(TEMPORARY).is_some_and(|rest| rest.starts_with('_'))
}

/// The rows of a relation, in the row codec.
pub type EncodedRows = Arc<[Vec<u8>]>;

/// What can be made anew by a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Definition {
    /// A constraint.
    Constraint {
        /// Its OID.
        oid: u32,
        /// Whether it has no more brackets than are needed.
        brief: bool,
    },
    /// An index.
    Index {
        /// Its OID.
        oid: u32,
        /// Whether schemas are left out that are seen anyway.
        brief: bool,
    },
    /// A view: its query.
    View(u32),
    /// A column of an index.
    IndexColumn {
        /// The index's OID.
        oid: u32,
        /// Which, from 1.
        column: u16,
        /// Whether an expression has no more brackets than are needed.
        brief: bool,
    },
}

/// Something that rights are to, by its OID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Securable {
    /// A table or a sequence.
    Relation(u32),
    /// A schema.
    Schema(u32),
    /// A database.
    Database(u32),
}

/// What a catalog says of its relations.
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

    /// Whether a role may do everything.
    fn is_superuser(&self, role: u32) -> bool;

    /// Whether a role may become another.
    fn may_become(&self, role: u32, other: u32) -> bool;

    /// Whether a role may do all that another may.
    fn acts_for(&self, role: u32, other: u32) -> bool;

    /// What a role may do with something, and what of it it may give to others, as sums of `Right`s;
    /// `None` if that is not there.
    fn rights(&self, role: u32, of: Securable) -> Option<(u16, u16)>;

    /// The OID of a relation.
    fn oid(&self, schema: &str, name: &str) -> Option<u32>;

    /// The schema and the name of a relation.
    fn name(&self, oid: u32) -> Option<(String, String)>;

    /// What a relation is, in a word of SQL.
    fn kind(&self, oid: u32) -> &'static str;

    /// The text that makes something anew, for a session that calls relations so.
    fn definition(&self, of: Definition, names: &Dictionary) -> Option<String>;

    /// Whether a relation has a column of that name.
    fn has_column(&self, table: u32, column: &str) -> bool;

    /// The OID of the sequence that goes with a column.
    fn sequence_of(&self, table: u32, column: &str) -> Option<u32>;

    /// What COMMENT ON has said of something: the system's relation that lists it, if that is said, its OID,
    /// and the column if it is one.
    fn comment(&self, class: Option<&str>, oid: u32, column: i32) -> Option<String>;

    /// The OID of an enumerated type.
    fn enumeration(&self, schema: &str, name: &str) -> Option<u32>;

    /// The schema and the name of an enumerated type.
    fn enumeration_name(&self, oid: u32) -> Option<(String, String)>;

    /// The labels of an enumerated type, by their positions.
    fn labels(&self, oid: u32) -> Option<Arc<[Label]>>;

    /// An expression that an index of a table keeps, with no more brackets than are needed; `None` for any other
    /// text.
    fn brief(&self, table: u32, text: &str) -> Option<String>;

    /// What a sequence is like; `None` for what is none.
    fn sequence(&self, oid: u32) -> Option<SequenceBounds>;

    /// The rows of a relation of the system's schemas, as a session sees them whose temporary tables are in
    /// that schema, and as a role sees them; `None` is a superuser.
    ///
    /// # Errors
    /// `54000` for a row that is too long.
    fn rows(&self, oid: u32, temporary: Option<&str>, asker: Option<u32>) -> Result<EncodedRows>;

    /// The id of the shard of a table that holds a distribution value; `None` if there is no such shard.
    ///
    /// # Errors
    /// For a value that the distribution column cannot have.
    fn shard_id(&self, table: u32, value: &Datum, eval: &EvalContext) -> Result<Option<i64>>;

    /// The catalog as it is now, if this one changes.
    fn fixed(&self) -> Option<Arc<dyn Relations>>;
}

/// A part of a relation, of which the size is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its rows, or the entries of an index.
    Own,
    /// The entries of all its indexes.
    Indexes,
}

/// Tells about how many bytes things take on this node.
pub trait Sizes: Send + Sync {
    /// A part of a relation; `None` if there is none of that OID.
    fn relation(&self, oid: u32, part: Part) -> Option<u64>;

    /// Everything.
    fn database(&self) -> u64;
}

/// The relations that a session sees; none until it is told.
#[derive(Clone, Default)]
pub struct Dictionary {
    relations: Option<Arc<dyn Relations>>,
    /// The schemas whose relations are meant by their names alone, behind the system's; `None` is `public`.
    path: Option<Arc<[String]>>,
    /// Rows that are known for one statement only, by the OID of their relation.
    live: Vec<(u32, EncodedRows)>,
    /// How large they are, where somebody knows.
    sizes: Option<Arc<dyn Sizes>>,
    /// Who asks, unless that is a superuser.
    role: Option<u32>,
    /// The OID of the database that it is of, if that is not the first.
    database: Option<u32>,
}

impl Dictionary {
    /// That of a catalog.
    pub fn of(relations: Arc<dyn Relations>) -> Self {
        Self { relations: Some(relations), ..Self::default() }
    }

    /// The same where sizes are known.
    #[must_use]
    pub fn measured(self, sizes: Arc<dyn Sizes>) -> Self {
        Self { sizes: Some(sizes), ..self }
    }

    pub(crate) fn sizes(&self) -> Option<&dyn Sizes> {
        self.sizes.as_deref()
    }

    /// About how many bytes the rows of a table take, where somebody knows.
    pub fn size_bytes(&self, table: u32) -> Option<u64> {
        self.sizes()?.relation(table, Part::Own)
    }

    /// The same with the rows of a relation that shows what happens now.
    #[must_use]
    pub fn with_rows(mut self, relation: u32, rows: EncodedRows) -> Self {
        self.live.push((relation, rows));
        self
    }

    /// As a session sees it that looks names up in these schemas.
    #[must_use]
    pub fn along(self, path: Option<Arc<[String]>>) -> Self {
        Self { path, ..self }
    }

    /// As a role sees it; `None` is a superuser.
    #[must_use]
    pub fn asked_by(self, role: Option<u32>) -> Self {
        Self { role, ..self }
    }

    /// As it is in a database; `None` is the first.
    #[must_use]
    pub fn in_database(self, database: Option<u32>) -> Self {
        Self { database, ..self }
    }

    /// The database that it is of, if that is not the first.
    pub fn database(&self) -> Option<u32> {
        self.database
    }

    /// Who asks, unless that is a superuser.
    pub fn asker(&self) -> Option<u32> {
        self.role
    }

    /// What a relation is, in a word of SQL.
    pub fn kind(&self, oid: u32) -> &'static str {
        self.relations.as_ref().map_or("table", |relations| relations.kind(oid))
    }

    /// Schema and name of a relation, as they are.
    pub fn whole_name(&self, oid: u32) -> Option<(String, String)> {
        self.relations.as_ref()?.name(oid)
    }

    /// What a role may do with something, or who asks.
    pub fn rights(&self, role: Option<u32>, of: Securable) -> Option<(u16, u16)> {
        if matches!(of, Securable::Schema(oid) if oid == self.temporary_oid() && oid != 0) {
            return Some((Right::OF_SCHEMAS, 0)); // Whoever the session runs as.
        }
        let role = role.or(self.role).unwrap_or(FIRST_ROLE);
        self.relations.as_ref()?.rights(role, of)
    }

    /// The schema of the session's temporary tables, where it has some.
    pub fn temporary(&self) -> Option<&str> {
        let mut path = self.path.iter().flat_map(|path| path.iter());
        path.find(|schema| is_temporary(schema)).map(String::as_str)
    }

    /// Its OID; 0 where there is none.
    pub(crate) fn temporary_oid(&self) -> u32 {
        self.temporary().and_then(|schema| self.schema(schema)).unwrap_or_default()
    }

    /// A schema by its name, or by what the session calls it.
    fn meant<'a>(&'a self, schema: &'a str) -> &'a str {
        let own = self.temporary().filter(|own| schema == TEMPORARY && self.schema(own).is_some());
        own.unwrap_or(schema)
    }

    /// The OID of a relation by its whole name.
    pub fn oid(&self, schema: &str, name: &str) -> Option<u32> {
        self.relation(Some(schema), name)
    }

    /// The schemas that names are looked up in, behind the system's; `None` is `public`.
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
    pub(crate) fn schema_name(&self, oid: u32) -> Option<String> {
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
    pub(crate) fn role_name(&self, oid: u32) -> Option<String> {
        self.relations.as_ref()?.role_name(oid)
    }

    /// Whether a role may do everything.
    pub fn is_superuser(&self, role: u32) -> bool {
        let relations = self.relations.as_ref();
        relations.map_or(role == FIRST_ROLE, |relations| relations.is_superuser(role))
    }

    /// Whether a role may become another.
    pub fn may_become(&self, role: u32, other: u32) -> bool {
        self.relations.as_ref().is_some_and(|relations| relations.may_become(role, other))
    }

    /// Whether a role may do all that another may.
    pub(crate) fn acts_for(&self, role: u32, other: u32) -> bool {
        self.relations.as_ref().is_some_and(|relations| relations.acts_for(role, other))
    }

    /// An expression that an index of a table keeps, with no more brackets than are needed.
    pub(crate) fn brief(&self, table: u32, text: &str) -> Option<String> {
        self.relations.as_ref()?.brief(table, text)
    }

    /// An expression as it is kept, where sequences, types of users and labels have their numbers, with their
    /// names.
    pub fn named(&self, text: &str) -> String {
        const END: &str = "'::regclass";
        let name = |ty| self.type_name(ty, -1);
        let text = crate::functions::extensions::qualify_calls(text, |marker| self.hides(marker));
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

    fn relation(&self, schema: Option<&str>, name: &str) -> Option<u32> {
        let relations = self.relations.as_ref()?;
        if let Some(schema) = schema {
            return relations.oid(schema, name);
        }
        let found = relations.oid("pg_catalog", name);
        found.or_else(|| match &self.path {
            Some(path) => path.iter().find_map(|schema| relations.oid(schema, name)),
            None => relations.oid("public", name),
        })
    }

    /// What a relation is called: with its schema, unless it is meant without.
    pub fn relation_name(&self, oid: u32) -> Option<String> {
        let (schema, name) = self.relations.as_ref()?.name(oid)?;
        let is_visible = self.relation(None, &name) == Some(oid);
        let name = quoted(&name);
        Some(if is_visible { name } else { format!("{}.{name}", quoted(&schema)) })
    }

    /// Whether a relation is meant by its name alone; `None` if there is none.
    pub(crate) fn is_visible(&self, oid: u32) -> Option<bool> {
        let (_, name) = self.relations.as_ref()?.name(oid)?;
        Some(self.relation(None, &name) == Some(oid))
    }

    /// The text that makes something anew.
    pub(crate) fn definition(&self, of: Definition) -> Option<String> {
        self.relations.as_ref()?.definition(of, self)
    }

    /// Whether a relation has a column of that name.
    pub(crate) fn has_column(&self, table: u32, column: &str) -> bool {
        self.relations.as_ref().is_some_and(|relations| relations.has_column(table, column))
    }

    /// What COMMENT ON has said of something.
    pub(crate) fn comment(&self, class: Option<&str>, oid: u32, column: i32) -> Option<String> {
        self.relations.as_ref()?.comment(class, oid, column)
    }

    /// What a sequence is like.
    pub fn sequence(&self, oid: u32) -> Option<SequenceBounds> {
        self.relations.as_ref()?.sequence(oid)
    }

    /// The name of a relation without its schema, as it is.
    pub fn name_of(&self, oid: u32) -> Option<String> {
        self.relations.as_ref()?.name(oid).map(|(_, name)| name)
    }

    /// The whole name of the sequence that goes with a column.
    pub(crate) fn sequence_of(&self, table: u32, column: &str) -> Option<String> {
        let relations = self.relations.as_ref()?;
        let (schema, name) = relations.name(relations.sequence_of(table, column)?)?;
        Some(format!("{}.{}", quoted(&schema), quoted(&name)))
    }

    /// The rows of a relation of the system's schemas.
    ///
    /// # Errors
    /// Those of `Relations::rows`; `XX000` where there is no catalog.
    pub fn rows(&self, oid: u32) -> Result<EncodedRows> {
        if let Some((_, rows)) = self.live.iter().find(|(relation, _)| *relation == oid) {
            return Ok(Arc::clone(rows));
        }
        let relations = self.relations.as_ref();
        let relations = relations.ok_or_else(|| Error::internal("no catalog is at hand"))?;
        relations.rows(oid, self.temporary(), self.role)
    }

    /// See `Relations::shard_id`.
    pub(crate) fn shard_id(
        &self,
        table: u32,
        value: &Datum,
        eval: &EvalContext,
    ) -> Result<Option<i64>> {
        self.relations.as_ref().map_or(Ok(None), |relations| relations.shard_id(table, value, eval))
    }

    /// The relations as they are now, whatever becomes of them.
    #[must_use]
    pub fn fixed(&self) -> Self {
        let fixed = self.relations.as_ref().and_then(|relations| relations.fixed());
        let fixed = fixed.map(|fixed| Self { relations: Some(fixed), ..self.clone() });
        fixed.unwrap_or_else(|| self.clone())
    }
}

impl std::fmt::Debug for Dictionary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.relations.is_some() { "relations" } else { "no relations" })
    }
}

impl PartialEq for Dictionary {
    /// Sessions differ in what they set, not in the catalog that all see.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// A name as it can stand in a statement. Words of the grammar are quoted as PostgreSQL does.
pub fn quoted(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_lowercase() || c == '_')
        && name.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'_')
        && !keywords::is_reserved(name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Appends what an OID is called.
pub(crate) fn write((ty, oid): (TypeId, u32), dictionary: &Dictionary, out: &mut String) {
    let name = match ty {
        _ if ty.is_enum() => labels::label(ty, oid, dictionary),
        _ if oid == 0 => Some("-".to_owned()),
        TypeId::REGCLASS => dictionary.relation_name(oid),
        TypeId::REGTYPE => {
            TypeId::from_oid(oid).and_then(|ty| dictionary.type_name(ty, -1)).or_else(|| {
                numbered(ABSENT_TYPES)
                    .find(|(_, known)| *known == oid)
                    .map(|(name, _)| name.replace('~', " "))
            })
        }
        TypeId::REGPROC => function_name(oid),
        TypeId::REGNAMESPACE => dictionary.schema_name(oid).map(|name| quoted(&name)),
        _ => dictionary.role_name(oid).map(|name| quoted(&name)),
    };
    out.push_str(&name.unwrap_or_else(|| oid.to_string()));
}

/// The names and OIDs of the functions that only the system calls, such as the input functions of types.
pub fn support_functions() -> impl Iterator<Item = (&'static str, u32)> {
    numbered(SUPPORT)
}

/// The entries of a list of `name=oid`, in which `~` stands for a blank.
fn numbered(list: &'static str) -> impl Iterator<Item = (&'static str, u32)> {
    let all = list.split_whitespace().filter_map(|word| word.split_once('='));
    all.filter_map(|(name, oid)| Some((name, oid.parse().ok()?)))
}

/// The OID of a function that only the system calls.
pub(crate) fn support(name: &str) -> Option<u32> {
    support_functions().find(|(known, _)| *known == name).map(|(_, oid)| oid)
}

/// The OID of a type of PostgreSQL that no value here can have.
fn absent_type(name: &str) -> Option<u32> {
    let name = name.trim().to_ascii_lowercase().replace(' ', "~");
    let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
    numbered(ABSENT_TYPES).find(|(known, _)| *known == name).map(|(_, oid)| oid)
}

/// With its schema where the name alone means several.
fn function_name(oid: u32) -> Option<String> {
    if let Some((name, _)) = support_functions().find(|(_, known)| *known == oid) {
        return Some(name.to_owned());
    }
    let name = catalog::procedure(oid).map(|row| row.name).filter(|name| !name.is_empty())?;
    let is_only = catalog::procedures_named(name).count() == 1;
    Some(if is_only { quoted(name) } else { format!("pg_catalog.{}", quoted(name)) })
}
