use crate::{Signature, Tensor};

/// A model that is ready to run. It keeps nothing between two runs.
pub trait Model: Send + Sync {
    /// Its inputs and outputs.
    fn signature(&self) -> &Signature;

    /// Computes all outputs, in the order of the signature, from inputs that have passed [`Signature::arrange`].
    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed>;

    /// Estimates the nanoseconds for one row, from the model's size alone. `None` if it cannot tell.
    fn cost(&self) -> Option<u64> {
        None
    }
}

/// Loads ONNX files.
pub trait Runtime: Send + Sync {
    /// The name by which people choose it.
    fn name(&self) -> &'static str;

    /// Whether a row gives the same bits on every machine, and in any batch.
    fn is_exact(&self) -> bool {
        false
    }

    /// Reads a file, and checks that it can run all of it.
    fn load(&self, file: &[u8]) -> Result<Box<dyn Model>, ModelError>;
}

/// Why a runtime cannot load a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModelError {
    /// No runtime could: it is not an ONNX model, or contradicts itself.
    #[error("{0}")]
    Malformed(String),
    /// This runtime lacks an operator.
    #[error("the operator `{operator}` of node {node} is not supported")]
    Operator {
        /// Its name, with its domain unless that is the default one.
        operator: String,
        /// The node's name in backticks, or its place in the graph if it has none.
        node: String,
    },
    /// This runtime lacks something else, such as a type or a form of an operator.
    #[error("{0}")]
    Unsupported(String),
}

/// A run that failed because of its inputs, such as an index out of range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Failed(pub String);
