//! The requests that a session has made, until its driver takes them.

use std::collections::VecDeque;

use phantom_plpgsql::Rows;
use phantom_types::TypeId;

use super::message::Request;

/// A session's queue of requests.
#[derive(Default)]
pub(super) struct Requests {
    queue: VecDeque<Request>,
    /// The unfetched rows of a staged statement (`calls`). They answer `More` in place of the driver.
    pub call_result: Option<(Rows, Vec<TypeId>)>,
}

impl Requests {
    /// Queues a request. One that has an outcome must go through `PgSession::ask`.
    pub fn send(&mut self, request: Request) {
        if matches!(request, Request::Stop) {
            self.call_result = None;
        }
        self.queue.push_back(request);
    }

    pub fn pop(&mut self) -> Option<Request> {
        self.queue.pop_front()
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The memory that `call_result` holds, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.call_result.as_ref().map_or(0, |(rows, _)| rows.size_bytes())
    }
}
