//! Finds the sequences and tables through which a set-returning function and the reader of its rows may affect each other,
//! and the settings that a routine may change.
//!
//! Bodies are bound only when they run, so this search goes by the words of their texts.

use phantom_base::Set;
use phantom_catalog::{CatalogSnapshot, ChangedSettings, ColumnDefault, Routine, Table};
use phantom_ir::bound::{Expr, ExprKind, Query, Rows};
use phantom_statement::SessionUse;
use phantom_types::Datum;
use phantom_types::signature::Volatility;

use super::domains::names_in_text;
use crate::bind::BindContext;
use crate::bind::routines::Routines;

/// The sequences and tables that some code may use.
#[derive(Default)]
pub(super) struct SharedState {
    sequences: Set<u32>,
    tables: Set<u32>,
    /// Whether the code uses a sequence that its text does not name.
    has_any_sequence: bool,
    /// Whether the code uses a table that its text does not name.
    has_any_table: bool,
    /// The routines and views that have been searched.
    searched: Set<u32>,
    pub changed_settings: ChangedSettings,
}

impl SharedState {
    /// The state that a query uses besides the tables that it reads at its own snapshot.
    pub fn of_text(catalog: &CatalogSnapshot, text: &str) -> Self {
        let mut state = Self::default();
        state.add_texts(catalog, vec![(text, false)]);
        state
    }

    /// The state that some routines use.
    pub fn of_routines<'c>(
        catalog: &'c CatalogSnapshot,
        routines: impl Iterator<Item = &'c Routine>,
    ) -> Self {
        let mut state = Self::default();
        state.add_texts(catalog, routines.map(body_of).collect());
        state
    }

    /// The state that a statement uses while it writes a row.
    pub fn of_write(context: &BindContext<'_>, routines: &Routines, statement: &Query) -> Self {
        let catalog = context.catalog;
        let mut state = Self::default();
        let mut texts = Vec::new();
        for table in statement.target_tables().filter_map(|oid| catalog.table_by_oid(oid)) {
            for table in catalog.partition_tree(table) {
                state.add_table(catalog, table, &mut texts);
            }
        }
        state.add_calls(routines, statement, &mut texts);
        state.add_texts(catalog, texts);
        state
    }

    /// The state that the calls of a query use at any depth, except the set with this relation and function number.
    pub fn of_other_calls(
        context: &BindContext<'_>,
        routines: &Routines,
        query: &Query,
        except: (u16, u32),
    ) -> Self {
        let mut state = Self::default();
        let mut texts = Vec::new();
        state.add_calls(routines, query, &mut texts);
        for_other_sets(routines, query, except, &mut |routine| texts.push(body_of(routine)));
        state.add_texts(context.catalog, texts);
        state
    }

    pub fn is_empty(&self) -> bool {
        !self.has_sequence() && !self.has_table()
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        let covers = |wide: &Self, narrow: &Self| {
            wide.has_any_sequence && narrow.has_sequence()
                || wide.has_any_table && narrow.has_table()
        };
        !self.sequences.is_disjoint(&other.sequences)
            || !self.tables.is_disjoint(&other.tables)
            || covers(self, other)
            || covers(other, self)
    }

    fn has_sequence(&self) -> bool {
        self.has_any_sequence || !self.sequences.is_empty()
    }

    fn has_table(&self) -> bool {
        self.has_any_table || !self.tables.is_empty()
    }

    /// Adds the sequences of a query's expressions, and lists the bodies of the routines that they call.
    fn add_calls<'b>(
        &mut self,
        routines: &'b Routines,
        query: &Query,
        texts: &mut Vec<(&'b str, bool)>,
    ) {
        let mut add = |expr: &Expr| {
            let ExprKind::Call(number, arguments) = &expr.kind else { return false };
            if let Some(routine) = routines.callee(*number).and_then(|callee| callee.routine()) {
                texts.push(body_of(routine));
            } else if let Some(SessionUse::Sequence | SessionUse::Reported) = SessionUse::of(expr) {
                match arguments.first().map(|argument| &argument.kind) {
                    Some(ExprKind::Const(Datum::Registered(_, oid))) => {
                        self.sequences.insert(*oid);
                    }
                    _ => self.has_any_sequence = true,
                }
            }
            false
        };
        query.for_each_expr(&mut |expr| _ = expr.any(&mut add));
        query.for_each_query(&mut |inside| self.add_calls(routines, inside, texts));
    }

    /// Adds a table that may be written, and lists the texts of its defaults and triggers.
    fn add_table<'c>(
        &mut self,
        catalog: &'c CatalogSnapshot,
        table: &'c Table,
        texts: &mut Vec<(&'c str, bool)>,
    ) {
        if !self.tables.insert(table.oid) {
            return;
        }
        for default in table.columns.iter().filter_map(|column| column.default.as_ref()) {
            match default {
                ColumnDefault::Expression(text) => texts.push((text, false)),
                ColumnDefault::Sequence(oid, _) => _ = self.sequences.insert(*oid),
            }
        }
        let functions =
            table.triggers.iter().filter_map(|trigger| catalog.routine(trigger.function));
        texts.extend(functions.map(|routine| body_of(routine)));
        texts.extend(view_text(table).map(|text| (text, true)));
    }

    /// Searches texts, each paired with whether it is volatile. Only volatile code can write, or see the
    /// writes of its own statement.
    fn add_texts<'c>(&mut self, catalog: &'c CatalogSnapshot, mut texts: Vec<(&'c str, bool)>) {
        while let Some((text, is_volatile)) = texts.pop() {
            self.changed_settings.add_text(text);
            let words = names_in_text(text);
            let has_word = |any: &[&str]| any.iter().any(|word| words.contains(*word));
            let mut names_sequence = false;

            // A standard body names its objects by OID.
            let named =
                words.iter().flat_map(|word| catalog.find_name(word).chain(word.parse().ok()));
            for oid in named.collect::<Set<u32>>() {
                match catalog.table_by_oid(oid) {
                    Some(table) if table.sequence.is_some() => {
                        names_sequence = true;
                        self.sequences.insert(oid);
                    }
                    Some(table) if is_volatile => self.add_table(catalog, table, &mut texts),
                    table if self.searched.insert(oid) => {
                        texts.extend(
                            table.and_then(|table| view_text(table)).map(|text| (text, false)),
                        );
                        texts.extend(catalog.routine(oid).map(|routine| body_of(routine)));
                    }
                    _ => {}
                }
            }

            let is_dynamic = is_volatile && has_word(&["execute"]);
            self.has_any_table |= is_dynamic;
            self.has_any_sequence |= is_dynamic
                || has_word(&["lastval", "pg_get_serial_sequence"])
                || has_word(&["nextval", "currval", "setval"]) && !names_sequence;
        }
    }
}

/// Visits the set-returning routines of a query at any depth, except the one with this relation and function number.
pub(super) fn for_other_sets<'b>(
    routines: &'b Routines,
    query: &Query,
    except: (u16, u32),
    visit: &mut dyn FnMut(&'b Routine),
) {
    for derived in query.derived() {
        let Rows::Calls { of, .. } = &derived.rows else { continue };
        for call in of.iter().filter(|call| (derived.relation, call.procedure) != except) {
            if let Some(routine) =
                routines.callee(call.procedure).and_then(|callee| callee.routine())
            {
                visit(routine);
            }
        }
    }
    query.for_each_query(&mut |inside| for_other_sets(routines, inside, except, visit));
}

/// The text that a query of a relation runs.
pub(super) fn view_text(relation: &Table) -> Option<&str> {
    relation.view.as_ref().filter(|_| !relation.is_materialized()).map(|view| view.text.as_str())
}

fn body_of(routine: &Routine) -> (&str, bool) {
    (&routine.source, routine.volatility == Volatility::Volatile)
}
