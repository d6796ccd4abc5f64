//! Checks that the text which the CLI prints for a response has that response's facts.

use crate::{
    check::{Check, Violation, ensure},
    model::{
        amounts::{decimal, decimals},
        items, text,
    },
};
use holdfast_invoices::api::{Prove, Receivables, StatementReply, Taxes};
use holdfast_node::http::Typed;
use serde_json::Value;

fn unreadable(error: serde_json::Error) -> Violation {
    Violation(
        "reports",
        format!("expected a response that the CLI can read, got: {error}"),
    )
}

pub fn show<T: Typed>(reply: &Value) -> Check<String> {
    Ok(T::show(
        &serde_json::from_value(reply.clone()).map_err(unreadable)?,
    ))
}

fn words(line: &str) -> String {
    Vec::from_iter(line.split_whitespace()).join(" ")
}

/// Checks that the output has lines with these beginnings, in this order. Spacing does not count.
fn check_lines(output: &str, expected: &[String]) -> Check {
    let mut lines = output.lines().map(words);
    for start in expected.iter().map(|line| words(line)) {
        ensure(
            lines.any(|line| line.starts_with(&start)),
            "reports",
            || format!("expected a line that starts with {start:?}, got {output:?}"),
        )?;
    }
    Ok(())
}

fn fields(object: &Value, names: &[&str]) -> String {
    Vec::from_iter(names.iter().map(|name| text(&object[*name]))).join(" ")
}

fn major(amount: &Value, currency: &str) -> String {
    decimal(amount.as_i64().unwrap_or(0), decimals(currency))
}

fn summary(invoice: &Value) -> String {
    let currency = text(&invoice["currency"]);
    let mut line = format!(
        "{} {} {currency} {}",
        fields(invoice, &["number", "status", "issue_date"]),
        major(&invoice["total"], currency),
        text(&invoice["customer_name"]),
    );
    let rest = ["open", "overpaid"]
        .into_iter()
        .find(|name| invoice[*name].as_i64().unwrap_or(0) != 0);
    line.extend(rest.map(|name| format!(" {} {name}", major(&invoice[name], currency))));
    line
}

/// Checks the proof of a finalised document whose entries are all booked.
pub fn check_proof(proof: &Value) -> Check {
    let currency = text(&proof["invoice"]["currency"]);
    let mut expected = vec![summary(&proof["invoice"]), "Events".to_owned()];
    expected.extend(
        items(&proof["events"])
            .iter()
            .map(|event| fields(event, &["timestamp", "type"])),
    );
    expected.extend(items(&proof["payments"]).iter().map(|payment| {
        let amount = major(&payment["amount"], currency);
        format!(
            "{} {amount} {currency} {}",
            text(&payment["date"]),
            fields(payment, &["method", "id"])
        )
    }));
    expected.extend(items(&proof["credit_notes"]).iter().map(summary));
    expected.extend(["Ledger", "Reconciled with the ledger"].map(str::to_owned));
    check_lines(&show::<Prove>(proof)?, &expected)
}

pub fn check_statement(reply: &Value) -> Check {
    let lines = items(&reply["lines"]);
    let mut expected = Vec::new();
    for line in lines {
        let invoices = Vec::from_iter(items(&line["invoices"]).iter().map(text)).join(" ");
        expected.push(format!(
            "{} {invoices}",
            fields(line, &["state", "date", "amount", "currency", "payer"])
        ));
        if line["state"] == "unmatched" {
            expected.push(format!("id {}", text(&line["id"])));
        }
    }
    let [matched, unmatched] = ["matched", "unmatched"]
        .map(|state| lines.iter().filter(|line| line["state"] == state).count());
    let known = lines.len() as i64 - reply["new"].as_i64().unwrap_or(0);
    expected.push(format!(
        "{matched} matched, {unmatched} unmatched; {known} already imported, {} outgoing",
        reply["outgoing"]
    ));
    let reply: StatementReply = serde_json::from_value(reply.clone()).map_err(unreadable)?;
    check_lines(&reply.text(), &expected)
}

pub fn check_receivables(report: &Value) -> Check {
    let amounts = [
        "currency",
        "not_due",
        "days_1_30",
        "days_31_60",
        "days_61_90",
        "days_over_90",
        "open",
        "credit",
    ];
    let mut expected = vec![format!("Receivables as of {}", text(&report["as_of"]))];
    let customers = items(&report["customers"]).iter();
    expected.extend(customers.map(|row| {
        format!(
            "{} {}",
            fields(row, &["customer", "customer_name"]),
            fields(row, &amounts)
        )
    }));
    expected.extend(
        items(&report["totals"])
            .iter()
            .map(|row| format!("Total {}", fields(row, &amounts))),
    );
    check_lines(&show::<Receivables>(report)?, &expected)
}

pub fn check_taxes(report: &Value) -> Check {
    let rates = items(&report["rates"]).iter().map(|row| {
        let [rate, amounts] = [
            &["country", "category", "percent"][..],
            &["net", "currency", "tax", "currency"][..],
        ];
        format!("{} % {}", fields(row, rate), fields(row, amounts))
    });
    let accounts = items(&report["accounts"])
        .iter()
        .map(|row| fields(row, &["account", "tax", "currency"]));
    check_lines(
        &show::<Taxes>(report)?,
        &Vec::from_iter(rates.chain(accounts)),
    )
}
