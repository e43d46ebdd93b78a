//! Charges the memory of parsing to the node's account, before it is taken.
//!
//! A node of the syntax tree is as large as the largest statement, whatever it holds. So a tree's size follows from the
//! tokens of its text, and hardly from its length.
//!
//! The parser's threads belong to the process, and so does the account. A tree outlives `parse`, so its charge lasts
//! until the enclosing `charged` ends.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, PoisonError, Weak};

use pg_query::protobuf::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_memory::{Account, Share};

use super::tokens::{Token, Tokens};

/// Smaller amounts are not charged, so that short statements still run while the account is full. The fixed number of
/// the parser's threads bounds their sum.
const FREE_BYTES: usize = 4 << 20;
/// The copies of a text that exist at once: in the scanner, in the grammar's tree, in its encoding and in ours.
const TEXT_COPIES: usize = 6;
/// The bytes of a node apart from the `Node` itself: its box, and its forms in the grammar and in the binder.
const OTHER_BYTES: usize = 200;

static ACCOUNT: Mutex<Weak<Account>> = Mutex::new(Weak::new());

/// The reservations of a `charged`.
#[derive(Default)]
struct Scope {
    /// One for each text, by its hash. A text that is parsed again replaces its earlier tree.
    trees: Map<u64, Share>,
    others: Vec<Share>,
}

thread_local! {
    static SCOPES: RefCell<Vec<Scope>> = const { RefCell::new(Vec::new()) };
}

/// Ends the innermost scope, also after a panic.
struct ScopeEnd;

impl Drop for ScopeEnd {
    fn drop(&mut self) {
        SCOPES.with_borrow_mut(Vec::pop);
    }
}

/// Makes all later parsing in this process draw on an account. Without one, parsing has no limit.
pub fn charge_to(account: &Arc<Account>) {
    *ACCOUNT.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(account);
}

/// Runs `body`, and releases the memory of its syntax trees at the end.
pub fn charged<T>(body: impl FnOnce() -> T) -> T {
    SCOPES.with_borrow_mut(|scopes| scopes.push(Scope::default()));
    let _end = ScopeEnd;
    body()
}

/// Reserves memory for something that is made of a syntax tree, until the innermost `charged` ends.
///
/// # Errors
/// `53200` if the account has too little left.
pub fn charge(bytes: usize) -> Result<()> {
    if let Some(share) = reserve(bytes)? {
        SCOPES.with_borrow_mut(|scopes| scopes.last_mut().map(|scope| scope.others.push(share)));
    }
    Ok(())
}

/// Charges many small amounts as they arise, independently of any `charged` that begins or ends meanwhile.
#[derive(Default)]
pub struct RunningCharge {
    shares: Vec<Share>,
    uncharged_bytes: usize,
}

impl RunningCharge {
    /// Adds an amount.
    ///
    /// # Errors
    /// Those of `charge`.
    pub fn add(&mut self, bytes: usize) -> Result<()> {
        self.uncharged_bytes += bytes;
        if self.uncharged_bytes > FREE_BYTES {
            self.shares.extend(reserve(std::mem::take(&mut self.uncharged_bytes))?);
        }
        Ok(())
    }

    /// Keeps the sum charged until the innermost `charged` ends.
    pub fn keep(self) {
        SCOPES.with_borrow_mut(|scopes| {
            scopes.last_mut().map(|scope| scope.others.extend(self.shares))
        });
    }
}

/// Reserves the memory for the tree of a text, until the innermost `charged` ends. Outside any `charged`,
/// returns the reservation to the caller.
pub(super) fn charge_tree(text: &str) -> Result<Option<Share>> {
    let bytes = tree_bytes(text);
    if bytes <= FREE_BYTES {
        return Ok(None);
    }
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    let hash = hasher.finish();
    SCOPES.with_borrow_mut(|scopes| {
        let Some(scope) = scopes.last_mut() else { return reserve(bytes) };
        if !scope.trees.contains_key(&hash) {
            scope.trees.extend(reserve(bytes)?.map(|share| (hash, share)));
        }
        Ok(None)
    })
}

fn reserve(bytes: usize) -> Result<Option<Share>> {
    if bytes <= FREE_BYTES {
        return Ok(None);
    }
    let account = ACCOUNT.lock().unwrap_or_else(PoisonError::into_inner).upgrade();
    let Some(account) = account else { return Ok(None) };
    let mut share = account.share();
    share.resize(bytes).map_err(|error| {
        Error::new(sqlstate::OUT_OF_MEMORY, "out of memory to parse the statement")
            .with_detail(&error.detail)
            .with_hint(
                "Split the statement, pass long lists as an array parameter or with COPY, or raise --sql-memory.",
            )
    })?;
    Ok(Some(share))
}

/// The estimated peak memory of parsing and binding a text.
fn tree_bytes(text: &str) -> usize {
    // A list in the tree has room for at least four nodes, and the name of a column, a function or an operator is a list.
    const LIST: usize = 4;

    let (mut nodes, mut spare) = (0, 0);
    let mut tokens = Tokens::new(text.as_bytes());
    let mut before = b' ';
    while let Some(token) = tokens.next() {
        let first = text.as_bytes().get(tokens.start()).copied().unwrap_or(b' ');
        let adjacent = tokens.start().checked_sub(1).and_then(|at| text.as_bytes().get(at));
        let adjacent = adjacent.copied().unwrap_or(b' ');
        let (used, room) = match (token, first) {
            (Token::Close, _) | (_, b'.') => (0, 0),
            // The grammar makes one constant of a number with its sign and its fraction.
            (_, b'-') if matches!(before, b',' | b'(' | b'[') => (0, 0),
            (_, b'0'..=b'9') if matches!(before, b'.' | b'$') => (0, 0),
            (_, b'0'..=b'9' | b'\'' | b'$') | (Token::Flat, _) => (1, 0),
            (Token::Open | Token::End, _) => (1, LIST - 1),
            // An operator ends before a sign, which is then an operator of its own.
            _ if is_operator(first) && is_operator(adjacent) && !matches!(first, b'+' | b'-') => {
                (0, 0)
            }
            _ => (2, LIST - 1),
        };
        nodes += used;
        spare += room;
        before = first;
    }
    text.len() * TEXT_COPIES + (nodes + spare) * size_of::<Node>() + nodes * OTHER_BYTES
}

fn is_operator(first: u8) -> bool {
    b"+-*/<>=~!@#%^&|`?:".contains(&first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_follows_tokens_more_than_length() {
        let list = vec!["1"; 50_000].join(",");
        assert!(tree_bytes(&format!("SELECT {list}")) > 100_000 * size_of::<Node>());
        assert!(tree_bytes(&format!("SELECT '{list}'")) < 10 * list.len());
    }
}
