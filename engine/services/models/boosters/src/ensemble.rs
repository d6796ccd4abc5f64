//! A tree ensemble, independent of the library that trained it.

use holdfast_tensor::{DataType, categories::Categories};

/// A version of a feature that a split can test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum View {
    Plain,
    /// Zero, and anything within [`ZERO`] of it, is missing.
    ZeroIsMissing,
    /// Rounded down, as XGBoost does for categories.
    Floor,
    /// Rounded towards zero, as LightGBM does for categories.
    Truncated,
}

/// LightGBM takes values up to this magnitude for zero.
pub const ZERO: f64 = 1e-35_f32 as f64;

pub enum Test {
    AtMost(f64),
    Below(f64),
    OneOf(Vec<f64>),
}

/// An index into the splits or leaves of a tree.
#[derive(Clone, Copy)]
pub enum Child {
    Split(usize),
    Leaf(usize),
}

pub struct Split {
    pub feature: usize,
    pub view: View,
    pub test: Test,
    /// Whether a missing value passes the test.
    pub takes_missing: bool,
    pub yes: Child,
    pub no: Child,
}

pub struct Leaf {
    pub value: f64,
    /// A constant and the features with their coefficients. It replaces `value` unless one of them is missing.
    pub linear: Option<(f64, Vec<(usize, f64)>)>,
}

/// A tree whose root is its first split or, if it has none, its first leaf.
pub struct Tree {
    pub splits: Vec<Split>,
    pub leaves: Vec<Leaf>,
    /// The score that the tree adds to.
    pub target: usize,
}

/// The function from scores to predictions.
#[derive(Clone, Copy)]
pub enum Link {
    Identity,
    /// The logistic function of the score times this factor.
    Logistic(f64),
    Exp,
    Softplus,
    Softmax,
    /// The square, with the sign of the score.
    Square,
    /// The index of the highest score.
    Class,
    /// 1 for a positive score, else 0.
    Step,
}

pub struct Ensemble {
    /// The precision in which the library compares features.
    pub datatype: DataType,
    pub features: usize,
    /// The feature names; empty if the model was trained without.
    pub names: Vec<String>,
    pub categories: Categories,
    pub trees: Vec<Tree>,
    /// The initial value of each score.
    pub base: Vec<f64>,
    /// The factor of the sum of the trees.
    pub scale: f64,
    pub link: Link,
    pub notes: Vec<String>,
}

/// The maximum number of features, and of scores.
pub const MAX_WIDTH: usize = 1 << 22;
/// The maximum number of coefficients of all linear leaves, each padded to the length of the longest.
pub const MAX_COEFFICIENTS: usize = 1 << 26;
