//! Tests whether two samples come from one distribution.
//!
//! Each test returns a two-sided p-value, or `None` if there is nothing to compare. The choice of tests depends only on
//! the pooled samples, never on how they differ, so it does not bias the p-values.

use super::Both;
use libm::{erfc, exp, lgamma, log};

/// The largest product of two sample sizes for which the Kolmogorov-Smirnov test is exact.
const LARGEST_LATTICE: u128 = 100_000;

/// The minimum expected count in each sample for a category to enter the chi-square test.
const FEWEST_EXPECTED: f64 = 10.0;

/// Sums the counts of each sample.
pub(super) fn totals(counts: &[Both<usize>]) -> Both<usize> {
    [0, 1].map(|side| counts.iter().map(|count| count[side]).sum())
}

/// Combines p-values into one for the hypothesis that all the null hypotheses hold.
pub(super) fn bonferroni(p_values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let (count, min) =
        (p_values.into_iter()).fold((0.0, 1.0_f64), |(count, min), p| (count + 1.0, min.min(p)));
    (count > 0.0).then(|| (count * min).min(1.0))
}

/// Runs the Kolmogorov-Smirnov test on the counts of ascending values. The p-value is conservative for large samples.
pub(super) fn kolmogorov_smirnov(counts: &[Both<usize>]) -> Option<f64> {
    let rows = totals(counts);
    if rows.contains(&0) || counts.len() < 2 {
        return None;
    }
    let mut below = [0; 2];
    let mut largest = 0;
    let mut is_step = vec![false; rows[0] + rows[1] + 1];
    for &count in counts {
        below = totals(&[below, count]);
        largest = largest.max(gap(below, rows));
        is_step[below[0] + below[1]] = true;
    }
    if rows[0] as u128 * rows[1] as u128 <= LARGEST_LATTICE {
        let is_beyond = |at: Both<usize>| is_step[at[0] + at[1]] && gap(at, rows) >= largest;
        return Some(chance_to_reach(rows, is_beyond));
    }
    let [n, m] = rows.map(|count| count as f64);
    let square = largest as f64 * largest as f64 / (n * m * (n + m));
    if square < 0.04 {
        return Some(1.0);
    }
    let terms = (1..=30)
        .rev()
        .map(|k| exp(-2.0 * f64::from(k * k) * square));
    Some((2.0 * terms.fold(0.0, |rest, term| term - rest)).clamp(0.0, 1.0))
}

/// Returns the distance between two empirical distribution functions, times both sample sizes.
fn gap(below: Both<usize>, rows: Both<usize>) -> u64 {
    (below[0] as u64 * rows[1] as u64).abs_diff(below[1] as u64 * rows[0] as u64)
}

/// Returns the fraction of all interleavings of two samples that pass through a point where `is_beyond` holds.
fn chance_to_reach([n, m]: Both<usize>, is_beyond: impl Fn(Both<usize>) -> bool) -> f64 {
    // Of the paths to (i, j), a fraction i / (i + j) comes from (i - 1, j), and the rest from (i, j - 1).
    let mut shares = vec![0.0; m + 1];
    for i in 0..=n {
        let mut left = 0.0;
        for (j, share) in shares.iter_mut().enumerate() {
            let weight = 1.0 / (i + j).max(1) as f64;
            *share = if is_beyond([i, j]) {
                1.0
            } else {
                (i as f64 * *share + j as f64 * left) * weight
            };
            left = *share;
        }
    }
    shares[m].min(1.0)
}

/// Tests category counts: chi-square for the common categories and the pooled rare ones, and an exact test for each
/// rare one.
///
/// The exact tests detect a new category in a small sample, which pooling would hide.
pub(super) fn categories(counts: &[Both<usize>]) -> Option<f64> {
    let rows = totals(counts);
    if rows.contains(&0) {
        return None;
    }
    if counts.len() == 2 {
        return fisher(counts[0], rows);
    }
    let smaller = rows[0].min(rows[1]) as f64 / (rows[0] + rows[1]) as f64;
    let is_common = |count: &Both<usize>| (count[0] + count[1]) as f64 * smaller >= FEWEST_EXPECTED;
    let (mut common, mut rare): (Vec<_>, Vec<_>) = counts.iter().copied().partition(is_common);
    let pool = totals(&rare);
    if is_common(&pool) {
        common.push(pool);
    } else if rare.len() > 1 {
        rare.push(pool);
    }
    let repeated = rare.into_iter().filter(|count| count[0] + count[1] > 2);
    let exact = bonferroni(repeated.filter_map(|count| fisher(count, rows)));
    bonferroni([chi_square(&common), exact].into_iter().flatten())
}

/// Runs Pearson's test of homogeneity, or Fisher's test if there are only two categories.
fn chi_square(counts: &[Both<usize>]) -> Option<f64> {
    let rows = totals(counts);
    if counts.len() < 2 || rows.contains(&0) {
        return None;
    }
    if counts.len() == 2 {
        return fisher(counts[0], rows);
    }
    let terms = counts.iter().map(|&count| {
        let gap = gap(count, rows) as f64;
        gap * gap / (count[0] + count[1]) as f64
    });
    let statistic = terms.sum::<f64>() / (rows[0] as f64 * rows[1] as f64);
    Some(chi_square_tail(statistic, counts.len() - 1))
}

/// Returns the probability that a chi-square variable exceeds `statistic`, using the finite sum for integer degrees of
/// freedom.
fn chi_square_tail(statistic: f64, freedom: usize) -> f64 {
    let x = 0.5 * statistic;
    if x == 0.0 {
        return 1.0;
    }
    let (first, offset) = match freedom % 2 {
        0 => (0.0, 0.0),
        _ => (erfc(x.sqrt()), 0.5),
    };
    let powers = (0..freedom / 2).map(|k| k as f64 + offset);
    let terms = powers.map(|power| exp(power * log(x) - x - lgamma(power + 1.0)));
    (first + terms.sum::<f64>()).min(1.0)
}

/// Runs Fisher's exact test of whether `hits` is the same proportion of `rows` in both samples.
pub(super) fn fisher(hits: Both<usize>, rows: Both<usize>) -> Option<f64> {
    let all = hits[0] + hits[1];
    if all == 0 || hits == rows {
        return None;
    }
    let ([n, m], total) = (rows.map(|count| count as f64), all as f64);
    let min = all.saturating_sub(rows[1]);
    let max = all.min(rows[0]);
    let mode = (((total + 1.0) * (n + 1.0) / (n + m + 2.0)) as usize).clamp(min, max);
    // The probability of k + 1 hits in the reference, relative to that of k hits.
    let ratio = |k: usize| {
        let k = k as f64;
        (n - k) * (total - k) / ((k + 1.0) * (m - total + k + 1.0))
    };
    let step = |weight: &mut f64, (k, factor): (usize, f64)| {
        *weight *= factor;
        (*weight > 1e-300).then_some((k, *weight))
    };
    let up = (mode..max).map(|k| (k + 1, ratio(k))).scan(1.0, step);
    let down = (min..mode)
        .rev()
        .map(|k| (k, 1.0 / ratio(k)))
        .scan(1.0, step);
    let weights: Vec<_> = up.chain(down).chain([(mode, 1.0)]).collect();
    let Some(&(_, seen)) = weights.iter().find(|(k, _)| *k == hits[0]) else {
        return Some(0.0);
    };
    let weights = weights.iter().map(|(_, weight)| weight);
    let tails: f64 = weights
        .clone()
        .filter(|weight| **weight <= seen * (1.0 + 1e-9))
        .sum();
    Some(tails / weights.sum::<f64>())
}
