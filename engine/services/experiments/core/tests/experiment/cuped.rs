//! CUPED on events that are totals over a period.

use crate::data::{DAY, Data, HOUR, Line, assert_close, design};
use holdfast_experiment::{Horizon, Report};
use serde_json::json;

const SECOND: i64 = HOUR / 3_600;

/// Returns a row per unit and period, dated at the period's beginning. `boost` is added to the treated units' row that
/// contains their exposure.
fn totals(period: i64, offset: i64, boost: f64) -> Data {
    let mut data = Data::default();
    for number in 0..200_i32 {
        let unit = format!("u{number}");
        let exposure = 10 * period + offset + period / 201 * i64::from(number + 1);
        let variant = if number % 2 == 0 { "control" } else { "new" };
        data.exposures
            .push(Line::new(exposure, &unit, variant, None));
        for step in 0..20 {
            let is_treated = step == 10 && variant == "new";
            let value = f64::from(number / 2 % 7) + if is_treated { boost } else { 0.0 };
            data.events.push(Line::new(
                i64::from(step) * period + offset,
                &unit,
                "e",
                Some(value),
            ));
        }
    }
    data
}

/// Analyses a window of four periods, with the two periods before as the covariate.
fn analyse(data: &Data, period: i64) -> Report {
    let span = |periods: i64| format!("{}s", periods * period / SECOND);
    let metric = json!({"name": "m", "kind": "mean", "event": "e", "cuped": span(2)});
    data.report(
        &design(&json!({"window": span(4), "metrics": [metric]})),
        Horizon::Whole,
    )
}

#[test]
fn the_period_of_the_exposure_is_not_in_the_covariate() {
    for (period, offset) in [
        (SECOND, SECOND),
        (60 * SECOND, 0),
        (HOUR, 0),
        (6 * HOUR, 0),
        (DAY, 0),
        (DAY, -11 * HOUR / 2),
        (7 * DAY, 4 * DAY),
    ] {
        let report = analyse(&totals(period, offset, 50.0), period);
        assert_eq!(
            report,
            analyse(&totals(period, offset, 0.0), period),
            "{period}"
        );
        // Four whole periods are explained by two.
        assert_close(report.metrics[0].theta.unwrap(), 2.0);
        assert_eq!(report.event_rows, 4_000);
    }
}

#[test]
fn daily_resolution_is_detected_despite_a_few_exact_timestamps() {
    let reports = [0.0, 50.0].map(|boost| {
        let mut data = totals(DAY, 0, boost);
        data.events
            .extend([HOUR, HOUR + 1].map(|time| Line::new(time, "u1", "e", Some(1.0))));
        analyse(&data, DAY)
    });
    assert_eq!(reports[0], reports[1]);
    assert!(reports[0].text().contains("a resolution of 1 day"));
    assert!(
        reports[0].metrics[0]
            .sql
            .contains("<= u.exposed_at - INTERVAL '86400' SECOND")
    );
}
