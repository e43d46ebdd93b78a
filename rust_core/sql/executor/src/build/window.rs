//! The operators of OVER: each window adds a column for each of its calls.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::equality::same_form;
use phantom_functions::aggregates::{Phase, States};
use phantom_ir::bound::{Expr, ExprKind, FrameEnd, FrameMode, SortKey, Window, WindowCall};
use phantom_ir::program::{Program, Shape, Source};
use phantom_ir::window_functions::WINDOW_FUNCTIONS;
use phantom_types::{Batch, TypeId};

use super::{Builder, Built, aggregate_row, behind_filter};
use crate::op::{Edge, INVALID_OFFSET, Over, RowFrame, WindowComputation, WindowParts, WindowRows};

impl Builder<'_> {
    /// Appends the values of a window's calls to its input.
    pub(super) fn window(&self, window: &Window, built: Built) -> Result<Built> {
        let keys = behind_filter(None, window.partition.iter().chain(&window.order));
        let call_operands = window
            .calls
            .iter()
            .flat_map(|call| behind_filter(call.filter.as_ref(), &call.arguments));
        let (input, mut shape) = self.with_filtered_subqueries(keys.chain(call_operands), built)?;
        let width = shape.types().len();

        // The partition and sort keys become extra columns after the input's own.
        let mut programs = self.compiler().compile_all(window.partition.iter(), &shape)?;
        programs.extend(self.compiler().compile_all(window.order.iter(), &shape)?);
        let first = |count: usize| width + count;
        let key = |at: usize| SortKey {
            target: u16::try_from(first(at)).unwrap_or(u16::MAX),
            descending: false,
            nulls_first: false,
        };
        let partition: Vec<SortKey> = (0..window.partition.len()).map(key).collect();
        let mut order = Vec::with_capacity(window.sort.len());
        for sort in &window.sort {
            let at = usize::from(sort.target);
            if at >= window.order.len() {
                return Err(Error::internal("window sort key is out of range"));
            }
            order.push(SortKey { target: key(partition.len() + at).target, ..*sort });
        }

        // So do each call's arguments and filter.
        let mut calls = Vec::with_capacity(window.calls.len());
        for call in &window.calls {
            let start = first(programs.len());
            programs.extend(self.compiler().compile_all(&guarded_arguments(call), &shape)?);
            let arguments = start..first(programs.len());
            let mut filter = None;
            if let Some(condition) = &call.filter {
                filter = Some(first(programs.len()));
                programs.push(self.compiler().condition(condition, &shape)?);
            }
            calls.push(WindowComputation {
                over: resolve_call(call)?,
                arguments,
                filter,
                ty: call.ty,
            });
        }
        if first(programs.len()) > usize::from(u16::MAX) {
            return Err(Error::internal("window has too many input columns"));
        }

        // The output has the input's columns and one for each call.
        let frame = self.row_frame(window)?;
        let added_types = programs.iter().map(Program::ty);
        let types: Vec<TypeId> = shape.types().iter().copied().chain(added_types).collect();
        for (attnum, call) in (1..).zip(&window.calls) {
            shape.push(Source::Column(window.relation, attnum), call.ty);
        }
        let parts = WindowParts { input, width, programs, types, partition, order, frame, calls };
        Ok((Box::new(WindowRows::new(parts)), shape))
    }

    fn row_frame(&self, window: &Window) -> Result<RowFrame> {
        let frame = &window.frame;
        if frame.start == FrameEnd::Last || frame.end == FrameEnd::First {
            return Err(Error::internal("invalid window frame"));
        }
        Ok(RowFrame {
            mode: frame.mode,
            exclusion: frame.exclusion,
            start: self.frame_edge(&frame.start, frame.mode, "starting")?,
            end: self.frame_edge(&frame.end, frame.mode, "ending")?,
        })
    }

    fn frame_edge(&self, end: &FrameEnd, mode: FrameMode, which: &str) -> Result<Edge> {
        let (offset, precedes) = match end {
            FrameEnd::First | FrameEnd::Last => return Ok(Edge::Unbounded),
            FrameEnd::Current => return Ok(Edge::Count(0)),
            FrameEnd::Preceding(offset) => (offset, true),
            FrameEnd::Following(offset) => (offset, false),
        };
        let mut program = self.compiler().compile(offset, &Shape::default())?;
        let one = Batch::new(Vec::new(), 1);
        let value = program.run(one.columns(), one.selection(), self.eval)?.datum(0);
        let wrong =
            |code, what| Err(Error::new(code, format!("frame {which} offset must not be {what}")));
        if mode == FrameMode::Range && !value.is_null() {
            return Ok(Edge::Distance { offset: value, precedes });
        }
        match value.as_i64() {
            None => wrong(sqlstate::NULL_VALUE_NOT_ALLOWED, "null"),
            Some(offset) if offset < 0 => wrong(INVALID_OFFSET, "negative"),
            Some(offset) => Ok(Edge::Count(if precedes { -offset } else { offset })),
        }
    }
}

/// The arguments of a call, as NULL for the rows that fail its filter. Computing them there could raise an error.
fn guarded_arguments(call: &WindowCall) -> Vec<Expr> {
    let guarded = |argument: &Expr| match (&argument.kind, &call.filter) {
        (ExprKind::Column { .. } | ExprKind::Const(_), _) => argument.clone(),
        (_, Some(filter)) if !filter.is_volatile() => argument.clone().only_if(filter.clone()),
        _ => argument.clone(),
    };
    call.arguments.iter().map(guarded).collect()
}

/// Resolves a window call, and checks its types.
fn resolve_call(call: &WindowCall) -> Result<Over> {
    if phantom_functions::aggregates::aggregate(call.procedure).is_some() {
        let row = aggregate_row(call.procedure, &call.arguments, call.ty)?;
        return Ok(Over::Rows(States::new(row, call.ty, Phase::Whole)));
    }
    let row = WINDOW_FUNCTIONS.iter().find(|row| row.oid == call.procedure);
    let row = row.filter(|row| {
        let value = call.arguments.first().map_or(row.ret, |value| value.ty);
        let fits = |(wanted, given): (&TypeId, &Expr)| {
            same_form(if wanted.is_pseudo() { value } else { *wanted }, given.ty)
        };
        row.args.len() == call.arguments.len()
            && row.args.iter().zip(&call.arguments).all(fits)
            && same_form(if row.ret.is_pseudo() { value } else { row.ret }, call.ty)
    });
    let row = row.ok_or_else(|| {
        Error::internal(format!("wrong signature for window function {}", call.procedure))
    })?;
    Ok(Over::Place(row.function))
}
