//! Runs a point plan in two phases: computes the keys, then the effect on the row under each key.
//! No expression is evaluated in both phases.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::Table;
use phantom_ir::bound::{Command, Expr, Insert, Upsert};
use phantom_ir::scalar::{Columns, NoColumns, Scope};
use phantom_types::{Batch, Datum, EvalContext, RowEvent, SideEffects, TypeId, codec};

use super::PointPlan;
use super::row::LazyRow;
use crate::check::{as_error_of_upsert, check_row, generate};
use crate::entries::{Entry, MaintainedIndex};
use crate::errors::{changed_twice, duplicate_key, negative_limit};
use crate::events::event;
use crate::foreign::{missing_parent, mixed_nulls};
use crate::keys::key_of;
use crate::storage::{RowWrite, Seen, StoredRow};

/// The number of copied bytes that cost one step of the meter.
const BYTES_A_STEP: usize = 4;

/// One execution of a point plan. If its meter runs out, it can be repeated with a larger one.
pub struct PointRun<'a> {
    plan: &'a PointPlan,
    parameters: &'a [Datum],
    eval: &'a EvalContext,
}

/// The keys that a point plan touches, which are known before any read.
#[derive(Clone, Debug, Default)]
pub struct TouchedKeys {
    keys: Vec<Vec<u8>>,
    /// For INSERT: its unique index entries with the positions of their indexes, sorted and
    /// distinct.
    entries: Vec<(usize, Vec<u8>)>,
    /// For INSERT: the keys of its parents with their positions in the plan, sorted and distinct.
    parents: Vec<(usize, Vec<u8>)>,
    /// Whether deferred foreign keys are left to the commit.
    defers: bool,
    /// For INSERT: its rows, in order.
    rows: Vec<NewRow>,
    /// The side effects of computing those rows.
    side_effects: SideEffects,
}

/// A row that INSERT makes.
#[derive(Clone, Debug)]
struct NewRow {
    key: Vec<u8>,
    values: Vec<Datum>,
    /// Its entries in the indexes of the plan.
    entries: Vec<Entry>,
}

impl NewRow {
    /// Its contended entries, each with the position of its index.
    fn contended_entries(&self) -> impl Iterator<Item = (usize, &Vec<u8>)> {
        self.entries
            .iter()
            .filter(|entry| entry.is_contended)
            .map(|entry| (entry.index, &entry.key))
    }
}

impl TouchedKeys {
    /// Its keys, each once, sorted.
    pub fn keys(&self) -> &[Vec<u8>] {
        &self.keys
    }

    /// The side effects of computing its rows.
    pub fn side_effects(&self) -> &SideEffects {
        &self.side_effects
    }

    /// Bytes of the rows that it has made.
    pub fn size_bytes(&self) -> usize {
        let value = |value: &Datum| size_of::<Datum>() + value.heap_bytes();
        let entry = |entry: &Entry| size_of::<Entry>() + entry.key.len();
        let row = |row: &NewRow| {
            let values = row.values.iter().map(value).sum::<usize>();
            row.key.len() + values + row.entries.iter().map(entry).sum::<usize>()
        };
        self.rows.iter().map(row).sum()
    }
}

/// The outcome of a point plan.
#[derive(Debug)]
pub struct Effect {
    /// The rows that it returns.
    pub rows: Batch,
    /// The rows that it found (SELECT) or writes.
    pub count: u64,
    /// Its writes, each with the state that was read.
    pub writes: Vec<RowWrite>,
    /// Whether it depends on rows that it does not write.
    pub has_read_dependencies: bool,
    /// The positions among its keys of the rows that SELECT, UPDATE or DELETE has found, if it has
    /// several.
    pub found_positions: Vec<usize>,
    /// The changed rows, if the query watches its table.
    pub events: Vec<RowEvent>,
}

impl PointPlan {
    /// One execution with values for the parameters.
    pub fn run<'a>(&'a self, parameters: &'a [Datum], eval: &'a EvalContext) -> PointRun<'a> {
        PointRun { plan: self, parameters, eval }
    }

    /// Whether it writes.
    pub fn is_write(&self) -> bool {
        self.query.is_write()
    }

    /// The relations and keys to read, in the order that `effect` expects. The flag is true for a
    /// parent, which is only referenced.
    pub fn places<'t>(
        &'t self,
        touched: &'t TouchedKeys,
    ) -> impl Iterator<Item = (&'t Arc<Table>, &'t Vec<u8>, bool)> {
        let rows = self
            .table
            .iter()
            .flat_map(|table| touched.keys.iter().map(move |key| (table, key, false)));
        let entries = touched.entries.iter();
        let parents = touched.parents.iter();
        let parent = |at: usize| {
            &self.parents.get(at).expect("the plan has the referenced table").lookup.relation
        };
        rows.chain(entries.map(|(at, key)| (&self.indexes.get(*at).relation, key, false)))
            .chain(parents.map(move |(at, key)| (parent(*at), key, true)))
    }
}

impl PointRun<'_> {
    /// Computes the keys that it touches. A table without a primary key takes one of `hidden_keys`
    /// per row. If `defers` is set, deferred foreign keys are left to the commit.
    ///
    /// # Errors
    /// Errors from the key expressions. For a new row, `23502`, and `54000` for a key over 8 KiB.
    pub fn touches(&self, hidden_keys: &[[u8; 12]], defers: bool) -> Result<TouchedKeys> {
        // The keys of the rows themselves.
        let rows = self.new_rows(hidden_keys)?;
        let mut keys = match &self.plan.query.command {
            Command::Insert(_) => rows.iter().map(|row| row.key.clone()).collect(),
            _ => self.found_keys()?,
        };
        keys.sort_unstable();
        keys.dedup();

        // The index entries on which new rows may conflict.
        let compared = |row: &NewRow| {
            row.contended_entries().map(|(at, key)| (at, key.clone())).collect::<Vec<_>>()
        };
        let mut entries: Vec<(usize, Vec<u8>)> = rows.iter().flat_map(compared).collect();
        entries.sort_unstable();
        entries.dedup();

        // The parent keys that new rows reference.
        let referred = |row: &NewRow| {
            let parents = self.plan.parents.iter().enumerate();
            let parents = parents.filter(|(_, parent)| !(defers && parent.is_deferred));
            let keys =
                parents.filter_map(|(at, parent)| Some((at, parent.lookup.key(&row.values)?)));
            keys.collect::<Vec<_>>()
        };
        let mut parents: Vec<(usize, Vec<u8>)> = rows.iter().flat_map(referred).collect();
        parents.sort_unstable();
        parents.dedup();

        Ok(TouchedKeys {
            keys,
            entries,
            parents,
            defers,
            rows,
            side_effects: self.eval.volatile_state.side_effects(),
        })
    }

    fn found_keys(&self) -> Result<Vec<Vec<u8>>> {
        let scope = self.scope();
        if let Some(limit) = &self.plan.query.limit {
            match scope.value(limit, &NoColumns)?.as_i64() {
                Some(..0) => return Err(negative_limit()),
                Some(0) => return Ok(Vec::new()),
                _ => {}
            }
        }
        let mut keys = Vec::with_capacity(self.plan.keys.len());
        for columns in &self.plan.keys {
            let values: Result<Vec<Datum>> =
                columns.iter().map(|value| scope.value(value, &NoColumns)).collect();
            let values = values?;
            // Nothing equals NULL.
            if values.iter().any(Datum::is_null) {
                continue;
            }
            keys.extend(codec::key::lookup(&values));
        }
        Ok(keys)
    }

    fn scope(&self) -> Scope<'_> {
        Scope::new(self.parameters, self.eval)
    }

    fn table(&self) -> &Arc<Table> {
        self.plan.table.as_ref().expect("only SELECT without FROM has no table")
    }

    /// Computes the outcome, given the row found at each of `places`.
    ///
    /// # Errors
    /// Errors from its expressions; `23505` for an INSERT of a duplicate key.
    pub fn effect(&self, touched: &TouchedKeys, found: &[Option<StoredRow>]) -> Result<Effect> {
        let places = touched.keys.len() + touched.entries.len() + touched.parents.len();
        assert_eq!(places, found.len(), "each key was looked up");
        let types: Vec<TypeId> =
            self.plan.query.visible_targets().map(|target| target.expr.ty).collect();
        let mut effect = Effect {
            rows: Batch::with_capacity(&types, touched.keys.len().max(1)),
            count: 0,
            writes: Vec::new(),
            has_read_dependencies: !touched.parents.is_empty(),
            found_positions: Vec::new(),
            events: Vec::new(),
        };

        // Run the command over the rows that were looked up.
        match &self.plan.query.command {
            Command::Insert(insert) if self.plan.indexes.is_empty() => {
                self.insert(touched, insert, found, &mut effect)?;
            }
            Command::Insert(insert) => {
                self.insert_with_entries(touched, insert, found, &mut effect)?;
            }
            Command::Select if self.plan.table.is_none() => {
                let scope = self.scope();
                let keep = match &self.plan.query.filter {
                    None => true,
                    Some(filter) => scope.is_true(filter, &NoColumns)?,
                };
                if keep {
                    self.return_row(&NoColumns, &mut effect)?;
                    effect.count += 1;
                }
            }
            command => {
                for (at, (key, stored)) in touched.keys.iter().zip(found).enumerate() {
                    let before = effect.count;
                    match (command, stored) {
                        (_, None) => {}
                        (Command::Select, Some(stored)) => self.select_row(stored, &mut effect)?,
                        (_, Some(stored)) => self.change_row(key, stored, &mut effect)?,
                    }
                    effect
                        .found_positions
                        .extend((effect.count > before && found.len() > 1).then_some(at));
                }
            }
        }

        self.check_parents(touched, found, &effect)?;
        Ok(effect)
    }

    /// Checks that the new rows have parents, either stored or inserted by this statement.
    fn check_parents(
        &self,
        touched: &TouchedKeys,
        found: &[Option<StoredRow>],
        effect: &Effect,
    ) -> Result<()> {
        for parent in
            self.plan.parents.iter().filter(|candidate| !(touched.defers && candidate.is_deferred))
        {
            let table = self.table();
            let key = table.foreign_keys.get(parent.foreign_key);
            let key = key.expect("the plan belongs to this table");
            let is_plain_values =
                |row: &&NewRow| effect.writes.iter().any(|write| write.key == row.key);
            let mut rows = touched.rows.iter().filter(|row| key.refuses_nulls(&row.values));
            if rows.any(|row| is_plain_values(&row)) {
                return Err(mixed_nulls(table, key));
            }
        }
        let stored = found.iter().skip(touched.keys.len() + touched.entries.len());
        for ((at, key), found) in touched.parents.iter().zip(stored) {
            let parent = self.plan.parents.get(*at).expect("the plan has the referenced table");
            let relation = parent.lookup.relation.oid;
            let is_parent = |write: &RowWrite| write.table.oid == relation && write.key == *key;
            if found.is_some() || effect.writes.iter().any(is_parent) {
                continue;
            }
            // A skipped row references nothing.
            let is_plain_values = |row: &&NewRow| {
                parent.lookup.key(&row.values).as_ref() == Some(key)
                    && effect.writes.iter().any(|write| write.key == row.key)
            };
            if let Some(row) = touched.rows.iter().find(is_plain_values) {
                let table = self.table();
                let foreign_key = table.foreign_keys.get(parent.foreign_key);
                let foreign_key = foreign_key.expect("the plan belongs to this table");
                return Err(missing_parent(
                    table,
                    foreign_key,
                    &parent.table,
                    &row.values,
                    &self.eval.format,
                ));
            }
        }
        Ok(())
    }

    /// A new row with its generated columns, if its table's constraints accept it.
    fn completed(&self, mut row: Vec<Datum>) -> Result<Vec<Datum>> {
        generate(&self.plan.query.generated, &mut row, self.eval)?;
        check_row(self.table(), (&self.plan.query.checks, self.parameters), &row, self.eval)?;
        Ok(row)
    }

    fn old_row(&self, stored: &StoredRow) -> Result<Vec<Datum>> {
        let layout = &self.plan.layout;
        layout.open(&stored.bytes)?.values(layout.defaults())
    }

    /// Whether a row that was found under one of the keys passes the filter.
    fn passes<C: Columns + ?Sized>(&self, row: &C) -> Result<bool> {
        let filter = self.plan.query.filter.as_ref().filter(|_| !self.plan.is_exact);
        filter.map_or(Ok(true), |condition| self.scope().is_true(condition, row))
    }

    fn select_row(&self, stored: &StoredRow, effect: &mut Effect) -> Result<()> {
        let row = LazyRow::open(&self.plan.layout, &stored.bytes)?;
        if !self.passes(&row)? {
            return Ok(());
        }
        effect.count += 1;
        self.eval.volatile_state.set_row_version(Some(stored.version.0));
        let returned = self.return_row(&row, effect);
        self.eval.volatile_state.set_row_version(None);
        returned
    }

    fn change_row(&self, key: &[u8], stored: &StoredRow, effect: &mut Effect) -> Result<()> {
        let table = self.table();
        let old = self.old_row(stored)?;
        let scope = self.scope();
        if !self.passes(old.as_slice())? {
            return Ok(());
        }
        effect.count += 1;
        let seen = Seen::Version(stored.version);
        match &self.plan.query.command {
            Command::Delete => {
                self.replace_entries(&old, key, None, effect)?;
                let (table, key) = (table.clone(), key.to_vec());
                effect.writes.push(RowWrite { table, key, row: None, seen });
                self.report(Some(&old), None, effect)?;
                self.return_row(old.as_slice(), effect)
            }
            Command::Update { assignments } => {
                let new = self.completed(updated((&old, old.as_slice()), assignments, scope)?)?;
                let key = key.to_vec();
                assert_eq!(key_of(table, &new)?, key, "a point plan changed the row's key");
                self.replace_entries(&old, &key, Some(&new), effect)?;
                effect.writes.push(self.write(key, &new, seen)?);
                self.report(Some(&old), Some(&new), effect)?;
                self.return_row(new.as_slice(), effect)
            }
            Command::Select
            | Command::Insert(_)
            | Command::Enforce(_)
            | Command::Settle(_)
            | Command::Analyze(_) => {
                unreachable!("the command changes no row by its key")
            }
        }
    }

    /// Deletes the entries of a row that its new values change.
    fn replace_entries(
        &self,
        old: &[Datum],
        key: &[u8],
        new: Option<&[Datum]>,
        effect: &mut Effect,
    ) -> Result<()> {
        let indexes = &self.plan.indexes;
        let (before, after) =
            indexes.difference((old, key), new.map(|new| (new, key)), self.eval)?;
        let write = |entry: Entry, row: Option<&[u8]>| RowWrite {
            table: indexes.get(entry.index).relation.clone(),
            key: entry.key,
            row: row.map(<[u8]>::to_vec),
            seen: Seen::Covered,
        };
        effect.writes.extend(before.into_iter().map(|entry| write(entry, None)));
        effect.writes.extend(after.into_iter().map(|entry| write(entry, Some(key))));
        Ok(())
    }

    fn new_rows(&self, hidden_keys: &[[u8; 12]]) -> Result<Vec<NewRow>> {
        let Command::Insert(insert) = &self.plan.query.command else {
            return Ok(Vec::new());
        };
        let (table, scope) = (self.table(), self.scope());
        let mut rows = Vec::with_capacity(insert.rows.len());
        for (at, exprs) in insert.rows.iter().enumerate() {
            let values: Result<Vec<Datum>> =
                exprs.iter().map(|expr| scope.value(expr, &NoColumns)).collect();
            let values = self.completed(values?)?;
            let key = if table.primary_key.is_empty() {
                let hidden = hidden_keys.get(at).ok_or_else(|| {
                    Error::internal("a table without a key needs a hidden key for each row")
                })?;
                table.row_id_key(hidden.to_vec(), &values)
            } else {
                key_of(table, &values)?
            };
            let entries = self.plan.indexes.entries(&values, &key, self.eval)?;
            rows.push(NewRow { key, values, entries });
        }
        Ok(rows)
    }

    fn insert(
        &self,
        touched: &TouchedKeys,
        insert: &Insert,
        found: &[Option<StoredRow>],
        effect: &mut Effect,
    ) -> Result<()> {
        let table = self.table();
        let mut is_own = vec![false; found.len()];
        for NewRow { key, values, .. } in &touched.rows {
            // The key may conflict with a stored row, or with an earlier row of this statement.
            let at = touched.keys.binary_search(key).expect("each row's key is listed");
            let is_own = is_own.get_mut(at).expect("each key was looked up");
            let stored = found.get(at).and_then(Option::as_ref);
            let (row, seen) = match (&insert.update, stored) {
                (_, None) if !*is_own => (None, Seen::Nothing),
                (Some(_), _) if *is_own => return Err(changed_twice()),
                (Some(update), Some(stored)) => match self.upserted(update, stored, values)? {
                    Some(new) => (Some(new), Seen::Version(stored.version)),
                    None => continue,
                },
                _ if insert.skip_conflicts => continue,
                _ => return Err(duplicate_key(table, values, &self.eval.format)),
            };

            // Write the inserted or updated row.
            *is_own = true;
            let row = row.as_ref().unwrap_or(values);
            effect.writes.push(self.write(key.clone(), row, seen)?);
            if !self.plan.query.watched.is_empty() {
                let old = stored.map(|stored| self.old_row(stored)).transpose()?;
                self.report(old.as_deref(), Some(row), effect)?;
            }
            effect.count += 1;
            self.return_row(row.as_slice(), effect)?;
        }
        Ok(())
    }

    /// INSERT into a table with indexes.
    fn insert_with_entries(
        &self,
        touched: &TouchedKeys,
        insert: &Insert,
        found: &[Option<StoredRow>],
        effect: &mut Effect,
    ) -> Result<()> {
        let table = self.table();
        let mut taken: Vec<bool> = found.iter().map(Option::is_some).collect();
        for row in &touched.rows {
            // Fail on the first conflict, unless DO NOTHING covers any of the row's conflicts.
            let wanted: Vec<_> = self.unique_keys(touched, row).collect();
            let (mut find_conflict, mut is_passed_over) = (None, false);
            for (place, index) in &wanted {
                if taken.get(*place) == Some(&false) {
                    continue;
                }
                let oid = index.map_or(0, |index| index.index.oid);
                let is_arbiter = insert.arbiters.is_empty() || insert.arbiters.contains(&oid);
                is_passed_over |= insert.skip_conflicts && is_arbiter;
                find_conflict.get_or_insert(*index);
            }
            match find_conflict {
                _ if is_passed_over => continue,
                Some(None) => return Err(duplicate_key(table, &row.values, &self.eval.format)),
                Some(Some(index)) => {
                    return Err(index.duplicate(table, &row.values, self.eval));
                }
                None => {}
            }

            // Later rows of the statement conflict with this one.
            for (place, _) in wanted {
                *taken.get_mut(place).expect("each key was looked up") = true;
            }

            // Write the row and its index entries.
            effect.writes.push(self.write(row.key.clone(), &row.values, Seen::Nothing)?);
            self.report(None, Some(&row.values), effect)?;
            for entry in &row.entries {
                effect.writes.push(RowWrite {
                    table: self.plan.indexes.get(entry.index).relation.clone(),
                    key: entry.key.clone(),
                    row: Some(row.key.clone()),
                    seen: if entry.is_contended { Seen::Nothing } else { Seen::Covered },
                });
            }
            effect.count += 1;
            self.return_row(row.values.as_slice(), effect)?;
        }
        Ok(())
    }

    /// The keys that must be unique for a new row: the position of each among the lookups, and its
    /// index.
    fn unique_keys<'t>(
        &'t self,
        touched: &'t TouchedKeys,
        row: &'t NewRow,
    ) -> impl Iterator<Item = (usize, Option<&'t MaintainedIndex>)> {
        let key_position = touched.keys.binary_search(&row.key).expect("each row's key is listed");
        let entries = row.contended_entries().map(|(at, entry)| {
            let place =
                touched.entries.binary_search_by(|(index, key)| (index, key).cmp(&(&at, entry)));
            let place = place.expect("each index entry is listed");
            (touched.keys.len() + place, Some(self.plan.indexes.get(at)))
        });
        std::iter::once((key_position, None)).chain(entries)
    }

    /// Applies ON CONFLICT DO UPDATE to a row; `None` if it stays unchanged.
    fn upserted(
        &self,
        update: &Upsert,
        stored: &StoredRow,
        excluded: &[Datum],
    ) -> Result<Option<Vec<Datum>>> {
        let old = self.old_row(stored)?;
        let both = ConflictRows { old: &old, excluded: (update.excluded, excluded) };
        let scope = self.scope();
        if let Some(filter) = &update.filter
            && !scope.is_true(filter, &both)?
        {
            return Ok(None);
        }
        self.completed(updated((&old, &both), &update.assignments, scope)?)
            .map(Some)
            .map_err(as_error_of_upsert)
    }

    /// Records the change of a row, if the query watches its table.
    fn report(
        &self,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        effect: &mut Effect,
    ) -> Result<()> {
        let table = self.table().oid;
        if self.plan.query.watched.contains(&table) {
            effect.events.push(event((table, &self.plan.layout), old, new)?);
        }
        Ok(())
    }

    fn write(&self, key: Vec<u8>, values: &[Datum], seen: Seen) -> Result<RowWrite> {
        self.charge_copy(values)?;
        let mut bytes = Vec::new();
        self.plan.layout.encode(values, &mut bytes)?;
        Ok(RowWrite { table: self.table().clone(), key, row: Some(bytes), seen })
    }

    /// Charges the meter for copying values into a row. Until then, a large value can be shared at
    /// no cost.
    fn charge_copy(&self, values: &[Datum]) -> Result<()> {
        let bytes: usize = values.iter().map(Datum::heap_bytes).sum();
        self.eval.meter.spend(bytes / BYTES_A_STEP)?;
        self.eval.meter.grow(bytes)
    }

    fn return_row<C: Columns + ?Sized>(&self, row: &C, effect: &mut Effect) -> Result<()> {
        let scope = self.scope();
        let mut values = Vec::new();
        for target in self.plan.query.visible_targets() {
            values.push(scope.value(&target.expr, row)?);
        }
        self.charge_copy(&values)?;
        if !values.is_empty() || !self.plan.is_write() {
            effect.rows.push_row(&values);
        }
        Ok(())
    }
}

/// The existing row as relation 0, and the excluded row.
struct ConflictRows<'a> {
    old: &'a [Datum],
    excluded: (u16, &'a [Datum]),
}

impl Columns for ConflictRows<'_> {
    fn column(&self, relation: u16, attnum: u16) -> Result<Datum> {
        let (excluded, new) = self.excluded;
        if relation == excluded { new.column(0, attnum) } else { self.old.column(relation, attnum) }
    }
}

/// A row with the assignments applied, which are evaluated over `columns`.
fn updated<C: Columns + ?Sized>(
    (old, columns): (&[Datum], &C),
    assignments: &[(u16, Expr)],
    scope: Scope<'_>,
) -> Result<Vec<Datum>> {
    let mut new = old.to_vec();
    for (attnum, value) in assignments {
        let slot = usize::from(*attnum).checked_sub(1).and_then(|at| new.get_mut(at));
        let slot = slot.ok_or_else(|| Error::internal("assigned column does not exist"))?;
        *slot = scope.value(value, columns)?;
    }
    Ok(new)
}
