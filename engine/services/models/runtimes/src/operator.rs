//! Finds the operator that a library's load error refers to.

use holdfast_onnx::Description;
use holdfast_tensor::ModelError;

/// A library's report of an unsupported operator.
pub(crate) struct MissingOperator<'a> {
    /// The domain; empty if it is the default one or is not reported.
    pub(crate) domain: &'a str,
    /// The operator's name within the domain.
    pub(crate) name: &'a str,
    /// The node's name, or empty.
    pub(crate) node: &'a str,
}

impl MissingOperator<'_> {
    /// Builds the error from the operator and node names in `description`, so that all runtimes report them
    /// identically.
    pub(crate) fn to_error(&self, description: &Description) -> Option<ModelError> {
        let named = format!("`{}`", self.node);
        let candidates = description.operators.iter().filter_map(|(operator, node)| {
            let (domain, name) = operator.rsplit_once('.').unwrap_or(("", operator));
            let distance = (*node != named, domain != self.domain);
            (name == self.name).then_some((distance, operator, node))
        });
        let (_, operator, node) = candidates.min_by_key(|(distance, ..)| *distance)?;
        Some(ModelError::Operator {
            operator: operator.clone(),
            node: node.clone(),
        })
    }
}
