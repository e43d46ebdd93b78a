//! The syntax tree of a regular expression, with the preferences that decide among its matches.

/// Which match a subexpression takes if it has several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preference {
    /// The longest match, as with `*`.
    Longest,
    /// The shortest match, as with `*?`.
    Shortest,
}

/// The bounds of a quantifier.
#[derive(Clone, Copy, Debug)]
pub struct Count {
    /// The least number of repetitions.
    pub least: u32,
    /// The greatest number; `None` is unbounded.
    pub most: Option<u32>,
}

/// The operator of a subexpression, with its operands.
#[derive(Debug)]
pub enum NodeKind {
    /// A character or a class, in the library's syntax.
    Character(String),
    /// An anchor or a word boundary, in the library's syntax.
    Constraint(String),
    /// The lookaround constraint with this number.
    Around(usize),
    /// A back reference to the group with this number.
    Reference(usize),
    /// A capture group and its number.
    Group(usize, Box<Node>),
    /// Subexpressions that match one after another.
    Sequence(Vec<Node>),
    /// Subexpressions of which one must match.
    Alternation(Vec<Node>),
    /// A subexpression with a quantifier.
    Repetition(Count, Box<Node>),
}

/// A lookahead or lookbehind constraint.
#[derive(Debug)]
pub struct Lookaround<T> {
    /// The expression that must match beside the position.
    pub operand: T,
    /// Whether the match must end at the position, instead of starting there.
    pub is_behind: bool,
    /// Whether the expression must not match.
    pub is_negated: bool,
}

/// A subexpression.
#[derive(Debug)]
pub struct Node {
    /// The operator and its operands.
    pub kind: NodeKind,
    /// `None` if it has no quantifier or alternation that could choose.
    pub preference: Option<Preference>,
    /// Whether both preferences occur in it.
    pub is_mixed: bool,
    /// Whether it has groups, or references to some.
    pub has_groups: bool,
    /// Whether it has back references.
    pub has_references: bool,
}

impl Node {
    /// A node without a preference of its own takes the first one among its children.
    pub fn new(kind: NodeKind, own: Option<Preference>) -> Self {
        let children = match &kind {
            NodeKind::Character(_)
            | NodeKind::Constraint(_)
            | NodeKind::Around(_)
            | NodeKind::Reference(_) => &[],
            NodeKind::Group(_, child) | NodeKind::Repetition(_, child) => {
                std::slice::from_ref(&**child)
            }
            NodeKind::Sequence(children) | NodeKind::Alternation(children) => children.as_slice(),
        };
        let preference = own.or_else(|| children.iter().find_map(|child| child.preference));
        let is_mixed = children.iter().any(|child| child.conflicts_with(preference));
        let has_references = matches!(kind, NodeKind::Reference(_))
            || children.iter().any(|child| child.has_references);
        let has_groups = has_references
            || matches!(kind, NodeKind::Group(..))
            || children.iter().any(|child| child.has_groups);
        Self { kind, preference, is_mixed, has_groups, has_references }
    }

    /// The expression that matches only the empty text.
    pub fn empty() -> Self {
        Self::new(NodeKind::Sequence(Vec::new()), None)
    }

    /// Whether it mixes preferences, by itself or together with `other`.
    pub fn conflicts_with(&self, other: Option<Preference>) -> bool {
        self.is_mixed || self.preference.zip(other).is_some_and(|(own, other)| own != other)
    }

    /// Whether it prefers the shortest match.
    pub fn is_shortest(&self) -> bool {
        self.preference == Some(Preference::Shortest)
    }

    /// Whether the library's rules, which are Perl's, give the same groups as PostgreSQL's.
    ///
    /// If only single characters repeat, then a quantifier that takes more never forces a later one
    /// to end earlier. So the greediest choices also make each part longest.
    pub fn has_perl_groups(&self) -> bool {
        match &self.kind {
            _ if !self.has_groups => true,
            NodeKind::Sequence(items) => items.iter().all(|item| item.is_flat() && !item.is_mixed),
            _ => false,
        }
    }

    /// Whether it has no alternation, and repeats only single characters.
    fn is_flat(&self) -> bool {
        match &self.kind {
            NodeKind::Character(_) | NodeKind::Constraint(_) => true,
            NodeKind::Group(_, child) => child.is_flat(),
            NodeKind::Sequence(items) => items.iter().all(Self::is_flat),
            NodeKind::Alternation(_) | NodeKind::Around(_) | NodeKind::Reference(_) => false,
            NodeKind::Repetition(_, child) => matches!(child.kind, NodeKind::Character(_)),
        }
    }
}
