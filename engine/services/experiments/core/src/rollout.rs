//! Validates a plan's ramp, segments, derived events and percentile caps.

use crate::{
    Design, Plan,
    design::{check_names, require},
    error::PlanError,
    plan::{Cap, DerivedEvent, Kind, Phase},
};
use holdfast_flags::Filter;
use serde_json::json;
use std::sync::Arc;

const MAX_PHASES: usize = 50;
const MAX_SEGMENTS: usize = 5;

/// Parses a percentile such as `99%` or `p99` into a fraction.
fn percentile(text: &str) -> Option<f64> {
    let percent: f64 = text
        .strip_suffix('%')
        .or(text.strip_prefix('p'))?
        .trim()
        .parse()
        .ok()?;
    (percent > 0.0 && percent < 100.0).then_some(percent / 100.0)
}

/// The rows that make up an event of the plan.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    /// The name that the rows have.
    pub name: String,
    pub filter: Option<Arc<Filter>>,
    pub sql: Option<String>,
}

impl Phase {
    /// Returns the time at which the phase is planned to begin, in an experiment that began at `origin`.
    pub(crate) fn start(&self, plan: &Plan, origin: i64) -> Result<i64, PlanError> {
        match (self.after, &self.at) {
            (Some(after), None) => Ok(origin + after.0),
            (None, Some(time)) => holdfast_events::parse_time(time, &plan.files)
                .map_err(|reason| PlanError::field("ramp", reason)),
            _ => Err(PlanError::field(
                "ramp",
                r#"a phase needs either `after` or `at`, as in {"after": "2d", "traffic": "50%"}"#,
            )),
        }
    }
}

impl Plan {
    /// Returns the source of an event that a metric names.
    pub(crate) fn source(&self, name: &str) -> Result<Source, PlanError> {
        let field = format!("events.{name}");
        let Some(derived) = self.events.get(name) else {
            return Ok(Source {
                name: name.to_owned(),
                filter: None,
                sql: None,
            });
        };
        match derived {
            DerivedEvent {
                event,
                condition: Some(condition),
                sql: None,
            } => {
                check_names(event, &field)?;
                let filter = Filter::new(condition)
                    .map_err(|reason| PlanError::field(format!("{field}.where"), reason))?;
                Ok(Source {
                    name: event.as_deref().unwrap_or(name).to_owned(),
                    filter: Some(Arc::new(filter)),
                    sql: None,
                })
            }
            DerivedEvent {
                event: None,
                condition: None,
                sql: Some(sql),
            } => {
                let sql = sql.trim_end().trim_end_matches(';');
                require(!sql.contains(';'), &field, "`sql` must be one query")?;
                Ok(Source {
                    name: format!("$sql/{name}"),
                    filter: None,
                    sql: Some(sql.to_owned()),
                })
            }
            _ => Err(PlanError::field(
                field,
                "specify either `event` and `where`, or `sql`",
            )),
        }
    }

    pub(crate) fn check(&self, design: &Design) -> Result<(), PlanError> {
        let unused = self
            .events
            .keys()
            .find(|name| !design.events.contains(name));
        if let Some(name) = unused {
            return Err(PlanError::field(
                format!("events.{name}"),
                "no metric uses this event",
            ));
        }
        check_names(&self.segments, "segments")?;
        require(
            self.segments.len() <= MAX_SEGMENTS,
            "segments",
            &format!("at most {MAX_SEGMENTS} attributes are allowed"),
        )?;
        require(
            self.segments.is_empty() || self.cluster.is_none(),
            "segments",
            "are not supported with `cluster`",
        )?;
        for metric in &self.metrics {
            let Some(Cap::Percentile(cap)) = &metric.cap else {
                continue;
            };
            require(
                percentile(cap).is_some() && matches!(metric.kind, Kind::Mean | Kind::Count),
                &format!("metric `{}`", metric.name),
                r#"`cap` must be a number or a percentile such as "99%", and applies only to a mean or a count"#,
            )?;
        }
        self.check_ramp(design)
    }

    fn check_ramp(&self, design: &Design) -> Result<(), PlanError> {
        let check = |holds, reason: &str| require(holds, "ramp", reason);
        check(
            self.ramp.len() <= MAX_PHASES,
            &format!("at most {MAX_PHASES} phases are allowed"),
        )?;
        let mut start = 0;
        let mut traffic = self.traffic;
        for phase in &self.ramp {
            let phase_start = phase.start(self, 0)?;
            check(
                phase.at.is_some() == self.ramp[0].at.is_some(),
                "use `after` in all phases, or `at` in all",
            )?;
            check(
                phase_start > start,
                "each phase must begin later than the one before; the plan's own `traffic` and `variants` are the first",
            )?;
            check(
                phase.traffic.is_some() || phase.weights.is_some(),
                "a phase needs `traffic` or `weights`",
            )?;
            check(
                phase.traffic.is_none_or(|raised| raised > traffic),
                "`traffic` must grow, beginning with the plan's own `traffic`",
            )?;
            start = phase_start;
            traffic = phase.traffic.unwrap_or(traffic);
            if let Some(weights) = &phase.weights {
                check(
                    !design.has_flags(),
                    "`weights` would move users between variants: raise `traffic` instead",
                )?;
                let has_weight = |name: &str| {
                    weights
                        .get(name)
                        .is_some_and(|weight| (1e-9..=1e15).contains(weight))
                };
                let is_complete =
                    weights.len() == design.arms.len() && design.variants().all(has_weight);
                check(
                    is_complete,
                    "`weights` must give each variant a weight above 0",
                )?;
            }
        }
        Ok(())
    }
}

impl Design {
    /// Returns the whole plan as JSON, with its defaults.
    pub fn definition(&self) -> String {
        // Stored plans are compared as text, and those with a percentile cap have sorted keys.
        if self.has_percentile_caps() {
            return json!(self.plan).to_string();
        }
        serde_json::to_string(&self.plan).expect("a plan encodes")
    }

    /// Returns whether a metric's `cap` is a percentile.
    pub fn has_percentile_caps(&self) -> bool {
        let mut metrics = self.plan.metrics.iter();
        metrics.any(|metric| matches!(metric.cap, Some(Cap::Percentile(_))))
    }

    /// Returns the percentile at which a metric is capped, as a fraction.
    pub(crate) fn percentile_cap(&self, metric: usize) -> Option<f64> {
        match &self.plan.metrics.get(metric)?.cap {
            Some(Cap::Percentile(text)) => percentile(text),
            Some(Cap::Value(_)) | None => None,
        }
    }

    /// Returns the attributes by which results are broken down.
    pub fn segments(&self) -> &[String] {
        &self.plan.segments
    }

    /// Returns whether an event of the plan is defined by a query.
    pub fn has_queries(&self) -> bool {
        self.sources.iter().any(|source| source.sql.is_some())
    }

    /// Returns whether the plan changes the weights of its variants, which only another system can have done.
    pub fn changes_weights(&self) -> bool {
        self.plan.ramp.iter().any(|phase| phase.weights.is_some())
    }
}
