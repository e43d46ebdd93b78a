//! The steps for partitions that repeat, compare or evaluate expressions.
//!
//! A change of columns, a drop or a new trigger is repeated on each partition. The steps of
//! `ALTER TABLE partition INHERIT parent` add whatever a partition lacks. The control plane writes that statement
//! and all other steps (`phantomdb/control/catalog/partition_steps.py`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableCmd, AlterTableType as At, ConstrType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::cursor::text_of;
use phantom_binder::bind::{Binder, node_of, statement_of};
use phantom_catalog::system::numbers::constraint_of;
use phantom_catalog::{CatalogSnapshot, PartitionBound, Table, Trigger};
use phantom_statement::Body;
use phantom_statement::schema::{
    Action, Drop, RelationKind, SchemaChange, Step, TriggerAction, TriggerChange,
};
use phantom_types::{CatalogView, Definition, quoted};

/// A table's qualified name, as SQL.
pub(super) fn name_of(table: &Table) -> String {
    format!("{}.{}", quoted(&table.schema), quoted(&table.name))
}

fn range_of(table: &Table) -> protobuf::RangeVar {
    let (schemaname, relname) = (table.schema.clone(), table.name.clone());
    protobuf::RangeVar {
        schemaname,
        relname,
        inh: true,
        relpersistence: "p".to_owned(),
        ..Default::default()
    }
}

/// A statement as a step on another table. An index loses its name.
fn repeated(mut node: Node, table: &Table) -> Result<Step> {
    let relation = Some(range_of(table));
    match &mut node {
        Node::IndexStmt(index) => (index.relation, index.idxname) = (relation, String::new()),
        Node::CreateTrigStmt(create) => create.relation = relation,
        Node::AlterTableStmt(alter) => alter.relation = relation,
        _ => return Err(Error::internal("a statement of this kind is not repeated")),
    }
    text_of(&node).map(Step::of)
}

/// The commands of an ALTER TABLE.
pub(super) fn commands_of(node: &Node) -> Vec<&AlterTableCmd> {
    let Node::AlterTableStmt(alter) = node else { return Vec::new() };
    alter
        .cmds
        .iter()
        .filter_map(|node| {
            if let Some(Node::AlterTableCmd(command)) = &node.node {
                Some(&**command)
            } else {
                None
            }
        })
        .collect()
}

/// ADD COLUMN without the constraints that have names.
pub(super) fn without_keys(command: &AlterTableCmd) -> AlterTableCmd {
    let mut plain = command.clone();
    if let Some(Node::ColumnDef(column)) = plain.def.as_mut().and_then(|node| node.node.as_mut()) {
        let kept =
            [ConstrType::ConstrNotnull, ConstrType::ConstrDefault, ConstrType::ConstrGenerated];
        column.constraints.retain(
            |node| matches!(&node.node, Some(Node::Constraint(constraint)) if kept.contains(&constraint.contype())),
        );
    }
    plain
}

pub(super) fn altering(table: &Table, commands: Vec<AlterTableCmd>) -> Result<Step> {
    let cmds = commands
        .into_iter()
        .map(|command| protobuf::Node { node: Some(Node::AlterTableCmd(Box::new(command))) })
        .collect();
    let objtype = protobuf::ObjectType::ObjectTable.into();
    repeated(
        Node::AlterTableStmt(protobuf::AlterTableStmt { cmds, objtype, ..Default::default() }),
        table,
    )
}

/// The step that distributes a local partition like its parent, unless that is local too.
fn distributing(table: &Table, parent: &Table) -> Option<Step> {
    if !table.is_plain() {
        return None;
    }
    let [table_name, parent_name] = [table, parent].map(|table| name_of(table).replace('\'', "''"));
    let call = if parent.is_reference() {
        format!("create_reference_table('{table_name}')")
    } else {
        let column = parent.column(parent.hashing()?.column)?.name.replace('\'', "''");
        format!(
            "create_distributed_table('{table_name}', '{column}', colocate_with => '{parent_name}')"
        )
    };
    Some(Step::of(format!("SELECT pg_catalog.{call}")))
}

fn row_triggers(table: &Table) -> impl Iterator<Item = &Trigger> {
    table.triggers.iter().filter(|trigger| trigger.is_for_each_row)
}

/// The steps for the partitions that a schema change concerns; `None` if it names no table of a partition tree.
pub(crate) fn steps(
    binder: &mut Binder<'_>,
    node: &Node,
    body: &Body,
) -> Result<Option<Vec<Step>>> {
    let (Body::Schema(change), catalog) = (body, binder.context.catalog) else { return Ok(None) };
    if let (Node::CreateStmt(create), SchemaChange::CreateTable(new)) = (node, change)
        && let Some(Node::RangeVar(parent)) = node_of(create.inh_relations.first())
        && catalog.holder(&new.name.0, &new.name.1).is_none()
    {
        if create.partbound.is_none() {
            return Ok(Some(Vec::new()));
        }
        let attach = protobuf::PartitionCmd {
            name: Some(range_of(&new.described())),
            bound: create.partbound.clone(),
            concurrent: false,
        };
        let def = Some(Box::new(protobuf::Node { node: Some(Node::PartitionCmd(attach)) }));
        let behavior = protobuf::DropBehavior::DropRestrict.into();
        let command = AlterTableCmd {
            subtype: At::AtAttachPartition.into(),
            def,
            behavior,
            ..Default::default()
        };
        binder.dependencies.is_single_use = true;
        return Ok(Some(vec![altering(&*binder.resolver().look_up(parent)?, vec![command])?]));
    }
    let has_new_parent =
        commands_of(node).iter().any(|command| command.subtype() == At::AtAddInherit);
    let mut all_steps = has_new_parent.then(Vec::new);
    for (at, (schema, name)) in change.names().iter().enumerate() {
        let Some(table) = catalog
            .holder(schema, name)
            .filter(|table| table.is_in_partition_tree() || table.has_inheritance())
        else {
            continue;
        };
        binder.dependencies.relations.extend(catalog.family(table).into_iter().cloned());
        binder.dependencies.is_single_use = true;
        let family = Family {
            catalog,
            names: &binder.context.eval.format.names,
            table,
            text: binder.context.text,
        };
        all_steps.get_or_insert_default().extend(match (change, node) {
            (SchemaChange::Drop(drop @ Drop { kind: RelationKind::Index, .. }), _) => {
                if drop.is_concurrent
                    && table.partitioning.is_some()
                    && !phantom_types::is_temporary(schema)
                {
                    let message = format!("cannot drop partitioned index \"{name}\" concurrently");
                    return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
                }
                family.drop_index(name, drop)
            }
            _ if at > 0 || table.name != *name => Vec::new(),
            (SchemaChange::AlterTable(alter), _) if table.has_inheritance() => {
                super::children::steps(&binder.context, table, alter, node)?
            }
            (SchemaChange::AlterTable(alter), _) => family.alter(&alter.actions, node)?,
            (SchemaChange::Trigger(change), _) => family.trigger(change, node)?,
            _ => Vec::new(),
        });
    }
    Ok(all_steps)
}

/// A changed table among its parent and its partitions.
struct Family<'c> {
    catalog: &'c CatalogSnapshot,
    names: &'c CatalogView,
    table: &'c Table,
    /// The text of the statement.
    text: &'c str,
}

impl Family<'_> {
    fn drop_index(&self, name: &str, drop: &Drop) -> Vec<Step> {
        let cascade = if drop.cascades { " CASCADE" } else { "" };
        let steps = self.catalog.partitions(self.table).into_iter().filter_map(|table| {
            Some(Step::of(format!(
                "DROP INDEX {}.{}{cascade}",
                quoted(&table.schema),
                quoted(table.name_like(self.table, name)?)
            )))
        });
        let mut steps: Vec<Step> = steps.collect();
        if !steps.is_empty() {
            // As in PostgreSQL, all partitions are locked before any of their indexes.
            steps.insert(0, Step::of(format!("LOCK TABLE {}", name_of(self.table))));
        }
        steps
    }

    fn trigger(&self, change: &TriggerChange, node: &Node) -> Result<Vec<Step>> {
        match &change.action {
            TriggerAction::Create { trigger, .. } if trigger.is_for_each_row => {
                let partitions = self.catalog.partitions(self.table);
                partitions.into_iter().map(|table| repeated(node.clone(), table)).collect()
            }
            _ => Ok(Vec::new()),
        }
    }

    fn alter(&self, actions: &[Action], node: &Node) -> Result<Vec<Step>> {
        let alter = match (actions, node) {
            ([Action::SetPartition { child: oid, bound: Some(_), .. }], _) => {
                return Ok(self.probes(*oid));
            }
            (_, Node::AlterTableStmt(alter)) => alter,
            _ => return Ok(Vec::new()),
        };
        let commands = commands_of(node).into_iter();
        if commands.clone().any(|command| command.subtype() == At::AtAddInherit) {
            return self
                .catalog
                .parent_of(self.table)
                .map_or(Ok(Vec::new()), |table| self.missing_parts(table));
        }
        if alter.relation.as_ref().is_some_and(|range| !range.inh) {
            return Ok(Vec::new());
        }

        let mut steps = Vec::new();
        for child in self.catalog.partitions(self.table) {
            let mut child_commands: Vec<_> =
                commands.clone().filter_map(|command| self.command_for(child, command)).collect();
            for command in
                child_commands.iter_mut().filter(|command| command.subtype() == At::AtAddColumn)
            {
                if let Some(Node::ColumnDef(column)) = node_of(command.def.as_deref()) {
                    *command = super::children::added_column(
                        self.table,
                        actions,
                        command,
                        &column.colname,
                    )?;
                }
            }
            if !child_commands.is_empty() {
                steps.push(altering(child, child_commands)?);
            }
        }
        Ok(steps)
    }

    /// The command that a partition must repeat, if any.
    fn command_for(&self, child: &Table, command: &AlterTableCmd) -> Option<AlterTableCmd> {
        let mut child_command = command.clone();
        match (command.subtype(), child_command.def.as_mut().and_then(|node| node.node.as_mut())) {
            (At::AtAlterConstraint, Some(Node::AtalterConstraint(alter))) => {
                alter.conname = child.name_like(self.table, &alter.conname)?.to_owned();
            }
            (At::AtDropConstraint | At::AtValidateConstraint, _) => {
                child.name_like(self.table, &command.name)?.clone_into(&mut child_command.name);
            }
            (
                At::AtAddColumn
                | At::AtDropColumn
                | At::AtColumnDefault
                | At::AtDropNotNull
                | At::AtSetNotNull
                | At::AtAlterColumnType
                | At::AtDropExpression
                | At::AtSetStatistics
                | At::AtSetStorage,
                _,
            ) => {}
            (At::AtEnableTrigAll | At::AtDisableTrigAll, _) => return Some(child_command),
            (other, _) => {
                super::trigger::firing_of(other)?;
                row_triggers(self.table)
                    .find(|trigger| command.name.is_empty() || trigger.name == command.name)?;
            }
        }
        let switches = super::trigger::firing_of(command.subtype()).is_some();
        (!switches || !child.triggers.is_empty()).then_some(child_command)
    }

    /// The steps that look for rows outside their bounds, in a new partition and in the default one.
    fn probes(&self, attached: u32) -> Vec<Step> {
        let mut default = self.catalog.partitions(self.table);
        default.retain(|table| {
            table
                .partition
                .as_ref()
                .is_some_and(|partition| partition.bound == PartitionBound::Default)
        });
        let mut steps = Vec::new();
        for top in self.catalog.table_by_oid(attached).into_iter().chain(default) {
            for leaf in self
                .catalog
                .partition_tree(top)
                .into_iter()
                .filter(|table| table.partitioning.is_none())
            {
                let name = &leaf.name;
                let message = if top.oid == attached {
                    format!("partition constraint of relation \"{name}\" is violated by some row")
                } else {
                    format!(
                        "updated partition constraint for default partition \"{name}\" would be violated by some row"
                    )
                };
                let refusal = Some(
                    Error::new(sqlstate::CHECK_VIOLATION, message).with_table(&leaf.schema, name),
                );
                steps.push(Step {
                    refusal,
                    reads_misplaced: true,
                    ..Step::of(format!("SELECT 1 FROM {} LIMIT 1", name_of(leaf)))
                });
            }
        }
        steps
    }

    /// Whether the step `ALTER TABLE /* except OID.. */ partition INHERIT parent` leaves out an index. The parent's
    /// OID stands for its primary key.
    fn omits(&self, index: u32) -> bool {
        let list = self.text.strip_prefix("ALTER TABLE /* except").unwrap_or_default();
        list.split_whitespace().map_while(|word| word.parse().ok()).any(|oid: u32| oid == index)
    }

    /// The steps that give a partition the distribution, keys, indexes, constraints and row triggers that it lacks.
    fn missing_parts(&self, parent: &Table) -> Result<Vec<Step>> {
        let (table, table_name) = (self.table, name_of(self.table));

        let constraint = |oid| self.definition_text(Definition::Constraint { oid, brief: false });
        let adding = |name: &str, oid| {
            constraint(oid).map(|definition| {
                Step::of(format!("ALTER TABLE {table_name} ADD {name} {definition}"))
            })
        };
        let mut steps = Vec::new();
        if !parent.primary_key.is_empty() && !table.has_key_like(parent) && !self.omits(parent.oid)
        {
            steps.push(adding("", constraint_of(parent.oid))?);
        }
        steps.extend(distributing(table, parent));
        let wanted = parent.indexes.iter().filter(|index| !self.omits(index.oid));
        for index in wanted.filter(|index| table.index_like(parent, index).is_none()) {
            steps.push(if index.is_constraint {
                adding("", constraint_of(index.oid))?
            } else {
                repeated(
                    statement_of(
                        &self
                            .definition_text(Definition::Index { oid: index.oid, brief: false })?,
                    )?,
                    table,
                )?
            });
        }
        for key in parent.declared_keys() {
            match table.foreign_key_like(parent, key) {
                Some(like) if like.is_not_valid && !key.is_not_valid => {
                    let name = quoted(&like.name);
                    steps.push(Step::of(format!(
                        "ALTER TABLE {table_name} VALIDATE CONSTRAINT {name}"
                    )));
                }
                Some(_) => {}
                None if table.has_constraint(&key.name) => steps.push(adding("", key.oid)?),
                None => steps.push(adding(&format!("CONSTRAINT {}", quoted(&key.name)), key.oid)?),
            }
        }
        for check in &parent.checks {
            // A different constraint of the same name makes the step fail.
            let existing = table
                .checks
                .iter()
                .find(|other| other.name == check.name)
                .map(|check| constraint(check.oid))
                .transpose()?;
            let wanted = constraint(check.oid)?;
            if existing
                .is_none_or(|text| text != wanted && text != wanted.trim_end_matches(" NOT VALID"))
            {
                steps.push(adding(&format!("CONSTRAINT {}", quoted(&check.name)), check.oid)?);
            }
        }
        steps.extend(self.missing_triggers(parent)?);
        Ok(steps)
    }

    fn definition_text(&self, of: Definition) -> Result<String> {
        self.names.definition(of).ok_or_else(|| Error::internal("inherited definition is missing"))
    }

    fn missing_triggers(&self, parent: &Table) -> Result<Vec<Step>> {
        let (table, own) = (self.table, name_of(self.table));
        let mut steps = Vec::new();
        let is_copied = |trigger: &Trigger| {
            row_triggers(table).any(|own| {
                (&own.name, own.function, own.type_bits())
                    == (&trigger.name, trigger.function, trigger.type_bits())
            })
        };
        for trigger in row_triggers(parent).filter(|trigger| !is_copied(trigger)) {
            steps.push(repeated(
                statement_of(
                    &self
                        .definition_text(Definition::Trigger { oid: trigger.oid, brief: false })?,
                )?,
                table,
            )?);
            let switch = match trigger.firing.letter() {
                "D" => "DISABLE",
                "R" => "ENABLE REPLICA",
                "A" => "ENABLE ALWAYS",
                _ => continue,
            };
            steps.push(Step::of(format!(
                "ALTER TABLE {own} {switch} TRIGGER {}",
                quoted(&trigger.name)
            )));
        }
        Ok(steps)
    }
}
