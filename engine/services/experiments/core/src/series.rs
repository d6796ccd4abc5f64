//! The estimates of a metric for each arm at each look (interim analysis).

use crate::{
    Horizon, Join,
    join::Unit,
    plan::{Kind, Metric},
    ratio::Sums,
    segments::Segment,
    strata::{Strata, Weighted},
    sums::Aggregate,
};
use holdfast_planted::planted;
use holdfast_statistics::{Comoments, Estimate, clustered_quantile, quantile, quantile_interval};

/// The maximum number of looks. A longer experiment keeps every second or every fourth look.
const MAX_LOOKS: i64 = 400;
/// The maximum total work for a metric that is recomputed at each look.
const MAX_WORK: usize = 200_000_000;

/// The times of the looks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Schedule {
    pub origin: i64,
    pub every: i64,
    /// The time of the last look.
    pub last: i64,
    /// Whether the last look is the planned end.
    pub is_complete: bool,
}

impl Schedule {
    fn of(join: &Join, window: i64) -> Schedule {
        let origin = join.origin;
        let end = join
            .design
            .plan
            .duration
            .map(|span| origin + span.0 + window);
        let reach = match join.horizon {
            Horizon::Whole if join.aggregates.is_some() => end.unwrap_or(origin + window),
            Horizon::Whole => join
                .units
                .iter()
                .map(|unit| unit.time + window)
                .max()
                .unwrap_or(origin),
            Horizon::Running(time) | Horizon::Stopped(time) => {
                end.map_or(time, |end| end.min(time)).max(origin)
            }
        };
        let mut every = join.design.look_every();
        while (reach - origin) / every > MAX_LOOKS {
            every *= 2;
        }
        let is_open = join.design.plan.duration.is_none() && join.design.plan.units.is_none();
        let (last, is_complete) = match join.horizon {
            Horizon::Whole => (reach, true),
            _ if end == Some(reach) => (reach, true),
            Horizon::Stopped(_) => (reach, is_open),
            Horizon::Running(_) => (reach - (reach - origin) % every, false),
        };
        Schedule {
            origin,
            every,
            last,
            is_complete,
        }
    }

    fn looks(&self) -> usize {
        ((self.last - self.origin + self.every - 1) / self.every) as usize
    }

    pub fn time(&self, look: usize) -> i64 {
        (self.origin + (look as i64 + 1) * self.every).min(self.last)
    }
}

/// A metric in one arm at one look.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cell {
    pub units: u64,
    pub value: Option<f64>,
    /// The estimate that tests use, and the variance that it would have without CUPED.
    pub estimate: Option<Estimate>,
    pub plain_variance: f64,
    /// The effective sample size of a ratio, which can be far below the count of its estimate.
    pub effective_size: Option<u64>,
    /// Whether too few units contribute to the estimate for any test to use it.
    pub is_sparse: bool,
    /// The exact interval of a quantile of independent values.
    pub exact: Option<[f64; 2]>,
}

impl Cell {
    /// Returns the estimate with the count and the small-sample correction of its effective sample size.
    pub fn effective(&self) -> Option<Estimate> {
        let mut estimate = self.estimate?;
        if let Some(size) = self.effective_size.filter(|size| *size < estimate.count) {
            let bessel = |count: u64| count as f64 / (count.max(2) - 1) as f64;
            estimate.variance *= bessel(size) / bessel(estimate.count);
            estimate.count = size;
        }
        Some(estimate)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Look {
    pub time: i64,
    pub cells: Vec<Cell>,
    pub theta: Option<f64>,
    /// Whether its estimates combine several phases.
    pub is_stratified: bool,
}

impl Look {
    pub fn units(&self) -> u64 {
        self.cells.iter().map(|cell| cell.units).sum()
    }

    /// Returns whether the metric is 0 for every unit, as when its event is never sent.
    pub fn is_all_zero(&self) -> bool {
        let mut estimates = self.cells.iter().flat_map(|cell| cell.estimate);
        estimates.all(|estimate| estimate.level == 0.0 && estimate.variance == 0.0)
    }
}

pub(crate) struct Series {
    pub schedule: Schedule,
    /// The looks that have units.
    pub looks: Vec<Look>,
    /// The interim values of each arm over all units, including those whose window is open.
    pub so_far: Vec<Cell>,
}

struct Reading<'a> {
    join: &'a Join,
    metric: &'a Metric,
    inputs: (usize, Option<usize>),
    segment: Option<&'a Segment>,
    /// The measure that marks the units without a value.
    omission: Option<usize>,
    cap: Option<f64>,
    window: i64,
    schedule: Schedule,
    /// The number of looks. The step after the last look holds the units whose window is open.
    open: usize,
}

impl Series {
    pub fn of(join: &Join, index: usize, segment: Option<&Segment>) -> Series {
        let metric = &join.design.plan.metrics[index];
        let window = join.design.window(metric);
        let schedule = Schedule::of(join, window);
        let reading = Reading {
            join,
            metric,
            inputs: join.design.inputs[index],
            segment,
            omission: join.design.omissions.get(index).copied(),
            cap: join.caps[index],
            window,
            schedule,
            open: schedule.looks(),
        };
        let mut looks = match metric.quantile {
            _ if let Some(aggregates) = &join.aggregates => {
                vec![reading.of_aggregates(&aggregates.0[index]); 2]
            }
            Some(share) => reading.of_quantile(share.0),
            None if join.design.plan.cluster.is_some() => reading.of_clusters(),
            None => reading.of_units(),
        };
        let so_far = looks.pop().expect("the last step is always taken").cells;
        looks.retain(|look| look.units() > 0);
        Series {
            schedule,
            looks,
            so_far,
        }
    }
}

impl Join {
    /// Returns the cap of a metric. A percentile is taken over the values above 0 in all variants together, among the
    /// units whose window has closed. With the zeros, the cap of a rare purchase would be 0.
    pub(crate) fn cap(&self, index: usize) -> Option<f64> {
        let metric = &self.design.plan.metrics[index];
        let Some(share) = self.design.percentile_cap(index) else {
            return metric.fixed_cap();
        };

        let window = self.design.window(metric);
        let last_look = Schedule::of(self, window).last;
        let closed =
            (0..self.units.len()).filter(|unit| self.units[*unit].time + window <= last_look);
        let values = closed.map(|unit| self.measured(unit, self.design.inputs[index].0));
        let mut values: Vec<f64> = values.filter(|value| *value > 0.0).collect();
        values.sort_unstable_by(f64::total_cmp);
        quantile(&values, share)
    }
}

impl Reading<'_> {
    fn includes(&self, unit: usize) -> bool {
        self.segment
            .is_none_or(|segment| segment.profiles[self.join.units[unit].cluster as usize])
            && self
                .omission
                .is_none_or(|measure| self.join.measured(unit, measure) == 0.0)
    }

    /// Returns the first step that includes a unit.
    fn step(&self, unit: &Unit) -> usize {
        let over = unit.time
            + if planted!("open-windows-counted") {
                1
            } else {
                self.window
            };
        if over > self.schedule.last {
            self.open
        } else {
            ((over - self.schedule.origin - 1) / self.schedule.every) as usize
        }
    }

    /// Returns the steps to evaluate, given the cost of each. The last look is always included.
    fn steps(&self, cost: usize) -> impl Iterator<Item = usize> {
        let stride = (cost * self.open / MAX_WORK + 1).next_power_of_two();
        (0..=self.open).filter(move |step| (step + 1) % stride == 0 || step + 1 >= self.open)
    }

    /// Returns the value of a unit, and its denominator or pre-exposure value.
    fn pair(&self, unit: usize) -> (f64, Option<f64>) {
        let cap = if self.metric.kind.is_binary() {
            1.0
        } else {
            self.cap.unwrap_or(f64::MAX)
        };
        let measured = |measure| self.join.measured(unit, measure).min(cap);
        (measured(self.inputs.0), self.inputs.1.map(measured))
    }

    fn ratio(&self, strata: &Strata, arm: usize, units: u64) -> Cell {
        let sums = strata.total(arm);
        let weighted = strata.weighted(arm);
        let moments = &sums.moments;
        let mut estimate = weighted
            .as_ref()
            .map_or_else(|| moments.ratio(), Weighted::ratio);
        if let Some(estimate) = estimate.as_mut().filter(|_| planted!("events-as-units")) {
            estimate.variance /= moments.x().mean().max(1.0);
        }
        let below = moments.x().mean();
        let efficiency = weighted.map_or(1.0, |weighted| {
            weighted.effective_size() / moments.count() as f64
        });
        Cell {
            units,
            value: estimate
                .map(|estimate| estimate.value)
                .or((below != 0.0).then(|| moments.y().mean() / below)),
            estimate,
            effective_size: Some((sums.effective_size() as f64 * efficiency).round() as u64),
            is_sparse: sums.is_sparse(),
            ..Cell::default()
        }
    }

    fn mean(strata: &Strata, arm: usize, theta: Option<f64>) -> Cell {
        let total = strata.total(arm).moments;
        let plain = Cell {
            units: total.count(),
            value: (total.count() > 0).then(|| total.y().mean()),
            estimate: Some(theta.map_or(total.y().estimate(), |theta| total.adjusted(theta))),
            plain_variance: total.y().estimate().variance,
            ..Cell::default()
        };
        let Some(weighted) = strata.weighted(arm) else {
            return plain;
        };
        let estimate = weighted.adjusted(theta.unwrap_or(0.0));
        Cell {
            value: estimate.map(|estimate| estimate.level).or(plain.value),
            estimate,
            plain_variance: weighted
                .adjusted(0.0)
                .map_or(0.0, |estimate| estimate.variance),
            effective_size: Some(weighted.effective_size().round() as u64),
            ..plain
        }
    }

    /// Computes the single look for which another engine has summed each arm.
    fn of_aggregates(&self, arms: &[Aggregate]) -> Look {
        let mut strata = Strata::new(1, arms.len());
        let mut pooled = Comoments::default();
        for (arm, aggregate) in arms.iter().enumerate() {
            *strata.at(0, arm) = Sums::of_moments(aggregate.moments);
            pooled.merge(&aggregate.moments);
        }
        let is_ratio = self.metric.kind == Kind::Ratio || self.join.design.plan.cluster.is_some();
        let theta = self.metric.cuped.map(|_| pooled.theta());
        let cell = |(arm, aggregate): (usize, &Aggregate)| {
            if is_ratio {
                self.ratio(&strata, arm, aggregate.units)
            } else {
                Self::mean(&strata, arm, theta)
            }
        };
        Look {
            time: self.schedule.last,
            cells: arms.iter().enumerate().map(cell).collect(),
            theta,
            is_stratified: false,
        }
    }

    fn of_units(&self) -> Vec<Look> {
        let arms = self.join.design.arms.len();
        let phases = &self.join.phases;
        // The step and the phase both grow with time, so their sum identifies the pair.
        let mut cohorts = vec![Sums::default(); (self.open + phases.count()) * arms];
        let mut pairs = vec![None; self.open + phases.count()];
        for (index, unit) in self
            .join
            .units
            .iter()
            .enumerate()
            .filter(|(index, _)| self.includes(*index))
        {
            let (y, x) = self.pair(index);
            let step = self.step(unit);
            let phase = phases.index(unit.time);
            cohorts[(step + phase) * arms + usize::from(unit.arm)].push(y, x.unwrap_or(0.0));
            pairs[step + phase] = Some((step, phase));
        }

        let cohorts = pairs.into_iter().zip(cohorts.chunks(arms));
        let mut cohorts = cohorts
            .filter_map(|(pair, cohort)| Some((pair?, cohort)))
            .peekable();
        let mut strata = Strata::new(phases.count(), arms);
        let mut pooled = Comoments::default();
        let looks = (0..=self.open).map(|step| {
            while let Some(((_, phase), cohort)) =
                cohorts.next_if(|((first_step, _), _)| *first_step == step)
            {
                for (arm, new) in cohort.iter().enumerate() {
                    strata.at(phase, arm).merge(new);
                    pooled.merge(&new.moments);
                }
            }
            let theta = self.metric.cuped.map(|_| pooled.theta());
            let cell = |arm| match self.metric.kind {
                Kind::Ratio => self.ratio(&strata, arm, strata.total(arm).moments.count()),
                _ => Self::mean(&strata, arm, theta),
            };
            Look {
                time: self.schedule.time(step),
                cells: (0..arms).map(cell).collect(),
                theta,
                is_stratified: strata.is_stratified(),
            }
        });
        looks.collect()
    }

    /// Computes a clustered metric as a ratio of cluster totals, divided by the unit count or by the denominator.
    fn of_clusters(&self) -> Vec<Look> {
        let units = &self.join.units;
        let arms = self.join.design.arms.len();
        let mut order: Vec<(u32, u32)> = units
            .iter()
            .zip(0..)
            .map(|(unit, index)| (self.step(unit) as u32, index))
            .collect();
        order.sort_unstable();
        let mut order = order.into_iter().peekable();
        let mut counts = vec![0; arms];
        let mut totals: Vec<Option<(u16, f64, f64)>> = vec![None; self.join.clusters];
        let looks = self.steps(totals.len()).map(|step| {
            while let Some((_, index)) =
                order.next_if(|(first_step, _)| *first_step as usize <= step)
            {
                let unit = &units[index as usize];
                let (y, x) = self.pair(index as usize);
                let total = totals[unit.cluster as usize].get_or_insert((unit.arm, 0.0, 0.0));
                (total.1, total.2) = (total.1 + y, total.2 + x.unwrap_or(1.0));
                counts[usize::from(unit.arm)] += 1;
            }
            let mut strata = Strata::new(self.join.phases.count(), arms);
            for (cluster, total) in totals.iter().enumerate() {
                if let Some((arm, y, x)) = total {
                    strata
                        .at(self.join.phases.of_cluster(cluster), usize::from(*arm))
                        .push(*y, *x);
                }
            }
            let cells = counts
                .iter()
                .enumerate()
                .map(|(arm, units)| self.ratio(&strata, arm, *units));
            Look {
                time: self.schedule.time(step),
                cells: cells.collect(),
                theta: None,
                is_stratified: strata.is_stratified(),
            }
        });
        looks.collect()
    }

    /// Computes a quantile metric. Values within a unit or cluster are correlated, so the variance is derived from each
    /// group's fraction of values below the quantile.
    fn of_quantile(&self, share: f64) -> Vec<Look> {
        let units = &self.join.units;
        let arms = self.join.design.arms.len();
        let is_clustered = self.join.design.plan.cluster.is_some();
        let mut values = vec![Vec::new(); arms];
        let mut counts = vec![vec![0; self.open + 1]; arms];
        (0..units.len())
            .filter(|index| self.includes(*index))
            .map(|index| &units[index])
            .for_each(|unit| counts[usize::from(unit.arm)][self.step(unit)] += 1);
        // Groups are numbered densely, so that units without values add no cost to a look.
        let mut numbers = vec![
            u32::MAX;
            if is_clustered {
                self.join.clusters
            } else {
                units.len()
            }
        ];
        let mut groups = vec![0; arms];
        for (value, index) in self.join.values[self.inputs.0]
            .iter()
            .filter(|(_, index)| self.includes(*index as usize))
        {
            let unit = &units[*index as usize];
            let arm = usize::from(unit.arm);
            let number = &mut numbers[if is_clustered { unit.cluster } else { *index } as usize];
            if *number == u32::MAX {
                (*number, groups[arm]) = (groups[arm], groups[arm] + 1);
            }
            values[arm].push((*value, *number, self.step(unit) as u32));
        }
        let confidence = 1.0 - self.join.design.plan.alpha.0;
        let cell = |arm: usize, step: usize| {
            let known = values[arm]
                .iter()
                .filter(|(_, _, first_step)| *first_step as usize <= step);
            let sorted: Vec<f64> = known.clone().map(|(value, _, _)| *value).collect();
            let value = quantile(&sorted, share);
            let mut pairs = vec![(0_u32, 0_u32); groups[arm] as usize];
            for (unit_value, group, _) in known {
                let pair = &mut pairs[*group as usize];
                *pair = (pair.0 + u32::from(Some(*unit_value) <= value), pair.1 + 1);
            }
            let mut below = Sums::default();
            pairs
                .iter()
                .filter(|(_, all)| *all > 0)
                .for_each(|(low, all)| below.push(f64::from(*low), f64::from(*all)));
            let is_independent =
                below.moments.count() == sorted.len() as u64 && step + 1 == self.open;
            Cell {
                units: counts[arm][..=step].iter().sum(),
                value,
                estimate: clustered_quantile(&sorted, share, &below.moments)
                    .or_else(|| tied(&sorted, share, below.moments.count())),
                plain_variance: 0.0,
                effective_size: None,
                is_sparse: below.is_sparse(),
                exact: is_independent
                    .then(|| quantile_interval(&sorted, share, confidence))
                    .flatten(),
            }
        };
        let looks = self
            .steps(4 * self.join.values[self.inputs.0].len())
            .map(|step| Look {
                time: self.schedule.time(step),
                cells: (0..arms).map(|arm| cell(arm, step)).collect(),
                theta: None,
                is_stratified: false,
            });
        looks.collect()
    }
}

/// Estimates a quantile that lies well inside a run of ties. Its interval extends halfway to the next distinct value.
fn tied(sorted: &[f64], share: f64, groups: u64) -> Option<Estimate> {
    let reach = 2.0 * (share * (1.0 - share) / groups as f64).sqrt();
    let at = |share: f64| {
        sorted
            .get((share * sorted.len() as f64) as usize)
            .filter(|_| share >= 0.0)
    };
    let value = *at(share - reach).filter(|low| Some(*low) == at(share + reach))?;
    let before = sorted[..sorted.partition_point(|other| *other < value)].last();
    let after = sorted.get(sorted.partition_point(|other| *other <= value));
    let gap = before
        .into_iter()
        .chain(after)
        .fold(0.0, |gap, other| (other - value).abs().max(gap));
    Some(Estimate::of_quantile(
        groups,
        value,
        value - gap / 2.0,
        value + gap / 2.0,
    ))
}
