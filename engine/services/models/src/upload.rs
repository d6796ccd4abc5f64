//! An uploaded model file, and the options that it inherits from the live version.

use bytes::Bytes;
use holdfast_models_state::record::Version;
use holdfast_tensor::{Named, Spec, Tensor, categories::Categories};

/// An uploaded file and its options.
#[derive(Default)]
pub(crate) struct Upload {
    pub file: Bytes,
    /// The runtime to use; by default, [`Runtimes`] chooses one.
    pub runtime: Option<String>,
    /// Inputs and their expected outputs.
    pub golden: Option<(Vec<Named>, Vec<Named>)>,
    pub tolerance: Option<f64>,
    /// Rows of the training data.
    pub sample: Option<Vec<Named>>,
    pub columns: Vec<String>,
}

/// The live version and its sample inputs. A new version with the same inputs inherits the columns and sample if its
/// upload omits them.
pub(crate) struct Predecessor {
    pub version: Version,
    pub sample: Option<Vec<Tensor>>,
    pub categories: Categories,
}

impl Upload {
    pub fn inherit(&mut self, predecessor: Predecessor, inputs: &[Spec]) -> Option<String> {
        let Predecessor {
            version, sample, ..
        } = predecessor;
        if version.signature.inputs != inputs
            || !(self.columns.is_empty() || self.columns == version.columns)
        {
            return None;
        }
        let mut inherited = Vec::new();
        if self.columns.is_empty() && !version.columns.is_empty() {
            self.columns = version.columns;
            inherited.push("columns");
        }
        if let Some(sample) = sample.filter(|_| self.sample.is_none()) {
            self.sample = Some(
                inputs
                    .iter()
                    .map(|spec| spec.name.clone())
                    .zip(sample)
                    .collect(),
            );
            inherited.push("sample");
        }
        let number = version.number;
        let inherited = inherited.join(" and the ");
        (!inherited.is_empty()).then(|| format!("inherited the {inherited} of version {number}"))
    }
}
