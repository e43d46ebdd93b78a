//! Routes the events of Redis and search clients to the serving process
//! (`phantomdb/server/node/serving`).
//!
//! That child process runs the Python half of both protocols. Its events bypass the control plane,
//! so neither can delay the other. It also gets the completions of its own commands, and the peer
//! messages that it has subscribed to.
//!
//! Each serving process has its own `Channel`. The *main* process has the state of all clients, and
//! *secondary* processes take some of the requests that need no state. Replacing the main channel ends
//! everything that the former processes knew of: Redis connections close, and pending searches fail with an
//! unknown outcome.

use std::sync::Arc;

use phantom_base::Nanos;
use phantom_protocol::http::Response;

use super::ending::Ending;
use super::{Conn, ConnRole, Connections};
use crate::net::Net;
use crate::traffic::{Channel, Event, Message, RespEvent, Sharing};

/// The control plane's tokens are below this number. Each serving process has a higher range of this size.
const TOKENS: u64 = 1 << 40;
const RESTARTED: &str = "the search service has restarted; the outcome of a write is unknown";

/// The route to one serving process.
#[derive(Debug)]
struct Route {
    channel: Arc<Channel>,
    /// The last catalog version that was sent.
    catalog_version: Option<u64>,
    unsent: Vec<Message>,
}

/// The routes to the current serving processes.
#[derive(Debug, Default)]
pub struct Routes {
    /// The main process is first.
    all: Vec<Route>,
    pub sharing: Sharing,
}

impl Routes {
    /// Queues an event for its processes, or returns it if it is for the control plane.
    fn queue(&mut self, event: Event) -> Option<Event> {
        let count = self.all.len();
        let at = match &event {
            Event::Resp(bindings @ RespEvent::Bindings(..)) => {
                // The main process names the shared commands again, once it has seen the bindings.
                self.sharing.commands.clear();
                self.queue_for_all(|| Message::Event(Event::Resp(bindings.clone())));
                return None;
            }
            Event::Resp(_) | Event::Search { .. } if count == 1 => 0,
            Event::Resp(_) | Event::Search { .. } => {
                self.sharing.spread(&event).unwrap_or(0) % count
            }
            // The result for a former process is dropped.
            Event::Ended(token, _) | Event::Results(token, _) if *token >= TOKENS => self
                .all
                .iter()
                .position(|route| route.channel.first_token / TOKENS == token / TOKENS)?,
            // The main process has the widest subscriptions, so it is asked last.
            Event::Control(_, message) => {
                match self.all.iter().rposition(|route| route.channel.is_subscribed(message)) {
                    Some(at) => at,
                    None => return Some(event),
                }
            }
            _ => return Some(event),
        };
        self.all[at].unsent.push(match event {
            Event::Resp(RespEvent::Commands(conn, commands, Some(mode))) if at > 0 => {
                Message::SharedCommands(conn, commands, mode)
            }
            event => Message::Event(event),
        });
        None
    }

    fn queue_for_all(&mut self, message: impl Fn() -> Message) {
        for route in &mut self.all {
            route.unsent.push(message());
        }
    }

    fn send(&mut self, version: u64) {
        for route in self.all.iter_mut().filter(|route| !route.unsent.is_empty()) {
            if route.catalog_version.replace(version) != Some(version) {
                route.unsent.insert(0, Message::CatalogVersion(version));
            }
            route.channel.send(std::mem::take(&mut route.unsent));
        }
    }
}

impl Connections {
    /// Sends the serving processes their events, and returns the others.
    pub(super) fn divert(&mut self, events: Vec<Event>) -> Vec<Event> {
        let left = std::mem::take(&mut self.board.departed_clients);
        let routes = &mut self.serving;
        if routes.all.is_empty() {
            return events;
        }
        let others = events.into_iter().filter_map(|event| routes.queue(event)).collect();
        for conn in left {
            routes.queue_for_all(|| Message::SearchLeft(conn));
        }

        let has_unsent = routes.all.iter().any(|route| !route.unsent.is_empty());
        if let Some(front) = self.backend.front().filter(|_| has_unsent) {
            if let Some(bindings) = self.resp.refresh(&front) {
                routes.queue(Event::Resp(bindings));
            }
            routes.send(self.resp.catalog_version);
        }
        others
    }

    /// Routes events to a new main process. The former processes must post no more commands.
    pub(super) fn route_to(&mut self, net: &mut dyn Net, channel: Arc<Channel>, now: Nanos) {
        self.threads.reroute();
        self.forget_serving_process(net, now);
        self.serving = Routes::default();
        self.add_route(channel);
    }

    /// Adds a serving process to the current ones.
    pub(super) fn add_route(&mut self, channel: Arc<Channel>) {
        self.events.push_back(Event::Resp(self.resp.bindings()));
        self.serving.all.push(Route { channel, catalog_version: None, unsent: Vec::new() });
    }

    /// Ends this thread's connections and requests for which the serving process had state.
    pub(super) fn forget_serving_process(&mut self, net: &mut dyn Net, now: Nanos) {
        for id in self.clients() {
            match self.conns.get_mut(id) {
                Some(Conn { part: ConnRole::Resp(client), .. }) if client.is_reported() => {
                    self.close(net, id, &Ending::Unwanted, now);
                }
                Some(Conn { socket, part: ConnRole::Operator(operator), .. }) => {
                    operator.resume(socket, &Response::refusal(500, RESTARTED));
                    self.to_write.insert(id);
                }
                _ => {}
            }
        }
        self.events.retain(|event| !matches!(event, Event::Resp(_) | Event::Search { .. }));
        self.board.departed_clients.clear();
    }
}
