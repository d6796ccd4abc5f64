//! Payouts, used through the binary and checked by the tools of others. The Python scripts beside this file have the cases.

use holdfast_fixtures::{Scripts, public};
use std::path::PathBuf;

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_PAYOUT_CLIENTS",
};

#[test]
fn payout_lifecycle_from_order_to_bank_statement() {
    SCRIPTS.run("life.Life", &[], &[], None);
}

#[test]
fn money_leaves_only_after_the_check() {
    SCRIPTS.run("checks.Checks", &[], &[], None);
}

#[test]
fn ledger_entries_use_bank_statement_dates() {
    SCRIPTS.run("dates.Dates", &[], &[], None);
}

#[test]
fn no_rejection_is_dropped() {
    SCRIPTS.run("responses.Rejections", &[], &[], None);
}

#[test]
fn ach_rejections_and_debits_are_matched_to_payouts() {
    SCRIPTS.run("responses.Ach", &[], &[], None);
}

#[test]
fn references_and_addresses_are_checked() {
    SCRIPTS.run("responses.Orders", &[], &[], None);
}

#[test]
fn files_pass_validators_and_sample_days_give_expected_outcomes() {
    if let Some(data) = public("nacha").and(public("iso20022")) {
        SCRIPTS.run(
            "formats.Formats",
            &[],
            &[],
            data.parent().map(PathBuf::from),
        );
    }
}

#[test]
fn version_3_of_pain_001_passes_its_schema() {
    SCRIPTS.run("formats.Version3", &[], &[], None);
}

#[test]
fn directories_webdav_webhooks_and_restores_work() {
    SCRIPTS.run("outside.Outside", &[], &[], None);
}

#[test]
fn web_ui_works_in_a_browser() {
    SCRIPTS.run(
        "outside.Browser",
        &["HOLDFAST_PLAYWRIGHT"],
        &["chromium", "node"],
        None,
    );
}
