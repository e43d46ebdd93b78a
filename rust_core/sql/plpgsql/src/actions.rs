//! The actions of foreign keys that run as statements (`KeyAction`), one for each referenced key.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::layout_of;
use phantom_catalog::system::numbers::constraint_of;
use phantom_settings::Constraints;
use phantom_statement::routine::Callee;
use phantom_statement::routine::staged::{KeyAction, Staged};
use phantom_types::{Datum, RowEvent, codec};

use crate::context::{Step, TriggerData};

/// The OID of a foreign key, and the encoded values of its columns.
type Reference = (u32, Vec<u8>);

/// The actions that are still to run.
#[derive(Default)]
pub(crate) struct ActionQueue {
    /// The number of events that were read. An action may report further ones.
    read: usize,
    due: VecDeque<PendingAction>,
    /// The requested ones of `Staged::late_checks`.
    checks: Set<u32>,
}

struct PendingAction {
    callee: Arc<Callee>,
    rows: TriggerData,
    /// The reference that an update gives its rows.
    becomes: Option<Reference>,
}

impl ActionQueue {
    /// Calls the next action, or else the next check. Succeeds once the events report no further one.
    pub fn perform(
        &mut self,
        staged: &Staged,
        events: &[RowEvent],
        constraints: &Constraints,
    ) -> Step {
        if !staged.actions.is_empty() {
            let unread = &events[std::mem::replace(&mut self.read, events.len())..];
            self.add(&staged.actions, unread, constraints)?;
            self.checks.extend(
                unread
                    .iter()
                    .map(|event| event.table)
                    .filter(|oid| staged.late_checks.contains_key(oid)),
            );
        }
        if let Some(action) = self.due.pop_front() {
            return Err(action.rows.call(&action.callee));
        }
        self.checks
            .pop_first()
            .map_or(Ok(()), |oid| Err(TriggerData::default().call(&staged.late_checks[&oid])))
    }

    /// Queues the actions that one statement has reported.
    fn add(
        &mut self,
        all: &[KeyAction],
        events: &[RowEvent],
        constraints: &Constraints,
    ) -> Result<()> {
        let mut order = Vec::new();
        let mut pending = Map::new();
        for event in events {
            let Some(action) = all.iter().find(|candidate| candidate.key == event.table) else {
                continue;
            };
            let Some((reference, old)) = decode(action, event.old.as_deref())? else { continue };
            let (becomes, new) = decode(action, event.new.as_deref())?.unzip();
            let reset = new.as_ref().and_then(|new| reset_for(action, new));
            let callee =
                reset.unwrap_or(if new.is_some() { &action.update } else { &action.delete });

            // The default may be the key that was removed, and an update does not check a value that stays.
            let mut keys = action.table.declared_keys();
            if reset.is_some() && keys.any(|key| key.oid == action.key && !constraints.defers(key))
            {
                self.checks.insert(constraint_of(action.key));
            }
            pending.entry(reference).or_insert_with_key(|reference| {
                order.push(reference.clone());
                PendingAction {
                    callee: Arc::clone(callee),
                    rows: TriggerData {
                        variables: Arc::default(),
                        old: Some(old),
                        new,
                        tables: Vec::new(),
                    },
                    becomes: becomes.filter(|target| target != reference),
                }
            });
        }

        // An action finds its rows by value, so a value must be vacated before other rows take it.
        for first in order {
            let mut chain = Vec::new();
            let mut seen = Set::new();
            let mut next = Some(first);
            while let Some(reference) = next {
                let action = pending.remove(&reference);
                if !seen.insert(reference) {
                    return Err(Error::unsupported(
                        "swapping keys that cascade to partitions or to BEFORE ROW triggers",
                    ));
                }
                next = action.as_ref().and_then(|action| action.becomes.clone());
                chain.extend(action);
            }
            self.due.extend(chain.into_iter().rev());
        }
        Ok(())
    }
}

/// The statement for a reported row whose computed defaults are missing, if it is such a row.
fn reset_for<'a>(action: &'a KeyAction, fields: &[Datum]) -> Option<&'a Arc<Callee>> {
    let columns = (1..).zip(&action.table.columns).filter(|(_, column)| !column.is_dropped);
    let nulls = columns.zip(fields).filter(|(_, value)| matches!(value, Datum::Null));
    let nulls: Set<u16> = nulls.map(|((attnum, _), _)| attnum).collect();
    let mut resets = action.resets.iter();
    resets
        .find(|(_, columns)| columns.iter().all(|column| nulls.contains(column)))
        .map(|(reset, _)| reset)
}

/// The reference and the fields of a reported row.
fn decode(action: &KeyAction, row: Option<&[u8]>) -> Result<Option<(Reference, Vec<Datum>)>> {
    let Some(row) = row else { return Ok(None) };
    let layout = layout_of(&action.table);
    let values = layout.open(row)?.values(layout.defaults())?;
    let mut key = Vec::new();
    for attnum in &action.columns {
        codec::key::encode_column(&values[usize::from(*attnum) - 1], &mut key);
    }
    let fields =
        values.into_iter().zip(&action.table.columns).filter(|(_, column)| !column.is_dropped);
    Ok(Some(((action.root_key, key), fields.map(|(value, _)| value).collect())))
}
