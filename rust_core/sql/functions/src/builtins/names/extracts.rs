//! The functions that only return facts from the extracts of PostgreSQL's catalogs.

use phantom_types::postgres::{FOREIGN_KEYS, SETTING_FLAGS};
use phantom_types::{Array, Batch, Datum, TypeId};

use crate::Kernel;
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::lanes::{Kind, Text};
use crate::builtins::sets::{MaterializedRows, RowsFn};

fn array_of<'a>(words: impl Iterator<Item = &'a str>) -> Datum {
    let words: Vec<Datum> = words.map(Datum::text).collect();
    Datum::Array(Array::of(TypeId::TEXT_ARRAY, &words).into())
}

const FLAGS: Kernel = Kernel::scalar(|arguments, _| {
    let flags = SETTING_FLAGS.lines().find_map(|line| {
        let mut words = line.split(' ');
        words.next()?.eq_ignore_ascii_case(Text::of(&arguments[0])).then(|| array_of(words))
    });
    Ok(flags.unwrap_or(Datum::Null))
});

/// The references between the system catalogs that exist here.
const REFERENCES: RowsFn = |types, _, cx| {
    let relation = |word: &str| {
        let oid = word.parse().ok()?;
        cx.format.names.relation_name(oid).map(|_| Datum::Registered(TypeId::REGCLASS, oid))
    };
    let row_of = |line: &str| {
        let mut words = line.split(' ');
        Some([
            relation(words.next()?)?,
            array_of(words.next()?.split(',')),
            relation(words.next()?)?,
            array_of(words.next()?.split(',')),
            Datum::Bool(words.next()? == "t"),
            Datum::Bool(words.next()? == "t"),
        ])
    };

    let mut rows = Batch::with_types(types);
    FOREIGN_KEYS.lines().filter_map(row_of).for_each(|row| rows.push_row(&row));
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("pg_settings_get_flags(text)", FLAGS),
    set_function("pg_get_catalog_foreign_keys()", REFERENCES).reads_catalog(),
];
