//! SQL types that share the representation of a [`Type`], such as arrays, `jsonb` and `varchar(n)`.

use crate::{
    Array, Builder, SessionZone, Type, Value, numeric::without_zeros, scale::untagged,
    time::Interval,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A refinement of a [`Type`]. It is persisted in tables, so new variants must be added at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subtype {
    /// The type itself.
    #[default]
    None,
    /// Text that holds a one-dimensional array of this type, in PostgreSQL's output format.
    Array(Type),
    /// Text that holds ClickHouse's `Map`, as an array of alternating keys and values.
    Map(Type, Type),
    /// JSON in the normal form of `jsonb`.
    Jsonb,
    /// Text with at most this many characters, or any number if it is 0.
    Varchar(u32),
    /// Text without trailing spaces, which is padded to this length for output.
    Char(u32),
    /// A `numeric(20,0)` that is ClickHouse's `UInt64`.
    UInt64,
    /// A `bigint` that identifies an object in PostgreSQL's catalogue.
    Oid,
    /// An OID that is shown as the name of a relation.
    RegClass,
    /// An OID that is shown as the name of a type.
    RegType,
    /// An OID that is shown as the name of a function.
    RegProc,
    /// An OID that is shown as the name of a schema.
    RegNamespace,
    /// An array of OIDs.
    OidArray,
    /// The catalogue's `int2vector`: an array whose first subscript is 0.
    Vector,
    /// An interval without days, such as `36 hours`.
    Hours,
    /// JSON that holds a row as an object.
    Record,
    /// A `bigint` that is an `integer` in PostgreSQL. Integer arithmetic always has 64 bits here, but the type of a sum,
    /// and so the result of dividing it, depends on the difference.
    Widened,
    /// JSON that holds an integer `x` of an array, and its position `n`: a row of `_pg_expandarray`.
    Expanded,
    /// Text that is a label of ClickHouse's `Enum`.
    Enum {
        /// Whether the labels sort as their numbers do.
        is_alphabetical: bool,
    },
    /// A `numeric` without a precision. Each value has its own scale, and a value with more decimal places than its
    /// representation is rejected. Data version 29 added it.
    Numeric,
}

impl Subtype {
    /// Returns whether values are object identifiers.
    pub fn is_oid(self) -> bool {
        self == Subtype::Oid || self.is_object_name()
    }

    /// Returns whether values are object identifiers that are shown as names.
    pub(crate) fn is_object_name(self) -> bool {
        use Subtype::*;
        matches!(self, RegClass | RegType | RegProc | RegNamespace)
    }

    /// Returns whether values consist of other values.
    pub fn is_composite(self) -> bool {
        use Subtype::*;
        matches!(self, Array(_) | OidArray | Vector | Map(..) | Record)
    }
}

/// A type with its refinement.
///
/// ```
/// use holdfast_sql::{SqlType, Type};
///
/// let integers = SqlType::from(Type::Int32).array();
/// assert_eq!((integers.to_string().as_str(), integers.oid()), ("integer[]", 1007));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlType {
    /// The representation.
    pub ty: Type,
    /// The refinement.
    pub subtype: Subtype,
}

impl From<Type> for SqlType {
    fn from(ty: Type) -> SqlType {
        ty.with(Subtype::None)
    }
}

impl Type {
    /// Refines the type.
    pub const fn with(self, subtype: Subtype) -> SqlType {
        SqlType { ty: self, subtype }
    }

    /// Returns the OID of an array of this type.
    fn array_oid(self) -> u32 {
        match self {
            Type::Bool => 1000,
            Type::Bytes => 1001,
            Type::Int16 => 1005,
            Type::Int32 => 1007,
            Type::Text => 1009,
            Type::Int64 => 1016,
            Type::Float32 => 1021,
            Type::Float64 => 1022,
            Type::Json => 199,
            Type::Timestamp => 1115,
            Type::Date => 1182,
            Type::Time => 1183,
            Type::TimestampTz => 1185,
            Type::Interval => 1187,
            Type::Decimal(..) => 1231,
            Type::Uuid => 2951,
        }
    }
}

impl SqlType {
    /// `jsonb`.
    pub const JSONB: SqlType = Type::Json.with(Subtype::Jsonb);
    /// `numeric` without a precision.
    pub const NUMERIC: SqlType = Type::NUMERIC.with(Subtype::Numeric);
    /// `oid`.
    pub const OID: SqlType = Type::Int64.with(Subtype::Oid);
    /// `regclass`.
    pub const REGCLASS: SqlType = Type::Int64.with(Subtype::RegClass);
    /// `text[]`.
    pub const TEXTS: SqlType = Type::Text.with(Subtype::Array(Type::Text));
    /// ClickHouse's `UInt64`.
    pub const UINT64: SqlType = Type::Decimal(20, 0).with(Subtype::UInt64);

    /// The refined types that PostgreSQL has, with their OIDs and internal names.
    const REFINED: [(SqlType, u32, &'static str); 9] = [
        (Type::Text.with(Subtype::Vector), 22, "int2vector"),
        (Type::Int64.with(Subtype::RegProc), 24, "regproc"),
        (SqlType::OID, 26, "oid"),
        (Type::Text.with(Subtype::Char(0)), 1042, "bpchar"),
        (Type::Text.with(Subtype::Varchar(0)), 1043, "varchar"),
        (SqlType::REGCLASS, 2205, "regclass"),
        (Type::Int64.with(Subtype::RegType), 2206, "regtype"),
        (SqlType::JSONB, 3802, "jsonb"),
        (
            Type::Int64.with(Subtype::RegNamespace),
            4089,
            "regnamespace",
        ),
    ];

    /// Returns one type for each OID.
    pub fn all() -> impl Iterator<Item = SqlType> {
        let plain = Type::ALL.into_iter().map(SqlType::from);
        let arrays = plain.clone().chain([SqlType::OID]).map(SqlType::array);
        plain
            .chain(SqlType::REFINED.map(|(ty, ..)| ty))
            .chain(arrays)
    }

    /// Returns the type with this OID and type modifier.
    pub fn of_oid(oid: u32, modifier: i32) -> Option<SqlType> {
        let found = SqlType::all().find(|ty| ty.oid() == oid)?;
        let Ok(digits @ 1..) = u32::try_from(modifier.saturating_sub(4)) else {
            return Some(found);
        };
        let scalar = found.element().unwrap_or(found);
        let scalar = match (scalar.ty, scalar.subtype) {
            (Type::Decimal(..), _) => Type::Decimal((digits >> 16) as u8, digits as u8).into(),
            (ty, Subtype::Char(_)) => ty.with(Subtype::Char(digits)),
            (ty, Subtype::Varchar(_)) => ty.with(Subtype::Varchar(digits)),
            _ => return Some(found),
        };
        Some(found.element().map_or(scalar, |_| scalar.array()))
    }

    /// Returns the type of an array of these values.
    #[must_use]
    pub fn array(self) -> SqlType {
        Type::Text.with(if self.subtype.is_oid() {
            Subtype::OidArray
        } else {
            Subtype::Array(self.ty)
        })
    }

    /// Returns the type of the elements, if this is an array.
    pub fn element(self) -> Option<SqlType> {
        match self.subtype {
            Subtype::Array(element) => Some(element.into()),
            Subtype::OidArray => Some(SqlType::OID),
            Subtype::Vector => Some(Type::Int16.into()),
            _ => None,
        }
    }

    /// Removes the length of a character type.
    pub(crate) fn unbounded(self) -> SqlType {
        self.ty.with(match self.subtype {
            Subtype::Varchar(_) => Subtype::Varchar(0),
            Subtype::Char(_) => Subtype::Char(0),
            other => other,
        })
    }

    /// Returns the OID and the internal name in PostgreSQL's catalogue.
    pub fn in_postgres(self) -> (u32, String) {
        let mut refined = SqlType::REFINED.into_iter();
        let (oid, name) = match (
            refined.find(|(ty, ..)| *ty == self.unbounded()),
            self.element(),
        ) {
            (Some((_, oid, name)), _) => (oid, name),
            (_, Some(SqlType::OID)) => (1028, "_oid"),
            (_, Some(element)) => {
                return (
                    element.ty.array_oid(),
                    format!("_{}", element.ty.in_postgres().1),
                );
            }
            _ => self.ty.in_postgres(),
        };
        (oid, name.to_owned())
    }

    /// Returns the OID in PostgreSQL's catalogue.
    pub fn oid(self) -> u32 {
        self.in_postgres().0
    }

    /// Returns the length or precision as a PostgreSQL type modifier, or -1.
    pub fn modifier(self) -> i32 {
        match self.subtype {
            Subtype::Varchar(length @ 1..) | Subtype::Char(length @ 1..) => length as i32 + 4,
            Subtype::Array(element) => element.modifier(),
            _ if self == SqlType::NUMERIC => -1,
            _ => self.ty.modifier(),
        }
    }

    /// Formats a value as [`Type::show`] does, but a `numeric` without a precision has its own scale.
    pub fn show(self, value: &Value) -> String {
        let (Subtype::Numeric, Value::Int(number)) = (self.subtype, value) else {
            return self.ty.show(value);
        };
        let (digits, scale) = without_zeros(untagged(*number), self.ty.scale());
        let mut text = Type::Decimal(Type::MAX_DIGITS, scale).show(&Value::Int(digits));

        let zeros = self.scale_of(*number).saturating_sub(scale);
        if scale == 0 && zeros > 0 {
            text.push('.');
        }
        text + &"0".repeat(zeros.into())
    }

    /// Converts a column to text if its output differs from that of its [`Type`] in UTC.
    pub fn for_output(self, array: Array, zone: &SessionZone) -> Array {
        if !matches!(self.subtype, Subtype::Hours | Subtype::Numeric) {
            return zone.localize(self.ty, array);
        }
        let mut texts = Builder::new(Type::Text);
        for value in array.values() {
            texts.push(&match value {
                Value::Int(_) if self.subtype == Subtype::Numeric => self.show(&value).into(),
                Value::Int(packed) => Interval::unpack(packed).in_hours().into(),
                other => other,
            });
        }
        texts.finish()
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.subtype, self.element()) {
            (Subtype::Varchar(0), _) => f.write_str("character varying"),
            (Subtype::Varchar(length), _) => write!(f, "character varying({length})"),
            (Subtype::Char(length @ 1..), _) => write!(f, "character({length})"),
            (Subtype::Map(..), _) => f.write_str("map"),
            (Subtype::Record, _) => f.write_str("record"),
            _ if *self == SqlType::NUMERIC => f.write_str("numeric"),
            (Subtype::Array(_) | Subtype::OidArray, Some(element)) => write!(f, "{element}[]"),
            (
                Subtype::None
                | Subtype::UInt64
                | Subtype::Hours
                | Subtype::Widened
                | Subtype::Numeric,
                _,
            ) => self.ty.fmt(f),
            _ => f.write_str(&self.in_postgres().1),
        }
    }
}
