//! Invoices, used through the binary and checked by the tools of others. The Python scripts beside this file have most cases.

use holdfast_fixtures::{Scripts, public};
use holdfast_host::UnixTime;
use holdfast_invoices::{
    InvoicesSection, check_signature,
    mime::{Attachment, Message},
    render::{Format, convert, file_name},
    stripe_signature,
};
use holdfast_invoices_state::stripe::events::to_stripe_units;
use holdfast_paper::{FallbackFonts, Letter};
use serde_json::json;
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
fn requests_are_checked_on_both_sides_of_each_limit() {
    SCRIPTS.run("limits.Limits", &[], &[], None);
}

#[test]
fn drafts_follow_the_rules_of_en_16931() {
    SCRIPTS.run("limits.Rules", &[], &[], None);
}

#[test]
fn bank_lines_are_matched_by_number_payer_and_amount() {
    SCRIPTS.run("matching.Matching", &[], &[], None);
}

#[test]
fn commands_print_the_facts_of_their_responses() {
    SCRIPTS.run("printing.Printing", &[], &[], None);
}

#[test]
fn invalid_settings_are_named() {
    for (settings, expected) in [
        (json!({}), None),
        (
            json!({"smtp": "smtps://mail.example", "smtp_user": "a", "smtp_password": "b"}),
            None,
        ),
        (
            json!({"smtp": "http://mail.example"}),
            Some("invoices.smtp must be a URL"),
        ),
        (
            json!({"smtp": "smtp:mail.example"}),
            Some("invoices.smtp must be a URL"),
        ),
        (
            json!({"smtp": "smtp://a@mail.example"}),
            Some("invoices.smtp must not contain"),
        ),
        (
            json!({"smtp": "smtp://:b@mail.example"}),
            Some("invoices.smtp must not contain"),
        ),
        (json!({"smtp_user": "a"}), Some("invoices.smtp_user and")),
        (
            json!({"stripe_url": "smtp://mail.example"}),
            Some("invoices.stripe_url"),
        ),
    ] {
        let section: InvoicesSection =
            serde_json::from_value(settings.clone()).expect("known settings");
        let error = section.validate().err().map(|error| error.message);
        assert_eq!(error.is_some(), expected.is_some(), "{settings}: {error:?}");
        assert!(
            error
                .unwrap_or_default()
                .starts_with(expected.unwrap_or_default()),
            "{settings}"
        );
    }
}

#[test]
fn a_file_name_has_only_letters_digits_and_separators() {
    assert_eq!(file_name("RE_1/ä 2", Format::Cii), "RE_1---2.xml");
}

#[test]
fn xml_is_not_taken_for_a_pdf() {
    let xml = include_str!("../en16931/tests/invoice-ubl.xml");
    let expected =
        convert(xml.as_bytes(), Format::Text, FallbackFonts::default()).expect("an e-invoice");
    for file in [
        xml.replacen("<cbc:", "<!--%PDF--><cbc:", 1),
        format!("\u{feff}{xml}"),
    ] {
        assert_eq!(
            convert(file.as_bytes(), Format::Text, FallbackFonts::default()).as_ref(),
            Ok(&expected)
        );
    }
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

#[test]
fn signature_check_rejects_wrong_secret_changed_body_and_old_timestamp() {
    let is_signed_by_stripe =
        |secret, header: &str, body: &[u8], now| check_signature(secret, header, body, now).is_ok();
    let header = stripe_signature("whsec_a", 1_000, b"{}");
    assert!(is_signed_by_stripe(
        "whsec_a",
        &format!("{header},v1=00"),
        b"{}",
        1_200
    ));
    assert!(!is_signed_by_stripe("whsec_b", &header, b"{}", 1_000));
    assert!(!is_signed_by_stripe("whsec_a", &header, b"{ }", 1_000));
    assert!(!is_signed_by_stripe("whsec_a", &header, b"{}", 1_301));
    assert!(!is_signed_by_stripe("whsec_a", "t=1000", b"{}", 1_000));
}

#[test]
fn amounts_are_converted_to_stripe_units() {
    let convert = |code: &str, amount| to_stripe_units(amount, code.parse().expect("a currency"));
    assert_eq!(
        [
            convert("EUR", 1990),
            convert("JPY", 500),
            convert("ISK", 5),
            convert("MGA", 150)
        ],
        [Some(1990), Some(500), Some(500), None]
    );
}

#[test]
fn text_cannot_inject_headers_or_the_smtp_terminator() {
    let hostile = format!("{}\r\nBcc: x@example.org\r\n.\r\n", "ü".repeat(300));
    let letter = Letter {
        subject: hostile.clone(),
        text: hostile.clone(),
        html: hostile.clone(),
    };
    let message = Message {
        id: "mail_1",
        time: UnixTime::from_nanos(0),
        sender_name: &hostile,
        sender_address: "a@example.org",
        to: &["b@example.org".to_owned()],
        letter: &letter,
        attachment: Attachment {
            name: "a.pdf",
            media_type: "application/pdf",
            bytes: hostile.as_bytes(),
        },
    };
    let written = message.write();
    let is_harmless = |line: &str| {
        line.is_ascii() && line.len() <= 90 && !line.starts_with('.') && !line.starts_with("Bcc")
    };
    assert!(written.split("\r\n").all(is_harmless), "{written}");
    assert_eq!(
        written,
        message.write(),
        "nothing comes from a clock or is random"
    );
}
