//! A bound ALTER TABLE, and the effect of its actions on a draft of the table.

use std::sync::Arc;

use phantom_base::Map;
use phantom_catalog::{
    Check, Collation, Column, Comment, Deferral, Firing, Identity, Index, IndexKey, Partition,
    Policy, Sequence, Table,
};
use phantom_ir::bound::IndexFormulas;
use phantom_types::TypeId;
use serde::Serialize;

use super::foreign_keys::NewForeignKey;
use super::{NewIndex, NewIndexKey, RelationKind, Step, TableName};

/// ALTER TABLE.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterTable {
    /// The kind of relation that the statement names. ALTER TABLE also accepts views and sequences.
    pub specified: RelationKind,
    /// The table's name, followed by its new name if it gets one.
    pub names: Vec<TableName>,
    /// The table at bind time, if it existed.
    pub bound: Option<Arc<Table>>,
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// The steps that run after the actions.
    pub steps: Vec<Step>,
    /// The bound expressions and predicates of its new indexes, by their names.
    pub formulas: Map<String, IndexFormulas>,
    /// IF EXISTS.
    pub if_exists: bool,
    /// ONLY: the table's partitions are not changed.
    pub is_only: bool,
    /// Whether it is DETACH PARTITION .. CONCURRENTLY.
    pub is_concurrent: bool,
}

impl AlterTable {
    /// An ALTER TABLE with one action, which reads no rows.
    pub fn only(names: Vec<TableName>, bound: Option<Arc<Table>>, action: Action) -> Self {
        let (actions, steps) = (vec![action], Vec::new());
        Self {
            specified: RelationKind::Table,
            names,
            bound,
            actions,
            steps,
            if_exists: false,
            formulas: Map::new(),
            is_only: false,
            is_concurrent: false,
        }
    }

    pub(super) fn tag(&self) -> &'static str {
        match &*self.actions {
            [Action::Comment(_)] => return "COMMENT",
            [Action::Policy(PolicyAction::Create(_))] => return "CREATE POLICY",
            [Action::Policy(PolicyAction::Drop(..))] => return "DROP POLICY",
            [Action::Policy(_)] => return "ALTER POLICY",
            [Action::Refresh { .. }] => return "REFRESH MATERIALIZED VIEW",
            _ => {}
        }
        match self.specified {
            RelationKind::MaterializedView => "ALTER MATERIALIZED VIEW",
            RelationKind::View => "ALTER VIEW",
            RelationKind::Sequence => "ALTER SEQUENCE",
            RelationKind::Index => "ALTER INDEX",
            RelationKind::Table => "ALTER TABLE",
        }
    }
}

/// An action of ALTER TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// RENAME TO.
    Rename(String),
    /// SET SCHEMA.
    SetSchema(String),
    /// OWNER TO.
    SetOwner(String),
    /// SET or RESET of a key prefix: the option's name, and its new value.
    SetPrefix(&'static str, Option<String>),
    /// SET or RESET of `phantom.search_mapping`.
    SetSearchMapping(Option<String>),
    /// RENAME COLUMN: its name, and the new one.
    RenameColumn(String, String),
    /// ADD COLUMN.
    AddColumn {
        /// The column.
        column: Column,
        /// The column's value in older rows, in binary format; `None` is NULL.
        missing: Option<Vec<u8>>,
        /// IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// DROP COLUMN.
    DropColumn {
        /// Its name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE.
        cascades: bool,
    },
    /// SET DEFAULT, or DROP DEFAULT, of a column.
    SetDefault(String, Option<String>),
    /// DROP NOT NULL of a column.
    DropNotNull(String),
    /// SET NOT NULL of a column.
    SetNotNull(String),
    /// SET DATA TYPE of a column.
    SetType(NewType),
    /// Starts a rewrite. Holds the name of the hidden table that keeps the old rows meanwhile.
    MoveRows(String),
    /// ADD of a UNIQUE constraint.
    AddIndex(NewIndex),
    /// SET DEFAULT `nextval(..)` of a sequence that the column owns.
    SetSequence(String, u32),
    /// ADD GENERATED .. AS IDENTITY.
    AddIdentity {
        /// The column.
        column: String,
        /// ALWAYS or BY DEFAULT.
        identity: Identity,
        /// The name of the new sequence.
        name: String,
        /// The sequence's options.
        sequence: Sequence,
        /// Whether the same statement adds the column, so that existing rows get values.
        fills_rows: bool,
    },
    /// SET GENERATED of an identity column; `None` only checks that it is one.
    SetIdentity(String, Option<Identity>),
    /// DROP IDENTITY.
    DropIdentity {
        /// The column.
        column: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// The OIDs of the views that rely on the primary key, which a later action drops.
    KeyIsUsedBy(Vec<u32>),
    /// ADD PRIMARY KEY, which changes the keys of all rows.
    AddKey {
        /// The name of the constraint.
        name: String,
        /// Its columns.
        columns: Vec<String>,
        /// The columns of INCLUDE.
        included: Vec<String>,
    },
    /// COMMENT ON the table or a part of it. A comment without text removes it.
    Comment(Comment),
    /// ADD CONSTRAINT .. CHECK. The constraint has no OID yet.
    AddCheck(Check),
    /// DROP CONSTRAINT.
    DropConstraint {
        /// Its name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE.
        cascades: bool,
    },
    /// ADD of a FOREIGN KEY.
    AddForeignKey(NewForeignKey),
    /// ALTER CONSTRAINT: its name, and when it is checked.
    AlterConstraint(String, Deferral),
    /// VALIDATE CONSTRAINT.
    ValidateConstraint(String),
    /// RENAME CONSTRAINT: its name, and the new one.
    RenameConstraint(String, String),
    /// DROP EXPRESSION of a generated column.
    DropExpression {
        /// The column.
        column: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// ADD CONSTRAINT .. USING INDEX. For a primary key the index goes, and `AddKey` follows.
    UseIndex {
        /// The index.
        index: String,
        /// The name of the constraint.
        name: String,
        /// Whether the constraint is a primary key.
        is_primary: bool,
    },
    /// Marks a foreign key as NOT VALID, until a step validates it again: the OIDs of its table and of the key.
    Invalidate(u32, u32),
    /// Sets a hint: its object, its name, and its value, or `None` to remove it.
    SetHint(HintTarget, String, Option<String>),
    /// SET or RESET of storage parameters, which the control plane checks.
    SetParameters {
        /// Their object.
        on: HintTarget,
        /// Their names and values.
        parameters: Vec<(String, String)>,
        /// RESET.
        resets: bool,
    },
    /// SET STATISTICS, SET STORAGE or SET COMPRESSION, which the control plane checks.
    SetColumnHint {
        /// The column.
        column: String,
        /// The name of the hint.
        name: &'static str,
        /// The value as written.
        word: String,
        /// The name of the column's type, if its values have a fixed length.
        fixed_type: Option<String>,
    },
    /// ENABLE or DISABLE TRIGGER.
    SetFiring {
        /// The trigger; `None` is all of the table's.
        name: Option<String>,
        /// Its new state.
        firing: Firing,
        /// Whether it also switches the table's foreign keys, as ALL does.
        switches_keys: bool,
    },
    /// ENABLE or DISABLE ROW LEVEL SECURITY.
    EnableSecurity(bool),
    /// FORCE or NO FORCE ROW LEVEL SECURITY.
    ForceSecurity(bool),
    /// A change of a policy.
    Policy(PolicyAction),
    /// ATTACH PARTITION, or DETACH PARTITION without a bound.
    SetPartition {
        /// The OID of the partition.
        child: u32,
        /// Its new place.
        bound: Option<Partition>,
        /// CONCURRENTLY.
        is_concurrent: bool,
    },
    /// INHERIT or NO INHERIT.
    SetParent {
        /// The OID of the parent.
        parent: u32,
        /// False for NO INHERIT.
        inherits: bool,
    },
    /// REFRESH MATERIALIZED VIEW.
    Refresh {
        /// WITH DATA.
        is_populated: bool,
        /// CONCURRENTLY: the view keeps its storage, and a step writes the differences.
        keeps_rows: bool,
    },
}

/// A change of a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PolicyAction {
    /// CREATE. The policy has no OID yet.
    Create(Box<Policy>),
    /// ALTER: the new definition of the policy with the same OID.
    Alter(Box<Policy>),
    /// DROP: the name, and IF EXISTS.
    Drop(String, bool),
}

/// The object of a hint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "name", rename_all = "snake_case")]
pub enum HintTarget {
    /// The table.
    Table,
    /// A column, by name.
    Column(String),
    /// An index, by name.
    Index(String),
}

impl Action {
    /// Applies the action to a draft of its table, as far as later actions of the statement depend on it. New
    /// objects get no OIDs. The control plane makes the real descriptor, and reports invalid actions.
    pub fn apply(&self, table: &mut Table) {
        match self {
            Self::AddColumn { column, .. } if table.attnum(&column.name).is_none() => {
                table.columns.push(column.clone());
            }
            Self::DropColumn { name, .. } => drop_column(table, name),
            Self::SetType(new) => change(table, &new.column, |column| {
                (column.ty, column.typmod, column.collation) = (new.ty, new.typmod, new.collation);
                column.domain = new.domain;
            }),
            Self::SetDefault(column, None) | Self::DropIdentity { column, .. } => {
                change(table, column, |column| column.default = None);
            }
            Self::DropExpression { column, .. } => {
                change(table, column, |column| column.generated = None);
            }
            Self::AddCheck(check) => table.checks.push(check.clone()),
            Self::AddIndex(index) => {
                let key = |key: &NewIndexKey| {
                    let column = table.attnum(&key.column)?;
                    Some(IndexKey::of(column))
                };
                let (name, keys) =
                    (index.name.clone(), index.keys.iter().filter_map(key).collect());
                let unique = Index {
                    is_unique: index.is_unique,
                    is_constraint: true,
                    deferrable: index.deferrable,
                    ..Index::default()
                };
                table.indexes.push(Index { name, keys, ..unique });
            }
            Self::UseIndex { index, name, .. } => {
                for index in table.indexes.iter_mut().filter(|candidate| candidate.name == *index) {
                    (index.name, index.is_constraint) = (name.clone(), true);
                }
            }
            Self::AddKey { name, columns, .. } => {
                table.primary_key = columns.iter().filter_map(|name| table.attnum(name)).collect();
                table.primary_key_name.clone_from(name);
            }
            Self::DropConstraint { name, .. } => {
                table.checks.retain(|check| check.name != *name);
                table.foreign_keys.retain(|key| key.name != *name);
                table.indexes.retain(|index| !index.is_constraint || index.name != *name);
                if table.primary_key_name == *name {
                    (table.primary_key, table.primary_key_name) = Default::default();
                }
            }
            _ => {}
        }
    }

    /// Whether it drops a column or a constraint.
    pub fn is_drop(&self) -> bool {
        matches!(self, Self::DropColumn { .. } | Self::DropConstraint { .. })
    }
}

fn change(table: &mut Table, name: &str, change: impl FnOnce(&mut Column)) {
    if let Some(column) =
        table.columns.iter_mut().find(|column| column.name == name && !column.is_dropped)
    {
        change(column);
    }
}

/// Drops a column, with the indexes and constraints that use it.
fn drop_column(table: &mut Table, name: &str) {
    let Some(attnum) = table.attnum(name) else { return };
    change(table, name, |column| column.is_dropped = true);
    table.checks.retain(|check| !check.columns().contains(&attnum));
    table.foreign_keys.retain(|key| !key.columns.contains(&attnum));
    table
        .indexes
        .retain(|index| !index.reads().contains(&attnum) && !index.included.contains(&attnum));
    if table.is_in_key(attnum) {
        (table.primary_key, table.primary_key_name) = Default::default();
    }
}

/// A column's new type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewType {
    /// The column's name.
    pub column: String,
    /// The type.
    pub ty: TypeId,
    /// Its modifier.
    pub typmod: i32,
    /// Its collation.
    pub collation: Collation,
    /// The OID of its domain, if it has one.
    pub domain: Option<u32>,
    /// The USING expression. Without it, the old values are cast.
    pub using: Option<String>,
    /// Whether the stored rows need no rewrite.
    pub keeps_rows: bool,
    /// Whether the rewrite may change the text of a value. The column then gets `Hint::CONVERTED`.
    pub changes_values: bool,
}
