//! Release levels. Each release has one, and all that it adds to files, messages and SQL needs that level on all members.
//!
//! A node announces its level in the feature word of the handshake, which earlier releases already store and relay. The
//! level is written in unary, so the AND of two words has the lower level, and their OR has the higher one.

/// The positions in the feature word of level 1, level 2, and so on. Every peer sets all other bits.
const POSITIONS: [u8; 16] = [60, 61, 62, 63, 22, 23, 25, 29, 30, 31, 33, 34, 35, 36, 40, 43];

/// The number of a release, counted from 0.2.0, which has level 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReleaseLevel(pub usize);

impl ReleaseLevel {
    /// The level of this build.
    pub const CURRENT: Self = Self(2);
    /// The highest level that a feature word can hold.
    pub const MAX: Self = Self(POSITIONS.len());

    /// The feature word that announces or requires this level.
    pub const fn bits(self) -> u64 {
        match self.0 {
            0 => 0,
            level => 1 << POSITIONS[level - 1] | Self(level - 1).bits(),
        }
    }

    /// The highest level in a feature word.
    pub fn of(features: u64) -> Self {
        let highest = POSITIONS.iter().rposition(|position| features >> position & 1 == 1);
        Self(highest.map_or(0, |at| at + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_share_the_lower_level_and_a_statement_needs_the_higher_one() {
        let levels = || (0..=ReleaseLevel::MAX.0).map(ReleaseLevel);
        let features = !ReleaseLevel::MAX.bits();
        for a in levels() {
            for b in levels() {
                assert_eq!(ReleaseLevel::of(features | a.bits() & b.bits()), a.min(b));
                assert_eq!(ReleaseLevel::of(features | a.bits() | b.bits()), a.max(b));
                assert_eq!(a.bits() & !b.bits() == 0, a <= b);
            }
        }
    }
}
