//! Takes the parts of a round to their leaders: one at a time for each group, and groups side by side.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map};
use phantom_gateway::{Round, RoundPart, SpanResult};
use phantom_leader::work::{
    Apply, ApplyAction, FlowId, ShardWork, UncommittedResult, Verdict, Work,
};
use phantom_mvcc::{BufferedRow, Mode, SortedKeys};

use crate::jobs::writes::empty;
use crate::jobs::{Flows, Query};

/// No further part is sent while this much is in flight, so that a round does not fill the links.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;

/// A round that is being written.
pub struct Writing {
    round: Round,
    then: ApplyAction,
    /// The size of each group's part in flight.
    in_flight: Map<GroupId, usize>,
    first_flow: FlowId,
    kept: Vec<(GroupId, UncommittedResult)>,
    is_refused: bool,
}

impl Writing {
    /// Starts a round. Its rows stay in the write buffer if the transaction is still small with them.
    pub fn new(mut round: Round, query: &Query, flows: &Flows<'_, '_>) -> Self {
        let mut groups =
            query.caller.transaction.iter().flat_map(|transaction| transaction.groups.values());
        let is_large = groups.any(|written| !written.intents.is_empty())
            || query.written_bytes() + round.buffered_bytes > flows.context.node.intents_from_bytes;
        if let Some(held) = query.caller.held {
            // That group's leader verifies the session's advisory locks with each request.
            round.parts.entry(held.group).or_insert_with(|| [RoundPart::default()].into());
        }
        Self {
            round,
            then: if is_large { ApplyAction::WriteIntents } else { ApplyAction::Keep },
            in_flight: Map::new(),
            first_flow: flows.next_flow(),
            kept: Vec::new(),
            is_refused: false,
        }
    }

    /// Sends the next parts. Returns whether any is in flight.
    pub fn send(&mut self, query: &Query, flows: &mut Flows<'_, '_>) -> bool {
        for (group, parts) in &mut self.round.parts {
            if self.is_refused || self.in_flight.values().sum::<usize>() >= IN_FLIGHT_BYTES_MAX {
                break;
            }
            let is_idle = !self.in_flight.contains_key(group);
            let Some(part) = is_idle.then(|| parts.pop_front()).flatten() else { continue };
            let apply = apply_of(part, empty(&query.planned.tables, *group, self.then));
            self.in_flight.insert(*group, apply.size_bytes());
            flows.send_part(*group, Work::Shard(ShardWork::Apply(Arc::new(apply), true)));
        }
        !self.in_flight.is_empty()
    }

    /// Takes a leader's answer; `None` is an error that the ordinary INSERT can recover from.
    pub fn answered(&mut self, group: GroupId, kept: Option<UncommittedResult>) {
        self.in_flight.remove(&group);
        match kept.filter(|kept| Verdict::of(kept.count) == Verdict::Applied) {
            Some(kept) => self.kept.push((group, kept)),
            None => self.is_refused = true,
        }
    }

    /// Ends the round once no part is in flight. If a leader has refused one, undoes all and returns `None`.
    pub fn finish(self, flows: &mut Flows<'_, '_>) -> Option<SpanResult> {
        if self.is_refused {
            flows.undo(self.first_flow);
            return None;
        }
        flows.report_sequences(self.round.last_values);
        Some(SpanResult { count: self.round.count, accepted_writes: self.kept })
    }
}

/// Adds a part to a request that has only its tables.
fn apply_of(RoundPart { rows, parents }: RoundPart, mut apply: Apply) -> Apply {
    (apply.needs_locks, apply.locks) = (!parents.is_empty(), parents);
    if apply.then == ApplyAction::Keep {
        // Buffered rows need locks until the commit.
        apply.writes.extend(rows.iter().map(|new| {
            (
                new.key.to_vec(),
                BufferedRow { row: Some(new.row.into()), seen: new.seen() },
                Mode::Update,
            )
        }));
    } else if rows.count() > 0 {
        apply.inserts = Some(Arc::new(rows));
    }
    apply
}
