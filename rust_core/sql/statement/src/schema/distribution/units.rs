//! Moves all tables and sequences of a schema or a database into a home, or out of it.
//!
//! Tables may be created while the rows move. Changing the unit's home waits for their transactions, and later
//! ones see the new home. So a last step makes the same call again, and finds all that are left.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, mutant, sqlstate};
use phantom_catalog::{CatalogSnapshot, Database, FIRST_DATABASE, Namespace, Table, Term};
use phantom_types::{Datum, FIRST_USER_OID, NO_TYPMOD, TypeId, format, is_temporary, quoted};

use super::request::Colocation;
use super::{Call, CallContext, Changed, DistributionFunction, Target};
use crate::schema::Step;

/// An object that can have a home.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::schema) enum Unit {
    Schema(Arc<Namespace>),
    Database(Arc<Database>),
}

impl Unit {
    /// The schema that a call names, or else its session's database.
    pub(super) fn of(call: &Call<'_>) -> Result<Self> {
        if let Some((name, _)) = call.function.parameters().first() {
            return find_schema(call.required(name)?, call.context).map(Self::Schema);
        }
        let database = call.context.catalog.database();
        if database.oid == FIRST_DATABASE {
            return Err(Error::unsupported(format!(
                "moving the initial database \"{}\"",
                database.name
            ))
            .with_detail("It holds the cluster's own tables.")
            .with_hint("Move its schemas with citus_schema_distribute()."));
        }
        Ok(Self::Database(Arc::clone(database)))
    }

    fn home(&self) -> Option<u32> {
        match self {
            Self::Schema(schema) => schema.home,
            Self::Database(database) => database.home,
        }
    }

    /// Its relations that are not yet where the call wants them. Distributed and reference tables stay, and so do a
    /// database's schemas with homes of their own.
    pub(super) fn moved(
        &self,
        function: DistributionFunction,
        catalog: &CatalogSnapshot,
    ) -> Changed {
        let distributes = distributes(function);
        let home = match self {
            Self::Schema(schema) if distributes => schema.home,
            Self::Schema(_) => catalog.database().home,
            Self::Database(database) => {
                database.home.or(database.first_home).filter(|_| distributes)
            }
        };
        let target = match home {
            Some(set) => Target::home(Colocation::At(set)),
            None if distributes => Target::home(Colocation::Home),
            None => Target::Local,
        };

        let follows_database = |table: &&Arc<Table>| {
            table.oid >= FIRST_USER_OID
                && !is_temporary(&table.schema)
                && catalog.namespace(&table.schema).is_none_or(|schema| schema.home.is_none())
        };
        let relations: Vec<_> = match self {
            Self::Schema(schema) => {
                catalog.tables_with(Term::Schema(schema.name.clone())).collect()
            }
            Self::Database(_) => catalog.tables().filter(follows_database).collect(),
        };
        let moved = relations.into_iter().filter(|table| {
            matches!(table.kind(), "table" | "sequence")
                && table.is_plain()
                && (table.home() != home || distributes && home.is_none())
        });
        (moved.map(|table| (Arc::clone(table), 0)).collect(), target)
    }

    /// The step that repeats the call, if that changes the unit's home.
    pub(super) fn repetition(&self, function: DistributionFunction) -> Option<Step> {
        let name = function.tag().trim_end_matches("()");
        let argument = match self {
            Self::Schema(schema) => schema.oid.to_string(),
            Self::Database(_) => String::new(),
        };
        (distributes(function) == self.home().is_none())
            .then(|| Step::of(format!("SELECT pg_catalog.{name}({argument})")))
    }
}

fn distributes(function: DistributionFunction) -> bool {
    matches!(
        function,
        DistributionFunction::DistributeSchema | DistributionFunction::DistributeDatabase
    )
}

/// The steps that copy the positions of moved sequences. A hidden sequence shows the last value that its
/// leader has handed out, or else the stored bound of all reservations. The values that earlier leaders
/// handed out lie before both.
pub(super) fn copying_positions(sequences: &[Arc<Table>]) -> Vec<Step> {
    let hidden =
        |table: &Arc<Table>| format!("{}.{}", quoted(&table.schema), quoted(&table.hidden_name()));
    let copy = |table: &Arc<Table>| {
        // A step must return no row.
        Step::of(format!(
            "SELECT FROM {} WHERE pg_catalog.setval({}, last_value, is_called) IS NULL",
            hidden(table),
            table.oid
        ))
    };
    let mut steps: Vec<Step> =
        sequences.iter().filter(|_| !mutant!("moved_sequence_starts_again")).map(copy).collect();
    if !sequences.is_empty() {
        let names: Vec<String> = sequences.iter().map(hidden).collect();
        steps.push(Step::of(format!("DROP SEQUENCE {}", names.join(", "))));
    }
    steps
}

/// The schema that a name or a `regnamespace` stands for.
fn find_schema(value: &Datum, context: CallContext<'_>) -> Result<Arc<Namespace>> {
    let value = match value.as_str() {
        Some(name) => format::read_text(TypeId::REGNAMESPACE, NO_TYPMOD, name, context.eval)?,
        None => value.clone(),
    };
    let Datum::Registered(_, oid) = value else {
        return Err(Error::internal("schema argument is not a regnamespace"));
    };
    let Some(name) = context.catalog.schema_name(oid) else {
        return Err(Error::new(
            sqlstate::INVALID_SCHEMA_NAME,
            format!("schema with OID {oid} does not exist"),
        ));
    };
    let schema =
        context.catalog.namespace(name).filter(|_| name != "public" && !name.starts_with("pg_"));
    schema
        .cloned()
        .ok_or_else(|| Error::unsupported(format!("distributing the built-in schema \"{name}\"")))
}
