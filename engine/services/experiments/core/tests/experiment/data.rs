//! Plans and rows for tests, and the way from these to a report.

use holdfast_events::Row;
use holdfast_experiment::{Design, Exposed, Horizon, Report};
use serde_json::{Value, json};
use std::sync::Arc;

pub const HOUR: i64 = 3_600_000_000;
pub const DAY: i64 = 24 * HOUR;

/// Returns a small plan with some members replaced. A null removes a member.
pub fn plan(changes: &Value) -> Value {
    let mut plan = json!({"id": "test", "variants": ["control", "new"], "window": "1d",
        "metrics": [{"name": "m", "kind": "mean", "event": "e"}]});
    let members = plan.as_object_mut().unwrap();
    members.extend(changes.as_object().unwrap().clone());
    members.retain(|_, value| !value.is_null());
    plan
}

pub fn design(changes: &Value) -> Design {
    Design::read(&plan(changes).to_string()).unwrap()
}

/// An exposure or an event that owns its texts.
#[derive(Clone, Debug, Default)]
pub struct Line {
    pub time: i64,
    pub unit: String,
    pub name: String,
    pub value: Option<f64>,
    pub id: Option<String>,
    pub experiment: Option<String>,
    pub cluster: Option<String>,
}

impl Line {
    pub fn new(time: i64, unit: &str, name: &str, value: Option<f64>) -> Line {
        Line {
            time,
            unit: unit.to_owned(),
            name: name.to_owned(),
            value,
            ..Line::default()
        }
    }

    fn row(&self) -> Row<'_> {
        Row {
            line: 1,
            time: self.time,
            unit: &self.unit,
            name: &self.name,
            value: self.value,
            id: self.id.as_deref(),
            experiment: self.experiment.as_deref(),
            cluster: self.cluster.as_deref(),
        }
    }
}

#[derive(Clone, Default)]
pub struct Data {
    pub exposures: Vec<Line>,
    pub events: Vec<Line>,
}

impl Data {
    /// Adds units to a variant, all on the first day. Each has one event `e`, and they take the values in turn.
    pub fn with(mut self, variant: &str, units: usize, values: &[f64]) -> Data {
        for at in 0..units {
            let unit = format!("u{}", self.exposures.len());
            let cluster = Some(format!("{variant}{}", at / 3));
            self.exposures.push(Line {
                cluster,
                ..Line::new(HOUR, &unit, variant, None)
            });
            let value = values.iter().cycle().nth(at);
            self.events
                .extend(value.map(|value| Line::new(2 * HOUR, &unit, "e", Some(*value))));
        }
        self
    }

    pub fn report(&self, design: &Design, horizon: Horizon) -> Report {
        self.report_within(design, horizon, 1 << 28).0
    }

    /// Returns the report and the number of passes, with so much memory for events.
    pub fn report_within(&self, design: &Design, horizon: Horizon, bytes: usize) -> (Report, u32) {
        let mut exposed = Exposed::new(Arc::new(design.clone()), horizon);
        for line in &self.exposures {
            exposed.take(&line.row()).unwrap();
        }
        let mut join = exposed.join();
        let mut passes = 0;
        join.hold_at_most(bytes);
        loop {
            passes += 1;
            self.events.iter().for_each(|line| join.take(&line.row()));
            if !join.end_pass() {
                return (join.report(), passes);
            }
        }
    }
}

#[track_caller]
pub fn assert_close(found: f64, expected: f64) {
    assert!(
        (found - expected).abs() <= 1e-9 * expected.abs().max(1.0),
        "{found} is not {expected}"
    );
}
