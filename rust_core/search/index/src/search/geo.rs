//! Points on the earth. A column stores one in 64 bits, with Lucene's precision of about a centimetre.

use serde::Deserialize;
use serde_json::Value;

/// The mean radius of the earth.
const RADIUS_M: f64 = 6_371_008.771_4;
/// The number of steps in each coordinate.
const STEPS: f64 = 4_294_967_296.0;
const GEOHASH_DIGITS: &str = "0123456789bcdefghjkmnpqrstuvwxyz";

/// A latitude and a longitude, in degrees.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub struct Point {
    /// North of the equator.
    pub lat: f64,
    /// East of Greenwich.
    pub lon: f64,
}

/// The area of a query.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Area {
    Circle {
        centre: Point,
        radius_m: f64,
    },
    /// It crosses the date line if `left` is greater than `right`.
    Box {
        top: f64,
        left: f64,
        bottom: f64,
        right: f64,
    },
}

impl Area {
    pub fn contains(self, point: Point) -> bool {
        match self {
            Self::Circle { centre, radius_m } => centre.distance_m(point) <= radius_m,
            Self::Box { top, left, bottom, right } => {
                let (is_east, is_west) = (point.lon >= left, point.lon <= right);
                (bottom..=top).contains(&point.lat)
                    && if left <= right { is_east && is_west } else { is_east || is_west }
            }
        }
    }
}

fn parse_geohash(text: &str) -> Option<Point> {
    let (mut corner, mut widths, mut axis) = ([-180.0, -90.0], [360.0, 180.0], 0);
    for digit in text.chars().take(12) {
        let bits = GEOHASH_DIGITS.find(digit)?;
        for bit in (0..5).rev() {
            widths[axis] /= 2.0;
            corner[axis] += if bits >> bit & 1 == 1 { widths[axis] } else { 0.0 };
            axis ^= 1;
        }
    }
    (!text.is_empty()).then_some(Point { lat: corner[1], lon: corner[0] })
}

fn parse_text(text: &str) -> Option<Point> {
    let number = |digits: &str| digits.trim().parse().ok();
    if let Some((lat, lon)) = text.split_once(',') {
        return Some(Point { lat: number(lat)?, lon: number(lon.split(',').next()?)? });
    }
    let Some((name, rest)) = text.split_once('(') else { return parse_geohash(text) };
    let mut numbers = rest.trim_end().strip_suffix(')')?.split_whitespace().map(number);
    let point = Point { lon: numbers.next()??, lat: numbers.next()?? };
    name.trim().eq_ignore_ascii_case("point").then_some(point)
}

impl Point {
    /// Reads `{"lat": .., "lon": ..}`, `[lon, lat]`, `"lat,lon"`, a geohash, or a point in WKT or `GeoJSON`.
    pub(super) fn read(value: &Value) -> Option<Self> {
        Self::read_unchecked(value)
            .filter(|point| point.lat.abs() <= 90.0 && point.lon.abs() <= 180.0)
    }

    /// Like `read`, but coordinates out of range continue over the poles and the date line.
    pub(super) fn read_wrapped(value: &Value) -> Option<Self> {
        let wrap = |degrees: f64| {
            if degrees.abs() <= 180.0 {
                degrees
            } else {
                180.0 - (180.0 - degrees).rem_euclid(360.0)
            }
        };
        let given = Self::read_unchecked(value)?;
        let (mut lat, mut lon) = (wrap(given.lat), given.lon);
        if lat.abs() > 90.0 {
            lat = 180.0_f64.copysign(lat) - lat;
            lon += 180.0;
        }
        Some(Self { lat, lon: wrap(lon) })
    }

    fn read_unchecked(value: &Value) -> Option<Self> {
        let number = |coordinate: &Value| {
            coordinate.as_f64().or_else(|| coordinate.as_str()?.trim().parse().ok())
        };
        let point = match value {
            Value::String(text) => parse_text(text)?,
            Value::Array(numbers) if (2..=3).contains(&numbers.len()) => {
                Self { lon: numbers[0].as_f64()?, lat: numbers[1].as_f64()? }
            }
            Value::Object(members) if members.len() == 2 => match members.get("type") {
                Some(name) if name.as_str()?.eq_ignore_ascii_case("point") => Self::read_unchecked(
                    members.get("coordinates").filter(|coordinates| coordinates.is_array())?,
                )?,
                _ => Self { lat: number(members.get("lat")?)?, lon: number(members.get("lon")?)? },
            },
            _ => return None,
        };
        (point.lat.is_finite() && point.lon.is_finite()).then_some(point)
    }

    /// Reads a point in any of its JSON forms.
    pub fn parse(json: &[u8]) -> Option<Self> {
        Self::read(&serde_json::from_slice(json).ok()?)
    }

    pub(super) fn encode(self) -> i64 {
        let steps = |degrees: f64, range: f64| (degrees / (range / STEPS)).floor() as i32;
        i64::from(steps(self.lat, 180.0)) << 32 | i64::from(steps(self.lon, 360.0).cast_unsigned())
    }

    pub(super) fn decode(bits: i64) -> Self {
        let (lat, lon) = (f64::from((bits >> 32) as i32), f64::from(bits as i32));
        Self { lat: lat * (180.0 / STEPS), lon: lon * (360.0 / STEPS) }
    }

    /// The distance on a sphere, by the haversine formula.
    pub(super) fn distance_m(self, other: Self) -> f64 {
        let haversine = |degrees: f64| (degrees.to_radians() / 2.0).sin().powi(2);
        let narrowing = self.lat.to_radians().cos() * other.lat.to_radians().cos();
        let sum = haversine(self.lat - other.lat) + narrowing * haversine(self.lon - other.lon);
        2.0 * RADIUS_M * sum.sqrt().min(1.0).asin()
    }
}
