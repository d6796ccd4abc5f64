//! The options and values of `dense_vector` fields.

use super::Field;
use super::error::MappingError;
use crate::options::Options;

/// The maximum number of dimensions.
const MAX_DIMENSIONS: usize = 4096;
/// The maximum length of a vector, which keeps all scores finite.
const MAX_LENGTH: f64 = 1e15;

/// The measure of nearness between two vectors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Similarity {
    #[default]
    Cosine,
    /// The inner product of vectors of length 1.
    DotProduct,
    InnerProduct,
    Euclidean,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct VectorOptions {
    /// `None` until the first vector is written.
    pub dimensions: Option<usize>,
    pub similarity: Similarity,
}

impl VectorOptions {
    pub(super) fn read(options: &Options<'_>) -> Result<VectorOptions, MappingError> {
        let dimensions = options.count("dims")?;
        if dimensions.is_some_and(|count| !(1..=MAX_DIMENSIONS).contains(&count)) {
            return Err(options
                .wrong("dims", &format!("1 to {MAX_DIMENSIONS}"))
                .into());
        }
        let similarities = [
            ("cosine", Similarity::Cosine),
            ("dot_product", Similarity::DotProduct),
            ("max_inner_product", Similarity::InnerProduct),
            ("l2_norm", Similarity::Euclidean),
        ];
        options.choice("element_type", &[("float", ())])?;
        // `index_options` tunes an approximate index. It has no effect, because searches are exact.
        Ok(VectorOptions {
            dimensions,
            similarity: options
                .choice("similarity", &similarities)?
                .unwrap_or_default(),
        })
    }
}

pub(crate) fn length(vector: &[f32]) -> f64 {
    vector
        .iter()
        .map(|number| f64::from(*number).powi(2))
        .sum::<f64>()
        .sqrt()
}

impl Field {
    /// Parses and validates a JSON array as a vector of this field.
    pub fn vector(&self, json: &str) -> Result<Vec<f32>, String> {
        let items = json
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        let vector: Option<Vec<f32>> = items.and_then(|items| {
            items
                .split(',')
                .map(|item| item.trim().parse().ok())
                .collect()
        });
        let vector = vector.ok_or("a vector must be an array of numbers")?;

        let VectorOptions {
            dimensions,
            similarity,
        } = self.vector;
        if let Some(expected) = dimensions.filter(|expected| *expected != vector.len()) {
            return Err(format!(
                "the vector has {} dimensions, but [{}] has {expected}",
                vector.len(),
                self.name
            ));
        }
        match (similarity, length(&vector)) {
            (_, length) if length.is_nan() || length > MAX_LENGTH => Err(format!("the length of a vector must be at most {MAX_LENGTH:e}")),
            (Similarity::Cosine, ..1e-30) => Err("the [cosine] similarity does not support vectors of length 0".to_owned()),
            (Similarity::DotProduct, length) if (length * length - 1.0).abs() > 1e-3 => {
                Err("the [dot_product] similarity requires vectors of length 1; use [cosine] or [max_inner_product]".to_owned())
            }
            _ => Ok(vector),
        }
    }
}
