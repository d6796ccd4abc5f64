//! Mergeable summaries of the units of an arm, and the estimates derived from them.

use crate::finite;

/// The 97.5 % point of the normal distribution.
pub(crate) const Z_95: f64 = 1.959_963_984_540_054;

/// The maximum magnitude of a value. Sums of squares of such values cannot overflow.
const LARGEST: f64 = 1e100;

/// An estimate of one metric in one arm.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The number of units.
    pub count: u64,
    /// The point estimate from which differences are computed.
    pub value: f64,
    /// The level of the metric, which is the base of a relative effect. It equals `value` except under CUPED.
    pub level: f64,
    /// The variance of `value`: the square of its standard error.
    pub variance: f64,
}

impl Estimate {
    /// Builds the estimate of a quantile, with the standard error that the width of its 95 % interval implies.
    pub fn of_quantile(count: u64, value: f64, lower: f64, upper: f64) -> Self {
        let stderr = (upper - lower) / (2.0 * Z_95);
        let correction = count.saturating_sub(1) as f64 / count.max(1) as f64;
        Self::unadjusted(count, value, stderr * stderr * correction)
    }

    fn unadjusted(count: u64, value: f64, variance: f64) -> Self {
        let value = finite(value);
        Self {
            count,
            value,
            level: value,
            variance: finite(variance),
        }
    }

    /// Returns whether the level is far enough from 0 to divide by. A mean that should be 0 often has a rounding error.
    pub(crate) fn can_divide(&self) -> bool {
        self.level.abs() > 1e-13 * (self.variance * self.count as f64).sqrt()
    }
}

/// The count, mean and variance of a stream of values, using the numerically stable updates of Welford and Chan.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Moments {
    count: u64,
    mean: f64,
    /// The sum of squared deviations from the mean.
    squares: f64,
}

impl Moments {
    /// Builds the summary of `n` values from their sum and the sum of their squares.
    ///
    /// Such sums lose the variance of values far from 0 to cancellation; [`Self::push`] does not. A variance within the
    /// rounding error of the sums is treated as 0, and non-finite sums give an empty summary.
    pub fn from_sums(n: u64, sum: f64, sum_squares: f64) -> Self {
        if n == 0 || !sum.is_finite() || !sum_squares.is_finite() {
            return Self::default();
        }
        let mean = sum / n as f64;
        let squares = sum_squares - sum * mean;
        let varies = n > 1 && squares > 4.0 * f64::EPSILON * sum_squares.abs();
        Self {
            count: n,
            mean: mean.clamp(-LARGEST, LARGEST),
            squares: if varies { squares } else { 0.0 },
        }
    }

    fn from_value(value: f64) -> Self {
        Self {
            count: 1,
            mean: value.clamp(-LARGEST, LARGEST),
            squares: 0.0,
        }
    }

    /// Adds a value. Ignores NaN and infinity, and clamps other values to ±10¹⁰⁰.
    pub fn push(&mut self, value: f64) {
        if value.is_finite() {
            self.merge(&Self::from_value(value));
        }
    }

    /// Adds the values of another summary. The order of merges can change the last bits.
    pub fn merge(&mut self, other: &Self) {
        if other.count == 0 {
            return;
        }
        let (gap, share) = self.step_to(other);
        self.squares = finite(self.squares + other.squares + gap * gap * self.count as f64 * share);
        self.mean += gap * share;
        self.count = self.count.saturating_add(other.count);
    }

    /// Returns the distance to the mean of `other`, and the fraction of the merged values that come from `other`.
    fn step_to(&self, other: &Self) -> (f64, f64) {
        let added = other.count as f64;
        (other.mean - self.mean, added / (self.count as f64 + added))
    }

    /// Returns the number of values.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the mean, or 0 if the summary is empty.
    pub fn mean(&self) -> f64 {
        self.mean
    }

    /// Returns the sample variance, or 0 with fewer than two values.
    pub fn variance(&self) -> f64 {
        if self.count < 2 {
            0.0
        } else {
            self.squares / (self.count - 1) as f64
        }
    }

    /// Estimates the mean.
    pub fn estimate(&self) -> Estimate {
        Estimate::unadjusted(
            self.count,
            self.mean,
            self.variance() / self.count.max(1) as f64,
        )
    }
}

/// The moments and the covariance of a stream of pairs (y, x), one pair for each unit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Comoments {
    y: Moments,
    x: Moments,
    /// The sum of the products of the deviations from the two means.
    products: f64,
}

impl Comoments {
    /// Builds the summary of `n` pairs from the sum and the sum of squares of each variable, and the sum of the
    /// products.
    ///
    /// The limits of [`Moments::from_sums`] apply.
    pub fn from_sums(n: u64, y: (f64, f64), x: (f64, f64), products: f64) -> Self {
        let sum_y = y.0;
        let y = Moments::from_sums(n, y.0, y.1);
        let x = Moments::from_sums(n, x.0, x.1);
        if y.count == 0 || x.count == 0 || !products.is_finite() {
            return Self::default();
        }
        let limit = y.squares.sqrt() * x.squares.sqrt();
        Self {
            y,
            x,
            products: (products - sum_y * x.mean).clamp(-limit, limit),
        }
    }

    /// Adds a pair. Ignores a pair with NaN or infinity, and clamps other values to ±10¹⁰⁰.
    pub fn push(&mut self, y: f64, x: f64) {
        if y.is_finite() && x.is_finite() {
            self.merge(&Self {
                y: Moments::from_value(y),
                x: Moments::from_value(x),
                products: 0.0,
            });
        }
    }

    /// Adds the pairs of another summary. The order of merges can change the last bits.
    pub fn merge(&mut self, other: &Self) {
        if other.count() == 0 {
            return;
        }
        let (gap_y, share) = self.y.step_to(&other.y);
        let gap_x = other.x.mean - self.x.mean;
        self.products =
            finite(self.products + other.products + gap_y * gap_x * self.count() as f64 * share);
        self.y.merge(&other.y);
        self.x.merge(&other.x);
    }

    /// Returns the moments of y.
    pub fn y(&self) -> Moments {
        self.y
    }

    /// Returns the moments of x.
    pub fn x(&self) -> Moments {
        self.x
    }

    /// Returns the number of pairs.
    pub fn count(&self) -> u64 {
        self.y.count
    }

    /// Estimates sum y / sum x, with the variance of the delta method.
    ///
    /// Returns `None` with fewer than two pairs or if x sums to 0. The variance is 0 if y is proportional to x.
    pub fn ratio(&self) -> Option<Estimate> {
        if self.count() < 2 || !self.x.estimate().can_divide() {
            return None;
        }
        let value = self.y.mean / self.x.mean;
        let variance = self.residual_variance(value) / self.x.mean / self.x.mean;
        (value.is_finite() && variance.is_finite())
            .then(|| Estimate::unadjusted(self.count(), value, variance))
    }

    /// Estimates the mean of y − theta · x (CUPED). The level is the mean of y.
    pub fn adjusted(&self, theta: f64) -> Estimate {
        let theta = finite(theta);
        Estimate {
            count: self.count(),
            value: finite(self.y.mean - theta * self.x.mean),
            level: self.y.mean,
            variance: finite(self.residual_variance(theta)),
        }
    }

    /// Returns the slope of y on x, or 0 when x is constant. For CUPED, merge all arms first.
    pub fn theta(&self) -> f64 {
        if self.x.squares > 0.0 {
            finite(self.products / self.x.squares)
        } else {
            0.0
        }
    }

    /// Returns the variance of the mean of y − slope · x. A residual within rounding error is treated as 0.
    fn residual_variance(&self, slope: f64) -> f64 {
        let scale = self.y.squares + slope * slope * self.x.squares;
        let squares = scale - 2.0 * slope * self.products;
        if self.count() < 2 || squares < 1e-13 * scale {
            return 0.0;
        }
        let n = self.count() as f64;
        squares / (n - 1.0) / n
    }
}
