//! The reactor's network interface: non-blocking sockets and readiness events.
//!
//! Readiness is edge-triggered. A socket counts as ready until a call returns `WouldBlock`, and the
//! next event comes when its state changes.
//!
//! ```text
//! real           operating system sockets; the only file that names `mio`
//! sender_thread  sends responses while the reactor produces more
//! sim            an in-process network with seeded delays, short writes, partitions and resets
//! ```

pub(crate) mod children;
pub mod real;
mod sender_thread;
pub mod sim;

use std::io;

use rustix::io::Errno;

pub use crate::slots::ConnId;

/// The index of a listener, in the order of registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListenerId(pub u32);

/// A readiness event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ready {
    /// A listener has pending connections.
    Accept(ListenerId),
    /// A connection has become readable or writable, or has closed or failed.
    Conn {
        /// The connection.
        conn: ConnId,
        /// A read will return data, EOF or an error.
        readable: bool,
        /// A write will not block. For a dialled connection, connecting has succeeded or failed.
        writable: bool,
        /// The other side has closed. Reads will reach EOF without a further event.
        ended: bool,
    },
    /// The sender thread has sent as much of the handed-over bytes as the socket accepted.
    Sent(ConnId),
}

/// A connection on its way from one thread's sockets to another's.
pub struct Released(DetachedSocket);

enum DetachedSocket {
    Real(real::Socket),
    Simulated(ConnId),
}

/// The kind of an `accept` error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptError {
    /// One pending connection failed: the client left, a firewall refused it, or its network went
    /// down. Linux reports such errors on the listener.
    OneClient,
    /// Descriptors or memory are short for a moment.
    Shortage,
    /// The listener can accept no more connections.
    Broken,
}

impl AcceptError {
    const OF_ONE_CLIENT: [Errno; 11] = [
        Errno::CONNABORTED,
        Errno::PERM,
        Errno::PROTO,
        Errno::NOPROTOOPT,
        Errno::OPNOTSUPP,
        Errno::NETDOWN,
        Errno::NETUNREACH,
        Errno::NONET,
        Errno::HOSTDOWN,
        Errno::HOSTUNREACH,
        Errno::TIMEDOUT,
    ];
    const SHORTAGE: [Errno; 4] = [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM];

    /// Classifies an error from `Net::accept`.
    pub fn of(error: &io::Error) -> Self {
        match Errno::from_io_error(error) {
            Some(code) if Self::OF_ONE_CLIENT.contains(&code) => Self::OneClient,
            Some(code) if Self::SHORTAGE.contains(&code) => Self::Shortage,
            _ => Self::Broken,
        }
    }
}

/// The sockets of one thread. No call waits.
pub trait Net {
    /// Accepts a pending connection, and returns it with its remote address.
    ///
    /// # Errors
    /// `WouldBlock` if none is pending; otherwise those of the operating system.
    fn accept(&mut self, listener: ListenerId) -> io::Result<(ConnId, String)>;

    /// Gives up a connection that was just accepted, for another thread to `adopt`.
    fn release(&mut self, conn: ConnId) -> Released;

    /// Takes a released connection, under a new ID. Its first event reports its present state.
    ///
    /// # Errors
    /// Any operating system error; the connection is then closed.
    fn adopt(&mut self, released: Released) -> io::Result<ConnId>;

    /// Starts connecting. The connection's first event signals success or failure.
    ///
    /// # Errors
    /// If connecting fails immediately.
    fn dial(&mut self, to: &str) -> io::Result<ConnId>;

    /// Reads available bytes into `into`; 0 means EOF.
    ///
    /// # Errors
    /// `WouldBlock` if nothing is there yet.
    fn recv(&mut self, conn: ConnId, into: &mut [u8]) -> io::Result<usize>;

    /// Writes as much as the socket accepts; returns the byte count.
    ///
    /// # Errors
    /// `WouldBlock` if the send buffer is full.
    fn send(&mut self, conn: ConnId, from: &[u8]) -> io::Result<usize>;

    /// Offers bytes to the sender thread. If it accepts, the caller must not send on the connection
    /// until `Ready::Sent`, and then calls `take_back`.
    ///
    /// # Errors
    /// Returns the bytes if the caller should send them itself.
    fn hand_over(&mut self, conn: ConnId, bytes: Vec<u8>) -> Result<(), Vec<u8>>;

    /// Returns the handed-over bytes that the socket did not accept.
    fn take_back(&mut self, conn: ConnId) -> Vec<u8>;

    /// This node's end of a TCP connection. A simulation has none.
    fn local_address(&mut self, _conn: ConnId) -> Option<std::net::SocketAddr> {
        None
    }

    /// Shuts down the write side.
    fn finish(&mut self, conn: ConnId);

    /// Closes a connection. No further events are reported for it.
    fn close(&mut self, conn: ConnId);

    /// Closes a listener, refusing pending and future connections.
    fn close_listener(&mut self, listener: ListenerId);
}
