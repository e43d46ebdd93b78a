//! `suppress_redundant_updates_trigger`, `tsvector_update_trigger` and `tsvector_update_trigger_column`.

use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_statement::routine::Fields;
use phantom_types::{Datum, TypeId, format};

use super::{Pass, array, elements, invalid, text};
use crate::context::{Step, TriggerData};

const PROTOCOL_VIOLATED: SqlState = SqlState(*b"39P01");

/// Returns the row to store, if any.
pub(super) fn fire(
    pass: &mut Pass<'_, '_>,
    name: &str,
    trigger: &TriggerData,
    fields: &Fields,
) -> Step<Option<Vec<Datum>>> {
    let [_, timing, _, event, .., arguments] = &trigger.variables[..] else {
        unreachable!("a trigger has its variables")
    };
    let is_before = timing.as_str() == Some("BEFORE");
    let suppresses = name == "suppress_redundant_updates_trigger";
    let wanted = match (&trigger.old, &trigger.new) {
        (Some(old), Some(new)) if is_before && suppresses => {
            return Ok((!old.iter().map(image).eq(new.iter().map(image))).then(|| new.clone()));
        }
        (_, Some(new)) if is_before && !suppresses => {
            return with_vector(
                pass,
                name.ends_with("_column"),
                &elements(arguments),
                fields,
                new.clone(),
            )
            .map(Some);
        }
        _ if !suppresses => "before the insert or update of each row",
        _ if event.as_str() != Some("UPDATE") => "on update",
        _ if !is_before => "before update",
        _ => "for each row",
    };
    Err(Error::new(PROTOCOL_VIOLATED, format!("{name}: must be called {wanted}")).into())
}

/// The bytes of a value, which tell 1.0 from 1.00.
fn image(value: &Datum) -> Option<Vec<u8>> {
    (!value.is_null()).then(|| {
        let mut bytes = Vec::new();
        format::write_binary(value, &mut bytes);
        bytes
    })
}

/// Computes a row's `tsvector`. The arguments name its column, a configuration or the column of one, and the texts.
fn with_vector(
    pass: &mut Pass<'_, '_>,
    is_by_column: bool,
    arguments: &[Datum],
    fields: &Fields,
    mut row: Vec<Datum>,
) -> Step<Vec<Datum>> {
    let names: Vec<&str> = arguments.iter().filter_map(Datum::as_str).collect();
    let [target, config, _, ..] = names[..] else {
        return Err(Error::new(
            PROTOCOL_VIOLATED,
            "the trigger needs a tsvector column, a configuration and a text column",
        )
        .into());
    };
    let target = position(fields, target, "tsvector column", &[TypeId::TSVECTOR])?;
    let config = if is_by_column {
        let value = &row[position(fields, config, "configuration column", &[TypeId::REGCONFIG])?];
        if value.is_null() {
            let message = format!("configuration column \"{config}\" must not be null");
            return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message).into());
        }
        pass.cx.text_of(value)
    } else if config.contains('.') {
        config.to_owned()
    } else {
        return Err(invalid(format!(
            "text search configuration name \"{config}\" must be schema-qualified"
        ))
        .into());
    };

    let mut texts = Vec::new();
    for name in &names[2..] {
        let value = &row
            [position(fields, name, "column", &[TypeId::TEXT, TypeId::VARCHAR, TypeId::CITEXT])?];
        texts.extend((!value.is_null()).then(|| Datum::text(&pass.cx.text_of(value))));
    }
    row[target] = pass.value(
        "SELECT phantom.texts_to_tsvector($1::regconfig, $2)",
        &[text(&config), array(TypeId::TEXT_ARRAY, &texts)],
    )?;
    Ok(row)
}

/// The position of a column that must have one of some types.
fn position(fields: &Fields, name: &str, purpose: &str, types: &[TypeId]) -> Result<usize> {
    let Some(at) = fields.iter().position(|field| field.name == name) else {
        return Err(Error::new(
            sqlstate::UNDEFINED_COLUMN,
            format!("{purpose} \"{name}\" does not exist"),
        ));
    };
    if types.contains(&fields[at].ty) {
        return Ok(at);
    }
    let wanted = if let [only] = types { only.name() } else { "a character" };
    Err(Error::new(
        sqlstate::DATATYPE_MISMATCH,
        format!("column \"{name}\" is not of {wanted} type"),
    ))
}
