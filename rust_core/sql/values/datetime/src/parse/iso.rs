//! The fast path for dates and timestamps in ISO form, which is how bulk loads mostly write them.

use super::OffsetSource;
use super::decode::{Decoded, OFFSET_HOURS_MAX};
use crate::calendar::{Civil, days_of_month};

/// Decodes `YYYY-MM-DD`, with ` HH:MM:SS` and `Z` or `+HH` or without. `None` for any other text.
pub(crate) fn decode_iso(text: &[u8]) -> Option<Decoded> {
    let number = |at: usize, digits: usize, allowed: std::ops::RangeInclusive<i32>| {
        let mut digits = text.get(at..at + digits)?.iter();
        let add = |sum: i32, digit: &u8| {
            digit.is_ascii_digit().then(|| sum * 10 + i32::from(digit - b'0'))
        };
        digits.try_fold(0, add).filter(|number| allowed.contains(number))
    };
    let [_, _, _, _, b'-', _, _, b'-', _, _, time @ ..] = text else { return None };
    let (year, month) = (number(0, 4, 1000..=9999)?, number(5, 2, 1..=12)?);
    let day = number(8, 2, 1..=days_of_month(year, month))?;
    let mut civil = Civil { year, month, day, ..Civil::default() };
    let zone = match time {
        [] => time,
        [b' ' | b'T', _, _, b':', _, _, b':', _, _, zone @ ..] => {
            (civil.hour, civil.minute) = (number(11, 2, 0..=23)?, number(14, 2, 0..=59)?);
            civil.second = number(17, 2, 0..=59)?;
            zone
        }
        _ => return None,
    };
    let place = match zone {
        [] => OffsetSource::Session,
        [b'Z'] => OffsetSource::Offset(0),
        [b'+', _, _] => OffsetSource::Offset(number(20, 2, 0..=OFFSET_HOURS_MAX)? * 3_600),
        [b'-', _, _] => OffsetSource::Offset(number(20, 2, 0..=OFFSET_HOURS_MAX)? * -3_600),
        _ => return None,
    };
    Some(Decoded { civil, offset_source: place, special: None })
}

#[cfg(test)]
mod tests {
    use super::super::DateContext;
    use super::super::decode::decode_fields;
    use super::*;
    use crate::{DateOrder, TimeZone};

    #[test]
    fn the_fast_path_agrees_with_the_general_one() {
        let (asked, zone) = (std::cell::Cell::new(false), TimeZone::utc());
        let today =
            DateContext { now: 0, has_used_now: &asked, zone: &zone, order: DateOrder::Dmy };
        let mut fast_count = 0;
        for date in ["2024-02-29", "2023-02-29", "1000-12-31", "0999-01-01", "2024-13-01"] {
            for time in ["", " 23:59:59", "T00:00:00", " 24:00:00", " 12:00:60", " 1x:00:00"] {
                for zone in ["", "Z", "+05", "-15", "+16", ".5"] {
                    let text = format!("{date}{time}{zone}");
                    let Some(fast) = decode_iso(text.as_bytes()) else { continue };
                    let general = decode_fields(&text, today).unwrap();
                    assert_eq!(format!("{fast:?}"), format!("{general:?}"), "{text}");
                    fast_count += 1;
                }
            }
        }
        assert_eq!(fast_count, 18);
    }
}
