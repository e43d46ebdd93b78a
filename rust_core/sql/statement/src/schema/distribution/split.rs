//! Checks the calls that split a shard. The control plane chooses the groups of its children
//! (`phantomdb/control/sharding/splits.py`).

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{SHARD_COUNT_MAX, SHARD_ID_FACTOR, Shard, Sharding, Table};
use phantom_types::{Datum, NO_TYPMOD, TypeId, format};
use serde::Serialize;

use super::request::{Colocation, ShardRequest, column_type};
use super::{Call, DistributionFunction, invalid, sharding_of};

const TRANSFER_MODES: [&str; 3] = ["auto", "force_logical", "block_writes"];
/// The number of Citus's hash values that have the same hash bits.
const HASHES_PER_BITS: i64 = 1 << 16;

/// A resolved call, which is also the message for the control plane.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SplitPlan {
    #[serde(skip)]
    pub(super) tables: Vec<Arc<Table>>,
    request: ShardRequest,
    split: SplitRequest,
}

impl SplitPlan {
    /// The id of the shard that an isolated tenant gets.
    pub fn tenant_shard(&self) -> Option<i64> {
        self.split.tenant_shard
    }
}

/// A split whose children have no sets yet.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct SplitRequest {
    parent: u32,
    points: Vec<u32>,
    /// The node that is to lead each child, if the call names them.
    leaders: Vec<i64>,
    /// Whether a given point lay between two possible ones.
    is_rounded: bool,
    #[serde(skip)]
    tenant_shard: Option<i64>,
}

/// Resolves a call that splits a shard of a table, and of all tables that are colocated with it.
pub(super) fn plan(call: &Call<'_>) -> Result<SplitPlan> {
    let context = call.context;
    let mode = call.given("shard_transfer_mode").and_then(Datum::as_str);
    if let Some(mode) = mode.filter(|mode| !TRANSFER_MODES.contains(mode)) {
        return Err(invalid(format!("invalid value for shard_transfer_mode: \"{mode}\""))
            .with_hint(format!("Use one of {}.", TRANSFER_MODES.join(", "))));
    }
    let (table, split) = if call.function == DistributionFunction::IsolateTenant {
        around_tenant(call)?
    } else {
        at_points(call)?
    };
    if table.sets().len() + split.points.len() > SHARD_COUNT_MAX as usize {
        let message =
            format!("table \"{}\" cannot have more than {SHARD_COUNT_MAX} shards", table.name);
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }

    let children = split.points.len() as u32 + 1;
    let ty = column_type(&table, splittable(&table)?);
    Ok(SplitPlan {
        tables: context.catalog.splitting_with(&table).cloned().collect(),
        request: ShardRequest::new(
            children,
            ty,
            Colocation::Alone,
            context.shard_copies,
            context.cluster,
        ),
        split,
    })
}

fn splittable(table: &Table) -> Result<&Sharding> {
    let sharding = sharding_of(table, "split a shard of")?;
    if table.may_split() {
        return Ok(sharding);
    }
    let why =
        if table.home().is_some() { "has no distribution column" } else { "is a search index" };
    Err(Error::unsupported(format!("splitting a shard of \"{}\", which {why},", table.name)))
}

fn around_tenant(call: &Call<'_>) -> Result<(Arc<Table>, SplitRequest)> {
    let catalog = call.context.catalog;
    let table = call.table(call.required("table_name")?)?;
    let sharding = splittable(&table)?;
    let option = call.given("cascade_option").and_then(Datum::as_str).unwrap_or_default();
    if !option.eq_ignore_ascii_case("cascade") && catalog.splitting_with(&table).count() > 1 {
        let message =
            format!("cannot isolate a tenant of \"{}\" alone: it has colocated tables", table.name);
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Pass 'CASCADE' as the third argument to split them all."));
    }

    // A tenant at the edge of its shard needs only one point.
    let tenant = call.required("tenant_id")?.as_str().unwrap_or_default();
    let value =
        format::read_text(column_type(&table, sharding), NO_TYPMOD, tenant, call.context.eval)?;
    let parent =
        sharding.map.shard_in(sharding.set_of_value(&value)).expect("every value has a shard");
    let bits = u32::from(Sharding::bits_of_value(&value));
    let points: Vec<u32> =
        [bits, bits + 1].into_iter().filter(|point| is_inside(&parent, *point)).collect();
    if points.is_empty() {
        let message =
            format!("tenant \"{tenant}\" of table \"{}\" is already isolated", table.name);
        return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }

    let number = sharding.map.next_number() + u32::from(is_inside(&parent, bits));
    let tenant_shard = Some(table.shard_id(number));
    Ok((
        table,
        SplitRequest { parent: parent.set, points, tenant_shard, ..SplitRequest::default() },
    ))
}

fn at_points(call: &Call<'_>) -> Result<(Arc<Table>, SplitRequest)> {
    let id = call.required("shard_id")?.as_i64().unwrap_or_default();
    let unknown =
        || invalid(format!("no distributed table has shard {id}")).with_hint("See pg_dist_shard.");
    let table = u32::try_from(id / SHARD_ID_FACTOR)
        .ok()
        .and_then(|oid| call.context.catalog.table_by_oid(oid))
        .ok_or_else(unknown)?;
    let shards = splittable(table)?.map.shards();
    let parent =
        shards.iter().find(|shard| table.shard_id(shard.number) == id).ok_or_else(unknown)?;

    // Citus names the last hash value before each boundary, as a signed number of 32 bits.
    let mut split = SplitRequest { parent: parent.set, ..SplitRequest::default() };
    for text in elements(call, "split_points")? {
        let text = text.as_str().unwrap_or_default();
        let last = format::read_text(TypeId::INT4, NO_TYPMOD, text, call.context.eval)?;
        let below = last.as_i64().unwrap_or_default() + 1 - i64::from(i32::MIN);
        let point = ((below + HASHES_PER_BITS / 2) / HASHES_PER_BITS).cast_unsigned() as u32;
        if !is_inside(parent, point) || split.points.last() >= Some(&point) {
            return Err(invalid(format!("invalid split point {text} for shard {id}")).with_hint(format!(
                "Points must ascend within the shard's range in pg_dist_shard, at least {HASHES_PER_BITS} apart."
            )));
        }
        split.points.push(point);
        split.is_rounded |= below % HASHES_PER_BITS != 0;
    }
    if split.points.is_empty() {
        return Err(invalid("split_points must have at least one point".to_owned()));
    }

    split.leaders = elements(call, "node_ids")?.iter().filter_map(Datum::as_i64).collect();
    if call.given("node_ids").is_some() && split.leaders.len() != split.points.len() + 1 {
        return Err(invalid("node_ids must have one more element than split_points".to_owned()));
    }
    Ok((Arc::clone(table), split))
}

/// Whether a point leaves hash bits of a shard on both sides.
fn is_inside(shard: &Shard, point: u32) -> bool {
    shard.bits().start < point && point < shard.bits().end
}

/// The elements of an array argument; none if it is NULL.
fn elements(call: &Call<'_>, name: &str) -> Result<Vec<Datum>> {
    let Some(Datum::Array(array)) = call.given(name) else { return Ok(Vec::new()) };
    let values: Vec<Datum> = (0..array.len()).map(|at| array.elements().datum(at)).collect();
    if values.iter().any(Datum::is_null) {
        return Err(Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            format!("{name} must not contain nulls"),
        ));
    }
    Ok(values)
}
