//! Containment of panics: a bug that one request triggers fails that request, not the node.
//!
//! A panic normally ends the process, because a stopped replica can recover whereas a wrong one
//! spreads. `contain` turns a panic into the error `XX000` instead. **Use it only around work whose
//! changes are all discarded when it fails.** If the panic unwinds through a lock on shared state,
//! the process still ends (see `sync`).
//!
//! Containment is off until `enable` is called, so a panic fails the crates' tests and simulations.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::{Error, Result};

/// The most reports that may wait to be logged. Further panics are only counted.
const REPORTS_MAX: usize = 16;
/// The length to which a panic's message is cut, in characters.
const MESSAGE_CHARS_MAX: usize = 500;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);
static COUNT: AtomicU64 = AtomicU64::new(0);
static REPORTS: Mutex<Vec<Report>> = Mutex::new(Vec::new());
static HAS_REPORTS: AtomicBool = AtomicBool::new(false);
/// The armed fail point, and how many more times it is passed before it panics.
static FAIL_POINT: Mutex<Option<(String, u64)>> = Mutex::new(None);
static IS_ARMED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// Whether this thread is inside `contain`.
    static IS_CONTAINING: Cell<bool> = const { Cell::new(false) };
    /// The location and message of the panic that is unwinding this thread inside `contain`.
    static UNWINDING: RefCell<Option<(String, String)>> = const { RefCell::new(None) };
}

/// A contained panic, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The kind of work that failed, such as `executor`.
    pub boundary: &'static str,
    /// The source file and line.
    pub location: String,
    /// The panic's message.
    pub message: String,
}

/// Turns containment on for the whole process.
pub fn enable() {
    if IS_ENABLED.swap(true, Ordering::Relaxed) {
        return;
    }
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        if !record(info) {
            print(info);
        }
    }));
}

/// Keeps a panic for `contain`. Returns false if it is not contained, and should be printed.
fn record(info: &PanicHookInfo<'_>) -> bool {
    // A second panic during unwinding ends the process, so both are printed.
    if !IS_CONTAINING.get() || print_unwinding() {
        return false;
    }
    let location = info.location().map(|at| format!("{}:{}", at.file(), at.line()));
    UNWINDING.set(Some((location.unwrap_or_default(), message_of(info.payload()))));
    true
}

fn print_unwinding() -> bool {
    let unwinding = UNWINDING.take();
    unwinding.inspect(|(at, message)| eprintln!("panicked at {at}:\n{message}")).is_some()
}

fn message_of(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
    text.chars().take(MESSAGE_CHARS_MAX).collect()
}

/// Runs `work`, and turns a panic in it into `XX000`. `boundary` names the kind of work.
///
/// After an error, the caller must discard everything that `work` may have changed.
pub fn contain<T>(boundary: &'static str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    if !IS_ENABLED.load(Ordering::Relaxed) {
        return work();
    }
    let was_containing = IS_CONTAINING.replace(true);
    let result = catch_unwind(AssertUnwindSafe(|| {
        let result = work();
        fail_point(boundary);
        result
    }));
    IS_CONTAINING.set(was_containing);
    result.unwrap_or_else(|payload| Err(report(boundary, &*payload)))
}

/// Counts and queues a contained panic. The error omits the message, which may quote rows that the
/// client has no right to read.
#[cold]
fn report(boundary: &'static str, payload: &(dyn Any + Send)) -> Error {
    // The hook does not run for a panic that another thread has forwarded.
    let (location, message) =
        UNWINDING.take().unwrap_or_else(|| ("another thread".into(), message_of(payload)));
    let error = Error::internal(format!("internal error in the {boundary}, at {location}"))
        .with_detail("The node keeps running, and its log has the cause.")
        .with_hint("This is a bug in PhantomDB. Please report it.");
    COUNT.fetch_add(1, Ordering::Relaxed);
    let mut reports = REPORTS.lock();
    if reports.len() < REPORTS_MAX {
        reports.push(Report { boundary, location, message });
        HAS_REPORTS.store(true, Ordering::Relaxed);
    }
    error
}

/// The number of panics that this process has contained.
pub fn count() -> u64 {
    COUNT.load(Ordering::Relaxed)
}

/// Takes the reports since the last call. Costs one load if there are none.
pub fn take_reports() -> Vec<Report> {
    if !HAS_REPORTS.load(Ordering::Relaxed) {
        return Vec::new();
    }
    let mut reports = REPORTS.lock();
    HAS_REPORTS.store(false, Ordering::Relaxed);
    std::mem::take(&mut reports)
}

/// Ends the process if the current panic would be contained, although it has interrupted a change
/// of shared state.
#[cold]
pub(crate) fn refuse_containment() {
    if IS_CONTAINING.get() {
        print_unwinding();
        eprintln!("the panic happened under a lock on shared state, so the node stops");
        std::process::abort();
    }
}

/// For tests: makes the fail point `name` panic once, after it has been passed `skipped` times.
/// Every boundary of `contain` is a fail point.
pub fn inject(name: &str, skipped: u64) {
    *FAIL_POINT.lock() = Some((name.to_owned(), skipped));
    IS_ARMED.store(true, Ordering::Relaxed);
}

/// Panics if a test has armed this point with `inject`.
#[inline]
pub fn fail_point(name: &str) {
    assert!(!(IS_ARMED.load(Ordering::Relaxed) && is_due(name)), "injected at {name}");
}

#[cold]
fn is_due(name: &str) -> bool {
    let mut armed = FAIL_POINT.lock();
    let Some((_, skipped)) = armed.as_mut().filter(|(armed, _)| armed == name) else {
        return false;
    };
    if *skipped > 0 {
        *skipped -= 1;
        return false;
    }
    *armed = None;
    IS_ARMED.store(false, Ordering::Relaxed);
    true
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;
    use crate::sqlstate;
    use crate::sync::{JobMutex, Mutex, RwLock};

    const SIGABRT: i32 = 6;

    fn fail(boundary: &'static str, work: impl FnOnce()) -> Error {
        enable();
        let failing = || {
            work();
            Ok(())
        };
        contain(boundary, failing).unwrap_err()
    }

    #[test]
    fn a_contained_panic_is_an_error_with_a_report() {
        let error = fail("first test", || panic!("row {}", 7));
        assert_eq!(error.sqlstate, sqlstate::INTERNAL_ERROR);
        assert!(error.message.contains("panics.rs:"), "{}", error.message);
        assert!(!format!("{error:?}").contains("row 7"));
        let report =
            take_reports().into_iter().find(|report| report.boundary == "first test").unwrap();
        assert_eq!(report.message, "row 7");
        assert!(count() >= 1);
        assert_eq!(contain("first test", || Ok(1)), Ok(1));
    }

    #[test]
    fn a_lock_that_is_taken_while_unwinding_does_not_stop_the_process() {
        struct Released<'a>(&'a Mutex<u8>);
        impl Drop for Released<'_> {
            fn drop(&mut self) {
                *self.0.lock() = 1;
            }
        }
        let shared = Mutex::new(0);
        fail("test", || {
            let _share = Released(&shared);
            panic!("while a share is held");
        });
        assert_eq!(*shared.lock(), 1);
    }

    #[test]
    fn state_of_a_job_cannot_be_used_after_a_panic_under_its_lock() {
        let state = JobMutex::new(0);
        fail("test", || {
            let _guard = state.lock();
            panic!("in the middle of a change");
        });
        fail("test", || drop(state.lock()));
    }

    #[test]
    fn a_panic_under_a_lock_on_shared_state_stops_the_process() {
        const NAME: &str = "panics::tests::a_panic_under_a_lock_on_shared_state_stops_the_process";
        if let Ok(kind) = std::env::var("LOCK_TO_HOLD") {
            let (mutex, rw_lock) = (Mutex::new(0), RwLock::new(0));
            fail("test", || {
                let _guards = (
                    (kind == "mutex").then(|| mutex.lock()),
                    (kind == "rw").then(|| rw_lock.write()),
                );
                panic!("half done");
            });
            return;
        }
        for kind in ["mutex", "rw"] {
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.args(["--exact", "--nocapture", NAME]).env("LOCK_TO_HOLD", kind);
            let ended = child.output().unwrap();
            assert_eq!(ended.status.signal(), Some(SIGABRT), "{kind}");
            assert!(String::from_utf8_lossy(&ended.stderr).contains("half done"));
        }
    }
}
