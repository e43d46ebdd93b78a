//! The columns of the joins in a view's text, where their names alone would lose their meaning.
//!
//! - The aliases in `(a JOIN b) j(x, y)` go by position, so the list must follow the tables' later columns.
//! - The merged column of a FULL JOIN has no qualifier. If a star yields it beside another column of that name,
//!   one of them is renamed in its tables and in USING.

use phantom_base::{Map, Set};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::quoted;

use super::notes::{Notes, Reference};
use crate::bind::Binder;
use crate::bind::scope::{Scope, Visible};
use phantom_parser::editor::Editor;

/// A relation of the query, and the number of one of its columns.
pub(super) type Origin = (u16, u16);

/// A place among the columns of a FROM item.
#[derive(Clone)]
enum Slot {
    /// A column that the view has always seen, with its origin unless it is merged or computed.
    Column(String, Option<Origin>),
    /// The columns that a relation has gained since.
    Added(u16),
}

/// A join with a list of column aliases.
struct Aliased {
    name: String,
    slots: Vec<Slot>,
}

/// A column of USING.
struct Merged {
    name: String,
    origins: Set<Origin>,
}

/// The notes on the joins of one view. Inner joins precede the joins around them.
#[derive(Default)]
pub(in crate::bind) struct Joins {
    /// The columns of each FROM item, by its relations.
    slots: Map<Set<u16>, Vec<Slot>>,
    aliased: Vec<Aliased>,
    merged: Vec<Merged>,
    /// The relations whose column names an alias or NATURAL passes on.
    pinned: Set<u16>,
}

/// Gives a table's scope the columns that were dropped since the view's creation, so that they take their aliases.
pub(in crate::bind) fn add_dropped(binder: &Binder<'_>, scope: &mut Scope) {
    let &[relation] = scope.relations.as_slice() else { return };
    let Some(range) = binder.ranges.get(&relation) else { return };
    let Some(table) = &range.table else { return };
    let original =
        (1..).zip(&table.columns).filter(|(attnum, _)| super::takes_alias(binder, table, *attnum));
    for (at, (attnum, _)) in original.enumerate().filter(|(_, (_, it))| it.is_dropped) {
        let name = format!("........pg.dropped.{relation}.{attnum}........");
        scope.visible.insert(at, Visible { name, value: range.column(relation, attnum) });
    }
}

/// Whether a value is such a column.
pub(in crate::bind) fn is_dropped(binder: &Binder<'_>, value: &Expr) -> bool {
    let column = |(relation, attnum)| binder.ranges.get(&relation)?.table.as_ref()?.column(attnum);
    origins_of(value).into_iter().filter_map(column).any(|it| it.is_dropped)
}

/// The columns that a value reads.
pub(super) fn origins_of(value: &Expr) -> Set<Origin> {
    let mut origins = Set::new();
    value.any(&mut |it| {
        if let ExprKind::Column { relation, attnum } = it.kind {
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
pub(super) fn free_name(name: &str, is_free: impl FnMut(&String) -> bool) -> String {
    let numbered = (1..).map(|n| phantom_statement::schema::object_name(name, "", &n.to_string()));
    std::iter::once(name.to_owned())
        .chain(numbered)
        .find(is_free)
        .expect("some numbered name is unused")
}

impl Joins {
    /// Takes the columns of a join, or lists those of any other item.
    fn take_slots(&mut self, scope: &Scope) -> Vec<Slot> {
        self.slots.remove(&relations_of(scope)).unwrap_or_else(|| {
            let columns = scope
                .visible
                .iter()
                .map(|it| Slot::Column(it.name.clone(), origins_of(&it.value).pop_first()));
            columns.chain(scope.relations.first().copied().map(Slot::Added)).collect()
        })
    }

    /// Notes a join of two items, and the names that it merges.
    pub fn add(&mut self, sides: [&Scope; 2], merged: &[String], passes_names: bool) {
        let mut slots: Vec<_> = merged.iter().map(|it| Slot::Column(it.clone(), None)).collect();
        let all = sides.into_iter().flat_map(|it| self.take_slots(it));
        slots
            .extend(all.filter(|it| !matches!(it, Slot::Column(name, _) if merged.contains(name))));
        for name in merged {
            let columns = sides.iter().flat_map(|it| &it.visible).filter(|it| it.name == *name);
            self.merged.push(Merged {
                name: name.clone(),
                origins: columns.flat_map(|it| origins_of(&it.value)).collect(),
            });
        }

        let relations: Set<u16> = sides.into_iter().flat_map(relations_of).collect();
        if passes_names {
            self.pinned.extend(&relations);
        }
        self.slots.insert(relations, slots);
    }

    /// Notes a join whose scope has taken a list of aliases.
    pub fn add_aliases(&mut self, name: &str, scope: &Scope) {
        let mut slots = self.take_slots(scope);
        let names = slots
            .iter_mut()
            .filter_map(|it| if let Slot::Column(name, _) = it { Some(name) } else { None });
        names.zip(&scope.visible).for_each(|(name, column)| name.clone_from(&column.name));
        self.slots.insert(relations_of(scope), slots.clone());
        self.aliased.push(Aliased { name: name.to_owned(), slots });
    }

    /// The origins of a column, and all that USING merges with them.
    fn group_of(&self, column: &Reference) -> Set<Origin> {
        let mut group = column.origins.clone();
        while let Some(next) = self
            .merged
            .iter()
            .find(|it| !it.origins.is_disjoint(&group) && !it.origins.is_subset(&group))
        {
            group.extend(&next.origins);
        }
        group
    }
}

/// New names for the columns that would hide a merged one, as far as they come straight from tables.
pub(super) fn names_apart(notes: &Notes) -> Map<Origin, String> {
    let can_rename = |(relation, _): &Origin| {
        notes.sources.contains_key(relation) && !notes.joins.pinned.contains(relation)
    };
    let mut names: Map<Origin, String> = Map::new();
    for (_, columns) in notes.stars.values() {
        let bare: Set<&String> =
            columns.iter().filter(|it| it.item.is_none()).map(|it| &it.name).collect();
        for name in bare {
            let rivals = columns.iter().filter(|it| it.name == *name);
            let mut groups: Vec<_> =
                rivals.map(|it| (it.item.is_some(), notes.joins.group_of(it))).collect();
            // The first group keeps the name.
            groups
                .sort_by_key(|(is_qualified, group)| (group.iter().all(can_rename), *is_qualified));
            for (_, group) in groups.into_iter().skip(1).filter(|(_, it)| it.iter().all(can_rename))
            {
                let new = free_name(name, |it| {
                    !notes.column_names.contains(it) && names.values().all(|other| other != it)
                });
                names.extend(group.into_iter().map(|it| (it, new.clone())));
            }
        }
    }
    names
}

/// The tokens after the last of some relations, but for those in parentheses that open later.
fn tokens_after(
    editor: &Editor<'_>,
    notes: &Notes,
    relations: impl Iterator<Item = u16>,
) -> impl Iterator<Item = usize> {
    let last =
        relations.filter_map(|it| editor.token_at(notes.sources.get(&it)?.range.location)).max();
    let next = |at: &usize| {
        Some(if editor.word(*at) == "(" { editor.after_brackets(*at) } else { at + 1 })
    };
    std::iter::successors(last, next).take_while(|at| *at < editor.token_count())
}

/// Writes the results of `names_apart` into USING.
pub(super) fn print_merged(editor: &mut Editor<'_>, notes: &Notes, names: &Map<Origin, String>) {
    let mut printed = Set::new();
    for Merged { name, origins } in &notes.joins.merged {
        let Some(new) = origins.first().and_then(|it| names.get(it)) else { continue };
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
pub(super) fn print_aliases<'n>(
    editor: &mut Editor<'_>,
    notes: &Notes,
    current: impl Fn(u16) -> Option<&'n Map<u16, String>>,
) {
    let mut printed = Set::new();
    for Aliased { name, slots } in &notes.joins.aliased {
        let old: Set<&String> = slots
            .iter()
            .filter_map(|it| if let Slot::Column(name, _) = it { Some(name) } else { None })
            .collect();
        let mut aliases: Vec<String> = Vec::new();
        let mut relations = Vec::new();
        for slot in slots {
            match slot {
                Slot::Column(_, Some((relation, attnum)))
                    if current(*relation).is_some_and(|it| !it.contains_key(attnum)) => {}
                Slot::Column(name, _) => aliases.push(name.clone()),
                Slot::Added(relation) => {
                    relations.push(*relation);
                    let columns = current(*relation).into_iter().flatten();
                    for (_, name) in
                        columns.filter(|(it, _)| !notes.sources[relation].columns.contains_key(it))
                    {
                        aliases.push(free_name(name, |it| {
                            !(old.contains(it)
                                || aliases.contains(it)
                                || notes.fixed_names.contains(it))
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
            let aliases: Vec<_> = aliases.iter().map(|it| quoted(it)).collect();
            editor.replace(open..editor.after_brackets(open), format!("({})", aliases.join(", ")));
        }
    }
}
