use serde::{Deserialize, Serialize};
use std::fmt;

/// The type of a column. It is persisted in tables, so new variants must be added at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Type {
    /// True or false.
    Bool,
    /// A 16-bit integer.
    Int16,
    /// A 32-bit integer.
    Int32,
    /// A 64-bit integer.
    Int64,
    /// An exact decimal with this precision and scale.
    Decimal(u8, u8),
    /// A 32-bit floating-point number.
    Float32,
    /// A 64-bit floating-point number.
    Float64,
    /// UTF-8.
    Text,
    /// Arbitrary bytes.
    Bytes,
    /// A UUID, stored in its canonical text form.
    Uuid,
    /// JSON, stored verbatim.
    Json,
    /// Days since 1970.
    Date,
    /// Microseconds since midnight.
    Time,
    /// Microseconds since 1970, without a time zone.
    Timestamp,
    /// Microseconds since 1970 in UTC.
    TimestampTz,
    /// A [span of time](crate::time::Interval).
    Interval,
}

impl Type {
    /// The maximum precision of a decimal.
    pub const MAX_DIGITS: u8 = 38;
    /// The maximum precision of a decimal that is stored in 64 bits.
    pub const NARROW_DIGITS: u8 = 18;

    /// Returns whether this is an integer type.
    pub fn is_integer(self) -> bool {
        matches!(self, Type::Int16 | Type::Int32 | Type::Int64)
    }

    /// Returns whether this is a floating-point type.
    pub fn is_float(self) -> bool {
        matches!(self, Type::Float32 | Type::Float64)
    }

    /// Returns whether this is a numeric type.
    pub fn is_number(self) -> bool {
        self.is_float() || self.digits().is_some()
    }

    /// Returns whether this is a timestamp type, with or without a time zone.
    pub fn is_timestamp(self) -> bool {
        matches!(self, Type::Timestamp | Type::TimestampTz)
    }

    /// Returns whether values are stored as byte strings.
    pub fn is_string(self) -> bool {
        matches!(self, Type::Text | Type::Bytes | Type::Uuid | Type::Json)
    }

    /// Returns whether values need 128 bits.
    pub fn is_wide(self) -> bool {
        matches!(self, Type::Decimal(19.., _) | Type::Interval)
    }

    /// Returns the number of digits before and after the decimal point, for an exact numeric type.
    pub fn digits(self) -> Option<(u8, u8)> {
        match self {
            Type::Int16 => Some((5, 0)),
            Type::Int32 => Some((10, 0)),
            Type::Int64 => Some((19, 0)),
            Type::Decimal(precision, scale) => Some((precision - scale, scale)),
            _ => None,
        }
    }

    /// Returns the number of digits after the decimal point, or 0.
    pub fn scale(self) -> u8 {
        self.digits().map_or(0, |(_, scale)| scale)
    }

    /// Returns the decimal type with these digits before and after the point, capped at the maximum precision.
    pub fn decimal(integer_digits: u8, scale: u8) -> Type {
        Type::Decimal((integer_digits + scale).clamp(1, Type::MAX_DIGITS), scale)
    }

    /// Returns the type that can hold the values of both types.
    pub fn common(self, other: Type) -> Option<Type> {
        use Type::*;
        Some(match (self, other) {
            _ if self == other => self,
            _ if self.is_integer() && other.is_integer() => {
                if self.digits() > other.digits() {
                    self
                } else {
                    other
                }
            }
            _ if self.is_number() && other.is_number() => match self.digits().zip(other.digits()) {
                Some((one, two)) => Type::decimal(one.0.max(two.0), one.1.max(two.1)),
                None => Float64,
            },
            (Date, Timestamp) | (Timestamp, Date) => Timestamp,
            (Date | Timestamp, TimestampTz) | (TimestampTz, Date | Timestamp) => TimestampTz,
            (Text, Uuid | Json) | (Uuid | Json, Text) => Text,
            _ => return None,
        })
    }

    /// Returns whether every value of this type is also a value of `other`, with the same representation.
    pub(crate) fn is_within(self, other: Type) -> bool {
        match (self, other) {
            _ if self == other => true,
            (Type::Float32, Type::Float64) => true,
            (Type::Timestamp, Type::TimestampTz) | (Type::TimestampTz, Type::Timestamp) => true,
            (Type::Uuid | Type::Json, Type::Text) => true,
            _ => {
                self.widens_to(other)
                    && self.scale() == other.scale()
                    && self.is_wide() == other.is_wide()
            }
        }
    }

    /// Returns whether `other` can hold every value of this exact numeric type.
    pub(crate) fn widens_to(self, other: Type) -> bool {
        // An integer type cannot hold all numbers with its maximum digit count, so require one spare digit.
        let spare = u8::from(other.is_integer() && !self.is_integer());
        self.digits()
            .zip(other.digits())
            .is_some_and(|(one, two)| one.0 + spare <= two.0 && one.1 <= two.1)
    }

    /// Returns the value that represents `infinity`, for dates and timestamps. Its negation is `-infinity`.
    pub fn infinity(self) -> Option<i128> {
        match self {
            Type::Date => Some(i32::MAX.into()),
            Type::Timestamp | Type::TimestampTz => Some(i64::MAX.into()),
            _ => None,
        }
    }

    /// Returns whether this integer represents `infinity` or `-infinity`.
    pub fn is_infinite(self, number: i128) -> bool {
        self.infinity() == Some(number.saturating_abs())
    }

    /// Returns whether this integer is in range for the type.
    pub fn holds(self, number: i128) -> bool {
        use crate::time::{DAY, DAYS};
        match self {
            Type::Int16 => i16::try_from(number).is_ok(),
            Type::Int32 => i32::try_from(number).is_ok(),
            Type::Decimal(precision, _) => number.unsigned_abs() < power(precision) as u128,
            _ if self.is_infinite(number) => true,
            Type::Date => DAYS.contains(&number),
            Type::Time => (0..i128::from(DAY)).contains(&number),
            Type::Timestamp | Type::TimestampTz => {
                let day = i128::from(DAY);
                (DAYS.start() * day..(DAYS.end() + 1) * day).contains(&number)
            }
            Type::Interval => i64::try_from(number >> 32).is_ok(),
            _ => i64::try_from(number).is_ok(),
        }
    }

    /// Returns the OID and name of the type in PostgreSQL's catalogue.
    pub fn in_postgres(self) -> (u32, &'static str) {
        match self {
            Type::Bool => (16, "bool"),
            Type::Bytes => (17, "bytea"),
            Type::Int64 => (20, "int8"),
            Type::Int16 => (21, "int2"),
            Type::Int32 => (23, "int4"),
            Type::Text => (25, "text"),
            Type::Json => (114, "json"),
            Type::Float32 => (700, "float4"),
            Type::Float64 => (701, "float8"),
            Type::Date => (1082, "date"),
            Type::Time => (1083, "time"),
            Type::Timestamp => (1114, "timestamp"),
            Type::TimestampTz => (1184, "timestamptz"),
            Type::Interval => (1186, "interval"),
            Type::Decimal(..) => (1700, "numeric"),
            Type::Uuid => (2950, "uuid"),
        }
    }

    /// Returns the precision and scale of a decimal as a PostgreSQL type modifier, or -1.
    pub fn modifier(self) -> i32 {
        match self {
            Type::Decimal(precision, scale) => (i32::from(precision) << 16 | i32::from(scale)) + 4,
            _ => -1,
        }
    }

    /// The decimal type used when no precision is declared.
    pub const NUMERIC: Type = Type::Decimal(Type::MAX_DIGITS, 9);

    /// One type of each kind.
    pub const ALL: [Type; 16] = {
        use Type::*;
        [
            Bool,
            Bytes,
            Int64,
            Int16,
            Int32,
            Text,
            Json,
            Float32,
            Float64,
            Date,
            Time,
            Timestamp,
            TimestampTz,
            Interval,
            Type::NUMERIC,
            Uuid,
        ]
    };

    /// Returns the type with this PostgreSQL OID.
    pub fn of_oid(oid: u32) -> Option<Type> {
        Type::ALL.into_iter().find(|ty| ty.in_postgres().0 == oid)
    }
}

/// Returns 10 to the power of `exponent`, which must be at most 38.
pub(crate) fn power(exponent: u8) -> i128 {
    const POWERS: [i128; 39] = {
        let mut powers = [1; 39];
        let mut at = 1;
        while at < powers.len() {
            powers[at] = powers[at - 1] * 10;
            at += 1;
        }
        powers
    };
    POWERS[usize::from(exponent)]
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::Bool => "boolean",
            Type::Int16 => "smallint",
            Type::Int32 => "integer",
            Type::Int64 => "bigint",
            Type::Decimal(precision, scale) => return write!(f, "numeric({precision},{scale})"),
            Type::Float32 => "real",
            Type::Float64 => "double precision",
            Type::Time => "time without time zone",
            Type::Timestamp => "timestamp without time zone",
            Type::TimestampTz => "timestamp with time zone",
            other => other.in_postgres().1,
        })
    }
}

/// A column of a table or a query result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: Type,
    /// Whether values can be null.
    pub nullable: bool,
}

impl Field {
    /// Creates a nullable column.
    pub fn new(name: impl Into<String>, ty: Type) -> Field {
        Field {
            name: name.into(),
            ty,
            nullable: true,
        }
    }
}
