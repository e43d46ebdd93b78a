//! Background jobs: flushes and compactions that any thread may run.
//!
//! A job writes its files and syncs them and their directory. A flush also needs the log to be
//! durable up to the memtable's last write. The job then makes its manifest edit durable, publishes
//! the result to readers, and only then gives up the replaced files. A job that fails before its
//! edit removes its files and changes nothing.

use std::sync::Arc;
use std::time::Duration;

use phantom_base::sync::Ordering;
use phantom_base::{Lsn, mark};
use phantom_log::Level;

use super::install::Change;
use super::output::{Merging, Output};
use super::throttle::Progress;
use super::{Inner, Tree};
use crate::compact::choice::{Action, Choice};
use crate::compact::cuts::{Cuts, RunPosition};
use crate::compact::shape::Shape;
use crate::iter::{LevelCursor, Source};
use crate::memtable::{MemCursor, Memtable};
use crate::table::{Access, Table};
use crate::version::{AsideTable, LEVELS, stack};
use crate::{Error, Result, disk_reserve};

/// A background flush or compaction. If it is dropped without being run, it is offered again.
pub struct Job {
    inner: Arc<Inner>,
    kind: JobKind,
}

enum JobKind {
    Flush(Arc<Memtable>),
    Compact(Arc<Choice>),
    /// Removes files that readers held beyond the end of their compaction.
    RemoveFiles,
}

impl Job {
    /// The job of a compaction whose inputs the caller has claimed.
    pub(super) fn of_claimed(inner: &Arc<Inner>, choice: Arc<Choice>) -> Self {
        Self { inner: Arc::clone(inner), kind: JobKind::Compact(choice) }
    }

    /// Runs the job. On an error it is undone and `next_job` offers it again; the caller chooses
    /// the back-off. Corrupt inputs are never read by a job again.
    pub fn run(self) -> Result<()> {
        let result = match &self.kind {
            JobKind::Flush(memtable) => self.inner.flush(memtable),
            JobKind::Compact(choice) => self.inner.compact(choice),
            JobKind::RemoveFiles => Ok(()),
        };
        if result.is_err() {
            self.inner.throttle.forgive();
        }
        let inner = self.inner.clone();
        let store = &inner.store;
        if let (Err(Error::Corruption { file, .. }), JobKind::Compact(choice)) =
            (&result, &self.kind)
            && let Some(damaged) = choice.inputs().find(|table| store.path(table.file) == *file)
        {
            self.inner.tree.lock().claims.mark_corrupt(damaged);
        }

        // The job is usually the last holder of its inputs.
        drop(self);
        store.remove_obsolete(&inner.are_jobs_stopped);
        result
    }

    /// Whether this is a flush; flushes have priority.
    pub fn is_flush(&self) -> bool {
        matches!(self.kind, JobKind::Flush(_))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let mut tree = self.inner.tree.lock();
        match &self.kind {
            JobKind::Flush(_) => tree.flushing = false,
            JobKind::Compact(choice) => tree.claims.end(choice),
            JobKind::RemoveFiles => tree.is_removing = false,
        }
        self.inner.progress.notify_all();
    }
}

impl Inner {
    pub(super) fn next_job(this: &Arc<Self>) -> Option<Job> {
        let oldest = this.boundaries()[0];
        let mut tree = this.tree.lock();
        let kind = this.next_due(&mut tree, oldest)?;
        match &kind {
            JobKind::Flush(_) => tree.flushing = true,
            JobKind::Compact(choice) => tree.claims.begin(choice),
            JobKind::RemoveFiles => tree.is_removing = true,
        }
        drop(tree);
        Some(Job { inner: this.clone(), kind })
    }

    fn next_due(&self, tree: &mut Tree, oldest: u64) -> Option<JobKind> {
        if tree.poisoned.is_some() || self.are_jobs_stopped.load(Ordering::Relaxed) {
            self.throttle.forgive();
            return None;
        }
        let view = self.view.load();
        if let (false, Some(memtable)) = (tree.flushing, view.frozen.last()) {
            return Some(JobKind::Flush(memtable.clone()));
        }
        if !tree.is_removing && self.store.has_obsolete() {
            return Some(JobKind::RemoveFiles);
        }
        if tree.is_ingesting || tree.claims.count() >= self.options.compactions_max {
            return None;
        }
        let Tree { picker, claims, garbage, .. } = tree;
        let choice = picker.pick(&view.levels, &self.options, claims, garbage, oldest);
        if choice.is_none() && claims.count() == 0 {
            self.throttle.forgive();
        }
        Some(JobKind::Compact(Arc::new(choice?)))
    }

    pub(super) fn wait_for_job(&self, timeout: Duration) -> bool {
        let oldest = self.boundaries()[0];
        let mut tree = self.tree.lock();
        if self.next_due(&mut tree, oldest).is_none() {
            self.progress.wait_for(&mut tree, timeout);
        }
        self.next_due(&mut tree, oldest).is_some()
    }

    /// Flushes every frozen memtable on this thread, or waits for the thread that is flushing it.
    pub(super) fn flush_all(self: &Arc<Self>) -> Result<()> {
        loop {
            let memtable = {
                let mut tree = self.tree.lock();
                let Some(memtable) = self.view.load().frozen.last().cloned() else { return Ok(()) };
                if let Some(cause) = &tree.poisoned {
                    return Err(Error::Poisoned { cause: cause.clone() });
                }
                if tree.flushing {
                    self.progress.wait(&mut tree);
                    continue;
                }
                tree.flushing = true;
                memtable
            };
            Job { inner: self.clone(), kind: JobKind::Flush(memtable) }.run()?;
        }
    }

    fn flush(&self, memtable: &Arc<Memtable>) -> Result<()> {
        let saved = memtable.saved.lock().clone();
        // Sync the log first: a crash must not leave tables ahead of their log.
        self.log.commit(saved.needs.max(saved.batches_end), Level::Durable)?;
        let mut created_files = Vec::new();
        let change = self
            .flush_tables(memtable, &mut created_files)
            .inspect_err(|_| self.remove_job_files(&created_files))?;
        let mut change = Change { flushed: Some(memtable.clone()), ..change };
        change.edit.last_seq = Some(saved.last_seq);
        change.edit.flushed_lsn = (saved.batches_end > Lsn(0)).then_some(saved.batches_end);
        change.edit.positions = saved.positions.into_iter().collect();
        let bytes = change.edit.added.iter().map(|(_, record)| record.size).sum();
        self.install(change)?;
        self.counters.flushed_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.counters.flushes.fetch_add(1, Ordering::Relaxed);
        self.reclaim()?;
        Ok(())
    }

    fn flush_tables(
        &self,
        memtable: &Arc<Memtable>,
        created_files: &mut Vec<u64>,
    ) -> Result<Change> {
        let mut change = Change::default();
        for (keyspace, list) in
            memtable.lists.iter().enumerate().filter(|numbered| !numbered.1.is_empty())
        {
            let base = {
                let levels = &self.view.load().levels[keyspace];
                levels.run(Shape::of(levels, &self.options).base).clone()
            };
            let versioned = self.options.keyspaces[keyspace].versioned;
            let cuts = Cuts::of_flush(list, versioned, base, &self.options);
            let sources = vec![Source::Mem(MemCursor::new(memtable.clone(), keyspace))];
            let output = Output { inner: self, keyspace, cuts, merging: None };
            change.add(keyspace, 0, &output.write(sources, created_files)?);
        }
        self.sync_tables(created_files)?;
        Ok(change)
    }

    fn compact(&self, choice: &Choice) -> Result<()> {
        let mut created_files = Vec::new();
        let outputs = match &choice.action {
            Action::Merge => self
                .merge_tables(choice, &mut created_files)
                .inspect_err(|_| self.remove_job_files(&created_files))?,
            Action::Move => choice.upper.clone(),
            Action::Delete | Action::SetAside(_) => Vec::new(),
            Action::Measure(spans) => {
                let measure =
                    |table: &Arc<Table>| table.whole_blocks_within(spans, Access::Fill).map(drop);
                return choice.inputs().try_for_each(measure);
            }
        };

        let mut change = Change::default();
        change.remove(choice.keyspace, choice.from, &choice.upper);
        change.remove(choice.keyspace, choice.to, &choice.lower);
        change.add(choice.keyspace, choice.to, &outputs);
        if let Action::SetAside(purged) = &choice.action {
            let aside = AsideTable { table: choice.upper[0].clone(), purged: purged.clone() };
            change.set_aside(choice.keyspace, aside);
        }
        self.install(change)?;
        self.counters.compactions.fetch_add(1, Ordering::Relaxed);
        if matches!(choice.action, Action::Merge | Action::Delete) {
            choice.inputs().for_each(|table| table.mark_obsolete());
        }
        Ok(())
    }

    fn merge_tables(
        &self,
        choice: &Choice,
        created_files: &mut Vec<u64>,
    ) -> Result<Vec<Arc<Table>>> {
        let Choice { keyspace, from, to, .. } = *choice;
        let progress = self.admit_merge(choice.inputs().map(|table| table.size).sum())?;

        // Other compactions may rearrange the deeper levels meanwhile, but they add none of this compaction's
        // keys.
        let (deeper, aside, table_bytes) = {
            let levels = &self.view.load().levels[keyspace];
            let deeper = (to + 1..LEVELS).map(|level| levels.run(level).slice(choice.bounds()));
            let table_bytes = Shape::of(levels, &self.options).table_bytes(to, &self.options);
            (deeper.collect::<Vec<_>>(), levels.aside.clone(), table_bytes)
        };
        let cuts = if from == to {
            Cuts::by_size(table_bytes)
        } else {
            Cuts::of_merge(table_bytes, deeper.first().cloned().unwrap_or_default(), &self.options)
        };
        let deeper = deeper.into_iter().map(RunPosition::new).collect();

        // Cached filters let the merge drop more tombstones. A failed read marks its table as damaged.
        for table in &aside {
            table.cache_filters(choice.bounds())?;
        }

        let runs =
            [&choice.upper, &choice.lower].into_iter().flat_map(|tables| stack(tables.clone()));
        let sources = runs.map(|run| Source::Level(LevelCursor::uncached(run, None))).collect();
        let merging = Some(Merging { deeper, aside, progress });
        let tables =
            Output { inner: self, keyspace, cuts, merging }.write(sources, created_files)?;
        self.sync_tables(created_files)?;
        Ok(tables)
    }

    /// Refuses a merge that, with the running ones, could use up the free space that flushes, the
    /// log and votes need. Its inputs and its output coexist for a while.
    fn admit_merge(&self, input_bytes: u64) -> Result<Progress<'_>> {
        let space = self.fs.space().map_err(|e| Error::io("read the disk's free space", &e))?;
        let reserve = disk_reserve(self.options.disk_reserve, space.total) / 4;
        self.throttle.begin_merge(input_bytes, space.free.saturating_sub(reserve)).ok_or_else(
            || {
                mark!("compaction_waits_for_space");
                Error::DiskFull { free: space.free, reserve }
            },
        )
    }
}
