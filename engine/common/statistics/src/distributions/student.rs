//! Student's t distribution, central and noncentral.

use std::f64::consts::LN_2;

use libm::{exp, expm1, log};

use super::{beta::Beta, normal};
use crate::{finite, probability, significance};

/// The score above which the tail is a pure power law to machine precision. Its square does not overflow.
const POWER_LAW: f64 = 1e100;

/// The t distribution, with possibly fractional degrees of freedom.
#[derive(Clone, Copy)]
pub(crate) struct Student {
    freedom: f64,
}

impl Student {
    /// Clamps the degrees of freedom to the range from 1 to 10¹⁵.
    pub fn new(freedom: f64) -> Self {
        Self {
            freedom: finite(freedom).clamp(1.0, 1e15),
        }
    }

    fn beta(self, t: f64) -> Beta {
        let total = self.freedom + t * t;
        Beta {
            a: 0.5 * self.freedom,
            b: 0.5,
            x: self.freedom / total,
            y: t * t / total,
        }
    }

    /// Returns ln P(T > t) for t ≥ 0.
    pub fn ln_tail(self, t: f64) -> f64 {
        if t > POWER_LAW {
            return self.ln_tail(POWER_LAW) - self.freedom * log(t / POWER_LAW);
        }
        self.beta(t).ln_integral() - LN_2
    }

    /// Returns P(|T| > |t|).
    pub fn two_sided_p(self, t: f64) -> f64 {
        probability(exp(self.ln_tail(t.abs()) + LN_2))
    }

    /// Returns the t ≥ 0 whose upper tail has the logarithm `ln_p`, or `f64::MAX` if that is smaller.
    pub fn at_ln_tail(self, ln_p: f64) -> f64 {
        let beyond = self.ln_tail(POWER_LAW) - ln_p;
        if beyond >= 0.0 {
            return finite(POWER_LAW * exp(beyond / self.freedom));
        }
        let mut t = normal::from_ln_tail(ln_p);
        if t == 0.0 {
            return 0.0;
        }
        // Newton's method runs on ln t, in which the logarithm of the tail is concave. The kernel is t times the density.
        for _ in 0..100 {
            let ln_tail = self.ln_tail(t);
            let step = (ln_tail - ln_p) * exp(ln_tail - self.beta(t).ln_kernel());
            t = (t * exp(step)).min(POWER_LAW);
            if step.abs() < 1e-9 {
                break;
            }
        }
        t
    }

    /// Returns the t with P(|T| > t) = alpha.
    pub fn critical(self, alpha: f64) -> f64 {
        self.at_ln_tail(log(significance(alpha)) - LN_2)
    }

    /// Returns P(|T| > t) for the noncentral distribution with noncentrality `shift`.
    ///
    /// T is (Z + shift) / S. The trapezoid rule averages the normal tails over ln S, whose density is smooth and decays
    /// quickly, so the number of points does not grow with the degrees of freedom.
    pub fn noncentral_two_sided(self, t: f64, shift: f64) -> f64 {
        let shift = shift.abs();
        let sharpness = (2.0 * self.freedom).sqrt();
        let step = 0.4 / (sharpness + (shift + 6.0).min(400.0 * sharpness));
        let mut total = 0.0;
        let mut beyond = 0.0;
        for (first, direction) in [(0, step), (1, -step)] {
            for index in first..u32::MAX {
                let ln_s = f64::from(index) * direction;
                let weight = exp(self.freedom * (ln_s - 0.5 * expm1(2.0 * ln_s)));
                let bound = t * exp(ln_s);
                total += weight;
                beyond += weight * (normal::tail(bound - shift) + normal::tail(bound + shift));
                if weight <= 1e-18 * beyond {
                    break;
                }
            }
        }
        probability(beyond / total)
    }
}
