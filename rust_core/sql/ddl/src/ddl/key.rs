//! ALTER TABLE additions that need more than a new descriptor: primary keys and column sequences.
//!
//! Rows are stored by primary key, so adding one rewrites the table (`rewrite`).

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::stored::defaults;
use phantom_binder::bind::{BindContext, Binder};
use phantom_catalog::{Column, Identity, Index, NEXTVAL, Table};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::{Action, NewIndex, Step, TableName, object_name};
use phantom_types::{Datum, TEMPORARY, is_temporary, quoted};

use super::column::KeyConstraint;
use super::rewrite::is_null;
use super::{alter, sequence};

/// A name for the primary key or a sequence of a table, which no relation has once `draft` has replaced it.
pub(super) fn free_name(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    draft: &Table,
    column: &str,
    label: &str,
) -> String {
    dependencies.is_single_use = true;
    let is_taken = |name: &String| match context.catalog.holder(&draft.schema, name) {
        Some(holder) if holder.oid == draft.oid => {
            draft.primary_key_name == *name || draft.indexes.iter().any(|index| index.name == *name)
        }
        holder => holder.is_some() || draft.indexes.iter().any(|index| index.name == *name),
    };
    let labels = [label.to_owned()].into_iter().chain((1..).map(|n| format!("{label}{n}")));
    let mut names = labels.map(|label| object_name(&draft.name, column, &label));
    names.find(|name| !is_taken(name)).expect("some numbered name is unused")
}

/// The table that a foreign key refers to. A bare name may mean the table that is being created.
pub(super) fn parent_name(binder: &Binder<'_>, range: &protobuf::RangeVar) -> Result<TableName> {
    let resolved = alter::changed_name(binder.resolver(), range)?;
    let is_meant = |(schema, name): &&TableName| {
        let path_position =
            |schema: &str| binder.resolver().path().iter().position(|known| *known == schema);
        let exists = binder.context.catalog.has_name(&resolved);
        let comes_first = is_temporary(schema)
            || path_position(schema).is_some_and(|new_position| {
                !exists || path_position(&resolved.0).is_some_and(|other| new_position < other)
            });
        let schema_matches =
            range.schemaname.is_empty() || range.schemaname == TEMPORARY && is_temporary(schema);
        *name == range.relname && schema_matches && comes_first
    };
    Ok(binder.definition.new_table.as_ref().filter(is_meant).cloned().unwrap_or(resolved))
}

/// ADD PRIMARY KEY or UNIQUE .. USING INDEX.
pub(super) fn key_using_index(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    constraint: &protobuf::Constraint,
    table: &Table,
) -> Result<Vec<Action>> {
    super::table::refuse_key_options(constraint)?;
    let (wanted, location) = (&constraint.indexname, constraint.location);
    let refuse = |code, message: String| Err(context.error(code, location, message));
    let found = table.indexes.iter().find(|index| index.name == *wanted);
    let Some(index) = found.filter(|index| !index.is_constraint) else {
        let holder = context.catalog.holder(&table.schema, wanted);
        let (code, why) = match holder {
            _ if found.is_some() || *wanted == table.primary_key_name => (
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "is already associated with a constraint".to_owned(),
            ),
            Some(other) if other.name == *wanted => {
                return refuse(
                    sqlstate::WRONG_OBJECT_TYPE,
                    format!("\"{wanted}\" is not an index"),
                );
            }
            Some(other) if other.oid != table.oid => (
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("does not belong to table \"{}\"", table.name),
            ),
            _ => (sqlstate::UNDEFINED_OBJECT, "does not exist".to_owned()),
        };
        return refuse(code, format!("index \"{wanted}\" {why}"));
    };
    let unsorted = index.keys.iter().position(|key| {
        key.descending || key.nulls_first || key.collation.is_some() || key.pattern_class.is_some()
    });
    let flaw = match unsorted {
        _ if !index.is_unique => Some(format!("\"{wanted}\" is not a unique index")),
        _ if !index.expressions.is_empty() => {
            Some(format!("index \"{wanted}\" contains expressions"))
        }
        _ if index.condition.is_some() => Some(format!("\"{wanted}\" is a partial index")),
        Some(at) => Some(format!(
            "index \"{wanted}\" column number {} does not have default sorting behavior",
            at + 1
        )),
        None => None,
    };
    if let Some(message) = flaw {
        let detail = "Cannot create a primary key or unique constraint using such an index.";
        return Err(context
            .error(sqlstate::WRONG_OBJECT_TYPE, location, message)
            .with_detail(detail));
    }
    let name = if constraint.conname.is_empty() { wanted } else { &constraint.conname };
    let is_primary = constraint.contype() == protobuf::ConstrType::ConstrPrimary;

    if constraint.deferrable {
        return rebuilt_as_deferrable(context, dependencies, constraint, table, index, name);
    }
    let name_of = |attnum| Some(table.column(attnum)?.name.clone());
    let key = is_primary.then(|| Action::AddKey {
        name: name.clone(),
        columns: index.columns().filter_map(name_of).collect(),
        included: index.included.iter().copied().filter_map(name_of).collect(),
    });
    let uses = Action::UseIndex { index: wanted.clone(), name: name.clone(), is_primary };
    Ok([uses].into_iter().chain(key).collect())
}

/// USING INDEX .. DEFERRABLE. The entries of a unique index cannot repeat, so another index replaces it.
fn rebuilt_as_deferrable(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    constraint: &protobuf::Constraint,
    table: &Table,
    index: &Index,
    name: &str,
) -> Result<Vec<Action>> {
    let name_of = |attnum| Some(table.column(attnum)?.name.clone());
    let key = KeyConstraint {
        name: name.to_owned(),
        nulls_are_equal: index.nulls_are_equal,
        included: index.included.iter().copied().filter_map(name_of).collect(),
        parameters: table
            .parameters(index.oid, 0)
            .map(|hint| (hint.name.clone(), hint.value.clone()))
            .collect(),
        ..KeyConstraint::of(constraint, index.columns().filter_map(name_of).collect())?
    };
    let mut actions = vec![
        Action::UseIndex { index: index.name.clone(), name: name.to_owned(), is_primary: false },
        Action::DropConstraint { name: name.to_owned(), if_exists: false, cascades: false },
    ];
    actions.extend(deferrable_key(context, dependencies, key, table));
    Ok(actions)
}

/// The actions that add a deferrable key. The key gets its name here, because the error of `duplicate_probes`
/// needs the name.
pub(super) fn deferrable_key(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    mut key: KeyConstraint,
    table: &Table,
) -> Vec<Action> {
    if key.name.is_empty() {
        key.name = if key.is_primary {
            free_name(context, dependencies, table, "", "pkey")
        } else {
            free_name(
                context,
                dependencies,
                table,
                &[&key.columns[..], &key.included].concat().join("_"),
                "key",
            )
        };
    }
    let required = key.columns.iter().filter(|_| key.is_primary);
    let mut actions: Vec<Action> = required.cloned().map(Action::SetNotNull).collect();
    actions.push(Action::AddIndex(key.into_index()));
    actions
}

/// The steps that look for duplicates in new deferrable keys, whose indexes accept them.
pub(super) fn duplicate_probes(table: &Table, actions: &[Action]) -> Vec<Step> {
    let probe = |action: &Action| {
        let Action::AddIndex(index @ NewIndex { deferrable: Some(_), exclusion: None, .. }) =
            action
        else {
            return None;
        };
        let names: Vec<String> = index.keys.iter().map(|key| quoted(&key.column)).collect();
        let shown = |name: &String| {
            format!("CASE WHEN {} THEN 'null' ELSE pg_catalog.concat({name}) END", is_null(name))
        };
        let values = names.iter().map(shown).collect::<Vec<_>>().join(" || ', ' || ");
        let columns = names.join(", ");
        let text = format!(
            "SELECT 'Key ({})=(' || {values} || ') is duplicated.' FROM {} \
             WHERE {} OR pg_catalog.num_nulls({columns}) = 0 \
             GROUP BY {columns} HAVING pg_catalog.count(*) > 1 LIMIT 1",
            columns.replace('\'', "''"),
            super::inherit::name_of(table),
            index.nulls_are_equal,
        );

        let message = format!("could not create unique index \"{}\"", index.name);
        let refusal = Error::new(sqlstate::UNIQUE_VIOLATION, message)
            .with_table(&table.schema, &table.name)
            .with_constraint(&index.name);
        Some(Step { refusal: Some(refusal), ..Step::of(text) })
    };
    actions.iter().filter_map(probe).collect()
}

/// ADD GENERATED .. AS IDENTITY.
pub(super) fn added_identity(
    binder: &mut Binder<'_>,
    constraint: &protobuf::Constraint,
    draft: &Table,
    column: String,
) -> Result<Action> {
    let existing = draft.attnum(&column).and_then(|attnum| draft.column(attnum));
    let identity = match constraint.generated_when.as_str() {
        "a" => Identity::Always,
        _ => Identity::ByDefault,
    };
    let ty = existing.map(|existing| existing.ty);
    let mut options = constraint.options.clone();
    options.retain(|node| super::hints::persistence_word(node).is_none());
    let (sequence, name) = sequence::identity_options(binder, &options, ty)?;
    let name = name.unwrap_or_else(|| {
        free_name(&binder.context, &mut binder.dependencies, draft, &column, "seq")
    });
    Ok(Action::AddIdentity { column, identity, name, sequence, fills_rows: false })
}

/// The sequence that a DEFAULT calls `nextval` on, if the column owns it.
pub(super) fn own_sequence(
    binder: &mut Binder<'_>,
    value: &Node,
    column: &Column,
    (schema, table): &TableName,
) -> Result<Option<u32>> {
    let bound =
        defaults::default_value(binder, value, column).map_err(|error| error.with_position(0))?;
    let mut uncast = &bound;
    // Its value may be cast to the column's type.
    while let ExprKind::Call(oid, arguments) = &uncast.kind
        && *oid != NEXTVAL
        && let [only] = arguments.as_slice()
    {
        uncast = only;
    }
    let ExprKind::Call(NEXTVAL, arguments) = &uncast.kind else { return Ok(None) };
    let Some(Expr { kind: ExprKind::Const(Datum::Registered(_, oid)), .. }) = arguments.first()
    else {
        return Ok(None);
    };
    let catalog = binder.context.catalog;
    let table = catalog.table(schema, table);
    let table_and_column = table.and_then(|table| Some((table.oid, table.attnum(&column.name)?)));
    let owner = catalog.table_by_oid(*oid).and_then(|table| table.sequence?.owner);
    Ok((owner.is_some() && owner == table_and_column).then_some(*oid))
}
