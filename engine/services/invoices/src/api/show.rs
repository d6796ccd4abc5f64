//! Formats responses as human-readable text.

use super::Proof;
use holdfast_api::show::lines;
use holdfast_invoices_state::{
    store::word,
    types::{BankLine, Subscription, SubscriptionStatus, Summary, Task},
};

/// Formats an invoice as one line, starting with its number, or its id if it is a draft.
pub(super) fn row(summary: &Summary) -> String {
    let rest = match (summary.open, summary.overpaid) {
        (0, 0) => String::new(),
        (0, overpaid) => format!("  {} overpaid", summary.currency.major(overpaid)),
        (open, _) => format!("  {} open", summary.currency.major(open)),
    };
    let status = word(&summary.status);
    let total = summary.currency.show(summary.total);
    let customer = summary.customer_name.replace(char::is_control, " ");
    format!(
        "{}  {status:13}  {}  {total:>14}  {customer}{rest}\n",
        summary.name(),
        summary.issue_date
    )
}

/// Formats the state of an invoice.
pub(super) fn state(summary: &Summary) -> String {
    let mut fields = vec![
        ("id", summary.id.clone()),
        ("status", word(&summary.status)),
    ];
    let amounts = [
        ("payable", summary.payable),
        ("paid", summary.paid),
        ("refunded", summary.refunded),
        ("credited", summary.credited),
        ("written off", summary.written_off),
        ("open", summary.open),
        ("overpaid", summary.overpaid),
    ];
    fields.extend(
        amounts
            .into_iter()
            .filter(|(_, amount)| *amount != 0)
            .map(|(name, amount)| (name, summary.currency.show(amount))),
    );
    fields.extend(
        summary
            .sent_on
            .map(|day| ("sent", format!("{day} {}", summary.sent_to.join(", ")))),
    );
    fields.extend(
        summary
            .reminded_on
            .map(|day| ("reminders", format!("{}, last on {day}", summary.reminders))),
    );
    lines(&fields)
}

fn reason_suffix(reason: &Option<String>) -> String {
    reason
        .as_ref()
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default()
}

pub(super) fn task(task: &Task) -> String {
    format!(
        "{:7}  {}  {}{}",
        word(&task.state),
        &holdfast_units::time::format(task.since)[..19],
        task.work.name(),
        reason_suffix(&task.reason)
    )
}

pub(super) fn proof(proof: &Proof) -> String {
    let currency = proof.invoice.currency;
    let events = proof.events.iter().map(|event| {
        format!(
            "{}  {}{}",
            event.timestamp,
            word(&event.kind),
            reason_suffix(&event.detail)
        )
    });
    let payments = proof.payments.iter().map(|payment| {
        format!(
            "{}  {}  {}  {}{}",
            payment.date,
            currency.show(payment.amount),
            word(&payment.method),
            payment.id,
            reason_suffix(&payment.note).replace(char::is_control, " ")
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
            reason_suffix(&proven.reason)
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
    let verdict = if proof.books_agree {
        "Reconciled with the ledger".to_owned()
    } else if !proof.faults.is_empty() {
        "Does not match the ledger".to_owned()
    } else if let Some(reason) = &proof.unread {
        format!("Not compared with the ledger: {reason}")
    } else {
        "Some ledger entries are still pending".to_owned()
    };
    format!(
        "{}{parts}\n{verdict}. Pending: {}.\n",
        row(&proof.invoice),
        proof.under_way
    )
}

pub(super) fn subscription(subscription: &Subscription) -> String {
    let terms = &subscription.terms;
    let last = subscription.last_invoice.as_deref().unwrap_or("-");
    let next = match subscription.status {
        SubscriptionStatus::Active => format!("  next on {}", subscription.next_period().start),
        SubscriptionStatus::Ending => {
            format!("  until {}", subscription.next_period().start.plus(-1))
        }
        SubscriptionStatus::Ended => String::new(),
    };
    let status = word(&subscription.status);
    let interval = word(&terms.interval);
    let head = format!(
        "{}  {status}  {}  every {interval}  last invoice {last}{next}{}\n",
        terms.id,
        terms.customer,
        reason_suffix(&subscription.fault)
    );
    let pending = subscription
        .pending
        .iter()
        .map(|line| format!("  on the next invoice: {}  {}\n", line.name, line.price));
    [head].into_iter().chain(pending).collect()
}

pub(super) fn bank_line(line: &BankLine) -> String {
    let currency = line
        .currency
        .map(|currency| currency.to_string())
        .unwrap_or_default();
    let payer = line.payer.as_deref().unwrap_or("-");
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
