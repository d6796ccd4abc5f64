//! Points on the earth, and distances between them.

use crate::options::{Options, excerpt};
use serde_json::Value;

/// The mean radius of the earth in metres, as in Lucene.
const RADIUS: f64 = 6_371_008.771_4;
const GEOHASH_DIGITS: &str = "0123456789bcdefghjkmnpqrstuvwxyz";
/// The number of steps into which each coordinate is divided for storage.
const STEPS: f64 = (1_u64 << 32) as f64;
/// Units and their lengths in metres. A name precedes its suffixes.
const UNITS: [(&str, f64); 18] = [
    ("nauticalmiles", 1852.0),
    ("millimeters", 0.001),
    ("centimeters", 0.01),
    ("kilometers", 1000.0),
    ("meters", 1.0),
    ("miles", 1609.344),
    ("yards", 0.9144),
    ("feet", 0.3048),
    ("inch", 0.0254),
    ("nmi", 1852.0),
    ("NM", 1852.0),
    ("km", 1000.0),
    ("cm", 0.01),
    ("mm", 0.001),
    ("mi", 1609.344),
    ("yd", 0.9144),
    ("ft", 0.3048),
    ("in", 0.0254),
];

/// A latitude and a longitude, in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// The latitude.
    pub lat: f64,
    /// The longitude.
    pub lon: f64,
}

impl Point {
    /// Parses `{"lat": 1, "lon": 2}`, `[2, 1]`, `"1,2"`, `"POINT (2 1)"`, a GeoJSON point or a geohash.
    pub fn read(value: &Value) -> Result<Point, String> {
        let coordinates = match value {
            Value::String(text) => return Point::parse(text),
            Value::Array(items) => match &items[..] {
                [lon, lat] | [lon, lat, _] => lat.as_f64().zip(lon.as_f64()),
                _ => None,
            },
            _ => {
                let options = Options::of("geo_point", value)?;
                if let Some(coordinates) = options.get("coordinates").filter(|list| list.is_array())
                {
                    options.choice("type", &[("point", ())])?;
                    return options.finish().and_then(|()| Point::read(coordinates));
                }
                let coordinates = options.number("lat")?.zip(options.number("lon")?);
                options.finish()?;
                coordinates
            }
        };
        coordinates
            .and_then(Point::checked)
            .ok_or_else(|| invalid(&value.to_string()))
    }

    /// Like [`read`](Self::read), for a string or the JSON of another form.
    pub fn parse(text: &str) -> Result<Point, String> {
        if text.starts_with(['{', '[']) {
            return Point::read(&text.parse().map_err(|_| invalid(text))?);
        }
        let pair = |first: Option<&str>, other: Option<&str>| {
            Some((first?.trim().parse().ok()?, other?.trim().parse().ok()?))
        };
        let coordinates = match text.to_ascii_uppercase().strip_prefix("POINT") {
            Some(rest) if rest.contains('(') => {
                let mut numbers = rest.trim_matches([' ', '(', ')']).split_whitespace();
                pair(numbers.next(), numbers.next()).map(|(lon, lat)| (lat, lon))
            }
            _ if text.contains(',') => {
                let mut numbers = text.split(',');
                pair(numbers.next(), numbers.next())
            }
            _ => geohash_corner(text),
        };
        coordinates
            .and_then(Point::checked)
            .ok_or_else(|| invalid(text))
    }

    /// Returns `None` if a coordinate is out of range.
    fn checked((lat, lon): (f64, f64)) -> Option<Point> {
        (lat.abs() <= 90.0 && lon.abs() <= 180.0).then_some(Point { lat, lon })
    }

    /// Returns the great-circle distance in metres.
    pub fn distance(self, other: Point) -> f64 {
        let haversine = |degrees: f64| (degrees.to_radians() / 2.0).sin().powi(2);
        let narrowing = self.lat.to_radians().cos() * other.lat.to_radians().cos();
        let sum = haversine(other.lat - self.lat) + narrowing * haversine(other.lon - self.lon);
        2.0 * RADIUS * sum.sqrt().min(1.0).asin()
    }

    /// Returns the point as an index stores it, which is accurate to about a centimetre.
    #[must_use]
    pub fn rounded(self) -> Point {
        Point::decode(self.encode())
    }

    pub(crate) fn encode(self) -> i64 {
        let step = |degrees: f64, span: f64| (degrees / (span / STEPS)).floor() as i32;
        i64::from(step(self.lat, 180.0)) << 32 | i64::from(step(self.lon, 360.0) as u32)
    }

    pub(crate) fn decode(code: i64) -> Point {
        Point {
            lat: (code >> 32) as f64 * (180.0 / STEPS),
            lon: f64::from(code as i32) * (360.0 / STEPS),
        }
    }
}

fn invalid(text: &str) -> String {
    format!(
        "[{}] is not a point with a latitude of -90 to 90 and a longitude of -180 to 180",
        excerpt(text)
    )
}

/// Returns the south-west corner of a geohash cell.
fn geohash_corner(hash: &str) -> Option<(f64, f64)> {
    let mut ranges: [(f64, f64); 2] = [(-180.0, 180.0), (-90.0, 90.0)];
    for (index, letter) in hash.chars().take(12).enumerate() {
        let digit = GEOHASH_DIGITS.find(letter)?;
        for bit in 0..5 {
            let (low, high) = &mut ranges[(5 * index + bit) % 2];
            let middle = low.midpoint(*high);
            *if digit >> (4 - bit) & 1 == 1 {
                low
            } else {
                high
            } = middle;
        }
    }
    (!hash.is_empty()).then_some((ranges[1].0, ranges[0].0))
}

/// Parses a distance such as `12km`, in metres. A number without a unit is in metres.
pub fn distance(text: &str) -> Result<f64, String> {
    let mut units = UNITS.iter().chain(&[("m", 1.0), ("", 1.0)]);
    let metres = units.find_map(|(unit, length)| {
        Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * length)
    });
    metres
        .filter(|metres| metres.is_finite() && *metres >= 0.0)
        .ok_or_else(|| {
            format!(
                "invalid distance [{}]: expected a value such as 500m, 12km or 3mi",
                excerpt(text)
            )
        })
}
