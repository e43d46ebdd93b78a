//! The checks of foreign keys and deferrable keys, shown as the internal triggers that PostgreSQL has for them.
//!
//! Tools read from these whether DISABLE TRIGGER ALL has turned a key off.

use phantom_base::{Result, Set};
use phantom_catalog::system::numbers::constraint_of;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, Deferral, ForeignKey, Referential, Table};
use phantom_types::{CatalogView, quoted};

use super::classes::referenced_index;
use super::functions::oid_of;
use super::triggers::{deferral_clause, table_name};

/// A trigger has the OID of its key, with its number among the key's triggers from this bit on.
const NUMBER_SHIFT: u32 = 29;
/// The first number of the triggers on a referenced table.
const FIRST_ACTION: u32 = 2;

/// The `tgtype` and the words of the events of an AFTER ROW trigger.
type Events = (u16, &'static str);
const INSERT: Events = (5, "INSERT");
const DELETE: Events = (9, "DELETE");
const UPDATE: Events = (17, "UPDATE");
const INSERT_OR_UPDATE: Events = (21, "INSERT OR UPDATE");

struct KeyTrigger {
    oid: u32,
    /// The trigger of the partitioned table that this one repeats, or 0.
    parent: u32,
    name: String,
    function: String,
    events: Events,
    is_disabled: bool,
    deferral: Deferral,
    constraint: u32,
    index: u32,
    /// The other table of a foreign key, or 0.
    other: u32,
}

/// The triggers of a key on the referencing table.
fn checks(catalog: &CatalogSnapshot, table: &Table, key: &ForeignKey) -> [KeyTrigger; 2] {
    let inherited = catalog.parent_of(table).and_then(|parent| parent.foreign_key_like(table, key));
    [(0, INSERT, "ins"), (1, UPDATE, "upd")].map(|(number, events, end)| {
        let oid = key.oid | number << NUMBER_SHIFT;
        KeyTrigger {
            oid,
            parent: inherited.map_or(0, |parent_key| parent_key.oid | number << NUMBER_SHIFT),
            name: format!("RI_ConstraintTrigger_c_{oid}"),
            function: format!("RI_FKey_check_{end}"),
            events,
            is_disabled: key.disabled.child,
            deferral: key.deferral,
            constraint: key.oid,
            index: index_of(catalog, key),
            other: key.parent,
        }
    })
}

/// The triggers of a key on the referenced table.
fn actions(catalog: &CatalogSnapshot, child: &Table, key: &ForeignKey) -> [KeyTrigger; 2] {
    let constraint = key.branch.unwrap_or(key.oid);
    let inherited = super::partitions::key_above(catalog, child, key);
    let both = [(0, DELETE, "del", key.on_delete), (1, UPDATE, "upd", key.on_update)];
    both.map(|(number, events, end, action)| {
        let oid = constraint | (FIRST_ACTION + number) << NUMBER_SHIFT;
        let word = super::constraints::rule(action).to_lowercase().replace(' ', "");
        KeyTrigger {
            oid,
            parent: inherited
                .map_or(0, |parent_oid| parent_oid | (FIRST_ACTION + number) << NUMBER_SHIFT),
            name: format!("RI_ConstraintTrigger_a_{oid}"),
            function: format!("RI_FKey_{word}_{end}"),
            events,
            is_disabled: key.disabled.parent,
            deferral: if action == Referential::NoAction { key.deferral } else { Deferral::Never },
            constraint,
            index: index_of(catalog, key),
            other: child.oid,
        }
    })
}

fn index_of(catalog: &CatalogSnapshot, key: &ForeignKey) -> u32 {
    let parent = catalog.table_by_oid(key.parent);
    parent.and_then(|parent| referenced_index(key, parent)).map_or(0, |index| index.oid)
}

fn of_table(catalog: &CatalogSnapshot, table: &Table) -> Vec<KeyTrigger> {
    let mut all = Vec::new();
    let children: Set<u32> = table.referenced_by.iter().copied().collect();
    for child in children.into_iter().filter_map(|oid| catalog.table_by_oid(oid)) {
        for key in child.foreign_keys.iter().filter(|key| key.parent == table.oid) {
            // The key of a partitioned table acts for those of its partitions.
            let above = catalog.parent_of(child);
            if above.is_none_or(|parent| {
                parent.foreign_key_like(child, child.declared_key(key)).is_none()
            }) {
                all.extend(actions(catalog, child, key));
            }
        }
    }
    all.extend(table.declared_keys().flat_map(|key| checks(catalog, table, key)));

    for index in table.indexes.iter().filter(|index| index.deferral() != Deferral::Never) {
        let kind = if index.is_primary() { "PK" } else { "Unique" };
        all.push(KeyTrigger {
            oid: index.oid,
            parent: 0,
            name: format!("{kind}_ConstraintTrigger_{}", index.oid),
            function: "unique_key_recheck".to_owned(),
            events: INSERT_OR_UPDATE,
            is_disabled: false,
            deferral: index.deferral(),
            constraint: constraint_of(index.oid),
            index: index.oid,
            other: 0,
        });
    }
    all
}

/// The table of a foreign key's trigger.
pub(super) fn table_of(catalog: &CatalogSnapshot, oid: u32) -> Option<u32> {
    let (child, key) = catalog.foreign_key_by_oid(oid % (1 << NUMBER_SHIFT))?;
    Some(if oid >> NUMBER_SHIFT < FIRST_ACTION { child.oid } else { key.parent })
}

/// Adds the key triggers of a table to `pg_trigger`.
pub(super) fn add(catalog: &CatalogSnapshot, table: &Table, rows: &mut Rows) -> Result<()> {
    of_table(catalog, table).iter().try_for_each(|trigger| {
        rows.add(&[
            ("oid", trigger.oid.into()),
            ("tgrelid", table.oid.into()),
            ("tgparentid", trigger.parent.into()),
            ("tgname", (&trigger.name).into()),
            ("tgfoid", oid_of(&trigger.function).into()),
            ("tgtype", trigger.events.0.into()),
            ("tgenabled", if trigger.is_disabled { "D" } else { "O" }.into()),
            ("tgisinternal", true.into()),
            ("tgconstrrelid", trigger.other.into()),
            ("tgconstrindid", trigger.index.into()),
            ("tgconstraint", trigger.constraint.into()),
            ("tgdeferrable", (trigger.deferral != Deferral::Never).into()),
            ("tginitdeferred", (trigger.deferral == Deferral::Initial).into()),
            ("tgnargs", 0.into()),
            ("tgattr", Cell::Numbers(Vec::new())),
            ("tgargs", Cell::Bytes(&[])),
        ])
    })
}

/// The CREATE statement of a key trigger.
pub(super) fn definition(
    catalog: &CatalogSnapshot,
    oid: u32,
    brief: bool,
    names: &CatalogView,
) -> Option<String> {
    let table =
        catalog.table_by_oid(table_of(catalog, oid).unwrap_or(catalog.container_of(oid)))?;
    let trigger = of_table(catalog, table).into_iter().find(|trigger| trigger.oid == oid)?;
    Some(format!(
        "CREATE CONSTRAINT TRIGGER {} AFTER {} ON {} {}{}FOR EACH ROW EXECUTE FUNCTION {}()",
        quoted(&trigger.name),
        trigger.events.1,
        table_name(table, brief, names)?,
        names.relation_name(trigger.other).map_or_default(|name| format!("FROM {name} ")),
        deferral_clause(trigger.deferral),
        quoted(&trigger.function),
    ))
}
