//! Encodes schema changes as CBOR for the control plane (`phantomdb/control/catalog/changes.py`).

use std::convert::Infallible;

use minicbor::Encoder;
use phantom_base::Set;
use phantom_query::catalog::{CatalogSnapshot, Table, more_fields, write_formulas, write_more};

use super::{
    Action, CreateSequence, CreateTable, CreateView, Drop, Hinted, NewIndex, NewType, PolicyAction,
    SchemaChange, TableName, Truncate, object_name,
};

pub(super) type Out<'a> = Encoder<&'a mut Vec<u8>>;
/// The result of encoding into memory.
pub type Written = Result<(), minicbor::encode::Error<Infallible>>;

impl SchemaChange {
    /// Writes the change as an array that starts with its kind. Generated names are chosen to be
    /// free in `catalog`.
    ///
    /// # Errors
    /// None: a `Vec` takes every write.
    pub fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        match self {
            Self::Namespace(change) => change.write(catalog, out),
            Self::CreateView(create) => create.write(out),
            Self::Distribution(change) => change.write(out),
            Self::Role(change) => change.write(catalog, out),
            Self::Grant(change) => change.write(catalog, out),
            Self::UserType(change) => change.write(catalog, out),
            Self::Database(change) => change.write(catalog, out),
            Self::Routine(change) => change.write(catalog, out),
            Self::Trigger(change) => change.write(out),
            Self::CreateTable(create) => create.write(catalog, out),
            Self::CreateSequence(create) => create.write(out),
            Self::AlterSequence(alter) => {
                out.array(5)?.str("alter_sequence")?;
                out.str(alter.names.first().map_or("", |(_, name)| name))?;
                alter.sequence.write(out)?;
                out.bool(alter.restarts)?.bool(alter.if_exists)?;
                Ok(())
            }
            Self::AlterTable(alter) => {
                out.array(4)?.str("alter_table")?.array(alter.names.len() as u64)?;
                for (_, name) in &alter.names {
                    out.str(name)?;
                }
                out.array(alter.actions.len() as u64)?;
                let mut names = Names::of(catalog, alter.names.first());
                names.freed =
                    alter.bound.as_ref().map(|it| freed(it, &alter.actions)).unwrap_or_default();
                for action in &alter.actions {
                    action.write(&mut names, out)?;
                }
                out.bool(alter.if_exists)?;
                Ok(())
            }
            Self::CreateIndex(create) => {
                out.array(4)?.str("create_index")?.str(&create.table.1)?;
                create.index.write(&mut Names::of(catalog, Some(&create.table)), out)?;
                out.bool(create.if_not_exists)?;
                Ok(())
            }
            Self::RenameIndex { names: [(_, old), (_, new)], if_exists } => {
                out.array(4)?.str("rename_index")?.str(old)?.str(new)?.bool(*if_exists)?;
                Ok(())
            }
            Self::Truncate(Truncate { names, restarts, cascades }) => {
                out.array(4)?.str("truncate")?.array(names.len() as u64)?;
                for (_, name) in names {
                    out.str(name)?;
                }
                out.bool(*cascades)?;
                let restarted = if *restarts { restartable(names, catalog) } else { Vec::new() };
                out.array(restarted.len() as u64)?;
                for sequence in restarted {
                    out.bytes(&sequence.encode())?;
                }
                Ok(())
            }
            Self::Drop(drop) => drop.write(catalog, out),
        }
    }
}

impl Drop {
    fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        out.array(6)?.str("drop")?.str(self.kind.name())?.array(self.names.len() as u64)?;
        for (_, name) in &self.names {
            out.str(name)?;
        }
        out.bool(self.if_exists)?.bool(self.cascades)?;
        let tables = self.names.iter().filter_map(|(schema, name)| catalog.table(schema, name));
        let all = tables.flat_map(|it| catalog.partition_tree(it));
        let owned = owned_by(&all.map(|it| it.oid).collect(), catalog);
        out.array(owned.len() as u64)?;
        for sequence in owned {
            out.u32(sequence.oid)?;
        }
        Ok(())
    }
}

/// The names of the indexes that the actions drop.
fn freed(table: &Table, actions: &[Action]) -> Vec<String> {
    let mut kept = table.clone();
    actions.iter().filter(|it| it.is_drop()).for_each(|action| action.apply(&mut kept));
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
                    .filter(|it| it.sequence.is_none()),
            );
            pending.extend(table.partition.as_ref().and_then(|it| catalog.table_by_oid(it.parent)));
        }
    }
    owned_by(&reached, catalog)
}

impl CreateSequence {
    fn write(&self, out: &mut Out<'_>) -> Written {
        out.array(5)?.str("create_sequence")?.str(&self.name.0)?.str(&self.name.1)?;
        self.sequence.write(out)?;
        out.bool(self.if_not_exists)?;
        Ok(())
    }
}

impl CreateView {
    fn write(&self, out: &mut Out<'_>) -> Written {
        let (schema, name) = self.name.clone();
        let (columns, view) = (self.columns.clone(), Some(self.view.clone()));
        // The final descriptor, except for its OIDs.
        let is_populated = self.filling.as_ref().map(|it| !it.is_empty());
        let table = Table {
            schema,
            name,
            columns,
            view,
            is_populated,
            hints: self.hints.clone(),
            ..Table::default()
        };
        out.array(5)?.str("create_view")?.bytes(&table.encode())?.bool(self.replaces)?;
        out.bool(self.becomes_temporary)?.bool(self.if_not_exists)?;
        Ok(())
    }
}

impl CreateTable {
    fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        let (schema, name) = &self.name;
        out.array(14 + u64::from(self.partitioning.is_some()))?;
        out.str("create_table")?.str(schema)?.str(name)?;
        out.array(self.columns.len() as u64)?;
        for column in &self.columns {
            column.write(out)?;
        }
        out.array(self.primary_key.len() as u64)?;
        for attnum in &self.primary_key {
            out.u16(*attnum)?;
        }
        out.str(&self.primary_key_name)?;
        out.array(self.sequences.len() as u64)?;
        let mut names = Names::of(catalog, Some(&self.name));
        names.taken.extend([name.clone(), self.primary_key_name.clone()]);
        names.taken.extend(self.indexes.iter().map(|index| index.name.clone()));
        for own in &self.sequences {
            let column = self.columns.get(usize::from(own.column) - 1).expect("the column exists");
            let free = names.free(&column.name, "seq");
            out.array(4)?.u16(own.column)?.u8(own.identity as u8)?.str(&free)?;
            own.sequence.write(out)?;
        }
        out.array(self.indexes.len() as u64)?;
        for index in &self.indexes {
            index.write(&mut names, out)?;
        }
        out.array(self.checks.len() as u64)?;
        self.checks.iter().try_for_each(|check| check.write(out))?;
        out.bool(self.if_not_exists)?;
        self.prefixes.write(out)?;
        out.encode(&self.search_mapping)?.encode(&self.comments)?;
        out.encode(&self.hints)?;
        self.partitioning.iter().try_for_each(|it| out.encode(it).map(drop))
    }
}

/// Chooses names for a table's sequences and indexes.
struct Names<'a> {
    catalog: &'a CatalogSnapshot,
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

    /// Writes the sequences that the table's columns own and, if it is itself a sequence, its
    /// owning table.
    fn write_owned(&self, out: &mut Out<'_>) -> Written {
        let table = self.catalog.table(&self.table.0, &self.table.1);
        let owned = owned_by(&table.iter().map(|it| it.oid).collect(), self.catalog);
        out.array(owned.len() as u64)?;
        for sequence in owned {
            out.bytes(&sequence.encode())?;
        }
        let (schema, name) = &self.table;
        let place = self.catalog.table(schema, name).and_then(|table| table.sequence?.owner);
        match place.and_then(|(table, _)| self.catalog.table_by_oid(table)) {
            Some(table) => out.str(&table.name)?,
            None => out.null()?,
        };
        Ok(())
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
        let free = free.find(|name| !self.taken.contains(name)).expect("some number is free");
        self.taken.push(free.clone());
        free
    }
}

impl NewIndex {
    /// Writes [name, [[column, flags]..], unique, constraint, nulls are equal], then any
    /// expressions and predicate as in a descriptor. A column's flags are 1: descending, 2: NULLs
    /// first. A map of storage parameters may come last.
    fn write(&self, names: &mut Names<'_>, out: &mut Out<'_>) -> Written {
        let more = more_fields(&self.method, &self.included);
        let is_short = self.is_plain() && more == 0;
        let has_parameters = !self.parameters.is_empty();
        out.array(if is_short { 5 } else { 7 + more } + u64::from(has_parameters))?;
        if self.name.is_empty() {
            let label = if self.is_constraint { "key" } else { "idx" };
            out.str(&names.free(&self.key_names().join("_"), label))?;
        } else {
            out.str(&self.name)?;
        }
        out.array(self.keys.len() as u64)?;
        for key in &self.keys {
            let flags = u8::from(key.descending) | u8::from(key.nulls_first) << 1;
            out.array(2)?.str(&key.column)?.u8(flags)?;
        }
        out.bool(self.is_unique)?.bool(self.is_constraint)?.bool(self.nulls_are_equal)?;
        if !is_short {
            write_formulas(&self.expressions, self.condition.as_ref(), out)?;
        }
        write_more(&self.method, &self.included, out)?;
        if has_parameters {
            out.map(self.parameters.len() as u64)?;
            for (name, value) in &self.parameters {
                out.str(name)?.str(value)?;
            }
        }
        Ok(())
    }
}

impl Action {
    /// Writes SET SCHEMA or OWNER TO, which also apply to the sequences that the table's columns
    /// own.
    fn write_moved(&self, names: &Names<'_>, out: &mut Out<'_>) -> Written {
        match self {
            Self::SetSchema(schema) => drop(out.array(4)?.str("set_schema")?.str(schema)?),
            Self::SetOwner(owner) => {
                let owner = names.catalog.role(owner).map_or(0, |role| role.oid);
                out.array(4)?.str("set_owner")?.u32(owner)?;
            }
            _ => unreachable!("the caller matched the variant"),
        }
        names.write_owned(out)
    }

    fn write(&self, names: &mut Names<'_>, out: &mut Out<'_>) -> Written {
        match self {
            Self::Rename(name) => drop(out.array(2)?.str("rename")?.str(name)?),
            Self::SetSchema(_) | Self::SetOwner(_) => self.write_moved(names, out)?,
            Self::RenameColumn(name, new) => {
                out.array(3)?.str("rename_column")?.str(name)?.str(new)?;
            }
            Self::AddColumn { column, missing, if_not_exists } => {
                out.array(4)?.str("add_column")?;
                column.write(out)?;
                match missing {
                    Some(missing) => out.bytes(missing)?,
                    None => out.null()?,
                };
                out.bool(*if_not_exists)?;
            }
            Self::DropColumn { name, if_exists, cascades } => {
                out.encode(("drop_column", name, if_exists, cascades))?;
            }
            Self::SetDefault(name, default) => drop(out.encode(("set_default", name, default))?),
            Self::DropNotNull(name) => drop(out.array(2)?.str("drop_not_null")?.str(name)?),
            Self::SetNotNull(name) => drop(out.array(2)?.str("set_not_null")?.str(name)?),
            Self::SetType(NewType { column, ty, typmod, collation, domain, .. }) => {
                out.encode(("set_type", column, ty.0, typmod, collation.name(), domain))?;
            }
            Self::SetPrefix(name, value) => drop(out.encode(("set_prefix", name, value))?),
            Self::SetSearchMapping(text) => drop(out.encode(("set_search_mapping", text))?),
            Self::MoveRows(old) => drop(out.array(2)?.str("move_rows")?.str(old)?),
            Self::AddIndex(index) => {
                out.array(2)?.str("add_index")?;
                index.write(names, out)?;
            }
            Self::SetSequence(name, of) => {
                out.array(3)?.str("set_sequence")?.str(name)?.u32(*of)?;
            }
            Self::AddIdentity { column, identity, name, sequence, .. } => {
                out.array(5)?.str("add_identity")?.str(column)?.u8(*identity as u8)?.str(name)?;
                sequence.write(out)?;
            }
            Self::SetIdentity(column, how) => {
                out.encode(("set_identity", column, how.map(|it| it as u8)))?;
            }
            Self::DropIdentity { column, if_exists } => {
                out.encode(("drop_identity", column, if_exists))?;
            }
            Self::KeyIsUsedBy(views) => drop(out.encode(("key_is_used_by", views))?),
            Self::AddKey { name, columns } => drop(out.encode(("add_key", name, columns))?),
            Self::Comment(comment) => {
                out.array(2)?.str("comment")?;
                out.encode(comment)?;
            }
            Self::AddCheck(check) => {
                out.array(2)?.str("add_check")?;
                check.write(out)?;
            }
            // The resolved foreign key is sent separately from the actions.
            Self::AddForeignKey(_) => drop(out.array(1)?.str("add_foreign_key")?),
            Self::DropExpression { column, if_exists } => {
                out.encode(("drop_expression", column, if_exists))?;
            }
            other => other.write_constraint(out)?,
        }
        Ok(())
    }

    /// Writes an action on an existing constraint, or on a part other than a column.
    fn write_constraint(&self, out: &mut Out<'_>) -> Written {
        match self {
            Self::DropConstraint { name, if_exists, cascades } => {
                out.encode(("drop_constraint", name, if_exists, cascades))?;
            }
            Self::UseIndex { index, name, is_primary } => {
                out.encode(("use_index", index, name, is_primary))?;
            }
            Self::SetFiring { name, firing, .. } => {
                out.encode(("set_firing", name, firing.letter()))?;
            }
            Self::EnableSecurity(is_on) => drop(out.encode(("enable_security", is_on))?),
            Self::ForceSecurity(is_on) => drop(out.encode(("force_security", is_on))?),
            Self::Policy(PolicyAction::Create(it)) => drop(out.encode(("create_policy", it))?),
            Self::Policy(PolicyAction::Alter(it)) => drop(out.encode(("alter_policy", it))?),
            Self::Policy(PolicyAction::Drop(name, if_exists)) => {
                out.encode(("drop_policy", name, if_exists))?;
            }
            Self::SetPartition(oid, Some(it)) => drop(out.encode(("attach", oid, it))?),
            Self::SetPartition(oid, None) => drop(out.encode(("detach", oid))?),
            Self::Refresh { is_populated, keeps_rows } => {
                out.encode(("refresh", is_populated, keeps_rows))?;
            }
            Self::Invalidate(table, key) => drop(out.encode(("invalidate", table, key))?),
            Self::SetHint(on, name, value) => {
                let (column, index) = match on {
                    Hinted::Table => (None, None),
                    Hinted::Column(column) => (Some(column), None),
                    Hinted::Index(index) => (None, Some(index)),
                };
                out.encode(("set_hint", (column, index), name, value))?;
            }
            Self::AlterConstraint(name, deferral) => {
                out.array(3)?.str("alter_constraint")?.str(name)?.u8(deferral.flags())?;
            }
            Self::ValidateConstraint(name) => {
                out.array(2)?.str("validate_constraint")?.str(name)?;
            }
            Self::RenameConstraint(name, new) => {
                out.array(3)?.str("rename_constraint")?.str(name)?.str(new)?;
            }
            _ => unreachable!("the caller matched the variant"),
        }
        Ok(())
    }
}
