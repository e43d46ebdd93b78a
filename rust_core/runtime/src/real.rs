//! The real clocks, threads and allocator. No other file of a node may use them directly.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use libmimalloc_sys::{mi_collect, mi_option_allow_thp, mi_option_purge_delay, mi_option_set};
use mimalloc::MiMalloc;
use phantom_base::{Clock, Nanos, Spawner};

/// The allocator for all Rust code, chosen because each statement makes dozens of small,
/// short-lived allocations. The C parser and Python use the system allocator.
#[cfg(not(debug_assertions))]
#[global_allocator]
static MEMORY: MiMalloc = MiMalloc;
#[cfg(debug_assertions)]
#[global_allocator]
static MEMORY: crate::counting::Counting<MiMalloc> = crate::counting::Counting(MiMalloc);

/// The system's wall clock and monotonic clock.
pub struct RealClock {
    start: Instant,
}

impl RealClock {
    /// Starts monotonic time at 1 s, so that "long ago" is never below zero.
    #[expect(clippy::disallowed_methods, reason = "this is where clocks come from")]
    pub fn new() -> Self {
        Self { start: Instant::now() }
    }
}

impl Default for RealClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for RealClock {
    #[expect(clippy::disallowed_methods, reason = "this is where clocks come from")]
    fn wall_ns(&self) -> Nanos {
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        Nanos::try_from(since.expect("the system time is after 1970").as_nanos())
            .expect("nanoseconds since 1970 fit 64 bits until 2554")
    }

    fn monotonic_ns(&self) -> Nanos {
        const START_NS: Nanos = 1_000_000_000;
        START_NS + self.start.elapsed().as_nanos() as Nanos
    }
}

/// The limit on the system allocator's arenas. The default is eight per core, and each would retain
/// the freed parse trees of large statements.
#[cfg(target_env = "gnu")]
const ARENAS: i32 = 2;

/// Limits glibc's arenas so that freed memory is reused. Call before starting threads; other C
/// libraries need nothing.
#[allow(unsafe_code, reason = "a call of the C library; see the SAFETY comment")]
pub fn share_arenas() {
    #[cfg(target_env = "gnu")]
    // SAFETY: it takes two numbers and changes only how many arenas are made from now on.
    let is_set = unsafe { libc::mallopt(libc::M_ARENA_MAX, ARENAS) };
    #[cfg(target_env = "gnu")]
    assert_eq!(is_set, 1, "the allocator rejected an option");
}

/// The smallest engine budget with which a node uses transparent huge pages. They save some processor
/// time, but their unused parts take 60 to 80 MiB.
const HUGE_PAGES_FROM_BYTES: usize = 128 << 20;

/// How long a smaller node keeps free pages. The default is a second.
const SHORT_PURGE_DELAY_MS: libc::c_long = 10;

/// Makes a process with a small budget avoid huge pages, and return free pages soon. Call before
/// starting threads.
#[allow(unsafe_code, reason = "calls of C libraries; see the SAFETY comments")]
pub fn fit_allocator(memory_bytes: usize) {
    if memory_bytes < HUGE_PAGES_FROM_BYTES {
        // SAFETY: the call takes only numbers, and no other thread sets options.
        unsafe { mi_option_set(mi_option_purge_delay, SHORT_PURGE_DELAY_MS) };
        // While the allocator expects huge pages, it returns only free ranges of 2 MiB.
        // SAFETY: as above.
        unsafe { mi_option_set(mi_option_allow_thp, 0) };
        // A sandbox may refuse the call, which costs only memory.
        // SAFETY: the call takes only numbers, and changes no content of memory.
        let _ =
            unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, 1_usize, 0_usize, 0_usize, 0_usize) };
    }
}

/// Returns freed memory to the system. This blocks allocating threads for some milliseconds, so
/// call it only after much was freed.
#[allow(unsafe_code, reason = "calls of two allocators; see the SAFETY comments")]
pub fn trim() {
    // SAFETY: the call takes a boolean and touches only free memory.
    unsafe { mi_collect(true) };
    #[cfg(target_env = "gnu")]
    // SAFETY: the call takes a number and touches only free memory.
    let _ = unsafe { libc::malloc_trim(0) };
}

/// Exits the process immediately, without running exit handlers.
#[allow(unsafe_code, reason = "a call of the C library; see the SAFETY comment")]
pub fn end_at_once(code: i32) -> ! {
    // SAFETY: the call takes a number and never returns.
    unsafe { libc::_exit(code) }
}

/// Spawns operating system threads. A panic in one aborts the process: a node cannot run correctly
/// without a worker, whereas a stopped node can recover.
pub struct RealSpawner;

struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}

impl Spawner for RealSpawner {
    fn try_spawn(
        &self,
        name: &str,
        stack_bytes: usize,
        body: Box<dyn FnOnce() + Send>,
    ) -> std::io::Result<()> {
        let mut builder = std::thread::Builder::new().name(name.to_owned());
        if stack_bytes > 0 {
            builder = builder.stack_size(stack_bytes);
        }
        let guarded = move || {
            let _guard = AbortOnPanic;
            body();
        };
        builder.spawn(guarded).map(drop)
    }
}
