//! Reads the commands of a serving process on the reactor's thread.
//!
//! A thread of its own would add a wake-up to every command. The reactor must not be delayed either,
//! so it reads a bounded amount in each turn, and leaves a large frame to a temporary thread.

use std::io::Read;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use phantom_base::Spawner;
use rustix::io::Errno;
use rustix::net::RecvFlags;

use crate::traffic::{Channel, Command, read_frame};

/// The most bytes that one turn reads.
const READ_BYTES: usize = 64 << 10;
/// The largest frame that the reactor decodes itself.
const FRAME_BYTES_MAX: usize = 256 << 10;
const HEADER_BYTES: usize = 4;

/// The receiver of a serving process's frames.
pub trait FrameHandler: Send + Sync {
    /// Decodes a frame, and passes its commands to `execute`. Returns false if it is invalid.
    fn decode(&self, frame: &[u8], execute: &mut dyn FnMut(Vec<Command>)) -> bool;

    /// Posts the commands of a large frame, and then calls `Reactor::resume_intake`.
    fn post_and_resume(&self, commands: Vec<Command>);

    /// Called when the socket has ended, or has carried an invalid frame.
    fn shut_down(&self);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IntakeState {
    /// The socket may have unread bytes.
    Readable,
    /// The socket was empty. A readiness event comes before further bytes.
    Drained,
    /// A thread reads a large frame.
    Paused,
    Ended,
}

/// The receiving half of the socket to a serving process.
pub struct Intake {
    channel: Arc<Channel>,
    handler: Arc<dyn FrameHandler>,
    spawner: Box<dyn Spawner>,
    scratch: Box<[u8]>,
    /// The start of an incomplete frame.
    pending: Vec<u8>,
    state: IntakeState,
}

impl Intake {
    /// Creates the reader of a channel's socket.
    pub fn new(
        channel: Arc<Channel>,
        handler: Arc<dyn FrameHandler>,
        spawner: Box<dyn Spawner>,
    ) -> Self {
        let scratch = vec![0; READ_BYTES].into();
        Self {
            channel,
            handler,
            spawner,
            scratch,
            pending: Vec::new(),
            state: IntakeState::Readable,
        }
    }

    pub(crate) fn fd(&self) -> BorrowedFd<'_> {
        self.channel.socket().as_fd()
    }

    pub(crate) fn channel(&self) -> &Channel {
        &self.channel
    }

    /// Whether the next turn must read without waiting for an event.
    pub(crate) fn is_readable(&self) -> bool {
        self.state == IntakeState::Readable
    }

    /// Handles a readiness event of the socket.
    pub(crate) fn mark_readable(&mut self) {
        if self.state == IntakeState::Drained {
            self.state = IntakeState::Readable;
        }
    }

    /// Continues after the commands of a large frame have been taken.
    pub(crate) fn resume(&mut self) {
        if self.state == IntakeState::Paused {
            self.state = IntakeState::Readable;
        }
    }

    /// Reads once without waiting, and appends the commands of the frames that are then complete.
    pub(crate) fn read(&mut self, commands: &mut Vec<Command>) {
        if !self.is_readable() {
            return;
        }
        let socket = self.channel.socket();
        let count = match rustix::net::recv(socket, &mut *self.scratch, RecvFlags::DONTWAIT) {
            Err(Errno::INTR) => return,
            Err(Errno::AGAIN) => return self.state = IntakeState::Drained,
            Ok((0, _)) | Err(_) => return self.end(),
            Ok((count, _)) => count,
        };
        // An end of input behind these bytes may go unnoticed. The supervisor sees the process exit.
        if count < READ_BYTES {
            self.state = IntakeState::Drained;
        }
        self.pending.extend_from_slice(&self.scratch[..count]);
        let mut start = 0;
        while let Some((header, rest)) = self.pending[start..].split_first_chunk::<HEADER_BYTES>() {
            let size_bytes = u32::from_be_bytes(*header) as usize;
            if size_bytes > FRAME_BYTES_MAX {
                return self.leave_to_thread(start);
            }
            let Some(frame) = rest.get(..size_bytes) else { break };
            if !self.handler.decode(frame, &mut |decoded| commands.extend(decoded)) {
                return self.end();
            }
            start += HEADER_BYTES + size_bytes;
        }
        self.pending.drain(..start);
    }

    /// Stops reading for good.
    pub(crate) fn end(&mut self) {
        self.state = IntakeState::Ended;
        self.handler.shut_down();
    }

    /// Has a thread read the frame at `start`. It is longer than one read, so nothing follows it yet.
    fn leave_to_thread(&mut self, start: usize) {
        self.state = IntakeState::Paused;
        let partial_frame = std::mem::take(&mut self.pending);
        let (channel, handler) = (Arc::clone(&self.channel), Arc::clone(&self.handler));
        let finish = move || {
            let frame = read_frame(&mut partial_frame[start..].chain(channel.socket()));
            let post = &mut |commands| handler.post_and_resume(commands);
            if !frame.is_ok_and(|frame| handler.decode(&frame, post)) {
                handler.shut_down();
            }
        };
        self.spawner.spawn("serving-in", 0, Box::new(finish));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::time::Duration;

    use phantom_runtime::real::RealSpawner;

    use super::*;
    use crate::traffic::write_frame;

    /// Decodes a frame as one command with its length. Reports posted commands, and `None` at the end.
    struct Lengths(Sender<Option<Vec<Command>>>);

    impl FrameHandler for Lengths {
        fn decode(&self, frame: &[u8], execute: &mut dyn FnMut(Vec<Command>)) -> bool {
            if !frame.is_empty() {
                execute(vec![Command::Look(frame.len() as u64)]);
            }
            !frame.is_empty()
        }

        fn post_and_resume(&self, commands: Vec<Command>) {
            self.0.send(Some(commands)).unwrap();
        }

        fn shut_down(&self) {
            self.0.send(None).unwrap();
        }
    }

    fn open() -> (Intake, UnixStream, Receiver<Option<Vec<Command>>>) {
        let ((ours, theirs), (sender, reports)) = (UnixStream::pair().unwrap(), channel());
        let channel = Channel::open(ours, 0, &RealSpawner);
        (Intake::new(channel, Arc::new(Lengths(sender)), Box::new(RealSpawner)), theirs, reports)
    }

    fn read(intake: &mut Intake) -> Vec<Command> {
        let mut commands = Vec::new();
        intake.mark_readable();
        intake.read(&mut commands);
        commands
    }

    #[test]
    fn a_frame_is_decoded_once_it_is_complete() {
        let (mut intake, mut child, _reports) = open();
        child.write_all(&[0, 0, 0, 1, 7, 0, 0]).unwrap();
        assert_eq!(read(&mut intake), [Command::Look(1)]);
        assert!(!intake.is_readable());
        child.write_all(&[0, 2, 7]).unwrap();
        assert_eq!(read(&mut intake), []);
        child.write_all(&[7, 0, 0, 0, 3, 7, 7, 7]).unwrap();
        assert_eq!(read(&mut intake), [Command::Look(2), Command::Look(3)]);
    }

    #[test]
    fn a_thread_reads_a_large_frame_and_later_frames_wait_for_it() {
        let (mut intake, child, reports) = open();
        let (sender, written) = channel();
        let write = move || {
            for size_bytes in [1, 4 * FRAME_BYTES_MAX, 2] {
                write_frame(&child, &vec![7; size_bytes]).unwrap();
            }
            sender.send(child).unwrap();
        };
        RealSpawner.spawn("child", 0, Box::new(write));
        let mut before = Vec::new();
        while intake.state != IntakeState::Paused {
            before.extend(read(&mut intake));
        }
        assert_eq!(before, [Command::Look(1)]);
        let posted = reports.recv_timeout(Duration::from_secs(60)).unwrap();
        assert_eq!(posted, Some(vec![Command::Look(4 * FRAME_BYTES_MAX as u64)]));
        let _child = written.recv_timeout(Duration::from_secs(60)).unwrap();
        assert_eq!(read(&mut intake), []);
        intake.resume();
        assert_eq!(read(&mut intake), [Command::Look(2)]);
    }

    #[test]
    fn an_invalid_frame_ends_the_reading() {
        let (mut intake, mut child, reports) = open();
        child.write_all(&[0, 0, 0, 0, 0, 0, 0, 1, 7]).unwrap();
        assert_eq!(read(&mut intake), []);
        assert_eq!(reports.try_recv(), Ok(None));
        assert_eq!(read(&mut intake), []);
    }
}
