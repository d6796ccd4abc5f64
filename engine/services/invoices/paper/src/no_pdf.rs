//! A stub for the `pdf` module in builds without that feature.

use crate::{Extras, PaperError, Pdf};
use holdfast_invoice::{Document, Supplement};
use std::sync::Arc;

/// A decoded logo. Uninhabited in this build.
#[derive(Clone, Debug)]
pub(crate) enum Image {}

/// A fallback font. Uninhabited in this build.
pub(crate) enum Shaper {}

impl Shaper {
    pub fn load(_: Vec<u8>) -> Option<Shaper> {
        None
    }
}

pub(crate) fn decode_logo(_: &[u8]) -> Result<Image, PaperError> {
    Err(PaperError::NoPdf)
}

pub(crate) fn write(
    _: &Document,
    _: &Supplement,
    _: &Extras<'_>,
    _: Option<&Image>,
    _: &[Arc<Shaper>],
) -> Result<Pdf, PaperError> {
    Err(PaperError::NoPdf)
}

pub(crate) fn attachment(_: &[u8]) -> Result<Vec<u8>, PaperError> {
    Err(PaperError::NoPdf)
}
