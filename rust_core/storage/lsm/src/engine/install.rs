//! Changes to the set of tables: first made durable in the manifest, then published to readers.
//!
//! The manifest's lock orders all changes. A failure during an edit poisons the engine.

use std::io;
use std::sync::Arc;

use phantom_base::Map;
use phantom_base::sync::Ordering;

use super::Inner;
use crate::Result;
use crate::manifest::{Edit, Manifest, ManifestState, TableLocation, TableRecord};
use crate::memtable::Memtable;
use crate::table::Table;
use crate::version::{ASIDE, AsideTable, LevelEdit, View};

/// The changes that a finished job or an ingestion makes.
#[derive(Default)]
pub(super) struct Change {
    pub edit: Edit,
    /// The same changes of tables, by keyspace index.
    pub levels: Map<usize, LevelEdit>,
    pub flushed: Option<Arc<Memtable>>,
}

/// A table's entry in the manifest.
pub(super) fn entry_of(level: usize, table: &Table) -> (TableLocation, TableRecord) {
    let keyspace = table.properties.keyspace;
    let record = TableRecord {
        size: table.size,
        properties: Some(table.properties.clone()),
        purged: Vec::new(),
    };
    (TableLocation { keyspace, level: level as u8, file: table.file }, record)
}

impl Change {
    pub fn add(&mut self, keyspace: usize, level: usize, tables: &[Arc<Table>]) {
        for table in tables {
            self.edit.added.push(entry_of(level, table));
            self.levels.entry(keyspace).or_default().added.push((level, table.clone()));
        }
    }

    pub fn set_aside(&mut self, keyspace: usize, aside: AsideTable) {
        let (location, record) = entry_of(ASIDE, &aside.table);
        self.edit.added.push((location, TableRecord { purged: aside.purged.clone(), ..record }));
        self.levels.entry(keyspace).or_default().set_aside.push(aside);
    }

    pub fn remove(&mut self, keyspace: usize, level: usize, tables: &[Arc<Table>]) {
        for table in tables {
            self.edit.removed.push(entry_of(level, table).0);
            self.levels.entry(keyspace).or_default().removed.push((level, table.clone()));
        }
    }
}

impl Inner {
    /// Makes the edit durable, then publishes it to readers.
    pub(super) fn install(&self, mut change: Change) -> Result<()> {
        let mut manifest = self.manifest.lock();
        self.log_edit(&mut manifest, &mut change.edit)?;
        self.publish(&change);
        self.roll_if_long(&mut manifest)
    }

    /// Makes an edit durable.
    pub(super) fn log_edit(&self, manifest: &mut Manifest, edit: &mut Edit) -> Result<()> {
        self.refuse_if_poisoned()?;
        edit.next_file = Some(self.next_file.load(Ordering::Relaxed));
        manifest.append(edit).map_err(|e| self.poison("write the manifest", &e))
    }

    /// Shows a durable change to readers. The caller still holds the manifest.
    pub(super) fn publish(&self, change: &Change) {
        // Nobody else changes the levels now, so they are built outside the locks of writers.
        let mut levels = Vec::clone(&self.view.load().levels);
        for (keyspace, edit) in &change.levels {
            levels[*keyspace].apply(edit);
        }

        let _changing = self.view_change.lock();
        let mut tree = self.tree.lock();
        tree.state.apply(&change.edit).expect("concurrent jobs have different inputs");
        let old = self.view.load();
        let mut frozen = old.frozen.clone();
        frozen.retain(|memtable| {
            change.flushed.as_ref().is_none_or(|done| !Arc::ptr_eq(done, memtable))
        });
        let levels = Arc::new(levels);
        self.view.store(Arc::new(View { active: old.active.clone(), frozen, levels }));
    }

    pub(super) fn roll_if_long(&self, manifest: &mut Manifest) -> Result<()> {
        if !manifest.is_long() {
            return Ok(());
        }
        self.renew_manifest(manifest)
    }

    /// Replaces the manifest by one that holds only the current state.
    pub(super) fn renew_manifest(&self, manifest: &mut Manifest) -> Result<()> {
        let state = self.tree.lock().state.clone();
        self.roll(manifest, &state).map_err(|e| self.poison("begin a new manifest", &e))
    }

    fn roll(&self, manifest: &mut Manifest, state: &ManifestState) -> io::Result<()> {
        let old = self.dir.join(format!("manifest-{:010}", manifest.number));
        let number = manifest.number + 1;
        *manifest = Manifest::begin(&*self.fs, &self.dir, self.database, number, state)?;
        match self.fs.remove(&old) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}
