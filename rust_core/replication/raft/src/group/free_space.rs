//! Replication when disks are full: which members get entries, and which proposals are accepted.
//!
//! Each heartbeat answer reports whether the member's free space is below its reserve. Such a
//! member is *spared*: it gets no entries while a responsive majority has enough space, and catches
//! up from the log later. Without such a majority, only entries that free space are accepted, and
//! existing entries go to all members. The reserve is large enough for them, and a term's first
//! entry must commit before any read.

use phantom_base::mutant;

use super::{Context, Group, Role};
use crate::progress::{Progress, ProgressState};
use crate::{Entries, FreeSpace};

impl Group {
    /// The other voters that are in contact, and are not known to be low on space.
    pub(super) fn voters_with_space<'a>(
        &'a self,
        cx: &Context<'_>,
    ) -> impl Iterator<Item = &'a Progress> + use<'a> {
        self.responsive_voters(cx).filter(|f| !f.is_short_of_space())
    }

    /// The other voters that have been in contact within an election timeout.
    fn responsive_voters<'a>(
        &'a self,
        cx: &Context<'_>,
    ) -> impl Iterator<Item = &'a Progress> + use<'a> {
        let (now, limits) = (cx.now, *cx.limits);
        let counts = |f: &Progress| f.is_voter || mutant!("learner_stands_in_for_a_voter");
        self.followers().iter().filter(move |f| counts(f) && f.is_heard(now, &limits))
    }

    /// Whether a responsive member has not yet reported its free space in this term. This lasts a
    /// round trip after an election, or an election timeout if the member is silent.
    pub fn awaits_space(&self, cx: &Context<'_>) -> bool {
        self.responsive_voters(cx).any(|f| f.free_space.is_none())
    }

    /// Whether entries can commit without the members that are low on space. The leader always
    /// counts, because its log already holds them.
    pub(super) fn can_skip_full_members(&self, cx: &Context<'_>) -> bool {
        1 + self.voters_with_space(cx).count() >= self.quorum()
    }

    /// Whether this node and a majority have space for proposals. Silence alone does not make a
    /// majority full.
    pub(super) fn has_space(&self, cx: &Context<'_>) -> bool {
        let Role::Leader(leader) = &self.role else { return true };
        let any_is_short = leader.followers.iter().any(|f| f.is_voter && f.is_short_of_space());
        cx.free_space == FreeSpace::Enough && (!any_is_short || self.can_skip_full_members(cx))
    }

    /// Whether an entry that frees space fits into the reserves of this node and of a majority. A
    /// spared member does not count, because the entries that it missed would have to fit too.
    pub(super) fn has_reserve(&self, cx: &Context<'_>) -> bool {
        let has_room = |f: &&Progress| match f.free_space {
            Some(FreeSpace::Enough) => true,
            Some(FreeSpace::Short) => f.matched >= self.commit,
            Some(FreeSpace::Scarce | FreeSpace::None) | None => false,
        };
        let voters_with_room = 1 + self.responsive_voters(cx).filter(has_room).count();
        cx.free_space >= FreeSpace::Short && voters_with_room >= self.quorum()
    }

    /// Probes a member that is low on space, so that it learns the commit index for its entries. If
    /// the quorum needs it, it gets one append at a time, since it may drop them.
    pub(super) fn send_to_full_member(
        &self,
        follower: &mut Progress,
        is_needed: bool,
        entries: &dyn Entries,
        cx: &mut Context<'_>,
    ) {
        match &follower.state {
            ProgressState::Probe { .. } => drop(self.send_append(follower, None, cx)),
            ProgressState::Replicate(window) if is_needed && window.last().is_none() => {
                self.send_append(follower, Some(entries), cx);
            }
            ProgressState::Replicate(_) | ProgressState::TooFarBehind => {}
        }
    }

    pub fn has_transfer_target(&self, cx: &Context<'_>) -> bool {
        self.voters_with_space(cx).any(|f| matches!(f.state, ProgressState::Replicate(_)))
    }

    pub fn has_successor(&self, cx: &Context<'_>) -> bool {
        self.voters_with_space(cx).any(|f| f.state != ProgressState::TooFarBehind)
    }

    pub fn may_hand_over(&self, cx: &Context<'_>) -> bool {
        let last = self.log.last();
        self.commit == last
            && self.applied == last
            && self.voters_with_space(cx).any(|f| f.matched == last)
    }
}
