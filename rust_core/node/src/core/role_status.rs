//! The node's role status, for health checks and sessions.

use std::sync::Arc;

use phantom_base::{GroupId, Nanos, NodeId};

use super::NodeCore;
use crate::health::{Profile, RoleStatus};

/// How long sessions may cache whether this node is the primary. Statements arrive a hundred times
/// as often.
const STALE_NS: Nanos = 1_000_000;

impl NodeCore {
    /// The node's current role status.
    pub fn role_status(&mut self) -> RoleStatus {
        let replication = &mut self.replication;
        let leased = replication.leased_stamp(GroupId::SYSTEM);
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
        self.sessions.describe(profile);
    }

    /// Refreshes the sessions' view of whether this node is the primary, before they run.
    pub(super) fn renew_role(&mut self, now: Nanos) {
        if now >= self.role_until {
            self.role_until = now + STALE_NS;
            self.sessions.set_standby(self.replication.leased_stamp(GroupId::SYSTEM).is_none());
        }
    }
}
