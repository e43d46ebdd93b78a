//! The syntax tree of `jsonpath`. A stored value is the tree's canonical text.

mod parse;
mod print;
mod tokens;

use phantom_base::{Error, sqlstate};

/// A parsed path.
pub struct Path {
    /// Whether a missing key or a value of the wrong kind is an error, and arrays are not unwrapped.
    pub is_strict: bool,
    /// The expression or predicate of the path.
    pub expr: Expr,
}

/// An expression, which yields any number of items, or a predicate.
pub enum Expr {
    /// An encoded scalar.
    Literal(Vec<u8>),
    /// `$`
    Root,
    /// `@`
    Current,
    /// `last`
    Last,
    /// `$name`
    Variable(String),
    /// A value, and the accessors that follow it.
    Chain(Box<Expr>, Vec<Step>),
    /// Unary `+` or `-`.
    Sign(&'static str, Box<Expr>),
    /// An operator for which `priority` has a value.
    Binary(&'static str, Box<[Expr; 2]>),
    /// `!(predicate)`
    Not(Box<Expr>),
    /// `(predicate) is unknown`
    IsUnknown(Box<Expr>),
    /// `exists(path)`
    Exists(Box<Expr>),
    /// `like_regex`, with its pattern and flags.
    Like(Box<Expr>, String, String),
}

/// A step from one item to any number of others.
pub enum Step {
    /// `.name`
    Member(String),
    /// `.*`
    Members,
    /// `[a, b to c]`
    Subscripts(Vec<(Expr, Option<Expr>)>),
    /// `[*]`
    Elements,
    /// `.**{first to last}`
    Descendants(u32, u32),
    /// `?(predicate)`
    Filter(Expr),
    /// One of `METHODS`.
    Method(&'static str),
    /// `.datetime()`, with its template.
    Datetime(Option<String>),
}

/// The level `last` of `.**`.
pub const LAST_LEVEL: u32 = u32::MAX;

const METHODS: [&str; 7] = ["type", "size", "abs", "floor", "ceiling", "double", "keyvalue"];

/// The priorities of comparisons, and of signs.
const COMPARISON: u8 = 2;
const SIGN: u8 = 5;

/// How tightly a binary operator binds.
fn priority(operator: &str) -> Option<u8> {
    Some(match operator {
        "||" => 0,
        "&&" => 1,
        "==" | "!=" | "<" | "<=" | ">" | ">=" | "starts with" | "like_regex" => COMPARISON,
        "+" | "-" => 3,
        "*" | "/" | "%" => 4,
        _ => return None,
    })
}

impl Expr {
    fn priority(&self) -> u8 {
        match self {
            Self::Binary(operator, _) => {
                priority(operator).expect("the parser has read an operator")
            }
            Self::Sign(..) => SIGN,
            _ => SIGN + 1,
        }
    }

    /// Whether its value is true, false or unknown.
    pub fn is_predicate(&self) -> bool {
        self.priority() <= COMPARISON
            || matches!(self, Self::Not(_) | Self::IsUnknown(_) | Self::Exists(_) | Self::Like(..))
    }
}

/// The error for a problem near a piece of the text. `near` is empty at the end of the text.
fn syntax_error(problem: &str, near: &str) -> Error {
    let place =
        if near.is_empty() { "at end".to_owned() } else { format!("at or near \"{near}\"") };
    Error::new(sqlstate::SYNTAX_ERROR, format!("{problem} {place} of jsonpath input"))
}
