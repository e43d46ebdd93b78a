//! The columns of the joins in a view's text, where their names alone would lose their meaning.
//!
//! - The aliases in `(a JOIN b) j(x, y)` go by position, so the list must follow the tables' later columns.
//! - The merged column of a FULL JOIN has no qualifier. If a star yields it beside another column of that name,
//!   one of them is renamed in its tables and in USING.

use phantom_base::{Map, Set};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::editor::Editor;
use phantom_types::quoted;

use super::notes::{ColumnReference, ViewNotes};
use crate::bind::scope::{NamedValue, Scope};
use crate::bind::{Binder, RangeTable};

/// A relation of the query, and the number of one of its columns.
pub type ColumnOrigin = (u16, u16);

/// A place among the columns of a FROM item.
#[derive(Clone)]
enum Slot {
    /// A column that the view has always seen, with its origin unless it is merged or computed.
    Column(String, Option<ColumnOrigin>),
    /// The columns that a relation has gained since.
    Added(u16),
}

/// A join with a list of column aliases.
struct AliasedJoin {
    name: String,
    slots: Vec<Slot>,
}

/// A column of USING.
struct MergedColumn {
    name: String,
    origins: Set<ColumnOrigin>,
}

/// The notes on the joins of one view. Inner joins precede the joins around them.
#[derive(Default)]
pub struct JoinNotes {
    /// The columns of each FROM item, by its relations.
    slots: Map<Set<u16>, Vec<Slot>>,
    aliased: Vec<AliasedJoin>,
    merged: Vec<MergedColumn>,
    /// The relations whose column names an alias or NATURAL passes on.
    pinned: Set<u16>,
}

/// Gives a table's scope the columns that were dropped since the view's creation, so that they take their aliases.
pub(crate) fn add_dropped(binder: &Binder<'_>, scope: &mut Scope) {
    let &[relation] = scope.relations.as_slice() else { return };
    let Some(range) = binder.range_table.entries.get(&relation) else { return };
    let Some(table) = &range.table else { return };
    let original = (1..)
        .zip(&table.columns)
        .filter(|(attnum, _)| super::takes_alias(&binder.source, table, *attnum));
    for (at, (attnum, _)) in original.enumerate().filter(|(_, (_, column))| column.is_dropped) {
        let name = format!("........pg.dropped.{relation}.{attnum}........");
        scope.visible.insert(at, NamedValue { name, value: range.typed_column(relation, attnum) });
    }
}

/// Whether a value is such a column.
pub(crate) fn is_dropped(range_table: &RangeTable, value: &Expr) -> bool {
    let column =
        |(relation, attnum)| range_table.entries.get(&relation)?.table.as_ref()?.column(attnum);
    origins_of(value).into_iter().filter_map(column).any(|column| column.is_dropped)
}

/// The columns that a value reads.
pub(super) fn origins_of(value: &Expr) -> Set<ColumnOrigin> {
    let mut origins = Set::new();
    value.any(&mut |node| {
        if let ExprKind::Column { relation, attnum } = node.kind {
            origins.insert((relation, attnum));
        }
        false
    });
    origins
}

fn relations_of(scope: &Scope) -> Set<u16> {
    scope.relations.iter().copied().collect()
}

/// The name itself if it is free, or else the first free one of `name_1`, `name_2` and so on.
pub fn free_name(name: &str, is_free: impl FnMut(&String) -> bool) -> String {
    let numbered = (1..).map(|n| phantom_statement::schema::object_name(name, "", &n.to_string()));
    std::iter::once(name.to_owned())
        .chain(numbered)
        .find(is_free)
        .expect("some numbered name is unused")
}

impl JoinNotes {
    /// Takes the columns of a join, or lists those of any other item.
    fn take_slots(&mut self, scope: &Scope) -> Vec<Slot> {
        self.slots.remove(&relations_of(scope)).unwrap_or_else(|| {
            let columns = scope.visible.iter().map(|column| {
                Slot::Column(column.name.clone(), origins_of(&column.value).pop_first())
            });
            columns.chain(scope.relations.first().copied().map(Slot::Added)).collect()
        })
    }

    /// Notes a join of two items, and the names that it merges.
    pub(crate) fn add(&mut self, sides: [&Scope; 2], merged: &[String], passes_names: bool) {
        let mut slots: Vec<_> =
            merged.iter().map(|name| Slot::Column(name.clone(), None)).collect();
        let all = sides.into_iter().flat_map(|scope| self.take_slots(scope));
        slots.extend(
            all.filter(|slot| !matches!(slot, Slot::Column(name, _) if merged.contains(name))),
        );
        for name in merged {
            let columns =
                sides.iter().flat_map(|scope| &scope.visible).filter(|column| column.name == *name);
            self.merged.push(MergedColumn {
                name: name.clone(),
                origins: columns.flat_map(|column| origins_of(&column.value)).collect(),
            });
        }

        let relations: Set<u16> = sides.into_iter().flat_map(relations_of).collect();
        if passes_names {
            self.pinned.extend(&relations);
        }
        self.slots.insert(relations, slots);
    }

    /// Notes a join whose scope has taken a list of aliases.
    pub(crate) fn add_aliases(&mut self, name: &str, scope: &Scope) {
        let mut slots = self.take_slots(scope);
        let names = slots
            .iter_mut()
            .filter_map(|slot| if let Slot::Column(name, _) = slot { Some(name) } else { None });
        names.zip(&scope.visible).for_each(|(name, column)| name.clone_from(&column.name));
        self.slots.insert(relations_of(scope), slots.clone());
        self.aliased.push(AliasedJoin { name: name.to_owned(), slots });
    }

    /// The origins of a column, and all that USING merges with them.
    fn group_of(&self, column: &ColumnReference) -> Set<ColumnOrigin> {
        let mut group = column.origins.clone();
        while let Some(next) = self
            .merged
            .iter()
            .find(|merged| !merged.origins.is_disjoint(&group) && !merged.origins.is_subset(&group))
        {
            group.extend(&next.origins);
        }
        group
    }
}

/// New names for the columns that would hide a merged one, as far as they come straight from tables.
pub fn names_apart(notes: &ViewNotes) -> Map<ColumnOrigin, String> {
    let can_rename = |(relation, _): &ColumnOrigin| {
        notes.sources.contains_key(relation) && !notes.joins.pinned.contains(relation)
    };
    let mut names: Map<ColumnOrigin, String> = Map::new();
    for (_, columns) in notes.stars.values() {
        let bare: Set<&String> = columns
            .iter()
            .filter(|reference| reference.item.is_none())
            .map(|reference| &reference.name)
            .collect();
        for name in bare {
            let rivals = columns.iter().filter(|reference| reference.name == *name);
            let mut groups: Vec<_> = rivals
                .map(|reference| (reference.item.is_some(), notes.joins.group_of(reference)))
                .collect();
            // The first group keeps the name.
            groups
                .sort_by_key(|(is_qualified, group)| (group.iter().all(can_rename), *is_qualified));
            for (_, group) in
                groups.into_iter().skip(1).filter(|(_, members)| members.iter().all(can_rename))
            {
                let new = free_name(name, |candidate| {
                    !notes.column_names.contains(candidate)
                        && names.values().all(|other| other != candidate)
                });
                names.extend(group.into_iter().map(|origin| (origin, new.clone())));
            }
        }
    }
    names
}

/// The tokens after the last of some relations, except those inside parentheses that open later.
fn tokens_after(
    editor: &Editor<'_>,
    notes: &ViewNotes,
    relations: impl Iterator<Item = u16>,
) -> impl Iterator<Item = usize> {
    let last = relations
        .filter_map(|relation| editor.token_at(notes.sources.get(&relation)?.range.location))
        .max();
    let next = |at: &usize| {
        Some(if editor.word(*at) == "(" { editor.after_brackets(*at) } else { at + 1 })
    };
    std::iter::successors(last, next).take_while(|at| *at < editor.token_count())
}

/// Writes the results of `names_apart` into USING.
pub fn print_merged(editor: &mut Editor<'_>, notes: &ViewNotes, names: &Map<ColumnOrigin, String>) {
    let mut printed = Set::new();
    for MergedColumn { name, origins } in &notes.joins.merged {
        let Some(new) = origins.first().and_then(|origin| names.get(origin)) else { continue };
        let token = tokens_after(editor, notes, origins.iter().map(|(relation, _)| *relation))
            .filter(|at| editor.word(*at) == "USING")
            .flat_map(|at| at..editor.after_brackets(at + 1))
            .find(|at| is_name(editor.word(*at), name) && printed.insert(*at));
        if let Some(at) = token {
            editor.replace(at..at + 1, quoted(new));
        }
    }
}

fn is_name(word: &str, name: &str) -> bool {
    word == name || word == phantom_types::always_quoted(name)
}

/// Completes the lists of aliases. `current` gives the printed names of a table's present columns.
pub fn print_aliases<'n>(
    editor: &mut Editor<'_>,
    notes: &ViewNotes,
    current: impl Fn(u16) -> Option<&'n Map<u16, String>>,
) {
    let mut printed = Set::new();
    for AliasedJoin { name, slots } in &notes.joins.aliased {
        let old: Set<&String> = slots
            .iter()
            .filter_map(|slot| if let Slot::Column(name, _) = slot { Some(name) } else { None })
            .collect();
        let mut aliases: Vec<String> = Vec::new();
        let mut relations = Vec::new();
        for slot in slots {
            match slot {
                Slot::Column(_, Some((relation, attnum)))
                    if current(*relation).is_some_and(|columns| !columns.contains_key(attnum)) => {}
                Slot::Column(name, _) => aliases.push(name.clone()),
                Slot::Added(relation) => {
                    relations.push(*relation);
                    let columns = current(*relation).into_iter().flatten();
                    for (_, name) in columns
                        .filter(|(column, _)| !notes.sources[relation].columns.contains_key(column))
                    {
                        aliases.push(free_name(name, |candidate| {
                            !(old.contains(candidate)
                                || aliases.contains(candidate)
                                || notes.fixed_names.contains(candidate))
                        }));
                    }
                }
            }
        }

        let open = tokens_after(editor, notes, relations.into_iter())
            .filter(|at| editor.word(*at) == ")" && is_name(editor.word(at + 1), name))
            .map(|at| at + 2)
            .find(|at| editor.word(*at) == "(" && printed.insert(*at));
        if let Some(open) = open {
            let aliases: Vec<_> = aliases.iter().map(|alias| quoted(alias)).collect();
            editor.replace(open..editor.after_brackets(open), format!("({})", aliases.join(", ")));
        }
    }
}
