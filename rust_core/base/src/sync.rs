//! Locks and atomics, named in one place so that a model checker can replace them.
//!
//! `Mutex` and `RwLock` guard state that requests share. A panic under one may leave that state half
//! changed, so it ends the process even inside `panics::contain`. `JobMutex` guards state that is
//! discarded with the job that panicked.

use std::ops::{Deref, DerefMut};
pub use std::sync::Arc;
pub use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::thread::panicking;
use std::time::Duration;

pub use parking_lot::{RwLockReadGuard, WaitTimeoutResult};

/// Exclusive access to shared state.
pub struct Guard<G> {
    inner: G,
    /// A destructor may take a lock while a panic unwinds; that interrupts no change.
    was_panicking: bool,
}

/// The guard of a `Mutex`.
pub type MutexGuard<'a, T> = Guard<parking_lot::MutexGuard<'a, T>>;
/// The writer's guard of a `RwLock`.
pub type RwLockWriteGuard<'a, T> = Guard<parking_lot::RwLockWriteGuard<'a, T>>;

impl<G> Guard<G> {
    fn new(inner: G) -> Self {
        Self { inner, was_panicking: panicking() }
    }
}

impl<G> Drop for Guard<G> {
    fn drop(&mut self) {
        if panicking() && !self.was_panicking {
            crate::panics::refuse_containment();
        }
    }
}

impl<G: Deref> Deref for Guard<G> {
    type Target = G::Target;

    fn deref(&self) -> &G::Target {
        &self.inner
    }
}

impl<G: DerefMut> DerefMut for Guard<G> {
    fn deref_mut(&mut self) -> &mut G::Target {
        &mut self.inner
    }
}

/// A lock on shared state.
#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    /// Waits for the lock.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        Guard::new(self.0.lock())
    }

    /// Takes the lock if it is free.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock().map(Guard::new)
    }
}

/// A lock on shared state, for many readers or one writer.
#[derive(Debug, Default)]
pub struct RwLock<T>(parking_lot::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::RwLock::new(value))
    }

    /// Waits for shared access. A reader changes nothing, so its panic can be contained.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read()
    }

    /// Waits for exclusive access.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        Guard::new(self.0.write())
    }
}

/// A condition variable for a `Mutex`.
#[derive(Debug, Default)]
pub struct Condvar(parking_lot::Condvar);

impl Condvar {
    /// Creates one without waiters.
    pub const fn new() -> Self {
        Self(parking_lot::Condvar::new())
    }

    /// Wakes one waiter.
    pub fn notify_one(&self) {
        self.0.notify_one();
    }

    /// Wakes all waiters.
    pub fn notify_all(&self) {
        self.0.notify_all();
    }

    /// Releases the lock until a notification.
    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        self.0.wait(&mut guard.inner);
    }

    /// Releases the lock until a notification or the timeout.
    pub fn wait_for<T>(&self, guard: &mut MutexGuard<'_, T>, timeout: Duration) {
        self.0.wait_for(&mut guard.inner, timeout);
    }

    /// Waits while `condition` holds, or until the timeout.
    pub fn wait_while_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        condition: impl FnMut(&mut T) -> bool,
        timeout: Duration,
    ) -> WaitTimeoutResult {
        self.0.wait_while_for(&mut guard.inner, condition, timeout)
    }
}

/// A lock on the state of one statement or job. A panic under it can be contained, and poisons it.
#[derive(Debug, Default)]
pub struct JobMutex<T>(std::sync::Mutex<T>);

impl<T> JobMutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(std::sync::Mutex::new(value))
    }

    /// Waits for the lock. Panics if it is poisoned, so destructors must not call this.
    pub fn lock(&self) -> std::sync::MutexGuard<'_, T> {
        self.0.lock().expect("another step of this job has panicked")
    }
}
