//! Boundaries of group sequential tests with alpha spending (Lan and DeMets, 1983).
//!
//! The recursion tracks the probability that a path has crossed no earlier bound, given its score at the latest look.
//! That probability falls from 1 to 0 as the score rises. It is stored as parabolas on adaptive panels, and each
//! parabola is integrated against the normal density in closed form. A tiny information increment therefore needs no
//! fine grid.

use crate::{bisect, distributions::normal, finite};

/// The bound of a look that spends no alpha. The normal tail beyond it is below 10⁻³¹⁵.
const UNREACHABLE: f64 = 38.0;

/// The lowest score that the panels cover. Paths below it count as survivors.
const LOWEST: f64 = -8.0;

/// The number of standard deviations beyond which a step between looks has negligible weight.
const REACH: f64 = 8.0;

/// The relative error at which panel subdivision stops.
const TOLERANCE: f64 = 3e-4;

/// Returns the alpha spent by a fraction of the planned information: alpha · min(fraction, 1)^power.
///
/// Nothing is spent at a fraction of 0 or less.
pub fn spending(alpha: f64, fraction: f64, power: f64) -> f64 {
    if fraction > 0.0 {
        finite(alpha * libm::pow(fraction.min(1.0), power))
    } else {
        0.0
    }
}

/// Returns the two-sided bound on the normal score at each look.
///
/// `information` increases on any scale, and `spent` is the cumulative two-sided alpha. Each side spends half, without
/// regard to the other, which is slightly conservative. A bound depends only on the looks up to its own.
///
/// A look that spends no alpha, or has no positive information, gets the bound 38. Decreasing information is treated as
/// unchanged. The result is as long as the shorter input.
pub fn group_sequential_bounds(information: &[f64], spent: &[f64]) -> Vec<f64> {
    let mut survival = Survival::certain();
    let mut reached = 0.0;
    let mut used = 0.0;
    let bounds = information.iter().zip(spent).map(|(&now, &spent)| {
        let side = 0.5 * finite(spent).min(1.0);
        let due = side - used;
        if !(due > 0.0 && now > 0.0 && now.is_finite()) {
            return UNREACHABLE;
        }
        if now > reached {
            if reached > 0.0 {
                survival = survival.advanced(reached, now, due / side);
            }
            reached = now;
        }
        used = side;
        survival.spend(due)
    });
    bounds.collect()
}

/// A parabola over a range of scores, given by its values at the start, the middle and the end.
#[derive(Clone, Copy)]
struct Panel {
    start: f64,
    end: f64,
    values: [f64; 3],
}

/// A point of the standard normal distribution. Neighbouring panels share it.
#[derive(Clone, Copy)]
struct Edge {
    z: f64,
    density: f64,
    tail: f64,
}

impl Edge {
    fn at(z: f64) -> Self {
        Self {
            z,
            density: normal::density(z),
            tail: normal::tail(z),
        }
    }
}

impl Panel {
    fn middle(&self) -> f64 {
        0.5 * (self.start + self.end)
    }

    /// Returns the coefficients of 1, u and u², where u runs from −1 to 1 over the panel.
    fn coefficients(&self) -> [f64; 3] {
        let [first, middle, last] = self.values;
        [middle, 0.5 * (last - first), 0.5 * (first + last) - middle]
    }

    fn at(&self, score: f64) -> f64 {
        let [constant, slope, curve] = self.coefficients();
        let u = 2.0 * (score - self.middle()) / (self.end - self.start);
        constant + u * (slope + u * curve)
    }

    fn part(&self, start: f64, end: f64) -> Self {
        Self {
            start,
            end,
            values: [start, 0.5 * (start + end), end].map(|score| self.at(score)),
        }
    }

    /// Integrates the parabola against a normal density on whose scale the panel runs from `from` to `to`.
    fn weighted(&self, from: Edge, to: Edge) -> f64 {
        let centre = 0.5 * (from.z + to.z);
        let half = 0.5 * (to.z - from.z);
        if half < 0.005 {
            // The closed form suffers from cancellation on a narrow panel, where Simpson's rule is accurate.
            let [first, middle, last] = self.values;
            return half / 3.0
                * (first * from.density
                    + 4.0 * middle * normal::density(centre)
                    + last * to.density);
        }
        let mass = from.tail - to.tail;
        let linear = from.density - to.density - centre * mass;
        let square = mass - centre * linear - half * (from.density + to.density);
        let [constant, slope, curve] = self.coefficients();
        constant * mass + (slope * linear + curve * square / half) / half
    }

    /// Returns the probability that a path survives and has its score in this panel.
    fn mass(&self) -> f64 {
        self.weighted(Edge::at(self.start), Edge::at(self.end))
    }
}

/// The probability that a path has crossed no bound, as a function of its score. It is 0 above the last panel.
struct Survival {
    /// Adjacent panels in ascending order, from [`LOWEST`]. There is at least one.
    panels: Vec<Panel>,
}

impl Survival {
    fn certain() -> Self {
        Self {
            panels: vec![Panel {
                start: LOWEST,
                end: UNREACHABLE,
                values: [1.0; 3],
            }],
        }
    }

    /// Averages the survival probability over a normal distribution of scores.
    fn averaged(&self, mean: f64, deviation: f64) -> f64 {
        let edge = |score: f64| Edge::at((score - mean) / deviation);
        let skipped = self
            .panels
            .partition_point(|panel| panel.end < mean - REACH * deviation);
        let Some(first) = self.panels.get(skipped) else {
            return 0.0;
        };
        let mut from = edge(first.start);
        let mut sum = normal::tail(-from.z) * first.values[0];
        for panel in &self.panels[skipped..] {
            if from.z > REACH {
                break;
            }
            let to = edge(panel.end);
            sum += panel.weighted(from, to);
            from = to;
        }
        sum.clamp(0.0, 1.0)
    }

    /// Propagates the survival probability from information `before` to `now`.
    ///
    /// `share` is the fraction of the cumulative alpha that the new look spends. The probability at the new bound is at
    /// least that large, so smaller probabilities need only absolute accuracy.
    fn advanced(&self, before: f64, now: f64, share: f64) -> Self {
        // Given the new score z, the earlier score is normal with mean correlation · z and this standard deviation.
        let correlation = (before / now).sqrt();
        let deviation = ((now - before) / now).sqrt();
        let chance = |score: f64| self.averaged(correlation * score, deviation);
        let bound = self.panels.last().map_or(UNREACHABLE, |panel| panel.end);
        let end = ((bound + REACH * deviation) / correlation).min(UNREACHABLE);
        let sampled = |start: f64, end: f64, first: f64, last: f64| Panel {
            start,
            end,
            values: [first, chance(0.5 * (start + end)), last],
        };
        let mut panels = Vec::new();
        let mut pending = vec![sampled(LOWEST, end, chance(LOWEST), chance(end))];
        while let Some(panel) = pending.pop() {
            let [first, middle, last] = panel.values;
            let left = sampled(panel.start, panel.middle(), first, middle);
            let right = sampled(panel.middle(), panel.end, middle, last);
            let allowed = TOLERANCE * middle.max(share).max(1e-9);
            let fits = |half: &Panel| (half.values[1] - panel.at(half.middle())).abs() <= allowed;
            let width = panel.end - panel.start;
            // A wide panel can hide a slow decline that matters where the density is high.
            let settled =
                fits(&left) && fits(&right) && (width < 1.0 || first - last <= 0.01 * allowed);
            if settled || width < 1e-10 {
                panels.extend([left, right]);
            } else {
                pending.extend([right, left]);
            }
        }
        Self { panels }
    }

    /// Removes the highest surviving paths up to the probability `due`, and returns the cutoff score.
    fn spend(&mut self, mut due: f64) -> f64 {
        while let [_, .., last] = self.panels[..] {
            let mass = last.mass();
            if mass >= due {
                break;
            }
            due -= mass;
            self.panels.pop();
        }
        let Some(last) = self.panels.last_mut() else {
            return UNREACHABLE;
        };
        let bound = bisect(last.start, last.end, |score| {
            last.part(score, last.end).mass() <= due
        });
        if bound > last.start {
            *last = last.part(last.start, bound);
        }
        bound.max(0.0)
    }
}
