//! Human-readable invoices: PDF with Factur-X, HTML, plain text and email.
//!
//! A [`Document`] is first localised, and every output format lays out the same result. The output is deterministic: it
//! does not depend on clocks, files or random numbers.
//!
//! PDF support requires the `pdf` cargo feature. Without it, the PDF functions return [`PaperError::NoPdf`].

mod format;
mod html;
mod letter;
#[cfg_attr(not(feature = "pdf"), path = "no_pdf.rs")]
mod pdf;
mod sheet;
mod text;
mod words;
mod wrap;

pub use letter::{Letter, Occasion, letter, letter_with};

use holdfast_invoice::{Category, Document, Language, Supplement};
use sheet::Sheet;
use std::{collections::BTreeSet, sync::Arc};
use words::Words;

/// Returns the invoice as a complete HTML page.
pub fn html(document: &Document) -> String {
    html_with(document, &Supplement::default())
}

/// Returns the invoice with its supplement as a complete HTML page.
pub fn html_with(document: &Document, supplement: &Supplement) -> String {
    let sheet = Sheet::new(document, supplement);
    html::page(&sheet, &sheet.heading(), &[])
}

/// Returns the invoice as plain text of at most 78 columns.
pub fn text(document: &Document) -> String {
    text_with(document, &Supplement::default())
}

/// Returns the invoice with its supplement as plain text of at most 78 columns.
pub fn text_with(document: &Document, supplement: &Supplement) -> String {
    text::page(&Sheet::new(document, supplement), &[])
}

/// Returns the labels for the two proration lines of a plan change: unused time and remaining time.
pub fn proration_words(language: Language) -> [&'static str; 2] {
    Words::of(language).proration
}

/// Returns the standard legal wording for a category without VAT, or `None` if the category needs no reason.
pub fn exemption_words(category: Category, language: Language) -> Option<&'static str> {
    let words = Words::of(language);
    words.exemption(&words.vat, category)
}

/// PDF inputs that are not part of the document.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extras<'a> {
    /// The seller's logo.
    pub logo: Option<&'a Logo>,
    /// The document as CII in the EN 16931 profile, attached as `factur-x.xml`.
    pub cii: Option<&'a str>,
    /// Whether the invoice was voided.
    pub is_void: bool,
    /// The outstanding amount, in minor units. If set, the QR code requests this amount; 0 omits the code.
    pub open: Option<i64>,
}

/// An error writing or reading a PDF.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PaperError {
    /// The `pdf` cargo feature is disabled.
    #[error("this build has no PDF support")]
    NoPdf,
    /// The logo cannot be rendered.
    #[error("the logo {0}")]
    Logo(String),
    /// The PDF could not be written.
    #[error("the PDF could not be written: {0}")]
    Write(String),
    /// The bytes are not a PDF.
    #[error("the file is not a PDF")]
    NotPdf,
    /// The PDF needs a password.
    #[error("the PDF is encrypted, which an electronic invoice must not be")]
    Encrypted,
    /// The PDF is corrupt.
    #[error("the PDF is corrupt: {0}")]
    Corrupt(String),
    /// A stream in the PDF is too large when decompressed.
    #[error("a stream in the PDF decompresses to more than {limit} bytes")]
    TooLarge {
        /// The maximum decompressed size, in bytes.
        limit: usize,
    },
    /// The PDF is readable, but has no invoice XML.
    #[error(
        "the PDF has no invoice XML attached (factur-x.xml, zugferd-invoice.xml or xrechnung.xml)"
    )]
    NoAttachment,
}

/// A validated, decoded logo. Decoding takes longer than writing a PDF, so reuse it across PDFs. Clones share the pixel
/// data.
#[derive(Clone, Debug)]
pub struct Logo(pdf::Image);

impl Logo {
    /// Checks and decodes a PNG or a JPEG.
    ///
    /// # Errors
    /// [`PaperError::Logo`] if the image is invalid or unsupported.
    pub fn new(bytes: &[u8]) -> Result<Logo, PaperError> {
        pdf::decode_logo(bytes).map(Logo)
    }
}

/// Fonts for the characters that the built-in font lacks, in order of preference. Clones share their data.
#[derive(Clone, Default)]
pub struct FallbackFonts(Vec<Arc<pdf::Shaper>>);

impl FallbackFonts {
    /// Adds a TrueType or OpenType font, or the first font of a collection.
    ///
    /// # Errors
    /// The file is not such a font, or this build has no PDF support.
    pub fn add(&mut self, file: Vec<u8>) -> Result<(), &'static str> {
        let font = pdf::Shaper::load(file).ok_or(if cfg!(feature = "pdf") {
            "the file is not a TrueType or OpenType font"
        } else {
            "this build has no PDF support"
        })?;
        self.0.push(Arc::new(font));
        Ok(())
    }
}

/// A PDF, and what it cannot show.
#[derive(Clone, Debug)]
pub struct Pdf {
    /// The file.
    pub bytes: Vec<u8>,
    /// The characters that no font has. They are printed as U+FFFD.
    pub missing: BTreeSet<char>,
}

/// Returns the invoice as PDF/A-3. With [`Extras::cii`], it is a Factur-X invoice. Use [`pdf_with`] to learn whether
/// characters are missing.
///
/// # Errors
/// [`PaperError::Write`] if the result would not be valid PDF/A. No document is known to cause that.
pub fn pdf(document: &Document, extras: &Extras<'_>) -> Result<Vec<u8>, PaperError> {
    let supplement = Supplement::default();
    let fonts = FallbackFonts::default();
    pdf_with(document, &supplement, extras, &fonts).map(|pdf| pdf.bytes)
}

/// Returns the invoice with its supplement as PDF/A-3.
///
/// # Errors
/// [`PaperError::Write`] if the result would not be valid PDF/A, for example because a font forbids embedding.
pub fn pdf_with(
    document: &Document,
    supplement: &Supplement,
    extras: &Extras<'_>,
    fonts: &FallbackFonts,
) -> Result<Pdf, PaperError> {
    pdf::write(
        document,
        supplement,
        extras,
        extras.logo.map(|logo| &logo.0),
        &fonts.0,
    )
}

/// Returns the invoice XML that is attached to a Factur-X, ZUGFeRD or XRechnung PDF.
///
/// # Errors
/// If the input is not a PDF, or is encrypted, corrupt, too large when decompressed, or has no such attachment.
pub fn attachment(pdf: &[u8]) -> Result<Vec<u8>, PaperError> {
    pdf::attachment(pdf)
}
