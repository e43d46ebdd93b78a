//! The causes of elections, which an operator needs first when leaders change.

/// Why a replica began to campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionCause {
    /// No message from a leader arrived within an election timeout.
    Silence,
    /// This node withdrew its support from the leader's node, and the leader was silent
    /// too.
    SupportWithdrawn,
    /// The leader transferred leadership to this replica.
    Handover,
    /// The leader announced that it stepped down.
    Resignation,
    /// An election was due, and the control plane did not respond in time to start it.
    Alone,
}

/// How many campaigns were begun, by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Elections([u64; 5]);

impl ElectionCause {
    fn counter_index(self) -> usize {
        self as usize
    }
}

impl Elections {
    pub(crate) fn count(&mut self, cause: ElectionCause) {
        *self.0.get_mut(cause.counter_index()).expect("each cause has a counter") += 1;
    }

    /// The number of campaigns with that cause.
    pub fn by(&self, cause: ElectionCause) -> u64 {
        self.0.get(cause.counter_index()).copied().expect("each cause has a counter")
    }
}
