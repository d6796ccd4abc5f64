//! Finds the operator that a library's load error refers to.

use holdfast_onnx::Description;
use holdfast_tensor::ModelError;

/// What a library says about an operator that it lacks.
pub(crate) struct Lacking<'a> {
    /// The domain, or nothing if it is the default one or the library does not tell.
    pub(crate) domain: &'a str,
    /// The operator's name within the domain.
    pub(crate) name: &'a str,
    /// The node's name, or nothing.
    pub(crate) node: &'a str,
}

impl Lacking<'_> {
    /// Names the operator and its node in the words of the description, so that all runtimes say the same.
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
