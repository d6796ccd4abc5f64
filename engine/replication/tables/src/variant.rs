//! Names the variant of an encoded enum, for log messages. Commands need not implement `Debug`, and may hold secrets.

use serde::de::{DeserializeOwned, Deserializer, Error as _, Visitor, value::Error};

/// Returns the name of the variant that `encoded` holds, or `None` if `T` is not an enum with such a variant.
pub(crate) fn variant_name<T: DeserializeOwned>(encoded: &[u8]) -> Option<&'static str> {
    let mut names: &[&str] = &[];
    // This always fails, after it has stored the names.
    let _ = T::deserialize(VariantNames(&mut names));
    let (index, _) = postcard::take_from_bytes::<u32>(encoded).ok()?;
    names.get(index as usize).copied()
}

/// A deserializer that only stores the names of an enum's variants.
struct VariantNames<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for VariantNames<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("no data"))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        *self.0 = variants;
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::encode;

    #[test]
    fn only_the_variants_of_an_enum_have_names() {
        let name = variant_name::<Result<u8, u8>>;
        assert_eq!(name(&encode(&Ok::<u8, u8>(7))), Some("Ok"));
        assert_eq!(name(&encode(&Err::<u8, u8>(7))), Some("Err"));
        assert_eq!(name(&[2]), None);
        assert_eq!(name(&[]), None);
        assert_eq!(variant_name::<u8>(&[0]), None);
    }
}
