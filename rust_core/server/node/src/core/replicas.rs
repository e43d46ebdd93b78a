//! Follower reads: reads of this node's replicas, whichever node leads their groups.
//!
//! Read barriers bound the staleness: every entry that was committed when a barrier was requested
//! is applied when it opens. So any number of reads with a staleness bound cost the leader one
//! barrier per bound, and no data.

use phantom_base::{GroupId, Map, Nanos, Term, mark, mutant};
use phantom_leader::work::Staleness;
use phantom_leader::{Input, Refusal};
use phantom_mvcc::RequestId;

use super::NodeCore;
use super::barriers::BarrierPurpose;

/// For each group, when its newest opened barrier was requested.
pub type BarrierTimes = Map<GroupId, Nanos>;

impl NodeCore {
    /// Lets a request read the local replica, after a barrier if the replica may be too stale.
    pub(super) fn read_replica(
        &mut self,
        now: Nanos,
        group: GroupId,
        request: RequestId,
        staleness: Staleness,
    ) {
        let Staleness { max_ns, seen } = staleness;
        let asked = self.current.get(&group).copied();
        let is_fresh_enough = max_ns.is_none_or(|max| {
            asked.is_some_and(|at| at + max > now || mutant!("read_after_an_earlier_barrier"))
        });
        let newest = self.leaders.horizon().newest_applied(group);
        let has_seen_commit =
            newest.is_some_and(|newest| newest >= seen) || mutant!("session_token_ignored");
        if is_fresh_enough && has_seen_commit {
            mark!("a_replica_is_read_without_a_question");
            self.open_replica(group, request);
        } else if max_ns == Some(0) && !mutant!("read_waits_for_a_lagging_replica") {
            let purpose = BarrierPurpose::Replica(group, request, now);
            self.barriers.ask_briefly(&mut self.replication, group, now, purpose);
            self.report_barriers();
        } else {
            self.ask_barrier(group, now, BarrierPurpose::Replica(group, request, now));
        }
    }

    /// Handles the outcome of a barrier requested at `asked`: it opened, or the group has no
    /// leader.
    pub(super) fn replica_is_current(
        &mut self,
        (group, request, asked): (GroupId, RequestId, Nanos),
        is_open: bool,
    ) {
        if is_open {
            let at = self.current.entry(group).or_default();
            *at = asked.max(*at);
            self.open_replica(group, request);
        } else {
            let refused = Input::Refused(request, Refusal::NotLeader);
            self.leaders.step(&mut self.replication, group, refused);
        }
    }

    fn open_replica(&mut self, group: GroupId, request: RequestId) {
        let horizon = self.leaders.horizon();
        // A prepared part may be a commit that its client knows of; only the leader waits for it.
        // This is asked first, because the apply worker may resolve the part at any moment.
        let has_prepared = horizon.has_prepared(group);
        let input = match horizon.newest_applied(group).filter(|_| !has_prepared) {
            Some(newest) => Input::Open(request, newest, Term(0)),
            None => Input::Refused(request, Refusal::NotLeader),
        };
        self.leaders.step(&mut self.replication, group, input);
    }
}
