//! `pg_timezone_names` and `pg_timezone_abbrevs`: the zones of the built-in tz database.

use phantom_base::Result;
use phantom_catalog::system::rows::Rows;
use phantom_types::{EvalContext, TimeZone, zone_abbreviations};

/// The offsets are those at the start of the reader's transaction.
pub fn pg_timezone_names(eval: &EvalContext, rows: &mut Rows) -> Result<()> {
    TimeZone::all().try_for_each(|zone| {
        let offset = zone.offset_at(eval.transaction_time);
        let offset_micros = i64::from(offset.seconds) * 1_000_000;
        rows.add(&[
            ("name", zone.name().into()),
            ("abbrev", (&offset.abbreviation).into()),
            ("utc_offset", offset_micros.into()),
            ("is_dst", offset.is_dst.into()),
        ])
    })
}

pub fn pg_timezone_abbrevs(eval: &EvalContext, rows: &mut Rows) -> Result<()> {
    zone_abbreviations(eval.transaction_time).try_for_each(|abbreviation| {
        rows.add(&[
            ("abbrev", (&abbreviation.abbreviation).into()),
            ("utc_offset", (i64::from(abbreviation.seconds) * 1_000_000).into()),
            ("is_dst", abbreviation.is_dst.into()),
        ])
    })
}
