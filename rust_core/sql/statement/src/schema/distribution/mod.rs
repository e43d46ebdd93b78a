//! `create_distributed_table` and its siblings: calls that change how tables are distributed.
//!
//! The arguments may be bind parameters, so a call is checked when it runs: `resolve` turns it into the tables
//! that change and the steps that copy their rows. The control plane then chooses the shards
//! (`phantomdb/control/sharding/colocation.py`) and makes the descriptors
//! (`phantomdb/control/catalog/distribution`).
//!
//! A table whose rows move gets empty storage, which is filled in the caller's transaction. An online move
//! fills it before the descriptors are written. Otherwise the old rows are a hidden table with the old
//! distribution until the steps have copied and dropped them.

mod functions;
mod request;
mod split;
mod time_partitions;
mod units;

use phantom_base::cbor::named::Bytes;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{
    CatalogSnapshot, Column, Distribution, NO_COLOCATION, Parameter, SHARD_COUNT_MAX, Sharding,
    Table,
};
use phantom_ir::bound::Expr;
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format, is_temporary, quoted};
use serde::Serialize;

pub use self::functions::DistributionFunction;
pub use self::request::with_home;
use self::request::{Colocation, NO_COLUMN, ShardRequest, column_type};
pub(super) use self::split::SplitPlan;
pub(super) use self::units::Unit;
use self::units::copying_positions;
use super::message::descriptor;
use super::{Step, TableName};

/// A call of such a function.
#[derive(Clone, Debug, PartialEq)]
pub struct DistributionChange {
    /// The function.
    pub function: DistributionFunction,
    /// An argument for each parameter; NULL where none was given. A table may be given as text.
    pub arguments: Vec<Expr>,
    /// The call's effect, once it is resolved.
    plan: Option<Plan>,
    /// The same for a call that splits a shard.
    pub(super) split: Option<SplitPlan>,
    /// The value that a resolved call returns, unless that is void.
    pub result: Option<Datum>,
    /// The notices that it sends on success.
    pub notices: Vec<Error>,
}

/// The context in which a call is resolved.
#[derive(Clone, Copy)]
pub struct CallContext<'a> {
    /// The values of the statement's parameters.
    pub parameters: &'a [Datum],
    /// The session's formats and names.
    pub eval: &'a EvalContext,
    /// The session's `citus.shard_count`.
    pub shard_count: u32,
    /// The session's `phantom.shard_copies`.
    pub shard_copies: u32,
    /// The session's database, as its transaction sees it.
    pub catalog: &'a CatalogSnapshot,
    /// The catalog of all databases, which share the shard groups.
    pub cluster: &'a CatalogSnapshot,
    /// Decides whether the rows of these tables move online.
    pub moves_online: &'a dyn Fn(&[Arc<Table>]) -> bool,
}

#[derive(Clone, Debug, PartialEq)]
struct Plan {
    /// The tables that change, each with its new distribution column or 0.
    tables: Vec<(Arc<Table>, u16)>,
    /// The tables that only get a new version, such as distributed tables that refer to a reference table in
    /// `tables`. Their writers hold only proxies of their parents, so the change must wait for those writers.
    children: Vec<Arc<Table>>,
    target: Target,
    request: Option<ShardRequest>,
    /// The unit that gains or loses its home.
    unit: Option<Unit>,
    is_online: bool,
    steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Target {
    Local,
    Reference,
    Hash { count: u32, ty: TypeId, colocation: Colocation },
}

#[derive(Serialize)]
pub(super) struct DistributionMessage {
    moves: Vec<MoveMessage>,
    target: Option<TargetMessage>,
    schema: Option<Bytes>,
    database: Option<Bytes>,
}

#[derive(Serialize)]
struct MoveMessage {
    column: u16,
    hidden: Option<String>,
    is_online: bool,
}

#[derive(Serialize)]
enum TargetMessage {
    Reference,
    ShardRequest(ShardRequest),
}

type Changed = (Vec<(Arc<Table>, u16)>, Target);

impl DistributionChange {
    /// A call whose arguments are not evaluated yet.
    pub fn new(function: DistributionFunction, arguments: Vec<Expr>) -> Self {
        Self { function, arguments, plan: None, split: None, result: None, notices: Vec::new() }
    }

    /// The call with the tables that it changes and its steps.
    ///
    /// # Errors
    /// For arguments that do not fit the table or each other.
    pub fn resolve(&self, context: CallContext<'_>) -> Result<Self> {
        let bounded = context.eval.bounded();
        let scope = Scope::new(context.parameters, &bounded);
        let values = self.arguments.iter().map(|argument| scope.value(argument, &NoColumns));
        let values = values.collect::<Result<_>>()?;
        let call = Call { function: self.function, values, context };
        let first = || call.required(self.function.parameters()[0].0);

        // Find the tables to change, and their new distribution.
        let (tables, target) = match self.function {
            DistributionFunction::DistributeSchema
            | DistributionFunction::UndistributeSchema
            | DistributionFunction::DistributeDatabase
            | DistributionFunction::UndistributeDatabase => {
                let unit = Unit::of(&call)?;
                let plan = self.plan_moves(
                    unit.moved(self.function, context.catalog),
                    Some(unit),
                    context,
                )?;
                return Ok(Self { plan: Some(plan), ..self.clone() });
            }
            DistributionFunction::Distribute | DistributionFunction::DistributeConcurrently => {
                call.distribute(call.table(first()?)?)?
            }
            DistributionFunction::Reference => {
                let table = call.table(first()?)?;
                refuse_distributed(&table)?;
                (vec![(table, 0)], Target::Reference)
            }
            DistributionFunction::Undistribute => call.undistribute(call.table(first()?)?)?,
            DistributionFunction::Alter => call.alter(call.table(first()?)?)?,
            DistributionFunction::SplitShard | DistributionFunction::IsolateTenant => {
                let split = split::plan(&call)?;
                return Ok(Self {
                    result: split.tenant_shard().map(Datum::Int8),
                    split: Some(split),
                    ..self.clone()
                });
            }
            DistributionFunction::CreateTimePartitions
            | DistributionFunction::DropTimePartitions => {
                return time_partitions::resolve(self.clone(), &call);
            }
            DistributionFunction::AddLocal => {
                refuse_distributed(&*call.table(first()?)?)?;
                (Vec::new(), Target::Local)
            }
            DistributionFunction::Function => {
                call.check_function(first()?)?;
                (Vec::new(), Target::Local)
            }
            DistributionFunction::TruncateLocal => {
                let table = call.table(first()?)?;
                if table.is_local() {
                    sharding_of(&table, "truncate the local data of")?;
                }
                (Vec::new(), Target::Local)
            }
        };
        Ok(Self { plan: Some(self.plan_moves((tables, target), None, context)?), ..self.clone() })
    }

    /// Plans how the rows of tables move to their new distribution.
    fn plan_moves(
        &self,
        (tables, target): Changed,
        unit: Option<Unit>,
        context: CallContext<'_>,
    ) -> Result<Plan> {
        let tables =
            if unit.is_some() { tables } else { with_partitions(tables, target, context.catalog)? };

        // Rows move online if possible, and otherwise in steps of this statement.
        let moved = tables.iter().filter(|(table, _)| target.moves_rows_of(table));
        let (sequences, moved): (Vec<_>, Vec<_>) =
            moved.map(|(table, _)| Arc::clone(table)).partition(|table| table.sequence.is_some());
        let is_online = (context.moves_online)(&moved);
        let steps = moved.iter().filter(|_| !is_online).flat_map(|table| copying(table));
        let repetition = unit.as_ref().and_then(|unit| unit.repetition(self.function));
        let unit = unit.filter(|_| repetition.is_some());
        let steps = steps.chain(copying_positions(&sequences)).chain(repetition).collect();

        // Collect the distributed children of reference tables.
        let parents = tables.iter().filter(|(table, _)| table.has_proxies());
        let children: Set<u32> =
            parents.flat_map(|(parent, _)| &parent.referenced_by).copied().collect();
        let children = children.into_iter().filter_map(|oid| context.catalog.table_by_oid(oid));
        let stays = |child: &&Arc<Table>| tables.iter().all(|(table, _)| table.oid != child.oid);
        let children =
            children.filter(|child| child.is_distributed()).filter(stays).cloned().collect();

        let request = target.request(context);
        Ok(Plan { tables, children, target, request, unit, is_online, steps })
    }

    pub(super) fn steps(&self) -> &[Step] {
        self.plan.as_ref().map_or(&[], |plan| &plan.steps)
    }

    /// The unit that gains or loses its home.
    pub(super) fn unit(&self) -> Option<&Unit> {
        self.plan.as_ref()?.unit.as_ref()
    }

    pub(super) fn names(&self) -> Vec<TableName> {
        let moved = self
            .plan
            .iter()
            .flat_map(|plan| plan.tables.iter().map(|(table, _)| table).chain(&plan.children));
        let tables = moved.chain(self.split.iter().flat_map(|split| &split.tables));
        tables.map(|table| (table.schema.clone(), table.name.clone())).collect()
    }

    /// The message for the control plane.
    pub(super) fn message(&self) -> DistributionMessage {
        let plan = self.plan.as_ref().expect("a call is resolved before it is decided");
        let moves = plan.tables.iter().map(|(table, column)| {
            let moves_rows = plan.target.moves_rows_of(table);
            let is_online = plan.is_online && table.sequence.is_none();
            let hidden = (moves_rows && !is_online).then(|| table.hidden_name());
            MoveMessage { column: *column, hidden, is_online: moves_rows && is_online }
        });
        let reference = (plan.target == Target::Reference).then_some(TargetMessage::Reference);
        let target = plan.request.clone().map(TargetMessage::ShardRequest).or(reference);
        let (schema, database) = match &plan.unit {
            Some(Unit::Schema(schema)) => (Some(descriptor(&**schema)), None),
            Some(Unit::Database(database)) => (None, Some(descriptor(&**database))),
            None => (None, None),
        };
        DistributionMessage { moves: moves.collect(), target, schema, database }
    }
}

impl Target {
    fn home(colocation: Colocation) -> Self {
        Self::Hash { count: 1, ty: NO_COLUMN, colocation }
    }

    /// See `Table::is_plain`.
    fn is_plain(self) -> bool {
        matches!(self, Self::Local | Self::Hash { ty: NO_COLUMN, .. })
    }

    fn request(self, context: CallContext<'_>) -> Option<ShardRequest> {
        let Self::Hash { count, ty, colocation } = self else { return None };
        Some(
            ShardRequest::new(count, ty, colocation, context.shard_copies, context.cluster)
                .with_splits(context.catalog),
        )
    }

    /// Local and reference tables have their rows in the same place.
    fn moves_rows_of(self, table: &Table) -> bool {
        table.is_distributed() || matches!(self, Self::Hash { .. })
    }
}

/// A call with the values of its arguments.
struct Call<'a> {
    function: DistributionFunction,
    values: Vec<Datum>,
    context: CallContext<'a>,
}

impl Call<'_> {
    fn given(&self, name: &str) -> Option<&Datum> {
        let at = self.function.parameters().iter().position(|(known, _)| *known == name)?;
        self.values.get(at).filter(|value| !value.is_null())
    }

    fn required(&self, name: &str) -> Result<&Datum> {
        self.given(name).ok_or_else(|| {
            let message = format!("argument {name} of {} must not be null", self.function.tag());
            Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message)
        })
    }

    fn is_set(&self, name: &str) -> bool {
        self.given(name).and_then(Datum::as_bool) == Some(true)
    }

    /// The ordinary table that a name or a `regclass` stands for.
    fn table(&self, value: &Datum) -> Result<Arc<Table>> {
        let CallContext { eval, catalog, .. } = self.context;
        let value = match value.as_str() {
            Some(name) => format::read_text(TypeId::REGCLASS, NO_TYPMOD, name, eval)?,
            None => value.clone(),
        };
        let Datum::Registered(_, oid) = value else {
            return Err(Error::internal("table argument is not a regclass"));
        };
        let Some(name) = eval.format.names.name_of(oid) else {
            let message = format!("relation with OID {oid} does not exist");
            return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
        };
        let Some(table) = catalog.table_by_oid(oid).filter(|table| table.kind() == "table") else {
            return Err(Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                format!("\"{name}\" is not a table"),
            ));
        };
        if table.colocation == NO_COLOCATION {
            let message = format!("permission denied: \"{name}\" is a system catalog");
            return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
        }
        if is_temporary(&table.schema) {
            let message = if matches!(
                self.function,
                DistributionFunction::CreateTimePartitions
                    | DistributionFunction::DropTimePartitions
            ) {
                format!("{} is not supported for temporary table \"{name}\"", self.function.tag())
            } else {
                format!("cannot distribute temporary table \"{name}\"")
            };
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(Arc::clone(table))
    }

    /// Checks the routine, its distribution argument and the table that it is colocated with.
    fn check_function(&self, function: &Datum) -> Result<()> {
        let routine = match function {
            Datum::Registered(_, oid) => self.context.catalog.routine(*oid),
            _ => None,
        };
        let routine = routine
            .ok_or_else(|| invalid("only user-defined routines can be distributed".to_owned()))?;
        if let Some(argument) = self.given("distribution_arg_name").and_then(Datum::as_str) {
            let is_meant = |(at, parameter): (usize, &Parameter)| {
                parameter.name.as_deref() == Some(argument) || argument == format!("${}", at + 1)
            };
            if !routine.inputs().enumerate().any(is_meant) {
                let message = format!("function {} has no argument \"{argument}\"", routine.name);
                return Err(invalid(message).with_hint("Give a name, or a position such as $1."));
            }
        }
        let is_keyword = |value: &&Datum| {
            value.as_str().is_some_and(|text| ["default", "none"].contains(&&*text.to_lowercase()))
        };
        if let Some(table) = self.given("colocate_with").filter(|value| !is_keyword(value)) {
            let table = self.table(table)?;
            if !table.is_reference() {
                sharding_of(&table, "colocate with")?;
            }
        }
        Ok(())
    }

    fn distribute(&self, table: Arc<Table>) -> Result<Changed> {
        refuse_distributed(&table)?;
        let column = self
            .given("distribution_column")
            .map_or(Ok(0), |name| distribution_column(&table, name))?;
        match self.given("distribution_type").and_then(Datum::as_str) {
            None | Some("hash") => {}
            Some(other @ ("range" | "append")) => {
                return Err(Error::unsupported(format!("distribution type \"{other}\""))
                    .with_hint("Tables are distributed by \"hash\"."));
            }
            Some(other) => {
                return Err(invalid(format!("invalid distribution type \"{other}\""))
                    .with_hint("Tables are distributed by \"hash\"."));
            }
        }
        let target = self.shards(&table, column, self.context.shard_count)?;
        Ok((vec![(table, column)], target))
    }

    fn alter(&self, table: Arc<Table>) -> Result<Changed> {
        let old = sharding_of(&table, "alter the distribution of")?;
        if table.home().is_some() {
            let message = format!("table \"{}\" has no distribution column", table.name);
            return Err(invalid(message).with_hint("Call create_distributed_table()."));
        }
        let column =
            self.given("distribution_column").map(|name| distribution_column(&table, name));
        let column = column.transpose()?.unwrap_or(old.column);
        let mut target = self.shards(&table, column, old.map.count())?;
        if let Target::Hash { count, ty, colocation } = &mut target {
            // An explicit count gives a split table even shards again.
            let is_evened = table.is_split() && self.given("shard_count").is_some();
            let may_stay =
                !is_evened && (*count, *ty) == (old.map.count(), column_type(&table, old));
            if may_stay && self.given("colocate_with").is_none() {
                *colocation = Colocation::of(&table);
            }
            if (*colocation, *count, column)
                == (Colocation::of(&table), old.map.count(), old.column)
            {
                let message = format!("this call changes nothing about table \"{}\"", table.name);
                return Err(invalid(message)
                    .with_hint("Give another distribution_column, shard_count or colocate_with."));
            }
        }
        if !self.is_set("cascade_to_colocated") {
            return Ok((vec![(table, column)], target));
        }
        if column != old.column {
            return Err(invalid(
                "distribution_column cannot be cascaded to colocated tables".into(),
            ));
        }
        let colocated = self.context.catalog.tables().filter_map(|other| {
            let sharding = other.sharding().filter(|sharding| sharding.map == old.map)?;
            let is_alike = column_type(other, sharding) == column_type(&table, old);
            is_alike.then(|| (Arc::clone(other), sharding.column))
        });
        Ok((colocated.collect(), target))
    }

    fn undistribute(&self, table: Arc<Table>) -> Result<Changed> {
        if table.is_local() {
            sharding_of(&table, "undistribute")?;
        }
        let cascades = self.is_set("cascade_via_foreign_keys");
        let (mut seen, mut next) = (Set::from([table.oid]), vec![table]);
        let mut tables = Vec::new();
        while let Some(table) = next.pop() {
            let parents = table.foreign_keys.iter().map(|key| &key.parent);
            let connected = parents.chain(&table.referenced_by).filter(|_| cascades);
            let new = connected.filter(|oid| seen.insert(**oid));
            next.extend(new.filter_map(|oid| self.context.catalog.table_by_oid(*oid)).cloned());
            if !table.is_local() {
                tables.push((table, 0));
            }
        }
        Ok((tables, Target::Local))
    }

    /// The shards that `shard_count` and `colocate_with` ask for.
    fn shards(&self, table: &Table, column: u16, default_count: u32) -> Result<Target> {
        let ty = table.column(column).map_or(NO_COLUMN, |column| column.ty);
        let count =
            self.given("shard_count").and_then(Datum::as_i64).map(shard_count).transpose()?;
        if ty == NO_COLUMN && count.is_some() {
            return Err(invalid(
                "shard_count cannot be given without a distribution column".to_owned(),
            ));
        }
        let default_count = if ty == NO_COLUMN { 1 } else { default_count };
        let with = self.given("colocate_with");
        let colocation = match with.and_then(Datum::as_str).unwrap_or("default") {
            word if word.eq_ignore_ascii_case("default") => {
                if count.is_some() && self.function == DistributionFunction::Alter {
                    Colocation::Default
                } else {
                    Colocation::DefaultOrSplit
                }
            }
            word if word.eq_ignore_ascii_case("none") => Colocation::Alone,
            _ => {
                let other = self.table(self.required("colocate_with")?)?;
                return self.beside(table, (ty, count), &other);
            }
        };
        Ok(Target::Hash { count: count.unwrap_or(default_count), ty, colocation })
    }

    /// The shards of another table.
    fn beside(
        &self,
        table: &Table,
        (ty, count): (TypeId, Option<u32>),
        other: &Table,
    ) -> Result<Target> {
        let sharding = sharding_of(other, "colocate with")?;
        let (own, theirs) = (&table.name, &other.name);
        let message = format!("cannot colocate tables \"{own}\" and \"{theirs}\"");
        if (ty == NO_COLUMN) != other.home().is_some() {
            return Err(invalid(message).with_detail("Only one of them has a distribution column."));
        }
        if ty != column_type(other, sharding) {
            let [own, theirs] =
                [ty, column_type(other, sharding)].map(|ty| self.context.catalog.type_name(ty));
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).with_detail(format!(
                "The distribution columns have the types {own} and {theirs}."
            )));
        }
        // A program may still name the count from before a split.
        let counts = [sharding.map.count(), sharding.map.initial_sets().len() as u32];
        if let Some(count) = count.filter(|count| !counts.contains(count)) {
            return Err(invalid(message)
                .with_detail(format!(
                    "\"{theirs}\" has {} shards, not {count}.",
                    sharding.map.count()
                ))
                .with_hint("Leave shard_count out."));
        }
        Ok(Target::Hash { count: sharding.map.count(), ty, colocation: Colocation::of(other) })
    }
}

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn shard_count(count: i64) -> Result<u32> {
    let valid = u32::try_from(count).ok().filter(|count| (1..=SHARD_COUNT_MAX).contains(count));
    valid.ok_or_else(|| {
        invalid(format!(
            "{count} is outside the valid range for shard_count (1 .. {SHARD_COUNT_MAX})"
        ))
    })
}

fn refuse_distributed(table: &Table) -> Result<()> {
    let (what, hint) = match table.distribution {
        Distribution::Local
        | Distribution::Proxied
        | Distribution::Hash(Sharding { column: 0, .. }) => return Ok(()),
        Distribution::Reference => ("a reference table", "Call undistribute_table() first."),
        Distribution::Hash(_) => {
            ("distributed", "Use alter_distributed_table() or undistribute_table().")
        }
    };
    let message = format!("table \"{}\" is already {what}", table.name);
    Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message).with_hint(hint))
}

fn sharding_of<'t>(table: &'t Table, action: &str) -> Result<&'t Sharding> {
    table.sharding().ok_or_else(|| {
        let message = format!("cannot {action} table \"{}\": it is not distributed", table.name);
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    })
}

/// The number of the column of this name, if the table can be distributed by it.
fn distribution_column(table: &Table, name: &Datum) -> Result<u16> {
    let name = name.as_str().unwrap_or_default();
    let Some(attnum) = table.attnum(name) else {
        let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
        return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
    };
    let message = format!("cannot distribute table \"{}\" by column \"{name}\"", table.name);
    let Column { ty, ref generated, .. } = *table.column(attnum).expect("the column exists");
    if generated.is_some() {
        let message = format!("cannot distribute relation: {}", table.name);
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
            .with_detail("Distribution column must not use GENERATED ALWAYS AS (...) STORED."));
    }
    if ty.element().unwrap_or(ty) == TypeId::JSON {
        return Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message)
            .with_detail(format!("Type {} has no hash function.", ty.sql_name()))
            .with_hint("Choose a column whose values can be compared for equality."));
    }
    let key = table.primary_key.iter().filter_map(|attnum| table.column(*attnum));
    let key: Vec<String> = key.map(|column| quoted(&column.name)).collect();
    if let Some(first) = key.first().filter(|_| !table.primary_key.contains(&attnum)) {
        let (key, name) = (key.join(", "), quoted(name));
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
            .with_detail(format!(
                "The primary key ({key}) does not contain the distribution column."
            ))
            .with_hint(format!("Use PRIMARY KEY ({name}, {key}), or distribute by {first}.")));
    }
    Ok(attnum)
}

/// The steps that copy a table's rows. No value changes, so constraints are not checked again.
fn copying(table: &Table) -> [Step; 2] {
    let columns = table.columns.iter().filter(|column| column.is_writable());
    let columns = columns.map(|column| quoted(&column.name)).collect::<Vec<_>>().join(", ");
    let (schema, name) = (quoted(&table.schema), quoted(&table.name));
    let hidden = format!("{schema}.{}", quoted(&table.hidden_name()));
    let listed = if columns.is_empty() { String::new() } else { format!("({columns})") };
    let copy = format!(
        "INSERT INTO {schema}.{name} {listed} OVERRIDING SYSTEM VALUE SELECT {columns} FROM {hidden}"
    );
    let untouched = table.foreign_keys.iter().map(|key| key.oid).collect();
    [
        Step { skipped_foreign_keys: untouched, is_copy: true, ..Step::of(copy) },
        Step::of(format!("DROP TABLE {hidden}")),
    ]
}

/// Adds the partitions of the tables, since a partition has the distribution of its parent.
fn with_partitions(
    named: Vec<(Arc<Table>, u16)>,
    target: Target,
    catalog: &CatalogSnapshot,
) -> Result<Vec<(Arc<Table>, u16)>> {
    let (oids, mut all): (Set<u32>, _) =
        (named.iter().map(|(table, _)| table.oid).collect(), Vec::new());
    for (table, column) in named {
        if table.has_inheritance() && !target.is_plain() {
            return Err(Error::unsupported(format!(
                "distributing \"{}\", which has parents or children,",
                table.name
            )));
        }
        match catalog.parent_of(&table) {
            Some(parent) if oids.contains(&parent.oid) => continue,
            // Whole tables can be partitions of each other, wherever they are.
            Some(parent) if parent.is_plain() && target.is_plain() => {}
            // Only a table that is being attached is local under a parent that is not.
            Some(parent) if !table.is_plain() || parent.is_plain() || target.is_plain() => {
                let what =
                    format!("changing the distribution of partition \"{}\" alone", table.name);
                return Err(Error::unsupported(what)
                    .with_hint(format!("Name its parent, \"{}\".", parent.name)));
            }
            _ => {}
        }
        let name = table.column(column).map(|column| Datum::text(&column.name));
        for member in catalog.partition_tree(&table) {
            let column = name.as_ref().map_or(Ok(0), |name| distribution_column(member, name))?;
            all.push((Arc::clone(member), column));
        }
    }
    Ok(all)
}
