//! Users' functions and procedures in `pg_proc` and `pg_depend`, and their definitions.

use std::fmt::Write as _;

use phantom_base::Result;
use phantom_catalog::system::numbers::{
    CLASSES, CONSTRAINTS, DEFAULTS, ROUTINES, RULES, SCHEMAS, TRIGGERS, constraint_of, default_of,
};
use phantom_catalog::system::rows::{Cell, Rows, texts};
use phantom_catalog::{
    CatalogSnapshot, ColumnDefault, Declared, Language, Mode, Parameter, Routine, Table,
};
use phantom_types::signature::Volatility;
use phantom_types::{
    CatalogView, RoutinePart, TEMPORARY, TypeId, is_temporary, quoted, stored_calls,
};

use super::selection::Selection;

/// The OID of `pg_language`.
const LANGUAGES: u32 = 2612;

/// The OID of PL/pgSQL's call handler in PostgreSQL. psql lists only the languages that have one.
pub(super) const CALL_HANDLER: u32 = 13_560;

/// The OID of a language.
fn language_oid(language: Language) -> u32 {
    match language {
        Language::Sql => 14,
        Language::PlPgSql => 13_563,
    }
}

pub fn pg_language(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    rows.add(&[("oid", 12.into()), ("lanname", "internal".into())])?;
    [Language::Sql, Language::PlPgSql].into_iter().try_for_each(|language| {
        rows.add(&[
            ("oid", language_oid(language).into()),
            ("lanname", language.name().into()),
            ("lanispl", (language == Language::PlPgSql).into()),
            ("lanplcallfoid", if language == Language::PlPgSql { CALL_HANDLER } else { 0 }.into()),
            ("lanpltrusted", true.into()),
        ])
    })
}

fn oids<'p>(parameters: impl Iterator<Item = &'p Parameter>) -> Cell<'static> {
    Cell::Numbers(parameters.map(|parameter| parameter.declared.shown_oid().into()).collect())
}

fn number(hint: Option<&String>) -> Option<f32> {
    hint?.parse().ok()
}

/// The element type of a routine's variadic parameter; 0 if it has none.
fn variadic_element(routine: &Routine) -> u32 {
    let variadic = routine.parameters.iter().find(|parameter| parameter.mode == Mode::Variadic);
    match variadic.map(|parameter| TypeId(parameter.declared.oid())) {
        Some(TypeId::ANYARRAY) => TypeId::ANYELEMENT.0,
        Some(TypeId::ANYCOMPATIBLEARRAY) => TypeId::ANYCOMPATIBLE.0,
        other => other.and_then(TypeId::element).map_or(0, TypeId::shown_oid),
    }
}

/// Adds a routine to `pg_proc`.
pub(super) fn add_routine(
    catalog: &CatalogSnapshot,
    routine: &Routine,
    rows: &mut Rows,
) -> Result<()> {
    let (hints, parameters) = (&routine.hints, &routine.parameters);
    let defaults: Vec<&str> =
        parameters.iter().filter_map(|parameter| parameter.default.as_deref()).collect();
    let all_defaults = (!defaults.is_empty()).then(|| defaults.join(", "));
    let settings: Vec<String> =
        routine.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let (rights, usual_rows) =
        (routine.access.shown(catalog), if routine.returns_set { 1000.0 } else { 0.0 });

    let mut values = vec![
        ("oid", routine.oid.into()),
        ("proname", (&routine.name).into()),
        ("pronamespace", catalog.schema_oid(&routine.schema).unwrap_or_default().into()),
        ("proowner", routine.access.owner.into()),
        ("prolang", language_oid(routine.language).into()),
        ("procost", number(hints.cost.as_ref()).unwrap_or(100.0).into()),
        ("prorows", number(hints.rows.as_ref()).unwrap_or(usual_rows).into()),
        ("provariadic", variadic_element(routine).into()),
        ("prokind", routine.kind().into()),
        ("prosecdef", routine.is_security_definer.into()),
        ("proleakproof", hints.is_leakproof.into()),
        ("proisstrict", routine.is_strict.into()),
        ("proretset", routine.returns_set.into()),
        ("provolatile", routine.volatility_letter().into()),
        ("proparallel", hints.parallel.as_deref().unwrap_or("unsafe").into()),
        ("pronargs", routine.inputs().count().into()),
        ("pronargdefaults", defaults.len().into()),
        ("prorettype", routine.result.shown_oid().into()),
        ("proargtypes", oids(routine.inputs())),
        ("proargdefaults", all_defaults.as_ref().into()),
        ("prosrc", quoted_source(routine).into()),
        ("prosqlbody", routine.standard_body.as_ref().into()),
        ("proconfig", if settings.is_empty() { Cell::Null } else { texts(&settings) }),
        ("proacl", rights.as_deref().map_or(Cell::Null, texts)),
    ];

    // As in PostgreSQL, these arrays stay NULL if all modes are IN or no parameter has a name.
    if parameters.iter().any(|parameter| parameter.mode != Mode::In) {
        let modes = parameters.iter().map(|parameter| parameter.mode.letter());
        values.push(("proallargtypes", oids(parameters.iter())));
        values.push(("proargmodes", Cell::Texts(modes.collect())));
    }
    if parameters.iter().any(|parameter| parameter.name.is_some()) {
        let names =
            parameters.iter().map(|parameter| parameter.name.as_deref().unwrap_or_default());
        values.push(("proargnames", Cell::Texts(names.collect())));
    }
    rows.add(&values)
}

/// The body, if it was written as a string.
fn quoted_source(routine: &Routine) -> &str {
    if routine.standard_body.is_some() { "" } else { &routine.source }
}

/// The stored expressions of a table, each with the class and OID of its object.
fn expressions(table: &Table) -> Vec<((u32, u32), &str)> {
    let mut all = Vec::new();
    for (attnum, column) in (1..).zip(&table.columns).filter(|(_, column)| !column.is_dropped) {
        let text = match (&column.default, &column.generated) {
            (Some(ColumnDefault::Expression(text)), _) => text,
            (_, Some(formula)) => &formula.text,
            _ => continue,
        };
        all.push(((DEFAULTS, default_of(table.oid, attnum)), text.as_str()));
    }
    all.extend(table.checks.iter().map(|check| ((CONSTRAINTS, check.oid), &*check.condition)));
    for index in &table.indexes {
        all.extend(index.formulas().map(|formula| ((CLASSES, index.oid), &*formula.text)));
    }
    for trigger in &table.triggers {
        all.extend(
            trigger.when.iter().map(|condition| ((TRIGGERS, trigger.oid), &*condition.text)),
        );
    }
    all.extend(table.view.iter().map(|view| ((RULES, constraint_of(table.oid)), &*view.text)));
    all
}

/// Adds the dependencies of routines and triggers to `pg_depend`, and those of other objects on routines.
pub(super) fn add_dependencies(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let mut add = |of: (u32, u32), on: (u32, u32), kind: &str| {
        super::dependencies::add(rows, (of.0, of.1, 0), (on.0, on.1, 0), kind)
    };

    // A routine depends on its schema and its language.
    for routine in catalog.all_routines() {
        let own = (ROUTINES, routine.oid);
        add(own, (SCHEMAS, catalog.schema_oid(&routine.schema).unwrap_or_default()), "n")?;
        if routine.language == Language::PlPgSql {
            add(own, (LANGUAGES, language_oid(routine.language)), "n")?;
        }
    }

    // Triggers and stored expressions depend on the routines that they call.
    for table in
        catalog.tables().filter(|table| catalog.has_routines() || !table.triggers.is_empty())
    {
        for trigger in &table.triggers {
            if catalog.routine(trigger.function).is_some() {
                add((TRIGGERS, trigger.oid), (ROUTINES, trigger.function), "n")?;
            }
            add((TRIGGERS, trigger.oid), (CLASSES, table.oid), "a")?;
            let Some(constraint) = &trigger.constraint else { continue };
            add((CONSTRAINTS, constraint_of(trigger.oid)), (TRIGGERS, trigger.oid), "i")?;
            if constraint.referenced != 0 {
                add((TRIGGERS, trigger.oid), (CLASSES, constraint.referenced), "a")?;
            }
        }
        for (own, text) in expressions(table) {
            stored_calls(text)
                .into_iter()
                .try_for_each(|(_, oid)| add(own, (ROUTINES, oid), "n"))?;
        }
    }
    Ok(())
}

fn type_name(declared: Declared, names: &CatalogView) -> String {
    names.any_type_name(declared.shown_oid()).unwrap_or_else(|| "???".to_owned())
}

/// A routine's parameters, or the columns of its RETURNS TABLE.
fn parameter_list(routine: &Routine, part: RoutinePart, names: &CatalogView) -> String {
    let is_listed =
        |parameter: &&Parameter| (parameter.mode == Mode::Table) == (part == RoutinePart::Result);
    let shown = routine.parameters.iter().filter(is_listed).map(|parameter| {
        let mode = match parameter.mode {
            Mode::In if routine.is_procedure => "IN ",
            Mode::In | Mode::Table => "",
            Mode::Out => "OUT ",
            Mode::InOut => "INOUT ",
            Mode::Variadic => "VARIADIC ",
        };
        let name = parameter.name.as_ref().map_or_default(|name| quoted(name) + " ");
        let default = parameter.default.as_ref().filter(|_| part == RoutinePart::Parameters);
        let default = default.map(|text| format!(" DEFAULT {}", names.with_object_names(text)));
        format!(
            "{mode}{name}{}{}",
            type_name(parameter.declared, names),
            default.unwrap_or_default()
        )
    });
    shown.collect::<Vec<_>>().join(", ")
}

/// A function's RETURNS clause.
fn result(routine: &Routine, names: &CatalogView) -> Option<String> {
    let columns = parameter_list(routine, RoutinePart::Result, names);
    let set = if routine.returns_set { "SETOF " } else { "" };
    match columns.as_str() {
        _ if routine.is_procedure => None,
        "" => Some(format!("{set}{}", type_name(routine.result, names))),
        _ => Some(format!("TABLE({columns})")),
    }
}

/// A text as a string literal.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The value of a SET clause. The search path is a list of names, of which each becomes a literal.
fn setting_value(name: &str, value: &str) -> String {
    if name != "search_path" {
        return literal(value);
    }
    let mut is_quoted = false;
    let items = value.split(|letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    });
    let unquoted = |item: &str| match item.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'))
    {
        Some(name) => literal(&name.replace("\"\"", "\"")),
        None => literal(item),
    };
    items.map(str::trim).map(unquoted).collect::<Vec<_>>().join(", ")
}

/// The attributes that differ from their defaults, each after a blank.
fn attributes(routine: &Routine) -> String {
    let hints = &routine.hints;
    let parallel =
        hints.parallel.as_ref().map(|safety| format!(" PARALLEL {}", safety.to_uppercase()));
    let flags = [
        (routine.volatility == Volatility::Immutable, " IMMUTABLE"),
        (routine.volatility == Volatility::Stable, " STABLE"),
        (true, parallel.as_deref().unwrap_or_default()),
        (routine.is_strict, " STRICT"),
        (routine.is_security_definer, " SECURITY DEFINER"),
        (hints.is_leakproof, " LEAKPROOF"),
    ];
    let mut text: String = flags.into_iter().filter(|flag| flag.0).map(|flag| flag.1).collect();
    for (word, hint, usual) in [("COST", &hints.cost, "100"), ("ROWS", &hints.rows, "1000")] {
        if let Some(value) =
            number(hint.as_ref()).map(|number| number.to_string()).filter(|text| text != usual)
        {
            let _ = write!(text, " {word} {value}");
        }
    }
    text
}

/// The CREATE statement of a routine.
fn statement(catalog: &CatalogSnapshot, routine: &Routine, names: &CatalogView) -> String {
    let schema = if is_temporary(&routine.schema) { TEMPORARY } else { &routine.schema };
    let mut text = format!(
        "CREATE OR REPLACE {} {}.{}({})\n",
        routine.kind().to_uppercase(),
        quoted(schema),
        quoted(&routine.name),
        parameter_list(routine, RoutinePart::Parameters, names),
    );
    text.extend(result(routine, names).map(|result| format!(" RETURNS {result}\n")));
    let _ = writeln!(text, " LANGUAGE {}", routine.language.name());
    text.extend(Some(attributes(routine)).filter(|line| !line.is_empty()).map(|line| line + "\n"));
    for (name, value) in &routine.settings {
        let _ = writeln!(text, " SET {} TO {}", quoted(name), setting_value(name, value));
    }
    if let Some(body) = &routine.shown_body(catalog) {
        return text + body + "\n";
    }
    let mut quote = format!("${}", routine.kind());
    while routine.source.contains(&quote) {
        quote.push('x');
    }
    format!("{text}AS {quote}${}{quote}$\n", routine.source)
}

/// A part of a routine's definition.
pub(super) fn definition(
    catalog: &CatalogSnapshot,
    routine: &Routine,
    part: RoutinePart,
    names: &CatalogView,
) -> Option<String> {
    match part {
        RoutinePart::Whole => Some(statement(catalog, routine, names)),
        RoutinePart::Parameters | RoutinePart::Identity => {
            Some(parameter_list(routine, part, names))
        }
        RoutinePart::Result => result(routine, names),
        RoutinePart::StandardBody => routine.shown_body(catalog),
        RoutinePart::Default(number) => {
            let parameter =
                routine.parameters.get(usize::try_from(number).ok()?.checked_sub(1)?)?;
            parameter.default.as_ref().map(|text| names.with_object_names(text))
        }
    }
}
