//! Makes statements with SKIP LOCKED take turns while they compete for a table's rows.
//!
//! A statement locks its rows only after it has run. Workers that poll one queue at the same moment
//! would thus all pick the same row, and all but one would run again. So the loser of such a race
//! starts a line for the table, which later statements join until it is empty. A turn lasts only
//! while its statement reads, never while it waits for a lock, so a line adds no deadlocks.

use std::collections::VecDeque;

use phantom_base::Map;
use phantom_mvcc::RequestId;

use super::active::Stage;

/// The lines, by the OID of their table. None is empty.
#[derive(Default)]
pub(super) struct Claims(Map<u32, VecDeque<RequestId>>);

impl Claims {
    /// Starts the line of a table for a request that has lost a race, if there is none.
    pub fn contest(&mut self, table: u32, request: RequestId) {
        self.0.entry(table).or_insert_with(|| [request].into());
    }

    /// Puts a request into the table's line, if there is one. Returns whether it has to wait.
    pub fn join(&mut self, table: u32, request: RequestId) -> bool {
        let Some(line) = self.0.get_mut(&table).filter(|line| line.front() != Some(&request))
        else {
            return false;
        };
        line.push_back(request);
        true
    }

    /// Ends the turns of requests that no longer read, and returns one whose turn has come.
    #[inline]
    pub fn next<'a>(
        &mut self,
        stage: impl Fn(RequestId) -> Option<&'a Stage>,
    ) -> Option<RequestId> {
        let mut next = None;
        self.0.retain(|_, line| {
            while let Some(first) = line.front().copied() {
                match stage(first) {
                    Some(Stage::Turn) => next = Some(first),
                    Some(Stage::Barrier | Stage::InFlight(..) | Stage::Working) => {}
                    _ => {
                        line.pop_front();
                        continue;
                    }
                }
                return true;
            }
            false
        });
        next
    }
}
