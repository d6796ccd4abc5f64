//! Statistics for controlled experiments, with identical results on every machine.
//!
//! [`Moments`] and [`Comoments`] summarise the units of an arm and produce an [`Estimate`]. Estimates of several arms
//! form a [`Difference`], which supports fixed-horizon, sequential and Bayesian analysis.
//!
//! The crate uses only the four basic operations, the square root and `libm`, so its results agree bit for bit between
//! machines. No function returns NaN or infinity: degenerate input gives `None` where the signature allows it, and a
//! result beyond the range of `f64` saturates.

mod boundaries;
mod counts;
mod difference;
mod distributions;
mod moments;
mod multiplicity;
mod planning;
mod quantiles;

pub use boundaries::{group_sequential_bounds, spending};
pub use counts::{homogeneity_p, proportion_p, sample_ratio_p};
pub use difference::{Difference, Posterior, Test};
pub use distributions::normal::normal_quantile;
pub use moments::{Comoments, Estimate, Moments};
pub use multiplicity::{benjamini_hochberg, holm, running_minimum};
pub use planning::{power, sample_size, sequential_sample_size};
pub use quantiles::{clustered_quantile, quantile, quantile_interval};

/// Maps NaN to 0 and an infinity to the nearest finite number.
fn finite(x: f64) -> f64 {
    if x.is_nan() {
        0.0
    } else {
        x.clamp(f64::MIN, f64::MAX)
    }
}

/// Clamps a probability to the range from 0 to 1. NaN becomes 1, the least significant p-value.
fn probability(p: f64) -> f64 {
    if p.is_nan() { 1.0 } else { p.clamp(0.0, 1.0) }
}

/// Clamps a significance level so that its logarithm is finite. NaN becomes the strictest level.
fn significance(alpha: f64) -> f64 {
    finite(alpha).clamp(f64::MIN_POSITIVE, 1.0)
}

/// Bisects for the point between `low` and `high` at which `reached` becomes true, and returns the upper end of the
/// final interval.
fn bisect(mut low: f64, mut high: f64, reached: impl Fn(f64) -> bool) -> f64 {
    for _ in 0..52 {
        let middle = 0.5 * (low + high);
        if reached(middle) {
            high = middle;
        } else {
            low = middle;
        }
    }
    high
}
