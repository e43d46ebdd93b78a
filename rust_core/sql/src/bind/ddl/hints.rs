//! Binds hints: storage parameters, statistics targets and the like. They are checked as in PostgreSQL and
//! kept. Only those of the automatic ANALYZE have an effect, since there are no heap pages or TOAST tables.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableCmd, AlterTableType, DefElem};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{Hint, InvertedKind, Table};

use super::table_options::is_own;
use crate::bind::{Binder, inner, strings_of};
use crate::schema::{Action, Hinted};

/// The values that a parameter takes.
#[derive(Clone, Copy)]
enum Values {
    Bool,
    /// A boolean, or `auto`.
    Auto,
    Integer(i32, i32),
    Real(f64, f64),
}

type Known = &'static [(&'static str, Values)];

const COUNT: Values = Values::Integer(0, i32::MAX);
const FACTOR: Values = Values::Real(0.0, 100.0);
const MIN_AGE: Values = Values::Integer(0, 1_000_000_000);
const TABLE_AGE: Values = Values::Integer(0, 2_000_000_000);

const OF_TABLES: Known = &[
    ("autovacuum_analyze_scale_factor", FACTOR),
    ("autovacuum_analyze_threshold", COUNT),
    ("autovacuum_enabled", Values::Bool),
    ("autovacuum_freeze_max_age", Values::Integer(100_000, 2_000_000_000)),
    ("autovacuum_freeze_min_age", MIN_AGE),
    ("autovacuum_freeze_table_age", TABLE_AGE),
    ("autovacuum_multixact_freeze_max_age", Values::Integer(10_000, 2_000_000_000)),
    ("autovacuum_multixact_freeze_min_age", MIN_AGE),
    ("autovacuum_multixact_freeze_table_age", TABLE_AGE),
    ("autovacuum_vacuum_cost_delay", FACTOR),
    ("autovacuum_vacuum_cost_limit", Values::Integer(1, 10_000)),
    ("autovacuum_vacuum_insert_scale_factor", FACTOR),
    ("autovacuum_vacuum_insert_threshold", Values::Integer(-1, i32::MAX)),
    ("autovacuum_vacuum_scale_factor", FACTOR),
    ("autovacuum_vacuum_threshold", COUNT),
    ("fillfactor", Values::Integer(10, 100)),
    ("log_autovacuum_min_duration", Values::Integer(-1, i32::MAX)),
    ("parallel_workers", Values::Integer(0, 1024)),
    ("toast_tuple_target", Values::Integer(128, 8160)),
    ("user_catalog_table", Values::Bool),
    ("vacuum_index_cleanup", Values::Auto),
    ("vacuum_truncate", Values::Bool),
];
const OF_INDEXES: Known = &[
    ("deduplicate_items", Values::Bool),
    ("fillfactor", Values::Integer(10, 100)),
    ("vacuum_cleanup_index_scale_factor", Values::Real(0.0, 1e10)),
];
const OF_VIEWS: Known = &[(Hint::INVOKER, Values::Bool)];
const OF_GIN: Known =
    &[("fastupdate", Values::Bool), ("gin_pending_list_limit", Values::Integer(64, i32::MAX))];
const OF_GIST: Known = &[("buffering", Values::Auto), ("fillfactor", Values::Integer(10, 100))];
const OF_HASH: Known = &[("fillfactor", Values::Integer(10, 100))];
const OF_BRIN: Known =
    &[("autosummarize", Values::Bool), ("pages_per_range", Values::Integer(1, 131_072))];
const OF_COLUMNS: Known = &[
    ("n_distinct", Values::Real(-1.0, f64::MAX)),
    ("n_distinct_inherited", Values::Real(-1.0, f64::MAX)),
];

/// The largest statistics target. Larger ones are lowered to it.
const TARGET_MAX: i32 = 10_000;

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

impl Values {
    fn check(self, name: &str, text: &str) -> Result<()> {
        let number = text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
        let (kind, bounds) = match self {
            Self::Bool | Self::Auto if Hint::parse_bool(text).is_some() => return Ok(()),
            Self::Auto if text.eq_ignore_ascii_case("auto") => return Ok(()),
            Self::Bool => ("boolean", None),
            Self::Auto => ("enum", None),
            Self::Integer(min, max) => {
                ("integer", number.map(|it| (it.round(), min.into(), max.into(), 0)))
            }
            Self::Real(min, max) => ("floating point", number.map(|it| (it, min, max, 6))),
        };
        match bounds {
            None => Err(invalid(format!("invalid value for {kind} option \"{name}\": {text}"))),
            Some((number, min, max, _)) if (min..=max).contains(&number) => Ok(()),
            Some((_, min, max, digits)) => {
                Err(invalid(format!("value {text} out of bounds for option \"{name}\""))
                    .with_detail(format!(
                        "Valid values are between \"{min:.digits$}\" and \"{max:.digits$}\"."
                    )))
            }
        }
    }
}

fn value_of(option: &DefElem) -> String {
    match inner(option.arg.as_deref()) {
        Some(Node::String(text)) => text.sval.clone(),
        Some(Node::Integer(number)) => number.ival.to_string(),
        Some(Node::Float(number)) => number.fval.clone(),
        Some(Node::Boolean(flag)) => flag.boolval.to_string(),
        Some(Node::TypeName(word)) => strings_of(&word.names).join("."),
        _ => "true".to_owned(),
    }
}

/// The parameters of `WITH (..)` and `SET (..)` if it `has_values`, and else of `RESET (..)`. Those of the TOAST
/// table are checked and left out, as PostgreSQL does for a table that has none.
fn parameters(
    options: &[protobuf::Node],
    known: Known,
    has_values: bool,
) -> Result<Vec<(String, String)>> {
    let is_of_table = known.len() == OF_TABLES.len();
    let mut all: Vec<(String, String)> = Vec::new();
    for option in options.iter().filter(|it| !(is_of_table && is_own(it))) {
        let Some(Node::DefElem(option)) = inner(Some(option)) else { continue };
        let (name, value, namespace) = (&option.defname, value_of(option), &*option.defnamespace);
        if !has_values && option.arg.is_some() {
            let message = "RESET must not include values for parameters";
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        if has_values {
            if !(namespace.is_empty() || is_of_table && namespace == "toast") {
                return Err(invalid(format!("unrecognized parameter namespace \"{namespace}\"")));
            }
            if name == "oids" && is_of_table && Hint::parse_bool(&value) == Some(false) {
                continue;
            }
            let values = known.iter().find(|(known, _)| known == name);
            let unknown = || invalid(format!("unrecognized parameter \"{name}\""));
            values.ok_or_else(unknown)?.1.check(name, &value)?;
        }
        if !namespace.is_empty() || !name.starts_with(char::is_lowercase) {
            continue;
        }
        if has_values && all.iter().any(|(other, _)| other == name) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        all.push((name.clone(), value));
    }
    Ok(all)
}

/// Parameters as the hints of a table or an index.
pub(super) fn on(of: u32, parameters: Vec<(String, String)>) -> impl Iterator<Item = Hint> {
    parameters.into_iter().map(move |(name, value)| Hint { of, column: 0, name, value })
}

/// The storage parameters of a new table.
pub(super) fn of_new_table(options: &[protobuf::Node]) -> Result<Vec<Hint>> {
    Ok(on(Hint::TABLE, parameters(options, OF_TABLES, true)?).collect())
}

/// The options of a view, which are stored as hints.
pub(super) fn of_view(
    options: &[protobuf::Node],
    has_values: bool,
) -> Result<Vec<(String, String)>> {
    for option in options {
        if let Some(Node::DefElem(it)) = &option.node
            && ["security_barrier", "check_option"].contains(&&*it.defname)
        {
            return Err(Error::unsupported(format!("the option {} of a view", it.defname)));
        }
    }
    parameters(options, OF_VIEWS, has_values)
}

/// The storage parameters of a new index.
pub(super) fn of_new_index(
    options: &[protobuf::Node],
    kind: Option<InvertedKind>,
) -> Result<Vec<(String, String)>> {
    parameters(options, known_of_index(kind), true)
}

fn known_of_index(kind: Option<InvertedKind>) -> Known {
    kind.map_or(OF_INDEXES, |kind| [OF_GIN, OF_GIST, OF_HASH, OF_BRIN][kind as usize])
}

/// Like `actions`, for the index with this name and access method.
pub(super) fn of_index(
    (index, kind): (&str, Option<InvertedKind>),
    options: &[protobuf::Node],
    has_values: bool,
) -> Result<Vec<Action>> {
    let on = Hinted::Index(index.to_owned());
    let action = |(name, value)| Action::SetHint(on.clone(), name, has_values.then_some(value));
    Ok(parameters(options, known_of_index(kind), has_values)?.into_iter().map(action).collect())
}

/// The actions of `SET (..)` if it `has_values`, and of `RESET (..)` otherwise.
pub(super) fn actions(
    on: &Hinted,
    options: &[protobuf::Node],
    has_values: bool,
) -> Result<Vec<Action>> {
    let known = match on {
        Hinted::Table => OF_TABLES,
        Hinted::Column(_) => OF_COLUMNS,
        Hinted::Index(_) => OF_INDEXES,
    };
    let action = |(name, value)| Action::SetHint(on.clone(), name, has_values.then_some(value));
    Ok(parameters(options, known, has_values)?.into_iter().map(action).collect())
}

impl Binder<'_> {
    /// SET STATISTICS, SET STORAGE or SET COMPRESSION of a column.
    pub(super) fn column_hint(&self, command: &AlterTableCmd, table: &Table) -> Result<Action> {
        let ty =
            table.attnum(&command.name).and_then(|attnum| table.column(attnum)).map(|it| it.ty);
        let plain = ty.filter(|ty| ty.length() != -1).map(|ty| self.type_name(ty));
        let refuse = |message: String| Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        let (name, value) = match (command.subtype(), inner(command.def.as_deref())) {
            (AlterTableType::AtSetStorage, Some(Node::String(word))) => {
                let letter = match (&*word.sval.to_ascii_lowercase(), plain) {
                    ("default", _) => None,
                    ("plain", _) => Some("p"),
                    ("external" | "extended" | "main", Some(ty)) => {
                        return refuse(format!(
                            "column data type {ty} can only have storage PLAIN"
                        ));
                    }
                    ("external", _) => Some("e"),
                    ("extended", _) => Some("x"),
                    ("main", _) => Some("m"),
                    _ => return Err(invalid(format!("invalid storage type \"{}\"", word.sval))),
                };
                (Hint::STORAGE, letter.map(str::to_owned))
            }
            (AlterTableType::AtSetCompression, Some(Node::String(word))) => {
                let letter = match (word.sval.as_str(), plain) {
                    ("default", _) => None,
                    (_, Some(ty)) => {
                        return refuse(format!(
                            "column data type {ty} does not support compression"
                        ));
                    }
                    ("pglz", _) => Some("p"),
                    ("lz4", _) => Some("l"),
                    (other, _) => {
                        return Err(invalid(format!("invalid compression method \"{other}\"")));
                    }
                };
                (Hint::COMPRESSION, letter.map(str::to_owned))
            }
            (_, Some(Node::Integer(target))) if target.ival < -1 => {
                return Err(invalid(format!("statistics target {} is too low", target.ival)));
            }
            (_, Some(Node::Integer(target))) if target.ival >= 0 => {
                (Hint::STATISTICS, Some(target.ival.min(TARGET_MAX).to_string()))
            }
            _ => (Hint::STATISTICS, None),
        };
        Ok(Action::SetHint(Hinted::Column(command.name.clone()), name.to_owned(), value))
    }
}
