//! The planner's input and output, as CBOR, and the pruning of shards by a statement's parameters.
//!
//! Queries and values are in the codec of bound queries.

use minicbor::bytes::ByteSlice;
use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Malformed, Read, ensure};
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Map, Set};
use phantom_catalog::equality::same_keys;
use phantom_catalog::{Index, Table, only_home};
use phantom_functions::catalog;
use phantom_functions::inverted::Class;
use phantom_ir::bound::{
    AnalysisMode, Command, Expr, ExprKind, Query, Rows, codec, extreme_aggregates,
    listing_aggregates,
};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_memory::Meter;
use phantom_statement::Planned;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, EvalContext};

/// A query, cut into fragments and the rest. It holds no descriptors.
pub struct Plan {
    /// The query that the gateway runs; `None` means the statement itself. For an INSERT, it selects the new rows.
    pub(super) gateway: Option<Arc<Query>>,
    /// Why the gateway reads distributed tables itself, if it does.
    pub(super) reason: String,
    /// Relations whose distribution column can only have certain values. Each value comes with whether it is
    /// an array of values.
    pub(super) pins: Vec<(u16, Vec<(Expr, bool)>)>,
    pub(super) fragments: Vec<FragmentPlan>,
    /// Whether unique keys lead to all shards that the statement reads.
    pub reads_few_shards: bool,
    /// Whether a follower should run the statement itself; `None` if nobody has judged that.
    pub reads_many_rows: Option<bool>,
}

/// A query that runs once for each share of its split relations.
pub(super) struct FragmentPlan {
    pub query: Arc<Query>,
    pub encoded: Vec<u8>,
    /// The relation under which the gateway reads its rows.
    pub relation: u16,
    /// The relation whose shards decide where it runs.
    pub driver: u16,
    /// The relations of which a task reads only its share. Without any there is one task.
    pub split: Vec<u16>,
    /// The most tasks on all nodes together, and on one node.
    pub tasks_max: usize,
    pub workers_max: usize,
    pub strategy: String,
    pub reason: String,
}

impl Plan {
    /// The plan that runs a whole statement on its gateway.
    pub fn spanning(reason: &str) -> Self {
        Self {
            gateway: None,
            reason: reason.to_owned(),
            pins: Vec::new(),
            fragments: Vec::new(),
            reads_few_shards: false,
            reads_many_rows: Some(false),
        }
    }

    /// Whether any part of the statement runs in tasks.
    pub fn has_fragments(&self) -> bool {
        !self.fragments.is_empty()
    }

    /// Reads the planner's answer for a statement.
    ///
    /// # Errors
    /// Fails if the bytes are not a plan of that statement.
    pub fn decode(bytes: &[u8], statement: &Query) -> Read<Self> {
        let plan: PlannerOutput<'_> = minicbor::decode(bytes)?;
        let gateway = plan.gateway.map(|query| read_query(query, statement)).transpose()?;
        let pins = plan.pins.into_iter().map(|(relation, values)| {
            check_relation(relation, statement)?;
            Ok((relation, values.into_iter().map(read_pinned).collect::<Read<_>>()?))
        });
        let fragments =
            plan.fragments.into_iter().map(|fragment| read_fragment(fragment, statement));
        Ok(Self {
            gateway: gateway.map(Arc::new),
            reason: plan.reason,
            pins: pins.collect::<Read<_>>()?,
            fragments: fragments.collect::<Read<_>>()?,
            reads_few_shards: plan.reads_few_shards,
            reads_many_rows: Some(plan.reads_many_rows),
        })
    }

    /// The gateway's part of a statement, with tables narrowed to the shards that these parameters
    /// leave. A value that cannot be computed at once prunes nothing.
    pub fn bind(&self, planned: &Planned, parameters: &[Datum], eval: &EvalContext) -> Planned {
        let mut planned = planned.clone();
        if let Some(query) = &self.gateway {
            (planned.query, planned.prefixes) = (with_source(&planned.query, query), None);
        }
        let eval = EvalContext { meter: Meter::brief(), ..eval.clone() };
        let scope = Scope::new(parameters, &eval);
        for (relation, values) in &self.pins {
            let Some(table) = planned.tables.get_mut(usize::from(*relation)) else { continue };
            if let Some(sets) = sets_of(table, values, &scope).filter(|_| !eval.meter.ran_out()) {
                *table = Arc::new(table.narrowed(|set| sets.contains(&set)));
            }
        }
        planned
    }

    /// The one set to which these parameters pin all scans of distributed tables, if there is one.
    pub fn only_set(&self, planned: &Planned, scope: &Scope<'_>) -> Option<u32> {
        let mut only = None;
        for (relation, table) in
            planned.scanned_tables().filter(|(_, table)| table.is_distributed())
        {
            let (_, values) = self.pins.iter().find(|(pinned, _)| *pinned == relation)?;
            for set in sets_of(table, values, scope)? {
                if *only.get_or_insert(set) != set {
                    return None;
                }
            }
        }
        only
    }
}

/// An INSERT of the rows of the gateway's query, or that query if the statement is no INSERT.
fn with_source(statement: &Query, source: &Arc<Query>) -> Arc<Query> {
    let Command::Insert(insert) = &statement.command else { return Arc::clone(source) };
    let mut insert = insert.clone();
    insert.rows = vec![source.visible_targets().map(|target| target.expr.clone()).collect()];
    let (with, from, filter) = (source.with.clone(), source.from.clone(), source.filter.clone());
    Arc::new(Query { command: Command::Insert(insert), with, from, filter, ..statement.clone() })
}

/// The sets that hold rows with these values in the distribution column; at least one.
fn sets_of(table: &Table, values: &[(Expr, bool)], scope: &Scope<'_>) -> Option<Set<u32>> {
    let sharding = table.sharding()?;
    let column = table.column(sharding.column)?.ty;
    let mut sets = Set::new();
    for (expr, is_array) in values {
        if !same_keys(column, if *is_array { expr.ty.element()? } else { expr.ty }) {
            return None;
        }
        let values = match contain("routing", || scope.value(expr, &NoColumns)).ok()? {
            Datum::Array(array) if *is_array => {
                (0..array.len()).map(|at| array.elements().datum(at)).collect()
            }
            value => vec![value],
        };
        let values = values.iter().filter(|value| !value.is_null());
        sets.extend(values.map(|value| sharding.set_of_value(value)));
    }
    if sets.is_empty() {
        sets.insert(table.sets().first());
    }
    Some(sets)
}

/// See `Plan`.
#[derive(Decode)]
struct PlannerOutput<'a> {
    #[b(0)]
    gateway: Option<&'a ByteSlice>,
    #[n(1)]
    reason: String,
    #[b(2)]
    pins: Vec<(u16, Vec<(&'a ByteSlice, bool)>)>,
    #[b(3)]
    fragments: Vec<PlannedFragment<'a>>,
    #[n(4)]
    reads_few_shards: bool,
    #[n(5)]
    reads_many_rows: bool,
}

/// See `FragmentPlan`.
#[derive(Decode)]
struct PlannedFragment<'a> {
    #[b(0)]
    query: &'a ByteSlice,
    #[n(1)]
    relation: u16,
    #[n(2)]
    driver: u16,
    #[n(3)]
    split: Vec<u16>,
    #[n(4)]
    tasks_max: u16,
    #[n(5)]
    workers_max: u16,
    #[n(6)]
    strategy: String,
    #[n(7)]
    reason: String,
}

/// Reads a part of a statement, which shares the statement's tables and parameters.
fn read_query(bytes: &[u8], statement: &Query) -> Read<Query> {
    let query = codec::decode(bytes).map_err(|error| Malformed::message(&error.message))?;
    ensure(!query.is_write() && !query.has_locks(), "fragment plan writes or locks")?;
    Ok(Query {
        relations: statement.relations.clone(),
        parameters: statement.parameters.clone(),
        indexes: statement.indexes.clone(),
        analysis: statement.analysis.clone(),
        calls: statement.calls.clone(),
        ..query
    })
}

fn check_relation(relation: u16, statement: &Query) -> Read<()> {
    ensure(usize::from(relation) < statement.relations.len(), "a plan names a missing relation")
}

fn read_pinned((value, is_array): (&ByteSlice, bool)) -> Read<(Expr, bool)> {
    Ok((codec::decode_expr(value).map_err(|error| Malformed::message(&error.message))?, is_array))
}

fn read_fragment(fragment: PlannedFragment<'_>, statement: &Query) -> Read<FragmentPlan> {
    let mut query = read_query(fragment.query, statement)?;
    let calls_routine = query.calls.take().is_some() && query.has_call();
    ensure(!calls_routine, "a fragment calls a routine of the session")?;
    if let Some(analysis) = &mut query.analysis {
        analysis.mode = AnalysisMode::Task;
    }
    for relation in fragment.split.iter().chain([&fragment.driver]) {
        check_relation(*relation, statement)?;
    }

    // A peer may not know the table that the statement fills, which only the gateway needs.
    let mut sent = query.clone();
    if statement.is_write() {
        sent.relations[usize::from(statement.target)] =
            statement.relations[usize::from(fragment.driver)].clone();
    }
    Ok(FragmentPlan {
        encoded: codec::encode(&sent),
        query: Arc::new(query),
        relation: fragment.relation,
        driver: fragment.driver,
        split: fragment.split,
        tasks_max: fragment.tasks_max.max(1).into(),
        workers_max: fragment.workers_max.max(1).into(),
        strategy: fragment.strategy,
        reason: fragment.reason,
    })
}

/// The facts about a table that the planner needs.
#[derive(Encode)]
struct TableFacts<'a> {
    #[n(0)]
    name: &'a str,
    #[n(1)]
    rows: u64,
    /// A number that is equal for tables with equal shards, and the number of shards. `None` counts as local.
    #[n(2)]
    shards: Option<(usize, u32)>,
    /// The distribution column, or the first column of a local table's primary key, or 0.
    #[n(3)]
    key: u16,
    #[n(4)]
    key_name: &'a str,
    #[n(5)]
    key_type: u32,
    /// The columns that lead an index, and those that lead a global one.
    #[n(6)]
    indexed: Vec<u16>,
    #[n(7)]
    globally_indexed: Vec<u16>,
    #[n(8)]
    unique_keys: Vec<Vec<u16>>,
    /// A function, its argument that an inverted index has, and that column or 0 for an expression.
    #[n(9)]
    searches: Vec<(u32, u8, u16)>,
}

/// Encodes the facts that the planner needs about a statement. `rows` has the estimated row counts
/// of its tables.
pub fn encode_facts(planned: &Planned, rows: &[u64]) -> Vec<u8> {
    // Classify the functions that the query calls. An unknown one counts as volatile.
    let mut called = Set::new();
    functions_called(&planned.query, &mut called);
    let of_operators = |names: &[&'static str]| -> Vec<u32> {
        let operators = names.iter().flat_map(|name| catalog::operators_named(name));
        operators.map(|operator| operator.procedure).filter(|oid| called.contains(oid)).collect()
    };
    let is_volatile = |oid: &u32| {
        let of_set = || catalog::set_procedure(*oid).map(|procedure| procedure.volatility);
        let volatility =
            catalog::procedure(*oid).map(|procedure| procedure.volatility).or_else(of_set);
        let volatility = volatility.or_else(|| phantom_ir::bound::Pure::volatility_of(*oid));
        volatility.is_none_or(|volatility| volatility == Volatility::Volatile)
    };
    let volatile: Vec<u32> = called.iter().copied().filter(is_volatile).collect();
    let is_distance = |oid: &u32| {
        catalog::procedure(*oid).is_some_and(|procedure| procedure.properties.is_distance)
    };
    let distances: Vec<u32> = called.iter().copied().filter(is_distance).collect();
    let listing: Vec<u32> = listing_aggregates().collect();
    let extremes: Vec<u32> = extreme_aggregates().collect();
    let (equalities, comparisons) = (of_operators(&["="]), of_operators(&["<", "<=", ">", ">="]));

    let mut colocations = Map::new();
    let has_shards = only_home(&planned.tables).is_none();
    let tables = planned.tables.iter().zip(rows).enumerate().map(|(at, (table, rows))| {
        let colocation = *colocations.entry(table.shard_map()).or_insert(at);
        let searches = searches(table, &called, &equalities);
        TableFacts { searches, ..table_facts(table, *rows, has_shards.then_some(colocation)) }
    });
    let tables: Vec<_> = tables.collect();
    let query = <&ByteSlice>::from(&*planned.encoded);
    cbor::encode((query, tables, equalities, comparisons, volatile, listing, extremes, distances))
}

/// All facts of a table but its searches. Without `colocation`, the table counts as local.
fn table_facts(table: &Table, rows: u64, colocation: Option<usize>) -> TableFacts<'_> {
    let sharding = table.sharding().filter(|_| colocation.is_some());
    let first = table.primary_key.first().copied();
    let key = sharding.map(|sharding| sharding.column).or(first).unwrap_or(0);
    let leading =
        |index: &Index| index.columns().next().filter(|_| index.method.inverted().is_none());
    let global = table.indexes.iter().filter(|index| index.is_global(table));
    let unique = table.indexes.iter().filter(|index| index.is_unique);
    let keys = unique.map(|index| index.columns().collect()).chain([table.primary_key.clone()]);
    TableFacts {
        name: &table.name,
        rows,
        shards: colocation.zip(sharding.map(|sharding| sharding.map.count())),
        key,
        key_name: table.column(key).map_or("", |column| &column.name),
        key_type: table.column(key).map_or(0, |column| column.ty.0),
        indexed: table.indexes.iter().filter_map(leading).chain(first).collect(),
        globally_indexed: global.filter_map(leading).collect(),
        unique_keys: keys.filter(|columns| !columns.is_empty()).collect(),
        searches: Vec::new(),
    }
}

/// The uses of the called functions that a table's inverted indexes serve.
fn searches(table: &Table, called: &Set<u32>, equalities: &[u32]) -> Vec<(u32, u8, u16)> {
    let mut served_uses = Vec::new();
    for index in &table.indexes {
        for (column, class) in index.columns().zip(index.classes(table).unwrap_or_default()) {
            let is_served = |(function, side): &(u32, u8)| match class {
                Class::Value => equalities.contains(function),
                _ => class.test(*function, *side == 0).is_some(),
            };
            let uses = called.iter().flat_map(|function| [(*function, 0), (*function, 1)]);
            served_uses
                .extend(uses.filter(is_served).map(|(function, side)| (function, side, column)));
        }
    }
    served_uses
}

fn functions_called(query: &Query, into: &mut Set<u32>) {
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |expr| {
            if let ExprKind::Call(oid, _)
            | ExprKind::In { equal: oid, .. }
            | ExprKind::AnyOf { procedure: oid, .. } = expr.kind
            {
                into.insert(oid);
            }
            if let ExprKind::Pure(pure, _) = &expr.kind {
                into.insert(pure.oid());
            }
            false
        });
    });
    for derived in query.derived() {
        if let Rows::Calls { of, .. } = &derived.rows {
            into.extend(of.iter().map(|call| call.procedure));
        }
    }
    query.for_each_query(&mut |inside| functions_called(inside, into));
}
