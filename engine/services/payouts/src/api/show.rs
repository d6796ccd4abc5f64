//! Human-readable formatting of replies.

use super::{CheckReply, CountReply, ImportReply, SendReply};
use holdfast_api::{
    page::Page,
    show::{counted, lines},
};
use holdfast_payouts_state::{
    types::{AttemptView, BankLine, File, FileState, Payout, Reconciliation, word},
    view::plain,
};
use std::fmt::Write;

/// Returns the failure message of the `check` command, if the reply reports problems.
pub(super) fn check_failure(reply: &CheckReply) -> Option<String> {
    (!reply.warnings.is_empty()).then(|| "payouts need operator attention".to_owned())
}

/// Returns the failure message of a bulk command, if any payouts were rejected.
pub(super) fn count_failure(CountReply { rejected, .. }: &CountReply) -> Option<String> {
    (*rejected > 0).then(|| {
        format!(
            "{rejected} rejected as too late or not allowed: `engine payouts list --list` shows them"
        )
    })
}

/// Returns the failure message of the `reconcile` command, if a balance differs.
pub(super) fn reconciliation_failure(page: &Page<Reconciliation>) -> Option<String> {
    let differing = page
        .items
        .iter()
        .find(|reconciliation| reconciliation.bank.is_some() && !reconciliation.agrees)?;
    Some(format!(
        "the ledger balance of `{}` differs from the bank statement: run `engine payouts check` for possible causes",
        differing.account
    ))
}

/// Formats a payout as one line that begins with its id.
pub(super) fn row(payout: &Payout) -> String {
    let amount = format!("{} {}", payout.amount, payout.currency);
    let attempt = payout.attempts.last();
    let reason = attempt
        .and_then(|attempt| attempt.reason.as_ref())
        .map(|reason| format!("  ({})", plain(&reason.to_string())));
    let rail = attempt.map_or("", |attempt| &attempt.rail);
    let name = payout.payee.name.as_deref().unwrap_or_default();
    format!(
        "{}  {:17}  {amount:>16}  {rail}  {}{}\n",
        payout.id,
        payout.status,
        plain(name),
        reason.unwrap_or_default()
    )
}

fn attempt(attempt: &AttemptView) -> String {
    let mut text = format!(
        "{} on {}: {}",
        attempt.end_to_end, attempt.rail, attempt.status
    );
    let parts = [
        (attempt.approvals_missing > 0)
            .then(|| format!("approvals missing: {}", attempt.approvals_missing)),
        attempt
            .departs
            .as_ref()
            .map(|time| format!("leaves {time}")),
        (!attempt.status.is_unpaid()).then(|| format!("arrives {}", attempt.arrives)),
        attempt.file.as_ref().map(|file| format!("file {file}")),
        attempt
            .fee
            .0
            .contains(|digit| ('1'..='9').contains(&digit))
            .then(|| format!("fee {}", attempt.fee)),
        attempt
            .recall
            .map(|state| format!("recall {}", word(&state))),
        attempt
            .reason
            .as_ref()
            .map(|reason| plain(&reason.to_string())),
    ];
    parts
        .into_iter()
        .flatten()
        .for_each(|part| text += &format!(", {part}"));
    text
}

pub(super) fn payout(payout: &Payout) -> String {
    let mut members = vec![
        ("id", payout.id.clone()),
        ("status", payout.status.to_string()),
        ("amount", format!("{} {}", payout.amount, payout.currency)),
        (
            "to",
            plain(&format!(
                "{}, {}",
                payout.payee.name.as_deref().unwrap_or_default(),
                payout.payee.key()
            )),
        ),
    ];
    members.extend(
        payout
            .reference
            .as_ref()
            .map(|text| ("reference", plain(text))),
    );
    members.push(("source", payout.source.clone()));
    members.extend(
        payout
            .attempts
            .iter()
            .map(|view| ("attempt", attempt(view))),
    );
    lines(&members)
}

pub(super) fn file(file: &File) -> String {
    let state = word(&file.state);
    let name = file.name.as_deref().unwrap_or("-");
    format!(
        "{}  {state:11}  {}  {}  {} {}  {name}\n",
        file.id,
        file.rail,
        counted(file.payouts, "payout"),
        file.total,
        file.currency
    )
}

pub(super) fn sent(reply: &SendReply) -> String {
    let mut text: String = reply.files.iter().map(file).collect();
    text += &match reply.sent {
        0 => "no approved payouts are due today\n".to_owned(),
        1 => "1 payout was batched for sending\n".to_owned(),
        sent => format!("{sent} payouts were batched for sending\n"),
    };
    if reply.put_off > 0 {
        text += &format!(
            "{} deferred to the next banking day by a daily limit\n",
            reply.put_off
        );
    }
    if reply
        .files
        .iter()
        .any(|file| file.state == FileState::Written)
    {
        text += "if no member has an outbox, run `engine payouts take ID` to download a file for the bank\n";
    }
    text
}

pub(super) fn count(reply: &CountReply, done: &str) -> String {
    format!("{} {done}\n", reply.done)
}

pub(super) fn warnings(reply: &CheckReply) -> String {
    match &reply.warnings[..] {
        [] => "nothing is stuck\n".to_owned(),
        all => all.iter().map(|warning| plain(warning) + "\n").collect(),
    }
}

pub(super) fn line(line: &BankLine) -> String {
    let description = plain(&format!(
        "{} {}",
        line.name.as_deref().unwrap_or_default(),
        line.text
    ));
    let mut text = format!(
        "{}  {}  {}  {} {}  {}  ({})\n",
        line.id,
        line.account,
        line.date,
        line.amount,
        line.currency,
        description.trim(),
        line.reason
    );
    for candidate in &line.candidates {
        writeln!(
            text,
            "    candidate {}, {}: {}",
            candidate.id,
            candidate.amount,
            candidate.agrees.join(", ")
        )
        .expect("a string takes what is written");
    }
    text
}

pub(super) fn reconciliation(reconciliation: &Reconciliation) -> String {
    let bank = match (&reconciliation.bank, reconciliation.date) {
        (Some(bank), Some(date)) => format!(
            "{bank} on {date}: the books {}",
            if reconciliation.agrees {
                "agree"
            } else {
                "differ"
            }
        ),
        _ => "no statement yet".to_owned(),
    };
    let account = format!("{} ({})", reconciliation.account, reconciliation.currency);
    lines(&[
        ("account", account),
        ("books", reconciliation.books.to_string()),
        ("bank", bank),
        ("in transit", reconciliation.in_transit.to_string()),
        ("suspense", reconciliation.suspense.to_string()),
    ])
}

impl ImportReply {
    /// Formats the result as human-readable text.
    pub fn text(&self) -> String {
        let mut all = vec![format!(
            "list {}: {} {}",
            self.list,
            counted(self.new, "payout"),
            if self.is_dry_run {
                "would be created"
            } else {
                "created"
            }
        )];
        for departure in &self.departures {
            all.push(format!(
                "  {} on {}, {} {}: sent {}, arriving {}",
                departure.payouts,
                departure.rail,
                departure.total,
                departure.currency,
                departure.departs,
                departure.arrives
            ));
        }
        let notes = [
            (self.awaiting_approval > 0).then(|| format!("{} need approval: run `engine payouts approve-list {}`, or `approve` for the suspected duplicates that `check` lists", self.awaiting_approval, self.list)),
            (self.known > 0).then(|| {
                let remedy = if self.known_by_id > 0 { "give the rows new ids" } else { "give the run a new --name" };
                format!("{} rows were already imported and are NOT paid again. To pay them again, {remedy}", self.known)
            }),
            (self.known_unpaid > 0).then(|| format!("{} of those were cancelled, failed or were returned, so they have NOT BEEN PAID: `retry` them", self.known_unpaid)),
            (!self.ignored.is_empty()).then(|| format!("ignored columns: {}", plain(&self.ignored.join(", ")))),
        ];
        all.into_iter()
            .chain(notes.into_iter().flatten())
            .map(|line| line + "\n")
            .collect()
    }
}
