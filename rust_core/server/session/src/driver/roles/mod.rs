//! Authentication and authorization of sessions.
//!
//! ```text
//! logins  role lookup and throttling of password guesses     rights  privilege checks
//! ```

pub mod logins;
pub mod rights;
