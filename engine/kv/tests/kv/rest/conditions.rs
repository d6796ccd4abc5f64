//! The comparisons that conditional headers stand for.

use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind};
use holdfast_kv::api::conditions;
use holdfast_kv_core::{Compare, CompareWith, Comparison};
use http::{HeaderMap, HeaderValue, header};

#[track_caller]
fn check(
    if_match: Option<&'static str>,
    if_none: Option<&'static str>,
    expected: &[(Comparison, u64)],
) {
    let all = of(if_match, if_none).expect("well-formed");
    let compare = |(comparison, revision): &(Comparison, u64)| Compare {
        key: "a".into(),
        comparison: *comparison,
        with: CompareWith::ModRevision(*revision),
    };
    assert_eq!(all, expected.iter().map(compare).collect::<Vec<_>>());
}

fn of(
    if_match: Option<&'static str>,
    if_none: Option<&'static str>,
) -> Result<Vec<Compare>, Problem> {
    let mut map = HeaderMap::new();
    for (name, value) in [
        (header::IF_MATCH, if_match),
        (header::IF_NONE_MATCH, if_none),
    ] {
        map.extend(value.map(|value| (name, HeaderValue::from_static(value))));
    }
    conditions(&map, &Bytes::from_static(b"a"))
}

#[test]
fn conditional_headers_map_to_transaction_comparisons() {
    use Comparison::{Equal, Greater, NotEqual};
    check(None, None, &[]);
    check(Some("\"7\""), None, &[(Equal, 7)]);
    check(Some("\"7\", \"other\", \"7\""), None, &[(Equal, 7)]);
    check(Some("*"), None, &[(Greater, 0)]);
    check(None, Some("*"), &[(Equal, 0)]);
    check(
        None,
        Some("\"7\", W/\"8\", \"other\""),
        &[(NotEqual, 7), (NotEqual, 8)],
    );
    check(None, Some("\"other\""), &[]);
    check(Some("*"), Some("\"7\""), &[(Greater, 0), (NotEqual, 7)]);
    for (bad, kind) in [
        ("", ProblemKind::BadRequest),
        ("7", ProblemKind::BadRequest),
        ("\"1\", \"2\"", ProblemKind::BadRequest),
        // No key has these.
        ("\"0\"", ProblemKind::PreconditionFailed),
        ("\"+7\"", ProblemKind::PreconditionFailed),
        ("W/\"7\"", ProblemKind::PreconditionFailed),
        ("\"\"", ProblemKind::PreconditionFailed),
    ] {
        assert_eq!(of(Some(bad), None).expect_err(bad).kind, kind, "{bad}");
    }
}
