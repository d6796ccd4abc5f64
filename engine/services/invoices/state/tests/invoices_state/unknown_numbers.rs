//! The numbers of invoices that are not ours.

use holdfast_invoices_state::apply::{is_date, other_numbers};

#[test]
fn dates_are_distinguished_from_invoice_numbers() {
    for date in ["2026-01-15", "(15.01.2026),", "1/15/26"] {
        assert!(is_date(date), "{date}");
    }
    for number in ["2026-0115", "2026-13-45", "RE-2026-01", "2026-01-015"] {
        assert!(!is_date(number), "{number}");
    }
}

#[test]
fn the_numbers_of_other_invoices_are_recognised() {
    for (text, own, expected) in [
        ("RE-2026-0877", "INV-2027-0042", "RE-2026-0877"),
        ("re 2026 0877 danke", "INV-2027-0042", "2026 0877"),
        ("Rechnung Nr. 4711 vom 3.1.", "INV-2027-0042", "4711"),
        ("SVWZ+Rg.-Nr.877", "INV-2027-0042", "SVWZ+Rg.-Nr.877"),
        ("Invoice # 877", "INV-2027-0042", "877"),
        ("INV-2026-0042", "INV-2027-0042", "INV-2026-0042"),
        ("Thanks A2026/877", "INV-2027-0042", "A2026/877"),
        ("RF18539007547034", "INV-2027-0042", "RF18539007547034"),
        ("MT-0099", "MT-0005", "MT-0099"),
        ("Thanks 100877", "100042", "100877"),
    ] {
        let found = other_numbers(text, own).pop().map(|(number, _)| number);
        assert_eq!(found.as_deref(), Some(expected), "{text}");
    }
}

#[test]
fn other_digits_are_not_invoice_numbers() {
    for text in [
        "Invoice 42",
        "Rechnung 2027/42",
        "Invoice 2027-01-15",
        "Rechnung vom 15.01.2027",
        "Invoice January 2027",
        "Invoice 1.190,00 EUR",
        "Hosting 01/2027",
        "Customer 10023, order 2026-0877",
        "DE02120300000000202051",
    ] {
        assert_eq!(other_numbers(text, "INV-2027-0042"), [], "{text}");
    }
}
