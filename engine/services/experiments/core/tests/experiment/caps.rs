//! Caps at a percentile.

use crate::data::{Data, assert_close, design, plan};
use holdfast_experiment::{Design, Horizon};
use serde_json::{Value, json};

fn capped(kind: &str, cap: &str) -> Value {
    json!({"metrics": [{"name": "m", "kind": kind, "event": "e", "cap": cap}]})
}

#[test]
fn percentile_cap_is_computed_from_positive_values_pooled_across_variants() {
    let data = Data::default()
        .with("control", 4, &[0.0, 0.0, 10.0, 20.0])
        .with("new", 4, &[0.0, 30.0, 40.0, 1_040.0]);
    for cap in ["80%", "p80"] {
        let metric = &data
            .report(&design(&capped("mean", cap)), Horizon::Whole)
            .metrics[0];
        // numpy.percentile([10, 20, 30, 40, 1040], 80) is 240.
        assert_close(metric.variants[0].value.unwrap(), 7.5);
        assert_close(metric.variants[1].value.unwrap(), 77.5);
        assert!(
            metric.about.contains("capped at 240 per unit"),
            "{}",
            metric.about
        );
        assert!(metric.sql.contains("least("));
    }
}

#[test]
fn a_stored_plan_keeps_its_percentile() {
    let definition = design(&capped("count", "99.9%")).definition();
    let again = Design::read(&definition).unwrap();
    assert!(again.has_percentile_caps() && definition.contains(r#""cap":"99.9%""#));
    assert_eq!(again.definition(), definition);
}

#[test]
fn invalid_caps_and_unsupported_metric_kinds_are_rejected() {
    for (kind, cap) in [
        ("mean", "99"),
        ("mean", "0%"),
        ("mean", "100%"),
        ("mean", "pNaN"),
        ("proportion", "99%"),
    ] {
        let error = Design::read(&plan(&capped(kind, cap)).to_string())
            .unwrap_err()
            .to_string();
        assert!(error.contains("`cap` must be"), "{cap}: {error}");
    }
}
