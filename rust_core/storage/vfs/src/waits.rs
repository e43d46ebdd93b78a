//! Notifies a thread's scheduler while the thread waits for a disk, so that another can run.
//!
//! The observer is thread-local, so the code between the scheduler and the file needs to know about neither.

use std::cell::RefCell;
use std::sync::Arc;

/// A scheduler of threads. Both calls are made on the waiting thread, which may hold locks.
pub trait Observer: Send + Sync {
    /// The thread is about to block.
    fn begin_wait(self: Arc<Self>);
    /// The thread is ready to continue.
    fn end_wait(&self);
}

thread_local! {
    static OBSERVER: RefCell<Option<Arc<dyn Observer>>> = const { RefCell::new(None) };
}

/// Sets or clears this thread's observer.
pub fn set_observer(observer: Option<Arc<dyn Observer>>) {
    OBSERVER.set(observer);
}

/// This thread's observer.
pub fn observer() -> Option<Arc<dyn Observer>> {
    OBSERVER.with_borrow(Clone::clone)
}

pub(crate) fn is_observed() -> bool {
    OBSERVER.with_borrow(Option::is_some)
}

/// Makes a blocking call, and reports it as one wait.
pub fn during<T>(call: impl FnOnce() -> T) -> T {
    struct Waiting(Arc<dyn Observer>);
    impl Drop for Waiting {
        fn drop(&mut self) {
            self.0.end_wait();
            set_observer(Some(self.0.clone()));
        }
    }
    // The observer is unset during the call, so that nested calls report nothing.
    let _waiting = OBSERVER.take().map(|observer| {
        observer.clone().begin_wait();
        Waiting(observer)
    });
    call()
}

#[cfg(test)]
mod tests {
    use phantom_base::sync::Mutex;

    use super::*;
    use crate::{Advice, FileClass, RealFs, Vfs, read_exact_at, write_all_at};

    #[derive(Default)]
    struct Events(Mutex<Vec<&'static str>>);

    impl Observer for Events {
        fn begin_wait(self: Arc<Self>) {
            self.0.lock().push("begin");
        }
        fn end_wait(&self) {
            self.0.lock().push("end");
        }
    }

    #[test]
    fn nested_waits_are_reported_once() {
        let events = Arc::<Events>::default();
        set_observer(Some(events.clone()));
        during(|| during(|| events.0.lock().push("read")));
        during(|| ());
        assert_eq!(*events.0.lock(), ["begin", "read", "end", "begin", "end"]);
    }

    #[test]
    fn a_real_read_reports_a_wait_only_if_the_page_cache_does_not_serve_it() {
        let fs = RealFs::new(std::env::temp_dir());
        let path = std::env::temp_dir().join(format!("phantom_waits_{}", std::process::id()));
        let file = fs.create(&path, FileClass::Temp).unwrap();
        fs.remove(&path).unwrap();
        write_all_at(&*file, b"some bytes", 0).unwrap();
        let events = Arc::<Events>::default();
        set_observer(Some(events.clone()));

        // Some file systems have no reads that do not wait.
        let is_supported = file.read_cached_at(&mut [0; 4], 0) == 4;
        let mut buffer = [0; 5];
        read_exact_at(&*file, &mut buffer, 5).unwrap();
        assert_eq!((&buffer, events.0.lock().is_empty()), (b"bytes", is_supported));

        file.sync_data().unwrap();
        file.advise(Advice::DontNeed, 0, 0);
        read_exact_at(&*file, &mut buffer, 0).unwrap();
        assert_eq!(&buffer, b"some ");
        assert_eq!(file.read_at(&mut buffer, 10).unwrap(), 0);
        assert!(events.0.lock().ends_with(&["begin", "end"]));
    }
}
