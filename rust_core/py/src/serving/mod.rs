//! `Serving`: the node's end of the two sockets of one serving process (`phantomdb/core/remote`).
//!
//! One socket carries events and commands. On the other, the process waits for the answers to
//! queries. The reactor reads the first and a thread the second, so neither involves the node's
//! interpreter.

mod codec;

use std::io::{self, BufReader};
use std::net::Shutdown;
use std::os::fd::RawFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Set, Spawner};
use phantom_reactor::intake::{FrameHandler, Intake};
use phantom_reactor::traffic::{
    Channel, Command, Event, Message, RespCommand, read_frame, write_frame,
};
use phantom_runtime::real::RealSpawner;
use pyo3::prelude::*;

use crate::reactor::{Reactor, own};
use crate::resp::Resp;
use codec::Batch;

/// The node's end of the sockets of one serving process.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct Serving(Arc<Shared>);

struct Shared {
    resp: Resp,
    channel: Arc<Channel>,
    queries: UnixStream,
    /// The handles of the process's open sessions; `None` once it may post no more commands.
    sessions: Mutex<Option<Set<u64>>>,
}

#[pymethods]
impl Serving {
    #[new]
    fn new(
        reactor: Py<Reactor>,
        events: RawFd,
        queries: RawFd,
        first_token: u64,
        is_main: bool,
    ) -> Self {
        let channel = Channel::open(own(events).into(), first_token, &RealSpawner);
        let resp = Resp::new(reactor);
        let route = if is_main { RespCommand::RouteTo } else { RespCommand::AddRoute };
        resp.post(route(Arc::clone(&channel)));
        let (queries, sessions) = (own(queries).into(), Mutex::new(Some(Set::new())));
        let shared = Arc::new(Shared { resp, channel, queries, sessions });
        let intake =
            Intake::new(Arc::clone(&shared.channel), shared.clone(), Box::new(RealSpawner));
        shared.resp.reactor().read_from(intake);
        let thread_shared = Arc::clone(&shared);
        let answer = move || {
            // The process ends when its sockets close, and its supervisor reports that.
            let _ = thread_shared.answer_queries();
            thread_shared.shut_down();
        };
        RealSpawner.spawn("serving-queries", 0, Box::new(answer));
        Self(shared)
    }

    fn send(&self, message: &[u8]) {
        self.0.channel.send(vec![Message::Event(Event::Core(message.to_vec()))]);
    }

    fn close(&self) {
        let handles = self.0.sessions.lock().take().unwrap_or_default();
        self.0.resp.reactor().post(handles.into_iter().map(codec::close_session).collect());
        self.0.shut_down();
    }
}

impl Shared {
    /// Answers queries, until their socket ends or has an invalid frame.
    fn answer_queries(&self) -> io::Result<()> {
        let mut input = BufReader::new(&self.queries);
        loop {
            let frame = read_frame(&mut input)?;
            let batch = Batch::decode(&frame, &self.resp).map_err(io::Error::other)?;
            write_frame(&self.queries, &batch.answer)?;
        }
    }
}

impl FrameHandler for Shared {
    fn decode(&self, frame: &[u8], execute: &mut dyn FnMut(Vec<Command>)) -> bool {
        let Ok(Batch { commands, tags, .. }) = Batch::decode(frame, &self.resp) else {
            return false;
        };
        if let Some(tags) = tags {
            self.channel.subscribe(tags);
        }
        let mut sessions = self.sessions.lock();
        let Some(open) = sessions.as_mut() else { return false };
        for (handle, is_open) in commands.iter().filter_map(codec::session_change) {
            _ = if is_open { open.insert(handle) } else { open.remove(&handle) };
        }
        // Under the lock, so that no command follows those of `close`.
        execute(commands);
        true
    }

    fn post_and_resume(&self, commands: Vec<Command>) {
        self.resp.reactor().post(commands);
        self.resp.reactor().resume_intake(&self.channel);
    }

    fn shut_down(&self) {
        self.channel.close();
        let _ = self.queries.shutdown(Shutdown::Both);
    }
}
