//! The state of FOR loops and of cursors. Both hold all rows of their query, unless its calls have effects.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_statements::routine::program::{Over, Target};
use phantom_statements::statement::SettingsRead;
use phantom_types::{Array, Datum, TypeId};

use super::operands::Answer;
use super::variables::{Value, Variables};
use crate::context::{Context, Reply, Step, Stop};
use crate::rows::{Rows, failed_portal};

/// The rows that a loop fetches at first and later, as in PostgreSQL.
const FIRST_ROWS: usize = 10;
const LATER_ROWS: usize = 50;

/// A running FOR loop.
pub(super) struct Loop {
    values: Values,
    /// Whether its body has run.
    pub has_run: bool,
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
    pub fn new(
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
        Ok(Self { values, has_run: false })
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
    pub fn fill(&mut self, reply: Reply, may_read_ahead: bool) -> Step {
        let Values::Rows(answer) = &mut self.values else { return Ok(()) };
        let ahead = match (may_read_ahead, self.has_run) {
            (false, _) => 1,
            (true, false) => FIRST_ROWS,
            (true, true) => LATER_ROWS,
        };
        fill(&mut answer.rows, reply, |held| if held == 0 { ahead } else { 0 })
    }

    /// Assigns the next value, and returns whether there was one.
    #[inline]
    pub fn advance(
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
                let row = rows.get(0);
                if row.is_some() || !self.has_run {
                    variables.assign_row(targets, (&plan.fields, row), cx)?;
                }
                if rows.pop().is_none() {
                    return Ok(false);
                }
            }
            Values::Array { array, next, .. } if *next >= array.len() => return Ok(false),
            Values::Array { array, next, slice } => {
                // SLICE takes the innermost dimensions. Without it, the length is one element.
                let inner = array.dimensions()[array.dimensions().len() - *slice..].to_vec();
                let length: usize =
                    inner.iter().map(|it| it.length.unsigned_abs() as usize).product();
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
                variables.assign(&targets[0], &value, cx)?;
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

/// Appends the rows that a fetch has returned, and fetches those that are still `missing`, given the number of all.
fn fill(rows: &mut Rows, reply: Reply, missing: impl Fn(usize) -> usize) -> Step {
    if let Reply::Rows(fetched, _) = reply {
        rows.append(fetched);
    }
    let wanted = missing(rows.len());
    rows.rest.take_if(|_| wanted > 0).map_or(Ok(()), |rest| Err(Stop::Fetch(rest, wanted)))
}

/// Takes the result of a statement that must return rows.
pub(super) fn rows_of(answer: &mut Option<Answer>) -> Result<Answer> {
    let tag = answer.as_ref().map_or_else(String::new, |it| it.plan.statement.tag(0));
    let verb = tag.trim_end_matches([' ', '0']);
    let error = || {
        Error::new(phantom_base::SqlState(*b"42P11"), format!("cannot open {verb} query as cursor"))
    };
    answer.take_if(|it| it.plan.statement.returns_rows()).ok_or_else(error)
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

/// An open cursor.
pub(super) struct Cursor {
    pub answer: Answer,
    /// The number of the current row from 1 on; 0 is before the first row, and one more than the last is after it.
    pub position: i64,
    /// Whether a fetch is under way, or has failed.
    pub is_fetching: bool,
    /// The number of running exception blocks whose rollback closes it.
    pub depth: usize,
    /// Set while it waits for a fetch.
    pub settings_read: Option<SettingsRead>,
}

impl Cursor {
    pub fn new(answer: Answer, depth: usize, cx: &Context<'_>) -> Self {
        let settings_read = Some(SettingsRead::of(&answer.plan.statement, cx.host.settings()));
        Self { answer, position: 0, is_fetching: false, depth, settings_read }
    }

    /// Records the settings at the end of a fetch.
    pub fn note_settings(&mut self, cx: &Context<'_>) {
        self.settings_read =
            SettingsRead::after_fetch(&self.answer.plan.statement, cx.host.settings());
    }

    /// Fetches the rows up to the one that a FETCH or MOVE reaches.
    pub fn fill(&mut self, name: &str, direction: &str, count: i64, reply: Reply) -> Step {
        if std::mem::replace(&mut self.is_fetching, true) && !matches!(reply, Reply::Rows(..)) {
            return Err(failed_portal(name).into());
        }
        let last = usize::try_from(self.target(direction, count).unwrap_or(i64::MAX)).unwrap_or(0);
        fill(&mut self.answer.rows, reply, |held| last.saturating_sub(held))?;
        self.is_fetching = false;
        Ok(())
    }

    /// The position that a FETCH or MOVE asks for; `None` if it counts from the end.
    fn target(&self, direction: &str, count: i64) -> Option<i64> {
        match direction {
            "absolute" => (count >= 0).then_some(count),
            "backward" => Some(self.position.saturating_sub(count)),
            _ => Some(self.position.saturating_add(count)),
        }
    }

    /// The position after a FETCH or MOVE, and the number of rows that it counts.
    pub fn moved(&self, direction: &str, count: i64) -> (i64, u64) {
        let rows = i64::try_from(self.answer.rows.len()).unwrap_or(i64::MAX);
        let position = self.target(direction, count).unwrap_or((rows + 1).saturating_add(count));
        let position = position.clamp(0, rows + 1);
        let is_on_row = (1..=rows).contains(&position);
        if !matches!(direction, "forward" | "backward") || count == 0 {
            return (position, is_on_row.into());
        }
        (position, position.abs_diff(self.position).saturating_sub((!is_on_row).into()))
    }

    /// The row at a position.
    pub fn row(&self, position: i64) -> Option<&[Datum]> {
        self.answer.rows.get(usize::try_from(position - 1).ok()?)
    }
}
