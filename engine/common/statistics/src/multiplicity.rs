//! Adjustments of p-values over several looks or several hypotheses.
//!
//! All functions treat NaN as 1 and clamp other input to the range from 0 to 1.

use crate::probability;

/// Replaces each p-value by the smallest so far.
pub fn running_minimum(p_values: &[f64]) -> Vec<f64> {
    let mut min = 1.0_f64;
    let lowered = p_values.iter().map(|p| {
        min = min.min(probability(*p));
        min
    });
    lowered.collect()
}

/// Adjusts p-values by Holm's method, which controls the family-wise error rate. Preserves the input order.
pub fn holm(p_values: &[f64]) -> Vec<f64> {
    let mut adjusted = vec![1.0; p_values.len()];
    let mut greatest = 0.0_f64;
    for (rank, (index, p)) in ascending(p_values).into_iter().enumerate() {
        greatest = greatest.max(p * (p_values.len() - rank) as f64);
        adjusted[index] = greatest.min(1.0);
    }
    adjusted
}

/// Adjusts p-values by the Benjamini–Hochberg method, which controls the false discovery rate. Preserves the input
/// order.
pub fn benjamini_hochberg(p_values: &[f64]) -> Vec<f64> {
    let mut adjusted = vec![1.0; p_values.len()];
    let mut min = 1.0_f64;
    for (rank, (index, p)) in ascending(p_values).into_iter().enumerate().rev() {
        min = min.min(p * (p_values.len() as f64 / (rank + 1) as f64));
        adjusted[index] = min;
    }
    adjusted
}

/// Sorts the p-values, each with its position in the input.
fn ascending(p_values: &[f64]) -> Vec<(usize, f64)> {
    let mut sorted: Vec<_> = p_values
        .iter()
        .copied()
        .map(probability)
        .enumerate()
        .collect();
    sorted.sort_by(|a, b| a.1.total_cmp(&b.1));
    sorted
}
