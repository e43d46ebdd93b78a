//! The triggers that fire before and after a whole statement, in PostgreSQL's order.
//!
//! After a statement, the row triggers of its own tables fire in the order of the rows, and then their statement
//! triggers. Tables that foreign keys have changed follow.

use std::collections::VecDeque;

use phantom_base::{Map, Result, Set};
use phantom_catalog::{Timing, layout_of};
use phantom_functions::pack_rows;
use phantom_statement::routine::Callee;
use phantom_statement::routine::staged::{Event, Firing, Staged, Verb, WatchedTable};
use phantom_statement::schema::foreign_keys::due;
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, RowEvent, TypeId};

use crate::context::{Context, Reply, Step, TriggerData};
use crate::deferred::DeferredFiring;

/// PostgreSQL checks keys in triggers of its own, whose names all sort before this one.
const AFTER_KEY_TRIGGERS: &str = "Unique_ConstraintTrigger_:";

/// One firing of a trigger: positions in the watched changes, in their firings, and in the events.
#[derive(Clone, Copy)]
struct Job {
    watched: usize,
    firing: usize,
    event: Option<usize>,
}

/// The triggers that are still to fire.
#[derive(Default)]
pub(crate) struct Queue {
    jobs: VecDeque<Job>,
    /// Whether the first job waits for its WHEN.
    is_testing: bool,
    /// Whether the jobs have been deferred already, and so have passed their WHEN.
    were_deferred: bool,
    /// For such jobs: `DeferredFiring::number` by event.
    numbers: Vec<usize>,
    /// The number of the first deferred firing that follows the key checks of the last event.
    pub after_keys: Option<usize>,
    /// The row layouts, by table.
    layouts: Map<u32, RowLayout>,
    /// The packed transition tables, by watched change and by whether they hold the new rows.
    tables: Map<(usize, bool), Datum>,
}

/// Whether an event is a change of this kind.
fn is_of(event: &RowEvent, watched: &WatchedTable) -> bool {
    let kind = match (&event.old, &event.new) {
        (None, _) => Event::Insert,
        (_, None) => Event::Delete,
        _ => Event::Update,
    };
    (event.table == watched.table.oid || watched.partitions.contains_key(&event.table))
        && kind == watched.event
}

/// Whether a WHEN has returned true.
pub(crate) fn has_passed(reply: &Reply) -> bool {
    matches!(reply, Reply::Rows(rows, _) if rows.get(0).is_some_and(|row| row[0].as_bool() == Some(true)))
}

impl Queue {
    /// The BEFORE STATEMENT triggers.
    pub fn before(all: &[WatchedTable]) -> Self {
        let mut queue = Self::default();
        for (at, watched) in all.iter().enumerate().filter(|(_, watched)| !watched.is_cascade) {
            queue.add((at, watched), Timing::Before, None);
        }
        queue
    }

    /// The firings that were deferred. Those of dropped triggers are left out.
    pub fn deferred(all: &[WatchedTable], firings: &[DeferredFiring]) -> Self {
        let job = |(at, deferred): (usize, &DeferredFiring)| {
            let watched = all.iter().position(|candidate| {
                candidate.table.oid == deferred.event.table && is_of(&deferred.event, candidate)
            })?;
            let firing = all[watched]
                .firings
                .iter()
                .position(|candidate| candidate.trigger.oid == deferred.trigger)?;
            Some(Job { watched, firing, event: Some(at) })
        };
        let jobs = firings.iter().enumerate().filter_map(job).collect();
        let numbers = firings.iter().map(|firing| firing.number).collect();
        Self { jobs, were_deferred: true, numbers, ..Self::default() }
    }

    /// Calls the check of the deferred keys whose turn precedes the next firing. Succeeds if there are none.
    pub fn check_keys(&self, staged: &Staged, cx: &mut Context<'_>) -> Step {
        let Some(job) = self.jobs.front() else { return Ok(()) };
        let Some(number) = job.event.and_then(|at| self.numbers.get(at)) else { return Ok(()) };
        let keys = cx.host.deferred_triggers().take_keys(&staged.deferred, *number);
        if keys.is_empty() {
            return Ok(());
        }
        let check = Callee::action(&staged.watched[job.watched].table, due(&keys).text);
        Err(TriggerData::default().call(&check))
    }

    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// The AFTER triggers for these changed rows. `begun` lists the cascades whose BEFORE STATEMENT triggers have fired.
    pub fn after(staged: &Staged, events: &[RowEvent], begun: &Set<(u32, Event)>) -> Self {
        let all = &staged.watched;
        let mut queue = Self::default();
        let has_begun = |change: &WatchedTable| begun.contains(&(change.table.oid, change.event));
        for is_cascade in [false, true] {
            let is_due = |change: &WatchedTable| {
                change.is_cascade == is_cascade
                    && (!is_cascade
                        || has_begun(change)
                        || events.iter().any(|reported| is_of(reported, change)))
            };
            let mut due: Vec<(usize, &WatchedTable)> =
                all.iter().enumerate().filter(|(_, change)| is_due(change)).collect();
            for watched in due.iter().filter(|(_, change)| is_cascade && !has_begun(change)) {
                queue.add(*watched, Timing::Before, None);
            }
            for (number, event) in events.iter().enumerate() {
                for watched in due
                    .iter()
                    .filter(|(_, change)| event.table == change.table.oid && is_of(event, change))
                {
                    queue.add(*watched, Timing::After, Some(number));
                }
            }
            // An upsert fires the triggers of UPDATE before those of INSERT, and MERGE those of DELETE before both.
            let is_merge = staged.verb == Verb::Merge;
            due.sort_by_key(|(_, change)| {
                (change.event == Event::Insert, is_merge && change.event == Event::Update)
            });
            for watched in due {
                queue.add(watched, Timing::After, None);
            }
        }
        queue
    }

    fn add(
        &mut self,
        (watched, change): (usize, &WatchedTable),
        timing: Timing,
        event: Option<usize>,
    ) {
        let is_due = |candidate: &Firing| {
            candidate.trigger.timing == timing
                && candidate.trigger.is_for_each_row == event.is_some()
        };
        let firings = change.firings.iter().enumerate().filter(|(_, candidate)| is_due(candidate));
        self.jobs.extend(firings.map(|(firing, _)| Job { watched, firing, event }));
    }

    /// Calls the next trigger or its WHEN. Succeeds once all have fired. `reply` is that of the last call.
    pub fn fire(
        &mut self,
        reply: &Reply,
        all: &[WatchedTable],
        events: &[RowEvent],
        cx: &mut Context<'_>,
    ) -> Step {
        // Skip a trigger whose WHEN condition did not hold.
        let mut is_tested = std::mem::take(&mut self.is_testing);
        if is_tested && !has_passed(reply) {
            self.jobs.pop_front();
            is_tested = false;
        }
        is_tested |= self.were_deferred;

        // Leave deferred triggers to the transaction, once they have passed their WHEN.
        while let Some(&Job { watched, firing, event: Some(event) }) = self.jobs.front()
            && let Firing { trigger, condition, .. } = &all[watched].firings[firing]
            && !self.were_deferred
            && (is_tested || condition.is_none())
            && cx.host.settings().constraints().is_deferred(trigger.oid, trigger.deferral())
        {
            cx.host.settings().check_may_defer()?;
            if event + 1 == events.len() && trigger.name.as_str() > AFTER_KEY_TRIGGERS {
                self.after_keys.get_or_insert(cx.host.deferred_triggers().next_number());
            }
            cx.host.deferred_triggers().add(trigger.oid, &events[event]);
            self.jobs.pop_front();
            is_tested = false;
            cx.tick()?;
        }

        // Decode OLD and NEW for the next trigger.
        let Some(job) = self.jobs.front().copied() else { return Ok(()) };
        let (watched, event) = (&all[job.watched], job.event.map(|at| &events[at]));
        let firing = &watched.firings[job.firing];
        let mut row = |row: Option<&Vec<u8>>| {
            row.map(|bytes| self.values(watched, watched.table.oid, bytes)).transpose()
        };
        let (old, new) = (
            row(event.and_then(|changed| changed.old.as_ref()))?,
            row(event.and_then(|changed| changed.new.as_ref()))?,
        );
        let mut data = TriggerData::of(firing, watched, old, new);

        // The job stays queued while its condition is evaluated.
        if let Some(condition) = firing.condition.as_ref().filter(|_| !is_tested) {
            self.is_testing = true;
            return Err(data.call(condition));
        }

        // Call the trigger with its transition tables.
        self.jobs.pop_front();
        for (name, is_new) in
            [(&firing.trigger.old_table, false), (&firing.trigger.new_table, true)]
        {
            if let Some(name) = name {
                let rows = self.transition_table((job.watched, watched), is_new, events)?;
                data.tables.push((name.clone(), watched.fields.clone(), rows));
            }
        }
        Err(data.call(&firing.callee))
    }

    /// The fields of an encoded row of the watched table, or of its partition with the OID `table`.
    fn values(&mut self, watched: &WatchedTable, table: u32, row: &[u8]) -> Result<Vec<Datum>> {
        let partition = watched.partitions.get(&table);
        let layout = self
            .layouts
            .entry(table)
            .or_insert_with(|| layout_of(partition.unwrap_or(&watched.table)));
        let mut columns = layout.open(row)?.values(layout.defaults())?;
        let numbers = watched.fields.iter().map(|field| {
            partition.and_then(|partition| partition.attnum(&field.name)).unwrap_or(field.attnum)
        });
        Ok(numbers
            .map(|attnum| std::mem::replace(&mut columns[usize::from(attnum) - 1], Datum::Null))
            .collect())
    }

    fn transition_table(
        &mut self,
        (at, watched): (usize, &WatchedTable),
        is_new: bool,
        events: &[RowEvent],
    ) -> Result<Datum> {
        if let Some(rows) = self.tables.get(&(at, is_new)) {
            return Ok(rows.clone());
        }
        // A row that an UPDATE has moved is reported as deleted from one partition, and inserted into another.
        let is_moved = |event: &RowEvent| {
            watched.has_moved_rows && watched.partitions.contains_key(&event.table)
        };
        let own = events.iter().filter(|event| is_of(event, watched) || is_moved(event));
        let rows = own.filter_map(|event| {
            Some((event.table, if is_new { event.new.as_ref() } else { event.old.as_ref() }?))
        });
        let rows = rows
            .map(|(table, row)| self.values(watched, table, row))
            .collect::<Result<Vec<_>>>()?;
        let types: Vec<TypeId> = watched.fields.iter().map(|field| field.ty).collect();
        let packed = pack_rows(&types, rows.iter().map(Vec::as_slice))?;
        self.tables.insert((at, is_new), packed.clone());
        Ok(packed)
    }
}
