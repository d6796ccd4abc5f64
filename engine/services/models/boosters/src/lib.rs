//! Converts the native model files of XGBoost and LightGBM to ONNX.
//!
//! The result has the input `input`, a matrix of features, and the output `prediction`, which equals the result of the
//! library's `Booster.predict`. It runs in the `exact` runtime.

mod ensemble;
mod error;
mod graph;
mod lightgbm;
mod pandas;
mod ubjson;
mod xgboost;

use holdfast_tensor::ModelError;

/// The note for models with categories.
const CODES: &str = "named columns take the values of categories, but the matrix `input` takes their codes; see `engine \
                     models categories`";

/// A model that was converted.
#[derive(Clone, Debug)]
pub struct Converted {
    /// The ONNX file.
    pub onnx: Vec<u8>,
    /// Notes for the user, such as which iterations are used.
    pub notes: Vec<String>,
}

fn without_bom(file: &[u8]) -> &[u8] {
    file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file)
}

/// Whether a file starts like a model of XGBoost (JSON or UBJSON) or LightGBM (text).
pub fn is_native(file: &[u8]) -> bool {
    lightgbm::is_model(without_bom(file)) || xgboost::is_model(without_bom(file))
}

/// Converts a file that [`is_native`]. Returns `None` for any other file.
pub fn convert(file: &[u8]) -> Result<Option<Converted>, ModelError> {
    let (library, ensemble) = match without_bom(file) {
        file if lightgbm::is_model(file) => ("LightGBM", lightgbm::read(file)),
        file if xgboost::is_model(file) => ("XGBoost", xgboost::read(file)),
        _ => return Ok(None),
    };
    let converted = ensemble.and_then(|ensemble| {
        let onnx = graph::write(&ensemble, library)?;
        let mut notes = ensemble.notes;
        notes.extend((!ensemble.categories.features.is_empty()).then(|| CODES.to_owned()));
        Ok(Some(Converted { onnx, notes }))
    });
    converted.map_err(|reason| ModelError::Malformed(format!("the {library} model: {reason}")))
}
