//! An insert-only skiplist (Pugh, "Skip Lists", 1990) in an arena, with one writer at a time and
//! concurrent lock-free readers.
//!
//! - A node is fully written before a pointer to it is published with `Release`; readers follow
//!   pointers with `Acquire`. Nodes never move or change, and are freed only with the list.
//! - Writers take the list's lock, which is uncontended under the engine's commit lock. The last
//!   insert position is remembered, so keys inserted in order cost a few comparisons each.
//!
//! ```text
//! node   tag u64 | key_len u16 | height u8 | is shared u8 | value_len u32 | next [ptr; height] | key | value
//! ```
//!
//! In the place of a shared value, the node has a pointer to it.
#![allow(unsafe_code, reason = "nodes of variable size in an arena; see the SAFETY comments")]
#![allow(
    clippy::cast_ptr_alignment,
    reason = "the arena aligns to 8, and links are multiples of it"
)]

use std::cmp::Ordering as Order;
use std::ptr::{null_mut, slice_from_raw_parts};
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, AtomicU64, AtomicUsize, Ordering};

use phantom_base::sync::Mutex;

use super::arena::Arena;
use super::heads::Heads;
use crate::key;

const HEIGHT_MAX: usize = 12;
/// A point read passes this many newer versions of its key before it searches instead.
const VERSIONS_PASSED_MAX: usize = 4;

#[repr(C)]
pub(super) struct Node {
    tag: u64,
    key_len: u16,
    height: u8,
    is_shared: bool,
    value_len: u32,
}

const HEADER: usize = size_of::<Node>();
const LINK: usize = size_of::<AtomicPtr<Node>>();

/// A sorted list of internal keys with values.
pub(crate) struct SkipList {
    head: [AtomicPtr<Node>; HEIGHT_MAX],
    height: AtomicUsize,
    bytes: AtomicUsize,
    /// The newest timestamp of a versioned keyspace.
    newest: AtomicU64,
    /// The first node of each logical key, in a versioned keyspace.
    heads: Option<Heads>,
    writer: Mutex<Writer>,
}

struct Writer {
    arena: Arena,
    /// The values that nodes point to.
    shared: Vec<Arc<[u8]>>,
    random: u32,
    /// The predecessors of the last node inserted; null is the head.
    last: [*mut Node; HEIGHT_MAX],
}

// SAFETY: the pointers are into the list's own arena, used under the writer's lock alone.
unsafe impl Send for Writer {}

/// A pointer to a node of a live list, or null.
#[derive(Clone, Copy)]
pub(crate) struct Position(*mut Node);

// SAFETY: a position is only dereferenced through the list (`SkipList::entry`, `next`), which keeps
// the node alive; nodes are immutable but for their atomic links.
unsafe impl Send for Position {}
// SAFETY: as above.
unsafe impl Sync for Position {}

/// A write in the list.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub key: &'a [u8],
    pub tag: u64,
    pub value: &'a [u8],
}

impl Position {
    pub fn is_none(self) -> bool {
        self.0.is_null()
    }
}

impl SkipList {
    pub fn new() -> Self {
        let last = [null_mut(); HEIGHT_MAX];
        Self {
            head: std::array::from_fn(|_| AtomicPtr::new(null_mut())),
            height: AtomicUsize::new(1),
            bytes: AtomicUsize::new(0),
            newest: AtomicU64::new(0),
            heads: None,
            writer: Mutex::new(Writer {
                arena: Arena::default(),
                shared: Vec::new(),
                random: 0x9E37_79B9,
                last,
            }),
        }
    }

    /// A list for a versioned keyspace, in a memtable of this size.
    pub fn versioned(memtable_bytes: usize) -> Self {
        Self { heads: Some(Heads::new(memtable_bytes)), ..Self::new() }
    }

    /// The total size of the nodes in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn is_empty(&self) -> bool {
        self.first().is_none()
    }

    /// The newest timestamp noted.
    pub fn newest(&self) -> u64 {
        self.newest.load(Ordering::Acquire)
    }

    /// Notes a timestamp that is about to be inserted.
    pub fn note_timestamp(&self, ts: u64) {
        self.newest.fetch_max(ts, Ordering::Release);
    }

    /// Adds a write. Internal keys are unique: a sequence number is used once.
    pub fn insert(&self, key: &[u8], tag: u64, value: &[u8]) {
        self.add(key, tag, value, false);
    }

    /// Like `insert`, but keeps the value instead of a copy.
    pub fn insert_shared(&self, key: &[u8], tag: u64, value: &Arc<[u8]>) {
        self.writer.lock().shared.push(Arc::clone(value));
        self.add(key, tag, value, true);
    }

    /// A shared value must be in `Writer::shared`.
    fn add(&self, key: &[u8], tag: u64, value: &[u8], is_shared: bool) {
        assert!(u16::try_from(key.len()).is_ok(), "key too long: {} bytes", key.len());
        assert!(u32::try_from(value.len()).is_ok(), "value too long: {} bytes", value.len());
        let mut writer = self.writer.lock();
        let writer = &mut *writer;
        let height = writer.height();
        let list_height = self.height.load(Ordering::Relaxed);
        self.move_last(&mut writer.last, key, tag, list_height);
        if height > list_height {
            // Levels above hold nothing; readers that see the new height find null links.
            writer.last[list_height..height].fill(null_mut());
            self.height.store(height, Ordering::Release);
        }
        let node = self.allocate_node(&mut writer.arena, key, tag, value, is_shared, height);
        let previous = writer.last[0];
        for (level, before) in writer.last.iter_mut().enumerate().take(height) {
            let link = self.link(*before, level);
            // SAFETY: `node` was made with `height` links, and `level` is below it.
            let next = unsafe { Self::link_of(node, level) };
            next.store(link.load(Ordering::Relaxed), Ordering::Relaxed);
            link.store(node, Ordering::Release);
            *before = node;
        }
        if let Some(heads) = &self.heads {
            let logical = key::split(key).0;
            debug_assert!(
                [previous, self.link(node, 0).load(Ordering::Relaxed)]
                    .into_iter()
                    .all(|neighbour| !self.is_prefix_or_extension(neighbour, logical)),
                "{logical:02x?} begins another key, or begins with one"
            );
            if previous.is_null() || !self.has_key(previous, logical) {
                heads.set(key::filter_hash(logical), |head| self.has_key(head, logical), node);
            }
        }
    }

    fn has_key(&self, node: *mut Node, logical: &[u8]) -> bool {
        key::split(self.read(node).key).0 == logical
    }

    /// Whether one of two logical keys is a proper prefix of the other. Lookups in tables would miss them.
    fn is_prefix_or_extension(&self, node: *mut Node, logical: &[u8]) -> bool {
        if node.is_null() {
            return false;
        }
        let other = key::split(self.read(node).key).0;
        other.len() != logical.len() && (other.starts_with(logical) || logical.starts_with(other))
    }

    /// Turns the predecessors of the last insert into those of a key. For a later key, the search climbs
    /// only to the first level that needs no step. The levels above that need none either.
    fn move_last(&self, last: &mut [*mut Node; HEIGHT_MAX], key: &[u8], tag: u64, height: usize) {
        if !self.is_before(last[0], key, tag) {
            self.find_before(key, tag, last);
            return;
        }
        let needs_step = |level: &usize| {
            let next = self.link(last[*level], *level).load(Ordering::Relaxed);
            !next.is_null() && self.is_before(next, key, tag)
        };
        if let Some(top) = (0..height).take_while(needs_step).last() {
            self.descend(last[top], top, key, tag, last);
        }
    }

    fn allocate_node(
        &self,
        arena: &mut Arena,
        key: &[u8],
        tag: u64,
        value: &[u8],
        is_shared: bool,
        height: usize,
    ) -> *mut Node {
        let links = HEADER + height * LINK;
        let size = links + key.len() + if is_shared { size_of::<*const u8>() } else { value.len() };
        self.bytes.fetch_add(links + key.len() + value.len(), Ordering::Relaxed);
        let raw = arena.allocate(size).as_ptr();
        let header = Node {
            tag,
            key_len: key.len() as u16,
            height: height as u8,
            is_shared,
            value_len: value.len() as u32,
        };
        // SAFETY: `raw` is `size` bytes, aligned to 8, of this list alone until it is published; all
        // parts lie in it one after the other.
        unsafe {
            raw.cast::<Node>().write(header);
            for level in 0..height {
                let link = raw.add(HEADER + level * LINK).cast::<AtomicPtr<Node>>();
                link.write(AtomicPtr::new(null_mut()));
            }
            raw.add(links).copy_from_nonoverlapping(key.as_ptr(), key.len());
            let value_slot = raw.add(links + key.len());
            if is_shared {
                value_slot.cast::<*const u8>().write_unaligned(value.as_ptr());
            } else {
                value_slot.copy_from_nonoverlapping(value.as_ptr(), value.len());
            }
        }
        raw.cast()
    }

    /// The link of `node` on `level`; a null node is the head.
    fn link(&self, node: *mut Node, level: usize) -> &AtomicPtr<Node> {
        if node.is_null() {
            return &self.head[level];
        }
        // SAFETY: nodes reached on a level have a link there, and live as long as `self`.
        unsafe { Self::link_of(node, level) }
    }

    /// # Safety
    /// `node` must be of a living list and higher than `level`.
    unsafe fn link_of<'a>(node: *mut Node, level: usize) -> &'a AtomicPtr<Node> {
        // SAFETY: links lie behind the header; the caller vouches for node and level.
        unsafe {
            debug_assert!(usize::from((*node).height) > level, "no link on level {level}");
            &*node.cast::<u8>().add(HEADER + level * LINK).cast::<AtomicPtr<Node>>()
        }
    }

    #[expect(clippy::unused_self, reason = "its lifetime is that of the entry")]
    fn read(&self, node: *mut Node) -> Entry<'_> {
        // SAFETY: `node` is published and of this list, so it is whole and lives as long as `self`;
        // key and value lie behind its links, or the list owns a share of the value. The slices do
        // not cover the atomic links.
        unsafe {
            let header = &*node;
            let key_len = usize::from(header.key_len);
            let key = node.cast::<u8>().add(HEADER + usize::from(header.height) * LINK);
            let value_slot = key.add(key_len).cast_const();
            let value = if header.is_shared {
                value_slot.cast::<*const u8>().read_unaligned()
            } else {
                value_slot
            };
            Entry {
                key: &*slice_from_raw_parts(key, key_len),
                tag: header.tag,
                value: &*slice_from_raw_parts(value, header.value_len as usize),
            }
        }
    }

    fn is_before(&self, node: *mut Node, key: &[u8], tag: u64) -> bool {
        if node.is_null() {
            return true;
        }
        let entry = self.read(node);
        key::compare((entry.key, entry.tag), (key, tag)) == Order::Less
    }

    /// Finds the last node before a key on every level (null is the head); returns the first node
    /// at or after the key, or null at the end.
    ///
    /// It returns the node that it compared. Reloading the link could yield a node inserted since,
    /// which may be before the key.
    fn find_before(&self, key: &[u8], tag: u64, before: &mut [*mut Node; HEIGHT_MAX]) -> *mut Node {
        self.descend(null_mut(), self.height.load(Ordering::Acquire) - 1, key, tag, before)
    }

    /// Like `find_before`, from a node before the key, and from one of that node's levels downward.
    fn descend(
        &self,
        mut node: *mut Node,
        top: usize,
        key: &[u8],
        tag: u64,
        before: &mut [*mut Node; HEIGHT_MAX],
    ) -> *mut Node {
        let mut stop = null_mut();
        for level in (0..=top).rev() {
            loop {
                let next = self.link(node, level).load(Ordering::Acquire);
                // The node that ended the level above is compared once only.
                if next == stop {
                    break;
                }
                if next.is_null() || !self.is_before(next, key, tag) {
                    stop = next;
                    break;
                }
                node = next;
            }
            before[level] = node;
        }
        stop
    }

    /// The first entry at or after an internal key.
    pub fn seek(&self, key: &[u8], tag: u64) -> Position {
        Position(self.find_before(key, tag, &mut [null_mut(); HEIGHT_MAX]))
    }

    /// Like `seek`, but the result is unspecified if it is no version of the same logical key, whose
    /// `filter_hash` is `hash`.
    pub fn seek_version(&self, key: &[u8], tag: u64, hash: u64) -> Position {
        let Some(heads) = &self.heads else { return self.seek(key, tag) };
        let logical = key::split(key).0;
        let Some(mut node) = heads.get(hash, |head| self.has_key(head, logical)) else {
            return if heads.is_full() { self.seek(key, tag) } else { Position(null_mut()) };
        };
        for _ in 0..VERSIONS_PASSED_MAX {
            if node.is_null() || !self.is_before(node, key, tag) {
                return Position(node);
            }
            node = self.link(node, 0).load(Ordering::Acquire);
        }
        self.seek(key, tag)
    }

    /// The last entry before an internal key.
    pub fn seek_before(&self, key: &[u8], tag: u64) -> Position {
        let mut before = [null_mut(); HEIGHT_MAX];
        self.find_before(key, tag, &mut before);
        Position(before[0])
    }

    /// Estimates the size in bytes of the entries in `start..end`.
    pub fn bytes_between(&self, start: &[u8], end: &[u8]) -> u64 {
        self.marks_between(start, end).map(|(_, bytes)| bytes).sum()
    }

    /// Samples evenly spaced keys in `start..end`, in order, each with the bytes that it
    /// represents.
    ///
    /// A small range yields all its keys. A large one yields the keys of a higher level, weighted
    /// four times more for each level.
    pub fn marks_between(&self, start: &[u8], end: &[u8]) -> impl Iterator<Item = (&[u8], u64)> {
        const ENOUGH: usize = 64;
        let mut before = [null_mut(); HEIGHT_MAX];
        self.find_before(start, u64::MAX, &mut before);
        let (mut level, mut samples) = (self.height.load(Ordering::Acquire), Vec::new());
        while level > 0 && samples.len() < ENOUGH {
            level -= 1;
            samples.clear();
            let mut node = self.link(before[level], level).load(Ordering::Acquire);
            while !node.is_null() && self.is_before(node, end, u64::MAX) {
                let entry = self.read(node);
                let bytes = (HEADER + LINK + entry.key.len() + entry.value.len()) as u64;
                samples.push((entry.key, bytes));
                node = self.link(node, level).load(Ordering::Acquire);
            }
        }
        samples.into_iter().map(move |(key, bytes)| (key, bytes << (2 * level)))
    }

    pub fn first(&self) -> Position {
        Position(self.head[0].load(Ordering::Acquire))
    }

    pub fn last(&self) -> Position {
        let mut node = null_mut();
        for level in (0..self.height.load(Ordering::Acquire)).rev() {
            loop {
                let next = self.link(node, level).load(Ordering::Acquire);
                if next.is_null() {
                    break;
                }
                node = next;
            }
        }
        Position(node)
    }

    pub fn next(&self, at: Position) -> Position {
        debug_assert!(!at.is_none(), "advanced past the end of the list");
        Position(self.link(at.0, 0).load(Ordering::Acquire))
    }

    /// The entry at a position of this list.
    pub fn entry(&self, at: Position) -> Option<Entry<'_>> {
        (!at.is_none()).then(|| self.read(at.0))
    }
}

impl Writer {
    /// A height of 1 with probability 3/4, one more with 1/4 each (xorshift32, Marsaglia 2003).
    fn height(&mut self) -> usize {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 17;
        self.random ^= self.random << 5;
        let zeros = (self.random | 1 << 31).trailing_zeros() as usize / 2;
        (1 + zeros).min(HEIGHT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Map, Random, SeededRandom};

    use super::*;

    fn collect(list: &SkipList) -> Vec<(Vec<u8>, u64, Vec<u8>)> {
        let mut out = Vec::new();
        let mut at = list.first();
        while let Some(entry) = list.entry(at) {
            out.push((entry.key.to_vec(), entry.tag, entry.value.to_vec()));
            at = list.next(at);
        }
        out
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "begins another key")]
    fn a_test_build_refuses_a_key_that_is_a_prefix_of_another() {
        let list = SkipList::versioned(1 << 20);
        for (tag, logical) in [(1, &b"row 1"[..]), (2, b"row")] {
            list.insert(key::Target::versioned(logical, 7).as_bytes(), tag, b"");
        }
    }

    #[test]
    fn the_size_of_a_span_is_about_what_its_entries_take() {
        let list = SkipList::new();
        let key = |i: u64| i.to_be_bytes();
        for i in 0..20_000 {
            list.insert(&key(i), 1, &[0; 100]);
        }
        let each = (HEADER + LINK + 8 + 100) as u64;
        assert_eq!(list.bytes_between(&key(50), &key(50)), 0);
        assert_eq!(list.bytes_between(&key(50), &key(60)), 10 * each, "few are counted");
        assert_eq!(list.bytes_between(&key(20_000), &key(30_000)), 0);
        let half = list.bytes_between(&key(5_000), &key(15_000));
        assert!((5_000 * each..20_000 * each).contains(&half), "{half} of 10,000 times {each}");
    }

    #[test]
    fn it_holds_what_a_sorted_map_holds_and_seeks_both_ways() {
        let mut random = SeededRandom::new(1);
        for ordered in [true, false] {
            let (list, mut map) = (SkipList::new(), Map::new());
            for i in 0..2_000u64 {
                let key = if ordered { i } else { random.below(500) }.to_be_bytes();
                let value = vec![i as u8; random.below(40) as usize];
                list.insert(&key, i << 8 | 1, &value);
                map.insert((key.to_vec(), std::cmp::Reverse(i << 8 | 1)), value);
            }
            let wanted: Vec<_> =
                map.iter().map(|((k, t), v)| (k.clone(), t.0, v.clone())).collect();
            assert_eq!(collect(&list), wanted);
            assert_eq!(list.entry(list.last()).unwrap().key, wanted.last().unwrap().0);
            for _ in 0..500 {
                let (key, tag) = (random.below(600).to_be_bytes(), random.below(2_000) << 8 | 0xFF);
                let at = wanted
                    .partition_point(|(k, t, _)| key::compare((k, *t), (&key, tag)) == Order::Less);
                let found = list.entry(list.seek(&key, tag)).map(|e| (e.key.to_vec(), e.tag));
                assert_eq!(found, wanted.get(at).map(|w| (w.0.clone(), w.1)));
                let before = list.entry(list.seek_before(&key, tag)).map(|e| e.tag);
                assert_eq!(before, at.checked_sub(1).map(|i| wanted[i].1));
            }
        }
    }

    #[test]
    fn a_point_read_finds_what_a_search_finds_also_with_a_full_hash_table() {
        let mut random = SeededRandom::new(4);
        for memtable_bytes in [1 << 10, 1 << 20] {
            let list = SkipList::versioned(memtable_bytes);
            for seq in 1..if cfg!(miri) { 50 } else { 2_000u64 } {
                let mut draw = || (random.below(200).to_be_bytes(), random.below(20));
                let ((written, ts), (read, at)) = (draw(), draw());
                list.insert(key::Target::versioned(&written, ts).as_bytes(), seq << 8 | 1, b"");
                let (target, tag) = (key::Target::versioned(&read, at), key::read_tag(seq));
                let found = |position| {
                    list.entry(position)
                        .filter(|entry| key::split(entry.key).0 == read)
                        .map(|entry| entry.tag)
                };
                let quick = list.seek_version(target.as_bytes(), tag, key::filter_hash(&read));
                assert_eq!(found(quick), found(list.seek(target.as_bytes(), tag)));
            }
        }
    }

    #[test]
    fn large_values_and_empty_keys_are_stored() {
        let list = SkipList::new();
        list.insert(b"", 1 << 8, &vec![3; 3 << 20]);
        list.insert(b"", 2 << 8, b"");
        assert_eq!(collect(&list)[1].2.len(), 3 << 20);
        assert!(list.bytes() > 3 << 20);
    }

    #[test]
    fn a_concurrent_seek_never_returns_a_write_newer_than_requested() {
        let (list, written) = (SkipList::new(), AtomicU64::new(1));
        let total = if cfg!(miri) { 100 } else { 300_000 };
        list.insert(b"k", 1 << 8, b"");
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for seq in 2..=total {
                    list.insert(b"k", seq << 8, b"");
                    written.store(seq, Ordering::Release);
                }
            });
            scope.spawn(|| {
                let mut seq = 0;
                while seq < total {
                    seq = written.load(Ordering::Acquire);
                    let found = list.entry(list.seek(b"k", key::read_tag(seq))).unwrap();
                    assert_eq!(key::seq_of(found.tag), seq);
                }
            });
        });
    }

    #[test]
    fn readers_beside_a_writer_see_a_sorted_list_of_whole_entries() {
        let list = SkipList::new();
        let total = if cfg!(miri) { 100 } else { 20_000u64 };
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut random = SeededRandom::new(2);
                for i in 1..=total {
                    let key = random.next_u64().to_be_bytes();
                    list.insert(&key, i << 8 | 1, &key);
                }
            });
            scope.spawn(|| {
                let mut seen = 0;
                while seen < total {
                    let all = collect(&list);
                    assert!(all.len() as u64 >= seen, "entries do not go");
                    assert!(
                        all.windows(2).all(|w| w[0].0 <= w[1].0) && all.iter().all(|e| e.0 == e.2)
                    );
                    seen = all.len() as u64;
                }
            });
        });
    }
}
