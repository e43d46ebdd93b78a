//! The linearizability checker for one register: could a single register have given the answers
//! that the clients received?
//!
//! A history is a list of calls with their start and end times. It is linearizable if each answered
//! call can be given a point between its start and end such that one register, called in that
//! order, gives the same answers. An unanswered call may take effect at any time after its start,
//! or never.
//!
//! The search is Wing and Gong's (Testing and Verifying Concurrent Objects, 1993): place next a
//! call that began before any other had ended, if its answer fits; then continue with the rest, or
//! backtrack. Following Lowe (Testing for linearizability, 2017), each set of placed calls with the
//! same value is visited once. A call that fits and reported no change is placed next without
//! trying others, because if it fits anywhere else, it also fits here.
//!
//! The checker knows no nodes, statements or other registers: a history of many registers is
//! linearizable if the history of each is.

use phantom_base::Set;

/// A search that visits this many states gives up, which fails the test.
const STATES_MAX: usize = 2_000_000;

/// The value of a register; `None` if it does not exist.
pub type Value = Option<u64>;

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    Read,
    /// Creates the register, if it does not exist.
    Make(u64),
    /// Changes the register, if it exists.
    Write(u64),
    /// Changes it from one value to another.
    Swap(u64, u64),
    /// Removes the register, if it exists.
    Remove,
    /// Removes it, if it has this value.
    Take(u64),
}

/// The answer that the client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    Value(Value),
    /// Whether the call took effect.
    Done(bool),
}

/// A call; its times are any numbers that grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    pub call: Call,
    pub began: u64,
    /// `None` if the outcome is unknown.
    pub ended: Option<(u64, Response)>,
}

/// Applies a call to a register, and returns the answer and the new value.
fn ask(value: Value, call: Call) -> (Response, Value) {
    let change = |does: bool, to: Value| (Response::Done(does), if does { to } else { value });
    match call {
        Call::Read => (Response::Value(value), value),
        Call::Make(new) => change(value.is_none(), Some(new)),
        Call::Write(new) => change(value.is_some(), Some(new)),
        Call::Swap(old, new) => change(value == Some(old), Some(new)),
        Call::Remove => change(value.is_some(), None),
        Call::Take(old) => change(value == Some(old), None),
    }
}

/// The calls that have been placed in the order, one bit each.
type Placed = Vec<u64>;

fn has(placed: &Placed, at: usize) -> bool {
    placed[at / 64] >> (at % 64) & 1 == 1
}

/// The calls that can be placed next, each with the resulting value. If a call fits and changes
/// nothing, only that call is returned.
fn next(events: &[Event], placed: &Placed, value: Value) -> Vec<(usize, Value)> {
    let open = || events.iter().enumerate().filter(|(at, _)| !has(placed, *at));
    let end = |event: &Event| event.ended.map_or(u64::MAX, |(at, _)| at);
    let first_end = open().map(|(_, event)| end(event)).min().unwrap_or(u64::MAX);
    let mut found = Vec::new();
    for (at, event) in open().filter(|(_, event)| event.began < first_end) {
        let (response, then) = ask(value, event.call);
        match event.ended {
            Some((_, recorded)) if recorded != response => {}
            Some((_, Response::Value(_) | Response::Done(false))) => return vec![(at, then)],
            // An unanswered call need not take effect, so skip it where it changes nothing.
            None if then == value => {}
            _ => found.push((at, then)),
        }
    }
    // The last candidate is tried first: answered calls must be placed, starting with the earliest
    // end.
    found.sort_by_key(|(at, _)| std::cmp::Reverse(end(&events[*at])));
    found
}

/// Whether a register that does not exist initially explains the whole history.
pub fn is_linearizable(events: &[Event]) -> bool {
    let is_explained = |placed: &Placed| {
        events.iter().enumerate().all(|(at, event)| event.ended.is_none() || has(placed, at))
    };
    let mut seen = Set::new();
    let mut open = vec![(vec![0; events.len().div_ceil(64)], None)];
    while let Some((placed, value)) = open.pop() {
        if is_explained(&placed) {
            return true;
        }
        for (at, then) in next(events, &placed, value) {
            let mut with = placed.clone();
            with[at / 64] |= 1 << (at % 64);
            if seen.insert((with.clone(), then)) {
                open.push((with, then));
            }
        }
        assert!(seen.len() < STATES_MAX, "inconclusive: {events:#?}");
    }
    false
}

/// The shortest prefix of a history that is not linearizable.
pub fn first_wrong(events: &[Event]) -> Option<Vec<Event>> {
    if is_linearizable(events) {
        return None;
    }
    let until = |end: u64| -> Vec<Event> {
        let began = events.iter().filter(|event| event.began <= end);
        began
            .map(|event| Event { ended: event.ended.filter(|(at, _)| *at <= end), ..*event })
            .collect()
    };
    let mut ends: Vec<u64> =
        events.iter().filter_map(|event| event.ended).map(|(at, _)| at).collect();
    ends.sort_unstable();
    ends.into_iter().map(until).find(|beginning| !is_linearizable(beginning))
}

mod tests {
    use phantom_base::{Random, SeededRandom};

    use super::*;

    const DONE: Response = Response::Done(true);

    fn completed(call: Call, began: u64, ended: u64, response: Response) -> Event {
        Event { call, began, ended: Some((ended, response)) }
    }

    fn read(began: u64, ended: u64, value: u64) -> Event {
        completed(Call::Read, began, ended, Response::Value(Some(value)))
    }

    fn unknown(call: Call, began: u64) -> Event {
        Event { call, began, ended: None }
    }

    #[test]
    fn each_planted_anomaly_is_found() {
        let made = completed(Call::Make(1), 1, 2, DONE);
        let written = completed(Call::Write(2), 3, 4, DONE);
        let histories: [(&str, Vec<Event>); 9] = [
            ("a stale read", vec![made, written, read(5, 6, 1)]),
            ("a read of nothing", vec![made, completed(Call::Read, 3, 4, Response::Value(None))]),
            (
                "a lost update",
                vec![
                    made,
                    completed(Call::Swap(1, 2), 3, 6, DONE),
                    completed(Call::Swap(1, 3), 4, 5, DONE),
                ],
            ),
            (
                "a lost write",
                vec![made, written, completed(Call::Swap(2, 3), 5, 6, Response::Done(false))],
            ),
            ("a value from nowhere", vec![made, read(3, 4, 9)]),
            (
                "a write that is seen, unseen, and seen again",
                vec![made, unknown(Call::Write(2), 3), read(4, 5, 2), read(6, 7, 1), read(8, 9, 2)],
            ),
            (
                "a read of the future",
                vec![made, read(3, 4, 2), completed(Call::Write(2), 5, 6, DONE)],
            ),
            (
                "two that read in other orders",
                vec![made, completed(Call::Write(2), 3, 9, DONE), read(4, 5, 2), read(6, 7, 1)],
            ),
            (
                "one that was removed and is there",
                vec![made, completed(Call::Remove, 3, 4, DONE), read(5, 6, 1)],
            ),
        ];
        for (anomaly, events) in histories {
            assert!(!is_linearizable(&events), "{anomaly}");
            assert_eq!(first_wrong(&events).map(|prefix| prefix.len() <= events.len()), Some(true));
        }
    }

    #[test]
    fn concurrent_and_unanswered_calls_may_take_effect_in_any_order() {
        let made = completed(Call::Make(1), 1, 2, DONE);
        let writing = completed(Call::Write(2), 3, 9, DONE);
        assert!(is_linearizable(&[made, writing, read(4, 5, 1), read(6, 7, 2)]));
        let lost = unknown(Call::Write(2), 3);
        assert!(is_linearizable(&[made, lost, read(4, 5, 1), read(6, 7, 1)]));
        assert!(is_linearizable(&[made, lost, read(4, 5, 1), read(60, 70, 2)]));
        // Two unanswered calls, one of which explains the read.
        let removed = unknown(Call::Remove, 3);
        let again = completed(Call::Make(5), 4, 5, DONE);
        assert!(is_linearizable(&[made, lost, removed, again, read(6, 7, 5)]));
    }

    fn any_call(random: &mut SeededRandom, values: u64) -> Call {
        let mut value = || 1 + random.below(values);
        let (a, b) = (value(), value());
        match random.below(9) {
            0..=2 => Call::Read,
            3 | 4 => Call::Make(a),
            5 => Call::Write(a),
            6 => Call::Swap(a, b),
            7 => Call::Remove,
            _ => Call::Take(a),
        }
    }

    /// A history of a correct register: each call takes effect between its start and end.
    fn true_history(random: &mut SeededRandom, calls: u64, values: u64) -> Vec<Event> {
        let mut moments: Vec<(u64, Event)> = Vec::new();
        for n in 0..calls {
            let (moment, spread) = (1_000 + 100 * n, 1 + random.below(400));
            let began = moment - random.below(spread) - 1;
            let end = moment + random.below(spread) + 1;
            let ended = (!random.one_in(8)).then_some((end, DONE));
            moments.push((moment, Event { call: any_call(random, values), began, ended }));
        }
        let mut value = None;
        for (_, event) in &mut moments {
            // An unanswered call may not have taken effect.
            if event.ended.is_some() || random.one_in(2) {
                let (response, then) = ask(value, event.call);
                value = then;
                event.ended = event.ended.map(|(end, _)| (end, response));
            }
        }
        moments.into_iter().map(|(_, event)| event).collect()
    }

    #[test]
    fn histories_of_a_correct_register_are_accepted() {
        for seed in 0..2_000 {
            let mut random = SeededRandom::new(seed);
            let events = true_history(&mut random, 60, 1_000);
            assert!(is_linearizable(&events), "seed {seed}: {events:#?}");
        }
    }

    /// Whether some order of some of the calls explains the answers: every order is tried.
    fn is_explained(events: &[Event], placed: &mut Vec<usize>, value: Value) -> bool {
        let open: Vec<usize> = (0..events.len()).filter(|at| !placed.contains(at)).collect();
        if open.iter().all(|at| events[*at].ended.is_none()) {
            return true;
        }
        open.iter().any(|at| {
            let event = events[*at];
            let comes_late = open
                .iter()
                .any(|other| events[*other].ended.is_some_and(|(end, _)| end <= event.began));
            let (response, then) = ask(value, event.call);
            if comes_late || event.ended.is_some_and(|(_, recorded)| recorded != response) {
                return false;
            }
            placed.push(*at);
            let found = is_explained(events, placed, then);
            placed.pop();
            found
        })
    }

    #[test]
    fn the_search_agrees_with_brute_force_on_short_histories() {
        let mut judged = [0; 2];
        for seed in 0..4_000 {
            let mut random = SeededRandom::new(seed);
            let mut events = true_history(&mut random, 6, 3);
            // Alter one answer.
            let at = random.below(6) as usize;
            if let Some((_, response)) = &mut events[at].ended {
                *response = match *response {
                    Response::Done(succeeded) => Response::Done(!succeeded),
                    Response::Value(_) => Response::Value(Some(1 + random.below(3))),
                };
            }
            let expected = is_explained(&events, &mut Vec::new(), None);
            assert_eq!(is_linearizable(&events), expected, "seed {seed}: {events:#?}");
            judged[usize::from(expected)] += 1;
        }
        assert!(judged.iter().all(|count| *count > 500), "{judged:?}");
    }
}
