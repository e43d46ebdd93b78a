//! The leaders and voters of all groups, as their leaders have announced them.
//!
//! A node needs these for groups of which it has no replica, or one that no longer receives entries. A stale route
//! costs a retry and nothing else: a node that does not lead refuses requests, and writes name their term.

use phantom_base::{GroupId, Map, NodeId, Set, Term};

use super::Replication;

/// A group's leader and voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// `NONE` once it has reported that it no longer leads.
    pub leader: NodeId,
    /// The leader's term.
    pub term: Term,
    /// The nodes that vote.
    pub voters: Vec<NodeId>,
}

/// The newest route of each group.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    groups: Map<GroupId, Route>,
    /// The nodes that vote in any group.
    voters: Set<NodeId>,
    /// The voters of groups with fewer than three, where one node may be the only one to know of a commit.
    indispensable: Set<NodeId>,
    voter_changes: u64,
}

impl Routes {
    /// Takes the list of all groups that a node leads. The highest term wins.
    pub fn announce(&mut self, leader: NodeId, led: Map<GroupId, Route>) {
        for route in self.groups.values_mut().filter(|route| route.leader == leader) {
            route.leader = NodeId::NONE;
        }
        let before = self.voter_changes;
        for (group, route) in led {
            let current = self.groups.get(&group);
            if current.is_none_or(|current| current.term <= route.term) {
                self.voter_changes +=
                    u64::from(current.is_none_or(|old| old.voters != route.voters));
                self.groups.insert(group, route);
            }
        }
        if self.voter_changes > before {
            let voter_lists = self.groups.values().map(|route| &route.voters);
            self.voters = voter_lists.clone().flatten().copied().collect();
            self.indispensable =
                voter_lists.filter(|voters| voters.len() < 3).flatten().copied().collect();
        }
    }

    /// A group's route, if one was announced.
    #[inline]
    pub fn of(&self, group: GroupId) -> Option<&Route> {
        self.groups.get(&group)
    }

    /// The shard groups that have been announced.
    pub fn shards(&self) -> impl Iterator<Item = GroupId> {
        self.groups.range(GroupId(GroupId::ROWS.0 + 1)..).map(|(group, _)| *group)
    }

    /// The nodes that vote in any group.
    pub fn voters(&self) -> &Set<NodeId> {
        &self.voters
    }

    /// Whether a node votes in a group with fewer than three voters.
    pub fn is_indispensable(&self, node: NodeId) -> bool {
        self.indispensable.contains(&node)
    }

    /// Increases whenever the voters of a group change.
    #[inline]
    pub fn voter_changes(&self) -> u64 {
        self.voter_changes
    }
}

impl Replication {
    /// The announced routes.
    #[inline]
    pub fn routes(&self) -> &Routes {
        &self.routes
    }

    /// See `Routes::announce`.
    pub fn announce(&mut self, leader: NodeId, led: Map<GroupId, Route>) {
        self.routes.announce(leader, led);
    }

    /// A group's leader and its term. They come from the local replica, unless the announced route is newer.
    #[inline]
    pub fn route(&self, group: GroupId) -> (NodeId, Term) {
        let local = (self.leader(group), self.term(group));
        let Some(route) = self.routes.of(group).filter(|route| route.leader != self.node()) else {
            return local;
        };
        // A voter notices a lost leader sooner than the routes do.
        let is_unaware = local.0 == NodeId::NONE && !route.voters.contains(&self.node());
        if route.term > local.1 || route.term == local.1 && is_unaware {
            (route.leader, route.term)
        } else {
            local
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn led(leader: u32, term: u64, voters: &[u32]) -> Map<GroupId, Route> {
        let voters = voters.iter().copied().map(NodeId).collect();
        [(GroupId(3), Route { leader: NodeId(leader), term: Term(term), voters })].into()
    }

    #[test]
    fn the_highest_term_wins_and_a_leader_that_omits_a_group_no_longer_leads_it() {
        let mut routes = Routes::default();
        let leader = |routes: &Routes| routes.of(GroupId(3)).unwrap().leader;
        routes.announce(NodeId(2), led(2, 5, &[1, 2, 3]));
        routes.announce(NodeId(1), led(1, 4, &[1]));
        assert_eq!((leader(&routes), routes.is_indispensable(NodeId(1))), (NodeId(2), false));
        routes.announce(NodeId(2), Map::new());
        assert_eq!((leader(&routes), routes.voter_changes()), (NodeId::NONE, 1));
        routes.announce(NodeId(3), led(3, 6, &[2, 3]));
        assert_eq!((leader(&routes), routes.is_indispensable(NodeId(2))), (NodeId(3), true));
    }
}
