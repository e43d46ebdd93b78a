//! The last step of a node: the final sync, and the wait for its workers.

use std::sync::OnceLock;
use std::time::Duration;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_runtime::Runtime;

/// Runs `sync`, and then stops the workers. Only the sync must end in time: a worker may be in the middle of a
/// large row, and nothing depends on its job.
pub(super) fn sync_and_stop(
    patience: Duration,
    runtime: &Arc<Runtime>,
    sync: impl FnOnce() -> Result<()> + Send + 'static,
) -> Result<()> {
    let synced = Arc::new(OnceLock::new());
    let (workers, outcome) = (Arc::clone(runtime), Arc::clone(&synced));
    runtime.run_apart("close", patience, move || {
        outcome.get_or_init(sync);
        workers.close();
    });
    synced.get().cloned().unwrap_or_else(|| {
        let message = format!("the disk has not answered for {:.1} s", patience.as_secs_f64());
        Err(Error::new(sqlstate::IO_ERROR, message))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use phantom_runtime::Pool;
    use phantom_runtime::real::RealSpawner;

    use super::*;

    #[test]
    fn a_busy_worker_is_no_fault_of_the_disk() {
        let runtime = Arc::new(Runtime::threads(Arc::new(RealSpawner), 1).unwrap());
        let barrier = Arc::new(Barrier::new(2));
        let job = Arc::clone(&barrier);
        runtime.submit(
            Pool::Sql,
            Box::new(move || {
                job.wait();
                job.wait();
            }),
        );
        barrier.wait();
        assert!(sync_and_stop(Duration::from_secs(2), &runtime, || Ok(())).is_ok());
        barrier.wait();
    }
}
