//! Calls of users' aggregates, which become calls of their bodies with an `array_agg` of the arguments.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, FuncCall};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{Declared, Mode, Parameter, Routine};
use phantom_ir::bound::Expr;
use phantom_statement::routine::{Callee, Shape};
use phantom_types::{STORED_TYPE_SCHEMA, TypeId};

use crate::bind::{Binder, NO_LOCATION, TypedExpr, word, wrap_node};

/// An aggregate with the two further parameters of its body: the state, and the array.
pub(super) fn with_body_parameters(routine: &Routine) -> Option<Arc<Routine>> {
    let clauses = routine.aggregate.as_ref()?;
    let parameter = |ty: TypeId, default: Option<&String>| Parameter {
        name: None,
        mode: Mode::In,
        declared: if ty.is_pseudo() { Declared::Polymorphic(ty.0) } else { Declared::Scalar(ty) },
        default: Some(
            default
                .map_or("NULL".to_owned(), |default| format!("'{}'", default.replace('\'', "''"))),
        ),
    };
    let mut routine = routine.clone();
    routine.parameters.push(parameter(TypeId(clauses.state_type), clauses.initial.as_ref()));
    routine.parameters.push(parameter(TypeId::TEXT, None));
    Some(Arc::new(routine))
}

fn cast(value: &protobuf::Node, ty: TypeId) -> protobuf::Node {
    let names = match ty.user_type() {
        Some(_) => vec![word(STORED_TYPE_SCHEMA), word(&ty.0.to_string())],
        None => vec![word("pg_catalog"), word(ty.name())],
    };
    let type_name = Some(protobuf::TypeName { names, location: NO_LOCATION, ..Default::default() });
    wrap_node(Node::TypeCast(Box::new(protobuf::TypeCast {
        arg: Some(Box::new(value.clone())),
        type_name,
        location: NO_LOCATION,
    })))
}

/// Replaces the arguments of a call with NULLs, and passes the array of their values instead. `given` has their types
/// before any conversion.
pub(super) fn collect_arguments(
    binder: &mut Binder<'_>,
    call: &FuncCall,
    given: &[TypeId],
    callee: &Callee,
    arguments: &mut [TypedExpr],
) -> Result<Arc<Callee>> {
    let [user_arguments @ .., _state, array] = arguments else {
        unreachable!("the body has two more parameters")
    };
    let mut values = Vec::with_capacity(user_arguments.len());
    for ((argument, node), ty) in user_arguments.iter_mut().zip(&call.args).zip(given) {
        // A literal may have taken the domain of another argument.
        let domain = argument.declared.domain().filter(|_| *ty == TypeId::UNKNOWN);
        let wanted = domain.map_or(argument.ty, TypeId);
        values.push(if wanted == *ty { node.clone() } else { cast(node, wanted) });
        *argument = Expr::null(argument.ty).into();
    }

    // Arrays of different lengths can only be collected inside records.
    if !matches!(user_arguments, [only] if !only.ty.is_array()) {
        if call.agg_distinct && !call.agg_order.is_empty() && values != call.args {
            return Err(Error::unsupported(
                "DISTINCT with ORDER BY in a user's aggregate whose arguments need casts",
            ));
        }
        values = vec![wrap_node(Node::RowExpr(Box::new(protobuf::RowExpr {
            args: values,
            ..Default::default()
        })))];
    }

    // With DISTINCT the sort key is the argument, and needs the same cast.
    let mut call = call.clone();
    if let (true, [ty], [order]) = (call.agg_distinct, given, call.agg_order.as_mut_slice())
        && *ty != user_arguments[0].ty
        && let Some(Node::SortBy(by)) = &mut order.node
    {
        by.node = by.node.as_deref().map(|node| Box::new(cast(node, user_arguments[0].ty)));
    }

    let funcname = vec![word("pg_catalog"), word("array_agg")];
    *array = binder.expr(&Node::FuncCall(Box::new(FuncCall {
        funcname,
        args: values,
        agg_star: false,
        ..call
    })))?;

    let mut parameters = callee.parameters.clone();
    parameters[user_arguments.len() + 1] = Shape::of(array.ty);
    Ok(Arc::new(
        Callee::new(callee.code.clone(), parameters, Arc::clone(&callee.columns), false)
            .with_collation(callee.collation),
    ))
}
