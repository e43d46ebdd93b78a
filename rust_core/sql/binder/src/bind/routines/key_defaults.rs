//! The defaults that the action SET DEFAULT of a foreign key gives to the referencing columns.
//!
//! The executor assigns a literal itself. Any other default is *computed*: it may need privileges, or depend on the
//! role, so the session evaluates it as the table's owner. The executor gives such a column NULL in the row that it
//! reports, and the session chooses its statement by those NULLs (`KeyAction::resets`).

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{CatalogSnapshot, ColumnDefault, ForeignKey, Referential, Table, types_in};
use phantom_types::TypeId;

use crate::bind::node_of;
use crate::bind::stored::parsed;

/// The table whose default SET DEFAULT gives a column, and the column's number there. For a key that a partition has
/// inherited, that is the table which declares the key.
pub(crate) fn declaring_table<'c>(
    catalog: &'c CatalogSnapshot,
    table: &'c Arc<Table>,
    column: u16,
) -> (&'c Arc<Table>, u16) {
    let inherited = || {
        let parent = catalog.table_by_oid(table.partition.as_ref()?.parent)?;
        let parent_attnum = parent.attnum(&table.column(column)?.name)?;
        let mut keys = parent.declared_keys().filter(|key| key.columns.contains(&parent_attnum));
        keys.any(sets_default).then(|| declaring_table(catalog, parent, parent_attnum))
    };
    inherited().unwrap_or((table, column))
}

/// Whether one of a key's actions is SET DEFAULT.
pub(crate) fn sets_default(key: &ForeignKey) -> bool {
    [key.on_delete, key.on_update].contains(&Referential::SetDefault)
}

/// Whether the default of a referencing column is computed.
pub(crate) fn is_computed(catalog: &CatalogSnapshot, table: &Arc<Table>, column: u16) -> bool {
    let (table, column) = declaring_table(catalog, table, column);
    let default = table.column(column).and_then(|column| {
        let of_domain = || catalog.user_type_by_oid(column.domain?)?.base()?.default.as_ref();
        column.default.as_ref().or_else(of_domain)
    });
    match default {
        None => false,
        Some(ColumnDefault::Sequence(..)) => true,
        // The constraints of a domain may call routines.
        Some(ColumnDefault::Expression(text)) => {
            !parsed(text).is_ok_and(|node| is_literal(&node))
                || types_in(text).any(|oid| TypeId(oid).is_domain())
        }
    }
}

fn is_literal(node: &Node) -> bool {
    match node {
        Node::TypeCast(cast) => matches!(node_of(cast.arg.as_deref()), Some(Node::AConst(_))),
        node => matches!(node, Node::AConst(_)),
    }
}

/// The columns to which a key's action gives a computed default, after a delete or an update of the parent.
pub(super) fn computed_columns(
    catalog: &CatalogSnapshot,
    table: &Arc<Table>,
    key: &ForeignKey,
    by_delete: bool,
) -> Vec<u16> {
    if key.action(by_delete) != Referential::SetDefault {
        return Vec::new();
    }
    let columns = key.columns_set(by_delete).iter().copied();
    columns.filter(|column| is_computed(catalog, table, *column)).collect()
}

/// Checks that the session can tell a key's two actions apart, for a statement that may cause both.
///
/// # Errors
/// `0A000` if one action may give NULL to all the columns whose defaults the other computes.
pub(super) fn check_distinguishable(
    catalog: &CatalogSnapshot,
    table: &Arc<Table>,
    key: &ForeignKey,
) -> Result<()> {
    let may_cascade_null = |column: &u16| {
        let referenced = || {
            let at = key.columns.iter().position(|other| other == column)?;
            catalog.table_by_oid(key.parent)?.column(*key.parent_columns.get(at)?)
        };
        referenced().is_none_or(|referenced| !referenced.not_null)
    };
    for by_delete in [true, false] {
        let may_be_null = |column: &u16| match key.action(!by_delete) {
            Referential::SetNull => key.columns_set(!by_delete).contains(column),
            Referential::Cascade => by_delete && may_cascade_null(column),
            _ => false,
        };
        let computed = computed_columns(catalog, table, key, by_delete);
        if !computed.is_empty() && computed.iter().all(may_be_null) {
            return Err(Error::unsupported(format!(
                "both SET DEFAULT and another action of foreign key \"{}\" in one statement",
                key.name
            ))
            .with_hint("Delete and update the referenced rows in separate statements."));
        }
    }
    Ok(())
}
