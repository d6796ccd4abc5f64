//! Payouts, used through the binary and checked by the tools of others. The Python scripts beside this file have the cases.

use holdfast_fixtures::{Scripts, public};
use holdfast_money::Currency;
use holdfast_payouts::{PayoutsSection, api::default_currency};
use holdfast_payouts_state::types::Account;
use serde_json::json;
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
fn contradictory_reports_and_interventions_follow_the_lifecycle() {
    SCRIPTS.run("lifecycles.Lifecycles", &[], &[], None);
}

#[test]
fn status_reports_returns_and_recall_responses_are_applied() {
    SCRIPTS.run("reports.Iso", &[], &[], None);
}

#[test]
fn ach_returns_and_notifications_of_change_are_applied() {
    SCRIPTS.run("reports.Ach", &[], &[], None);
}

#[test]
fn statement_lines_are_matched_or_left_with_candidates() {
    SCRIPTS.run("matching.Matching", &[], &[], None);
}

#[test]
fn requests_are_validated_and_limits_hold() {
    SCRIPTS.run("validation.Validation", &[], &[], None);
}

#[test]
fn invalid_outboxes_and_inboxes_are_rejected() {
    #[rustfmt::skip]
    let cases = [
        (json!({"outbox": "/srv/out", "inbox": "https://bank/in"}), "valid"),
        (json!({"outbox": "out", "user": "a", "password": "b"}), "valid"),
        (json!({"outbox": ""}), "payouts.outbox must be"),
        (json!({"outbox": "~/out"}), "payouts.outbox must be"),
        (json!({"inbox": "/srv/../in"}), "payouts.inbox must be"),
        (json!({"inbox": "sftp://bank/in"}), "payouts.inbox must be"),
        (json!({"inbox": "http://a@bank/"}), "payouts.inbox must not"),
        (json!({"inbox": "http://:b@bank/"}), "payouts.inbox must not"),
        (json!({"outbox": "/a", "user": "a"}), "payouts.user and"),
        (json!({"outbox": "/a", "inbox": "/a/"}), "payouts.inbox is also"),
        (json!({"outbox": "/a", "accounts": {"b": {"inbox": "/a"}}}), "payouts.accounts.b.inbox is also"),
    ];
    for (settings, expected) in cases {
        let mut section: PayoutsSection = serde_json::from_value(settings).expect("a section");
        let error = match section.validate() {
            Ok(()) => "valid".to_owned(),
            Err(error) => error.message,
        };
        assert!(error.starts_with(expected), "{section:?}: {error}");

        assert!(section.has_drop());
        section.enabled = false;
        assert!(!section.has_drop());
    }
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

#[test]
fn an_empty_routing_number_does_not_imply_dollars() {
    let currency = |iban: &str, routing: &str| {
        default_currency(&Account {
            iban: Some(iban.to_owned()),
            routing: Some(routing.to_owned()),
            ..Account::default()
        })
    };
    assert_eq!(currency("DE89370400440532013000", ""), Some(Currency::EUR));
    assert_eq!(currency("GB82WEST12345698765432", ""), None);
    assert_eq!(currency("", "121042882"), Some(Currency::USD));
}
