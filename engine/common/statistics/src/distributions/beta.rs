//! The incomplete beta function, and the binomial distribution that follows from it.

use libm::{exp, log, log1p};

use super::{LN_ROOT_TAU, continued_fraction, ln_ratio, stirling_error};

/// The arguments of the regularised incomplete beta function Iₓ(a, b).
#[derive(Clone, Copy)]
pub(super) struct Beta {
    pub a: f64,
    pub b: f64,
    pub x: f64,
    /// 1 − x, given separately because either may be tiny.
    pub y: f64,
}

impl Beta {
    /// Returns a − (a + b) x, which is positive when x lies below the mean.
    fn shortfall(self) -> f64 {
        self.a * self.y - self.b * self.x
    }

    /// Returns ln(xᵃ yᵇ / B(a, b)), without the cancellation of large log-gamma values.
    pub fn ln_kernel(self) -> f64 {
        let Self { a, b, x, y } = self;
        let n = a + b;
        let shortfall = self.shortfall();
        let powers = a * ln_ratio(n * x, a, -shortfall) + b * ln_ratio(n * y, b, shortfall);
        let errors = stirling_error(n) - stirling_error(a) - stirling_error(b);
        powers + errors + 0.5 * log(a * b / n) - LN_ROOT_TAU
    }

    /// Returns ln Iₓ(a, b).
    pub fn ln_integral(self) -> f64 {
        if self.shortfall() >= 0.0 {
            return self.ln_below_mean();
        }
        let Self { a, b, x, y } = self;
        log1p(-exp(Self {
            a: b,
            b: a,
            x: y,
            y: x,
        }
        .ln_below_mean()))
    }

    /// Evaluates the continued fraction of DiDonato and Morris (1992), which stays accurate for large a and b.
    fn ln_below_mean(self) -> f64 {
        let Self { a, b, x, y } = self;
        let shift = self.shortfall() + 1.0;
        let fraction = continued_fraction(a * shift / (a + 1.0), |m| {
            let odd = a + 2.0 * m - 1.0;
            let common = m * (b - m) * x / odd;
            (
                common * x * (a + m - 1.0) * (a + b + m - 1.0) / odd,
                m + common + (a + m) * (shift + m * (1.0 + y)) / (odd + 2.0),
            )
        });
        self.ln_kernel() - log(fraction)
    }
}

/// Returns the probability of at most `k` successes in `n` trials that each succeed with probability `p`, for 0 < p < 1.
pub(crate) fn binomial_at_most(k: u64, n: u64, p: f64) -> f64 {
    if k >= n {
        return 1.0;
    }
    exp(Beta {
        a: (n - k) as f64,
        b: k as f64 + 1.0,
        x: 1.0 - p,
        y: p,
    }
    .ln_integral())
}

/// Returns the probability of more than `k` successes in the same trials.
pub(crate) fn binomial_above(k: u64, n: u64, p: f64) -> f64 {
    if k >= n {
        return 0.0;
    }
    exp(Beta {
        a: k as f64 + 1.0,
        b: (n - k) as f64,
        x: p,
        y: 1.0 - p,
    }
    .ln_integral())
}
