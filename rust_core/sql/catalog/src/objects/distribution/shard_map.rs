//! Maps the 16 high bits of a hash to a shard.
//!
//! A table begins with shards of equal width in consecutive sets. A *split* replaces one shard by several in new sets.
//! A descriptor keeps all splits, so it also names the sets that its table has left. The table never returns to one of
//! those, because their rows may not have been collected yet.

use std::ops::Range;

use phantom_base::Set;
use phantom_base::sync::Arc;

use super::{SHARD_COUNT_MAX, SHARD_SETS, Sets};

/// The replacement of one shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Split {
    /// The set of that shard.
    pub parent: u32,
    /// The first of the consecutive sets of its children.
    pub first_set: u32,
    /// The first hash bits of each child but the first, ascending.
    pub points: Vec<u32>,
}

/// A range of hash bits in a set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shard {
    /// Counts a table's shards in the order of their creation. A split retires its parent's number.
    pub number: u32,
    /// The set that holds its keys.
    pub set: u32,
    first_bits: u32,
    end_bits: u32,
}

impl Shard {
    /// Its hash bits, within `0..65_536`.
    pub fn bits(&self) -> Range<u32> {
        self.first_bits..self.end_bits
    }
}

/// The shards of a table. Tables with equal maps keep equal hashes in the same set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShardMap {
    first_set: u32,
    initial_count: u32,
    after_splits: Option<Arc<SplitShards>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SplitShards {
    splits: Vec<Split>,
    /// In the order of their hash bits.
    shards: Vec<Shard>,
    sorted_sets: Arc<[u32]>,
}

impl ShardMap {
    /// `count` shards of equal width.
    pub fn even(first_set: u32, count: u32) -> Self {
        Self { first_set, initial_count: count, after_splits: None }
    }

    /// The map after further splits; `None` if one has a wrong parent or point, reuses a set, or makes too many shards.
    pub fn with_splits(&self, new: Vec<Split>) -> Option<Self> {
        if new.is_empty() {
            return Some(self.clone());
        }
        let splits = [self.splits().to_vec(), new].concat();
        let mut shards = Self::even(self.first_set, self.initial_count).shards();
        let mut used: Set<u32> = self.initial_sets().collect();
        for split in &splits {
            let at = shards.iter().position(|shard| shard.set == split.parent)?;
            let has_room = shards.len() + split.points.len() <= SHARD_COUNT_MAX as usize;
            if split.points.is_empty() || !has_room || !SHARD_SETS.contains(&split.first_set) {
                return None;
            }

            let parent = shards.remove(at);
            let mut first_bits = parent.first_bits;
            for (child, end_bits) in
                split.points.iter().copied().chain([parent.end_bits]).enumerate()
            {
                let number = used.len() as u32;
                let set = split.first_set + child as u32;
                if first_bits >= end_bits || !used.insert(set) {
                    return None;
                }
                shards.insert(at + child, Shard { number, set, first_bits, end_bits });
                first_bits = end_bits;
            }
        }

        let sets: Set<u32> = shards.iter().map(|shard| shard.set).collect();
        let result = SplitShards { splits, shards, sorted_sets: sets.into_iter().collect() };
        Some(Self { after_splits: Some(Arc::new(result)), ..self.clone() })
    }

    /// The sets of the shards before any split.
    pub fn initial_sets(&self) -> Range<u32> {
        self.first_set..self.first_set + self.initial_count
    }

    /// The splits, oldest first.
    pub fn splits(&self) -> &[Split] {
        self.after_splits.as_ref().map_or(&[], |layout| &layout.splits)
    }

    /// The splits in the stored form: [[parent, first set, [point..]]..].
    pub fn split_fields(&self) -> Vec<(u32, u32, Vec<u32>)> {
        self.splits()
            .iter()
            .map(|split| (split.parent, split.first_set, split.points.clone()))
            .collect()
    }

    /// Whether any shard was split.
    pub fn is_split(&self) -> bool {
        self.after_splits.is_some()
    }

    /// The present number of shards.
    pub fn count(&self) -> u32 {
        self.after_splits.as_ref().map_or(self.initial_count, |layout| layout.shards.len() as u32)
    }

    /// The sets of the present shards.
    #[inline]
    pub fn sets(&self) -> Sets {
        self.after_splits
            .as_ref()
            .map_or_else(|| self.initial_sets().into(), |layout| Sets::listed(&layout.sorted_sets))
    }

    /// The present shards, in the order of their hash bits.
    pub fn shards(&self) -> Vec<Shard> {
        match &self.after_splits {
            Some(layout) => layout.shards.clone(),
            None => (0..self.initial_count).map(|number| self.initial_shard(number)).collect(),
        }
    }

    /// The shard in a set.
    pub fn shard_in(&self, set: u32) -> Option<Shard> {
        match &self.after_splits {
            Some(layout) => layout.shards.iter().find(|shard| shard.set == set).cloned(),
            None => self.sets().position_of(set).map(|number| self.initial_shard(number)),
        }
    }

    /// The number that the first child of the next split gets.
    pub fn next_number(&self) -> u32 {
        self.count() + self.splits().len() as u32
    }

    /// The set that holds these hash bits.
    #[inline]
    pub fn set_of_bits(&self, bits: u16) -> u32 {
        let bits = u32::from(bits);
        match &self.after_splits {
            Some(layout) => {
                layout.shards[layout.shards.partition_point(|shard| shard.end_bits <= bits)].set
            }
            None => self.first_set + ((bits * self.initial_count) >> 16),
        }
    }

    fn initial_shard(&self, number: u32) -> Shard {
        let first = |number: u32| (number << 16).div_ceil(self.initial_count);
        Shard {
            number,
            set: self.first_set + number,
            first_bits: first(number),
            end_bits: first(number + 1),
        }
    }
}
