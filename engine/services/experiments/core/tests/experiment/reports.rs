//! Effects against values worked out by hand, decisions, and the text and the page.

use crate::data::{DAY, Data, HOUR, Line, assert_close, design};
use holdfast_experiment::{
    Horizon, Report,
    report::{Decision, Point, Status},
};
use serde_json::{Value, json};

/// Returns two variants of 200 units, whose values lie 1 around 10 and around this mean.
fn two(mean: f64) -> Data {
    Data::default()
        .with("control", 200, &[9.0, 11.0])
        .with("new", 200, &[mean - 1.0, mean + 1.0])
}

#[track_caller]
pub fn assert_finite(report: &Report) {
    for text in [format!("{report:?}"), report.text(), report.html()] {
        let mut words = text.split(|letter: char| !letter.is_alphanumeric());
        assert!(!words.any(|word| ["NaN", "inf"].contains(&word)), "{text}");
    }
}

#[test]
fn a_factorial_design_has_main_effects_and_an_interaction() {
    let factors = json!([{"name": "a", "levels": [0, 1]}, {"name": "b", "levels": [0, 1]}]);
    let mut data = Data::default();
    for (arm, mean) in [("0+0", 10.0), ("0+1", 9.0), ("1+0", 14.0), ("1+1", 11.0)] {
        data = data.with(arm, 100, &[mean - 1.0, mean + 1.0]);
    }
    let report = data.report(
        &design(&json!({"variants": null, "factors": factors})),
        Horizon::Whole,
    );
    // The mean of each combination has the variance 1/99.
    let expected = [
        ("a=1", 3.0, 1.0, Status::Better),
        ("b=1", -2.0, 1.0, Status::Worse),
        ("a=1 × b=1", -2.0, 2.0, Status::Interacts),
    ];
    let all = &report.metrics[0].comparisons;
    assert_eq!(all.len(), 3);
    for (comparison, (name, effect, noise, status)) in all.iter().zip(expected) {
        assert_eq!(
            (comparison.name.as_str(), comparison.status),
            (name, status)
        );
        assert_close(comparison.absolute.unwrap().effect, effect);
        assert_close(comparison.absolute.unwrap().stderr, noise / 99_f64.sqrt());
    }
    assert_close(all[0].relative.unwrap().effect, 3.0 / 9.5);
    assert!(
        report.decision == Decision::Inconclusive && report.next.contains("confirm `1+0`"),
        "{}",
        report.next
    );
}

fn guarded(margin: &str) -> Value {
    {
        json!({"metrics": [{"name": "m", "kind": "mean", "event": "e"},
        {"name": "g", "kind": "mean", "event": "e", "role": "guardrail", "better": "lower", "margin": margin}]})
    }
}

#[test]
fn each_decision_is_reached() {
    let full = Horizon::Whole;
    let running = Horizon::Running(3 * DAY);
    let stopped = Horizon::Stopped(3 * DAY);
    let fixed = |duration| json!({"method": "fixed", "duration": duration});
    let grouped = |units| json!({"method": "group_sequential", "units": units});
    let lower =
        json!({"metrics": [{"name": "m", "kind": "mean", "event": "e", "better": "lower"}]});
    let cases: [(Value, f64, Horizon, Decision, Status); 14] = [
        (json!({}), 12.0, running, Decision::Ship, Status::Better),
        (json!({}), 8.0, running, Decision::Stop, Status::Worse),
        (lower, 8.0, running, Decision::Ship, Status::Better),
        (json!({}), 10.0, running, Decision::Wait, Status::Unclear),
        (
            json!({}),
            10.0,
            full,
            Decision::Inconclusive,
            Status::Unclear,
        ),
        (
            json!({}),
            10.0,
            stopped,
            Decision::Inconclusive,
            Status::Unclear,
        ),
        (
            json!({}),
            12.0,
            Horizon::Running(DAY),
            Decision::Wait,
            Status::TooEarly,
        ),
        (fixed("7d"), 12.0, running, Decision::Wait, Status::TooEarly),
        (
            fixed("7d"),
            12.0,
            stopped,
            Decision::Inconclusive,
            Status::TooEarly,
        ),
        (fixed("2d"), 12.0, running, Decision::Ship, Status::Better),
        (grouped(400), 10.22, running, Decision::Ship, Status::Better),
        (
            grouped(4_000),
            10.22,
            running,
            Decision::Wait,
            Status::Unclear,
        ),
        (guarded("5%"), 12.0, running, Decision::Stop, Status::Broken),
        (guarded("40%"), 12.0, running, Decision::Ship, Status::Holds),
    ];
    for (changes, mean, horizon, decision, status) in cases {
        let report = two(mean).report(&design(&changes), horizon);
        let found = report.metrics.last().unwrap().comparisons[0].status;
        assert_eq!(
            (report.decision, found),
            (decision, status),
            "{changes} {horizon:?}"
        );
    }
}

#[test]
fn a_small_variant_without_a_rare_event_is_not_worse() {
    let design = design(&json!({"variants": {"control": 90, "new": 10}, "units": 1_000}));
    let data = Data::default()
        .with("control", 20, &[1.0])
        .with("control", 880, &[])
        .with("new", 100, &[]);
    let report = data.report(&design, Horizon::Running(3 * DAY));
    assert!(report.metrics[0].comparisons[0].absolute.unwrap().p_value < 1e-4);
    assert_eq!(report.decision, Decision::Wait);
}

#[test]
fn sequential_test_with_large_clusters_detects_a_clear_effect() {
    let mut data =
        Data::default()
            .with("control", 5_000, &[9.0, 11.0])
            .with("new", 5_000, &[10.0, 12.0]);
    for (at, line) in data.exposures.iter_mut().enumerate() {
        line.cluster = Some(format!("{}{}", line.name, at % 40));
    }
    // The effect is 4.4 standard errors.
    let report = data.report(&design(&json!({"cluster": "company"})), Horizon::Whole);
    assert_eq!(report.decision, Decision::Ship);
}

#[test]
fn cuped_removes_variance_explained_by_the_pre_period() {
    let mut data = two(10.5);
    let before = data.events.iter().enumerate();
    let before: Vec<Line> = before
        .map(|(at, line)| Line {
            time: -HOUR,
            value: Some([0.0, 4.0][at % 2]),
            ..line.clone()
        })
        .collect();
    data.events.extend(before);
    let design =
        design(&json!({"metrics": [{"name": "m", "kind": "mean", "event": "e", "cuped": "1d"}]}));
    let metric = &data.report(&design, Horizon::Whole).metrics[0];
    assert_close(metric.theta.unwrap(), 0.5);
    assert_close(metric.variance_reduction.unwrap(), 1.0);
}

#[test]
fn sample_ratio_mismatch_is_reported_before_any_result() {
    let report = two(12.0)
        .with("control", 150, &[10.0])
        .report(&design(&json!({})), Horizon::Whole);
    assert_eq!(report.decision, Decision::Distrust);
    for text in [report.text(), report.html()] {
        assert!(text.find("The split is broken").unwrap() < text.find("Better").unwrap());
        assert!(!text.contains("Ship"));
    }
}

#[test]
fn html_report_plots_interim_analyses() {
    let mut report = two(12.0).report(&design(&json!({})), Horizon::Whole);
    let look = |time: &str, effect: f64| Point {
        time: time.to_owned(),
        units: 400,
        effect,
        ci: [effect - 1.0, effect + 1.0],
    };
    report.metrics[0].comparisons[0].looks = vec![
        look("2027-01-01T00:00:00Z", 1.0),
        look("2027-01-08T00:00:00Z", 3.0),
    ];

    // The vertical axis runs from 0 at y = 140 to 4 at y = 8.
    let html = report.html();
    assert!(html.contains("class=\"effect\" points=\"64.0,107.0 554.0,41.0\""));
    assert!(html.contains(">2027-01-08</text>"));
}

#[test]
fn html_report_escapes_names() {
    let odd = |name: &str| format!("<{name}x>`\"'&");
    let variant = odd("v");
    let event = odd("e");
    let metrics = json!([{"name": odd("m"), "kind": "mean", "event": "e"}, {"name": "n", "kind": "count", "event": event}]);
    let design = design(
        &json!({"hypothesis": odd("h"), "variants": [odd("c"), variant], "metrics": metrics}),
    );
    let mut data =
        Data::default()
            .with(&odd("c"), 200, &[1.0, 2.0])
            .with(&variant, 200, &[3.0, 4.0]);
    data.exposures[0].experiment = Some(odd("o"));
    data.exposures[1..50]
        .iter_mut()
        .for_each(|line| line.time -= DAY);
    for data in [data.clone(), data.with(&variant, 200, &[3.0])] {
        let html = data.report(&design, Horizon::Whole).html();
        for name in ["v", "e", "m", "h", "c", "o"] {
            assert!(
                !html.contains(&format!("<{name}x")) && html.contains(&format!("&#60;{name}x")),
                "{name}"
            );
        }
        assert!(!html.contains("\"'&"));
    }
}

#[test]
fn degenerate_data_gives_only_finite_numbers() {
    let metrics = json!([
        {"name": "p", "kind": "proportion", "event": "e", "baseline": 0.1, "effect": 0.1},
        {"name": "m", "kind": "mean", "event": "e"},
        {"name": "g", "kind": "mean", "event": "e", "role": "guardrail", "better": "higher", "margin": 1},
        {"name": "r", "kind": "ratio", "numerator": {"count": "e"}, "denominator": {"sum": "e"}},
        {"name": "z", "kind": "ratio", "numerator": {"sum": "e"}, "denominator": {"count": "never"}},
        {"name": "q", "kind": "quantile", "event": "e", "quantile": 0.5},
    ]);
    let sides: [(usize, &[f64]); 8] = [
        (0, &[]),
        (1, &[3.0]),
        (90, &[]),
        (90, &[0.0]),
        (90, &[0.1]),
        (90, &[-1.0, 1.0]),
        (90, &[1e15, -1e15, 1e-9]),
        (90, &[f64::NAN, 1e300]),
    ];
    for (method, cluster) in [
        ("fixed", None),
        ("sequential", None),
        ("group_sequential", None),
        ("sequential", Some("company")),
    ] {
        let design = design(
            &json!({"method": method, "cluster": cluster, "units": 500, "metrics": metrics}),
        );
        for (control, new) in sides
            .iter()
            .flat_map(|side| sides.map(|other| (side, other)))
        {
            let data = Data::default()
                .with("control", control.0, control.1)
                .with("new", new.0, new.1);
            for horizon in [
                Horizon::Whole,
                Horizon::Running(0),
                Horizon::Running(9 * DAY),
                Horizon::Stopped(3 * HOUR),
            ] {
                let report = data.report(&design, horizon);
                assert_finite(&report);
                let is_moved = matches!(report.decision, Decision::Ship | Decision::Stop);
                assert!(!(is_moved && *control == new), "{}", report.text());
            }
        }
    }
}

/// Returns a plan in which `m` gains, with a guardrail on the same event for which more is bad.
fn with_guardrail(changes: Value) -> holdfast_experiment::Design {
    let mut guardrail = json!({"name": "g", "event": "e", "role": "guardrail", "better": "lower"});
    guardrail
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    design(&json!({"metrics": [{"name": "m", "kind": "mean", "event": "e"}, guardrail]}))
}

#[test]
fn guardrail_violation_is_detected_with_constant_or_tied_values() {
    let constant = Data::default()
        .with("control", 200, &[1.0])
        .with("new", 200, &[2.0]);
    let tied = Data::default()
        .with("control", 200, &[1.0, 1.0, 1.0, 2.0])
        .with("new", 200, &[5.0, 5.0, 5.0, 4.0]);
    for (data, kind) in [
        (constant, json!({"kind": "mean"})),
        (tied, json!({"kind": "quantile", "quantile": 0.5})),
    ] {
        let report = data.report(&with_guardrail(kind), Horizon::Whole);
        assert_eq!(report.decision, Decision::Stop, "{}", report.text());
    }
}

#[test]
fn guardrail_with_an_open_window_delays_shipping_but_an_unchanged_one_does_not() {
    for (guardrail, decision) in [
        (json!({"kind": "mean", "window": "30d"}), Decision::Wait),
        (json!({"kind": "count"}), Decision::Ship),
    ] {
        let report = two(12.0).report(&with_guardrail(guardrail), Horizon::Running(3 * DAY));
        assert_eq!(report.decision, decision, "{}", report.text());
    }
}

#[test]
fn events_in_another_case_or_before_their_exposures_are_reported() {
    let mut miscased = two(12.0);
    let mut early = two(12.0);
    miscased.events[0].name = "E".to_owned();
    early
        .events
        .iter_mut()
        .for_each(|event| event.time -= 12 * HOUR);
    for (data, words) in [
        (&miscased, "`E` events are ignored"),
        (&early, "occur just before it"),
        (&early, "No test could be run"),
    ] {
        let text = data.report(&design(&json!({})), Horizon::Whole).text();
        assert!(text.contains(words), "{text}");
    }
}

/// Returns the report on the value of an order, among 1,000 visitors per variant of whom some buy.
fn report_on_orders(role: &str, buyers: usize, control: &[f64], new: &[f64]) -> Report {
    let metric = json!({"name": "order", "kind": "ratio", "numerator": {"sum": "e"}, "denominator": {"count": "e"},
        "role": role, "better": "higher"});
    Data::default()
        .with("control", buyers, control)
        .with("control", 1_000 - buyers, &[])
        .with("new", buyers, new)
        .with("new", 1_000 - buyers, &[])
        .report(
            &design(&json!({"metrics": [metric]})),
            Horizon::Running(3 * DAY),
        )
}

#[test]
fn a_ratio_needs_twenty_units_with_a_denominator() {
    for role in ["primary", "guardrail"] {
        for buyers in [1, 2, 19] {
            let report = report_on_orders(role, buyers, &[20.0, 20.001], &[19.99, 19.991]);
            let comparison = &report.metrics[0].comparisons[0];
            assert_eq!(
                (report.decision, comparison.status),
                (Decision::Wait, Status::TooEarly)
            );
            assert!(comparison.absolute.is_none() && comparison.looks.is_empty());
            assert!(
                comparison.words.contains("20 units that contribute"),
                "{}",
                comparison.words
            );
            assert!(report.metrics[0].variants[0].value.is_some());
        }

        let report = report_on_orders(role, 20, &[20.0, 22.0], &[15.0, 17.0]);
        assert_eq!(report.decision, Decision::Stop, "{}", report.text());
    }
}

#[test]
fn metric_dominated_by_one_unit_is_reported_as_too_early() {
    let mut data = two(10.0);
    let bot = Line {
        value: Some(50.0),
        ..data.events[399].clone()
    };
    data.events.extend(vec![bot; 5_000]);

    for kind in [
        json!({"kind": "ratio", "event": null, "numerator": {"sum": "e"}, "denominator": {"count": "e"}}),
        json!({"kind": "quantile", "quantile": 0.5}),
    ] {
        let report = data.report(&with_guardrail(kind), Horizon::Whole);
        assert_eq!(
            report.metrics[1].comparisons[0].status,
            Status::TooEarly,
            "{}",
            report.text()
        );
    }
}

#[test]
fn a_guardrail_without_events_does_not_allow_shipping() {
    let design = with_guardrail(json!({"kind": "count", "event": "crash"}));
    for (horizon, decision) in [
        (Horizon::Running(3 * DAY), Decision::Wait),
        (Horizon::Whole, Decision::Inconclusive),
    ] {
        let report = two(12.0).report(&design, horizon);
        assert_eq!(report.decision, decision);
        assert!(
            report.text().contains("the metric is 0 in every variant"),
            "{}",
            report.text()
        );
    }
}
