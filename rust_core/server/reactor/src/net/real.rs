//! Operating system sockets. This is the only file that names `mio`.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use mio::event::Source;
use mio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use phantom_base::Spawner;
use rustix::net::sockopt;

use super::children;
use super::sender_thread::SenderThread;
use super::{ConnId, DetachedSocket, ListenerId, Net, Ready, Released};
use crate::slots::Slots;

/// The most readiness events taken from the kernel at once.
const EVENTS: usize = 1024;
/// TCP keepalive: idle time, probe interval and probe count. A dead peer is detected within 90
/// seconds.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_EVERY: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 3;
const NO_TIME: Option<Duration> = Some(Duration::ZERO);

/// The token of all wakers.
const WAKER: Token = Token(usize::MAX);
/// The token of a serving process's socket.
const INTAKE: Token = Token(usize::MAX - 1);
/// Listeners are counted down from here, connections up from 0.
const LISTENERS: usize = usize::MAX / 2;

enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// A socket of a connection.
pub(super) enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Socket {
    /// A connected socket of a test.
    #[cfg(test)]
    pub fn of(stream: std::os::unix::net::UnixStream) -> Self {
        stream.set_nonblocking(true).expect("the socket is open");
        Self::Unix(UnixStream::from_std(stream))
    }

    fn source(&mut self) -> &mut dyn Source {
        match self {
            Self::Tcp(stream) => stream,
            Self::Unix(stream) => stream,
        }
    }

    fn fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(stream) => stream.as_fd(),
            Self::Unix(stream) => stream.as_fd(),
        }
    }

    fn recv(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => (&*stream).read(into),
            Self::Unix(stream) => (&*stream).read(into),
        }
    }

    /// Writes as much as the socket accepts.
    ///
    /// # Errors
    /// `WouldBlock` if the send buffer is full.
    pub fn send(&self, from: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => (&*stream).write(from),
            Self::Unix(stream) => (&*stream).write(from),
        }
    }
}

/// A connection: its socket, and the bytes that the sender thread returned unsent.
struct Conn {
    socket: Arc<Socket>,
    rest: Vec<u8>,
}

/// The sockets of a thread.
pub struct RealNet {
    poll: Poll,
    events: Events,
    listeners: Vec<Option<Listener>>,
    sockets: Slots<Conn>,
    sender_thread: SenderThread,
    has_intake_event: bool,
}

impl RealNet {
    /// Starts without sockets, and spawns the sender thread. `thread` becomes a part of all IDs.
    ///
    /// # Errors
    /// If the process may open no more descriptors.
    pub fn new(thread: u8, spawner: &dyn Spawner) -> io::Result<Self> {
        let net = Self {
            poll: Poll::new()?,
            events: Events::with_capacity(EVENTS),
            listeners: Vec::new(),
            sockets: Slots::of_thread(thread),
            sender_thread: SenderThread::new(spawner)?,
            has_intake_event: false,
        };
        net.watch(net.sender_thread.waker().fd().expect("the waker has a descriptor"))?;
        Ok(net)
    }

    /// Ends `wait` whenever the descriptor is written to. This is edge-triggered, so the descriptor
    /// need not be read.
    ///
    /// # Errors
    /// Any operating system error.
    pub fn watch(&self, waker: BorrowedFd<'_>) -> io::Result<()> {
        let fd: RawFd = waker.as_raw_fd();
        self.poll.registry().register(&mut SourceFd(&fd), WAKER, Interest::READABLE)
    }

    /// Ends `wait` whenever a serving process writes to this socket, until the socket is closed.
    ///
    /// # Errors
    /// Any operating system error.
    pub fn watch_intake(&self, socket: BorrowedFd<'_>) -> io::Result<()> {
        let fd: RawFd = socket.as_raw_fd();
        self.poll.registry().register(&mut SourceFd(&fd), INTAKE, Interest::READABLE)
    }

    /// Whether that socket has had an event since `take_intake_event`.
    pub fn has_intake_event(&self) -> bool {
        self.has_intake_event
    }

    /// Returns `has_intake_event`, and clears it.
    pub fn take_intake_event(&mut self) -> bool {
        std::mem::take(&mut self.has_intake_event)
    }

    /// Registers a listening TCP or Unix socket.
    ///
    /// # Errors
    /// Any operating system error; `InvalidInput` for any other kind of socket.
    pub fn listen(&mut self, socket: OwnedFd) -> io::Result<ListenerId> {
        let id =
            ListenerId(u32::try_from(self.listeners.len()).expect("the listener count is small"));
        rustix::io::ioctl_fionbio(&socket, true)?;
        let domain = sockopt::socket_domain(&socket)?;
        let mut listener = if domain == rustix::net::AddressFamily::UNIX {
            Listener::Unix(UnixListener::from_std(socket.into()))
        } else {
            Listener::Tcp(TcpListener::from_std(socket.into()))
        };
        let source: &mut dyn Source = match &mut listener {
            Listener::Tcp(listener) => listener,
            Listener::Unix(listener) => listener,
        };
        let token = Token(LISTENERS + id.0 as usize);
        self.poll.registry().register(source, token, Interest::READABLE)?;
        self.listeners.push(Some(listener));
        Ok(id)
    }

    /// Ends the turn; returns whether it produced responses for clients.
    pub fn end_turn(&mut self) -> bool {
        self.sender_thread.end_turn() > 0
    }

    /// Waits up to `at_most` for readiness events. A waker ends the wait without an event.
    ///
    /// # Errors
    /// Any operating system error.
    pub fn wait(&mut self, at_most: Option<Duration>, into: &mut Vec<Ready>) -> io::Result<()> {
        // Block only if the sender thread has no signal pending.
        let sleeps =
            at_most != Some(Duration::ZERO) && self.sender_thread.waker().prepare_to_sleep();
        let polled = self.poll.poll(&mut self.events, if sleeps { at_most } else { NO_TIME });
        if sleeps {
            self.sender_thread.waker().mark_awake();
        }

        // Report completed sends, even if the poll was interrupted.
        for (conn, rest) in self.sender_thread.sent() {
            if let Some(found) = self.sockets.get_mut(conn) {
                found.rest = rest;
                into.push(Ready::Sent(conn));
            }
        }
        match polled {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            other => other?,
        }

        // A token identifies the waker, the intake, a listener or a connection.
        for event in &self.events {
            let token = event.token();
            if token == WAKER {
                continue;
            }
            if token == INTAKE {
                self.has_intake_event = true;
            } else if token.0 >= LISTENERS {
                let number =
                    u32::try_from(token.0 - LISTENERS).expect("a listener's number fits 32 bits");
                into.push(Ready::Accept(ListenerId(number)));
            } else if let Some(conn) = self.sockets.at(token.0) {
                into.push(Ready::Conn {
                    conn,
                    readable: event.is_readable() || event.is_error(),
                    writable: event.is_writable() || event.is_error(),
                    ended: event.is_read_closed() || event.is_error(),
                });
            }
        }
        Ok(())
    }

    /// The socket of an open connection.
    ///
    /// # Errors
    /// `NotConnected` if it was closed.
    fn socket(&self, conn: ConnId) -> io::Result<&Arc<Socket>> {
        let found = self.sockets.get(conn).map(|found| &found.socket);
        found.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    fn register(&mut self, mut socket: Socket) -> io::Result<ConnId> {
        let token = Token(self.sockets.next().slot());
        let both = Interest::READABLE | Interest::WRITABLE;
        self.poll.registry().register(socket.source(), token, both)?;
        Ok(self.sockets.take(Conn { socket: Arc::new(socket), rest: Vec::new() }))
    }
}

/// Disables Nagle's algorithm and enables keepalive.
fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let fd = stream.as_fd();
    sockopt::set_socket_keepalive(fd, true)?;
    sockopt::set_tcp_keepidle(fd, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(fd, KEEPALIVE_EVERY)?;
    sockopt::set_tcp_keepcnt(fd, KEEPALIVE_PROBES)?;
    Ok(())
}

impl Net for RealNet {
    fn accept(&mut self, listener: ListenerId) -> io::Result<(ConnId, String)> {
        let listener = self.listeners.get(listener.0 as usize).and_then(Option::as_ref);
        let (socket, from) = match listener {
            None => return Err(io::ErrorKind::WouldBlock.into()),
            Some(Listener::Tcp(listener)) => {
                let (stream, from) = listener.accept()?;
                // A client that has already left is not a listener error; the first read reports
                // it.
                drop(prepare(&stream));
                (Socket::Tcp(stream), from.to_string())
            }
            Some(Listener::Unix(listener)) => {
                // The socket for children listens only once the node has a worker.
                if !sockopt::socket_acceptconn(listener)? {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                let (stream, _) = listener.accept()?;
                let from = if listener.local_addr()?.as_pathname().is_some() {
                    "local"
                } else if children::is_child(stream.as_fd()) {
                    children::CHILD
                } else {
                    return Err(rustix::io::Errno::CONNABORTED.into());
                };
                (Socket::Unix(stream), from.to_owned())
            }
        };
        Ok((self.register(socket)?, from))
    }

    fn release(&mut self, conn: ConnId) -> Released {
        let Conn { socket, .. } = self.sockets.free(conn).expect("the socket is open");
        let mut socket = Arc::into_inner(socket).expect("no sender shares the socket");
        // It was registered a moment ago, so this cannot fail.
        let _ = self.poll.registry().deregister(socket.source());
        Released(DetachedSocket::Real(socket))
    }

    fn adopt(&mut self, released: Released) -> io::Result<ConnId> {
        let DetachedSocket::Real(socket) = released.0 else {
            unreachable!("a node has one kind of network")
        };
        self.register(socket)
    }

    fn dial(&mut self, to: &str) -> io::Result<ConnId> {
        // The caller resolves host names, because that blocks.
        let to: SocketAddr = to.parse().map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("{to} is not a numeric address"))
        })?;
        let stream = TcpStream::connect(to)?;
        prepare(&stream)?;
        self.register(Socket::Tcp(stream))
    }

    fn recv(&mut self, conn: ConnId, into: &mut [u8]) -> io::Result<usize> {
        self.socket(conn)?.recv(into)
    }

    fn send(&mut self, conn: ConnId, from: &[u8]) -> io::Result<usize> {
        self.socket(conn)?.send(from)
    }

    fn hand_over(&mut self, conn: ConnId, bytes: Vec<u8>) -> Result<(), Vec<u8>> {
        let Some(Conn { socket, .. }) = self.sockets.get(conn) else { return Err(bytes) };
        self.sender_thread.take(conn, socket, bytes)
    }

    fn take_back(&mut self, conn: ConnId) -> Vec<u8> {
        self.sockets.get_mut(conn).map_or_default(|found| std::mem::take(&mut found.rest))
    }

    fn local_address(&mut self, conn: ConnId) -> Option<std::net::SocketAddr> {
        match &**self.socket(conn).ok()? {
            Socket::Tcp(stream) => stream.local_addr().ok(),
            Socket::Unix(_) => None,
        }
    }

    fn finish(&mut self, conn: ConnId) {
        // A socket that is no longer connected counts as finished.
        let _ = match self.socket(conn).map(|socket| &**socket) {
            Ok(Socket::Tcp(stream)) => stream.shutdown(std::net::Shutdown::Write),
            Ok(Socket::Unix(stream)) => stream.shutdown(std::net::Shutdown::Write),
            Err(_) => Ok(()),
        };
    }

    fn close(&mut self, conn: ConnId) {
        if let Some(Conn { socket, .. }) = self.sockets.free(conn) {
            // Dropping it closes the descriptor, which the kernel then forgets in any case.
            let _ = self.poll.registry().deregister(&mut SourceFd(&socket.fd().as_raw_fd()));
        }
    }

    fn close_listener(&mut self, listener: ListenerId) {
        let Some(listener) = self.listeners.get_mut(listener.0 as usize).and_then(Option::take)
        else {
            return;
        };
        let _ = match listener {
            Listener::Tcp(mut listener) => self.poll.registry().deregister(&mut listener),
            Listener::Unix(mut listener) => self.poll.registry().deregister(&mut listener),
        };
    }
}
