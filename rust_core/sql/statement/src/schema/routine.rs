//! CREATE, ALTER, DROP and COMMENT of functions and procedures, and the objects that a change
//! reaches through routines.

use phantom_base::Set;
use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Index, Routine, Table, Term};
use phantom_types::stored_calls;

use super::{Action, NamespaceChange, SchemaChange, Step, TableName};

/// A change of routines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutineChange {
    /// The command tag.
    pub tag: &'static str,
    /// The existing routines that it changes.
    pub targets: Vec<Arc<Routine>>,
    /// The qualified names that were looked up, each with its overloads at that time.
    pub consulted: Vec<(TableName, Vec<Arc<Routine>>)>,
    /// The names that the statement writes with a schema, which errors repeat.
    pub qualified: Vec<String>,
    /// The notices of binding.
    pub notices: Vec<String>,
    /// The action.
    pub action: RoutineAction,
}

/// An action on routines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoutineAction {
    /// CREATE. The target is any routine with the same name and input types.
    Create {
        /// The routine, without its OID, its options and its compiled body.
        routine: Box<Routine>,
        /// Its options.
        options: Vec<RoutineOption>,
        /// OR REPLACE.
        replaces: bool,
        /// The setting `check_function_bodies`.
        checks_body: bool,
        /// The position of the body in the statement, for errors; 0 if it is not written verbatim.
        position: u32,
        /// If the body changes: the tables whose indexes call the routine, and the steps that build those again.
        rebuilt: Option<(Vec<Arc<Table>>, Vec<Step>)>,
    },
    /// ALTER with options.
    Alter(Vec<RoutineOption>),
    /// RENAME TO or SET SCHEMA: the new schema and name.
    Move(TableName),
    /// OWNER TO.
    SetOwner(String),
    /// COMMENT ON; `None` removes the comment.
    Comment(Option<String>),
    /// DROP.
    Drop {
        /// CASCADE.
        cascades: bool,
    },
}

/// An option of CREATE or ALTER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoutineOption {
    /// An attribute, under the grammar's name for it, and its value as text.
    Attribute(String, String),
    /// SET, or RESET if there is no value.
    Set(String, Option<String>),
    /// RESET ALL.
    ResetAll,
}

impl RoutineChange {
    /// Whether its names still mean the same routines.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        let mut consulted = self.consulted.iter();
        let has_same_indexes = match (&self.action, self.targets.first()) {
            (RoutineAction::Create { rebuilt: Some((tables, _)), .. }, Some(old)) => {
                indexed_by(catalog, old.oid).eq(tables)
            }
            _ => true,
        };
        has_same_indexes
            && consulted.all(|((schema, name), then)| catalog.routines(schema, name).eq(then))
    }

    /// The steps that run after it.
    pub(super) fn steps(&self) -> &[Step] {
        match &self.action {
            RoutineAction::Create { rebuilt: Some((_, steps)), .. } => steps,
            _ => &[],
        }
    }

    /// The schema that gains a routine.
    pub(super) fn new_schema(&self) -> Option<&str> {
        match &self.action {
            RoutineAction::Create { routine, .. } => Some(&routine.schema),
            RoutineAction::Move((schema, _)) => Some(schema),
            _ => None,
        }
    }
}

impl SchemaChange {
    /// The routines that the change names, or that are in the schemas which it moves or empties.
    pub fn named_routines<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c Arc<Routine>> {
        let schemas = match self {
            Self::Routine(change) => {
                return change
                    .targets
                    .iter()
                    .filter_map(|target| catalog.routine(target.oid))
                    .collect();
            }
            Self::Namespace(NamespaceChange::Clear(name)) => std::slice::from_ref(name),
            _ => self.moved_schemas(),
        };
        if schemas.is_empty() {
            return Vec::new();
        }
        let inside = catalog.find_any(schemas.iter().cloned().map(Term::Schema));
        inside.into_iter().filter_map(|oid| catalog.routine(oid)).collect()
    }

    /// Whether the change may drop or redefine something that a routine or its callers depend on.
    pub fn reaches_routines(&self) -> bool {
        match self {
            Self::Routine(_) | Self::Drop(_) | Self::Namespace(NamespaceChange::Clear(_)) => true,
            Self::AlterTable(alter) => alter
                .actions
                .iter()
                .any(|action| action.is_drop() || matches!(action, Action::SetType(_))),
            _ => self.takes_first(),
        }
    }
}

/// Whether an index's expressions or predicate call a routine.
pub fn index_calls(index: &Index, routine: u32) -> bool {
    index
        .formulas()
        .any(|formula| stored_calls(&formula.text).iter().any(|(_, oid)| *oid == routine))
}

/// The tables with an index that calls a routine.
pub fn indexed_by(catalog: &CatalogSnapshot, routine: u32) -> impl Iterator<Item = &Arc<Table>> {
    catalog
        .tables_with(Term::DependsOn(routine))
        .filter(move |table| table.indexes.iter().any(|index| index_calls(index, routine)))
}

/// Adds the routines that depend on `reached` to it, and returns the tables that call any of its
/// routines and are not in it yet.
pub fn callers<'c>(catalog: &'c CatalogSnapshot, reached: &mut Set<u32>) -> Vec<&'c Arc<Table>> {
    loop {
        let mut dependent = catalog.find_any(reached.iter().copied().map(Term::DependsOn));
        dependent.retain(|oid| !reached.contains(oid) && catalog.routine(*oid).is_some());
        if dependent.is_empty() {
            break;
        }
        reached.extend(dependent);
    }
    let dependents = catalog.dependent_tables(reached.iter().copied());
    let others = dependents.into_iter().filter(|dependent| !reached.contains(&dependent.oid));
    others.filter(|dependent| !dependent.routines().is_disjoint(reached)).collect()
}
