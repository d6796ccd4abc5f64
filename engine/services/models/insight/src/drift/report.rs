//! What a comparison finds.

use super::FEWEST_ROWS;
use crate::table;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How observed rows differ from a reference.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DriftReport {
    /// The number of rows in the reference.
    pub reference_rows: u64,
    /// The number of observed rows.
    pub observed_rows: u64,
    /// Whether any feature has drifted.
    pub verdict: DriftVerdict,
    /// The features of the inputs, in the order of the signature.
    pub inputs: Vec<FeatureDrift>,
    /// The features of the outputs, in the order of the signature.
    pub outputs: Vec<FeatureDrift>,
    /// The tensors that could not be compared, each with the reason.
    pub left_out: Vec<String>,
}

/// The conclusion of a drift report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DriftVerdict {
    /// The reference or the observed rows are fewer than 20.
    TooFewRows,
    /// No feature shows a change that is both significant and large.
    Stable,
    /// At least one feature has drifted.
    Drifted,
}

/// How one feature differs from the reference.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FeatureDrift {
    /// Its name. A tensor with more than 512 features in a row appears as `mean(name)` and `deviation(name)` of its rows.
    pub name: String,
    /// The population stability index, less its small-sample bias. From 0.1 a change matters; from 0.25 it is large.
    pub psi: f64,
    /// The chance of so large a difference if nothing has changed.
    pub p_value: f64,
    /// The p-value after Holm's correction for the number of features.
    pub adjusted_p_value: f64,
    /// Whether there are enough rows, the adjusted p-value is at most 0.025, and the index is at least 0.1.
    pub is_drifted: bool,
    /// The mean of the finite numbers in the reference, if there are any.
    pub reference_mean: Option<f64>,
    /// The mean of the finite numbers in the observed rows, if there are any.
    pub observed_mean: Option<f64>,
    /// The share of the reference that is NaN or an empty text.
    pub reference_missing: f64,
    /// The share of the observed rows that is NaN or an empty text.
    pub observed_missing: f64,
    /// The share of the observed rows whose category the reference lacks. It is 0 for features without categories.
    pub unseen: f64,
    /// Up to five of those categories, the most frequent first. Long texts are cut.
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
        let (observed, reference) = (self.observed_rows, self.reference_rows);
        write!(
            f,
            "{}: {observed} observed rows against {reference} in the reference",
            self.verdict
        )?;
        if self.verdict == DriftVerdict::TooFewRows {
            return write!(f, "; each needs {FEWEST_ROWS}");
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
            .try_for_each(|reason| write!(f, "\nleft out: {reason}"))
    }
}
