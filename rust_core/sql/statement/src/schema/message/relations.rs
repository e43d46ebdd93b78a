//! The messages for changes of tables, indexes, sequences and views. Generated names are chosen here, so that
//! they are free in the catalog that the change is decided for.

use phantom_base::Set;
use phantom_base::cbor::named::Bytes;
use phantom_catalog::{CatalogSnapshot, Table};
use serde::Serialize;

use super::actions::ActionMessage;
use super::{descriptor, stored};
use crate::schema::distribution::{DistributionMessage, SplitPlan};
use crate::schema::{
    Action, AlterSequence, AlterTable, CreateIndex, CreateSequence, CreateTable, CreateView, Drop,
    NewIndex, NewIndexKey, OwnSequence, RelationKind, TableName, Truncate, object_name,
};

#[derive(Serialize)]
#[serde(tag = "kind", content = "fields", rename_all = "snake_case")]
#[rustfmt::skip] // A line a message.
pub(super) enum RelationMessage<'a> {
    CreateTable { table: Bytes, sequences: Vec<SequenceMessage>, indexes: Vec<IndexMessage<'a>>, if_not_exists: bool },
    AlterTable { names: Vec<&'a str>, actions: Vec<ActionMessage<'a>>, if_exists: bool, is_only: bool },
    Truncate { names: Vec<&'a str>, cascades: bool, sequences: Vec<Bytes>, restarts: bool, is_replicated: bool },
    SplitShard(SplitPlan),
    Distribute(DistributionMessage),
    CreateView { view: Bytes, replaces: bool, becomes_temporary: bool, if_not_exists: bool },
    CreateSequence { schema: &'a str, name: &'a str, options: Bytes, persistence: &'a str, if_not_exists: bool },
    AlterSequence { name: &'a str, options: Bytes, restarts: bool, if_exists: bool },
    CreateIndex { table: &'a str, index: IndexMessage<'a>, if_not_exists: bool, is_concurrent: bool, is_only: bool },
    RenameIndex { name: &'a str, new: &'a str, if_exists: bool },
    DropIndex { names: Vec<&'a str>, if_exists: bool, cascades: bool },
    Drop { kind: &'a str, names: Vec<&'a str>, if_exists: bool, cascades: bool, owned: Vec<u32> },
}

#[derive(Serialize)]
pub(super) struct SequenceMessage {
    column: u16,
    identity: u8,
    name: String,
    options: Bytes,
}

#[derive(Serialize)]
pub(super) struct IndexMessage<'a> {
    name: String,
    keys: &'a [NewIndexKey],
    is_unique: bool,
    is_constraint: bool,
    nulls_are_equal: bool,
    deferrable: Option<Bytes>,
    exclusion: Option<Bytes>,
    expressions: Vec<Bytes>,
    condition: Option<Bytes>,
    method: Option<Bytes>,
    included: &'a [String],
    parameters: &'a [(String, String)],
}

fn unqualified(names: &[TableName]) -> Vec<&str> {
    names.iter().map(|(_, name)| name.as_str()).collect()
}

impl<'a> RelationMessage<'a> {
    pub(super) fn create_table(create: &'a CreateTable, catalog: &CatalogSnapshot) -> Self {
        // The descriptor, without OIDs and indexes.
        let table = Table {
            primary_key: create.primary_key.clone(),
            primary_key_name: create.primary_key_name.clone(),
            checks: create.checks.clone(),
            prefixes: create.prefixes.clone(),
            search_mapping: create.search_mapping.as_deref().map(Into::into),
            comments: create.comments.clone(),
            hints: create.hints.clone(),
            partitioning: create.partitioning.clone(),
            inheritance: create.inheritance.clone(),
            statistics: create.statistics.clone(),
            ..create.described()
        };

        let mut names = Names::of(catalog, Some(&create.name));
        names.taken.extend([table.name.clone(), table.primary_key_name.clone()]);
        names.taken.extend(create.indexes.iter().map(|index| index.name.clone()));
        let sequence = |own: &OwnSequence| SequenceMessage {
            column: own.column,
            identity: own.identity as u8,
            name: names.free(&table.column(own.column).expect("the column exists").name, "seq"),
            options: stored(&own.sequence),
        };
        Self::CreateTable {
            table: Bytes(table.encode()),
            sequences: create.sequences.iter().map(sequence).collect(),
            indexes: create
                .indexes
                .iter()
                .map(|index| IndexMessage::of(index, &mut names))
                .collect(),
            if_not_exists: create.if_not_exists,
        }
    }

    pub(super) fn alter_table(alter: &'a AlterTable, catalog: &CatalogSnapshot) -> Self {
        let mut names = Names::of(catalog, alter.names.first());
        names.freed = alter.bound.as_ref().map_or_default(|table| freed(table, &alter.actions));
        Self::AlterTable {
            names: unqualified(&alter.names),
            actions: alter
                .actions
                .iter()
                .map(|action| ActionMessage::of(action, &mut names))
                .collect(),
            if_exists: alter.if_exists,
            is_only: alter.is_only,
        }
    }

    pub(super) fn truncate(truncate: &'a Truncate, catalog: &CatalogSnapshot) -> Self {
        let restarted =
            if truncate.restarts { restartable(&truncate.names, catalog) } else { Vec::new() };
        Self::Truncate {
            names: unqualified(&truncate.names),
            cascades: truncate.cascades,
            restarts: truncate.restarts,
            is_replicated: truncate.is_replicated,
            sequences: restarted.into_iter().map(descriptor).collect(),
        }
    }

    pub(super) fn create_view(create: &CreateView) -> Self {
        // The descriptor, without OIDs.
        let view = Table {
            schema: create.name.0.clone(),
            name: create.name.1.clone(),
            columns: create.columns.clone(),
            view: Some(create.view.clone()),
            is_populated: create.filling.as_ref().map(|filling| !filling.is_empty()),
            hints: create.hints.clone(),
            ..Table::default()
        };
        Self::CreateView {
            view: Bytes(view.encode()),
            replaces: create.replaces,
            becomes_temporary: create.becomes_temporary,
            if_not_exists: create.if_not_exists,
        }
    }

    pub(super) fn create_sequence(create: &'a CreateSequence) -> Self {
        Self::CreateSequence {
            schema: &create.name.0,
            name: &create.name.1,
            options: stored(&create.sequence),
            persistence: create.persistence.unwrap_or_default(),
            if_not_exists: create.if_not_exists,
        }
    }

    pub(super) fn alter_sequence(alter: &'a AlterSequence) -> Self {
        Self::AlterSequence {
            name: alter.names.first().map_or("", |(_, name)| name),
            options: stored(&alter.sequence),
            restarts: alter.restarts,
            if_exists: alter.if_exists,
        }
    }

    pub(super) fn create_index(create: &'a CreateIndex, catalog: &CatalogSnapshot) -> Self {
        Self::CreateIndex {
            table: &create.table.1,
            index: IndexMessage::of(&create.index, &mut Names::of(catalog, Some(&create.table))),
            if_not_exists: create.if_not_exists,
            is_concurrent: create.is_concurrent,
            is_only: create.is_only,
        }
    }

    pub(super) fn drop_relations(drop: &'a Drop, catalog: &CatalogSnapshot) -> Self {
        let Drop { kind, if_exists, cascades, .. } = *drop;
        let names = unqualified(&drop.names);
        if kind == RelationKind::Index {
            return Self::DropIndex { names, if_exists, cascades };
        }
        let tables = drop.names.iter().filter_map(|(schema, name)| catalog.table(schema, name));
        let all = tables.flat_map(|table| catalog.family(table)).map(|member| member.oid).collect();
        let owned = owned_by(&all, catalog).iter().map(|sequence| sequence.oid).collect();
        Self::Drop { kind: kind.name(), names, if_exists, cascades, owned }
    }
}

impl<'a> IndexMessage<'a> {
    pub(super) fn of(index: &'a NewIndex, names: &mut Names<'_>) -> Self {
        let name = if index.name.is_empty()
            && index.deferrable.is_some_and(|deferrable| deferrable.is_primary)
        {
            names.free("", "pkey")
        } else if index.name.is_empty() {
            let label = match index.exclusion {
                Some(_) => "excl",
                None if index.is_constraint => "key",
                None => "idx",
            };
            names.free(&index.name_of_keys(), label)
        } else {
            index.name.clone()
        };
        let method = Some(&index.method).filter(|method| !method.is_ordered());
        Self {
            name,
            keys: &index.keys,
            is_unique: index.is_unique,
            is_constraint: index.is_constraint,
            nulls_are_equal: index.nulls_are_equal,
            deferrable: index.deferrable.as_ref().map(stored),
            exclusion: index.exclusion.as_ref().map(|exclusion| stored(&exclusion.numbers())),
            expressions: index.expressions.iter().map(stored).collect(),
            condition: index.condition.as_ref().map(stored),
            method: method.map(stored),
            included: &index.included,
            parameters: &index.parameters,
        }
    }
}

/// The names of the indexes that the actions drop.
fn freed(table: &Table, actions: &[Action]) -> Vec<String> {
    let mut kept = table.clone();
    actions.iter().filter(|action| action.is_drop()).for_each(|action| action.apply(&mut kept));
    let dropped = table.indexes.iter().filter(|index| !kept.indexes.contains(index));
    dropped.map(|index| index.name.clone()).collect()
}

/// The sequences that columns of these tables own.
fn owned_by<'a>(tables: &Set<u32>, catalog: &'a CatalogSnapshot) -> Vec<&'a Table> {
    let is_owned = |table: &&Table| {
        let owner = table.sequence.and_then(|sequence| sequence.owner);
        owner.is_some_and(|(table, _)| tables.contains(&table))
    };
    let dependents = catalog.dependent_tables(tables.iter().copied());
    dependents.into_iter().map(|table| &**table).filter(is_owned).collect()
}

/// The sequences of all tables that a TRUNCATE may reach. The control plane picks those of the
/// tables that it empties.
fn restartable<'a>(names: &[TableName], catalog: &'a CatalogSnapshot) -> Vec<&'a Table> {
    let mut pending: Vec<_> =
        names.iter().filter_map(|(schema, name)| catalog.table(schema, name)).collect();
    let mut reached = Set::new();
    while let Some(table) = pending.pop() {
        if reached.insert(table.oid) {
            pending.extend(
                catalog
                    .dependent_tables([table.oid])
                    .into_iter()
                    .filter(|relation| relation.sequence.is_none()),
            );
            pending.extend(
                table
                    .partition
                    .as_ref()
                    .and_then(|partition| catalog.table_by_oid(partition.parent)),
            );
        }
    }
    owned_by(&reached, catalog)
}

/// Chooses names for a table's sequences and indexes.
pub(super) struct Names<'a> {
    pub catalog: &'a CatalogSnapshot,
    table: TableName,
    taken: Vec<String>,
    /// Names of relations that the statement drops first.
    freed: Vec<String>,
}

impl<'a> Names<'a> {
    fn of(catalog: &'a CatalogSnapshot, table: Option<&TableName>) -> Self {
        Self {
            catalog,
            table: table.cloned().unwrap_or_default(),
            taken: Vec::new(),
            freed: Vec::new(),
        }
    }

    /// The sequences that the table's columns own.
    pub fn owned_sequences(&self) -> Vec<Bytes> {
        let table = self.catalog.table(&self.table.0, &self.table.1);
        let owned = owned_by(&table.iter().map(|table| table.oid).collect(), self.catalog);
        owned.into_iter().map(descriptor).collect()
    }

    /// The name of the owning table, if the relation is a column's sequence.
    pub fn linked_table(&self) -> Option<String> {
        let (owner, _) = self.catalog.table(&self.table.0, &self.table.1)?.sequence?.owner?;
        Some(self.catalog.table_by_oid(owner)?.name.clone())
    }

    /// Generates a name that is not in use.
    fn free(&mut self, column: &str, label: &str) -> String {
        let (schema, table) = &self.table;
        let names = (0..).map(|n| {
            let label = if n == 0 { label.to_owned() } else { format!("{label}{n}") };
            object_name(table, column, &label)
        });
        let mut free = names.filter(|name| {
            self.freed.contains(name) || self.catalog.relation_oid(schema, name).is_none()
        });
        let free =
            free.find(|name| !self.taken.contains(name)).expect("some numbered name is unused");
        self.taken.push(free.clone());
        free
    }
}
