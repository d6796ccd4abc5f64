//! Validates a plan, and derives its arms and the per-unit measures.

use crate::{
    Assignment, Plan, Sizing, Timeline,
    error::{ArmError, PlanError},
    plan::{Factor, Kind, Method, Metric, Role, Term},
    quantity::DAY,
    rollout::Source,
};
use std::collections::BTreeSet;

/// The minimum number of units or clusters per arm for a look to count. The tests rely on a normal approximation.
pub(crate) const MIN_UNITS: u64 = 20;

/// The maximum size of a plan, in bytes.
const MAX_BYTES: usize = 64 << 10;
/// The maximum number of variants or level combinations.
const MAX_ARMS: usize = 32;
const MAX_METRICS: usize = 50;
/// The number of hash buckets for variant assignment.
pub(crate) const BUCKETS: u32 = 1_000_000;

/// A validated plan.
#[derive(Clone, Debug)]
pub struct Design {
    /// The plan.
    pub plan: Plan,
    /// The time from which exposures count, in microseconds since the Unix epoch. If `None`, all exposures count.
    pub start: Option<i64>,
    /// A plan with `variants` has one unnamed factor.
    pub(crate) factors: Vec<Factor>,
    pub(crate) arms: Vec<Arm>,
    pub(crate) events: Vec<String>,
    /// The source of each event.
    pub(crate) sources: Vec<Source>,
    pub(crate) measures: Vec<Measure>,
    pub(crate) timeline: Option<Timeline>,
    /// For each metric of a table with one row per unit, the measure that marks the units without a value. Otherwise empty.
    pub(crate) omissions: Vec<usize>,
    /// For each metric, the measure of its value, and that of its denominator or pre-exposure period.
    pub(crate) inputs: Vec<(usize, Option<usize>)>,
}

/// A variant, or a combination of levels. The first is the control.
#[derive(Clone, Debug)]
pub(crate) struct Arm {
    pub name: String,
    pub share: f64,
    /// The arm's level for each factor.
    pub levels: Vec<usize>,
}

/// A per-unit aggregate of the events between two times, both relative to the unit's first exposure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Measure {
    pub event: usize,
    pub from: i64,
    pub to: i64,
    pub fold: Fold,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fold {
    Count,
    Sum,
    Values,
}

pub(crate) fn require(holds: bool, field: &str, reason: &str) -> Result<(), PlanError> {
    holds
        .then_some(())
        .ok_or_else(|| PlanError::field(field, reason))
}

fn check_id(id: &str, field: &str) -> Result<(), PlanError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_valid =
        id.len() <= 100 && id.starts_with(char::is_alphanumeric) && id.bytes().all(is_plain);
    require(
        is_valid,
        field,
        "must start with a letter or digit, and consist of at most 100 letters, digits, `-`, `_` and `.`",
    )
}

pub(crate) fn check_names<'a>(
    names: impl IntoIterator<Item = &'a String>,
    field: &str,
) -> Result<(), PlanError> {
    let mut seen = BTreeSet::new();
    names.into_iter().try_for_each(|name| {
        let is_forbidden = |letter: char| letter.is_control() || letter == '\\';
        let is_valid = (1..=200).contains(&name.len()) && name.trim() == name && !name.contains(is_forbidden);
        require(is_valid, field, "a name must be 1 to 200 bytes long, with no surrounding whitespace, backslashes or control characters")?;
        require(seen.insert(name.to_lowercase()), field, &format!("`{name}` appears twice"))
    })
}

/// Divides the buckets among the variants of a factor.
pub(crate) fn buckets(factor: &Factor) -> Vec<u32> {
    let total: f64 = factor.variants.iter().map(|variant| variant.weight).sum();
    let mut sum = 0.0;
    let mut before = 0;
    let widths = factor.variants.iter().map(|variant| {
        sum += variant.weight;
        let end = (sum / total * f64::from(BUCKETS)).round() as u32;
        end - std::mem::replace(&mut before, end)
    });
    widths.collect()
}

fn factors(plan: &Plan) -> Result<Vec<Factor>, PlanError> {
    let (factors, field) = if plan.factors.is_empty() {
        let variants = plan.variants.clone();
        let flag = plan.flag.clone();
        (
            vec![Factor {
                name: String::new(),
                variants,
                flag,
            }],
            "variants",
        )
    } else {
        let is_standalone = plan.variants.is_empty() && plan.flag.is_none();
        require(
            is_standalone,
            "factors",
            "set `variants` and `flag` on each factor, not on the plan",
        )?;
        require(
            plan.factors.len() > 1,
            "factors",
            "specify at least two, or use `variants` instead",
        )?;
        check_names(plan.factors.iter().map(|factor| &factor.name), "factors")?;
        (plan.factors.clone(), "factors")
    };
    check_names(factors.iter().flat_map(|factor| &factor.flag), "flag")?;
    let mut arms = 1;
    for factor in &factors {
        let variants = &factor.variants;
        require(
            variants.len() > 1,
            field,
            r#"specify at least two variants, such as ["control", "treatment"]"#,
        )?;
        arms *= variants.len();
        require(
            arms <= MAX_ARMS,
            field,
            &format!("at most {MAX_ARMS} variants or combinations are allowed"),
        )?;
        check_names(variants.iter().map(|variant| &variant.name), field)?;
        let is_clear = factors.len() == 1 || variants.iter().all(|level| !level.name.contains('+'));
        require(
            is_clear,
            field,
            "a level name must not contain `+`, which separates the levels of a combination",
        )?;
        let is_positive = variants
            .iter()
            .all(|variant| (1e-9..=1e15).contains(&variant.weight));
        require(
            is_positive && !buckets(factor).contains(&0),
            field,
            "each weight must be above 0 and at least one millionth of the total",
        )?;
    }
    Ok(factors)
}

fn arms(factors: &[Factor]) -> Vec<Arm> {
    let mut arms = vec![Arm {
        name: String::new(),
        share: 1.0,
        levels: Vec::new(),
    }];
    for factor in factors {
        let total: f64 = factor.variants.iter().map(|level| level.weight).sum();
        let extend = |arm: &Arm, level: usize| Arm {
            name: match arm.name.as_str() {
                "" => factor.variants[level].name.clone(),
                before => format!("{before}+{}", factor.variants[level].name),
            },
            share: arm.share * factor.variants[level].weight / total,
            levels: [&arm.levels[..], &[level]].concat(),
        };
        let all = arms
            .iter()
            .flat_map(|arm| (0..factor.variants.len()).map(move |level| extend(arm, level)));
        arms = all.collect();
    }
    arms
}

fn check_metric(plan: &Plan, metric: &Metric) -> Result<(), PlanError> {
    let check = |holds, reason| require(holds, &format!("metric `{}`", metric.name), reason);
    let kind = metric.kind;
    let window = metric.window.unwrap_or(plan.window);
    let present = [
        metric.numerator.is_some(),
        metric.denominator.is_some(),
        metric.event.is_none(),
    ];
    match kind {
        Kind::Ratio => check(
            present == [true; 3],
            "a ratio requires `numerator` and `denominator`, and must not have `event`",
        )?,
        _ => check(
            present == [false; 3],
            "`event` is required; `numerator` and `denominator` apply only to ratios",
        )?,
    }
    let is_inner = metric
        .quantile
        .is_some_and(|share| share.0 > 0.0 && share.0 < 1.0);
    check(
        if kind == Kind::Quantile {
            is_inner
        } else {
            metric.quantile.is_none()
        },
        "`quantile` must be between 0 and 1; it is required for the kind `quantile` and not allowed for other kinds",
    )?;
    check(
        kind != Kind::Retention || metric.after.is_some(),
        r#"retention requires `after`, such as "7d", and a longer `window`"#,
    )?;
    check(
        metric.after.unwrap_or_default() < window,
        "`window` must end later than `after`; both are measured from the first exposure",
    )?;
    let is_plain = !matches!(kind, Kind::Ratio | Kind::Quantile) && plan.cluster.is_none();
    check(
        metric.cuped.is_none() || is_plain,
        "`cuped` is not supported for ratios, quantiles or clusters",
    )?;
    let may_cap = |cap: f64| cap > 0.0 && matches!(kind, Kind::Mean | Kind::Count);
    check(
        metric.fixed_cap().is_none_or(may_cap),
        "`cap` must be above 0, and applies only to a mean or a count",
    )?;
    match metric.role {
        Role::Guardrail => check(
            metric.better.is_some(),
            r#"a guardrail must set `better` to "higher" or "lower""#,
        ),
        _ => check(
            metric.margin.is_none() && !metric.stops,
            r#"`margin` and `stops` require "role": "guardrail""#,
        ),
    }
}

fn check_settings(plan: &Plan) -> Result<(), PlanError> {
    check_id(&plan.id, "id")?;
    plan.layer
        .iter()
        .try_for_each(|layer| check_id(layer, "layer"))?;
    if let Some(holdout) = &plan.holdout {
        check_id(&holdout.name, "holdout.name")?;
        require(
            (1e-4..=0.5).contains(&holdout.share.0),
            "holdout.share",
            "must be between 0.01 % and 50 %",
        )?;
    }
    for (name, field) in [
        (&plan.unit, "unit"),
        (&plan.cluster, "cluster"),
        (&plan.salt, "salt"),
        (&plan.set, "set"),
    ] {
        check_names(name, field)?;
    }
    require(plan.traffic.0 >= 1e-4, "traffic", "must be at least 0.01 %")?;
    require(
        (1e-6..=0.3).contains(&plan.alpha.0),
        "alpha",
        "must be a false positive rate of at most 0.3, such as 0.05",
    )?;
    require(
        (0.5..1.0).contains(&plan.power.0),
        "power",
        "must be at least 0.5 and less than 1",
    )?;
    require(
        plan.prior.is_none_or(|prior| prior.0 > 0.0),
        "prior",
        "must be above 0",
    )?;
    for (span, field) in [(plan.duration, "duration"), (plan.look_every, "look_every")] {
        require(
            span.is_none_or(|span| span.0 > 0),
            field,
            "must be at least one second",
        )?;
    }
    for (count, field) in [(plan.units, "units"), (plan.units_per_day, "units_per_day")] {
        require(count != Some(0), field, "must be above 0")?;
    }
    require(
        plan.metrics.len() <= MAX_METRICS,
        "metrics",
        &format!("at most {MAX_METRICS} are allowed"),
    )?;
    require(!plan.metrics.is_empty(), "metrics", "specify at least one")?;
    check_names(plan.metrics.iter().map(|metric| &metric.name), "metrics")?;
    plan.files
        .check()
        .map_err(|reason| PlanError::field("files", reason))?;
    plan.metrics
        .iter()
        .try_for_each(|metric| check_metric(plan, metric))
}

/// Returns the index of an item in a list, appending the item if it is absent.
pub(crate) fn intern<T: PartialEq>(list: &mut Vec<T>, item: T) -> usize {
    list.iter()
        .position(|known| *known == item)
        .unwrap_or_else(|| {
            list.push(item);
            list.len() - 1
        })
}

impl Design {
    /// Parses a plan from JSON or YAML.
    ///
    /// # Errors
    /// Returns the invalid field and the reason.
    pub fn read(text: &str) -> Result<Design, PlanError> {
        require(
            text.len() <= MAX_BYTES,
            "the plan",
            "must not exceed 64 KiB",
        )?;
        let json = holdfast_flags::to_json(text).map_err(PlanError::Syntax)?;
        let json = json.trim_start_matches('\u{feff}');
        let mut reader = serde_json::Deserializer::from_str(json);
        let plan = serde_path_to_error::deserialize(&mut reader)?;
        reader.end()?;
        Design::new(plan)
    }

    /// Validates a plan.
    ///
    /// # Errors
    /// Returns the invalid field and the reason.
    pub fn new(plan: Plan) -> Result<Design, PlanError> {
        check_settings(&plan)?;
        let factors = factors(&plan)?;
        let start = plan
            .start
            .as_ref()
            .map(|text| holdfast_events::parse_time(text, &plan.files));
        let mut design = Design {
            start: start
                .transpose()
                .map_err(|reason| PlanError::field("start", reason))?,
            arms: arms(&factors),
            factors,
            events: Vec::new(),
            sources: Vec::new(),
            measures: Vec::new(),
            timeline: None,
            omissions: Vec::new(),
            inputs: Vec::new(),
            plan,
        };
        for metric in design.plan.metrics.clone() {
            let inputs = design.measure(&metric);
            design.inputs.push(inputs);
        }
        design
            .events
            .iter()
            .try_for_each(|event| check_names([event], "event"))?;
        let sources = design.events.iter().map(|name| design.plan.source(name));
        design.sources = sources.collect::<Result<_, _>>()?;
        design.plan.check(&design)?;
        let is_sized = Sizing::of(&design)
            .map_err(PlanError::Invalid)?
            .units
            .is_some();
        require(
            is_sized || design.plan.method != Method::GroupSequential,
            "method",
            "a group-sequential test requires `units`, or a primary metric with `baseline` and `effect`",
        )?;
        Assignment {
            design: &design,
            first_slot: 0,
        }
        .assigner()
        .map_err(PlanError::Invalid)?;
        Ok(design)
    }

    fn measure(&mut self, metric: &Metric) -> (usize, Option<usize>) {
        let during = (metric.after.unwrap_or_default().0, self.window(metric));
        let mut add = |event: &String, (from, to), fold| {
            let event = intern(&mut self.events, event.clone());
            intern(
                &mut self.measures,
                Measure {
                    event,
                    from,
                    to,
                    fold,
                },
            )
        };
        let Some(event) = &metric.event else {
            let mut terms =
                metric
                    .numerator
                    .iter()
                    .chain(&metric.denominator)
                    .map(|term| match term {
                        Term::Sum(event) => add(event, during, Fold::Sum),
                        Term::Count(event) => add(event, during, Fold::Count),
                    });
            return (terms.next().expect("a ratio has a numerator"), terms.next());
        };
        let fold = match metric.kind {
            Kind::Mean => Fold::Sum,
            Kind::Quantile => Fold::Values,
            _ => Fold::Count,
        };
        (
            add(event, during, fold),
            metric.cuped.map(|before| add(event, (-before.0, 0), fold)),
        )
    }

    pub(crate) fn window(&self, metric: &Metric) -> i64 {
        metric.window.unwrap_or(self.plan.window).0
    }

    /// Returns the interval between looks, in microseconds.
    pub fn look_every(&self) -> i64 {
        let windows = self.plan.metrics.iter().map(|metric| self.window(metric));
        self.plan
            .look_every
            .map_or(windows.fold(DAY, i64::min), |every| every.0)
    }

    /// Returns the index of a variant. The match is case-insensitive.
    ///
    /// # Errors
    /// Returns an error that lists the available variants.
    pub(crate) fn arm(&self, variant: &str) -> Result<usize, ArmError> {
        let names = || self.arms.iter().map(|arm| arm.name.as_str());
        let exact = names().position(|name| name == variant);
        let found = exact
            .or_else(|| names().position(|name| name.to_lowercase() == variant.to_lowercase()));
        found.ok_or_else(|| {
            let known = names().collect::<Vec<_>>().join(", ");
            ArmError::UnknownVariant {
                experiment: self.plan.id.clone(),
                variant: variant.to_owned(),
                known,
            }
        })
    }

    /// Validates an exposure, and returns the plan's spelling of its variant.
    ///
    /// # Errors
    /// Returns the reason why the exposure is invalid.
    pub fn variant_of(&self, exposure: &holdfast_events::Row<'_>) -> Result<&str, String> {
        self.arm_of(exposure)
            .map(|arm| self.arms[arm].name.as_str())
            .map_err(|error| error.to_string())
    }

    pub(crate) fn arm_of(&self, exposure: &holdfast_events::Row<'_>) -> Result<usize, ArmError> {
        if self.plan.cluster.is_some() && exposure.cluster.is_none() {
            Err(ArmError::MissingCluster)
        } else {
            self.arm(exposure.name)
                .or_else(|error| self.numbered_arm(exposure.name).ok_or(error))
        }
    }

    /// Returns the arm for 0 (the control), 1 and so on, unless a variant's own name is a number.
    fn numbered_arm(&self, text: &str) -> Option<usize> {
        let is_clear =
            self.factors.len() == 1 && self.variants().all(|name| name.parse::<f64>().is_err());
        text.parse()
            .ok()
            .filter(|index| is_clear && *index < self.arms.len())
    }

    /// Returns the names of the variants, with the control first.
    pub fn variants(&self) -> impl Iterator<Item = &str> {
        self.arms.iter().map(|arm| arm.name.as_str())
    }

    /// Returns whether the variants are served through flags.
    pub fn has_flags(&self) -> bool {
        self.flags().next().is_some()
    }

    /// Returns the names of the experiment's flags.
    pub fn flags(&self) -> impl Iterator<Item = &str> {
        self.factors
            .iter()
            .filter_map(|factor| factor.flag.as_deref())
    }

    /// Returns the name of the flag set that contains the experiment's flags.
    pub fn set(&self) -> &str {
        self.plan.set.as_deref().unwrap_or("default")
    }
}
