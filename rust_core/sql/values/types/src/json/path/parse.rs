//! Parses a path, by operator priorities.

use phantom_base::{Error, Result, sqlstate};

use super::tokens::{Token, Tokens};
use super::{COMPARISON, Expr, LAST_LEVEL, METHODS, Path, SIGN, Step, priority, syntax_error};
use crate::TypeId;
use crate::json::{Json, View, scalar};
use crate::lexical::invalid_input;
use crate::regex::syntax;

/// The limit on the operators and steps of a path, and on its nesting. Parsing and evaluation recurse.
const PARTS_MAX: usize = 256;

struct Parser<'a> {
    tokens: Tokens<'a>,
    parts: usize,
    depth: usize,
    /// The number of filters and of subscripts around the next token.
    filters: usize,
    subscripts: usize,
    checks_patterns: bool,
}

impl Path {
    /// Parses the text of a `jsonpath`.
    pub fn parse(text: &str) -> Result<Self> {
        Self::read(text, false)
    }

    /// Like `parse`, for a new value, whose regular expressions must be valid too.
    pub fn parse_input(text: &str) -> Result<Self> {
        Self::read(text, true)
    }

    fn read(text: &str, checks_patterns: bool) -> Result<Self> {
        let mut parser = Parser {
            tokens: Tokens::new(text)?,
            parts: 0,
            depth: 0,
            filters: 0,
            subscripts: 0,
            checks_patterns,
        };
        if parser.tokens.next == Token::End {
            return Err(invalid_input(TypeId::JSONPATH, text));
        }
        let is_strict = !parser.skip("lax")? && parser.skip("strict")?;
        let expr = parser.expr(0)?;
        parser.require(parser.tokens.next == Token::End).map(|()| Self { is_strict, expr })
    }
}

fn count(counter: &mut usize) -> Result<()> {
    *counter += 1;
    if *counter <= PARTS_MAX {
        return Ok(());
    }
    let message = format!("a jsonpath can have at most {PARTS_MAX} operators and steps");
    Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message))
}

impl Parser<'_> {
    /// Whether a symbol or a keyword is next.
    fn is_at(&self, wanted: &str) -> bool {
        self.tokens.near.eq_ignore_ascii_case(wanted)
    }

    fn skip(&mut self, wanted: &str) -> Result<bool> {
        if self.is_at(wanted) { self.tokens.take().map(|_| true) } else { Ok(false) }
    }

    fn require(&self, holds: bool) -> Result<()> {
        if holds { Ok(()) } else { Err(syntax_error("syntax error", self.tokens.near)) }
    }

    fn expect(&mut self, wanted: &str) -> Result<()> {
        self.skip(wanted).and_then(|is_there| self.require(is_there))
    }

    /// Reads an operand that must be a predicate, or must not be one.
    fn operand(&mut self, priority_min: u8, is_predicate: bool) -> Result<Expr> {
        let expr = self.expr(priority_min)?;
        self.require(expr.is_predicate() == is_predicate).map(|()| expr)
    }

    fn like_regex(&mut self, left: Expr) -> Result<Expr> {
        let pattern = self.string()?;
        let flags = self.flags()?;
        if self.checks_patterns && !flags.contains('q') {
            syntax::write(&pattern, syntax::Flags::default())?;
        }
        Ok(Expr::Like(left.into(), pattern, flags))
    }

    fn bracketed(&mut self, is_predicate: bool) -> Result<Expr> {
        self.expect("(")?;
        let expr = self.operand(0, is_predicate)?;
        self.expect(")").map(|()| expr)
    }

    /// Reads an expression whose operators have at least this priority.
    fn expr(&mut self, priority_min: u8) -> Result<Expr> {
        count(&mut self.depth)?;
        let mut left = self.prefixed()?;
        loop {
            let operator = match self.tokens.next {
                Token::Symbol(symbol) => symbol,
                _ if self.is_at("starts") => "starts with",
                _ if self.is_at("like_regex") => "like_regex",
                _ => break,
            };

            // Logical operators take predicates, and all others take values.
            let Some(own_priority) = priority(operator).filter(|level| *level >= priority_min)
            else {
                break;
            };
            self.require(left.is_predicate() == (own_priority < COMPARISON))?;
            count(&mut self.parts)?;
            self.tokens.take()?;

            left = match operator {
                "like_regex" => self.like_regex(left)?,
                "starts with" => {
                    self.expect("with")?;
                    self.require(matches!(
                        self.tokens.next,
                        Token::String(_) | Token::Variable(_)
                    ))?;
                    Expr::Binary(operator, [left, self.primary()?].into())
                }
                _ => Expr::Binary(
                    operator,
                    [left, self.operand(own_priority + 1, own_priority < COMPARISON)?].into(),
                ),
            };
        }

        self.depth -= 1;
        Ok(left)
    }

    fn string(&mut self) -> Result<String> {
        let near = self.tokens.near;
        if let Token::String(text) = self.tokens.take()? {
            Ok(text)
        } else {
            Err(syntax_error("syntax error", near))
        }
    }

    /// Reads the flags of `like_regex`, and sorts them.
    fn flags(&mut self) -> Result<String> {
        const FLAGS: &str = "ismxq";
        let given = if self.skip("flag")? { self.string()? } else { String::new() };
        if let Some(other) = given.chars().find(|flag| !FLAGS.contains(*flag)) {
            return Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                "invalid input syntax for type jsonpath",
            )
            .with_detail(format!(
                "Unrecognized flag character \"{other}\" in LIKE_REGEX predicate."
            )));
        }
        if given.contains('x') && !given.contains('q') {
            let message = "XQuery \"x\" flag (expanded regular expressions) is not implemented";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(FLAGS.chars().filter(|flag| given.contains(*flag)).collect())
    }

    fn prefixed(&mut self) -> Result<Expr> {
        if let Token::Symbol(sign @ ("+" | "-")) = self.tokens.next {
            self.tokens.take()?;
            let operand = self.operand(SIGN, false)?;

            // The sign of a number becomes part of the literal.
            if let Expr::Literal(bytes) = &operand
                && let View::Number(number) = Json::new(bytes).view()
            {
                return Ok(Expr::Literal(scalar(&View::Number(if sign == "-" {
                    number.negate()
                } else {
                    number
                }))));
            }
            return Ok(Expr::Sign(sign, operand.into()));
        }

        if self.skip("!")? {
            return Ok(Expr::Not(
                if self.is_at("exists") { self.prefixed() } else { self.bracketed(true) }?.into(),
            ));
        }
        if self.skip("exists")? {
            return Ok(Expr::Exists(self.bracketed(false)?.into()));
        }

        // Without a prefix: a primary, then `is unknown` or any number of accessors.
        let (first, mut steps) = (self.primary()?, Vec::new());
        if first.is_predicate() && self.skip("is")? {
            return self.expect("unknown").map(|()| Expr::IsUnknown(first.into()));
        }
        while let Some(step) = self.step()? {
            count(&mut self.parts)?;
            steps.push(step);
        }
        Ok(if steps.is_empty() { first } else { Expr::Chain(first.into(), steps) })
    }

    fn primary(&mut self) -> Result<Expr> {
        let misplaced = |message| Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        let (near, is_last) = (self.tokens.near, self.is_at("last"));
        Ok(match (self.tokens.take()?, near) {
            (Token::String(text), _) => Expr::Literal(scalar(&View::String(&text))),
            (Token::Number(number), _) => Expr::Literal(scalar(&View::Number(number))),
            (Token::Variable(name), _) => Expr::Variable(name),
            (_, "null") => Expr::Literal(scalar(&View::Null)),
            (_, "true" | "false") => Expr::Literal(scalar(&View::Bool(near == "true"))),
            (_, "$") => Expr::Root,
            (_, "@") if self.filters > 0 => Expr::Current,
            (_, "@") => return misplaced("@ is not allowed in root expressions"),
            (_, "(") => {
                let expr = self.expr(0)?;
                self.expect(")").map(|()| expr)?
            }
            _ if is_last && self.subscripts > 0 => Expr::Last,
            _ if is_last => return misplaced("LAST is allowed only in array subscripts"),
            _ => return Err(syntax_error("syntax error", near)),
        })
    }

    fn step(&mut self) -> Result<Option<Step>> {
        if self.skip("?")? {
            self.filters += 1;
            let predicate = self.bracketed(true)?;
            self.filters -= 1;
            return Ok(Some(Step::Filter(predicate)));
        }
        if self.skip("[")? {
            let step = if self.skip("*")? { Step::Elements } else { self.subscripts()? };
            return self.expect("]").map(|()| Some(step));
        }
        if !self.skip(".")? {
            return Ok(None);
        }

        // After a dot, a method's name without parentheses is an ordinary member.
        let (near, method) = (self.tokens.near, METHODS.into_iter().find(|name| self.is_at(name)));
        Ok(Some(match (self.tokens.take()?, method) {
            (_, Some(method)) if self.skip("(")? => {
                self.expect(")").map(|()| Step::Method(method))?
            }
            _ if near.eq_ignore_ascii_case("datetime") && self.skip("(")? => {
                let template = if self.is_at(")") { None } else { Some(self.string()?) };
                self.expect(")").map(|()| Step::Datetime(template))?
            }
            (Token::Word(name) | Token::String(name), _) => Step::Member(name),
            (Token::Symbol("*"), _) => Step::Members,
            (Token::Symbol("**"), _) if self.skip("{")? => {
                let first = self.level()?;
                let last = if self.skip("to")? { self.level()? } else { first };
                self.expect("}").map(|()| Step::Descendants(first, last))?
            }
            (Token::Symbol("**"), _) => Step::Descendants(0, LAST_LEVEL),
            _ => return Err(syntax_error("syntax error", near)),
        }))
    }

    fn subscripts(&mut self) -> Result<Step> {
        self.subscripts += 1;
        let mut all = Vec::new();
        while all.is_empty() || self.skip(",")? {
            count(&mut self.parts)?;
            let from = self.operand(0, false)?;
            all.push((from, self.skip("to")?.then(|| self.operand(0, false)).transpose()?));
        }
        self.subscripts -= 1;
        Ok(Step::Subscripts(all))
    }

    fn level(&mut self) -> Result<u32> {
        let level = if self.is_at("last") { Ok(LAST_LEVEL) } else { self.tokens.near.parse() };
        let level = level.map_err(|_| syntax_error("syntax error", self.tokens.near))?;
        self.tokens.take().map(|_| level)
    }
}
