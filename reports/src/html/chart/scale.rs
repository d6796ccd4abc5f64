//! Scales, which map values to positions along an axis and choose its ticks.

use crate::table::grouped;

/// The range and type of an axis.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Scale {
    /// A linear scale from zero, in equal steps.
    Linear { step: f64, steps: u32 },
    /// A logarithmic scale between two powers of ten, given by their exponents.
    Log { low: i32, high: i32 },
}

impl Scale {
    /// The scale from 0 to 100.
    pub const PERCENT: Scale = Scale::Linear {
        step: 25.0,
        steps: 4,
    };

    /// Returns a linear scale from zero that covers the values in at most five round steps.
    pub fn linear(values: impl Iterator<Item = f64>) -> Scale {
        let max = values.fold(1.0, f64::max);
        let decade = 10f64.powf((max / 5.0).log10().floor());
        let mut round = [1.0, 2.0, 5.0].into_iter().map(|factor| factor * decade);
        let step = round
            .find(|step| step * 5.0 >= max)
            .unwrap_or(10.0 * decade);
        let steps = (max / step).ceil() as u32;
        Scale::Linear { step, steps }
    }

    /// Returns a logarithmic scale of whole decades that covers the positive values.
    pub fn log(values: impl Iterator<Item = f64>) -> Scale {
        let exponents: Vec<f64> = values.filter(|v| *v > 0.0).map(f64::log10).collect();
        let low = exponents
            .iter()
            .map(|e| e.floor() as i32)
            .min()
            .unwrap_or(0);
        let high = exponents
            .iter()
            .map(|e| e.ceil() as i32)
            .fold(low + 1, i32::max);
        Scale::Log { low, high }
    }

    /// Returns the position of a value, from 0 to 1. Values outside the scale are clamped.
    pub fn position(self, value: f64) -> f64 {
        let position = match self {
            Scale::Linear { step, steps } => value / (step * f64::from(steps)),
            Scale::Log { low, high } => (value.log10() - f64::from(low)) / f64::from(high - low),
        };
        position.clamp(0.0, 1.0)
    }

    /// Returns the positions and labels of the ticks.
    pub fn ticks(self) -> Vec<(f64, String)> {
        let values: Vec<f64> = match self {
            Scale::Linear { step, steps } => (0..=steps).map(|i| step * f64::from(i)).collect(),
            Scale::Log { low, high } => (low..=high).map(|e| 10f64.powi(e)).collect(),
        };
        let label = |value: f64| match value {
            ..1e3 => ((value * 1e6).round() / 1e6).to_string(),
            _ => grouped(value.round() as u64),
        };
        values
            .into_iter()
            .map(|v| (self.position(v), label(v)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(scale: Scale) -> Vec<String> {
        scale.ticks().into_iter().map(|(_, label)| label).collect()
    }

    #[test]
    fn log_scale_spaces_decades_evenly() {
        let scale = Scale::log([20.0, 0.0, 100_000.0].into_iter());
        assert_eq!(labels(scale), ["10", "100", "1,000", "10,000", "100,000"]);
        assert_eq!(
            [0.0, 100.0, 1e3, 1e5].map(|v| scale.position(v)),
            [0.0, 0.25, 0.5, 1.0]
        );
        assert_eq!(
            labels(Scale::log([0.03, 0.5].into_iter())),
            ["0.01", "0.1", "1"]
        );
        assert_eq!(labels(Scale::log([10.0].into_iter())), ["10", "100"]);
    }

    #[test]
    fn a_linear_scale_starts_at_zero_and_covers_its_values() {
        let scale = Scale::linear([3.0, 7.3].into_iter());
        assert_eq!(labels(scale), ["0", "2", "4", "6", "8"]);
        assert_eq!(scale.position(2.0), 0.25);
        let empty = Scale::linear([0.0].into_iter());
        assert_eq!(labels(empty), ["0", "0.2", "0.4", "0.6", "0.8", "1"]);
    }
}
