//! Builds of indexes whose descriptor is not written yet (`span::backfill`), and the runs that fill
//! such storage.
//!
//! A build reads only its own group's rows. It takes no lock and checks no schema key: its gateway
//! does both before the descriptor is written.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{Distribution, Table};
use phantom_executor::SortedRun;
use phantom_ir::bound::{Command, codec};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::run::Run;
use phantom_statement::Planned;
use phantom_types::EvalContext;

use super::StepsJob;
use crate::leader::work::Call;

/// The size to which a run may expand, given the size from which a transaction writes intents. It
/// stays below the limit of an entry.
pub fn run_bytes(intents_from_bytes: usize) -> usize {
    intents_from_bytes / 4 * 7
}

/// Compresses a run for its leader's log.
pub fn encode_run(run: SortedRun) -> Run {
    Run::new(RelationId { set: run.set, number: run.relation.storage_id }, run.pairs)
}

impl StepsJob {
    /// The job that builds indexes of `table` in a set; `None` if the gateway must send the plan first.
    pub fn building(
        call: &Call,
        eval: EvalContext,
        table: &Table,
        set: u32,
    ) -> Result<Option<Self>> {
        // A shard's rows and entries have the keys that a local table in its set would have.
        let local = Table { colocation: set, distribution: Distribution::Local, ..table.clone() };
        let (query, encoded) = match call {
            Call::Local { planned, .. } => ((*planned.query).clone(), Arc::clone(&planned.encoded)),
            Call::Remote { tree: None, .. } => return Ok(None),
            Call::Remote { tree: Some(tree), .. } => {
                (contain("decoding of a plan", || codec::decode(tree))?, Arc::clone(tree))
            }
        };
        if !matches!(query.command, Command::Enforce(_)) || query.relations.len() != 1 {
            return Err(Error::internal("a build has the plan of another statement"));
        }
        let planned = Arc::new(Planned::from_parts(query, encoded, vec![Arc::new(local)]));
        let job = Self::new(planned, Arc::from([]), eval, Vec::new(), (true, false));
        Ok(Some(Self { is_build: true, ..job }))
    }
}
