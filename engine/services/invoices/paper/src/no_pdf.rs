//! A stub for the `pdf` module in builds without that feature.

use crate::{Extras, PaperError};
use holdfast_invoice::Document;

/// A decoded logo. Uninhabited in this build.
#[derive(Clone, Debug)]
pub(crate) enum Image {}

pub(crate) fn decode_logo(_: &[u8]) -> Result<Image, PaperError> {
    Err(PaperError::NoPdf)
}

pub(crate) fn write(
    _: &Document,
    _: &Extras<'_>,
    _: Option<&Image>,
) -> Result<Vec<u8>, PaperError> {
    Err(PaperError::NoPdf)
}

pub(crate) fn attachment(_: &[u8]) -> Result<Vec<u8>, PaperError> {
    Err(PaperError::NoPdf)
}
