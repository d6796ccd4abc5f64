//! Payment references that belong in structured remittance information.

/// A reference with valid check digits, in its electronic form.
pub(crate) enum Structured {
    /// An ISO 11649 creditor reference.
    Iso(String),
    /// A Belgian structured communication.
    Belgian(String),
    /// The reference of a Swiss QR-bill.
    SwissQr(String),
}

/// Recognises the reference of a payment to an account.
pub(crate) fn structured(text: &str, iban: Option<&str>) -> Option<Structured> {
    if !text.contains(|letter: char| letter.is_ascii_digit()) {
        return None;
    }
    let compact = text.replace(char::is_whitespace, "").to_ascii_uppercase();
    let iban = iban.unwrap_or_default();
    if is_qr_iban(iban) && is_qr_reference(&compact) {
        Some(Structured::SwissQr(compact))
    } else if holdfast_money::is_creditor_reference(&compact) {
        Some(Structured::Iso(compact))
    } else {
        belgian(&compact)
            .filter(|_| iban.starts_with("BE"))
            .map(Structured::Belgian)
    }
}

/// Returns the digits of `+++123/4567/89002+++`, which may have asterisks instead of plus signs, or neither.
fn belgian(text: &str) -> Option<String> {
    let inner = text.trim_matches(['+', '*']);
    let digits = inner.replace('/', "");
    let is_marked = inner.len() < text.len() || inner.split('/').map(str::len).eq([3, 4, 5]);
    let number: u64 = digits
        .parse()
        .ok()
        .filter(|_| is_marked && digits.len() == 12)?;
    ((number / 100 + 96) % 97 + 1 == number % 100).then_some(digits)
}

/// Returns whether an IBAN in electronic form is a QR-IBAN, which accepts only payments with a QR reference.
pub fn is_qr_iban(iban: &str) -> bool {
    matches!(iban.get(..2), Some("CH" | "LI")) && matches!(iban.get(4..6), Some("30" | "31"))
}

/// Returns whether a text is a QR reference: 27 digits with a recursive modulo 10 check. Spaces are ignored.
pub fn is_qr_reference(text: &str) -> bool {
    const CARRIES: [usize; 10] = [0, 9, 4, 6, 8, 2, 7, 1, 3, 5];
    let digits = text.replace(char::is_whitespace, "");
    let carry = digits.chars().try_fold(0, |carry, digit| {
        Some(CARRIES[(carry + digit.to_digit(10)? as usize) % 10])
    });
    digits.len() == 27 && carry == Some(0)
}
