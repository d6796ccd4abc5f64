//! Turns the raw scores of a model into labels and probabilities.

use crate::{
    activation::{logistic, softmax},
    budget::{Budget, RunError},
    file::Node,
    kernel::malformed,
    layout,
    values::{from_floats, tensor},
};
use holdfast_tensor::{Data, DataType, ModelError, Tensor};
use std::f64::consts::{PI, SQRT_2};

/// Computes the normal quantile function with Winitzki's approximation, as the ONNX reference implementation does.
fn probit(p: f64) -> f64 {
    const A: f64 = 0.147;
    let log = libm::log(4.0 * p * (1.0 - p));
    let middle = 2.0 / (PI * A) + log / 2.0;
    let size = SQRT_2 * ((middle * middle - log / A).sqrt() - middle).sqrt();
    if p < 0.5 { -size } else { size }
}

/// A softmax in which scores of zero stay zero.
fn softmax_zero(row: &mut [f64]) {
    let is_zero = |x: &f64| x.abs() <= 1e-7;
    if !row.iter().all(is_zero) {
        (row.iter_mut().filter(|x| is_zero(x))).for_each(|x| *x = f64::NEG_INFINITY);
        softmax(row, row.len(), DataType::F64);
    }
}

/// The attribute `post_transform`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transform {
    None,
    Softmax,
    Logistic,
    SoftmaxZero,
    Probit,
}

impl Transform {
    /// Reads the attribute, which is a name, or a number in `TreeEnsemble`.
    pub fn of(node: &Node) -> Result<Transform, ModelError> {
        let name = node.text("post_transform").unwrap_or_default();
        Ok(match (name, node.int("post_transform").unwrap_or(0)) {
            (b"NONE", _) | (b"", 0) => Transform::None,
            (b"SOFTMAX", _) | (b"", 1) => Transform::Softmax,
            (b"LOGISTIC", _) | (b"", 2) => Transform::Logistic,
            (b"SOFTMAX_ZERO", _) | (b"", 3) => Transform::SoftmaxZero,
            (b"PROBIT", _) | (b"", 4) => Transform::Probit,
            _ => return malformed("unknown `post_transform`"),
        })
    }

    /// Transforms rows of `width` scores, and rounds them to a type.
    pub fn apply(self, mut all: Vec<f64>, width: usize, to: DataType) -> Result<Tensor, RunError> {
        match self {
            Transform::None => {}
            Transform::Softmax => softmax(&mut all, width, to),
            Transform::SoftmaxZero => all.chunks_mut(width).for_each(softmax_zero),
            Transform::Logistic => all.iter_mut().for_each(|x| *x = logistic(*x)),
            Transform::Probit => all.iter_mut().for_each(|x| *x = probit(*x)),
        }
        tensor(vec![all.len() / width, width], from_floats(to, all))
    }
}

/// Returns the index of the first maximum score.
pub fn winner(row: &[f64]) -> u32 {
    let better = |best: usize, at: usize| if row[at] > row[best] { at } else { best };
    (1..row.len()).fold(0, better) as u32
}

/// The classes of a classifier, and its transform.
pub struct Classes {
    pub labels: Data,
    pub transform: Transform,
}

impl Classes {
    /// Reads the classes and the transform from a node.
    pub fn of(node: &Node) -> Result<Classes, ModelError> {
        Ok(Classes {
            labels: super::labels(node)?,
            transform: Transform::of(node)?,
        })
    }

    /// Returns the classifier's output types.
    pub fn types(&self) -> Vec<DataType> {
        vec![self.labels.datatype(), DataType::F32]
    }

    /// Builds the outputs from the winning class indices and rows of `width` raw scores.
    pub fn outputs(
        &self,
        winners: &[u32],
        (scores, width): (Vec<f64>, usize),
        budget: &Budget,
    ) -> Result<Vec<Tensor>, RunError> {
        let labels = layout::pick(&self.labels, winners, budget)?;
        let scores = self.transform.apply(scores, width, DataType::F32)?;
        Ok(vec![tensor(vec![winners.len()], labels)?, scores])
    }

    /// Builds the outputs from rows with one score per class.
    pub fn best(&self, scores: Vec<f64>, budget: &Budget) -> Result<Vec<Tensor>, RunError> {
        let width = self.labels.len();
        let winners: Vec<u32> = scores.chunks(width).map(winner).collect();
        self.outputs(&winners, (scores, width), budget)
    }
}

/// Returns the scores of both classes of a binary classifier, given the second class's scores and the sum of both.
pub fn both_sides(second: &[f64], sum: f64) -> Vec<f64> {
    let pairs: Vec<[f64; 2]> = second.iter().map(|score| [sum - score, *score]).collect();
    pairs.into_flattened()
}
