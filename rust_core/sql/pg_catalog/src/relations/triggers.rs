//! Triggers in `pg_trigger`, and their definitions.

use std::fmt::Write as _;

use phantom_base::Result;
use phantom_catalog::system::numbers::constraint_of;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{Deferral, Table, Trigger};
use phantom_types::{CatalogView, TEMPORARY, is_temporary, quoted};

use super::routines::literal;
use super::selection::Selection;

fn all<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c Table, &'c Trigger)> {
    catalog.tables().flat_map(|table| table.triggers.iter().map(move |trigger| (&**table, trigger)))
}

pub fn pg_trigger(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for (table, trigger) in all(catalog) {
        let inherited = catalog.parent_of(table).and_then(|parent| {
            parent
                .triggers
                .iter()
                .find(|candidate| candidate.is_for_each_row && candidate.name == trigger.name)
        });
        let arguments = trigger.arguments.iter().flat_map(|argument| argument.bytes().chain([0]));
        let columns = trigger.columns.iter().filter_map(|at| i64::try_from(at + 1).ok());
        rows.add(&[
            ("oid", trigger.oid.into()),
            ("tgrelid", table.oid.into()),
            ("tgparentid", inherited.map_or(0, |inherited| inherited.oid).into()),
            ("tgname", (&trigger.name).into()),
            ("tgfoid", trigger.function.into()),
            ("tgtype", u16::from(trigger.type_bits()).into()),
            ("tgenabled", trigger.firing.letter().into()),
            (
                "tgconstrrelid",
                trigger.constraint.as_ref().map_or(0, |constraint| constraint.referenced).into(),
            ),
            (
                "tgconstraint",
                trigger.constraint.as_ref().map_or(0, |_| constraint_of(trigger.oid)).into(),
            ),
            ("tgdeferrable", (trigger.deferral() != Deferral::Never).into()),
            ("tginitdeferred", (trigger.deferral() == Deferral::Initial).into()),
            ("tgnargs", trigger.arguments.len().into()),
            ("tgattr", Cell::Numbers(columns.collect())),
            ("tgargs", Cell::Bytes(&arguments.collect::<Vec<u8>>())),
            ("tgqual", trigger.condition(table).as_ref().into()),
            ("tgoldtable", trigger.old_table.as_ref().into()),
            ("tgnewtable", trigger.new_table.as_ref().into()),
        ])?;
    }
    catalog.tables().try_for_each(|table| super::key_triggers::add(catalog, table, rows))
}

/// The keywords of a trigger's events.
fn events(trigger: &Trigger) -> impl Iterator<Item = &'static str> + use<> {
    let all = [
        (trigger.on_insert, "INSERT"),
        (trigger.on_delete, "DELETE"),
        (trigger.on_update, "UPDATE"),
        (trigger.on_truncate, "TRUNCATE"),
    ];
    all.into_iter().filter(|(is_set, _)| *is_set).map(|(_, word)| word)
}

/// The keywords of a trigger's timing and level.
fn kind(trigger: &Trigger) -> (&'static str, &'static str) {
    (trigger.timing.name(), if trigger.is_for_each_row { "ROW" } else { "STATEMENT" })
}

fn updated_columns<'t>(table: &'t Table, trigger: &Trigger) -> Vec<&'t str> {
    trigger.columns.iter().filter_map(|at| Some(&*table.columns.get(*at)?.name)).collect()
}

fn action(trigger: &Trigger, function: &str) -> String {
    let arguments: Vec<String> =
        trigger.arguments.iter().map(|argument| literal(argument)).collect();
    format!("EXECUTE FUNCTION {function}({})", arguments.join(", "))
}

/// The CREATE statement of a trigger. `brief` omits redundant parentheses, and a visible table's schema.
pub(super) fn definition(
    (table, trigger): (&Table, &Trigger),
    brief: bool,
    names: &CatalogView,
) -> Option<String> {
    let columns: Vec<String> = updated_columns(table, trigger).into_iter().map(quoted).collect();
    let events = events(trigger).map(|event| match event {
        "UPDATE" if !columns.is_empty() => format!("UPDATE OF {}", columns.join(", ")),
        _ => event.to_owned(),
    });
    let (events, (timing, level)) = (events.collect::<Vec<_>>().join(" OR "), kind(trigger));

    let on = table_name(table, brief, names)?;

    let kind = if trigger.constraint.is_some() { "CONSTRAINT TRIGGER" } else { "TRIGGER" };
    let mut text = format!("CREATE {kind} {} {timing} {events} ON {on} ", quoted(&trigger.name));
    if let Some(constraint) = &trigger.constraint {
        text.extend(names.relation_name(constraint.referenced).map(|name| format!("FROM {name} ")));
        text += deferral_clause(constraint.deferral);
    }
    if trigger.old_table.is_some() || trigger.new_table.is_some() {
        text += "REFERENCING ";
    }
    for (word, name) in [("OLD", &trigger.old_table), ("NEW", &trigger.new_table)] {
        text.extend(name.as_ref().map(|name| format!("{word} TABLE AS {} ", quoted(name))));
    }
    let _ = write!(text, "FOR EACH {level} ");
    if let Some(when) = &trigger.when {
        let _ = write!(text, "WHEN ({}) ", names.with_object_names(&when.text(table, brief)));
    }
    let built_in =
        || Some(phantom_catalog::built_in_routines::by_oid(trigger.function)?.name.clone());
    Some(text + &action(trigger, &names.user_routine_name(trigger.function).or_else(built_in)?))
}

/// A table's name in the definition of a trigger.
pub(super) fn table_name(table: &Table, brief: bool, names: &CatalogView) -> Option<String> {
    if brief {
        return names.relation_name(table.oid);
    }
    // A temporary schema is printed under its generic name.
    let schema = if is_temporary(&table.schema) { TEMPORARY } else { &table.schema };
    Some(format!("{}.{}", quoted(schema), quoted(&table.name)))
}

pub(super) fn deferral_clause(deferral: Deferral) -> &'static str {
    match deferral {
        Deferral::Never => "NOT DEFERRABLE INITIALLY IMMEDIATE ",
        Deferral::Possible => "DEFERRABLE INITIALLY IMMEDIATE ",
        Deferral::Initial => "DEFERRABLE INITIALLY DEFERRED ",
    }
}
