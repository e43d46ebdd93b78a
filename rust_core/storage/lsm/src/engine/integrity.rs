//! Verifies whole files, lists the damaged tables, and discards them or sets them aside.
//!
//! Every failed read of a table marks it as damaged. The mark is in memory, and ends when the table
//! is removed or passes a verification. The engine never discards a table by itself: the older
//! versions and deleted rows beneath it would return.

use std::sync::Arc;

use phantom_base::Set;
use phantom_base::sync::Ordering;

use super::{Engine, Inner, Job, Snapshot};
use crate::compact::choice::{Action, Choice};
use crate::manifest::{self, TableLocation, TableRecord};
use crate::table::{Properties, Table, TableStore};
use crate::version::ASIDE;
use crate::{Error, Incidents, KeySpan, Keyspace, Result, key};

/// The most tables that are set aside in a keyspace. Each adds a run to the reads within its bounds.
const SET_ASIDE_MAX: usize = 32;

/// A table as the manifest describes it.
#[derive(Clone, Debug)]
pub struct StoredTable {
    /// The number of its file.
    pub file: u64,
    /// The size of that file.
    pub size_bytes: u64,
    /// The spans that were purged since it was set aside, in order.
    pub purged: Vec<KeySpan>,
    level: usize,
    properties: Arc<Properties>,
}

impl StoredTable {
    fn new(location: TableLocation, record: &TableRecord) -> Self {
        let properties = record.properties.clone().expect("an open engine knows all properties");
        Self {
            file: location.file,
            size_bytes: record.size,
            purged: record.purged.clone(),
            level: location.level.into(),
            properties,
        }
    }

    /// Whether it is outside the levels; see `Integrity::set_aside`.
    pub fn is_set_aside(&self) -> bool {
        self.level == ASIDE
    }

    /// Its keyspace.
    pub fn keyspace(&self) -> Keyspace {
        Keyspace(self.properties.keyspace)
    }

    /// Its first and its last key, without timestamps.
    pub fn bounds(&self) -> [&[u8]; 2] {
        let Properties { smallest, largest, versioned, .. } = &*self.properties;
        [smallest, largest].map(|bound| key::logical(bound, *versioned))
    }
}

/// The checks of one engine's files.
#[derive(Clone, Copy)]
pub struct Integrity<'a>(&'a Arc<Inner>);

impl Engine {
    /// The checks of this engine's files.
    pub fn integrity(&self) -> Integrity<'_> {
        Integrity(&self.inner)
    }

    /// The errors of this directory that no caller waits for.
    pub fn incidents(&self) -> &Arc<Incidents> {
        &self.inner.store.incidents
    }
}

impl Snapshot {
    /// The checks of the files of this snapshot's engine.
    pub fn integrity(&self) -> Integrity<'_> {
        Integrity(&self.inner)
    }
}

impl Integrity<'_> {
    /// All tables.
    pub fn tables(self) -> Vec<StoredTable> {
        let tree = self.0.tree.lock();
        tree.state
            .tables
            .iter()
            .map(|(location, record)| StoredTable::new(*location, record))
            .collect()
    }

    /// The table with this number, unless it has been replaced.
    pub fn table(self, file: u64) -> Option<StoredTable> {
        let tree = self.0.tree.lock();
        let mut locations = self.0.options.keyspaces.iter().flat_map(|options| {
            (0..=ASIDE as u8).map(move |level| TableLocation {
                keyspace: options.id.0,
                level,
                file,
            })
        });
        locations.find_map(|location| {
            Some(StoredTable::new(location, tree.state.tables.get(&location)?))
        })
    }

    /// The tables that are marked as damaged, each with its first error.
    pub fn damaged(self) -> Vec<(StoredTable, Error)> {
        let marks = self.0.store.damaged.lock().clone();
        marks.into_iter().filter_map(|(file, error)| Some((self.table(file)?, error))).collect()
    }

    /// Declares the damaged tables that hold the last copy of some rows. With `None`, which is the
    /// default, all tables do.
    pub fn set_last_copies(self, files: Option<Set<u64>>) {
        self.0.tree.lock().last_copies = files;
    }

    /// Whether no other node can serve the rows of a damaged table.
    pub fn is_last_copy(self, file: u64) -> bool {
        self.0.tree.lock().last_copies.as_ref().is_none_or(|files| files.contains(&file))
    }

    /// Reads a whole table from the disk, and sets or clears its mark. A replaced table passes.
    pub fn verify_table(self, file: u64) -> Result<()> {
        let Some(stored) = self.table(file) else { return Ok(()) };
        let store = &self.0.store;

        // A separate store has no cached descriptor or metadata that could hide the damage.
        let uncached = store.uncached();
        uncached.evict_pages(file, stored.size_bytes);
        let table = Table::new(&uncached, file, stored.size_bytes, stored.properties);
        let result = Arc::new(table).verify();

        match &result {
            Ok(()) if store.forget_damage(file) => self.0.tree.lock().claims.clear_corrupt(file),
            Err(_) if self.table(file).is_none() => return Ok(()),
            Err(error) if uncached.forget_damage(file) => store.mark_damaged(file, error),
            _ => {}
        }
        result
    }

    /// Reads CURRENT and the manifest. If either is damaged, writes both again from memory, and
    /// returns the damage.
    pub fn verify_manifest(self) -> Result<Option<Error>> {
        let inner = self.0;
        let mut manifest = inner.manifest.lock();
        inner.refuse_if_poisoned()?;
        let damage = match manifest::load(&*inner.fs, &inner.dir) {
            Ok(Some(_)) => return Ok(None),
            Ok(None) => {
                let file = inner.dir.join("CURRENT");
                Error::Corruption { file, offset: 0, what: "the file is missing" }
            }
            Err(error @ Error::Corruption { .. }) => error,
            Err(error) => return Err(error),
        };
        inner.store.incidents.report_damage(&damage);
        inner.renew_manifest(&mut manifest)?;
        Ok(Some(damage))
    }

    /// The job that deletes a table unread; `None` if it is gone, or another job is using it.
    ///
    /// The caller must have durably invalidated all keys within its bounds, and must purge them
    /// before it reads them again. Existing snapshots keep the table.
    pub fn discard(self, file: u64) -> Option<Job> {
        let inner = self.0;
        let seq = {
            let mut commit = inner.commit.lock();
            let seq = commit.next_seq;
            commit.next_seq += 1;
            inner.visible.store(seq, Ordering::Release);
            seq
        };
        inner.detach_below(seq);

        let stored = self.table(file)?;
        self.job(&stored, stored.level, Action::Delete)
    }

    /// The job that takes a table out of its level for good, so that compactions and purges need not
    /// read it. All reads keep their results.
    ///
    /// `None` if the table is gone, is set aside already or is used by another job, or if the keyspace has
    /// `SET_ASIDE_MAX` such tables.
    pub fn set_aside(self, file: u64) -> Option<Job> {
        let stored = self.table(file).filter(|table| !table.is_set_aside())?;
        let (keyspace, _) = self.0.keyspace(stored.keyspace()).ok()?;
        if self.0.view.load().levels[keyspace].aside.len() >= SET_ASIDE_MAX {
            return None;
        }
        self.job(&stored, ASIDE, Action::SetAside(Vec::new()))
    }

    fn job(self, stored: &StoredTable, to: usize, action: Action) -> Option<Job> {
        let inner = self.0;
        let (keyspace, _) = inner.keyspace(stored.keyspace()).ok()?;
        let mut tree = inner.tree.lock();
        let view = inner.view.load();
        let runs = view.levels[keyspace].runs().filter(|(level, _)| *level == stored.level);
        let aside = view.levels[keyspace].aside.iter().filter(|_| stored.is_set_aside());
        let mut tables = runs
            .filter_map(|(_, run)| run.covering(stored.bounds()[0]))
            .chain(aside.map(|aside| &aside.table));
        let choice = Arc::new(Choice {
            keyspace,
            from: stored.level,
            to,
            upper: vec![Arc::clone(tables.find(|table| table.file == stored.file)?)],
            lower: Vec::new(),
            action,
        });
        tree.claims.allow(&choice).then(|| {
            tree.claims.begin(&choice);
            Job::of_claimed(inner, choice)
        })
    }
}

impl Error {
    /// The number of the table whose damage this error reports, if any.
    pub fn damaged_table(&self) -> Option<u64> {
        let Self::Corruption { file, .. } = self else { return None };
        TableStore::number_of(file.file_name()?.to_str()?)
    }
}
