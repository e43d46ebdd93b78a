//! The CBOR encoding of messages between a gateway and a leader on another node.
//!
//! A message is an array that begins with a tag. Tags are never reused. Each `Sent` type declares a
//! layout, and borrows from the message while it is encoded. Values travel in PostgreSQL's binary
//! format.
//!
//! ```text
//! requests  messages to a leader        replies  messages to a gateway
//! work      the operation of a request  shards   operations of statements that span groups
//! settings  a session's settings        writes   a transaction's uncommitted rows
//! ```

pub mod envelope;
#[cfg(test)]
mod golden;
mod replies;
mod requests;
mod settings;
mod shards;
pub mod subject;
#[cfg(test)]
mod tests;
mod work;
mod writes;

pub use replies::{append_reply, decode_reply, encode_reply};
pub use requests::{RequestParts, decode_to_leader, encode_to_leader, encode_work};
pub use settings::{PeerContext, for_peer};
pub use shards::SentShardWork;
pub use work::encode_values;
