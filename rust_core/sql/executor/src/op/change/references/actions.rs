//! Finds the rows that reference a changed row, and applies the referential action to them.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::equality::refers_directly;
use phantom_catalog::{Index, Referential, Table};
use phantom_functions::encode_key_column;
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_text::collator::Collator;
use phantom_types::{Datum, codec};

use super::columns::encoded;
use super::{ChangedRow, Key, ParentCheck, References, Search, WRITE_BYTES};
use crate::check::{check_row, generate};
use crate::errors::duplicate_key;
use crate::events::event;
use crate::foreign::foreign_key_of;
use crate::keys::updated_key;
use crate::operator::StepContext;
use crate::referring::cascaded_row;
use crate::storage::Seen;

impl References {
    /// The relation and the key prefix under which the children of a changed row are found.
    pub(super) fn place_of_children(
        &self,
        changed: &ChangedRow,
        child: u32,
        foreign_key: usize,
        cx: &StepContext<'_>,
    ) -> Result<(Arc<Table>, Vec<u8>)> {
        let table = self.table(child)?;
        let key = foreign_key_of(&table, foreign_key)?;
        let old = changed.old.as_ref().expect("the parent has an old row");
        let parent = self.table(key.parent)?;

        // Choose the key or index of the child whose prefix the parent's values fix furthest.
        let value = |column: &u16| {
            let of = *key.parent_columns.get(key.columns.iter().position(|of| of == column)?)?;
            let is_direct = refers_directly(table.column(*column)?.ty, parent.column(of)?.ty);
            old.get(usize::from(of) - 1).filter(|_| is_direct)
        };
        let prefix = |columns: &mut dyn Iterator<Item = (u16, Option<&'static Collator>)>| {
            let mut prefix = Vec::new();
            for (value, collator) in
                columns.map_while(|(column, collator)| Some((value(&column)?, collator)))
            {
                encode_key_column(value, collator, &mut prefix);
            }
            prefix
        };
        let mut best = (prefix(&mut table.primary_key.iter().map(|attnum| (*attnum, None))), None);
        if cx.newest().is_as_new_as(&table)? {
            // A partial index may miss some of the rows.
            let has_all = |index: &&Index| index.condition.is_none() && index.method.is_ordered();
            for index in table.indexes.iter().filter(has_all) {
                let other = prefix(&mut index.columns().zip(index.collators(&table)));
                if other.len() > best.0.len() {
                    best = (other, Some(index));
                }
            }
        }

        let (start, index) = best;
        Ok((index.map_or_else(|| Arc::clone(&table), |index| index.relation(&table).into()), start))
    }

    /// Starts a search for the rows that reference a changed row.
    pub(super) fn begin_search(
        &mut self,
        (changed, child, foreign_key): (Arc<ChangedRow>, u32, usize),
        cx: &StepContext<'_>,
    ) -> Result<()> {
        self.locked.look_for_children();
        let table = self.table(child)?;
        let key = foreign_key_of(&table, foreign_key)?;
        let old = changed.old.as_ref().expect("the parent has an old row");
        let values = encoded(old, &key.parent_columns).expect("a referenced key has no NULL");

        let (relation, start) = self.place_of_children(&changed, child, foreign_key, cx)?;
        let end = codec::key::after_prefix(&start);
        let source = cx.newest().scan(&relation, Some(&start), end.as_deref())?;
        let by_index = relation.oid != child;
        let found = self.new_children.remove(&(key.oid, values.clone())).unwrap_or_default();
        let is_due = !self.deleted_keys.is_empty();
        let search =
            Search { changed, child, foreign_key, values, source, by_index, found, is_due };
        self.search = Some(search);
        Ok(())
    }

    /// Examines the next row of the search, and returns whether there was one.
    pub(super) fn continue_search(&mut self, cx: &StepContext<'_>) -> Result<bool> {
        let mut search = self.search.take().expect("a search is active");
        let Some(row) = search.source.next()? else {
            self.search = Some(search);
            return Ok(false);
        };
        let table = self.table(search.child)?;
        let foreign_key = foreign_key_of(&table, search.foreign_key)?;
        let (key, bytes): (Key, Vec<u8>) = if search.by_index {
            let stored = cx.newest().get(&table, row.bytes)?;
            (row.bytes.into(), stored.map_or_default(|stored| stored.bytes))
        } else {
            (row.key.into(), row.bytes.to_vec())
        };
        if !bytes.is_empty() {
            let values = self.rows(search.child)?.values(&bytes)?;
            if self.referenced(&values, foreign_key, cx)?.as_ref() == Some(&search.values) {
                self.written_bytes += key.len();
                search.found.push(key);
            }
        }
        self.search = Some(search);
        Ok(true)
    }

    /// Applies the referential action to a row that has lost its parent.
    pub(super) fn apply_action(
        &mut self,
        search: &Search,
        key: Key,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let rows = self.rows(search.child)?;
        let table = Arc::clone(&rows.table);
        let foreign_key = foreign_key_of(&table, search.foreign_key)?;

        // Read the child's current row, and skip it if it no longer references the key.
        let row = key;
        let key = rows.current_key(&row);
        let (bytes, seen) = match rows.by_key.get(&key) {
            Some((Some(row), seen)) => (row.clone(), *seen),
            Some((None, _)) => return Ok(()),
            None => match cx.newest().get(&table, &key)? {
                Some(stored) => (stored.bytes, Seen::Version(stored.version)),
                None => return Ok(()),
            },
        };
        let old = rows.values(&bytes)?;
        if self.referenced(&old, foreign_key, cx)?.as_ref() != Some(&search.values) {
            return Ok(());
        }

        // Apply the referential action.
        let changed = &search.changed;
        let by_delete = changed.new_for(foreign_key).is_none();
        let new = match foreign_key.action(by_delete) {
            // A deferred check only verifies: the action ran with the statement.
            _ if search.is_due => {
                self.queue_parent_check(search, row);
                return Ok(());
            }
            Referential::Restrict => {
                return Err(self.tables.still_referenced(changed, &table, foreign_key, cx.eval)?);
            }
            Referential::NoAction => {
                self.queue_parent_check(search, row);
                return Ok(());
            }
            Referential::Cascade => match changed.new_for(foreign_key) {
                None => None,
                Some(parent) => {
                    let parent_table = self.table(changed.table)?;
                    Some(cascaded_row(
                        &old,
                        (&table, foreign_key),
                        (&parent_table, parent),
                        cx.eval,
                    )?)
                }
            },
            action @ (Referential::SetNull | Referential::SetDefault) => {
                let mut new = old.clone();
                for column in foreign_key.columns_set(by_delete) {
                    let value = match action {
                        Referential::SetDefault => self.default_of(table.oid, *column, cx)?,
                        _ => Datum::Null,
                    };
                    *new.get_mut(usize::from(*column) - 1).expect("a row has all columns") = value;
                }
                if self.referenced(&new, foreign_key, cx)?.as_ref() == Some(&search.values) {
                    // The default references the key that was removed.
                    self.queue_parent_check(search, row);
                }
                Some(new)
            }
        };

        if self.watched.contains(&foreign_key.oid) {
            return self.delegate(
                (search.child, foreign_key.oid),
                (&key, seen),
                (&old, new.as_deref()),
                cx,
            );
        }
        self.change((search.child, key), seen, (old, new), cx)
    }

    /// Reports a referential action instead of applying it, because the row has BEFORE triggers or may change its
    /// partition. The session finds the rows again at its snapshot, which must therefore have this one.
    fn delegate(
        &mut self,
        (table, foreign_key): (u32, u32),
        (key, seen): (&Key, Seen),
        (old, new): (&[Datum], Option<&[Datum]>),
        cx: &StepContext<'_>,
    ) -> Result<()> {
        self.has_delegated = true;
        let rows = self.rows(table)?;
        if let Seen::Version(version) = seen {
            cx.check_seen(&rows.table, key, version)?;
        }
        cx.eval.volatile_state.report(event((foreign_key, &rows.layout), Some(old), new)?)
    }

    /// Queues a check that a row which has lost its parent has another one at the end.
    fn queue_parent_check(&mut self, search: &Search, row: Key) {
        let left = Some(Arc::clone(&search.changed));
        self.queued_bytes += WRITE_BYTES;
        let (table, foreign_key) = (search.child, search.foreign_key);
        self.parent_checks.push_back(ParentCheck { table, foreign_key, row, lost_parent: left });
    }

    /// The value of a column for SET DEFAULT.
    fn default_of(&self, table: u32, column: u16, cx: &StepContext<'_>) -> Result<Datum> {
        let mut defaults =
            self.dependents.get(&table).into_iter().flat_map(|dependent| &dependent.defaults);
        let value = defaults.find(|(attnum, _)| *attnum == column).map(|(_, value)| value);
        let value = value.ok_or_else(|| Error::internal("SET DEFAULT has no bound default"))?;
        Scope::new(&[], cx.eval).value(value, &NoColumns)
    }

    /// Updates or deletes a row for a referential action.
    fn change(
        &mut self,
        (oid, key): (u32, Key),
        seen: Seen,
        (old, mut new): (Vec<Datum>, Option<Vec<Datum>>),
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let table = self.table(oid)?;
        if let Seen::Version(version) = seen {
            cx.check_seen(&table, &key, version)?;
        }

        // Compute generated columns, check constraints, and report the row to triggers.
        if let Some(new) = &mut new {
            let constraints = self.dependents.get(&oid);
            generate(constraints.map_or(&[][..], |dependent| &dependent.generated), new, cx.eval)?;
            check_row(
                &table,
                (constraints.map_or(&[][..], |dependent| &dependent.checks), &[]),
                new,
                cx.eval,
            )?;
        }
        let is_watched = self.watched.contains(&oid);
        let rows = self.rows(oid)?;
        if is_watched {
            cx.eval.volatile_state.report(event(
                (oid, &rows.layout),
                Some(&old),
                new.as_deref(),
            )?)?;
        }

        // Encode the new row, and track a change of its key.
        let (mut new_key, mut bytes) = (Arc::clone(&key), Vec::new());
        if let Some(new) = &new {
            rows.layout.encode(new, &mut bytes)?;
            new_key = updated_key(&table, &key, new)?.into();
        }
        let written = bytes.len() + key.len() + new_key.len();
        if new_key != key {
            let row = rows.stored_key(&key);
            rows.came_from.remove(&key);
            rows.came_from.insert(Arc::clone(&new_key), Arc::clone(&row));
            rows.now_at.insert(row, Arc::clone(&new_key));
        }

        // Replace the row and its index entries.
        rows.by_key.insert(Arc::clone(&key), (None, seen));
        if let Some(new) = &new {
            let seen = match rows.by_key.get(&new_key) {
                Some((None, seen)) => *seen,
                None if cx.newest().get(&table, &new_key)?.is_none() => Seen::Nothing,
                _ => return Err(duplicate_key(&table, new, &cx.eval.format)),
            };
            rows.by_key.insert(Arc::clone(&new_key), (Some(bytes), seen));
        }
        rows.move_entries((&old, &key), new.as_ref().map(|new| (new, &new_key)), cx)?;
        self.written_bytes += written;

        // This change may cascade further.
        self.changed.push_back(ChangedRow {
            table: oid,
            key: new_key,
            old: Some(old),
            new,
            moved: None,
        });
        Ok(())
    }
}
