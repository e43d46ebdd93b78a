//! Refusal of writes when disks are full.

use phantom_base::{Error, GroupId, sqlstate};
use phantom_mvcc::RequestId;

use super::{Context, GroupLeader};

/// Describes why a group lacks the free space for an entry.
#[derive(Clone, Debug)]
pub struct NoSpace {
    /// Whether leadership is moving, or may move, to another node.
    pub is_leaving: bool,
    /// This node's own disk, if it is full.
    pub local_disk: Option<FullDisk>,
    /// The names of members whose disks are full.
    pub full_members: Vec<String>,
}

/// A disk with less free space than its reserve. Sizes are in bytes.
#[derive(Clone, Debug)]
pub struct FullDisk {
    /// The node's name.
    pub name: String,
    /// Free space.
    pub free: u64,
    /// Total capacity.
    pub total: u64,
    /// Space reserved for the node's own use.
    pub reserve: u64,
}

impl GroupLeader {
    /// Ends a write that was refused for lack of free space. If leadership is about to move, the
    /// gateway retries at the new leader; otherwise the write fails with 53100.
    pub(super) fn no_space(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        free_space: &NoSpace,
    ) {
        if free_space.is_leaving {
            phantom_base::mark!("a_write_waits_for_a_leader_with_space");
            self.return_to_gateway(context, request);
        } else {
            let error = disk_full(self.group, &self.active[request].target(), free_space);
            self.fail(context, request, error);
        }
    }
}

fn disk_full(group: GroupId, target: &str, free_space: &NoSpace) -> Error {
    let message = match &free_space.local_disk {
        Some(FullDisk { name, free, total, reserve }) => {
            let (free, total, reserve) =
                (format_size(*free), format_size(*total), format_size(*reserve));
            format!(
                "could not extend {target}: the disk of node {name} has {free} of {total} free, \
                 and {reserve} are kept in reserve"
            )
        }
        None => {
            format!("could not extend {target}: too few members of group {} have space", group.0)
        }
    };
    let names = free_space.full_members.join(", ");
    Error::new(sqlstate::DISK_FULL, message)
        .with_detail(format!("Full disks of group {}: {names}. Nothing was done.", group.0))
        .with_hint("Delete rows, drop tables, or give the disks more space: writes then resume automatically.")
}

/// Formats a size in MiB or GiB.
fn format_size(bytes: u64) -> String {
    if bytes >= 10 << 30 { format!("{} GiB", bytes >> 30) } else { format!("{} MiB", bytes >> 20) }
}
