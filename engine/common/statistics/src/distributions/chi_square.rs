//! The chi-square distribution.

use libm::{exp, log};

use super::{LN_ROOT_TAU, MAX_TERMS, continued_fraction, ln_ratio, stirling_error};

/// Returns the probability that a chi-square variable exceeds `statistic`.
pub(crate) fn tail(statistic: f64, freedom: f64) -> f64 {
    let a = 0.5 * freedom;
    let x = 0.5 * statistic.min(1e100);
    if x <= 0.0 {
        return 1.0;
    }
    let excess = x - a;
    // This is xᵃ e⁻ˣ / Γ(a).
    let kernel =
        exp(a * ln_ratio(x, a, excess) - excess + 0.5 * log(a) - LN_ROOT_TAU - stirling_error(a));
    if excess > 1.0 {
        return kernel
            / continued_fraction(excess + 1.0, |m| (m * (a - m), excess + 1.0 + 2.0 * m));
    }
    let mut term = 1.0;
    let mut sum = 1.0;
    for m in 1..MAX_TERMS {
        term *= x / (a + f64::from(m));
        sum += term;
        if term < 1e-17 * sum {
            break;
        }
    }
    1.0 - kernel * sum / a
}
