//! One connection: the order of its commands and replies, and the limits on its buffers.
//!
//! A connection waits for one thing at a time: a statement of the shortcut, or the control plane's
//! replies to a batch of commands. Clients often write a whole pipeline before they read, so input
//! is still accepted, up to a limit, while unread replies hold up the commands.

use std::collections::VecDeque;

use phantom_base::{Error, sqlstate};
use phantom_protocol::resp::parser::{ParseError, Parser};
use phantom_protocol::resp::{Command, reply};

use super::shortcut::{Batch, Context, SimpleCommand};
use super::{LaneId, Mode, Shared, Store};
use crate::caller::Rows;

/// The most commands, and about the most bytes, that are parsed ahead or sent to the control plane.
const BATCH_COMMANDS_MAX: usize = 1 << 10;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// A pipeline of this many SETs fills a statement by itself.
const BULK_COMMANDS: usize = 32;
/// No command starts while this many bytes of replies are waiting.
const FLOODED_BYTES: usize = 1 << 20;
/// The input that is buffered behind the parsed commands.
const INPUT_BYTES: usize = 256 << 10;
/// The same for a client that does not read its replies. Beyond it, the connection is closed.
const INPUT_BYTES_MAX: usize = 64 << 20;
/// The most unsent bytes of replies, and of a subscriber's messages.
const OUT_BYTES_MAX: usize = 256 << 20;
const PUSHED_BYTES_MAX: usize = 32 << 20;

#[derive(Debug)]
enum ConnectionState {
    Ready,
    /// The control plane owes replies.
    Delegated,
    Running(Batch),
    /// The batch is part of a round of the combiner, whose outcome is set once it is known.
    Combined(Batch, Option<Result<(), Error>>),
    /// The connection ends once its output is sent.
    Closing,
    /// The connection ends at once, because the client does not read.
    Overflowed,
}

/// One client of the Redis protocol.
#[derive(Debug)]
pub struct RespSession {
    state: ConnectionState,
    mode: Mode,
    input: Vec<u8>,
    /// The length of the prefix of `input` that is parsed.
    parsed: usize,
    parser: Parser,
    /// Whether the parser has stopped for lack of input.
    is_hungry: bool,
    queue: VecDeque<Command>,
    queue_bytes: usize,
    /// The reason why no command follows those in the queue.
    broken: Option<ParseError>,
    has_input_ended: bool,
    out: Vec<u8>,
}

impl Default for RespSession {
    /// A new connection, which waits for its first mode from the control plane (`resume`).
    fn default() -> Self {
        Self {
            state: ConnectionState::Delegated,
            mode: Mode::default(),
            input: Vec::new(),
            parsed: 0,
            parser: Parser::default(),
            is_hungry: false,
            queue: VecDeque::new(),
            queue_bytes: 0,
            broken: None,
            has_input_ended: false,
            out: Vec::new(),
        }
    }
}

impl RespSession {
    /// Buffers input. Empty input means EOF: earlier commands are answered, then the session ends.
    pub fn feed(&mut self, input: &[u8]) {
        self.has_input_ended |= input.is_empty();
        if self.broken.is_some() || self.is_closing() {
            return;
        }
        if self.parsed >= self.input.len() / 2 {
            self.input.drain(..self.parsed);
            self.parsed = 0;
        }
        self.input.extend_from_slice(input);
        if self.unparsed() > INPUT_BYTES_MAX {
            self.state = ConnectionState::Overflowed;
        }
    }

    fn unparsed(&self) -> usize {
        self.input.len() - self.parsed
    }

    /// Whether the connection should be read.
    pub fn wants_input(&self) -> bool {
        let may_be_writing = self.out.len() >= FLOODED_BYTES && self.is_authenticated();
        !self.has_input_ended && (self.unparsed() < INPUT_BYTES || self.is_hungry || may_be_writing)
    }

    /// Whether the client has authenticated.
    pub fn is_authenticated(&self) -> bool {
        self.mode.role.is_some()
    }

    /// Whether a command is unanswered.
    pub fn is_busy(&self) -> bool {
        matches!(
            self.state,
            ConnectionState::Delegated
                | ConnectionState::Running(_)
                | ConnectionState::Combined(..)
        ) || !self.queue.is_empty()
    }

    /// Whether the connection ends once its output is sent.
    pub fn is_closing(&self) -> bool {
        matches!(self.state, ConnectionState::Closing | ConnectionState::Overflowed)
    }

    /// Whether the client has left so much unread that the connection must end at once.
    pub fn has_overflowed(&self) -> bool {
        matches!(self.state, ConnectionState::Overflowed)
    }

    /// Ends the session after the output so far.
    pub fn close(&mut self) {
        if !self.has_overflowed() {
            self.state = ConnectionState::Closing;
        }
    }

    /// Ends the session after the commands in progress. Later commands are not started.
    pub fn drain(&mut self) {
        (self.input, self.parsed, self.has_input_ended) = (Vec::new(), 0, true);
        (self.queue, self.queue_bytes) = (VecDeque::new(), 0);
    }

    /// Appends output from the control plane. Published messages have a lower limit than replies.
    pub fn send(&mut self, bytes: &[u8], is_published: bool) {
        let limit = if is_published { PUSHED_BYTES_MAX } else { OUT_BYTES_MAX };
        if self.is_closing() {
            return;
        }
        if self.out.len() + bytes.len() > limit {
            self.state = ConnectionState::Overflowed;
        } else {
            self.out.extend_from_slice(bytes);
        }
    }

    /// The connection's mode, if that is all of its state that commands on keys depend on.
    pub fn plain_mode(&self) -> Option<&Mode> {
        Some(&self.mode).filter(|mode| mode.has_shortcut && mode.role.is_some())
    }

    /// Continues in `mode`, after the control plane has answered all commands that it was given.
    pub fn resume(&mut self, mode: Mode) {
        if matches!(self.state, ConnectionState::Delegated) {
            (self.state, self.mode) = (ConnectionState::Ready, mode);
        }
    }

    /// Sets the outcome of the round that the connection's SETs have joined.
    pub fn end_round(&mut self, outcome: Result<(), Error>) {
        if let ConnectionState::Combined(_, round_outcome) = &mut self.state {
            *round_outcome = Some(outcome);
        }
    }

    /// Takes the output.
    pub fn take_out(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// Whether `step` has stopped although commands could start, once the output is taken.
    pub fn has_more(&self) -> bool {
        let has_commands = !self.queue.is_empty() || !self.is_hungry;
        matches!(self.state, ConnectionState::Ready) && has_commands
    }

    /// Runs one batch of commands, or until it must wait. Returns commands for the control plane,
    /// which answers with `send` and `resume`.
    pub fn step(
        &mut self,
        shared: &mut Shared,
        store: &mut dyn Store,
        connection: u64,
        now_ms: u64,
    ) -> Option<Vec<Command>> {
        let mode = std::mem::take(&mut self.mode);
        let delegated = self.run(&mut Context { mode: &mode, shared, store, now_ms, connection });
        self.mode = mode;
        if delegated.is_some() {
            self.state = ConnectionState::Delegated;
        }
        delegated
    }

    fn run(&mut self, context: &mut Context<'_>) -> Option<Vec<Command>> {
        if let Some(failed) = self.finish_statement(context) {
            return Some(failed);
        }

        // Run queued commands until one must wait or the output is full.
        self.parse(context.mode.role.is_some());
        while matches!(self.state, ConnectionState::Ready) && self.out.len() < FLOODED_BYTES {
            let Some(command) = self.pop() else {
                self.end_if_over(context.shared);
                break;
            };
            let usage = &context.shared.usage;
            match plain(&command, context) {
                None => return Some(self.delegate(command, context)),
                Some(SimpleCommand::Ping) => {
                    usage.commands.add(1);
                    self.out.extend(reply::PONG);
                }
                Some(SimpleCommand::Read(read))
                    if context.read_at_once(read, &command, &mut self.out) =>
                {
                    context.shared.usage.commands.add(1);
                }
                Some(plain) => {
                    // Batch the command with those after it, and combine writes across clients if
                    // possible.
                    let shard = context.shard_of_set(&plain, &command);
                    let shard = shard.filter(|_| self.should_combine(context));
                    let batch = self.join(Batch::new(plain, command), context);
                    if let Some(shard) = shard {
                        let shard = batch.is_within(shard, context).then_some(shard);
                        self.combine(batch, shard, context);
                    } else {
                        return self.start(batch, context);
                    }
                }
            }
        }
        None
    }

    /// Starts a batch's own statement. Returns the commands if it cannot start.
    fn start(&mut self, batch: Batch, context: &mut Context<'_>) -> Option<Vec<Command>> {
        if !batch.start(context) {
            return Some(batch.into_commands());
        }
        self.state = ConnectionState::Running(batch);
        None
    }

    /// Whether a SET should join those of other connections. A long pipeline, or one without
    /// competition, does better with a statement of its own.
    fn should_combine(&self, context: &mut Context<'_>) -> bool {
        let is_set = |command: &&Command| {
            command[0].len() > 2 && command[0][..3].eq_ignore_ascii_case(b"SET")
        };
        let following = self.queue.iter().take(BULK_COMMANDS).take_while(is_set).count();
        let has_company = context.shared.combiner.note_writer(context.connection, context.now_ms);
        following == 0 || has_company && following < BULK_COMMANDS
    }

    fn combine(&mut self, batch: Batch, shard: Option<u32>, context: &mut Context<'_>) {
        let role = context.mode.role.clone().expect("the shortcut is for authenticated clients");
        let lane = LaneId { role, database: context.mode.database, shard };
        context.shared.combiner.submit(lane, context.connection, &batch.writes());
        self.state = ConnectionState::Combined(batch, None);
    }

    /// Fills the queue. Before authentication it takes one command, since the limits may change.
    fn parse(&mut self, is_authenticated: bool) {
        let is_ready = matches!(self.state, ConnectionState::Ready);
        let commands_max = if is_authenticated { BATCH_COMMANDS_MAX } else { is_ready.into() };
        let mut rest = &self.input[self.parsed..];
        self.is_hungry = self.broken.is_some();
        while !self.is_hungry
            && self.queue.len() < commands_max
            && self.queue_bytes < BATCH_BYTES_MAX
        {
            let parsed = self.parser.parse(&mut rest, is_authenticated).and_then(refuse_http);
            match parsed {
                Ok(Some(command)) => {
                    self.queue_bytes += size_bytes(&command);
                    self.queue.push_back(command);
                }
                Ok(None) => self.is_hungry = true,
                Err(why) => (self.broken, self.is_hungry, rest) = (Some(why), true, &[]),
            }
        }
        self.parsed = self.input.len() - rest.len();
        if self.parsed == self.input.len() {
            self.input.clear();
            self.input.shrink_to(4 << 10);
            self.parsed = 0;
        }
    }

    fn pop(&mut self) -> Option<Command> {
        let command = self.queue.pop_front()?;
        self.queue_bytes -= size_bytes(&command);
        Some(command)
    }

    /// Ends a session whose queue is empty, if no command can follow.
    fn end_if_over(&mut self, shared: &Shared) {
        if let Some(why) = &self.broken {
            shared.usage.protocol_errors.add(1);
            reply::error(&mut self.out, &format!("ERR Protocol error: {why}"));
            self.state = ConnectionState::Closing;
        } else if self.has_input_ended && self.is_hungry {
            self.state = ConnectionState::Closing;
        }
    }

    /// Collects the commands for the control plane: up to the next one that the shortcut can take.
    /// That decision holds only for the current mode, and is made again when the mode is known.
    fn delegate(&mut self, first: Command, context: &Context<'_>) -> Vec<Command> {
        let is = |command: &Command, name: &str| command[0].eq_ignore_ascii_case(name.as_bytes());
        let mut is_in_multi = is(&first, "MULTI");
        let mut commands = vec![first];
        while let Some(next) = self.queue.front()
            && (is_in_multi || plain(next, context).is_none())
        {
            is_in_multi = is(next, "MULTI") || is_in_multi && !is(next, "EXEC");
            commands.extend(self.pop());
        }
        commands
    }

    /// Adds the following commands to a batch, as far as its statement can answer them.
    fn join(&mut self, mut batch: Batch, context: &Context<'_>) -> Batch {
        while let Some(next) = self.queue.front()
            && let Some(plain) = plain(next, context).filter(|plain| batch.accepts(plain, next))
        {
            batch.add(plain, self.pop().expect("a command is queued"));
        }
        batch
    }

    /// Replies to a batch whose statement has ended. Returns commands for the control plane if it
    /// failed without effect, or if a reply is too large.
    fn finish_statement(&mut self, context: &mut Context<'_>) -> Option<Vec<Command>> {
        let (results, is_combined) = match &mut self.state {
            ConnectionState::Running(_) => (context.store.take_result()?.results, false),
            ConnectionState::Combined(_, outcome) => {
                (outcome.take()?.map(|()| vec![Rows { count: 1, ..Rows::default() }]), true)
            }
            _ => return None,
        };
        let (ConnectionState::Running(mut batch) | ConnectionState::Combined(mut batch, _)) =
            std::mem::replace(&mut self.state, ConnectionState::Ready)
        else {
            unreachable!("the state was matched above")
        };
        match results {
            Ok(mut results) => {
                let mut result = results.pop().unwrap_or_default();
                result.rows.sort_unstable();
                // Reads that do not fit run again once the client has taken the earlier replies.
                for command in batch.split_off_oversized(&result.rows).into_iter().rev() {
                    self.queue_bytes += size_bytes(&command);
                    self.queue.push_front(command);
                }
                if batch.is_empty() {
                    return Some(self.pop().into_iter().collect());
                }
                batch.reply(&result, context, &mut self.out);
            }
            Err(error) if is_unknown(&error) && batch.is_write() => {
                batch.fail(&mut self.out, |name| {
                    format!("UNKNOWN outcome of {name}: {}", error.message)
                });
            }
            // The control plane would only wait as long again.
            Err(error) if has_timed_out(&error) => {
                batch.fail(&mut self.out, |_| format!("CLUSTERDOWN {}", error.message));
            }
            Err(_) if is_combined => return self.start(batch, context),
            Err(_) => return Some(batch.into_commands()),
        }
        None
    }
}

fn plain(command: &Command, context: &Context<'_>) -> Option<SimpleCommand> {
    let Context { mode, shared, .. } = context;
    (mode.has_shortcut && mode.role.is_some()).then(|| SimpleCommand::of(command, mode, shared))?
}

/// Whether a write may have taken effect. An internal error promises nothing.
fn is_unknown(error: &Error) -> bool {
    [sqlstate::STATEMENT_COMPLETION_UNKNOWN, sqlstate::INTERNAL_ERROR].contains(&error.sqlstate)
}

fn has_timed_out(error: &Error) -> bool {
    [sqlstate::CANNOT_CONNECT_NOW, sqlstate::QUERY_CANCELED].contains(&error.sqlstate)
}

fn size_bytes(command: &Command) -> usize {
    command.iter().map(|argument| argument.len() + size_of::<Vec<u8>>()).sum()
}

/// A web page can make a browser post to this port, and the body would be read as inline commands.
fn refuse_http(command: Option<Command>) -> Result<Option<Command>, ParseError> {
    let is_http =
        |name: &[u8]| name.eq_ignore_ascii_case(b"POST") || name.eq_ignore_ascii_case(b"Host:");
    match command {
        Some(command) if is_http(&command[0]) => Err("this port does not serve HTTP".into()),
        command => Ok(command),
    }
}
