use crate::{Signature, Tensor};

/// A model that is ready to run. It keeps no state between runs.
pub trait Model: Send + Sync {
    /// Returns the model's inputs and outputs.
    fn signature(&self) -> &Signature;

    /// Computes all outputs, in the order of the signature, from inputs that have passed [`Signature::arrange`].
    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed>;

    /// Like [`run`](Model::run), but also returns a warning if the model ignored part of its inputs.
    fn run_with_warning(&self, inputs: &[Tensor]) -> Result<(Vec<Tensor>, Option<String>), Failed> {
        Ok((self.run(inputs)?, None))
    }

    /// Estimates the cost in nanoseconds per row from the model's size alone. Returns `None` if it is unknown.
    fn cost(&self) -> Option<u64> {
        None
    }
}

/// Loads ONNX files.
pub trait Runtime: Send + Sync {
    /// Returns the name by which users select this runtime.
    fn name(&self) -> &'static str;

    /// Whether a row produces bit-identical outputs on every machine and in any batch.
    fn is_exact(&self) -> bool {
        false
    }

    /// Loads a file, and checks that this runtime supports everything in it.
    fn load(&self, file: &[u8]) -> Result<Box<dyn Model>, ModelError>;

    /// Rejects a file that this runtime loads, but is known to fail on or to compute wrongly.
    ///
    /// It applies to new versions only, so that an upgrade does not take a model out of service.
    fn check(&self, _file: &[u8]) -> Result<(), ModelError> {
        Ok(())
    }
}

/// An error in loading a model file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModelError {
    /// The file is not an ONNX model or is inconsistent, so no runtime can load it.
    #[error("{0}")]
    Malformed(String),
    /// This runtime does not support an operator.
    #[error("the operator `{operator}` of node {node} is not supported")]
    Operator {
        /// The operator name, qualified by its domain unless that is the default.
        operator: String,
        /// The node's name in backticks, or its index in the graph if it has no name.
        node: String,
    },
    /// This runtime does not support some other feature, such as a type or a form of an operator.
    #[error("{0}")]
    Unsupported(String),
}

/// The error for a run that failed because of its inputs, such as an out-of-range index.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Failed(pub String);
