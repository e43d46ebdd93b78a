//! Bound queries keep the bytes of release 0.3.0, with each optional field set and unset.

use phantom_base::golden::assert_golden;
use phantom_base::sqlstate;
use phantom_base::sync::Arc;
use phantom_catalog::Event;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, TimeZone, TypeId};

use crate::bound::*;

fn expr(kind: ExprKind) -> Expr {
    Expr { kind, ty: TypeId::INT4, typmod: -1 }
}

fn param(number: u16) -> Expr {
    expr(ExprKind::Param(number))
}

fn empty() -> Query {
    Query::select(vec![], vec![])
}

fn sort() -> Vec<SortKey> {
    vec![SortKey { target: 3, descending: true, nulls_first: false }]
}

fn nested() -> Nested {
    Nested { query: empty(), outer: vec![Outer { relation: 1, attnum: 2, value: param(3) }] }
}

fn pure(zone: Option<TimeZone>) -> Arc<Pure> {
    let code = vec![
        PureOp::Set { slot: 1, value: param(2) },
        PureOp::Branch { condition: param(1), when: true, to: 2 },
        PureOp::Element { array: 1, index: 2, slot: 3, to: 4 },
        PureOp::Return(param(1)),
        PureOp::Raise(sqlstate::WARNING, Box::new([1, 2, 3].map(param))),
        PureOp::Try { sqlstate: 1, sqlerrm: 2, handlers: vec![("22".into(), 3)] },
        PureOp::EndTry,
        PureOp::Reraise(1),
    ];
    Arc::new(Pure {
        routine: 7,
        is_variadic: true,
        volatility: Volatility::Stable,
        is_strict: false,
        ignores_session: zone.is_some(),
        zone,
        slots: 4,
        code,
    })
}

fn expressions() -> Vec<Query> {
    let boxed = |number| Box::new(param(number));
    let subquery =
        |kind| ExprKind::Subquery(Box::new(Subquery { number: 4, kind, nested: nested() }));
    let mut kinds = vec![
        ExprKind::Const(Datum::Int4(5)),
        ExprKind::Const(Datum::Null),
        ExprKind::Column { relation: 1, attnum: 2 },
        ExprKind::GroupKey(1),
        ExprKind::AggregateRef(1),
        ExprKind::Call(177, vec![param(1)]),
        ExprKind::Pure(pure(None), vec![param(1)]),
        ExprKind::Pure(pure(TimeZone::from_setting("UTC")), vec![]),
        ExprKind::CastByText(boxed(1)),
        ExprKind::Relabel(boxed(1)),
        ExprKind::And(vec![param(1)]),
        ExprKind::Or(vec![param(1)]),
        ExprKind::Not(boxed(1)),
        ExprKind::Distinct(65, boxed(1), boxed(2)),
        ExprKind::Case { whens: vec![(param(1), param(2))], otherwise: None },
        ExprKind::Case { whens: vec![], otherwise: Some(boxed(1)) },
        ExprKind::Coalesce(vec![param(1)]),
        ExprKind::NullIf(65, boxed(1), boxed(2)),
        ExprKind::Extreme { greatest: true, of: vec![param(1)] },
        ExprKind::In { equal: 65, needle: boxed(1), list: vec![param(2)] },
        ExprKind::AnyOf { procedure: 65, all: true, needle: boxed(1), array: boxed(2) },
        ExprKind::Steps(vec![param(1)]),
        ExprKind::Previous,
    ];
    kinds.extend(
        [Test::Null, Test::True, Test::False, Test::Unknown]
            .map(|test| ExprKind::Is(test, boxed(1))),
    );
    kinds.extend(
        [SubqueryKind::Scalar, SubqueryKind::Exists, SubqueryKind::Any, SubqueryKind::All]
            .map(subquery),
    );
    kinds.into_iter().map(|kind| Query { filter: Some(expr(kind)), ..empty() }).collect()
}

fn commands() -> Vec<Query> {
    let assignments = vec![(1, param(2))];
    let update = Some(Upsert { excluded: 3, assignments: assignments.clone(), filter: None });
    let insert =
        Insert { rows: vec![vec![param(1)]], skip_conflicts: true, arbiters: vec![], update: None };
    let commands = [
        Command::Insert(insert.clone()),
        Command::Insert(Insert { update, ..insert.clone() }),
        Command::Insert(Insert { arbiters: vec![7], ..insert }),
        Command::Update { assignments },
        Command::Delete,
        Command::Enforce(vec![7]),
        Command::Settle(vec![7]),
        Command::Analyze(Survey::Columns(vec![1])),
        Command::Analyze(Survey::Given { rows: Some(2.0), pages: None }),
    ];
    commands.map(|command| Query { command, ..empty() }).into()
}

fn sources() -> Vec<Query> {
    let set = |operation| Rows::Set { operation, all: true, of: vec![empty()] };
    let call = SetCall { procedure: 7, arguments: vec![param(1)], types: vec![TypeId::TEXT] };
    let rows = [
        Rows::Query(Box::new(nested())),
        Rows::Values(vec![vec![param(1)]]),
        set(SetOperation::Union),
        set(SetOperation::Intersect),
        set(SetOperation::Except),
        Rows::Cte(2),
        Rows::Gathered(2),
        Rows::Calls { of: vec![call], counted: true },
    ];
    let derived = |rows| {
        JoinTree::Derived(Box::new(Derived { relation: 1, types: vec![TypeId::INT4], rows }))
    };
    let join = |kind| JoinTree::Join {
        kind,
        left: Box::new(JoinTree::Relation(1)),
        right: Box::new(JoinTree::Relation(2)),
        on: (kind != JoinKind::Inner).then(|| param(3)),
    };
    let kinds = [JoinKind::Inner, JoinKind::Left, JoinKind::Full, JoinKind::Semi, JoinKind::Anti];
    let trees = rows.map(derived).into_iter().chain(kinds.map(join));
    trees.map(|tree| Query { from: vec![tree], ..empty() }).collect()
}

fn groupings_and_windows() -> Vec<Query> {
    let plain = Aggregate {
        procedure: 7,
        arguments: vec![param(1)],
        distinct: true,
        sort: vec![],
        keys: vec![],
        filter: None,
        ty: TypeId::INT8,
        phase: Phase::Whole,
    };
    let aggregates = vec![
        plain.clone(),
        Aggregate { phase: Phase::Partial, filter: Some(param(2)), ..plain.clone() },
        Aggregate { phase: Phase::Final, ..plain.clone() },
        Aggregate { sort: sort(), keys: vec![param(2)], ..plain },
    ];
    let grouping = Some(Grouping { keys: vec![param(1)], aggregates, having: None });

    let frame = |mode, exclusion, start, end| Frame { mode, exclusion, start, end };
    let frames = [
        frame(FrameMode::Range, Exclusion::Nothing, FrameEnd::First, FrameEnd::Current),
        frame(FrameMode::Rows, Exclusion::Nothing, FrameEnd::Preceding(param(1)), FrameEnd::Last),
        frame(FrameMode::Groups, Exclusion::Ties, FrameEnd::Current, FrameEnd::Following(param(1))),
    ];
    let call =
        WindowCall { procedure: 7, arguments: vec![param(1)], filter: None, ty: TypeId::INT8 };
    let window = |frame| Window {
        relation: 1,
        partition: vec![param(2)],
        order: vec![param(3)],
        sort: sort(),
        frame,
        calls: vec![call.clone()],
    };
    vec![Query { grouping, ..empty() }, Query { windows: frames.map(window).into(), ..empty() }]
}

fn other_clauses() -> Vec<Query> {
    let target = Target { expr: param(1), name: "a".into(), hidden: true, origin: (7, 2) };
    let basic = Query {
        relations: vec![Relation { table: 7, version: 2 }],
        targets: vec![target],
        distinct: true,
        sort: sort(),
        limit: Some(param(1)),
        offset: Some(param(2)),
        parameters: vec![TypeId::TEXT],
        ..empty()
    };
    let recursion = Some(Recursion { all: true, query: empty() });
    let with = vec![Cte::new(1, empty()), Cte { recursion, ..Cte::new(2, empty()) }];
    let lock = |strength, taken| RowLock { relation: 5, strength, wait_policy: taken };
    let locks = vec![
        lock(LockStrength::KeyShare, WaitPolicy::Fail),
        lock(LockStrength::Share, WaitPolicy::Wait),
        lock(LockStrength::NoKeyUpdate, WaitPolicy::Skip),
        lock(LockStrength::Update, WaitPolicy::Wait),
    ];
    let checks = vec![Checked { name: "c".into(), condition: param(1) }];
    let index = IndexFormulas { index: 7, expressions: vec![param(1)], condition: None };
    let dependent = Dependent {
        table: 7,
        checks: checks.clone(),
        defaults: vec![(1, param(2))],
        generated: vec![],
    };
    let generated = vec![(3, param(4))];
    let dependents =
        vec![dependent.clone(), Dependent { generated: generated.clone(), ..dependent }];
    let names = RelationNames([(1, ("t".into(), vec!["a".into()]))].into());
    let analysis = Analysis { names, is_json: true, has_costs: true, ..Analysis::default() };
    let contexts = vec![(2, "line 1".into())];
    let trigger =
        PureTrigger { table: 7, event: Event::Update, body: pure(None), first_slot: 1, contexts };

    vec![
        basic,
        Query { with, ..empty() },
        Query { locks, ..empty() },
        Query { distinct_on: vec![1], ..empty() },
        Query { checks, ..empty() },
        Query { indexes: vec![index], ..empty() },
        Query { dependents, ..empty() },
        Query { switched: vec![7], ..empty() },
        Query { analysis: Some(analysis.clone()), ..empty() },
        Query {
            analysis: Some(Analysis { has_costs: false, has_times: true, ..analysis.clone() }),
            ..empty()
        },
        Query { analysis: Some(Analysis { mode: AnalysisMode::Task, ..analysis }), ..empty() },
        Query { target: 1, ..empty() },
        Query { with_ties: true, ..empty() },
        Query { generated, ..empty() },
        Query { watched: vec![7], ..empty() },
        Query { triggers: vec![Arc::new(trigger)], ..empty() },
    ]
}

#[test]
fn queries_keep_their_bytes() {
    let queries = [expressions(), commands(), sources(), groupings_and_windows(), other_clauses()];
    assert_golden(include_str!("queries.hex"), &queries.concat(), codec::encode, codec::decode);
}
