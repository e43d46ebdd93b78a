//! Redis's protocol, RESP2 and RESP3: commands and replies.

pub mod parser;
pub mod reply;

/// A command's name and arguments.
pub type Command = Vec<Vec<u8>>;
