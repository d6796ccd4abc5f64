//! Logo validation and decoding.

use super::{Image, archival_document};
use crate::PaperError;
use krilla::{
    error::KrillaError,
    geom::Size,
    metadata::{DateTime, Metadata},
};
use zune_jpeg::{
    JpegDecoder,
    zune_core::{bytestream::ZCursor, options::DecoderOptions},
};

const PNG: &[u8] = b"\x89PNG\r\n\x1a\n";
const JPEG: &[u8] = b"\xff\xd8\xff";
/// The maximum file size. Every PDF embeds a copy of the logo.
const MAX_BYTES: usize = 2 << 20;
const MAX_PIXELS: u64 = 4 << 20;

pub(crate) fn decode_logo(bytes: &[u8]) -> Result<Image, PaperError> {
    let image = if bytes.len() > MAX_BYTES {
        Err(PaperError::Logo(format!(
            "has more than {} MiB",
            MAX_BYTES >> 20
        )))
    } else if bytes.starts_with(PNG) {
        png(bytes)
    } else if bytes.starts_with(JPEG) {
        jpeg(bytes)
    } else if bytes.windows(4).take(4096).any(|tag| tag == b"<svg") {
        Err(PaperError::Logo("is an SVG: export it as a PNG".to_owned()))
    } else {
        Err(PaperError::Logo("is neither a PNG nor a JPEG".to_owned()))
    };
    image.and_then(proof)
}

fn png(bytes: &[u8]) -> Result<Image, PaperError> {
    // The header chunk comes first. Check its dimensions before krilla allocates the pixels.
    let number = |at: usize| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
    let size = number(16)
        .zip(number(20))
        .filter(|_| &bytes[12..16] == b"IHDR");
    let (width, height) = size.ok_or_else(|| corrupt("it has no header"))?;
    check_size(width, height)?;
    Image::from_png(bytes.to_vec().into(), false).map_err(corrupt)
}

fn jpeg(bytes: &[u8]) -> Result<Image, PaperError> {
    let options = DecoderOptions::default().set_strict_mode(true);
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(bytes), options);
    decoder.decode_headers().map_err(corrupt)?;
    let info = decoder.info().ok_or_else(|| corrupt("it has no header"))?;
    check_size(info.width.into(), info.height.into())?;
    if info.components == 4 {
        return Err(PaperError::Logo(
            "has CMYK colours: save it with RGB colours".to_owned(),
        ));
    }
    // Krilla embeds a JPEG without decoding it, so it would not detect corrupt pixel data.
    decoder.decode().map_err(corrupt)?;
    Image::from_jpeg(bytes.to_vec().into(), false).map_err(corrupt)
}

fn check_size(width: u32, height: u32) -> Result<(), PaperError> {
    match u64::from(width) * u64::from(height) {
        0 => Err(corrupt("it has no pixels")),
        1..=MAX_PIXELS => Ok(()),
        _ => Err(PaperError::Logo(format!(
            "has too many pixels ({width} × {height}): the limit is 4 million, and 1200 × 400 print well"
        ))),
    }
}

/// Validates the image by rendering it in a test PDF. Krilla reports decoding and PDF/A errors only when it finishes a
/// document.
fn proof(image: Image) -> Result<Image, PaperError> {
    let mut pdf = archival_document();
    pdf.set_metadata(Metadata::new().creation_date(DateTime::new(2000)));
    let size = Size::from_wh(1.0, 1.0).expect("the size is positive");
    pdf.start_page().surface().draw_image(image.clone(), size);
    match pdf.finish() {
        Ok(_) => Ok(image),
        Err(KrillaError::Image(_, _, reason)) => Err(corrupt(reason)),
        Err(error) => Err(PaperError::Logo(format!(
            "does not fit into PDF/A: {error}"
        ))),
    }
}

fn corrupt(reason: impl ToString) -> PaperError {
    PaperError::Logo(format!("is corrupt: {}", reason.to_string().trim()))
}
