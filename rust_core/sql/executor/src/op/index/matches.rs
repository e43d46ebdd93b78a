//! Runs a search of an inverted index, and returns the keys of the rows in ascending order.
//!
//! The entries of an item ascend by row key. Each node of the search keeps a lower bound of its next
//! match, and the root's bound is fed back as the next target until it stays (a leapfrog join). An
//! AND thus skips through common items at the pace of its rarest one.
//!
//! A part of an AND that keeps accepting the rows of the others is consulted ever more rarely, since
//! seeking in it costs as much as fetching the row, which the scan rechecks anyway.
//!
//! The entries of a span of items have no such order. They are read and sorted first, and so are those
//! of a long OR. A part with too many of them is treated as true, since the scan rechecks each row.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_functions::inverted::Search;
use phantom_optimizer::path::{Place, Ranges, Span};
use phantom_types::codec::key::after_prefix;

use crate::op::Cursor;
use crate::operator::StepContext;
use crate::storage::{RowSource, Storage};

/// The entries that an item steps over in each shard before it seeks instead.
const STEPS_BEFORE_SEEK: usize = 12;
/// The rows that a part of an AND lets pass unchecked, after it has accepted one, two, .. in a row.
const UNCHECKED_ROWS: [u8; 4] = [0, 3, 15, 63];
/// An OR of more items than this is read first.
const MERGED_MAX: usize = 16;
/// The most items of a search that are open at once.
const OPEN_MAX: usize = 256;
/// The most row keys that a part reads first.
const LISTED_MAX: usize = 1 << 18;
/// The assumed memory of an open item.
const OPEN_BYTES: usize = 2 << 10;

/// A running search.
pub(super) struct Matches {
    relation: Arc<Table>,
    root: Node,
    /// The row keys that are left; `None` at the end.
    rest: Option<Span>,
    /// The parts that must be read first, last first. Each has its position in `lists`.
    unread: Vec<(usize, Cursor)>,
    /// The row keys of those parts; `None` if they are too many.
    lists: Vec<Option<Vec<Vec<u8>>>>,
    open: usize,
    bytes: usize,
    keys_read: u64,
}

/// A part of a search.
struct Node {
    /// No match lies from the last target up to this key; `None` if no match is left. If it equals
    /// the target, that is a match.
    bound: Option<Vec<u8>>,
    kind: NodeKind,
    /// As a part of an AND: the rows that it has accepted in a row, and the next ones that it will not check.
    accepted: u8,
    unchecked: u8,
}

enum NodeKind {
    /// The beginning of an item's entries, and the scan that is at `bound`.
    Item(Vec<u8>, Option<Box<dyn RowSource>>),
    /// A position in `Matches::lists`.
    Listed(usize),
    AtLeast(usize, Vec<Node>),
}

/// The state that the nodes of a search share while they advance.
struct Reader<'a> {
    storage: &'a dyn Storage,
    relation: &'a Table,
    lists: &'a [Option<Vec<Vec<u8>>>],
    keys_read: u64,
}

fn span_of(search: &Search) -> Option<Place> {
    match search {
        Search::Item(prefix) => Some(Place::Span(Span::under(prefix))),
        Search::Span(start, end) => {
            Some(Place::Span(Span { start: start.clone(), end: end.clone() }))
        }
        Search::AtLeast(..) => None,
    }
}

impl Matches {
    /// A search among the rows with these keys.
    pub fn new(relation: Arc<Table>, search: &Search, rows: Span) -> Self {
        let root = Node::new(NodeKind::AtLeast(0, Vec::new()));
        let (unread, lists, rest) = (Vec::new(), Vec::new(), Some(rows));
        let mut matches =
            Self { relation, root, rest, unread, lists, open: 0, bytes: 0, keys_read: 0 };
        matches.root = matches.node(search);
        matches
    }

    fn node(&mut self, search: &Search) -> Node {
        let places = match search {
            Search::Item(prefix) if self.open < OPEN_MAX => {
                self.open += 1;
                return Node::new(NodeKind::Item(prefix.clone(), None));
            }
            Search::Item(_) => return Node::new(NodeKind::AtLeast(0, Vec::new())),
            Search::Span(..) => span_of(search).into_iter().collect(),
            Search::AtLeast(count, parts) => {
                let is_long_or = *count == 1 && parts.len() > MERGED_MAX;
                let places = is_long_or.then(|| parts.iter().map(span_of).collect()).flatten();
                let Some(places) = places else {
                    let parts = parts.iter().map(|part| self.node(part)).collect();
                    return Node::new(NodeKind::AtLeast(*count, parts));
                };
                places
            }
        };
        let cursor = Cursor::new(Ranges::of_table(&self.relation, places));
        self.unread.push((self.lists.len(), cursor));
        self.lists.push(Some(Vec::new()));
        Node::new(NodeKind::Listed(self.lists.len() - 1))
    }

    pub fn is_done(&self) -> bool {
        self.rest.is_none()
    }

    /// Whether so many parts are treated as true that the search rules out no row.
    pub fn is_useless(&self) -> bool {
        self.root.is_always_true(&self.lists)
    }

    pub fn keys_read(&self) -> u64 {
        self.keys_read + self.unread.last().map_or(0, |(_, cursor)| cursor.keys_read())
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes + self.open * OPEN_BYTES
    }

    /// Passes row keys to `take` while it returns true and the step's budget lasts. The search must
    /// not be useless.
    pub fn read(
        &mut self,
        cx: &mut StepContext<'_>,
        mut take: impl FnMut(&[u8]) -> bool,
    ) -> Result<()> {
        if !self.unread.is_empty() {
            return self.read_list(cx);
        }
        let (relation, lists) = (&*self.relation, self.lists.as_slice());
        while let Some(rest) = &mut self.rest {
            let mut reader = Reader { storage: cx.storage, relation, lists, keys_read: 0 };
            self.root.advance(&rest.start, &mut reader)?;
            self.keys_read += reader.keys_read;
            let mut has_room = cx.take(1 + reader.keys_read as usize) != 0;
            match self.root.bound.as_ref().filter(|bound| !rest.ends_by(bound)) {
                None => self.rest = None,
                Some(bound) if *bound == rest.start => {
                    has_room &= take(bound);
                    // Appending a zero byte gives the smallest key after the match.
                    rest.start.push(0);
                }
                Some(bound) => rest.start.clone_from(bound),
            }
            if !has_room {
                break;
            }
        }
        Ok(())
    }

    /// Reads entries of the next part that must be sorted.
    fn read_list(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let (at, cursor) = self.unread.last_mut().expect("a cursor is unread");
        let list = self.lists.get_mut(*at).expect("each part has a list");
        let keys = list.as_mut().expect("the list is still present");
        let size = |key: &[u8]| key.len() + size_of::<Vec<u8>>();
        cursor.read(cx, |entry| {
            self.bytes += size(entry.bytes);
            keys.push(entry.bytes.to_vec());
            true
        })?;
        if keys.len() > LISTED_MAX || self.bytes > cx.memory.spare_bytes() / 2 {
            self.bytes -= keys.iter().map(|key| size(key)).sum::<usize>();
            *list = None;
        } else if cursor.is_done() {
            keys.sort_unstable();
        } else {
            return Ok(());
        }
        self.keys_read += cursor.keys_read();
        self.unread.pop();
        Ok(())
    }
}

fn set_bound(bound: &mut Option<Vec<u8>>, key: Option<&[u8]>) {
    match (bound.as_mut(), key) {
        (Some(bound), Some(key)) => key.clone_into(bound),
        _ => *bound = key.map(<[u8]>::to_vec),
    }
}

impl Node {
    fn new(kind: NodeKind) -> Self {
        Self { bound: Some(Vec::new()), kind, accepted: 0, unchecked: 0 }
    }

    fn is_always_true(&self, lists: &[Option<Vec<Vec<u8>>>]) -> bool {
        match &self.kind {
            NodeKind::Item(..) => false,
            NodeKind::Listed(at) => lists[*at].is_none(),
            NodeKind::AtLeast(count, parts) => {
                parts.iter().filter(|part| part.is_always_true(lists)).count() >= *count
            }
        }
    }

    /// Raises the bound to at least `target`. Targets must not descend.
    fn advance(&mut self, target: &[u8], reader: &mut Reader<'_>) -> Result<()> {
        let Self { bound, kind, .. } = self;
        if bound.as_deref().is_none_or(|bound| bound > target) {
            return Ok(());
        }
        match kind {
            NodeKind::Item(_, Some(_)) if bound.as_deref() == Some(target) => {}
            NodeKind::Item(prefix, source) => reader.seek((prefix, source), target, bound)?,
            NodeKind::Listed(at) => match &reader.lists[*at] {
                Some(keys) => {
                    let next = keys.get(keys.partition_point(|key| key.as_slice() < target));
                    set_bound(bound, next.map(Vec::as_slice));
                }
                None => set_bound(bound, Some(target)),
            },
            NodeKind::AtLeast(0, _) => set_bound(bound, Some(target)),
            NodeKind::AtLeast(count, parts) if *count == parts.len() => {
                Self::advance_all(parts, target, reader)?;
                set_bound(bound, parts[0].bound.as_deref());
            }
            NodeKind::AtLeast(1, parts) => {
                parts.iter_mut().try_for_each(|part| part.advance(target, reader))?;
                set_bound(bound, parts.iter().filter_map(|part| part.bound.as_deref()).min());
            }
            NodeKind::AtLeast(count, parts) => {
                parts.iter_mut().try_for_each(|part| part.advance(target, reader))?;
                let mut bounds: Vec<&[u8]> =
                    parts.iter().filter_map(|part| part.bound.as_deref()).collect();
                let is_possible = bounds.len() >= *count;
                set_bound(bound, is_possible.then(|| *bounds.select_nth_unstable(*count - 1).1));
            }
        }
        Ok(())
    }

    /// Advances the parts of an AND until one rules out the target, and moves that one to the front.
    fn advance_all(parts: &mut [Self], target: &[u8], reader: &mut Reader<'_>) -> Result<()> {
        // Only an item proves that the target is the key of a row.
        let may_skip = matches!(parts[0].kind, NodeKind::Item(..));
        for at in 0..parts.len() {
            let part = &mut parts[at];
            if may_skip && at > 0 && part.unchecked > 0 {
                part.unchecked -= 1;
                continue;
            }
            part.advance(target, reader)?;
            if part.bound.as_deref() != Some(target) {
                (part.accepted, part.unchecked) = (0, 0);
                // A part that has ruled out one row probably rules out the next.
                parts[..=at].rotate_right(1);
                break;
            }
            if at > 0 {
                let last = UNCHECKED_ROWS.len() - 1;
                part.unchecked = UNCHECKED_ROWS[usize::from(part.accepted).min(last)];
                part.accepted = part.accepted.saturating_add(1);
                if let (NodeKind::Item(_, source), 1..) = (&mut part.kind, part.unchecked) {
                    // Its next row is too far ahead to step to.
                    *source = None;
                }
            }
        }
        Ok(())
    }
}

impl Reader<'_> {
    /// Moves the scan of an item to the first row at or after `target`, and makes that the bound.
    fn seek(
        &mut self,
        (prefix, source): (&[u8], &mut Option<Box<dyn RowSource>>),
        target: &[u8],
        bound: &mut Option<Vec<u8>>,
    ) -> Result<()> {
        let mut steps = STEPS_BEFORE_SEEK * self.relation.read_sets().count();
        loop {
            if source.is_none() || steps == 0 {
                let (start, end) = ([prefix, target].concat(), after_prefix(prefix));
                *source = Some(self.storage.scan(self.relation, Some(&start), end.as_deref())?);
            }
            steps = steps.saturating_sub(1);
            let open = source.as_mut().expect("the source is open");
            let skipped = open.skipped();
            let row = open.next()?.map(|entry| entry.bytes);
            let is_there = row.is_none_or(|row| row >= target);
            if is_there {
                set_bound(bound, row);
            }
            self.keys_read += 1 + open.skipped() - skipped;
            if is_there {
                return Ok(());
            }
        }
    }
}
