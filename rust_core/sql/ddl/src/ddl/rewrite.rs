//! The ALTER TABLE commands that rewrite all rows: adding or dropping a primary key, changing a
//! column's type, or adding a column whose value differs per row.
//!
//! The table gets empty storage, and its old rows form a hidden table until a step has copied them. One copy
//! serves all commands of a statement.

use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_binder::bind::stored::{defaults, domain_rules};
use phantom_binder::bind::{BindContext, Binder, grouping_keys};
use phantom_catalog::system::numbers::{CLASSES, CONSTRAINTS, constraint_of, index_of};
use phantom_catalog::{Column, ColumnDefault, Comment, Table, Term};
use phantom_statement::schema::{Action, Step, object_name};
use phantom_types::quoted;

/// The name of the hidden table that holds the old rows. It is unlikely to collide with a user's.
pub(super) fn name_of_rows(table: &str) -> String {
    object_name(table, "", "........pg.rows........")
}

/// Adds what a rewrite needs to `actions`, if they need one, and returns its steps.
pub(super) fn rewriting(
    binder: &mut Binder<'_>,
    (table, after): (&Table, &Table),
    actions: &mut Vec<Action>,
) -> Result<Vec<Step>> {
    let drops_key = note_dropped_key(&binder.context, table, actions);
    let moves = |action: &Action| match action {
        Action::AddKey { .. } => true,
        Action::SetType(new) => !new.keeps_rows,
        _ => false,
    };
    if !drops_key && !actions.iter().any(moves) && !adds_computed_column(binder, actions)? {
        return Ok(Vec::new());
    }
    let old = name_of_rows(&table.name);
    let rows = format!("{}.{}", quoted(&table.schema), quoted(&old));
    let columns = after
        .columns
        .iter()
        .map(|column| {
            domain_rules::with_domain_default(&binder.context, &mut binder.dependencies, column)
        })
        .collect();
    let after = Table { columns, ..after.clone() };
    let values = new_values(table, &after, actions);
    let mut steps = null_probes(table, &rows, &values, actions);
    steps.push(copy(table, &rows, &values, actions));
    for step in &mut steps {
        step.emptied = Some(table.oid);
    }
    steps.push(Step::of(format!("DROP TABLE {rows}")));
    actions.insert(0, Action::MoveRows(old));
    Ok(steps)
}

/// Whether the actions drop the primary key. If so, adds actions that drop its comments and
/// list the views that rely on it.
fn note_dropped_key(context: &BindContext<'_>, table: &Table, actions: &mut Vec<Action>) -> bool {
    let drops = |action: &Action| match action {
        Action::DropConstraint { name, .. } => *name == table.primary_key_name,
        Action::DropColumn { name, .. } => {
            table.attnum(name).is_some_and(|attnum| table.is_in_key(attnum))
        }
        _ => false,
    };
    if table.primary_key.is_empty() || !actions.iter().any(drops) {
        return false;
    }
    let catalog = context.catalog;
    let readers = catalog.tables_with(Term::DependsOn(table.oid)).filter(|other| {
        other.view.iter().flat_map(|view| &view.tables).any(|read| read.oid == table.oid)
    });
    let views = readers.filter(|view| grouping_keys(catalog, view).contains(&table.oid));
    actions.insert(0, Action::KeyIsUsedBy(views.map(|view| view.oid).collect()));
    for (class, oid) in [(CONSTRAINTS, constraint_of(table.oid)), (CLASSES, index_of(table.oid))] {
        actions.push(Action::Comment(Comment { class, oid, column: 0, text: String::new() }));
    }
    true
}

/// Whether the actions add a column whose value must be computed for each row.
fn adds_computed_column(binder: &mut Binder<'_>, actions: &[Action]) -> Result<bool> {
    for action in actions {
        match action {
            Action::AddIdentity { fills_rows: true, .. } => return Ok(true),
            Action::AddColumn { column, .. } if column.generated.is_some() => return Ok(true),
            Action::AddColumn { column, missing: None, .. } => {
                let column = &domain_rules::with_domain_default(
                    &binder.context,
                    &mut binder.dependencies,
                    column,
                );
                if let Some(ColumnDefault::Expression(text)) = &column.default
                    && defaults::default_of_text(binder, text, column)?.may_be_volatile()
                {
                    return Ok(true);
                }
            }
            _ => {}
        }
    }
    Ok(false)
}

/// The columns that the copy writes, each with the expression that computes its value from an old row.
fn new_values<'t>(
    table: &Table,
    after: &'t Table,
    actions: &[Action],
) -> Vec<(&'t Column, String)> {
    let (mut usings, mut new_identities) = (Map::new(), Set::new());
    for action in actions {
        match action {
            Action::SetType(new) => drop(usings.insert(&new.column, new.using.as_ref())),
            Action::AddIdentity { column, fills_rows: true, .. } => {
                new_identities.insert(column);
            }
            _ => {}
        }
    }
    let value = |(at, column): (usize, &'t Column)| {
        let value = match (at < table.columns.len(), &column.default) {
            (true, _) => match usings.get(&column.name) {
                Some(Some(using)) => format!("({using})"),
                _ => quoted(&column.name),
            },
            _ if new_identities.contains(&column.name) => return None,
            // The draft has the default of ADD COLUMN, not one that a later action sets.
            (false, Some(ColumnDefault::Expression(text))) => format!("({text})"),
            (false, _) => "NULL".to_owned(),
        };
        Some((column, value))
    };
    after
        .columns
        .iter()
        .enumerate()
        .filter(|(_, column)| column.is_writable())
        .filter_map(value)
        .collect()
}

/// The condition that a value violates NOT NULL. `IS NULL` would also hold for a row of NULLs.
pub(super) fn is_null(value: &str) -> String {
    format!("pg_catalog.num_nulls({value}) = 1")
}

/// The steps that look for NULL in the old columns that become NOT NULL.
fn null_probes(
    table: &Table,
    rows: &str,
    values: &[(&Column, String)],
    actions: &[Action],
) -> Vec<Step> {
    let requires = |column: &Column| {
        actions.iter().any(|action| match action {
            Action::AddKey { columns, .. } => columns.contains(&column.name),
            Action::SetNotNull(name) => *name == column.name,
            _ => false,
        })
    };
    let probe = |(column, value): &(&Column, String)| {
        let name = quoted(&table.name);
        let text = format!("SELECT 1 FROM {rows} AS {name} WHERE {} LIMIT 1", is_null(value));
        Step { refusal: Some(null_values(table, &column.name)), ..Step::of(text) }
    };
    let is_old = |column: &Column| table.attnum(&column.name).is_some();
    values
        .iter()
        .filter(|(column, _)| !column.not_null && requires(column) && is_old(column))
        .map(probe)
        .collect()
}

/// The error for NULL in a column that is to be NOT NULL.
pub(super) fn null_values(table: &Table, column: &str) -> Error {
    let message =
        format!("column \"{column}\" of relation \"{}\" contains null values", table.name);
    let error = Error::new(sqlstate::NOT_NULL_VIOLATION, message);
    error.with_table(&table.schema, &table.name).with_column(column)
}

/// The step that copies the old rows.
fn copy(table: &Table, rows: &str, values: &[(&Column, String)], actions: &[Action]) -> Step {
    let columns = values.iter().map(|(column, value)| (quoted(&column.name), value.as_str()));
    let (names, values): (Vec<String>, Vec<&str>) = columns.unzip();
    let names = if names.is_empty() { String::new() } else { format!("({})", names.join(", ")) };
    let (schema, name, values) = (quoted(&table.schema), quoted(&table.name), values.join(", "));
    let text = format!(
        "INSERT INTO {schema}.{name} {names} OVERRIDING SYSTEM VALUE SELECT {values} FROM {rows} AS {name}"
    );
    Step { skipped_foreign_keys: untouched_keys(table, actions), is_copy: true, ..Step::of(text) }
}

/// The OIDs of the table's foreign keys, except the keys that the statement validates. A later step validates
/// the keys whose values change.
fn untouched_keys(table: &Table, actions: &[Action]) -> Vec<u32> {
    let is_validated = |key: &str| {
        actions
            .iter()
            .any(|action| matches!(action, Action::ValidateConstraint(name) if name == key))
    };
    table.declared_keys().filter(|key| !is_validated(&key.name)).map(|key| key.oid).collect()
}
