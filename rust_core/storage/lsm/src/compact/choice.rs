//! Compactions, and the rule for running several at once.
//!
//! Two compactions may run together if they share no input, and their key ranges do not overlap in
//! a level that both write to. Newer versions then stay above older ones: to pass an older version,
//! a compaction would need that version's table as an input.

use std::sync::Arc;

use phantom_base::{Map, Set, mutant};

use crate::KeySpan;
use crate::table::Table;
use crate::version::Bounds;

/// The work that a compaction does with its inputs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Merges them into new tables.
    Merge,
    /// Assigns them to a deeper level without reading them.
    Move,
    /// Deletes them unread, since they hold only garbage.
    Delete,
    /// Reads their indexes to learn how much of them lies in these spans; changes nothing.
    Measure(Vec<KeySpan>),
    /// Sets one table aside unread, with these purged spans.
    SetAside(Vec<KeySpan>),
}

/// The inputs and the output level of a compaction.
pub(crate) struct Choice {
    /// The keyspace's index in the options.
    pub keyspace: usize,
    pub from: usize,
    pub to: usize,
    /// Tables of `from`, at least one.
    pub upper: Vec<Arc<Table>>,
    /// The tables of `to` that they overlap.
    pub lower: Vec<Arc<Table>>,
    pub action: Action,
}

impl Choice {
    pub fn inputs(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.upper.iter().chain(&self.lower)
    }

    /// The key range of the inputs, and so of the output.
    pub fn bounds(&self) -> Bounds<'_> {
        bounds_of(self.inputs())
    }
}

/// The smallest and the largest logical key of one or more tables.
pub(crate) fn bounds_of<'a>(tables: impl IntoIterator<Item = &'a Arc<Table>>) -> Bounds<'a> {
    let bounds = tables.into_iter().map(|table| table.logical_bounds());
    bounds.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).expect("a compaction has an input")
}

/// The running compactions, and the tables that no other compaction may take.
#[derive(Default)]
pub(crate) struct Claims {
    /// By the file number of the first input.
    running: Map<u64, Arc<Choice>>,
    busy: Set<u64>,
    /// Corrupt tables, which are never merged or moved. They may be deleted or set aside.
    corrupt: Set<u64>,
}

impl Claims {
    pub fn count(&self) -> usize {
        self.running.len()
    }

    pub fn running(&self, keyspace: usize) -> impl Iterator<Item = &Arc<Choice>> {
        self.running.values().filter(move |choice| choice.keyspace == keyspace)
    }

    pub fn is_free(&self, table: &Table) -> bool {
        !self.is_busy(table) && !self.corrupt.contains(&table.file)
    }

    pub fn is_busy(&self, table: &Table) -> bool {
        self.busy.contains(&table.file)
    }

    /// Whether the output of a running compaction may overlap a range in a level.
    pub fn may_write(&self, keyspace: usize, level: usize, (first, last): Bounds<'_>) -> bool {
        let writers = self.running(keyspace).filter(|choice| choice.to == level);
        writers.map(|choice| choice.bounds()).any(|other| other.0 <= last && first <= other.1)
    }

    /// Whether a compaction may start now.
    pub fn allow(&self, choice: &Choice) -> bool {
        let is_available = |table: &Arc<Table>| match choice.action {
            Action::Delete | Action::SetAside(_) => !self.is_busy(table),
            _ => self.is_free(table),
        };
        choice.inputs().all(is_available)
            && (!self.may_write(choice.keyspace, choice.to, choice.bounds())
                || mutant!("compaction_outputs_overlap"))
    }

    pub fn begin(&mut self, choice: &Arc<Choice>) {
        for table in choice.inputs() {
            assert!(self.busy.insert(table.file), "table {} is compacted twice", table.file);
        }
        self.running.insert(choice.upper[0].file, choice.clone());
    }

    pub fn end(&mut self, choice: &Choice) {
        for table in choice.inputs() {
            self.busy.remove(&table.file);
        }
        self.running.remove(&choice.upper[0].file);
    }

    /// Undoes `mark_corrupt`.
    pub fn clear_corrupt(&mut self, file: u64) {
        self.corrupt.remove(&file);
    }

    pub fn mark_corrupt(&mut self, table: &Table) {
        self.corrupt.insert(table.file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::TableStore;

    #[test]
    fn no_compaction_writes_into_the_gap_between_the_inputs_of_another() {
        let store = TableStore::simulated();
        let merge = |to, keys: &[u64]| {
            let upper =
                keys.iter().map(|key| Table::without_file(&store, *key, *key..=*key, 1)).collect();
            Choice { keyspace: 0, from: 0, to, upper, lower: Vec::new(), action: Action::Merge }
        };
        let mut claims = Claims::default();
        let running = Arc::new(merge(6, &[1, 5]));
        claims.begin(&running);
        assert!(!claims.allow(&merge(6, &[3])) && !claims.allow(&merge(5, &[5])));
        assert!(claims.allow(&merge(5, &[3])) && claims.allow(&merge(6, &[6])));
        claims.end(&running);
        assert!(claims.allow(&merge(6, &[3, 5])));
    }
}
