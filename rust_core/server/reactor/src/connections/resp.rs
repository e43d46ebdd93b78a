//! Connections of the Redis listener: bytes between a socket and its `RespSession`, and the events
//! and commands between that session and the control plane (`phantomdb/core/resp`).

use std::io;
use std::sync::Arc;

use phantom_base::{Map, Nanos};
use phantom_node::front::{Front, KeyAccess};
use phantom_session::SessionId;
use phantom_session::resp::{Binding, RespSession, Shared, SlotId, Usage};

use super::ending::Ending;
use super::socket::Socket;
use super::threads::Order;
use super::{Conn, ConnRole, Connections, Disposition, StepContext, WRITE_BYTES_A_TURN};
use crate::net::{ConnId, Net};
use crate::traffic::{Event, RespCommand, RespEvent};

const LOADING: &[u8] = b"-LOADING PhantomDB is starting up\r\n";

/// The state that the listener's connections share.
#[derive(Debug, Default)]
pub struct Listener {
    shared: Shared,
    /// The internal sessions of the combiner's slots.
    slots: Map<SlotId, KeyAccess>,
    /// The catalog version at which the bindings were last compared.
    pub catalog_version: u64,
    /// How often the bindings have changed.
    changes: u64,
    /// The latest statements for GET of key prefixes, and the bindings for which they were made.
    bound_gets: (Vec<Binding>, Vec<(String, String)>),
}

impl Listener {
    /// The state for a session thread, which shares the counters.
    pub fn for_thread(&self) -> Self {
        let mut listener = Self::default();
        listener.shared.usage = Arc::clone(&self.shared.usage);
        listener.shared.is_full = self.shared.is_full;
        listener
    }

    /// Takes the statements for GET of key prefixes. They are used while the tables have these bindings.
    pub fn set_bound_gets(&mut self, bindings: Vec<Binding>, texts: Vec<(String, String)>) {
        self.bound_gets = (bindings, texts);
        self.use_bound_gets();
    }

    fn use_bound_gets(&mut self) {
        let (bindings, texts) = &self.bound_gets;
        let usable = texts
            .iter()
            .filter(|(_, text)| *bindings == self.shared.bindings && !text.contains('\0'));
        self.shared.bound_gets =
            usable.map(|(key, text)| (key.clone(), text.as_str().into())).collect();
    }

    /// Reads the bindings if the catalog has changed. Returns an event if the bindings have changed too.
    pub fn refresh(&mut self, front: &Front<'_>) -> Option<RespEvent> {
        let bindings = front.key_bindings(&mut self.catalog_version)?;
        if bindings == self.shared.bindings {
            return None;
        }
        self.shared.bindings = bindings;
        self.use_bound_gets();
        self.changes += 1;
        Some(self.bindings())
    }

    /// The event that reports the current bindings.
    pub fn bindings(&self) -> RespEvent {
        RespEvent::Bindings(self.changes, self.shared.bindings.clone())
    }
}

/// The connection's progress, as reported to the control plane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Reported {
    #[default]
    Nothing,
    Opened,
    Ended,
}

/// A client of the Redis listener.
#[derive(Debug, Default)]
pub struct RespClient {
    session: RespSession,
    access: KeyAccess,
    reported: Reported,
    /// Whether the output has ended. Input is then drained, since a reset could lose the last reply.
    is_lingering: bool,
}

impl RespClient {
    pub fn wants_bytes(&self) -> bool {
        self.is_lingering || self.session.wants_input()
    }

    /// Reads the socket once, and serves the commands.
    pub fn read(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        if !self.wants_bytes() {
            return Ok(Disposition::Stays);
        }
        let Some(count) = socket.recv(context.net, context.buffer)? else {
            return Ok(Disposition::Stays);
        };
        if self.is_lingering {
            return Ok(if count == 0 {
                Disposition::Closes(Ending::SessionEnded)
            } else {
                Disposition::Stays
            });
        }
        if self.reported == Reported::Nothing {
            if count == 0 {
                return Ok(Disposition::Closes(Ending::ClientLeft));
            }
            self.open(socket, context);
        }
        context.resp.shared.usage.bytes_in.add(count);
        self.session.feed(&context.buffer[..count]);
        socket.is_ending |= count == 0;
        self.serve(socket, context)
    }

    fn open(&mut self, socket: &Socket, context: &mut StepContext<'_>) {
        if context.is_starting {
            self.session.send(LOADING, false);
            return self.session.close();
        }
        self.reported = Reported::Opened;
        let admission = context.security.admission(socket);
        let opened = RespEvent::Opened(socket.id, socket.address.clone(), admission);
        context.events.push_back(Event::Resp(opened));
    }

    /// Advances the session and sends its output.
    pub fn serve(
        &mut self,
        socket: &mut Socket,
        context: &mut StepContext<'_>,
    ) -> io::Result<Disposition> {
        if context.is_draining {
            if self.reported == Reported::Nothing {
                return Ok(Disposition::Closes(Ending::Drained));
            }
            self.session.drain();
        }

        // Run the commands, and drop a client that has too much buffered.
        self.step(socket.id, context);
        if self.session.has_overflowed() {
            context.resp.shared.usage.slow_clients.add(1);
            return Ok(Disposition::Closes(Ending::TookTooLong));
        }
        let has_ended = socket.is_ending || context.is_draining;
        if has_ended && self.reported == Reported::Opened && self.session.is_busy() {
            self.reported = Reported::Ended;
            context.events.push_back(Event::Resp(RespEvent::Ended(socket.id)));
        }

        // Send earlier output before taking more.
        let mut budget = WRITE_BYTES_A_TURN;
        socket.flush(context.net, &mut budget)?;
        if !socket.has_sent_all() {
            return Ok(Disposition::Stays);
        }
        let out = self.session.take_out();
        if !out.is_empty() {
            context.resp.shared.usage.bytes_out.add(out.len());
            socket.push(out);
            socket.hand_over(context.net);
            socket.flush(context.net, &mut budget)?;
        }
        // Other connections have their turn before the next batch.
        context.serves_again = self.session.has_more();

        // Linger before closing, so that the client can read the last reply.
        if self.session.is_closing() && socket.has_sent_all() && !self.is_lingering {
            if socket.has_ended() || context.is_draining {
                return Ok(Disposition::Closes(Ending::ClientLeft));
            }
            socket.finish(context.net)?;
            self.is_lingering = true;
            socket.deadline = Some(context.now + context.limits.linger_ns);
        }
        Ok(Disposition::Stays)
    }

    fn step(&mut self, id: ConnId, context: &mut StepContext<'_>) {
        let Some(front) = context.backend.front() else { return };
        if self.reported == Reported::Nothing {
            return;
        }
        context.events.extend(context.resp.refresh(&front).map(Event::Resp));
        let before = self.access.session();
        let mut store = front.key_store(&mut self.access);
        let commands = self.session.step(
            &mut context.resp.shared,
            &mut store,
            id.number(),
            context.now / 1_000_000,
        );
        context.has_core_work |= store.has_started() || context.resp.shared.can_start_round();
        if self.access.session() != before {
            (context.closed, context.opened) = (before, self.access.session());
        }
        if let Some(commands) = commands {
            let mode = self.session.plain_mode().cloned();
            context.events.push_back(Event::Resp(RespEvent::Commands(id, commands, mode)));
        }
    }

    /// Whether its opening was reported, so that the serving process has state for it.
    pub fn is_reported(&self) -> bool {
        self.reported != Reported::Nothing
    }

    /// The internal session that runs its statements, if it has one.
    pub fn sql_session(&self) -> Option<SessionId> {
        self.access.session()
    }
}

impl Connections {
    /// The counters of the Redis listener, and the uses of keys.
    pub fn resp_usage(&self) -> Arc<Usage> {
        Arc::clone(&self.resp.shared.usage)
    }

    /// Starts the statements for the SETs that connections have submitted. Call before the core is polled.
    pub(super) fn start_rounds(&mut self) {
        let Listener { shared, slots, .. } = &mut self.resp;
        while let Some(slot) = shared.ready_slot()
            && let Some(front) = self.backend.front()
        {
            let access = slots.entry(slot.clone()).or_insert_with(KeyAccess::of_lane);
            shared.start_round(&slot, &mut front.key_store(access));
        }
    }

    /// Gives connections the outcomes of the statements that `start_rounds` started. Call after the core was
    /// polled.
    pub(super) fn finish_rounds(&mut self) {
        for slot in self.resp.shared.busy_slots() {
            let (Some(front), Some(access)) =
                (self.backend.front(), self.resp.slots.get_mut(&slot))
            else {
                continue;
            };
            let ended = self.resp.shared.finish_round(&slot, &mut front.key_store(access));
            let Some((connections, outcome)) = ended else { continue };
            for id in connections {
                self.change_resp(ConnId::of(id), |_, session| session.end_round(outcome.clone()));
            }
        }
        self.has_core_work |= self.resp.shared.can_start_round();
    }

    pub(super) fn execute_resp(&mut self, net: &mut dyn Net, command: RespCommand, now: Nanos) {
        match command {
            RespCommand::Reply(id, bytes, mode) => self.change_resp(id, |socket, session| {
                if mode.role.is_some() && !session.is_closing() {
                    socket.deadline = None;
                }
                session.send(&bytes, false);
                session.resume(mode);
            }),
            RespCommand::Send(id, bytes) => {
                self.change_resp(id, |_, client| client.send(&bytes, false));
            }
            RespCommand::Push(ids, bytes) => {
                for id in ids {
                    self.change_resp(id, |_, session| session.send(&bytes, true));
                }
            }
            RespCommand::Close(id) => {
                // A client that does not read must not keep its connection.
                let deadline = now + self.limits.linger_ns;
                self.change_resp(id, |socket, session| {
                    socket.deadline = Some(deadline);
                    session.close();
                });
                self.write_one(net, id, now);
            }
            RespCommand::SetFull(is_full) => self.resp.shared.is_full = is_full,
            RespCommand::SetBoundGets(change, texts) if change == self.resp.changes => {
                let bindings = self.resp.shared.bindings.clone();
                self.threads.order_all(|| Order::BoundGets(bindings.clone(), texts.clone()));
                self.resp.set_bound_gets(bindings, texts);
            }
            RespCommand::SetBoundGets(..) => {}
            RespCommand::RouteTo(channel) => self.route_to(net, channel, now),
            RespCommand::AddRoute(channel) => self.add_route(channel),
            RespCommand::Share(sharing) => self.serving.sharing = sharing,
        }
    }

    /// Changes a connection, if it still exists, and has it served in this turn.
    fn change_resp(&mut self, id: ConnId, change: impl FnOnce(&mut Socket, &mut RespSession)) {
        if let Some(Conn { socket, part: ConnRole::Resp(client), .. }) = self.conns.get_mut(id) {
            change(socket, &mut client.session);
            self.to_write.insert(id);
        }
    }

    /// Releases the resources of a closed connection.
    pub(super) fn resp_closed(&mut self, id: ConnId, client: &RespClient) {
        if client.reported != Reported::Nothing {
            self.events.push_back(Event::Resp(RespEvent::Closed(id)));
        }
        if let (Some(session), Some(mut front)) = (client.sql_session(), self.backend.front()) {
            self.sessions.remove(&session);
            front.close_own_session(session);
            self.has_core_work = true;
        }
    }
}
