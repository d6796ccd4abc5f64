//! Compares the arms of a metric using the plan's method, and corrects for multiple comparisons.

use crate::{
    Design, Join, Sizing,
    contrast::{Contrast, contrasts, family},
    design::MIN_UNITS,
    plan::{Correction, Method, Metric, Role},
    report::{Comparison, MetricResult, Point, Status, VariantValue},
    segments::Segment,
    series::{Cell, Look, Series},
    sizing::SPENDING,
    sql, text,
};
use holdfast_events::format_time;
use holdfast_planted::planted;
use holdfast_statistics::{
    Difference, Estimate, Test, benjamini_hochberg, group_sequential_bounds, holm, proportion_p,
    running_minimum, spending,
};

/// The number of units at which a confidence sequence is tightest, if the plan has no sample size.
const TUNING: f64 = 10_000.0;
/// The ratio of two planned shares above which the allocation is considered unequal.
const UNEVEN: f64 = 1.1;

impl Contrast {
    /// Returns the arm estimates with their weights. If every arm is constant, such as 0 % against 100 %, all use the
    /// between-arm variance.
    fn estimates(&self, look: &Look) -> Option<Vec<(f64, Estimate)>> {
        self.estimates_by(look, |cell| cell.estimate)
    }

    fn estimates_by(
        &self,
        look: &Look,
        estimate: fn(&Cell) -> Option<Estimate>,
    ) -> Option<Vec<(f64, Estimate)>> {
        let all = self.terms.iter().map(|(weight, arm)| {
            let cell = &look.cells[*arm];
            Some((*weight, estimate(cell).filter(|_| !cell.is_sparse)?))
        });
        let mut all: Vec<(f64, Estimate)> = all.collect::<Option<_>>()?;
        if all.iter().all(|(_, arm)| arm.variance == 0.0) {
            let values = || all.iter().map(|(_, arm)| arm.value);
            let half =
                (values().fold(f64::MIN, f64::max) - values().fold(f64::MAX, f64::min)) / 2.0;
            // A smaller difference is only rounding error.
            if half > 1e-9 * all[0].1.value.abs() {
                all.iter_mut()
                    .for_each(|(_, arm)| arm.variance = half * half / arm.count.max(1) as f64);
            }
        }
        Some(all)
    }

    /// Returns the weighted means of the baseline side and of the treatment side.
    fn sides(&self, look: &Look) -> Option<[Estimate; 2]> {
        let terms = self.estimates(look).filter(|_| !self.is_interaction)?;
        Some([-1.0, 1.0].map(|sign: f64| {
            let side = terms
                .iter()
                .map(|(weight, estimate)| (weight * sign, estimate))
                .filter(|(weight, _)| *weight > 0.0);
            side.fold(
                Estimate {
                    count: 0,
                    value: 0.0,
                    level: 0.0,
                    variance: 0.0,
                },
                |sum, (weight, estimate)| Estimate {
                    count: sum.count + estimate.count,
                    value: sum.value + weight * estimate.value,
                    level: sum.level + weight * estimate.level,
                    variance: sum.variance + weight * weight * estimate.variance,
                },
            )
        }))
    }

    fn difference(&self, look: &Look) -> Option<Difference> {
        Difference::contrast(&self.estimates(look)?)
    }

    /// Returns the difference used for the decision, based on effective sample sizes. With unequal allocation, its
    /// variance is at least the pooled variance.
    ///
    /// A small arm often lacks the rare or large values. Both its mean and its variance are then underestimated, and
    /// Welch's test gives far too many false positives.
    fn cautious(&self, design: &Design, look: &Look) -> Option<Difference> {
        let arms = self.estimates_by(look, Cell::effective)?;
        let mut difference = Difference::contrast(&arms)?;
        let shares = || self.terms.iter().map(|(_, arm)| design.arms[*arm].share);
        if look.is_stratified
            || shares().fold(0.0, f64::max) > UNEVEN * shares().fold(1.0, f64::min)
        {
            let mut squares = 0.0;
            let mut noise = 0.0;
            for (weight, arm) in arms {
                let count = arm.count as f64;
                squares += arm.variance * count * count;
                noise += weight * weight / count;
            }
            difference.variance = difference
                .variance
                .max(squares / difference.count as f64 * noise);
        }

        // A confidence sequence measures its progress in units or clusters.
        difference.count = self.difference(look)?.count;
        Some(difference)
    }

    fn has_enough(&self, look: &Look) -> bool {
        self.estimates(look)
            .is_some_and(|all| all.iter().all(|(_, estimate)| estimate.count >= MIN_UNITS))
    }
}

/// Parameters shared by the comparisons of a metric.
struct Analyzer<'a> {
    design: &'a Design,
    metric: &'a Metric,
    method: Method,
    looks: &'a [Look],
    is_final: bool,
    planned: Option<u64>,
    /// The significance level of one comparison under the Bonferroni correction.
    divided: f64,
}

impl Analyzer<'_> {
    fn tuning(&self) -> f64 {
        self.planned.map_or(TUNING, |units| units as f64)
    }

    /// Evaluates the confidence sequence. Planned sizes count the units of all arms, whereas a difference counts only
    /// its own units or clusters.
    fn sequence(&self, look: &Look, difference: &Difference, alpha: f64) -> Test {
        let part = if self.planned.is_some() || self.design.plan.cluster.is_some() {
            difference.count as f64 / look.units() as f64
        } else {
            1.0
        };
        difference.sequence(alpha, self.tuning() * part)
    }

    /// Returns the group-sequential boundary of each look. Alpha is spent by the fraction of the planned units.
    fn bounds(&self, steps: &[(&Look, Difference)]) -> Vec<f64> {
        let information: Vec<f64> = steps.iter().map(|(look, _)| look.units() as f64).collect();
        let mut spent: Vec<f64> = information
            .iter()
            .map(|units| spending(self.divided, units / self.tuning(), SPENDING))
            .collect();
        if let Some(last) = spent.last_mut().filter(|_| self.is_final) {
            *last = self.divided;
        }
        group_sequential_bounds(&information, &spent)
    }

    /// Evaluates a guardrail using the confidence sequence of its gain plus the margin.
    fn guard(&self, contrast: &Contrast, look: &Look) -> Option<Status> {
        let ([base, _], mut gain) = (contrast.sides(look)?, contrast.cautious(self.design, look)?);
        gain.effect = self.metric.sign() * gain.effect
            + self.metric.margin.unwrap_or_default().0 * base.level.abs();
        // The margin is a fraction of the control's value, so it contributes to the variance.
        let share = 1.0
            - self.metric.sign() * base.level.signum() * self.metric.margin.unwrap_or_default().0;
        gain.variance += (share * share - 1.0) * base.variance;
        Some(match self.sequence(look, &gain, self.divided).ci {
            [_, high] if high < 0.0 => Status::Broken,
            [low, _] if low > 0.0 => Status::Holds,
            _ => Status::Unclear,
        })
    }

    /// Compares arms without correcting p-values: `adjusted_p` is unadjusted, and a status that depends on it is
    /// `Unclear`.
    fn compare(&self, contrast: &Contrast) -> Comparison {
        let plan = &self.design.plan;
        let last = self.looks.last();
        let alpha = plan.alpha.0;
        let is_guardrail = self.metric.role == Role::Guardrail;
        let usable = self.looks.iter().filter(|look| contrast.has_enough(look));
        let mut steps: Vec<(&Look, Difference)> = usable
            .filter_map(|look| Some((look, contrast.cautious(self.design, look)?)))
            .collect();
        let is_current = steps.last().map(|(look, _)| look.time) == last.map(|look| look.time);
        steps.dedup_by_key(|(look, _)| look.units());
        let bounds = (self.method == Method::GroupSequential).then(|| self.bounds(&steps));
        let test = |look: &Look, difference: &Difference| match self.method {
            Method::Sequential if !planted!("peeking") => self.sequence(
                look,
                difference,
                if is_guardrail { self.divided } else { alpha },
            ),
            _ => difference.test(alpha),
        };
        let point = |(at, (look, difference)): (usize, &(&Look, Difference))| Point {
            time: format_time(look.time),
            units: look.units(),
            effect: difference.effect,
            ci: bounds.as_ref().map_or_else(
                || test(look, difference).ci,
                |bounds| difference.bounded(bounds[at]),
            ),
        };
        let looks: Vec<Point> = steps.iter().enumerate().map(point).collect();
        let decisive = steps
            .last()
            .filter(|_| is_current && (self.method != Method::Fixed || self.is_final));
        let status = match (decisive, looks.last()) {
            (Some((look, _)), _) if is_guardrail => {
                self.guard(contrast, look).unwrap_or(Status::TooEarly)
            }
            (Some(_), Some(point))
                if bounds.is_some() && (point.ci[0] > 0.0 || point.ci[1] < 0.0) =>
            {
                moved(self.metric, contrast, point.effect)
            }
            (Some(_), _) => Status::Unclear,
            // All units have the same value. If that is 0, the guardrail may be watching an event that is never sent.
            (None, _)
                if is_guardrail
                    && last
                        .is_some_and(|look| contrast.has_enough(look) && !look.is_all_zero()) =>
            {
                Status::Unclear
            }
            (None, _) => Status::TooEarly,
        };
        Comparison {
            status,
            adjusted_p: decisive
                .filter(|_| bounds.is_none() && !is_guardrail)
                .map(|(look, difference)| test(look, difference).p_value),
            bound: bounds.as_ref().and_then(|bounds| bounds.last().copied()),
            looks,
            ..self.views(contrast, &steps)
        }
    }

    /// Returns a comparison with only the informational statistics, which do not affect the decision.
    fn views(&self, contrast: &Contrast, steps: &[(&Look, Difference)]) -> Comparison {
        let plan = &self.design.plan;
        let last = self.looks.last();
        let alpha = plan.alpha.0;
        let difference = last.and_then(|look| contrast.difference(look));
        let sides = last.and_then(|look| contrast.sides(look));
        let relative = sides.and_then(|[base, other]| Difference::relative(&base, &other));
        let lowest = |p: &dyn Fn(&Look, &Difference) -> f64| {
            running_minimum(
                &steps
                    .iter()
                    .map(|(look, step)| p(look, step))
                    .collect::<Vec<_>>(),
            )
            .pop()
        };
        let tau = self
            .metric
            .baseline
            .zip(self.metric.effect)
            .map(|(baseline, effect)| baseline.abs() * effect.0);
        let has_counts = self.metric.kind.is_binary()
            && plan.cluster.is_none()
            && contrast.terms.len() == 2
            && !last.is_some_and(|look| look.is_stratified);
        let counts = |side: Estimate| ((side.level * side.count as f64).round() as u64, side.count);
        Comparison {
            name: contrast.name.clone(),
            status: Status::TooEarly,
            words: String::new(),
            adjusted_p: None,
            absolute: difference.map(|difference| difference.test(alpha)),
            relative: relative.map(|difference| difference.test(alpha)),
            holm_p: None,
            benjamini_hochberg_p: None,
            proportion_p: sides
                .filter(|_| has_counts)
                .and_then(|[base, other]| proportion_p(counts(base), counts(other))),
            sequential: last.and_then(|look| {
                Some(self.sequence(look, &contrast.cautious(self.design, look)?, alpha))
            }),
            lowest_sequential_p: lowest(&|look, step| self.sequence(look, step, alpha).p_value),
            mixture_p: tau.and_then(|tau| lowest(&|_, step| step.mixture_p(tau))),
            bound: None,
            bayes: relative
                .map(|difference| difference.posterior(plan.prior.map(|prior| prior.0), alpha)),
            looks: Vec::new(),
        }
    }
}

fn moved(metric: &Metric, contrast: &Contrast, effect: f64) -> Status {
    match effect * metric.sign() > 0.0 {
        _ if contrast.is_interaction => Status::Interacts,
        true => Status::Better,
        false => Status::Worse,
    }
}

/// Returns the fraction of the variance that CUPED removed.
fn reduction(look: &Look) -> Option<f64> {
    let plain: f64 = look.cells.iter().map(|cell| cell.plain_variance).sum();
    let estimates = look.cells.iter().flat_map(|cell| cell.estimate);
    let adjusted: f64 = estimates.map(|estimate| estimate.variance).sum();
    (look.theta.is_some() && plain > 0.0).then(|| 1.0 - adjusted / plain)
}

/// The looks of a metric that count: those up to this time, and whether that is the planned end.
#[derive(Clone, Copy)]
struct End {
    time: i64,
    is_final: bool,
}

impl End {
    fn of(join: &Join, metric: &Metric, series: &Series, sizing: &Sizing) -> End {
        let plan = &join.design.plan;
        // A test with a planned end stops at the first look that has the planned units. A single-look test prefers the
        // planned duration, or the complete files.
        let is_open = plan.duration.is_none() && join.horizon.time().is_some();
        let goal = sizing.units.filter(|_| match metric.method(plan) {
            Method::Sequential => false,
            Method::GroupSequential => true,
            Method::Fixed => is_open,
        });
        match goal.and_then(|goal| series.looks.iter().find(|look| look.units() >= goal)) {
            Some(look) => End {
                time: look.time,
                is_final: true,
            },
            None => End {
                time: i64::MAX,
                is_final: series.schedule.is_complete && !(goal.is_some() && is_open),
            },
        }
    }
}

/// Compares the arms of a series. `tests` is the number of comparisons that share the significance level.
fn metric_result(
    join: &Join,
    index: usize,
    series: &Series,
    end: End,
    (method, planned, tests): (Method, Option<u64>, usize),
) -> MetricResult {
    let design = &*join.design;
    let is_final = end.is_final;
    let metric = &design.plan.metrics[index];
    let looks = &series.looks[..series.looks.partition_point(|look| look.time <= end.time)];
    let analyzer = Analyzer {
        design,
        metric,
        method,
        looks: if join.obstacle(index).is_some() {
            &[]
        } else {
            looks
        },
        is_final,
        planned,
        divided: design.plan.alpha.0 / tests as f64,
    };
    let last = looks.last();
    let variant = |(arm, name): (usize, &str)| {
        let cell = last.map(|look| look.cells[arm]).unwrap_or_default();
        VariantValue {
            variant: name.to_owned(),
            units: cell.units,
            value: cell.value,
            stderr: cell
                .estimate
                .filter(|estimate| estimate.count > 1)
                .map(|estimate| estimate.variance.sqrt()),
            exact_ci: cell.exact,
            so_far: series.so_far[arm].value,
        }
    };
    MetricResult {
        name: metric.name.clone(),
        kind: metric.kind,
        role: metric.role,
        better: metric.better.unwrap_or_default(),
        about: text::about(join, index),
        is_final,
        variants: design.variants().enumerate().map(variant).collect(),
        theta: last.and_then(|look| look.theta),
        variance_reduction: last.and_then(reduction),
        comparisons: contrasts(design, metric.role)
            .iter()
            .map(|contrast| analyzer.compare(contrast))
            .collect(),
        sql: sql::of_metric(
            join,
            index,
            last.map_or(series.schedule.last, |look| look.time),
        ),
    }
}

/// Corrects the p-values of the results of one role. A comparison without a p-value counts as not significant.
fn correct(
    design: &Design,
    role: Role,
    correction: Correction,
    results: &mut [(usize, MetricResult)],
) {
    let plan = &design.plan;
    let contrasts = contrasts(design, role);
    let metrics = results
        .iter_mut()
        .map(|(index, result)| (&plan.metrics[*index], result))
        .filter(|(metric, _)| metric.role == role);
    let mut all: Vec<_> = metrics
        .flat_map(|(metric, result)| {
            contrasts
                .iter()
                .zip(&mut result.comparisons)
                .map(move |(contrast, comparison)| (metric, contrast, comparison))
        })
        .collect();
    let fixed: Vec<f64> = all
        .iter()
        .map(|(_, _, comparison)| comparison.absolute.map_or(1.0, |test| test.p_value))
        .collect();
    let p_values: Vec<f64> = all
        .iter()
        .map(|(_, _, comparison)| comparison.adjusted_p.unwrap_or(1.0))
        .collect();
    let p_values = match correction {
        Correction::Holm => holm(&p_values),
        Correction::BenjaminiHochberg => benjamini_hochberg(&p_values),
        Correction::None => p_values,
    };
    let by_holm = holm(&fixed);
    let by_rate = benjamini_hochberg(&fixed);
    for (at, (metric, contrast, comparison)) in all.iter_mut().enumerate() {
        comparison.holm_p = comparison.absolute.map(|_| by_holm[at]);
        comparison.benjamini_hochberg_p = comparison.absolute.map(|_| by_rate[at]);
        comparison.adjusted_p = comparison.adjusted_p.map(|_| p_values[at]);
        if let Some(test) = comparison.absolute.filter(|_| p_values[at] < plan.alpha.0) {
            comparison.status = moved(metric, contrast, test.effect);
        }
    }
}

/// Computes the results of all metrics, and those of the primary metrics in each segment.
pub(crate) fn results(
    join: &Join,
    sizing: &Sizing,
    segments: &[Segment],
) -> [Vec<MetricResult>; 2] {
    let design = &join.design;
    let plan = &join.design.plan;
    let mut overall = Vec::new();
    let mut parts = Vec::new();
    for (metric_index, metric) in plan.metrics.iter().enumerate() {
        let series = Series::of(join, metric_index, None);
        let end = End::of(join, metric, &series, sizing);
        let method = metric.method(plan);
        let tests = if plan.correction == Correction::None {
            1
        } else {
            family(design, metric.role)
        };
        overall.push((
            metric_index,
            metric_result(
                join,
                metric_index,
                &series,
                end,
                (method, sizing.units, tests),
            ),
        ));

        // A segment has no planned size, which group-sequential boundaries would need.
        let method = if method == Method::Fixed {
            method
        } else {
            Method::Sequential
        };
        for segment in segments.iter().filter(|_| metric.role == Role::Primary) {
            let result = metric_result(
                join,
                metric_index,
                &Series::of(join, metric_index, Some(segment)),
                end,
                (method, None, 1),
            );
            let name = format!("{} [{}]", result.name, segment.name);
            parts.push((
                metric_index,
                MetricResult {
                    name,
                    role: Role::Secondary,
                    sql: sql::unavailable("it is a segment"),
                    ..result
                },
            ));
        }
    }

    for role in [Role::Primary, Role::Secondary, Role::Guardrail] {
        correct(design, role, plan.correction, &mut overall);
    }
    correct(design, Role::Primary, Correction::Holm, &mut parts);
    [overall, parts].map(|results| {
        let described = results.into_iter().map(|(metric_index, mut result)| {
            for index in 0..result.comparisons.len() {
                result.comparisons[index].words = match join.obstacle(metric_index) {
                    Some(reason) => format!("No result: {reason}"),
                    None => text::reading(
                        join,
                        &plan.metrics[metric_index],
                        &result,
                        &result.comparisons[index],
                    ),
                };
            }
            result
        });
        described.collect()
    })
}
