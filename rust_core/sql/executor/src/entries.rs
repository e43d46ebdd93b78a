//! Index entries: their keys, and their maintenance when rows change.
//!
//! - A key holds the indexed values. Where those may repeat (a non-unique index, or a NULL), the
//!   row's key is appended, so only that row's writer touches the entry. Other entries are
//!   contended, and are checked for conflicts.
//! - An inverted index has one entry for each item of a row (`path::inverted`).
//! - An entry's value is the row's key.
//! - A row that fails a partial index's predicate has no entry.
//! - A statement removes the old entries of all changed rows before it adds new ones.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::{Index, Table};
use phantom_functions::encode_key_column;
use phantom_functions::inverted::Class;
use phantom_ir::bound::{Expr, IndexFormulas};
use phantom_ir::scalar::Scope;
use phantom_optimizer::path::{Place, Span, write_item_prefix};
use phantom_text::collator::Collator;
use phantom_types::{Batch, Datum, EvalContext, codec};

use crate::errors::{duplicate_value, shown_value};
use crate::operator::StepContext;
use crate::statement_writes::EarlierWrites;
use crate::storage::{RowWrite, Seen, Storage};

/// The memory overhead of an entry: a node of the map, and the write that it becomes.
const ENTRY_BYTES: usize = 192;
/// A value with more items than this gets one overflow entry instead, which every search reads.
const ITEMS_MAX: usize = 10_000;

/// An index whose entries a statement writes.
#[derive(Debug)]
pub(crate) struct MaintainedIndex {
    pub index: Index,
    /// The relation of its entries.
    pub relation: Arc<Table>,
    /// Its expressions and predicate; unused for a plain index.
    formulas: Option<IndexFormulas>,
    /// The operator class of each key; empty unless it is inverted.
    classes: Vec<Class>,
    /// See `Index::collators`.
    collators: Vec<Option<&'static Collator>>,
}

/// Indexes of a table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Indexes(Arc<[MaintainedIndex]>);

/// The key of a row's entry in an index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// The position of the index in its `Indexes`.
    pub index: usize,
    pub key: Vec<u8>,
    /// Whether other rows may claim the same key, so that it must be checked for conflicts.
    pub is_contended: bool,
}

impl MaintainedIndex {
    /// The column and the collator of each key.
    pub fn columns(&self) -> impl Iterator<Item = (u16, Option<&'static Collator>)> {
        self.index.columns().zip(self.collators.iter().copied())
    }

    /// Its predicate, and its key expressions in key order.
    fn formulas(&self) -> Result<(Option<&Expr>, impl Iterator<Item = &Expr>)> {
        let formulas = self.formulas.as_ref();
        let (condition, expressions) = formulas.map_or((None, &[][..]), |formulas| {
            (formulas.condition.as_ref(), formulas.expressions.as_slice())
        });
        let is_known = condition.is_some() == self.index.condition.is_some()
            && expressions.len() == self.index.expressions.len();
        if is_known {
            return Ok((condition, expressions.iter()));
        }
        Err(Error::internal(format!(
            "index \"{}\" is written without its expressions",
            self.index.name
        )))
    }

    /// Passes the keys of a row's entries to `visit` in order, each with whether it is contended. They
    /// are made in `key`.
    fn visit_entries(
        &self,
        (row, row_key): (&[Datum], &[u8]),
        eval: &EvalContext,
        key: &mut Vec<u8>,
        mut visit: impl FnMut(&[u8], bool) -> Result<()>,
    ) -> Result<()> {
        let scope = Scope::new(&[], eval);
        let (condition, mut expressions) = self.formulas()?;

        // A partial index has no entry for a row that fails its condition.
        if let Some(condition) = condition
            && !scope.is_true(condition, row)?
        {
            return Ok(());
        }

        // The row's key makes an entry distinct, unless duplicates must collide.
        let mut add = |key: &mut Vec<u8>, is_contended: bool| {
            if !is_contended {
                key.extend_from_slice(row_key);
            }
            self.check_length(key)?;
            visit(key, is_contended).map(|()| key.clear())
        };

        // An ordered index gets one entry for all columns, an inverted one an entry per item.
        let mut has_null = false;
        key.clear();
        for (position, (attnum, collator)) in self.columns().enumerate() {
            let computed;
            let value = if attnum == 0 {
                computed =
                    scope.value(expressions.next().expect("the key has an expression"), row)?;
                &computed
            } else {
                row.get(usize::from(attnum) - 1).expect("a row has all columns of its table")
            };
            let Some(class) = self.classes.get(position) else {
                has_null |= value.is_null();
                encode_key_column(value, collator, key);
                continue;
            };
            let items = class.items(value, eval)?;
            if items.len() > ITEMS_MAX {
                write_item_prefix(position, None, key);
                add(key, false)?;
                continue;
            }
            for item in &items {
                write_item_prefix(position, Some(item), key);
                add(key, false)?;
            }
        }
        if self.classes.is_empty() {
            add(key, self.index.is_unique && (!has_null || self.index.nulls_are_equal))?;
        }
        Ok(())
    }

    /// The values of its keys for a row; `None` if the row has no entry.
    pub fn values(&self, row: &[Datum], eval: &EvalContext) -> Result<Option<Vec<Datum>>> {
        let scope = Scope::new(&[], eval);
        let (condition, mut expressions) = self.formulas()?;
        if let Some(condition) = condition
            && !scope.is_true(condition, row)?
        {
            return Ok(None);
        }
        let value = |attnum: u16| match attnum.checked_sub(1) {
            Some(at) => Ok(row[usize::from(at)].clone()),
            None => scope.value(expressions.next().expect("the key has an expression"), row),
        };
        self.index.columns().map(value).collect::<Result<_>>().map(Some)
    }

    fn check_length(&self, key: &[u8]) -> Result<()> {
        if key.len() <= codec::key::KEY_BYTES_MAX {
            return Ok(());
        }
        let message = format!(
            "index row size {} exceeds maximum {} for index \"{}\"",
            key.len(),
            codec::key::KEY_BYTES_MAX,
            self.index.name
        );
        Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
            .with_hint("Index a hash of the value instead, or use shorter ones."))
    }

    /// Formats the index's keys and a row's values for them: `(a, lower(b))=(1, x)`.
    pub fn shown_key(&self, table: &Table, row: &[Datum], eval: &EvalContext) -> String {
        let show = |value: &Datum| shown_value(value, &eval.format);
        let (mut names, mut values) = (Vec::new(), Vec::new());
        let mut formulas = self.formulas.iter().flat_map(|formulas| &formulas.expressions);
        for (key, expression) in self.index.parts() {
            let Some(expression) = expression else {
                names.push(table.column(key.column).map_or("", |column| &column.name).to_owned());
                values.push(row.get(usize::from(key.column) - 1).map_or_else(String::new, show));
                continue;
            };
            names.push(eval.format.names.with_object_names(&expression.text(table, true)));
            let value = formulas.next().map(|formula| Scope::new(&[], eval).value(formula, row));
            // This cannot fail: it was evaluated when the entry was computed.
            values.push(value.and_then(Result::ok).as_ref().map_or_else(String::new, show));
        }
        let [names, values] = [names, values].map(|texts| self.index.as_declared(texts).join(", "));
        format!("({names})=({values})")
    }

    /// The error for a row that violates this unique index.
    pub fn duplicate(&self, table: &Table, row: &[Datum], eval: &EvalContext) -> Error {
        duplicate_value(table, &self.index.name, &self.shown_key(table, row, eval))
    }
}

impl Indexes {
    /// The selected indexes of a table, each with its expressions from `formulas`.
    pub fn of(
        table: &Table,
        formulas: &[IndexFormulas],
        is_selected: impl Fn(&Index) -> bool,
    ) -> Self {
        let selected =
            table.indexes.iter().filter(|index| index.method.has_entries() && is_selected(index));
        let maintained = selected.map(|index| MaintainedIndex {
            index: index.clone(),
            relation: index.relation(table).into(),
            formulas: formulas.iter().find(|formulas| formulas.index == index.oid).cloned(),
            collators: index.collators(table).collect(),
            classes: index.classes(table).expect("the descriptor was validated"),
        });
        Self(maintained.collect())
    }

    /// The indexes that an UPDATE of some columns may change.
    pub fn changed_by(
        table: &Table,
        formulas: &[IndexFormulas],
        assigned: impl Fn(u16) -> bool,
    ) -> Self {
        // Every entry contains the row's key.
        let distribution_column = table.hashing().map(|sharding| sharding.column);
        let changes_key =
            table.primary_key.iter().copied().chain(distribution_column).any(&assigned);
        Self::of(table, formulas, |index| changes_key || index.reads().into_iter().any(&assigned))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &MaintainedIndex> {
        self.0.iter()
    }

    pub fn get(&self, at: usize) -> &MaintainedIndex {
        self.0.get(at).expect("the index position is in range")
    }

    /// The entries of a row, sorted.
    ///
    /// # Errors
    /// `54000` for a key over 8 KiB; those of the indexes' expressions.
    pub fn entries(&self, row: &[Datum], row_key: &[u8], eval: &EvalContext) -> Result<Vec<Entry>> {
        let mut entries = Vec::with_capacity(self.0.len());
        self.visit_entries((row, row_key), eval, &mut Vec::new(), |index, key, is_contended| {
            entries.push(Entry { index, key: key.to_vec(), is_contended });
            Ok(())
        })?;
        Ok(entries)
    }

    /// Like `entries`, without allocating them: passes the fields of each to `visit`. Keys are made in `key`.
    pub fn visit_entries(
        &self,
        row: (&[Datum], &[u8]),
        eval: &EvalContext,
        key: &mut Vec<u8>,
        mut visit: impl FnMut(usize, &[u8], bool) -> Result<()>,
    ) -> Result<()> {
        let metered_bytes = eval.meter.held();
        for (at, index) in self.iter().enumerate() {
            index
                .visit_entries(row, eval, key, |key, is_contended| visit(at, key, is_contended))?;
            eval.meter.settle(metered_bytes);
        }
        Ok(())
    }

    /// Announces the look-ups that check new rows against the primary key and the plain unique indexes.
    pub fn prefetch_conflicts(
        &self,
        table: &Table,
        rows: &Batch,
        storage: &dyn Storage,
    ) -> Result<()> {
        if rows.rows() < 2 || !storage.is_disk_bound() {
            return Ok(());
        }
        let unique = self.iter().filter(|maintained| maintained.index.is_referenceable());
        let unique = unique
            .map(|maintained| (&*maintained.relation, maintained.columns().collect::<Vec<_>>()));
        for (relation, columns) in unique
            .chain([(table, table.primary_key.iter().map(|attnum| (*attnum, None)).collect())])
            .filter(|(_, columns)| !columns.is_empty())
        {
            let place = |row| {
                let mut key = Vec::new();
                for (attnum, collator) in &columns {
                    encode_key_column(
                        &rows.columns().get(usize::from(*attnum) - 1)?.datum(row),
                        *collator,
                        &mut key,
                    );
                }
                (key.len() <= codec::key::KEY_BYTES_MAX).then_some(Place::Key(key))
            };
            storage.prefetch(relation, &(0..rows.rows()).filter_map(place).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// The entries to delete and the entries to write, when a row with its key changes or is deleted.
    ///
    /// # Errors
    /// As `entries`.
    pub fn difference(
        &self,
        (old, old_key): (&[Datum], &[u8]),
        new: Option<(&[Datum], &[u8])>,
        eval: &EvalContext,
    ) -> Result<(Vec<Entry>, Vec<Entry>)> {
        let mut before = self.entries(old, old_key, eval)?;
        let Some((new, key)) = new else { return Ok((before, Vec::new())) };
        let mut after = self.entries(new, key, eval)?;
        if old_key == key {
            let mut stays = vec![false; before.len()];
            after.retain(|entry| before.binary_search(entry).map(|at| stays[at] = true).is_err());
            let mut stays = stays.into_iter();
            before.retain(|_| stays.next() == Some(false));
        }
        Ok((before, after))
    }
}

/// The row that holds a contended key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    /// A row that this statement has written.
    Own,
    /// The stored row with this key.
    Stored(Vec<u8>),
}

/// The new value of an entry, or `None` to delete it, and the state that was read there.
type EntryChange = (Option<Arc<[u8]>>, Seen);

/// A statement's writes to the indexes of one table, at most one per key.
pub(crate) struct EntryWrites {
    pub indexes: Indexes,
    earlier: EarlierWrites,
    writes: Map<(usize, Vec<u8>), EntryChange>,
    bytes: usize,
}

impl EntryWrites {
    pub fn new(indexes: Indexes) -> Self {
        Self::after(EarlierWrites::default(), indexes)
    }

    /// For a write that follows others of its statement.
    pub fn after(earlier: EarlierWrites, indexes: Indexes) -> Self {
        Self { indexes, earlier, writes: Map::new(), bytes: 0 }
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes + self.writes.len() * ENTRY_BYTES
    }

    /// The size of the pending writes.
    pub fn written_bytes(&self) -> usize {
        self.bytes
    }

    fn set(&mut self, at: usize, key: Vec<u8>, row: Option<Arc<[u8]>>, seen: Seen) {
        self.bytes += key.len() + row.as_ref().map_or(0, |row| row.len());
        self.writes.insert((at, key), (row, seen));
    }

    /// The row that holds an entry's key; `None` if the key is free or not contended.
    ///
    /// # Errors
    /// Errors from storage.
    pub fn holder(&self, entry: &Entry, storage: &dyn Storage) -> Result<Option<Holder>> {
        if !entry.is_contended {
            return Ok(None);
        }
        let at = entry.index;
        match self.writes.get(&(at, entry.key.clone())) {
            Some((Some(_), _)) => Ok(Some(Holder::Own)),
            Some((None, _)) => Ok(None),
            None => {
                let relation = &self.indexes.get(at).relation;
                if let Some(is_taken) = self.earlier.has_row(relation, &entry.key) {
                    return Ok(is_taken.then_some(Holder::Own));
                }
                let stored = storage.get(relation, &entry.key)?;
                Ok(stored.map(|stored| Holder::Stored(stored.bytes)))
            }
        }
    }

    /// Whether several entries of the index at a position begin with `prefix`, after these writes.
    ///
    /// # Errors
    /// Errors from storage.
    pub fn has_several(&self, at: usize, prefix: &[u8], storage: &dyn Storage) -> Result<bool> {
        let pending = self.writes.range((at, prefix.to_vec())..);
        let pending =
            pending.take_while(|((index, key), _)| *index == at && key.starts_with(prefix));
        let mut count = pending.filter(|(_, (row, _))| row.is_some()).take(2).count();

        let end = codec::key::after_prefix(prefix);
        let mut stored =
            storage.scan_unordered(&self.indexes.get(at).relation, Some(prefix), end.as_deref())?;
        while count < 2
            && let Some(entry) = stored.next()?
        {
            count += usize::from(!self.writes.contains_key(&(at, entry.key.to_vec())));
        }
        Ok(count > 1)
    }

    /// The new entries in a span of the index at a position, each with the key of its row.
    pub fn added_in(
        &self,
        at: usize,
        span: &Span,
    ) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        self.written_in(at, span).filter_map(|(key, row)| Some((key, row?)))
    }

    /// Like `added_in`, with the removed entries, which have no row.
    pub fn written_in(
        &self,
        at: usize,
        span: &Span,
    ) -> impl DoubleEndedIterator<Item = (&[u8], Option<&[u8]>)> {
        let end = span.end.clone().map_or((at + 1, Vec::new()), |end| (at, end));
        let writes = self.writes.range((at, span.start.clone())..end);
        writes.map(|((_, key), (row, _))| (key.as_slice(), row.as_deref()))
    }

    /// Whether it writes or deletes an entry of the index at a position.
    pub fn has_written(&self, at: usize, key: &[u8]) -> bool {
        self.writes.contains_key(&(at, key.to_vec()))
    }

    /// Deletes a row's entry.
    ///
    /// # Errors
    /// Errors from storage; `40001` if the index is newer than the snapshot; `XX002` if it lacks
    /// the entry.
    pub fn delete_entry(
        &mut self,
        entry: Entry,
        (table, storage): (&Table, &dyn Storage),
    ) -> Result<()> {
        let at = entry.index;
        if let Some((row, _)) = self.writes.get_mut(&(at, entry.key.clone())) {
            *row = None;
            return Ok(());
        }
        // The removal of an EXCLUDE constraint's entry takes a lock, for which a conflicting row waits.
        let maintained = self.indexes.get(at);
        if !entry.is_contended && maintained.index.exclusion.is_none() {
            self.delete_unread(entry);
            return Ok(());
        }
        let Some(stored) = storage.get(&maintained.relation, &entry.key)? else {
            let is_new = storage.is_as_new_as(table)?;
            if is_new && table.may_be_outdated(&maintained.index) {
                // An earlier release has computed another key for the row. The rebuild removes that entry.
                return Ok(());
            }
            return Err(lacks_entry(&maintained.index, is_new));
        };
        self.set(at, entry.key, None, Seen::Version(stored.version));
        Ok(())
    }

    /// Deletes an entry without reading it.
    pub fn delete_unread(&mut self, entry: Entry) {
        self.set(entry.index, entry.key, None, Seen::Covered);
    }

    /// Writes a row's entry. The caller has checked that its key is free.
    pub fn put_entry(&mut self, entry: Entry, row_key: Arc<[u8]>) {
        let at = entry.index;
        if let Some((row, _)) = self.writes.get_mut(&(at, entry.key.clone())) {
            *row = Some(row_key);
            return;
        }
        let seen = if entry.is_contended { Seen::Nothing } else { Seen::Covered };
        self.set(at, entry.key, Some(row_key), seen);
    }

    /// Replaces a row's entries with those of its new values, or deletes them.
    ///
    /// # Errors
    /// `23505` if a new entry's key is taken; those of `Indexes::difference` and `delete_entry`.
    pub fn replace(
        &mut self,
        table: &Table,
        old: (&[Datum], &[u8]),
        new: Option<(&[Datum], &[u8])>,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let (before, after) = self.indexes.difference(old, new, cx.eval)?;
        before.into_iter().try_for_each(|entry| self.delete_entry(entry, (table, cx.current())))?;
        let Some((new, key)) = new else { return Ok(()) };
        let key = Arc::from(key);
        for entry in after {
            if self.holder(&entry, cx.newest())?.is_some() {
                return Err(self.indexes.get(entry.index).duplicate(table, new, cx.eval));
            }
            self.put_entry(entry, Arc::clone(&key));
        }
        Ok(())
    }

    /// Adds a write from another part of the statement.
    ///
    /// # Errors
    /// `XX000` if it belongs to none of the indexes.
    pub fn adopt(&mut self, write: RowWrite) -> Result<()> {
        let at = self.indexes.iter().position(|index| index.relation.oid == write.table.oid);
        let at = at.ok_or_else(|| Error::internal("entry belongs to an unknown index"))?;
        self.set(at, write.key, write.row.map(Arc::from), write.seen);
        Ok(())
    }

    /// Moves all writes to those that the statement shares.
    pub fn hand_over(&mut self) {
        let earlier = self.earlier.clone();
        self.finish().for_each(|write| earlier.add(write));
        self.bytes = 0;
    }

    /// Takes all writes.
    pub fn finish(&mut self) -> impl Iterator<Item = RowWrite> {
        let indexes = self.indexes.clone();
        std::mem::take(&mut self.writes).into_iter().map(move |((at, key), (row, seen))| RowWrite {
            table: Arc::clone(&indexes.get(at).relation),
            key,
            row: row.map(|row| row.to_vec()),
            seen,
        })
    }
}

/// The error for an index entry whose row does not exist.
pub(crate) fn dangling_entry(table: &Table) -> Error {
    let message = format!("an index of table \"{}\" points to a missing row", table.name);
    Error::new(sqlstate::INDEX_CORRUPTED, message)
        .with_hint("Drop the table's indexes and create them again.")
}

fn lacks_entry(index: &Index, is_new: bool) -> Error {
    if is_new {
        let message = format!("index \"{}\" lacks an entry of a row", index.name);
        return Error::new(sqlstate::INDEX_CORRUPTED, message)
            .with_hint("Drop the index and create it again.");
    }
    let message = format!(
        "could not serialize access: index \"{}\" is newer than the transaction's snapshot",
        index.name
    );
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}
