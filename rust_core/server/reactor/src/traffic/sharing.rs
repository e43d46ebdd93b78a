//! The requests that any serving process may take, because they need no state of the main one.
//!
//! The main process sets the rules (`phantomdb/server/node/serving/child.py`).

use phantom_base::Set;
use phantom_functions::builtins::cache::key_id;
use phantom_protocol::http::Request;
use phantom_protocol::resp::Command;

use super::{Event, RespEvent};

/// Longer names and keys are invalid, and are not worth copying or hashing.
const WORD_BYTES_MAX: usize = 4 << 10;

/// The rules. The default shares no request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sharing {
    /// The names of Redis commands whose first argument is a key, in lower case.
    pub commands: Set<Vec<u8>>,
    /// A search request is shared if its path has one of these segments.
    pub segments: Set<String>,
    /// A search request is not shared if its path or its query contains one of these texts.
    pub reserved_texts: Vec<String>,
}

impl Sharing {
    /// For a shared request, a number that chooses its process.
    pub(crate) fn spread(&self, event: &Event) -> Option<usize> {
        match event {
            Event::Search { conn, request, .. } => self.takes_search(request).then(|| conn.slot()),
            Event::Resp(RespEvent::Commands(_, commands, Some(_))) => {
                self.spread_commands(commands)
            }
            _ => None,
        }
    }

    fn takes_search(&self, request: &Request) -> bool {
        let is_in_url = |text: &String| request.path.contains(text) || request.query.contains(text);
        request.path.split('/').any(|segment| self.segments.contains(segment))
            && !self.reserved_texts.iter().any(is_in_url)
    }

    /// The first key decides, so that the writes of one key share commits instead of waiting for its lock.
    fn spread_commands(&self, commands: &[Command]) -> Option<usize> {
        let is_short = |word: &&Vec<u8>| word.len() <= WORD_BYTES_MAX;
        let is_shared = |command: &Command| {
            command
                .first()
                .filter(is_short)
                .is_some_and(|name| self.commands.contains(&name.to_ascii_lowercase()))
        };
        commands.iter().all(is_shared).then_some(())?;
        let key = commands.first()?.get(1).filter(is_short)?;
        key_id(key).first().copied().map(usize::from)
    }
}
