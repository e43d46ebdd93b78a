//! The sender thread, which sends responses while the reactor produces more.
//!
//! Sending is a third of a node's cost for a point query, because the kernel carries a packet as
//! far as it can within the system call. While turns produce many responses, they go to this thread
//! in batches large enough to justify a wake-up. A socket stays open until its bytes are sent, even
//! if the connection has been closed meanwhile.

use std::sync::mpsc::{Receiver, Sender, channel};

use phantom_base::Spawner;
use phantom_base::sync::{Arc, Mutex};
use phantom_runtime::Waker;

use super::ConnId;
use super::real::Socket;

/// The responses per turn that activate the sender thread. The reactor sends fewer than this faster
/// than the thread wakes up.
const ACTIVATION_RESPONSES: usize = 16;
/// Answers that are handed over together.
const BATCH_RESPONSES: usize = 12;
/// Longer answers are sent by the reactor, which does not copy them into the queue of a slow reader.
const BYTES_MAX: usize = 16 << 10;

/// Bytes of one connection.
struct PendingSend {
    conn: ConnId,
    socket: Arc<Socket>,
    bytes: Vec<u8>,
}

/// The finished sends, each with its unsent bytes.
type Sent = Arc<Mutex<Vec<(ConnId, Vec<u8>)>>>;

/// The reactor's handle to the sender thread, which exits when this is dropped.
pub struct SenderThread {
    batches: Sender<Vec<PendingSend>>,
    batch: Vec<PendingSend>,
    /// The number of responses in this turn, sent by either thread.
    answers: usize,
    /// Whether the last turn had at least `ACTIVATION_RESPONSES` responses.
    is_active: bool,
    sent: Sent,
    waker: Waker,
}

impl SenderThread {
    /// Makes the thread.
    ///
    /// # Errors
    /// If the process may open no more descriptors.
    pub fn new(spawner: &dyn Spawner) -> std::io::Result<Self> {
        let (loads, taken) = channel();
        let (sent, waker) = (Sent::default(), Waker::with_eventfd()?);
        let (results, rung) = (Arc::clone(&sent), waker.clone());
        spawner.spawn("sender_thread", 0, Box::new(move || send_batches(&taken, &results, &rung)));
        Ok(Self { batches: loads, batch: Vec::new(), answers: 0, is_active: false, sent, waker })
    }

    /// The waker that fires when a batch has been sent.
    pub fn waker(&self) -> &Waker {
        &self.waker
    }

    /// Queues a response for the sender thread, or returns it for the caller to send.
    pub fn take(
        &mut self,
        conn: ConnId,
        socket: &Arc<Socket>,
        bytes: Vec<u8>,
    ) -> Result<(), Vec<u8>> {
        self.answers += 1;
        if !self.is_active || bytes.len() > BYTES_MAX {
            return Err(bytes);
        }
        self.batch.push(PendingSend { conn, socket: Arc::clone(socket), bytes });
        if self.batch.len() == BATCH_RESPONSES {
            self.submit_batch();
        }
        Ok(())
    }

    /// Submits the partial batch, and returns the number of responses offered in this turn.
    pub fn end_turn(&mut self) -> usize {
        self.is_active = self.answers >= ACTIVATION_RESPONSES;
        if !self.batch.is_empty() {
            self.submit_batch();
        }
        std::mem::take(&mut self.answers)
    }

    fn submit_batch(&mut self) {
        let load = std::mem::replace(&mut self.batch, Vec::with_capacity(BATCH_RESPONSES));
        self.batches.send(load).expect("the sender thread is still running");
    }

    /// Takes the sends finished since the last call, each with its unsent bytes.
    pub fn sent(&self) -> Vec<(ConnId, Vec<u8>)> {
        if self.waker.take_signal() { std::mem::take(&mut self.sent.lock()) } else { Vec::new() }
    }
}

fn send_batches(loads: &Receiver<Vec<PendingSend>>, sent: &Sent, waker: &Waker) {
    while let Ok(load) = loads.recv() {
        let results: Vec<_> = load.into_iter().map(PendingSend::send).collect();
        sent.lock().extend(results);
        waker.ring();
    }
}

impl PendingSend {
    /// Sends as much as the socket accepts. Errors are ignored: the reactor will hit them too.
    fn send(mut self) -> (ConnId, Vec<u8>) {
        let count = self.socket.send(&self.bytes).unwrap_or(0);
        self.bytes.drain(..count);
        (self.conn, self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::os::unix::net;

    use phantom_runtime::real::RealSpawner;
    use rustix::event::{PollFd, PollFlags, poll};

    use super::*;
    use crate::slots::Slots;

    /// An active sender thread, and connections with the other ends of their sockets.
    fn busy(connections: usize) -> (SenderThread, Vec<(ConnId, Arc<Socket>, net::UnixStream)>) {
        let mut sender_thread = SenderThread::new(&RealSpawner).unwrap();
        let mut slots = Slots::default();
        let conns = (0..connections).map(|_| {
            let (ours, theirs) = net::UnixStream::pair().unwrap();
            (slots.take(()), Arc::new(Socket::of(ours)), theirs)
        });
        let conns: Vec<_> = conns.collect();
        for _ in 0..ACTIVATION_RESPONSES {
            let (conn, socket, _) = &conns[0];
            assert!(
                sender_thread.take(*conn, socket, vec![1]).is_err(),
                "few are sent by the reactor"
            );
        }
        sender_thread.end_turn();
        (sender_thread, conns)
    }

    /// Waits until `count` buffers have been sent, and returns them.
    fn wait(sender_thread: &SenderThread, count: usize) -> Vec<(ConnId, Vec<u8>)> {
        let mut sent = Vec::new();
        while sent.len() < count {
            sender_thread.waker().rest();
            let fd = sender_thread.waker().fd().unwrap();
            poll(&mut [PollFd::new(&fd, PollFlags::IN)], None).unwrap();
            sender_thread.waker().empty();
            sender_thread.waker().mark_awake();
            sent.extend(sender_thread.sent());
        }
        sent
    }

    #[test]
    fn all_answers_of_a_busy_turn_arrive_though_their_connections_have_been_closed() {
        let count = 2 * BATCH_RESPONSES + 1;
        let (mut sender_thread, conns) = busy(count);
        let mut theirs = Vec::new();
        for (n, (conn, socket, their)) in conns.into_iter().enumerate() {
            sender_thread.take(conn, &socket, vec![n as u8; 100]).unwrap();
            theirs.push(their);
        }
        sender_thread.end_turn();
        let sent = wait(&sender_thread, count);
        assert!(sent.iter().all(|(_, rest)| rest.is_empty()));
        for (n, mut their) in theirs.into_iter().enumerate() {
            let mut heard = Vec::new();
            their.read_to_end(&mut heard).unwrap();
            assert_eq!(heard, vec![n as u8; 100]);
        }
    }

    #[test]
    fn bytes_that_the_socket_does_not_accept_are_returned() {
        let (mut sender_thread, conns) = busy(1);
        let (conn, socket, _theirs) = &conns[0];
        let full = loop {
            if let Err(error) = socket.send(&[0; 1 << 10]) {
                break error;
            }
        };
        assert_eq!(full.kind(), ErrorKind::WouldBlock);
        let long = sender_thread.take(*conn, socket, vec![2; BYTES_MAX + 1]);
        assert!(long.is_err(), "a long answer is sent by the reactor");
        sender_thread.take(*conn, socket, vec![3; 100]).unwrap();
        sender_thread.end_turn();
        assert_eq!(wait(&sender_thread, 1), [(*conn, vec![3; 100])]);
    }
}
