//! A client connection that sends PostgreSQL protocol messages and collects one answer at a time.

use phantom_reactor::traffic::Command;

use crate::client::{Client as Wire, message, query};
use crate::cluster::{Cluster, PG};

/// The code that follows the length in a cancel request.
const CANCEL_REQUEST: u32 = 80_877_102;

/// The answer to a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// Values in text form.
    pub rows: Vec<Vec<Option<String>>>,
    pub tag: String,
    /// SQLSTATE and message.
    pub error: Option<(String, String)>,
}

/// The progress of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    Waiting,
    Answered(Answer),
    /// The node or the session is gone.
    Lost,
}

pub struct Client {
    pub node: usize,
    wire: Wire,
    received: Received,
}

impl Client {
    /// Connects to a node; the first answer is that of the startup.
    pub fn connect(cluster: &mut Cluster, node: usize) -> Self {
        let wire = Wire::connect(cluster, node);
        Self { node, wire, received: Received::default() }
    }

    /// Sends a statement as a simple query.
    pub fn query(&mut self, text: &str) {
        self.wire.say(&query(text));
    }

    /// Sends a simple query except for its last byte, so that it never runs.
    pub fn begin_query(&mut self, text: &str) {
        let mut query = query(text);
        query.pop();
        self.wire.say(&query);
    }

    /// Sends a statement with values, as drivers do.
    pub fn execute(&mut self, text: &str, values: &[String]) {
        self.prepare("", text);
        self.run("", values);
    }

    /// Prepares a named statement. Its reply arrives as part of the next answer.
    pub fn prepare(&mut self, name: &str, text: &str) {
        self.wire.say(&parse(name, text));
    }

    /// Runs a prepared statement with values.
    pub fn run(&mut self, name: &str, values: &[String]) {
        for message in run(name, values) {
            self.wire.say(&message);
        }
    }

    /// Runs a statement for its first rows, and leaves its portal open.
    pub fn begin_pieces(&mut self, text: &str, rows: u32) {
        self.wire.say(&message(b'P', &[b"\0", text.as_bytes(), b"\0\0\0"].concat()));
        self.wire.say(&message(b'B', &[0; 8]));
        self.wire.say(&message(b'E', &[&[0][..], &rows.to_be_bytes()].concat()));
        self.wire.say(&message(b'H', &[]));
    }

    /// Whether a portal has given as many rows as were asked for.
    pub fn is_suspended(&self) -> bool {
        self.received.is_suspended
    }

    /// Whether a transaction block is still open.
    pub fn is_in_block(&self) -> bool {
        self.received.is_in_block
    }

    /// Sends Sync, ending a statement that was fetched in pieces.
    pub fn sync(&mut self) {
        self.received.is_suspended = false;
        self.wire.say(&message(b'S', &[]));
    }

    /// The pid of the client's session.
    pub fn pid(&self) -> u32 {
        self.received.key.0
    }

    /// Cancels the running statement, as a cancel request does.
    pub fn cancel(&self, cluster: &mut Cluster) {
        cluster.core(self.node).front().cancel_by_key(self.received.key.0, self.received.key.1);
        // Make the node run a turn.
        let token = cluster.token();
        cluster.post(self.node, Command::Look(token));
    }

    /// Sends a cancel request to a node's listener. The statement may be running on another node.
    pub fn cancel_through(&self, cluster: &Cluster, node: usize) -> Wire {
        Self::cancel_of(cluster, node, self.received.key)
    }

    /// Sends a cancel request for a pid, with its secret.
    pub fn cancel_of(cluster: &Cluster, node: usize, (pid, secret): (u32, u32)) -> Wire {
        let mut listener = Wire::dial(cluster, node, PG);
        let words = [16, CANCEL_REQUEST, pid, secret];
        listener.say(&words.map(u32::to_be_bytes).concat());
        listener
    }

    /// Closes the connection, even if a statement is running.
    pub fn close(self) {
        self.wire.close();
    }

    /// Sends and receives as many bytes as possible without blocking.
    pub fn pump(&mut self, cluster: &mut Cluster) -> Progress {
        cluster.net.pass(cluster.now());
        self.wire.pump();
        if let Some(answer) = self.received.read(&mut self.wire.heard) {
            cluster.note(format!("{answer:?}").as_bytes());
            return Progress::Answered(answer);
        }
        if self.wire.has_ended { Progress::Lost } else { Progress::Waiting }
    }
}

/// The state built from the messages that a connection has received.
#[derive(Default)]
pub struct Received {
    answer: Answer,
    /// The session's pid and secret.
    key: (u32, u32),
    is_suspended: bool,
    pub is_in_block: bool,
}

impl Received {
    /// Reads complete messages, and returns the answer once `ReadyForQuery` has arrived.
    pub fn read(&mut self, heard: &mut Vec<u8>) -> Option<Answer> {
        while let Some(head) = heard.get(1..5) {
            let len = u32::from_be_bytes(head.try_into().unwrap()) as usize;
            let body = heard.get(5..=len)?;
            match heard[0] {
                b'D' => self.answer.rows.push(values(body)),
                b'C' => text(body).0.clone_into(&mut self.answer.tag),
                b'K' => {
                    let number =
                        |at: usize| u32::from_be_bytes(body[at..at + 4].try_into().unwrap());
                    self.key = (number(0), number(4));
                }
                b's' => self.is_suspended = true,
                b'E' => self.answer.error = Some(error(body)),
                b'Z' => {
                    self.is_in_block = body != b"I";
                    heard.drain(..=len);
                    return Some(std::mem::take(&mut self.answer));
                }
                _ => {}
            }
            heard.drain(..=len);
        }
        None
    }
}

/// The message that prepares a statement.
pub fn parse(name: &str, text: &str) -> Vec<u8> {
    message(b'P', &[name.as_bytes(), b"\0", text.as_bytes(), b"\0\0\0"].concat())
}

/// The messages that run a prepared statement with values.
pub fn run(name: &str, values: &[String]) -> [Vec<u8>; 3] {
    let mut bind = [b"\0", name.as_bytes(), b"\0\0\0"].concat();
    bind.extend_from_slice(&(values.len() as u16).to_be_bytes());
    for value in values {
        bind.extend_from_slice(&(value.len() as u32).to_be_bytes());
        bind.extend_from_slice(value.as_bytes());
    }
    bind.extend_from_slice(&[0, 0]);
    [message(b'B', &bind), message(b'E', &[0; 5]), message(b'S', &[])]
}

fn text(bytes: &[u8]) -> (&str, &[u8]) {
    let end = bytes.iter().position(|byte| *byte == 0).expect("a string ends in zero");
    (std::str::from_utf8(&bytes[..end]).unwrap(), &bytes[end + 1..])
}

fn values(body: &[u8]) -> Vec<Option<String>> {
    let count = u16::from_be_bytes([body[0], body[1]]);
    let mut rest = &body[2..];
    let mut take = |n: usize| {
        let (head, tail) = rest.split_at(n);
        rest = tail;
        head
    };
    let mut values = Vec::new();
    for _ in 0..count {
        let len = i32::from_be_bytes(take(4).try_into().unwrap());
        let value = usize::try_from(len).ok().map(|len| take(len).to_vec());
        values.push(value.map(|bytes| String::from_utf8(bytes).unwrap()));
    }
    values
}

fn error(body: &[u8]) -> (String, String) {
    let (mut code, mut message, mut rest) = (String::new(), String::new(), body);
    while rest[0] != 0 {
        let (value, after) = text(&rest[1..]);
        match rest[0] {
            b'C' => value.clone_into(&mut code),
            b'M' => value.clone_into(&mut message),
            _ => {}
        }
        rest = after;
    }
    (code, message)
}
