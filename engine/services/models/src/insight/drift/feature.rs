//! Measures the drift of one feature.

use super::significance::{self, bonferroni, fisher, kolmogorov_smirnov, totals};
use super::{Both, FeatureDrift};
use crate::insight::{finite_mean, table};
use std::cmp::{Ordering, Reverse};

/// The maximum number of distinct integers that are treated as categories.
const MAX_CATEGORIES: usize = 32;

/// The minimum share of a bin in the stability index. It limits the effect of a tiny new category in a huge sample.
const SMALLEST_SHARE: f64 = 1e-4;

/// The distinct values of a feature in ascending order, with their counts.
struct Tally<T> {
    values: Vec<T>,
    counts: Vec<Both<usize>>,
    missing: Both<usize>,
    rows: Both<usize>,
}

impl<T: Copy> Tally<T> {
    fn new(
        samples: Both<Vec<T>>,
        is_missing: impl Fn(&T) -> bool,
        order: impl Fn(&T, &T) -> Ordering,
    ) -> Self {
        let rows = samples.each_ref().map(Vec::len);
        let mut present = Vec::with_capacity(rows[0] + rows[1]);
        let mut missing = [0; 2];
        for (side, sample) in samples.into_iter().enumerate() {
            for value in sample {
                if is_missing(&value) {
                    missing[side] += 1;
                } else {
                    present.push((value, side))
                }
            }
        }
        present.sort_unstable_by(|a, b| order(&a.0, &b.0));
        let runs = present
            .chunk_by(|a, b| order(&a.0, &b.0).is_eq())
            .map(|run| {
                let observed: usize = run.iter().map(|(_, side)| side).sum();
                (run[0].0, [run.len() - observed, observed])
            });
        let (values, counts) = runs.unzip();
        Tally {
            values,
            counts,
            missing,
            rows,
        }
    }

    /// Computes the feature's drift from the bins and p-value of the non-missing values, and from the missing value
    /// counts.
    fn describe(&self, mut bins: Vec<Both<usize>>, p_value: Option<f64>) -> FeatureDrift {
        bins.push(self.missing);
        let tests = [p_value, fisher(self.missing, self.rows)];
        FeatureDrift {
            psi: stability_index(bins),
            p_value: bonferroni(tests.into_iter().flatten()).unwrap_or(1.0),
            reference_missing: self.missing[0] as f64 / self.rows[0] as f64,
            observed_missing: self.missing[1] as f64 / self.rows[1] as f64,
            ..FeatureDrift::default()
        }
    }

    fn describe_categories(&self, show: impl Fn(T) -> String) -> FeatureDrift {
        let all = self.values.iter().zip(&self.counts);
        let mut unseen: Vec<_> = all.filter(|(_, count)| count[0] == 0).collect();
        unseen.sort_by_key(|(_, count)| Reverse(count[1]));
        let rows: usize = unseen.iter().map(|(_, count)| count[1]).sum();
        FeatureDrift {
            unseen: rows as f64 / self.rows[1] as f64,
            unseen_examples: unseen
                .iter()
                .take(5)
                .map(|(value, _)| show(**value))
                .collect(),
            ..self.describe(
                category_bins(&self.counts),
                significance::categories(&self.counts),
            )
        }
    }
}

/// Compares two non-empty samples of strings.
pub(super) fn of_texts(name: String, samples: Both<Vec<&[u8]>>) -> FeatureDrift {
    let tally = Tally::new(samples, |text| text.is_empty(), Ord::cmp);
    let show = |text| table::shorten(&String::from_utf8_lossy(text));
    FeatureDrift {
        name,
        ..tally.describe_categories(show)
    }
}

/// Compares two non-empty samples of numbers.
///
/// A small set of integers is treated as categorical in any data type, because models often take codes and flags as
/// floats.
pub(super) fn of_numbers(name: String, mut samples: Both<Vec<f64>>) -> FeatureDrift {
    let [reference_mean, observed_mean] = samples.each_ref().map(|sample| finite_mean(sample));
    // Adding zero turns -0 into 0.
    samples.iter_mut().flatten().for_each(|value| *value += 0.0);
    let tally = Tally::new(samples, |value| value.is_nan(), f64::total_cmp);
    let max_categories = ((tally.rows[0] + tally.rows[1]) / 10).clamp(2, MAX_CATEGORIES);
    let is_whole = |value: &f64| value.fract() == 0.0;
    let described = if tally.values.len() <= max_categories && tally.values.iter().all(is_whole) {
        tally.describe_categories(|value| value.to_string())
    } else {
        tally.describe(
            quantile_bins(&tally.counts),
            kolmogorov_smirnov(&tally.counts),
        )
    };
    FeatureDrift {
        name,
        reference_mean,
        observed_mean,
        ..described
    }
}

/// Bins ascending values at the reference's deciles, or at fewer quantiles if a sample is small.
///
/// A value frequent enough to fill a bin gets its own, so that a shift away from it is detected in either direction.
fn quantile_bins(counts: &[Both<usize>]) -> Vec<Both<usize>> {
    let [reference, observed] = totals(counts);
    if reference == 0 {
        return vec![[reference, observed]];
    }
    let parts = (reference.min(observed) / 10).clamp(4, 10);
    let mut bins = Vec::new();
    let mut open = [0; 2];
    let mut below = 0;
    for &count in counts {
        let is_heavy = count[0] * parts >= reference;
        if is_heavy {
            bins.push(std::mem::take(&mut open));
        }
        open = totals(&[open, count]);
        let part = below * parts / reference;
        below += count[0];
        if is_heavy || (below < reference && below * parts / reference > part) {
            bins.push(std::mem::take(&mut open));
        }
    }
    bins.push(open);
    bins
}

/// Assigns a bin to each category with at least five rows and 0.5 % of either sample, and one shared bin to the rest.
fn category_bins(counts: &[Both<usize>]) -> Vec<Both<usize>> {
    let rows = totals(counts);
    let (mut bins, rare): (Vec<_>, Vec<_>) = counts.iter().partition(|count| {
        let is_large = |side: usize| count[side] >= 5 && count[side] * 200 >= rows[side];
        is_large(0) || is_large(1)
    });
    bins.push(totals(&rare));
    bins
}

/// Returns the population stability index, minus its expected value for two samples of the same distribution.
fn stability_index(mut bins: Vec<Both<usize>>) -> f64 {
    bins.retain(|bin| *bin != [0, 0]);
    let rows = totals(&bins).map(|count| count as f64);
    // Add half a row per bin to each sample, distributed like the pooled samples, so that no bin is empty.
    let added = 0.5 * bins.len() as f64;
    let terms = bins.iter().map(|bin| {
        let pooled = (bin[0] + bin[1]) as f64 / (rows[0] + rows[1]);
        let share = |side: usize| (bin[side] as f64 + added * pooled) / (rows[side] + added);
        let [before, after] = [0, 1].map(|side| share(side).max(SMALLEST_SHARE));
        (after - before) * libm::log(after / before)
    });
    let bias = (bins.len() - 1) as f64 * (1.0 / rows[0] + 1.0 / rows[1]);
    (terms.sum::<f64>() - bias).max(0.0)
}
