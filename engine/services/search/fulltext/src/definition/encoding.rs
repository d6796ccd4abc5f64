//! Field types that are stored as a keyword or a number in a special encoding.

use super::error::ValueError;
use super::{
    Context, Field,
    field::{Encoding, real},
};
use crate::{
    Key,
    date::{Rounding, Zone},
    geo::Point,
    options::{Options, excerpt},
    part::layout,
};
use holdfast_lucene::{End, Leaf, Number, Occur, Query, Test};
use serde_json::Value;
use std::net::{IpAddr, Ipv6Addr};

/// The relation of a document's interval to that of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// They have a value in common.
    Intersects,
    /// The document's interval contains the query's.
    Contains,
    /// The document's interval is within the query's.
    Within,
}

/// The inclusive bounds of an interval, in an encoding that preserves order.
pub(crate) type Bounds = (u128, u128);

impl Relation {
    /// Tests an indexed interval.
    pub(crate) fn holds(self, term: &str, (from, to): Bounds) -> bool {
        parse_bounds(term).is_some_and(|(low, high)| match self {
            Relation::Intersects => low <= to && from <= high,
            Relation::Contains => low <= from && to <= high,
            Relation::Within => from <= low && high <= to,
        })
    }
}

fn hex(code: u128) -> String {
    let digit =
        |position: u32| char::from(b"0123456789abcdef"[(code >> (4 * position)) as usize & 15]);
    (0..32).rev().map(digit).collect()
}

pub(crate) fn parse_hex(text: &str) -> Option<u128> {
    u128::from_str_radix(text, 16).ok()
}

fn parse_bounds(term: &str) -> Option<Bounds> {
    let (low, high) = term.split_at_checked(32)?;
    parse_hex(low).zip(parse_hex(high))
}

fn address(text: &str) -> Result<u128, ValueError> {
    match text.parse() {
        Ok(IpAddr::V4(address)) => Ok(address.to_ipv6_mapped().into()),
        Ok(IpAddr::V6(address)) => Ok(address.into()),
        Err(_) => Err(ValueError::NotAddress {
            text: excerpt(text),
        }),
    }
}

/// Returns the first and last address of a network such as `10.0.0.0/8`, or of a single address. IPv4 addresses are
/// mapped into IPv6.
pub fn network(text: &str) -> Result<(Ipv6Addr, Ipv6Addr), String> {
    let (host, prefix) = text.split_once('/').unwrap_or((text, ""));
    let bits: u32 = if host.contains(':') { 128 } else { 32 };
    let free = match prefix.parse::<u32>() {
        _ if host == text => 0,
        Ok(prefix) if prefix <= bits => bits - prefix,
        _ => {
            return Err(format!(
                "[{}] is not a network such as 10.0.0.0/8",
                excerpt(text)
            ));
        }
    };
    let mask = u128::MAX.checked_shr(128 - free).unwrap_or(0);
    let code = address(host)?;
    Ok(((code & !mask).into(), (code | mask).into()))
}

fn network_bounds(text: &str) -> Result<Bounds, ValueError> {
    let (first, last) = network(text)?;
    Ok((first.into(), last.into()))
}

/// Converts two ends to inclusive bounds. Returns `None` if no value lies between them.
fn between(
    lower: &End,
    upper: &End,
    code: impl Fn(&str) -> Result<u128, ValueError>,
) -> Result<Option<Bounds>, ValueError> {
    let from = lower.text.as_deref().map(&code).transpose()?;
    let to = upper.text.as_deref().map(&code).transpose()?;
    let from = from.map_or(Some(0), |from| {
        from.checked_add((!lower.is_included).into())
    });
    let to = to.map_or(Some(u128::MAX), |to| {
        to.checked_sub((!upper.is_included).into())
    });
    Ok(from.zip(to).filter(|(from, to)| from <= to))
}

impl Field {
    /// Returns the encoding of the field's values.
    pub fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// Returns the type name used in mappings.
    pub fn type_name(&self) -> &'static str {
        self.encoded_type.unwrap_or(self.kind.name())
    }

    /// Returns whether the field's values can be compared with a value in a query.
    pub fn is_comparable(&self) -> bool {
        !matches!(
            self.encoding,
            Encoding::Point | Encoding::Binary | Encoding::Vector | Encoding::Nested
        )
    }

    /// Parses a value into the key under which it is sorted and grouped.
    pub fn key(&self, text: &str) -> Result<Key, String> {
        match self.encoding {
            _ if self.kind.is_numeric() => self.number(text).map(Key::from),
            Encoding::Ip => Ok(Key::Text(hex(address(text)?))),
            _ => Ok(Key::Text(text.to_owned())),
        }
    }

    /// Returns a key of this field as users write it. Dates and booleans stay numbers.
    pub fn decode(&self, key: &Key) -> Value {
        match (self.encoding, key) {
            (Encoding::Unsigned, Key::Whole(shifted)) => shifted.abs_diff(i64::MIN).into(),
            (Encoding::Ip, Key::Text(text)) => parse_hex(text)
                .map(|code| Ipv6Addr::from(code).to_canonical().to_string())
                .into(),
            (_, Key::Whole(integer)) => (*integer).into(),
            (_, Key::Real(real)) => (*real).into(),
            (_, Key::Text(text)) => text.as_str().into(),
            (_, Key::Missing) => Value::Null,
        }
    }

    /// Returns a key of this field as a number for calculations. Dates are in milliseconds.
    #[inline]
    pub fn measure(&self, key: &Key) -> Option<f64> {
        match (self.encoding, key) {
            (Encoding::Unsigned, Key::Whole(shifted)) => Some(shifted.abs_diff(i64::MIN) as f64),
            (Encoding::Nanos, Key::Whole(nanos)) => Some((nanos / 1_000_000) as f64),
            _ => key.number(),
        }
    }

    /// Parses a document's value for a numeric field with an encoding.
    pub(super) fn encoded_number(&self, text: &str) -> Result<Number, ValueError> {
        let out_of_range = |_| ValueError::OutOfRange {
            text: excerpt(text),
        };
        let integer = match self.encoding {
            Encoding::Unsigned => {
                let integer = text
                    .parse()
                    .or_else(|_| real(text).map(|number| number as i128))?;
                i64::MIN.wrapping_add_unsigned(integer.try_into().map_err(out_of_range)?)
            }
            Encoding::Nanos => {
                // This rejects date math.
                self.format.read(text, &Zone::UTC, Rounding::Down)?;
                let nanos = self
                    .format
                    .calculate_nanos(text, 0, &Zone::UTC, Rounding::Down)?;
                u64::try_from(nanos)
                    .and_then(i64::try_from)
                    .map_err(out_of_range)?
            }
            Encoding::Point => Point::parse(text)?.encode(),
            _ => 1,
        };
        Ok(Number::Whole(integer))
    }

    /// Returns the term for a document's value in a keyword field with an encoding.
    pub(super) fn encoded_term(&self, text: &str) -> Result<String, ValueError> {
        let Some(element) = &self.element else {
            return address(text).map(hex);
        };
        let bounds = match text.parse::<Value>() {
            Ok(value @ Value::Object(_)) => {
                let options = Options::of(&self.name, &value)?;
                let end = |exclusive, inclusive| {
                    options.either(exclusive, inclusive)?;
                    let beyond = options.text(exclusive)?;
                    Ok::<_, ValueError>(End {
                        is_included: beyond.is_none(),
                        text: beyond.or(options.text(inclusive)?),
                    })
                };
                let lower = end("gt", "gte")?;
                let upper = end("lt", "lte")?;
                options.finish()?;
                between(&lower, &upper, |text| match element.encoding {
                    Encoding::Ip => address(text),
                    _ => Ok(layout::code(element.number(text)?).into()),
                })?
            }
            _ if element.encoding == Encoding::Ip => Some(network_bounds(text)?),
            _ => return Err(ValueError::NotRange),
        };
        let (from, to) = bounds.ok_or(ValueError::ReversedRange)?;
        Ok(hex(from) + &hex(to))
    }

    /// Returns the bounds of a query on an address or range field, or `None` if no value lies between them.
    pub(crate) fn bounds(
        &self,
        lower: &End,
        upper: &End,
        context: &Context,
    ) -> Result<Option<Bounds>, ValueError> {
        let element = self.element.as_deref().unwrap_or(self);
        if element.encoding == Encoding::Ip {
            return between(lower, upper, address);
        }
        let widened = |end: &End, number, open| {
            end.text
                .as_ref()
                .map_or(open, |_| layout::code(number).into())
        };
        let numbers = element.range(lower, upper, context)?;
        Ok(numbers.map(|(from, to)| (widened(lower, from, 0), widened(upper, to, u128::MAX))))
    }

    /// Builds the query for a leaf in an address or range field. In a range field, [`Test::Range`] means intersection.
    pub(super) fn encoded_query(
        &self,
        leaf: &Leaf,
        context: &Context,
    ) -> Result<Query, ValueError> {
        let bounds = match leaf {
            Leaf::Words(text) | Leaf::Phrase(text, _) => {
                return self.encoded_any_of(std::slice::from_ref(text), context);
            }
            Leaf::Range(lower, upper) => self.bounds(lower, upper, context)?,
            _ => {
                return Err(self
                    .rejects("pattern queries require a text or keyword field")
                    .into());
            }
        };
        Ok(bounds.map_or(Query::Nothing, |bounds| self.test_bounds(bounds)))
    }

    pub(super) fn encoded_any_of(
        &self,
        values: &[String],
        context: &Context,
    ) -> Result<Query, ValueError> {
        let is_ip = self.element.as_deref().unwrap_or(self).encoding == Encoding::Ip;
        let mut terms = Vec::new();
        let mut queries = Vec::new();
        for text in values {
            let end = End {
                text: Some(text.clone()),
                is_included: true,
            };
            match if is_ip {
                Some(network_bounds(text)?)
            } else {
                self.bounds(&end, &end, context)?
            } {
                Some((from, to)) if from == to && self.encoding == Encoding::Ip => {
                    terms.push(hex(from))
                }
                bounds => queries.extend(bounds.map(|bounds| self.test_bounds(bounds))),
            }
        }
        queries.extend((!terms.is_empty()).then(|| self.test(Test::AnyOf(terms))));
        Ok(Query::joined(Occur::Should, queries)
            .map_or(Query::Nothing, |any| Query::Constant(Box::new(any))))
    }

    fn test_bounds(&self, (from, to): Bounds) -> Query {
        let [lower, upper] = [from, to].map(|code| End {
            text: Some(hex(code)),
            is_included: true,
        });
        self.test(Test::Range(lower, upper))
    }

    /// Returns the message for an operation that the field's type does not support.
    pub fn rejects(&self, requirement: &str) -> String {
        format!(
            "field [{}] is of type [{}], but {requirement}",
            self.name,
            self.type_name()
        )
    }
}
