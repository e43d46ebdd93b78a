//! The state of one query of a statement. Each subquery is bound at a level of its own.

use std::rc::Rc;

use pg_query::protobuf;
use phantom_base::Map;
use phantom_catalog::Event;
use phantom_ir::bound::{Aggregate, Expr, Window};

use super::rows::TargetSetCalls;
use crate::bind::scope::Scope;
use crate::bind::view::written::WrittenView;

/// The names that a query sees, the calls found in it so far, and the restrictions of its current clause.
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
    /// Whether a sort key is being bound. It refers to a target if it has the same expression.
    pub may_repeat_target: bool,
    /// The current clause's name if it forbids set-returning functions; `None` in a select list.
    pub no_sets_in: Option<&'static str>,
    /// The set-returning functions of the select list.
    pub listed: Option<TargetSetCalls>,
    /// The scopes of the preceding FROM items, if a lateral item may read them.
    pub siblings: Option<Vec<Scope>>,
    /// The action of MERGE whose RETURNING is being bound.
    pub merge_action: Option<Event>,
    /// Whether the target table stands for the rows that the statement writes, whose keys are not known yet.
    pub has_new_rows: bool,
    /// In the RETURNING of an INSERT, its target.
    pub returned_insert: Option<u16>,
    /// The positions of the targets that are keys of grouping sets; `None` without such sets.
    pub set_targets: Option<Vec<usize>>,
    /// The direct arguments of `rank(..) WITHIN GROUP` and its kin.
    pub hypothetical_values: Vec<Expr>,
    /// The view that the query writes.
    pub written_view: Option<Rc<WrittenView>>,
}

/// The queries around the current one.
#[derive(Default)]
pub(crate) struct OuterLevels {
    /// Their levels, innermost last.
    pub levels: Vec<QueryLevel>,
    /// The depths of those that are binding a subquery in an expression.
    pub sublink_depths: Vec<usize>,
    /// The names in their FROM clauses, and in the current one, that subqueries cannot see.
    pub hidden_names: Vec<String>,
    /// The aggregates that subqueries have moved to them, by placeholder relation: the depth of the query, and the
    /// value there.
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
            no_sets_in: Some("this clause"),
            listed: None,
            siblings: None,
            merge_action: None,
            has_new_rows: false,
            returned_insert: None,
            set_targets: None,
            hypothetical_values: Vec::new(),
            written_view: None,
        }
    }
}
