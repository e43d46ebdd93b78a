//! PARTITION BY, FOR VALUES, and the checks of ATTACH and DETACH PARTITION.

use pg_query::NodeRef;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, PartitionBoundSpec, PartitionStrategy};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_binder::bind::expr::coerce::can_coerce;
use phantom_binder::bind::expr::{collation, location_of};
use phantom_binder::bind::names::SYSTEM_COLUMNS;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::rewrite::bounds::KEY_CLAUSE;
use phantom_binder::bind::stored::{formulas, parsed};
use phantom_binder::bind::{Binder, node_of, objects, strings_of};
use phantom_catalog::{
    BoundValue, Collation, Hint, KeyExpression, Partition, PartitionBound, Partitioning, Strategy,
    Table,
};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::partition_map::PartitionMap;
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_optimizer::collation::is_collatable;
use phantom_statement::schema::{Action, HintTarget};
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId, format, is_temporary, quoted};

use super::table::{check_order, check_width};
use super::{alter, index, trigger};

/// The greatest modulus of a hash partition. A statement lists the partition of every remainder.
const MODULUS_MAX: u32 = 16_384;
/// The most levels of partitions, which are expanded recursively.
const LEVELS_MAX: usize = 16;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message)
}

fn invalid_bound(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_TABLE_DEFINITION, message)
}

/// PARTITION BY.
pub(super) fn partitioning(
    binder: &mut Binder<'_>,
    spec: &protobuf::PartitionSpec,
    table: Table,
) -> Result<Partitioning> {
    let strategy = match spec.strategy() {
        PartitionStrategy::List if spec.part_params.len() > 1 => {
            return Err(invalid(
                "cannot use \"list\" partition strategy with more than one column",
            ));
        }
        PartitionStrategy::List => Strategy::List,
        PartitionStrategy::Hash => Strategy::Hash,
        _ => Strategy::Range,
    };
    check_width(spec.part_params.len())?;
    let (table, mut keys) = (Arc::new(table), Vec::new());
    for element in &spec.part_params {
        let Some(Node::PartitionElem(element)) = node_of(Some(element)) else { continue };
        let at = element.location;
        let node = binder.at(at, key_node(element, &table))?;
        let bound = index::index_formula(binder, &table, &node, KEY_CLAUSE)
            .map_err(|error| error.with_position(0))?;
        let (ty, columns_read) = (bound.expr.ty, bound.formula.columns());
        if ty == TypeId::RECORD {
            return Err(invalid_bound(format!(
                "partition key column {} has pseudo-type record",
                keys.len() + 1
            )));
        }
        if columns_read.is_empty() {
            return Err(invalid("cannot use constant expression as partition key"));
        }
        if let Some(column) = columns_read
            .iter()
            .filter_map(|attnum| table.column(*attnum))
            .find(|column| column.generated.is_some())
        {
            let detail = format!("Column \"{}\" is a generated column.", column.name);
            return Err(binder.context.located(
                at,
                invalid("cannot use generated column in partition key").with_detail(detail),
            ));
        }
        check_order(ty)?;
        if strategy == Strategy::Hash && !ty.is_hashable() {
            return Err(binder.unsupported(
                at,
                format!("a hash partition key of type {}", binder.type_name(ty)),
            ));
        }
        // Replacing the function would leave rows in the wrong partitions.
        if !phantom_types::stored_calls(&bound.formula.text).is_empty() {
            return Err(binder.unsupported(at, "a user-defined function in a partition key"));
        }
        keys.push(KeyExpression {
            name: String::new(),
            ty,
            collation: key_collation(binder, element, ty, bound.collation)?,
            formula: bound.formula,
            is_call: bound.is_call,
        });
    }
    Ok(Partitioning { strategy, keys, partitions: Vec::new() })
}

/// The expression of a part of the key.
fn key_node(element: &protobuf::PartitionElem, table: &Table) -> Result<Node> {
    let name = element.name.as_str();
    match node_of(element.expr.as_deref()) {
        Some(node) => Ok(node.clone()),
        None if table.attnum(name).is_some() => parsed(&quoted(name)),
        None if SYSTEM_COLUMNS.contains(&name) => {
            Err(invalid(format!("cannot use system column \"{name}\" in partition key")))
        }
        None => Err(Error::new(
            sqlstate::UNDEFINED_COLUMN,
            format!("column \"{name}\" named in partition key does not exist"),
        )),
    }
}

/// Checks the operator class and the COLLATE of a key whose value has the collation `value_collation`. Keys compare as bytes.
fn key_collation(
    binder: &mut Binder<'_>,
    element: &protobuf::PartitionElem,
    ty: TypeId,
    value_collation: Collation,
) -> Result<Collation> {
    if let Some(name) =
        strings_of(&element.opclass).pop().filter(|class| !index::is_usual_class(class, ty))
    {
        return Err(binder
            .unsupported(element.location, format!("operator class {name} in a partition key")));
    }
    if element.collation.is_empty() {
        return Ok(value_collation);
    }
    let named = collation::named(binder, &strings_of(&element.collation))?;
    if !is_collatable(ty) {
        let message = format!("collations are not supported by type {}", binder.type_name(ty));
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    match collation::resolved(&binder.context, named) {
        same if same == value_collation => Ok(value_collation),
        Collation::C | Collation::Posix => Ok(named),
        _ => Err(Error::unsupported(format!("COLLATE \"{}\" in a partition key", named.name()))),
    }
}

/// FOR VALUES of a partition `name`, which must not overlap the others of `parent`.
pub(super) fn new_bound(
    binder: &mut Binder<'_>,
    spec: &PartitionBoundSpec,
    parent: &Table,
    name: &str,
) -> Result<PartitionBound> {
    let catalog = binder.context.catalog;
    let Some((map, partitioning)) =
        PartitionMap::of(catalog, parent).zip(parent.partitioning.as_ref())
    else {
        return Err(invalid(format!("\"{}\" is not partitioned", parent.name)));
    };
    let name_of = |oid| catalog.table_by_oid(oid).map_or("", |table| &table.name);
    let bound = match partitioning.strategy {
        Strategy::Hash if spec.is_default => {
            return Err(invalid_bound("a hash-partitioned table may not have a default partition"));
        }
        _ if spec.is_default && map.rest == parent.oid => return Ok(PartitionBound::Default),
        _ if spec.is_default => {
            let message = format!(
                "partition \"{name}\" conflicts with existing default partition \"{}\"",
                name_of(map.rest)
            );
            return Err(binder.context.located(spec.location, invalid(message)));
        }
        other if !other.name().starts_with(&spec.strategy) => {
            let message = format!("invalid bound specification for a {} partition", other.name());
            return Err(binder.context.located(spec.location, invalid_bound(message)));
        }
        Strategy::Hash => hash_bound(spec, &catalog.partitions(parent))?,
        Strategy::List => {
            let values = spec
                .listdatums
                .iter()
                .map(|node| bound_value(binder, node, &partitioning.keys[0], parent));
            let (mut values, mut seen) = (values.collect::<Result<Vec<_>>>()?, Set::new());
            values.retain(|value| seen.insert(value.clone()));
            PartitionBound::List(values)
        }
        Strategy::Range => PartitionBound::Range(
            range_end(binder, ("FROM", &spec.lowerdatums), &partitioning.keys, parent)?,
            range_end(binder, ("TO", &spec.upperdatums), &partitioning.keys, parent)?,
        ),
    };
    for (at, span) in map.spans(&bound).iter().enumerate() {
        let location = node_of(spec.listdatums.get(at).or(spec.lowerdatums.first()))
            .map_or(spec.location, location_of);
        if span.0 >= span.1 {
            return Err(binder.context.located(
                location,
                invalid(format!("empty range bound specified for partition \"{name}\"")),
            ));
        }
        if let Some(other) = map.overlapping(span).map(name_of) {
            return Err(binder.context.located(
                location,
                invalid(format!("partition \"{name}\" would overlap partition \"{other}\"")),
            ));
        }
    }
    Ok(bound)
}

fn range_end(
    binder: &mut Binder<'_>,
    (clause, nodes): (&str, &[protobuf::Node]),
    keys: &[KeyExpression],
    table: &Table,
) -> Result<Vec<BoundValue>> {
    if nodes.len() != keys.len() {
        return Err(invalid_bound(format!(
            "{clause} must specify exactly one value per partitioning column"
        )));
    }
    let mut values: Vec<BoundValue> = Vec::new();
    for (node, key) in nodes.iter().zip(keys) {
        let value = match &node.node {
            Some(Node::ColumnRef(column)) if strings_of(&column.fields) == ["minvalue"] => {
                BoundValue::Min
            }
            Some(Node::ColumnRef(column)) if strings_of(&column.fields) == ["maxvalue"] => {
                BoundValue::Max
            }
            _ => bound_value(binder, node, key, table)?,
        };
        if value == BoundValue::Null {
            return Err(invalid("cannot specify NULL in range bound"));
        }
        if let Some(last @ (BoundValue::Min | BoundValue::Max)) = values.last()
            && *last != value
        {
            let word = if *last == BoundValue::Min { "MINVALUE" } else { "MAXVALUE" };
            let message = format!("every bound following {word} must also be {word}");
            return Err(binder.error(
                sqlstate::DATATYPE_MISMATCH,
                node_of(Some(node)).map_or(-1, location_of),
                message,
            ));
        }
        values.push(value);
    }
    Ok(values)
}

fn bound_value(
    binder: &mut Binder<'_>,
    node: &protobuf::Node,
    key: &KeyExpression,
    table: &Table,
) -> Result<BoundValue> {
    let node = node_of(Some(node)).expect("the grammar gives a value");
    if let Some((NodeRef::ColumnRef(column), ..)) =
        node.nodes().into_iter().find(|found| matches!(found.0, NodeRef::ColumnRef(_)))
    {
        let message = "cannot use column reference in partition bound expression";
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, column.location, message));
    }
    let (value, at) = (formulas::over_row(binder, node, "partition bound")?, location_of(node));
    let mut is_not_constant = |expr: &Expr| {
        matches!(expr.kind, ExprKind::Subquery(_) | ExprKind::Param(_))
            || phantom_statement::is_session_call(expr)
    };
    if value.any(&mut is_not_constant) || value.may_be_volatile() {
        return Err(binder
            .unsupported(at, "a subquery, a parameter or a volatile call in a partition bound"));
    }
    if !can_coerce(value.ty, key.ty, CastContext::Assignment) {
        let (ty, column) = (binder.type_name(key.ty), key.formula.text(table, false));
        let message =
            format!("specified value cannot be cast to type {ty} for column \"{column}\"");
        return Err(binder.error(sqlstate::DATATYPE_MISMATCH, at, message));
    }
    let typmod = key
        .column()
        .and_then(|attnum| table.column(attnum))
        .map_or(NO_TYPMOD, |column| column.typmod);
    let value = binder.coerce(value, key.ty, typmod, CastContext::Assignment, at)?;
    let value = Scope::new(&[], &binder.context.eval_now())
        .value(&formulas::normalized(binder, value)?.0, &NoColumns)?;
    if value.is_null() {
        return Ok(BoundValue::Null);
    }
    let mut bytes = Vec::new();
    format::write_binary(&value, &mut bytes);
    Ok(BoundValue::Binary(bytes))
}

/// ATTACH PARTITION or DETACH PARTITION.
pub(super) fn set_partition(
    binder: &mut Binder<'_>,
    command: &protobuf::AlterTableCmd,
    parent: &Table,
) -> Result<Action> {
    let Some(Node::PartitionCmd(command)) = node_of(command.def.as_deref()) else {
        unreachable!("the command names a partition")
    };
    let (catalog, parent_name) = (binder.context.catalog, &parent.name);
    if parent.partitioning.is_none() {
        return Err(invalid(format!("table \"{parent_name}\" is not partitioned")));
    }
    let child = trigger::target_relation(binder.resolver(), command.name.as_ref())?;
    binder.dependencies.relations.extend(catalog.partition_tree(&child).into_iter().cloned());
    let name = &child.name;
    let Some(spec) = &command.bound else {
        let mut siblings =
            catalog.partitions(parent).into_iter().filter_map(|table| table.partition.as_ref());
        if command.concurrent
            && siblings.any(|partition| partition.bound == PartitionBound::Default)
        {
            let message = "cannot detach partitions concurrently when a default partition exists";
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if child.partition.as_ref().is_some_and(|partition| partition.parent == parent.oid) {
            let is_concurrent = command.concurrent;
            return Ok(Action::SetPartition { child: child.oid, bound: None, is_concurrent });
        }
        return Err(Error::new(
            sqlstate::UNDEFINED_TABLE,
            format!("relation \"{name}\" is not a partition of relation \"{parent_name}\""),
        ));
    };
    check_attachable(&child, parent)?;
    if child.of_type().is_some() {
        return Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            "cannot attach a typed table as partition",
        ));
    }
    check_indexes_complete(catalog, &child, parent)?;
    let subtree = catalog.partition_tree(&child);
    if subtree.iter().any(|table| table.oid == parent.oid) {
        return Err(Error::new(sqlstate::DUPLICATE_TABLE, "circular inheritance not allowed")
            .with_detail(format!("\"{parent_name}\" is already a child of \"{name}\".")));
    }
    if subtree.iter().any(|table| {
        catalog.ancestors(table).chain(catalog.ancestors(parent)).count() >= LEVELS_MAX
    }) {
        return Err(Error::new(
            sqlstate::PROGRAM_LIMIT_EXCEEDED,
            format!("partitions can have at most {LEVELS_MAX} levels"),
        ));
    }
    let bound = new_bound(binder, spec, parent, name)?;
    check_definition(&child, parent)?;
    let bound = Some(Partition { parent: parent.oid, bound });
    Ok(Action::SetPartition { child: child.oid, bound, is_concurrent: false })
}

/// Refuses a new partition if one of its indexes would be attached to the parent's index, but is missing from
/// its own partitions.
fn check_indexes_complete(
    catalog: &phantom_catalog::CatalogSnapshot,
    child: &Table,
    parent: &Table,
) -> Result<()> {
    let key = Some(&parent.primary_key_name).filter(|name| !name.is_empty());
    let mut child_indexes = parent
        .indexes
        .iter()
        .map(|index| &index.name)
        .chain(key)
        .filter_map(|name| child.name_like(parent, name));
    let Some(name) = child_indexes.find(|name| !catalog.is_index_complete(child, name)) else {
        return Ok(());
    };
    Err(Error::unsupported(format!("attaching a table with the invalid index \"{name}\""))
        .with_hint("Drop the index, or attach those of its partitions to it."))
}

/// The action of ALTER INDEX .. ATTACH PARTITION.
pub(super) fn attach_index(
    resolver: Resolver<'_>,
    command: &protobuf::PartitionCmd,
    parent: &Table,
    index: &str,
) -> Result<Action> {
    if command.bound.is_some() {
        return Err(invalid(format!("\"{index}\" is not a partitioned table")));
    }
    let (schema, name) =
        alter::changed_name(resolver, command.name.as_ref().expect("the grammar names an index"))?;
    if resolver.context.catalog.table(&schema, &name).is_some() {
        return Err(invalid(format!("\"{name}\" is not an index")));
    }
    let child = objects::indexed_table(resolver, &[&schema, &name])?;
    let message = format!("cannot attach index \"{name}\" as a partition of index \"{index}\"");
    if child.partition.as_ref().is_none_or(|partition| partition.parent != parent.oid) {
        let detail = format!(
            "Index \"{name}\" is not an index on any partition of table \"{}\".",
            parent.name
        );
        return Err(
            Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_detail(detail)
        );
    }
    // Of several equal indexes, any may be named.
    let mut child_with_index = Table::clone(&child);
    child_with_index.indexes.retain(|index| index.name == name);
    let mut parent_with_index = parent.clone();
    parent_with_index.indexes.retain(|other| other.name == index);
    parent_with_index.hints.clear();
    if child_with_index.name_like(&parent_with_index, index) == Some(&name) {
        Ok(Action::SetHint(HintTarget::Index(index.to_owned()), Hint::unattached(child.oid), None))
    } else {
        Err(invalid(message).with_detail("The index definitions do not match."))
    }
}

fn hash_bound(spec: &PartitionBoundSpec, siblings: &[&Arc<Table>]) -> Result<PartitionBound> {
    let [modulus, remainder] = [spec.modulus, spec.remainder].map(i32::unsigned_abs);
    if modulus == 0 {
        return Err(invalid_bound(
            "modulus for hash partition must be an integer value greater than zero",
        ));
    }
    if remainder >= modulus {
        return Err(invalid_bound("remainder for hash partition must be less than modulus"));
    }
    if modulus > MODULUS_MAX {
        return Err(Error::new(
            sqlstate::PROGRAM_LIMIT_EXCEEDED,
            format!("the modulus of a hash partition can be at most {MODULUS_MAX}"),
        ));
    }
    for sibling in siblings {
        if let Some(Partition { bound: PartitionBound::Hash(other, _), .. }) = sibling.partition
            && !modulus.max(other).is_multiple_of(modulus.min(other))
        {
            let (fails, name) =
                (if modulus > other { "divisible by" } else { "a factor of" }, &sibling.name);
            return Err(invalid("every hash partition modulus must be a factor of the next larger modulus")
                .with_detail(format!("The new modulus {modulus} is not {fails} {other}, the modulus of existing partition \"{name}\".")));
        }
    }
    Ok(PartitionBound::Hash(modulus, remainder))
}

/// Checks that a relation is of a kind that can become a partition of `parent`.
fn check_attachable(child: &Table, parent: &Table) -> Result<()> {
    let (name, of) = (&child.name, &parent.name);
    let lifetime =
        |table: &Table| if is_temporary(&table.schema) { "temporary" } else { "permanent" };
    let shards = |table: &Table| {
        (
            table.is_reference(),
            table.hashing().map(|of| {
                (of.map.clone(), table.column(of.column).map(|column| column.name.clone()))
            }),
        )
    };
    let message = match () {
        () if child.kind() != "table" || child.oid < phantom_types::FIRST_USER_OID => {
            format!("\"{name}\" is not a table")
        }
        () if child.partition.is_some() => format!("\"{name}\" is already a partition"),
        () if !child.inheritance.parents.is_empty() => {
            "cannot attach inheritance child as partition".to_owned()
        }
        () if child.has_children() => "cannot attach inheritance parent as partition".to_owned(),
        () if lifetime(child) != lifetime(parent)
            || is_temporary(&child.schema) && child.schema != parent.schema =>
        {
            format!(
                "cannot attach a {} relation as partition of {} relation \"{of}\"",
                lifetime(child),
                lifetime(parent)
            )
        }
        () if !child.is_plain() && shards(child) != shards(parent) => {
            return Err(invalid_bound(format!("table \"{name}\" is not distributed like \"{of}\""))
                .with_hint("Call undistribute_table() first. A local table is distributed when it is attached."));
        }
        () => return Ok(()),
    };
    Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
}

/// Checks that a table has the columns and the CHECK constraints of its new parent.
pub(super) fn check_definition(child: &Table, parent: &Table) -> Result<()> {
    let (table, mismatch) =
        (&child.name, |message| Error::new(sqlstate::DATATYPE_MISMATCH, message));
    if let Some(extra) = child
        .columns
        .iter()
        .find(|column| !column.is_dropped && parent.attnum(&column.name).is_none())
        && parent.partitioning.is_some()
    {
        return Err(mismatch(format!(
            "table \"{table}\" contains column \"{}\" not found in parent \"{}\"",
            extra.name, parent.name
        ))
        .with_detail("The new partition may contain only the columns present in parent."));
    }
    for of_parent in parent.columns.iter().filter(|column| !column.is_dropped) {
        let (name, generation) = (
            &of_parent.name,
            of_parent.generated.as_ref().map(|formula| formula.text(parent, false)),
        );
        return Err(mismatch(match child.attnum(name).and_then(|attnum| child.column(attnum)) {
            None => format!("child table is missing column \"{name}\""),
            Some(of_child)
                if (of_child.ty, of_child.typmod, of_child.domain)
                    != (of_parent.ty, of_parent.typmod, of_parent.domain) =>
            {
                format!("child table \"{table}\" has different type for column \"{name}\"")
            }
            Some(of_child) if of_child.collation != of_parent.collation => {
                let message = format!(
                    "child table \"{table}\" has different collation for column \"{name}\""
                );
                return Err(Error::new(sqlstate::COLLATION_MISMATCH, message));
            }
            Some(of_child) if of_parent.not_null && !of_child.not_null => {
                format!("column \"{name}\" in child table must be marked NOT NULL")
            }
            Some(of_child) if generation.is_some() && of_child.generated.is_none() => {
                format!("column \"{name}\" in child table must be a generated column")
            }
            Some(of_child)
                if of_child.generated.as_ref().map(|formula| formula.text(child, false))
                    != generation =>
            {
                format!("column \"{name}\" in child table has a conflicting generation expression")
            }
            Some(_) => continue,
        }));
    }
    for of_parent in parent.inheritable_checks() {
        let name = &of_parent.name;
        return Err(match child.inheritable_checks().find(|check| check.name == *name) {
            None => mismatch(format!("child table is missing constraint \"{name}\"")),
            Some(of_child) if of_child.text(child, false) != of_parent.text(parent, false) => {
                mismatch(format!(
                    "child table \"{table}\" has different definition for check constraint \"{name}\""
                ))
            }
            Some(of_child) if of_child.is_not_valid && !of_parent.is_not_valid => invalid(format!(
                "constraint \"{name}\" conflicts with NOT VALID constraint on child table \"{table}\""
            )),
            Some(_) => continue,
        });
    }
    Ok(())
}
