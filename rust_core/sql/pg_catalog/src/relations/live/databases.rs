//! `pg_stat_database`: the activity of one node's sessions. Counters that are not tracked are NULL.

use std::ops::AddAssign;

use phantom_base::{Map, Result};
use phantom_catalog::CatalogSnapshot;
use phantom_catalog::system::relation;
use phantom_catalog::system::rows::Rows;
use phantom_types::EncodedRows;

/// The OID of `pg_stat_database`.
pub const DATABASES: u32 = 12_266;

/// The OID of `pg_stat_archiver`.
pub const ARCHIVER: u32 = 12_285;
/// The OID of `pg_stat_bgwriter`.
pub const BACKGROUND_WRITER: u32 = 12_289;

/// The one row of the view of a background process that does not exist here, and so has done nothing `since`.
///
/// # Errors
/// None: the row is short.
pub fn idle_process(view: u32, since: Option<i64>) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(view).expect("the relation is listed"));
    rows.add(&[("stats_reset", since.into())])?;
    Ok(rows.finish())
}

/// Activity counters for a set of sessions.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The number of sessions so far.
    pub sessions: i64,
    /// The number of sessions that are still open.
    pub open: i32,
    /// The committed transactions.
    pub commits: i64,
    /// The transactions that were rolled back.
    pub rollbacks: i64,
}

impl AddAssign for Usage {
    fn add_assign(&mut self, more: Self) {
        self.sessions += more.sessions;
        self.open += more.open;
        self.commits += more.commits;
        self.rollbacks += more.rollbacks;
    }
}

/// The rows of `pg_stat_database`, from the usage by database OID. `since` is the start of
/// counting, in microseconds since 2000-01-01 UTC.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn databases(
    catalog: &CatalogSnapshot,
    usage: &Map<u32, Usage>,
    since: Option<i64>,
) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(DATABASES).expect("the relation is listed"));
    // The row of the objects that all databases share.
    rows.add(
        &["datid", "numbackends", "xact_commit", "xact_rollback", "sessions"]
            .map(|column| (column, 0.into())),
    )?;
    for database in catalog.databases() {
        let usage = usage.get(&database.oid).copied().unwrap_or_default();
        rows.add(&[
            ("datid", database.oid.into()),
            ("datname", (&*database.name).into()),
            ("numbackends", usage.open.into()),
            ("xact_commit", usage.commits.into()),
            ("xact_rollback", usage.rollbacks.into()),
            ("sessions", usage.sessions.into()),
            ("stats_reset", since.into()),
        ])?;
    }
    Ok(rows.finish())
}
