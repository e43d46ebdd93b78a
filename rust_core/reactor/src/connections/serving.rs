//! Routes the events of Redis and search clients to the serving process
//! (`phantomdb/server/node/serving`).
//!
//! That child process runs the Python half of both protocols. Its events bypass the control plane,
//! so neither can delay the other. It also gets the completions of its own commands, and the peer
//! messages that it has subscribed to.
//!
//! Each serving process has its own `Channel`. Replacing the channel ends all that the former
//! process knew of: Redis connections close, and pending searches fail with an unknown outcome.

use std::sync::Arc;

use phantom_base::Nanos;
use phantom_wire::http::Response;

use super::ending::Ending;
use super::{Conn, Connections, Part};
use crate::net::Net;
use crate::traffic::{Channel, Event, Message};

/// The control plane's tokens are below this. Each serving process has a later range of this size.
const TOKENS: u64 = 1 << 40;
const RESTARTED: &str = "the search service has restarted; the outcome of a write is unknown";

/// The route to the current serving process.
#[derive(Debug)]
pub struct Route {
    channel: Arc<Channel>,
    /// The last catalog version that was sent.
    catalog_version: Option<u64>,
}

impl Connections {
    /// Sends the serving process its events, and returns the others.
    pub(super) fn divert(&mut self, events: Vec<Event>) -> Vec<Event> {
        let left = std::mem::take(&mut self.board.left);
        let Some(Route { channel, catalog_version }) = &mut self.serving else { return events };
        let (mut messages, mut others) = (Vec::new(), Vec::new());
        for event in events {
            match &event {
                Event::Resp(_) | Event::Search { .. } => messages.push(Message::Event(event)),
                Event::Ended(token, _) | Event::Results(token, _) if *token >= TOKENS => {
                    if token / TOKENS == channel.first_token / TOKENS {
                        messages.push(Message::Event(event));
                    }
                }
                Event::Control(_, message) if channel.is_subscribed(message) => {
                    messages.push(Message::Event(event));
                }
                _ => others.push(event),
            }
        }
        messages.extend(left.into_iter().map(Message::SearchLeft));
        if let Some(front) = self.backend.front().filter(|_| !messages.is_empty()) {
            messages.extend(self.resp.refresh(&front).map(|it| Message::Event(Event::Resp(it))));
            let version = self.resp.catalog_version;
            if catalog_version.replace(version) != Some(version) {
                messages.insert(0, Message::CatalogVersion(version));
            }
            channel.send(messages);
        }
        others
    }

    /// Routes events to a new serving process. The former one must post no more commands.
    pub(super) fn route_to(&mut self, net: &mut dyn Net, channel: Arc<Channel>, now: Nanos) {
        self.threads.reroute();
        self.forget_serving_process(net, now);
        self.events.push_back(Event::Resp(self.resp.bindings()));
        self.serving = Some(Route { channel, catalog_version: None });
    }

    /// Ends this thread's connections and requests for which the serving process had state.
    pub(super) fn forget_serving_process(&mut self, net: &mut dyn Net, now: Nanos) {
        for id in self.clients() {
            match self.conns.get_mut(id) {
                Some(Conn { part: Part::Resp(client), .. }) if client.is_reported() => {
                    self.close(net, id, &Ending::Unwanted, now);
                }
                Some(Conn { socket, part: Part::Operator(operator), .. }) => {
                    operator.resume(socket, &Response::refusal(500, RESTARTED));
                    self.to_write.insert(id);
                }
                _ => {}
            }
        }
        self.events.retain(|event| !matches!(event, Event::Resp(_) | Event::Search { .. }));
        self.board.left.clear();
    }
}
