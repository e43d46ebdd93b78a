//! The control plane's event queue, and the fallbacks for when it is unresponsive.
//!
//! A slow control plane must delay decisions and nothing else, so every turn checks the queue:
//!
//! - An election that the control plane leaves waiting starts without it
//!   (`FallbackActions::campaign`).
//! - If no event is taken for a long time, the control plane counts as unresponsive. The node
//!   transfers its leaderships, and sessions that wait for a decision get an error, later ones at
//!   once.
//! - The queue is bounded. A session's event beyond the bound fails, and the node keeps running.
//!
//! This module only decides, from the time that it is given. The caller acts.

use std::collections::VecDeque;

use phantom_base::{GroupId, Nanos, Random};
use phantom_session::SessionId;

use crate::traffic::Event;

/// The capacity of the event queue, which exceeds normal demand from sessions and links.
const EVENTS_MAX: usize = 1 << 16;
/// How long an election waits for the control plane. Random jitter of up to the same length is
/// added, because other nodes may be stalled too.
const ELECTION_NS: Nanos = 300_000_000;
/// How long an event may wait before the control plane counts as unresponsive.
const UNRESPONSIVE_NS: Nanos = 10_000_000_000;
/// How often leaderships regained meanwhile are transferred again.
const TRANSFER_INTERVAL_NS: Nanos = 1_000_000_000;

/// A session's event that will get no answer: the session and the event's number.
pub type UnansweredEvent = (SessionId, u64);

/// The actions to take without the control plane.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FallbackActions {
    /// Groups to campaign for.
    pub campaign: Vec<GroupId>,
    /// Whether leaderships are to be handed over.
    pub transfers_leaderships: bool,
    /// The session events that must be failed.
    pub unanswered: Vec<UnansweredEvent>,
}

#[derive(Debug)]
struct QueuedEvent {
    since: Nanos,
    /// The time from which an election starts without the control plane.
    due: Nanos,
    event: Event,
}

/// Events that the control plane has not taken.
#[derive(Debug)]
pub struct EventQueue {
    events: VecDeque<QueuedEvent>,
    /// Set while the control plane is unresponsive: the time of the next leadership transfer.
    next_transfer_at: Option<Nanos>,
    /// The earliest time at which anything is overdue, so that most turns check only this field.
    wakes_at: Nanos,
}

impl Default for EventQueue {
    fn default() -> Self {
        Self { events: VecDeque::new(), next_transfer_at: None, wakes_at: Nanos::MAX }
    }
}

impl EventQueue {
    /// Queues an event. Returns a session's event if the queue is full or the control plane is
    /// unresponsive.
    pub fn push(
        &mut self,
        event: Event,
        now: Nanos,
        random: &mut dyn Random,
    ) -> Result<(), UnansweredEvent> {
        let cannot_be_answered = self.next_transfer_at.is_some() || self.events.len() >= EVENTS_MAX;
        match event {
            Event::Session(session, number, ..) if cannot_be_answered => Err((session, number)),
            // The event recurs when those groups' timers next expire.
            Event::ElectionDue(_) if self.events.len() >= EVENTS_MAX => Ok(()),
            // The request's connection is closed at its deadline.
            Event::Http { .. } if cannot_be_answered => Ok(()),
            event => {
                let due = now + ELECTION_NS + random.below(ELECTION_NS);
                self.events.push_back(QueuedEvent { since: now, due, event });
                self.wakes_at = self.wakes_at.min(self.due_next());
                Ok(())
            }
        }
    }

    /// Takes the oldest events, which marks the control plane as responsive.
    pub fn take(&mut self, limit: usize) -> Vec<Event> {
        self.next_transfer_at = None;
        let count = self.events.len().min(limit);
        if count == self.events.len() {
            self.wakes_at = Nanos::MAX;
        }
        self.events.drain(..count).map(|waits| waits.event).collect()
    }

    /// Whether no event is queued.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Whether the control plane counts as unresponsive.
    pub fn is_unresponsive(&self) -> bool {
        self.next_transfer_at.is_some()
    }

    /// Takes the fallback actions that are due by `now`.
    pub fn overdue(&mut self, now: Nanos) -> FallbackActions {
        let mut overdue = FallbackActions::default();
        if now < self.wakes_at {
            return overdue;
        }

        // Start the elections that the control plane has not taken in time.
        for waits in &mut self.events {
            if let Event::ElectionDue(groups) = &mut waits.event
                && waits.due <= now
            {
                overdue.campaign.append(groups);
            }
        }
        self.events.retain(|waits| !is_empty_election(&waits.event));

        // A control plane that leaves an event for too long counts as unresponsive. From then on,
        // give up its session requests periodically.
        if self.next_transfer_at.is_none()
            && self.events.front().is_some_and(|w| now >= w.since + UNRESPONSIVE_NS)
        {
            self.next_transfer_at = Some(now);
        }
        if let Some(at) = &mut self.next_transfer_at
            && now >= *at
        {
            *at = now + TRANSFER_INTERVAL_NS;
            overdue.transfers_leaderships = true;
            self.events.retain(|waits| {
                let Event::Session(session, number, ..) = &waits.event else { return true };
                overdue.unanswered.push((*session, *number));
                false
            });
        }

        // Find the next deadline.
        let is_election = |waits: &&QueuedEvent| matches!(waits.event, Event::ElectionDue(_));
        let elections = self.events.iter().filter(is_election).map(|waits| waits.due);
        let gone =
            self.next_transfer_at.or_else(|| Some(self.events.front()?.since + UNRESPONSIVE_NS));
        self.wakes_at = elections.chain(gone).min().unwrap_or(Nanos::MAX);
        overdue
    }

    /// When `overdue` should be asked again at the latest.
    pub fn wakes_at(&self) -> Nanos {
        self.wakes_at
    }

    /// The earlier of the newest event's election deadline and the deadline for unresponsiveness.
    fn due_next(&self) -> Nanos {
        let gone =
            self.next_transfer_at.or_else(|| Some(self.events.front()?.since + UNRESPONSIVE_NS));
        let newest = self.events.back().filter(|w| matches!(w.event, Event::ElectionDue(_)));
        gone.into_iter().chain(newest.map(|waits| waits.due)).min().unwrap_or(Nanos::MAX)
    }
}

fn is_empty_election(event: &Event) -> bool {
    matches!(event, Event::ElectionDue(groups) if groups.is_empty())
}

#[cfg(test)]
mod tests {
    use phantom_base::SeededRandom;

    use super::*;

    const S: Nanos = 1_000_000_000;

    struct Fixture(EventQueue, SeededRandom);

    impl Fixture {
        fn new() -> Self {
            Self(EventQueue::default(), SeededRandom::new(1))
        }

        fn push(&mut self, event: Event, now: Nanos) -> Result<(), UnansweredEvent> {
            self.0.push(event, now, &mut self.1)
        }
    }

    fn election() -> Event {
        Event::ElectionDue(vec![GroupId(1), GroupId(2)])
    }

    fn session(number: u64) -> Event {
        Event::Session(number, 10 + number, "plan", Vec::new())
    }

    #[test]
    fn an_election_that_the_control_plane_does_not_take_starts_once() {
        let mut waiting = Fixture::new();
        waiting.push(election(), S).unwrap();
        assert_eq!(waiting.0.overdue(S + ELECTION_NS - 1), FallbackActions::default());
        let due = waiting.0.wakes_at();
        assert!((S + ELECTION_NS..S + 2 * ELECTION_NS).contains(&due));
        assert_eq!(waiting.0.overdue(due).campaign, [GroupId(1), GroupId(2)]);
        assert_eq!(waiting.0.overdue(due + S), FallbackActions::default());
        assert!(waiting.0.is_empty() && waiting.0.wakes_at() == Nanos::MAX);
    }

    #[test]
    fn an_election_that_the_control_plane_takes_needs_no_fallback() {
        let mut waiting = Fixture::new();
        waiting.push(election(), S).unwrap();
        assert_eq!(waiting.0.take(9), [election()]);
        assert_eq!(waiting.0.overdue(9 * S), FallbackActions::default());
    }

    #[test]
    fn events_are_taken_in_order_up_to_the_requested_count() {
        let mut waiting = Fixture::new();
        for number in 0..5 {
            waiting.push(session(number), S).unwrap();
        }
        assert_eq!(waiting.0.take(2), [session(0), session(1)]);
        assert_eq!(waiting.0.take(9), [session(2), session(3), session(4)]);
    }

    #[test]
    fn an_unresponsive_control_plane_fails_sessions_and_gives_up_leadership() {
        let mut waiting = Fixture::new();
        waiting.push(session(1), S).unwrap();
        waiting.push(Event::ClientsGone, S).unwrap();
        waiting.push(session(2), 3 * S).unwrap();
        let gone = waiting.0.wakes_at();
        assert_eq!(gone, S + UNRESPONSIVE_NS);
        assert_eq!(waiting.0.overdue(gone - 1), FallbackActions::default());
        let overdue = waiting.0.overdue(gone);
        assert_eq!(
            (overdue.transfers_leaderships, overdue.unanswered),
            (true, vec![(1, 11), (2, 12)])
        );
        assert_eq!(waiting.push(session(3), gone), Err((3, 13)), "at once from now on");
        assert!(!waiting.0.overdue(gone + 1).transfers_leaderships);
        assert!(waiting.0.overdue(gone + TRANSFER_INTERVAL_NS).transfers_leaderships, "and again");
        assert_eq!(waiting.0.take(9), [Event::ClientsGone], "nothing else was lost");
        waiting.push(session(4), gone).expect("somebody is there");
    }

    #[test]
    fn a_full_queue_refuses_sessions_and_keeps_its_events() {
        let mut waiting = Fixture::new();
        for _ in 0..EVENTS_MAX {
            waiting.push(Event::ClientsGone, S).unwrap();
        }
        assert_eq!(waiting.push(session(1), S), Err((1, 11)));
        waiting.push(election(), S).unwrap();
        waiting.push(Event::ClientsGone, S).unwrap();
        assert_eq!(waiting.0.take(usize::MAX).len(), EVENTS_MAX + 1);
    }
}
