//! `pg_stat_replication` and `pg_replication_slots`: the other nodes, as a primary of PostgreSQL shows its standbys.

use minicbor::Decode;
use phantom_base::Result;
use phantom_catalog::system::relation;
use phantom_catalog::system::rows::Rows;
use phantom_types::EncodedRows;

/// The OID of `pg_stat_replication`.
pub const REPLICATION: u32 = 12_227;
/// The OID of `pg_replication_slots`.
pub const SLOTS: u32 = 12_257;
/// The OID of `pg_stat_replication_slots`.
pub const SLOT_STATISTICS: u32 = 12_262;
/// The views to which the control plane adds the rows of logical slots.
pub const SLOT_VIEWS: [u32; 3] = [REPLICATION, SLOTS, SLOT_STATISTICS];

/// Another node, as it last reported itself.
#[derive(Clone, Debug, PartialEq, Eq, Decode)]
pub struct ShownReplica {
    /// Its node number, which is distinct from every session's pid.
    #[n(0)]
    pub node: i32,
    /// Its name.
    #[n(1)]
    pub name: String,
    /// Its host.
    #[n(2)]
    pub host: String,
    /// Whether there is a link to it.
    #[n(3)]
    pub is_linked: bool,
    /// Its applied log position, in bytes.
    #[n(4)]
    pub position: Option<i64>,
    /// An upper bound of its staleness, in microseconds; `None` until it has caught up once.
    #[n(5)]
    pub lag_us: Option<i64>,
    /// Whether it votes in the system group.
    #[n(6)]
    pub is_voter: bool,
}

/// The rows of `pg_stat_replication`, one per linked node. A node reports a single position, which
/// every stage has reached.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn replication(replicas: &[ShownReplica], has_details: bool) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(REPLICATION).expect("the relation is listed"));
    for replica in replicas.iter().filter(|replica| replica.is_linked) {
        let mut row =
            vec![("pid", replica.node.into()), ("application_name", (&replica.name).into())];
        if !has_details {
            rows.add(&row)?;
            continue;
        }
        row.extend([
            ("client_addr", (&replica.host).into()),
            ("state", if replica.lag_us.is_some() { "streaming" } else { "catchup" }.into()),
            ("replay_lag", replica.lag_us.into()),
            ("sync_priority", i32::from(replica.is_voter).into()),
            ("sync_state", if replica.is_voter { "quorum" } else { "async" }.into()),
        ]);
        let steps = ["sent_lsn", "write_lsn", "flush_lsn", "replay_lsn"];
        row.extend(steps.map(|step| (step, replica.position.into())));
        rows.add(&row)?;
    }
    Ok(rows.finish())
}

/// The rows of `pg_replication_slots`. The log is retained for every node, linked or not.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn slots(replicas: &[ShownReplica]) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(SLOTS).expect("the relation is listed"));
    for replica in replicas {
        rows.add(&[
            ("slot_name", (&replica.name).into()),
            ("slot_type", "physical".into()),
            ("temporary", false.into()),
            ("active", replica.is_linked.into()),
            ("active_pid", replica.is_linked.then_some(replica.node).into()),
            ("restart_lsn", replica.position.into()),
            ("two_phase", false.into()),
        ])?;
    }
    Ok(rows.finish())
}
