//! The key ranges that a query selects.

use holdfast_api::{Problem, ProblemKind, Query};
use holdfast_kv::api::convert::{key_range, key_set};
use holdfast_kv_core::KeyRange;

fn range_of(query: &str) -> Result<KeyRange, Problem> {
    let mut query = Query::parse(Some(query)).expect("a query");
    key_range(key_set(&mut query))
}

#[test]
fn query_must_specify_exactly_one_key_range() {
    for (query, expected) in [
        ("key=a%00", KeyRange::key(&b"a\0"[..])),
        ("prefix=a/", KeyRange::prefix("a/")),
        ("prefix=", KeyRange::all()),
        ("start=a", KeyRange::from("a")),
        ("start=a&end=b", KeyRange::between("a", "b")),
        ("end=b", KeyRange::between("", "b")),
    ] {
        assert_eq!(range_of(query), Ok(expected), "{query}");
    }
    for bad in [
        "",
        "key=",
        "key=a&prefix=b",
        "prefix=a&end=b",
        "key=a&start=b",
    ] {
        let problem = range_of(bad).expect_err(bad);
        assert_eq!(problem.kind, ProblemKind::BadRequest, "{bad}");
    }
}
