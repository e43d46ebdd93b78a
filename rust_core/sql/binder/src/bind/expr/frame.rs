//! The frame clause of a window: ROWS, RANGE or GROUPS, its offsets, and EXCLUDE.

use pg_query::protobuf;
use phantom_base::{Result, sqlstate};
use phantom_ir::bound::{Exclusion, Expr, ExprKind, Frame, FrameEnd, FrameMode};
use phantom_types::TypeId;

use super::location_of;
use crate::bind::{Binder, node_of};

/// The bits of PostgreSQL's frame options.
pub(super) mod option {
    pub const GIVEN: i32 = 0x1;
    pub const ROWS: i32 = 0x4;
    pub const GROUPS: i32 = 0x8;
    pub const START_FIRST: i32 = 0x20;
    pub const END_LAST: i32 = 0x100;
    pub const START_BEFORE: i32 = 0x800;
    pub const END_BEFORE: i32 = 0x1000;
    pub const START_BEHIND: i32 = 0x2000;
    pub const END_BEHIND: i32 = 0x4000;
    pub const OFFSETS: i32 = START_BEFORE | END_BEFORE | START_BEHIND | END_BEHIND;
    pub const EXCLUDE_ROW: i32 = 0x8000;
    pub const EXCLUDE_GROUP: i32 = 0x10000;
    pub const EXCLUDE_TIES: i32 = 0x20000;
}

/// Binds the frame of a window whose ORDER BY has these expressions.
pub(super) fn bind(
    binder: &mut Binder<'_>,
    written: &protobuf::WindowDef,
    order: &[Expr],
) -> Result<Frame> {
    let has = |option: i32| written.frame_options & option != 0;
    let modes = [(option::ROWS, FrameMode::Rows), (option::GROUPS, FrameMode::Groups)];
    let mode = modes.iter().find(|mode| has(mode.0)).map_or(FrameMode::Range, |mode| mode.1);
    let exclusions = [
        (option::EXCLUDE_ROW, Exclusion::Row),
        (option::EXCLUDE_GROUP, Exclusion::Group),
        (option::EXCLUDE_TIES, Exclusion::Ties),
    ];
    let exclusion = exclusions
        .iter()
        .find(|exclusion| has(exclusion.0))
        .map_or(Exclusion::Nothing, |exclusion| exclusion.1);

    let refused = |message| Err(binder.error(sqlstate::WINDOWING_ERROR, written.location, message));
    if mode == FrameMode::Groups && order.is_empty() {
        return refused("GROUPS mode requires an ORDER BY clause");
    }
    if mode == FrameMode::Range && has(option::OFFSETS) && order.len() != 1 {
        return refused(
            "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column",
        );
    }

    let start = match node_of(written.start_offset.as_deref()) {
        Some(node) if has(option::START_BEFORE) => {
            FrameEnd::Preceding(offset(binder, node, mode, order)?)
        }
        Some(node) => FrameEnd::Following(offset(binder, node, mode, order)?),
        None if has(option::START_FIRST) => FrameEnd::First,
        None => FrameEnd::Current,
    };
    let end = match node_of(written.end_offset.as_deref()) {
        Some(node) if has(option::END_BEFORE) => {
            FrameEnd::Preceding(offset(binder, node, mode, order)?)
        }
        Some(node) => FrameEnd::Following(offset(binder, node, mode, order)?),
        None if has(option::END_LAST) => FrameEnd::Last,
        None => FrameEnd::Current,
    };
    Ok(Frame { mode, exclusion, start, end })
}

fn offset(
    binder: &mut Binder<'_>,
    node: &protobuf::node::Node,
    mode: FrameMode,
    order: &[Expr],
) -> Result<Expr> {
    let clause = match mode {
        FrameMode::Range => "RANGE",
        FrameMode::Rows => "ROWS",
        FrameMode::Groups => "GROUPS",
    };
    let (bound, location) = (binder.expr(node)?.expr, location_of(node));
    if bound.has_subquery() {
        return Err(binder.unsupported(location, format!("a subquery in {clause}")));
    }
    let local_relations = &binder.level.scope.relations;
    if bound.any(
        &mut |node| matches!(node.kind, ExprKind::Column { relation, .. } if local_relations.contains(&relation)),
    ) {
        let message = format!("argument of {clause} must not contain variables");
        return Err(binder.error(sqlstate::INVALID_COLUMN_REFERENCE, location, message));
    }
    if mode != FrameMode::Range {
        return binder.row_count(bound, clause, location);
    }

    let (key, given) = (order[0].ty, bound.ty);
    let message = format!(
        "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {}",
        binder.type_name(key)
    );
    let wanted = match key {
        TypeId::INT2 | TypeId::INT4 if given == TypeId::UNKNOWN => key,
        TypeId::INT2 | TypeId::INT4 | TypeId::INT8 => TypeId::INT8,
        TypeId::FLOAT4 | TypeId::FLOAT8 => TypeId::FLOAT8,
        TypeId::NUMERIC => key,
        TypeId::DATE
        | TypeId::TIMESTAMP
        | TypeId::TIMESTAMPTZ
        | TypeId::TIME
        | TypeId::TIMETZ
        | TypeId::INTERVAL => TypeId::INTERVAL,
        _ => return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message)),
    };
    match binder.cast_implicitly(bound, wanted, location) {
        Err(_) if given != TypeId::UNKNOWN => {
            let message = format!("{message} and offset type {}", binder.type_name(given));
            Err(binder
                .error(sqlstate::FEATURE_NOT_SUPPORTED, location, message)
                .with_hint("Cast the offset value to an appropriate type."))
        }
        coerced => coerced,
    }
}
