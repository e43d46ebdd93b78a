//! `pg_class` and related catalogs of tables, columns, keys and indexes, and the SQL definitions of
//! keys and indexes.

use std::borrow::Cow;
use std::sync::OnceLock;

use phantom_base::{Result, Set};
use phantom_catalog::ExclusionOperator;
use phantom_catalog::system::numbers::{BTREE, HEAP, constraint_of, index_of};
use phantom_catalog::system::rows::{Cell, Rows, texts};
use phantom_catalog::{
    CatalogSnapshot, Check, Collation, Column, Deferral, ForeignKey, Formula, Hint, Hnsw, Identity,
    IndexKey, KeyExpression, Method, NamedClass, Table, system,
};
use phantom_types::{SessionFormat, TEMPORARY, TypeId, is_temporary, quoted};

use super::extensions::{hnsw_class, hnsw_clause, hnsw_method};
use super::hints::{of_column, parameters, with_clause};
use super::selection::Selection;
use super::types::{collation_of, facts};
use super::{partitions, sequences};
use phantom_ddl::operator_classes::operator_class;

/// Calls `visit` for each user and system relation.
pub(super) fn each_table(
    catalog: &Selection<'_>,
    mut visit: impl FnMut(&Table, Kind) -> Result<()>,
) -> Result<()> {
    let has_citus = catalog.has_schema(phantom_statement::schema::CITUS_SCHEMA);
    let is_listed = |oid| {
        !phantom_statement::cluster_calls::RESULTS.contains(&oid)
            && (has_citus || !super::shards::RELATIONS.contains(&oid))
    };
    for relation in catalog
        .system_relations()
        .filter(|relation| is_listed(relation.table.oid) && !relation.is_internal())
    {
        visit(&relation.table, if relation.is_view { Kind::View } else { Kind::Table })?;
    }
    catalog.tables().try_for_each(|table| {
        let kind = match (&table.sequence, &table.view) {
            (Some(_), _) => Kind::Sequence,
            _ if table.is_materialized() => Kind::MaterializedView,
            (_, Some(_)) => Kind::View,
            _ => Kind::Table,
        };
        visit(table, kind)
    })
}

/// The kind of a relation that has a descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Table,
    View,
    Sequence,
    MaterializedView,
}

/// The OID of a table's schema.
pub(super) fn schema(catalog: &CatalogSnapshot, table: &Table) -> u32 {
    catalog.schema_oid(&table.schema).unwrap_or_default()
}

/// An index as the catalogs show it. The primary key appears as an ordinary index.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent columns")]
pub(super) struct ShownIndex<'t> {
    pub oid: u32,
    pub name: &'t str,
    pub storage_id: u32,
    /// Its columns in key order. An expression appears as a column.
    pub keys: Vec<(IndexKey, Cow<'t, Column>)>,
    /// The columns of INCLUDE, with their numbers.
    included: Vec<(u16, &'t Column)>,
    expressions: Vec<&'t KeyExpression>,
    /// The operator of each key; empty unless it backs an EXCLUDE constraint.
    pub operators: Vec<ExclusionOperator>,
    condition: Option<&'t Formula>,
    pub method: Cow<'t, Method>,
    /// The schema prefix for an extension's operator class.
    pub qualifier: &'static str,
    pub is_primary: bool,
    pub is_unique: bool,
    /// Whether it backs a constraint, as a primary key's index does.
    pub is_constraint: bool,
    pub nulls_are_equal: bool,
    pub deferral: Deferral,
}

/// All indexes of a table, that of its primary key first.
pub(super) fn indexes_of(table: &Table) -> Vec<ShownIndex<'_>> {
    let ascending = |column: &u16| {
        let key = IndexKey::of(*column);
        Some((key, Cow::Borrowed(table.column(*column)?)))
    };
    let key = |(key, expression): (IndexKey, Option<&KeyExpression>)| match expression {
        Some(of) => {
            let column = Column { collation: of.collation, ..Column::new(&of.name, of.ty) };
            Some((key, Cow::Owned(column)))
        }
        None => Some((key, Cow::Borrowed(table.column(key.column)?))),
    };

    // The primary key has no index descriptor, so make one up from the table.
    let primary = (!table.primary_key.is_empty()).then(|| ShownIndex {
        oid: index_of(table.oid),
        name: &table.primary_key_name,
        storage_id: index_of(table.oid),
        keys: table.primary_key.iter().filter_map(ascending).collect(),
        included: table.included_in_key().filter_map(|at| Some((at, table.column(at)?))).collect(),
        expressions: Vec::new(),
        operators: Vec::new(),
        condition: None,
        method: Cow::Owned(Method::BTree),
        qualifier: "",
        is_primary: true,
        is_unique: true,
        is_constraint: true,
        nulls_are_equal: false,
        deferral: Deferral::Never,
    });

    let others = table.indexes.iter().map(|index| ShownIndex {
        oid: index.oid,
        name: &index.name,
        storage_id: index.storage_id,
        keys: index.as_declared(index.parts().filter_map(key)),
        included: index.included.iter().filter_map(|at| Some((*at, table.column(*at)?))).collect(),
        expressions: index
            .as_declared(index.parts())
            .into_iter()
            .filter_map(|(_, column)| column)
            .collect(),
        operators: index
            .as_declared(index.exclusion.iter().flat_map(|exclusion| exclusion.operators.clone())),
        condition: index.condition.as_ref(),
        method: index.declared_method(table),
        qualifier: "",
        is_primary: index.is_primary(),
        is_unique: index.is_unique || index.is_constraint && index.exclusion.is_none(),
        deferral: index.deferral(),
        is_constraint: index.is_constraint,
        nulls_are_equal: index.nulls_are_equal,
    });
    primary.into_iter().chain(others).collect()
}

impl ShownIndex<'_> {
    /// Whether it stands for the key under which the rows are stored, and so has no descriptor.
    fn is_row_key(&self) -> bool {
        self.is_primary && self.deferral == Deferral::Never
    }

    /// The number by which hints refer to it.
    fn hint_number(&self) -> u32 {
        if self.is_row_key() { Hint::PRIMARY_KEY } else { self.oid }
    }

    /// Whether its constraint was created for that of a partitioned table.
    pub fn is_copied(&self, table: &Table) -> bool {
        table.hint((self.hint_number(), 0), Hint::COPIED_KEY).is_some()
    }

    /// The OID of the constraint that it backs.
    pub fn constraint(&self, table: &Table) -> Option<u32> {
        let of = if self.is_row_key() { table.oid } else { self.oid };
        self.is_constraint.then(|| constraint_of(of))
    }

    pub fn numbers(&self, number: impl Fn(&IndexKey, &Column) -> i64) -> Cell<'static> {
        Cell::Numbers(self.keys.iter().map(|(key, column)| number(key, column)).collect())
    }

    /// Its keys, and then the columns of INCLUDE, each with its number in the table.
    fn attributes(&self) -> impl Iterator<Item = (u16, &Column)> {
        let keys = self.keys.iter().map(|(key, column)| (key.column, &**column));
        keys.chain(self.included.iter().map(|(attnum, column)| (*attnum, &**column)))
    }

    fn include_clause(&self) -> String {
        let names: Vec<String> =
            self.included.iter().map(|(_, column)| quoted(&column.name)).collect();
        if names.is_empty() { String::new() } else { format!(" INCLUDE ({})", names.join(", ")) }
    }

    /// Its keys as SQL, without sort options, followed by the columns of INCLUDE.
    pub fn shown_keys(&self, table: &Table, brief: bool) -> Vec<String> {
        let mut expressions = self.expressions.iter();
        let shown = |(key, column): &(IndexKey, Cow<'_, Column>)| match key.column {
            0 => expressions.next().map_or_else(String::new, |formula| formula.text(table, brief)),
            _ => quoted(&column.name),
        };
        let included = self.included.iter().map(|(_, column)| quoted(&column.name));
        self.keys.iter().map(shown).chain(included).collect()
    }

    /// Its constraint's definition, as `pg_get_constraintdef` returns it.
    pub fn constraint_definition(&self, table: &Table, brief: bool) -> String {
        if !self.operators.is_empty() {
            return self.exclusion_definition(table, brief);
        }
        let kind = match (self.is_primary, self.nulls_are_equal) {
            (true, _) => "PRIMARY KEY",
            (false, false) => "UNIQUE",
            (false, true) => "UNIQUE NULLS NOT DISTINCT",
        };
        let names: Vec<String> = self.keys.iter().map(|(_, column)| quoted(&column.name)).collect();
        format!("{kind} ({}){}{}", names.join(", "), self.include_clause(), self.deferral.clause())
    }

    fn exclusion_definition(&self, table: &Table, brief: bool) -> String {
        let keys = self.key_definitions(table, brief).into_iter().zip(&self.operators);
        let keys: Vec<_> =
            keys.map(|(key, operator)| format!("{key} WITH {}", operator.name())).collect();
        let condition =
            self.condition.map(|predicate| format!(" WHERE ({})", predicate.text(table, brief)));
        let clauses = self.include_clause()
            + &with_clause(table, self.hint_number())
            + &condition.unwrap_or_default()
            + self.deferral.clause();
        format!("EXCLUDE USING {} ({}){clauses}", self.method_name(), keys.join(", "))
    }

    /// The OIDs of the operators of its EXCLUDE constraint.
    pub fn operator_oids(&self) -> Cell<'static> {
        let keys = self.operators.iter().zip(&self.keys);
        let oids: Vec<_> = keys
            .map(|(operator, (_, key))| {
                operator.over(key.ty).map_or(0, |resolved| resolved.oid.into())
            })
            .collect();
        if oids.is_empty() { Cell::Null } else { Cell::Numbers(oids) }
    }

    /// See `Definition::IndexOrder`.
    pub fn order_of(&self, column: u16) -> Option<String> {
        let (key, _) = self.keys.get(usize::from(column).checked_sub(1)?)?;
        let direction = if key.descending { "desc" } else { "asc" };
        let nulls = if key.nulls_first { "nulls_first" } else { "nulls_last" };
        Some(if self.method.is_ordered() { format!("{direction} {nulls}") } else { String::new() })
    }

    fn method_name(&self) -> &'static str {
        self.method.inverted().map_or("btree", |inverted| inverted.kind.name())
    }

    /// Its keys as SQL, with their options.
    fn key_definitions(&self, table: &Table, brief: bool) -> Vec<String> {
        let key =
            |(at, ((key, column), shown)): (usize, (&(IndexKey, Cow<'_, Column>), String))| {
                let order = match (key.descending, key.nulls_first) {
                    (false, false) => "",
                    (false, true) => " NULLS FIRST",
                    (true, true) => " DESC",
                    (true, false) => " DESC NULLS LAST",
                };
                let collation = key
                    .collation
                    .filter(|_| is_text(column.ty))
                    .map(|deferral| format!(" {}", deferral.clause()));
                shown + &collation.unwrap_or_default() + &self.class_clause(at) + order
            };
        let keys = self.keys.iter().zip(self.shown_keys(table, brief)).enumerate().map(key);
        keys.collect()
    }

    /// Its CREATE INDEX statement. With `brief`, the schema is omitted.
    pub fn definition(&self, table: &Table, brief: bool) -> String {
        // A temporary schema is printed as `pg_temp`.
        let schema = if is_temporary(&table.schema) { TEMPORARY } else { &table.schema };
        let schema = if brief { String::new() } else { quoted(schema) + "." };
        let schema = if table.partitioning.is_some() { format!("ONLY {schema}") } else { schema };
        let unique = if self.is_unique { "UNIQUE " } else { "" };
        let keys = self.key_definitions(table, brief);
        let condition = self.condition.map(|condition| condition.text(table, brief));
        let condition = condition.map_or_else(String::new, |text| format!(" WHERE {text}"));
        let nulls = if self.nulls_are_equal { " NULLS NOT DISTINCT" } else { "" };
        let (index, name, keys) = (quoted(self.name), quoted(&table.name), keys.join(", "));
        if let Some(hnsw) = self.method.hnsw() {
            return format!(
                "CREATE INDEX {index} ON {schema}{name} {}{condition}",
                hnsw_clause(hnsw, &keys, self.keys[0].1.typmod, self.qualifier)
            );
        }
        let clauses =
            self.include_clause() + nulls + &with_clause(table, self.hint_number()) + &condition;
        let method = self.method_name();
        format!("CREATE {unique}INDEX {index} ON {schema}{name} USING {method} ({keys}){clauses}")
    }

    /// The name and OID of a key's operator class, if that is one for patterns.
    fn pattern_class(&self, at: usize) -> Option<(&'static str, u32)> {
        let (key, column) = &self.keys[at];
        let class = phantom_catalog::PATTERN_CLASSES[usize::from(key.pattern_class?)];
        is_text(column.ty).then_some(class)
    }

    /// The operator class of a key, unless it is the default one.
    fn class_clause(&self, at: usize) -> String {
        if let Some((name, _)) = self.pattern_class(at) {
            return format!(" {name}");
        }
        let Some((inverted, class)) =
            self.method.inverted().and_then(|inverted| Some((inverted, inverted.classes[at]?)))
        else {
            return String::new();
        };
        let qualifier = if class == NamedClass::Trigram { self.qualifier } else { "" };
        format!(" {qualifier}{}", class.name(inverted.kind).unwrap_or_default())
    }

    /// The OID of its access method.
    fn method_oid(&self) -> u32 {
        match &*self.method {
            Method::BTree => BTREE,
            Method::Hnsw(hnsw) => hnsw_method(*hnsw),
            Method::Inverted(inverted) => inverted.kind.oid(),
        }
    }

    /// The OIDs of the operator classes of its keys.
    fn class_oids(&self) -> Cell<'static> {
        let class = |(at, (_, column)): (usize, &(IndexKey, Cow<'_, Column>))| match &*self.method {
            Method::BTree => {
                self.pattern_class(at).map_or_else(|| operator_class(column.ty), |(_, oid)| oid)
            }
            Method::Hnsw(hnsw) => hnsw_class(*hnsw),
            Method::Inverted(inverted) => {
                super::inverted::class_oid(inverted.kind, inverted.classes[at], column.ty)
            }
        };
        Cell::Numbers(self.keys.iter().enumerate().map(class).map(i64::from).collect())
    }
}

fn has_triggers(table: &Table) -> bool {
    !(table.triggers.is_empty() && table.foreign_keys.is_empty() && table.referenced_by.is_empty())
        || table.indexes.iter().any(|index| index.deferrable.is_some())
}

/// The unique index on the columns that a foreign key references.
pub(super) fn referenced_index<'t>(key: &ForeignKey, parent: &'t Table) -> Option<ShownIndex<'t>> {
    let wanted: Set<u16> = key.parent_columns.iter().copied().collect();
    let is_meant = |index: &ShownIndex<'_>| {
        index.is_unique
            && index.deferral == Deferral::Never
            && index.condition.is_none()
            && index.keys.iter().map(|(key, _)| key.column).collect::<Set<u16>>() == wanted
    };
    indexes_of(parent).into_iter().find(is_meant)
}

/// The name of a table's owner.
pub(super) fn owner_of(catalog: &CatalogSnapshot, table: &Table) -> String {
    let owner = catalog.role_by_oid(table.access.owner);
    owner.map_or_else(|| table.access.owner.to_string(), |role| role.name.clone())
}

/// Whether a table has an index.
fn has_index(table: &Table) -> bool {
    !(table.primary_key.is_empty() && table.indexes.is_empty())
}

pub fn pg_class(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    each_table(catalog, |table, kind| {
        let (method, storage, letter, identity) = match kind {
            Kind::Table if system::relation(table.oid).is_some() => {
                (HEAP, table.storage_id, "r", "n")
            }
            Kind::Table if table.partitioning.is_some() => (0, 0, "p", "d"),
            Kind::Table => (HEAP, table.storage_id, "r", "d"),
            Kind::MaterializedView => (HEAP, table.storage_id, "m", "d"),
            Kind::View => (0, 0, "v", "n"),
            Kind::Sequence => (0, table.storage_id, "S", "n"),
        };
        let rights = table.access.shown(catalog);
        let persistence = persistence_of(catalog, table);
        let statistics = catalog.statistics(table);
        let count = statistics.and_then(|statistics| statistics.rows).map(|rows| rows as f32);
        let options = table.prefixes.options().map(|(name, value)| format!("{name}={value}"));
        let mapping =
            table.search_mapping.iter().map(|mapping| format!("phantom.search_mapping={mapping}"));
        let options: Vec<String> =
            options.chain(mapping).chain(parameters(table, Hint::TABLE, 0)).collect();
        rows.add(&[
            ("reloptions", if options.is_empty() { Cell::Null } else { texts(&options) }),
            ("oid", table.oid.into()),
            ("relname", (&table.name).into()),
            ("reltype", if table.sequence.is_none() { table.oid } else { 0 }.into()),
            ("relowner", table.access.owner.into()),
            ("reloftype", table.of_type().unwrap_or_default().into()),
            ("relacl", rights.as_deref().map_or(Cell::Null, texts)),
            ("relnamespace", schema(catalog, table).into()),
            ("relam", method.into()),
            (
                "relfilenode",
                if kind == Kind::Sequence { storage } else { file_node(table.oid, storage) }.into(),
            ),
            (
                "relpages",
                statistics
                    .map_or(
                        0,
                        |statistics| {
                            if table.partitioning.is_some() { -1 } else { statistics.pages() }
                        },
                    )
                    .into(),
            ),
            ("reltuples", count.unwrap_or(-1.0).into()),
            ("relhasindex", has_index(table).into()),
            ("relpersistence", persistence.into()),
            ("relkind", letter.into()),
            ("relnatts", columns_of(table).len().into()),
            ("relchecks", table.checks.len().into()),
            ("relhasrules", table.view.is_some().into()),
            // PostgreSQL enforces foreign keys with triggers, and psql lists them only if this is
            // set.
            ("relhastriggers", has_triggers(table).into()),
            (
                "relreplident",
                table.hint((Hint::TABLE, 0), Hint::REPLICA_IDENTITY).unwrap_or(identity).into(),
            ),
            (
                "relhassubclass",
                (table.has_children() || !catalog.partitions(table).is_empty()).into(),
            ),
            ("relrowsecurity", table.security.is_enabled.into()),
            ("relforcerowsecurity", table.security.is_forced.into()),
            ("relispopulated", table.is_populated.unwrap_or(true).into()),
            ("relispartition", table.partition.is_some().into()),
            ("relpartbound", partitions::bound_definition(catalog, table).as_ref().into()),
        ])?;
        add_indexes(catalog, table, (count, persistence), rows)
    })
}

/// `relfilenode`, which equals the OID until the first rewrite. The first storage has the number after the OID.
fn file_node(oid: u32, storage_id: u32) -> u32 {
    if storage_id == oid + 1 { oid } else { storage_id }
}

/// The letter of `relpersistence`. A sequence follows the table that owns it, unless it was altered itself.
fn persistence_of<'t>(catalog: &CatalogSnapshot, table: &'t Table) -> &'t str {
    let owner =
        table.sequence.as_ref().and_then(|sequence| catalog.table_by_oid(sequence.owner?.0));
    if is_temporary(&table.schema) {
        "t"
    } else if let Some(letter) = table.hint((Hint::TABLE, 0), Hint::PERSISTENCE) {
        letter
    } else if table.is_unlogged() || owner.is_some_and(|owner| owner.is_unlogged()) {
        "u"
    } else {
        "p"
    }
}

/// Adds the indexes of a table to `pg_class`, given its row count and its persistence.
fn add_indexes(
    catalog: &CatalogSnapshot,
    table: &Table,
    (count, persistence): (Option<f32>, &str),
    rows: &mut Rows,
) -> Result<()> {
    for index in indexes_of(table) {
        let options = index.method.hnsw().into_iter().flat_map(Hnsw::options);
        let options: Vec<String> = options
            .map(|(name, value)| format!("{name}={value}"))
            .chain(parameters(table, index.hint_number(), 0))
            .collect();
        rows.add(&[
            ("oid", index.oid.into()),
            ("relname", index.name.into()),
            ("relowner", table.access.owner.into()),
            ("relnamespace", schema(catalog, table).into()),
            ("relam", index.method_oid().into()),
            ("reloptions", if options.is_empty() { Cell::Null } else { texts(&options) }),
            (
                "relfilenode",
                if table.partitioning.is_some() {
                    0
                } else {
                    file_node(index.oid, index.storage_id)
                }
                .into(),
            ),
            (
                "relhassubclass",
                partitions::child_indexes(catalog, table, index.name).next().is_some().into(),
            ),
            // The row count of a partial index is unknown.
            (
                "reltuples",
                count
                    .filter(|_| index.condition.is_none() && table.partitioning.is_none())
                    .unwrap_or(0.0)
                    .into(),
            ),
            ("relpersistence", persistence.into()),
            ("relkind", if table.partitioning.is_some() { "I" } else { "i" }.into()),
            ("relnatts", index.attributes().count().into()),
            ("relreplident", "n".into()),
            (
                "relispartition",
                partitions::parent_index(catalog, table, index.name).is_some().into(),
            ),
        ])?;
    }
    Ok(())
}

pub fn pg_attribute(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let names = super::catalog_view(CatalogSnapshot::clone(catalog).into());
    let format = SessionFormat::new(names);
    each_table(catalog, |table, kind| {
        let is_catalog = kind == Kind::Table && system::relation(table.oid).is_some();
        for (attnum, column) in (1_u16..).zip(columns_of(table)) {
            let options: Vec<String> = parameters(table, Hint::TABLE, attnum).collect();
            let identity = match sequences::identity(column) {
                Some(Identity::Always) => "a",
                Some(_) => "d",
                None => "",
            };
            let rights = table.access.of_column(attnum).shown(catalog);
            let has_missing =
                column.missing.is_some() && !column.is_dropped && table.partitioning.is_none();
            let missing = has_missing.then(|| column.missing_value());
            let missing = super::statistics::list(missing.iter(), &format);
            let collation = if is_catalog { Collation::C } else { column.collation };
            let more = [
                ("atthasmissing", has_missing.into()),
                ("attmissingval", missing.as_ref().into()),
                ("attcollation", collation_of(column.ty, collation).into()),
                ("attacl", rights.as_deref().map_or(Cell::Null, texts)),
                ("attnotnull", column.not_null.into()),
                ("atthasdef", sequences::has_definition(column).into()),
                ("attgenerated", if column.generated.is_some() { "s" } else { "" }.into()),
                ("attidentity", identity.into()),
                ("attisdropped", column.is_dropped.into()),
            ];
            let more = more.into_iter().chain(super::partitions::column_inheritance(
                catalog,
                table,
                &column.name,
            ));
            let hints = of_column(table, attnum, &options);
            attribute(rows, table.oid, attnum.into(), column, more.chain(hints))?;
        }
        for index in indexes_of(table) {
            for (attnum, (_, column)) in (1_i64..).zip(index.attributes()) {
                let target = table.hint((index.oid, 0), &Hint::key_statistics(attnum));
                let target = target
                    .and_then(|target| Some(("attstattarget", Cell::Number(target.parse().ok()?))));
                attribute(rows, index.oid, attnum, column, target)?;
            }
        }
        Ok(())
    })
}

/// The columns of a relation. As in PostgreSQL, a sequence has columns for its state.
fn columns_of(table: &Table) -> &[Column] {
    static OF_SEQUENCES: OnceLock<[Column; 3]> = OnceLock::new();
    if table.sequence.is_none() {
        return &table.columns;
    }
    OF_SEQUENCES.get_or_init(|| {
        [("last_value", TypeId::INT8), ("log_cnt", TypeId::INT8), ("is_called", TypeId::BOOL)]
            .map(|(name, ty)| Column { not_null: true, ..Column::new(name, ty) })
    })
}

pub(super) fn attribute<'a>(
    rows: &mut Rows,
    of: u32,
    attnum: i64,
    column: &'a Column,
    more: impl IntoIterator<Item = (&'static str, Cell<'a>)>,
) -> Result<()> {
    let facts = facts(column.ty);
    let is_array = column.ty.is_array() && !column.ty.is_vector();
    let mut row = vec![
        ("attrelid", of.into()),
        ("attname", (&column.name).into()),
        (
            "atttypid",
            if column.is_dropped { 0 } else { column.domain.unwrap_or(column.ty.shown_oid()) }
                .into(),
        ),
        ("attlen", column.ty.length().into()),
        ("attnum", attnum.into()),
        ("attndims", i32::from(is_array).into()),
        ("atttypmod", column.domain.map_or(column.typmod, |_| -1).into()),
        ("attbyval", facts.by_value.into()),
        ("attalign", facts.alignment.into()),
        ("attstorage", facts.storage.into()),
        ("attcollation", collation_of(column.ty, column.collation).into()),
    ];
    row.extend(more);
    rows.add(&row)
}

pub fn pg_index(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        for index in indexes_of(table) {
            let count = index.keys.len();
            let expressions =
                index.expressions.iter().map(|expression| expression.formula.text(table, false));
            let expressions = expressions.collect::<Vec<_>>().join(", ");
            let expressions = (!expressions.is_empty()).then_some(expressions);
            let condition = index.condition.map(|condition| condition.text(table, false));
            let option =
                |key: &IndexKey| i64::from(key.descending) | i64::from(key.nulls_first) << 1;
            rows.add(&[
                ("indexrelid", index.oid.into()),
                ("indrelid", table.oid.into()),
                ("indnatts", index.attributes().count().into()),
                ("indnkeyatts", count.into()),
                ("indisunique", index.is_unique.into()),
                ("indnullsnotdistinct", index.nulls_are_equal.into()),
                ("indisprimary", index.is_primary.into()),
                ("indisexclusion", (!index.operators.is_empty()).into()),
                ("indimmediate", (index.deferral == Deferral::Never).into()),
                ("indisvalid", catalog.is_index_complete(table, index.name).into()),
                (
                    "indisreplident",
                    table.hint((index.hint_number(), 0), Hint::REPLICA_IDENTITY).is_some().into(),
                ),
                (
                    "indisclustered",
                    table.hint((index.hint_number(), 0), Hint::CLUSTER).is_some().into(),
                ),
                ("indkey", Cell::Numbers(index.attributes().map(|(at, _)| at.into()).collect())),
                (
                    "indcollation",
                    index.numbers(|key, of| {
                        collation_of(of.ty, key.collation.unwrap_or(of.collation)).into()
                    }),
                ),
                ("indclass", index.class_oids()),
                ("indoption", index.numbers(|key, _| option(key))),
                ("indexprs", expressions.as_deref().into()),
                ("indpred", condition.as_deref().into()),
            ])?;
        }
    }
    Ok(())
}

/// All CHECK constraints, with their tables.
pub(super) fn checks<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c Table, &'c Check)> {
    catalog.tables().flat_map(|table| table.checks.iter().map(|check| (&**table, check)))
}

/// The clause of a CHECK constraint.
pub fn check_definition(catalog: &CatalogSnapshot, oid: u32, brief: bool) -> Option<String> {
    let table = catalog.table_by_oid(catalog.container_of(oid))?;
    let check = table.checks.iter().find(|check| check.oid == oid)?;
    let unproven = if check.is_not_valid { " NOT VALID" } else { "" };
    let scope = if check.is_no_inherit { " NO INHERIT" } else { "" };
    Some(format!("CHECK ({}){scope}{unproven}", check.text(table, brief)))
}

/// The `_RETURN` rule of each view.
pub fn pg_rewrite(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    catalog.tables().filter(|table| table.view.is_some()).try_for_each(|table| {
        rows.add(&[
            ("oid", constraint_of(table.oid).into()),
            ("rulename", "_RETURN".into()),
            ("ev_class", table.oid.into()),
            ("ev_type", "1".into()),
            ("ev_enabled", "O".into()),
            ("is_instead", true.into()),
            ("ev_qual", "<>".into()),
        ])
    })
}

/// Whether a type is collatable.
pub(super) fn is_text(ty: TypeId) -> bool {
    let ty = ty.element().unwrap_or(ty);
    ty.is_text() || ty == TypeId::BPCHAR
}
