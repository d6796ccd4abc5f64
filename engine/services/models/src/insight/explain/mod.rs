//! Attributes a prediction to the input features, using interventional Shapley values.

mod error;
mod game;
mod shapley;
mod target;

use crate::insight::{names::Names, table};
use error::ExplainError;
use game::Game;
use holdfast_tensor::{Model, Signature, Tensor};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shapley::Plan;
use std::fmt;
use target::Target;

/// The maximum number of background rows in an explanation.
const MAX_BACKGROUND: usize = 100;

/// The explanation of one prediction. The base and all contributions sum to the value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PredictionExplanation {
    /// The name of the output feature being explained.
    pub target: String,
    /// The model's output for the row.
    pub value: f64,
    /// The model's mean output over the background rows used.
    pub base: f64,
    /// Whether all feature combinations were evaluated. If not, the contributions are estimates.
    pub is_exact: bool,
    /// The contribution of each input feature, largest magnitude first.
    pub contributions: Vec<Contribution>,
}

/// The contribution of one feature to a prediction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Contribution {
    /// The name of the feature.
    pub name: String,
    /// The feature's value in the row.
    pub value: String,
    /// The Shapley value: the amount by which the feature moves the prediction from the base, in the unit of the
    /// output.
    pub contribution: f64,
    /// The standard error of the contribution, given the background rows used. 0 if the contribution is exact.
    pub error: f64,
}

/// Explains the output of `model` for one `row`, relative to its output for the `background`.
///
/// `target` names an output feature, a label or an output, and defaults to the first float output. For a whole output,
/// the largest element for this row is explained. The model runs on at most `max_rows` rows in total. `columns` is
/// used only if it has one name per input feature.
pub fn explain(
    model: &dyn Model,
    columns: &[String],
    row: &[Tensor],
    background: &[Tensor],
    target: Option<&str>,
    max_rows: usize,
) -> Result<PredictionExplanation, String> {
    attribute(model, columns, row, background, target, max_rows).map_err(|error| error.to_string())
}

fn attribute(
    model: &dyn Model,
    columns: &[String],
    row: &[Tensor],
    background: &[Tensor],
    target: Option<&str>,
    max_rows: usize,
) -> Result<PredictionExplanation, ExplainError> {
    let signature = model.signature();
    let available = check(signature, row, background)?;
    let candidates = spread(available.min(MAX_BACKGROUND), available);
    let players = game::players(row, background, &candidates);
    let plan = Plan::new(players.len(), candidates.len(), max_rows)?;
    let chosen = spread(plan.background, candidates.len());
    let chosen: Vec<usize> = chosen.into_iter().map(|at| candidates[at]).collect();

    let outputs = model.run(row).map_err(ExplainError::RowFailed)?;
    let target = Target::find(&signature.outputs, &outputs, target)?;
    let game = Game::new(model, &target, row, background, &players);
    let solution = plan.solve(game, &chosen, target.value)?;

    let mut shares = players.iter().zip(&solution.shares).peekable();
    let mut contributions = Vec::new();
    for (input, names) in Names::of(&signature.inputs, row, columns)
        .iter()
        .enumerate()
    {
        for at in 0..row[input].row_len() {
            let share = shares.next_if(|(player, _)| **player == (input, at));
            let (contribution, error) = share.map_or((0.0, 0.0), |(_, share)| *share);
            if !(contribution.is_finite() && error.is_finite() && solution.base.is_finite()) {
                return Err(ExplainError::Overflow { name: target.name });
            }
            let name = names.get(at);
            let value = row[input].data().show(at);
            contributions.push(Contribution {
                name,
                value,
                contribution,
                error,
            });
        }
    }
    contributions.sort_by(|a, b| b.contribution.abs().total_cmp(&a.contribution.abs()));
    Ok(PredictionExplanation {
        target: target.name,
        value: target.value,
        base: solution.base,
        is_exact: plan.is_exact(),
        contributions,
    })
}

/// Returns the midpoints of `count` equal parts of `0..all`.
fn spread(count: usize, all: usize) -> Vec<usize> {
    (0..count)
        .map(|part| (2 * part + 1) * all / (2 * count))
        .collect()
}

/// Checks that the row and the background match the model and each other. Returns the number of background rows.
fn check(
    signature: &Signature,
    row: &[Tensor],
    background: &[Tensor],
) -> Result<usize, ExplainError> {
    let available = background.first().map_or(0, Tensor::rows);
    if available == 0 {
        return Err(ExplainError::NoBackground);
    }
    let expected = signature.inputs.len();
    for (side, actual) in [("row", row.len()), ("background", background.len())] {
        if actual != expected {
            return Err(ExplainError::InputCount {
                side,
                actual,
                expected,
            });
        }
    }
    for (spec, (instance, reference)) in signature.inputs.iter().zip(row.iter().zip(background)) {
        let name = &spec.name;
        let datatype = instance.datatype();
        let shape = instance.shape();
        if shape.first() != Some(&1) || instance.data().is_empty() {
            return Err(ExplainError::RowCount {
                name: name.clone(),
                shape: shape.to_vec(),
            });
        }
        if datatype != spec.datatype || !spec.fits(shape) {
            return Err(ExplainError::InputMismatch {
                datatype,
                shape: shape.to_vec(),
                spec: Box::new(spec.clone()),
            });
        }
        let shape = [&[available], instance.row_shape()].concat();
        if (reference.datatype(), reference.shape()) != (datatype, &shape[..]) {
            return Err(ExplainError::BackgroundMismatch {
                name: name.clone(),
                actual_type: reference.datatype(),
                actual_shape: reference.shape().to_vec(),
                datatype,
                shape,
            });
        }
    }
    Ok(available)
}

const HEADER: [&str; 4] = ["feature", "value", "contribution", "error"];

impl Contribution {
    fn line(&self) -> [String; 4] {
        let contribution = table::number(self.contribution);
        let error = table::number(self.error);
        [self.name.clone(), self.value.clone(), contribution, error]
    }
}

impl fmt::Display for Contribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        table::write(f, HEADER, [self.line()].into_iter())
    }
}

impl fmt::Display for PredictionExplanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = table::number(self.value);
        let base = table::number(self.base);
        let kind = if self.is_exact { "exact" } else { "estimated" };
        let target = &self.target;
        writeln!(
            f,
            "{target} is {value}: a base of {base} plus these {kind} contributions\n"
        )?;
        table::write(f, HEADER, self.contributions.iter().map(Contribution::line))
    }
}
