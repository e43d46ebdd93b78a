//! Fetches ranges of one remote shard at one timestamp, and caches the last few.
//!
//! A lookup costs a round trip, so after a few of them a request reads ahead. The size of a page doubles while pages
//! are used again or a scan goes on, and halves otherwise. So lookups in key order, and those in small tables, mostly
//! hit the cache, and random lookups in a large table move few bytes. Where the executor announces its next
//! keys or spans, one request fetches them all.

use std::sync::OnceLock;

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{GroupId, Map, Result, Timestamp};
use phantom_leader::work::{KeyRange, PageRow, ReadKind, RowPage, ShardRead, ShardReply};
use phantom_lsm::Visibility;
use phantom_memory::Share;
use phantom_mvcc::key::RelationId;

use super::{Fetcher, ReplySlot, unexpected_reply};

/// The least, the first and the greatest size of a page, in bytes.
const PAGE_BYTES_MIN: u32 = 1 << 10;
const PAGE_BYTES_FIRST: u32 = 16 << 10;
const PAGE_BYTES_MAX: u32 = 128 << 10;
/// The size of the rows that a request for many spans returns.
const SPANS_BYTES: u32 = 64 << 10;
/// The cache of one shard is emptied beyond this many bytes.
const CACHE_BYTES_MAX: usize = 256 << 10;
/// This many requests for a relation read no further than they must.
const EXACT_REQUESTS: u32 = 4;

/// All stored rows of a range of storage keys.
pub struct Page {
    pub range: KeyRange,
    /// In key order.
    pub rows: Vec<PageRow>,
    memory: Share,
}

/// A page that is cached, or has been requested.
pub enum PageLookup {
    Cached(Arc<Page>),
    Requested { slot: ReplySlot, range: KeyRange, is_backward: bool },
}

/// A request for many spans of one shard.
pub struct RequestedSpans<'a> {
    pages: &'a Pages,
    slot: ReplySlot,
    /// Sorted and disjoint.
    ranges: Arc<[KeyRange]>,
}

impl RequestedSpans<'_> {
    /// Waits for the rows, and caches a page for each span that they cover.
    pub fn wait(self) -> Result<()> {
        let RowPage { rows, has_more, .. } = self.pages.receive(&self.slot)?;
        let reached = rows.last().filter(|_| has_more).map(|last| key_after(&last.key));
        let (mut rows, mut pages) = (rows.into_iter().peekable(), Vec::new());
        for (start, end) in self.ranges.iter() {
            let end = reached.as_ref().map_or(end, |reached| reached.min(end));
            if start < end {
                let span_rows = std::iter::from_fn(|| rows.next_if(|row| row.key < *end)).collect();
                pages.push(self.pages.page((start.clone(), end.clone()), span_rows)?);
            }
        }
        self.pages.cache(&pages);
        Ok(())
    }
}

/// The read history of a relation, which sets the size of its next page.
struct Usage {
    requests: u32,
    has_hit: bool,
    page_bytes: u32,
}

#[derive(Default)]
struct Cache {
    /// By the start of their range.
    pages: Map<Vec<u8>, Arc<Page>>,
    bytes: usize,
    usage: Map<u32, Usage>,
}

/// The stored rows of a remote shard at one timestamp.
pub struct Pages {
    fetcher: Arc<Fetcher>,
    group: GroupId,
    /// The timestamp at which the rows are read.
    at: Timestamp,
    /// The timestamp of the transaction's snapshot. It is earlier than `with_read_ts` for the newest rows.
    snapshot: Timestamp,
    /// The timestamps of the transaction's own intents in this group.
    intents: Arc<[u64]>,
    /// The snapshot's visibility information, known from the first page on.
    visibility: Arc<OnceLock<Visibility>>,
    cache: JobMutex<Cache>,
}

impl Pages {
    /// The rows at a snapshot, for a transaction with these intents.
    pub fn new(fetcher: Arc<Fetcher>, group: GroupId, at: Timestamp, intents: Arc<[u64]>) -> Self {
        let (sight, cache) = Default::default();
        Self { fetcher, group, at, snapshot: at, intents, visibility: sight, cache }
    }

    /// The rows of the same shard at a later timestamp.
    pub(super) fn with_read_ts(&self, at: Timestamp) -> Self {
        let (fetcher, intents) = (Arc::clone(&self.fetcher), Arc::clone(&self.intents));
        let sight = Arc::clone(&self.visibility);
        Self { at, visibility: sight, ..Self::new(fetcher, self.group, self.snapshot, intents) }
    }

    /// The same rows, read through another fetcher.
    pub(super) fn fork(&self, fetcher: &Arc<Fetcher>) -> Self {
        Self { fetcher: Arc::clone(fetcher), ..self.with_read_ts(self.at) }
    }

    pub(super) fn intents(&self) -> &[u64] {
        &self.intents
    }

    /// Whether the snapshot sees a version that a page has returned, whether that page was read at `at` or at
    /// `snapshot`.
    pub(super) fn snapshot_sees(&self, version: Timestamp) -> bool {
        self.visibility.get().is_some_and(|visibility| visibility.sees(version.0))
    }

    /// Finds or requests the page at which a scan of `range` begins, or with which it goes on.
    pub(super) fn request_page(
        &self,
        relation: RelationId,
        mut range: KeyRange,
        is_backward: bool,
        is_continuation: bool,
    ) -> PageLookup {
        let Cache { pages, usage, .. } = &mut *self.cache.lock();
        let first = || Usage { requests: 0, has_hit: false, page_bytes: PAGE_BYTES_FIRST };
        let usage = usage.entry(relation.number).or_insert_with(first);

        let cached = if is_backward {
            pages.range(..range.1.clone()).next_back().filter(|(_, page)| page.range.1 >= range.1)
        } else {
            pages.range(..=range.0.clone()).next_back().filter(|(_, page)| page.range.1 > range.0)
        };
        if let Some((_, page)) = cached {
            usage.has_hit = true;
            return PageLookup::Cached(Arc::clone(page));
        }

        // Read ahead after repeated misses. Pages grow while they are used, and shrink otherwise.
        usage.requests += 1;
        let reads_ahead = usage.requests > EXACT_REQUESTS && !is_backward;
        if std::mem::take(&mut usage.has_hit) || is_continuation {
            usage.page_bytes = PAGE_BYTES_MAX.min(usage.page_bytes * 2);
        } else if reads_ahead {
            usage.page_bytes = PAGE_BYTES_MIN.max(usage.page_bytes / 2);
        }
        if reads_ahead {
            range.1 = relation.end().to_vec();
        }

        let kind = ReadKind::Rows { is_backward, bytes: usage.page_bytes };
        PageLookup::Requested { slot: self.request(range.clone(), kind), range, is_backward }
    }

    /// Waits for a page, if it has been requested.
    pub(super) fn await_page(&self, wanted: PageLookup) -> Result<Arc<Page>> {
        let (slot, mut range, is_backward) = match wanted {
            PageLookup::Cached(page) => return Ok(page),
            PageLookup::Requested { slot, range, is_backward } => (slot, range, is_backward),
        };
        let RowPage { mut rows, has_more, .. } = self.receive(&slot)?;
        match rows.last().filter(|_| has_more) {
            Some(last) if is_backward => range.0.clone_from(&last.key),
            Some(last) => range.1 = key_after(&last.key),
            None => {}
        }
        if is_backward {
            rows.reverse();
        }
        let page = self.page(range, rows)?;
        self.cache(std::slice::from_ref(&page));
        Ok(page)
    }

    /// Requests, all at once, those of these disjoint ranges whose start key is not cached.
    pub(super) fn prefetch(&self, mut ranges: Vec<KeyRange>) -> Option<RequestedSpans<'_>> {
        let cache = self.cache.lock();
        ranges.retain(|(start, end)| {
            let before = cache.pages.range(..=start.clone()).next_back();
            start < end && before.is_none_or(|(_, page)| page.range.1 <= *start)
        });
        ranges.sort_unstable();
        let all = (ranges.first()?.0.clone(), ranges.last()?.1.clone());
        let ranges: Arc<[KeyRange]> = ranges.into();
        let slot =
            self.request(all, ReadKind::Spans { ranges: Arc::clone(&ranges), bytes: SPANS_BYTES });
        Some(RequestedSpans { pages: self, slot, ranges })
    }

    fn receive(&self, slot: &ReplySlot) -> Result<RowPage> {
        let ShardReply::Page(page) = self.fetcher.wait(slot)? else {
            return Err(unexpected_reply());
        };
        let (hidden, own) = (page.hidden.as_slice(), Arc::clone(&self.intents));
        self.visibility.get_or_init(|| Visibility {
            at: self.snapshot.0,
            hidden: hidden.into(),
            own,
        });
        Ok(*page)
    }

    fn page(&self, range: KeyRange, rows: Vec<PageRow>) -> Result<Arc<Page>> {
        let mut memory = self.fetcher.node.memory.share();
        let own_bytes = size_of::<Page>() + 2 * range.0.len() + range.1.len();
        memory.resize(own_bytes + rows.iter().map(PageRow::size_bytes).sum::<usize>())?;
        Ok(Arc::new(Page { range, rows, memory }))
    }

    fn cache(&self, pages: &[Arc<Page>]) {
        let bytes: usize = pages.iter().map(|page| page.memory.held()).sum();
        let mut cache = self.cache.lock();
        if cache.bytes + bytes > CACHE_BYTES_MAX {
            cache.pages.clear();
            cache.bytes = 0;
        }
        cache.bytes += bytes;
        cache.pages.extend(pages.iter().map(|page| (page.range.0.clone(), Arc::clone(page))));
    }

    /// Sends a request that is not for rows, and waits for its reply.
    pub(super) fn ask(&self, range: KeyRange, kind: ReadKind) -> Result<ShardReply> {
        self.fetcher.wait(&self.request(range, kind))
    }

    fn request(&self, range: KeyRange, kind: ReadKind) -> ReplySlot {
        let intents = Arc::clone(&self.intents);
        let read = ShardRead { at: self.at, snapshot: self.snapshot, intents, range, kind };
        self.fetcher.request(self.group, read)
    }
}

impl Page {
    /// The position of the first row at or after a key.
    pub fn position(&self, key: &[u8]) -> usize {
        self.rows.partition_point(|row| *row.key < *key)
    }
}

/// The least key that is greater than this one.
pub(super) fn key_after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
