//! Divides the clients of the PostgreSQL and Redis listeners among the session threads.
//!
//! The reactor's thread accepts every connection and counts it against the limits. It hands a client to
//! the session thread that has the fewest, for the life of the connection. A session thread sends its
//! events through the reactor's thread, and gets its commands from there.

use std::sync::Arc;

use phantom_base::Nanos;
use phantom_node::front::ThreadFront;
use phantom_runtime::{Mailbox, Runtime};
use phantom_session::resp::Binding;

use super::backend::Backend;
use super::{Connections, Ending, ListenerKind, Security};
use crate::net::{ConnId, ListenerId, Net, Released};
use crate::slots::Slots;
use crate::traffic::{Command, Event, RespCommand, RespEvent};

/// A connection that a listener has accepted.
pub struct Accepted {
    pub listener: ListenerId,
    pub kind: ListenerKind,
    /// The remote address.
    pub from: String,
}

/// A message for a session thread.
pub enum Order {
    /// A new client.
    Serve(Released, Accepted),
    Command(Command),
    Secure(Security),
    /// The statements for GET of key prefixes, and the bindings for which they were made.
    BoundGets(Vec<Binding>, Vec<(String, String)>),
    /// A new serving process has replaced the one that knew the Redis clients.
    Reroute,
    Stop,
}

/// A message of a session thread.
pub enum Report {
    /// Events, and the count of `Order::Reroute` before them.
    Events(u64, Vec<Event>),
    /// A client's connection has closed.
    Closed(ListenerId, Ending),
}

struct Thread {
    orders: Mailbox<Order>,
    reports: Mailbox<Report>,
    clients: usize,
}

/// The reactor's side of the session threads. Their numbers start at 1.
#[derive(Default)]
pub struct Threads {
    all: Vec<Thread>,
    /// The thread that got the last client. Threads with equally many clients take turns.
    last: usize,
    reroutes: u64,
}

/// A session thread's side.
pub struct Upstream {
    orders: Mailbox<Order>,
    reports: Mailbox<Report>,
    reroutes: u64,
    is_stopped: bool,
}

impl Threads {
    /// Whether a listener's connections go to session threads.
    pub fn takes(&self, kind: ListenerKind) -> bool {
        !self.all.is_empty()
            && matches!(kind, ListenerKind::Clients | ListenerKind::Readers | ListenerKind::Resp)
    }

    /// The open connections of all session threads.
    pub fn clients(&self) -> usize {
        self.all.iter().map(|thread| thread.clients).sum()
    }

    /// Hands a new connection to a session thread.
    pub fn assign(&mut self, socket: Released, accepted: Accepted) {
        let in_turn = (1..=self.all.len()).map(|step| (self.last + step) % self.all.len());
        self.last =
            in_turn.min_by_key(|at| self.all[*at].clients).expect("a session thread exists");
        let thread = &mut self.all[self.last];
        thread.clients += 1;
        thread.orders.post(Order::Serve(socket, accepted));
    }

    pub fn order_all(&self, order: impl Fn() -> Order) {
        self.all.iter().for_each(|thread| thread.orders.post(order()));
    }

    pub fn reroute(&mut self) {
        self.reroutes += 1;
        self.order_all(|| Order::Reroute);
    }

    /// Passes a command to the session threads that it concerns. Returns it if it concerns this thread.
    pub fn forward(&self, command: Command) -> Option<Command> {
        let post = |id: ConnId, command| {
            let thread = usize::from(id.thread()).checked_sub(1).and_then(|at| self.all.get(at));
            thread.inspect(|thread| thread.orders.post(Order::Command(command)));
        };
        match command {
            _ if self.all.is_empty() => return Some(command),
            Command::Resp(
                RespCommand::Reply(id, ..) | RespCommand::Send(id, _) | RespCommand::Close(id),
            ) => {
                post(id, command);
            }
            Command::Resp(RespCommand::Push(mut ids, bytes)) => {
                ids.sort_by_key(|id| id.thread());
                for ids in ids.chunk_by(|a, b| a.thread() == b.thread()) {
                    post(ids[0], Command::Resp(RespCommand::Push(ids.to_vec(), bytes.clone())));
                }
            }
            Command::OpenClients | Command::Drain(_) | Command::Resp(RespCommand::SetFull(_)) => {
                self.order_all(|| Order::Command(command.clone()));
                return Some(command);
            }
            _ => return Some(command),
        }
        None
    }
}

impl Upstream {
    pub fn report_closed(&self, listener: ListenerId, why: &Ending) {
        self.reports.post(Report::Closed(listener, why.clone()));
    }
}

impl Connections {
    /// Creates the connections of a session thread, to which this thread hands clients from now on.
    pub(super) fn add_thread(&mut self, front: ThreadFront, runtime: &Runtime) -> Self {
        let (orders, reports) = (front.runtime().mailbox(), runtime.mailbox());
        self.threads.all.push(Thread {
            orders: orders.clone(),
            reports: reports.clone(),
            clients: 0,
        });
        let reroutes = self.threads.reroutes;
        Self {
            conns: Slots::of_thread(front.number()),
            backend: Backend::Thread(Box::new(front)),
            upstream: Some(Upstream { orders, reports, reroutes, is_stopped: false }),
            resp: self.resp.for_thread(),
            security: self.security.clone(),
            is_starting: self.is_starting,
            clock: self.clock.clone(),
            has_core_work: true,
            ..Self::new(self.limits)
        }
    }

    /// On a session thread, its number and its handle to the workers, whose waker asks for a turn.
    pub fn session_thread(&self) -> Option<(u8, Arc<Runtime>)> {
        let Backend::Thread(front) = &self.backend else { return None };
        Some((front.number(), Arc::clone(front.runtime())))
    }

    /// Asks the session threads to end.
    pub fn stop_threads(&self) {
        self.threads.order_all(|| Order::Stop);
    }

    /// Whether this is a session thread that was asked to end.
    pub fn is_stopped(&self) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.is_stopped)
    }

    /// On a session thread, sends the pending events and `more` to the reactor's thread.
    pub fn report_events(&mut self, more: Option<Event>) {
        self.events.extend(more);
        if let Some(upstream) = self.upstream.as_ref().filter(|_| !self.events.is_empty()) {
            upstream
                .reports
                .post(Report::Events(upstream.reroutes, self.events.drain(..).collect()));
        }
    }

    /// Handles the messages of the other threads. Returns whether there were any.
    pub(super) fn take_messages(&mut self, net: &mut dyn Net, now: Nanos) -> bool {
        let mut moved = false;
        for order in self.upstream.as_ref().map_or_default(|upstream| upstream.orders.take()) {
            (moved, self.has_core_work) = (true, true);
            self.execute_order(net, order, now);
        }
        for at in 0..self.threads.all.len() {
            for report in self.threads.all[at].reports.take() {
                moved = true;
                self.take_report(at, report);
            }
        }
        moved
    }

    fn execute_order(&mut self, net: &mut dyn Net, order: Order, now: Nanos) {
        let upstream = self.upstream.as_mut().expect("only a session thread gets orders");
        match order {
            Order::Serve(socket, accepted) => match net.adopt(socket) {
                Ok(id) => self.admit(id, accepted, now),
                Err(error) => {
                    upstream.report_closed(accepted.listener, &Ending::Lost(error.to_string()));
                }
            },
            Order::Command(command) => self.execute(net, command, now),
            Order::Secure(security) => self.security = security,
            Order::BoundGets(bindings, texts) => self.resp.set_bound_gets(bindings, texts),
            Order::Reroute => {
                upstream.reroutes += 1;
                self.forget_serving_process(net, now);
            }
            Order::Stop => upstream.is_stopped = true,
        }
    }

    fn take_report(&mut self, thread: usize, report: Report) {
        match report {
            Report::Closed(listener, why) => {
                self.threads.all[thread].clients -= 1;
                self.entrance.release_slot(listener, None);
                self.endings.count(&why);
            }
            Report::Events(reroutes, events) => {
                // Python must have the bindings before the commands that rely on them.
                let has_resp = events.iter().any(|event| matches!(event, Event::Resp(_)));
                if let Some(front) = self.backend.front().filter(|_| has_resp) {
                    self.events.extend(self.resp.refresh(&front).map(Event::Resp));
                }
                let is_wanted = |event: &Event| match event {
                    Event::ClientsGone | Event::Resp(RespEvent::Bindings(..)) => false,
                    Event::Resp(_) => reroutes == self.threads.reroutes,
                    _ => true,
                };
                self.events.extend(events.into_iter().filter(is_wanted));
            }
        }
    }
}
