//! Differences between arms, and their hypothesis tests.

use libm::{exp, log, log1p};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Estimate,
    distributions::{normal, student::Student},
    finite, probability, significance,
};

/// The result of a two-sided test of an effect.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentTest")]
pub struct Test {
    /// The estimated effect.
    pub effect: f64,
    /// The lower and upper end of the confidence interval.
    pub ci: [f64; 2],
    /// The standard error of the effect.
    pub stderr: f64,
    /// The p-value of the hypothesis that there is no effect.
    pub p_value: f64,
}

/// The posterior distribution of an effect.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentPosterior")]
pub struct Posterior {
    /// The posterior mean of the effect.
    pub effect: f64,
    /// The lower and upper end of the central credible interval.
    pub ci: [f64; 2],
    /// The probability that the effect is positive.
    pub chance_higher: f64,
    /// The expected value of max(-effect, 0): the risk of choosing the treatment when higher is better.
    pub loss_if_lower: f64,
    /// The expected value of max(effect, 0): the risk of choosing the treatment when lower is better.
    pub loss_if_higher: f64,
}

/// An estimated effect and its uncertainty.
///
/// The constructors return `None` if an arm has fewer than two units or the effect has no variance. One arm may be
/// constant if another varies.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Difference {
    /// The estimated effect.
    pub effect: f64,
    /// The variance of the effect.
    pub variance: f64,
    /// The Welch–Satterthwaite degrees of freedom.
    pub freedom: f64,
    /// The number of units in all arms of the difference.
    pub count: u64,
}

impl Difference {
    /// Estimates treatment minus control.
    pub fn absolute(control: &Estimate, treatment: &Estimate) -> Option<Self> {
        Self::contrast(&[(-1.0, *control), (1.0, *treatment)])
    }

    /// Estimates the absolute effect as a fraction of the magnitude of the control's level, by the delta method.
    ///
    /// The degrees of freedom are those of the absolute effect. A control level of 0 gives `None`.
    pub fn relative(control: &Estimate, treatment: &Estimate) -> Option<Self> {
        let absolute = Self::absolute(control, treatment)?;
        if !control.can_divide() {
            return None;
        }
        let base = control.level.abs();
        let ratio = treatment.level / base;
        Self {
            effect: absolute.effect / base,
            variance: (treatment.variance + ratio * ratio * control.variance) / base / base,
            ..absolute
        }
        .checked()
    }

    /// Estimates a weighted sum of independent arms, such as a main effect or an interaction.
    ///
    /// Arms of weight 0 are excluded.
    pub fn contrast(terms: &[(f64, Estimate)]) -> Option<Self> {
        let terms = || terms.iter().filter(|(weight, _)| *weight != 0.0);
        let mut effect = 0.0;
        let mut variance = 0.0;
        let mut count = 0_u64;
        for (weight, arm) in terms() {
            if arm.count < 2 || arm.variance < 0.0 {
                return None;
            }
            effect += weight * arm.value;
            variance += weight * weight * arm.variance;
            count = count.saturating_add(arm.count);
        }
        let inverse_freedom: f64 = terms()
            .map(|(weight, arm)| {
                let share = weight * weight * arm.variance / variance;
                share * share / (arm.count - 1) as f64
            })
            .sum();
        Self {
            effect,
            variance,
            freedom: 1.0 / inverse_freedom,
            count,
        }
        .checked()
    }

    fn checked(self) -> Option<Self> {
        let numbers = [self.effect, self.variance, self.freedom];
        (self.variance > 0.0 && numbers.iter().all(|x| x.is_finite())).then_some(self)
    }

    /// Returns the standard error of the effect.
    pub fn stderr(&self) -> f64 {
        finite(self.variance.sqrt())
    }

    /// Runs Welch's t test, which is valid for one look at a time fixed in advance.
    pub fn test(&self, alpha: f64) -> Test {
        let student = Student::new(self.freedom);
        self.outcome(student.critical(alpha), student.two_sided_p(self.score()))
    }

    /// Evaluates the asymptotic confidence sequence of Waudby-Smith et al. (arXiv 2103.06476), valid at every look.
    ///
    /// The sequence is tightest near a total of `tuning` units across all arms. The p-value applies to this look only,
    /// and depends on `alpha` through the tuning.
    pub fn sequence(&self, alpha: f64, tuning: f64) -> Test {
        let mixture = Mixture::tuned(alpha, self.count as f64 / tuning);
        self.outcome(mixture.critical(alpha), mixture.p_value(self.score()))
    }

    /// Returns the p-value of the mixture sequential probability ratio test at this look.
    ///
    /// The alternative is a normal distribution of effects with mean 0 and standard deviation `tau`. Apply
    /// [`running_minimum`](crate::running_minimum) over the looks for a non-increasing p-value.
    pub fn mixture_p(&self, tau: f64) -> f64 {
        Mixture::new(tau * tau / self.variance).p_value(self.score())
    }

    /// Returns the signed normal score that has the p-value of the t test, even where that p-value underflows.
    pub fn normal_score(&self) -> f64 {
        let score = self.score();
        normal::from_ln_tail(Student::new(self.freedom).ln_tail(score.abs())).copysign(score)
    }

    /// Returns the interval that excludes 0 exactly when the magnitude of [`Self::normal_score`] exceeds `z_bound`.
    pub fn bounded(&self, z_bound: f64) -> [f64; 2] {
        let z_bound = if z_bound.is_nan() {
            f64::MAX
        } else {
            z_bound.max(0.0)
        };
        let critical = Student::new(self.freedom).at_ln_tail(normal::ln_tail(z_bound.min(1e150)));
        let margin = critical * self.stderr();
        let effect = finite(self.effect);
        // Rounding must not let the interval and the score disagree.
        if self.normal_score().abs() > z_bound {
            around(effect, margin.min(effect.abs().next_down()))
        } else {
            around(effect, margin.max(effect.abs()))
        }
    }

    /// Returns the posterior under a normal prior around 0, or under a flat prior for `None`.
    ///
    /// The likelihood is normal, so the interval is too narrow for very few units.
    pub fn posterior(&self, prior_deviation: Option<f64>, alpha: f64) -> Posterior {
        let trust = prior_deviation.map_or(1.0, |prior| {
            finite(1.0 / (1.0 + self.variance / (prior * prior)))
        });
        let trust = trust.clamp(0.0, 1.0);
        let effect = trust * finite(self.effect);
        let deviation = trust.sqrt() * self.stderr();
        let score = trust.sqrt() * self.score();
        let loss = |z: f64, mean: f64| {
            finite(deviation * normal::density(z) + mean * normal::tail(-z)).max(0.0)
        };
        Posterior {
            effect,
            ci: around(effect, normal::critical(alpha) * deviation),
            chance_higher: normal::tail(-score),
            loss_if_lower: loss(-score, -effect),
            loss_if_higher: loss(score, effect),
        }
    }

    fn score(&self) -> f64 {
        finite(self.effect / self.stderr())
    }

    fn outcome(&self, critical: f64, p_value: f64) -> Test {
        let effect = finite(self.effect);
        let stderr = self.stderr();
        Test {
            effect,
            ci: around(effect, critical * stderr),
            stderr,
            p_value,
        }
    }
}

fn around(centre: f64, margin: f64) -> [f64; 2] {
    [finite(centre - margin), finite(centre + margin)]
}

/// The likelihood ratio of a normal mixture of effects against no effect. Both sequential tests use it.
#[derive(Clone, Copy)]
pub(crate) struct Mixture {
    /// The variance of the mixture divided by the variance of the estimate.
    spread: f64,
}

impl Mixture {
    fn new(spread: f64) -> Self {
        Self {
            spread: finite(spread).max(1e-300),
        }
    }

    /// Chooses the mixture of a confidence sequence. `progress` is the number of units divided by the tuning.
    pub fn tuned(alpha: f64, progress: f64) -> Self {
        let surprise = -2.0 * log(significance(alpha));
        Self::new(progress * (surprise + log1p(surprise)))
    }

    fn p_value(self, score: f64) -> f64 {
        let weight = self.spread / (1.0 + self.spread);
        probability(exp(0.5 * (log1p(self.spread) - weight * score * score)))
    }

    /// Returns the score at which the p-value falls to `alpha`.
    pub fn critical(self, alpha: f64) -> f64 {
        ((1.0 + 1.0 / self.spread) * (log1p(self.spread) - 2.0 * log(significance(alpha)))).sqrt()
    }
}
