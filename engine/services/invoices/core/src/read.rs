//! Detects the syntax of an e-invoice, and passes it to that syntax's reader.

use crate::{Document, ReadError, cii, ubl, xml};

/// Reads a UBL or CII invoice or credit note, with its amounts as stated. Does not check business rules.
///
/// # Errors
/// The XML is not an e-invoice, or a mandatory value is missing or invalid.
pub fn read(xml: &[u8]) -> Result<Document, ReadError> {
    xml::parse(xml, |root| {
        let content = match root.name() {
            // A Peppol envelope contains a header followed by the document.
            "StandardBusinessDocument" => root.children().last().unwrap_or(root),
            _ => root,
        };
        match content.name() {
            "Invoice" | "CreditNote" => ubl::read(content),
            "CrossIndustryInvoice" => cii::read(content),
            _ => Err(content.error(
                "this is not an e-invoice: expected Invoice or CreditNote (UBL), or CrossIndustryInvoice (CII)".into(),
            )),
        }
    })
}
