//! Ramps, derived events, segments and anonymous ids.

use crate::data::{DAY, Data, HOUR, Line, assert_close, design, plan};
use holdfast_events::{Kind, read_with_attributes};
use holdfast_experiment::{
    Admission, Design, Exposed, Horizon, Report, Timeline,
    report::{Decision, Status},
};
use serde_json::{Value, json};
use std::sync::Arc;

/// Three weeks in which `new` gets 10, 50 and 90 % of the units, while sales rise. In each, `new` sells `gain` more.
fn ramp(gain: f64) -> Data {
    let mut data = Data::default();
    for (week, share) in [1, 5, 9].into_iter().enumerate() {
        for number in 0..2_000 {
            let unit = format!("{week}-{number}");
            let time = week as i64 * 7 * DAY + HOUR;
            let is_new = number % 10 < share;
            data.exposures.push(Line::new(
                time,
                &unit,
                if is_new { "new" } else { "control" },
                None,
            ));
            let value =
                10.0 * week as f64 + f64::from(number / 10 % 2) + if is_new { gain } else { 0.0 };
            data.events.push(Line::new(time, &unit, "e", Some(value)));
        }
    }
    data
}

fn has_warning(report: &Report, text: &str) -> bool {
    report.warnings.iter().any(|warning| warning.contains(text))
}

#[test]
fn a_changing_split_neither_fakes_nor_hides_an_effect() {
    let phases = json!([{"after": "7d", "weights": {"control": 1, "new": 1}}, {"after": "14d", "weights": {"control": 1, "new": 9}}]);
    let ratio = json!({"name": "r", "kind": "ratio", "numerator": {"sum": "e"}, "denominator": {"count": "e"}});
    let metrics = json!([{"name": "m", "kind": "mean", "event": "e"}, ratio, {"name": "q", "kind": "quantile", "event": "e", "quantile": 0.5}]);
    let declared =
        json!({"variants": {"control": 9, "new": 1}, "ramp": phases, "metrics": metrics});
    for (plan, warning) in [
        (json!({"metrics": metrics}), "The split changed"),
        (declared, "The weights changed"),
    ] {
        for (gain, decision) in [
            (0.0, Decision::Inconclusive),
            (0.5, Decision::Ship),
            (-0.5, Decision::Stop),
        ] {
            let report = ramp(gain).report(&design(&plan), Horizon::Whole);
            assert_eq!(report.decision, decision, "{}", report.text());
            assert!(
                has_warning(&report, warning) && report.split.is_healthy,
                "{}",
                report.text()
            );
            for metric in &report.metrics[..2] {
                assert_close(metric.comparisons[0].absolute.unwrap().effect, gain);
            }
            assert_eq!(report.metrics[2].comparisons[0].status, Status::TooEarly);
        }
    }
}

#[test]
fn a_pause_is_shown_with_the_units_that_it_affects() {
    let mut design = design(&json!({}));
    let timeline = Timeline {
        pauses: vec![(2 * HOUR, Some(3 * HOUR)), (2 * DAY, None)],
        ..Timeline::default()
    };
    design.follow(timeline);
    let report = Data::default()
        .with("control", 30, &[1.0])
        .with("new", 30, &[1.0])
        .report(&design, Horizon::Whole);
    assert!(has_warning(
        &report,
        "until 1970-01-01 03:00:00 UTC, while its flag was off. That overlaps the windows of 60 units"
    ));
    assert!(has_warning(&report, "windows of 0 units"));
}

#[test]
fn invalid_ramps_and_events_are_rejected() {
    let filter = json!({"==": [{"var": "a"}, 1]});
    for (changes, error) in [
        (
            json!({"ramp": [{"after": "1d", "traffic": "50%"}]}),
            "must grow",
        ),
        (
            json!({"traffic": "5%", "ramp": [{"traffic": "50%"}]}),
            "either `after` or `at`",
        ),
        (
            json!({"traffic": "5%", "ramp": [{"after": "2d", "traffic": "9%"}, {"after": "1d", "traffic": "50%"}]}),
            "later than",
        ),
        (
            json!({"traffic": "5%", "ramp": [{"after": "1d", "share": "50%"}]}),
            "unknown field `share`",
        ),
        (
            json!({"flag": "f", "ramp": [{"after": "1d", "weights": {"control": 1, "new": 2}}]}),
            "would move users",
        ),
        (
            json!({"ramp": [{"after": "1d", "weights": {"control": 1}}]}),
            "each variant a weight",
        ),
        (
            json!({"events": {"other": {"where": filter}}}),
            "no metric uses",
        ),
        (
            json!({"events": {"e": {"where": {"country": "NL"}}}}),
            "unknown operator",
        ),
        (
            json!({"events": {"e": {"sql": "SELECT 1; SELECT 2"}}}),
            "one query",
        ),
        (
            json!({"segments": ["a"], "cluster": "c"}),
            "not supported with `cluster`",
        ),
    ] {
        let found = Design::read(&plan(&changes).to_string())
            .unwrap_err()
            .to_string();
        assert!(found.contains(error), "{changes}: {found}");
    }
}

/// Analyses CSV files. `links` has pairs of an anonymous id and a user id.
fn analyse(changes: &Value, exposures: &str, events: &[&str], links: &[(&str, &str)]) -> Report {
    let design = Arc::new(design(changes));
    let mut exposed = Exposed::new(design.clone(), Horizon::Whole);
    let mut admission = Admission::new(&design, None);
    let (options, table) = Default::default();
    read_with_attributes(
        Kind::Exposures,
        &mut exposures.replace('@', "2026-03-02T10:00:00Z").as_bytes(),
        &options,
        &table,
        &mut |row, more| {
            admission
                .admit(&design, row, more)
                .map_or(Ok(()), |row| exposed.take_with(&row, more))
        },
    )
    .unwrap();
    for (anonymous, user) in links {
        exposed.aliases().link(anonymous, user);
    }
    let mut join = exposed.join();
    for file in events {
        read_with_attributes(
            Kind::Events,
            &mut file.replace('@', "2026-03-02T11:00:00Z").as_bytes(),
            &options,
            &table,
            &mut |row, more| {
                join.take_with(row, more);
                Ok(())
            },
        )
        .unwrap();
    }
    join.end_pass();
    join.report()
}

fn values(report: &Report, metric: usize) -> Vec<f64> {
    report.metrics[metric]
        .variants
        .iter()
        .map(|variant| variant.value.unwrap())
        .collect()
}

#[test]
fn exposures_are_filtered_by_the_plans_flag_and_audience() {
    let exposures = "time,unit,variant,flag_key,country\n@,a,0,test,NL\n@,b,1,test,NL\n@,c,1,test,US\n@,d,false,test,NL\n@,e,blue,other,NL";
    let report = analyse(
        &json!({"audience": {"==": [{"var": "country"}, "NL"]}}),
        exposures,
        &["time,unit,event,value\n@,b,e,4"],
        &[],
    );
    assert_eq!(values(&report, 0), [0.0, 4.0]);
}

#[test]
fn ga4_has_the_experiment_and_the_variant_in_one_string() {
    let exposures = "time,unit,exp_variant_string\n@,a,ABC-my-test-control\n@,b,ABC-my-test-new\n@,c,ABC-other-new";
    let events = "time,unit,event,value\n@,b,e,4";
    let report = analyse(&json!({"id": "my-test"}), exposures, &[events], &[]);
    assert_eq!(values(&report, 0), [0.0, 4.0]);
}

#[test]
fn anonymous_id_is_linked_only_if_it_maps_to_one_user() {
    let exposures = "time,unit,variant\n@,a,new\n@,shared,control";
    let events = "time,unit,event,value\n@,a,e,1\n@,ann,e,2\n@,bob,e,4";
    let report = analyse(
        &json!({}),
        exposures,
        &[events],
        &[("a", "ann"), ("shared", "bob"), ("shared", "cy")],
    );
    assert_eq!(values(&report, 0), [0.0, 3.0]);
    assert!(report.metrics[0].sql.starts_with("-- No query"));
}

#[test]
fn currencies_are_not_added_but_can_be_selected() {
    let files = [
        "time,unit,event,value,currency\n@,a,e,1000,JPY",
        "time,unit,event,value,currency\n@,a,e,7,usd",
    ];
    let metrics = json!([{"name": "all", "kind": "mean", "event": "e"}, {"name": "usd", "kind": "mean", "event": "usd"}]);
    let plan = json!({"events": {"usd": {"event": "e", "where": {"==": [{"var": "currency"}, "USD"]}}}, "metrics": metrics});
    let report = analyse(
        &plan,
        "time,unit,variant\n@,a,new\n@,b,control",
        &files,
        &[],
    );
    assert!(
        has_warning(
            &report,
            "`all` is not tested: `e` has values in JPY and USD"
        ) && !has_warning(&report, "`usd` is not")
    );
    assert_eq!(values(&report, 1), [0.0, 7.0]);
}

#[test]
fn events_that_would_be_misread_get_a_warning() {
    let exposures = "time,unit,variant\n@,a,new\n@,b,control";
    let counted = json!({"metrics": [{"name": "m", "kind": "proportion", "event": "e"}]});
    let filtered = json!({"events": {"e": {"where": {"==": [{"var": "contry"}, "NL"]}}}});
    for (plan, events, warning) in [
        (
            &counted,
            "time,unit,event,value\n@,a,e,1\n@,b,e,0",
            "have the value 0",
        ),
        (
            &counted,
            "date,unit,event\n2026-03-02,a,e\n2026-03-03,b,e",
            "dates but no times of day",
        ),
        (
            &filtered,
            "time,unit,event,country\n@,a,e,NL",
            "the attribute `contry`",
        ),
    ] {
        assert!(
            has_warning(&analyse(plan, exposures, &[events], &[]), warning),
            "{warning}"
        );
    }
}

#[test]
fn segments_get_multiple_testing_correction_and_do_not_affect_the_decision() {
    let mut exposures = "time,unit,variant,country".to_owned();
    let mut events = "time,unit,event,value".to_owned();
    for unit in 0..800 {
        let variant = unit % 2;
        let country = unit / 2 % 4;
        exposures += &format!("\n@,{unit},{variant},c{country}");
        let gain = [0.3, -0.3, 0.15, -0.15][country] * variant as f64;
        events += &format!("\n@,{unit},e,{}", (unit / 8 % 2) as f64 + gain);
    }
    let report = analyse(
        &json!({"segments": ["country"], "method": "fixed", "correction": "none"}),
        &exposures,
        &[&events],
        &[],
    );
    let found = Vec::from_iter(
        report
            .metrics
            .iter()
            .map(|metric| (&*metric.name, metric.comparisons[0].status)),
    );
    let expected = [
        ("m", Status::Unclear),
        ("m [country = c0]", Status::Better),
        ("m [country = c1]", Status::Worse),
        ("m [country = c2]", Status::Unclear),
        ("m [country = c3]", Status::Unclear),
    ];
    assert_eq!(
        (report.decision, &found[..]),
        (Decision::Inconclusive, &expected[..])
    );
    assert!(
        report.metrics[3].comparisons[0].absolute.unwrap().p_value < 0.05,
        "uncorrected, it would be significant"
    );
}

#[test]
fn a_relative_effect_is_rounded_once() {
    for (new, printed) in [(3.1346, "213 %"), (0.941_176, "5.88 %")] {
        let data = Data::default().with("control", 100, &[0.99, 1.01]).with(
            "new",
            100,
            &[new - 0.01, new + 0.01],
        );
        let text = data.report(&design(&json!({})), Horizon::Whole).text();
        assert_eq!(text.matches(printed).count(), 2, "{text}");
    }
}
