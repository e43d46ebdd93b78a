//! A simulated disk that counts the use of table files, and can run a hook inside their writes.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;

use phantom_base::Set;
use phantom_base::sync::Mutex;
use phantom_lsm::{Engine, EngineOptions};
use phantom_vfs::{Advice, File, FileClass, Lock, OpenMode, SimFs, Space, Vfs, VfsFile};

use crate::oracle::DIR;

#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub opens: usize,
    /// The most files that were open at once.
    pub open_max: usize,
    /// Reads that may wait for the disk.
    pub reads: usize,
    pub read_bytes: usize,
    /// Reads of a range that no prefetch has requested.
    pub unannounced: usize,
}

#[derive(Default)]
struct State {
    counts: Counts,
    open: usize,
    has_page_cache: bool,
    hook: Option<Box<dyn FnMut() + Send>>,
}

#[derive(Clone)]
pub struct Probe {
    pub fs: SimFs,
    /// The files that it counts.
    pub class: FileClass,
    state: Arc<Mutex<State>>,
}

impl Probe {
    pub fn new() -> Self {
        Self { fs: SimFs::new(1), class: FileClass::Table, state: Arc::default() }
    }

    pub fn engine(&self, options: EngineOptions) -> Engine {
        Engine::open(Arc::new(self.clone()), Path::new(DIR), options).unwrap()
    }

    /// The counts since the last call.
    pub fn take(&self) -> Counts {
        std::mem::take(&mut self.state.lock().counts)
    }

    pub fn table_files(&self) -> usize {
        self.fs.list(&Path::new(DIR).join("tables")).unwrap().len()
    }

    /// Lets reads that must not wait succeed.
    pub fn fill_page_cache(&self) {
        self.state.lock().has_page_cache = true;
    }

    /// Calls `hook` in each write of a table but the hook's own, as if it were another thread.
    pub fn during_writes(&self, hook: impl FnMut() + Send + 'static) {
        self.state.lock().hook = Some(Box::new(hook));
    }

    fn wrap(&self, file: File, class: FileClass) -> File {
        if class != self.class {
            return file;
        }
        let mut state = self.state.lock();
        state.open += 1;
        state.counts.opens += 1;
        state.counts.open_max = state.counts.open_max.max(state.open);
        Box::new(ProbedFile { file, advised: Mutex::default(), state: self.state.clone() })
    }
}

impl Vfs for Probe {
    fn create(&self, path: &Path, class: FileClass) -> io::Result<File> {
        Ok(self.wrap(self.fs.create(path, class)?, class))
    }
    fn open(&self, path: &Path, mode: OpenMode, class: FileClass) -> io::Result<File> {
        Ok(self.wrap(self.fs.open(path, mode, class)?, class))
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.fs.rename(from, to)
    }
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.fs.link(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.fs.remove(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>> {
        self.fs.list(dir)
    }
    fn make_dir(&self, path: &Path) -> io::Result<()> {
        self.fs.make_dir(path)
    }
    fn keep_private(&self, dir: &Path) -> io::Result<()> {
        self.fs.keep_private(dir)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.fs.sync_dir(dir)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.fs.lock(path)
    }
    fn space(&self) -> io::Result<Space> {
        self.fs.space()
    }
}

struct ProbedFile {
    file: File,
    /// The offsets of prefetches.
    advised: Mutex<Set<u64>>,
    state: Arc<Mutex<State>>,
}

impl Drop for ProbedFile {
    fn drop(&mut self) {
        self.state.lock().open -= 1;
    }
}

impl VfsFile for ProbedFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        let counts = &mut self.state.lock().counts;
        counts.reads += 1;
        counts.unannounced += usize::from(!self.advised.lock().contains(&at));
        counts.read_bytes += buffer.len();
        self.file.read_at(buffer, at)
    }
    fn read_cached_at(&self, buffer: &mut [u8], at: u64) -> usize {
        if self.state.lock().has_page_cache { self.file.read_at(buffer, at).unwrap() } else { 0 }
    }
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize> {
        let hook = self.state.lock().hook.take();
        if let Some(mut hook) = hook {
            hook();
            self.state.lock().hook = Some(hook);
        }
        self.file.write_at(bytes, at)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn allocate(&self, at: u64, len: u64) -> io::Result<()> {
        self.file.allocate(at, len)
    }
    fn advise(&self, advice: Advice, at: u64, len: u64) {
        self.advised.lock().insert(at);
        self.file.advise(advice, at, len);
    }
}
