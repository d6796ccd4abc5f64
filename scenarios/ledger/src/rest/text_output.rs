//! The text that the CLI must print for reports and lists. Only its words and line breaks count.

use super::{CURRENCY, http::Response};
use crate::client::Checked;
use holdfast_api::Typed;
use holdfast_ledger_service::api::{
    Accounts, BalanceSheetReport, IncomeReport, Journal, TrialBalanceReport,
};
use serde_json::{Value, json};

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn money(amount: &Value, is_currency: bool) -> String {
    let amount = text(amount);
    if !is_currency {
        return amount.to_owned();
    }
    let sign = if amount.starts_with('-') { "-" } else { "" };
    let fils: u128 = amount[sign.len()..].parse().unwrap_or(0);
    format!("{sign}{}.{:03} BHD", fils / 1_000, fils % 1_000)
}

fn words(output: &str) -> Vec<Vec<&str>> {
    let lines = output
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()));
    lines.filter(|words| !words.is_empty()).collect()
}

fn check<T: Typed>(response: &Response, reply: Value, expected: &[String]) -> Checked {
    let output = match serde_json::from_value(reply) {
        Ok(reply) => T::show(&reply),
        Err(error) => {
            return response.violation(&format!(
                "expected a response that the CLI can read, got: {error}"
            ));
        }
    };
    let expected = expected.join("\n");
    if words(&output) == words(&expected) {
        return Ok(());
    }
    response.violation(&format!("expected the text {expected:?}, got {output:?}"))
}

fn section(title: &str, section: &Value, is_currency: bool) -> Vec<String> {
    let accounts = items(&section["accounts"]).iter();
    let mut lines = vec![title.to_owned()];
    lines.extend(accounts.map(|line| {
        format!(
            "{} {}",
            text(&line["account"]),
            money(&line["amount"], is_currency)
        )
    }));
    lines.push(format!(
        "total {title} {}",
        money(&section["total"], is_currency)
    ));
    lines
}

/// Returns the sections of a report, its result, and the accounts without a type if there are any.
fn sections(report: &Value, titles: &[&str], [label, result]: [&str; 2]) -> Vec<String> {
    let is_currency = !report["currency"].is_null();
    let mut lines = Vec::from_iter(
        titles
            .iter()
            .flat_map(|title| section(title, &report[*title], is_currency)),
    );
    lines.push(format!("{label} {}", money(&report[result], is_currency)));
    if !items(&report["others"]["accounts"]).is_empty() {
        lines.extend(section(
            "accounts without a type",
            &report["others"],
            is_currency,
        ));
    }
    lines
}

fn trial_balance(report: &Value) -> Vec<String> {
    let is_currency = !report["currency"].is_null();
    let mut lines = vec!["account debit credit".to_owned()];
    for line in items(&report["accounts"]) {
        let side = if line["debit"] == "0" {
            "credit"
        } else {
            "debit"
        };
        lines.push(format!(
            "{} {}",
            text(&line["account"]),
            money(&line[side], is_currency)
        ));
    }
    let [debit, credit] = ["debit", "credit"].map(|side| money(&report[side], is_currency));
    lines.push(format!("total {debit} {credit}"));
    lines
}

fn transaction(entry: &Value) -> Vec<String> {
    let [date, id, description] = ["date", "id", "description"].map(|name| text(&entry[name]));
    let mut lines = vec![format!("{date} ({id}) {description}")];
    let notes = entry["notes"].as_object().into_iter().flatten();
    let mut notes = Vec::from_iter(notes.map(|(name, note)| (name, text(note))));
    notes.sort_unstable();
    lines.extend(notes.iter().map(|(name, note)| format!("; {name}: {note}")));
    for posting in items(&entry["postings"]) {
        let side = if posting["credit"].is_null() {
            "debit"
        } else {
            "credit"
        };
        let amount = posting.get(side).cloned().unwrap_or_else(|| json!("0"));
        let [amount, balance] = [&amount, &posting["balance"]]
            .map(|amount| money(amount, posting["ledger"] == CURRENCY));
        lines.push(format!(
            "{} {side} {amount} balance {balance}",
            text(&posting["account"])
        ));
    }
    lines.extend(
        entry["reversed_by"]
            .as_str()
            .map(|id| format!("reversed by {id}")),
    );
    lines
}

fn account(account: &Value) -> String {
    let name = account["name"]
        .as_str()
        .unwrap_or_else(|| text(&account["id"]));
    let decimal = (account["ledger"] == CURRENCY).then(|| money(&account["balance"], true));
    format!(
        "{name} {} {} {}",
        text(&account["balance"]),
        account["ledger"],
        decimal.unwrap_or_default()
    )
}

/// Checks the text of the report at this path, unless the request was rejected.
pub(super) fn check_report(path: &str, response: &Response) -> Checked {
    let Ok(report) = &response.outcome else {
        return Ok(());
    };
    match path {
        "trial-balance" => {
            check::<TrialBalanceReport>(response, report.clone(), &trial_balance(report))
        }
        "balance-sheet" => {
            let expected = sections(
                report,
                &["assets", "liabilities", "equity"],
                ["earnings", "earnings"],
            );
            check::<BalanceSheetReport>(response, report.clone(), &expected)
        }
        _ => {
            let expected = sections(report, &["income", "expenses"], ["net income", "net"]);
            check::<IncomeReport>(response, report.clone(), &expected)
        }
    }
}

/// Checks the text of a list of transactions or accounts. The response has the items of `field`.
pub(super) fn check_list(field: &str, response: &Response) -> Checked {
    let all = items(response.body());
    match field {
        "transactions" => check::<Journal>(
            response,
            json!({field: all}),
            &Vec::from_iter(all.iter().flat_map(transaction)),
        ),
        "accounts" => check::<Accounts>(
            response,
            json!({field: all}),
            &Vec::from_iter(all.iter().map(account)),
        ),
        _ => Ok(()),
    }
}
