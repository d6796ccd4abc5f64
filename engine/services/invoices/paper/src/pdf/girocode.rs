//! The QR code for a SEPA transfer (EPC069-12), known in Germany as GiroCode.

use crate::{
    sheet::{account_name, payment_reference},
    wrap::one_line,
};
use holdfast_invoice::Document;
use holdfast_money::{Currency, is_creditor_reference};
use qrcodegen::{QrCode, QrCodeEcc, QrSegment, Version};
use std::ops::RangeInclusive;

const CENTS: RangeInclusive<i64> = 1..=99_999_999_999;
const LONGEST_NAME: usize = 70;
const LONGEST_REFERENCE: usize = 140;
const LARGEST_VERSION: u8 = 13;

/// Returns the code for paying `cents` of an invoice, or `None` if a SEPA transfer is not possible.
pub(super) fn code(document: &Document, cents: i64) -> Option<QrCode> {
    let segments = [QrSegment::make_bytes(payload(document, cents)?.as_bytes())];
    // EPC069-12 mandates the error correction level, so the encoder must not raise it.
    let level = QrCodeEcc::Medium;
    let largest = Version::new(LARGEST_VERSION);
    QrCode::encode_segments_advanced(&segments, level, Version::MIN, largest, None, false).ok()
}

fn payload(document: &Document, cents: i64) -> Option<String> {
    let payment = &document.payment;
    let reference = one_line(payment_reference(document)?);
    if document.currency != Currency::EUR
        || !CENTS.contains(&cents)
        || reference.chars().count() > LONGEST_REFERENCE
    {
        return None;
    }
    let iban = one_line(payment.iban.as_ref()?);
    let bic = one_line(payment.bic.as_deref().unwrap_or_default());
    let name: String = one_line(account_name(document))
        .chars()
        .take(LONGEST_NAME)
        .collect();
    let amount = Currency::EUR.major(cents);
    let compact = reference.replace(' ', "");
    // A creditor reference and free text each have a line, and only one of them may be filled.
    let remittance = if is_creditor_reference(&compact) {
        compact
    } else {
        format!("\n{reference}")
    };
    Some(format!(
        "BCD\n002\n1\nSCT\n{bic}\n{name}\n{iban}\nEUR{amount}\n\n{remittance}"
    ))
}
