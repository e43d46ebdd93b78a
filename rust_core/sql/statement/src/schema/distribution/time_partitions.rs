//! `create_time_partitions` and `drop_old_time_partitions`, whose steps are the statements that a user would write.
//!
//! Bounds and names are those that Citus chooses, so a table that comes from there keeps its pattern. All arithmetic
//! uses SQL's own functions. Bounds without a zone are computed as if they were in UTC, which skips and repeats no hour.

use std::ops::Range;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, Severity, sqlstate};
use phantom_catalog::{BoundValue, PartitionBound, Strategy, Table};
use phantom_functions::catalog;
use phantom_types::{Datum, EvalContext, Interval, TimeZone, TypeId, format, quoted};

use super::{Call, DistributionChange, DistributionFunction, Plan, Target};
use crate::schema::{Step, object_name};

/// The most partitions that one call creates.
const CREATED_MAX: usize = 10_000;
/// The most intervals between a table's first partition and a call's start.
const DISTANCE_MAX: usize = 100_000;

const MINUTE: i128 = 60_000_000;
const HOUR: i128 = 60 * MINUTE;
const DAY: i128 = 24 * HOUR;
const WEEK: i128 = 7 * DAY;
const MONTH: i128 = 30 * DAY;
const QUARTER: i128 = 3 * MONTH;
const YEAR: i128 = 12 * MONTH;

// The OIDs of built-in functions.
const FROM_DATE: u32 = 1174;
const PLUS_INTERVAL: u32 = 1189;
const MINUS_INTERVAL: u32 = 1190;
const DATE_TRUNC: u32 = 1217;
const NOW: u32 = 1299;
const LOCAL_TO_CHAR: u32 = 1770;
const TO_TIMESTAMP: u32 = 2027;
const FROM_TIMESTAMP: u32 = 2028;
const PLAIN_TO_CHAR: u32 = 2049;

/// Resolves a call of either function.
pub(super) fn resolve(
    mut change: DistributionChange,
    call: &Call<'_>,
) -> Result<DistributionChange> {
    let parent = TimeTable::of(call)?;
    let mut texts = Vec::new();
    if call.function == DistributionFunction::CreateTimePartitions {
        let Datum::Interval(width) = *call.required("partition_interval")? else {
            return Err(Error::internal("partition_interval is not an interval"));
        };
        let now = parent.call(NOW, &[])?;
        let start = parent.argument(call.given("start_from").unwrap_or(&now), call)?;
        let mut names =
            parent.partitions.iter().map(|partition| partition.table.name.clone()).collect();
        for range in
            parent.missing(width, start..parent.argument(call.required("end_at")?, call)?)?
        {
            let name = parent.name(width, range.start, &mut names)?;
            texts.push(parent.creation(&name, range)?);
        }
        change.result = Some(Datum::Bool(!texts.is_empty()));
    } else {
        let cutoff = parent.argument(call.required("older_than")?, call)?;
        for old in parent.partitions.iter().filter(|partition| partition.range.end <= cutoff) {
            let [from, to] = &old.shown_bounds;
            let message =
                format!("dropping {} with start time {from} and end time {to}", old.shown_name);
            change.notices.push(
                Error::new(sqlstate::SUCCESSFUL_COMPLETION, message)
                    .with_severity(Severity::Notice),
            );
            texts.push(format!(
                "DROP TABLE {}.{}",
                quoted(&old.table.schema),
                quoted(&old.table.name)
            ));
        }
    }

    // The parent gets a new version first, so that a concurrent call waits and is resolved again.
    let children = if texts.is_empty() { Vec::new() } else { vec![parent.table] };
    let steps =
        texts.into_iter().map(|text| Step { is_ordinary: true, ..Step::of(text) }).collect();
    change.plan = Some(Plan {
        tables: Vec::new(),
        children,
        target: Target::Local,
        request: None,
        unit: None,
        is_online: false,
        steps,
    });
    Ok(change)
}

/// A table that is partitioned by ranges of time.
struct TimeTable {
    table: Arc<Table>,
    key_type: TypeId,
    /// All but the default partition, earliest first.
    partitions: Vec<TimePartition>,
    /// The session's context, in the zone of the bounds.
    eval: EvalContext,
}

struct TimePartition {
    table: Arc<Table>,
    /// Its bounds as values of `timestamptz`. MINVALUE and MAXVALUE are the infinities.
    range: Range<i64>,
    shown_name: String,
    shown_bounds: [String; 2],
}

impl TimeTable {
    fn of(call: &Call<'_>) -> Result<Self> {
        let table = call.table(call.required("table_name")?)?;
        let by_range = table
            .partitioning
            .as_ref()
            .filter(|partitioning| partitioning.strategy == Strategy::Range);
        let key_type = match by_range.map(|partitioning| partitioning.keys.as_slice()) {
            Some([key])
                if [TypeId::DATE, TypeId::TIMESTAMP, TypeId::TIMESTAMPTZ].contains(&key.ty) =>
            {
                key.ty
            }
            _ => {
                return Err(refusal(format!(
                    "table \"{}\" is not partitioned by ranges of one date or timestamp",
                    table.name
                )));
            }
        };

        let mut eval = call.context.eval.clone();
        if key_type != TypeId::TIMESTAMPTZ {
            Arc::make_mut(&mut eval.format).time_zone = TimeZone::utc();
        }
        let mut parent = Self { table, key_type, partitions: Vec::new(), eval };
        for table in call.context.catalog.partitions(&parent.table) {
            let Some(PartitionBound::Range(from, to)) =
                table.partition.as_ref().map(|partition| &partition.bound)
            else {
                continue;
            };
            let (start, shown_start) = parent.bound(&from[0])?;
            let (end, shown_end) = parent.bound(&to[0])?;
            let shown_name = parent.text(&Datum::Registered(TypeId::REGCLASS, table.oid));
            parent.partitions.push(TimePartition {
                table: Arc::clone(table),
                range: start..end,
                shown_name,
                shown_bounds: [shown_start, shown_end],
            });
        }
        parent.partitions.sort_by_key(|partition| partition.range.start);
        Ok(parent)
    }

    /// Converts a `timestamptz` of a call, so that it compares with the bounds.
    fn argument(&self, value: &Datum, call: &Call<'_>) -> Result<i64> {
        if self.key_type == TypeId::TIMESTAMPTZ {
            return micros(value);
        }
        let cast = catalog::procedure(TO_TIMESTAMP).expect("the function is built in");
        self.instant(FROM_TIMESTAMP, &[cast.call(std::slice::from_ref(value), call.context.eval)?])
    }

    /// The instant and the text of a bound.
    fn bound(&self, bound: &BoundValue) -> Result<(i64, String)> {
        let value = match bound {
            BoundValue::Min => return Ok((i64::MIN, "MINVALUE".to_owned())),
            BoundValue::Max => return Ok((i64::MAX, "MAXVALUE".to_owned())),
            _ => bound.datum(self.key_type),
        };
        let shown = self.text(&value);
        let instant = match value {
            Datum::Date(_) => self.instant(FROM_DATE, &[value]),
            Datum::Timestamp(_) => self.instant(FROM_TIMESTAMP, &[value]),
            _ => micros(&value),
        };
        Ok((instant?, shown))
    }

    /// The ranges of a period that have no partition yet.
    fn missing(&self, width: Interval, period: Range<i64>) -> Result<Vec<Range<i64>>> {
        if period.is_empty() || !is_finite(&period) {
            return Err(refusal(
                "start_from must be earlier than end_at, and both must be finite".to_owned(),
            ));
        }
        if self.key_type == TypeId::DATE && width.micros != 0 {
            return Err(refusal(
                "partition_interval must be whole days, since the key is a date".to_owned(),
            ));
        }

        let mut missing = Vec::new();
        let mut start = self.first_bound(width, period.start)?;
        while start < period.end {
            let range = start..self.shifted(PLUS_INTERVAL, start, width)?;
            start = range.end;
            let next = self.partitions.get(
                self.partitions.partition_point(|partition| partition.range.end <= range.start),
            );
            match next.filter(|partition| partition.range.start < range.end) {
                Some(same) if same.range == range => {}
                Some(TimePartition { shown_name, shown_bounds: [from, to], .. }) => {
                    return Err(refusal(format!(
                        "partition {shown_name} from {from} to {to} overlaps a new partition"
                    ))
                    .with_hint("Give the interval that the existing partitions have."));
                }
                None if missing.len() == CREATED_MAX => {
                    return Err(Error::new(
                        sqlstate::PROGRAM_LIMIT_EXCEEDED,
                        format!("one call cannot create more than {CREATED_MAX} partitions"),
                    ));
                }
                None => missing.push(range),
            }
        }
        Ok(missing)
    }

    /// The bound at which a period's partitions begin. It is the first one to reach `start` in whole intervals from the
    /// earliest partition, or else `start` rounded down.
    fn first_bound(&self, width: Interval, start: i64) -> Result<i64> {
        let Some(earliest) = self.partitions.iter().find(|partition| is_finite(&partition.range))
        else {
            return self
                .instant(DATE_TRUNC, &[Datum::text(unit_of(width)), Datum::TimestampTz(start)]);
        };
        let mut bound = earliest.range.start;
        let side = bound.cmp(&start);
        for _ in 0..=DISTANCE_MAX {
            if side.is_eq() || bound.cmp(&start) != side {
                return Ok(bound);
            }
            bound = self.shifted(
                if side.is_lt() { PLUS_INTERVAL } else { MINUS_INTERVAL },
                bound,
                width,
            )?;
        }
        let message = format!(
            "start_from is over {DISTANCE_MAX} intervals away from partition {}",
            earliest.shown_name
        );
        Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message))
    }

    fn shifted(&self, function: u32, from: i64, width: Interval) -> Result<i64> {
        let to = self.instant(function, &[Datum::TimestampTz(from), Datum::Interval(width)])?;
        let advances = if function == PLUS_INTERVAL { from < to } else { to < from };
        advances
            .then_some(to)
            .ok_or_else(|| refusal("partition_interval must be positive".to_owned()))
    }

    /// Names a partition after its start, and adds the name to those that are `taken`. A number tells apart two
    /// partitions that start in one month, or in an hour that the zone repeats.
    fn name(&self, width: Interval, start: i64, taken: &mut Set<String>) -> Result<String> {
        let start =
            self.text(&self.call(
                LOCAL_TO_CHAR,
                &[Datum::TimestampTz(start), Datum::text(name_pattern(width))],
            )?);
        let mut name = object_name(&self.table.name, "", &format!("p{start}"));
        let mut number = 1;
        while !taken.insert(name.clone()) {
            number += 1;
            name = object_name(&self.table.name, "", &format!("p{start}_{number}"));
        }
        Ok(name)
    }

    /// The statement that creates a partition. Its bounds mean the same under any `DateStyle`.
    fn creation(&self, name: &str, range: Range<i64>) -> Result<String> {
        let print = |function, value, pattern| {
            self.call(function, &[value, Datum::text(pattern)]).map(|result| self.text(&result))
        };
        let literal = |at| {
            if self.key_type == TypeId::TIMESTAMPTZ {
                print(PLAIN_TO_CHAR, Datum::Timestamp(at), "YYYY-MM-DD HH24:MI:SS.US+00 BC")
            } else {
                print(LOCAL_TO_CHAR, Datum::TimestampTz(at), "YYYY-MM-DD HH24:MI:SS.US BC")
            }
        };
        let name = quoted(name);
        let schema = quoted(&self.table.schema);
        Ok(format!(
            "CREATE TABLE {schema}.{name} PARTITION OF {schema}.{} FOR VALUES FROM ('{}') TO ('{}')",
            quoted(&self.table.name),
            literal(range.start)?,
            literal(range.end)?
        ))
    }

    fn call(&self, function: u32, arguments: &[Datum]) -> Result<Datum> {
        catalog::procedure(function).expect("the function is built in").call(arguments, &self.eval)
    }

    fn instant(&self, function: u32, arguments: &[Datum]) -> Result<i64> {
        micros(&self.call(function, arguments)?)
    }

    fn text(&self, value: &Datum) -> String {
        let mut text = String::new();
        format::write_text(value, &self.eval.format, &mut text);
        text
    }
}

/// The unit to which the start of a table's first partition is rounded.
fn unit_of(width: Interval) -> &'static str {
    match width.span() {
        QUARTER => "quarter",
        ..HOUR => "minute",
        HOUR..DAY => "hour",
        DAY..WEEK => "day",
        WEEK..MONTH => "week",
        MONTH..YEAR => "month",
        YEAR.. => "year",
    }
}

/// The pattern of `to_char` for the start of a partition in its name.
fn name_pattern(width: Interval) -> &'static str {
    match width.span() {
        WEEK => "IYYY\"w\"IW",
        QUARTER => "YYYY\"q\"Q",
        ..MINUTE => "YYYY_MM_DD_HH24MISS",
        MINUTE..DAY => "YYYY_MM_DD_HH24MI",
        DAY..MONTH => "YYYY_MM_DD",
        MONTH..YEAR => "YYYY_MM",
        YEAR.. => "YYYY",
    }
}

fn is_finite(range: &Range<i64>) -> bool {
    range.start > i64::MIN && range.end < i64::MAX
}

fn micros(value: &Datum) -> Result<i64> {
    match value {
        Datum::TimestampTz(micros) => Ok(*micros),
        _ => Err(Error::internal("a bound of a time partition is not a timestamptz")),
    }
}

/// An error with the SQLSTATE of Citus's functions, which are written in PL/pgSQL.
fn refusal(message: String) -> Error {
    Error::new(sqlstate::RAISE_EXCEPTION, message)
}
