//! Turns the entries of statements and notifications into lines.

use super::iso::refused;
use crate::{
    fact::{Balance, Balances, Fact, Line},
    ids,
};
use holdfast_iso20022::{self as iso, Detail, Entry, Statement};
use std::collections::BTreeMap;

/// The maximum length of a line's text, in characters.
const MAX_TEXT: usize = 500;

/// Returns the booked lines of a message of type `name`, and the balances if it is a statement.
pub(super) fn facts(statements: Vec<Statement>, name: &str) -> Vec<Fact> {
    let is_notification = name != "camt.053";
    let (mut facts, mut seen) = (Vec::new(), BTreeMap::<String, usize>::new());
    for Statement {
        account,
        currency,
        opening,
        closing,
        sequence,
        entries,
        ..
    } in statements
    {
        let last_day = entries.iter().filter_map(|entry| entry.date).max();
        for mut entry in entries.into_iter().filter(|entry| entry.is_booked) {
            // Without a reference, only the opening balance distinguishes a booking from an identical one in another
            // statement of the same day.
            if let Some(opening) = opening
                .as_ref()
                .filter(|_| !is_notification && entry.reference.is_none())
            {
                entry.reference = entry
                    .details
                    .iter()
                    .all(|detail| detail.refs.end_to_end.is_none())
                    .then(|| opening.amount.to_string());
            }
            for mut line in lines(entry, &account)
                .into_iter()
                .filter(|line| line.amount != 0)
            {
                // Identical bookings in one message are distinct, so give them different ids.
                let equal_before = seen
                    .entry(line.id.clone())
                    .and_modify(|count| *count += 1)
                    .or_default();
                if *equal_before > 0 {
                    line.id = ids::hashed(&[&line.id, &equal_before.to_string()]);
                }
                // Prefix the date, so that a statement changes only the end of the index.
                let id = format!("{:04X}{}", line.date.number().max(0), line.id);
                facts.push(Fact::Line(Line {
                    id,
                    is_notification,
                    ..line
                }));
            }
        }
        let day = closing.as_ref().map(|closing| closing.date).or(last_day);
        let balance = |it: iso::Balance| Balance {
            amount: it.amount,
            date: day.unwrap_or(it.date),
            sequence,
        };
        if !is_notification {
            facts.push(Fact::Balances(Balances {
                account,
                currency,
                opening: opening.map(balance),
                closing: closing.map(balance),
            }));
        }
    }
    facts
}

/// Returns one line per transaction of an entry if all have amounts, plus one for the remainder. Otherwise returns the
/// entry as one line.
fn lines(mut entry: Entry, account: &str) -> Vec<Line> {
    let details = std::mem::take(&mut entry.details);
    let amounts: Option<Vec<i64>> = details.iter().map(|detail| detail.amount).collect();
    let Some(amounts) = amounts.filter(|all| all.len() > 1) else {
        return line(&entry, account, entry.money.amount, &details)
            .into_iter()
            .collect();
    };
    let rest = amounts.iter().fold(entry.money.amount, |rest, amount| {
        rest.saturating_sub(*amount)
    });
    let own = details
        .chunks(1)
        .zip(amounts)
        .filter_map(|(detail, amount)| line(&entry, account, amount, detail));
    own.chain(line(&entry, account, rest, &[])).collect()
}

fn line(entry: &Entry, account: &str, amount: i64, details: &[Detail]) -> Option<Line> {
    let only = if let [only] = details {
        Some(only)
    } else {
        None
    };
    let ends: Vec<String> = details
        .iter()
        .filter_map(|detail| detail.refs.end_to_end.clone())
        .collect();
    let refs = [
        Some(&entry.refs),
        details.first().map(|detail| &detail.refs),
    ];
    let texts = [
        only.map_or("", |only| only.text.as_str()),
        entry.text.as_str(),
    ];
    let text: String = texts.join(" ").trim().chars().take(MAX_TEXT).collect();
    let (date, name) = (entry.date?, only.and_then(|only| only.name.clone()));
    // The ids are persisted, so the hash inputs and their order must not change.
    let identity = match only
        .and_then(|only| only.reference.as_ref())
        .or(entry.reference.as_ref())
    {
        Some(reference) => reference.clone(),
        None => format!("{} {text}", name.as_deref().unwrap_or_default()),
    };
    let reason = only.and_then(|only| only.returned.clone());
    Some(Line {
        id: ids::hashed(&[
            account,
            &date.to_string(),
            &amount.to_string(),
            &identity,
            &ends.join(" "),
        ]),
        account: account.to_owned(),
        currency: entry.money.currency,
        is_notification: false,
        is_charge: entry.is_charge,
        returned: reason
            .or((entry.is_return || entry.is_reversal).then(iso::Reason::default))
            .map(refused),
        file: refs
            .into_iter()
            .flatten()
            .find_map(|refs| refs.batch.clone().or(refs.message.clone())),
        other_account: only.and_then(|only| only.account.clone()),
        date,
        amount,
        ends,
        name,
        text,
    })
}
