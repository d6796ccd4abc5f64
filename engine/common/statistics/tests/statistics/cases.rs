//! The public cases with known answers, each worked out by two independent programs.
#![allow(clippy::disallowed_methods, reason = "a test reads its data")]

use holdfast_statistics::*;
use serde_json::{Value, json};

fn number(value: &Value) -> f64 {
    value.as_f64().expect("a number")
}

fn count(value: &Value) -> u64 {
    value.as_u64().expect("a count")
}

fn list<T>(value: &Value, read: impl Fn(&Value) -> T) -> Vec<T> {
    value.as_array().expect("a list").iter().map(read).collect()
}

fn sums(value: &Value) -> (f64, f64) {
    (number(&value["sum"]), number(&value["sum_squares"]))
}

fn mean(arm: &Value) -> Estimate {
    let (sum, squares) = sums(arm);
    Moments::from_sums(count(&arm["n"]), sum, squares).estimate()
}

fn ratio(arm: &Value) -> Estimate {
    let y = sums(&arm["numerator"]);
    let x = sums(&arm["denominator"]);
    Comoments::from_sums(count(&arm["n"]), y, x, number(&arm["sum_products"]))
        .ratio()
        .expect("a ratio")
}

fn arm_quantile(arm: &Value) -> Estimate {
    let [value, lower, upper] = ["quantile", "lower", "upper"].map(|key| number(&arm[key]));
    Estimate::of_quantile(count(&arm["n"]), value, lower, upper)
}

fn pairs(arm: &Value) -> Comoments {
    let mut pairs = Comoments::default();
    for (y, x) in list(&arm["post"], number)
        .into_iter()
        .zip(list(&arm["pre"], number))
    {
        pairs.push(y, x);
    }
    pairs
}

fn difference(case: &Value, estimate: impl Fn(&Value) -> Estimate) -> Difference {
    let input = &case["input"];
    let control = estimate(&input["control"]);
    let treatment = estimate(&input["treatment"]);
    let found = if case["kind"] == "relative_lift" || input["difference"] == "relative" {
        Difference::relative(&control, &treatment)
    } else {
        Difference::absolute(&control, &treatment)
    };
    found.expect("a difference")
}

fn mixture_looks(input: &Value) -> Vec<f64> {
    list(&input["looks"], |look| {
        let pairs = number(&look["pairs"]);
        let difference = Difference {
            effect: number(&look["mean_difference"]),
            variance: number(&input["variance_of_a_pair"]) / pairs,
            freedom: pairs - 1.0,
            count: 2 * count(&look["pairs"]),
        };
        difference.mixture_p(number(&input["tau"]))
    })
}

fn evaluate(case: &Value) -> Value {
    let input = &case["input"];
    let get = |key: &str| number(&input[key]);
    let all = |key: &str| list(&input[key], number);
    match case["kind"].as_str().expect("a kind") {
        "welch" | "relative_lift" => json!(difference(case, mean).test(get("alpha"))),
        "ratio" => json!(difference(case, ratio).test(get("alpha"))),
        "quantile_difference" => json!(difference(case, arm_quantile).test(get("alpha"))),
        "confidence_sequence" => {
            json!(difference(case, mean).sequence(get("alpha"), get("tuning")))
        }
        "cuped" => {
            let mut pooled = pairs(&input["control"]);
            pooled.merge(&pairs(&input["treatment"]));
            let theta = pooled.theta();
            let mut found =
                json!(difference(case, |arm| pairs(arm).adjusted(theta)).test(get("alpha")));
            found["theta"] = json!(theta);
            found
        }
        "quantile" => {
            let mut values = all("values");
            values.sort_by(f64::total_cmp);
            let ci = quantile_interval(&values, get("q"), get("confidence"));
            json!({ "estimate": quantile(&values, get("q")), "ci": ci })
        }
        "sample_ratio" => {
            json!({ "p_value": sample_ratio_p(&list(&input["observed"], count), &all("weights")) })
        }
        "multiple_testing" => {
            let p_values = all("p_values");
            json!({ "holm": holm(&p_values), "benjamini_hochberg": benjamini_hochberg(&p_values) })
        }
        "msprt" => json!({ "p_values": running_minimum(&mixture_looks(input)) }),
        "group_sequential" => {
            let spent = list(&input["information"], |t| {
                spending(get("alpha"), number(t), get("spending_power"))
            });
            json!({ "z_bounds": group_sequential_bounds(&all("information"), &spent) })
        }
        "sample_size" => {
            let n = sample_size(
                get("standardised_effect"),
                get("alpha"),
                get("power"),
                get("ratio"),
            );
            json!({ "n_control": n })
        }
        "power" => {
            let chance = power(
                get("standardised_effect"),
                get("alpha"),
                get("n_control"),
                get("ratio"),
            );
            json!({ "power": chance })
        }
        kind => panic!("unknown kind {kind}"),
    }
}

fn agrees(found: &Value, expected: &Value, tolerance: f64) -> bool {
    match (found, expected) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .all(|(key, value)| agrees(&found[key], value, tolerance)),
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len()
                && found
                    .iter()
                    .zip(expected)
                    .all(|(a, b)| agrees(a, b, tolerance))
        }
        (Value::Number(_), Value::Number(_)) => {
            (number(found) - number(expected)).abs()
                <= (tolerance * number(expected).abs()).max(1e-12)
        }
        _ => false,
    }
}

#[test]
fn all_sixty_reference_cases_match_within_tolerance() {
    let Some(path) = holdfast_fixtures::public("experiments/cases.json") else {
        return;
    };
    let cases: Vec<Value> =
        serde_json::from_slice(&std::fs::read(path).expect("a file")).expect("JSON");
    assert_eq!(cases.len(), 60);
    for case in &cases {
        let found = evaluate(case);
        let expected = &case["expected"];
        assert!(
            agrees(&found, expected, number(&case["tolerance"])),
            "{}: {found} is not {expected}",
            case["id"]
        );
    }
}
