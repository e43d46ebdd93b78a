//! Computes the states in which a power failure may leave a simulated disk.
//!
//! The unit is a 512-byte sector, assumed atomic; a larger one cannot tear inside a page. Content,
//! length and names survive independently of each other unless they were synced. A rename leaves
//! the old or the new name. A write that the crash interrupted keeps a random subset of its
//! sectors.

use std::ffi::OsString;

use phantom_base::{Map, Random, SeededRandom};

use super::disk::{Change, DirNode, Disk, FileNode, Node, NodeId, ROOT, overwrite};
use crate::fault::Crash;

const SECTOR: u64 = 512;

struct Survival {
    policy: Crash,
    /// For `PrefixOfOps`: the sequence number of the last change that survives.
    last: u64,
    random: SeededRandom,
}

/// Returns the state of `disk` after a crash under `policy`.
pub(super) fn image(disk: &Disk, seed: u64, policy: Crash) -> Disk {
    let mut random = SeededRandom::new(seed);
    let last = random.below(disk.changes + 1);
    let mut survival = Survival { policy, last, random };
    let mut after = Disk::new();
    let mut copies = Map::new();
    survival.copy_dir(disk, ROOT, &mut after, ROOT, &mut copies);
    after
}

impl Survival {
    /// Whether the unsynced change with this sequence number survives the crash.
    fn survives(&mut self, order: u64) -> bool {
        match self.policy {
            Crash::LoseAll => false,
            Crash::KeepAll => true,
            Crash::PrefixOfOps => order <= self.last,
            Crash::AnySubset(percent) => self.random.below(100) < u64::from(percent),
        }
    }

    fn copy_dir(
        &mut self,
        disk: &Disk,
        from: NodeId,
        after: &mut Disk,
        to: NodeId,
        copies: &mut Map<NodeId, NodeId>,
    ) {
        let Some(Node::Dir(dir)) = disk.nodes.get(&from) else { return };

        // A file with several names is copied only once.
        let mut names = Map::new();
        for (name, node) in self.surviving_names(dir) {
            let copy = match disk.nodes.get(&node) {
                None => continue,
                Some(Node::Dir(_)) => {
                    let copy = after.add(Node::Dir(DirNode::default()));
                    self.copy_dir(disk, node, after, copy, copies);
                    copy
                }
                Some(Node::File(file)) => match copies.get(&node) {
                    Some(copy) => *copy,
                    None => self.copy_file(file, after),
                },
            };
            if let Ok(file) = after.file_mut(copy) {
                file.links += 1;
            }
            copies.insert(node, copy);
            names.insert(name, copy);
        }

        // Whatever has survived the crash is durable.
        if let Some(Node::Dir(dir)) = after.nodes.get_mut(&to) {
            dir.durable.clone_from(&names);
            dir.view = names;
        }
    }

    fn surviving_names(&mut self, dir: &DirNode) -> Map<OsString, NodeId> {
        let mut names = dir.durable.clone();
        for (order, change) in &dir.pending {
            if self.survives(*order) {
                change.apply(&mut names);
            }
        }
        names
    }

    fn copy_file(&mut self, file: &FileNode, after: &mut Disk) -> NodeId {
        let mut content = file.durable.clone();
        let mut len = content.len();
        for (order, change) in &file.pending {
            self.apply(*order, change, &mut content, &mut len);
        }
        content.resize(len, 0);
        after.used += len as u64;
        after.add(Node::File(FileNode {
            class: file.class,
            durable: content.clone(),
            view: content,
            pending: Vec::new(),
            links: 0,
            handles: 0,
        }))
    }

    fn apply(&mut self, order: u64, change: &Change, content: &mut Vec<u8>, len: &mut usize) {
        let torn = match change {
            Change::Write { cut, .. } => *cut || matches!(self.policy, Crash::AnySubset(_)),
            _ => false,
        };
        match change {
            Change::Write { at, bytes, cut } if torn => {
                if *cut && !matches!(self.policy, Crash::AnySubset(_)) && !self.survives(order) {
                    return;
                }
                self.tear(*at, bytes, *cut, content, len);
            }
            change => {
                if self.survives(order) {
                    content.resize(*len, 0);
                    change.apply(content);
                    *len = content.len();
                }
            }
        }
    }

    /// Simulates a torn write: some sectors survive, and new space may hold zeros or garbage.
    fn tear(
        &mut self,
        at: u64,
        bytes: &[u8],
        is_interrupted: bool,
        content: &mut Vec<u8>,
        len: &mut usize,
    ) {
        let percent = match self.policy {
            Crash::AnySubset(percent) if !is_interrupted => u64::from(percent),
            _ => 50,
        };
        let end = at + bytes.len() as u64;
        let has_garbage = self.random.one_in(3);
        if content.len() < end as usize {
            content.resize(end as usize, 0);
        }
        let mut start = at;
        while start < end {
            let stop = ((start / SECTOR + 1) * SECTOR).min(end);
            let piece = &bytes[(start - at) as usize..(stop - at) as usize];
            if self.random.below(100) < percent {
                overwrite(content, start, piece);
            } else if has_garbage && start as usize >= *len {
                let garbage: Vec<u8> = piece.iter().map(|_| self.random.next_u64() as u8).collect();
                overwrite(content, start, &garbage);
            }
            start = stop;
        }
        if end as usize > *len && self.random.below(100) < percent {
            *len = end as usize;
        }
    }
}
