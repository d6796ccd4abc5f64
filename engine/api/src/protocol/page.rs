//! Pagination: `limit` and `cursor` in the query, `next` in the response, and a `Link` header for the next page.

use crate::protocol::{
    consistency::Consistency,
    problem::{Problem, ProblemKind},
    query::Query,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use http::{HeaderValue, Uri};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The cursor format version. A cursor of another version is rejected, and the client must restart the listing.
const VERSION: u8 = 1;
/// The maximum cursor length in characters, enough for the longest key of the key-value store.
const MAX_LEN: usize = 96 << 10;

/// The start position of a page, as encoded in a cursor.
///
/// Cursors are opaque to clients, but neither secret nor signed: a forged cursor grants no additional access. The
/// checksum only detects truncated or mistyped cursors.
pub trait Position: Serialize + DeserializeOwned {
    /// The tag that distinguishes this list's cursors from those of other lists.
    const LIST: u8;

    /// Encodes the cursor: version, list tag, the position in postcard, and CRC-32C, all in base64url.
    fn to_cursor(&self) -> String {
        let mut bytes = vec![VERSION, Self::LIST];
        postcard::to_extend(self, &mut bytes).expect("a position encodes");
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        BASE64.encode(bytes)
    }

    /// Decodes the position in a cursor.
    ///
    /// # Errors
    /// 400 if the cursor is not valid for this list.
    fn of_cursor(text: &str) -> Result<Self, Problem> {
        decode(Self::LIST, text).ok_or_else(invalid_cursor)
    }
}

/// Returns the problem for a cursor that is malformed or points outside its list.
pub fn invalid_cursor() -> Problem {
    Problem::new(
        ProblemKind::InvalidCursor,
        "invalid cursor for this list; restart the listing without it",
    )
}

fn decode<P: DeserializeOwned>(list: u8, text: &str) -> Option<P> {
    if text.len() > MAX_LEN {
        return None;
    }
    let bytes = BASE64.decode(text).ok()?;
    let (summed, sum) = bytes.split_last_chunk::<4>()?;
    if crc32c::crc32c(summed) != u32::from_le_bytes(*sum) {
        return None;
    }
    let position = summed.strip_prefix(&[VERSION, list])?;
    let (position, rest) = postcard::take_from_bytes(position).ok()?;
    rest.is_empty().then_some(position)
}

/// A page of a list.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Page")]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// The cursor of the next page. A page may be short or empty even if more pages follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The query of a paginated list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListRequest {
    /// The maximum number of items; 0 means the node's limit.
    pub limit: u64,
    /// The cursor to continue from: `next` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    pub consistency: Consistency,
}

impl ListRequest {
    /// Returns the requested page, limited to `max_limit` items.
    ///
    /// # Errors
    /// 400 if the cursor is not valid for this list.
    pub fn page<P: Position>(&self, max_limit: usize) -> Result<PageRequest<P>, Problem> {
        PageRequest::new(self.limit, self.cursor.as_deref(), max_limit)
    }
}

/// Declares a list request that has its own fields in addition to those of [`ListRequest`].
#[macro_export]
macro_rules! list_request {
    ($(#[$about:meta])* pub struct $name:ident {
        $($(#[$about_member:meta])* pub $member:ident: $type:ty,)*
    }) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, ::serde::Serialize, ::serde::Deserialize, ::schemars::JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $($(#[$about_member])* pub $member: $type,)*
            /// The maximum number of items; 0 means the node's limit.
            #[serde(default)]
            pub limit: u64,
            /// The cursor to continue from: `next` of the previous page.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub cursor: Option<String>,
            /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local
            /// state.
            #[serde(default)]
            pub consistency: $crate::Consistency,
        }

        impl $name {
            /// Returns only the common list fields.
            pub fn list(&self) -> $crate::page::ListRequest {
                $crate::page::ListRequest {
                    limit: self.limit,
                    cursor: self.cursor.clone(),
                    consistency: self.consistency,
                }
            }

            /// Returns the requested page, limited to `max_limit` items.
            ///
            /// # Errors
            /// 400 if the cursor is not valid for this list.
            pub fn page<P: $crate::page::Position>(
                &self,
                max_limit: usize,
            ) -> Result<$crate::page::PageRequest<P>, $crate::Problem> {
                self.list().page(max_limit)
            }
        }
    };
}

/// The page that a query requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRequest<P> {
    /// The maximum number of items.
    pub limit: usize,
    /// The start position; `None` for the first page.
    pub from: Option<P>,
}

impl<P: Position> PageRequest<P> {
    /// Takes `limit` and `cursor` from a query. A missing or zero limit means the maximum, `max_limit`.
    ///
    /// # Errors
    /// 400 if either is malformed.
    pub fn take(query: &mut Query, max_limit: usize) -> Result<Self, Problem> {
        let limit = query.number::<u64>("limit")?.unwrap_or(0);
        let cursor = query.text("cursor")?;
        PageRequest::new(limit, cursor.as_deref(), max_limit)
    }

    fn new(limit: u64, cursor: Option<&str>, max_limit: usize) -> Result<Self, Problem> {
        Ok(PageRequest {
            limit: match limit {
                0 => max_limit,
                limit => usize::try_from(limit).map_or(max_limit, |limit| limit.min(max_limit)),
            },
            from: cursor.map(P::of_cursor).transpose()?,
        })
    }
}

/// Returns the `Link` header (RFC 8288) from the page at `uri` to the page at `cursor`.
pub fn next_link(uri: &Uri, cursor: &str) -> HeaderValue {
    let query = uri.query().unwrap_or_default();
    let retained = query
        .split('&')
        .filter(|parameter| !parameter.is_empty() && parameter.split('=').next() != Some("cursor"));
    let next = format!("cursor={cursor}");
    let query: Vec<&str> = retained.chain([next.as_str()]).collect();
    let link = format!("<{}?{}>; rel=\"next\"", uri.path(), query.join("&"));
    HeaderValue::from_str(&link).expect("a target and a cursor are ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde::Deserialize;

    #[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
    struct KeyPosition {
        revision: u64,
        after: Vec<u8>,
    }

    impl Position for KeyPosition {
        const LIST: u8 = 200;
    }

    #[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
    struct OtherPosition(u64, Vec<u8>);

    impl Position for OtherPosition {
        const LIST: u8 = 201;
    }

    fn page(query: &str) -> Result<PageRequest<KeyPosition>, Problem> {
        PageRequest::take(&mut Query::parse(Some(query)).expect("a query"), 100)
    }

    #[test]
    fn cursor_round_trips_and_corrupt_or_foreign_cursors_are_rejected() {
        let position = KeyPosition {
            revision: 7,
            after: b"a/b".to_vec(),
        };
        let cursor = position.to_cursor();
        assert!(OtherPosition::of_cursor(&cursor).is_err(), "another list's");
        assert_eq!(
            page(&format!("cursor={cursor}&limit=5")),
            Ok(PageRequest {
                limit: 5,
                from: Some(position)
            })
        );
        for (query, limit) in [
            ("", 100),
            ("limit=0", 100),
            ("limit=101", 100),
            ("limit=18446744073709551615", 100),
        ] {
            assert_eq!(page(query).expect("good").limit, limit, "{query}");
        }
        for at in 0..cursor.len() {
            let mut bad = cursor.clone();
            let letter = if &bad[at..=at] == "A" { "B" } else { "A" };
            bad.replace_range(at..=at, letter);
            let kind = KeyPosition::of_cursor(&bad).expect_err(&bad).kind;
            assert_eq!(kind, ProblemKind::InvalidCursor);
        }
        for bad in [
            "",
            "A",
            "AQ==",
            &cursor[1..],
            &format!("{cursor}A"),
            &"A".repeat(MAX_LEN + 4),
        ] {
            assert!(KeyPosition::of_cursor(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn next_link_preserves_the_query_and_replaces_the_cursor() {
        for (uri, link) in [
            ("/v1/a", "</v1/a?cursor=X>; rel=\"next\""),
            (
                "/v1/a?limit=2&cursor=W&prefix=%2F&",
                "</v1/a?limit=2&prefix=%2F&cursor=X>; rel=\"next\"",
            ),
        ] {
            assert_eq!(next_link(&uri.parse().expect("a URI"), "X"), link);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_cursors_are_rejected_without_panic(text in "[A-Za-z0-9_=-]{0,60}\\PC{0,3}") {
            prop_assert!(KeyPosition::of_cursor(&text).is_err());
        }

        #[test]
        fn any_position_round_trips_through_a_cursor(revision: u64, after in proptest::collection::vec(any::<u8>(), 0..60)) {
            let position = KeyPosition { revision, after };
            prop_assert_eq!(KeyPosition::of_cursor(&position.to_cursor()), Ok(position));
        }
    }
}
