//! Announces the reads of queued foreign key checks to storage, so that the disk serves them together.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_query::catalog::Table;

use super::References;
use crate::operator::StepContext;
use crate::path::{Place, Span};
use crate::storage::Storage;

/// The number of checks that are announced at a time.
const CHECKS: usize = 256;

/// How many checks at the head of a queue were announced.
#[derive(Default)]
pub(super) struct Announced(usize);

impl Announced {
    /// Notes that one check has left the queue. Returns how many of the others to announce now.
    fn advance(&mut self, queued: usize, storage: &dyn Storage) -> usize {
        self.0 = self.0.saturating_sub(1);
        if self.0 > 0 || !storage.is_disk_bound() {
            return 0;
        }
        self.0 = queued.min(CHECKS);
        self.0
    }
}

fn announce(
    places: impl Iterator<Item = (Arc<Table>, Place)>,
    storage: &dyn Storage,
) -> Result<()> {
    let mut by_relation = Map::new();
    for (relation, place) in places {
        by_relation.entry(relation.oid).or_insert((relation, Vec::new())).1.push(place);
    }
    by_relation.values().try_for_each(|(relation, places)| storage.prefetch(relation, places))
}

impl References {
    /// Announces the parents of the next checks, if that is due.
    pub(super) fn prefetch_parents(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let count = self.announced_parents.advance(self.parent_checks.len(), cx.parents());
        announce((0..count).filter_map(|at| self.place_of_parent(at, cx)), cx.parents())
    }

    /// Announces the next searches for children, if that is due.
    pub(super) fn prefetch_children(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let count = self.announced_searches.advance(self.searches.len(), cx.newest());
        let places = self.searches.iter().take(count).filter_map(|(changed, child, key)| {
            let (relation, prefix) = self.place_of_children(changed, *child, *key, cx).ok()?;
            Some((relation, Place::Span(Span::under(&prefix))))
        });
        announce(places, cx.newest())
    }

    /// The parent's key for a queued check. An error is left to the check itself, which comes in its turn.
    fn place_of_parent(&mut self, at: usize, cx: &StepContext<'_>) -> Option<(Arc<Table>, Place)> {
        let check = self.parent_checks.get(at)?;
        let rows = self.written.get(&check.table)?;
        let (bytes, _) = rows.by_key.get(&rows.now(&check.row))?;
        let row = rows.values(bytes.as_ref()?).ok()?;
        let declared = rows.table.declared_key(rows.table.foreign_keys.get(check.foreign_key)?);
        let (_, place) = self.tables.locate(declared, &row, cx.eval).ok()?;
        let key = place.converted_key(&row, cx.eval).ok()??;
        Some((Arc::clone(&place.relation), Place::Key(key)))
    }
}
