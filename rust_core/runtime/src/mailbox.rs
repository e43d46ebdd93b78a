//! Mailboxes, through which workers send results to the node, and the one waker that they share.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use phantom_base as base;
use phantom_base::sync::Mutex;
use rustix::event::{EventfdFlags, eventfd};

/// A waker, with a file descriptor that its owner can sleep on. Clones share their state.
#[derive(Clone)]
pub struct Waker(Arc<Inner>);

struct Inner {
    waker: base::Waker,
    fd: Option<OwnedFd>,
}

impl Waker {
    /// Creates a waker backed by an eventfd.
    pub fn with_eventfd() -> std::io::Result<Self> {
        let fd = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Self(Arc::new(Inner { waker: base::Waker::new(), fd: Some(fd) })))
    }

    /// Creates a waker without a descriptor, for simulations, which never sleep.
    pub fn silent() -> Self {
        Self(Arc::new(Inner { waker: base::Waker::new(), fd: None }))
    }

    /// Signals the waker; the descriptor becomes readable if the owner is asleep.
    #[inline]
    pub fn ring(&self) {
        if self.0.waker.ring() {
            self.wake();
        }
    }

    fn wake(&self) {
        if let Some(fd) = &self.0.fd {
            // An eventfd refuses a write only if its counter is full: it is readable then too.
            let _ = rustix::io::write(fd, &1_u64.to_ne_bytes());
        }
    }

    /// Announces that the owner is about to wait on the descriptor. Returns false if a signal is
    /// pending: the owner must then not wait.
    #[inline]
    pub fn prepare_to_sleep(&self) -> bool {
        self.0.waker.prepare_to_sleep()
    }

    /// Announces that the owner is awake, whatever woke it.
    #[inline]
    pub fn mark_awake(&self) {
        self.0.waker.mark_awake();
    }

    /// Like `prepare_to_sleep`, for an owner that will wait regardless: a pending signal makes the
    /// descriptor readable.
    pub fn rest(&self) {
        if !self.prepare_to_sleep() {
            self.wake();
        }
    }

    /// Clears the signal, and returns whether it was set. Later posts set it again.
    #[inline]
    pub fn take_signal(&self) -> bool {
        self.0.waker.take_signal()
    }

    /// Whether the waker was signalled since the last `take_signal`.
    #[inline]
    pub fn has_rung(&self) -> bool {
        self.0.waker.has_rung()
    }

    /// Drains the descriptor. Call whenever it is readable, even after a spurious wakeup.
    pub fn empty(&self) {
        if let Some(fd) = &self.0.fd {
            // The descriptor may already be drained.
            let _ = rustix::io::read(fd, &mut [0_u8; 8]);
        }
    }

    /// The descriptor, if there is one.
    pub fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.0.fd.as_ref().map(AsFd::as_fd)
    }
}

/// A queue from workers to the node. Clones are the same queue.
pub struct Mailbox<T> {
    posted: Arc<Mutex<Vec<T>>>,
    waker: Waker,
}

impl<T> Clone for Mailbox<T> {
    fn clone(&self) -> Self {
        Self { posted: Arc::clone(&self.posted), waker: self.waker.clone() }
    }
}

impl<T> Mailbox<T> {
    pub(super) fn new(waker: Waker) -> Self {
        Self { posted: Arc::default(), waker }
    }

    /// Queues `item` and wakes the node.
    pub fn post(&self, item: T) {
        self.posted.lock().push(item);
        self.waker.ring();
    }

    /// Moves all of `items` into the queue, and wakes the node if there were any.
    pub fn post_all(&self, items: &mut Vec<T>) {
        if !items.is_empty() {
            self.posted.lock().append(items);
            self.waker.ring();
        }
    }

    /// Like `take`, into an empty buffer. The queue reuses the buffer's memory.
    pub fn take_into(&self, buffer: &mut Vec<T>) {
        debug_assert!(buffer.is_empty());
        std::mem::swap(&mut *self.posted.lock(), buffer);
    }

    /// Takes all posted items, in order.
    pub fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.posted.lock())
    }
}
