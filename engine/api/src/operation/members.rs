//! Decodes requests from path and query parameters. Each value is parsed according to the field's type.

use crate::protocol::{
    problem::Problem,
    query::{Query, unknown_parameter},
};
use bytes::Bytes;
use serde::{
    Deserializer,
    de::{self, DeserializeOwned, IntoDeserializer, Visitor, value::MapDeserializer},
    forward_to_deserialize_any,
};
use std::fmt;

/// Decodes a request from the path parameters and the query.
///
/// # Errors
/// 400 if a field is malformed, missing or unknown.
pub fn decode<T: DeserializeOwned>(
    from_path: Vec<(String, Bytes)>,
    query: Query,
) -> Result<T, Problem> {
    let from_path = from_path
        .into_iter()
        .map(|(name, value)| Member::new(name, value, "path parameter"));
    let consumed = query.known().to_vec();
    let from_query = query
        .into_parameters()
        .map(|(name, value)| Member::new(name, value, "query parameter"));
    let members = Members {
        from_path: from_path.collect::<Result<_, Problem>>()?,
        from_query: from_query.collect::<Result<_, Problem>>()?,
        consumed,
    };
    T::deserialize(members).map_err(|Malformed(detail)| Problem::bad_request(detail))
}

/// The error message for a malformed request.
#[derive(Debug)]
struct Malformed(String);

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Malformed {}

impl de::Error for Malformed {
    fn custom<T: fmt::Display>(error: T) -> Self {
        Malformed(error.to_string())
    }
}

/// All fields of a request.
struct Members {
    /// The path parameters.
    from_path: Vec<Member>,
    /// The query parameters.
    from_query: Vec<Member>,
    /// The query parameters that the operation reads besides the fields.
    consumed: Vec<&'static str>,
}

impl<'de> Deserializer<'de> for Members {
    type Error = Malformed;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        let members = self.from_path.into_iter().chain(self.from_query);
        let members = members.map(|member| (member.name.clone(), member));
        visitor.visit_map(MapDeserializer::new(members))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        let is_named = |field: &&&str| self.from_path.iter().any(|member| member.name == ***field);
        let known: Vec<&str> = fields
            .iter()
            .filter(|field| !is_named(field))
            .chain(&self.consumed)
            .copied()
            .collect();
        let unknown = self
            .from_query
            .iter()
            .find(|member| !known.contains(&&*member.name));
        if let Some(Member { name, .. }) = unknown {
            return Err(Malformed(unknown_parameter(name, &known)));
        }
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// A field's text and its location in the request.
struct Member {
    name: String,
    text: String,
    location: &'static str,
}

impl Member {
    fn new(name: String, value: Bytes, location: &'static str) -> Result<Member, Problem> {
        match String::from_utf8(value.to_vec()) {
            Ok(text) => Ok(Member {
                name,
                text,
                location,
            }),
            Err(_) => Err(Problem::bad_request(format!(
                "{location} `{name}` is not valid UTF-8"
            ))),
        }
    }

    fn type_error(&self, expected: &str) -> Malformed {
        let Member {
            name,
            text,
            location,
        } = self;
        let start: String = text.chars().take(60).collect();
        Malformed(format!(
            "{location} `{name}` must be {expected}, not `{start}`"
        ))
    }
}

impl<'de> IntoDeserializer<'de, Malformed> for Member {
    type Deserializer = Member;

    fn into_deserializer(self) -> Member {
        self
    }
}

/// Implements the methods that parse numbers from text.
macro_rules! numbers {
    ($($method:ident $visit:ident $what:literal),* $(,)?) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
            let number = self.text.parse().map_err(|_| self.type_error($what))?;
            visitor.$visit(number)
        })*
    };
}

impl<'de> Deserializer<'de> for Member {
    type Error = Malformed;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        visitor.visit_string(self.text)
    }

    numbers! {
        deserialize_u8 visit_u8 "a whole number",
        deserialize_u16 visit_u16 "a whole number",
        deserialize_u32 visit_u32 "a whole number",
        deserialize_u64 visit_u64 "a whole number",
        deserialize_i64 visit_i64 "a whole number",
        deserialize_f64 visit_f64 "a number",
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        match self.text.as_str() {
            "" | "true" => visitor.visit_bool(true),
            "false" => visitor.visit_bool(false),
            _ => Err(self.type_error("true or false")),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        if !variants.contains(&self.text.as_str()) {
            return Err(self.type_error(&variants.join(" or ")));
        }
        visitor.visit_enum(self.text.into_deserializer())
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i128 u128 f32 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct
        identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::consistency::Consistency;
    use proptest::prelude::*;
    use serde::Deserialize;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Parameters {
        id: String,
        #[serde(default)]
        limit: u64,
        #[serde(default)]
        only: bool,
        from: Option<u16>,
        #[serde(default)]
        consistency: Consistency,
    }

    fn read(query: &str) -> Result<Parameters, String> {
        let query = Query::parse(Some(query)).expect("a query");
        let from_path = vec![("id".to_owned(), Bytes::from("7"))];
        decode(from_path, query).map_err(|problem| problem.detail)
    }

    #[test]
    fn consumed_parameters_are_listed_as_supported() {
        let mut query = Query::parse(Some("nonsense")).expect("a query");
        assert_eq!(query.bytes("w"), None);
        let error = decode::<Parameters>(Vec::new(), query).expect_err("it is unknown");
        assert!(error.detail.ends_with("consistency, w)"), "{error:?}");
    }

    #[test]
    fn query_parameters_are_parsed_as_their_field_types() {
        let all = read("limit=3&only&from=9&consistency=stale");
        let expected = Parameters {
            id: "7".to_owned(),
            limit: 3,
            only: true,
            from: Some(9),
            consistency: Consistency::Stale,
        };
        assert_eq!(all, Ok(expected));
        assert_eq!(
            read("").map(|request| (request.limit, request.from)),
            Ok((0, None))
        );
        for (query, message) in [
            (
                "limit=x",
                "query parameter `limit` must be a whole number, not `x`",
            ),
            ("limit=-1", "must be a whole number"),
            ("from=65536", "must be a whole number"),
            ("only=1", "must be true or false, not `1`"),
            (
                "consistency=some",
                "must be linearizable or stale, not `some`",
            ),
            (
                "limti=3",
                "unknown query parameter `limti` (supported: limit, only, ",
            ),
            ("only=%ff", "is not valid UTF-8"),
            ("id=8", "unknown query parameter `id`"),
        ] {
            let error = read(query).expect_err(query);
            assert!(error.contains(message), "{query}: {error}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_queries_do_not_panic(query in "(limit|only|from|consistency|id|x)=[%a-z0-9&=\\PC]{0,30}") {
            if let Ok(query) = Query::parse(Some(&query)) {
                let _ = decode::<Parameters>(Vec::new(), query);
            }
        }
    }
}
