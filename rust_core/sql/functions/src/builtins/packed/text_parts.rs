//! The functions that show the parser and the dictionaries of text search at work. A dictionary is
//! named by `text`, since the type `regdictionary` is absent.

use phantom_base::{Error, Result, sqlstate};
use phantom_text::config::{Config, Lexized};
use phantom_text::tokens;
use phantom_types::{Array, Batch, Datum, TypeId};

use super::text_search::configured;
use crate::Kernel;
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::lanes::{Kind, Text};
use crate::builtins::sets::{MaterializedRows, RowsFn};

const DEFAULT_PARSER: u32 = 3722;

/// The alias and the description of each kind of token, as clients of PostgreSQL see them.
const KINDS: [[&str; 2]; 23] = [
    ["asciiword", "Word, all ASCII"],
    ["word", "Word, all letters"],
    ["numword", "Word, letters and digits"],
    ["email", "Email address"],
    ["url", "URL"],
    ["host", "Host"],
    ["sfloat", "Scientific notation"],
    ["version", "Version number"],
    ["hword_numpart", "Hyphenated word part, letters and digits"],
    ["hword_part", "Hyphenated word part, all letters"],
    ["hword_asciipart", "Hyphenated word part, all ASCII"],
    ["blank", "Space symbols"],
    ["tag", "XML tag"],
    ["protocol", "Protocol head"],
    ["numhword", "Hyphenated word, letters and digits"],
    ["asciihword", "Hyphenated word, all ASCII"],
    ["hword", "Hyphenated word, all letters"],
    ["url_path", "URL path"],
    ["file", "File or path name"],
    ["float", "Decimal notation"],
    ["int", "Signed integer"],
    ["uint", "Unsigned integer"],
    ["entity", "XML entity"],
];

fn missing(kind: &str, name: &str) -> Error {
    Error::new(sqlstate::UNDEFINED_OBJECT, format!("text search {kind} \"{name}\" does not exist"))
}

fn check_parser(parser: &Datum) -> Result<()> {
    match (parser, parser.as_str()) {
        (Datum::Oid(DEFAULT_PARSER), _) | (_, Some("default" | "pg_catalog.default")) => Ok(()),
        (Datum::Oid(oid), _) => Err(missing("parser", &oid.to_string())),
        _ => Err(missing("parser", Text::of(parser))),
    }
}

fn dictionary_name(config: &Config) -> String {
    if config.name == "simple" { config.name.to_owned() } else { format!("{}_stem", config.name) }
}

fn array_of(text: Option<&str>) -> Datum {
    Datum::Array(Array::of(TypeId::TEXT_ARRAY, &text.map(Datum::text)).into())
}

fn lexemes(dictionary: &Config, word: &str) -> Result<Datum> {
    match dictionary.stem(word) {
        _ if word.is_empty() => Ok(array_of(None)),
        Lexized::Lexeme(lexeme) => Ok(array_of(Some(&lexeme))),
        Lexized::Stop => Ok(array_of(None)),
        Lexized::Ignored => {
            Err(Error::unsupported("looking up a word that is longer than a lexeme"))
        }
    }
}

const LEXIZE: Kernel = Kernel::scalar(|arguments, _| {
    let written = Text::of(&arguments[0]).to_ascii_lowercase();
    let name = written.trim_start_matches("pg_catalog.");
    match Config::named(name.trim_end_matches("_stem")) {
        Ok(config) if dictionary_name(config) == name => lexemes(config, Text::of(&arguments[1])),
        Err(error) if error.sqlstate == sqlstate::FEATURE_NOT_SUPPORTED => Err(error),
        _ => Err(missing("dictionary", &written)),
    }
});

const TOKEN_TYPE: RowsFn = |types, arguments, _| {
    check_parser(&arguments[0])?;
    let mut rows = Batch::with_types(types);
    for (number, [alias, description]) in (1..).zip(KINDS) {
        rows.push_row(&[Datum::Int4(number), Datum::text(alias), Datum::text(description)]);
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

/// `ts_parse(parser, text)`: the kind and the text of each token.
const PARSE: RowsFn = |types, arguments, cx| {
    check_parser(&arguments[0])?;
    let text = Text::of(&arguments[1]);
    cx.meter.afford(text.len() * 24)?;
    let mut rows = Batch::with_types(types);
    tokens::split(text, &cx.meter, |kind, token| {
        rows.push_row(&[Datum::Int4(kind as i32), Datum::text(token)]);
        Ok(())
    })?;
    Ok(MaterializedRows::of(rows.into_columns()))
};

const DEBUG: RowsFn = |types, arguments, cx| {
    let (config, rest) = configured(arguments, cx)?;
    let text = Text::of(&rest[0]);
    cx.meter.afford(text.len() * 512)?;
    let mut rows = Batch::with_types(types);
    tokens::split(text, &cx.meter, |kind, token| {
        let [alias, description] = KINDS[kind as usize - 1].map(Datum::text);
        let dictionary = config.dictionary(kind);
        let name = dictionary.map(dictionary_name);
        rows.push_row(&[
            alias,
            description,
            Datum::text(token),
            array_of(name.as_deref()),
            name.as_deref().map_or(Datum::Null, Datum::text),
            dictionary.map_or(Ok(Datum::Null), |config| lexemes(config, token))?,
        ]);
        Ok(())
    })?;
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    set_function("ts_parse(text, text)", PARSE),
    set_function("ts_parse(oid, text)", PARSE),
    set_function("ts_token_type(oid)", TOKEN_TYPE),
    set_function("ts_token_type(text)", TOKEN_TYPE),
    set_function("ts_debug(config regconfig, document text, OUT alias text, OUT description text, OUT token text, OUT dictionaries text[], OUT dictionary text, OUT lexemes text[]) -> record set stable", DEBUG).oid(6183),
    set_function("ts_debug(document text, OUT alias text, OUT description text, OUT token text, OUT dictionaries text[], OUT dictionary text, OUT lexemes text[]) -> record set stable", DEBUG).oid(6184),
    function("ts_lexize(text, text) -> text[]", LEXIZE).oid(3723),
];
