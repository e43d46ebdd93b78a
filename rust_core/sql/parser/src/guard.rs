//! An upper bound of a statement's depth, from one scan of its text.
//!
//! The grammar, the decoder of its tree and the binder recurse, so depth costs stack, and a process
//! that runs out of stack is gone. The bound: within one bracket or CASE a chain of operators can
//! nest as deep as it has tokens since the last comma, AND, OR, WHEN or ELSE (those are flat); the
//! depth at a point is the sum of these counts over all open brackets and CASEs, plus the set
//! operations and joins of each, which nest to the left. A token never adds more than one level, so
//! the bound is safe; real statements stay far below it.

use phantom_base::Result;
use phantom_ir::bound::depth::too_complex;

use super::tokens::{Token, Tokens};

/// The deepest statement that is parsed. PostgreSQL 15 itself stops near 5,000 with its default
/// stack.
pub const DEPTH_MAX: usize = 10_000;

/// The maximum nesting depth of comments. The scanner's time is quadratic in it.
const COMMENT_DEPTH_MAX: usize = 1_000;

/// Returns an upper bound of a text's nesting depth.
///
/// # Errors
/// `54001` beyond `DEPTH_MAX` or `COMMENT_DEPTH_MAX`.
pub(super) fn check_depth(text: &str) -> Result<usize> {
    let mut open = vec![Bracket::default()];
    let (mut depth, mut deepest) = (0, 0);
    let mut tokens = Tokens::new(text.as_bytes());

    // Bound the depth of the syntax tree by counting the tokens in each open bracket.
    for token in &mut tokens {
        match token {
            Token::Open => open.push(Bracket::default()),
            Token::Close => {
                if open.len() > 1 {
                    let closed = open.pop().expect("a bracket is open");
                    depth -= closed.depth();
                }
                // The bracket as a whole was one operand of the chain around it.
            }
            Token::Flat => {
                let top = open.last_mut().expect("the statement itself never closes");
                depth -= top.chain;
                top.chain = 0;
            }
            Token::NestsLeft => {
                open.last_mut().expect("the statement itself never closes").left_nested += 1;
                depth += 1;
            }
            Token::End => {
                open.clear();
                open.push(Bracket::default());
                depth = 0;
            }
            Token::Atomic | Token::Other => {}
        }
        if !matches!(token, Token::Flat | Token::End | Token::Close) {
            open.last_mut().expect("the statement itself never closes").chain += 1;
            depth += 1;
        }
        if depth > DEPTH_MAX {
            return Err(too_complex("The statement may nest", DEPTH_MAX));
        }
        deepest = deepest.max(depth);
    }

    if tokens.comment_depth > COMMENT_DEPTH_MAX {
        return Err(too_complex("Comments nest", COMMENT_DEPTH_MAX));
    }
    Ok(deepest)
}

/// Checks the combined depth of nested texts, such as a statement and its views.
///
/// # Errors
/// `54001` if they are too deep together.
pub fn check_depth_of<'t>(texts: impl Iterator<Item = &'t str>) -> Result<()> {
    let mut depth = 0;
    for text in texts {
        depth += check_depth(text)?;
        if depth > DEPTH_MAX {
            return Err(too_complex("The statement and its views may nest", DEPTH_MAX));
        }
    }
    Ok(())
}

#[derive(Default)]
struct Bracket {
    /// The number of tokens since the last comma, AND, OR, WHEN or ELSE.
    chain: usize,
    /// Set operations and joins: they nest however many commas follow.
    left_nested: usize,
}

impl Bracket {
    fn depth(&self) -> usize {
        self.chain + self.left_nested
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::sqlstate;

    use super::*;

    fn tokens(text: &str) -> usize {
        Tokens::new(text.as_bytes()).count()
    }

    #[test]
    fn quoted_text_and_comments_hide_brackets() {
        for text in
            ["'((('", "\"(((\"", "$$((($$", "$a$ ($$( $a$", "e'\\'((('", "'it''s (('", "name"]
        {
            assert_eq!(tokens(text), 1, "{text}");
        }
        assert_eq!(tokens("-- (((\n 1 /* ( /* ( */ */ + 2"), 3);
        assert_eq!(tokens("$1 + $2"), 5);
    }

    #[test]
    fn unfinished_text_ends() {
        for text in ["'abc", "/* (", "$x$ abc", "e'\\", "\"", "$"] {
            check_depth(text).expect("shallow");
        }
    }

    #[test]
    fn comments_may_nest_but_not_without_end() {
        let nest = |depth: usize| format!("{}{}SELECT 1", "/*".repeat(depth), "*/".repeat(depth));
        check_depth(&nest(COMMENT_DEPTH_MAX)).expect("as deep as that");
        let error = check_depth(&nest(COMMENT_DEPTH_MAX + 1)).expect_err("deeper");
        assert_eq!(error.sqlstate, sqlstate::STATEMENT_TOO_COMPLEX);
        check_depth(&"/*".repeat(40_000)).expect_err("although it never ends");
        check_depth(&"/* */".repeat(40_000)).expect("one after the other");
    }

    #[test]
    fn closed_brackets_do_not_add_up() {
        let flat = vec!["(1)"; 9_000].join(",");
        check_depth(&flat).expect("siblings");
        let chain = vec!["(1)"; 11_000].join("+");
        check_depth(&chain).expect_err("an operand of each addition");
    }
}
