//! Tails and quantiles of the distributions that the tests need.
//!
//! Small tails are computed directly, mostly as logarithms, and never as one minus a large tail.

pub(crate) mod beta;
pub(crate) mod chi_square;
pub(crate) mod normal;
pub(crate) mod student;

#[cfg(test)]
mod tests;

use libm::{lgamma, log, log1p};

/// The logarithm of the square root of 2π.
const LN_ROOT_TAU: f64 = 0.918_938_533_204_672_8;

/// The maximum number of terms of a series or continued fraction.
const MAX_TERMS: u32 = 2_000_000;

/// Returns ln Γ(a) minus Stirling's approximation of it.
fn stirling_error(a: f64) -> f64 {
    if a < 16.0 {
        return lgamma(a) - (a - 0.5) * log(a) + a - LN_ROOT_TAU;
    }
    let coefficients = [
        1.0 / 1188.0,
        -1.0 / 1680.0,
        1.0 / 1260.0,
        -1.0 / 360.0,
        1.0 / 12.0,
    ];
    coefficients.iter().fold(0.0, |sum, c| sum / (a * a) + c) / a
}

/// Returns ln(value / base). `excess` is value − base, which preserves precision for a ratio near 1.
fn ln_ratio(value: f64, base: f64, excess: f64) -> f64 {
    if excess.abs() < 0.5 * base {
        log1p(excess / base)
    } else {
        log(value / base)
    }
}

/// Evaluates first + a₁ / (b₁ + a₂ / (b₂ + …)) by Lentz's method. `term(m)` returns aₘ and bₘ.
fn continued_fraction(first: f64, term: impl Fn(f64) -> (f64, f64)) -> f64 {
    let nonzero = |x: f64| if x == 0.0 { 1e-150 } else { x };
    let mut value = nonzero(first);
    let mut upper = value;
    let mut lower = 0.0;
    for m in 1..MAX_TERMS {
        let (a, b) = term(f64::from(m));
        upper = nonzero(b + a / upper);
        lower = 1.0 / nonzero(b + a * lower);
        let factor = upper * lower;
        value *= factor;
        if (factor - 1.0).abs() <= 2.0 * f64::EPSILON {
            break;
        }
    }
    value
}
