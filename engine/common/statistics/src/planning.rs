//! Power and sample size of a comparison of two arms.
//!
//! The standardised effect is the difference of the means divided by the per-unit standard deviation. The ratio is the
//! size of the treatment divided by the size of the control.

use crate::{
    bisect,
    difference::Mixture,
    distributions::{normal, student::Student},
    finite,
};

/// The maximum control size that a plan may require.
const MAX_UNITS: f64 = 1e18;

/// Returns the probability that the two-sided t test detects the effect, from the noncentral t distribution.
///
/// Returns 0 if an arm is empty or the arms have fewer than three units in total.
pub fn power(standardised_effect: f64, alpha: f64, n_control: f64, ratio: f64) -> f64 {
    let freedom = n_control * (1.0 + ratio) - 2.0;
    if !(n_control > 0.0 && ratio > 0.0 && freedom >= 1.0) {
        return 0.0;
    }
    let student = Student::new(freedom);
    let shift = finite(standardised_effect * (n_control / (1.0 + 1.0 / ratio)).sqrt());
    student.noncentral_two_sided(student.critical(alpha), shift)
}

/// Returns the unrounded control size at which the two-sided t test reaches `power`.
///
/// Each arm gets at least two units. The result is `None` when the effect is 0, the ratio is not positive, `alpha` or
/// `power` is not strictly between 0 and 1, or the size exceeds 10¹⁸.
pub fn sample_size(standardised_effect: f64, alpha: f64, power: f64, ratio: f64) -> Option<f64> {
    let enough = |n| self::power(standardised_effect, alpha, n, ratio) >= power;
    // A test with known variance needs fewer units, so its size is the lower bound of the search.
    let mut low = known_variance_size(
        standardised_effect,
        alpha,
        power,
        ratio,
        normal::critical(alpha),
    )?;
    if enough(low) {
        return Some(low);
    }
    while !enough(2.0 * low) {
        low *= 2.0;
        if low > MAX_UNITS {
            return None;
        }
    }
    Some(bisect(low, 2.0 * low, enough))
}

/// Returns the control size at which the confidence sequence, tuned to the total of both arms, excludes 0 with
/// probability `power`.
///
/// Only that look is considered, so earlier looks add some power. The limits of [`sample_size`] apply.
pub fn sequential_sample_size(
    standardised_effect: f64,
    alpha: f64,
    power: f64,
    ratio: f64,
) -> Option<f64> {
    let critical = Mixture::tuned(alpha, 1.0).critical(alpha);
    known_variance_size(standardised_effect, alpha, power, ratio, critical)
}

/// Validates a plan and returns the control size at which a normal score exceeds ±`critical` with probability `power`.
fn known_variance_size(
    effect: f64,
    alpha: f64,
    power: f64,
    ratio: f64,
    critical: f64,
) -> Option<f64> {
    let positive = [effect.abs(), ratio]
        .iter()
        .all(|x| *x > 0.0 && x.is_finite());
    if !positive || ![alpha, power].iter().all(|p| *p > 0.0 && *p < 1.0) {
        return None;
    }
    let shift = bisect(0.0, critical + 10.0, |shift| {
        normal::tail(critical - shift) + normal::tail(critical + shift) >= power
    });
    let n = (shift / effect) * (shift / effect) * (1.0 + 1.0 / ratio);
    let n = n.max(2.0).max(2.0 / ratio);
    (n <= MAX_UNITS).then_some(n)
}
