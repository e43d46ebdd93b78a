//! The feature word, with which nodes announce their release to each other.
//!
//! Of its 64 bits, 16 hold the release level. Each of the other 48 is a capability of a release before levels. Every peer
//! has all of those, so a new capability needs `ReleaseLevel::CURRENT`.

use phantom_base::release::ReleaseLevel;

/// The feature word of this release, which is sent in every handshake. An addition is used only after all members have
/// announced its level.
pub const FEATURES: u64 = CAPABILITIES | ReleaseLevel::CURRENT.bits();

/// The feature word of the previous release. The control plane refuses a peer that lacks any of its bits.
pub const REQUIRED_FEATURES: u64 = CAPABILITIES | ReleaseLevel(1).bits();

/// The capabilities of the releases before levels. The previous release still checks them one by one.
const CAPABILITIES: u64 = !ReleaseLevel::MAX.bits();
