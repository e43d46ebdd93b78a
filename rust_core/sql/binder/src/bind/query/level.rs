//! The state of one query of a statement. Each subquery is bound at a level of its own.

use std::rc::Rc;

use pg_query::protobuf;
use phantom_base::Map;
use phantom_catalog::Event;
use phantom_ir::bound::{Aggregate, Expr, Window};

use super::rows::TargetSetCalls;
use crate::bind::scope::Scope;
use crate::bind::view::written::WrittenView;

/// The names that a query sees, the aggregate and window calls found so far, and the restrictions of its
/// current clause.
pub struct QueryLevel {
    /// The names that are visible.
    pub scope: Scope,
    /// The distinct aggregates of the current query, in order of appearance.
    pub aggregates: Vec<Aggregate>,
    /// The current clause's name if it forbids aggregates.
    pub no_aggregates_in: Option<&'static str>,
    /// The windows with their calls, and the named windows.
    pub windows: Vec<Window>,
    pub named_windows: Vec<protobuf::WindowDef>,
    /// The current clause's name if it forbids window functions, in addition to `no_aggregates_in`.
    pub no_windows_in: Option<&'static str>,
    /// Whether an aggregate's argument is being bound: they do not nest.
    pub inside_aggregate: bool,
    /// The number of joins with column aliases around the item that is being bound.
    pub aliased_joins: usize,
    /// Whether a sort key is being bound. A key that equals an item of the select list refers to that item.
    pub may_repeat_target: bool,
    /// The current clause's name if it forbids set-returning functions; `None` in a select list.
    pub no_set_functions_in: Option<&'static str>,
    /// The set-returning functions of the select list.
    pub target_set_calls: Option<TargetSetCalls>,
    /// The scopes of the preceding FROM items, if a lateral item may read them.
    pub siblings: Option<Vec<Scope>>,
    /// The action of MERGE whose RETURNING is being bound.
    pub merge_action: Option<Event>,
    /// Whether the target table stands for the rows that the statement writes, whose keys are not known yet.
    pub has_new_rows: bool,
    /// While the RETURNING of an INSERT is bound, the relation number of the target table.
    pub returning_insert_relation: Option<u16>,
    /// The positions of the select-list items that are keys of grouping sets; `None` without grouping sets.
    pub grouping_set_targets: Option<Vec<usize>>,
    /// The direct arguments of hypothetical-set aggregates, such as `rank(..) WITHIN GROUP`.
    pub hypothetical_values: Vec<Expr>,
    /// The view that the query writes.
    pub written_view: Option<Rc<WrittenView>>,
}

/// The queries around the current one.
#[derive(Default)]
pub(crate) struct OuterLevels {
    /// The state of each enclosing query, innermost last.
    pub levels: Vec<QueryLevel>,
    /// The depths of the enclosing queries that are binding a subquery in an expression.
    pub sublink_depths: Vec<usize>,
    /// The names in the enclosing and the current FROM clauses that subqueries cannot see.
    pub hidden_names: Vec<String>,
    /// The aggregates that subqueries have moved to enclosing queries, by placeholder relation: the depth of
    /// the query, and the value there.
    pub aggregates: Map<u16, (usize, Expr)>,
    /// The arguments of the calls of GROUPING at any level, each with its position in the text.
    pub grouping_arguments: Vec<(Expr, i32)>,
}

impl Default for QueryLevel {
    fn default() -> Self {
        Self {
            scope: Scope::default(),
            aggregates: Vec::new(),
            no_aggregates_in: None,
            windows: Vec::new(),
            named_windows: Vec::new(),
            no_windows_in: None,
            inside_aggregate: false,
            aliased_joins: 0,
            may_repeat_target: false,
            no_set_functions_in: Some("this clause"),
            target_set_calls: None,
            siblings: None,
            merge_action: None,
            has_new_rows: false,
            returning_insert_relation: None,
            grouping_set_targets: None,
            hypothetical_values: Vec::new(),
            written_view: None,
        }
    }
}
