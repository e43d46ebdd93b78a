//! The exchange between a running query and its session.
//!
//! An operator posts a call and yields. The fragment then ends its step with a `Pause`, and holds no thread until it
//! is resumed with the results.

use std::collections::VecDeque;

use phantom_base::Map;
use phantom_base::sync::{Arc, JobMutex};
use phantom_ir::bound::{FIRST_VOLATILE_CALL, is_volatile_call};
use phantom_types::Datum;

use crate::operator::StepContext;
use crate::storage::{LockedRow, RowWrite};

/// The size at which the memoised results of stable calls are all dropped.
const MEMO_BYTES: usize = 4 << 20;

/// The calls that a query needs before it can continue.
#[derive(Clone, Debug, Default)]
pub struct CallRequest {
    /// The number of the function.
    pub number: u32,
    /// The arguments of each call. There is none if the query pauses only to hand over writes.
    pub arguments: Vec<Vec<Datum>>,
}

/// The rows that each call of a `CallRequest` has returned.
pub type CallResults = Vec<Vec<Vec<Datum>>>;

/// The end of a step after which the query waits for its session.
#[derive(Debug)]
pub struct Pause {
    /// The calls to make.
    pub request: CallRequest,
    /// The writes that must be in the transaction first. The storage of the next step must have them.
    pub writes: Vec<RowWrite>,
    /// The rows that must be locked first.
    pub locks: Vec<LockedRow>,
}

/// The calls of one statement, shared by its operators.
#[derive(Clone, Default)]
pub(crate) struct CallQueue(Arc<JobMutex<QueueState>>);

#[derive(Default)]
struct QueueState {
    posted: VecDeque<(CallRequest, PendingCalls)>,
    /// The receiver of the results that the session is computing.
    served: Option<PendingCalls>,
    /// The results of stable calls, by their number and arguments.
    memo: Map<String, Datum>,
    memo_bytes: usize,
    volatile_calls: u64,
}

/// The receiver of a request's results.
#[derive(Clone, Default)]
pub(crate) struct PendingCalls(Arc<JobMutex<Option<CallResults>>>);

impl PendingCalls {
    /// Takes the results. Until they have arrived, this spends the step's budget, so that all operators yield.
    pub fn poll(&self, cx: &mut StepContext<'_>) -> Option<CallResults> {
        let results = self.0.lock().take();
        if results.is_none() {
            cx.rows = 0;
        }
        results
    }
}

impl CallQueue {
    /// Requests a call for each list of arguments.
    pub fn post(&self, number: u32, arguments: Vec<Vec<Datum>>) -> PendingCalls {
        let pending = PendingCalls::default();
        self.0.lock().posted.push_back((CallRequest { number, arguments }, pending.clone()));
        pending
    }

    /// Takes the next request for the session.
    pub fn next_request(&self) -> Option<CallRequest> {
        let mut state = self.0.lock();
        assert!(state.served.is_none(), "a paused query was stepped without its results");
        let (request, pending) = state.posted.pop_front()?;
        state.served = Some(pending);
        state.volatile_calls += u64::from(is_volatile_call(request.number));
        if request.number >= FIRST_VOLATILE_CALL {
            // The call may change a setting that a stable function reads.
            state.forget_results();
        }
        Some(request)
    }

    /// The number of requests for volatile calls that the session has taken.
    pub fn volatile_calls(&self) -> u64 {
        self.0.lock().volatile_calls
    }

    /// Delivers the results of that request.
    pub fn answer(&self, results: CallResults) {
        let served = self.0.lock().served.take();
        if let Some(pending) = served {
            *pending.0.lock() = Some(results);
        }
    }

    /// The memoised result of a stable call.
    pub fn recall(&self, key: &str) -> Option<Datum> {
        self.0.lock().memo.get(key).cloned()
    }

    /// Memoises the result of a stable call.
    pub fn remember(&self, key: String, value: Datum) {
        let mut state = self.0.lock();
        if state.memo_bytes > MEMO_BYTES {
            state.forget_results();
        }
        state.memo_bytes += size_of::<(String, Datum)>() + key.len() + value.heap_bytes();
        state.memo.insert(key, value);
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.0.lock().memo_bytes
    }
}

impl QueueState {
    fn forget_results(&mut self) {
        self.memo.clear();
        self.memo_bytes = 0;
    }
}
