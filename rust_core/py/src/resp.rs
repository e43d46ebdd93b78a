//! `Resp`: the Python handle of the Redis listener.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Clock, Random, SeededRandom};
use phantom_reactor::net::ConnId;
use phantom_reactor::thread;
use phantom_reactor::traffic::{Command, RespCommand};
use phantom_session::resp::{Mode, Usage};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyBytes;

use crate::reactor::Reactor;

/// The commands and counters of a reactor's Redis listener.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct Resp {
    reactor: Py<Reactor>,
    usage: Arc<Usage>,
    clock: Arc<dyn Clock>,
    random: Mutex<SeededRandom>,
}

pub fn mode_of((role, database, protocol, has_shortcut): (Option<String>, u8, u8, bool)) -> Mode {
    Mode { role, database, is_resp3: protocol == 3, has_shortcut }
}

#[pyfunction]
pub fn kv_id<'py>(py: Python<'py>, key: &[u8]) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &phantom_functions::builtins::cache::key_id(key))
}

#[pymethods]
impl Resp {
    #[new]
    pub fn new(reactor: Py<Reactor>) -> Self {
        let (usage, clock) = reactor.get().0.resp_usage();
        Self { reactor, usage, clock, random: Mutex::new(SeededRandom::new(0)) }
    }

    fn reply(&self, conn: u64, data: &[u8], mode: (Option<String>, u8, u8, bool)) {
        self.post(RespCommand::Reply(ConnId::of(conn), data.to_vec(), mode_of(mode)));
    }

    fn send(&self, conn: u64, data: &[u8]) {
        self.post(RespCommand::Send(ConnId::of(conn), data.to_vec()));
    }

    fn push(&self, conns: Vec<u64>, data: &[u8]) {
        self.post(RespCommand::Push(conns.into_iter().map(ConnId::of).collect(), data.to_vec()));
    }

    fn close(&self, conn: u64) {
        self.post(RespCommand::Close(ConnId::of(conn)));
    }

    fn configure(&self, is_full: bool, tracks_uses: bool) {
        self.reactor().post(vec![self.configured(is_full, tracks_uses)]);
    }

    fn set_bound_gets(&self, number: u64, texts: Vec<(String, String)>) {
        self.post(RespCommand::SetBoundGets(number, texts));
    }

    #[expect(clippy::needless_pass_by_value, reason = "PyO3 extracts a list as a Vec")]
    fn touch(&self, ids: Vec<PyBackedBytes>) {
        self.touch_all(&ids);
    }

    #[expect(clippy::needless_pass_by_value, reason = "PyO3 extracts a list as a Vec")]
    fn uses(&self, ids: Vec<PyBackedBytes>) -> Vec<(u64, u8)> {
        self.uses_of(&ids)
    }

    pub fn counters(&self) -> Vec<(&'static str, u64)> {
        self.usage.counters().to_vec()
    }
}

impl Resp {
    pub fn reactor(&self) -> &thread::Reactor {
        &self.reactor.get().0
    }

    pub fn post(&self, command: RespCommand) {
        self.reactor().post(vec![Command::Resp(command)]);
    }

    /// Sets whether uses are recorded, and returns the command that sets `is_full`.
    pub fn configured(&self, is_full: bool, tracks_uses: bool) -> Command {
        self.usage.track(tracks_uses, self.now_ms());
        Command::Resp(RespCommand::SetFull(is_full))
    }

    pub fn touch_all(&self, ids: &[impl AsRef<[u8]>]) {
        let now_ms = self.now_ms();
        for id in ids {
            self.usage.touch(id.as_ref(), now_ms, || self.random.lock().next_u64());
        }
    }

    pub fn uses_of(&self, ids: &[impl AsRef<[u8]>]) -> Vec<(u64, u8)> {
        let now_ms = self.now_ms();
        ids.iter().map(|id| self.usage.use_of(id.as_ref(), now_ms)).collect()
    }

    fn now_ms(&self) -> u64 {
        self.clock.monotonic_ns() / 1_000_000
    }
}
