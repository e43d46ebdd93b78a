//! Executes the control plane's commands on connections and on the core.
//!
//! A command whose target no longer exists is ignored.

use phantom_base::{Error, Nanos};
use phantom_leader::answers;

use super::ending::Ending;
use super::greeting::framed;
use super::link::Stream;
use super::{Conn, ConnRole, Connections};
use crate::net::{ConnId, Net};
use crate::traffic::{Command, Event, LinkName, Peer};

impl Connections {
    /// Executes a command from the control plane.
    pub(super) fn execute(&mut self, net: &mut dyn Net, command: Command, now: Nanos) {
        let Some(command) = self.threads.forward(command) else { return };
        self.has_core_work = true;
        match command {
            Command::Dial { token, to, message } => self.dial(net, token, &to, &message, now),
            Command::DialThrough(token, id, message) => self.dial_through(token, id, &message, now),
            Command::Splice(id, to, message) => self.splice(net, id, &to, &message, now),
            Command::Say(id, message) => {
                if let Some((socket, greeting)) = self.greeting(id) {
                    greeting.close_after_send();
                    socket.push(framed(&message));
                    self.write_one(net, id, now);
                }
            }
            Command::Adopt { conn, peer, link, stream, message } => {
                self.adopt(net, (conn, peer, link, stream), message, now);
            }
            Command::Close(id) => {
                if !self.conns.get(id).is_some_and(|conn| conn.part.is_client()) {
                    self.close(net, id, &Ending::Unwanted, now);
                }
            }
            Command::Respond(id, response) => {
                if let Some(Conn { socket, part: ConnRole::Operator(operator), .. }) =
                    self.conns.get_mut(id)
                {
                    operator.resume(socket, &response);
                    self.write_one(net, id, now);
                }
            }
            Command::Describe(profile) => {
                if let Some(core) = self.backend.core() {
                    core.describe(profile.clone());
                }
                (self.board.profile, self.board.described_at) = (profile, now);
            }
            Command::Resp(command) => self.execute_resp(net, command, now),
            Command::Cut(peer) => self.link_down(net, peer, &Ending::Unwanted, now),
            Command::SetPeers(peers) => {
                for peer in self.backend.core().map_or_default(|core| core.set_peers(peers)) {
                    self.link_down(net, peer, &Ending::Unwanted, now);
                }
            }
            Command::OpenClients => self.is_starting = false,
            Command::Drain(grace_ns) => {
                for listener in self.entrance.close_clients() {
                    net.close_listener(listener);
                }
                let until = now.saturating_add(grace_ns);
                self.drain_until = Some(self.drain_until.map_or(until, |at| at.min(until)));
                for id in self.clients() {
                    self.serve(net, id, now);
                }
            }
            Command::FinishLinks => {
                self.links.is_finishing = true;
                for peer in self.links.peers() {
                    let streams = self.links.up(peer).map(|link| link.streams);
                    self.to_write.extend(streams.into_iter().flatten());
                }
            }
            command => self.execute_in_core(command),
        }
    }

    fn execute_in_core(&mut self, command: Command) {
        let Some(core) = self.backend.core() else { return };
        let refused =
            |token: u64, error: &Error| Event::Ended(token, answers::encode_failed(error));
        let answered = |token: u64, is_ok: bool| Event::Ended(token, answers::encode_ok(is_ok));
        let bytes = |token: u64, answer: &[u8]| Event::Ended(token, answers::encode_bytes(answer));
        match command {
            Command::Resume(session, event, outcome) => {
                core.resume_session(session, event, outcome);
            }
            Command::ReadRows(token, group, spans) => {
                if let Err(error) = core.read_rows(token, group, &spans) {
                    self.events.push_back(refused(token, &error));
                }
            }
            Command::WriteRows(token, group, writes) => {
                if let Err(error) = core.write_rows(token, group, &writes) {
                    self.events.push_back(refused(token, &error));
                }
            }
            Command::Barrier(token, group) => core.barrier(group, token),
            Command::Run(token, text) => core.run(token, &text),
            Command::Commit(numbers, commands) => core.command_commits(&numbers, &commands),
            Command::Sql(token, command) => {
                let result = core.front().command_session(token, &command);
                self.events.extend(result.map(|result| Event::Results(token, result)));
            }
            Command::Replica(token, command) => core.command_replica(token, &command),
            Command::Changes(token, command) => core.command_changes(token, &command),
            Command::Bulk(peer, message) => core.send_bulk(peer, message),
            Command::LockWaits(token) => core.lock_waits(token),
            Command::Search(token, group, table, json) => core.search(token, group, table, &json),
            Command::SearchIndexes(token) => {
                self.events.push_back(Event::Ended(token, core.search_indexes()));
            }
            Command::CommitHeld(token, txn, groups) => core.commit_held(token, txn, &groups),
            Command::DiscardHeld(token, txn, group) => core.discard_held(token, txn, group),
            Command::BreakDeadlock(token, group, txn, request) => {
                core.break_deadlock(token, group, txn, request);
            }
            Command::TemporarySchemas(token) => {
                self.events.push_back(bytes(token, &core.temporary_schemas()));
            }
            Command::StatementStatistics(token, resets) => {
                self.events.push_back(bytes(token, &core.statement_statistics(resets)));
            }
            Command::Churn(token, all) => self.events.push_back(bytes(token, &core.churn(all))),
            Command::ClearIndexes(oids) => core.clear_indexes(oids),
            Command::Loads(token) => self.events.push_back(bytes(token, &core.leader_loads())),
            Command::ShardSizes(token) => self.events.push_back(bytes(token, &core.shard_sizes())),
            Command::DistributedTables(token) => {
                self.events.push_back(bytes(token, &core.distributed_tables()));
            }
            // Failures of these commands show in the status, as the leader and its
            // start time.
            Command::AddGroup(group) => _ = core.add_group(group),
            Command::Campaign(groups) => drop(core.replication().campaign(&groups, true)),
            Command::Role(token, name, from) => {
                self.events.push_back(Event::Ended(token, core.role(&name, &from)));
            }
            Command::Leave(token, group, target) => {
                self.events.push_back(answered(token, core.leave(group, target)));
            }
            Command::LeaveWhenIdle(token, group, target, pause_ns) => {
                core.leave_when_idle(token, group, target, pause_ns);
            }
            Command::Look(token) => self.events.push_back(answered(token, true)),
            Command::StepDown(group) => drop(core.replication().step_down(group)),
            Command::Control(peer, message) => core.send_control(peer, message),
            command => unreachable!("{command:?} is not a core command"),
        }
    }

    /// Adds a connection to a link as a stream. The last stream brings the link up.
    fn adopt(
        &mut self,
        net: &mut dyn Net,
        (id, greeted, link, number): (ConnId, Peer, LinkName, u8),
        message: Option<Vec<u8>>,
        now: Nanos,
    ) {
        let Peer { node: peer, incarnation, features } = greeted;

        // If the connection or the core is gone, the link can never be completed.
        if self.greeting(id).is_none() || self.backend.core().is_none() {
            let why = &Ending::OtherStream;
            for stream in self.links.give_up(peer, link).into_iter().flatten().flatten() {
                self.close(net, stream, why, now);
            }
            return self.events.push_back(Event::LinkDown(peer, link, why.to_string()));
        }

        // Turn the connection into a stream.
        let Ok(complete) = self.links.add(peer, incarnation, link, (number, id)) else {
            return self.close(net, id, &Ending::OtherStream, now);
        };
        if let Some(conn) = self.conns.get_mut(id) {
            conn.part = ConnRole::Stream(Stream::new(peer, link, number));
            if let Some(message) = message {
                conn.socket.push(framed(&message));
            }
        }

        // A complete link replaces the peer's previous one.
        let Some(streams) = complete else { return self.write_one(net, id, now) };
        self.link_down(net, peer, &Ending::Replaced, now);
        let core = self.backend.core().expect("the core is open");
        if let Err(error) = core.connected(peer, incarnation, features) {
            for stream in streams {
                self.close(net, stream, &Ending::BadFrame(error.to_string()), now);
            }
            self.events.push_back(Event::LinkDown(peer, link, error.to_string()));
            return;
        }

        // Announce the link, and clear the handshake deadlines of its streams.
        self.links.activate(peer, link, streams);
        self.events.push_back(Event::LinkUp(peer, link));
        for stream in streams {
            if let Some(Conn { socket, part: ConnRole::Stream(part), .. }) =
                self.conns.get_mut(stream)
            {
                part.is_up = true;
                socket.deadline = None;
            }
            self.write_one(net, stream, now);
        }
    }
}
