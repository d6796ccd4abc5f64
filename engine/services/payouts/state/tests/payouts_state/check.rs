//! References that name a bill.

use holdfast_payouts_state::check::{bill_number, names_bill};

#[test]
fn labels_and_leading_zeros_do_not_distinguish_bills() {
    for reference in [
        "Invoice 8390",
        "Inv 8390",
        "INV-008390",
        "inv8390",
        "Rechnung Nr. 8390",
        "Payment for bill #8390",
        "8390",
    ] {
        assert_eq!(
            bill_number(reference).as_deref(),
            Some("8390"),
            "{reference}"
        );
    }
    assert_ne!(
        bill_number("Rent March 2027"),
        bill_number("Rent April 2027")
    );
    assert_ne!(bill_number("Invoice 8390-A"), bill_number("Invoice 8390-B"));
    assert_eq!(bill_number("Invoice"), None);
}

#[test]
fn bill_reference_requires_an_invoice_label_and_a_number() {
    assert!(names_bill("Invoice 117") && names_bill("RE-7"));
    assert!(!names_bill("Flat 117") && !names_bill("Rent 7") && !names_bill("Phone bill"));
}
