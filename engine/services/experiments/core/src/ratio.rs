//! The sums of a ratio metric, and whether they are sufficient for a test.
//!
//! A ratio is a mean weighted by its denominators. Units without one add no information, however many there are.

use crate::design::MIN_UNITS;
use holdfast_statistics::Comoments;

/// The minimum effective sample size. Below it, one unit can account for half of the denominator, which masks its own
/// variance.
const MIN_EFFECTIVE_SIZE: u64 = 5;

/// The numerators and denominators of units or clusters.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sums {
    pub moments: Comoments,
    /// The number of pairs whose denominator is not 0.
    contributors: u64,
}

impl Sums {
    /// The number of contributors is unknown, so its lower bound is used.
    pub fn of_moments(moments: Comoments) -> Sums {
        let mut sums = Sums {
            moments,
            contributors: 0,
        };
        sums.contributors = sums.effective_size();
        sums
    }

    pub fn push(&mut self, numerator: f64, denominator: f64) {
        self.moments.push(numerator, denominator);
        self.contributors += u64::from(denominator != 0.0);
    }

    pub fn merge(&mut self, other: &Sums) {
        self.moments.merge(&other.moments);
        self.contributors += other.contributors;
    }

    /// Returns Kish's effective sample size, (Σx)² / Σx²: the number of equal denominators that would be as informative.
    pub fn effective_size(&self) -> u64 {
        let denominators = self.moments.x();
        let count = denominators.count() as f64;
        let sum = denominators.mean() * count;
        let squares = denominators.variance() * (count - 1.0) + sum * denominators.mean();
        (sum * sum / squares).round() as u64
    }

    /// Returns whether the number of pairs overstates the evidence so much that no test is valid.
    pub fn is_sparse(&self) -> bool {
        let count = self.moments.count();
        self.contributors < count.min(MIN_UNITS)
            || (count >= MIN_UNITS && self.effective_size() < MIN_EFFECTIVE_SIZE)
    }
}
