//! Reads hints, which are the storage parameters of tables and indexes and the options of columns, from the
//! statements that carry them. The control plane checks their names and values
//! (`phantomdb/control/catalog/parameters.py`).

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableCmd, AlterTableType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::{BindContext, node_of, strings_of};
use phantom_catalog::{Hint, Table};
use phantom_statement::schema::{Action, CreateTable, HintTarget, Step};
use phantom_types::{TypeId, quoted};

use super::table_options::is_phantom_option;

fn word_of(value: Option<&protobuf::Node>) -> Option<String> {
    Some(match node_of(value)? {
        Node::String(text) => text.sval.clone(),
        Node::Integer(number) => number.ival.to_string(),
        Node::Float(number) => number.fval.clone(),
        Node::Boolean(flag) => flag.boolval.to_string(),
        Node::TypeName(word) => strings_of(&word.names).join("."),
        _ => return None,
    })
}

/// The names and values in `WITH (..)` or `SET (..)` if it `has_values`, and else in `RESET (..)`. A name
/// begins with its namespace and a dot, if it has one.
pub(super) fn parameters<'a>(
    options: impl IntoIterator<Item = &'a protobuf::Node>,
    has_values: bool,
) -> Result<Vec<(String, String)>> {
    let mut all = Vec::new();
    for option in options {
        let Some(Node::DefElem(option)) = &option.node else { continue };
        if !has_values && option.arg.is_some() {
            let message = "RESET must not include values for parameters";
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        if has_values
            && (option.defname.contains('.') || option.defname.contains(char::is_uppercase))
        {
            let message = format!("unrecognized parameter \"{}\"", option.defname);
            return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
        }
        let name = match option.defnamespace.as_str() {
            "" => option.defname.clone(),
            namespace => format!("{namespace}.{}", option.defname),
        };
        all.push((name, word_of(option.arg.as_deref()).unwrap_or_else(|| "true".to_owned())));
    }
    Ok(all)
}

/// Parameters as the hints of a table or an index.
pub(super) fn on(of: u32, parameters: Vec<(String, String)>) -> impl Iterator<Item = Hint> {
    parameters.into_iter().map(move |(name, value)| Hint { of, column: 0, name, value })
}

/// The storage parameters of a new table.
pub(super) fn of_new_table(options: &[protobuf::Node]) -> Result<Vec<Hint>> {
    Ok(on(Hint::TABLE, parameters(options.iter().filter(|node| !is_phantom_option(node)), true)?)
        .collect())
}

/// Adds the hint of CREATE UNLOGGED TABLE, if the new table's name has that word.
pub(super) fn with_persistence(mut hints: Vec<Hint>, range: &protobuf::RangeVar) -> Vec<Hint> {
    if range.relpersistence == "u" {
        hints.extend(on(Hint::TABLE, vec![(Hint::UNLOGGED.to_owned(), String::new())]));
    }
    hints
}

/// Binds SET LOGGED or SET UNLOGGED, which change only sequences, and tables that store rows.
pub(super) fn persistence(
    context: &BindContext<'_>,
    table: &Table,
    is_unlogged: bool,
) -> Vec<Action> {
    if table.sequence.is_some() {
        let letter = if is_unlogged { "u" } else { "p" };
        return vec![Action::SetHint(
            HintTarget::Table,
            Hint::PERSISTENCE.to_owned(),
            Some(letter.to_owned()),
        )];
    }
    let catalog = context.catalog;
    let stores_rows = catalog.table(&table.schema, &table.name).is_some_and(|table| {
        table.view.is_none() && table.sequence.is_none() && table.partitioning.is_none()
    });
    let hint = Action::SetHint(
        HintTarget::Table,
        Hint::UNLOGGED.to_owned(),
        is_unlogged.then(String::new),
    );
    stores_rows.then_some(hint).into_iter().collect()
}

/// The word of an identity column's option, if that is LOGGED or UNLOGGED.
pub(super) fn persistence_word(option: &protobuf::Node) -> Option<&str> {
    let Node::DefElem(option) = option.node.as_ref()? else { return None };
    Some(&*option.defname).filter(|name| matches!(*name, "logged" | "unlogged"))
}

/// The step that applies LOGGED or UNLOGGED of ADD GENERATED .. AS IDENTITY to the new sequence. `actions`
/// are the command's actions.
pub(super) fn identity_step(
    command: &AlterTableCmd,
    table: &Table,
    actions: &[Action],
) -> Option<Step> {
    let [Action::AddIdentity { name, .. }] = actions else { return None };
    let Node::Constraint(identity) = node_of(command.def.as_deref())? else { return None };
    let word = identity.options.iter().find_map(persistence_word)?;
    Some(Step::of(format!("ALTER SEQUENCE {}.{} SET {word}", quoted(&table.schema), quoted(name))))
}

/// The steps that repeat SET LOGGED or SET UNLOGGED of a table on those of its sequences that were altered themselves.
pub(super) fn persistence_steps(
    context: &BindContext<'_>,
    table: &Table,
    actions: &[Action],
) -> Vec<Step> {
    let word = actions.iter().find_map(|action| match action {
        Action::SetHint(_, name, value)
            if name == Hint::UNLOGGED && value.is_some() != table.is_unlogged() =>
        {
            Some(if value.is_some() { "UNLOGGED" } else { "LOGGED" })
        }
        _ => None,
    });
    let Some(word) = word else { return Vec::new() };
    let dependents = context.catalog.dependent_tables([table.oid]).into_iter();
    let altered =
        dependents.filter(|table| table.hint((Hint::TABLE, 0), Hint::PERSISTENCE).is_some());
    altered
        .map(|table| {
            Step::of(format!("ALTER SEQUENCE {} SET {word}", super::inherit::name_of(table)))
        })
        .collect()
}

/// SET STATISTICS of an expression in an index, which is given by its number or its name.
pub(super) fn of_index_key(command: &AlterTableCmd, table: &Table, name: &str) -> Result<Action> {
    const TARGET_MAX: i32 = 10_000;
    let target =
        word_of(command.def.as_deref()).and_then(|word| word.parse().ok()).unwrap_or(-1_i32);
    if target < -1 {
        return Err(Error::new(
            sqlstate::INVALID_PARAMETER_VALUE,
            format!("statistics target {target} is too low"),
        ));
    }

    let index = table.indexes.iter().find(|index| index.name == name);
    let width = index.map_or(table.primary_key.len() + table.included_in_key().count(), |index| {
        index.keys.len() + index.included.len()
    });
    if usize::try_from(command.num).is_ok_and(|number| number > width) {
        let message =
            format!("column number {} of relation \"{name}\" does not exist", command.num);
        return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
    }
    let mut keys = (1..).zip(index.into_iter().flat_map(|index| index.as_declared(index.parts())));
    let found = keys.find(|(number, (_, expression))| {
        expression.is_some_and(|key| *number == command.num || key.name == command.name)
    });
    let (number, _) = found.ok_or_else(|| {
        Error::unsupported("SET STATISTICS of an index column that is no expression")
    })?;

    let value = (target >= 0).then(|| target.min(TARGET_MAX).to_string());
    Ok(Action::SetHint(
        HintTarget::Index(name.to_owned()),
        Hint::key_statistics(number.into()),
        value,
    ))
}

/// The action of `SET (..)` if it `has_values`, and of `RESET (..)` otherwise; none without options.
pub(super) fn actions<'a>(
    on: HintTarget,
    options: impl IntoIterator<Item = &'a protobuf::Node>,
    has_values: bool,
) -> Result<Vec<Action>> {
    let parameters = parameters(options, has_values)?;
    if parameters.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![Action::SetParameters { on, parameters, resets: !has_values }])
}

/// SET STATISTICS, SET STORAGE or SET COMPRESSION of a column.
pub(super) fn of_column(resolver: Resolver<'_>, command: &AlterTableCmd, table: &Table) -> Action {
    let ty =
        table.attnum(&command.name).and_then(|attnum| table.column(attnum)).map(|column| column.ty);
    Action::SetColumnHint {
        column: command.name.clone(),
        name: match command.subtype() {
            AlterTableType::AtSetStorage => Hint::STORAGE,
            AlterTableType::AtSetCompression => Hint::COMPRESSION,
            _ => Hint::STATISTICS,
        },
        word: word_of(command.def.as_deref()).unwrap_or_else(|| "default".to_owned()),
        fixed_type: ty.filter(|ty| ty.length() != -1).map(|ty| resolver.type_name(ty)),
    }
}

/// The hints from STORAGE and COMPRESSION in the definition of a column: their names and letters.
pub(super) fn of_definition(
    resolver: Resolver<'_>,
    definition: &protobuf::ColumnDef,
    ty: TypeId,
) -> Result<Vec<(&'static str, String)>> {
    let mut all = Vec::new();
    for (name, word) in
        [(Hint::STORAGE, &definition.storage_name), (Hint::COMPRESSION, &definition.compression)]
    {
        let (subject, limit) = match name {
            Hint::STORAGE => ("storage type", "can only have storage PLAIN"),
            _ => ("compression method", "does not support compression"),
        };
        let letter = match (name, word.as_str()) {
            (_, "" | "default") => continue,
            (Hint::STORAGE, "extended") => "x",
            (Hint::STORAGE, "plain" | "external" | "main")
            | (Hint::COMPRESSION, "pglz" | "lz4") => &word[..1],
            _ => {
                return Err(Error::new(
                    sqlstate::INVALID_PARAMETER_VALUE,
                    format!("invalid {subject} \"{word}\""),
                ));
            }
        };
        if ty.length() != -1 && word != "plain" {
            let message = format!("column data type {} {limit}", resolver.type_name(ty));
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        all.push((name, letter.to_owned()));
    }
    Ok(all)
}

/// Gives column `at` of a new table a STORAGE or COMPRESSION hint. The column's parents and its definition
/// must agree on the value.
pub(super) fn merge(table: &mut CreateTable, at: usize, name: &str, value: String) -> Result<()> {
    let column = u16::try_from(at + 1).expect("a table has few columns");
    match table.hints.iter().find(|hint| hint.column == column && hint.name == name) {
        None => table.hints.push(Hint { of: Hint::TABLE, column, name: name.to_owned(), value }),
        Some(existing) if existing.value == value => {}
        Some(_) => {
            let subject =
                if name == Hint::STORAGE { "storage parameter" } else { "compression method" };
            let message = format!("column \"{}\" has a {subject} conflict", table.columns[at].name);
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
    }
    Ok(())
}

/// Binds REPLICA IDENTITY.
pub(super) fn replica_identity(command: &AlterTableCmd) -> Action {
    let Some(Node::ReplicaIdentityStmt(identity)) = node_of(command.def.as_deref()) else {
        unreachable!("REPLICA IDENTITY has its clause")
    };
    let on = match identity.name.as_str() {
        "" => HintTarget::Table,
        index => HintTarget::Index(index.to_owned()),
    };
    Action::SetHint(on, Hint::REPLICA_IDENTITY.to_owned(), Some(identity.identity_type.clone()))
}
