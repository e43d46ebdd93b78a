//! The canonical text of a path.

use std::fmt::{Display, Formatter, Result};

use super::{Expr, LAST_LEVEL, Path, Step};
use crate::json::{Json, write_quoted, write_text};

fn quoted(text: &str) -> String {
    let mut out = String::new();
    write_quoted(text, &mut out);
    out
}

/// An expression, in parentheses if it has an operator of at most this priority.
struct Operand<'a>(&'a Expr, u8);

impl Display for Operand<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let Self(expr, around) = *self;
        let has_operator = matches!(expr, Expr::Binary(..) | Expr::Sign(..) | Expr::Like(..));
        if has_operator && expr.priority() <= around { write!(f, "({expr})") } else { expr.fmt(f) }
    }
}

impl Display for Path {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{}{}", if self.is_strict { "strict " } else { "" }, Operand(&self.expr, u8::MAX))
    }
}

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let operand = |expr| Operand(expr, self.priority());
        match self {
            Self::Literal(bytes) => {
                let mut text = String::new();
                write_text(Json::new(bytes), &mut text);
                f.write_str(&text)
            }
            Self::Root => f.write_str("$"),
            Self::Current => f.write_str("@"),
            Self::Last => f.write_str("last"),
            Self::Variable(name) => write!(f, "${}", quoted(name)),
            Self::Chain(first, steps) => {
                let is_number =
                    matches!(&**first, Self::Literal(bytes) if Json::new(bytes).kind() == "number");
                if is_number || first.is_predicate() {
                    write!(f, "({first})")
                } else {
                    operand(first).fmt(f)
                }?;
                steps.iter().try_for_each(|step| step.fmt(f))
            }
            Self::Sign(sign, inner) => write!(f, "{sign}{}", operand(inner)),
            Self::Binary(operator, sides) => {
                write!(f, "{} {operator} {}", operand(&sides[0]), operand(&sides[1]))
            }
            Self::Not(inner) => write!(f, "!({inner})"),
            Self::IsUnknown(inner) => write!(f, "({inner}) is unknown"),
            Self::Exists(inner) => write!(f, "exists ({inner})"),
            Self::Like(inner, pattern, flags) => {
                write!(f, "{} like_regex {}", operand(inner), quoted(pattern))?;
                if flags.is_empty() { Ok(()) } else { write!(f, " flag \"{flags}\"") }
            }
        }
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let level =
            |depth: u32| if depth == LAST_LEVEL { "last".to_owned() } else { depth.to_string() };
        match self {
            Self::Member(name) => write!(f, ".{}", quoted(name)),
            Self::Members => f.write_str(".*"),
            Self::Elements => f.write_str("[*]"),
            Self::Subscripts(all) => {
                for (at, (from, to)) in all.iter().enumerate() {
                    write!(f, "{}{from}", if at == 0 { '[' } else { ',' })?;
                    to.iter().try_for_each(|to| write!(f, " to {to}"))?;
                }
                f.write_str("]")
            }
            Self::Descendants(0, LAST_LEVEL) => f.write_str(".**"),
            Self::Descendants(first, last) if first == last => {
                write!(f, ".**{{{}}}", level(*first))
            }
            Self::Descendants(first, last) => {
                write!(f, ".**{{{} to {}}}", level(*first), level(*last))
            }
            Self::Filter(predicate) => write!(f, "?({predicate})"),
            Self::Datetime(template) => {
                write!(f, ".datetime({})", template.as_deref().map_or_default(quoted))
            }
            Self::Method(name) => write!(f, ".{name}()"),
        }
    }
}
