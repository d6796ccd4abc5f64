//! Hypothesis tests for count data.

use crate::distributions::{chi_square, normal};

/// Returns the two-sided p-value of the pooled score test of two proportions, each given as (successes, trials).
///
/// Returns `None` if an arm has fewer than two trials or more successes than trials, or if all trials have the same
/// outcome.
pub fn proportion_p(control: (u64, u64), treatment: (u64, u64)) -> Option<f64> {
    let floats = |(successes, n): (u64, u64)| {
        let failures = n.checked_sub(successes)?;
        (n >= 2).then_some((successes as f64, failures as f64, n as f64))
    };
    let (yes_a, no_a, n_a) = floats(control)?;
    let (yes_b, no_b, n_b) = floats(treatment)?;
    let variance = (yes_a + yes_b) * (no_a + no_b) / ((n_a + n_b) * n_a * n_b);
    let gap = (yes_b / n_b - yes_a / n_a).abs();
    (variance > 0.0).then(|| 2.0 * normal::tail(gap / variance.sqrt()))
}

/// Returns the p-value of Pearson's test that two samples have the same distribution over the arms.
///
/// Arms without units are excluded. Returns `None` if fewer than two remain, or an expected count is below 5.
pub fn homogeneity_p(left: &[u64], other: &[u64]) -> Option<f64> {
    let sizes = [left, other].map(|counts| counts.iter().sum::<u64>() as f64);
    let mut statistic = 0.0;
    let mut arms = 0;
    for (first, second) in left
        .iter()
        .zip(other)
        .filter(|(first, second)| **first + **second > 0)
    {
        arms += 1;
        for (count, size) in [*first, *second].into_iter().zip(sizes) {
            let expected = (first + second) as f64 * size / (sizes[0] + sizes[1]);
            if expected < 5.0 {
                return None;
            }
            statistic += (count as f64 - expected) * (count as f64 - expected) / expected;
        }
    }
    (arms > 1).then(|| chi_square::tail(statistic, f64::from(arms - 1)))
}

/// Returns the p-value of Pearson's test that units were assigned to the arms in proportion to the weights.
///
/// Arms of weight 0 and their units are excluded. Returns `None` if the lengths differ, a weight is negative or not
/// finite, fewer than two arms remain, or they have no units.
pub fn sample_ratio_p(observed: &[u64], weights: &[f64]) -> Option<f64> {
    if observed.len() != weights.len() || weights.iter().any(|weight| *weight < 0.0) {
        return None;
    }
    let arms = || {
        let counts = observed.iter().map(|count| *count as f64);
        counts.zip(weights).filter(|(_, weight)| **weight != 0.0)
    };
    let units: f64 = arms().map(|(count, _)| count).sum();
    let total: f64 = weights.iter().sum();
    let freedom = arms().count().saturating_sub(1);
    if freedom == 0 || units == 0.0 || !total.is_finite() {
        return None;
    }
    let statistic = arms().map(|(count, weight)| {
        let expected = (units * (weight / total)).max(f64::MIN_POSITIVE);
        (count - expected) * (count - expected) / expected
    });
    Some(chi_square::tail(statistic.sum(), freedom as f64))
}
