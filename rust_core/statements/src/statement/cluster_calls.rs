//! Functions that the control plane runs: Citus's functions for moving shards, `pg_stat_statements`, and
//! ALTER SYSTEM.
//!
//! A function's result is the system relation of the same name. The session sends the call to the control
//! plane (`phantomdb/control/sharding/rebalancing/functions.py`), and then runs its query over the
//! rows of the answer. Arguments and rows travel as text, and a table as its OID. A call is no part
//! of its transaction.

use std::ops::RangeInclusive;

use phantom_base::{Error, Result};
use phantom_query::bound::Expr;
use phantom_query::catalog::system::named;
use phantom_query::scalar::{NoColumns, Scope};
use phantom_types::{Datum, EncodedRows, EvalContext, NO_TYPMOD, TypeId, format};

/// The OIDs of the relations that are results of functions.
pub const RESULTS: RangeInclusive<u32> = 9_320..=9_339;

/// The OID of `pg_prepared_xacts`, which is such a result too, but a view in the catalogs.
pub const PREPARED_XACTS: u32 = 12_090;

/// The functions whose results describe the whole cluster, and can also be read as views.
pub const VIEWS: [&str; 3] = ["pg_prepared_xacts", "pg_stat_statements", "citus_stat_activity"];

/// The name and type of a parameter.
pub type Parameter = (&'static str, TypeId);

/// A function that the control plane runs.
#[derive(Debug, PartialEq, Eq)]
pub struct ClusterFunction {
    /// Its name.
    pub name: &'static str,
    /// Its parameters.
    pub parameters: &'static [Parameter],
    /// How many leading parameters have no default.
    pub required: usize,
    /// Whether it changes the cluster, which only superusers may do.
    pub is_action: bool,
}

const fn action(
    name: &'static str,
    parameters: &'static [Parameter],
    required: usize,
) -> ClusterFunction {
    ClusterFunction { name, parameters, required, is_action: true }
}

const fn inquiry(name: &'static str, parameters: &'static [Parameter]) -> ClusterFunction {
    ClusterFunction { name, parameters, required: 0, is_action: false }
}

/// `bigint[]`
const BIGINTS: TypeId = TypeId(1016);
const RELATION: Parameter = ("relation", TypeId::REGCLASS);
const THRESHOLD: Parameter = ("threshold", TypeId::FLOAT4);
const MOVES_MAX: Parameter = ("max_shard_moves", TypeId::INT4);
const EXCLUDED: Parameter = ("excluded_shard_list", BIGINTS);
const MODE: Parameter = ("shard_transfer_mode", TypeId::TEXT);
const DRAIN_ONLY: Parameter = ("drain_only", TypeId::BOOL);
const STRATEGY: Parameter = ("rebalance_strategy", TypeId::TEXT);
const SHARD: Parameter = ("shard_id", TypeId::INT8);
const HOST: Parameter = ("nodename", TypeId::TEXT);
const PORT: Parameter = ("nodeport", TypeId::INT4);

/// ALTER SYSTEM. A NULL value resets the setting, and a NULL name resets all.
pub static ALTER_SYSTEM: ClusterFunction =
    action("ALTER SYSTEM", &[("name", TypeId::TEXT), ("value", TypeId::TEXT)], 0);

/// A call means the first function of its name whose parameters fit its arguments.
#[rustfmt::skip] // A line a function.
static FUNCTIONS: [ClusterFunction; 15] = [
    action("citus_rebalance_start", &[STRATEGY, DRAIN_ONLY, MODE], 0),
    inquiry("citus_rebalance_status", &[("raw", TypeId::BOOL)]),
    inquiry("citus_rebalance_wait", &[]),
    action("citus_rebalance_stop", &[], 0),
    action("rebalance_table_shards", &[RELATION, THRESHOLD, MOVES_MAX, EXCLUDED, MODE, DRAIN_ONLY, STRATEGY], 0),
    inquiry("get_rebalance_table_shards_plan", &[RELATION, THRESHOLD, MOVES_MAX, EXCLUDED, DRAIN_ONLY, STRATEGY]),
    action("citus_move_shard_placement", &[SHARD, ("source_node_name", TypeId::TEXT), ("source_node_port", TypeId::INT4), ("target_node_name", TypeId::TEXT), ("target_node_port", TypeId::INT4), MODE], 5),
    action("citus_move_shard_placement", &[SHARD, ("source_node_id", TypeId::INT4), ("target_node_id", TypeId::INT4), MODE], 3),
    action("citus_drain_node", &[HOST, PORT, MODE, STRATEGY], 2),
    action("citus_remove_node", &[HOST, PORT], 2),
    action("pg_reload_conf", &[], 0),
    inquiry("citus_stat_activity", &[]),
    inquiry("pg_prepared_xacts", &[]),
    inquiry("pg_stat_statements", &[("showtext", TypeId::BOOL)]),
    action("pg_stat_statements_reset", &[], 0),
];

/// The functions of this name.
pub fn functions_named(name: &str) -> impl Iterator<Item = &'static ClusterFunction> {
    FUNCTIONS.iter().filter(move |function| function.name == name)
}

impl ClusterFunction {
    /// Whether it returns one value, and so can stand in a select list.
    pub fn is_scalar(&self) -> bool {
        named("pg_catalog", self.name).is_some_and(|result| result.table.columns.len() == 1)
    }

    /// Its name in messages.
    pub fn shown(&self) -> String {
        if *self == ALTER_SYSTEM || self.name == "pg_prepared_xacts" {
            self.name.to_owned()
        } else {
            format!("{}()", self.name)
        }
    }
}

/// The one call of such a function that a statement may have.
#[derive(Debug)]
pub struct ClusterCall {
    /// The function.
    pub function: &'static ClusterFunction,
    /// An argument for each parameter; NULL where none was given. A table may be given as text.
    pub arguments: Vec<Expr>,
}

impl ClusterCall {
    /// Whether it is the statement ALTER SYSTEM, which has no result.
    pub fn is_alter_system(&self) -> bool {
        *self.function == ALTER_SYSTEM
    }

    /// The arguments that are not NULL, as names and texts.
    ///
    /// # Errors
    /// Any error from evaluating an argument, and `42P01` for an unknown table.
    pub fn evaluate(
        &self,
        parameters: &[Datum],
        eval: &EvalContext,
    ) -> Result<Vec<(&'static str, String)>> {
        let bounded = eval.bounded();
        let scope = Scope::new(parameters, &bounded);
        let mut given = Vec::new();
        for (argument, (name, ty)) in self.arguments.iter().zip(self.function.parameters) {
            let mut value = scope.value(argument, &NoColumns)?;
            if let Some(table) = value.as_str().filter(|_| *ty == TypeId::REGCLASS) {
                value = format::read_text(TypeId::REGCLASS, NO_TYPMOD, table, eval)?;
            }
            let mut text = String::new();
            match value {
                Datum::Null => continue,
                Datum::Registered(_, oid) => text = oid.to_string(),
                value => format::write_text(&value, &eval.format, &mut text),
            }
            given.push((*name, text));
        }
        Ok(given)
    }

    /// The OID of the result's relation, and its rows.
    ///
    /// # Errors
    /// For texts that do not fit the result's columns.
    pub fn result(
        &self,
        rows: &[Vec<Option<String>>],
        eval: &EvalContext,
    ) -> Result<(u32, EncodedRows)> {
        let unfit = || {
            Error::internal(format!(
                "the reply does not match the result type of {}",
                self.function.name
            ))
        };
        let result = named("pg_catalog", self.function.name).ok_or_else(unfit)?;
        let columns = &result.table.columns;
        let encode = |row: &Vec<Option<String>>| {
            if row.len() != columns.len() {
                return Err(unfit());
            }
            let values = row.iter().zip(columns).map(|(text, column)| match text {
                Some(text) => format::read_text(column.ty, NO_TYPMOD, text, eval),
                None => Ok(Datum::Null),
            });
            let mut bytes = Vec::new();
            result.layout.encode(&values.collect::<Result<Vec<_>>>()?, &mut bytes)?;
            Ok(bytes)
        };
        Ok((result.table.oid, rows.iter().map(encode).collect::<Result<_>>()?))
    }
}
