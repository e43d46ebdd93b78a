//! The session's roles and search path as values. They are constants, unless the statement may change them.

use phantom_catalog::built_in_routines::{
    CURRENT_SCHEMA, CURRENT_SCHEMAS, CURRENT_USER, SESSION_USER,
};
use phantom_ir::bound::Expr;
use phantom_types::{Array, Column, Datum, TypeId};

use crate::bind::Binder;
use crate::bind::routines::built_in::identity_call;

pub(super) fn current_user(binder: &mut Binder<'_>) -> Expr {
    role(binder, CURRENT_USER, binder.context.role)
}

pub(super) fn session_user(binder: &mut Binder<'_>) -> Expr {
    role(binder, SESSION_USER, binder.context.settings.session_role())
}

fn role(binder: &mut Binder<'_>, routine: u32, name: &str) -> Expr {
    identity_call(binder, routine, Vec::new(), TypeId::NAME).unwrap_or_else(|| {
        binder.dependencies.asks_session = true;
        Expr::constant(Datum::text(name), TypeId::NAME)
    })
}

/// `current_schemas()`: the effective search path.
pub(super) fn current_schemas(binder: &mut Binder<'_>, with_system: bool) -> Expr {
    let ty = TypeId::NAME.array().expect("type name has an array type");
    if let Some(call) = identity_call(binder, CURRENT_SCHEMAS, vec![Expr::truth(with_system)], ty) {
        return call;
    }

    binder.dependencies.asks_session = true;
    binder.dependencies.asks_path = true;
    let mut names = binder.resolver().path();
    if with_system && !names.contains(&"pg_catalog") {
        names.insert(0, "pg_catalog");
    }
    let leading = binder.context.settings.leading_schema().filter(|_| with_system);
    if let Some(leading) = leading.filter(|name| binder.context.catalog.has_schema(name)) {
        names.insert(0, leading);
    }
    let names: Vec<Datum> = names.into_iter().map(Datum::text).collect();
    let names = Column::from_datums(TypeId::NAME, &names);
    Expr::constant(Datum::Array(Array::list(ty, names).into()), ty)
}

/// `current_schema()`: the schema for new tables; NULL if no schema in the path exists.
pub(super) fn current_schema(binder: &mut Binder<'_>) -> Expr {
    if let Some(call) = identity_call(binder, CURRENT_SCHEMA, Vec::new(), TypeId::NAME) {
        return call;
    }

    binder.dependencies.asks_session = true;
    binder.dependencies.asks_path = true;
    // The plan is out of date once that schema is renamed or dropped.
    let first = binder
        .resolver()
        .first_schema()
        .inspect(|name| binder.resolver().record_lookup((String::new(), name.clone())));
    let first = first.map_or(Datum::Null, |name| Datum::text(&name));
    Expr::constant(first, TypeId::NAME)
}
