//! Invoices, used through the binary and checked by the tools of others. The Python scripts beside this file have the cases.

use holdfast_fixtures::{Scripts, public};
use std::path::PathBuf;

const FONT: &str = "/usr/share/fonts/truetype/dejavu/DejaVuSans.ttf";

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_INVOICE_CLIENTS",
};

#[test]
fn invoices_go_from_draft_to_paid() {
    SCRIPTS.run("life.Life", &[], &[], None);
}

#[test]
fn entries_are_booked_in_batches() {
    SCRIPTS.run("booking.Batches", &[], &[], None);
}

#[test]
fn subscriptions_are_billed_and_prorated() {
    SCRIPTS.run("life.Subscriptions", &[], &[], None);
}

#[test]
fn the_commands_of_the_manual_work() {
    SCRIPTS.run("life.Manual", &[], &[], None);
}

#[test]
fn documents_pass_the_official_rules() {
    if let Some(data) = public("en16931").and(public("factur-x")) {
        SCRIPTS.run(
            "documents.Documents",
            &["HOLDFAST_SAXON"],
            &["qpdf", "pdfdetach"],
            data.parent().map(PathBuf::from),
        );
    }
}

#[test]
fn profiles_agree_with_the_official_rules() {
    if let Some(data) = public("cius").and(public("xrechnung")) {
        let data = data.parent().map(PathBuf::from);
        for cases in ["documents.Profiles", "abroad.Official"] {
            SCRIPTS.run(cases, &["HOLDFAST_SAXON"], &[], data.clone());
        }
    }
}

#[test]
fn xrechnung_and_peppol_are_written() {
    SCRIPTS.run("abroad.Profiles", &[], &[], None);
}

#[test]
fn sellers_outside_the_euro_area_can_bill() {
    SCRIPTS.run("abroad.Abroad", &[], &["pdftotext", FONT], None);
}

#[test]
fn mail_webhooks_and_stripe_work_with_third_party_software() {
    SCRIPTS.run("outside.Outside", &[], &[], None);
}

#[test]
fn a_card_is_charged_only_after_the_check() {
    SCRIPTS.run("charges.Charges", &[], &[], None);
}

#[test]
fn refunds_disputes_and_fees_at_stripe_are_booked() {
    SCRIPTS.run("stripe_account.Account", &[], &[], None);
}

#[test]
fn the_stripe_account_is_read_back() {
    SCRIPTS.run("stripe_books.ReadBack", &[], &[], None);
}

#[test]
fn no_customer_pays_twice() {
    SCRIPTS.run("stripe_books.Charges", &[], &[], None);
}

#[test]
fn the_month_end_adds_up() {
    SCRIPTS.run("month_end.MonthEnd", &[], &[], None);
}

#[test]
fn a_closed_period_does_not_change() {
    SCRIPTS.run("corrections.ClosedPeriods", &[], &[], None);
}

#[test]
fn a_line_is_credited_for_at_most_what_was_billed() {
    SCRIPTS.run("corrections.CreditedLines", &[], &[], None);
}

#[test]
fn invoices_are_paid_in_other_currencies() {
    SCRIPTS.run("currencies.Payments", &[], &[], None);
}

#[test]
fn reports_are_in_the_home_currency() {
    SCRIPTS.run("currencies.Reports", &[], &[], None);
}

#[test]
fn web_page_works_in_a_browser() {
    SCRIPTS.run(
        "outside.Browser",
        &["HOLDFAST_PLAYWRIGHT"],
        &["chromium", "node"],
        None,
    );
}
