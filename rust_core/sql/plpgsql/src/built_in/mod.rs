//! The code of the built-in functions that are routines.
//!
//! ```text
//! script       the statements of one call       large_objects  `lo_open` and its kin
//! objects      the names of catalog objects     addresses      the objects of such names
//! text_search  `ts_stat` and `ts_rewrite`       triggers       trigger functions
//! seed         `random()` after `setseed`       functions.sql  the functions that are one query
//! ```

mod addresses;
mod large_objects;
mod objects;
mod script;
mod seed;
mod text_search;
mod triggers;

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_catalog::Routine;
use phantom_catalog::large_objects::is_function as is_of_large_objects;
use phantom_statement::routine::{Callee, Shape};
use phantom_types::{Array, Datum, TypeId};

use crate::context::{Context, Invocation, Reply, Step, Stop, TriggerData};
use crate::rows::Rows;
pub(crate) use large_objects::opens_for_writing;
use script::{Answer, Script};
pub use seed::SeededRandom;

/// A value of a statement's parameter.
type Typed = (TypeId, Datum);

/// A running call.
pub(crate) struct BuiltInCall {
    routine: Arc<Routine>,
    callee: Arc<Callee>,
    arguments: Vec<Datum>,
    trigger: Option<TriggerData>,
    caller: u32,
    pub script: Script,
}

/// One pass through a call's code. The code starts again from its beginning after each wait (see `script`).
struct Pass<'s, 'c> {
    script: &'s mut Script,
    cx: &'s mut Context<'c>,
    /// The OID of the role that has made the call.
    caller: u32,
}

impl BuiltInCall {
    /// Begins a call, while the session still has the caller's role.
    pub fn new(routine: &Arc<Routine>, invocation: &Invocation, cx: &Context<'_>) -> Self {
        let settings = cx.host.settings();
        Self {
            routine: Arc::clone(routine),
            callee: Arc::clone(&invocation.callee),
            arguments: invocation.arguments.clone(),
            trigger: invocation.trigger.clone(),
            caller: settings.role_oid(),
            script: Script::default(),
        }
    }

    /// Handles the error that a database without the tables of large objects gives. Returns whether `error`
    /// was that error.
    pub fn catch(&mut self, error: &Error) -> bool {
        is_of_large_objects(&self.routine.name) && self.script.catch(error)
    }

    /// Continues until it must wait, or has ended.
    pub fn run(&mut self, reply: Reply, cx: &mut Context<'_>) -> Stop {
        self.script.restart(reply, cx);
        let found = match self.rows(cx) {
            Ok(found) => found,
            Err(stop) => return stop,
        };
        let mark =
            (self.callee.marks_null && self.routine.returns_set).then_some(Datum::Bool(true));
        let mut rows = Rows::default();
        for mut row in found {
            row.extend(mark.clone());
            rows.push(row);
        }
        Stop::Return(rows)
    }

    fn rows(&mut self, cx: &mut Context<'_>) -> Step<Vec<Vec<Datum>>> {
        let pass = &mut Pass { script: &mut self.script, cx, caller: self.caller };
        let name = self.routine.name.as_str();
        if let Some(trigger) = &self.trigger {
            return Ok(triggers::fire(pass, name, trigger, &self.callee.columns)?
                .into_iter()
                .collect());
        }

        let value = match (name, self.arguments.as_slice()) {
            ("ts_stat", all) => return text_search::statistics(pass, all),
            ("pg_listening_channels", _) => {
                return Ok(pass
                    .cx
                    .host
                    .channels()
                    .into_iter()
                    .map(|channel| vec![Datum::Text(channel)])
                    .collect());
            }
            // A session's pid is also its backend ID.
            ("pg_stat_get_backend_idset", _) => {
                let pids = pass.run("SELECT pid FROM pg_catalog.pg_stat_activity", &[])?;
                return Ok(pids.unwrap_or_default().to_vec());
            }
            // Each statement reads the statistics anew.
            ("pg_stat_clear_snapshot", _) => Datum::text(""),
            ("pg_get_object_address", all) => return Ok(vec![addresses::find(pass, all)?]),
            (_, &[Datum::Oid(class), Datum::Oid(object), Datum::Int4(column)]) => {
                return Ok(vec![objects::call(pass, name, class, object, column)?]);
            }
            (_, all) if is_of_large_objects(name) => large_objects::call(pass, name, all)?,
            ("ts_rewrite", [query, Datum::Text(rules)]) => {
                text_search::rewrite(pass, query, rules)?
            }
            ("current_of", all) => current_of(pass.cx, all)?,
            ("setseed", &[Datum::Float8(seed)]) => set_seed(pass.cx, seed)?,
            ("random", _) => Datum::Float8(pass.cx.host.seeded_random().ok_or_else(|| {
                Error::unsupported("calling random() before setseed() in one statement")
            })?),
            (_, all) => by_query(pass, name, &self.callee.parameters, all)?,
        };
        Ok(vec![vec![value]])
    }
}

impl Pass<'_, '_> {
    fn run(&mut self, text: &str, parameters: &[Typed]) -> Step<Answer> {
        self.script.run(text, parameters, self.cx)
    }

    fn first_row(&mut self, text: &str, parameters: &[Typed]) -> Step<Option<Vec<Datum>>> {
        Ok(self.run(text, parameters)?.and_then(|rows| rows.first().cloned()))
    }

    /// The last value of a query's first row; NULL without rows.
    fn value(&mut self, text: &str, parameters: &[Typed]) -> Step<Datum> {
        Ok(self.first_row(text, parameters)?.and_then(|mut row| row.pop()).unwrap_or(Datum::Null))
    }
}

/// Runs a function of `functions.sql`.
fn by_query(
    pass: &mut Pass<'_, '_>,
    name: &str,
    shapes: &[Shape],
    arguments: &[Datum],
) -> Step<Datum> {
    let types = shapes
        .iter()
        .filter_map(|shape| if let Shape::Scalar(ty, _) = shape { Some(*ty) } else { None });
    let mut parameters: Vec<_> = types.zip(arguments.iter().cloned()).collect();
    parameters.resize(2, (TypeId::NAME, Datum::Null));
    let query = section(include_str!("functions.sql"), name).expect("the function has a query");
    let kind = match (pass.first_row(query, &parameters)?, name) {
        (Some(mut row), _) => return Ok(row.swap_remove(0)),
        (None, "pg_collation_actual_version") => "collation",
        (None, "pg_database_collation_actual_version") => "database",
        (None, _) => return Ok(Datum::Null),
    };
    let message = format!("{kind} with OID {} does not exist", pass.cx.text_of(&arguments[0]));
    Err(Error::new(sqlstate::UNDEFINED_OBJECT, message).into())
}

fn set_seed(cx: &mut Context<'_>, seed: f64) -> Step<Datum> {
    if !(-1.0..=1.0).contains(&seed) {
        return Err(
            invalid(format!("setseed parameter {seed} is out of allowed range [-1,1]")).into()
        );
    }
    cx.host.set_seed(seed);
    cx.refresh();
    Ok(Datum::text(""))
}

fn current_of(cx: &mut Context<'_>, arguments: &[Datum]) -> Step<Datum> {
    let [cursor, Datum::Oid(table), Datum::Text(name), Datum::Bool(has_relatives)] = arguments
    else {
        unreachable!("the binder passes a table")
    };
    if cursor.is_null() {
        return Err(Error::new(
            sqlstate::UNDEFINED_OBJECT,
            "the cursor variable of WHERE CURRENT OF is null",
        )
        .into());
    }
    let cursor = cx.text_of(cursor);
    let of_loop = cx.host.loop_rows().get(&cursor).cloned();
    let row = of_loop.map_or_else(|| cx.host.current_row(&cursor), Ok)?;
    Ok(row.tid_in(&cursor, *table, name, *has_relatives)?)
}

/// The statement of an SQL file whose heading, such as `-- one, another`, lists a name.
fn section(file: &'static str, name: &str) -> Option<&'static str> {
    let mut sections = file.split("\n\n-- ").filter_map(|block| block.split_once('\n'));
    sections
        .find(|(heading, _)| heading.split(", ").any(|listed| listed == name))
        .map(|(_, text)| text)
}

fn oid(value: u32) -> Typed {
    (TypeId::OID, Datum::Oid(value))
}

fn text(value: &str) -> Typed {
    (TypeId::TEXT, Datum::text(value))
}

fn array(ty: TypeId, elements: &[Datum]) -> Typed {
    (ty, Datum::Array(Array::of(ty, elements).into()))
}

/// The elements of an array; none for NULL.
fn elements(value: &Datum) -> Vec<Datum> {
    let Datum::Array(all) = value else { return Vec::new() };
    (0..all.len()).map(|at| all.elements().datum(at)).collect()
}

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}
