//! Formats responses as human-readable text.

use super::Proof;
use crate::{
    store::word,
    types::{BankLine, Subscription, SubscriptionStatus, Summary, Task},
};
use holdfast_api::show::lines;

/// Formats an invoice as one line, starting with its number, or its id if it is a draft.
pub(super) fn row(it: &Summary) -> String {
    let rest = match (it.open, it.overpaid) {
        (0, 0) => String::new(),
        (0, overpaid) => format!("  {} overpaid", it.currency.major(overpaid)),
        (open, _) => format!("  {} open", it.currency.major(open)),
    };
    let (status, total, customer) = (
        word(&it.status),
        it.currency.show(it.total),
        it.customer_name.replace(char::is_control, " "),
    );
    format!(
        "{}  {status:13}  {}  {total:>14}  {customer}{rest}\n",
        it.name(),
        it.issue_date
    )
}

/// Formats the state of an invoice.
pub(super) fn state(it: &Summary) -> String {
    let mut told = vec![("id", it.id.clone()), ("status", word(&it.status))];
    let amounts = [
        ("payable", it.payable),
        ("paid", it.paid),
        ("refunded", it.refunded),
        ("credited", it.credited),
        ("written off", it.written_off),
        ("open", it.open),
        ("overpaid", it.overpaid),
    ];
    told.extend(
        amounts
            .into_iter()
            .filter(|(_, amount)| *amount != 0)
            .map(|(name, amount)| (name, it.currency.show(amount))),
    );
    told.extend(
        it.sent_on
            .map(|day| ("sent", format!("{day} {}", it.sent_to.join(", ")))),
    );
    told.extend(
        it.reminded_on
            .map(|day| ("reminders", format!("{}, last on {day}", it.reminders))),
    );
    lines(&told)
}

fn because(reason: &Option<String>) -> String {
    reason
        .as_ref()
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default()
}

pub(super) fn task(task: &Task) -> String {
    format!(
        "{:7}  {}  {}{}",
        word(&task.state),
        &holdfast_api::time::format(task.since)[..19],
        task.work.name(),
        because(&task.reason)
    )
}

pub(super) fn proof(proof: &Proof) -> String {
    let currency = proof.invoice.currency;
    let events = proof.events.iter().map(|event| {
        format!(
            "{}  {}{}",
            event.timestamp,
            word(&event.kind),
            because(&event.detail)
        )
    });
    let payments = proof.payments.iter().map(|one| {
        format!(
            "{}  {}  {}  {}{}",
            one.date,
            currency.show(one.amount),
            word(&one.method),
            one.id,
            because(&one.note).replace(char::is_control, " ")
        )
    });
    let entries = proof.entries.iter().flat_map(|proven| {
        let state = if proven.booked == proven.entry.postings {
            "booked".to_owned()
        } else {
            word(&proven.state)
        };
        let head = format!(
            "{}  {}  {}  {state}{}",
            proven.entry.date,
            proven.id,
            proven.entry.description,
            because(&proven.reason)
        );
        let postings = proven.entry.postings.iter();
        [head].into_iter().chain(postings.map(|(account, amount)| {
            format!(
                "    {account:34} {:>14}",
                proven.entry.currency.major(*amount).to_string()
            )
        }))
    });
    let parts: [(&str, Vec<String>); 5] = [
        ("Events", events.collect()),
        ("Payments", payments.collect()),
        (
            "Credit notes",
            proof
                .credit_notes
                .iter()
                .map(|note| row(note).trim_end().to_owned())
                .collect(),
        ),
        ("Ledger", entries.collect()),
        ("Tasks", proof.tasks.iter().map(task).collect()),
    ];
    let parts = parts.iter().filter(|(_, lines)| !lines.is_empty());
    let parts: String = parts
        .map(|(title, lines)| format!("\n{title}\n  {}\n", lines.join("\n  ")))
        .collect();
    let verdict = match &proof.unread {
        _ if proof.books_agree => "Reconciled with the ledger".to_owned(),
        _ if !proof.faults.is_empty() => "Does not match the ledger".to_owned(),
        Some(why) => format!("Not compared with the ledger: {why}"),
        None => "Some ledger entries are still pending".to_owned(),
    };
    format!(
        "{}{parts}\n{verdict}. Pending: {}.\n",
        row(&proof.invoice),
        proof.under_way
    )
}

pub(super) fn subscription(it: &Subscription) -> String {
    let (terms, last) = (&it.terms, it.last_invoice.as_deref().unwrap_or("-"));
    let next = match it.status {
        SubscriptionStatus::Active => format!("  next on {}", it.next_period().start),
        SubscriptionStatus::Ending => format!("  until {}", it.next_period().start.plus(-1)),
        SubscriptionStatus::Ended => String::new(),
    };
    let (status, interval) = (word(&it.status), word(&terms.interval));
    let head = format!(
        "{}  {status}  {}  every {interval}  last invoice {last}{next}{}\n",
        terms.id,
        terms.customer,
        because(&it.fault)
    );
    let pending = it
        .pending
        .iter()
        .map(|line| format!("  on the next invoice: {}  {}\n", line.name, line.price));
    [head].into_iter().chain(pending).collect()
}

pub(super) fn bank_line(line: &BankLine) -> String {
    let (currency, payer) = (
        line.currency.map(|one| one.to_string()).unwrap_or_default(),
        line.payer.as_deref().unwrap_or("-"),
    );
    let head = format!(
        "{:9}  {}  {:>12} {currency}  {payer}  {}",
        word(&line.state),
        line.date,
        line.amount.to_string(),
        line.invoices.join(" ")
    );
    match &line.reason {
        Some(reason) => format!(
            "{}\n           {:?}: {reason}\n           id {}\n",
            head.trim_end(),
            line.text,
            line.id
        ),
        None => format!("{}\n", head.trim_end()),
    }
}
