//! The phases of an experiment: those of its ramp, and those between which its exposures show that the split changed.

use crate::{
    Design, Join, SLOTS, Share,
    format::{moment, percent, unit_count},
    join::Unit,
    quantity::DAY,
};
use holdfast_statistics::homogeneity_p;
use std::ops::Range;

/// The maximum number of intervals in which exposures are counted to find changes.
const MAX_BINS: i64 = 1_024;
/// The probability with which a constant split is reported as changing.
const FALSE_CHANGE: f64 = 1e-4;
/// The maximum number of periods into which an experiment with an undeclared change is also divided.
const MAX_PERIODS: i64 = 32;
/// The maximum number of phases that a warning lists.
const MAX_LISTED: usize = 8;

/// The ramps and pauses of an experiment on a cluster. Times are microseconds since the Unix epoch.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The times at which the traffic was raised, each with the new share.
    pub ramps: Vec<(i64, f64)>,
    /// The times at which a flag was switched off, and on again.
    pub pauses: Vec<(i64, Option<i64>)>,
}

impl Design {
    /// Sets the actual phases and pauses, which replace the planned ones.
    pub fn follow(&mut self, timeline: Timeline) {
        self.timeline = Some(timeline);
    }

    /// Replaces the traffic, and drops the ramp, which could no longer follow it.
    pub fn set_traffic(&mut self, traffic: Share) {
        self.plan.traffic = traffic;
        self.plan.ramp.clear();
    }

    /// Returns the planned raises of the traffic, each with its time, for an experiment that began at `origin`.
    pub fn schedule(&self, origin: i64) -> Vec<(i64, f64)> {
        let phases = self.plan.ramp.iter();
        phases
            .filter_map(|phase| Some((phase.start(&self.plan, origin).ok()?, phase.traffic?.0)))
            .collect()
    }

    /// Returns the traffic of the last planned phase.
    pub(crate) fn final_traffic(&self) -> Share {
        self.plan
            .ramp
            .iter()
            .rev()
            .find_map(|phase| phase.traffic)
            .unwrap_or(self.plan.traffic)
    }

    /// Returns the number of slots that the experiment needs in its layer once its ramp is complete.
    pub fn reserved_slots(&self) -> u32 {
        (self.final_traffic().0 * f64::from(SLOTS)).round() as u32
    }

    /// Returns the planned share of each arm from each time on.
    fn shares(&self, origin: i64) -> Vec<(i64, Vec<f64>)> {
        let changed = self.plan.ramp.iter().filter_map(|phase| {
            let weights = phase.weights.as_ref()?;
            let shares = self
                .variants()
                .map(|name| weights[name] / weights.values().sum::<f64>());
            Some((phase.start(&self.plan, origin).ok()?, shares.collect()))
        });
        std::iter::once((i64::MIN, self.arms.iter().map(|arm| arm.share).collect()))
            .chain(changed)
            .collect()
    }
}

/// The periods within which variants are compared.
pub(crate) struct Phases {
    /// The beginning of each period but the first.
    starts: Vec<i64>,
    /// The times at which the split changed although the plan does not say so.
    changes: Vec<i64>,
    ramps: Vec<(i64, f64)>,
    shares: Vec<(i64, Vec<f64>)>,
    /// The first exposure of each cluster, and its arm.
    clusters: Vec<Option<(i64, u16)>>,
}

/// Rounds a duration up to seconds, minutes or hours, doubled as often as necessary.
fn rounded(min: i64, mut width: i64) -> i64 {
    for unit in [60_000_000, 3_600_000_000] {
        if min > unit / 4 {
            width = width.max(unit);
        }
    }
    while width <= min {
        width *= 2;
    }
    width
}

impl Phases {
    pub fn of(design: &Design, origin: i64, units: &[Unit], cluster_count: usize) -> Phases {
        let mut clusters: Vec<Option<(i64, u16)>> = vec![None; cluster_count];
        for unit in units.iter().filter(|_| cluster_count > 0) {
            let first = clusters[unit.cluster as usize].get_or_insert((unit.time, unit.arm));
            first.0 = first.0.min(unit.time);
        }
        let ramps = design.timeline.as_ref().map_or_else(
            || design.schedule(origin),
            |timeline| timeline.ramps.clone(),
        );
        let shares = design.shares(origin);
        let mut starts: Vec<i64> = ramps
            .iter()
            .map(|ramp| ramp.0)
            .chain(shares[1..].iter().map(|phase| phase.0))
            .collect();
        starts.sort_unstable();
        starts.dedup();

        let mut phases = Phases {
            starts,
            changes: Vec::new(),
            ramps,
            shares,
            clusters,
        };
        phases.find_changes(units, design.arms.len());
        phases
    }

    /// Returns the time and the arm of each random assignment: of a unit, or of a cluster.
    fn assignments<'a>(&'a self, units: &'a [Unit]) -> impl Iterator<Item = (i64, u16)> + 'a {
        let units = if self.clusters.is_empty() { units } else { &[] };
        units
            .iter()
            .map(|unit| (unit.time, unit.arm))
            .chain(self.clusters.iter().flatten().copied())
    }

    fn find_changes(&mut self, units: &[Unit], arms: usize) {
        let (first, last) = self
            .assignments(units)
            .fold((i64::MAX, i64::MIN), |(first, last), (time, _)| {
                (first.min(time), last.max(time))
            });
        if first >= last {
            return;
        }
        let width = rounded((last - first) / MAX_BINS, 1_000_000);
        let base = first - first.rem_euclid(width);
        // A bin ends where a phase does. Both numbers grow with time, so their sum identifies the pair.
        let bin = |time: i64| ((time - base) / width) as usize + self.index(time);
        let mut counts = vec![vec![0; arms]; bin(last) + 1];
        self.assignments(units)
            .for_each(|(time, arm)| counts[bin(time)][usize::from(arm)] += 1);

        let inner = self
            .starts
            .iter()
            .filter(|start| (first + 1..=last).contains(*start));
        let bounds: Vec<usize> = [0]
            .into_iter()
            .chain(inner.map(|start| bin(*start)))
            .chain([counts.len()])
            .collect();
        let mut pending: Vec<Range<usize>> =
            bounds.windows(2).map(|pair| pair[0]..pair[1]).collect();
        let mut changes = Vec::new();
        while let Some(range) = pending.pop() {
            if let Some(cut) = strongest_change(&counts[range.clone()]).map(|cut| range.start + cut)
            {
                let times = (0..).map(|step| base + step * width);
                changes.extend(
                    times
                        .take_while(|time| *time <= last)
                        .find(|time| bin(*time) >= cut),
                );
                pending.extend([range.start..cut, cut..range.end]);
            }
        }
        if changes.is_empty() {
            return;
        }

        // A gradual change has no sharp boundaries.
        let period = rounded((last - first) / MAX_PERIODS, DAY.min(width * 32));
        let grid = (1..).map(|step| first - first.rem_euclid(period) + step * period);
        self.starts.extend(
            grid.take_while(|time| *time <= last)
                .chain(changes.iter().copied()),
        );
        self.starts.sort_unstable();
        self.starts.dedup();
        changes.sort_unstable();
        self.changes = changes;
    }

    pub fn count(&self) -> usize {
        self.starts.len() + 1
    }

    /// Returns the period that contains a time.
    pub fn index(&self, time: i64) -> usize {
        self.starts.partition_point(|start| *start <= time)
    }

    /// Returns the period in which a cluster was first exposed.
    pub fn of_cluster(&self, cluster: usize) -> usize {
        self.clusters[cluster].map_or(0, |(time, _)| self.index(time))
    }

    pub fn has_undeclared_change(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Returns whether the variants' shares differ between periods.
    pub fn has_varying_split(&self) -> bool {
        self.shares.len() > 1 || !self.changes.is_empty()
    }

    /// Returns the share that each arm should have, given when the assignments were made.
    pub fn planned_shares(&self, units: &[Unit]) -> Vec<f64> {
        let mut counts = vec![0.0; self.shares.len()];
        for (time, _) in self.assignments(units).filter(|_| self.shares.len() > 1) {
            counts[self.shares.partition_point(|(start, _)| *start <= time) - 1] += 1.0;
        }
        let total: f64 = counts.iter().sum();
        if total == 0.0 {
            return self.shares[0].1.clone();
        }
        let expected = |arm: usize| {
            self.shares
                .iter()
                .zip(&counts)
                .map(|((_, shares), count)| shares[arm] * count)
                .sum::<f64>()
        };
        (0..self.shares[0].1.len())
            .map(|arm| expected(arm) / total)
            .collect()
    }
}

/// Returns the position before which the split differs most from that after it, if that cannot be chance.
fn strongest_change(bins: &[Vec<u64>]) -> Option<usize> {
    let arms = bins.first()?.len();
    let mut after: Vec<u64> = (0..arms)
        .map(|arm| bins.iter().map(|bin| bin[arm]).sum())
        .collect();
    let mut before = vec![0; arms];
    let is_filled = |index: &usize| bins[*index].iter().any(|count| *count > 0);
    let tests = (0..bins.len()).filter(is_filled).count() as f64;
    let mut best: Option<(f64, f64, usize)> = None;
    for index in (0..bins.len()).filter(is_filled) {
        let left = before.iter().sum::<u64>() as f64;
        let right = after.iter().sum::<u64>() as f64;
        // It orders the candidates where p-values underflow.
        let distance: f64 = (0..arms)
            .map(|arm| before[arm] as f64 * right - after[arm] as f64 * left)
            .map(|gap| gap * gap / left / right)
            .sum();
        // Chance alone gives about `left + right`, so only large distances are worth a test.
        let is_candidate = distance > left + right && best.is_none_or(|best| distance > best.1);
        if let Some(p) = is_candidate
            .then(|| homogeneity_p(&before, &after))
            .flatten()
        {
            best = Some((p, distance, index));
        }
        for arm in 0..arms {
            (before[arm], after[arm]) = (
                before[arm] + bins[index][arm],
                after[arm] - bins[index][arm],
            );
        }
    }
    best.filter(|(p, ..)| p * tests < FALSE_CHANGE)
        .map(|(.., index)| index)
}

fn listed(mut items: Vec<String>) -> String {
    if items.len() > MAX_LISTED {
        items.splice(
            MAX_LISTED / 2..items.len() - MAX_LISTED / 2,
            ["…".to_owned()],
        );
    }
    items.join(", ")
}

impl Join {
    /// Describes the phases and the pauses.
    pub(crate) fn phase_warnings(&self) -> Vec<String> {
        let phases = &self.phases;
        let mut warnings = Vec::new();
        let stratified = "Variants are compared within each phase, and the results combined.";
        if !phases.ramps.is_empty() {
            let raises = phases
                .ramps
                .iter()
                .map(|(time, share)| format!("to {} at {}", percent(*share), moment(*time)));
            warnings.push(format!(
                "The traffic was raised {}. {stratified}",
                listed(raises.collect())
            ));
        }
        if phases.shares.len() > 1 {
            let times = phases.shares[1..].iter().map(|(time, _)| moment(*time));
            warnings.push(format!(
                "The weights changed at {}. {stratified}",
                listed(times.collect())
            ));
        }
        if !phases.changes.is_empty() {
            let mut counts = vec![[0_u64; 2]; phases.changes.len() + 1];
            for (time, arm) in phases.assignments(&self.units) {
                counts[phases.changes.partition_point(|change| *change <= time)]
                    [usize::from(arm > 0)] += 1;
            }
            let shares = counts.iter().enumerate().map(|(phase, [control, others])| {
                let since = phase.checked_sub(1).map_or("at first".to_owned(), |last| {
                    format!("from {}", moment(phases.changes[last]))
                });
                format!(
                    "{} {since}",
                    percent(*control as f64 / (control + others) as f64)
                )
            });
            warnings.push(format!(
                "The split changed over time: `{}` has {}. {stratified} If this was intended, declare it in the plan's `ramp`; \
                 otherwise find out why exposures are missing.",
                self.design.arms[0].name,
                listed(shares.collect())
            ));
        }

        let longest = self
            .design
            .measures
            .iter()
            .map(|measure| measure.to)
            .max()
            .unwrap_or(0);
        for (begin, end) in self
            .design
            .timeline
            .iter()
            .flat_map(|timeline| &timeline.pauses)
        {
            let affected = self
                .units
                .iter()
                .filter(|unit| unit.time < end.unwrap_or(i64::MAX) && unit.time + longest > *begin);
            let until = end.map_or(String::new(), |end| format!(" until {}", moment(end)));
            warnings.push(format!(
                "The experiment was paused from {}{until}, while its flag was off. That overlaps the windows of {}, \
                 which makes effects look smaller.",
                moment(*begin),
                unit_count(affected.count() as u64)
            ));
        }
        warnings
    }
}
