//! Drift report types.

use super::FEWEST_ROWS;
use crate::insight::table;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A comparison of observed rows with a reference sample.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DriftReport {
    /// The number of rows in the reference.
    pub reference_rows: u64,
    /// The number of observed rows.
    pub observed_rows: u64,
    /// Whether any feature has drifted.
    pub verdict: DriftVerdict,
    /// The input features, in signature order.
    pub inputs: Vec<FeatureDrift>,
    /// The output features, in signature order.
    pub outputs: Vec<FeatureDrift>,
    /// The tensors that could not be compared, each with the reason.
    pub left_out: Vec<String>,
}

/// The conclusion of a drift report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DriftVerdict {
    /// The reference or the observed data has fewer than 20 rows.
    TooFewRows,
    /// No feature shows a change that is both significant and large.
    Stable,
    /// At least one feature has drifted.
    Drifted,
}

/// The drift of one feature from the reference.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FeatureDrift {
    /// The feature name. A tensor with more than 512 features per row is summarized as the per-row `mean(name)` and
    /// `deviation(name)`.
    pub name: String,
    /// The population stability index, corrected for small-sample bias. 0.1 or more is a moderate shift; 0.25 or more
    /// is a large one.
    pub psi: f64,
    /// The probability of a difference at least this large if the distribution has not changed.
    pub p_value: f64,
    /// The p-value with the Holm correction for the number of features.
    pub adjusted_p_value: f64,
    /// Whether there are enough rows, the adjusted p-value is at most 0.025, and the index is at least 0.1.
    pub is_drifted: bool,
    /// The mean of the finite values in the reference, if there are any.
    pub reference_mean: Option<f64>,
    /// The mean of the finite values in the observed rows, if there are any.
    pub observed_mean: Option<f64>,
    /// The fraction of reference values that are NaN or an empty string.
    pub reference_missing: f64,
    /// The fraction of observed values that are NaN or an empty string.
    pub observed_missing: f64,
    /// The fraction of observed rows whose category does not occur in the reference. 0 for non-categorical features.
    pub unseen: f64,
    /// Up to five unseen categories, most frequent first. Long strings are truncated.
    pub unseen_examples: Vec<String>,
}

const HEADER: [&str; 8] = [
    "feature",
    "PSI",
    "p-value",
    "mean before",
    "mean now",
    "missing",
    "unseen",
    "",
];

impl FeatureDrift {
    fn line(&self) -> [String; 8] {
        let percent = |share: f64| format!("{:.1}%", 100.0 * share);
        let missing = [self.reference_missing, self.observed_missing];
        [
            self.name.clone(),
            format!("{:.3}", self.psi),
            table::number(self.p_value),
            table::optional(self.reference_mean),
            table::optional(self.observed_mean),
            match missing {
                [0.0, 0.0] => "-".to_owned(),
                _ => missing.map(percent).join(" to "),
            },
            match self.unseen_examples.first() {
                Some(example) => format!("{} ({example})", percent(self.unseen)),
                None => "-".to_owned(),
            },
            if self.is_drifted { "drifted" } else { "" }.to_owned(),
        ]
    }
}

impl fmt::Display for FeatureDrift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        table::write(f, HEADER, [self.line()].into_iter())
    }
}

impl fmt::Display for DriftVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            DriftVerdict::TooFewRows => "too few rows",
            DriftVerdict::Stable => "stable",
            DriftVerdict::Drifted => "drifted",
        })
    }
}

impl fmt::Display for DriftReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let observed = self.observed_rows;
        let reference = self.reference_rows;
        write!(
            f,
            "{}: {observed} observed rows against {reference} in the reference",
            self.verdict
        )?;
        if self.verdict == DriftVerdict::TooFewRows {
            return write!(f, "; at least {FEWEST_ROWS} of each are required");
        }
        for (side, features) in [("input", &self.inputs), ("output", &self.outputs)] {
            if features.is_empty() {
                continue;
            }
            let mut sorted: Vec<_> = features.iter().collect();
            sorted.sort_by(|a, b| {
                b.is_drifted
                    .cmp(&a.is_drifted)
                    .then(b.psi.total_cmp(&a.psi))
            });
            let mut header = HEADER;
            header[0] = side;
            f.write_str("\n\n")?;
            table::write(f, header, sorted.into_iter().map(FeatureDrift::line))?;
        }
        self.left_out
            .iter()
            .try_for_each(|reason| write!(f, "\nskipped: {reason}"))
    }
}
