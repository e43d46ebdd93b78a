//! Ingestion: large batches become table files at once, without a memtable, a flush or compactions.
//!
//! - Only puts are ingested, and only into key ranges that hold nothing. Tombstones thus stay above
//!   the versions that they hide, and an ingested table adds no work to reads of older keys.
//! - A table goes to the deepest level in which it overlaps neither a table nor the output of a
//!   running compaction.
//! - Its entries are stored with sequence number 0. In memory it has the number of the moment at
//!   which it became visible, so older snapshots do not see it.
//! - The table is durable before the batch's position is. After a crash the batch is applied again,
//!   this time to the memtable, and compaction drops the duplicates.

use std::sync::Arc;

use phantom_base::sync::Ordering;
use phantom_base::{Lsn, Map, mark, mutant};
use phantom_log::Level;

use super::install::{Change, entry_of};
use super::output::write_failed;
use super::{Engine, Inner, Seq, Tree};
use crate::iter::Merge;
use crate::manifest::Manifest;
use crate::table::Table;
use crate::version::{LEVELS, Levels};
use crate::{Batch, Direction, Error, Keyspace, Op, OpKind, Ops, Result, Source, key};

/// A larger value is left to a flush, because all other writes would wait for its file.
const INGESTED_VALUE_BYTES_MAX: usize = 4 << 20;

/// A storage key and its value.
type Put<'a> = (&'a [u8], &'a [u8]);

impl Engine {
    /// Like `apply`, but writes large groups of puts in the versioned keyspace `k` straight to tables.
    /// Blocks on the disk.
    ///
    /// No storage key of `k` may occur twice. After a crash, those puts may be present although the positions
    /// are not.
    pub fn ingest(
        &self,
        k: Keyspace,
        batches: &[&[u8]],
        positions: &[(u64, u64)],
        needs: Lsn,
    ) -> Result<Seq> {
        let inner = &self.inner;
        let keyspace = inner.versioned(k)?;
        inner.check(batches, Source::Stream)?;
        let (mut groups, mut rest) = inner.group_puts(k, batches);
        let mut ingested = Vec::new();
        for puts in groups.values_mut() {
            if self.is_worth_a_table(keyspace, puts)? {
                ingested.push(std::mem::take(puts));
            }
        }
        if ingested.is_empty() {
            return self.apply(batches, positions, needs);
        }
        Inner::admit_debt(inner, Source::Stream, batches)?;
        // A crash must not leave tables ahead of their log.
        if !mutant!("table_ingested_before_its_log") {
            inner.log.commit(needs, Level::Durable)?;
        }
        let mut created_files = Vec::new();
        let written = inner.write_ingested(keyspace, &ingested, &mut created_files);
        let Some(tables) = self.incidents().ok("ingestion", written) else {
            mark!("ingestion_fell_back_to_the_memtable");
            inner.remove_job_files(&created_files);
            return self.apply(batches, positions, needs);
        };
        for (key, value) in groups.into_values().flatten() {
            rest.put(k, key, value);
        }
        let keys = ingested.iter().flatten().map(|(key, _)| key::split(key).0);

        // Resume compactions while the manifest's lock is still held. Doing so later could end the pause of
        // another ingestion, and a compaction could then write into the range that this other ingestion has
        // chosen.
        let mut manifest = inner.manifest.lock();
        let seq = inner.publish_ingested(
            &mut manifest,
            keyspace,
            tables,
            keys,
            (&rest, positions, needs),
        );
        inner.tree.lock().is_ingesting = false;
        drop(manifest);
        inner.progress.notify_all();
        seq
    }

    /// The size in bytes from which `ingest` writes a group of puts to a table.
    pub fn ingest_bytes(&self) -> usize {
        self.inner.options.ingest_bytes
    }

    /// Whether a group of puts is large, and no stored key lies within its range. Sorts a large one.
    fn is_worth_a_table(&self, keyspace: usize, puts: &mut [Put<'_>]) -> Result<bool> {
        let bytes: usize = puts.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes < self.ingest_bytes()
            || puts.iter().any(|put| put.1.len() > INGESTED_VALUE_BYTES_MAX)
        {
            return Ok(false);
        }
        puts.sort_unstable_by(|a, b| key::order(a.0, b.0));
        let Some((first, last)) = puts.first().zip(puts.last()) else { return Ok(false) };
        let (first, last) = (key::split(first.0).0, key::split(last.0).0);
        if self.inner.view.load().levels[keyspace].aside.iter().any(|aside| aside.may_have(last)) {
            return Ok(false);
        }
        let sources = self.uncached_sources(&self.snapshot(), keyspace, (first, last), None);
        let mut stored = Merge::new(sources, Direction::Forward);
        match stored.seek(Some((first, u64::MAX))) {
            // The table is marked as damaged. Committed entries must be applied regardless.
            Err(Error::Corruption { .. }) => return Ok(false),
            other => other?,
        }
        Ok(stored.entry().is_none_or(|(key, ..)| key::split(key).0 > last))
    }
}

impl Inner {
    /// Splits checked batches into the puts of `k`, by their key prefix, and all other operations.
    fn group_puts<'a>(
        &self,
        k: Keyspace,
        batches: &[&'a [u8]],
    ) -> (Map<&'a [u8], Vec<Put<'a>>>, Batch) {
        let (mut groups, mut rest) = (Map::<_, Vec<_>>::new(), Batch::new());
        let mut puts = Vec::new();
        for op in batches.iter().flat_map(|batch| Ops::new(batch)) {
            let Op { kind, keyspace, key, value } = op.expect("the batch was checked");
            match kind {
                OpKind::Put if keyspace == k => puts.push((key, value)),
                OpKind::Put => _ = rest.put(keyspace, key, value),
                OpKind::Delete => _ = rest.delete(keyspace, key),
            }
        }
        let prefix = |put: &Put<'a>| key::prefix(key::split(put.0).0, self.options.prefix_bytes);
        for chunk in puts.chunk_by(|a, b| prefix(a) == prefix(b)) {
            groups.entry(prefix(&chunk[0])).or_default().extend_from_slice(chunk);
        }
        (groups, rest)
    }

    /// Writes each sorted group to a durable table. `created_files` receives the numbers of the files.
    fn write_ingested(
        &self,
        keyspace: usize,
        groups: &[Vec<Put<'_>>],
        created_files: &mut Vec<u64>,
    ) -> Result<Vec<Table>> {
        let mut tables = Vec::new();
        for puts in groups {
            let mut builder = self.create_table(keyspace, created_files)?;
            for (key, value) in puts {
                builder.add(key, key::tag(0, OpKind::Put), value).map_err(|e| write_failed(&e))?;
            }
            tables.push(self.finish_table(builder)?);
        }
        self.sync_tables(created_files)?;
        Ok(tables)
    }

    /// Adds tables to the manifest, and makes them visible together with the rest of their batch.
    /// No compaction starts until the caller clears `Tree::is_ingesting`.
    fn publish_ingested<'k>(
        &self,
        manifest: &mut Manifest,
        keyspace: usize,
        tables: Vec<Table>,
        keys: impl Iterator<Item = &'k [u8]>,
        (rest, positions, needs): (&Batch, &[(u64, u64)], Lsn),
    ) -> Result<Seq> {
        let mut change = Change::default();
        let levels: Vec<usize> = {
            let (mut tree, view) = (self.tree.lock(), self.view.load());
            assert!(!tree.is_ingesting, "two ingestions publish at once");
            tree.is_ingesting = true;
            tables
                .iter()
                .map(|table| free_level(&tree, keyspace, &view.levels[keyspace], table))
                .collect()
        };
        for (table, level) in tables.iter().zip(&levels) {
            change.edit.added.push(entry_of(*level, table));
        }
        self.log_edit(manifest, &mut change.edit)?;

        let mut commit = self.commit.lock();
        let seq = commit.next_seq;
        commit.next_seq += 1;
        for (mut table, level) in tables.into_iter().zip(levels) {
            mark!("a_table_is_ingested");
            if !mutant!("ingested_table_seen_by_older_snapshots") {
                table.set_seq(seq);
            }
            self.counters.ingested_bytes.fetch_add(table.size, Ordering::Relaxed);
            change.levels.entry(keyspace).or_default().added.push((level, Arc::new(table)));
        }
        self.publish(&change);
        if !mutant!("ingestion_cuts_no_empty_span") {
            self.empty[keyspace].cut(keys);
        }
        let seq = self.apply(&mut commit, &[rest.bytes()], &[], positions, needs);
        drop(commit);
        self.roll_if_long(manifest)?;
        Ok(seq)
    }
}

/// The deepest level with room for a table. Level 0 always has room.
fn free_level(tree: &Tree, keyspace: usize, levels: &Levels, table: &Table) -> usize {
    let bounds = table.logical_bounds();
    let is_free = |level: &usize| {
        levels.run(*level).overlapping(bounds).is_empty()
            && (!tree.claims.may_write(keyspace, *level, bounds)
                || mutant!("ingested_into_a_compaction"))
    };
    (1..LEVELS).rev().find(is_free).unwrap_or(0)
}
