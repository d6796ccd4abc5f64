//! Invoices for people: as a PDF with Factur-X, as HTML, as text and as a mail.
//!
//! A [`Document`] is first put into the words and formats of its language, and every format lays out that same result. The output
//! depends on the input alone: there are no clocks, files or random numbers.
//!
//! PDFs need the cargo feature `pdf`. Without it, the functions for them return [`PaperError::NoPdf`].

mod format;
mod html;
mod letter;
#[cfg_attr(not(feature = "pdf"), path = "no_pdf.rs")]
mod pdf;
mod sheet;
mod text;
mod words;
mod wrap;

pub use letter::{Letter, Occasion, letter};

use holdfast_invoice::{Category, Document, Language};
use sheet::Sheet;
use words::Words;

/// Returns the invoice as a whole page of HTML.
pub fn html(document: &Document) -> String {
    let sheet = Sheet::new(document);
    html::page(&sheet, &sheet.heading(), &[])
}

/// Returns the invoice as plain text of at most 78 columns.
pub fn text(document: &Document) -> String {
    text::page(&Sheet::new(document), &[])
}

/// Returns the words for the two lines of a change of plan: the unused time, and the remaining time.
pub fn proration_words(language: Language) -> [&'static str; 2] {
    Words::of(language).proration
}

/// Returns the usual legal sentence for a category without VAT, or `None` if the category needs no reason.
pub fn exemption_words(category: Category, language: Language) -> Option<&'static str> {
    Words::of(language).exemption(category)
}

/// The parts of a PDF that are not in the document.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extras<'a> {
    /// The seller's logo.
    pub logo: Option<&'a Logo>,
    /// The document as CII of the profile EN 16931. It is attached as `factur-x.xml`.
    pub cii: Option<&'a str>,
    /// True if the invoice was voided.
    pub is_void: bool,
    /// The amount that is still due, in minor units. If it is set, the QR code asks for it, and there is no code for 0.
    pub open: Option<i64>,
}

/// A reason why a PDF cannot be written or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PaperError {
    /// The cargo feature `pdf` is off.
    #[error("this build has no PDF support")]
    NoPdf,
    /// The logo cannot be printed, for this reason.
    #[error("the logo {0}")]
    Logo(String),
    /// The PDF could not be written, for this reason.
    #[error("the PDF could not be written: {0}")]
    Write(String),
    /// The bytes are not a PDF.
    #[error("the file is not a PDF")]
    NotPdf,
    /// The PDF needs a password.
    #[error("the PDF is encrypted, which an electronic invoice must not be")]
    Encrypted,
    /// The PDF cannot be read, for this reason.
    #[error("the PDF is corrupt: {0}")]
    Damaged(String),
    /// A part of the PDF is too large when it is unpacked.
    #[error("a stream in the PDF decompresses to more than {limit} bytes")]
    TooLarge {
        /// The most bytes that this part may have.
        limit: usize,
    },
    /// The PDF is readable, but has no invoice XML.
    #[error(
        "the PDF has no invoice XML attached (factur-x.xml, zugferd-invoice.xml or xrechnung.xml)"
    )]
    NoAttachment,
}

/// A logo that is checked and decoded once, for any number of PDFs: that takes longer than writing one. Clones share its pixels.
#[derive(Clone, Debug)]
pub struct Logo(pdf::Image);

impl Logo {
    /// Checks and decodes a PNG or a JPEG.
    ///
    /// # Errors
    /// [`PaperError::Logo`] says what is wrong with it.
    pub fn new(bytes: &[u8]) -> Result<Logo, PaperError> {
        pdf::decode_logo(bytes).map(Logo)
    }
}

/// Returns the invoice as PDF/A-3. With [`Extras::cii`], it is a Factur-X invoice.
///
/// # Errors
/// [`PaperError::Write`] if the result would not be valid PDF/A. No document is known to cause that.
pub fn pdf(document: &Document, extras: &Extras<'_>) -> Result<Vec<u8>, PaperError> {
    pdf::write(document, extras, extras.logo.map(|logo| &logo.0))
}

/// Returns the invoice XML that is attached to a Factur-X, ZUGFeRD or XRechnung PDF.
///
/// # Errors
/// If the bytes are no PDF, or if it is encrypted, damaged, too large when unpacked, or has no such attachment.
pub fn attachment(pdf: &[u8]) -> Result<Vec<u8>, PaperError> {
    pdf::attachment(pdf)
}
