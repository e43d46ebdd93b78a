//! Publications, which are part of their database's descriptor, and the replica identity of tables.
//!
//! `phantomdb/control/publications/decoding/catalog.py` applies the same rules to past versions of the catalog.

use minicbor::{Decode, Encode};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};

use super::system::numbers;
use super::{CatalogSnapshot, Hint, Table};
use phantom_types::FIRST_USER_OID;

/// A set of tables whose changes replication slots can send.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Publication {
    /// Its OID; never reused.
    #[n(0)]
    pub oid: u32,
    /// Its name.
    #[n(1)]
    pub name: String,
    /// The OID of its owner.
    #[n(2)]
    pub owner: u32,
    /// FOR ALL TABLES.
    #[n(3)]
    pub has_all_tables: bool,
    /// The initials of the published commands, of `IUDT`.
    #[n(4)]
    pub actions: String,
    /// `publish_via_partition_root`.
    #[n(5)]
    pub is_via_root: bool,
    /// The OIDs of its tables, each with that of its membership, in order. A table may have been dropped.
    #[n(6)]
    pub tables: Vec<(u32, u32)>,
    /// The same for its schemas.
    #[n(7)]
    pub schemas: Vec<(u32, u32)>,
}

impl Publication {
    /// Whether it includes a table itself, rather than through an ancestor.
    fn includes(&self, catalog: &CatalogSnapshot, table: &Table) -> bool {
        let has = |members: &[(u32, u32)], oid| {
            members.binary_search_by_key(&oid, |member| member.0).is_ok()
        };
        let is_implied = self.has_all_tables
            || catalog.schema_oid(&table.schema).is_some_and(|oid| has(&self.schemas, oid));
        table.is_publishable()
            && (has(&self.tables, table.oid) || is_implied && !table.has_unlogged_rows())
    }

    fn includes_ancestor(&self, catalog: &CatalogSnapshot, table: &Table) -> bool {
        catalog.ancestors(table).any(|ancestor| self.includes(catalog, ancestor))
    }

    /// Whether it sends a table's changes, under any name.
    fn sends(&self, catalog: &CatalogSnapshot, table: &Table) -> bool {
        self.includes(catalog, table)
            || !table.has_unlogged_rows() && self.includes_ancestor(catalog, table)
    }

    /// The tables under whose names it sends changes.
    pub fn published<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c Arc<Table>> {
        let mut included: Vec<_> = if self.has_all_tables || !self.schemas.is_empty() {
            catalog.tables().collect()
        } else {
            self.tables.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid)).collect()
        };
        included.retain(|table| {
            self.includes(catalog, table) && !self.includes_ancestor(catalog, table)
        });
        if self.is_via_root {
            return included;
        }
        let all = included.into_iter().flat_map(|table| catalog.partition_tree(table));
        all.filter(|table| table.partitioning.is_none()).collect()
    }
}

impl Table {
    /// Whether it was truncated, or rewritten with other values since it had the descriptor `former`.
    pub fn has_replaced_contents(&self, former: &Self) -> bool {
        // A column's name may have passed to another column.
        let mut columns = (1..).zip(&former.columns).filter(|(_, column)| !column.is_dropped);
        if self.version != former.version
            && columns
                .any(|(attnum, column)| self.attnum(&column.name).is_some_and(|now| now != attnum))
        {
            return true;
        }

        let itself = (Hint::TABLE, 0);
        self.storage_id != former.storage_id
            && !self.is_materialized()
            && (self.hint(itself, Hint::TRUNCATED) != former.hint(itself, Hint::TRUNCATED)
                || (1..).zip(&self.columns).take(former.columns.len()).any(|(attnum, column)| {
                    !column.is_dropped && self.has_redefined(former, attnum)
                }))
    }

    /// Whether a publication can include it. The positions of subscriptions count as a system catalog.
    fn is_publishable(&self) -> bool {
        self.oid >= FIRST_USER_OID
            && self.view.is_none()
            && self.sequence.is_none()
            && !self.schema.starts_with("pg_")
            && self.schema != "phantom_subscription"
    }

    /// Whether only a publication that names it sends its rows.
    fn has_unlogged_rows(&self) -> bool {
        self.is_unlogged() && self.partitioning.is_none()
    }

    /// The OID of the index that is its replica identity.
    pub fn identity_index(&self) -> Option<u32> {
        let is_marked = |of| self.hint((of, 0), Hint::REPLICA_IDENTITY).is_some();
        if !is_marked(Hint::TABLE) || is_marked(Hint::PRIMARY_KEY) {
            return (!self.primary_key.is_empty()).then(|| numbers::index_of(self.oid));
        }
        self.indexes.iter().map(|index| index.oid).find(|oid| is_marked(*oid))
    }

    /// Whether a subscriber can identify its rows.
    pub fn has_replica_identity(&self) -> bool {
        self.identity_index().is_some()
            || self.hint((Hint::TABLE, 0), Hint::REPLICA_IDENTITY) == Some("f")
    }

    /// The name of a column to which a rewrite may have given other values in the rows of `former`.
    fn rewritten_column(&self, former: &Self) -> Option<&str> {
        let itself = (Hint::TABLE, 0);
        let is_truncated =
            self.hint(itself, Hint::TRUNCATED) != former.hint(itself, Hint::TRUNCATED);
        if self.storage_id == former.storage_id || is_truncated || self.partitioning.is_some() {
            return None;
        }
        // Generated columns are not sent, but the decoder pairs rows by their primary key.
        let (_, column) = (1..).zip(&self.columns).find(|(attnum, column)| {
            (column.is_writable() || self.primary_key.contains(attnum))
                && self.has_redefined(former, *attnum)
        })?;
        Some(&column.name)
    }

    /// Whether a column has been added since `former`, or its values may have other texts.
    fn has_redefined(&self, former: &Self, attnum: u16) -> bool {
        let (Some(old), Some(new)) = (former.column(attnum), self.column(attnum)) else {
            return true;
        };
        let column = (Hint::TABLE, attnum);
        let are_integers = old.ty.is_integer() && new.ty.is_integer();
        self.hint(column, Hint::CONVERTED) != former.hint(column, Hint::CONVERTED)
            || !are_integers && (old.ty, old.typmod) != (new.ty, new.typmod)
    }
}

impl CatalogSnapshot {
    /// Checks that the writes of the transaction with this catalog can be sent. `former` is their table as committed.
    ///
    /// # Errors
    /// `0A000` if the transaction also changes the table so that the decoder cannot find its writes.
    pub fn check_published_writes(&self, former: &Table) -> Result<()> {
        let Some(table) = self.table_by_oid(former.oid) else { return Ok(()) };
        let of_rows = || {
            self.database()
                .publications
                .iter()
                .filter(|publication| publication.actions.contains('U'))
        };
        let switches = table.is_unlogged() != former.is_unlogged()
            && of_rows().any(|publication| {
                publication.sends(self, table) != publication.sends(self, former)
            });
        let change = match table.rewritten_column(former) {
            Some(name) if of_rows().any(|publication| publication.sends(self, table)) => {
                format!("rewrites it and defines column \"{name}\"")
            }
            _ if switches => "makes it logged or unlogged".to_owned(),
            _ => return Ok(()),
        };
        let what =
            format!("writing to published table \"{}\" in a transaction that {change}", table.name);
        Err(Error::unsupported(what).with_hint("Run ALTER TABLE in a transaction of its own."))
    }

    /// Checks an UPDATE (`U`) or DELETE (`D`) of `target`, and of its partitions and children among `tables`.
    ///
    /// # Errors
    /// `55000` if the command is published for a table without a replica identity.
    pub fn check_replica_identity(
        &self,
        target: &Arc<Table>,
        tables: &[Arc<Table>],
        action: char,
    ) -> Result<()> {
        let publications = &self.database().publications;
        let is_refused = |table: &&Arc<Table>| {
            let mut publishing =
                publications.iter().filter(|publication| publication.actions.contains(action));
            table.partitioning.is_none()
                && !table.has_replica_identity()
                && publishing.any(|publication| publication.sends(self, table))
        };
        let mut refused = tables.iter().filter(is_refused).peekable();
        if refused.peek().is_none() {
            return Ok(());
        }
        let written: Set<u32> = self.family(target).iter().map(|member| member.oid).collect();
        let Some(table) = refused.find(|table| written.contains(&table.oid)) else { return Ok(()) };

        let (verb, noun, gerund) = match action {
            'U' => ("update", "updates", "updating"),
            _ => ("delete from", "deletes", "deleting from"),
        };
        let message = format!(
            "cannot {verb} table \"{}\" because it does not have a replica identity and publishes {noun}",
            table.name
        );
        Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(format!(
            "To enable {gerund} the table, set REPLICA IDENTITY using ALTER TABLE."
        )))
    }
}
