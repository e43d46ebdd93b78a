//! The progress of a session's long operation, and the views that show it.
//!
//! The state of the running statement owns its `Progress`, so no row outlives its operation.

use minicbor::{Decode, Encode};
use phantom_base::{Map, Result};
use phantom_catalog::CatalogSnapshot;
use phantom_catalog::system::relation;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_types::EncodedRows;

const CREATE_INDEX: u32 = 12_312;
const ANALYZE: u32 = 12_297;
const COPY: u32 = 12_322;
const ALL_COMMANDS: u32 = 9_309;
/// The OIDs of the views `pg_stat_progress_*` that have rows, and of `phantom_stat_progress`.
pub const VIEWS: [u32; 4] = [ANALYZE, CREATE_INDEX, COPY, ALL_COMMANDS];

/// A kind of long operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Decode, Encode)]
#[cbor(index_only)]
pub enum Command {
    /// ANALYZE.
    #[n(0)]
    Analyze,
    /// The build of an index, by any statement.
    #[n(1)]
    CreateIndex,
    /// CREATE INDEX CONCURRENTLY.
    #[n(2)]
    CreateIndexConcurrently,
    /// COPY FROM STDIN.
    #[n(3)]
    CopyFrom,
    /// COPY TO STDOUT.
    #[n(4)]
    CopyTo,
    /// The check of a new foreign key against existing rows.
    #[n(5)]
    Validate,
    /// The copy of a table's rows by ALTER TABLE.
    #[n(6)]
    Rewrite,
    /// The copy of a table's rows into another distribution.
    #[n(7)]
    Redistribute,
}

impl Command {
    fn name(self) -> &'static str {
        match self {
            Self::CreateIndex => "CREATE INDEX",
            Self::CreateIndexConcurrently => "CREATE INDEX CONCURRENTLY",
            Self::Analyze => "ANALYZE",
            Self::CopyFrom => "COPY FROM",
            Self::CopyTo => "COPY TO",
            Self::Validate => "VALIDATE CONSTRAINT",
            Self::Rewrite => "REWRITE",
            Self::Redistribute => "REDISTRIBUTE",
        }
    }

    /// The view of PostgreSQL that shows it, if there is one.
    fn view(self) -> Option<u32> {
        match self {
            Self::CreateIndex | Self::CreateIndexConcurrently => Some(CREATE_INDEX),
            Self::Analyze => Some(ANALYZE),
            Self::CopyFrom | Self::CopyTo => Some(COPY),
            Self::Validate | Self::Rewrite | Self::Redistribute => None,
        }
    }
}

/// A phase of an operation. The phases that PostgreSQL also has carry PostgreSQL's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Decode, Encode)]
#[cbor(index_only)]
pub enum Phase {
    /// ANALYZE reads the table.
    #[n(0)]
    Sampling,
    /// An index build waits for its table's lock.
    #[n(1)]
    WaitingForWriters,
    /// An index build reads the table.
    #[n(2)]
    ScanningForIndex,
    /// An index build writes its entries.
    #[n(3)]
    LoadingIndex,
    /// The replicas build a vector index.
    #[n(4)]
    BuildingIndex,
    /// A validation reads the table.
    #[n(5)]
    Scanning,
    /// Rows are copied.
    #[n(6)]
    Copying,
    /// An online change applies the writes that have run beside it.
    #[n(7)]
    CatchingUp,
    /// An online change waits for its table's lock.
    #[n(8)]
    WaitingToSwitch,
}

impl Phase {
    fn name(self) -> &'static str {
        match self {
            Self::WaitingForWriters => "waiting for writers before build",
            Self::ScanningForIndex => "building index: scanning table",
            Self::LoadingIndex => "building index: loading tuples in tree",
            Self::BuildingIndex => "building index",
            Self::Sampling => "acquiring sample rows",
            Self::Scanning => "scanning table",
            Self::Copying => "copying rows",
            Self::CatchingUp => "catching up",
            Self::WaitingToSwitch => "waiting for writers before switch",
        }
    }
}

/// The progress of one operation.
#[derive(Clone, Debug, Decode, Encode)]
pub struct Progress {
    /// The operation.
    #[n(0)]
    pub command: Command,
    /// The OID and the name of its table; 0 and empty for the COPY of a query.
    #[n(1)]
    pub relation: (u32, String),
    /// Its current phase.
    #[n(2)]
    pub phase: Phase,
    /// The estimated rows of the table; 0 if unknown.
    #[n(3)]
    pub rows_estimate: u64,
    /// Whether a row may have many index entries, so that their total is unknown.
    #[n(4)]
    pub has_many_entries: bool,
    /// The bytes that a COPY has received or sent.
    #[n(5)]
    pub bytes_done: u64,
    /// The rows that a COPY has read and not inserted.
    #[n(6)]
    pub rows_excluded: u64,
    /// The rows scanned, and the rows or entries written, by each part that runs on its own.
    #[n(7)]
    parts: Map<u64, (u64, u64)>,
}

impl Progress {
    /// An operation that has done nothing yet.
    pub fn new(command: Command, (oid, name): (u32, &str), phase: Phase) -> Self {
        Self {
            command,
            relation: (oid, name.to_owned()),
            phase,
            rows_estimate: 0,
            has_many_entries: false,
            bytes_done: 0,
            rows_excluded: 0,
            parts: Map::new(),
        }
    }

    /// Sets the totals of one part, such as a shard. A part that starts again counts from zero.
    pub fn set_rows(&mut self, part: u64, scanned: u64, written: u64) {
        self.parts.insert(part, (scanned, written));
        // The shards of a table are in different phases, so the slowest decides.
        if matches!(self.phase, Phase::ScanningForIndex | Phase::LoadingIndex) {
            let is_loading = self.parts.values().all(|(_, written)| *written > 0);
            self.phase = if is_loading { Phase::LoadingIndex } else { Phase::ScanningForIndex };
        }
    }

    /// Adds rows that a COPY has inserted or sent.
    pub fn add_rows(&mut self, written: u64) {
        self.parts.entry(0).or_default().1 += written;
    }

    /// The rows that the current phase has done, and their estimated total, which is 0 if unknown.
    fn rows(&self) -> (u64, u64) {
        let scanned = self.parts.values().map(|(scanned, _)| scanned).sum::<u64>();
        let written = self.parts.values().map(|(_, written)| written).sum::<u64>();
        let is_scan = matches!(self.phase, Phase::ScanningForIndex | Phase::Scanning);
        let done = if is_scan { scanned } else { written };
        let is_unknown = self.rows_estimate == 0 || self.has_many_entries && !is_scan;
        (done, if is_unknown { 0 } else { self.rows_estimate.max(scanned).max(done) })
    }

    /// Its columns in a view, after those of its session.
    fn cells(&self, view: u32) -> Vec<(&'static str, Cell<'_>)> {
        let count = |count: u64| Cell::Number(count.cast_signed());
        let ((oid, name), (done, total)) = (&self.relation, self.rows());
        let mut cells = vec![("relid", (*oid).into()), ("command", self.command.name().into())];
        match view {
            ANALYZE => {
                cells[1] = ("phase", self.phase.name().into());
                let unused = [
                    "sample_blks_total",
                    "sample_blks_scanned",
                    "ext_stats_total",
                    "ext_stats_computed",
                    "child_tables_total",
                    "child_tables_done",
                    "current_child_table_relid",
                ];
                cells.extend(unused.map(|column| (column, count(0))));
            }
            CREATE_INDEX => {
                cells.push(("phase", self.phase.name().into()));
                cells.extend([("tuples_total", count(total)), ("tuples_done", count(done))]);
                let unused = [
                    "index_relid",
                    "lockers_total",
                    "lockers_done",
                    "current_locker_pid",
                    "blocks_total",
                    "blocks_done",
                    "partitions_total",
                    "partitions_done",
                ];
                cells.extend(unused.map(|column| (column, count(0))));
            }
            COPY => cells.extend([
                ("type", "PIPE".into()),
                ("bytes_processed", count(self.bytes_done)),
                ("bytes_total", count(0)),
                ("tuples_processed", count(done)),
                ("tuples_excluded", count(self.rows_excluded)),
            ]),
            _ => cells.extend([
                ("relname", Some(name).filter(|name| !name.is_empty()).into()),
                ("phase", self.phase.name().into()),
                ("rows_done", count(done)),
                ("rows_total", count(total)),
                ("bytes_done", count(self.bytes_done)),
            ]),
        }
        cells
    }
}

/// A session that runs an operation.
pub struct Operation<'a> {
    /// The session's pid.
    pub pid: u32,
    /// Its database.
    pub database: &'a str,
    /// Whether the reader may see more than the pid and the database.
    pub is_visible: bool,
    /// The operation's progress.
    pub progress: &'a Progress,
}

/// The rows of one of `VIEWS`.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn rows(view: u32, catalog: &CatalogSnapshot, all: &[Operation<'_>]) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(view).expect("the relation is listed"));
    let is_shown = |operation: &&Operation<'_>| {
        view == ALL_COMMANDS && operation.progress.command != Command::Analyze
            || operation.progress.command.view() == Some(view)
    };
    for operation in all.iter().filter(is_shown) {
        let mut cells = vec![
            ("pid", i32::try_from(operation.pid).unwrap_or_default().into()),
            (
                "datid",
                catalog.database_named(operation.database).map(|database| database.oid).into(),
            ),
            ("datname", operation.database.into()),
        ];
        if operation.is_visible {
            cells.extend(operation.progress.cells(view));
        }
        rows.add(&cells)?;
    }
    Ok(rows.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_sums_its_parts_and_counts_the_rows_of_its_phase() {
        let mut progress = Progress::new(Command::CreateIndex, (7, "t"), Phase::ScanningForIndex);
        progress.rows_estimate = 100;
        progress.set_rows(3, 40, 0);
        progress.set_rows(4, 70, 0);
        assert_eq!((progress.phase, progress.rows()), (Phase::ScanningForIndex, (110, 110)));
        progress.set_rows(4, 70, 20);
        assert_eq!(progress.phase, Phase::ScanningForIndex, "one part still scans");
        progress.set_rows(3, 40, 10);
        assert_eq!((progress.phase, progress.rows()), (Phase::LoadingIndex, (30, 110)));
        progress.has_many_entries = true;
        assert_eq!(progress.rows(), (30, 0));
        progress.set_rows(4, 10, 0);
        assert_eq!(
            (progress.phase, progress.rows()),
            (Phase::ScanningForIndex, (50, 100)),
            "it started again"
        );
    }
}
