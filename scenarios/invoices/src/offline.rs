//! The parts of the service that need no cluster: its configuration, and the files that the CLI converts.

use super::{
    check::{Check, ensure},
    third_party::UBL,
};
use holdfast_invoice::statement;
use holdfast_invoices::{
    InvoicesSection,
    render::{Format, convert, file_name},
};
use serde_json::json;

fn check_settings() -> Check {
    let cases = [
        (json!({}), None),
        (
            json!({"smtp": "smtps://outside", "smtp_user": "a", "smtp_password": "b"}),
            None,
        ),
        (
            json!({"smtp": "http://outside"}),
            Some("invoices.smtp must be a URL"),
        ),
        (
            json!({"smtp": "smtp:outside"}),
            Some("invoices.smtp must be a URL"),
        ),
        (
            json!({"smtp": "smtp://a@outside"}),
            Some("invoices.smtp must not contain"),
        ),
        (
            json!({"smtp": "smtp://:b@outside"}),
            Some("invoices.smtp must not contain"),
        ),
        (json!({"smtp_user": "a"}), Some("must be set together")),
        (
            json!({"stripe_url": "smtp://outside"}),
            Some("invoices.stripe_url"),
        ),
    ];
    for (settings, expected) in cases {
        let section: InvoicesSection =
            serde_json::from_value(settings.clone()).expect("known settings");
        let error = section.fault();
        let agrees = match (expected, &error) {
            (Some(words), Some(error)) => error.contains(words),
            (expected, error) => expected.is_none() && error.is_none(),
        };
        ensure(agrees, "rejection", || {
            format!("the settings {settings}: expected the error {expected:?}, got {error:?}")
        })?;
    }
    Ok(())
}

fn check_files() -> Check {
    let name = file_name("RE_1/ä 2", Format::Cii);
    ensure(name == "RE_1---2.xml", "documents", || {
        format!("expected a file name with only letters, digits, `_` and `-`, got {name}")
    })?;

    // XML is not a PDF, even if it mentions the header of one or starts with a byte order mark.
    for file in [
        UBL.replace("<!--root-->", "<!--%PDF-->"),
        format!("\u{feff}{UBL}"),
    ] {
        let text = convert(file.as_bytes(), Format::Text).map(String::from_utf8);
        let has_item = matches!(&text, Ok(Ok(text)) if text.contains("Tea"));
        ensure(has_item, "documents", || {
            format!("{file}: expected its item as text, got {text:?}")
        })?;
    }
    Ok(())
}

/// A statement may have a symbol that several currencies share. The service then uses the seller's.
fn check_statement() -> Check {
    let lines = statement::read(b"Date;Amount;Description\n2025-12-03;$7.00;Tea");
    let has_no_currency = matches!(lines.as_deref(), Ok([line]) if line.currency.is_none());
    ensure(has_no_currency, "bank-lines", || {
        format!("a statement in dollars: expected one line without a currency, got {lines:?}")
    })
}

pub fn check() -> Check {
    check_settings()?;
    check_statement()?;
    check_files()
}
