//! CREATE SEQUENCE, and the sequence options of IDENTITY columns.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::{BindContext, Binder, node_of, strings_of};
use phantom_catalog::{ColumnDefault, Identity, Sequence};
use phantom_statement::Body;
use phantom_statement::schema::{AlterSequence, CreateSequence, SchemaChange};
use phantom_types::TypeId;

use super::{alter, table};

fn invalid(message: String) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// MINVALUE or MAXVALUE.
#[derive(Clone, Copy)]
enum Limit {
    /// NO MINVALUE or NO MAXVALUE.
    OfType,
    At(i64),
}

impl Limit {
    /// The specified limit, or else the old one, or else `default`.
    fn or(specified: Option<Self>, old: Option<i64>, default: i64) -> i64 {
        match specified {
            Some(Self::At(limit)) => limit,
            Some(Self::OfType) => default,
            None => old.unwrap_or(default),
        }
    }
}

/// RESTART.
#[derive(Clone, Copy)]
enum Restart {
    /// RESTART without a value, which returns to the start value.
    Start,
    With(i64),
}

/// The table and column that own a sequence.
type SequenceOwner = Option<(u32, u16)>;

/// The parsed options of a sequence.
#[derive(Default)]
struct Options {
    ty: Option<TypeId>,
    increment: Option<i64>,
    start: Option<i64>,
    min: Option<Limit>,
    max: Option<Limit>,
    cache: Option<i64>,
    cycles: Option<bool>,
    /// RESTART, with its optional value.
    restart: Option<Restart>,
    owner: Option<SequenceOwner>,
    /// SEQUENCE NAME, optionally qualified.
    name: Option<Vec<String>>,
}

impl Options {
    /// Applies the options to `old`, or to the defaults of a new sequence.
    ///
    /// # Errors
    /// `22023` for invalid or inconsistent values.
    fn sequence(&self, old: Option<&Sequence>) -> Result<Sequence> {
        let ty = self.ty.or(old.map(|old| old.ty)).unwrap_or(TypeId::INT8);
        if !Sequence::TYPES.contains(&ty) {
            let message = "sequence type must be smallint, integer, or bigint";
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
        }
        let increment = self.increment.or(old.map(|old| old.increment)).unwrap_or(1);
        if increment == 0 {
            return Err(invalid("INCREMENT must not be zero".to_owned()));
        }
        let (lowest, highest) = Sequence::range_of(ty);
        let (default_min, default_max) = if increment > 0 { (1, highest) } else { (lowest, -1) };
        // A bound that was the old type's limit becomes the new type's limit.
        let (old_min, old_max) = old.map_or((None, None), |old| {
            let (low, high) = Sequence::range_of(old.ty);
            let adjusted_bound =
                |bound, of_type, new| Some(if bound == of_type { new } else { bound });
            (adjusted_bound(old.min, low, lowest), adjusted_bound(old.max, high, highest))
        });
        let max = Limit::or(self.max, old_max, default_max);
        let min = Limit::or(self.min, old_min, default_min);
        for (name, value) in [("MAXVALUE", max), ("MINVALUE", min)] {
            if !(lowest..=highest).contains(&value) {
                let ty = ty.sql_name();
                let message =
                    format!("{name} ({value}) is out of range for sequence data type {ty}");
                return Err(invalid(message));
            }
        }
        if min >= max {
            return Err(invalid(format!("MINVALUE ({min}) must be less than MAXVALUE ({max})")));
        }
        let start = self.start.or(old.map(|old| old.start));
        let start = start.unwrap_or(if increment > 0 { min } else { max });
        let restart = match self.restart {
            None => old.and_then(|old| old.restart),
            Some(Restart::With(value)) if value != start => Some(value),
            Some(_) => None,
        };
        let specified_restart = restart.filter(|_| self.restart.is_some());
        for (what, value) in [("START", Some(start)), ("RESTART", specified_restart)] {
            let Some(value) = value else { continue };
            let bound = if value < min {
                format!("less than MINVALUE ({min})")
            } else if value > max {
                format!("greater than MAXVALUE ({max})")
            } else {
                continue;
            };
            return Err(invalid(format!("{what} value ({value}) cannot be {bound}")));
        }
        let cache = self.cache.or(old.map(|old| old.cache)).unwrap_or(1);
        if cache <= 0 {
            return Err(invalid(format!("CACHE ({cache}) must be greater than zero")));
        }
        let cycles = self.cycles.or(old.map(|old| old.cycles)).unwrap_or(false);
        let owner = self.owner.unwrap_or(old.and_then(|old| old.owner));
        Ok(Sequence { ty, start, restart, increment, min, max, cycles, cache, owner })
    }
}

pub(crate) fn create_sequence(
    binder: &mut Binder<'_>,
    create: &protobuf::CreateSeqStmt,
) -> Result<Body> {
    let range = create.sequence.as_ref().expect("CREATE SEQUENCE has a name");
    let name = (table::creation_schema(binder.resolver(), range)?, range.relname.clone());
    let sequence = sequence_options(binder, &create.options, None)?;
    check_owner_schema(&binder.context, &sequence, &name.0)?;
    let is_unlogged = range.relpersistence == "u";
    let owner = sequence.owner.and_then(|(table, _)| binder.context.catalog.table_by_oid(table));
    let differs = is_unlogged || owner.is_some_and(|table| table.is_unlogged());
    let persistence = differs.then_some(if is_unlogged { "u" } else { "p" });
    let create =
        CreateSequence { name, sequence, persistence, if_not_exists: create.if_not_exists };
    Ok(Body::Schema(SchemaChange::CreateSequence(create)))
}

/// Binds ALTER SEQUENCE, and computes the sequence's new options.
pub(crate) fn alter_sequence(
    binder: &mut Binder<'_>,
    alter: &protobuf::AlterSeqStmt,
) -> Result<Body> {
    let range = alter.sequence.as_ref().expect("ALTER SEQUENCE has a name");
    let name = alter::changed_name(binder.resolver(), range)?;
    let specified = given_options(binder, &alter.options, None)?;
    let descriptor = binder.context.catalog.table(&name.0, &name.1).cloned();
    let old = match &descriptor {
        None if alter.missing_ok => Sequence::of(TypeId::INT8),
        None => {
            let message = format!("relation \"{}\" does not exist", name.1);
            return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
        }
        // The catalog reports a relation that is not a sequence when the change runs.
        Some(table) => table.sequence.unwrap_or(Sequence::of(TypeId::INT8)),
    };
    let identity_table = old.owner.and_then(|(table, attnum)| {
        let table = binder.context.catalog.table_by_oid(table)?;
        let default = table.column(attnum)?.default.as_ref();
        let is_identity = matches!(default, Some(ColumnDefault::Sequence(_, how))
            if *how != Identity::Serial);
        is_identity.then_some(table)
    });
    if let Some(table) = identity_table.filter(|_| specified.owner.is_some()) {
        let message = "cannot change ownership of identity sequence";
        let detail = format!("Sequence \"{}\" is linked to table \"{}\".", name.1, table.name);
        let error = Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message);
        return Err(error.with_detail(detail));
    }
    let sequence = specified.sequence(Some(&old))?;
    if descriptor.is_some() && sequence.owner != old.owner {
        check_owner_schema(&binder.context, &sequence, &name.0)?;
    }
    let (restarts, if_exists) = (specified.restart.is_some(), alter.missing_ok);
    let names = vec![name];
    let alter = AlterSequence { names, bound: descriptor, sequence, restarts, if_exists };
    Ok(Body::Schema(SchemaChange::AlterSequence(alter)))
}

/// The sequence that options describe; `ty` is that of its column, if it has one.
///
/// # Errors
/// `22023` for invalid or inconsistent values.
pub(super) fn sequence_options(
    binder: &mut Binder<'_>,
    options: &[protobuf::Node],
    ty: Option<TypeId>,
) -> Result<Sequence> {
    given_options(binder, options, ty)?.sequence(None)
}

/// Like `sequence_options` for an identity column. Also returns any SEQUENCE NAME.
pub(super) fn identity_options(
    binder: &mut Binder<'_>,
    options: &[protobuf::Node],
    ty: Option<TypeId>,
) -> Result<(Sequence, Option<String>)> {
    let mut specified = given_options(binder, options, ty)?;
    let name = specified.name.take().and_then(|mut words| words.pop());
    Ok((specified.sequence(None)?, name))
}

fn given_options(
    binder: &mut Binder<'_>,
    options: &[protobuf::Node],
    ty: Option<TypeId>,
) -> Result<Options> {
    let mut specified = Options { ty, ..Options::default() };
    for option in options {
        let Some(Node::DefElem(option)) = node_of(Some(option)) else { continue };
        if !sequence_option(binder, option, &mut specified)? {
            let message = "conflicting or redundant options";
            return Err(binder.error(sqlstate::SYNTAX_ERROR, option.location, message));
        }
    }
    Ok(specified)
}

/// Refuses OWNED BY a table of another schema, since a sequence moves with its table.
fn check_owner_schema(context: &BindContext<'_>, sequence: &Sequence, schema: &str) -> Result<()> {
    let table = sequence.owner.and_then(|(oid, _)| context.catalog.table_by_oid(oid));
    if table.is_some_and(|table| table.schema != schema) {
        let message = "sequence must be in same schema as table it is linked to";
        return Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(())
}

/// The column that OWNED BY names.
fn sequence_owner(resolver: Resolver<'_>, words: &[&str]) -> Result<SequenceOwner> {
    let (schema, table, column) = match *words {
        ["none"] => return Ok(None),
        [table, column] => ("", table, column),
        [schema, table, column] => (schema, table, column),
        _ => {
            let error = Error::new(sqlstate::SYNTAX_ERROR, "invalid OWNED BY option");
            return Err(error.with_hint("Specify OWNED BY table.column or OWNED BY NONE."));
        }
    };
    let owner = resolver.relation(schema, table).ok_or_else(|| {
        let message = format!("relation \"{table}\" does not exist");
        Error::new(sqlstate::UNDEFINED_TABLE, message)
    })?;
    let attnum = owner.attnum(column).ok_or_else(|| {
        let message = format!("column \"{column}\" of relation \"{table}\" does not exist");
        Error::new(sqlstate::UNDEFINED_COLUMN, message)
    })?;
    Ok(Some((owner.oid, attnum)))
}

/// Records an option. Returns false if it is a duplicate.
fn sequence_option(
    binder: &mut Binder<'_>,
    option: &protobuf::DefElem,
    specified: &mut Options,
) -> Result<bool> {
    let value = node_of(option.arg.as_deref());
    let number =
        || number_of(value).ok_or_else(|| Error::internal("sequence option is not a number"));
    let limit = || if value.is_some() { number().map(Limit::At) } else { Ok(Limit::OfType) };
    Ok(match option.defname.as_str() {
        "as" => match value {
            Some(Node::TypeName(name)) => {
                specified.ty.replace(binder.resolve_type(name)?.0).is_none()
            }
            _ => false,
        },
        "increment" => specified.increment.replace(number()?).is_none(),
        "start" => specified.start.replace(number()?).is_none(),
        "maxvalue" => specified.max.replace(limit()?).is_none(),
        "minvalue" => specified.min.replace(limit()?).is_none(),
        "cache" => specified.cache.replace(number()?).is_none(),
        "cycle" => {
            let cycles = matches!(value, Some(Node::Boolean(value)) if value.boolval);
            specified.cycles.replace(cycles).is_none()
        }
        "owned_by" => match value {
            Some(Node::List(list)) => {
                let owner = sequence_owner(binder.resolver(), &strings_of(&list.items))?;
                specified.owner.replace(owner).is_none()
            }
            _ => false,
        },
        "restart" => {
            let restart = match value {
                Some(_) => Restart::With(number()?),
                None => Restart::Start,
            };
            specified.restart.replace(restart).is_none()
        }
        "sequence_name" => match value {
            Some(Node::List(list)) => {
                let name = strings_of(&list.items).into_iter().map(str::to_owned).collect();
                specified.name.replace(name).is_none()
            }
            _ => false,
        },
        other => {
            let what = format!("{} of a sequence", other.to_uppercase().replace('_', " "));
            return Err(binder.unsupported(option.location, what));
        }
    })
}

fn number_of(node: Option<&Node>) -> Option<i64> {
    match node? {
        Node::Integer(number) => Some(number.ival.into()),
        Node::Float(number) => number.fval.parse().ok(),
        _ => None,
    }
}
