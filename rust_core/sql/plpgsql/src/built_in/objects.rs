//! `pg_describe_object`, `pg_identify_object` and `pg_identify_object_as_address`.

use phantom_base::Error;
use phantom_catalog::system;
use phantom_types::{Datum, TypeId, is_temporary, quoted};

use super::{Pass, array, elements, invalid, oid, section};
use crate::context::Step;

const QUERIES: &str = include_str!("objects.sql");

/// The ways to name an object.
#[derive(Default)]
struct Names {
    kind: String,
    schema: Option<String>,
    /// Its name, if that is unique in its schema.
    name: Option<String>,
    /// The text that identifies it under any search path.
    identity: String,
    /// Its name for the session's search path.
    shown: String,
    description: String,
    /// The arrays that `pg_get_object_address` takes.
    path: Vec<String>,
    arguments: Vec<String>,
}

/// The row of one of the functions.
pub(super) fn call(
    pass: &mut Pass<'_, '_>,
    function: &str,
    class: u32,
    object: u32,
    column: i32,
) -> Step<Vec<Datum>> {
    let is_description = function == "pg_describe_object";
    if is_description && class == 0 && object == 0 {
        return Ok(vec![Datum::Null]);
    }
    let catalog = &system::relation(class)
        .ok_or_else(|| invalid(format!("unrecognized object class: {class}")))?
        .table
        .name;
    let found = names_of(pass, catalog, object, column)?;

    let optional =
        |name: Option<String>| name.map_or(Datum::Null, |name| Datum::text(&quoted(&name)));
    let list = |all: Vec<String>| {
        array(
            TypeId::TEXT_ARRAY,
            &all.iter().map(|element| Datum::text(element)).collect::<Vec<_>>(),
        )
        .1
    };
    Ok(match (found, function) {
        (found, _) if is_description => {
            vec![found.map_or(Datum::Null, |names| Datum::text(&names.description))]
        }
        (Some(names), "pg_identify_object") => vec![
            Datum::text(&names.kind),
            optional(names.schema),
            optional(names.name),
            Datum::text(&names.identity),
        ],
        (Some(names), _) => vec![Datum::text(&names.kind), list(names.path), list(names.arguments)],
        (None, _) => {
            let mut row = vec![Datum::Null; if function == "pg_identify_object" { 4 } else { 3 }];
            row[0] = Datum::text(&kind_of_missing(pass, catalog, object)?);
            row
        }
    })
}

fn kind_of_missing(pass: &mut Pass<'_, '_>, catalog: &str, object: u32) -> Step<String> {
    Ok(match catalog {
        "pg_class" => names_of(pass, catalog, object, 0)?
            .map_or("relation".to_owned(), |names| names.kind + " column"),
        "pg_proc" => "routine".to_owned(),
        "pg_constraint" => "constraint".to_owned(),
        // The other catalogs have one kind, which is the first literal of their query.
        _ => section(QUERIES, catalog)
            .and_then(|query| query.split('\'').nth(1))
            .unwrap_or_default()
            .to_owned(),
    })
}

fn names_of(
    pass: &mut Pass<'_, '_>,
    catalog: &str,
    object: u32,
    column: i32,
) -> Step<Option<Names>> {
    let query = section(QUERIES, catalog)
        .ok_or_else(|| Error::unsupported(format!("naming an object of {catalog}")))?;
    let Some(row) = pass.first_row(query, &[oid(object)])? else { return Ok(None) };
    let [Datum::Text(kind), Datum::Text(name), Datum::Oid(schema), is_visible, further @ ..] =
        &row[..]
    else {
        unreachable!("the queries begin with the same columns")
    };
    let schema = pass.cx.eval.format.names.schema_name(*schema);
    let plain = Names::plain(kind, schema, name, is_visible.as_bool() != Some(false));

    if catalog != "pg_class" || column == 0 {
        return completed(pass, plain, name, further);
    }
    let query =
        "SELECT attname::text FROM pg_catalog.pg_attribute WHERE attrelid = $1 AND attnum = $2";
    let name = pass.value(query, &[oid(object), (TypeId::INT4, Datum::Int4(column))])?;
    Ok(name.as_str().map(|column_name| plain.column(column_name)))
}

/// Applies the further values of an object's query to its plain names.
fn completed(
    pass: &mut Pass<'_, '_>,
    plain: Names,
    name: &str,
    further: &[Datum],
) -> Step<Option<Names>> {
    let kind = plain.kind.clone();
    Ok(match (kind.as_str(), further) {
        (_, [Datum::Text(identity), Datum::Text(description), path, Datum::Text(argument)]) => {
            Some(Names {
                name: None,
                identity: identity.to_string(),
                description: description.to_string(),
                path: elements(path).iter().filter_map(Datum::as_str).map(str::to_owned).collect(),
                arguments: vec![argument.to_string()],
                ..plain
            })
        }
        ("type", [Datum::Text(shown), Datum::Oid(element)]) => {
            names_of(pass, "pg_type", *element, 0)?
                .map(|element_names| plain.of_type(element_names.identity + "[]", shown))
        }
        ("type", [Datum::Text(shown), _]) => {
            // The types that the grammar names have no schema.
            let is_keyword = plain.path[0] == "pg_catalog" && **shown != quoted(name);
            let identity = if is_keyword { shown.to_string() } else { plain.identity.clone() };
            Some(plain.of_type(identity, shown))
        }
        (_, [types @ Datum::Array(_)]) => {
            let mut all = Vec::new();
            for ty in elements(types) {
                if let Datum::Oid(ty) = ty {
                    all.extend(names_of(pass, "pg_type", ty, 0)?);
                }
            }
            Some(plain.with_types(name, &all))
        }
        (_, &[Datum::Oid(table), Datum::Int4(column)]) => {
            names_of(pass, "pg_class", table, column)?.map(|column_names| Names {
                identity: format!("for {}", column_names.identity),
                description: format!("{kind} for {}", column_names.description),
                path: column_names.path,
                name: None,
                ..plain
            })
        }
        ("domain constraint", &[Datum::Oid(domain)]) => {
            names_of(pass, "pg_type", domain, 0)?.map(|parent| plain.part_of(name, parent))
        }
        (_, &[Datum::Oid(table)]) => {
            names_of(pass, "pg_class", table, 0)?.map(|parent| plain.part_of(name, parent))
        }
        (_, [Datum::Text(method)]) => Some(Names {
            identity: format!("{} USING {method}", plain.identity),
            description: format!("{} for access method {method}", plain.description),
            path: [vec![method.to_string()], plain.path].concat(),
            ..plain
        }),
        ("large object", _) => Some(Names { name: None, identity: name.to_string(), ..plain }),
        _ => Some(plain),
    })
}

impl Names {
    fn plain(kind: &str, schema: Option<String>, name: &str, is_visible: bool) -> Self {
        let place = schema.as_deref().map(|schema_name| {
            if is_temporary(schema_name) && is_visible { "pg_temp" } else { schema_name }
        });
        let path: Vec<_> = place.into_iter().chain([name]).map(str::to_owned).collect();
        let identity = path.iter().map(|part| quoted(part)).collect::<Vec<_>>().join(".");
        let shown = match schema {
            None => name.to_owned(),
            Some(_) if is_visible => quoted(name),
            Some(_) => identity.clone(),
        };
        Self {
            kind: kind.to_owned(),
            schema,
            name: Some(name.to_owned()),
            identity,
            description: format!("{kind} {shown}"),
            shown,
            path,
            ..Self::default()
        }
    }

    /// The names of a column of this relation.
    fn column(mut self, name: &str) -> Self {
        self.kind += " column";
        self.identity = format!("{}.{}", self.identity, quoted(name));
        self.description = format!("column {name} of {}", self.description);
        self.path.push(name.to_owned());
        self
    }

    fn of_type(self, identity: String, shown: &str) -> Self {
        Self {
            path: vec![identity.clone()],
            identity,
            shown: shown.to_owned(),
            description: format!("type {shown}"),
            ..self
        }
    }

    /// The names of a routine, an operator or a cast.
    fn with_types(mut self, name: &str, types: &[Self]) -> Self {
        let shown: Vec<_> = types.iter().map(|ty| ty.shown.as_str()).collect();
        self.arguments = types.iter().map(|ty| ty.identity.clone()).collect();
        self.name = None;
        match self.kind.as_str() {
            "cast" => {
                self.identity = format!("({})", self.arguments.join(" AS "));
                self.description = format!("cast from {}", shown.join(" to "));
                self.path = self.arguments.drain(..types.len().min(1)).collect();
            }
            "operator" => {
                let left = if types.len() == 1 { "NONE," } else { "" };
                self.identity =
                    format!("{}.{name}({left}{})", quoted(&self.path[0]), self.arguments.join(","));
                self.description = format!("operator {name}({left}{})", shown.join(","));
            }
            _ => {
                self.identity = format!("{}({})", self.identity, self.arguments.join(","));
                self.description = format!("function {}({})", self.shown, shown.join(","));
            }
        }
        self
    }

    /// The names of a constraint, trigger, policy or rule.
    fn part_of(mut self, name: &str, parent: Self) -> Self {
        self.name = None;
        self.identity = format!("{} on {}", quoted(name), parent.identity);
        self.path = parent.path;
        if parent.kind == "type" {
            self.description = format!("constraint {name}");
            self.arguments.push(name.to_owned());
        } else {
            self.description = format!(
                "{} {name} on {}",
                self.kind.trim_start_matches("table "),
                parent.description
            );
            self.path.push(name.to_owned());
        }
        self
    }
}
