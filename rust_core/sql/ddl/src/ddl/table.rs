//! CREATE TABLE and DROP TABLE: checked here, and applied by the catalog.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType, DropBehavior, ObjectType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::temporary::on_commit;
use phantom_binder::bind::{BindContext, Binder, node_of, string_of, strings_of};
use phantom_catalog::{Column, Deferral, Hint, Identity, Inheritance, Referential, Sequence};
use phantom_parser::words;
use phantom_statement::Body;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::foreign_keys::NewForeignKey;
use phantom_statement::schema::{
    CreateTable, Drop, NewIndex, OwnSequence, RelationKind, SchemaChange, TableName, object_name,
};
use phantom_types::TypeId;

use super::column::{Constraints, KeyConstraint};
use super::parents::{Parents, merge_column};
use super::{check, column, generated, hints, key, like, partition, table_options, trigger};

/// PostgreSQL's limit on the columns of a table.
const COLUMNS_MAX: usize = 1_600;
/// PostgreSQL's limit on the columns of an index.
const KEY_COLUMNS_MAX: usize = 32;

pub(crate) fn create_table(binder: &mut Binder<'_>, create: &protobuf::CreateStmt) -> Result<Body> {
    let range = create.relation.as_ref().expect("CREATE TABLE names a table");
    refuse_absent_options(create)?;
    let schema = creation_schema(binder.resolver(), range)?;
    binder.definition.new_table = Some((schema.clone(), range.relname.clone()));
    let on_commit = on_commit(create.oncommit(), &schema)?;
    let (prefixes, search_mapping) = table_options::of_new_table(&create.options)?;
    let mut table = CreateTable {
        name: (schema, range.relname.clone()),
        columns: Vec::new(),
        primary_key: Vec::new(),
        primary_key_name: String::new(),
        sequences: Vec::new(),
        indexes: Vec::new(),
        checks: Vec::new(),
        of_query: None,
        foreign_keys: Vec::new(),
        if_not_exists: create.if_not_exists,
        on_commit,
        prefixes,
        search_mapping,
        hints: hints::with_persistence(hints::of_new_table(&create.options)?, range),
        is_invalid: false,
        partitioning: None,
        inheritance: Inheritance::default(),
        statistics: Vec::new(),
        like: Vec::new(),
        comments: Vec::new(),
        position: phantom_parser::position_of(binder.context.text, range.location),
    };
    let empty = table.if_not_exists.then(|| table.clone());
    if let Err(error) = table_definition(binder, &mut table, create) {
        // PostgreSQL skips an existing relation before it reads the definition.
        let empty = empty.filter(|create| {
            binder.context.catalog.holder(&create.name.0, &create.name.1).is_some()
        });
        table = CreateTable { is_invalid: true, ..empty.ok_or(error)? };
        binder.dependencies.is_single_use = true;
    }
    Ok(Body::Schema(SchemaChange::CreateTable(table)))
}

/// Adds the elements and the partition key of a new table. A step attaches a partition to its parent.
fn table_definition(
    binder: &mut Binder<'_>,
    table: &mut CreateTable,
    create: &protobuf::CreateStmt,
) -> Result<()> {
    if let Some(name) = &create.of_typename {
        super::typed::add_columns(binder, table, name)?;
    }
    let mut elements = create.table_elts.clone();
    if let (Some(bound), Some(Node::RangeVar(range))) =
        (&create.partbound, node_of(create.inh_relations.first()))
    {
        let parent = trigger::target_relation(binder.resolver(), Some(range))?;
        if binder.context.catalog.holder(&table.name.0, &table.name.1).is_none() {
            phantom_binder::bind::access::check_owner(
                &binder.context,
                parent.access.owner,
                "table",
                &parent.name,
            )?;
            partition::new_bound(binder, bound, &parent, &table.name.1)?;
        }
        elements.insert(0, super::like::of_parent(range));
    }
    let inherited = if create.partbound.is_some() { &[][..] } else { &create.inh_relations };
    let parents = Parents::add_to(binder, table, inherited)?;
    table_elements(binder, table, &elements, create.partbound.is_some())?;
    if create.partbound.is_some() {
        // Creating a partition needs no SELECT privilege on the parent, whose ownership was checked above.
        table.like.clear();
    }
    parents.complete(table, &elements)?;
    super::newer_clauses::set_not_null(table, &elements)?;
    table.partitioning = create
        .partspec
        .as_ref()
        .map(|spec| partition::partitioning(binder, spec, table.described()))
        .transpose()?;
    Ok(())
}

fn undefined_column(name: &str) -> Error {
    Error::new(sqlstate::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist"))
}

/// Adds the columns, constraints and LIKE clauses of a new table.
fn table_elements(
    binder: &mut Binder<'_>,
    table: &mut CreateTable,
    elements: &[protobuf::Node],
    is_partition: bool,
) -> Result<()> {
    let mut constraints = Constraints::default();
    let (mut generations, mut copies) = (Vec::new(), Vec::new());
    let mut constrained = Set::new();
    for element in elements {
        match node_of(Some(element)) {
            Some(Node::ColumnDef(definition)) if definition.type_name.is_none() => {
                let name = &definition.colname;
                if !constrained.insert(name) {
                    return Err(repeated_column(name));
                }
                let column = table.columns.iter_mut().find(|column| column.name == *name);
                let column = column.ok_or_else(|| undefined_column(name))?;
                *column = column::inherited_column(
                    binder,
                    column.clone(),
                    definition,
                    &table.name.1,
                    &mut constraints,
                )?;
            }
            Some(Node::ColumnDef(definition)) => {
                let defined =
                    column::column_definition(binder, definition, &table.name.1, &mut constraints)?;
                let at = add_column(table, defined.column, defined.sequence)?;
                for (name, letter) in
                    hints::of_definition(binder.resolver(), definition, table.columns[at].ty)?
                {
                    hints::merge(table, at, name, letter)?;
                }
                generations.extend(defined.generation.map(|node| (at, node)));
            }
            Some(Node::TableLikeClause(like)) => {
                copies.push(like::like(binder, like, table, &mut constraints)?);
            }
            Some(Node::Constraint(constraint))
                if constraint.contype() == ConstrType::ConstrCheck =>
            {
                // A new table has no older rows.
                let valid_check =
                    protobuf::Constraint { skip_validation: false, ..(**constraint).clone() };
                constraints.checks.push(valid_check);
            }
            Some(Node::Constraint(constraint))
                if constraint.contype() == ConstrType::ConstrNotnull => {}
            Some(Node::Constraint(constraint)) => {
                table_constraint(binder, constraint, &mut constraints)?;
            }
            absent => return Err(Error::unsupported(words::of(absent))),
        }
    }
    let described = Arc::new(table.described());
    for (at, node) in generations {
        let column = table.columns.get_mut(at).expect("the column exists");
        column.generated = Some(generated::generation(binder, &described, column, &node)?);
    }
    let (primary, unique) = constraints.keys.into_iter().partition(|key| key.is_primary);
    table.foreign_keys = constraints.foreign_keys;
    table.foreign_keys.iter_mut().for_each(|key| key.is_not_valid = false);
    primary_key(&binder.context, &mut binder.dependencies, table, primary)?;
    unique_keys(&binder.context, table, unique)?;
    for constraint in &constraints.exclusions {
        table.indexes.push(super::exclusion::index_of(binder, constraint, &described)?);
    }
    table.checks = check::new_checks(binder, &described, &constraints.checks)?;
    for copy in &copies {
        // A partition only repeats the dependencies of its parent.
        if !is_partition {
            copy.check_types(binder)?;
        }
        copy.add_rules(table, is_partition)?;
    }
    refuse_check_named_like_key(table)
}

pub(super) fn creation_schema(
    resolver: Resolver<'_>,
    range: &protobuf::RangeVar,
) -> Result<String> {
    if !range.catalogname.is_empty() && range.catalogname != resolver.context.database() {
        let names = [&*range.catalogname, &range.schemaname, &range.relname];
        return Err(resolver.context.located(range.location, other_database(&names)));
    }
    if let Some(temporary_schema) = resolver.context.temporary_schema(range)? {
        return Ok(temporary_schema);
    }
    let schema = match range.schemaname.as_str() {
        "" => resolver.context.at(range.location, resolver.first_schema())?,
        named => named.to_owned(),
    };
    match schema.as_str() {
        "pg_catalog" | "information_schema" | "pg_toast" => {
            let message = format!("permission denied to create \"{schema}.{}\"", range.relname);
            Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
                .with_detail("System catalog modifications are currently disallowed."))
        }
        temporary_schema if temporary_schema == &**resolver.context.settings.temporary_schema() => {
            Ok(schema)
        }
        _ => resolver
            .context
            .at(range.location, resolver.context.check_schema(&schema))
            .map(|()| schema),
    }
}

pub(super) fn table_constraint(
    binder: &Binder<'_>,
    constraint: &protobuf::Constraint,
    constraints: &mut Constraints,
) -> Result<()> {
    let names = |nodes: &[protobuf::Node]| {
        nodes.iter().filter_map(string_of).map(str::to_owned).collect::<Vec<String>>()
    };
    match constraint.contype() {
        ConstrType::ConstrForeign => {
            let key = foreign_key(binder, constraint, names(&constraint.fk_attrs))?;
            constraints.foreign_keys.push(key);
        }
        ConstrType::ConstrPrimary | ConstrType::ConstrUnique => {
            if !constraint.indexname.is_empty() {
                let message = "cannot use an existing index in CREATE TABLE";
                let code = sqlstate::FEATURE_NOT_SUPPORTED;
                return Err(binder.error(code, constraint.location, message));
            }
            constraints.keys.push(KeyConstraint::of(constraint, names(&constraint.keys))?);
        }
        ConstrType::ConstrExclusion => constraints.exclusions.push(constraint.clone()),
        other => return Err(binder.unsupported(constraint.location, words::constraint(other))),
    }
    Ok(())
}

/// REFERENCES, or FOREIGN KEY.
pub(super) fn foreign_key(
    binder: &Binder<'_>,
    constraint: &protobuf::Constraint,
    columns: Vec<String>,
) -> Result<NewForeignKey> {
    let range = constraint.pktable.as_ref().expect("a foreign key refers to a table");
    let action = |letter: &str| match letter {
        "r" => Referential::Restrict,
        "c" => Referential::Cascade,
        "n" => Referential::SetNull,
        "d" => Referential::SetDefault,
        _ => Referential::NoAction,
    };
    let names =
        |nodes: &[protobuf::Node]| strings_of(nodes).into_iter().map(str::to_owned).collect();
    Ok(NewForeignKey {
        name: constraint.conname.clone(),
        columns,
        parent: key::parent_name(binder, range)?,
        parent_columns: names(&constraint.pk_attrs),
        on_delete: action(&constraint.fk_del_action),
        on_update: action(&constraint.fk_upd_action),
        set_columns: names(&constraint.fk_del_set_cols),
        is_full: constraint.fk_matchtype == "f",
        is_not_valid: constraint.skip_validation,
        deferral: Deferral::of(constraint.deferrable, constraint.initdeferred),
    })
}

/// The indexes of a key's columns in `columns`.
///
/// # Errors
/// `42703` for a missing column, `42701` for a duplicate, `54011` for too many, `42704` for a
/// type without an ordering.
pub(super) fn key_columns(
    context: &BindContext<'_>,
    columns: &[Column],
    key: &KeyConstraint,
) -> Result<Vec<usize>> {
    check_width(key.columns.len() + key.included.len())?;
    let mut positions: Vec<usize> = Vec::with_capacity(key.columns.len());
    for name in &key.columns {
        let is_named = |column: &Column| column.name == *name && !column.is_dropped;
        let at = columns.iter().position(is_named).ok_or_else(|| {
            let message = format!("column \"{name}\" named in key does not exist");
            context.error(sqlstate::UNDEFINED_COLUMN, key.location, message)
        })?;
        if positions.contains(&at) {
            let kind = if key.is_primary { "primary key" } else { "unique" };
            let message = format!("column \"{name}\" appears twice in {kind} constraint");
            return Err(context.error(sqlstate::DUPLICATE_COLUMN, key.location, message));
        }
        check_order(columns.get(at).expect("found above").ty)?;
        positions.push(at);
    }
    Ok(positions)
}

/// Adds the UNIQUE constraints, except those that duplicate another key.
fn unique_keys(
    context: &BindContext<'_>,
    table: &mut CreateTable,
    keys: Vec<KeyConstraint>,
) -> Result<()> {
    for key in keys {
        let positions = key_columns(context, &table.columns, &key)?;
        let is_primary = positions
            .iter()
            .map(|at| at + 1)
            .eq(table.primary_key.iter().map(|attnum| usize::from(*attnum)));
        let index = key.into_index();
        let same = |other: &&mut NewIndex| {
            other.keys == index.keys
                && other.included == index.included
                && other.nulls_are_equal == index.nulls_are_equal
                && other.deferrable.map(|key| key.deferral)
                    == index.deferrable.map(|key| key.deferral)
        };
        let included = table.hints.iter().filter(|hint| hint.name == Hint::INCLUDE);
        let included = included.map(|hint| &table.columns[usize::from(hint.column) - 1].name);
        if is_primary && index.is_unique && !index.nulls_are_equal && included.eq(&index.included) {
            let default_name = object_name(&table.name.1, "", "pkey");
            if !index.name.is_empty() && table.primary_key_name == default_name {
                table.primary_key_name = index.name;
            }
        } else if let Some(other) = table.indexes.iter_mut().find(same) {
            if other.name.is_empty() {
                other.name = index.name;
            }
        } else {
            table.indexes.push(index);
        }
    }
    Ok(())
}

fn primary_key(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    table: &mut CreateTable,
    keys: Vec<KeyConstraint>,
) -> Result<()> {
    let mut keys = keys.into_iter();
    let Some(key) = keys.next() else { return Ok(()) };
    if let Some(KeyConstraint { location, .. }) = keys.next() {
        let message =
            format!("multiple primary keys for table \"{}\" are not allowed", table.name.1);
        return Err(context.error(sqlstate::INVALID_TABLE_DEFINITION, location, message));
    }
    for at in key_columns(context, &table.columns, &key)? {
        table.primary_key.push(u16::try_from(at + 1).expect("COLUMNS_MAX fits"));
        table.columns.get_mut(at).expect("found above").not_null = true;
    }
    if key.deferral != Deferral::Never {
        // Rows cannot be stored under a key that may repeat.
        table.primary_key.clear();
        table.indexes.push(key.into_index());
        return Ok(());
    }
    for name in &key.included {
        let column = table.described().attnum(name).ok_or_else(|| {
            context.error(
                sqlstate::UNDEFINED_COLUMN,
                key.location,
                format!("column \"{name}\" named in key does not exist"),
            )
        })?;
        table.hints.push(Hint {
            of: Hint::PRIMARY_KEY,
            column,
            name: Hint::INCLUDE.to_owned(),
            value: String::new(),
        });
    }
    table.hints.extend(hints::on(Hint::PRIMARY_KEY, key.parameters));
    table.primary_key_name = if key.name.is_empty() {
        key::free_name(context, dependencies, &table.described(), "", "pkey")
    } else {
        key.name
    };
    Ok(())
}

pub(crate) fn drop_table(resolver: Resolver<'_>, drop: &protobuf::DropStmt) -> Result<Body> {
    let kind = match drop.remove_type() {
        ObjectType::ObjectTable => RelationKind::Table,
        ObjectType::ObjectSequence => RelationKind::Sequence,
        ObjectType::ObjectIndex => RelationKind::Index,
        ObjectType::ObjectView => RelationKind::View,
        ObjectType::ObjectMatview => RelationKind::MaterializedView,
        other => return Err(Error::unsupported(format!("DROP {}", words::object(other)))),
    };
    let cascades = drop.behavior() == DropBehavior::DropCascade;
    let mut names: Vec<TableName> = Vec::with_capacity(drop.objects.len());
    for object in &drop.objects {
        let Some(Node::List(list)) = node_of(Some(object)) else { continue };
        names.push(match strings_of(&list.items).as_slice() {
            [name] => resolver.qualified_name("", name),
            [schema, name] => {
                (resolver.context.resolve_schema_alias(schema).to_owned(), (*name).to_owned())
            }
            [database, schema, name] if *database == resolver.context.database() => {
                (resolver.context.resolve_schema_alias(schema).to_owned(), (*name).to_owned())
            }
            other if other.len() == 3 => return Err(other_database(other)),
            other => {
                let names = other.join(".");
                let what = format!("improper relation name (too many dotted names): {names}");
                return Err(Error::new(sqlstate::SYNTAX_ERROR, what));
            }
        });
    }
    let drop =
        Drop { kind, names, if_exists: drop.missing_ok, is_concurrent: drop.concurrent, cascades };
    Ok(Body::Schema(SchemaChange::Drop(drop)))
}

/// Adds a column to a new table, with its own sequence if it has one. Returns its index.
///
/// # Errors
/// `42701` for a duplicate name, `54011` for too many columns.
pub(super) fn add_column(
    table: &mut CreateTable,
    column: Column,
    sequence: Option<(Identity, Sequence)>,
) -> Result<usize> {
    let at = merge_column(table, &column)?.map_or_else(|| append_column(table, column), Ok)?;
    if let Some((identity, sequence)) = sequence {
        let column = u16::try_from(at + 1).expect("COLUMNS_MAX fits");
        table.sequences.push(OwnSequence { column, identity, sequence });
    }
    Ok(at)
}

fn repeated_column(name: &str) -> Error {
    Error::new(sqlstate::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once"))
}

pub(super) fn append_column(table: &mut CreateTable, column: Column) -> Result<usize> {
    if table.columns.len() >= COLUMNS_MAX {
        let message = format!("tables can have at most {COLUMNS_MAX} columns");
        return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
    }
    if table.columns.iter().any(|other| other.name == column.name) {
        return Err(repeated_column(&column.name));
    }
    table.columns.push(column);
    Ok(table.columns.len() - 1)
}

/// # Errors
/// `54011` for more columns than an index can have.
pub(crate) fn check_width(columns: usize) -> Result<()> {
    if columns <= KEY_COLUMNS_MAX {
        return Ok(());
    }
    let message = format!("cannot use more than {KEY_COLUMNS_MAX} columns in an index");
    Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message))
}

/// # Errors
/// `42704` for a type without an ordering.
pub(super) fn check_order(ty: TypeId) -> Result<()> {
    if ty.has_order() && ty != TypeId::UNKNOWN {
        return Ok(());
    }
    let message = format!(
        "data type {} has no default operator class for access method \"btree\"",
        ty.sql_name()
    );
    Err(Error::new(sqlstate::UNDEFINED_OBJECT, message).with_hint(
        "You must specify an operator class for the index or define a default operator class for the data type.",
    ))
}

fn other_database(names: &[&str]) -> Error {
    let shown = names.join(".");
    let message = format!("cross-database references are not implemented: \"{shown}\"");
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
}

pub(super) fn refuse_absent_options(create: &protobuf::CreateStmt) -> Result<()> {
    let absent = match create {
        _ if !matches!(&*create.tablespacename, "" | "pg_default") => "TABLESPACE",
        _ if !matches!(&*create.access_method, "" | "heap") => "USING an access method",
        _ => return Ok(()),
    };
    Err(Error::unsupported(absent))
}

pub(super) fn refuse_key_options(constraint: &protobuf::Constraint) -> Result<()> {
    if !constraint.indexspace.is_empty() || !constraint.access_method.is_empty() {
        return Err(Error::unsupported("USING INDEX TABLESPACE"));
    }
    let is_primary = constraint.contype() == ConstrType::ConstrPrimary;
    let what = if is_primary { "primary key" } else { "UNIQUE constraint" };

    if constraint.without_overlaps {
        return Err(Error::unsupported(format!("WITHOUT OVERLAPS of a {what}")));
    }
    Ok(())
}

fn refuse_check_named_like_key(table: &CreateTable) -> Result<()> {
    let is_key = |name: &String| {
        *name == table.primary_key_name || table.indexes.iter().any(|index| index.name == *name)
    };
    if let Some(check) = table.checks.iter().find(|check| is_key(&check.name)) {
        let message = format!(
            "constraint \"{}\" for relation \"{}\" already exists",
            check.name, table.name.1
        );
        return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
    }
    Ok(())
}
