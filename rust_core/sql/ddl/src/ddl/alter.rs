//! Binds the commands of ALTER TABLE, its RENAME forms, and TRUNCATE.
//!
//! None of these touches rows here. An added column reads as one constant in all older rows. A
//! dropped column keeps its position, but is hidden.

use std::sync::Arc;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableType, ConstrType, DropBehavior, ObjectType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::check_usage;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::{defaults, domain_rules};
use phantom_binder::bind::{BindContext, Binder, names, node_of, objects};
use phantom_catalog::{Column, ColumnDefault, Deferral, Hint, Table};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_parser::words;
use phantom_statement::Body;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::{
    Action, AlterTable, HintTarget, RelationKind, SchemaChange, TableName, Truncate, UserTypeAction,
};
use phantom_types::format;

use super::column::Constraints;
use super::{
    check, column, generated, hints, key, parents, partition, retype, table, table_options,
    trigger, user_type,
};

/// The relation kind for ALTER's object type, if it is a supported one.
pub(super) fn altered_kind(specified: ObjectType) -> Option<RelationKind> {
    match specified {
        ObjectType::ObjectTable => Some(RelationKind::Table),
        ObjectType::ObjectSequence => Some(RelationKind::Sequence),
        ObjectType::ObjectView => Some(RelationKind::View),
        ObjectType::ObjectMatview => Some(RelationKind::MaterializedView),
        _ => None,
    }
}

pub(crate) fn rename(resolver: Resolver<'_>, rename: &protobuf::RenameStmt) -> Result<Body> {
    match (rename.rename_type(), &rename.relation) {
        (ObjectType::ObjectSchema, _) => return super::namespace::rename_schema(rename),
        (ObjectType::ObjectType, _) => {
            let action = UserTypeAction::Rename(rename.newname.clone());
            return user_type::change_type(resolver, rename.object.as_deref(), action);
        }
        (ObjectType::ObjectIndex, Some(range)) => {
            let name = changed_name(resolver, range)?;
            let names = [name.clone(), (name.0, rename.newname.clone())];
            let if_exists = rename.missing_ok;
            return Ok(Body::Schema(SchemaChange::RenameIndex { names, if_exists }));
        }
        (ObjectType::ObjectTabconstraint, Some(range)) => {
            let name = changed_name(resolver, range)?;
            let new = (name.0.clone(), rename.newname.clone());
            let action = Action::RenameConstraint(rename.subname.clone(), rename.newname.clone());
            let names = vec![name, new];
            let (bound, if_exists) = (bound_to(resolver.context, &names), rename.missing_ok);
            let alter = AlterTable {
                if_exists,
                is_only: !range.inh,
                ..AlterTable::only(names, bound, action)
            };
            return Ok(Body::Schema(SchemaChange::AlterTable(alter)));
        }
        _ => {}
    }
    let is_column = rename.rename_type() == ObjectType::ObjectColumn;
    let of = if is_column { rename.relation_type() } else { rename.rename_type() };
    let specified = altered_kind(of);
    let (Some(range), Some(specified)) = (&rename.relation, specified) else {
        let kind = words::object(rename.rename_type());
        return Err(Error::unsupported(format!("ALTER {kind} .. RENAME")));
    };
    let name = changed_name(resolver, range)?;
    check_kind(resolver.context, &name, specified)?;
    let mut names = vec![name.clone()];
    let action = if is_column {
        Action::RenameColumn(rename.subname.clone(), rename.newname.clone())
    } else {
        names.push((name.0, rename.newname.clone()));
        Action::Rename(rename.newname.clone())
    };
    let (bound, if_exists) = (bound_to(resolver.context, &names), rename.missing_ok);
    let alter = AlterTable {
        specified,
        if_exists,
        is_only: !range.inh,
        ..AlterTable::only(names, bound, action)
    };
    Ok(Body::Schema(SchemaChange::AlterTable(alter)))
}

/// Checks the relation's kind: ALTER TABLE also accepts views and sequences, ALTER VIEW only
/// views.
///
/// # Errors
/// `42809` for the wrong kind of relation.
pub(super) fn check_kind(
    context: &BindContext<'_>,
    (schema, name): &TableName,
    specified: RelationKind,
) -> Result<()> {
    match context.catalog.table(schema, name) {
        Some(table) if specified != RelationKind::Table && table.kind() != specified.name() => {
            let message = format!("\"{name}\" is not a {}", specified.name());
            Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
        }
        _ => Ok(()),
    }
}

/// The table with the first of these names, if it exists.
fn bound_to(context: &BindContext<'_>, names: &[TableName]) -> Option<Arc<Table>> {
    let (schema, name) = names.first()?;
    context.catalog.table(schema, name).cloned()
}

pub(crate) fn truncate(resolver: Resolver<'_>, truncate: &protobuf::TruncateStmt) -> Result<Body> {
    let mut names = Vec::with_capacity(truncate.relations.len());
    for relation in &truncate.relations {
        match node_of(Some(relation)) {
            Some(Node::RangeVar(range))
                if !range.inh
                    && resolver.look_up(range).is_ok_and(|table| table.partitioning.is_some()) =>
            {
                return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, "cannot truncate only a partitioned table").with_hint("Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions directly."));
            }
            Some(Node::RangeVar(range)) => {
                let name = changed_name(resolver, range)?;
                check_usage(resolver, &name.0)?;
                let catalog = resolver.context.catalog;
                let table = catalog.table(&name.0, &name.1).filter(|_| range.inh);
                names.push(name);
                names.extend(
                    table
                        .into_iter()
                        .flat_map(|table| catalog.descendants(table))
                        .map(|table| (table.schema.clone(), table.name.clone())),
                );
            }
            other => return Err(Error::unsupported(words::of(other))),
        }
    }
    let restarts = truncate.restart_seqs;
    let cascades = truncate.behavior() == DropBehavior::DropCascade;
    let is_replicated = resolver.context.settings.is_applying_changes();
    Ok(Body::Schema(SchemaChange::Truncate(Truncate { names, restarts, cascades, is_replicated })))
}

/// The schema and name of a table to change, which need not exist.
pub(super) fn changed_name(
    resolver: Resolver<'_>,
    range: &protobuf::RangeVar,
) -> Result<TableName> {
    let absent = names::refuse_system_catalog(&range.schemaname, &range.relname);
    resolver.context.at(range.location, absent)?;
    Ok(resolver.qualified_name(&range.schemaname, &range.relname))
}

/// The actions of ADD CONSTRAINT. A CHECK is added to `checks` instead.
fn add_constraint(
    binder: &mut Binder<'_>,
    constraint: &protobuf::Constraint,
    table: &Table,
    checks: &mut Vec<protobuf::Constraint>,
) -> Result<Vec<Action>> {
    match constraint.contype() {
        _ if !constraint.indexname.is_empty() => {
            key::key_using_index(&binder.context, &mut binder.dependencies, constraint, table)
        }
        ConstrType::ConstrExclusion => {
            Ok(vec![super::exclusion::added(binder, constraint, table)?])
        }
        ConstrType::ConstrUnique | ConstrType::ConstrForeign | ConstrType::ConstrPrimary => {
            let mut constraints = Constraints::default();
            table::table_constraint(binder, constraint, &mut constraints)?;
            for key in constraints.keys.iter().filter(|key| !key.is_primary) {
                table::key_columns(&binder.context, &table.columns, key)
                    .map_err(without_position)?;
            }
            Ok(key_actions(&binder.context, &mut binder.dependencies, constraints, table))
        }
        _ => {
            checks.push(check::added_constraint(&binder.context, constraint)?);
            Ok(Vec::new())
        }
    }
}

/// The actions of one command. `table` is the draft after the commands of earlier passes. CHECK constraints
/// are collected in `checks`, and bound once all columns are known.
pub(super) fn actions(
    binder: &mut Binder<'_>,
    command: &protobuf::AlterTableCmd,
    table: &Table,
    checks: &mut Vec<protobuf::Constraint>,
) -> Result<Vec<Action>> {
    use AlterTableType as At;
    if let Some(firing) = super::trigger::firing_of(command.subtype()) {
        let dependencies = &mut binder.dependencies;
        return Ok(vec![trigger::set_firing(
            &binder.context,
            dependencies,
            command,
            firing,
            table,
        )?]);
    }
    match (command.subtype(), node_of(command.def.as_deref())) {
        (At::AtAddColumn, Some(Node::ColumnDef(definition))) => {
            add_column(binder, definition, command.missing_ok, table, checks)
        }
        (At::AtAddConstraint, Some(Node::Constraint(constraint))) => {
            add_constraint(binder, constraint, table, checks)
        }
        (At::AtAddIdentity, Some(Node::Constraint(constraint))) => {
            Ok(vec![key::added_identity(binder, constraint, table, command.name.clone())?])
        }
        (At::AtChangeOwner, _) => {
            let owner = command
                .newowner
                .as_ref()
                .map(|role| objects::existing_role(binder, role).map(|role| role.name.clone()));
            Ok(owner.transpose()?.map(Action::SetOwner).into_iter().collect())
        }
        (At::AtAlterColumnType, Some(Node::ColumnDef(definition))) => {
            let table_name = (table.schema.clone(), table.name.clone());
            Ok(vec![Action::SetType(retype::new_type(
                binder,
                definition,
                &command.name,
                &table_name,
            )?)])
        }
        (kind @ (At::AtSetRelOptions | At::AtResetRelOptions), Some(Node::List(list))) => {
            option_actions(binder, table, &list.items, kind == At::AtSetRelOptions)
        }
        (kind @ (At::AtSetOptions | At::AtResetOptions), Some(Node::List(list))) => hints::actions(
            HintTarget::Column(command.name.clone()),
            &list.items,
            kind == At::AtSetOptions,
        ),
        (kind @ (At::AtSetLogged | At::AtSetUnLogged), _) => {
            Ok(hints::persistence(&binder.context, table, kind == At::AtSetUnLogged))
        }
        (At::AtAddOf, Some(Node::TypeName(name))) => super::typed::set_of_type(binder, table, name),
        (At::AtDropOf, _) => Ok(vec![super::typed::drop_of_type(table)?]),
        (At::AtDropOids, _) => Ok(Vec::new()),
        (At::AtAddInherit, _) if binder.context.is_maintained(0) => Ok(Vec::new()),
        (At::AtAddInherit, Some(Node::RangeVar(range))) => {
            Ok(vec![parents::inherit(binder, table, range)?])
        }
        (At::AtDropInherit, Some(Node::RangeVar(range))) => {
            Ok(vec![parents::disinherit(binder.resolver(), table, range)?])
        }
        (At::AtSetTableSpace, _) if command.name == "pg_default" => Ok(Vec::new()),
        _ => Ok(vec![action(binder, command, table)?]),
    }
}

/// Binds `SET (..)` of a table or view if it `has_values`, and `RESET (..)` otherwise.
fn option_actions(
    binder: &mut Binder<'_>,
    table: &Table,
    options: &[protobuf::Node],
    has_values: bool,
) -> Result<Vec<Action>> {
    if table.is_view() {
        if has_values {
            super::view::allow_new_options(binder, table, options)?;
        }
        return hints::actions(HintTarget::Table, options, has_values);
    }
    let phantom_actions = table_options::actions(options, has_values)?;
    let others = options.iter().filter(|node| !table_options::is_phantom_option(node));
    Ok([phantom_actions, hints::actions(HintTarget::Table, others, has_values)?].concat())
}

fn action(
    binder: &mut Binder<'_>,
    command: &protobuf::AlterTableCmd,
    table: &Table,
) -> Result<Action> {
    use AlterTableType as At;
    let name = || command.name.clone();
    let (if_exists, cascades) =
        (command.missing_ok, command.behavior() == DropBehavior::DropCascade);
    Ok(match command.subtype() {
        At::AtDropColumn => Action::DropColumn { name: name(), if_exists, cascades },
        At::AtColumnDefault => {
            let column = table.attnum(&command.name).and_then(|attnum| table.column(attnum));
            // The catalog reports a missing column when the change runs.
            let Some((value, column)) = node_of(command.def.as_deref()).zip(column) else {
                return Ok(Action::SetDefault(name(), None));
            };
            let table_name = (table.schema.clone(), table.name.clone());
            if let Some(sequence) = key::own_sequence(binder, value, column, &table_name)? {
                return Ok(Action::SetSequence(name(), sequence));
            }
            let default = defaults::default_text(binder, value, column)
                .map_err(|error| error.with_position(0))?;
            Action::SetDefault(name(), default)
        }
        At::AtDropIdentity => Action::DropIdentity { column: name(), if_exists },
        At::AtDropExpression => Action::DropExpression { column: name(), if_exists },
        how @ (At::AtEnableRowSecurity | At::AtDisableRowSecurity) => {
            Action::EnableSecurity(how == At::AtEnableRowSecurity)
        }
        how @ (At::AtForceRowSecurity | At::AtNoForceRowSecurity) => {
            Action::ForceSecurity(how == At::AtForceRowSecurity)
        }
        At::AtAttachPartition | At::AtDetachPartition => {
            partition::set_partition(binder, command, table)?
        }
        At::AtDropNotNull => Action::DropNotNull(name()),
        At::AtSetNotNull => Action::SetNotNull(name()),
        At::AtAlterConstraint => match node_of(command.def.as_deref()) {
            Some(Node::AtalterConstraint(alter)) if alter.alter_deferrability => {
                let deferral = Deferral::of(alter.deferrable, alter.initdeferred);
                Action::AlterConstraint(alter.conname.clone(), deferral)
            }
            _ => return Err(Error::unsupported("ALTER CONSTRAINT of this form")),
        },
        At::AtValidateConstraint => Action::ValidateConstraint(name()),
        At::AtDropConstraint => Action::DropConstraint { name: name(), if_exists, cascades },
        At::AtSetStatistics | At::AtSetStorage | At::AtSetCompression => {
            hints::of_column(binder.resolver(), command, table)
        }
        At::AtClusterOn => Action::SetHint(
            HintTarget::Index(name()),
            Hint::CLUSTER.to_owned(),
            Some("t".to_owned()),
        ),
        At::AtReplicaIdentity => hints::replica_identity(command),
        At::AtDropCluster => Action::SetHint(HintTarget::Table, Hint::CLUSTER.to_owned(), None),
        other => return Err(absent_command("TABLE", other)),
    })
}

/// Binds ADD COLUMN with its constraints.
fn add_column(
    binder: &mut Binder<'_>,
    definition: &protobuf::ColumnDef,
    if_not_exists: bool,
    table: &Table,
    checks: &mut Vec<protobuf::Constraint>,
) -> Result<Vec<Action>> {
    let mut constraints = Constraints::default();
    let defined = column::column_definition(binder, definition, &table.name, &mut constraints)?;
    let mut column = defined.column;
    if table.attnum(&column.name).is_some() {
        // The column is refused or skipped, and adds no constraints.
        let column = Column::new(&column.name, column.ty);
        return Ok(vec![Action::AddColumn { column, missing: None, if_not_exists }]);
    }
    if let Some(node) = defined.generation.as_ref() {
        let mut new = table.clone();
        new.columns.push(column.clone());
        let formula = generated::generation(binder, &Arc::new(new), &column, node);
        column.generated = Some(formula.map_err(|error| error.with_position(0))?);
    }
    checks.append(&mut constraints.checks);
    let identity_action = defined.sequence.map(|(identity, sequence)| {
        let (column, name) = (
            column.name.clone(),
            key::free_name(&binder.context, &mut binder.dependencies, table, &column.name, "seq"),
        );
        Action::AddIdentity { column, identity, name, sequence, fills_rows: true }
    });
    let inheriting =
        domain_rules::with_domain_default(&binder.context, &mut binder.dependencies, &column);
    let missing = missing_value(binder, &inheriting)?;
    let hints = hints::of_definition(binder.resolver(), definition, column.ty)?.into_iter().map(
        |(name, letter)| {
            Action::SetHint(
                HintTarget::Column(definition.colname.clone()),
                name.to_owned(),
                Some(letter),
            )
        },
    );
    let add = Action::AddColumn { column, missing, if_not_exists };
    Ok([add]
        .into_iter()
        .chain(hints)
        .chain(identity_action)
        .chain(key_actions(&binder.context, &mut binder.dependencies, constraints, table))
        .collect())
}

/// An added column's value in existing rows; `None` if it is NULL, or differs by row.
fn missing_value(binder: &mut Binder<'_>, column: &Column) -> Result<Option<Vec<u8>>> {
    let Some(ColumnDefault::Expression(text)) = &column.default else { return Ok(None) };
    let value = defaults::default_of_text(binder, text, column)?;
    if value.may_be_volatile() {
        return Ok(None);
    }
    let value = Scope::new(&[], &binder.context.eval_now()).value(&value, &NoColumns)?;
    Ok((!value.is_null()).then(|| {
        let mut missing = Vec::new();
        format::write_binary(&value, &mut missing);
        missing
    }))
}

/// The actions that add keys and foreign keys.
fn key_actions(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    constraints: Constraints,
    table: &Table,
) -> Vec<Action> {
    let mut actions = Vec::new();
    for key in constraints.keys {
        if key.deferral != Deferral::Never {
            actions.extend(key::deferrable_key(context, dependencies, key, table));
            continue;
        }
        if !key.is_primary {
            actions.push(Action::AddIndex(key.into_index()));
            continue;
        }
        let name = if key.name.is_empty() {
            key::free_name(context, dependencies, table, "", "pkey")
        } else {
            key.name
        };
        actions.push(Action::AddKey {
            name: name.clone(),
            columns: key.columns,
            included: key.included,
        });
        if !key.parameters.is_empty() {
            actions.push(Action::SetParameters {
                on: HintTarget::Index(name),
                parameters: key.parameters,
                resets: false,
            });
        }
    }
    actions.extend(constraints.foreign_keys.into_iter().map(Action::AddForeignKey));
    actions
}

/// The error for an unsupported command of ALTER TABLE or ALTER INDEX.
pub(super) fn absent_command(kind: &str, command: AlterTableType) -> Error {
    let what = spaced(command.as_str_name().trim_start_matches("AT_"));
    Error::unsupported(format!("ALTER {kind} .. {what}"))
}

/// Converts a name such as `SetNotNull` to its SQL words, `SET NOT NULL`.
fn spaced(name: &str) -> String {
    let mut spaced = String::new();
    for (at, letter) in name.chars().enumerate() {
        if at > 0 && letter.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(letter.to_ascii_uppercase());
    }
    spaced
}

/// Removes the position from the error of an absent column, as PostgreSQL does.
fn without_position(error: Error) -> Error {
    if error.sqlstate == sqlstate::UNDEFINED_COLUMN { error.with_position(0) } else { error }
}
