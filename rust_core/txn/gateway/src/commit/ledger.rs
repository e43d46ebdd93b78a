//! The ledger of one commit: its participants' answers, and the steps that they permit.
//!
//! A transaction is committed exactly when every participant has prepared it. The ledger holds the
//! evidence, so a bug in the coordinator can delay a commit but cannot tear it.

use phantom_base::{GroupId, Map, Timestamp, mutant};
use phantom_leader::work::PartState;

/// Recovery keeps an outcome for this long after its commit, in milliseconds. Within that time an
/// answer of "never prepared" cannot mean "committed and forgotten".
pub const OUTCOME_KEPT_MS: u64 = 60_000;

/// The known state of one participant.
#[derive(Clone, Copy, Debug, Default)]
struct Participant {
    vote: Option<Timestamp>,
    /// The participant holds no prepared part, and never will.
    is_finished: bool,
}

/// The evidence about one transaction.
#[derive(Debug)]
pub struct Ledger {
    participants: Map<GroupId, Participant>,
    /// When the Prepare requests were sent; `None` in recovery.
    began: Option<Timestamp>,
    /// The commit timestamp, as a participant has reported it.
    committed: Option<Timestamp>,
    /// A participant holds no record and will never prepare.
    has_veto: bool,
    /// The vetoing participant cannot have committed and then forgotten the transaction.
    is_aborted: bool,
}

impl Ledger {
    /// Creates a ledger without answers. `began` is when the Prepare requests were sent; recovery
    /// passes `None`.
    pub fn new(participants: &[GroupId], began: Option<Timestamp>) -> Self {
        let participants =
            participants.iter().map(|group| (*group, Participant::default())).collect();
        Self { participants, began, committed: None, has_veto: false, is_aborted: false }
    }

    /// The participants, in ascending order.
    pub fn participants(&self) -> impl Iterator<Item = GroupId> {
        self.participants.keys().copied()
    }

    /// Whether a group takes part.
    pub fn has(&self, group: GroupId) -> bool {
        self.participants.contains_key(&group)
    }

    /// Records a participant's answer.
    pub fn note(&mut self, group: GroupId, state: PartState) {
        let participant = self.participants.get_mut(&group).expect("only participants are asked");
        match state {
            PartState::Held => {}
            PartState::Prepared(vote) => participant.vote = Some(vote),
            PartState::Committed(at) => {
                participant.is_finished = true;
                self.committed = Some(at);
            }
            PartState::Never(at) => {
                participant.is_finished = true;
                self.has_veto = true;
                let is_prompt = |began: Timestamp| at.ms() < began.ms() + OUTCOME_KEPT_MS;
                self.is_aborted |= self.began.is_some_and(is_prompt);
            }
        }
    }

    /// Records that a participant has refused its only Prepare request.
    pub fn note_refusal(&mut self, group: GroupId) {
        self.participants.get_mut(&group).expect("only participants are asked").is_finished = true;
        (self.has_veto, self.is_aborted) = (true, true);
    }

    /// The commit timestamp, once the transaction is known to be committed: the greatest vote.
    pub fn commit_timestamp(&self) -> Option<Timestamp> {
        let votes = self.participants.values().map(|participant| participant.vote);
        if mutant!("commit_with_a_vote_missing") {
            return self.committed.or(votes.max().flatten());
        }
        self.committed.or_else(|| votes.collect::<Option<Vec<_>>>()?.into_iter().max())
    }

    /// Whether prepared parts may be aborted.
    pub fn may_abort(&self) -> bool {
        self.has_veto && self.commit_timestamp().is_none()
    }

    /// Whether it is safe to report to the client that nothing was committed.
    pub fn is_aborted(&self) -> bool {
        self.is_aborted && self.may_abort()
    }

    /// Whether no participant holds a prepared part, or ever will.
    pub fn is_finished(&self) -> bool {
        self.participants.values().all(|participant| participant.is_finished)
    }

    /// Whether the outcomes may be dropped: no participant can still need to ask for them.
    pub fn may_forget(&self, now: Timestamp) -> bool {
        let Some(commit) = self.commit_timestamp() else { return false };

        let is_old = now.ms() >= commit.ms() + OUTCOME_KEPT_MS;
        self.is_finished() && (self.began.is_some() || is_old) || mutant!("forget_too_early")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: GroupId = GroupId(3);
    const B: GroupId = GroupId(4);

    fn at(ms: u64) -> Timestamp {
        Timestamp::from_ms(ms)
    }

    #[test]
    fn a_commit_needs_every_vote_and_takes_the_greatest() {
        let mut ledger = Ledger::new(&[A, B], Some(at(1)));
        ledger.note(A, PartState::Prepared(at(9)));
        assert_eq!((ledger.commit_timestamp(), ledger.may_abort()), (None, false));
        ledger.note(B, PartState::Prepared(at(5)));
        assert_eq!((ledger.commit_timestamp(), ledger.may_abort()), (Some(at(9)), false));
    }

    #[test]
    fn an_outcome_is_kept_while_a_participant_is_prepared() {
        let mut ledger = Ledger::new(&[A, B], Some(at(1)));
        ledger.note(A, PartState::Committed(at(9)));
        ledger.note(B, PartState::Prepared(at(5)));
        assert!(!ledger.may_forget(at(10)));
        ledger.note(B, PartState::Committed(at(9)));
        assert!(ledger.may_forget(at(10)));
    }

    #[test]
    fn recovery_keeps_an_outcome_for_a_minute() {
        let mut ledger = Ledger::new(&[A, B], None);
        ledger.note(A, PartState::Committed(at(9)));
        ledger.note(B, PartState::Never(at(20)));
        assert!(!ledger.may_abort());
        assert!(!ledger.may_forget(at(8 + OUTCOME_KEPT_MS)));
        assert!(ledger.may_forget(at(9 + OUTCOME_KEPT_MS)));
    }

    #[test]
    fn a_late_never_does_not_prove_an_abort_to_the_client() {
        for (answered, is_aborted) in [(2, true), (1 + OUTCOME_KEPT_MS, false)] {
            let mut ledger = Ledger::new(&[A, B], Some(at(1)));
            ledger.note(A, PartState::Never(at(answered)));
            assert_eq!((ledger.may_abort(), ledger.is_aborted()), (true, is_aborted));
        }
    }
}
