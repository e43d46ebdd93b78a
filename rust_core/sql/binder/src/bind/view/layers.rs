//! Finds the relation that a write into a view changes: a table, or a view with an INSTEAD OF trigger.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Event, Table};
use phantom_ir::bound::{Derived, Expr, ExprKind, JoinTree, Query, Rows};
use phantom_statement::needs::PrivilegeFacts;

use crate::bind::{BindContext, Binder};

/// An automatically updatable view between a write and the relation that it changes.
pub(super) struct Layer {
    pub view: Arc<Table>,
    /// The number under which the layer above reads it.
    pub relation: u16,
    /// Its columns and its WHERE, over the layer below.
    pub values: Vec<Expr>,
    pub filter: Option<Expr>,
}

/// The view that a FROM item has expanded, if any.
pub(super) fn view_of(
    context: &BindContext<'_>,
    seen: &PrivilegeFacts,
    derived: &Derived,
) -> Option<Arc<Table>> {
    let need = seen.views.get(*seen.view_places.get(&derived.relation)?)?;
    context.catalog.table_by_oid(need.object).cloned()
}

/// Takes an expanded view apart. Returns its layers, outermost first, and the FROM item below them.
///
/// # Errors
/// `55000` for a view that is not updatable.
pub(super) fn unfold(
    binder: &Binder<'_>,
    mut item: JoinTree,
    event: Event,
    uses_triggers: bool,
) -> Result<(Vec<Layer>, JoinTree)> {
    let mut layers = Vec::new();
    while let JoinTree::Derived(derived) = &mut item
        && let Some(view) = view_of(&binder.context, &binder.seen, derived)
            .filter(|table| !(uses_triggers && table.has_trigger_instead_of(event)))
        && let Rows::Query(nested) = &mut derived.rows
    {
        let query = &mut nested.query;
        if let Some(reason) = obstacle(binder, query, event) {
            let message = format!("cannot {} view \"{}\"", verb(event), view.name);
            return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .with_detail(reason)
                .with_hint(format!("Give the view an INSTEAD OF {} trigger.", event.name())));
        }
        let values = query.visible_targets().map(|target| target.expr.clone()).collect();
        layers.push(Layer {
            view,
            relation: derived.relation,
            values,
            filter: query.filter.take(),
        });
        item = query.from.remove(0);
    }
    Ok((layers, item))
}

/// The column below all layers that a column of the outermost one shows.
///
/// # Errors
/// `0A000` if a layer computes it.
pub(super) fn base_column(layers: &[Layer], attnum: u16, event: Event) -> Result<u16> {
    layers.iter().try_fold(attnum, |attnum, Layer { view, values, .. }| {
        let at = usize::from(attnum) - 1;
        plain_column(&values[at]).ok_or_else(|| {
            let message = format!(
                "cannot {} column \"{}\" of view \"{}\"",
                verb(event),
                view.columns[at].name,
                view.name
            );
            Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message).with_detail(
                "View columns that are not columns of their base relation are not updatable.",
            )
        })
    })
}

/// Refuses WITH CHECK OPTION on a view's query that is not updatable.
pub fn allow_check_option(binder: &Binder<'_>, query: &Query) -> Result<()> {
    let Some(reason) = obstacle(binder, query, Event::Update) else { return Ok(()) };
    let message = "WITH CHECK OPTION is supported only on automatically updatable views";
    Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message).with_hint(reason))
}

/// The reason why the rows of a view's query are not those of one relation.
fn obstacle(binder: &Binder<'_>, query: &Query, event: Event) -> Option<String> {
    let has_one_relation = match query.from.as_slice() {
        [JoinTree::Relation(table)] => binder.table_of(*table).kind() == "table",
        [JoinTree::Derived(derived)] => view_of(&binder.context, &binder.seen, derived).is_some(),
        _ => false,
    };
    let grouping = query.grouping.as_ref();
    let has_plain_column =
        query.visible_targets().any(|target| plain_column(&target.expr).is_some());
    let obstacles = [
        (query.distinct, "containing DISTINCT"),
        (grouping.is_some_and(|grouping| !grouping.keys.is_empty()), "containing GROUP BY"),
        (grouping.is_some_and(|grouping| grouping.having.is_some()), "containing HAVING"),
        (
            query.derived().any(|derived| matches!(derived.rows, Rows::Set { .. })),
            "containing UNION, INTERSECT, or EXCEPT",
        ),
        (!query.with.is_empty(), "containing WITH"),
        (query.limit.is_some() || query.offset.is_some(), "containing LIMIT or OFFSET"),
        (grouping.is_some(), "that return aggregate functions"),
        (!query.windows.is_empty(), "that return window functions"),
        (!has_one_relation, "that do not select from a single table or view"),
        (event != Event::Delete && !has_plain_column, "that have no updatable columns"),
    ];
    let (_, kind) = obstacles.into_iter().find(|(applies, _)| *applies)?;
    Some(format!("Views {kind} are not automatically updatable."))
}

fn plain_column(value: &Expr) -> Option<u16> {
    match &value.kind {
        ExprKind::Column { attnum, .. } => Some(*attnum),
        ExprKind::Collate(collate, of) if collate.location.is_none() => plain_column(of),
        _ => None,
    }
}

fn verb(event: Event) -> &'static str {
    match event {
        Event::Insert => "insert into",
        Event::Update => "update",
        Event::Delete | Event::Truncate => "delete from",
    }
}
