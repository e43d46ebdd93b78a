//! The planner's input and output, as CBOR, and the pruning of shards by a statement's parameters.
//!
//! ```text
//! facts     [query, [table..], [equality..], [comparison..], [volatile function..],
//!            [listing aggregate..], [min or max..]]
//! table     [name, rows, [first set, count] | null, key column, its name, its type,
//!            [indexed column..], [globally indexed column..], [[column of a unique key..]..], [search..]]
//! search    [function, its argument that an inverted index has, that column or 0 for an expression]
//! plan      [gateway's query | null, reason, [pin..], [fragment..], reads few shards, reads many rows]
//! pin       [relation, [[value, is an array of values]..]]
//! fragment  [query, gathered relation, driving relation, [split relation..], tasks, workers,
//!            strategy, reason]
//! ```
//!
//! Queries and values are in the codec of bound queries. The key column is the distribution column,
//! or the first column of a local table's primary key, or 0.

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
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
use phantom_leader::cbor::{Out, Read, WRITES, Written, expect_fields, list, maybe, write_list};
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
    /// Relations whose distribution column can only have certain values.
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
        let input = &mut Decoder::new(bytes);
        expect_fields(input, 6)?;
        let gateway = maybe(input, |input| read_query(input, statement))?.map(Arc::new);
        let reason = input.str()?.to_owned();
        let pins = list(input, |input| {
            expect_fields(input, 2)?;
            Ok((read_relation(input, statement)?, list(input, read_pinned)?))
        })?;
        let fragments = list(input, |input| read_fragment(input, statement))?;
        Ok(Self {
            gateway,
            reason,
            pins,
            fragments,
            reads_few_shards: input.bool()?,
            reads_many_rows: Some(input.bool()?),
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
        for (relation, table) in planned.scanned_tables().filter(|(_, it)| it.is_distributed()) {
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
    insert.rows = vec![source.visible_targets().map(|it| it.expr.clone()).collect()];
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

/// Reads a part of a statement, which shares the statement's tables and parameters.
fn read_query(input: &mut Decoder<'_>, statement: &Query) -> Read<Query> {
    let query =
        codec::decode(input.bytes()?).map_err(|it| DecodeError::message(it.message.clone()))?;
    if query.is_write() || query.has_locks() {
        return Err(DecodeError::message("fragment plan writes or locks"));
    }
    Ok(Query {
        relations: statement.relations.clone(),
        parameters: statement.parameters.clone(),
        indexes: statement.indexes.clone(),
        analysis: statement.analysis.clone(),
        calls: statement.calls.clone(),
        ..query
    })
}

fn read_relation(input: &mut Decoder<'_>, statement: &Query) -> Read<u16> {
    let relation = input.u16()?;
    let is_table = usize::from(relation) < statement.relations.len();
    is_table.then_some(relation).ok_or_else(|| DecodeError::message(format!("relation {relation}")))
}

fn read_pinned(input: &mut Decoder<'_>) -> Read<(Expr, bool)> {
    expect_fields(input, 2)?;
    let value = codec::decode_expr(input.bytes()?);
    Ok((value.map_err(|it| DecodeError::message(it.message.clone()))?, input.bool()?))
}

fn read_fragment(input: &mut Decoder<'_>, statement: &Query) -> Read<FragmentPlan> {
    expect_fields(input, 8)?;
    let mut query = read_query(input, statement)?;
    if query.calls.take().is_some() && query.has_call() {
        return Err(DecodeError::message("a fragment calls a routine of the session"));
    }
    if let Some(analysis) = &mut query.analysis {
        analysis.mode = AnalysisMode::Task;
    }
    let (relation, driver) = (input.u16()?, read_relation(input, statement)?);

    // A peer may not know the table that the statement fills, which only the gateway needs.
    let mut sent = query.clone();
    if statement.is_write() {
        sent.relations[usize::from(statement.target)] =
            statement.relations[usize::from(driver)].clone();
    }
    Ok(FragmentPlan {
        encoded: codec::encode(&sent),
        query: Arc::new(query),
        relation,
        driver,
        split: list(input, |input| read_relation(input, statement))?,
        tasks_max: input.u16()?.max(1).into(),
        workers_max: input.u16()?.max(1).into(),
        strategy: input.str()?.to_owned(),
        reason: input.str()?.to_owned(),
    })
}

/// Encodes the facts that the planner needs about a statement. `rows` has the estimated row counts
/// of its tables.
pub fn encode_facts(planned: &Planned, rows: &[u64]) -> Vec<u8> {
    // Classify the functions that the query calls. An unknown one counts as volatile.
    let mut called = Set::new();
    functions_called(&planned.query, &mut called);
    let of_operators = |names: &[&'static str]| -> Vec<u32> {
        let operators = names.iter().flat_map(|name| catalog::operators_named(name));
        operators.map(|it| it.procedure).filter(|oid| called.contains(oid)).collect()
    };
    let is_volatile = |oid: &u32| {
        let of_set = || catalog::set_procedure(*oid).map(|it| it.volatility);
        let volatility = catalog::procedure(*oid).map(|it| it.volatility).or_else(of_set);
        let volatility = volatility.or_else(|| phantom_ir::bound::Pure::volatility_of(*oid));
        volatility.is_none_or(|it| it == Volatility::Volatile)
    };
    let volatile = called.iter().copied().filter(is_volatile).collect();
    let is_distance =
        |oid: &u32| catalog::procedure(*oid).is_some_and(|it| it.properties.is_distance);
    let distances = called.iter().copied().filter(is_distance).collect();
    let (listing, extremes) = (listing_aggregates().collect(), extreme_aggregates().collect());
    let (equalities, comparisons) = (of_operators(&["="]), of_operators(&["<", "<=", ">", ">="]));

    let mut bytes = Vec::new();
    let out = &mut Encoder::new(&mut bytes);
    let write = || -> Written {
        out.array(8)?.bytes(&planned.encoded)?.array(rows.len() as u64)?;
        let mut colocations = Map::new();
        let has_shards = only_home(&planned.tables).is_none();
        for (at, (table, rows)) in planned.tables.iter().zip(rows).enumerate() {
            let colocation = *colocations.entry(table.shard_map()).or_insert(at);
            write_table(table, *rows, has_shards.then_some(colocation), out)?;
            out.encode(searches(table, &called, &equalities))?;
        }
        for oids in [equalities, comparisons, volatile, listing, extremes, distances] {
            write_list(&oids, out, |oid, out| out.u32(*oid).map(drop))?;
        }
        Ok(())
    };
    write().expect(WRITES);
    bytes
}

/// Writes all fields of a table but its searches. `colocation` is equal for tables with equal shards. Without it, the
/// table counts as local.
fn write_table(table: &Table, rows: u64, colocation: Option<usize>, out: &mut Out<'_>) -> Written {
    out.array(10)?.str(&table.name)?.u64(rows)?;
    let sharding = table.sharding().filter(|_| colocation.is_some());
    match sharding {
        Some(sharding) => out.encode((colocation, sharding.map.count()))?,
        None => out.null()?,
    };
    let first = table.primary_key.first().copied();
    let key = sharding.map(|sharding| sharding.column).or(first).unwrap_or(0);
    let column = table.column(key);
    out.u16(key)?.str(column.map_or("", |it| &it.name))?.u32(column.map_or(0, |it| it.ty.0))?;
    let leading =
        |index: &Index| index.columns().next().filter(|_| index.method.inverted().is_none());
    let indexed: Vec<u16> = table.indexes.iter().filter_map(leading).chain(first).collect();
    let global = table.indexes.iter().filter(|index| index.is_global(table));
    let global: Vec<u16> = global.filter_map(leading).collect();
    write_list(&indexed, out, |column, out| out.u16(*column).map(drop))?;
    write_list(&global, out, |column, out| out.u16(*column).map(drop))?;
    let unique = table.indexes.iter().filter(|it| it.is_unique).map(|it| it.columns().collect());
    let keys: Vec<Vec<u16>> =
        unique.chain([table.primary_key.clone()]).filter(|it| !it.is_empty()).collect();
    out.encode(keys).map(drop)
}

/// The uses of the called functions that a table's inverted indexes serve.
fn searches(table: &Table, called: &Set<u32>, equalities: &[u32]) -> Vec<(u32, u8, u16)> {
    let mut found = Vec::new();
    for index in &table.indexes {
        for (column, class) in index.columns().zip(index.classes(table).unwrap_or_default()) {
            let is_served = |(function, side): &(u32, u8)| match class {
                Class::Value => equalities.contains(function),
                _ => class.test(*function, *side == 0).is_some(),
            };
            let uses = called.iter().flat_map(|function| [(*function, 0), (*function, 1)]);
            found.extend(uses.filter(is_served).map(|(function, side)| (function, side, column)));
        }
    }
    found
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
