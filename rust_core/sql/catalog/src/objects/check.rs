//! Stored CHECK constraints and index expressions.
//!
//! Their texts refer to columns by number, such as `$3`, so that columns can be renamed. Stored
//! expressions, including defaults, refer to relations by OID.

use phantom_base::Set;
use phantom_types::STORED_ROUTINE_SCHEMA;
use phantom_types::quoted;

use super::{Check, Column, ColumnDefault, ForeignKey, Formula, Index, KeyExpression, Table};

/// A part of a condition.
enum Part<'a> {
    Text(&'a str),
    Column(u16),
}

/// Splits a stored expression into text and column references. Quoted text has no references, and a
/// doubled quote is treated as two adjacent quoted parts.
fn parts(text: &str) -> impl Iterator<Item = Part<'_>> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let after = rest.get(1..).unwrap_or_default();
        let digits = after.find(|c: char| !c.is_ascii_digit()).unwrap_or(after.len());
        let (length, column) = match first {
            '$' => (1 + digits, after.get(..digits).and_then(|number| number.parse().ok())),
            '\'' | '"' => (after.find(first).map_or(rest.len(), |end| end + 2), None),
            _ => (rest.find(['$', '\'', '"']).unwrap_or(rest.len()), None),
        };
        let part = rest.get(..length).unwrap_or(rest);
        rest = rest.get(length..).unwrap_or_default();
        Some(column.map_or(Part::Text(part), Part::Column))
    })
}

/// The distinct column numbers in a text, in order of appearance.
fn columns(text: &str) -> Vec<u16> {
    let mut columns = Vec::new();
    for part in parts(text) {
        if let Part::Column(column) = part
            && !columns.contains(&column)
        {
            columns.push(column);
        }
    }
    columns
}

/// Replaces the column numbers in a text with the column names.
fn named(text: &str, table: &Table) -> String {
    parts(split_comment(text).0).fold(String::new(), |text, part| match part {
        Part::Text(part) => text + part,
        Part::Column(column) => {
            text + &table.column(column).map_or(String::new(), |column| quoted(&column.name))
        }
    })
}

/// Maps the column numbers in a text through `number`.
fn renumbered(text: &str, number: &impl Fn(u16) -> u16) -> String {
    parts(text).fold(String::new(), |text, part| match part {
        Part::Text(part) => text + part,
        Part::Column(column) => format!("{text}${}", number(column)),
    })
}

/// The text that follows the quoted OID of a relation in a stored expression.
pub const REGCLASS_CAST: &str = "::regclass";

impl Column {
    /// The OIDs of the relations that its default expression names, each once.
    pub fn default_relations(&self) -> Set<u32> {
        let Some(ColumnDefault::Expression(text)) = &self.default else { return Set::new() };
        relations_in(text).collect()
    }
}

/// The OIDs of the relations that a stored expression names.
pub(super) fn relations_in(text: &str) -> impl Iterator<Item = u32> {
    let oid_before = |(at, _): (usize, &str)| {
        text.get(..at)?.strip_suffix('\'')?.rsplit_once('\'')?.1.parse().ok()
    };
    text.match_indices(REGCLASS_CAST).filter_map(oid_before)
}

impl Check {
    /// A copy for a new table, in which the columns have other numbers.
    #[must_use]
    pub fn renumbered(&self, number: &impl Fn(u16) -> u16) -> Self {
        let (condition, shown) =
            (renumbered(&self.condition, number), renumbered(&self.shown, number));
        Self { oid: 0, condition, shown, is_not_valid: false, ..self.clone() }
    }

    /// Its distinct column numbers, in order of appearance.
    pub fn columns(&self) -> Vec<u16> {
        columns(&self.condition)
    }

    /// The condition with column names; `brief` omits redundant parentheses.
    pub fn text(&self, table: &Table, brief: bool) -> String {
        named(if brief { &self.shown } else { &self.condition }, table)
    }
}

impl Check {
    /// The condition of a domain's constraint, with `value` for the value.
    pub fn text_over(&self, value: &str, brief: bool) -> String {
        let parts = parts(if brief { &self.shown } else { &self.condition });
        parts.map(|part| if let Part::Text(text) = part { text } else { value }).collect()
    }
}

impl Formula {
    /// Records the routines that the bodies of its routines call, in a comment at the end of its text.
    #[must_use]
    pub fn with_indirect_calls(mut self, routines: &phantom_base::Set<u32>) -> Self {
        if !routines.is_empty() {
            let names: Vec<_> =
                routines.iter().map(|oid| format!("{STORED_ROUTINE_SCHEMA}.\"{oid}\"")).collect();
            self.text = format!("{} /*{}*/", self.text, names.join(" "));
        }
        self
    }

    /// The routines that `with_indirect_calls` has recorded.
    pub fn indirect_calls(&self) -> impl Iterator<Item = u32> {
        super::routine::routines_in(split_comment(&self.text).1)
    }

    /// A copy for a table in which the columns have other numbers.
    #[must_use]
    pub fn renumbered(&self, number: &impl Fn(u16) -> u16) -> Self {
        Self { text: renumbered(&self.text, number), shown: renumbered(&self.shown, number) }
    }

    /// Its distinct column numbers, in order of appearance.
    pub fn columns(&self) -> Vec<u16> {
        columns(&self.text)
    }

    /// The expression with column names; `brief` omits redundant parentheses.
    pub fn text(&self, table: &Table, brief: bool) -> String {
        named(if brief { &self.shown } else { &self.text }, table)
    }
}

impl KeyExpression {
    /// The expression as it is written in the key list of an index.
    pub fn text(&self, table: &Table, brief: bool) -> String {
        let text = self.formula.text(table, brief);
        // AT TIME ZONE is a call that is written like an operator.
        if self.is_call && !text.starts_with('(') { text } else { format!("({text})") }
    }
}

impl Table {
    /// Whether the table has a constraint of this name.
    pub fn has_constraint(&self, name: &str) -> bool {
        self.primary_key_name == name
            || self.checks.iter().any(|check| check.name == name)
            || self.foreign_keys.iter().any(|key| key.name == name)
            || self.indexes.iter().any(|index| index.is_constraint && index.name == name)
            || self.constraint_triggers().any(|(_, constraint)| constraint.name == name)
    }

    /// The indexes of the constraints that are checked after a statement's writes: deferrable keys and EXCLUDE.
    pub fn checked_keys(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().filter(|index| index.deferrable.is_some() || index.exclusion.is_some())
    }

    /// The table's foreign keys, without their branches (see `ForeignKey::branch`).
    pub fn declared_keys(&self) -> impl Iterator<Item = &ForeignKey> + Clone {
        self.foreign_keys.iter().filter(|key| key.branch.is_none())
    }

    /// One of its foreign keys, or the key of which that is a branch.
    pub fn declared_key<'t>(&'t self, key: &'t ForeignKey) -> &'t ForeignKey {
        self.declared_keys().find(|declared| declared.oid == key.oid).unwrap_or(key)
    }
}

/// An expression, and the comment at its end.
fn split_comment(text: &str) -> (&str, &str) {
    text.strip_suffix("*/").and_then(|rest| rest.rsplit_once(" /*")).unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::descriptor::tests::flights;

    #[test]
    fn columns_are_known_by_their_numbers() {
        let condition = r#"(($2 > 1) AND ("a$1"($3) <> 'it''s $1'::text) AND ($2 < 9))"#.to_owned();
        let check = Check {
            comment: None,
            is_no_inherit: false,
            oid: 1,
            name: "c".into(),
            shown: condition.clone(),
            condition,
            ..Check::default()
        };
        assert_eq!(check.columns(), [2, 3]);
        let mut table = flights();
        table.columns[1].name = "Flight".into();
        assert_eq!(
            check.text(&table, true),
            r#"(("Flight" > 1) AND ("a$1"(delay) <> 'it''s $1'::text) AND ("Flight" < 9))"#
        );
    }
}
