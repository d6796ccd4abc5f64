//! Invoices as their readers get them.
#![allow(
    clippy::disallowed_methods,
    reason = "tests read and write files for other programs"
)]

#[cfg(feature = "pdf")]
mod attachments;
mod mail;
#[cfg(feature = "pdf")]
mod pdf;
mod samples;
#[cfg(feature = "pdf")]
mod tools;

#[test]
#[cfg(not(feature = "pdf"))]
fn build_without_pdf_support_returns_no_pdf_errors() {
    use holdfast_paper::{Extras, Logo, PaperError, attachment, pdf};
    let document = samples::invoice(holdfast_invoice::Language::En);
    assert_eq!(pdf(&document, &Extras::default()), Err(PaperError::NoPdf));
    assert_eq!(Logo::new(b"").map(drop), Err(PaperError::NoPdf));
    assert_eq!(attachment(b""), Err(PaperError::NoPdf));
}
