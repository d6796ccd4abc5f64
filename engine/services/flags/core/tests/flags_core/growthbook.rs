//! Tests against GrowthBook's own cases.

use holdfast_fixtures::public;
use holdfast_flags::{
    bucket::growthbook_hash,
    growthbook::feature::{is_in, ranges},
};
use serde_json::Value;

#[test]
fn hashes_and_ranges_match_growthbooks_libraries() {
    let Some(cases) = public("flags/growthbook/cases.json") else {
        return;
    };
    #[allow(clippy::disallowed_methods, reason = "cases are files")]
    let cases = std::fs::read_to_string(cases).expect("a readable file");
    let cases: Value = serde_json::from_str(&cases).expect("JSON");
    let ranges_of =
        |value: &Value| -> Vec<[f64; 2]> { serde_json::from_value(value.clone()).expect("ranges") };
    let rows = cases["getBucketRange"].as_array().expect("cases");
    for row in rows {
        let weights: Option<Vec<f64>> = serde_json::from_value(row[1][2].clone()).expect("weights");
        let count = row[1][0].as_u64().expect("a number") as usize;
        let coverage = row[1][1].as_f64().expect("a number");
        let actual = ranges(count, coverage, weights.as_deref());
        for (left, other) in actual
            .iter()
            .flatten()
            .zip(ranges_of(&row[2]).iter().flatten())
        {
            assert!((left - other).abs() < 1e-9, "{row}: {actual:?}");
        }
    }
    let chosen = cases["chooseVariation"].as_array().expect("cases");
    for row in chosen {
        let hash = row[1].as_f64().expect("a number");
        let actual = ranges_of(&row[2])
            .iter()
            .position(|range| is_in(hash, *range));
        let actual = actual.map_or(-1, |hash| hash as i64);
        assert_eq!(Some(actual), row[3].as_i64(), "{row}");
    }
    let spaces = cases["inNamespace"].as_array().expect("cases");
    for row in spaces {
        let name = row[2][0].as_str();
        let user = row[1].as_str();
        let name = format!("__{}", name.expect("a name"));
        let hash = growthbook_hash(&name, user.expect("a user"), 1).expect("a place");
        let range = [1, 2].map(|at| row[2][at].as_f64().expect("a number"));
        assert_eq!(Some(is_in(hash, range)), row[3].as_bool(), "{row}");
    }
    let hash_cases = cases["hash"].as_array().expect("cases");
    for row in hash_cases {
        let [salt, unit] = [0, 1].map(|at| row[at].as_str().expect("a text"));
        let version = row[2].as_u64().expect("a number");
        assert_eq!(
            growthbook_hash(salt, unit, version),
            row[3].as_f64(),
            "{row}"
        );
    }
    let weights = cases["getEqualWeights"].as_array().expect("cases");
    for row in weights {
        let count = row[0].as_i64().expect("a number").max(0) as usize;
        let actual = ranges(count, 1.0, None);
        let expected = row[1].as_array().expect("weights");
        assert_eq!(actual.len(), expected.len(), "{row}");
        for ([start, end], weight) in actual.iter().zip(expected) {
            let weight = weight.as_f64().expect("a number");
            assert!((end - start - weight).abs() < 1e-7, "{row}: {actual:?}");
        }
    }
    let seen = [rows, chosen, spaces, hash_cases, weights].map(Vec::len);
    assert_eq!(seen, [7, 7, 8, 8, 3]);
}
