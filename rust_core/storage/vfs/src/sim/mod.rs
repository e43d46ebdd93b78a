//! `SimFs`: a deterministic in-memory disk that can crash at any call.
//!
//! - Every call passes through one gate, which counts it, adds it to a running hash of the trace,
//!   and checks it against the fault script. The same seed and calls give the same hash.
//! - `crash_at_change(n)` stops the machine during the n-th call that changes the disk: that call
//!   and all later ones fail. `crash(seed, policy)` then returns the disk that a restart finds.
//! - A failed sync marks the pending pages clean: they stay readable until the crash and are lost
//!   in it, and the next sync succeeds (as on Linux; Rebello et al., "Can Applications Recover from
//!   fsync Failures?", 2020).

mod crash;
mod disk;

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use phantom_base::{Random, SeededRandom, Set, mutant};

use crate::fault::{Call, Crash, SimErrno};
use crate::{
    Action, Advice, FaultScript, File, FileClass, Lock, Op, OpenMode, Space, Vfs, VfsFile,
};
use disk::{Change, DirChange, DirNode, Disk, FileNode, Node, NodeId};

/// A simulated file system; clones share one disk.
#[derive(Clone)]
pub struct SimFs(Arc<Mutex<SimFsState>>);

struct SimFsState {
    disk: Disk,
    budget: u64,
    random: SeededRandom,
    script: FaultScript,
    calls: u64,
    changes: u64,
    crash_at_change: Option<u64>,
    crashed: bool,
    hash: u64,
    locks: Set<PathBuf>,
    /// Whether a call has failed for lack of free space.
    was_full: bool,
}

/// The gate's decision for a call that does not fail outright.
enum GateDecision {
    Whole,
    Short(usize),
    /// The machine crashes during the call: its change is made but not synced, and it fails.
    Cut,
}

/// The default disk size, large enough for any test.
const BUDGET: u64 = 1 << 40;

impl SimFs {
    /// An empty disk of 1 TiB.
    pub fn new(seed: u64) -> Self {
        Self::with_disk(Disk::new(), seed, BUDGET)
    }

    fn with_disk(disk: Disk, seed: u64, budget: u64) -> Self {
        Self(Arc::new(Mutex::new(SimFsState {
            disk,
            budget,
            random: SeededRandom::new(seed),
            script: FaultScript::default(),
            calls: 0,
            changes: 0,
            crash_at_change: None,
            crashed: false,
            hash: seed,
            locks: Set::new(),
            was_full: false,
        })))
    }

    /// Sets the size of the disk; writes beyond it fail with ENOSPC.
    pub fn set_budget(&self, bytes: u64) {
        self.0.lock().budget = bytes;
    }

    /// Replaces the fault script, including its counters.
    pub fn set_faults(&self, script: FaultScript) {
        self.0.lock().script = script;
    }

    /// How often each rule of the script fired.
    pub fn faults_fired(&self) -> Vec<u64> {
        self.0.lock().script.fired()
    }

    /// Whether any call has failed for lack of free space.
    pub fn was_full(&self) -> bool {
        self.0.lock().was_full
    }

    /// The number of I/O calls so far.
    pub fn calls(&self) -> u64 {
        self.0.lock().calls
    }

    /// The number of calls so far that change the disk's contents or their durability.
    pub fn changes(&self) -> u64 {
        self.0.lock().changes
    }

    /// Stops the machine during the `n`-th change since this disk was created, counting from 1.
    pub fn crash_at_change(&self, n: u64) {
        self.0.lock().crash_at_change = Some(n);
    }

    /// Stops the machine now.
    pub fn stop(&self) {
        self.0.lock().crashed = true;
    }

    /// Whether the machine stopped.
    pub fn is_crashed(&self) -> bool {
        self.0.lock().crashed
    }

    /// Returns the disk that a restart finds after a power failure. `self` is unchanged.
    #[must_use]
    pub fn crash(&self, seed: u64, policy: Crash) -> Self {
        let state = self.0.lock();
        Self::with_disk(crash::image(&state.disk, seed, policy), seed, state.budget)
    }

    /// Returns the disk that the next process finds after this one is killed while the machine
    /// keeps running.
    ///
    /// All writes are readable, but unsynced ones may still be lost. `self` is unchanged.
    #[must_use]
    pub fn kill(&self, seed: u64) -> Self {
        let state = self.0.lock();
        Self::with_disk(state.disk.without_handles(), seed, state.budget)
    }

    /// A hash of all calls so far: their kind, path, offset, bytes and outcome.
    pub fn trace_hash(&self) -> u64 {
        self.0.lock().hash
    }

    /// The content of a file, without counting as an I/O call; for tests.
    pub fn content(&self, path: &Path) -> io::Result<Vec<u8>> {
        let state = self.0.lock();
        let node = state.disk.find(path)?;
        Ok(state.disk.file(node)?.view.clone())
    }

    /// Damages a byte on the disk: flips the bits of `mask`.
    pub fn flip(&self, path: &Path, offset: u64, mask: u8) -> io::Result<()> {
        let mut state = self.0.lock();
        let node = state.disk.find(path)?;
        let file = state.disk.file_mut(node)?;
        for content in [&mut file.view, &mut file.durable] {
            if let Some(byte) = content.get_mut(offset as usize) {
                *byte ^= mask;
            }
        }
        Ok(())
    }

    /// Passes the gate, then performs the call; both under one lock.
    fn call<T>(
        &self,
        op: Op,
        target: Target<'_>,
        perform: impl FnOnce(&mut SimFsState, GateDecision) -> io::Result<T>,
    ) -> io::Result<T> {
        let state = &mut *self.0.lock();
        let pass = state.gate(op, &target)?;
        let cut = matches!(pass, GateDecision::Cut);
        let result = perform(state, pass);
        state.fold(u64::from(result.is_ok()));
        if cut {
            return Err(stopped());
        }
        result
    }
}

/// The file and byte range that a call addresses.
#[derive(Clone, Copy)]
struct Target<'a> {
    class: Option<FileClass>,
    path: &'a Path,
    offset: u64,
    len: u64,
    node: Option<NodeId>,
}

impl<'a> Target<'a> {
    fn path(path: &'a Path) -> Self {
        Self { class: None, path, offset: 0, len: 0, node: None }
    }
}

fn stopped() -> io::Error {
    io::Error::other("the simulated machine has stopped")
}

impl SimFsState {
    /// Mixes a word into the hash of the trace.
    fn fold(&mut self, word: u64) {
        self.hash = (self.hash ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29);
    }

    fn fold_bytes(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.fold(u64::from_le_bytes(*word));
        }
        for byte in rest {
            self.fold(u64::from(*byte));
        }
    }

    fn gate(&mut self, op: Op, target: &Target<'_>) -> io::Result<GateDecision> {
        if self.crashed {
            return Err(stopped());
        }

        // Count the call, and add it to the trace.
        self.calls += 1;
        self.changes += u64::from(op.is_change());
        self.fold(op as u64);
        self.fold_bytes(target.path.as_os_str().as_encoded_bytes());
        self.fold(target.offset);
        self.fold(target.len);
        // An open file keeps its class under whatever name.
        let node = target.node.or_else(|| self.disk.find(target.path).ok());
        let file_class = node.and_then(|n| self.disk.file(n).ok()).map(|file| file.class);
        let call = Call {
            op,
            class: target.class.or(file_class),
            path: &target.path.to_string_lossy(),
            offset: target.offset,
            number: self.calls,
        };

        // Inject the fault that is due, if any.
        let action = self.script.decide(&call, &mut self.random);
        if op.is_change() && self.crash_at_change == Some(self.changes) {
            self.crashed = true;
            return Ok(GateDecision::Cut);
        }
        match action {
            None => Ok(GateDecision::Whole),
            Some(Action::Short(n)) => Ok(GateDecision::Short(n)),
            Some(Action::Error(errno)) => {
                self.lose_pages_of_a_failed_sync(op, target);
                Err(match errno {
                    SimErrno::Eio => rustix::io::Errno::IO.into(),
                    SimErrno::Enospc => rustix::io::Errno::NOSPC.into(),
                })
            }
        }
    }

    fn lose_pages_of_a_failed_sync(&mut self, op: Op, target: &Target<'_>) {
        match op {
            Op::Sync => {
                let node = target.node.expect("a sync names its file");
                if let Ok(file) = self.disk.file_mut(node) {
                    file.pending.clear();
                }
            }
            Op::SyncDir => {
                let node = self.disk.find(target.path).ok();
                if let Some(Node::Dir(dir)) = node.and_then(|n| self.disk.nodes.get_mut(&n)) {
                    dir.pending.clear();
                }
            }
            _ => {}
        }
    }

    fn full(&mut self) -> io::Error {
        self.was_full = true;
        rustix::io::Errno::NOSPC.into()
    }

    fn free_space(&self) -> u64 {
        self.budget.saturating_sub(self.disk.used)
    }

    fn add_name(&mut self, path: &Path, node: NodeId) -> io::Result<()> {
        let (dir, name) = self.disk.parent(path)?;
        self.disk.change_dir(dir, DirChange::Link { name: name.to_owned(), node });
        Ok(())
    }

    fn refuse_taken(&self, path: &Path) -> io::Result<()> {
        let (dir, name) = self.disk.parent(path)?;
        if self.disk.dir(dir)?.view.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        Ok(())
    }

    fn create(&mut self, path: &Path, class: FileClass) -> io::Result<NodeId> {
        self.refuse_taken(path)?;
        let node = self.disk.add(Node::File(FileNode {
            class,
            durable: Vec::new(),
            view: Vec::new(),
            pending: Vec::new(),
            links: 1,
            handles: 1,
        }));
        self.add_name(path, node)?;
        Ok(node)
    }
}

impl SimFs {
    fn handle(&self, node: NodeId, path: &Path, writes: bool) -> File {
        Box::new(SimFile { fs: self.clone(), node, path: path.to_owned(), writes })
    }
}

impl Vfs for SimFs {
    fn create(&self, path: &Path, class: FileClass) -> io::Result<File> {
        let target = Target { class: Some(class), ..Target::path(path) };
        let node = self.call(Op::Create, target, |state, _| state.create(path, class))?;
        Ok(self.handle(node, path, true))
    }

    fn open(&self, path: &Path, mode: OpenMode, class: FileClass) -> io::Result<File> {
        let target = Target { class: Some(class), ..Target::path(path) };
        let node = self.call(Op::Open, target, |state, _| {
            let node = state.disk.find(path)?;
            state.disk.file_mut(node)?.handles += 1;
            Ok(node)
        })?;
        Ok(self.handle(node, path, mode == OpenMode::Write))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(Op::Rename, Target::path(from), |state, _| {
            let node = state.disk.find(from)?;
            let ((dir, from), (other, to)) = (state.disk.parent(from)?, state.disk.parent(to)?);
            if dir != other {
                return Err(io::ErrorKind::CrossesDevices.into());
            }
            let replaced = state.disk.dir(dir)?.view.get(to).copied();
            if replaced == Some(node) {
                return Ok(());
            }
            let change = DirChange::Rename { from: from.to_owned(), to: to.to_owned() };
            state.disk.change_dir(dir, change);
            if let Some(replaced) = replaced {
                state.disk.unlink(replaced);
            }
            Ok(())
        })
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(Op::Link, Target::path(from), |state, _| {
            let node = state.disk.find(from)?;
            state.refuse_taken(to)?;
            state.disk.file_mut(node)?.links += 1;
            state.add_name(to, node)
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.call(Op::Remove, Target::path(path), |state, _| {
            let node = state.disk.find(path)?;
            state.disk.file(node)?;
            let (dir, name) = state.disk.parent(path)?;
            state.disk.change_dir(dir, DirChange::Unlink { name: name.to_owned() });
            state.disk.unlink(node);
            Ok(())
        })
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>> {
        self.call(Op::List, Target::path(dir), |state, _| {
            let node = state.disk.find(dir)?;
            let mut names: Vec<OsString> = state.disk.dir(node)?.view.keys().cloned().collect();
            for i in (1..names.len()).rev() {
                let j = state.random.below(i as u64 + 1) as usize;
                names.swap(i, j);
            }
            Ok(names)
        })
    }

    fn make_dir(&self, path: &Path) -> io::Result<()> {
        self.call(Op::MakeDir, Target::path(path), |state, _| {
            state.refuse_taken(path)?;
            let node = state.disk.add(Node::Dir(DirNode::default()));
            state.add_name(path, node)
        })
    }

    fn keep_private(&self, _: &Path) -> io::Result<()> {
        // A simulated disk has no other users.
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.call(Op::SyncDir, Target::path(dir), |state, pass| {
            let node = state.disk.find(dir)?;
            match pass {
                GateDecision::Cut => Ok(()),
                GateDecision::Whole | GateDecision::Short(_) => state.disk.sync_dir(node),
            }
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let target = Target { class: Some(FileClass::Lock), ..Target::path(path) };
        self.call(Op::Lock, target, |state, _| {
            if state.disk.find(path).is_err() {
                let node = state.create(path, FileClass::Lock)?;
                state.disk.close(node);
            }
            if !state.locks.insert(path.to_owned()) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            Ok(())
        })?;
        Ok(Box::new(SimLock { fs: self.clone(), path: path.to_owned() }))
    }

    fn space(&self) -> io::Result<Space> {
        self.call(Op::Space, Target::path(Path::new("")), |state, _| {
            Ok(Space { free: state.free_space(), total: state.budget })
        })
    }
}

struct SimLock {
    fs: SimFs,
    path: PathBuf,
}

impl Lock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        self.fs.0.lock().locks.remove(&self.path);
    }
}

struct SimFile {
    fs: SimFs,
    node: NodeId,
    path: PathBuf,
    writes: bool,
}

impl SimFile {
    fn target(&self, offset: u64, len: u64) -> Target<'_> {
        Target { class: None, path: &self.path, offset, len, node: Some(self.node) }
    }

    fn check_writable(&self) -> io::Result<()> {
        // Linux returns `EBADF` for a write through a descriptor opened for reading.
        if self.writes { Ok(()) } else { Err(rustix::io::Errno::BADF.into()) }
    }

    fn sync(&self) -> io::Result<()> {
        self.fs.call(Op::Sync, self.target(0, 0), |state, pass| match pass {
            GateDecision::Cut => Ok(()),
            GateDecision::Whole | GateDecision::Short(_) => state.disk.sync_file(self.node),
        })
    }
}

impl VfsFile for SimFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        self.fs.call(Op::Read, self.target(at, buffer.len() as u64), |state, pass| {
            let limit = if let GateDecision::Short(n) = pass { n } else { usize::MAX };
            let content = &state.disk.file(self.node)?.view;
            let rest = content.get(at as usize..).unwrap_or_default();
            let n = buffer.len().min(rest.len()).min(limit);
            buffer[..n].copy_from_slice(&rest[..n]);
            Ok(n)
        })
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize> {
        self.check_writable()?;
        self.fs.call(Op::Write, self.target(at, bytes.len() as u64), |state, pass| {
            state.fold_bytes(bytes);
            let limit = if let GateDecision::Short(n) = pass { n } else { usize::MAX };
            let len = state.disk.file(self.node)?.view.len() as u64;
            let fits = (len + state.free_space()).saturating_sub(at) as usize;
            let n = bytes.len().min(limit).min(fits);
            if n == 0 && !bytes.is_empty() && limit > 0 {
                return Err(state.full());
            }
            let cut = matches!(pass, GateDecision::Cut);
            let bytes = bytes[..n].to_vec();
            state.disk.change_file(self.node, Change::Write { at, bytes, cut })?;
            Ok(n)
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        if mutant!("sync_does_nothing") {
            return Ok(());
        }
        self.sync()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        self.fs.call(Op::SetLen, self.target(len, 0), |state, _| {
            if len.saturating_sub(state.disk.file(self.node)?.view.len() as u64)
                > state.free_space()
            {
                return Err(state.full());
            }
            state.disk.change_file(self.node, Change::SetLen(len))
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.fs.call(Op::Len, self.target(0, 0), |state, _| {
            Ok(state.disk.file(self.node)?.view.len() as u64)
        })
    }

    fn allocate(&self, at: u64, len: u64) -> io::Result<()> {
        self.check_writable()?;
        self.fs.call(Op::Allocate, self.target(at, len), |state, _| {
            let end = at.checked_add(len).ok_or(io::ErrorKind::InvalidInput)?;
            if end.saturating_sub(state.disk.file(self.node)?.view.len() as u64)
                > state.free_space()
            {
                return Err(state.full());
            }
            state.disk.change_file(self.node, Change::Allocate { end })
        })
    }

    fn advise(&self, _: Advice, at: u64, len: u64) {
        // Advice cannot fail, so the error of a stopped machine is ignored.
        let _ = self.fs.call(Op::Advise, self.target(at, len), |_, _| Ok(()));
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        self.fs.0.lock().disk.close(self.node);
    }
}

#[cfg(test)]
mod tests;
