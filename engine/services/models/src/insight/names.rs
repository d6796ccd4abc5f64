//! The names of features.

use holdfast_tensor::{Spec, Tensor};

/// The feature names of one tensor.
pub(crate) struct Names<'a> {
    pub spec: &'a Spec,
    width: usize,
    columns: Option<&'a [String]>,
}

impl<'a> Names<'a> {
    /// Returns the names for each tensor. `columns` is used only if it has one name for every feature of all tensors.
    pub fn of(specs: &'a [Spec], tensors: &[Tensor], columns: &'a [String]) -> Vec<Self> {
        let widths = tensors.iter().map(Tensor::row_len);
        let fits = widths.clone().try_fold(0, usize::checked_add) == Some(columns.len());
        let mut rest = if fits { columns } else { &[] };
        let named = specs.iter().zip(widths).map(|(spec, width)| Names {
            spec,
            width,
            columns: rest.split_off(..width),
        });
        named.collect()
    }

    /// Returns the name of an element of a row.
    pub fn get(&self, at: usize) -> String {
        let Spec { name, labels, .. } = self.spec;
        match self.columns {
            _ if self.width == 1 => name.clone(),
            Some(columns) => columns[at].clone(),
            None if labels.len() == self.width => format!("{name}[{}]", labels[at]),
            None => format!("{name}[{at}]"),
        }
    }

    /// Returns the index of the row element with this label.
    pub fn labelled(&self, label: &str) -> Option<usize> {
        let labels = &self.spec.labels;
        let at = labels.iter().position(|candidate| candidate == label);
        at.filter(|_| labels.len() == self.width)
    }
}
