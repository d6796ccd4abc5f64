//! Combines the phases of an experiment, so that a trend over time is not mistaken for an effect.
//!
//! All arms weight a phase alike, by the harmonic sum of their sizes in it, as the Cochran-Mantel-Haenszel test does.

use crate::ratio::Sums;
use holdfast_statistics::{Comoments, Estimate};

/// The sums of each arm in each phase.
pub(crate) struct Strata {
    arms: usize,
    sums: Vec<Sums>,
}

/// One arm in the phases that have all arms, each with its weight. The weights add up to 1.
pub(crate) struct Weighted(Vec<(f64, Comoments)>);

impl Strata {
    pub fn new(phases: usize, arms: usize) -> Strata {
        Strata {
            arms,
            sums: vec![Sums::default(); phases * arms],
        }
    }

    pub fn at(&mut self, phase: usize, arm: usize) -> &mut Sums {
        &mut self.sums[phase * self.arms + arm]
    }

    /// Returns an arm's sums over all phases.
    pub fn total(&self, arm: usize) -> Sums {
        let mut total = Sums::default();
        self.sums
            .iter()
            .skip(arm)
            .step_by(self.arms)
            .for_each(|sums| total.merge(sums));
        total
    }

    /// Returns whether the units are in several phases.
    pub fn is_stratified(&self) -> bool {
        let filled = self
            .sums
            .chunks(self.arms)
            .filter(|phase| phase.iter().any(|sums| sums.moments.count() > 0));
        filled.count() > 1
    }

    /// Returns an arm's weighted phases, or `None` if all units are in one phase.
    pub fn weighted(&self, arm: usize) -> Option<Weighted> {
        if !self.is_stratified() {
            return None;
        }
        let comparable = self
            .sums
            .chunks(self.arms)
            .filter(|phase| phase.iter().all(|sums| sums.moments.count() > 1));
        let weight = |phase: &[Sums]| {
            1.0 / phase
                .iter()
                .map(|sums| 1.0 / sums.moments.count() as f64)
                .sum::<f64>()
        };
        let total: f64 = comparable.clone().map(weight).sum();
        Some(Weighted(
            comparable
                .map(|phase| (weight(phase) / total, phase[arm].moments))
                .collect(),
        ))
    }
}

impl Weighted {
    fn sum(&self, term: impl Fn(f64, &Comoments) -> f64) -> f64 {
        self.0
            .iter()
            .map(|(weight, moments)| term(*weight, moments))
            .sum()
    }

    /// Returns the size of an unstratified sample that would be as informative.
    pub fn effective_size(&self) -> f64 {
        1.0 / self.sum(|weight, moments| weight * weight / moments.count() as f64)
    }

    /// Estimates the mean of y − theta · x, if any phase has all arms.
    pub fn adjusted(&self, theta: f64) -> Option<Estimate> {
        (!self.0.is_empty()).then(|| Estimate {
            count: self.0.iter().map(|(_, moments)| moments.count()).sum(),
            value: self.sum(|weight, moments| weight * moments.adjusted(theta).value),
            level: self.sum(|weight, moments| weight * moments.y().mean()),
            variance: self
                .sum(|weight, moments| weight * weight * moments.adjusted(theta).variance),
        })
    }

    /// Estimates the ratio of y to x, with the variance of the delta method.
    pub fn ratio(&self) -> Option<Estimate> {
        let below = self.sum(|weight, moments| weight * moments.x().mean());
        let value = Some(self.adjusted(0.0)?.level / below).filter(|value| value.is_finite())?;
        let residual = self.adjusted(value)?;
        Some(Estimate {
            value,
            level: value,
            variance: residual.variance / below / below,
            ..residual
        })
    }
}
