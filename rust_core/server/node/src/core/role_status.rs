//! The node's role status, for health checks and sessions.

use std::sync::Arc;

use phantom_base::{GroupId, NodeId};
use phantom_session::health::{Profile, RoleStatus};

use super::NodeCore;

impl NodeCore {
    /// The node's current role status.
    pub fn role_status(&mut self) -> RoleStatus {
        let replication = &mut self.replication;
        let leased = replication.leased_timestamp(GroupId::SYSTEM);
        let (position, newest) = replication.position();
        RoleStatus {
            is_primary: leased.is_some(),
            term: replication.term(GroupId::SYSTEM),
            hlc: leased.unwrap_or_else(|| replication.hlc()),
            has_leaders: [GroupId::SYSTEM, GroupId::ROWS].into_iter().all(|group| {
                replication.leader(group) != NodeId::NONE && replication.is_readable(group)
            }),
            position,
            newest,
            disk_waits_ns: self.disk.pending.oldest(),
            is_short: replication.disk().is_short(),
        }
    }

    /// Stores the profile that the control plane reports for this node.
    pub fn describe(&mut self, profile: Arc<Profile>) {
        self.threads.describe(&profile);
        self.front.sessions.describe(profile);
    }
}
