//! Payouts, used through the binary and checked by the tools of others. The Python scripts beside this file have the cases.

use holdfast_fixtures::{Scripts, public};
use std::path::PathBuf;

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_PAYOUT_CLIENTS",
};

#[test]
fn payouts_go_from_order_to_statement() {
    SCRIPTS.run("life.Life", &[], &[], None);
}

#[test]
fn money_leaves_only_after_the_check() {
    SCRIPTS.run("checks.Checks", &[], &[], None);
}

#[test]
fn entries_have_the_dates_of_the_bank() {
    SCRIPTS.run("dates.Dates", &[], &[], None);
}

#[test]
fn no_rejection_is_dropped() {
    SCRIPTS.run("responses.Rejections", &[], &[], None);
}

#[test]
fn ach_rejections_and_debits_find_their_payouts() {
    SCRIPTS.run("responses.Ach", &[], &[], None);
}

#[test]
fn references_and_addresses_are_checked() {
    SCRIPTS.run("responses.Orders", &[], &[], None);
}

#[test]
fn files_pass_the_checkers_and_the_given_days_have_their_outcome() {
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
fn the_page_is_used_in_a_browser() {
    SCRIPTS.run(
        "outside.Browser",
        &["HOLDFAST_PLAYWRIGHT"],
        &["chromium", "node"],
        None,
    );
}
