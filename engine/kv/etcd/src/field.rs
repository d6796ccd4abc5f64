//! Field types with their protobuf and JSON encodings, and the macros that declare messages.
//!
//! These messages are not generated from `.proto` files: one declaration also yields the JSON of etcd's gateway, and the check for
//! unknown members, neither of which prost provides.

use base64::{
    Engine,
    alphabet::STANDARD,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use bytes::{Buf, BufMut, Bytes};
use prost::{
    DecodeError, Message,
    encoding::{self, DecodeContext, WireType},
};
use serde_json::Value;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A value in the format of etcd's JSON gateway: bytes as base64, 64-bit integers as strings, and default values
/// omitted.
pub trait Json: Sized {
    /// Encodes the value.
    fn to_json(&self) -> Value;

    /// Decodes the value, ignoring unknown members as etcd does. The error names the invalid member.
    fn from_json(value: &Value) -> Result<Self, String>;

    /// Returns the path of a member that [`from_json`](Json::from_json) would ignore.
    fn unknown_member(_value: &Value) -> Option<String> {
        None
    }
}

/// The wire encoding of a single field value.
pub trait Item: Json + Default {
    fn put(&self, tag: u32, out: &mut impl BufMut);

    fn size(&self, tag: u32) -> usize;

    fn take(&mut self, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult;

    /// Appends the values in one occurrence of a repeated field. Numbers may be packed.
    fn merge_repeated(
        all: &mut Vec<Self>,
        wire: WireType,
        from: &mut impl Buf,
        depth: DecodeContext,
    ) -> DecodeResult {
        let mut item = Self::default();
        item.take(wire, from, depth)?;
        all.push(item);
        Ok(())
    }
}

pub type DecodeResult = Result<(), DecodeError>;

/// A singular, optional or repeated field.
pub trait Field: Json {
    /// Whether the field has its default value and is therefore omitted.
    fn is_absent(&self) -> bool;

    fn write(&self, tag: u32, out: &mut impl BufMut);

    fn written_len(&self, tag: u32) -> usize;

    fn read(&mut self, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult;
}

/// Implements a singular field that is omitted when it has its default value.
macro_rules! plain_field {
    ($type:ty) => {
        impl $crate::field::Field for $type {
            #[inline]
            fn is_absent(&self) -> bool {
                *self == <$type>::default()
            }

            fn write(&self, tag: u32, out: &mut impl bytes::BufMut) {
                if !self.is_absent() {
                    $crate::field::Item::put(self, tag, out);
                }
            }

            #[inline]
            fn written_len(&self, tag: u32) -> usize {
                match self.is_absent() {
                    true => 0,
                    false => $crate::field::Item::size(self, tag),
                }
            }

            fn read(
                &mut self,
                wire: prost::encoding::WireType,
                from: &mut impl bytes::Buf,
                depth: prost::encoding::DecodeContext,
            ) -> $crate::field::DecodeResult {
                $crate::field::Item::take(self, wire, from, depth)
            }
        }
    };
}

macro_rules! scalars {
    ($($type:ty: $module:ident),+) => {$(
        impl Item for $type {
            fn put(&self, tag: u32, out: &mut impl BufMut) {
                encoding::$module::encode(tag, self, out);
            }

            #[inline]
            fn size(&self, tag: u32) -> usize {
                encoding::$module::encoded_len(tag, self)
            }

            fn take(&mut self, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult {
                encoding::$module::merge(wire, self, from, depth)
            }

            fn merge_repeated(all: &mut Vec<Self>, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult {
                encoding::$module::merge_repeated(wire, all, from, depth)
            }
        }

        plain_field!($type);
    )+};
}

scalars!(i64: int64, u64: uint64, u32: uint32, i32: int32, bool: bool, String: string, Bytes: bytes);

impl<T: Item> Field for Option<T> {
    fn is_absent(&self) -> bool {
        self.is_none()
    }

    fn write(&self, tag: u32, out: &mut impl BufMut) {
        if let Some(item) = self {
            item.put(tag, out);
        }
    }

    fn written_len(&self, tag: u32) -> usize {
        self.as_ref().map_or(0, |item| item.size(tag))
    }

    fn read(&mut self, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult {
        self.get_or_insert_default().take(wire, from, depth)
    }
}

impl<T: Item> Field for Vec<T> {
    fn is_absent(&self) -> bool {
        self.is_empty()
    }

    fn write(&self, tag: u32, out: &mut impl BufMut) {
        self.iter().for_each(|item| item.put(tag, out));
    }

    fn written_len(&self, tag: u32) -> usize {
        self.iter().map(|item| item.size(tag)).sum()
    }

    fn read(&mut self, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult {
        T::merge_repeated(self, wire, from, depth)
    }
}

impl<M: Message + Json + Default> Item for Box<M> {
    fn put(&self, tag: u32, out: &mut impl BufMut) {
        encoding::message::encode(tag, &**self, out);
    }

    fn size(&self, tag: u32) -> usize {
        encoding::message::encoded_len(tag, &**self)
    }

    fn take(&mut self, wire: WireType, from: &mut impl Buf, depth: DecodeContext) -> DecodeResult {
        encoding::message::merge(wire, &mut **self, from, depth)
    }
}

impl<T: Json> Json for Box<T> {
    fn to_json(&self) -> Value {
        (**self).to_json()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        T::from_json(value).map(Box::new)
    }

    fn unknown_member(value: &Value) -> Option<String> {
        T::unknown_member(value)
    }
}

impl<T: Json> Json for Option<T> {
    fn to_json(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::to_json)
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        T::from_json(value).map(Some)
    }

    fn unknown_member(value: &Value) -> Option<String> {
        T::unknown_member(value)
    }
}

impl<T: Json> Json for Vec<T> {
    fn to_json(&self) -> Value {
        self.iter().map(T::to_json).collect()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        let all = value.as_array().ok_or("expected an array")?;
        all.iter().map(T::from_json).collect()
    }

    fn unknown_member(value: &Value) -> Option<String> {
        value.as_array()?.iter().find_map(T::unknown_member)
    }
}

macro_rules! json_numbers {
    ($($type:ty: $write:expr),+) => {$(
        impl Json for $type {
            fn to_json(&self) -> Value {
                $write(*self)
            }

            fn from_json(value: &Value) -> Result<Self, String> {
                let number = match value {
                    Value::String(text) => text.parse().ok(),
                    other => other.to_string().parse().ok(),
                };
                number.ok_or_else(|| "expected an integer within the field's range".to_owned())
            }
        }
    )+};
}

fn as_text(number: impl ToString) -> Value {
    number.to_string().into()
}

json_numbers!(i64: as_text, u64: as_text, u32: Value::from, i32: Value::from);

impl Json for bool {
    fn to_json(&self) -> Value {
        (*self).into()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        Ok(value.as_bool().ok_or("expected true or false")?)
    }
}

impl Json for String {
    fn to_json(&self) -> Value {
        self.as_str().into()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        Ok(value.as_str().ok_or("expected a string")?.to_owned())
    }
}

impl Json for Bytes {
    fn to_json(&self) -> Value {
        BASE64.encode(self).into()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        // The `base64` command wraps lines, and some clients use the URL-safe alphabet.
        let letters = String::from_json(value)?.replace(['\r', '\n'], "");
        let decoded = BASE64.decode(letters.replace('-', "+").replace('_', "/"));
        Ok(decoded.map_err(|_| "expected base64")?.into())
    }
}

/// Whether a member of a JSON object names a field, in `snake_case` or `camelCase`.
pub fn names(member: &str, field: &str) -> bool {
    let letters = |name| str::bytes(name).filter(|letter| *letter != b'_');
    let member = letters(member);
    let field = letters(field);
    let lower = |letter: u8| letter.to_ascii_lowercase();
    member.map(lower).eq(field.map(lower))
}

/// Declares enumerations. Unknown values are preserved.
macro_rules! enumerations {
    ($($(#[$doc:meta])* $name:ident { $($number:literal $variant:ident),+ })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $name(pub i32);

        #[allow(missing_docs, reason = "they have etcd's names")]
        impl $name {
            $(pub const $variant: $name = $name($number);)+
        }

        impl $crate::Json for $name {
            fn to_json(&self) -> serde_json::Value {
                match self.0 {
                    $($number => stringify!($variant).into(),)+
                    other => other.into(),
                }
            }

            fn from_json(value: &serde_json::Value) -> Result<Self, String> {
                match value.as_str() {
                    $(Some(stringify!($variant)) => Ok($name::$variant),)+
                    _ => i32::from_json(value).map($name).map_err(|_| {
                        format!("expected one of {}", [$(stringify!($variant)),+].join(", "))
                    }),
                }
            }
        }

        impl $crate::field::Item for $name {
            fn put(&self, tag: u32, out: &mut impl bytes::BufMut) {
                self.0.put(tag, out);
            }

            fn size(&self, tag: u32) -> usize {
                self.0.size(tag)
            }

            fn take(
                &mut self,
                wire: prost::encoding::WireType,
                from: &mut impl bytes::Buf,
                depth: prost::encoding::DecodeContext,
            ) -> $crate::field::DecodeResult {
                self.0.take(wire, from, depth)
            }

            fn merge_repeated(
                all: &mut Vec<Self>,
                wire: prost::encoding::WireType,
                from: &mut impl bytes::Buf,
                depth: prost::encoding::DecodeContext,
            ) -> $crate::field::DecodeResult {
                let mut numbers = Vec::new();
                i32::merge_repeated(&mut numbers, wire, from, depth)?;
                all.extend(numbers.into_iter().map($name));
                Ok(())
            }
        }

        $crate::field::plain_field!($name);
    )+};
}

/// Declares messages. Each field lists its number, its name, its JSON name if different, and its type.
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident { $($tag:literal $field:ident $($json:literal)?: $type:ty),* $(,)? })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the fields have etcd's names and meanings")]
        pub struct $name {
            $(pub $field: $type,)*
        }

        #[allow(unused_variables, reason = "some messages have no field")]
        impl prost::Message for $name {
            fn encode_raw(&self, out: &mut impl bytes::BufMut) {
                $($crate::field::Field::write(&self.$field, $tag, out);)*
            }

            fn merge_field(
                &mut self,
                tag: u32,
                wire: prost::encoding::WireType,
                from: &mut impl bytes::Buf,
                depth: prost::encoding::DecodeContext,
            ) -> $crate::field::DecodeResult {
                match tag {
                    $($tag => $crate::field::Field::read(&mut self.$field, wire, from, depth),)*
                    _ => prost::encoding::skip_field(wire, tag, from, depth),
                }
            }

            fn encoded_len(&self) -> usize {
                0 $(+ $crate::field::Field::written_len(&self.$field, $tag))*
            }

            fn clear(&mut self) {
                *self = $name::default();
            }
        }

        #[allow(unused_mut, unused_variables, reason = "some messages have no field")]
        impl $crate::Json for $name {
            fn to_json(&self) -> serde_json::Value {
                let mut members = serde_json::Map::new();
                $(if !$crate::field::Field::is_absent(&self.$field) {
                    let name = [$($json,)? stringify!($field)][0];
                    members.insert(name.to_owned(), self.$field.to_json());
                })*
                members.into()
            }

            fn from_json(value: &serde_json::Value) -> Result<Self, String> {
                let mut message = $name::default();
                let members = value.as_object().ok_or("expected an object")?;
                for (name, value) in members.iter().filter(|(_, value)| !value.is_null()) {
                    $(if $crate::field::names(name, [$($json,)? stringify!($field)][0]) {
                        let read = $crate::Json::from_json(value);
                        message.$field = read.map_err(|reason| format!("{name}: {reason}"))?;
                    })*
                }
                Ok(message)
            }

            fn unknown_member(value: &serde_json::Value) -> Option<String> {
                let mut members = value.as_object()?.iter().filter(|(_, value)| !value.is_null());
                members.find_map(|(name, value)| {
                    $(if $crate::field::names(name, [$($json,)? stringify!($field)][0]) {
                        let inner = <$type as $crate::Json>::unknown_member(value)?;
                        return Some(format!("{name}.{inner}"));
                    })*
                    Some(name.clone())
                })
            }
        }

        impl $crate::field::Item for $name {
            fn put(&self, tag: u32, out: &mut impl bytes::BufMut) {
                prost::encoding::message::encode(tag, self, out);
            }

            fn size(&self, tag: u32) -> usize {
                prost::encoding::message::encoded_len(tag, self)
            }

            fn take(
                &mut self,
                wire: prost::encoding::WireType,
                from: &mut impl bytes::Buf,
                depth: prost::encoding::DecodeContext,
            ) -> $crate::field::DecodeResult {
                prost::encoding::message::merge(wire, self, from, depth)
            }
        }
    )+};
}

pub(crate) use {enumerations, messages, plain_field};
