//! Writes the output tables of a flush or a merge.

use std::io;
use std::sync::Arc;

use phantom_base::sync::Ordering;

use super::Inner;
use super::throttle::Progress;
use crate::compact::cuts::{Cuts, RunPosition};
use crate::compact::filter::{Filter, Verdict};
use crate::iter::{Merge, Source};
use crate::table::{Table, TableBuilder};
use crate::version::AsideTable;
use crate::{Direction, Error, Result, key};

/// The state that only a merge has, and a flush does not.
pub(super) struct Merging<'a> {
    /// The levels under the output level.
    pub deeper: Vec<RunPosition>,
    /// These may hold older entries too.
    pub aside: Vec<AsideTable>,
    pub progress: Progress<'a>,
}

/// The output of a job in one keyspace.
pub(super) struct Output<'a> {
    pub inner: &'a Inner,
    pub keyspace: usize,
    pub cuts: Cuts,
    pub merging: Option<Merging<'a>>,
}

pub(super) fn write_failed(error: &io::Error) -> Error {
    Error::io("write a table", error)
}

impl Output<'_> {
    /// Writes the entries that pass the filter into tables. `created_files` receives the file numbers.
    pub fn write(
        mut self,
        sources: Vec<Source>,
        created_files: &mut Vec<u64>,
    ) -> Result<Vec<Arc<Table>>> {
        let inner = self.inner;
        let versioned = inner.options.keyspaces[self.keyspace].versioned;
        let boundaries = inner.boundaries();
        let garbage = inner.tree.lock().garbage.get(&self.keyspace).cloned().unwrap_or_default();
        let epoch = garbage.epoch;
        let mut filter = Filter::new(boundaries, versioned, garbage);
        let mut merge = Merge::new(sources, Direction::Forward);
        merge.seek(None)?;

        let mut tables = Vec::new();
        let mut builder: Option<TableBuilder> = None;
        while let Some((user_key, tag, value)) = merge.entry() {
            if inner.are_jobs_stopped.load(Ordering::Relaxed) {
                return Err(Error::io(
                    "finish a background job",
                    &io::ErrorKind::Interrupted.into(),
                ));
            }

            // Any table may hold versions that a flushed delete hides, so a flush is not the bottom.
            let logical = key::logical(user_key, versioned);
            let mut is_bottom = false;
            if let Some(Merging { deeper, aside, progress }) = &mut self.merging {
                progress.add((user_key.len() + value.len()) as u64);
                is_bottom = deeper.iter_mut().all(|level| level.seek(logical).is_none())
                    && !aside.iter().any(|table| table.may_have(logical));
            }

            let verdict = filter.decide(user_key, tag, is_bottom);
            if verdict != Verdict::Drop {
                // A table ends only between keys, so that a key's versions stay together.
                let ended = builder.take_if(|table| {
                    !key::is_same(table.last_logical(), logical)
                        && self.cuts.advance(table, logical)
                });
                if let Some(ended) = ended {
                    tables.push(self.finish(ended, epoch)?);
                }
                let table = if let Some(table) = &mut builder {
                    table
                } else {
                    self.cuts.begin(logical);
                    builder.insert(inner.create_table(self.keyspace, created_files)?)
                };
                let tag = if verdict == Verdict::KeepAsOldest { tag & 0xFF } else { tag };
                table.add(user_key, tag, value).map_err(|e| write_failed(&e))?;
            }
            merge.step()?;
        }

        if let Some(rest) = builder {
            tables.push(self.finish(rest, epoch)?);
        }
        inner.counters.rule_comparisons.fetch_add(filter.rule_comparisons(), Ordering::Relaxed);
        Ok(tables)
    }

    fn finish(&self, builder: TableBuilder, epoch: u64) -> Result<Arc<Table>> {
        let mut table = self.inner.finish_table(builder)?;
        table.epoch = epoch;
        let table = Arc::new(table);
        if self.merging.is_some() {
            table.verify()?;
        }
        Ok(table)
    }
}

impl Inner {
    /// Begins a table. Its number is pushed to `created_files` first, so that a failure can be undone.
    pub(super) fn create_table(
        &self,
        keyspace: usize,
        created_files: &mut Vec<u64>,
    ) -> Result<TableBuilder> {
        let file = self.next_file.fetch_add(1, Ordering::Relaxed);
        created_files.push(file);
        let options = self.options.keyspaces[keyspace];
        let kind = (options.id.0, options.versioned);
        TableBuilder::create(
            &*self.fs,
            &self.store.path(file),
            file,
            kind,
            self.options.block_bytes,
        )
        .map(|builder| {
            builder.with_prefixes(self.options.filter_prefix.filter(|_| options.versioned))
        })
        .map(|builder| builder.with_sections(self.options.has_sections && options.versioned))
        .map_err(|e| write_failed(&e))
    }

    /// Syncs a table, and reads its metadata back.
    pub(super) fn finish_table(&self, builder: TableBuilder) -> Result<Table> {
        let built = builder.finish().map_err(|e| write_failed(&e))?;
        let mut table = Table::new(&self.store, built.file, built.size, Arc::new(built.properties));
        table.may_have_deletes = built.has_deletes;
        table.preload()?;
        self.counters.table_bytes_written.fetch_add(table.size, Ordering::Relaxed);
        Ok(table)
    }

    /// Makes the names of new tables durable, which must precede the edit that refers to them.
    pub(super) fn sync_tables(&self, created_files: &[u64]) -> Result<()> {
        if created_files.is_empty() {
            return Ok(());
        }
        let synced = self.fs.sync_dir(&self.store.dir);
        synced.map_err(|e| Error::io("sync the directory of tables", &e))
    }

    /// Removes the files of a failed job.
    pub(super) fn remove_job_files(&self, created_files: &[u64]) {
        for file in created_files {
            self.store.remove(*file);
        }
    }
}
