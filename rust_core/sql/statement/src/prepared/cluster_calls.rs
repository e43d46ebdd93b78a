//! Functions that the control plane runs: Citus's functions for moving shards, `pg_stat_statements`,
//! ALTER SYSTEM, the functions of replication slots, and the statements and views of subscriptions.
//!
//! A function's result is the system relation of the same name. The session sends the call to the control
//! plane (`phantomdb/control/sharding/rebalancing/functions.py`), and then runs its query over the
//! rows of the answer. Arguments and rows travel as text, and a table as its OID. A call is no part
//! of its transaction.

use std::ops::RangeInclusive;

use phantom_base::{Error, Result};
use phantom_catalog::system::{named, relation};
use phantom_ir::bound::Expr;
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{Datum, EncodedRows, EvalContext, NO_TYPMOD, TypeId, format};

/// The OIDs of the relations that are results of functions.
pub const RESULTS: RangeInclusive<u32> = 9_320..=9_349;

/// The OID of `pg_prepared_xacts`, which is such a result too, but a view in the catalogs.
pub const PREPARED_XACTS: u32 = 12_090;

/// The functions whose results describe the whole cluster, and can also be read as views.
pub const VIEWS: [&str; 3] = ["pg_prepared_xacts", "pg_stat_statements", "citus_stat_activity"];

/// The OIDs of `pg_subscription`, `pg_subscription_rel`, `pg_stat_subscription`, `pg_stat_subscription_stats`
/// and `phantom_subscription_status`.
pub const SUBSCRIPTION_VIEWS: [u32; 5] = [6_100, 6_102, 12_244, 12_336, 9_338];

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

const fn read_only_function(
    name: &'static str,
    parameters: &'static [Parameter],
) -> ClusterFunction {
    ClusterFunction { name, parameters, required: 0, is_action: false }
}

/// A function on a replication slot, for which the control plane checks the role.
const fn of_slot(
    name: &'static str,
    parameters: &'static [Parameter],
    required: usize,
) -> ClusterFunction {
    ClusterFunction { name, parameters, required, is_action: false }
}

/// `bigint[]`
const BIGINTS: TypeId = TypeId(1016);
const RELATION: Parameter = ("relation", TypeId::REGCLASS);
const SCHEMA: Parameter = ("schema_id", TypeId::REGNAMESPACE);
const THRESHOLD: Parameter = ("threshold", TypeId::FLOAT4);
const MOVES_MAX: Parameter = ("max_shard_moves", TypeId::INT4);
const EXCLUDED: Parameter = ("excluded_shard_list", BIGINTS);
const MODE: Parameter = ("shard_transfer_mode", TypeId::TEXT);
const DRAIN_ONLY: Parameter = ("drain_only", TypeId::BOOL);
const STRATEGY: Parameter = ("rebalance_strategy", TypeId::TEXT);
const SHARD: Parameter = ("shard_id", TypeId::INT8);
const HOST: Parameter = ("nodename", TypeId::TEXT);
const PORT: Parameter = ("nodeport", TypeId::INT4);
const SLOT: Parameter = ("slot_name", TypeId::TEXT);

const SOURCE_SLOT: Parameter = ("src_slot_name", TypeId::TEXT);
/// The only variadic parameter.
pub const OPTIONS: Parameter = ("options", TypeId::TEXT_ARRAY);
const OF_CHANGES: &[Parameter] =
    &[SLOT, ("upto_lsn", TypeId::PG_LSN), ("upto_nchanges", TypeId::INT4), OPTIONS];

/// ALTER SYSTEM. A NULL value resets the setting, and a NULL name resets all.
pub static ALTER_SYSTEM: ClusterFunction =
    action("ALTER SYSTEM", &[("name", TypeId::TEXT), ("value", TypeId::TEXT)], 0);

/// A statement's syntax tree, as CBOR in hexadecimal digits.
const TREE: Parameter = ("tree", TypeId::TEXT);
/// CREATE SUBSCRIPTION.
pub static CREATE_SUBSCRIPTION: ClusterFunction = action("CREATE SUBSCRIPTION", &[TREE], 1);
/// ALTER SUBSCRIPTION.
pub static ALTER_SUBSCRIPTION: ClusterFunction = action("ALTER SUBSCRIPTION", &[TREE], 1);
/// DROP SUBSCRIPTION.
pub static DROP_SUBSCRIPTION: ClusterFunction = action("DROP SUBSCRIPTION", &[TREE], 1);
/// Returns all `SUBSCRIPTION_VIEWS`, so that a query can join them. Each row begins with the name of its view.
pub static SUBSCRIPTIONS: ClusterFunction = read_only_function("pg_subscription", &[]);

/// A call means the first function of its name whose parameters fit its arguments.
#[rustfmt::skip] // A line a function.
static FUNCTIONS: [ClusterFunction; 26] = [
    action("citus_rebalance_start", &[STRATEGY, DRAIN_ONLY, MODE], 0),
    read_only_function("citus_rebalance_status", &[("raw", TypeId::BOOL)]),
    read_only_function("citus_rebalance_wait", &[]),
    action("citus_rebalance_stop", &[], 0),
    action("rebalance_table_shards", &[RELATION, THRESHOLD, MOVES_MAX, EXCLUDED, MODE, DRAIN_ONLY, STRATEGY], 0),
    read_only_function("get_rebalance_table_shards_plan", &[RELATION, THRESHOLD, MOVES_MAX, EXCLUDED, DRAIN_ONLY, STRATEGY]),
    action("citus_move_shard_placement", &[SHARD, ("source_node_name", TypeId::TEXT), ("source_node_port", TypeId::INT4), ("target_node_name", TypeId::TEXT), ("target_node_port", TypeId::INT4), MODE], 5),
    action("citus_move_shard_placement", &[SHARD, ("source_node_id", TypeId::INT4), ("target_node_id", TypeId::INT4), MODE], 3),
    action("citus_schema_move", &[SCHEMA, ("target_node_name", TypeId::TEXT), ("target_node_port", TypeId::INT4), MODE], 3),
    action("citus_schema_move", &[SCHEMA, ("target_node_id", TypeId::INT4), MODE], 2),
    action("citus_drain_node", &[HOST, PORT, MODE, STRATEGY], 2),
    action("citus_remove_node", &[HOST, PORT], 2),
    action("pg_reload_conf", &[], 0),
    action("phantom_prepare_large_objects", &[], 0),
    read_only_function("citus_stat_activity", &[]),
    read_only_function("pg_prepared_xacts", &[]),
    read_only_function("pg_stat_statements", &[("showtext", TypeId::BOOL)]),
    action("pg_stat_statements_reset", &[], 0),
    of_slot("pg_create_logical_replication_slot", &[SLOT, ("plugin", TypeId::TEXT), ("temporary", TypeId::BOOL), ("twophase", TypeId::BOOL)], 2),
    of_slot("pg_drop_replication_slot", &[SLOT], 1),
    of_slot("pg_copy_logical_replication_slot", &[SOURCE_SLOT, ("dst_slot_name", TypeId::TEXT), ("temporary", TypeId::BOOL), ("plugin", TypeId::TEXT)], 2),
    of_slot("pg_logical_slot_get_binary_changes", OF_CHANGES, 3),
    of_slot("pg_logical_slot_get_changes", OF_CHANGES, 3),
    of_slot("pg_logical_slot_peek_binary_changes", OF_CHANGES, 3),
    of_slot("pg_logical_slot_peek_changes", OF_CHANGES, 3),
    of_slot("pg_replication_slot_advance", &[SLOT, ("upto_lsn", TypeId::PG_LSN)], 2),
];

/// The functions of this name.
pub fn functions_named(name: &str) -> impl Iterator<Item = &'static ClusterFunction> {
    FUNCTIONS.iter().filter(move |function| function.name == name)
}

impl ClusterFunction {
    /// Whether it creates, drops or advances a replication slot.
    pub(super) fn changes_slot(&self) -> bool {
        matches!(self.parameters.first(), Some(&(SLOT | SOURCE_SLOT)))
            && !self.name.starts_with("pg_logical_slot_peek")
    }

    /// Whether it returns one value or record, and so can stand in a select list.
    pub fn is_scalar(&self) -> bool {
        self.parameters.first().is_some_and(|parameter| [SLOT, SOURCE_SLOT].contains(parameter))
            && self.parameters != OF_CHANGES
            || named("pg_catalog", self.name).is_some_and(|result| result.table.columns.len() == 1)
    }

    /// Whether the function stands for a statement without a result. Its name is then the command tag.
    pub fn is_statement(&self) -> bool {
        self.name.starts_with(char::is_uppercase)
    }

    /// Whether a second call would miss the rows of the first.
    pub fn consumes_rows(&self) -> bool {
        self.name.starts_with("pg_logical_slot_get_")
    }

    /// Its name in messages.
    pub fn shown(&self) -> String {
        if self.is_statement() || *self == SUBSCRIPTIONS || self.name == "pg_prepared_xacts" {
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
    /// Whether the call only reads views, so that a statement may make the call late, or not at all.
    pub fn is_view(&self) -> bool {
        *self.function == SUBSCRIPTIONS
            || self.arguments.is_empty() && VIEWS.contains(&self.function.name)
    }

    /// Whether it supplies the rows of the relation with this OID.
    pub fn supplies(&self, oid: u32) -> bool {
        if *self.function == SUBSCRIPTIONS {
            return SUBSCRIPTION_VIEWS.contains(&oid);
        }
        named("pg_catalog", self.function.name).is_some_and(|result| result.table.oid == oid)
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
            if let Some(name) =
                value.as_str().filter(|_| matches!(*ty, TypeId::REGCLASS | TypeId::REGNAMESPACE))
            {
                value = format::read_text(*ty, NO_TYPMOD, name, eval)?;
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

    /// The rows of each relation of the result, with its OID.
    ///
    /// # Errors
    /// For texts that do not fit the result's columns.
    pub fn result(
        &self,
        rows: &[Vec<Option<String>>],
        eval: &EvalContext,
    ) -> Result<Vec<(u32, EncodedRows)>> {
        if *self.function != SUBSCRIPTIONS {
            return Ok(vec![encode_rows(
                self.function.name,
                rows.iter().map(Vec::as_slice),
                eval,
            )?]);
        }
        SUBSCRIPTION_VIEWS
            .into_iter()
            .map(|oid| Ok((oid, rows_of_view(oid, rows, eval)?)))
            .collect()
    }
}

/// Encodes those rows that begin with the name of a view.
///
/// # Errors
/// For texts that do not fit its columns.
pub fn rows_of_view(
    oid: u32,
    rows: &[Vec<Option<String>>],
    eval: &EvalContext,
) -> Result<EncodedRows> {
    let name = relation(oid).expect("the view is declared").table.name.as_str();
    let tagged = rows.iter().filter_map(|row| row.split_first());
    let own = tagged.filter(|(view, _)| view.as_deref() == Some(name));
    Ok(encode_rows(name, own.map(|(_, values)| values), eval)?.1)
}

/// Reads texts as the rows of the system relation `name`.
fn encode_rows<'a>(
    name: &str,
    rows: impl Iterator<Item = &'a [Option<String>]>,
    eval: &EvalContext,
) -> Result<(u32, EncodedRows)> {
    let unfit = || Error::internal(format!("the reply does not match the result type of {name}"));
    let result = named("pg_catalog", name).ok_or_else(unfit)?;
    let columns = &result.table.columns;
    let encode = |row: &[Option<String>]| {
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
    Ok((result.table.oid, rows.map(encode).collect::<Result<_>>()?))
}
