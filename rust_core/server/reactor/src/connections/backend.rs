//! The node as one thread's connections use it.

use phantom_node::core::NodeCore;
use phantom_node::front::{Front, ThreadFront};

/// The part of the node that a thread drives.
#[derive(Default)]
pub enum Backend {
    /// The reactor's thread, before the core is attached.
    #[default]
    None,
    /// The reactor's thread.
    Core(Box<NodeCore>),
    /// A session thread.
    Thread(Box<ThreadFront>),
}

impl Backend {
    /// The core, which links and the control plane's commands need.
    #[inline]
    pub fn core(&mut self) -> Option<&mut NodeCore> {
        if let Self::Core(core) = self { Some(core) } else { None }
    }

    /// On a session thread, posts the messages that release locks. Returns whether there were any.
    #[inline]
    pub fn post_releases(&mut self) -> bool {
        if let Self::Thread(thread) = self { thread.post_releases() } else { false }
    }

    /// The front that has this thread's sessions.
    #[inline]
    pub fn front(&mut self) -> Option<Front<'_>> {
        match self {
            Self::None => None,
            Self::Core(core) => Some(core.front()),
            Self::Thread(thread) => Some(thread.front()),
        }
    }
}
