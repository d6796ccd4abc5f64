//! The bank book, used through the binary. The Python script beside this file has the cases.

use holdfast_fixtures::Scripts;

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_INVOICE_CLIENTS",
};

#[test]
fn each_line_is_booked_once() {
    SCRIPTS.run("book.Importing", &[], &[], None);
}

#[test]
fn lines_are_matched_on_evidence() {
    SCRIPTS.run("book.Matching", &[], &[], None);
}

#[test]
fn lines_are_split() {
    SCRIPTS.run("book.Splitting", &[], &[], None);
}

#[test]
fn rules_assign_recurring_lines() {
    SCRIPTS.run("book.Rules", &[], &[], None);
}

#[test]
fn a_batch_is_booked_once() {
    SCRIPTS.run("book.Batches", &[], &[], None);
}
