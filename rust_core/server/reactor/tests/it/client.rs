//! A client that sends and receives raw bytes.

use phantom_reactor::filter::Tls;
use phantom_reactor::net::sim::{SimSockets, address};
use phantom_reactor::net::{ConnId, Net};
use phantom_sim::Simulation;

use crate::cluster::{Cluster, PG};

pub struct Client {
    sockets: SimSockets,
    conn: ConnId,
    to_say: Vec<u8>,
    pub heard: Vec<u8>,
    /// The number of bytes received from the socket.
    pub arrived: usize,
    /// Whether the client has stopped reading.
    pub is_deaf: bool,
    /// Whether the server has closed its side, or the connection is gone.
    pub has_ended: bool,
    pub was_reset: bool,
    /// The TLS state, if the connection is encrypted.
    tls: Option<Tls>,
}

pub fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

pub fn startup() -> Vec<u8> {
    let parameters = b"user\0postgres\0database\0postgres\0\0";
    let length = (parameters.len() as u32 + 8).to_be_bytes();
    [&length[..], &(3_u32 << 16).to_be_bytes(), parameters].concat()
}

pub fn query(text: &str) -> Vec<u8> {
    message(b'Q', &[text.as_bytes(), b"\0"].concat())
}

impl Client {
    /// Connects to a node's listener.
    pub fn dial(cluster: &Cluster, node: usize, port: u16) -> Self {
        let mut sockets = cluster.clients();
        let conn = sockets.dial(&address(node, port)).unwrap();
        Self {
            sockets,
            conn,
            to_say: Vec::new(),
            heard: Vec::new(),
            arrived: 0,
            is_deaf: false,
            has_ended: false,
            was_reset: false,
            tls: None,
        }
    }

    /// Connects and begins a session.
    pub fn connect(cluster: &Cluster, node: usize) -> Self {
        let mut client = Self::dial(cluster, node, PG);
        client.say(&startup());
        client
    }

    /// Encrypts from now on.
    pub fn encrypt(&mut self, mut tls: Tls) {
        tls.begin(&mut self.to_say);
        self.tls = Some(tls);
        self.pump();
    }

    pub fn say(&mut self, bytes: &[u8]) {
        match &mut self.tls {
            Some(tls) => tls.write_plaintext(bytes, &mut self.to_say),
            None => self.to_say.extend_from_slice(bytes),
        }
        self.pump();
    }

    /// Closes the sending half of the connection.
    pub fn finish(&mut self) {
        self.pump();
        assert!(self.to_say.is_empty(), "it has more to say");
        self.sockets.finish(self.conn);
    }

    /// Hangs up.
    pub fn close(mut self) {
        self.sockets.close(self.conn);
    }

    /// Aborts the connection, as if the client's process were killed.
    pub fn abort(mut self) {
        self.sockets.abort(self.conn);
    }

    /// The number of bytes that could not be sent yet.
    pub fn unsaid(&self) -> usize {
        self.to_say.len()
    }

    /// Sends and receives as many bytes as possible without blocking.
    pub fn pump(&mut self) {
        while !self.to_say.is_empty() {
            match self.sockets.send(self.conn, &self.to_say) {
                Ok(count) => drop(self.to_say.drain(..count)),
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => break,
                Err(_) => {
                    (self.has_ended, self.was_reset) = (true, true);
                    break;
                }
            }
        }
        let mut buffer = [0; 4096];
        while !self.is_deaf && !self.has_ended {
            match self.sockets.recv(self.conn, &mut buffer) {
                Ok(0) => self.has_ended = true,
                Ok(count) => self.hear(&buffer[..count]),
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => break,
                Err(_) => (self.has_ended, self.was_reset) = (true, true),
            }
        }
    }

    fn hear(&mut self, wire: &[u8]) {
        self.arrived += wire.len();
        let Some(tls) = &mut self.tls else { return self.heard.extend_from_slice(wire) };
        if tls.receive(wire, &mut self.heard, &mut self.to_say).is_err() {
            self.was_reset = true;
        }
    }

    /// Whether the server has sent a TLS `close_notify`.
    pub fn has_close_notify(&self) -> bool {
        self.tls.as_ref().is_some_and(Tls::has_ended)
    }

    /// The complete messages received so far, as kind and body.
    pub fn messages(&self) -> Vec<(u8, Vec<u8>)> {
        let (mut rest, mut all) = (&self.heard[..], Vec::new());
        while let Some(head) = rest.get(1..5) {
            let length = u32::from_be_bytes(head.try_into().unwrap()) as usize;
            let Some(body) = rest.get(5..=length) else { break };
            all.push((rest[0], body.to_vec()));
            rest = &rest[length + 1..];
        }
        all
    }

    /// The number of `ReadyForQuery` messages received.
    pub fn ready(&self) -> usize {
        self.messages().iter().filter(|(kind, _)| *kind == b'Z').count()
    }

    /// The SQLSTATEs of the errors received.
    pub fn errors(&self) -> Vec<String> {
        let code = |body: &Vec<u8>| {
            let fields = body.split(|byte| *byte == 0).map(String::from_utf8_lossy);
            fields.into_iter().find(|field| field.starts_with('C')).unwrap()[1..].to_owned()
        };
        self.messages()
            .iter()
            .filter(|(kind, _)| *kind == b'E')
            .map(|(_, body)| code(body))
            .collect()
    }

    /// The first value of each row received.
    pub fn values(&self) -> Vec<String> {
        let value = |body: &Vec<u8>| {
            let length = u32::from_be_bytes(body[2..6].try_into().unwrap()) as usize;
            String::from_utf8(body[6..6 + length].to_vec()).unwrap()
        };
        self.messages()
            .iter()
            .filter(|(kind, _)| *kind == b'D')
            .map(|(_, body)| value(body))
            .collect()
    }
}

impl Cluster {
    /// Steps until a client has received `count` `ReadyForQuery` messages.
    pub fn until_ready(&mut self, client: &mut Client, count: usize) {
        self.until("a client may go on", |_| {
            client.pump();
            assert!(!client.has_ended, "{:?}", client.messages());
            client.ready() >= count
        });
    }

    /// Steps until the server has ended a client's connection.
    pub fn until_ended(&mut self, client: &mut Client) {
        self.until("a connection ends", |_| {
            client.pump();
            client.has_ended
        });
    }
}
