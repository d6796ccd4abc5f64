//! The standard normal distribution.

use std::f64::consts::{FRAC_1_SQRT_2, LN_2, SQRT_2};

use libm::{erfc, exp, log};

use super::LN_ROOT_TAU;

/// The score above which the tail is computed with Laplace's continued fraction, well before `erfc` underflows.
const FAR: f64 = 20.0;

pub(crate) fn density(z: f64) -> f64 {
    exp(-0.5 * z * z - LN_ROOT_TAU)
}

/// Returns P(Z > z).
pub(crate) fn tail(z: f64) -> f64 {
    0.5 * erfc(z * FRAC_1_SQRT_2)
}

/// Returns the tail divided by the density, for z ≥ 0.
fn mills_ratio(z: f64) -> f64 {
    if z < FAR {
        return tail(z) / density(z);
    }
    1.0 / (1..=12).rev().fold(z, |rest, k| z + f64::from(k) / rest)
}

/// Returns ln P(Z > z).
pub(crate) fn ln_tail(z: f64) -> f64 {
    if z < FAR {
        log(tail(z))
    } else {
        log(mills_ratio(z)) - 0.5 * z * z - LN_ROOT_TAU
    }
}

/// Returns the z ≥ 0 whose upper tail has the logarithm `ln_p`.
pub(crate) fn from_ln_tail(ln_p: f64) -> f64 {
    if ln_p >= -LN_2 {
        return 0.0;
    }
    // The logarithm of the tail is concave, so Newton's method converges monotonically from above the root.
    let mut z = SQRT_2 * (-ln_p).sqrt();
    for _ in 0..50 {
        let step = (ln_tail(z) - ln_p) * mills_ratio(z);
        z += step;
        if step.abs() <= 1e-10 * (1.0 + z) {
            break;
        }
    }
    z.max(0.0)
}

/// Returns the z with P(|Z| > z) = alpha.
pub(crate) fn critical(alpha: f64) -> f64 {
    from_ln_tail(log(crate::significance(alpha)) - LN_2)
}

/// Returns the z below which a standard normal variable falls with probability `p`.
///
/// A `p` of 0 or 1 gives about ∓38.47, the score of the smallest positive `f64`. NaN gives 0.
pub fn normal_quantile(p: f64) -> f64 {
    let score = |tail: f64| from_ln_tail(log(tail.max(f64::from_bits(1))));
    if p < 0.5 {
        -score(p)
    } else if p > 0.5 {
        score(1.0 - p)
    } else {
        0.0
    }
}
