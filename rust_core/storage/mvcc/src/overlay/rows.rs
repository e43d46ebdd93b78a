//! The ordered map of a write buffer, whose clones share their rows.
//!
//! A persistent tree allocates several times for each insert. A load's rows arrive sorted, and usually
//! nothing follows them. So ascending keys are appended to a vector, which any other change moves into the tree.

use std::ops::Bound;

use phantom_base::sync::Arc;
use phantom_lsm::Direction;
use rpds::RedBlackTreeMapSync;

use super::BufferedRow;

/// The vector begins once the tree has this many rows, so that small transactions never need it.
const TAIL_AFTER_ROWS: usize = 32;

type Row = (Vec<u8>, BufferedRow);

#[derive(Clone, Debug, Default)]
pub struct Rows {
    tree: RedBlackTreeMapSync<Vec<u8>, BufferedRow>,
    /// Sorted rows beyond those of the tree.
    tail: Option<Arc<Vec<Row>>>,
}

fn pairs(rows: &[Row]) -> impl DoubleEndedIterator<Item = (&Vec<u8>, &BufferedRow)> {
    rows.iter().map(|(key, own)| (key, own))
}

impl Rows {
    fn tail(&self) -> &[Row] {
        self.tail.as_deref().map_or(&[], Vec::as_slice)
    }

    pub fn len(&self) -> usize {
        self.tree.size() + self.tail().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, key: &[u8]) -> Option<&BufferedRow> {
        self.get_key_value(key).map(|(_, own)| own)
    }

    pub fn get_key_value(&self, key: &[u8]) -> Option<(&Vec<u8>, &BufferedRow)> {
        let tail = self.tail();
        if tail.last().is_some_and(|(last, _)| **last < *key) {
            return None;
        }
        match tail.binary_search_by(|(other, _)| other.as_slice().cmp(key)) {
            Ok(at) => tail.get(at).map(|(key, own)| (key, own)),
            Err(_) => self.tree.get_key_value(key),
        }
    }

    pub fn insert(&mut self, key: Vec<u8>, own: BufferedRow) {
        if let Some(tail) = self.tail.as_mut().and_then(Arc::get_mut)
            && tail.last().is_some_and(|(last, _)| *last < key)
        {
            tail.push((key, own));
        } else if self.len() == TAIL_AFTER_ROWS
            && self.tree.last().is_some_and(|(last, _)| *last < key)
        {
            self.tail = Some(Arc::new(vec![(key, own)]));
        } else {
            self.whole_tree().insert_mut(key, own);
        }
    }

    pub fn remove(&mut self, key: &[u8]) {
        self.whole_tree().remove_mut(key);
    }

    /// Moves the tail into the tree.
    fn whole_tree(&mut self) -> &mut RedBlackTreeMapSync<Vec<u8>, BufferedRow> {
        for (key, own) in self.tail.take().into_iter().flat_map(Arc::unwrap_or_clone) {
            self.tree.insert_mut(key, own);
        }
        &mut self.tree
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Vec<u8>, &BufferedRow)> {
        self.tree.iter().chain(pairs(self.tail()))
    }

    /// The rows in `start..end`, where `start` is the lower key.
    pub fn range<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> impl Iterator<Item = (&'a Vec<u8>, &'a BufferedRow)> + use<'a> {
        let tail = self.tail_between(Bound::Included(start), end);
        self.tree.range(start.to_vec()..end.to_vec()).chain(pairs(tail))
    }

    /// The row of such a range that a scan meets first.
    pub fn first(
        &self,
        direction: Direction,
        from: Bound<&[u8]>,
        end: &[u8],
    ) -> Option<(&Vec<u8>, &BufferedRow)> {
        let tree = self.tree.range::<[u8], _>((from, Bound::Excluded(end)));
        let mut rows = tree.chain(pairs(self.tail_between(from, end)));
        match direction {
            Direction::Forward => rows.next(),
            Direction::Backward => rows.next_back(),
        }
    }

    fn tail_between(&self, from: Bound<&[u8]>, end: &[u8]) -> &[Row] {
        let tail = self.tail();
        let start = tail.partition_point(|(key, _)| match from {
            Bound::Included(start) => **key < *start,
            Bound::Excluded(start) => **key <= *start,
            Bound::Unbounded => false,
        });
        tail.get(start..tail.partition_point(|(key, _)| **key < *end)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Map, Random, SeededRandom, Timestamp};

    use super::*;

    #[test]
    fn rows_and_their_clones_agree_with_a_map() {
        for seed in 0..200 {
            let mut random = SeededRandom::new(seed);
            let mut rows = Rows::default();
            let mut model = Map::new();
            let mut states = Vec::new();
            for step in 0..100_u8 {
                let choice = random.below(150);
                let key = vec![if choice < 2 { random.below(200) as u8 } else { 2 * step }];
                let own = BufferedRow { row: None, seen: Timestamp(step.into()) };
                if choice == 0 {
                    rows.remove(&key);
                    model.remove(&key);
                } else {
                    rows.insert(key.clone(), own.clone());
                    model.insert(key, own);
                }
                if choice == 2 || step == 99 {
                    states.push((rows.clone(), model.clone()));
                }
            }

            for (rows, model) in states {
                assert!(rows.len() == model.len() && rows.iter().eq(&model));
                for at in 0..200 {
                    let [start, end] = [vec![at], vec![at + 1 + random.below(9) as u8]];
                    let within = model.range(start.clone()..end.clone());
                    assert_eq!(rows.get(&start), model.get(&start));
                    assert!(rows.range(&start, &end).eq(within.clone()));
                    let first = |direction| rows.first(direction, Bound::Excluded(&start), &end);
                    let mut beyond = within.filter(|(key, _)| **key != start);
                    assert_eq!(first(Direction::Forward), beyond.clone().next());
                    assert_eq!(first(Direction::Backward), beyond.next_back());
                }
            }
        }
    }
}
