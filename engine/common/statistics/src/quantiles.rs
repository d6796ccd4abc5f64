//! Quantiles of sorted values, and their uncertainty.

use std::ops::RangeInclusive;

use crate::{
    Comoments, Estimate,
    distributions::beta::{binomial_above, binomial_at_most},
    moments::Z_95,
};

/// Returns the quantile `q` of ascending values, interpolated linearly between neighbours (type 7 of Hyndman and Fan).
///
/// Returns `None` if there are no values or `q` is outside the range from 0 to 1.
pub fn quantile(sorted: &[f64], q: f64) -> Option<f64> {
    if !(0.0..=1.0).contains(&q) {
        return None;
    }
    let position = q * sorted.len().checked_sub(1)? as f64;
    let index = position as usize;
    let mut value = sorted[index];
    let part = position - index as f64;
    if part > 0.0 {
        value += part * (sorted[index + 1] - value);
    }
    value.is_finite().then_some(value)
}

/// Returns a confidence interval for the quantile `q` of independent values, from exact binomial ranks.
///
/// Returns `None` if there are too few values for the confidence level, or `q` or `confidence` is not strictly between
/// 0 and 1.
pub fn quantile_interval(sorted: &[f64], q: f64, confidence: f64) -> Option<[f64; 2]> {
    let indexes = binomial_indexes(sorted.len() as u64, q, confidence)?;
    let ends = indexes.map(|index| sorted[index as usize]);
    ends.iter().all(|end| end.is_finite()).then_some(ends)
}

/// Returns the zero-based indexes of the interval's endpoints among `n` sorted values.
fn binomial_indexes(n: u64, q: f64, confidence: f64) -> Option<[u64; 2]> {
    if ![q, confidence].iter().all(|p| *p > 0.0 && *p < 1.0) {
        return None;
    }
    let side = 0.5 * (1.0 - confidence);
    let lower = first(n, |k| binomial_at_most(k, n, q) > side).checked_sub(1)?;
    let upper = first(n, |k| binomial_above(k, n, q) <= side);
    (upper < n).then_some([lower, upper])
}

/// Returns the least k below `end` for which `reached` holds, or `end`.
fn first(mut end: u64, reached: impl Fn(u64) -> bool) -> u64 {
    let mut start = 0;
    while start < end {
        let middle = start + (end - start) / 2;
        if reached(middle) {
            end = middle;
        } else {
            start = middle + 1;
        }
    }
    end
}

/// Estimates the quantile `q` of values that are clustered by unit (Deng, Knoblich and Lu, 2018).
///
/// `below` has one pair for each unit: y counts its values at or below the quantile, and x counts all its values. The
/// standard error of that ratio sets the ranks of a 95 % interval, whose width gives the variance.
///
/// With ties the quantile changes in jumps, and the basic method would report a single jump as significant. The
/// interval is therefore widened by its largest jump, which makes tests of coarse values conservative. Returns `None`
/// if the interval has zero width or its ranks fall outside the sample.
pub fn clustered_quantile(sorted: &[f64], q: f64, below: &Comoments) -> Option<Estimate> {
    let value = quantile(sorted, q)?;
    let n = sorted.len() as f64;
    let margin = Z_95 * rank_variance(q, n, &below.ratio()?)?.sqrt();
    let lower = libm::floor(n * (q - margin));
    let upper = libm::ceil(n * (q + margin)) + 1.0;
    if !(lower >= 1.0 && upper <= n) {
        return None;
    }
    let width = widened(sorted, lower as usize - 1..=upper as usize - 1);
    (width > 0.0 && width.is_finite())
        .then(|| Estimate::of_quantile(below.count(), value, 0.0, width))
}

/// Returns the variance of the fraction of values below the quantile `q`, given the fraction at or below its estimate.
///
/// Ties can push the measured fraction far above `q`, where fractions vary less. The variance then keeps the measured
/// clustering effect but is rescaled to `q`, and is at least that of `n` independent values.
fn rank_variance(q: f64, n: f64, share: &Estimate) -> Option<f64> {
    let expected = q * (1.0 - q);
    let measured = share.value * (1.0 - share.value);
    if measured <= 0.0 {
        return None;
    }
    if share.value <= q + 1.5 / n {
        return (share.variance > 0.0).then_some(share.variance);
    }
    Some((share.variance * (expected / measured).max(1.0)).max(expected / n))
}

/// Returns the width of an interval of sorted values, widened to account for its largest jump.
///
/// With ties, the jump is added as a continuity correction. Without ties it matters only if it spans most of the
/// interval, as between two modes.
fn widened(sorted: &[f64], interval: RangeInclusive<usize>) -> f64 {
    let width = sorted[*interval.end()] - sorted[*interval.start()];
    let jumps = || {
        sorted[interval.clone()]
            .windows(2)
            .map(|pair| pair[1] - pair[0])
    };
    let largest = jumps().fold(0.0, f64::max);
    if jumps().any(|jump| jump == 0.0) {
        width + largest
    } else {
        width.max(2.0 * largest)
    }
}

#[cfg(test)]
mod tests {
    use super::binomial_indexes;

    #[test]
    fn ranks_among_a_hundred_million_values_match_scipy() {
        assert_eq!(
            binomial_indexes(100_000_000, 0.5, 0.95),
            Some([49_990_199, 50_009_800])
        );
        assert_eq!(
            binomial_indexes(100_000_000, 0.999, 0.99),
            Some([99_899_184, 99_900_813])
        );
    }
}
