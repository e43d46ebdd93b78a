//! The rows of a statement's fragments, between their tasks and the gateway's query.
//!
//! The node's thread fills the inbox, and the worker that runs the gateway's query empties it. Its
//! size is bounded by the tasks' credit, which returns when rows are taken.

use std::collections::VecDeque;

use phantom_base::sync::Mutex;
use phantom_base::{Error, Result};
use phantom_executor::{Gathered, PlanReport};
use phantom_leader::columns;
use phantom_leader::work::Rows;
use phantom_memory::Share;
use phantom_types::TypeId;

/// Rows of one task.
pub struct Parcel {
    /// The task's number.
    pub task: u64,
    pub rows: Rows,
    /// The credit that returns to the task once the rows are taken, in bytes.
    pub credit: usize,
    pub memory: Share,
}

#[derive(Default)]
struct Queue {
    parcels: VecDeque<Parcel>,
    is_complete: bool,
    error: Option<Error>,
}

struct InboxState {
    queues: Vec<Queue>,
    /// The fragment for whose rows the gateway's query waits.
    awaited: Option<usize>,
    /// Credit that has not been returned yet, by task.
    taken: Vec<(u64, usize)>,
}

/// Buffers the rows of a statement's fragments until the gateway's query reads them.
pub struct Inbox {
    state: Mutex<InboxState>,
    /// The plan with its measurements so far; empty unless the statement is an EXPLAIN.
    pub report: Mutex<PlanReport>,
}

impl Inbox {
    /// An inbox for the given number of fragments.
    pub fn new(fragments: usize, report: PlanReport) -> Self {
        let queues = std::iter::repeat_with(Queue::default).take(fragments).collect();
        let state = InboxState { queues, awaited: None, taken: Vec::new() };
        Self { state: Mutex::new(state), report: Mutex::new(report) }
    }

    fn change(&self, fragment: usize, change: impl FnOnce(&mut Queue)) {
        let mut state = self.state.lock();
        state.awaited.take_if(|awaited| *awaited == fragment);
        change(state.queues.get_mut(fragment).expect("a task belongs to a fragment"));
    }

    /// Adds rows of a fragment.
    pub fn push(&self, fragment: usize, parcel: Parcel) {
        self.change(fragment, |queue| queue.parcels.push_back(parcel));
    }

    /// Records that all tasks of a fragment have ended.
    pub fn complete(&self, fragment: usize) {
        self.change(fragment, |queue| queue.is_complete = true);
    }

    /// A task has failed. The error is raised only if the fragment's rows are read, as it would be
    /// for a subquery that is not pushed down.
    pub fn fail(&self, fragment: usize, error: Error) {
        self.change(fragment, |queue| _ = queue.error.get_or_insert(error));
    }

    /// The credit for the rows that were taken since the last call, by task.
    pub fn take_credit(&self) -> Vec<(u64, usize)> {
        std::mem::take(&mut self.state.lock().taken)
    }

    /// See `Exchange::is_starved`.
    pub fn is_starved(&self) -> bool {
        self.state.lock().awaited.is_some()
    }

    /// See `Exchange::take`.
    pub fn take(&self, fragment: usize, types: &[TypeId]) -> Result<Gathered> {
        let mut state = self.state.lock();
        state.awaited = None;
        let queue = state.queues.get_mut(fragment);
        let queue = queue.ok_or_else(|| Error::internal("a plan lacks a fragment"))?;
        if let Some(error) = &queue.error {
            return Err(error.clone());
        }
        let Some(Parcel { task, rows, credit, memory }) = queue.parcels.pop_front() else {
            if queue.is_complete {
                return Ok(Gathered::End);
            }
            state.awaited = Some(fragment);
            return Ok(Gathered::Pending);
        };
        state.taken.push((task, credit));
        drop(state);
        let batch = match rows {
            Rows::Local(batch) => batch,
            Rows::Remote { count, bytes } => columns::decode(types, count, &bytes)?,
        };
        drop(memory);
        Ok(Gathered::Rows(batch))
    }
}
