//! The catalogs of text search. All configurations use the default parser, and each has one dictionary.

use phantom_base::Result;
use phantom_catalog::system::rows::Rows;
use phantom_text::config::CONFIGS as TEXT_CONFIGS;

use super::functions::oid_of;

const PARSER: u32 = 3722;
const SIMPLE_TEMPLATE: u32 = 3727;
const SNOWBALL_TEMPLATE: u32 = 13_150;
const SIMPLE_DICTIONARY: u32 = 3765;

/// The token types of words, and of hyphenated words and their parts, that have only ASCII letters.
const ASCII_WORDS: &[i32] = &[1, 11, 16];
/// The same with other letters.
const OTHER_WORDS: &[i32] = &[2, 10, 17];
/// The token types that are indexed but never stemmed, such as numbers and addresses.
const UNSTEMMED: &[i32] = &[3, 4, 5, 6, 7, 8, 9, 15, 18, 19, 20, 21, 22];

/// The OID of a configuration's dictionary. That of a stemmer directly precedes its configuration's.
fn dictionary_of(name: &str) -> u32 {
    let stemming = TEXT_CONFIGS.iter().find(|config| config.name == name && name != "simple");
    stemming.map_or(SIMPLE_DICTIONARY, |config| config.oid - 1)
}

pub fn pg_ts_config(rows: &mut Rows) -> Result<()> {
    TEXT_CONFIGS.iter().try_for_each(|config| {
        rows.add(&[
            ("oid", config.oid.into()),
            ("cfgname", config.name.into()),
            ("cfgparser", PARSER.into()),
        ])
    })
}

pub fn pg_ts_config_map(rows: &mut Rows) -> Result<()> {
    for config in &TEXT_CONFIGS {
        let of_ascii = if config.name == "russian" { "english" } else { config.name };
        for (tokens, language) in
            [(ASCII_WORDS, of_ascii), (OTHER_WORDS, config.name), (UNSTEMMED, "simple")]
        {
            for token in tokens {
                rows.add(&[
                    ("mapcfg", config.oid.into()),
                    ("maptokentype", (*token).into()),
                    ("mapseqno", 1.into()),
                    ("mapdict", dictionary_of(language).into()),
                ])?;
            }
        }
    }
    Ok(())
}

pub fn pg_ts_dict(rows: &mut Rows) -> Result<()> {
    rows.add(&[
        ("oid", SIMPLE_DICTIONARY.into()),
        ("dictname", "simple".into()),
        ("dicttemplate", SIMPLE_TEMPLATE.into()),
    ])?;
    TEXT_CONFIGS.iter().filter(|config| config.name != "simple").try_for_each(|config| {
        let language = config.name;
        let mut options = vec![format!("language = '{language}'")];
        options.extend(config.has_stop_words().then(|| format!("stopwords = '{language}'")));
        rows.add(&[
            ("oid", dictionary_of(language).into()),
            ("dictname", (&format!("{language}_stem")).into()),
            ("dicttemplate", SNOWBALL_TEMPLATE.into()),
            ("dictinitoption", (&options.join(", ")).into()),
        ])
    })
}

pub fn pg_ts_parser(rows: &mut Rows) -> Result<()> {
    rows.add(&[
        ("oid", PARSER.into()),
        ("prsname", "default".into()),
        ("prsstart", oid_of("prsd_start").into()),
        ("prstoken", oid_of("prsd_nexttoken").into()),
        ("prsend", oid_of("prsd_end").into()),
        ("prsheadline", oid_of("prsd_headline").into()),
        ("prslextype", oid_of("prsd_lextype").into()),
    ])
}

pub fn pg_ts_template(rows: &mut Rows) -> Result<()> {
    for (oid, name) in [(SIMPLE_TEMPLATE, "simple"), (SNOWBALL_TEMPLATE, "snowball")] {
        rows.add(&[
            ("oid", oid.into()),
            ("tmplname", name.into()),
            ("tmplinit", oid_of(&format!("d{name}_init")).into()),
            ("tmpllexize", oid_of(&format!("d{name}_lexize")).into()),
        ])?;
    }
    Ok(())
}
