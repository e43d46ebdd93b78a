//! The variables of a routine, as the binder sees them.
//!
//! A variable is any expression: a parameter in a statement that a routine runs, or an argument in an inlined
//! body. A row is a FROM item of the outermost scope, so that `NEW.*` and `to_jsonb(NEW)` bind like a table's row.

use pg_query::protobuf;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::Collation;
use phantom_functions::catalog::PACKED_ROWS;
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Rows, SetCall};
use phantom_optimizer::collation::is_collatable;
use phantom_statement::routine::Fields;
use phantom_statement::routine::program::Conflict;
use phantom_types::{Datum, TypeId};

use super::rows::RowValue;
use crate::bind::expr::collation;
use crate::bind::query::rows::column;
use crate::bind::routines::Routines;
use crate::bind::scope::{FromItem, RangeColumn, Scope};
use crate::bind::{Binder, DeclaredType, TypedExpr};

/// The value of a variable.
#[derive(Clone, Debug)]
pub(super) enum VariableValue {
    Scalar(TypedExpr),
    Row(RowValue),
    /// A record that has no fields yet.
    Unassigned,
}

/// The variables that one text can read.
#[derive(Default)]
pub(crate) struct Variables {
    /// The value of each slot.
    values: Vec<VariableValue>,
    /// The slots by label and name. An unqualified name has the empty label.
    slots: Map<(String, String), usize>,
    /// The number of leading slots that `$1`, `$2`, .. refer to.
    positional: usize,
    conflict: Conflict,
    /// The rows, as FROM items. Those among the positional slots are also named `$1`, `$2`, ..
    pub scope: Scope,
    /// See `Callee::aggregate_owner`.
    pub(super) aggregate_owner: Option<u32>,
    /// The transition tables: name, columns, and packed rows.
    pub(super) tables: Vec<(String, Fields, Expr)>,
}

impl Variables {
    /// See `Environment` for the arguments.
    pub(super) fn new(
        names: &[(String, Option<usize>)],
        values: Vec<VariableValue>,
        positional: usize,
        conflict: Conflict,
    ) -> Self {
        let mut variables = Self { values, positional, conflict, ..Self::default() };
        let (mut unlabelled, mut labels) = (Vec::new(), Set::new());
        for (name, slot) in names {
            match slot {
                Some(slot) => {
                    variables.add("", name, *slot);
                    unlabelled.push((name, *slot));
                }
                None if labels.insert(name) => {
                    unlabelled
                        .drain(..)
                        .for_each(|(variable_name, slot)| variables.add(name, variable_name, slot));
                }
                None => unlabelled.clear(),
            }
        }
        (0..positional).for_each(|slot| variables.add("", &format!("${}", slot + 1), slot));
        variables
    }

    /// Gives the scalar variables their `Loaded::collations`.
    pub(super) fn collated(mut self, collations: &Map<usize, Collation>) -> Self {
        for (slot, variable_collation) in collations {
            if let Some(VariableValue::Scalar(value)) = self.values.get_mut(*slot)
                && is_collatable(value.ty)
            {
                value.expr = collation::implicit(value.expr.clone(), *variable_collation);
            }
        }
        self
    }

    /// See `Routines::has_domain_variables`.
    pub(super) fn has_domains(&self) -> bool {
        self.values.iter().any(|variable| match variable {
            VariableValue::Scalar(value) => value.declared != DeclaredType::Base,
            VariableValue::Row(row) => {
                row.values.iter().any(|field| field.value.declared != DeclaredType::Base)
            }
            VariableValue::Unassigned => false,
        })
    }

    /// Adds a name, unless an inner one hides it.
    fn add(&mut self, label: &str, name: &str, slot: usize) {
        let key = (label.to_owned(), name.to_owned());
        if self.slots.contains_key(&key) {
            return;
        }
        self.slots.insert(key, slot);
        let row = match self.values.get(slot) {
            Some(VariableValue::Row(row)) if label.is_empty() => row.clone(),
            Some(VariableValue::Unassigned) if label.is_empty() => RowValue::null(&[]),
            _ => return,
        };
        self.scope.items.push(FromItem {
            name: name.to_owned(),
            aliased: true,
            table: None,
            schema: None,
            is_nullable_side: !row.is_present(),
            witness: Some(row.presence),
            is_scalar: false,
            is_join: false,
            row_type: None,
            columns: row.values,
        });
    }

    fn named(&self, label: &str, name: &str) -> Option<&VariableValue> {
        self.values.get(*self.slots.get(&(label.to_owned(), name.to_owned()))?)
    }

    /// The value of `name`, `label.name`, `row.field` or `label.row.field`, if a variable has that name.
    pub(crate) fn find(&self, words: &[&str]) -> Option<Result<TypedExpr>> {
        let (row, name, field) = match *words {
            [name] => return self.named("", name)?.scalar().map(Ok),
            [first, second] => match self.named("", first) {
                Some(row @ (VariableValue::Row(_) | VariableValue::Unassigned)) => {
                    (row, first, second)
                }
                _ => return self.named(first, second)?.scalar().map(Ok),
            },
            [label, name, field] => (self.named(label, name)?, name, field),
            _ => return None,
        };
        row.field(name, field)
    }

    /// The value of the variable in a slot, or of its field.
    pub(super) fn target(&self, slot: usize, field: Option<&str>) -> Option<Result<TypedExpr>> {
        let variable = self.values.get(slot)?;
        let name = self
            .slots
            .iter()
            .find(|(_, named_slot)| **named_slot == slot)
            .map_or("", |((_, name), _)| name);
        field.map_or_else(|| variable.scalar().map(Ok), |field| variable.field(name, field))
    }
}

impl VariableValue {
    fn scalar(&self) -> Option<TypedExpr> {
        if let Self::Scalar(value) = self { Some(value.clone()) } else { None }
    }

    /// A field of the row that is called `name`; `None` unless it is a row.
    fn field(&self, name: &str, field: &str) -> Option<Result<TypedExpr>> {
        Some(match self {
            Self::Scalar(_) => return None,
            Self::Unassigned => Err(phantom_statement::routine::not_assigned(name)),
            Self::Row(row) => {
                let found = row.values.iter().find(|named_value| named_value.name == field);
                found
                    .map(|named_value| named_value.value.clone())
                    .ok_or_else(|| phantom_statement::routine::no_field(name, field))
            }
        })
    }
}

impl Routines {
    /// The value of `$number` in a routine; `None` outside one.
    pub(crate) fn positional_variable(&self, number: i32) -> Option<Result<TypedExpr>> {
        let variables = self.variables.as_ref()?;
        let slot = usize::try_from(number - 1).ok().filter(|slot| *slot < variables.positional);
        Some(match slot.and_then(|slot| variables.values.get(slot)) {
            Some(variable) => variable.scalar().ok_or_else(|| Error::unsupported("a row value")),
            None => Err(Error::new(
                sqlstate::UNDEFINED_PARAMETER,
                format!("there is no parameter ${number}"),
            )),
        })
    }
}

impl<'a> Binder<'a> {
    /// The variables that the current text can read. Views and stored expressions see none.
    pub(crate) fn variables(&self) -> Option<&Variables> {
        let is_stored = || {
            self.level.is_table_expression()
                || self.level.is_default()
                || !self.source.views.is_empty()
        };
        self.routines.variables.as_ref().filter(|_| !is_stored())
    }

    /// Decides between the column that a name has resolved to, and a variable of that name.
    pub(crate) fn column_or_variable(
        &self,
        words: &[&str],
        column: Result<TypedExpr>,
    ) -> Result<TypedExpr> {
        let Some(variables) = self.variables() else { return column };
        let Some(variable) = variables.find(words) else { return column };
        let is_missing = |error: &Error| error.sqlstate != sqlstate::AMBIGUOUS_COLUMN;
        match (column, variable, variables.conflict) {
            (Err(error), variable, _) if is_missing(&error) => variable,
            (_, variable @ Ok(_), Conflict::UseVariable) => variable,
            (Ok(column), Ok(variable), Conflict::Error) if column.expr != variable.expr => {
                let message = format!("column reference \"{}\" is ambiguous", words.join("."));
                Err(Error::new(sqlstate::AMBIGUOUS_COLUMN, message)
                    .with_detail("It could refer to either a PL/pgSQL variable or a table column."))
            }
            (column, ..) => column,
        }
    }

    /// Binds a FROM item that names a transition table.
    pub(crate) fn range_transition(
        &mut self,
        range: &protobuf::RangeVar,
    ) -> Result<Option<(JoinTree, Scope)>> {
        let mut tables = self.variables().into_iter().flat_map(|variables| &variables.tables);
        let found = tables.find(|(name, ..)| range.schemaname.is_empty() && *name == range.relname);
        let Some((_, fields, packed)) = found else { return Ok(None) };
        let rows =
            packed_rows(packed.clone(), fields.iter().map(|field| field.ty).collect(), false);
        let columns = fields
            .iter()
            .map(|field| RangeColumn {
                declared: DeclaredType::of_domain(field.domain),
                ..column(&field.name, field.ty, field.typmod)
            })
            .collect();
        let default_alias =
            protobuf::Alias { aliasname: range.relname.clone(), colnames: Vec::new() };
        self.range_of(rows, columns, Some(range.alias.as_ref().unwrap_or(&default_alias))).map(Some)
    }

    /// Runs `bind` for a text of its own, such as a routine's body. It sees `variables`, and nothing of the
    /// statement around it.
    pub(crate) fn isolated<T>(
        &mut self,
        variables: Option<Variables>,
        bind: impl FnOnce(&mut Binder<'a>) -> Result<T>,
    ) -> Result<T> {
        use std::mem::{replace, take};
        let variables = replace(&mut self.routines.variables, variables);
        let saved_scopes = (
            take(&mut self.ctes.visible),
            take(&mut self.source.views),
            take(&mut self.outer.sublink_depths),
        );
        let (outer, scope, notes) = (
            take(&mut self.outer.levels),
            take(&mut self.level.scope),
            self.definition.notes.take(),
        );
        let table_count = self.definition.tables.len();
        let unqualified_count = self.definition.unqualified.len();
        let origin = take(&mut self.source.origin);
        let written = take(&mut self.routines.calls_by_location);
        let bound = self.in_subquery(|binder| {
            binder.level.no_aggregates_in = Some("a routine's body");
            bind(binder)
        });
        self.routines.calls_by_location = written;
        self.definition.tables.truncate(table_count);
        self.definition.unqualified.truncate(unqualified_count);
        self.outer.levels = outer;
        self.level.scope = scope;
        self.definition.notes = notes;
        self.source.origin = origin;
        (self.ctes.visible, self.source.views, self.outer.sublink_depths) = saved_scopes;
        self.routines.variables = variables;
        bound
    }
}

/// The rows that a `bytea` value holds. With `counted`, a last column numbers them.
pub(super) fn packed_rows(packed: Expr, types: Vec<TypeId>, counted: bool) -> Rows {
    let call = SetCall { procedure: PACKED_ROWS, arguments: vec![packed], types };
    Rows::Calls { of: vec![call], counted }
}

/// Whether an expression is the constant true.
pub(super) fn is_true(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Const(Datum::Bool(true)))
}
