//! The reasons for which connections close, and a counter for each.

use std::{fmt, io};

use crate::filter::Filter;

/// Why a connection ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The client closed the connection.
    ClientLeft,
    /// The session ended, at the client's request or with an error.
    SessionEnded,
    /// The client was refused a session.
    Refused,
    /// The client listeners closed before the connection sent anything.
    Drained,
    /// The grace period of a drain expired.
    GraceOver,
    /// The connection missed a deadline to start, respond or close.
    TookTooLong,
    /// A network error, with the operating system's message.
    Lost(String),
    /// TLS failed on either side: invalid records, or a rejected certificate.
    BadTls(String),
    /// An invalid handshake message between nodes.
    Malformed(String),
    /// The peer closed before completing its first message.
    Unfinished,
    /// A node's one-off request, or all of an admin client's requests, were answered.
    Answered,
    /// A peer sent an invalid frame.
    BadFrame(String),
    /// A newer link to the same peer replaced this one.
    Replaced,
    /// The peer has hung up.
    HungUp,
    /// The control plane cut the link or closed the connection.
    Unwanted,
    /// Another stream of the link is gone, or already has this stream's number.
    OtherStream,
    /// No core is attached.
    NoCore,
}

impl Ending {
    /// Names of all reasons, in their order.
    pub const NAMES: [&'static str; 17] = [
        "client_left",
        "session_ended",
        "refused",
        "drained",
        "grace_over",
        "took_too_long",
        "lost",
        "malformed",
        "unfinished",
        "answered",
        "bad_frame",
        "replaced",
        "hung_up",
        "unwanted",
        "other_stream",
        "no_core",
        "bad_tls",
    ];

    /// Classifies an I/O error on a connection.
    pub fn of(error: &io::Error, filter: &Filter) -> Self {
        use io::ErrorKind::{ConnectionReset, InvalidData, UnexpectedEof};
        match error.kind() {
            InvalidData => Self::BadTls(error.to_string()),
            // A node without TLS reads our handshake as the length of a 369 MiB message, and
            // closes.
            ConnectionReset | UnexpectedEof if filter.is_dialling() => {
                let why = "connection closed during the handshake: the peer may not use TLS";
                Self::BadTls(why.to_owned())
            }
            _ => Self::Lost(error.to_string()),
        }
    }

    /// The index of this reason in `NAMES`.
    pub fn number(&self) -> usize {
        match self {
            Self::ClientLeft => 0,
            Self::SessionEnded => 1,
            Self::Refused => 2,
            Self::Drained => 3,
            Self::GraceOver => 4,
            Self::TookTooLong => 5,
            Self::Lost(_) => 6,
            Self::Malformed(_) => 7,
            Self::Unfinished => 8,
            Self::Answered => 9,
            Self::BadFrame(_) => 10,
            Self::Replaced => 11,
            Self::HungUp => 12,
            Self::Unwanted => 13,
            Self::OtherStream => 14,
            Self::NoCore => 15,
            Self::BadTls(_) => 16,
        }
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ClientLeft => "the client has hung up",
            Self::SessionEnded => "its session has ended",
            Self::Refused => "it was refused",
            Self::Drained => "the listeners are closed",
            Self::GraceOver => "the grace period has ended",
            Self::TookTooLong => "it timed out",
            Self::Lost(why) | Self::BadTls(why) | Self::Malformed(why) | Self::BadFrame(why) => why,
            Self::Unfinished => "it ended before its handshake",
            Self::Answered => "it was answered",
            Self::Replaced => "a newer link replaced it",
            Self::HungUp => "the peer has hung up",
            Self::Unwanted => "the control plane closed it",
            Self::OtherStream => "another stream of the link was closed or replaced it",
            Self::NoCore => "the node has no core",
        })
    }
}

/// How many connections have ended, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Endings([u64; Ending::NAMES.len()]);

impl Endings {
    /// Counts a closed connection.
    pub fn count(&mut self, ending: &Ending) {
        *self.0.get_mut(ending.number()).expect("each reason has a counter") += 1;
    }

    /// The name and count of each reason.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Ending::NAMES.into_iter().zip(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_counted_under_its_name() {
        let mut endings = Endings::default();
        for _ in 0..3 {
            endings.count(&Ending::HungUp);
        }
        endings.count(&Ending::Lost("reset".into()));
        let counted: Vec<_> = endings.all().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted, [("lost", 1), ("hung_up", 3)]);
        assert_eq!(Ending::NAMES.get(Ending::NoCore.number()), Some(&"no_core"));
    }
}
