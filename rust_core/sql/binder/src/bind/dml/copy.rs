//! Binds COPY: its column list and options.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{Event, Table};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::words;
use phantom_settings::Encoding;
use phantom_statement::copy::{Copy, CopyEndpoint, CopyForm, CopyFormat, ForceOptions, Header};
use phantom_statement::dependencies::Dependencies;
use phantom_statement::needs::{Extent, Need};
use phantom_statement::{Body, input_settings, settings_read_by};
use phantom_types::{Right, TypeId, always_quoted};

use crate::bind::expr::location_of;
use crate::bind::query::citus_calls;
use crate::bind::query::from::table_or_view;
use crate::bind::stored::defaults::text_of;
use crate::bind::stored::row_scope;
use crate::bind::{BindContext, Binder, node_of, string_of, strings_of};

fn invalid(message: &str) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// The parsed options of COPY.
#[derive(Default)]
struct Options {
    format: Option<CopyFormat>,
    delimiter: Option<String>,
    null: Option<String>,
    header: Option<Header>,
    quote: Option<String>,
    escape: Option<String>,
    encoding: Option<Encoding>,
    has_freeze: bool,

    forced: ForceOptions,
}

/// Refuses options that do not fit the format or the direction.
fn check_direction(form: &CopyForm, is_from: bool) -> Result<()> {
    let refused = |message: String| Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    for (option, _) in form.forced.options() {
        let (words, is_of_input) =
            (option.to_lowercase().replace('_', " "), option != "FORCE_QUOTE");
        if form.format != CopyFormat::Csv {
            return refused(format!("COPY {words} available only in CSV mode"));
        }
        if is_of_input != is_from {
            return refused(format!(
                "COPY {words} only available using COPY {}",
                if is_of_input { "FROM" } else { "TO" }
            ));
        }
    }
    if form.header == Header::Match && !is_from {
        return refused("cannot use \"match\" with HEADER in COPY TO".to_owned());
    }
    Ok(())
}

/// Refuses a FORCE option that names a column which is not copied.
fn check_forced(forced: &ForceOptions, table: &Table, copied: &[(String, TypeId)]) -> Result<()> {
    for (option, names) in forced.options() {
        let Some(name) =
            names.iter().find(|name| copied.iter().all(|(copied_name, _)| copied_name != *name))
        else {
            continue;
        };
        return Err(if table.attnum(name).is_some() {
            let message = format!("{option} column \"{name}\" not referenced by COPY");
            Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message)
        } else {
            let message =
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        });
    }
    Ok(())
}

/// Refuses a `COPY` that names a file or a program on the server.
fn refuse_server_files(copy: &protobuf::CopyStmt) -> Result<()> {
    if copy.is_program || !copy.filename.is_empty() {
        let message = "must be superuser or have privileges of a role of the server's machine \
                       to COPY to or from a file or an external program";
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message).with_hint(
            "Anyone can COPY to stdout or from stdin. psql's \\copy command also works for \
             anyone.",
        ));
    }
    Ok(())
}

pub(crate) fn copy_statement(binder: &mut Binder<'_>, copy: &protobuf::CopyStmt) -> Result<Body> {
    refuse_server_files(copy)?;
    let form = copy_form(&binder.context, &copy.options)?;
    check_direction(&form, copy.is_from)?;
    let with = match (&copy.relation, node_of(copy.query.as_deref())) {
        (Some(range), _) => {
            let table = table_or_view(binder.resolver(), range)?;
            // Recreating or altering the table changes the columns that the same text means.
            binder.dependencies.relations.push(table.clone());
            check_copied(&binder.context, &mut binder.dependencies, &table, copy.is_from)?;
            let mut columns = Vec::with_capacity(table.columns.len());
            for name in &copy.attlist {
                let name = string_of(name).unwrap_or_default();
                let attnum = table.attnum(name).ok_or_else(|| {
                    let message =
                        format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
                    Error::new(sqlstate::UNDEFINED_COLUMN, message)
                })?;
                let ty = copied_type(table.column(attnum).expect("the column exists"))?;
                if columns.iter().any(|(listed_name, _)| listed_name == name) {
                    let message = format!("column \"{name}\" specified more than once");
                    return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
                }
                columns.push((name.to_owned(), ty));
            }
            if copy.attlist.is_empty() {
                let writable_columns = table.columns.iter().filter(|column| column.is_writable());
                columns.extend(writable_columns.map(|column| (column.name.clone(), column.ty)));
            }
            check_forced(&form.forced, &table, &columns)?;
            let name = (table.schema.clone(), table.name.clone());
            if copy.is_from {
                let texts = columns.iter().filter(|_| form.format != CopyFormat::Binary);
                let mut fixed_settings = Set::new();
                texts.for_each(|(_, ty)| {
                    add_input_settings(&binder.context, *ty, &mut fixed_settings);
                });
                let filter = node_of(copy.where_clause.as_deref());
                if let Some(filter) = filter {
                    fixed_settings
                        .extend(gate_settings(&copy_filter(binder, filter, &table, &columns)?));
                }
                let filter = filter.map(text_of).transpose()?;
                let need = Need {
                    object: table.oid,
                    rights: Right::Insert as u16,
                    any: false,
                    by: None,
                    is_named: true,
                    // The statements that insert the rows check their columns.
                    extent: Extent::AnyColumn,
                };
                CopyEndpoint::Table { name, columns, need, filter, fixed_settings }
            } else {
                let columns: Vec<_> = columns.iter().map(|(name, _)| always_quoted(name)).collect();
                let (columns, from) =
                    (columns.join(","), (always_quoted(&name.0), always_quoted(&name.1)));
                CopyEndpoint::Query(format!("SELECT {columns} FROM ONLY {}.{}", from.0, from.1))
            }
        }
        (None, query) => {
            CopyEndpoint::Query(query_text(query.expect("COPY has a table or a query"))?)
        }
    };
    Ok(Body::Copy(Arc::new(Copy { form, endpoint: with })))
}

/// The text of the query in `COPY (..) TO`.
fn query_text(query: &Node) -> Result<String> {
    let has_rows = match query {
        Node::SelectStmt(select) if select.into_clause.is_some() => {
            return Err(Error::unsupported("COPY (SELECT INTO)"));
        }
        Node::SelectStmt(select)
            if let Some((function, ..)) = citus_calls::distribution_call(select) =>
        {
            return Err(Error::unsupported(format!("COPY of {}", function.tag())));
        }
        Node::SelectStmt(_) => true,
        Node::InsertStmt(insert) => insert.returning_clause.is_some(),
        Node::UpdateStmt(update) => update.returning_clause.is_some(),
        Node::DeleteStmt(delete) => delete.returning_clause.is_some(),
        _ => return Err(Error::unsupported(format!("COPY of {}", words::of(Some(query))))),
    };
    if !has_rows {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "COPY query must have a RETURNING clause",
        ));
    }
    crate::bind::cursor::text_of(query)
}

/// Refuses the relations that PostgreSQL does not copy.
fn check_copied(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    table: &Table,
    is_from: bool,
) -> Result<()> {
    let (catalog, name) = (context.catalog, &table.name);
    let is_restricted =
        catalog.role(context.role).is_some_and(|role| catalog.is_restricted(table, role.oid));
    dependencies.follows_catalog |= table.security.is_enabled;
    let wrong =
        |what| Error::new(sqlstate::WRONG_OBJECT_TYPE, format!("cannot copy {what} \"{name}\""));
    let is_view = table.is_view() && table.oid >= phantom_types::FIRST_USER_OID;
    let hint = "Try the COPY (SELECT ...) TO variant.";
    Err(match is_from {
        true if table.is_materialized() => wrong("to materialized view"),
        true if is_view && table.has_trigger_instead_of(Event::Insert) => {
            Error::unsupported("COPY into a view")
        }
        true if is_view => wrong("to view"),
        false if is_view => wrong("from view").with_hint(hint),
        true if is_restricted => Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "COPY FROM not supported with row-level security",
        )
        .with_hint("Use INSERT statements instead."),
        false if table.is_materialized() => wrong("from materialized view").with_hint(hint),
        false if table.partitioning.is_some() => wrong("from partitioned table").with_hint(hint),
        _ => return Ok(()),
    })
}

/// Binds the WHERE of COPY FROM, which filters the rows before they get their defaults.
fn copy_filter(
    binder: &mut Binder<'_>,
    node: &Node,
    table: &Arc<Table>,
    copied: &[(String, TypeId)],
) -> Result<Expr> {
    let bound = row_scope::over_table(binder, table, |binder| {
        binder.condition(node, "WHERE", "COPY FROM WHERE conditions")
    })?;
    if bound.has_subquery() {
        let message = "cannot use subquery in COPY FROM WHERE condition";
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location_of(node), message));
    }
    let is_copied = |attnum| copied.iter().any(|(name, _)| table.attnum(name) == Some(attnum));
    if bound
        .any(&mut |node| matches!(node.kind, ExprKind::Column { attnum, .. } if !is_copied(attnum)))
    {
        return Err(
            binder.unsupported(location_of(node), "COPY .. WHERE on a column that is not copied")
        );
    }
    Ok(bound)
}

/// Adds the settings that may decide the value of a type's text. Those of a composite type are those of its fields.
fn add_input_settings(context: &BindContext<'_>, ty: TypeId, names: &mut Set<String>) {
    let element = ty.element().unwrap_or(ty);
    match context.catalog.user_type_by_oid(element.0).filter(|_| element.is_composite()) {
        Some(composite) => {
            composite
                .columns
                .iter()
                .for_each(|column| add_input_settings(context, column.ty, names));
        }
        None => names.extend(input_settings(ty).iter().map(|name| (*name).to_owned())),
    }
}

/// The settings that conditions without columns read. PhantomDB evaluates such a condition once for each
/// batch, and PostgreSQL once for each row.
fn gate_settings(condition: &Expr) -> Vec<String> {
    if let ExprKind::And(conditions) = &condition.kind {
        return conditions.iter().flat_map(gate_settings).collect();
    }
    let mut names = Vec::new();
    if !condition.reads_columns() {
        condition.any(&mut |node| {
            names.extend(settings_read_by(node));
            false
        });
    }
    names
}

fn copy_form(context: &BindContext<'_>, options: &[protobuf::Node]) -> Result<CopyForm> {
    let mut specified = Options::default();
    for option in options {
        let Some(Node::DefElem(option)) = node_of(Some(option)) else { continue };
        if !copy_option(context, option, &mut specified)? {
            let message = "conflicting or redundant options";
            return Err(context.error(sqlstate::SYNTAX_ERROR, option.location, message));
        }
    }

    // Reject options that the format does not have.
    let format = specified.format.unwrap_or(CopyFormat::Text);
    let is_csv = format == CopyFormat::Csv;
    if format == CopyFormat::Binary {
        let invalid_option = match &specified {
            Options { delimiter: Some(_), .. } => "DELIMITER",
            Options { null: Some(_), .. } => "NULL",
            Options { header: Some(Header::Present | Header::Match), .. } => "HEADER",
            _ => "",
        };
        if !invalid_option.is_empty() {
            let message = format!("cannot specify {invalid_option} in BINARY mode");
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
    }
    let single_byte = |text: Option<String>, default: u8, what: &str| match text.as_deref() {
        None => Ok(default),
        Some(text) => match text.as_bytes() {
            [byte] => Ok(*byte),
            _ => Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                format!("COPY {what} must be a single one-byte character"),
            )),
        },
    };
    if !is_csv && (specified.quote.is_some() || specified.escape.is_some()) {
        let what = if specified.quote.is_some() { "quote" } else { "escape" };
        let message = format!("COPY {what} available only in CSV mode");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }

    // Apply the format's defaults.
    let delimiter =
        single_byte(specified.delimiter, if is_csv { b',' } else { b'\t' }, "delimiter")?;
    let quote = single_byte(specified.quote, b'"', "quote")?;
    let escape = single_byte(specified.escape, quote, "escape")?;
    let null = specified.null.unwrap_or_else(|| if is_csv { "" } else { "\\N" }.to_owned());

    // Reject characters that would make the data ambiguous.
    if matches!(delimiter, b'\n' | b'\r') {
        return Err(invalid("COPY delimiter cannot be newline or carriage return"));
    }
    if null.contains(['\n', '\r']) {
        return Err(invalid("COPY null representation cannot use newline or carriage return"));
    }
    if is_csv && delimiter == quote {
        return Err(invalid("COPY delimiter and quote must be different"));
    }

    let (header, encoding, forced) =
        (specified.header.unwrap_or(Header::Absent), specified.encoding, specified.forced);
    Ok(CopyForm { format, delimiter, null, header, quote, escape, encoding, forced })
}

/// Records an option. Returns false if it is a duplicate.
fn copy_option(
    context: &BindContext<'_>,
    option: &protobuf::DefElem,
    specified: &mut Options,
) -> Result<bool> {
    if let Some(forced) = specified.forced.option_mut(&option.defname) {
        let names = match node_of(option.arg.as_deref()) {
            Some(Node::List(list)) => {
                strings_of(&list.items).into_iter().map(str::to_owned).collect()
            }
            Some(Node::AStar(_)) => Vec::new(),
            _ => {
                let message = format!(
                    "argument to option \"{}\" must be a list of column names",
                    option.defname
                );
                return Err(context.located(option.location, invalid(&message)));
            }
        };
        return Ok(forced.replace(names).is_none());
    }
    let text = match node_of(option.arg.as_deref()) {
        None => None,
        Some(Node::String(text)) => Some(text.sval.clone()),
        Some(Node::Boolean(value)) => Some(value.boolval.to_string()),
        Some(Node::Integer(value)) => Some(value.ival.to_string()),
        Some(other) => return Err(Error::unsupported(words::of(Some(other)))),
    };
    let given = text.clone().unwrap_or_default();
    Ok(match option.defname.as_str() {
        "format" => {
            let format = match given.as_str() {
                "text" => CopyFormat::Text,
                "csv" => CopyFormat::Csv,
                "binary" => CopyFormat::Binary,
                other => {
                    let message = format!("COPY format \"{other}\" not recognized");
                    let code = sqlstate::INVALID_PARAMETER_VALUE;
                    return Err(context.error(code, option.location, message));
                }
            };
            specified.format.replace(format).is_none()
        }
        "delimiter" => specified.delimiter.replace(given).is_none(),
        "null" => specified.null.replace(given).is_none(),
        "quote" => specified.quote.replace(given).is_none(),
        "escape" => specified.escape.replace(given).is_none(),
        "header" => {
            let header = match text.map(|text| text.to_lowercase()).as_deref() {
                None | Some("true" | "on" | "1") => Header::Present,
                Some("false" | "off" | "0") => Header::Absent,
                Some("match") => Header::Match,
                Some(_) => {
                    return Err(Error::new(
                        sqlstate::SYNTAX_ERROR,
                        "header requires a Boolean value or \"match\"",
                    ));
                }
            };
            specified.header.replace(header).is_none()
        }
        // FREEZE is accepted and ignored, since it has no visible effect here.
        "freeze" => !std::mem::replace(&mut specified.has_freeze, true),
        "encoding" => {
            let encoding = Encoding::named(&given).ok_or_else(|| {
                context
                    .unsupported(option.location, format!("COPY .. ENCODING '{given}'"))
                    .with_hint("Available encodings: UTF8, SQL_ASCII, LATIN1, WIN1252.")
            })?;
            specified.encoding.replace(encoding).is_none()
        }
        other => {
            let what = format!("COPY .. {}", other.to_uppercase());
            return Err(context.unsupported(option.location, what));
        }
    })
}

/// The type of a column that COPY names.
fn copied_type(column: &phantom_catalog::Column) -> Result<phantom_types::TypeId> {
    if column.generated.is_none() {
        return Ok(column.ty);
    }
    let message = format!("column \"{}\" is a generated column", column.name);
    Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message)
        .with_detail("Generated columns cannot be used in COPY."))
}
