//! The members of a plan that data versions 23 and 29 added. They are kept apart, because [`Plan`] cannot gain fields.

use crate::{
    Design, Plan, Share, Span,
    design::{check_names, require},
    error::PlanError,
    plan::Kind,
};
use holdfast_flags::Filter;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, sync::Arc};

const MEMBERS: [&str; 3] = ["ramp", "segments", "events"];
const MAX_PHASES: usize = 50;
const MAX_SEGMENTS: usize = 5;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Extension {
    /// The phases after the first, which has the plan's `traffic` and weights.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ramp: Vec<Phase>,
    /// The attributes of exposures by which primary metrics are broken down.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub segments: Vec<String>,
    /// Events that are derived from others, or from a query.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    events: BTreeMap<String, Derived>,
    /// The caps that are percentiles, as written, by the index of their metric.
    #[serde(skip)]
    caps: BTreeMap<usize, String>,
}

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

/// Removes the caps that are text from a plan's metrics.
fn take_caps(plan: &mut Map<String, Value>) -> BTreeMap<usize, String> {
    let metrics = plan.get_mut("metrics").and_then(Value::as_array_mut);
    let caps = metrics
        .into_iter()
        .flatten()
        .enumerate()
        .filter_map(|(index, metric)| {
            let cap = metric.get_mut("cap").filter(|cap| cap.is_string())?;
            Some((index, cap.take().as_str()?.to_owned()))
        });
    caps.collect()
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Phase {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Share>,
    /// The weights of the variants, in an experiment that another system ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weights: Option<BTreeMap<String, f64>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Derived {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    event: Option<String>,
    #[serde(default, rename = "where", skip_serializing_if = "Option::is_none")]
    condition: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sql: Option<String>,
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
    pub fn start(&self, plan: &Plan, origin: i64) -> Result<i64, PlanError> {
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

impl Extension {
    /// Splits a plan's JSON. Returns `None` if it has none of these members.
    pub fn split(json: &str) -> Result<Option<(Plan, Extension)>, PlanError> {
        let mut plan: Map<String, Value> = serde_json::from_str(json).unwrap_or_default();
        let extracted: Map<String, Value> = MEMBERS
            .iter()
            .filter_map(|name| plan.remove_entry(*name))
            .collect();
        let caps = take_caps(&mut plan);
        if extracted.is_empty() && caps.is_empty() {
            return Ok(None);
        }
        let plan = serde_path_to_error::deserialize(Value::Object(plan))?;
        let extension = serde_path_to_error::deserialize(Value::Object(extracted))?;
        Ok(Some((plan, Extension { caps, ..extension })))
    }

    /// Returns the source of an event that a metric names.
    pub fn source(&self, name: &str) -> Result<Source, PlanError> {
        let field = format!("events.{name}");
        let Some(derived) = self.events.get(name) else {
            return Ok(Source {
                name: name.to_owned(),
                filter: None,
                sql: None,
            });
        };
        match derived {
            Derived {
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
            Derived {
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

    pub fn check(&self, design: &Design) -> Result<(), PlanError> {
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
            self.segments.is_empty() || design.plan.cluster.is_none(),
            "segments",
            "are not supported with `cluster`",
        )?;
        for (index, cap) in &self.caps {
            let metric = &design.plan.metrics[*index];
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
        let mut traffic = design.plan.traffic;
        for phase in &self.ramp {
            let phase_start = phase.start(&design.plan, 0)?;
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
            (start, traffic) = (phase_start, phase.traffic.unwrap_or(traffic));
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
        let plan = serde_json::to_string(&self.plan).expect("a plan encodes");
        if !self.is_extended() {
            return plan;
        }
        if self.has_percentile_caps() {
            let mut all = json!(self.plan);
            for (name, member) in json!(self.extension).as_object().into_iter().flatten() {
                all[name] = member.clone();
            }
            for (index, cap) in &self.extension.caps {
                all["metrics"][*index]["cap"] = cap.as_str().into();
            }
            return all.to_string();
        }

        let extension = serde_json::to_string(&self.extension).expect("a plan encodes");
        format!("{},{}", &plan[..plan.len() - 1], &extension[1..])
    }

    /// Returns whether a metric's `cap` is a percentile.
    #[doc(hidden)]
    pub fn has_percentile_caps(&self) -> bool {
        !self.extension.caps.is_empty()
    }

    /// Returns the percentile at which a metric is capped, as a fraction.
    pub(crate) fn percentile_cap(&self, metric: usize) -> Option<f64> {
        percentile(self.extension.caps.get(&metric)?)
    }

    /// Returns whether the plan has `ramp`, `segments`, `events` or a percentile cap.
    pub fn is_extended(&self) -> bool {
        self.extension != Extension::default()
    }

    /// Returns the attributes by which results are broken down.
    pub fn segments(&self) -> &[String] {
        &self.extension.segments
    }

    /// Returns whether an event of the plan is defined by a query.
    pub fn has_queries(&self) -> bool {
        self.sources.iter().any(|source| source.sql.is_some())
    }

    /// Returns whether the plan changes the weights of its variants, which only another system can have done.
    pub fn changes_weights(&self) -> bool {
        self.extension
            .ramp
            .iter()
            .any(|phase| phase.weights.is_some())
    }
}
