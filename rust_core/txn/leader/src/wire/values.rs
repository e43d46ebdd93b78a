//! The CBOR encoding of session settings and errors inside messages.

use std::borrow::Cow;

use crate::cbor::{Out, Read, Written, counted, list};
use minicbor::Decoder;
use minicbor::data::Type;
use minicbor::decode::Error as DecodeError;
use phantom_base::sync::Arc;
use phantom_base::{Error, ErrorFields, Place, Severity, SqlState};
use phantom_catalog::{Database, Table};
use phantom_functions::catalog::built_in_view;
use phantom_types::vector::SearchSettings;
use phantom_types::{
    BytesOutput, DateOrder, DateOutput, EvalContext, IntervalOutput, Locales, SessionFormat,
    TextSettings, TimeZone,
};

/// Encodes a statement's times and settings. Those of vector searches matter only with `has_hnsw`.
pub fn write_eval(eval: &EvalContext, has_hnsw: bool, out: &mut Out<'_>) -> Written {
    let [output, order, interval] = style_codes(&eval.format);

    // Trailing defaults are omitted.
    // The last field that differs from its default determines the array's length.
    let (path, asker) = (eval.format.names.path(), eval.format.names.asker());
    let database = eval.format.names.database();
    let is_default =
        eval.format.text == TextSettings::default() && eval.format.locales == Locales::C;
    let text = Some(&*eval.format).filter(|it| it.quotes_all || !is_default);
    let hnsw = Some(eval.format.hnsw);
    let hnsw = hnsw.filter(|it| has_hnsw && *it != SearchSettings::default() || text.is_some());
    let has_database = database.is_some() || hnsw.is_some();
    let has_path = path.is_some() || asker.is_some() || has_database;
    let has_more = eval.format.bytea_output != BytesOutput::Hex || interval != 0 || has_path;
    out.array(if hnsw.is_some() {
        12 + u64::from(text.is_some())
    } else if database.is_some() {
        11
    } else if asker.is_some() {
        10
    } else if has_path {
        9
    } else if has_more {
        8
    } else {
        6
    })?;

    // Write the fields up to that one.
    out.i64(eval.transaction_time)?.i64(eval.statement_time)?.u8(output)?.u8(order)?;
    out.str(eval.format.time_zone.name())?.i32(eval.format.extra_float_digits)?;
    if has_more {
        out.u8(match eval.format.bytea_output {
            BytesOutput::Hex => 0,
            BytesOutput::Escape => 1,
        })?
        .u8(interval)?;
    }
    match path {
        Some(path) => {
            out.array(path.len() as u64)?;
            for schema in path.iter() {
                out.str(schema)?;
            }
        }
        None if has_path => drop(out.null()?),
        None => {}
    }
    match asker {
        Some(asker) => drop(out.u32(asker)?),
        None if has_database => drop(out.null()?),
        None => {}
    }
    if has_database {
        out.encode(database)?;
    }
    if let Some(SearchSettings { ef_search, max_scan_tuples, uses_index, .. }) = hnsw {
        out.encode((ef_search, max_scan_tuples, uses_index))?;
    }
    text.map_or(Ok(()), |text| write_text_settings(text, out))
}

/// The context that another node needs for a query over these tables. The format has no place for `ivfflat.probes`, so
/// probing all lists of one index turns off the query's vector indexes.
pub fn for_peer<'e>(eval: &'e EvalContext, tables: &[Arc<Table>]) -> Cow<'e, EvalContext> {
    let probes = eval.format.hnsw.probes;
    let mut sent = Cow::Borrowed(eval);
    if probes != SearchSettings::default().probes {
        let indexes = tables.iter().flat_map(|table| &table.indexes);
        let mut graphs = indexes.filter_map(|index| index.method.hnsw());
        let settings = &mut Arc::make_mut(&mut sent.to_mut().format).hnsw;
        settings.uses_index &= !graphs.any(|graph| graph.is_probed_whole(probes));
    }
    sent
}

/// The codes of the date style, the date order and the interval style.
fn style_codes(format: &SessionFormat) -> [u8; 3] {
    let output = match format.date_output {
        DateOutput::Iso => 0,
        DateOutput::Sql => 1,
        DateOutput::Postgres => 2,
        DateOutput::German => 3,
    };
    let order = match format.date_order {
        DateOrder::Mdy => 0,
        DateOrder::Dmy => 1,
        DateOrder::Ymd => 2,
    };
    let interval = match format.interval_output {
        IntervalOutput::Postgres => 0,
        IntervalOutput::PostgresVerbose => 1,
        IntervalOutput::SqlStandard => 2,
        IntervalOutput::Iso8601 => 3,
    };
    [output, order, interval]
}

/// Decodes the context in which a peer's statement is evaluated.
pub fn read_eval(input: &mut Decoder<'_>) -> Read<EvalContext> {
    let fields = counted(input)?;
    if ![6, 8, 9, 10, 11, 12, 13].contains(&fields) {
        return Err(DecodeError::message(format!("invalid settings with {fields} fields")));
    }

    // Every release sends these fields.
    let (transaction_time, statement_time) = (input.i64()?, input.i64()?);
    let date_output = match input.u8()? {
        0 => DateOutput::Iso,
        1 => DateOutput::Sql,
        2 => DateOutput::Postgres,
        3 => DateOutput::German,
        other => return Err(DecodeError::message(format!("unknown date style {other}"))),
    };
    let date_order = match input.u8()? {
        0 => DateOrder::Mdy,
        1 => DateOrder::Dmy,
        2 => DateOrder::Ymd,
        other => return Err(DecodeError::message(format!("unknown date order {other}"))),
    };
    let zone = input.str()?;
    let time_zone = TimeZone::from_setting(zone)
        .ok_or_else(|| DecodeError::message(format!("unknown time zone {zone}")))?;
    let extra_float_digits = input.i32()?;

    // Later fields are optional, and have defaults.
    let bytea_output = match if fields > 6 { input.u8()? } else { 0 } {
        0 => BytesOutput::Hex,
        1 => BytesOutput::Escape,
        other => return Err(DecodeError::message(format!("unknown bytea output {other}"))),
    };
    let interval_output = match if fields > 6 { input.u8()? } else { 0 } {
        0 => IntervalOutput::Postgres,
        1 => IntervalOutput::PostgresVerbose,
        2 => IntervalOutput::SqlStandard,
        3 => IntervalOutput::Iso8601,
        other => return Err(DecodeError::message(format!("unknown interval style {other}"))),
    };
    let has_path = fields > 8 && input.datatype()? != Type::Null;
    let path = if has_path {
        Some(list(input, |input| Ok(input.str()?.to_owned()))?.into())
    } else {
        None
    };
    if fields > 8 && path.is_none() {
        input.null()?;
    }
    let asker = if fields > 9 { input.decode()? } else { None };
    let database = if fields > 10 { input.decode()? } else { None };
    let hnsw = if fields > 11 { read_hnsw(input)? } else { SearchSettings::default() };
    let others = if fields > 12 { read_text_settings(input)? } else { OtherSettings::default() };

    Ok(EvalContext {
        transaction_time,
        statement_time,
        format: Arc::new(SessionFormat {
            date_output,
            date_order,
            time_zone,
            extra_float_digits,
            interval_output,
            bytea_output,
            quotes_all: others.quotes_all,
            locales: others.locales,
            hnsw,
            text: others.text,
            names: built_in_view().along(path).asked_by(asker).in_database(database),
        }),
        // For any other database, the leader fills in the name from its catalog.
        database: Database::first_name(),
        server_version: phantom_settings::version_text(),
        meter: phantom_memory::Meter::default(),
        draws: phantom_types::VolatileState::default(),
    })
}

/// The form of `TextSettings` between nodes.
#[derive(minicbor::Encode, minicbor::Decode)]
struct SentTextSettings {
    #[n(0)]
    thresholds: [f64; 3],
    #[n(1)]
    config: u32,
    /// `quote_all_identifiers`, if it is on.
    #[n(2)]
    quotes_all: Option<bool>,
    /// The fields of `Locales`, unless they are those of C.
    #[n(3)]
    locales: Option<(bool, bool, Option<char>)>,
}

/// The decoded form of `SentTextSettings`.
#[derive(Debug, Default, PartialEq)]
struct OtherSettings {
    text: TextSettings,
    quotes_all: bool,
    locales: Locales,
}

fn write_text_settings(format: &SessionFormat, out: &mut Out<'_>) -> Written {
    let TextSettings { thresholds, config } = format.text;
    let quotes_all = format.quotes_all.then_some(true);
    let locales = Some(format.locales)
        .filter(|it| *it != Locales::C)
        .map(|it| (it.has_c_separators, it.has_english_names, it.currency));
    out.encode(SentTextSettings { thresholds, config, quotes_all, locales }).map(drop)
}

fn read_text_settings(input: &mut Decoder<'_>) -> Read<OtherSettings> {
    let SentTextSettings { thresholds, config, quotes_all, locales } = input.decode()?;
    let locales = locales.map_or(Locales::C, |(has_c_separators, has_english_names, currency)| {
        Locales { has_c_separators, has_english_names, currency }
    });
    Ok(OtherSettings {
        text: TextSettings { thresholds, config },
        quotes_all: quotes_all == Some(true),
        locales,
    })
}

fn read_hnsw(input: &mut Decoder<'_>) -> Read<SearchSettings> {
    let (ef_search, max_scan_tuples, uses_index) = input.decode()?;
    Ok(SearchSettings { ef_search, max_scan_tuples, uses_index, ..SearchSettings::default() })
}

/// Marks a refusal between nodes. It stands in the place of the routine's name, where every release accepts any text.
const REFUSAL_ROUTINE: &str = "phantom_refusal";

/// Encodes an error for a peer.
pub fn write_error(error: &Error, out: &mut Out<'_>) -> Written {
    let severity = match error.severity {
        Severity::Notice => 0,
        Severity::Warning => 1,
        Severity::Error => 2,
        Severity::Fatal => 3,
        Severity::Info => 4,
    };
    // Only the context of a PL/pgSQL function is sent. The location is omitted if there is neither.
    let has_context = error.context.starts_with("PL/pgSQL function");
    let has_place = has_context || !error.place.file.is_empty();
    out.array(if has_place { 14 + u64::from(has_context) } else { 11 })?
        .u8(severity)?
        .str(error.sqlstate.as_str())?
        .str(&error.message)?;
    out.str(&error.detail)?.str(&error.hint)?.u32(error.position)?.str(&error.schema)?;
    out.str(&error.table)?.str(&error.column)?.str(&error.data_type)?;
    out.str(&error.constraint)?;
    if has_place {
        let routine = if error.is_refusal { REFUSAL_ROUTINE } else { &*error.place.routine };
        out.str(&error.place.file)?.u32(error.place.line)?.str(routine)?;
    }
    if has_context {
        out.str(&error.context)?;
    }
    Ok(())
}

/// Decodes a peer's error.
pub fn read_error(input: &mut Decoder<'_>) -> Read<Error> {
    // The source location is optional.
    let (has_place, has_context) = match counted(input)? {
        11 => (false, false),
        14 => (true, false),
        15 => (true, true),
        found => return Err(DecodeError::message(format!("invalid error with {found} fields"))),
    };
    let severity = match input.u8()? {
        0 => Severity::Notice,
        1 => Severity::Warning,
        2 => Severity::Error,
        3 => Severity::Fatal,
        4 => Severity::Info,
        other => return Err(DecodeError::message(format!("severity {other}"))),
    };
    let code = input.str()?;
    let sqlstate =
        SqlState::parse(code).ok_or_else(|| DecodeError::message(format!("SQLSTATE {code}")))?;
    let mut fields = ErrorFields {
        severity,
        sqlstate,
        message: input.str()?.to_owned(),
        detail: input.str()?.to_owned(),
        hint: input.str()?.to_owned(),

        position: input.u32()?,
        schema: input.str()?.to_owned(),
        table: input.str()?.to_owned(),
        column: input.str()?.to_owned(),
        data_type: input.str()?.to_owned(),
        constraint: input.str()?.to_owned(),
        place: if has_place { read_place(input)? } else { Place::default() },
        context: if has_context { input.str()?.to_owned() } else { String::new() },
        is_refusal: false,
    };
    if fields.place.routine == REFUSAL_ROUTINE {
        fields.is_refusal = true;
        fields.place.routine = "".into();
    }
    Ok(Error::from_fields(fields))
}

fn read_place(input: &mut Decoder<'_>) -> Read<Place> {
    let file = input.str()?.to_owned().into();
    Ok(Place { file, line: input.u32()?, routine: input.str()?.to_owned().into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_stays_one_in_the_format_of_other_errors() {
        for error in [Error::unsupported("it"), Error::internal("it")] {
            let mut bytes = Vec::new();
            write_error(&error, &mut minicbor::Encoder::new(&mut bytes)).unwrap();
            assert_eq!(Decoder::new(&bytes).array().unwrap(), Some(14));
            assert_eq!(read_error(&mut Decoder::new(&bytes)).unwrap(), error);
        }
    }

    #[test]
    fn text_settings_keep_their_bytes() {
        let settings = TextSettings { thresholds: [0.5; 3], config: 7 };
        let mut bytes = Vec::new();
        let format =
            SessionFormat { text: settings, ..phantom_functions::catalog::default_format() };
        write_text_settings(&format, &mut Out::new(&mut bytes)).unwrap();
        let halves = b"\xfb\x3f\xe0\0\0\0\0\0\0".repeat(3);
        assert_eq!(bytes, [&b"\x82\x83"[..], &halves, b"\x07"].concat());
        assert_eq!(
            read_text_settings(&mut Decoder::new(&bytes)).unwrap(),
            OtherSettings { text: settings, ..OtherSettings::default() }
        );
    }
}
