//! PostgreSQL's protocol 3.0: its messages, client encodings and the formats of COPY.

pub mod codec;
pub mod copy;
pub mod encoding;
pub mod refusal;
