//! Binds calls of the functions that the control plane runs, and ALTER SYSTEM (`statement::cluster_calls`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SelectStmt};
use phantom_base::cbor::named;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::Table;
use phantom_ir::bound::{Expr, Query};
use phantom_statement::Utility;
use phantom_statement::cluster_calls::{
    ALTER_SUBSCRIPTION, ALTER_SYSTEM, CREATE_SUBSCRIPTION, ClusterCall, ClusterFunction,
    DROP_SUBSCRIPTION, OPTIONS, PREPARED_XACTS, RESULTS, SUBSCRIPTION_VIEWS, SUBSCRIPTIONS, VIEWS,
    functions_named,
};
use phantom_types::{Datum, TypeId};

use crate::bind::query::citus_calls;
use crate::bind::query::citus_calls::{arguments_by_position, lone_call, name_of};
use crate::bind::utility::bind_set;
use crate::bind::{Binder, Bound, BoundStatement, wrap_node};

/// A call with its variadic arguments in one array.
fn with_options_in_array(
    call: &protobuf::FuncCall,
    function: &ClusterFunction,
) -> protobuf::FuncCall {
    let mut call = call.clone();
    if let Some(at) = function.parameters.iter().position(|parameter| *parameter == OPTIONS)
        && at < call.args.len()
    {
        let elements = call.args.split_off(at);
        let array =
            protobuf::AArrayExpr { elements, location: call.location, ..Default::default() };
        call.args.push(wrap_node(Node::AArrayExpr(array)));
    }
    call
}

/// Rewrites `SELECT f(..)` as `SELECT f FROM f(..)`, if `f` is such a function and returns one value.
pub(crate) fn moved_to_from(select: &SelectStmt) -> Option<SelectStmt> {
    let (call, column) = lone_call(select)?;
    let function = functions_named(name_of(call)?).find(|function| function.is_scalar())?;
    let fields = vec![wrap_node(Node::String(protobuf::String { sval: function.name.to_owned() }))];
    let value = wrap_node(Node::ColumnRef(protobuf::ColumnRef { fields, location: call.location }));
    let target = protobuf::ResTarget {
        name: column.to_owned(),
        val: Some(Box::new(value)),
        ..protobuf::ResTarget::default()
    };
    let items = vec![wrap_node(Node::FuncCall(Box::new(call.clone())))];
    let functions = vec![wrap_node(Node::List(protobuf::List { items }))];
    let range = protobuf::RangeFunction { functions, ..protobuf::RangeFunction::default() };
    Some(SelectStmt {
        target_list: vec![wrap_node(Node::ResTarget(Box::new(target)))],
        from_clause: vec![wrap_node(Node::RangeFunction(range))],
        ..select.clone()
    })
}

/// Binds a statement on a subscription, as a call with its syntax tree and a query that is never run.
pub(crate) fn subscription_statement(
    binder: &mut Binder<'_>,
    node: &Node,
) -> Option<BoundStatement> {
    use protobuf::ObjectType::ObjectSubscription;
    let function = match node {
        Node::CreateSubscriptionStmt(_) => &CREATE_SUBSCRIPTION,
        Node::AlterSubscriptionStmt(_) => &ALTER_SUBSCRIPTION,
        Node::RenameStmt(rename) if rename.rename_type() == ObjectSubscription => {
            &ALTER_SUBSCRIPTION
        }
        Node::AlterOwnerStmt(alter) if alter.object_type() == ObjectSubscription => {
            &ALTER_SUBSCRIPTION
        }
        Node::DropSubscriptionStmt(_) => &DROP_SUBSCRIPTION,
        _ => return None,
    };
    // It may have a password, so neither its plan nor its text may be cached.
    binder.dependencies.is_single_use = true;
    let digits: Vec<String> =
        named::encode(node).iter().map(|byte| format!("{byte:02x}")).collect();
    let arguments = vec![Expr::constant(Datum::text(&digits.concat()), TypeId::TEXT)];
    binder.extras.cluster_call = Some(Arc::new(ClusterCall { function, arguments }));
    Some((Bound::Query(Box::new(Query::select(Vec::new(), Vec::new()))), Vec::new()))
}

impl Binder<'_> {
    /// Records the statement's call, if `call` names such a function. Returns whether it does.
    pub(crate) fn note_cluster_call(&mut self, call: &protobuf::FuncCall) -> Result<bool> {
        let name = name_of(call).unwrap_or_default();
        let Some(first) = functions_named(name).next() else { return Ok(false) };
        if self.extras.cluster_call.is_some() {
            let what = format!("combining {} with another cluster function", first.shown());
            return Err(self.unsupported(call.location, what));
        }
        let call = &with_options_in_array(call, first);
        let fitting = |function: &'static ClusterFunction| {
            Some((
                function,
                arguments_by_position(&self.context, call, function.parameters, function.required)?,
            ))
        };
        let Some((function, given)) = functions_named(name).find_map(fitting) else {
            return Err(citus_calls::wrong_arguments(
                &self.context,
                call,
                first.parameters,
                first.required,
            ));
        };
        let arguments = citus_calls::call_arguments(self, call, function.parameters, &given)?;
        self.extras.cluster_call = Some(Arc::new(ClusterCall { function, arguments }));
        Ok(true)
    }

    /// Records a call of the function behind `table`, if that is one of `VIEWS`.
    pub(crate) fn note_gathered_view(&mut self, table: &Table) -> Result<()> {
        let is_view = RESULTS.contains(&table.oid) && VIEWS.contains(&&*table.name)
            || table.oid == PREPARED_XACTS;
        let shared = SUBSCRIPTION_VIEWS.contains(&table.oid).then_some(&SUBSCRIPTIONS);
        let Some(function) = functions_named(&table.name).find(|_| is_view).or(shared) else {
            return Ok(());
        };
        let call = Arc::new(ClusterCall { function, arguments: Vec::new() });
        let other = self.extras.cluster_call.get_or_insert(call).function;
        if other != function {
            return Err(Error::unsupported(format!(
                "combining {} with {}",
                table.name,
                other.shown()
            )));
        }
        Ok(())
    }

    /// Binds ALTER SYSTEM, as a call and a query that is never run.
    pub(crate) fn alter_system(
        &mut self,
        alter: &protobuf::AlterSystemStmt,
    ) -> Result<BoundStatement> {
        let (name, value) = match alter.setstmt.as_ref().map(bind_set).transpose()? {
            Some(Utility::Set { name, value, .. }) => (Some(name), value),
            Some(Utility::Reset(name)) => (name, None),
            _ => return Err(Error::unsupported("ALTER SYSTEM without SET or RESET")),
        };
        let text = |text: Option<String>| {
            Expr::constant(text.as_deref().map_or(Datum::Null, Datum::text), TypeId::TEXT)
        };
        let arguments = vec![text(name), text(value)];
        self.extras.cluster_call =
            Some(Arc::new(ClusterCall { function: &ALTER_SYSTEM, arguments }));
        Ok((Bound::Query(Box::new(Query::select(Vec::new(), Vec::new()))), Vec::new()))
    }
}
