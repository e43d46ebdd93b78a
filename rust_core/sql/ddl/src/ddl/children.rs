//! The steps that repeat an ALTER TABLE on the descendants of its table.
//!
//! A descendant may be reached through several parents, so the original statement lists one step for each
//! descendant, and those steps do not recurse. The control plane refuses the changes that would make a child
//! lack a part of its parent (`phantomdb/control/catalog/children.py`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{AlterTableCmd, AlterTableType as At};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_binder::bind::access::check_owner;
use phantom_binder::bind::{BindContext, statement_of};
use phantom_catalog::{CatalogSnapshot, Column, Identity, Sequence, Table};
use phantom_statement::schema::{Action, AlterTable, Step};
use phantom_types::quoted;

use super::inherit::{altering, commands_of, name_of, without_keys};
use super::partition::check_definition;

/// The steps of a statement that changes `table`.
pub(super) fn steps(
    context: &BindContext<'_>,
    table: &Table,
    alter: &AlterTable,
    node: &Node,
) -> Result<Vec<Step>> {
    if alter.is_only || context.step_kind().is_some() {
        return Ok(Vec::new());
    }
    let catalog = context.catalog;
    let mut changed_table = table.clone();
    alter.actions.iter().for_each(|action| action.apply(&mut changed_table));
    let change = Change {
        catalog,
        table,
        after: changed_table,
        descendants: catalog.descendants(table),
        actions: &alter.actions,
    };
    let losers: Vec<_> = alter.actions.iter().map(|action| change.losers(action)).collect();

    let mut steps = Vec::new();
    for child in &change.descendants {
        // A dropped column or constraint may be added again by the same statement.
        let mut draft = Table::clone(child);
        let mut commands = Vec::new();
        for (action, _) in
            alter.actions.iter().zip(&losers).filter(|(_, oids)| oids.contains(&child.oid))
        {
            action.apply(&mut draft);
            commands.extend(dropping(action).map(|text| command_of(&text)).transpose()?);
        }
        for command in commands_of(node) {
            commands.extend(change.repeated(&draft, command)?);
        }
        for action in &alter.actions {
            for text in change.constraints(&draft, action) {
                commands.push(command_of(&text)?);
            }
        }

        let step = if commands.is_empty() {
            change.renaming(child)
        } else {
            Some(altering(child, commands)?)
        };
        if let Some(step) = step {
            check_owner(context, child.access.owner, "table", &child.name)?;
            steps.push(step);
        }
    }
    Ok(steps)
}

fn command_of(text: &str) -> Result<AlterTableCmd> {
    let statement = statement_of(&format!("ALTER TABLE child {text}"))?;
    commands_of(&statement).pop().cloned().ok_or_else(|| Error::internal("a step has no command"))
}

/// ADD COLUMN for a descendant or partition of `table`. A `serial` shares the sequence that `actions` create.
pub(super) fn added_column(
    table: &Table,
    actions: &[Action],
    command: &AlterTableCmd,
    name: &str,
) -> Result<AlterTableCmd> {
    for action in actions {
        match action {
            Action::AddIdentity {
                column: added_name,
                identity: Identity::Serial,
                name: sequence,
                sequence: Sequence { ty: sequence_type, .. },
                ..
            } if added_name == name => {
                let sequence =
                    format!("{}.{}", quoted(&table.schema), quoted(sequence)).replace('\'', "''");
                let text = format!(
                    "ADD {} {} NOT NULL DEFAULT pg_catalog.nextval('{sequence}')",
                    quoted(name),
                    sequence_type.sql_name()
                );
                return command_of(&text);
            }
            Action::AddIdentity { column: added_name, fills_rows: true, .. }
                if added_name == name =>
            {
                return Err(Error::new(
                    sqlstate::INVALID_TABLE_DEFINITION,
                    "cannot recursively add identity column to table that has child tables",
                ));
            }
            _ => {}
        }
    }
    Ok(without_keys(command))
}

fn dropping(action: &Action) -> Option<String> {
    let (kind, name, cascades) = match action {
        Action::DropColumn { name, cascades, .. } => ("COLUMN", name, cascades),
        Action::DropConstraint { name, cascades, .. } => ("CONSTRAINT", name, cascades),
        _ => return None,
    };
    Some(format!("DROP {kind} {}{}", quoted(name), if *cascades { " CASCADE" } else { "" }))
}

fn has_check(table: &Table, name: &str) -> bool {
    table.inheritable_checks().any(|check| check.name == name)
}

/// A change of a parent.
struct Change<'c> {
    catalog: &'c CatalogSnapshot,
    table: &'c Table,
    /// The parent with the change.
    after: Table,
    descendants: Vec<&'c Arc<Table>>,
    actions: &'c [Action],
}

impl Change<'_> {
    /// The OIDs of the descendants that lose a dropped column or constraint, because nothing else defines it for them.
    fn losers(&self, action: &Action) -> Set<u32> {
        let (name, is_column) = match action {
            Action::DropColumn { name, .. } => (name, true),
            Action::DropConstraint { name, .. } => (name, false),
            _ => return Set::new(),
        };
        let has_object = |table: &Table| {
            if is_column { table.attnum(name).is_some() } else { has_check(table, name) }
        };
        let mut losers: Set<u32> = [self.table.oid].into();
        let mut count = 0;
        // Repeat until a pass adds no descendant.
        while has_object(self.table) && std::mem::replace(&mut count, losers.len()) < losers.len() {
            for child in &self.descendants {
                let inherited =
                    if is_column { &child.inheritance.columns } else { &child.inheritance.checks };
                if inherited.contains(name)
                    && self
                        .catalog
                        .parents(child)
                        .iter()
                        .all(|table| losers.contains(&table.oid) || !has_object(table))
                {
                    losers.insert(child.oid);
                }
            }
        }
        losers
    }

    /// The form of a command that a descendant must repeat; `None` if the descendant is unaffected.
    fn repeated(&self, child: &Table, command: &AlterTableCmd) -> Result<Option<AlterTableCmd>> {
        Ok(match (command.subtype(), command.def.as_ref().and_then(|node| node.node.as_ref())) {
            (At::AtAddColumn, Some(Node::ColumnDef(column))) => {
                return self.adding(child, command, &column.colname);
            }
            (At::AtValidateConstraint, _) => {
                has_check(&self.after, &command.name).then(|| command.clone())
            }
            (
                At::AtColumnDefault
                | At::AtDropNotNull
                | At::AtSetNotNull
                | At::AtAlterColumnType
                | At::AtDropExpression
                | At::AtSetStatistics
                | At::AtSetStorage,
                _,
            ) => Some(command.clone()),
            _ => None,
        })
    }

    /// ADD COLUMN for a descendant, unless it has such a column.
    fn adding(
        &self,
        child: &Table,
        command: &AlterTableCmd,
        name: &str,
    ) -> Result<Option<AlterTableCmd>> {
        if self.after.columns[self.table.columns.len()..].iter().all(|column| column.name != name) {
            return Ok(None);
        }
        if child.attnum(name).is_some() {
            let drop_if_other = |column: &Column| Column {
                is_dropped: column.name != name,
                not_null: false,
                ..column.clone()
            };
            let parent = Table {
                columns: self.after.columns.iter().map(drop_if_other).collect(),
                ..Table::default()
            };
            return check_definition(child, &parent).map(|()| None);
        }

        added_column(self.table, self.actions, command, name).map(Some)
    }

    /// The commands that give a descendant the constraints of an action.
    fn constraints(&self, child: &Table, action: &Action) -> Vec<String> {
        let not_null = |column: &String| format!("ALTER {} SET NOT NULL", quoted(column));
        match action {
            Action::AddKey { columns, .. } => columns.iter().map(not_null).collect(),
            Action::AddIndex(index) if index.deferrable.is_some_and(|key| key.is_primary) => {
                index.keys.iter().map(|key| not_null(&key.column)).collect()
            }
            Action::AddCheck(check) if !check.is_no_inherit => {
                let condition = check.text(&self.after, false);
                let mut same = child.inheritable_checks().filter(|other| {
                    other.name == check.name && other.text(child, false) == condition
                });
                if same.any(|other| check.is_not_valid || !other.is_not_valid) {
                    return Vec::new();
                }
                let validity = if check.is_not_valid { " NOT VALID" } else { "" };
                vec![format!(
                    "ADD CONSTRAINT {} CHECK ({condition}){validity}",
                    quoted(&check.name)
                )]
            }
            _ => Vec::new(),
        }
    }

    fn renaming(&self, child: &Table) -> Option<Step> {
        let (kind, name, new) = match self.actions {
            [Action::RenameColumn(name, new)] => ("COLUMN", name, new),
            [Action::RenameConstraint(name, new)] if has_check(self.table, name) => {
                ("CONSTRAINT", name, new)
            }
            _ => return None,
        };
        Some(Step::of(format!(
            "ALTER TABLE {} RENAME {kind} {} TO {}",
            name_of(child),
            quoted(name),
            quoted(new)
        )))
    }
}
