//! A node's handling of membership changes outside its machine: creating and dropping its replica,
//! and copying another replica's applied entries as a snapshot.

use phantom_base::{LogIndex, NodeId};
use phantom_raft::{Entries, GroupStatus, Members, Position, Refused, Step};
use phantom_sim::Simulation;

use crate::cluster::{Cluster, GROUP, index_of};

impl Cluster {
    pub fn status(&self, n: u32) -> Option<GroupStatus> {
        self.machines.nodes[index_of(n)].up.as_ref()?.status(GROUP)
    }

    /// Changes the list at `expected`, by default the one in force at `n`.
    pub fn change(
        &mut self,
        n: u32,
        (step, node): (Step, u32),
        expected: Option<LogIndex>,
    ) -> Result<(), Refused> {
        let expected =
            expected.or(self.status(n).map(|status| status.list.index)).unwrap_or_default();
        let now = self.now();
        self.machine(n).change_members(now, GROUP, expected, (step, NodeId(node))).map(drop)
    }

    /// Makes or drops a running node's replica to match a committed list; returns whether it did.
    pub fn follow(&mut self, n: u32, members: &Members) -> bool {
        let node = self.node(n);
        let own = node.replica.as_ref().and_then(|list| list.on(node.id));
        let listed = members.on(node.id).filter(|member| member.replica > node.last_replica);
        if listed.is_none() && !own.is_some_and(|own| members.has_removed(own.replica)) {
            return false;
        }
        node.last_replica = listed.map_or(node.last_replica, |member| member.replica);
        node.replica = listed.map(|_| members.clone());
        node.flushed = 0;
        node.log.drop_group();
        self.machines.nodes[index_of(n)].up = None;
        self.start(index_of(n));
        true
    }

    /// Installs the applied entries of `from` on `to`, whose installation has begun.
    pub fn snapshot(&mut self, from: u32, to: u32) -> Result<(), Refused> {
        self.sync(to);
        let (now, wanted) = (self.now(), self.status(to).ok_or(Refused::NoGroup)?);
        if !wanted.is_installing {
            return Err(Refused::NeedsNoSnapshot);
        }
        let offered = self.machine(from).offer_snapshot(now, GROUP, wanted.term, wanted.committed);
        self.pump(from);
        offered?;
        let sender = self.status(from).expect("it has made an offer");
        let term = self.node(from).log.term_at(GROUP, sender.applied).unwrap_or_default();
        let at = (sender.term, Position { index: sender.applied, term });
        self.machine(to).finish_install(now, GROUP, at, &sender.committed_list)?;
        let applied = self.node(from).applied.clone();
        let node = self.node(to);
        (node.applied, node.installed) = (applied, Some(sender.committed_list));
        node.to_apply.clear();
        self.pump(to);
        Ok(())
    }

    pub fn begin_install(&mut self, n: u32) -> Result<(), Refused> {
        let now = self.now();
        self.machine(n).begin_install(now, GROUP)?;
        self.node(n).to_apply.clear();
        Ok(())
    }
}
