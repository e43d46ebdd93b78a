//! Search in one shard: documents are indexed by their mapping, and requests return hits and aggregation states.
//!
//! Requests and replies are JSON. `phantomdb/server/search` compiles the former, and merges the
//! latter across shards.
//!
//! ```text
//! mapping  the fields of an index, and their values in a document     request    what a shard is asked
//! text     segments, analyzers and queries, on tantivy                run        one request over a generation
//! sort     the best hits of each segment, and of all                  aggregate  collectors over columns
//! geo      points and areas                                           sort_values  nested and reduced sort keys
//! ```

mod aggregate;
mod geo;
mod mapping;
mod request;
mod run;
mod sort;
mod sort_values;
mod text;

use phantom_base::{Error, sqlstate};

pub use self::geo::Point;
pub use self::mapping::{Finding, Mapping};
pub use self::request::{Pin, PinAction, Request};
pub use self::run::Search;
pub use self::text::{Analyzer, Documents, Highlighter, TextBody, Token};

fn bad_request(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message.into())
}
