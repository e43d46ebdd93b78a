//! Writes bound queries.

use minicbor::Encoder;
use phantom_functions::aggregates::Phase;
use phantom_types::{Datum, format};

use super::{FORMAT, tag};
use crate::bound::{
    Analysis, AnalysisMode, Checked, Command, Derived, Expr, ExprKind, FrameEnd, FrameMode,
    Grouping, JoinTree, Nested, Query, Rows, SubqueryKind, Survey, Target, WaitPolicy, Window,
};

type Written = Result<(), minicbor::encode::Error<std::convert::Infallible>>;

pub(super) struct Writer {
    pub out: Encoder<Vec<u8>>,
    /// A scratch buffer for a value, whose length must be written first.
    pub value: Vec<u8>,
}

impl Writer {
    pub fn query(&mut self, query: &Query) -> Written {
        // Trailing fields that have their defaults are omitted.
        let last = [
            query.with.is_empty(),
            query.locks.is_empty(),
            query.distinct_on.is_empty(),
            query.windows.is_empty(),
            query.checks.is_empty(),
            query.indexes.is_empty(),
            query.dependents.is_empty(),
            query.switched.is_empty(),
            query.analysis.is_none(),
            query.target == 0,
            !query.with_ties,
            query.generated.is_empty(),
            query.watched.is_empty(),
            query.triggers.is_empty(),
        ];
        let fields = 12 + last.iter().rposition(|is_empty| !is_empty).map_or(0, |at| at as u64 + 1);

        // The twelve fields that every query has.
        self.out.array(fields)?.u32(FORMAT)?;
        self.command(&query.command)?;
        self.out.encode(&query.relations)?;
        self.list(&query.from, Self::join_tree)?;
        self.maybe(query.filter.as_ref())?;
        match &query.grouping {
            None => {
                self.out.null()?;
            }
            Some(grouping) => self.grouping(grouping)?,
        }
        self.list(&query.targets, Self::target)?;
        self.out.bool(query.distinct)?;
        self.out.encode(&query.sort)?;
        self.maybe(query.limit.as_ref())?;
        self.maybe(query.offset.as_ref())?;
        self.out.encode(&query.parameters)?;

        // The optional fields, in the order of `last`.
        if fields > 12 {
            self.list(&query.with, |w, common| {
                let fields = if common.recursion.is_none() { 2 } else { 4 };
                w.out.array(fields)?.u16(common.number)?;
                w.query(&common.query)?;
                let Some(recursion) = &common.recursion else { return Ok(()) };
                w.out.bool(recursion.all)?;
                w.query(&recursion.query)
            })?;
        }
        if fields > 13 {
            self.list(&query.locks, |w, lock| {
                let taken = if lock.wait_policy == WaitPolicy::Pass {
                    WaitPolicy::Wait
                } else {
                    lock.wait_policy
                };
                w.out.encode((lock.relation, lock.strength, taken))?.ok()
            })?;
        }
        if fields > 14 {
            self.out.encode(&query.distinct_on)?;
        }
        if fields > 15 {
            self.list(&query.windows, Self::window)?;
        }
        self.rules(query, fields)
    }

    /// Writes the constraints on written rows, and the fields after them, up to `fields`.
    fn rules(&mut self, query: &Query, fields: u64) -> Written {
        if fields > 16 {
            self.list(&query.checks, Self::check)?;
        }
        if fields > 17 {
            self.list(&query.indexes, |w, formulas| {
                w.out.array(3)?.u32(formulas.index)?;
                w.list(&formulas.expressions, Self::expr)?;
                w.maybe(formulas.condition.as_ref())
            })?;
        }
        if fields > 18 {
            self.list(&query.dependents, |w, dependent| {
                let has_generated = !dependent.generated.is_empty();
                w.out.array(3 + u64::from(has_generated))?.u32(dependent.table)?;
                w.list(&dependent.checks, Self::check)?;
                w.assignments(&dependent.defaults)?;
                if has_generated { w.assignments(&dependent.generated) } else { Ok(()) }
            })?;
        }
        if fields > 19 {
            self.out.encode(&query.switched)?;
        }
        match &query.analysis {
            Some(analysis) => self.analysis(analysis)?,
            None if fields > 20 => drop(self.out.null()?),
            None => {}
        }
        if fields > 21 {
            self.out.u16(query.target)?;
        }
        if fields > 22 {
            self.out.bool(query.with_ties)?;
        }
        if fields > 23 {
            self.assignments(&query.generated)?;
        }
        if fields > 24 {
            self.out.encode(&query.watched)?;
        }
        if fields > 25 {
            self.list(&query.triggers, |w, trigger| super::pure::write_trigger(trigger, w))
        } else {
            Ok(())
        }
    }

    fn analysis(&mut self, analysis: &Analysis) -> Written {
        let Analysis { names, is_json, has_times, has_summary, has_costs, mode } = analysis;
        let fields = if *mode == AnalysisMode::Run { 5 - u64::from(*has_costs) } else { 6 };
        self.out.array(fields)?.bool(*is_json)?.bool(*has_times)?.bool(*has_summary)?;
        self.out.array(names.0.len() as u64)?;
        for (relation, (name, columns)) in &names.0 {
            self.out.array(3)?.u16(*relation)?.str(name)?.encode(columns)?;
        }
        if fields > 4 {
            self.out.bool(*has_costs)?;
        }
        if fields > 5 {
            self.out.encode(mode)?;
        }
        Ok(())
    }

    fn check(&mut self, check: &Checked) -> Written {
        self.out.array(2)?.str(&check.name)?;
        self.expr(&check.condition)
    }

    fn window(&mut self, window: &Window) -> Written {
        self.out.array(6)?.u16(window.relation)?;
        self.list(&window.partition, Self::expr)?;
        self.list(&window.order, Self::expr)?;
        self.out.encode(&window.sort)?;
        let is_basic = window.frame.is_basic();
        self.out.array(if is_basic { 3 } else { 5 })?.bool(window.frame.mode == FrameMode::Rows)?;
        self.frame_end(&window.frame.start)?;
        self.frame_end(&window.frame.end)?;
        if !is_basic {
            self.out
                .bool(window.frame.mode == FrameMode::Groups)?
                .encode(window.frame.exclusion)?;
        }
        self.list(&window.calls, |w, call| {
            w.out.array(4)?.u32(call.procedure)?;
            w.list(&call.arguments, Self::expr)?;
            w.maybe(call.filter.as_ref())?;
            w.out.u32(call.ty.0).map(|_| ())
        })
    }

    fn frame_end(&mut self, end: &FrameEnd) -> Written {
        let (number, offset) = match end {
            FrameEnd::First => (0, None),
            FrameEnd::Preceding(offset) => (1, Some(offset)),
            FrameEnd::Current => (2, None),
            FrameEnd::Following(offset) => (3, Some(offset)),
            FrameEnd::Last => (4, None),
        };
        self.out.array(1 + u64::from(offset.is_some()))?.u8(number)?;
        offset.map_or(Ok(()), |offset| self.expr(offset))
    }

    fn derived(&mut self, derived: &Derived) -> Written {
        self.out.array(4)?.u8(2)?.u16(derived.relation)?;
        self.out.encode(&derived.types)?;
        match &derived.rows {
            Rows::Query(nested) => {
                self.out.array(2)?.u8(0)?;
                self.nested(nested)
            }
            Rows::Values(rows) => {
                self.out.array(2)?.u8(1)?;
                self.list(rows, |w, row| w.list(row, Self::expr))
            }
            Rows::Set { operation, all, of } => {
                self.out.array(4)?.u8(2)?.encode(operation)?;
                self.out.bool(*all)?;
                self.list(of, Self::query)
            }
            Rows::Cte(number) => self.out.array(2)?.u8(3)?.u16(*number).map(|_| ()),
            Rows::Gathered(number) => self.out.array(2)?.u8(5)?.u16(*number).map(|_| ()),
            Rows::Calls { of, counted } => {
                self.out.array(3)?.u8(4)?;
                self.list(of, |w, call| {
                    w.out.array(3)?.u32(call.procedure)?;
                    w.list(&call.arguments, Self::expr)?;
                    w.out.encode(&call.types)?.ok()
                })?;
                self.out.bool(*counted).map(|_| ())
            }
        }
    }

    fn nested(&mut self, nested: &Nested) -> Written {
        self.out.array(2)?;
        self.query(&nested.query)?;
        self.list(&nested.outer, |w, outer| {
            w.out.array(3)?.u16(outer.relation)?.u16(outer.attnum)?;
            w.expr(&outer.value)
        })
    }

    fn list<T>(&mut self, items: &[T], mut write: impl FnMut(&mut Self, &T) -> Written) -> Written {
        self.out.array(items.len() as u64)?;
        items.iter().try_for_each(|item| write(self, item))
    }

    fn maybe(&mut self, expr: Option<&Expr>) -> Written {
        match expr {
            Some(expr) => self.expr(expr),
            None => self.out.null().map(|_| ()),
        }
    }

    fn command(&mut self, command: &Command) -> Written {
        match command {
            Command::Select => self.out.array(1)?.u8(0).map(|_| ()),
            Command::Insert(insert) => {
                let fields = match (&insert.update, insert.arbiters.is_empty()) {
                    (None, true) => 3,
                    (Some(_), true) => 4,
                    (_, false) => 5,
                };
                self.out.array(fields)?.u8(1)?;
                self.list(&insert.rows, |w, row| w.list(row, Self::expr))?;
                self.out.bool(insert.skip_conflicts)?;
                match &insert.update {
                    Some(update) => {
                        self.out.array(3)?.u16(update.excluded)?;
                        self.assignments(&update.assignments)?;
                        self.maybe(update.filter.as_ref())?;
                    }
                    None if fields > 3 => drop(self.out.null()?),
                    None => {}
                }
                if fields > 4 { self.out.encode(&insert.arbiters)?.ok() } else { Ok(()) }
            }
            Command::Update { assignments } => {
                self.out.array(2)?.u8(2)?;
                self.assignments(assignments)
            }
            Command::Delete => self.out.array(1)?.u8(3).map(|_| ()),
            Command::Enforce(rules) => {
                self.out.array(2)?.u8(4)?;
                self.out.encode(rules)?.ok()
            }
            Command::Settle(keys) => {
                self.out.array(2)?.u8(5)?;
                self.out.encode(keys)?.ok()
            }
            Command::Analyze(Survey::Given { rows, pages }) => {
                self.out.array(3)?.u8(6)?.encode(rows)?.encode(pages).map(drop)
            }
            Command::Analyze(Survey::Columns(columns)) => {
                self.out.array(2)?.u8(6)?;
                self.out.encode(columns)?.ok()
            }
        }
    }

    fn assignments(&mut self, assignments: &[(u16, Expr)]) -> Written {
        self.list(assignments, |w, (attnum, value)| {
            w.out.array(2)?.u16(*attnum)?;
            w.expr(value)
        })
    }

    fn join_tree(&mut self, tree: &JoinTree) -> Written {
        match tree {
            JoinTree::Derived(derived) => self.derived(derived),
            JoinTree::Relation(relation) => self.out.array(2)?.u8(0)?.u16(*relation).map(|_| ()),
            JoinTree::Join { kind, left, right, on } => {
                self.out.array(5)?.u8(1)?.encode(kind)?;
                self.join_tree(left)?;
                self.join_tree(right)?;
                self.maybe(on.as_ref())
            }
        }
    }

    fn grouping(&mut self, grouping: &Grouping) -> Written {
        self.out.array(3)?;
        self.list(&grouping.keys, Self::expr)?;
        self.list(&grouping.aggregates, |w, aggregate| {
            let has_phase = aggregate.phase != Phase::Whole;
            let fields = if aggregate.sort.is_empty() { 5 + u64::from(has_phase) } else { 7 };
            w.out.array(fields)?.u32(aggregate.procedure)?;
            w.list(&aggregate.arguments, Self::expr)?;
            w.out.bool(aggregate.distinct)?;
            w.maybe(aggregate.filter.as_ref())?;
            w.out.u32(aggregate.ty.0)?;
            if fields == 6 {
                w.out.u8(aggregate.phase as u8)?;
            } else if fields == 7 {
                w.out.encode(&aggregate.sort)?;
                w.list(&aggregate.keys, Self::expr)?;
            }
            Ok(())
        })?;
        self.maybe(grouping.having.as_ref())
    }

    fn target(&mut self, target: &Target) -> Written {
        self.out.array(5)?;
        self.expr(&target.expr)?;
        self.out.str(&target.name)?.bool(target.hidden)?;
        self.out.u32(target.origin.0)?.u16(target.origin.1).map(|_| ())
    }

    /// Opens the array of an expression that has `operands` elements of its own.
    fn open(
        &mut self,
        tag: u8,
        expr: &Expr,
        operands: u64,
    ) -> Result<&mut Self, minicbor::encode::Error<std::convert::Infallible>> {
        self.out.array(3 + operands)?.u8(tag)?.u32(expr.ty.0)?.i32(expr.typmod)?;
        Ok(self)
    }

    pub fn expr(&mut self, expr: &Expr) -> Written {
        match &expr.kind {
            ExprKind::Const(value) => self.open(tag::CONST, expr, 1)?.constant(value),
            ExprKind::Param(index) => self.open(tag::PARAM, expr, 1)?.out.u16(*index).map(|_| ()),
            ExprKind::Column { relation, attnum } => {
                self.open(tag::COLUMN, expr, 2)?.out.u16(*relation)?.u16(*attnum).map(|_| ())
            }
            ExprKind::GroupKey(at) => self.open(tag::GROUP_KEY, expr, 1)?.out.u16(*at).map(|_| ()),
            ExprKind::AggregateRef(at) => {
                self.open(tag::AGGREGATE_REF, expr, 1)?.out.u16(*at).map(|_| ())
            }
            ExprKind::Call(procedure, of) => {
                self.open(tag::CALL, expr, 2)?.out.u32(*procedure)?;
                self.list(of, Self::expr)
            }
            ExprKind::Pure(body, of) => {
                self.expr(&Expr { kind: super::pure::as_call(body, of), ..*expr })
            }
            ExprKind::CastByText(of) => self.open(tag::CAST_BY_TEXT, expr, 1)?.expr(of),
            ExprKind::Relabel(of) => self.open(tag::RELABEL, expr, 1)?.expr(of),
            // This occurs only while a query is being bound.
            ExprKind::Collate(_, of) => self.expr(of),
            ExprKind::And(of) => self.open(tag::AND, expr, 1)?.list(of, Self::expr),
            ExprKind::Or(of) => self.open(tag::OR, expr, 1)?.list(of, Self::expr),
            ExprKind::Not(of) => self.open(tag::NOT, expr, 1)?.expr(of),
            ExprKind::Is(test, of) => {
                self.open(tag::IS, expr, 2)?.out.encode(test)?;
                self.expr(of)
            }
            ExprKind::Distinct(equal, left, right) => {
                self.comparison(tag::DISTINCT, expr, *equal, left, right)
            }
            ExprKind::NullIf(equal, left, right) => {
                self.comparison(tag::NULL_IF, expr, *equal, left, right)
            }
            ExprKind::Case { whens, otherwise } => {
                self.open(tag::CASE, expr, 2)?.list(whens, |w, (condition, value)| {
                    w.out.array(2)?;
                    w.expr(condition)?;
                    w.expr(value)
                })?;
                self.maybe(otherwise.as_deref())
            }
            ExprKind::Coalesce(of) => self.open(tag::COALESCE, expr, 1)?.list(of, Self::expr),
            ExprKind::Extreme { greatest, of } => {
                self.open(tag::EXTREME, expr, 2)?.out.bool(*greatest)?;
                self.list(of, Self::expr)
            }
            ExprKind::In { equal, needle, list } => {
                self.open(tag::IN, expr, 3)?.out.u32(*equal)?;
                self.expr(needle)?;
                self.list(list, Self::expr)
            }
            ExprKind::AnyOf { procedure, all, needle, array } => {
                self.open(tag::ANY_OF, expr, 4)?.out.u32(*procedure)?.bool(*all)?;
                self.expr(needle)?;
                self.expr(array)
            }
            ExprKind::Steps(of) => self.open(tag::STEPS, expr, 1)?.list(of, Self::expr),
            ExprKind::Previous => self.open(tag::PREVIOUS, expr, 0).map(|_| ()),
            ExprKind::Subquery(subquery) => {
                let out = &mut self.open(tag::SUBQUERY, expr, 3)?.out;
                out.u16(subquery.number)?.u8(kind_number(subquery.kind))?;
                self.nested(&subquery.nested)
            }
        }
    }

    fn constant(&mut self, value: &Datum) -> Written {
        if value.is_null() {
            return self.out.null().map(|_| ());
        }
        self.value.clear();
        format::write_binary(value, &mut self.value);
        self.out.bytes(&self.value).map(|_| ())
    }

    fn comparison(
        &mut self,
        tag: u8,
        expr: &Expr,
        equal: u32,
        left: &Expr,
        right: &Expr,
    ) -> Written {
        self.open(tag, expr, 3)?.out.u32(equal)?;
        self.expr(left)?;
        self.expr(right)
    }
}

fn kind_number(kind: SubqueryKind) -> u8 {
    match kind {
        SubqueryKind::Scalar => 0,
        SubqueryKind::Exists => 1,
        SubqueryKind::Any => 2,
        SubqueryKind::All => 3,
        SubqueryKind::Call(_) => unreachable!("a query is encoded before its calls are lowered"),
    }
}
