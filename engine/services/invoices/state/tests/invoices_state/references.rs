//! Invoice numbers in a payment's text.

use holdfast_bank_state::text::key;
use holdfast_invoices_state::apply::keys;

#[test]
fn invoice_number_matching_ignores_case_and_separators() {
    let has = |text: &str| keys(text).contains(&key("INV-2027-0042"));
    for text in [
        "INV-2027-0042",
        "Rg. inv 2027/0042 vom 3.1.",
        "SVWZ+INV20270042Danke",
        "INV-2027-00 42",
    ] {
        assert!(has(text), "{text}");
    }
    assert!(!has("INV-2027-00421") && !has("INV-2027-004"));
}
