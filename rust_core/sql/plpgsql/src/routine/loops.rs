//! The state of FOR loops. A loop holds all rows of its query, unless its calls have effects.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_statement::routine::program::{Over, Target};
use phantom_statement::{LaterFetch, LoopSettings};
use phantom_types::{Array, Datum, TypeId};

use super::operands::Answer;
use super::variables::{Value, Variables};
use crate::context::{Context, Reply, Step, Stop};
use crate::current_row::CurrentRow;
use crate::rows::Rows;

/// The rows that a loop fetches at first and later, as in PostgreSQL.
const FIRST_ROWS: usize = 10;
const LATER_ROWS: usize = 50;

/// A running FOR loop.
pub(crate) struct Loop {
    values: Values,
    /// Whether its body has run.
    pub has_run: bool,
    /// The slot of its cursor, and its lease in `LoopRows`.
    cursor: Option<(usize, Arc<()>)>,
    /// Set while PostgreSQL would have further rows of its query to fetch.
    fetches: Option<Box<Fetches>>,
}

/// The fetches in which PostgreSQL would compute a loop's rows, each with the settings of its time.
struct Fetches {
    settings: LoopSettings,
    /// The number of rows that the body has got.
    read: u64,
    /// The number of rows that the fetches so far have asked for.
    requested: u64,
}

enum Values {
    Range {
        next: i64,
        last: i64,
        step: i64,
    },
    Rows(Answer),
    /// The elements from position `next` on, in slices of `slice` dimensions.
    Array {
        array: Arc<Array>,
        next: usize,
        slice: usize,
    },
}

impl Loop {
    /// Begins a loop over the values of its expressions, or over the rows of its query.
    pub(super) fn new(
        over: &Over,
        values: &[Value],
        answer: &mut Option<Answer>,
        cx: &mut Context<'_>,
    ) -> Step<Self> {
        let values = match over {
            Over::Range { reverse, .. } => {
                let mut bound = |at: usize, what: &str| -> Step<i64> {
                    let Some(value) = values.get(at) else { return Ok(1) };
                    let message = || format!("{what} of FOR loop cannot be null");
                    Ok(value
                        .to(TypeId::INT4, cx)?
                        .as_i64()
                        .ok_or_else(|| Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message()))?)
                };
                let (next, last, step) =
                    (bound(0, "lower bound")?, bound(1, "upper bound")?, bound(2, "BY value")?);
                if step <= 0 {
                    let message = "BY value of FOR loop must be greater than zero";
                    return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message).into());
                }
                Values::Range { next, last, step: if *reverse { -step } else { step } }
            }
            Over::Query { .. } => Values::Rows(rows_of(answer)?),
            Over::Array { slice, .. } => {
                Values::Array { array: array_of(&values[0], *slice)?, next: 0, slice: *slice }
            }
        };
        let cursor = if let Over::Query { cursor, .. } = over { *cursor } else { None };
        let cursor = cursor.map(|slot| (slot, Arc::default()));

        // A first fetch that is not filled is also the last.
        let first_rows = if cx.may_commit || cursor.is_some() { 1 } else { FIRST_ROWS };
        let fetches = match &values {
            Values::Rows(Answer { plan, rows })
                if rows.len() >= first_rows || rows.rest.is_some() =>
            {
                let settings =
                    LoopSettings::of(&plan.statement, cx.host.settings(), cx.host.last_values());
                Some(Box::new(Fetches { settings, read: 0, requested: first_rows as u64 }))
            }
            _ => None,
        };
        Ok(Self { values, has_run: false, cursor, fetches })
    }

    /// Takes the next number of a range; `None` at its end, and for other loops.
    #[inline]
    pub fn count(&mut self) -> Option<i32> {
        let Values::Range { next, last, step } = &mut self.values else { return None };
        if if *step > 0 { *next > *last } else { *next < *last } {
            return None;
        }
        self.has_run = true;
        Some(std::mem::replace(next, *next + *step) as i32)
    }

    /// The remaining rows, if it is over a query.
    pub fn rows(&mut self) -> Option<&mut Rows> {
        if let Values::Rows(answer) = &mut self.values { Some(&mut answer.rows) } else { None }
    }

    /// Fetches the next rows of its query, if it has none left.
    pub fn fill(&mut self, reply: Reply, cx: &Context<'_>) -> Step {
        let ahead = match (cx.may_commit || self.cursor.is_some(), self.has_run) {
            (true, _) => 1,
            (false, false) => FIRST_ROWS,
            (false, true) => LATER_ROWS,
        };
        if let Some(fetches) =
            self.fetches.as_mut().filter(|pending| pending.read == pending.requested)
        {
            fetches.requested += ahead as u64;
            self.check_settings(cx)?;
        }

        let Values::Rows(answer) = &mut self.values else { return Ok(()) };
        if let Reply::Rows(fetched, _) = reply {
            answer.rows.append(fetched);
        }
        let is_empty = answer.rows.is_empty();
        answer.rows.rest.take_if(|_| is_empty).map_or(Ok(()), |rest| Err(Stop::Fetch(rest, ahead)))
    }

    /// Prepares for the end of the transaction, before which PostgreSQL computes all remaining rows.
    pub fn hold(&mut self, cx: &Context<'_>) -> Result<()> {
        self.check_settings(cx)?;
        self.fetches = None;
        Ok(())
    }

    /// Refuses a fetch whose rows would differ, because the body has changed a setting that the query has read.
    fn check_settings(&self, cx: &Context<'_>) -> Result<()> {
        let (Some(fetches), Values::Rows(Answer { plan, rows })) = (&self.fetches, &self.values)
        else {
            return Ok(());
        };
        let fetch = LaterFetch {
            is_of_cursor: self.cursor.is_some(),
            total_rows: (rows.is_empty() && rows.rest.is_none()).then_some(fetches.read),
        };
        fetches.settings.check(&plan.statement, fetch, cx.host.settings(), cx.host.last_values())
    }

    /// Assigns the next value, and returns whether there was one.
    #[inline]
    pub(super) fn advance(
        &mut self,
        targets: &[Target],
        variables: &mut Variables,
        cx: &mut Context<'_>,
    ) -> Step<bool> {
        match &mut self.values {
            Values::Range { .. } => {
                let Some(count) = self.count() else { return Ok(false) };
                variables.set(targets[0].slot, Datum::Int4(count));
            }
            Values::Rows(Answer { plan, rows }) => {
                // As in PostgreSQL, a query without rows sets the targets to NULL.
                let (row, keys) =
                    rows.get(0).map(|first| first.split_at(plan.fields.len())).unzip();
                if let Some((slot, lease)) = &self.cursor
                    && let Some(name) =
                        variables.values.get(*slot).and_then(|variable| variable.shown(cx))
                {
                    let current =
                        CurrentRow::new(&plan.statement, keys.unwrap_or_default().to_vec());
                    cx.host.loop_rows().set(&name, lease, current);
                }
                if row.is_some() || !self.has_run {
                    variables.assign_row(targets, (&plan.fields, row), cx)?;
                }
                if rows.pop().is_none() {
                    return Ok(false);
                }
                if let Some(fetches) = &mut self.fetches {
                    fetches.read += 1;
                }
            }
            Values::Array { array, next, .. } if *next >= array.len() => return Ok(false),
            Values::Array { array, next, slice } => {
                // SLICE takes the innermost dimensions. Without it, the length is one element.
                let inner = array.dimensions()[array.dimensions().len() - *slice..].to_vec();
                let length: usize = inner
                    .iter()
                    .map(|dimension| dimension.length.unsigned_abs() as usize)
                    .product();
                let value = if *slice == 0 {
                    Value::Scalar(
                        array.elements().datum(*next),
                        array.ty().element().unwrap_or(TypeId::TEXT),
                    )
                } else {
                    let part = Array::new(
                        array.ty(),
                        inner,
                        array.elements().slice(*next..*next + length),
                    )?;
                    Value::Scalar(Datum::Array(part.into()), array.ty())
                };
                match (targets.len() > 1).then(|| value.expanded(cx)).transpose()?.flatten() {
                    Some(Value::Row(fields, row)) => {
                        variables.assign_row(targets, (&fields, row.as_deref()), cx)?;
                    }
                    _ => variables.assign(&targets[0], &value, cx)?,
                }
                *next += length;
            }
        }

        self.has_run = true;
        Ok(true)
    }

    pub fn size_bytes(&self) -> usize {
        if let Values::Rows(answer) = &self.values { answer.rows.size_bytes() } else { 0 }
    }
}

/// Takes the result of a statement that must return rows.
pub(super) fn rows_of(answer: &mut Option<Answer>) -> Result<Answer> {
    let tag = answer.as_ref().map_or_else(String::new, |result| result.plan.statement.tag(0));
    let verb = tag.trim_end_matches([' ', '0']);
    let error = || {
        if verb == "FETCH" {
            return Error::unsupported("reading the rows of a FETCH without EXECUTE");
        }
        Error::new(phantom_base::SqlState(*b"42P11"), format!("cannot open {verb} query as cursor"))
    };
    answer.take_if(|result| result.plan.statement.returns_rows()).ok_or_else(error)
}

fn array_of(value: &Value, slice: usize) -> Result<Arc<Array>> {
    match value {
        Value::Scalar(Datum::Array(array), _) if slice > array.dimensions().len() => {
            let message = format!(
                "slice dimension ({slice}) is out of the valid range 0..{}",
                array.dimensions().len()
            );
            Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message))
        }
        Value::Scalar(Datum::Array(array), _) => Ok(Arc::clone(array)),
        _ if value.is_null() => {
            Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "FOREACH expression must not be null"))
        }
        _ => {
            let ty = if let Value::Scalar(_, ty) = value {
                ty.sql_name().to_string()
            } else {
                "record".to_owned()
            };
            Err(Error::new(
                sqlstate::DATATYPE_MISMATCH,
                format!("FOREACH expression must yield an array, not type {ty}"),
            ))
        }
    }
}
