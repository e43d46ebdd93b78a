//! Decides whether the reactor busy-polls briefly before it sleeps.
//!
//! A synchronous client sends its next request microseconds after a response. Waking a thread takes
//! longer, especially on a virtual machine whose host has halted the processor. So the reactor
//! keeps polling after a response, as long as requests arrive that quickly. The first late request
//! wastes one polling period, and later ones nothing. Waits for disks and peers are too long for
//! polling.
//!
//! KVM's `halt_poll_ns` and Seastar's `--idle-poll-time-us` use the same idea.

use phantom_base::Nanos;

/// Remembers whether the last request arrived within the polling period.
#[derive(Debug, Default)]
pub struct IdlePoll {
    pays: bool,
}

impl IdlePoll {
    /// The length of the polling period.
    pub const AT_MOST_NS: Nanos = 50_000;

    /// Whether polling is likely to pay off.
    pub fn pays(&self) -> bool {
        self.pays
    }

    /// Records the delay from a response to the next event, whether the thread polled or slept.
    pub fn heard_after(&mut self, ns: Nanos) {
        self.pays = ns < Self::AT_MOST_NS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_request_stops_polling_and_a_prompt_one_resumes_it() {
        let mut idle = IdlePoll::default();
        assert!(!idle.pays(), "nobody has asked yet");
        for (after, pays) in [(10_000, true), (IdlePoll::AT_MOST_NS, false), (49_999, true)] {
            idle.heard_after(after);
            assert_eq!(idle.pays(), pays, "{after} ns");
        }
    }
}
