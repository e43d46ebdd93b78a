//! Reads the places (single keys and key spans) of a table or an index, one after the other.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, Timestamp};
use phantom_catalog::Table;
use phantom_optimizer::path::{Direction, Place, Ranges, Span, leading};
use phantom_types::{TypeId, codec};

use crate::operator::StepContext;
use crate::storage::{RowSource, ScannedRow, Storage};

/// The cost of opening a further span, in rows of the step's budget.
const SEEK_ROWS: usize = 8;
/// The number of places that are announced to storage at a time.
const PREFETCHED: usize = 256;
/// In a mixed order, a group with more keys or bytes gets a scan of its own instead of a buffer.
const SMALL_GROUP_KEYS: usize = 16;
const SMALL_GROUP_BYTES: usize = 64 << 10;

/// The rows that earlier paths of a scan have read.
#[derive(Clone, Default)]
pub(crate) struct ReturnedKeys {
    keys: Set<Vec<u8>>,
    bytes: usize,
    /// The last key of a scan of the table in key order, and whether that ran backward.
    reached: Option<(Vec<u8>, bool)>,
}

impl ReturnedKeys {
    pub fn add(&mut self, keys: &[Vec<u8>]) {
        self.bytes += keys.iter().map(|key| key.len() + 2 * size_of::<Vec<u8>>()).sum::<usize>();
        self.keys.extend(keys.iter().cloned());
    }

    #[inline]
    pub fn contains(&self, key: &[u8]) -> bool {
        let is_passed = |(last, is_backward): &(Vec<u8>, bool)| {
            if *is_backward { key >= last.as_slice() } else { key <= last.as_slice() }
        };
        self.reached.as_ref().is_some_and(is_passed) || self.keys.contains(key)
    }

    /// The number of rows that were looked up.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes
    }
}

/// A position in the places of one relation.
pub(crate) struct Cursor {
    relation: Arc<Table>,
    direction: Direction,
    /// The places that have not been opened, and how many of them were announced.
    places: std::vec::IntoIter<Place>,
    prefetched: usize,
    /// The open span; in a mixed order, the open large group.
    source: Option<Box<dyn RowSource>>,
    groups: Option<Box<Groups>>,
    /// The rows to leave out.
    returned: Option<ReturnedKeys>,
    /// The rows and lookups so far, and the number after which it stops.
    rows: usize,
    rows_max: usize,
    /// The last key, if it has stopped at `rows_max`.
    stopped_at: Option<Vec<u8>>,
    /// The deleted keys and other versions that closed sources have stepped over.
    skipped: u64,
}

impl Cursor {
    pub fn new(Ranges { relation, places, direction, .. }: Ranges) -> Self {
        Self {
            relation,
            direction,
            places: places.into_iter(),
            prefetched: 0,
            source: None,
            groups: None,
            returned: None,
            rows: 0,
            rows_max: usize::MAX,
            stopped_at: None,
            skipped: 0,
        }
    }

    /// Leaves out the rows that were returned before.
    pub fn without(self, returned: ReturnedKeys) -> Self {
        let is_needed = returned.reached.is_some() || returned.len() > 0;
        Self { returned: is_needed.then_some(returned), ..self }
    }

    /// Stops after so many rows of spans. The keys must come in order, forward or backward.
    pub fn at_most(self, rows_max: usize) -> Self {
        Self { rows_max, ..self }
    }

    /// The rows that were returned before and by this cursor, if it has stopped before its end.
    pub fn take_returned(&mut self) -> Option<ReturnedKeys> {
        let reached = Some((self.stopped_at.take()?, self.direction == Direction::Backward));
        Some(ReturnedKeys { reached, ..self.returned.take().unwrap_or_default() })
    }

    pub fn is_done(&self) -> bool {
        self.source.is_none() && self.groups.is_none() && self.places.len() == 0
    }

    /// The keys that it has looked up or visited, including deleted ones.
    pub fn keys_read(&self) -> u64 {
        let open = self.source.iter().chain(self.groups.iter().flat_map(|groups| &groups.source));
        self.rows as u64 + self.skipped + open.map(|source| source.skipped()).sum::<u64>()
    }

    /// Looks up one key, or passes rows of one span to `take` while it returns true and the step's
    /// budget lasts.
    #[inline]
    pub fn read(
        &mut self,
        cx: &mut StepContext<'_>,
        mut take: impl FnMut(&ScannedRow<'_>) -> bool,
    ) -> Result<()> {
        // Move to the next key or span. A key yields its row at once.
        if self.source.is_none()
            && let Some(row) = self.advance(cx)?
            && !self.returned.as_ref().is_some_and(|returned| returned.contains(&row.key))
        {
            take(&ScannedRow { key: &row.key, bytes: &row.bytes, version: row.version });
        }

        // Scan the open span, skipping rows that were already returned.
        let Some(source) = &mut self.source else { return Ok(()) };
        let has_ended = source.visit(&mut |row| {
            let is_returned =
                self.returned.as_ref().is_some_and(|returned| returned.contains(row.key));
            let has_room = is_returned || take(row);
            self.rows += 1;
            if self.rows >= self.rows_max {
                self.stopped_at = Some(row.key.to_vec());
                return false;
            }
            has_room && cx.take(1) != 0
        })?;

        // At the row limit, the remaining keys and spans are abandoned too.
        if self.stopped_at.is_some() {
            self.places = Vec::new().into_iter();
        }
        if has_ended || self.stopped_at.is_some() {
            self.skipped += self.source.take().map_or(0, |source| source.skipped());
        }
        Ok(())
    }

    /// Returns a single row, or opens a source, or makes other progress.
    fn advance(&mut self, cx: &mut StepContext<'_>) -> Result<Option<Row>> {
        if self.groups.is_some() {
            return self.advance_groups(cx.storage);
        }

        // Prefetch the next keys and spans in one request.
        if self.prefetched == 0 && self.places.len() > 1 {
            self.prefetched = self.places.len().min(PREFETCHED);
            let next = self.places.as_slice().get(..self.prefetched).unwrap_or_default();
            cx.storage.prefetch(&self.relation, next)?;
        }
        self.prefetched = self.prefetched.saturating_sub(1);

        match (self.places.next(), &self.direction) {
            (None, _) => {}
            (Some(Place::Key(key)), _) => {
                self.rows += 1;
                let row = cx.storage.get(&self.relation, &key)?;
                return Ok(row.map(|row| Row { key, bytes: row.bytes, version: row.version }));
            }
            (Some(Place::Span(span)), Direction::Mixed { is_backward, group }) => {
                self.groups = Some(Box::new(Groups::new(span, *is_backward, Arc::clone(group))));
            }
            (Some(Place::Span(span)), Direction::AnyOne) => {
                cx.take(SEEK_ROWS);
                let mut source = cx.storage.scan_some(&self.relation, span.bounds())?;
                let row = source.next()?.map(|first| Row {
                    key: first.key.to_vec(),
                    bytes: first.bytes.to_vec(),
                    version: first.version,
                });
                self.rows += 1;
                self.skipped += source.skipped();
                return Ok(row);
            }
            (Some(Place::Span(span)), direction) => {
                cx.take(if self.places.len() > 0 { SEEK_ROWS } else { 0 });
                let (start, end) = span.bounds();
                self.source = Some(match direction {
                    Direction::Any => cx.storage.scan_unordered(&self.relation, start, end)?,
                    _ => {
                        open(cx.storage, &self.relation, &span, *direction == Direction::Backward)?
                    }
                });
            }
        }
        Ok(None)
    }

    /// Like `advance`, within a span that is read in a mixed order.
    fn advance_groups(&mut self, storage: &dyn Storage) -> Result<Option<Row>> {
        let groups = self.groups.as_mut().expect("the cursor has groups");
        if let Some(row) = groups.ready.pop() {
            return Ok(Some(row));
        }
        let Some(rest) = &groups.rest else {
            self.groups = None;
            return Ok(None);
        };
        if groups.source.is_none() {
            groups.source = Some(open(storage, &self.relation, rest, groups.is_backward)?);
        }
        self.rows += 1;
        let large = groups.read()?;
        if large.is_some() || groups.rest.is_none() {
            self.skipped += groups.source.take().map_or(0, |source| source.skipped());
        }
        if let Some(large) = large {
            self.source = Some(open(storage, &self.relation, &large, !groups.is_backward)?);
        }
        Ok(None)
    }
}

fn open(
    storage: &dyn Storage,
    relation: &Table,
    span: &Span,
    is_backward: bool,
) -> Result<Box<dyn RowSource>> {
    let (start, end) = span.bounds();
    if is_backward {
        storage.scan_back(relation, start, end)
    } else {
        storage.scan(relation, start, end)
    }
}

/// A copy of a row, because a source lends one only until its next call.
struct Row {
    key: Vec<u8>,
    bytes: Vec<u8>,
    version: Timestamp,
}

/// Walks through the groups of a span, and reverses each.
struct Groups {
    /// The keys beyond the last large group; `None` at the end.
    rest: Option<Span>,
    is_backward: bool,
    /// The types of the columns that are equal within a group.
    types: Arc<[TypeId]>,
    source: Option<Box<dyn RowSource>>,
    /// The rows of the current group so far, and those of the previous one that are left.
    current: Vec<Row>,
    ready: Vec<Row>,
}

impl Groups {
    fn new(span: Span, is_backward: bool, types: Arc<[TypeId]>) -> Self {
        let (current, ready) = Default::default();
        Self { rest: Some(span), is_backward, types, source: None, current, ready }
    }

    /// Reads one row. Returns the span of its group if that has turned out to be large.
    fn read(&mut self) -> Result<Option<Span>> {
        let Some(row) = self.source.as_mut().expect("the source is open").next()? else {
            (self.ready, self.rest) = (std::mem::take(&mut self.current), None);
            return Ok(None);
        };
        let prefix = leading(&self.types, row.key);
        let prefix = prefix.ok_or_else(|| Error::internal("a key lacks its leading columns"))?;
        if self.current.first().is_some_and(|first| !first.key.starts_with(prefix)) {
            self.ready = std::mem::take(&mut self.current);
        }
        let bytes = self.current.iter().map(|row| row.bytes.len()).sum::<usize>();
        if self.current.len() < SMALL_GROUP_KEYS && bytes < SMALL_GROUP_BYTES {
            let (key, bytes) = (row.key.to_vec(), row.bytes.to_vec());
            self.current.push(Row { key, bytes, version: row.version });
            return Ok(None);
        }
        self.current.clear();
        let span = self.rest.take().expect("the span has rows");
        let group = span.and(&Span::under(prefix));
        let rest = if self.is_backward {
            Some(Span { end: Some(prefix.to_vec()), ..span })
        } else {
            codec::key::after_prefix(prefix).map(|start| Span { start, ..span })
        };
        self.rest = rest.filter(|rest| !rest.is_empty());
        Ok(Some(group))
    }
}
