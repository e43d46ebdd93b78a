//! Translates PostgreSQL's "advanced" regular expressions into the syntax of the regex library.
//!
//! Differences are made explicit: `.` matches line breaks, `$` matches only at the end of the text,
//! character classes follow the `Ctype`, and brackets contain no operators. Errors are
//! PostgreSQL's. The library lacks lookaround and back references, so only the tree has these.

use std::iter::Peekable;
use std::str::Chars;

use phantom_base::{Error, Result, sqlstate};

use super::ctype::Ctype;
use super::tree::{Count, Lookaround, Node, NodeKind, Preference};

/// The largest count in a `{m,n}` quantifier, as in PostgreSQL.
const REPETITIONS_MAX: u32 = 255;

/// Matching options, from a flags argument or from a prefix such as `(?i)`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Flags {
    /// `i`: case-insensitive matching.
    pub ignores_case: bool,
    /// `n`, `p`: neither `.` nor `[^a]` matches a line break.
    pub stops_at_line: bool,
    /// `n`, `w`: `^` and `$` also match at line breaks.
    pub anchors_lines: bool,
    /// `x`: whitespace and comments in the pattern are ignored.
    pub is_expanded: bool,
    /// `q`: the pattern is a literal string.
    pub is_literal: bool,
    /// `g`: find all matches, in functions that support it.
    pub is_global: bool,
    /// The caller reads only the whole match, so the groups need not be exact.
    pub ignores_groups: bool,
}

impl Flags {
    /// Reads the flags of a function's last argument.
    pub fn parse(letters: &str) -> Result<Self> {
        let mut flags = Self::default();
        for letter in letters.chars() {
            if letter == 'g' {
                flags.is_global = true;
            } else {
                flags.set(letter)?;
            }
        }
        Ok(flags)
    }

    fn set(&mut self, letter: char) -> Result<()> {
        match letter {
            'i' => self.ignores_case = true,
            'c' => self.ignores_case = false,
            'n' | 'm' => (self.stops_at_line, self.anchors_lines) = (true, true),
            's' => (self.stops_at_line, self.anchors_lines) = (false, false),
            'p' => (self.stops_at_line, self.anchors_lines) = (true, false),
            'w' => (self.stops_at_line, self.anchors_lines) = (false, true),
            'x' => self.is_expanded = true,
            't' => self.is_expanded = false,
            'q' => self.is_literal = true,
            'b' | 'e' => {
                return Err(Error::unsupported("a basic or extended regular expression"));
            }
            _ => {
                let message = format!("invalid regular expression option: \"{letter}\"");
                return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
            }
        }
        Ok(())
    }
}

/// A pattern translated into the library's syntax.
#[derive(Debug)]
pub struct TranslatedPattern {
    /// The pattern.
    pub pattern: String,
    /// The parsed expression.
    pub tree: Node,
    /// The lookaround constraints. Each follows those inside it.
    pub lookarounds: Vec<Lookaround<Node>>,
    /// The flags, with the embedded options applied.
    pub flags: Flags,
    /// The number of capture groups.
    pub groups: usize,
    /// The locale that classifies characters.
    pub ctype: Ctype,
}

/// Translates a pattern.
///
/// # Errors
/// `2201B` for an invalid pattern, `0A000` for an unsupported feature.
pub fn write(pattern: &str, mut flags: Flags) -> Result<TranslatedPattern> {
    let (mut rest, ctype) = Ctype::split(pattern);
    if let Some(literal) = rest.strip_prefix("***=") {
        (rest, flags.is_literal) = (literal, true);
    } else if let Some(advanced) = rest.strip_prefix("***:") {
        rest = advanced;
    } else if rest.starts_with("***") {
        return Err(invalid("quantifier operand invalid"));
    }
    if !flags.is_literal {
        rest = embedded(rest, &mut flags)?;
    }
    let mut writer = Writer {
        rest: rest.chars().peekable(),
        flags,
        out: String::new(),
        groups: 0,
        open_groups: Vec::new(),
        lookarounds: Vec::new(),
        is_in_lookaround: false,
        ctype,
    };
    // A literal has neither groups nor preferences, so it needs no tree.
    let mut tree = Node::empty();
    if flags.is_literal {
        rest.chars().for_each(|c| writer.literal(c));
    } else {
        tree = writer.alternatives(0)?;
        if writer.rest.next().is_some() {
            return Err(invalid("parentheses () not balanced"));
        }
    }
    Ok(TranslatedPattern {
        pattern: writer.out,
        tree,
        lookarounds: writer.lookarounds,
        flags,
        groups: writer.groups,
        ctype,
    })
}

/// Parses embedded options such as `(?i)` at the start of a pattern, and returns the rest.
fn embedded<'a>(pattern: &'a str, flags: &mut Flags) -> Result<&'a str> {
    let Some(inner) = pattern.strip_prefix("(?") else { return Ok(pattern) };
    let Some((letters, rest)) = inner.split_once(')') else { return Ok(pattern) };
    if letters.is_empty() || !letters.bytes().all(|byte| byte.is_ascii_lowercase()) {
        return Ok(pattern);
    }
    for letter in letters.chars() {
        flags.set(letter).map_err(|error| {
            let is_unknown = error.sqlstate == sqlstate::INVALID_PARAMETER_VALUE;
            if is_unknown { invalid("invalid embedded option") } else { error }
        })?;
    }
    Ok(rest)
}

pub(crate) fn invalid(what: &str) -> Error {
    let message = format!("invalid regular expression: {what}");
    Error::new(sqlstate::INVALID_REGULAR_EXPRESSION, message)
}

/// The error of an expression that is past a limit on its size.
pub fn too_complex() -> Error {
    invalid("regular expression is too complex").into_refusal()
}

struct Writer<'a> {
    rest: Peekable<Chars<'a>>,
    flags: Flags,
    out: String,
    groups: usize,
    open_groups: Vec<usize>,
    lookarounds: Vec<Lookaround<Node>>,
    is_in_lookaround: bool,
    ctype: Ctype,
}

/// The maximum nesting depth of a pattern, since the parser recurses.
const DEPTH_MAX: usize = 200;

impl Writer<'_> {
    /// Writes a character. It lists the cases itself, because the library would also match `s` with `ſ`, or `σ` with `ς`.
    fn literal(&mut self, c: char) {
        if self.flags.ignores_case
            && let Some([lower, upper]) = self.ctype.cases(c)
        {
            self.out.extend(['[', lower, upper, ']']);
        } else {
            self.escaped(c);
        }
    }

    /// Writes a range in a bracket expression.
    fn range(&mut self, from: char, to: char) {
        self.escaped(from);
        self.out.push('-');
        self.escaped(to);
        if self.flags.ignores_case {
            self.out.extend(self.ctype.cases_outside(from..=to));
        }
    }

    /// Translates `\m`, `\M`, `\y` or `\Y`. The library's own boundaries fit only libc's words.
    fn word_boundary(&mut self, letter: char) -> Result<Node> {
        let (of_library, lookaround) = match letter {
            'm' => (r"\b{start}", r"(?=(?<!\w)\w)"),
            'M' => (r"\b{end}", r"(?=(?<=\w)(?!\w))"),
            'y' => (r"\b", r"(?=(?<!\w)\w|(?<=\w)(?!\w))"),
            _ => (r"\B", r"(?!(?<!\w)\w|(?<=\w)(?!\w))"),
        };
        if self.ctype == Ctype::Libc {
            self.out.push_str(of_library);
            return Ok(Node::new(NodeKind::Constraint(of_library.to_owned()), None));
        }
        let rest = std::mem::replace(&mut self.rest, lookaround.chars().peekable());
        let node = self.atom(0);
        self.rest = rest;
        node
    }

    fn escaped(&mut self, c: char) {
        let is_special = "\\.+*?()|[]{}^$#&-~".contains(c);
        if is_special {
            self.out.push('\\');
        }
        self.out.push(c);
    }

    /// Skips comments, and whitespace in expanded syntax.
    fn skip(&mut self) {
        loop {
            match self.rest.peek().copied() {
                Some('(') if self.rest.clone().take(3).eq("(?#".chars()) => {
                    while self.rest.next().is_some_and(|c| c != ')') {}
                }
                _ if !self.flags.is_expanded => return,
                Some(c) if c.is_whitespace() => drop(self.rest.next()),
                Some('#') => while self.rest.next().is_some_and(|c| c != '\n') {},
                _ => return,
            }
        }
    }

    /// Parses `a|b`. An alternation of several branches prefers the longest match.
    fn alternatives(&mut self, depth: usize) -> Result<Node> {
        if depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let mut branches = vec![self.branch(depth)?];
        while self.rest.next_if_eq(&'|').is_some() {
            self.out.push('|');
            branches.push(self.branch(depth)?);
        }
        if branches.len() == 1 {
            return Ok(branches.remove(0));
        }
        Ok(Node::new(NodeKind::Alternation(branches), Some(Preference::Longest)))
    }

    fn branch(&mut self, depth: usize) -> Result<Node> {
        let mut items = Vec::new();
        loop {
            self.skip();
            if matches!(self.rest.peek(), None | Some('|' | ')')) {
                return Ok(Node::new(NodeKind::Sequence(items), None));
            }
            let start = self.out.len();
            let atom = self.atom(depth)?;
            self.skip();
            items.push(self.quantifier(atom, start)?);
        }
    }

    /// Translates the following quantifier, if any, and returns the quantified atom.
    fn quantifier(&mut self, atom: Node, start: usize) -> Result<Node> {
        let Some((least, most, is_fixed)) = self.repetitions()? else { return Ok(atom) };
        let count = Count { least, most };
        if matches!(atom.kind, NodeKind::Constraint(_) | NodeKind::Around(_)) {
            return Err(invalid("quantifier operand invalid"));
        }
        let is_shortest = self.rest.next_if_eq(&'?').is_some();
        // Group the atom, because its translation may already end in a quantifier.
        self.out.insert_str(start, "(?:");
        self.out.push(')');
        let most = most.map_or_else(String::new, |most| most.to_string());
        self.out.extend(["{", &least.to_string(), ",", &most, "}"]);
        if is_shortest {
            self.out.push('?');
        }
        self.skip();
        if matches!(self.rest.peek(), Some('*' | '+' | '?')) {
            return Err(invalid("quantifier operand invalid"));
        }

        if count.most == Some(0) {
            return Ok(Node::empty());
        }
        let preference = if is_shortest { Preference::Shortest } else { Preference::Longest };
        Ok(Node::new(
            NodeKind::Repetition(count, Box::new(atom)),
            (!is_fixed).then_some(preference),
        ))
    }

    /// Parses `*`, `+`, `?`, `{m}`, `{m,}` or `{m,n}`. Returns the minimum, the maximum, and
    /// whether it is the fixed form `{m}`.
    fn repetitions(&mut self) -> Result<Option<(u32, Option<u32>, bool)>> {
        let found = match self.rest.peek() {
            Some('*') => (0, None, false),
            Some('+') => (1, None, false),
            Some('?') => (0, Some(1), false),
            Some('{') => return self.braces(),
            _ => return Ok(None),
        };
        self.rest.next();
        Ok(Some(found))
    }

    fn braces(&mut self) -> Result<Option<(u32, Option<u32>, bool)>> {
        let mut ahead = self.rest.clone();
        ahead.next();
        if !ahead.peek().is_some_and(char::is_ascii_digit) {
            return Ok(None); // A brace that stands for itself.
        }
        self.rest.next();
        let least = self.number()?;
        let is_fixed = self.rest.next_if_eq(&',').is_none();
        let most = if is_fixed {
            Some(least)
        } else if self.rest.peek().is_some_and(char::is_ascii_digit) {
            Some(self.number()?)
        } else {
            None
        };
        if self.rest.next() != Some('}') {
            return Err(invalid("invalid repetition count(s)"));
        }
        if most.is_some_and(|most| most < least) {
            return Err(invalid("invalid repetition count(s)"));
        }
        Ok(Some((least, most, is_fixed)))
    }

    fn number(&mut self) -> Result<u32> {
        let mut value = 0;
        while let Some(digit) = self.rest.peek().and_then(|c| c.to_digit(10)) {
            self.rest.next();
            value = value * 10 + digit;
            if value > REPETITIONS_MAX {
                return Err(invalid("invalid repetition count(s)"));
            }
        }
        Ok(value)
    }

    /// The node for the translation that was written from `start` on.
    fn leaf(&self, kind: fn(String) -> NodeKind, start: usize) -> Node {
        Node::new(kind(self.out[start..].to_owned()), None)
    }

    fn atom(&mut self, depth: usize) -> Result<Node> {
        let start = self.out.len();
        let next = self.rest.next().expect("the caller peeked at a character");
        match next {
            '(' => return self.group(depth),
            '[' => {
                for (name, letter) in [("[:<:]]", 'm'), ("[:>:]]", 'M')] {
                    if self.rest.clone().take(name.len()).eq(name.chars()) {
                        self.rest.nth(name.len() - 1);
                        return self.word_boundary(letter);
                    }
                }
                self.bracket()?;
            }
            '.' => self.out.push_str(if self.flags.stops_at_line { "[^\\n]" } else { "(?s:.)" }),
            '^' => {
                self.out.push_str(if self.flags.anchors_lines { "(?m:^)" } else { "\\A" });
                return Ok(self.leaf(NodeKind::Constraint, start));
            }
            '$' => {
                self.out.push_str(if self.flags.anchors_lines { "(?m:$)" } else { "\\z" });
                return Ok(self.leaf(NodeKind::Constraint, start));
            }
            '\\' => return self.escape(),
            '*' | '+' | '?' => return Err(invalid("quantifier operand invalid")),
            '{' if self.rest.peek().is_some_and(char::is_ascii_digit) => {
                return Err(invalid("quantifier operand invalid"));
            }
            c => self.literal(c),
        }
        Ok(self.leaf(NodeKind::Character, start))
    }

    fn group(&mut self, depth: usize) -> Result<Node> {
        if self.rest.next_if_eq(&'?').is_some() {
            let is_behind = self.rest.next_if_eq(&'<').is_some();
            return match self.rest.next() {
                Some(':') if !is_behind => self.enclosed("(?:", depth),
                Some(sign @ ('=' | '!')) => {
                    let was_in_around = std::mem::replace(&mut self.is_in_lookaround, true);
                    let operand = self.enclosed("(?:", depth)?;
                    self.is_in_lookaround = was_in_around;
                    self.lookarounds.push(Lookaround {
                        operand,
                        is_behind,
                        is_negated: sign == '!',
                    });
                    Ok(Node::new(NodeKind::Around(self.lookarounds.len() - 1), None))
                }
                _ => Err(invalid("quantifier operand invalid")),
            };
        }

        // Parentheses in a constraint capture nothing.
        if self.is_in_lookaround {
            return self.enclosed("(?:", depth);
        }
        self.groups += 1;
        let number = self.groups;
        self.open_groups.push(number);
        let inner = self.enclosed("(", depth)?;
        self.open_groups.pop();
        Ok(Node::new(NodeKind::Group(number, Box::new(inner)), None))
    }

    /// Parses up to a closing parenthesis.
    fn enclosed(&mut self, opening: &str, depth: usize) -> Result<Node> {
        self.out.push_str(opening);
        let inner = self.alternatives(depth + 1)?;
        if self.rest.next() != Some(')') {
            return Err(invalid("parentheses () not balanced"));
        }
        self.out.push(')');
        Ok(inner)
    }

    /// Parses a back reference after its backslash. Several digits that name no group are octal instead.
    fn reference(&mut self) -> Result<Option<usize>> {
        let digits: String = self.rest.clone().take_while(char::is_ascii_digit).collect();
        let is_reference =
            |number: &usize| !digits.starts_with('0') && *number <= self.groups.max(9);
        let Some(number) = digits.parse().ok().filter(is_reference) else { return Ok(None) };
        if self.is_in_lookaround || number > self.groups || self.open_groups.contains(&number) {
            return Err(invalid("invalid backreference number"));
        }
        self.rest.nth(digits.len() - 1);
        Ok(Some(number))
    }

    fn escape(&mut self) -> Result<Node> {
        if let Some(number) = self.reference()? {
            return Ok(Node::new(NodeKind::Reference(number), None));
        }
        let start = self.out.len();
        let next = self.rest.next().ok_or_else(|| invalid("invalid escape \\ sequence"))?;
        let anchor = match next {
            'A' => "\\A",
            'Z' => "\\z",
            'm' | 'M' | 'y' | 'Y' => return self.word_boundary(next),
            _ => "",
        };
        if !anchor.is_empty() {
            self.out.push_str(anchor);
            return Ok(self.leaf(NodeKind::Constraint, start));
        }
        if let Some((class, is_negated)) = self.ctype.escaped_class(next) {
            self.out.push_str(if is_negated { "[^" } else { "[" });
            self.out.push_str(class);
            self.out.push(']');
        } else {
            let c = self.character(next)?;
            self.literal(c);
        }
        Ok(self.leaf(NodeKind::Character, start))
    }

    /// The character that an escape stands for.
    fn character(&mut self, letter: char) -> Result<char> {
        let wrong = || invalid("invalid escape \\ sequence");
        Ok(match letter {
            'a' => '\u{7}',
            'b' => '\u{8}',
            'B' => '\\',
            'c' => char::from(self.rest.next().ok_or_else(wrong)? as u8 & 0x1F),
            'e' => '\u{1b}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            '0' => self.digits(0, 2, 8)?,
            '1'..='7' if self.rest.peek().is_some_and(char::is_ascii_digit) => {
                let mut code = letter as u8 - b'0';
                while let Some(digit) = self.rest.next_if(|c| c.is_digit(8) && code < 0o40) {
                    code = code * 8 + (digit as u8 - b'0');
                }
                char::from(code)
            }
            'u' => self.digits(4, 4, 16)?,
            'U' => self.digits(8, 8, 16)?,
            'x' => self.digits(1, 255, 16)?,
            c if c.is_ascii_alphanumeric() => return Err(wrong()),
            c => c,
        })
    }

    fn digits(&mut self, least: usize, most: usize, radix: u32) -> Result<char> {
        let (mut value, mut count) = (0_u32, 0);
        while count < most
            && let Some(digit) = self.rest.peek().and_then(|c| c.to_digit(radix))
        {
            self.rest.next();
            value = value.saturating_mul(radix).saturating_add(digit);
            count += 1;
        }
        let found = char::from_u32(value).filter(|_| count >= least);
        found.ok_or_else(|| invalid("invalid escape \\ sequence"))
    }

    /// Translates a bracket expression such as `[a-z[:digit:]]`, after its opening bracket.
    fn bracket(&mut self) -> Result<()> {
        let unbalanced = || invalid("brackets [] not balanced");
        self.out.push('[');
        if self.rest.next_if_eq(&'^').is_some() {
            self.out.push('^');
            if self.flags.stops_at_line {
                self.out.push_str("\\n");
            }
        }

        // A `]` in first position is a literal.
        let mut is_first = true;
        loop {
            let next = self.rest.next().ok_or_else(unbalanced)?;
            if next == ']' && !std::mem::take(&mut is_first) {
                self.out.push(']');
                return Ok(());
            }
            is_first = false;

            // A `-` makes a range, unless it comes last.
            let Some(from) = self.member(next)? else { continue };
            let mut ahead = self.rest.clone();
            let is_range = ahead.next() == Some('-') && ahead.next().is_some_and(|c| c != ']');
            if !is_range {
                self.literal(from);
                continue;
            }
            self.rest.next();
            let next = self.rest.next().ok_or_else(unbalanced)?;
            let to = self.member(next)?.filter(|to| *to >= from);
            let to = to.ok_or_else(|| invalid("invalid character range"))?;
            self.range(from, to);
        }
    }

    /// Parses one member of a bracket expression. Returns `None` for a class, which it writes
    /// itself.
    fn member(&mut self, next: char) -> Result<Option<char>> {
        match (next, self.rest.peek()) {
            ('\\', _) => {
                let letter =
                    self.rest.next().ok_or_else(|| invalid("invalid escape \\ sequence"))?;
                match self.ctype.escaped_class(letter) {
                    Some((class, false)) => self.out.push_str(class),
                    Some((class, true)) => {
                        self.out.push_str("[^");
                        self.out.push_str(class);
                        self.out.push(']');
                    }
                    None => return self.character(letter).map(Some),
                }
                Ok(None)
            }
            ('[', Some(&kind @ (':' | '.' | '='))) => {
                self.rest.next();
                let mut name = String::new();
                loop {
                    match self.rest.next() {
                        None => return Err(invalid("brackets [] not balanced")),
                        Some(c) if c == kind && self.rest.peek() == Some(&']') => break,
                        Some(c) => name.push(c),
                    }
                }
                self.rest.next();
                if kind != ':' {
                    let mut characters = name.chars();
                    return match (characters.next(), characters.next()) {
                        (Some(only), None) => Ok(Some(only)),
                        _ => Err(invalid("invalid collating element")),
                    };
                }
                let is_any_letter = self.flags.ignores_case && matches!(&*name, "lower" | "upper");
                let class = self.ctype.class(if is_any_letter { "alpha" } else { &name });
                self.out.push_str(class.ok_or_else(|| invalid("invalid character class"))?);
                Ok(None)
            }
            (c, _) => Ok(Some(c)),
        }
    }
}
