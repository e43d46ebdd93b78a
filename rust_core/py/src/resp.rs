//! `Resp`: the Python handle of the Redis listener, and the conversion of its events.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Clock, Random, SeededRandom};
use phantom_reactor::connections::{RespCommand, RespEvent};
use phantom_reactor::net::ConnId;
use phantom_reactor::traffic::Command;
use phantom_wire::resp::{Binding, Mode, Usage};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyTuple};

use crate::reactor::{Reactor, trust_of};

/// The commands and counters of a reactor's Redis listener.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct Resp {
    reactor: Py<Reactor>,
    usage: Arc<Usage>,
    clock: Arc<dyn Clock>,
    random: Mutex<SeededRandom>,
}

pub fn tuple_of(py: Python<'_>, event: RespEvent) -> PyResult<Bound<'_, PyTuple>> {
    match event {
        RespEvent::Opened(conn, from, admission) => {
            let (trust, said) = trust_of(admission);
            ("resp_opened", conn.number(), from, trust, said).into_pyobject(py)
        }
        RespEvent::Commands(conn, commands) => {
            ("resp_commands", conn.number(), commands).into_pyobject(py)
        }
        RespEvent::Ended(conn) => ("resp_ended", conn.number()).into_pyobject(py),
        RespEvent::Closed(conn) => ("resp_closed", conn.number()).into_pyobject(py),
        RespEvent::Bindings(number, bindings) => {
            let fields = |it: Binding| {
                let Binding { table, schema, name, key_prefix, follow_prefix, .. } = it;
                (table, schema, name, key_prefix, follow_prefix, it.key_column, it.columns)
            };
            let bindings: Vec<_> = bindings.into_iter().map(fields).collect();
            ("resp_bindings", number, bindings).into_pyobject(py)
        }
    }
}

#[pyfunction]
pub fn kv_id<'py>(py: Python<'py>, key: &[u8]) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &phantom_wire::resp::key_id(key))
}

#[pymethods]
impl Resp {
    #[new]
    fn new(reactor: Py<Reactor>) -> Self {
        let (usage, clock) = reactor.get().0.resp_usage();
        Self { reactor, usage, clock, random: Mutex::new(SeededRandom::new(0)) }
    }

    fn reply(&self, conn: u64, data: &[u8], mode: (Option<String>, u8, u8, bool)) {
        let (role, database, protocol, has_shortcut) = mode;
        let mode = Mode { role, database, is_resp3: protocol == 3, has_shortcut };
        self.post(RespCommand::Reply(ConnId::of(conn), data.to_vec(), mode));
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
        self.usage.track(tracks_uses, self.now_ms());
        self.post(RespCommand::SetFull(is_full));
    }

    fn set_bound_gets(&self, number: u64, texts: Vec<(String, String)>) {
        self.post(RespCommand::SetBoundGets(number, texts));
    }

    fn touch(&self, ids: Vec<PyBackedBytes>) {
        let now_ms = self.now_ms();
        for id in ids {
            self.usage.touch(&id, now_ms, || self.random.lock().next_u64());
        }
    }

    fn uses(&self, ids: Vec<PyBackedBytes>) -> Vec<(u64, u8)> {
        let now_ms = self.now_ms();
        ids.into_iter().map(|id| self.usage.use_of(&id, now_ms)).collect()
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.usage.counters().to_vec()
    }
}

impl Resp {
    fn post(&self, command: RespCommand) {
        self.reactor.get().0.post(vec![Command::Resp(command)]);
    }

    fn now_ms(&self) -> u64 {
        self.clock.monotonic_ns() / 1_000_000
    }
}
