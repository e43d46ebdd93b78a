//! A waker that costs no system call while the thread that it wakes is running.
//!
//! Waking a thread takes a system call, but a busy loop finds new work by itself. So the owner
//! announces that it is about to sleep, and producers wake it only then. Each side writes its own
//! flag and then reads the other's, in a sequentially consistent order (Dekker's algorithm, in
//! Dijkstra's EWD 123): either the producer sees the announcement, or the owner sees the signal. A
//! wake-up between `prepare_to_sleep` and the sleep itself is not lost, because the wake-up mechanism is
//! level-triggered: a readable descriptor, for example.
//!
//! The work itself is in a queue of the caller's. Producers push to it before `ring`, and the owner
//! drains it after `take_signal`.

#[cfg(feature = "model")]
use loom::sync::atomic::{AtomicBool, Ordering, fence};
#[cfg(not(feature = "model"))]
use std::sync::atomic::{AtomicBool, Ordering, fence};

/// A waker with many producers and one owner.
#[derive(Debug)]
pub struct Waker {
    has_rung: AtomicBool,
    sleeps: AtomicBool,
}

impl Waker {
    /// Creates a waker with no signal pending and its owner awake.
    pub fn new() -> Self {
        Self { has_rung: AtomicBool::new(false), sleeps: AtomicBool::new(false) }
    }

    /// Signals the owner. Returns true if the caller must wake it: the owner is asleep, and no
    /// other producer has woken it yet.
    #[must_use = "the caller must wake a sleeping owner"]
    pub fn ring(&self) -> bool {
        self.has_rung.store(true, Ordering::Release);
        fence(Ordering::SeqCst); // Against that of `prepare_to_sleep`.
        let (order, seen) = (Ordering::AcqRel, Ordering::Relaxed);
        self.sleeps.compare_exchange(true, false, order, seen).is_ok()
    }

    /// Announces that the owner is about to sleep. Returns false if a signal is pending: the owner
    /// then stays awake, and may receive a spurious wake-up.
    #[must_use = "the owner must not sleep if a signal is pending"]
    pub fn prepare_to_sleep(&self) -> bool {
        self.sleeps.store(true, Ordering::Release);
        fence(Ordering::SeqCst); // Against that of `ring`.
        if !self.has_rung.load(Ordering::Acquire) {
            return true;
        }
        self.mark_awake();
        false
    }

    /// Marks the owner as awake, whatever woke it.
    pub fn mark_awake(&self) {
        self.sleeps.store(false, Ordering::Release);
    }

    /// Clears the signal and returns whether one was pending. Later work signals again.
    pub fn take_signal(&self) -> bool {
        self.has_rung() && self.has_rung.swap(false, Ordering::AcqRel)
    }

    /// Whether a signal has arrived since the last `take_signal`.
    pub fn has_rung(&self) -> bool {
        self.has_rung.load(Ordering::Acquire)
    }
}

impl Default for Waker {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(not(feature = "model"))]
    fn only_the_first_signal_wakes_a_sleeping_owner() {
        let waker = Waker::new();
        assert!(!waker.ring(), "its owner is awake");
        assert!(!waker.prepare_to_sleep() && waker.take_signal() && !waker.take_signal());
        assert!(waker.prepare_to_sleep());
        assert!(waker.ring() && !waker.ring());
        waker.mark_awake();
        assert!(waker.has_rung() && waker.take_signal() && waker.prepare_to_sleep());
        waker.mark_awake();
        assert!(!waker.ring(), "another word has woken it");
    }

    /// Checks every interleaving of two producers and the owner that the memory model allows. A
    /// lost wake-up would be reported as a deadlock.
    #[test]
    #[cfg(feature = "model")]
    #[ignore = "slow"]
    fn no_wakeup_is_lost() {
        use loom::sync::{Arc, Condvar, Mutex};

        #[derive(Default)]
        struct World {
            queue: Mutex<Vec<u8>>,
            /// As a descriptor, it stays readable until it is read.
            readable: (Mutex<bool>, Condvar),
        }

        let mut model = loom::model::Builder::new();
        model.preemption_bound = Some(4); // It takes seconds; five take minutes.
        model.check(|| {
            let (waker, world) = (Arc::new(Waker::new()), Arc::new(World::default()));
            let ringers = [1, 2].map(|item| {
                let (waker, world) = (Arc::clone(&waker), Arc::clone(&world));
                loom::thread::spawn(move || {
                    world.queue.lock().unwrap().push(item);
                    if waker.ring() {
                        *world.readable.0.lock().unwrap() = true;
                        world.readable.1.notify_one();
                    }
                })
            });
            let mut taken = Vec::new();
            while taken.len() < 2 {
                if waker.prepare_to_sleep() {
                    let mut readable = world.readable.0.lock().unwrap();
                    while !*readable {
                        readable = world.readable.1.wait(readable).unwrap();
                    }
                    *readable = false;
                    drop(readable);
                    waker.mark_awake();
                }
                if waker.take_signal() {
                    taken.append(&mut world.queue.lock().unwrap());
                }
            }
            for ringer in ringers {
                ringer.join().unwrap();
            }
        });
    }
}
