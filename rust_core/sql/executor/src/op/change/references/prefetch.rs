//! Announces the reads of queued checks to storage, so that the disk serves them together.

use std::mem::discriminant;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_catalog::Table;
use phantom_optimizer::path::{Place, Span};
use phantom_types::Datum;

use super::References;
use super::due::PendingCheck;
use super::scan::TableScan;
use crate::operator::StepContext;
use crate::storage::Storage;

/// The number of checks that are announced at a time.
const CHECKS: usize = 256;
/// The size of the rows after which a batch of checks ends early.
const BATCH_BYTES: usize = 1 << 20;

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

/// Announces reads in any relations.
pub(crate) fn announce(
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

    /// Announces the values of the next unique checks, if that is due.
    pub(super) fn prefetch_duplicates(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let count = self.announced_values.advance(self.unique_checks.len(), cx.newest());
        let checks = self.unique_checks.iter().take(count);
        announce(checks.filter_map(|check| check.place(&self.written)), cx.newest())
    }

    /// Expands a deferred check. While reads wait for the disk, the following ones of its kind go with it, so
    /// that the queues have reads to announce. Checks of one kind share a queue, and thus keep their order.
    pub(super) fn expand_due(&mut self, due: PendingCheck, cx: &StepContext<'_>) -> Result<()> {
        let is_of_one_row = !matches!(due, PendingCheck::Key(..) | PendingCheck::Unique(_));
        let most = if is_of_one_row && cx.storage.is_disk_bound() { CHECKS } else { 0 };
        let is_alike = |other: &&PendingCheck| discriminant(*other) == discriminant(&due);
        let count = self.due.iter().take(most).take_while(is_alike).count();
        self.batch_bytes = 0;
        self.run_deferred(due, cx)?;
        for _ in 0..count {
            if self.batch_bytes < BATCH_BYTES
                && let Some(due) = self.due.pop_front()
            {
                self.run_deferred(due, cx)?;
            }
        }
        Ok(())
    }

    /// Continues the scan of a whole table. A scan for unique keys only queues its checks, so it can take a
    /// batch of rows.
    pub(super) fn check_next_rows(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let queues = self.table_scan.as_ref().is_some_and(|all| all.foreign_key.is_none());
        let rows = if queues && cx.storage.is_disk_bound() { CHECKS } else { 1 };
        self.batch_bytes = 0;
        for _ in 0..rows {
            if self.batch_bytes < BATCH_BYTES {
                self.check_next_row(cx)?;
            }
        }
        Ok(())
    }

    /// Reads the next batch of a scan for a foreign key, if that is due, and announces the parents of its rows.
    pub(super) fn prefetch_scanned(
        &mut self,
        scan: &mut TableScan,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let is_due = scan.ahead().is_empty() && cx.parents().is_disk_bound();
        let Some(foreign_key) = scan.foreign_key.filter(|_| is_due) else { return Ok(()) };
        scan.read_ahead(CHECKS, BATCH_BYTES)?;

        let mut places = Vec::new();
        for (_, row) in scan.ahead() {
            let row = self.rows(scan.table)?.values(&row.bytes)?;
            places.extend(self.parent_of(scan.table, foreign_key, &row, cx));
        }
        announce(places.into_iter(), cx.parents())
    }

    /// The parent's key for a queued check. An error is left to the check itself, which comes in its turn.
    fn place_of_parent(&mut self, at: usize, cx: &StepContext<'_>) -> Option<(Arc<Table>, Place)> {
        let check = self.parent_checks.get(at)?;
        let rows = self.written.get(&check.table)?;
        let key = rows.current_key(&check.row);
        let row = match rows.by_key.get(&key) {
            Some((bytes, _)) => rows.values(bytes.as_ref()?),
            None => rows.values(&cx.newest().get(&rows.table, &key).ok()??.bytes),
        };
        self.parent_of(check.table, check.foreign_key, &row.ok()?, cx)
    }

    fn parent_of(
        &mut self,
        table: u32,
        foreign_key: usize,
        row: &[Datum],
        cx: &StepContext<'_>,
    ) -> Option<(Arc<Table>, Place)> {
        let table = self.table(table).ok()?;
        let declared = table.declared_key(table.foreign_keys.get(foreign_key)?);
        let (_, place) = self.tables.locate(declared, row, cx.eval).ok()?;
        let key = place.converted_key(row, cx.eval).ok()??;
        Some((Arc::clone(&place.relation), Place::Key(key)))
    }
}
