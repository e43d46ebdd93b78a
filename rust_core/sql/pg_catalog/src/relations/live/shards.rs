//! Citus's relations: distributed tables, their shards, and the nodes that hold them.
//!
//! `pg_dist_partition`, `pg_dist_colocation` and `pg_dist_shard` come from the catalog alone. The others are live:
//! they show nodes, leaders or sizes. Sizes are those of the answering node's replica, or else of the leader's.

use std::ops::RangeInclusive;

use minicbor::Decode;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::system::relation;
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{CatalogSnapshot, Distribution, SHARD_COUNT_MAX, Table, Term};
use phantom_functions::size_pretty;
use phantom_statement::cluster_calls::{PREPARED_XACTS, SUBSCRIPTION_VIEWS};
use phantom_statement::schema::labels::is_at_home;
use phantom_types::{Datum, EncodedRows, EvalContext, NO_TYPMOD, format, quoted};

/// The OIDs of all relations here. They are not PostgreSQL's, so only a database with the extension lists them.
pub const RELATIONS: RangeInclusive<u32> = 9_300..=9_399;
/// The OIDs of the relations that show live state.
pub const LIVE: RangeInclusive<u32> = 9_310..=9_399;

/// Whether a relation is in `LIVE`, or is another result of a call to the control plane.
pub fn is_live(oid: u32) -> bool {
    LIVE.contains(&oid) || oid == PREPARED_XACTS || SUBSCRIPTION_VIEWS.contains(&oid)
}

/// Composite ids are a number times this, plus a part: a shard's id and a node, or a first set and a shard count.
const ID_FACTOR: i64 = 1_000;

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Decode)]
pub struct ShownNode {
    /// Its number.
    #[n(0)]
    pub node: u32,
    /// Its name.
    #[n(1)]
    pub name: String,
    /// The host of its SQL listener.
    #[n(2)]
    pub host: String,
    /// The port of its SQL listener.
    #[n(3)]
    pub port: u16,
    /// Whether it runs and can be reached from here.
    #[n(4)]
    pub is_active: bool,
    /// The nodes that it has links to, itself included; empty if that is unknown.
    #[n(5)]
    pub linked: Vec<u32>,
}

/// The cluster state from which the live relations are built.
pub struct Cluster<'a> {
    /// The tables of one database.
    pub catalog: &'a CatalogSnapshot,
    /// All members.
    pub nodes: &'a [ShownNode],
    /// The members that get no shards, because they are joining or draining.
    pub shardless: &'a [u32],
    /// The nodes that hold a copy of each set. A set that is not listed is on every node.
    pub copies: &'a Map<u32, Vec<u32>>,
    /// The node that leads the group of each set, where one is known.
    pub leaders: &'a Map<u32, u32>,
    /// The bytes of a table's rows and indexes in one set.
    pub size_bytes: &'a dyn Fn(&Table, u32) -> u64,
}

/// A shard of a distributed table, or the single one of a reference table.
struct Shard<'a> {
    table: &'a Table,
    set: u32,
}

impl Shard<'_> {
    fn index(&self) -> u32 {
        self.table.shard_number(self.set)
    }

    fn id(&self) -> i64 {
        self.table.shard_id(self.index())
    }
}

fn tables(catalog: &CatalogSnapshot) -> impl Iterator<Item = &Table> {
    catalog
        .tables()
        .map(|table| &**table)
        .filter(|table| !table.is_local() && table.sequence.is_none())
}

fn shards(catalog: &CatalogSnapshot) -> impl Iterator<Item = Shard<'_>> {
    tables(catalog).flat_map(|table| table.sets().map(move |set| Shard { table, set }))
}

fn kind(catalog: &CatalogSnapshot, table: &Table) -> &'static str {
    if is_at_home(catalog, table) {
        return "schema";
    }
    if table.is_distributed() { "distributed" } else { "reference" }
}

/// Equal for tables in the same sets. Concurrent calls may start ranges of different lengths at one set.
fn colocation_id(table: &Table) -> i64 {
    let sets = table.sets();
    let count = sets.len() as u32;
    let (set, part) = match table.shard_map().and_then(|map| map.splits().last()) {
        Some(split) => (split.first_set, SHARD_COUNT_MAX + count),
        None => (sets.first(), count),
    };
    i64::from(set) * ID_FACTOR + i64::from(part)
}

fn column_name(table: &Table) -> Option<&str> {
    Some(&table.column(table.sharding()?.column)?.name)
}

/// The id of the shard that holds a value, which is read as the distribution column's type. `None` if the
/// table is local, or is distributed and the value is NULL.
///
/// # Errors
/// Any error from parsing the value.
pub fn shard_id(table: &Table, value: &Datum, eval: &EvalContext) -> Result<Option<i64>> {
    let set = match &table.distribution {
        Distribution::Reference => table.colocation,
        Distribution::Hash(_) if table.home().is_some() => table.sets().first(),
        Distribution::Hash(sharding) if !value.is_null() => {
            let ty = table.column(sharding.column).expect("a descriptor has the column").ty;
            let mut text = String::new();
            format::write_text(value, &eval.format, &mut text);
            sharding.set_of_value(&format::read_text(ty, NO_TYPMOD, &text, eval)?)
        }
        _ => return Ok(None),
    };
    Ok(Some(Shard { table, set }.id()))
}

pub(crate) fn pg_dist_colocation(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let by_id: Map<i64, &Table> =
        tables(catalog).map(|table| (colocation_id(table), table)).collect();
    by_id.into_iter().try_for_each(|(id, table)| {
        let column = table.sharding().and_then(|sharding| table.column(sharding.column));
        let collation =
            column.map(|column| crate::relations::types::collation_of(column.ty, column.collation));
        rows.add(&[
            ("colocationid", id.into()),
            ("shardcount", table.sets().len().into()),
            ("replicationfactor", if table.is_distributed() { 1 } else { -1 }.into()),
            ("distributioncolumntype", column.map_or(0, |column| column.ty.0).into()),
            ("distributioncolumncollation", collation.unwrap_or_default().into()),
        ])
    })
}

pub(crate) fn pg_dist_partition(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    tables(catalog).try_for_each(|table| {
        let method = if table.hashing().is_some() { "h" } else { "n" };
        let model = if table.is_distributed() { "s" } else { "t" };
        rows.add(&[
            ("logicalrelid", table.oid.into()),
            ("partmethod", method.into()),
            ("partkey", column_name(table).into()),
            ("colocationid", colocation_id(table).into()),
            ("repmodel", model.into()),
        ])
    })
}

pub(crate) fn pg_dist_shard(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    shards(catalog).try_for_each(|shard| {
        // Citus shows hashes as signed numbers of 32 bits.
        let hash = |bits: u32| (i64::from(bits) << 16) + i64::from(i32::MIN);
        let bits = shard
            .table
            .hashing()
            .and_then(|sharding| Some(sharding.map.shard_in(shard.set)?.bits()));
        let min = bits.as_ref().map(|bits| hash(bits.start).to_string());
        let max = bits.as_ref().map(|bits| (hash(bits.end) - 1).to_string());
        rows.add(&[
            ("logicalrelid", shard.table.oid.into()),
            ("shardid", shard.id().into()),
            ("shardminvalue", min.as_ref().into()),
            ("shardmaxvalue", max.as_ref().into()),
        ])
    })
}

impl Cluster<'_> {
    /// The rows of the relation of an OID in `LIVE`.
    ///
    /// # Errors
    /// `54000` for a row that is too long.
    pub fn rows(&self, oid: u32) -> Result<EncodedRows> {
        let relation = relation(oid).expect("the binder found it");
        let mut rows = Rows::of(relation);
        match relation.table.name.as_str() {
            "pg_dist_node" => self.pg_dist_node(&mut rows),
            "pg_dist_placement" => self.pg_dist_placement(&mut rows),
            "citus_tables" => self.citus_tables(&mut rows),
            "citus_schemas" => self.citus_schemas(&mut rows),
            "citus_shards" => self.citus_shards(&mut rows),
            "citus_shard_sizes" => self.citus_shard_sizes(&mut rows),
            "citus_get_active_worker_nodes" => self.active_nodes(&mut rows),
            "citus_check_cluster_node_health" => self.node_health(&mut rows),
            "phantom_shards" => self.phantom_shards(&mut rows),
            function => {
                let message = format!("\"{function}\" is a function");
                Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message)
                    .with_hint(format!("Use SELECT * FROM {function}(...).")))
            }
        }?;
        Ok(rows.finish())
    }

    fn size_of(&self, shard: &Shard<'_>) -> i64 {
        (self.size_bytes)(shard.table, shard.set).cast_signed()
    }

    fn leader(&self, shard: &Shard<'_>) -> Option<&ShownNode> {
        let leader = self.leaders.get(&shard.set)?;
        self.nodes.iter().find(|node| node.node == *leader)
    }

    /// The nodes that have a replica of a shard, its leader first.
    fn replicas(&self, shard: &Shard<'_>) -> impl Iterator<Item = &ShownNode> {
        let leader = self.leader(shard);
        let copies = self.copies.get(&shard.set);
        let holds = move |node: &&ShownNode| copies.is_none_or(|nodes| nodes.contains(&node.node));
        let followers = self.nodes.iter().filter(move |node| Some(*node) != leader);
        leader.into_iter().chain(followers).filter(holds)
    }

    fn pg_dist_node(&self, rows: &mut Rows) -> Result<()> {
        self.nodes.iter().try_for_each(|node| {
            rows.add(&[
                ("nodeid", node.node.into()),
                ("groupid", node.node.into()),
                ("nodename", (&node.host).into()),
                ("nodeport", node.port.into()),
                ("isactive", node.is_active.into()),
                ("shouldhaveshards", (!self.shardless.contains(&node.node)).into()),
            ])
        })
    }

    fn pg_dist_placement(&self, rows: &mut Rows) -> Result<()> {
        for shard in shards(self.catalog) {
            for node in self.replicas(&shard) {
                rows.add(&[
                    ("placementid", (shard.id() * ID_FACTOR + i64::from(node.node)).into()),
                    ("shardid", shard.id().into()),
                    ("groupid", node.node.into()),
                ])?;
            }
        }
        Ok(())
    }

    fn citus_tables(&self, rows: &mut Rows) -> Result<()> {
        tables(self.catalog).try_for_each(|table| {
            let size: i64 = table.sets().map(|set| self.size_of(&Shard { table, set })).sum();
            let owner = self.catalog.role_by_oid(table.access.owner);
            rows.add(&[
                ("table_name", table.oid.into()),
                ("citus_table_type", kind(self.catalog, table).into()),
                ("distribution_column", column_name(table).unwrap_or("<none>").into()),
                ("colocation_id", colocation_id(table).into()),
                ("table_size", size_pretty(size.into()).as_str().into()),
                ("shard_count", table.sets().len().into()),
                ("table_owner", owner.map(|role| &role.name).into()),
            ])
        })
    }

    fn citus_schemas(&self, rows: &mut Rows) -> Result<()> {
        for (oid, set) in self.catalog.homes() {
            let Some(schema) = self.catalog.namespace_by_oid(oid) else { continue };
            let tables = self
                .catalog
                .tables_with(Term::Schema(schema.name.clone()))
                .filter(|table| table.home() == Some(set));
            let size: i64 = tables.map(|table| self.size_of(&Shard { table, set })).sum();
            let owner =
                schema.access.as_ref().and_then(|access| self.catalog.role_by_oid(access.owner));
            rows.add(&[
                ("schema_name", oid.into()),
                ("colocation_id", (i64::from(set) * ID_FACTOR + 1).into()),
                ("schema_size", size_pretty(size.into()).as_str().into()),
                ("schema_owner", owner.map(|role| &role.name).into()),
            ])?;
        }
        Ok(())
    }

    fn citus_shards(&self, rows: &mut Rows) -> Result<()> {
        for shard in shards(self.catalog) {
            let (table, size) = (shard.table, self.size_of(&shard));
            let mut name = quoted(&format!("{}_{}", table.name, shard.id()));
            if table.schema != "public" {
                name = format!("{}.{name}", quoted(&table.schema));
            }
            for node in self.replicas(&shard) {
                rows.add(&[
                    ("table_name", table.oid.into()),
                    ("shardid", shard.id().into()),
                    ("shard_name", (&name).into()),
                    ("citus_table_type", kind(self.catalog, table).into()),
                    ("colocation_id", colocation_id(table).into()),
                    ("nodename", (&node.host).into()),
                    ("nodeport", node.port.into()),
                    ("shard_size", size.into()),
                ])?;
            }
        }
        Ok(())
    }

    fn citus_shard_sizes(&self, rows: &mut Rows) -> Result<()> {
        shards(self.catalog).try_for_each(|shard| {
            rows.add(&[("shard_id", shard.id().into()), ("size", self.size_of(&shard).into())])
        })
    }

    fn active_nodes(&self, rows: &mut Rows) -> Result<()> {
        self.nodes.iter().filter(|node| node.is_active).try_for_each(|node| {
            rows.add(&[("node_name", (&node.host).into()), ("node_port", node.port.into())])
        })
    }

    fn node_health(&self, rows: &mut Rows) -> Result<()> {
        for from in self.nodes {
            for to in self.nodes {
                let result = (!from.linked.is_empty()).then(|| from.linked.contains(&to.node));
                rows.add(&[
                    ("from_nodename", (&from.host).into()),
                    ("from_nodeport", from.port.into()),
                    ("to_nodename", (&to.host).into()),
                    ("to_nodeport", to.port.into()),
                    ("result", result.into()),
                ])?;
            }
        }
        Ok(())
    }

    fn phantom_shards(&self, rows: &mut Rows) -> Result<()> {
        shards(self.catalog).try_for_each(|shard| {
            rows.add(&[
                ("table_name", shard.table.oid.into()),
                ("shardid", shard.id().into()),
                ("shard_index", shard.index().into()),
                ("raft_group", (shard.set + 1).into()),
                ("leader", self.leader(&shard).map(|node| &node.name).into()),
                ("shard_size", self.size_of(&shard).into()),
            ])
        })
    }
}
