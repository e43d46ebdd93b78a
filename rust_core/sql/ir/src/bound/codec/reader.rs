//! Decodes bound queries. The result is well-formed, but not otherwise validated.

use minicbor::Decoder;
use minicbor::data::Type;
use phantom_base::cbor::{Field, Malformed, Read, array_length};
use phantom_functions::aggregates::Phase;
use phantom_types::{Datum, NO_TYPMOD, TypeId, format};

use super::{FORMAT, tag};
use crate::bound::depth::{DEPTH_MAX, QUERY_LEVELS};
use crate::bound::{
    Aggregate, Analysis, AnalysisMode, Checked, Command, Cte, Dependent, Derived, Exclusion, Expr,
    ExprKind, Frame, FrameEnd, FrameMode, Grouping, IndexFormulas, Insert, JoinTree, Nested, Outer,
    Query, Recursion, RelationNames, RowLock, Rows, SetCall, Subquery, SubqueryKind, Survey,
    Target, Upsert, WaitPolicy, Window, WindowCall,
};

pub(super) struct Reader<'a> {
    pub input: Decoder<'a>,
    pub depth: usize,
}

impl Reader<'_> {
    pub fn query(&mut self) -> Read<Query> {
        let fields = self.count()?;
        if !(12..=26).contains(&fields) {
            return Err(wrong(format!("invalid query with {fields} fields")));
        }
        let format = self.input.u32()?;
        if format != FORMAT {
            return Err(wrong(format!("format {format}")));
        }

        // The fields that every query has.
        let query = Query {
            command: self.command()?,
            relations: self.field()?,
            from: self.list(Self::join_tree)?,
            filter: self.maybe(Self::expr)?,
            grouping: self.maybe(Self::grouping)?,
            targets: self.list(Self::target)?,
            distinct: self.input.bool()?,
            sort: self.field()?,
            limit: self.maybe(Self::expr)?,
            offset: self.maybe(Self::expr)?,
            parameters: self.field()?,
            ..Query::select(Vec::new(), Vec::new())
        };

        // The writer omits trailing fields that have their defaults.
        let with = if fields > 12 { self.list(Self::cte)? } else { Vec::new() };
        let locks = if fields > 13 { self.list(Self::lock)? } else { Vec::new() };
        let distinct_on = if fields > 14 { self.field()? } else { Vec::new() };
        let windows = if fields > 15 { self.list(Self::window)? } else { Vec::new() };
        let checks = if fields > 16 { self.list(Self::check)? } else { Vec::new() };
        let indexes = if fields > 17 { self.list(Self::index)? } else { Vec::new() };
        let dependents = if fields > 18 { self.list(Self::dependent)? } else { Vec::new() };
        let switched = if fields > 19 { self.field()? } else { Vec::new() };
        let analysis = if fields > 20 { self.maybe(Self::analysis)? } else { None };
        let target = if fields > 21 { self.input.u16()? } else { 0 };
        let with_ties = fields > 22 && self.input.bool()?;
        let generated = if fields > 23 { self.assignments()? } else { Vec::new() };
        let watched = if fields > 24 { self.field()? } else { Vec::new() };
        let triggers = if fields > 25 { self.list(super::pure::read_trigger)? } else { Vec::new() };
        let query = Query { with, windows, distinct_on, locks, checks, indexes, watched, ..query };
        Ok(Query {
            target,
            with_ties,
            generated,
            dependents,
            switched,
            triggers,
            analysis,
            ..query
        })
    }

    fn dependent(&mut self) -> Read<Dependent> {
        let fields = self.count()?;
        if !matches!(fields, 3 | 4) {
            return Err(wrong(format!("invalid dependent table with {fields} fields")));
        }
        let (table, checks) = (self.input.u32()?, self.list(Self::check)?);
        let defaults = self.assignments()?;
        let generated = if fields > 3 { self.assignments()? } else { Vec::new() };
        Ok(Dependent { table, checks, defaults, generated })
    }

    fn analysis(&mut self) -> Read<Analysis> {
        let fields = self.count()?;
        if !matches!(fields, 4..=6) {
            return Err(wrong(format!("invalid analysis with {fields} fields")));
        }
        let (is_json, has_times) = (self.input.bool()?, self.input.bool()?);
        let has_summary = self.input.bool()?;
        let names = self.list(|r| {
            r.array_of(3)?;
            let (relation, name) = (r.input.u16()?, r.input.str()?.to_owned());
            Ok((relation, (name, r.field()?)))
        })?;
        let names = RelationNames(names.into_iter().collect());
        let has_costs = fields == 4 || self.input.bool()?;
        let mode = if fields == 6 { self.input.decode()? } else { AnalysisMode::Run };
        Ok(Analysis { names, is_json, has_times, has_summary, has_costs, mode })
    }

    fn index(&mut self) -> Read<IndexFormulas> {
        self.array_of(3)?;
        let (index, expressions) = (self.input.u32()?, self.list(Self::expr)?);
        Ok(IndexFormulas { index, expressions, condition: self.maybe(Self::expr)? })
    }

    fn check(&mut self) -> Read<Checked> {
        self.array_of(2)?;
        Ok(Checked { name: self.input.str()?.to_owned(), condition: self.expr()? })
    }

    fn window(&mut self) -> Read<Window> {
        self.array_of(6)?;
        let relation = self.input.u16()?;
        let (partition, order) = (self.list(Self::expr)?, self.list(Self::expr)?);
        let sort = self.field()?;
        let frame = self.frame()?;
        let calls = self.list(|r| {
            r.array_of(4)?;
            Ok(WindowCall {
                procedure: r.input.u32()?,
                arguments: r.list(Self::expr)?,
                filter: r.maybe(Self::expr)?,
                ty: r.field()?,
            })
        })?;
        Ok(Window { relation, partition, order, sort, frame, calls })
    }

    fn frame(&mut self) -> Read<Frame> {
        let fields = self.count()?;
        let mode = if self.input.bool()? { FrameMode::Rows } else { FrameMode::Range };
        let (start, end) = (self.frame_end()?, self.frame_end()?);
        let (by_groups, exclusion) = match fields {
            3 => (false, Exclusion::Nothing),
            5 => (self.input.bool()?, self.input.decode()?),
            _ => return Err(wrong(format!("a frame has {fields} fields"))),
        };
        Ok(Frame { mode: if by_groups { FrameMode::Groups } else { mode }, exclusion, start, end })
    }

    fn frame_end(&mut self) -> Read<FrameEnd> {
        let fields = self.count()?;
        Ok(match (self.input.u8()?, fields) {
            (0, 1) => FrameEnd::First,
            (1, 2) => FrameEnd::Preceding(self.expr()?),
            (2, 1) => FrameEnd::Current,
            (3, 2) => FrameEnd::Following(self.expr()?),
            (4, 1) => FrameEnd::Last,
            (end, _) => return Err(wrong(format!("unknown frame end {end} with {fields} fields"))),
        })
    }

    fn lock(&mut self) -> Read<RowLock> {
        match self.input.decode()? {
            (_, _, WaitPolicy::Pass) => Err(wrong("unknown lock wait policy".into())),
            (relation, strength, taken) => Ok(RowLock { relation, strength, wait_policy: taken }),
        }
    }

    fn cte(&mut self) -> Read<Cte> {
        let fields = self.count()?;
        if !matches!(fields, 2 | 4) {
            return Err(wrong(format!("invalid WITH query with {fields} fields")));
        }
        let (number, query) = (self.input.u16()?, self.inner_query()?);
        let recursion = if fields == 2 {
            None
        } else {
            Some(Recursion { all: self.input.bool()?, query: self.inner_query()? })
        };
        Ok(Cte { recursion, ..Cte::new(number, query) })
    }

    #[inline(never)]
    fn derived(&mut self) -> Read<Box<Derived>> {
        let relation = self.input.u16()?;
        let types = self.field()?;
        let fields = self.count()?;
        let rows = match (self.input.u8()?, fields) {
            (0, 2) => Rows::Query(Box::new(self.nested()?)),
            (1, 2) => Rows::Values(self.list(|r| r.list(Self::expr))?),
            (2, 4) => {
                let operation = self.input.decode()?;
                let all = self.input.bool()?;
                Rows::Set { operation, all, of: self.list(Self::inner_query)? }
            }
            (3, 2) => Rows::Cte(self.input.u16()?),
            (5, 2) => Rows::Gathered(self.input.u16()?),
            (4, 3) => {
                let of = self.list(|r| {
                    r.array_of(3)?;
                    let (procedure, arguments) = (r.input.u32()?, r.list(Self::expr)?);
                    Ok(SetCall { procedure, arguments, types: r.field()? })
                })?;
                Rows::Calls { of, counted: self.input.bool()? }
            }
            (tag, _) => {
                return Err(wrong(format!("unknown row source {tag} with {fields} fields")));
            }
        };
        Ok(Box::new(Derived { relation, types, rows }))
    }

    fn nested(&mut self) -> Read<Nested> {
        self.array_of(2)?;
        let query = self.inner_query()?;
        let outer = self.list(|r| {
            r.array_of(3)?;
            let (relation, attnum) = (r.input.u16()?, r.input.u16()?);
            Ok(Outer { relation, attnum, value: r.expr()? })
        })?;
        Ok(Nested { query, outer })
    }

    /// Not inlined, like `derived`, to keep the stack frames of the recursion small.
    #[inline(never)]
    fn subquery(&mut self) -> Read<Box<Subquery>> {
        let number = self.input.u16()?;
        let kind = match self.input.u8()? {
            0 => SubqueryKind::Scalar,
            1 => SubqueryKind::Exists,
            2 => SubqueryKind::Any,
            3 => SubqueryKind::All,
            other => return Err(wrong(format!("subquery {other}"))),
        };
        Ok(Box::new(Subquery { number, kind, nested: self.nested()? }))
    }

    fn array_of(&mut self, expected: u64) -> Read<()> {
        match self.input.array()? {
            Some(found) if found == expected => Ok(()),
            found => Err(wrong(format!("expected an array of {expected} items, got {found:?}"))),
        }
    }

    fn count(&mut self) -> Read<usize> {
        let count = array_length(&mut self.input)?;
        usize::try_from(count).map_err(|_| wrong(format!("invalid array length {count}")))
    }

    fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Read<T>) -> Read<Vec<T>> {
        let count = self.count()?;
        // An element takes at least a byte, so a forged count cannot take memory ahead of input.
        let left = self.input.input().len() - self.input.position();
        let mut items = Vec::with_capacity(count.min(left));
        for _ in 0..count {
            items.push(read(self)?);
        }
        Ok(items)
    }

    fn maybe<T>(&mut self, read: impl FnOnce(&mut Self) -> Read<T>) -> Read<Option<T>> {
        if self.input.datatype()? == Type::Null {
            self.input.null()?;
            return Ok(None);
        }
        read(self).map(Some)
    }

    /// Reads a value whose codec is derived.
    fn field<T: Field<()>>(&mut self) -> Read<T> {
        T::read(&mut self.input, &mut ())
    }

    fn command(&mut self) -> Read<Command> {
        let fields = self.count()?;
        match (self.input.u8()?, fields) {
            (0, 1) => Ok(Command::Select),
            (1, 3..=5) => {
                let rows = self.list(|r| r.list(Self::expr))?;
                let skip_conflicts = self.input.bool()?;
                let update = if fields == 3 { None } else { self.maybe(Self::upsert)? };
                let arbiters = if fields < 5 { Vec::new() } else { self.field()? };
                Ok(Command::Insert(Insert { rows, skip_conflicts, arbiters, update }))
            }
            (2, 2) => Ok(Command::Update { assignments: self.assignments()? }),
            (3, 1) => Ok(Command::Delete),
            (4, 2) => Ok(Command::Enforce(self.field()?)),
            (5, 2) => Ok(Command::Settle(self.field()?)),
            (6, 2) => Ok(Command::Analyze(Survey::Columns(self.field()?))),
            (6, 3) => Ok(Command::Analyze(Survey::Given {
                rows: self.input.decode()?,
                pages: self.input.decode()?,
            })),
            (tag, _) => Err(wrong(format!("unknown command {tag} with {fields} fields"))),
        }
    }

    fn upsert(&mut self) -> Read<Upsert> {
        self.array_of(3)?;
        let excluded = self.input.u16()?;
        let assignments = self.assignments()?;
        Ok(Upsert { excluded, assignments, filter: self.maybe(Self::expr)? })
    }

    fn assignments(&mut self) -> Read<Vec<(u16, Expr)>> {
        self.list(|r| {
            r.array_of(2)?;
            Ok((r.input.u16()?, r.expr()?))
        })
    }

    fn join_tree(&mut self) -> Read<JoinTree> {
        self.deeper(|r| {
            let fields = r.count()?;
            match (r.input.u8()?, fields) {
                (0, 2) => Ok(JoinTree::Relation(r.input.u16()?)),
                (1, 5) => {
                    let kind = r.input.decode()?;
                    let left = Box::new(r.join_tree()?);
                    let right = Box::new(r.join_tree()?);
                    Ok(JoinTree::Join { kind, left, right, on: r.maybe(Self::expr)? })
                }
                (2, 4) => Ok(JoinTree::Derived(r.derived()?)),
                (tag, _) => Err(wrong(format!("unknown join tree {tag} with {fields} fields"))),
            }
        })
    }

    fn grouping(&mut self) -> Read<Grouping> {
        self.array_of(3)?;
        let keys = self.list(Self::expr)?;
        let aggregates = self.list(|r| {
            let fields = r.count()?;
            if !matches!(fields, 5..=7) {
                return Err(wrong(format!("invalid aggregate with {fields} fields")));
            }
            let aggregate = Aggregate {
                procedure: r.input.u32()?,
                arguments: r.list(Self::expr)?,
                distinct: r.input.bool()?,
                filter: r.maybe(Self::expr)?,
                ty: r.field()?,
                sort: Vec::new(),
                keys: Vec::new(),
                phase: if fields == 6 { r.phase()? } else { Phase::Whole },
            };
            let sort = if fields > 6 { r.field()? } else { Vec::new() };
            let keys = if fields > 6 { r.list(Self::expr)? } else { Vec::new() };
            Ok(Aggregate { sort, keys, ..aggregate })
        })?;
        Ok(Grouping { keys, aggregates, having: self.maybe(Self::expr)? })
    }

    fn phase(&mut self) -> Read<Phase> {
        match self.input.u8()? {
            1 => Ok(Phase::Partial),
            2 => Ok(Phase::Final),
            other => Err(wrong(format!("unknown aggregate phase {other}"))),
        }
    }

    fn target(&mut self) -> Read<Target> {
        self.array_of(5)?;
        Ok(Target {
            expr: self.expr()?,
            name: self.input.str()?.to_owned(),
            hidden: self.input.bool()?,
            origin: (self.input.u32()?, self.input.u16()?),
        })
    }

    fn deeper<T>(&mut self, read: impl FnOnce(&mut Self) -> Read<T>) -> Read<T> {
        self.down(1, read)
    }

    /// A query inside another.
    fn inner_query(&mut self) -> Read<Query> {
        self.down(QUERY_LEVELS, Self::query)
    }

    fn down<T>(&mut self, levels: usize, read: impl FnOnce(&mut Self) -> Read<T>) -> Read<T> {
        self.depth += levels;
        if self.depth > DEPTH_MAX {
            return Err(wrong(format!("nesting deeper than {DEPTH_MAX}")));
        }
        let result = read(self);
        self.depth -= levels;
        result
    }

    fn boxed(&mut self) -> Read<Box<Expr>> {
        self.expr().map(Box::new)
    }

    pub fn expr(&mut self) -> Read<Expr> {
        self.deeper(|r| {
            let fields = r.count()?;
            let tag = r.input.u8()?;
            let ty = r.field()?;
            let typmod = r.input.i32()?;
            let kind = r.expr_kind(tag, ty, fields)?;
            Ok(Expr { kind, ty, typmod })
        })
    }

    fn call(&mut self) -> Read<ExprKind> {
        let (oid, arguments) = (self.input.u32()?, self.list(Self::expr)?);
        match crate::bound::Pure::volatility_of(oid) {
            Some(volatility) => super::pure::of_call(volatility, arguments, self.depth),
            None => Ok(ExprKind::Call(oid, arguments)),
        }
    }

    fn expr_kind(&mut self, tag: u8, ty: TypeId, fields: usize) -> Read<ExprKind> {
        let kind = match (tag, fields) {
            (tag::CONST, 4) => ExprKind::Const(self.value(ty)?),
            (tag::PARAM, 4) => ExprKind::Param(self.input.u16()?),
            (tag::COLUMN, 5) => {
                ExprKind::Column { relation: self.input.u16()?, attnum: self.input.u16()? }
            }
            (tag::GROUP_KEY, 4) => ExprKind::GroupKey(self.input.u16()?),
            (tag::AGGREGATE_REF, 4) => ExprKind::AggregateRef(self.input.u16()?),
            (tag::CALL, 5) => self.call()?,
            (tag::CAST_BY_TEXT, 4) => ExprKind::CastByText(self.boxed()?),
            (tag::RELABEL, 4) => ExprKind::Relabel(self.boxed()?),
            (tag::AND, 4) => ExprKind::And(self.list(Self::expr)?),
            (tag::OR, 4) => ExprKind::Or(self.list(Self::expr)?),
            (tag::NOT, 4) => ExprKind::Not(self.boxed()?),
            (tag::IS, 5) => {
                let test = self.input.decode()?;
                ExprKind::Is(test, self.boxed()?)
            }
            (tag::DISTINCT, 6) => {
                ExprKind::Distinct(self.input.u32()?, self.boxed()?, self.boxed()?)
            }
            (tag::NULL_IF, 6) => ExprKind::NullIf(self.input.u32()?, self.boxed()?, self.boxed()?),
            (tag::CASE, 5) => ExprKind::Case {
                whens: self.list(|r| {
                    r.array_of(2)?;
                    Ok((r.expr()?, r.expr()?))
                })?,
                otherwise: self.maybe(Self::boxed)?,
            },
            (tag::COALESCE, 4) => ExprKind::Coalesce(self.list(Self::expr)?),
            (tag::EXTREME, 5) => {
                ExprKind::Extreme { greatest: self.input.bool()?, of: self.list(Self::expr)? }
            }
            (tag::IN, 6) => ExprKind::In {
                equal: self.input.u32()?,
                needle: self.boxed()?,
                list: self.list(Self::expr)?,
            },
            (tag::ANY_OF, 7) => ExprKind::AnyOf {
                procedure: self.input.u32()?,
                all: self.input.bool()?,
                needle: self.boxed()?,
                array: self.boxed()?,
            },
            (tag::STEPS, 4) => match self.list(Self::expr)? {
                steps if steps.is_empty() => return Err(wrong("empty chain".into())),
                steps => ExprKind::Steps(steps),
            },
            (tag::PREVIOUS, 3) => ExprKind::Previous,
            (tag::SUBQUERY, 6) => ExprKind::Subquery(self.subquery()?),
            _ => return Err(wrong(format!("unknown expression {tag} with {fields} fields"))),
        };
        Ok(kind)
    }

    fn value(&mut self, ty: TypeId) -> Read<Datum> {
        let Some(bytes) = self.maybe(|r| r.input.bytes())? else { return Ok(Datum::Null) };
        format::read_binary(ty, NO_TYPMOD, bytes, 0).map_err(|error| wrong(error.to_string()))
    }
}

fn wrong(what: String) -> Malformed {
    Malformed::message(what)
}
