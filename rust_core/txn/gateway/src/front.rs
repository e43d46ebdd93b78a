//! The identity of a *front*: one set of sessions with its gateway. A node has one on the core's
//! thread, and one on each session thread.
//!
//! Fronts number their sessions, flows, jobs and commits from disjoint sequences, so a reply finds
//! its front by the number alone, and peers need not know of fronts.

/// One of a node's fronts. The default is the only front of a node without session threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrontId {
    index: u8,
    /// The bits of a number that name its front.
    mask: u8,
}

impl FrontId {
    /// The fronts of a node with this many session threads. The first is on the core's thread.
    pub fn all(session_threads: u8) -> impl Iterator<Item = Self> {
        let mask = u8::MAX.checked_shr(session_threads.leading_zeros()).unwrap_or(0);
        (0..=session_threads).map(move |index| Self { index, mask })
    }

    /// The front's place in `all`.
    #[inline]
    pub fn index(self) -> usize {
        self.index.into()
    }

    /// The `count`-th number of the front's sequence.
    #[inline]
    pub fn number(self, count: u64) -> u64 {
        count * self.stride() + u64::from(self.index)
    }

    /// The inverse of `number`.
    #[inline]
    pub fn count_of(self, number: u64) -> u64 {
        number / self.stride()
    }

    /// Returns `next`, and advances it to the following number of the sequence.
    #[inline]
    pub fn take(self, next: &mut u64) -> u64 {
        std::mem::replace(next, *next + self.stride())
    }

    /// The index of the front, on the same node, to which a number or its low bits belong.
    #[inline]
    pub fn owner_of(self, number: u64) -> usize {
        (number & u64::from(self.mask)) as usize
    }

    fn stride(self) -> u64 {
        u64::from(self.mask) + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_names_its_front() {
        for threads in [0, 1, 2, 3, 4, 64, u8::MAX] {
            for front in FrontId::all(threads) {
                let mut next = front.number(1);
                for count in 1..5 {
                    let number = front.take(&mut next);
                    assert_eq!(
                        (front.owner_of(number), front.count_of(number)),
                        (front.index(), count)
                    );
                }
            }
        }
        assert_eq!(FrontId::all(0).map(|front| front.number(7)).collect::<Vec<_>>(), [7]);
    }
}
