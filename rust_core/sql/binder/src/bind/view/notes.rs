//! The binder's notes on how the names in a view's text resolve. The crate `ddl` prints the view from
//! them.
//!
//! Locations are byte offsets in the view's text. Nothing is noted of the views that it reads, or while an
//! ordinary statement is bound.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Map, Set};
use phantom_functions::catalog::TID_OF_KEY;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::TypeId;

use super::joins::{ColumnOrigin, JoinNotes, origins_of};
use crate::bind::scope::{FromItem, NamedValue, Scope};
use crate::bind::view::Definition;
use crate::bind::{Binder, node_of};

/// The meanings of the names in one view.
#[derive(Default)]
pub struct ViewNotes {
    /// The tables, views and sequences in FROM, by their relation numbers.
    pub sources: Map<u16, FromSource>,
    /// The names of all FROM items.
    pub item_names: Set<String>,
    /// The names of the columns of all FROM items.
    pub column_names: Set<String>,
    /// Column references, each with its number of dotted parts.
    pub columns: Map<i32, (usize, ColumnReference)>,
    /// `*` and `t.*` in select lists, each with its number of dotted parts.
    pub stars: Map<i32, (usize, Vec<ColumnReference>)>,
    /// References to whole rows: the number of dotted parts, and the relation.
    pub rows: Map<i32, (usize, u16)>,
    /// Result columns without AS, and their derived names.
    pub unnamed_targets: Vec<(i32, String)>,
    /// The functions in FROM that have no alias.
    pub unaliased_calls: Set<i32>,
    /// The functions in FROM whose only column is named after their alias.
    pub function_columns: Map<i32, String>,
    /// The names of all WITH queries.
    pub cte_names: Set<String>,
    /// The merged columns of NATURAL joins, by the location of the relation on their right side.
    pub natural_joins: Map<i32, Vec<String>>,
    /// The columns of joins.
    pub joins: JoinNotes,
    /// References to result columns by name: the position, and whether they stand in GROUP BY.
    pub outputs: Map<i32, (usize, bool)>,
    /// Column names that the text cannot qualify, such as those of USING. They must keep their meaning.
    pub fixed_names: Set<String>,
    /// The names of enumerated types.
    pub types: Map<i32, TypeId>,
    /// The names of row types: the number of dotted parts, and the OID of the table.
    pub row_types: Map<i32, (usize, u32)>,
    /// String literals that name something in the catalog.
    pub literals: Map<i32, ViewLiteral>,
    /// The types of the literals that are shown in the session's format.
    pub constants: Map<i32, Vec<TypeId>>,
    /// The OIDs of tables whose primary key lets GROUP BY omit their other columns.
    pub grouping_keys: Set<u32>,
    /// The columns that the bound query reads, by relation and column number.
    pub used: Set<(u16, u16)>,
}

/// A table, view or sequence in FROM.
pub struct FromSource {
    /// Its name and alias in the text.
    pub range: protobuf::RangeVar,
    /// Its OID.
    pub oid: u32,
    /// The names of its columns in the text, by column number.
    pub columns: Map<u16, String>,
}

/// A column of a FROM item.
pub struct ColumnReference {
    /// The column's name in the text.
    pub name: String,
    /// The item's name, if that can qualify the column.
    pub item: Option<String>,
    /// The relation and the column's number, if it is a plain column.
    pub column: Option<(u16, u16)>,
    /// Whether the item has several columns of this name.
    pub is_ambiguous: bool,
    /// The columns that it reads. A merged column may read several.
    pub origins: Set<ColumnOrigin>,
}

/// The catalog object that a string literal names.
pub enum ViewLiteral {
    /// The text of a row, with the current labels.
    Row(String),
    /// A label, or an array of labels.
    Labels(phantom_types::Datum),
    /// A relation, by the literal's text.
    Relation(String),
}

fn column_of(value: &Expr) -> Option<(u16, u16)> {
    match value.kind {
        ExprKind::Column { relation, attnum } => Some((relation, attnum)),
        _ => None,
    }
}

impl Definition {
    /// Whether a view is bound in order to print it.
    pub(crate) fn is_printing(&self) -> bool {
        self.notes.is_some()
    }
}

impl Binder<'_> {
    /// Adds to the notes, if the text that is bound is that of the printed view.
    pub(crate) fn note_for_printing(&self, add: impl FnOnce(&mut ViewNotes)) {
        if let Some(notes) = self.definition.notes.as_ref().filter(|_| self.source.views.len() == 1)
        {
            add(&mut notes.borrow_mut());
        }
    }

    /// Notes an item of FROM, and its name if it is a table, a view or a sequence.
    pub(crate) fn note_item(&self, range: Option<&protobuf::RangeVar>, scope: &Scope) {
        self.note_for_printing(|notes| {
            notes.item_names.extend(scope.items.iter().map(|item| item.name.clone()));
            notes.column_names.extend(scope.visible.iter().map(|column| column.name.clone()));
            let Some((range, relation)) = range.zip(scope.relations.first()) else { return };
            let Some(table) = super::table_at_creation(
                &self.context,
                &self.source,
                &range.schemaname,
                &range.relname,
            ) else {
                return;
            };
            let named =
                |column: &NamedValue| Some((column_of(&column.value)?.1, column.name.clone()));
            let columns = scope.visible.iter().filter_map(named).collect();
            notes
                .sources
                .insert(*relation, FromSource { range: range.clone(), oid: table.oid, columns });
        });
    }

    /// Notes the value that a column reference has.
    pub(crate) fn note_column(&self, words: &[&str], location: i32, value: &Expr) {
        self.note_for_printing(|notes| {
            let reference = self.reference(words.last().copied().unwrap_or_default(), value);
            notes.columns.insert(location, (words.len(), reference));
        });
    }

    /// Notes the columns that `*` stands for.
    pub(crate) fn note_star(&self, star: &protobuf::ColumnRef, columns: &[NamedValue]) {
        self.note_for_printing(|notes| {
            let all = columns.iter().map(|column| self.reference(&column.name, &column.value));
            notes.stars.insert(star.location, (star.fields.len(), all.collect()));
        });
    }

    /// Notes a reference to the whole row of an item.
    pub(crate) fn note_row(&self, reference: &protobuf::ColumnRef, item: &FromItem) {
        self.note_for_printing(|notes| {
            if let Some((relation, _)) = item
                .columns
                .first()
                .filter(|_| !item.is_join)
                .and_then(|column| column_of(&column.value))
            {
                notes.rows.insert(reference.location, (reference.fields.len(), relation));
            }
        });
    }

    pub(crate) fn reference(&self, name: &str, value: &Expr) -> ColumnReference {
        let key = match &value.kind {
            ExprKind::Call(TID_OF_KEY, of) => of.first(),
            _ => None,
        };
        let has_column = |item: &&FromItem| {
            item.columns.iter().any(|column| column.name == name && column.value.expr == *value)
                || key.is_some() && item.row_key().as_ref() == key
        };
        let is_nameable = |item: &&FromItem| {
            let nearest = self.scopes().find_map(|scope| scope.item(&item.name));
            !item.name.is_empty() && nearest.is_some_and(|other| std::ptr::eq(other, *item))
        };
        let item =
            self.scopes().flat_map(|scope| &scope.items).find(has_column).filter(is_nameable);
        ColumnReference {
            name: name.to_owned(),
            item: item.map(|item| item.name.clone()),
            column: column_of(key.unwrap_or(value))
                .filter(|_| !item.is_some_and(|item| item.is_join)),
            origins: origins_of(value),
            is_ambiguous: item.is_some_and(|item| item.column(name).is_err()),
        }
    }
}

/// Notes the columns that a join merges.
pub(crate) fn note_join(
    binder: &Binder<'_>,
    join: &protobuf::JoinExpr,
    sides: [&Scope; 2],
    merged: &[String],
) {
    binder.note_for_printing(|notes| {
        notes.joins.add(
            sides,
            merged,
            join.is_natural || join.alias.is_some() || join.join_using_alias.is_some(),
        );
        notes.fixed_names.extend(merged.iter().cloned());
        if let Some(Node::RangeVar(right)) = node_of(join.rarg.as_deref())
            && join.is_natural
            && !merged.is_empty()
            && notes.sources.values().any(|source| source.range.location == right.location)
        {
            notes.natural_joins.insert(right.location, merged.to_vec());
        }
    });
}
