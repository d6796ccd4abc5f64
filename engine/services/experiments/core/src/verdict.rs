//! Assembles a report: the sample ratio check, data quality warnings, and the recommendation.

use crate::{
    Horizon, Join, Report, Sizing,
    compare::results,
    contrast::contrasts,
    design::Fold,
    format::{count, moment, percent, unit_count},
    plan::{Direction, Method, Role},
    report::{Comparison, Decision, MetricResult, Split, Status, VariantShare, VariantValue},
    text::change,
};
use holdfast_events::format_time;
use holdfast_statistics::sample_ratio_p;

/// The p-value below which a sample ratio mismatch is reported.
const BROKEN_SPLIT: f64 = 0.001;
/// The fraction of units in several variants above which a report warns.
const MANY_MIXED: f64 = 0.01;
/// The fraction of such units above which the sample ratio check fails.
const TOO_MANY_MIXED: f64 = 0.2;

impl Join {
    /// Analyses the experiment. The last pass must have [ended](Join::end_pass).
    pub fn report(&self) -> Report {
        let plan = &self.design.plan;
        let sizing = Sizing::of(&self.design).expect("the design was checked");
        let split = self.split();
        let (segments, outside_segments) = self.segments();
        let [mut metrics, of_segments] = results(self, &sizing, &segments);
        let (decision, headline, next) = self.advice(&split, &metrics, &sizing);
        let mut warnings = [self.phase_warnings(), self.exposure_warnings()].concat();
        // The events of a table with one row per unit are not the user's.
        if self.design.omissions.is_empty() {
            warnings.extend([self.event_warnings(), self.quality_warnings()].concat());
        }
        warnings.extend(
            [
                self.outlier_warnings(),
                self.size_warnings(&metrics, &sizing),
                outside_segments,
            ]
            .concat(),
        );
        metrics.extend(of_segments);
        Report {
            experiment: plan.id.clone(),
            hypothesis: plan.hypothesis.clone(),
            warnings,
            as_of: self.horizon.time().map(format_time),
            method: plan.method,
            correction: plan.correction,
            alpha: plan.alpha.0,
            exposure_rows: self.tally.exposure_rows,
            event_rows: self.tally.event_rows,
            repeated_events: self.tally.repeated_events,
            split,
            decision,
            headline,
            next,
            metrics,
            sizing,
        }
    }

    fn split(&self) -> Split {
        let arms = &self.design.arms;
        let is_clustered = self.design.plan.cluster.is_some();
        let mut units = vec![0; arms.len()];
        let mut clusters = vec![0; arms.len()];
        let mut seen = vec![false; self.clusters];
        for unit in &self.units {
            units[usize::from(unit.arm)] += 1;
            if is_clustered && !std::mem::replace(&mut seen[unit.cluster as usize], true) {
                clusters[usize::from(unit.arm)] += 1;
            }
        }
        if let Some(aggregates) = &self.aggregates {
            (units, clusters) = aggregates.counts();
        }
        let (drawn, noun) = if is_clustered {
            (&clusters, "clusters")
        } else {
            (&units, "units")
        };
        let total = drawn.iter().sum::<u64>();
        let planned = self.phases.planned_shares(&self.units);
        // The chi-square test needs five expected units in each variant.
        let p_value = sample_ratio_p(drawn, &planned)
            .filter(|_| planned.iter().all(|share| share * total as f64 >= 5.0));
        let variant = |arm: usize| VariantShare {
            variant: arms[arm].name.clone(),
            units: units[arm],
            clusters: is_clustered.then_some(clusters[arm]),
            share: drawn[arm] as f64 / total.max(1) as f64,
            planned: planned[arm],
        };
        let variants: Vec<VariantShare> = (0..arms.len()).map(variant).collect();
        let lack = |entry: &&VariantShare| (entry.planned - entry.share) / entry.planned.sqrt();
        let short = variants
            .iter()
            .max_by(|a, b| lack(a).total_cmp(&lack(b)))
            .expect("there are variants");
        let mixed = self.tally.mixed_units;
        let is_muddled =
            mixed >= 20 && mixed as f64 > TOO_MANY_MIXED * (self.units.len() as u64 + mixed) as f64;
        let is_healthy = p_value.is_none_or(|p| p >= BROKEN_SPLIT) && !is_muddled;
        let words = match p_value {
            _ if is_muddled => format!(
                "The split is broken: {} units appeared in more than one variant, so the results cannot be trusted.",
                count(mixed)
            ),
            None => format!(
                "The split cannot be checked yet: there are only {} {noun}.",
                count(total)
            ),
            Some(_) if is_healthy && self.phases.has_undeclared_change() => format!(
                "The {} {noun} are divided as planned overall, but not at all times.",
                count(total)
            ),
            Some(_) if is_healthy => format!(
                "The split is healthy: the {} {noun} are divided as planned.",
                count(total)
            ),
            Some(_) => format!(
                "The split is broken: `{}` has {} of the {noun}, but should have {}. This sample ratio mismatch is too \
                 large to be chance, so the results cannot be trusted.",
                short.variant,
                percent(short.share),
                percent(short.planned)
            ),
        };
        Split {
            is_healthy,
            words,
            p_value,
            variants,
            units_in_two_variants: self.tally.mixed_units,
        }
    }

    fn exposure_warnings(&self) -> Vec<String> {
        let tally = &self.tally;
        let has_many_mixed = tally.mixed_units as f64 > MANY_MIXED * self.units.len() as f64;
        let other = format!(
            "exposures belong to other experiments, such as `{}`, and are excluded",
            tally.other.as_deref().unwrap_or_default()
        );
        let start = format!(
            "exposures predate the start ({}) and are excluded",
            moment(self.origin)
        );
        let warnings = [
            (
                tally.mixed_units * u64::from(has_many_mixed),
                "units appeared in more than one variant and are excluded. Excluding this many can bias the results",
            ),
            (tally.foreign, &other),
            (tally.early, &start),
            (
                tally.late,
                "exposures occurred after the planned duration and are excluded",
            ),
            (
                tally.misassigned,
                "exposures have a different variant than the flag assigns to their unit",
            ),
        ];
        let found = warnings.iter().filter(|(number, _)| *number > 0);
        found
            .map(|(number, words)| format!("{} {words}.", count(*number)))
            .collect()
    }

    fn size_warnings(&self, metrics: &[MetricResult], sizing: &Sizing) -> Vec<String> {
        let has = match &self.aggregates {
            Some(aggregates) => aggregates.counts().0.iter().sum(),
            None => self.units.len() as u64,
        };
        let planned = sizing
            .units
            .filter(|planned| has < planned / 10 * 9 && self.is_over(metrics));
        Vec::from_iter(planned.map(|planned| {
            format!("The experiment has only {} of the {} planned units. If it was stopped because of its result, only the \
             `sequential` method remains valid.", count(has), count(planned))
        }))
    }

    fn event_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.units.is_empty() {
            return warnings;
        }
        for (name, [rows, joined, without_value]) in
            self.design.events.iter().zip(&self.tally.events)
        {
            if *rows == 0 {
                warnings.push(format!("No `{name}` events found. Check that the name matches the data, including case."));
            } else if *joined == 0 {
                warnings.push(format!("No `{name}` event belongs to an exposed unit. Check that exposures and events use the same unit IDs."));
            } else if *without_value > 0 {
                warnings.push(format!(
                    "{} `{name}` events have no value and do not contribute to sums or quantiles.",
                    count(*without_value)
                ));
            }
        }
        warnings.extend(self.tally.miscased.iter().map(|name| {
            format!(
                "`{name}` events are ignored: the name differs in case from the one in the plan."
            )
        }));
        for (name, [before, after]) in self.design.events.iter().zip(&self.tally.around) {
            if *before > 2 * after + 50 {
                warnings.push(format!(
                    "Most `{name}` events near an exposure occur just before it and are not counted. Check that the \
                     files use the same time zone and include times of day."
                ));
            }
        }
        let measures = self.design.measures.iter();
        let longest = measures.map(|measure| measure.to).max().unwrap_or(0);
        if let Some(last) = self
            .tally
            .last_event
            .filter(|_| self.horizon == Horizon::Whole)
        {
            let cut = self
                .units
                .iter()
                .filter(|unit| unit.time + longest > last)
                .count();
            if cut * 20 > self.units.len() {
                warnings.push(format!(
                    "The windows of {} extend past the last event ({}). If the files end there, pass that time as --as-of.",
                    unit_count(cut as u64),
                    moment(last)
                ));
            }
        }
        warnings
    }

    fn outlier_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let metrics = self.design.plan.metrics.iter().zip(&self.design.inputs);
        for ((metric, (measure, _)), cap) in metrics.zip(&self.caps) {
            if self.design.measures[*measure].fold != Fold::Sum || cap.is_some() {
                continue;
            }
            let sizes = (0..self.units.len()).map(|unit| self.measured(unit, *measure).abs());
            let (max, total, some) = sizes.fold((0.0, 0.0, 0), |(max, total, some), size| {
                (size.max(max), total + size, some + u64::from(size > 0.0))
            });
            if some >= 100 && max > 0.2 * total {
                warnings.push(format!(
                    "One unit accounts for {} of all `{}`. Check its events, or set a `cap` if the metric is a mean.",
                    percent(max / total),
                    metric.name
                ));
            }
        }
        warnings
    }

    /// Returns the best variant by the first primary metric in which it wins, with a sentence that describes the
    /// result.
    fn winner(&self, primary: &[&MetricResult]) -> Option<(String, String)> {
        let design = &self.design;
        let contrasts = contrasts(&self.design, Role::Primary);
        let mut levels = vec![0; design.factors.len()];
        let mut reasons = Vec::new();
        for (factor, chosen) in levels.iter_mut().enumerate() {
            let is_fit = |at: &usize| {
                let is_main_effect = contrasts[*at]
                    .level
                    .is_some_and(|(varied, _)| varied == factor);
                is_main_effect
                    && primary
                        .iter()
                        .all(|metric| metric.comparisons[*at].status != Status::Worse)
            };
            let best = primary.iter().find_map(|metric| {
                let gain = |at: &usize| {
                    metric.comparisons[*at]
                        .absolute
                        .map_or(0.0, |test| test.effect.abs())
                };
                let better = (0..contrasts.len())
                    .filter(is_fit)
                    .filter(|at| metric.comparisons[*at].status == Status::Better);
                better
                    .max_by(|a, b| gain(a).total_cmp(&gain(b)))
                    .map(|at| (metric, at))
            });
            if let Some((metric, at)) = best {
                *chosen = contrasts[at].level.map_or(0, |(_, level)| level);
                reasons.push(format!(
                    "`{}` is better: {} {}.",
                    contrasts[at].name,
                    metric.name,
                    change(metric, &metric.comparisons[at])
                ));
            }
        }
        let arm = design
            .arms
            .iter()
            .skip(1)
            .find(|arm| arm.levels == levels)?;
        Some((arm.name.clone(), reasons.join(" ")))
    }

    fn advice(
        &self,
        split: &Split,
        metrics: &[MetricResult],
        sizing: &Sizing,
    ) -> (Decision, String, String) {
        let control = &self.design.arms[0].name;
        let with = |status| first_with(metrics, status);
        let primary: Vec<&MetricResult> = metrics
            .iter()
            .filter(|metric| metric.role == Role::Primary)
            .collect();
        if !split.is_healthy {
            let next = "Find out where units are lost, added or reassigned. Typical causes are a crash or a redirect before the \
             exposure is logged, or weights that differ from the plan. Then start a new experiment.";
            return (
                Decision::Distrust,
                "The results cannot be trusted.".to_owned(),
                next.to_owned(),
            );
        }
        if let Some((metric, comparison)) = with(Status::Broken) {
            let headline = format!(
                "`{}` breaks a guardrail: {} {}.",
                comparison.name,
                metric.name,
                change(metric, comparison)
            );
            return (
                Decision::Stop,
                headline,
                format!("Do not ship `{}`.", comparison.name),
            );
        }
        if let Some((metric, comparison)) = with(Status::Interacts) {
            return self.with_interaction(metric, &comparison.name, metrics);
        }
        if let Some((variant, headline)) = self.winner(&primary) {
            return self.with_winner(&variant, headline, metrics);
        }
        let contrasts = contrasts(&self.design, Role::Primary);
        let is_worse = |at: usize| {
            primary
                .iter()
                .any(|metric| metric.comparisons[at].status == Status::Worse)
        };
        let are_all_worse =
            (0..contrasts.len()).all(|at| contrasts[at].is_interaction || is_worse(at));
        if let Some((metric, comparison)) = with(Status::Worse).filter(|_| are_all_worse) {
            let headline = format!(
                "`{}` is worse: {} {}.",
                comparison.name,
                metric.name,
                change(metric, comparison)
            );
            return (Decision::Stop, headline, format!("Keep `{control}`."));
        }
        self.without_winner(metrics, sizing)
    }

    fn is_over(&self, metrics: &[MetricResult]) -> bool {
        let has_primary = metrics.iter().any(|metric| metric.role == Role::Primary);
        let is_done = |metric: &MetricResult| {
            metric.is_final || (metric.role != Role::Primary && has_primary)
        };
        matches!(self.horizon, Horizon::Stopped(_)) || metrics.iter().all(is_done)
    }

    /// Returns the recommendation for interacting factors, whose main effects are averages that may apply to no
    /// combination.
    fn with_interaction(
        &self,
        metric: &MetricResult,
        factors: &str,
        metrics: &[MetricResult],
    ) -> (Decision, String, String) {
        let sign = if metric.better == Direction::Higher {
            1.0
        } else {
            -1.0
        };
        let gain = |variant: &&VariantValue| variant.value.map_or(f64::MIN, |value| sign * value);
        let best = metric
            .variants
            .iter()
            .max_by(|a, b| gain(a).total_cmp(&gain(b)))
            .expect("there are variants");
        let headline = format!(
            "{factors} interact, so their main effects can be misleading. `{}` has the best {}: {}.",
            best.variant,
            metric.name,
            metric.value(best.value)
        );
        let next = format!(
            "Choose among the combinations, not the individual factors. The best of several may have won by chance, so \
             confirm `{}` in a separate experiment.",
            best.variant
        );
        (
            if self.is_over(metrics) {
                Decision::Inconclusive
            } else {
                Decision::Wait
            },
            headline,
            next,
        )
    }

    /// Recommends shipping, unless a guardrail has no result for the variant yet.
    fn with_winner(
        &self,
        variant: &str,
        headline: String,
        metrics: &[MetricResult],
    ) -> (Decision, String, String) {
        let guardrail = |status| {
            let has = |metric: &&MetricResult| {
                metric
                    .comparisons
                    .iter()
                    .any(|comparison| comparison.name == variant && comparison.status == status)
            };
            metrics
                .iter()
                .filter(|metric| metric.role == Role::Guardrail)
                .find(has)
        };
        if let Some(metric) = guardrail(Status::TooEarly) {
            let is_over = metric.is_final || matches!(self.horizon, Horizon::Stopped(_));
            let next = format!(
                "Do not ship `{variant}` yet: the guardrail `{}` has no result.",
                metric.name
            );
            return (
                if is_over {
                    Decision::Inconclusive
                } else {
                    Decision::Wait
                },
                headline,
                next,
            );
        }
        let doubt = guardrail(Status::Unclear).map(|metric| {
            format!(
                " The guardrail `{}` is not broken, but a degradation is not ruled out.",
                metric.name
            )
        });
        (
            Decision::Ship,
            headline,
            format!("Ship `{variant}`.{}", doubt.unwrap_or_default()),
        )
    }

    /// Returns the recommendation when no variant has won or lost.
    fn without_winner(
        &self,
        metrics: &[MetricResult],
        sizing: &Sizing,
    ) -> (Decision, String, String) {
        let control = &self.design.arms[0].name;
        let is_over = self.is_over(metrics);
        let deciding = metrics
            .iter()
            .filter(|metric| metric.role != Role::Secondary);
        let mut all = deciding.flat_map(|metric| &metric.comparisons);
        let has_result = all.clone().any(|comparison| {
            comparison.status != Status::TooEarly && !comparison.looks.is_empty()
        });
        match (self.units.is_empty(), is_over) {
            (true, _) => {
                let decision = if is_over {
                    Decision::Inconclusive
                } else {
                    Decision::Wait
                };
                (
                    decision,
                    "No units were exposed.".to_owned(),
                    "Check that exposures are being sent and that their timestamps are correct."
                        .to_owned(),
                )
            }
            (_, true) if !has_result => {
                let reason = all.next().map_or("", |comparison| &comparison.words);
                (
                    Decision::Inconclusive,
                    "No test could be run.".to_owned(),
                    format!("Check the data and the plan. {reason}"),
                )
            }
            (_, true) => {
                let next = format!(
                    "Keep `{control}`, or decide on other grounds. The confidence intervals show how large an \
                     undetected effect could be."
                );
                (
                    Decision::Inconclusive,
                    "No variant is significantly better.".to_owned(),
                    next,
                )
            }
            (_, false) => (
                Decision::Wait,
                "It is too early to decide.".to_owned(),
                self.outlook(sizing),
            ),
        }
    }

    fn outlook(&self, sizing: &Sizing) -> String {
        let plan = &self.design.plan;
        let mut next = "Keep the experiment running.".to_owned();
        if let Some(units) = sizing.units {
            next += &format!(
                " It has {} of the {} planned units.",
                count(self.units.len() as u64),
                count(units)
            );
        }
        if let Some(duration) = plan.duration {
            let windows = plan.metrics.iter().map(|metric| self.design.window(metric));
            next += &format!(
                " The last window ends {}.",
                moment(self.origin + duration.0 + windows.max().unwrap_or(0))
            );
        }
        if plan.method != Method::Fixed {
            next += " You can check the results as often as you like.";
        }
        next
    }
}

fn comparisons(metrics: &[MetricResult]) -> impl Iterator<Item = (&MetricResult, &Comparison)> {
    metrics.iter().flat_map(|metric| {
        metric
            .comparisons
            .iter()
            .map(move |comparison| (metric, comparison))
    })
}

/// Returns the first comparison with this status among the non-secondary metrics.
fn first_with(metrics: &[MetricResult], status: Status) -> Option<(&MetricResult, &Comparison)> {
    comparisons(metrics)
        .find(|(metric, comparison)| comparison.status == status && metric.role != Role::Secondary)
}
