//! Builds the levels from the manifest at an open. Only a bounded number of tables is read.

use std::sync::Arc;

use phantom_base::{Map, Set};

use crate::manifest::{ManifestState, TableLocation};
use crate::table::{Table, TableStore};
use crate::version::{ASIDE, AsideTable, LAST_LEVEL, LevelEdit, Levels};
use crate::{EngineOptions, Error, Result};

/// The most tables whose filters and indexes are read at an open.
const PRELOADED_MAX: usize = 128;

/// Returns the levels of each keyspace. `present` has the numbers of the existing files.
///
/// A manifest of format 1 lacks the tables' properties. They are read from the files once, and
/// added to `state` for the next manifest.
pub(super) fn load_levels(
    store: &Arc<TableStore>,
    state: &mut ManifestState,
    present: &Set<u64>,
    options: &EngineOptions,
) -> Result<Vec<Levels>> {
    if let Some(location) = state.tables.keys().find(|location| usize::from(location.level) > ASIDE)
    {
        return Err(store.corrupt(location.file, 0, "wrong level of the table"));
    }
    if state.tables.values().any(|record| record.properties.is_none()) {
        sink_levels(state);
    }

    let mut all = Vec::new();
    for keyspace in &options.keyspaces {
        let mut edit = LevelEdit::default();
        for (location, record) in
            state.tables.iter_mut().filter(|entry| entry.0.keyspace == keyspace.id.0)
        {
            if !present.contains(&location.file) {
                return Err(store.corrupt(location.file, 0, "the table is missing"));
            }
            let table = match &record.properties {
                Some(properties) => {
                    Table::new(store, location.file, record.size, properties.clone())
                }
                None => Table::from_file(store, location.file, record.size)?,
            };
            let properties = record.properties.insert(table.properties.clone());
            if (properties.keyspace, properties.versioned) != (keyspace.id.0, keyspace.versioned) {
                return Err(store.corrupt(location.file, 0, "wrong keyspace in the table"));
            }
            let table = Arc::new(table);
            match usize::from(location.level) {
                ASIDE => edit.set_aside.push(AsideTable { table, purged: record.purged.clone() }),
                level => edit.added.push((level, table)),
            }
        }
        let mut levels = Levels::default();
        levels.apply(&edit);
        all.push(levels);
    }

    store.rebalance();
    preload(store, &all)?;
    Ok(all)
}

/// Renumbers the levels in use so that they end at the last one, keeping their order. Releases
/// with format 1 filled them from the top, and compaction would have to move every table.
fn sink_levels(state: &mut ManifestState) {
    let mut used: Map<u16, Set<u8>> = Map::new();
    for location in state.tables.keys() {
        used.entry(location.keyspace).or_default().insert(location.level);
    }
    for (location, record) in std::mem::take(&mut state.tables) {
        let deeper = used[&location.keyspace].range(location.level + 1..).count();
        let level = if location.level == 0 { 0 } else { (LAST_LEVEL - deeper) as u8 };
        state.tables.insert(TableLocation { level, ..location }, record);
    }
}

/// Reads the metadata of the shortest runs, whose tables most look-ups consult.
fn preload(store: &TableStore, levels: &[Levels]) -> Result<()> {
    let mut runs: Vec<_> = levels.iter().flat_map(Levels::runs).map(|(_, run)| run).collect();
    runs.sort_by_key(|run| run.len());
    let tables = runs.iter().flat_map(|run| run.iter()).take(PRELOADED_MAX);
    for table in tables.take_while(|_| store.has_room_for_metadata()) {
        match table.preload() {
            // The table is marked as damaged, and only an open node can repair it.
            Ok(()) | Err(Error::Corruption { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
