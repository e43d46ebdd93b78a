//! Finds the rows that conflict under an EXCLUDE constraint.
//!
//! The rows from before the writes do not conflict with each other. So with the usual operators, each new row is
//! compared only with its neighbours in the index. With the others it is compared with the ranges that begin
//! nearby, or without a range, with its whole group.

use std::ops::{ControlFlow, Range};

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, Timestamp, sqlstate};
use phantom_catalog::{Exclusion, ExclusionOperator, Table};
use phantom_functions::{Extent, encode_key_column};
use phantom_ir::bound::{Expr, LockStrength, WaitPolicy};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_optimizer::path::Span;
use phantom_types::codec::key::leading_integer;
use phantom_types::{Datum, EvalContext, TypeId};

use super::written::TableWrites;
use crate::entries::{Entry, Holder, Indexes, MaintainedIndex, dangling_entry};
use crate::operator::StepContext;
use crate::statement_writes::EarlierWrites;
use crate::storage::{LockedRow, Seen};

/// A version from 1970. A statement that expects it fails its validation, whatever became of the key.
const NO_SUCH_VERSION: Timestamp = Timestamp(1 << 20);

/// Tells, from a row's key, whether that row's check is still queued.
pub(super) type IsLater<'a> = &'a dyn Fn(&[u8]) -> bool;

/// A row to which a constraint applies.
pub(super) struct Member {
    row_key: Vec<u8>,
    row: Vec<Datum>,
    values: Vec<Datum>,
    /// The values as they appear in its entry.
    pub encoded: Vec<Vec<u8>>,
}

impl Member {
    /// Returns `None` if the predicate or a NULL exempts the row.
    pub fn of(
        maintained: &MaintainedIndex,
        row_key: &[u8],
        row: Vec<Datum>,
        eval: &EvalContext,
    ) -> Result<Option<Self>> {
        let values = maintained.values(&row, eval)?;
        let Some(values) = values.filter(|keys| !keys.iter().any(Datum::is_null)) else {
            return Ok(None);
        };
        let encode = |(value, (_, collator))| {
            let mut key = Vec::new();
            encode_key_column(value, collator, &mut key);
            key
        };
        let encoded = values.iter().zip(maintained.columns()).map(encode).collect();
        Ok(Some(Self { row_key: row_key.to_vec(), row, values, encoded }))
    }

    fn entry(&self) -> Vec<u8> {
        [&self.encoded.concat()[..], &self.row_key].concat()
    }
}

/// The index of a constraint, as it is after some writes.
pub(super) struct ExclusionIndex<'a> {
    rows: &'a TableWrites,
    at: usize,
    maintained: &'a MaintainedIndex,
    exclusion: &'a Exclusion,
    cx: &'a StepContext<'a>,
}

impl<'a> ExclusionIndex<'a> {
    /// The index at a position, if it backs an EXCLUDE constraint.
    pub fn at(rows: &'a TableWrites, at: usize, cx: &'a StepContext<'a>) -> Option<Self> {
        let maintained = rows.entries.indexes.get(at);
        Some(Self { rows, at, maintained, exclusion: maintained.index.exclusion.as_ref()?, cx })
    }

    /// The encoded values that stand for a row's group: its equal keys, and NULL for the others.
    pub fn group_values(&self, member: &Member) -> Vec<u8> {
        let (equal, others) = member.encoded.split_at(self.exclusion.equal_keys());
        let mut values = equal.concat();
        for _ in others {
            encode_key_column(&Datum::Null, None, &mut values);
        }
        values
    }

    /// Fails if a written row conflicts with another. If a transaction is removing that one, returns a lock instead,
    /// after which the statement runs again. `is_later` tells whether the row with a key was written after `new`.
    pub fn check(&self, new: &Member, is_later: IsLater<'_>) -> Result<Option<LockedRow>> {
        let wait_or_fail = |one: &Member, other: &Member| self.wait_or_fail(one, other, is_later);

        // A routine or an action may have changed the row since, so look for its values and not for its key.
        let same = self.first_rows(&Span::under(&new.encoded.concat()), false, 2)?;
        let [below, above] = self.spans_around(new);
        match same.as_slice() {
            [one, other] if self.conflict(one, other)? => wait_or_fail(one, other),
            // Without the row, its neighbours are adjacent.
            [] => match self
                .first_rows(&below, true, 1)?
                .pop()
                .zip(self.first_rows(&above, false, 1)?.pop())
            {
                Some((one, other)) if self.conflict(&one, &other)? => wait_or_fail(&one, &other),
                _ => Ok(None),
            },
            _ => self.conflict_around(new)?.map_or(Ok(None), |other| wait_or_fail(new, &other)),
        }
    }

    fn wait_or_fail(
        &self,
        one: &Member,
        other: &Member,
        is_later: IsLater<'_>,
    ) -> Result<Option<LockedRow>> {
        let relation = &self.maintained.relation;
        let is_leaving =
            |entry: &Vec<u8>| self.cx.storage.is_taken(relation, entry, LockStrength::KeyShare);
        let leaving = [one.entry(), other.entry()].into_iter().find(is_leaving);
        Ok(Some(LockedRow {
            table: Arc::clone(relation),
            key: leaving.ok_or_else(|| self.violation(one, other, is_later))?.into(),
            version: Some(NO_SUCH_VERSION),
            strength: LockStrength::KeyShare,
            taken: WaitPolicy::Wait,
        }))
    }

    /// A row that conflicts with one which is not written yet.
    fn obstacle(&self, new: &Member) -> Result<Option<Member>> {
        match self.first_rows(&Span::under(&new.encoded.concat()), false, 1)?.pop() {
            Some(same) if self.conflict(new, &same)? => Ok(Some(same)),
            _ => self.conflict_around(new),
        }
    }

    /// Like `conflict_around`, for each class of widths in the group.
    fn conflict_in_classes(&self, new: &Member) -> Result<Option<Member>> {
        let at = self.exclusion.equal_keys();
        let extent = Extent::of(&new.values[at + 1]).expect("an empty range has no hidden key");
        let group = new.encoded[..at].concat();
        let span_of = |keys: Range<i64>| {
            let [start, end] = [keys.start, keys.end].map(|bound| {
                let mut key = group.clone();
                encode_key_column(&Datum::Int8(bound), None, &mut key);
                key
            });
            Span { start, end: Some(end) }
        };

        let mut from = 0;
        while let Some(key) = self.first_hidden_key(&span_of(from..i64::MAX), group.len())? {
            let found =
                self.conflict_in(new, &span_of(extent.keys_nearby(key)), false, usize::MAX)?;
            if found.is_some() {
                return Ok(found);
            }
            from = Extent::next_class(key);
        }
        Ok(None)
    }

    /// The width-class key (the index's hidden key column), which begins at `offset`, of the first entry in a
    /// span. That entry may have been removed.
    fn first_hidden_key(&self, span: &Span, offset: usize) -> Result<Option<i64>> {
        let written = self.rows.entries.written_in(self.at, span).next().map(|(entry, _)| entry);
        let mut stored = self.cx.newest().scan(
            &self.maintained.relation,
            Some(&span.start),
            written.or(span.end.as_deref()),
        )?;
        let Some(entry) = stored.next()?.map(|row| row.key).or(written) else { return Ok(None) };
        let key = entry.get(offset..).and_then(leading_integer);
        key.map(Some).ok_or_else(|| dangling_entry(&self.rows.table))
    }

    /// A conflicting row with other values, among at least the first `limit` rows of a span.
    fn conflict_in(
        &self,
        new: &Member,
        span: &Span,
        is_backward: bool,
        limit: usize,
    ) -> Result<Option<Member>> {
        self.visit(span, is_backward, limit, |other| {
            let conflicts = other.encoded != new.encoded && self.conflict(new, &other)?;
            Ok(if conflicts { ControlFlow::Break(other) } else { ControlFlow::Continue(()) })
        })
    }

    /// The entries of a row's group with lower and with higher values.
    fn spans_around(&self, member: &Member) -> [Span; 2] {
        let group = Span::under(&member.encoded[..self.exclusion.equal_keys()].concat());
        let same = Span::under(&member.encoded.concat());
        let after = same.end.expect("only NULL is encoded as the greatest key");
        [Span { start: group.start, end: Some(same.start) }, Span { start: after, end: group.end }]
    }

    /// A conflicting row with other values.
    fn conflict_around(&self, new: &Member) -> Result<Option<Member>> {
        if self.exclusion.has_width_class() {
            return self.conflict_in_classes(new);
        }
        let limit = if self.exclusion.conflicts_are_adjacent() { 1 } else { usize::MAX };
        for (span, is_backward) in self.spans_around(new).iter().zip([true, false]) {
            let found = self.conflict_in(new, span, is_backward, limit)?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    fn first_rows(&self, span: &Span, is_backward: bool, limit: usize) -> Result<Vec<Member>> {
        let mut rows = Vec::new();
        self.visit(span, is_backward, limit, |row| {
            rows.push(row);
            Ok(ControlFlow::Continue(()))
        })?;
        rows.truncate(limit);
        Ok(rows)
    }

    /// Visits at least the first `limit` rows of a span, stored ones first, until `take` breaks.
    fn visit(
        &self,
        span: &Span,
        is_backward: bool,
        limit: usize,
        mut take: impl FnMut(Member) -> Result<ControlFlow<Member>>,
    ) -> Result<Option<Member>> {
        if span.end.as_ref().is_some_and(|end| *end <= span.start) {
            return Ok(None);
        }
        let added = self.rows.entries.added_in(self.at, span);
        let added: Vec<_> = if is_backward {
            added.rev().take(limit).collect()
        } else {
            added.take(limit).collect()
        };

        // Stop at the last new entry, or each check would step over all entries that the statement deletes.
        let bound = added.get(limit - 1).map(|(entry, _)| *entry);
        let (storage, relation) = (self.cx.newest(), &self.maintained.relation);
        let (start, end) = (Some(span.start.as_slice()), span.end.as_deref());
        let mut stored = if is_backward {
            storage.scan_back(relation, bound.or(start), end)?
        } else {
            storage.scan(relation, start, bound.or(end))?
        };

        let metered_bytes = self.cx.eval.meter.held();
        let mut offer = |row_key: &[u8], is_added| -> Result<Option<Member>> {
            self.cx.eval.meter.settle(metered_bytes);
            let flow = self.member(row_key, is_added)?.map(&mut take).transpose()?;
            Ok(flow.and_then(ControlFlow::break_value))
        };
        let mut count = 0;
        while count < limit
            && let Some(entry) = stored.next()?
        {
            if !self.rows.entries.has_written(self.at, entry.key) {
                count += 1;
                if let Some(found) = offer(entry.bytes, false)? {
                    return Ok(Some(found));
                }
            }
        }
        added.into_iter().find_map(|(_, row_key)| offer(row_key, true).transpose()).transpose()
    }

    /// The row of a new or a stored entry.
    fn member(&self, row_key: &[u8], is_added: bool) -> Result<Option<Member>> {
        let table = &self.rows.table;
        let row = if let Some((Some(row), _)) = self.rows.by_key.get(row_key).filter(|_| is_added) {
            self.rows.values(row)?
        } else {
            let stored = self.cx.newest().get(table, row_key)?;
            self.rows.values(&stored.ok_or_else(|| dangling_entry(table))?.bytes)?
        };
        Member::of(self.maintained, row_key, row, self.cx.eval)
    }

    fn conflict(&self, one: &Member, other: &Member) -> Result<bool> {
        let types = self.maintained.index.key_types(&self.rows.table);
        for (at, (operator, ty)) in self.exclusion.operators.iter().zip(types).enumerate() {
            let holds = match operator {
                ExclusionOperator::WidthClass => true,
                ExclusionOperator::Equal => one.encoded[at] == other.encoded[at],
                ExclusionOperator::NotEqual => one.encoded[at] != other.encoded[at],
                ExclusionOperator::Overlaps | ExclusionOperator::Adjacent => {
                    let procedure =
                        operator.over(ty).expect("the descriptor was validated").procedure;
                    let arguments =
                        [one, other].map(|member| Expr::constant(member.values[at].clone(), ty));
                    let call = Expr::call(procedure, arguments.into(), TypeId::BOOL);
                    Scope::new(&[], self.cx.eval).is_true(&call, &NoColumns)?
                }
            };
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn violation(&self, one: &Member, other: &Member, is_later: IsLater<'_>) -> Error {
        // Of two new rows, the one that is checked first counts as existing.
        let mut pair = [other, one];
        pair.sort_by_key(|member| {
            (is_later(&member.row_key), self.rows.entries.has_written(self.at, &member.entry()))
        });

        let (table, name) = (&self.rows.table, &self.maintained.index.name);
        let [existing, new] =
            pair.map(|member| self.maintained.shown_key(table, &member.row, self.cx.eval));
        let message = format!("conflicting key value violates exclusion constraint \"{name}\"");
        Error::new(sqlstate::EXCLUSION_VIOLATION, message)
            .with_detail(format!("Key {new} conflicts with existing key {existing}."))
            .with_table(&table.schema, &table.name)
            .with_constraint(name)
    }
}

/// The EXCLUDE constraints under which ON CONFLICT DO NOTHING skips rows, with the rows that it has inserted.
pub(in crate::op::change) struct ExclusionArbiters {
    /// The positions of their indexes.
    positions: Vec<usize>,
    inserted: TableWrites,
    row_bytes: usize,
    /// The position in the rows of the statement's other writers.
    arrivals: usize,
}

impl ExclusionArbiters {
    /// `arbiters` has the OIDs of the conflict target, and is empty without one.
    pub fn of(table: &Arc<Table>, indexes: &Indexes, arbiters: &[u32]) -> Option<Self> {
        let is_arbiter = |maintained: &MaintainedIndex| {
            maintained.index.exclusion.is_some()
                && (arbiters.is_empty() || arbiters.contains(&maintained.index.oid))
        };
        let positions: Vec<_> = indexes
            .iter()
            .enumerate()
            .filter_map(|(at, maintained)| is_arbiter(maintained).then_some(at))
            .collect();
        (!positions.is_empty()).then(|| Self {
            positions,
            inserted: TableWrites::with_indexes(Arc::clone(table), indexes.clone()),
            row_bytes: 0,
            arrivals: 0,
        })
    }

    /// The row that keeps a new one from being inserted, and its entry.
    pub fn holder(
        &mut self,
        key: &[u8],
        row: &[Datum],
        earlier: &EarlierWrites,
        cx: &StepContext<'_>,
    ) -> Result<Option<(Holder, Entry)>> {
        let indexes = self.inserted.entries.indexes.clone();
        while let Some((key, bytes)) =
            earlier.next_arrival(&self.inserted.table, &mut self.arrivals)
        {
            let values = self.inserted.values(&bytes)?;
            let mut entries = indexes.entries(&values, &key, cx.eval)?;
            // An update may have kept the stored entry.
            entries.retain(|candidate| {
                earlier.has_row(&indexes.get(candidate.index).relation, &candidate.key)
                    == Some(true)
            });
            self.add(&key, &values, &entries)?;
        }

        for &at in &self.positions {
            let maintained = indexes.get(at);
            let Some(new) = Member::of(maintained, key, row.to_vec(), cx.eval)? else { continue };
            let mut removed = Set::new();
            while let Some(index) = ExclusionIndex::at(&self.inserted, at, cx)
                && let Some(other) = index.obstacle(&new)?
            {
                // Another write of the statement, or a routine, may have removed that row.
                let entry = other.entry();
                let is_own = self.inserted.entries.has_written(at, &entry);
                let exists = match earlier.has_row(&maintained.relation, &entry) {
                    Some(exists) => exists || is_own && !earlier.is_eager,
                    None => {
                        !earlier.is_incremental
                            || cx.newest().get(&maintained.relation, &entry)?.is_some()
                    }
                };
                let entry = Entry { index: at, key: entry, is_contended: false };
                if exists {
                    let holder = if is_own { Holder::Own } else { Holder::Stored(other.row_key) };
                    return Ok(Some((holder, entry)));
                }
                if !removed.insert(entry.key.clone()) {
                    break;
                }
                self.inserted.entries.delete_unread(entry);
            }
        }
        Ok(None)
    }

    /// Records an inserted row.
    pub fn add(&mut self, key: &[u8], values: &[Datum], entries: &[Entry]) -> Result<()> {
        let mut row = Vec::new();
        self.inserted.layout.encode(values, &mut row)?;
        self.row_bytes += key.len() + row.len();
        self.inserted.by_key.insert(key.into(), (Some(row), Seen::Nothing));
        for entry in entries.iter().filter(|candidate| self.positions.contains(&candidate.index)) {
            self.inserted.entries.put_entry(entry.clone(), key.into());
        }
        Ok(())
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.row_bytes + self.inserted.entries.size_bytes()
    }
}
