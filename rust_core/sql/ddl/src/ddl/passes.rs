//! Binds ALTER TABLE as a whole. As in PostgreSQL, its commands run in passes, not in the written order.
//!
//! Each command is bound against a draft of the table that has the effects of the earlier ones. The steps that
//! rewrite and validate rows follow from all actions together.

use std::sync::Arc;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableCmd, AlterTableType as At, ConstrType, ObjectType};
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_binder::bind::{Binder, node_of};
use phantom_catalog::Table;
use phantom_ir::bound::IndexFormulas;
use phantom_parser::words;
use phantom_statement::Body;
use phantom_statement::schema::{
    Action, AlterTable, HintTarget, RelationKind, SchemaChange, Step, TableName,
};

use super::alter::altered_kind;
use super::retype::not_null_probes;
use super::{alter, check, hints, identity, partition, retype, rewrite};

/// The fields of an `AlterTable` that follow from its commands.
#[derive(Default)]
struct Work {
    actions: Vec<Action>,
    steps: Vec<Step>,
    formulas: Map<String, IndexFormulas>,
}

/// The passes, in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    Drops,
    Types,
    Columns,
    NotNull,
    ExistingIndexes,
    Indexes,
    /// Defaults, identities, foreign keys and CHECK constraints.
    Constraints,
    Others,
}

impl Pass {
    fn of(command: &AlterTableCmd) -> Self {
        match (command.subtype(), node_of(command.def.as_deref())) {
            (
                At::AtDropColumn
                | At::AtDropConstraint
                | At::AtDropNotNull
                | At::AtDropIdentity
                | At::AtDropExpression,
                _,
            )
            | (At::AtColumnDefault, None) => Self::Drops,
            (At::AtAlterColumnType, _) => Self::Types,
            (At::AtAddColumn, _) => Self::Columns,
            (At::AtSetNotNull, _) => Self::NotNull,
            (At::AtAddConstraint, Some(Node::Constraint(constraint))) => match constraint.contype()
            {
                _ if !constraint.indexname.is_empty() => Self::ExistingIndexes,
                ConstrType::ConstrPrimary
                | ConstrType::ConstrUnique
                | ConstrType::ConstrExclusion => Self::Indexes,
                _ => Self::Constraints,
            },
            (At::AtColumnDefault | At::AtAddIdentity, _) => Self::Constraints,
            _ => Self::Others,
        }
    }

    /// The pass of an action whose command is in this pass. The constraints of a new column are postponed to
    /// the passes for their kinds.
    fn of_action(self, action: &Action) -> Self {
        match (self, action) {
            (
                Self::Columns,
                Action::AddIndex(_) | Action::AddKey { .. } | Action::SetParameters { .. },
            ) => Self::Indexes,
            (Self::Columns, Action::AddForeignKey(_)) => Self::Constraints,
            _ => self,
        }
    }
}

/// The name of the sequence that one of the actions creates for a column.
fn added_sequence<'a>(actions: &'a [(Pass, Action)], column_name: &str) -> Option<&'a String> {
    actions.iter().find_map(|(_, action)| match action {
        Action::AddIdentity { column, name, .. } if column == column_name => Some(name),
        _ => None,
    })
}

pub(crate) fn alter_table(
    binder: &mut Binder<'_>,
    alter: &protobuf::AlterTableStmt,
) -> Result<Body> {
    let range = alter.relation.as_ref().expect("ALTER TABLE names a table");
    let of_index = (alter.objtype() == ObjectType::ObjectIndex).then_some(RelationKind::Index);
    let Some(specified) = altered_kind(alter.objtype()).or(of_index) else {
        let kind = words::object(alter.objtype());
        return Err(Error::unsupported(format!("ALTER {kind}")));
    };
    let name = alter::changed_name(binder.resolver(), range)?;
    let mut commands = Vec::with_capacity(alter.cmds.len());
    for command in &alter.cmds {
        match node_of(Some(command)) {
            Some(Node::AlterTableCmd(command)) => commands.push(&**command),
            other => return Err(Error::unsupported(words::of(other))),
        }
    }
    commands.sort_by_key(|command| Pass::of(command));
    let catalog = binder.context.catalog;
    let bound = catalog.table(&name.0, &name.1).cloned();
    let holder = catalog.holder(&name.0, &name.1).filter(|_| bound.is_none());
    let Work { actions, steps, formulas } = match (&bound, holder) {
        (Some(_), _) if specified == RelationKind::Index => {
            let message = format!("\"{}\" is not an index", name.1);
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        (_, Some(table)) => {
            Work { actions: index_actions(binder, &commands, table, &name.1)?, ..Work::default() }
        }
        _ => {
            alter::check_kind(&binder.context, &name, specified)?;
            in_passes(binder, &commands, &name, bound.as_deref())?
        }
    };
    let new = actions.iter().filter_map(|action| match action {
        Action::AddIndex(index) if !index.name.is_empty() => Some(&index.name),
        Action::UseIndex { name, .. } => Some(name),
        _ => None,
    });
    let new = new.map(|new| (name.0.clone(), new.clone()));
    let (names, if_exists) = ([name.clone()].into_iter().chain(new).collect(), alter.missing_ok);
    let is_only = alter.relation.as_ref().is_some_and(|range| !range.inh);
    let is_concurrent = commands.iter().any(
        |command| matches!(node_of(command.def.as_deref()), Some(Node::PartitionCmd(command)) if command.concurrent),
    );
    let alter = AlterTable {
        specified,
        names,
        bound,
        actions,
        steps,
        formulas,
        if_exists,
        is_only,
        is_concurrent,
    };
    Ok(Body::Schema(SchemaChange::AlterTable(alter)))
}

/// The actions and steps of commands that are sorted by pass.
fn in_passes(
    binder: &mut Binder<'_>,
    commands: &[&AlterTableCmd],
    name: &TableName,
    bound: Option<&Table>,
) -> Result<Work> {
    // The control plane reports a missing table when the change runs.
    binder.dependencies.is_single_use |= bound.is_none();
    let Some(table) = bound else { return Ok(Work::default()) };
    let (mut draft, mut after_drops) = (table.clone(), table.clone());
    let (mut actions_by_pass, mut checks, mut steps) = (Vec::new(), Vec::new(), Vec::new());
    for command in commands {
        let pass = Pass::of(command);
        let actions = match command.subtype() {
            // PostgreSQL ignores the sequence options of an identity column from ADD COLUMN in the same statement.
            At::AtSetIdentity if actions_by_pass.iter().any(|(_, action)| matches!(action, Action::AddIdentity { column, fills_rows: true, .. } if *column == command.name)) => {
                vec![identity::set_identity(binder, command, name, None, &mut Vec::new())?]
            }
            At::AtSetIdentity => {
                let added = added_sequence(&actions_by_pass, &command.name);
                vec![identity::set_identity(binder, command, name, added, &mut steps)?]
            }
            _ => alter::actions(binder, command, &draft, &mut checks)?,
        };
        steps.extend(hints::identity_step(command, table, &actions));
        for action in actions {
            if pass == Pass::Drops {
                action.apply(&mut after_drops);
            }
            // Old rows keep the default of ADD COLUMN, so the draft does too.
            if pass == Pass::Drops || !matches!(action, Action::SetDefault(..)) {
                action.apply(&mut draft);
            }
            actions_by_pass.push((pass.of_action(&action), action));
        }
    }
    // PostgreSQL reports these errors without a position.
    for check in
        check::new_checks(binder, &draft, &checks).map_err(|error| error.with_position(0))?
    {
        draft.checks.push(check.clone());
        actions_by_pass.push((Pass::Constraints, Action::AddCheck(check)));
    }
    actions_by_pass.sort_by_key(|(pass, _)| *pass);
    let mut actions: Vec<Action> = actions_by_pass.into_iter().map(|(_, action)| action).collect();
    let (after_drops, draft) = (Arc::new(after_drops), Arc::new(draft));
    // A sequence gets its new type before its new bounds.
    steps.splice(..0, retype::retyping(binder, &after_drops, &actions)?);
    steps.extend(rewrite::rewriting(binder, (table, &draft), &mut actions)?);
    steps.extend(super::key::duplicate_probes(table, &actions));
    steps.extend(super::exclusion::probes(&draft, &actions));
    steps.extend(not_null_probes(&after_drops, &actions));
    steps.extend(hints::persistence_steps(&binder.context, table, &actions));
    steps.extend(super::domain::checking(table, &actions));
    steps.extend(check::validating(binder, (&after_drops, &draft), &actions)?);
    for (action, step) in retype::retyped_keys(
        &binder.context,
        &mut binder.dependencies,
        (&after_drops, &draft),
        &actions,
    )? {
        actions.push(action);
        steps.push(step);
    }
    Ok(Work { formulas: super::exclusion::formulas(binder, &draft, &actions)?, actions, steps })
}

/// The actions of commands on an index of `table`.
fn index_actions(
    binder: &mut Binder<'_>,
    commands: &[&AlterTableCmd],
    table: &Table,
    name: &str,
) -> Result<Vec<Action>> {
    binder.dependencies.is_single_use = true;
    let method = table.indexes.iter().find(|index| index.name == name).map(|index| &index.method);
    let is_hnsw = method.is_some_and(|method| method.hnsw().is_some());
    let mut actions = Vec::new();
    for command in commands {
        actions.extend(match (command.subtype(), node_of(command.def.as_deref())) {
            (At::AtSetRelOptions | At::AtResetRelOptions, _) if is_hnsw => {
                let error = Error::unsupported("changing the options of an hnsw index");
                return Err(error.with_hint("Drop the index, and create it again."));
            }
            (kind @ (At::AtSetRelOptions | At::AtResetRelOptions), Some(Node::List(list))) => {
                hints::actions(
                    HintTarget::Index(name.to_owned()),
                    &list.items,
                    kind == At::AtSetRelOptions,
                )?
            }
            (At::AtChangeOwner | At::AtSetTableSpace, _) => {
                alter::actions(binder, command, table, &mut Vec::new())?
            }
            (At::AtAttachPartition, Some(Node::PartitionCmd(attach))) => {
                vec![partition::attach_index(binder.resolver(), attach, table, name)?]
            }
            (At::AtSetStatistics, _) => vec![hints::of_index_key(command, table, name)?],
            _ => {
                return Err(Error::new(
                    sqlstate::WRONG_OBJECT_TYPE,
                    format!("\"{name}\" is not a table"),
                ));
            }
        });
    }
    Ok(actions)
}
