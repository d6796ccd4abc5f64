//! The checker: acts as an operator that responds only to alarms, then compares the payouts, the ledger, the bank and
//! the webhook.

use super::{
    Shared, USERS,
    bank::{Bank, PARTIAL_RETURN, State},
    user::{self, FEE, ask},
};
use holdfast_host::Host;
use holdfast_ledger_service::api::{Accounts as LedgerAccounts, Reservations};
use holdfast_money::Currency;
use holdfast_node::{
    client::{Client, ClientError},
    http::{ProblemKind, Typed, page::Page},
};
use holdfast_payouts::{
    api::*,
    types::{Event, Format, Payout, Status},
};
use holdfast_sim::full::World;
use serde_json::json;
use std::{collections::BTreeMap, time::Duration};

/// A violated property and a description of the violation.
type Broken = (&'static str, String);

/// The time allowed for the cluster and the bank to finish after the last fault.
const TIMEOUT: Duration = Duration::from_secs(240);
const PAUSE: Duration = Duration::from_secs(2);

fn unanswered(error: ClientError) -> Broken {
    (
        "liveness",
        format!("no response long after the last fault: {error}"),
    )
}

fn holds(
    is_true: bool,
    property: &'static str,
    message: impl FnOnce() -> String,
) -> Result<(), Broken> {
    is_true.then_some(()).ok_or_else(|| (property, message()))
}

/// Reads all pages of a list.
async fn all<T: Typed<Reply = Page<I>>, I>(client: &Client) -> Result<Vec<I>, ClientError> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let page = ask::<T>(client, json!({"cursor": cursor, "limit": 50})).await?;
        all.extend(page.items);
        cursor = page.next;
        if cursor.is_none() {
            return Ok(all);
        }
    }
}

pub(super) async fn judge(world: &World, host: &Host, bank: &Shared) -> Result<(), Broken> {
    let (client, mut calm, mut waiting) = (
        user::client(world, host, USERS, Duration::from_secs(60)),
        0,
        String::new(),
    );
    // Require two idle polls in a row, because a poll is several requests and not atomic.
    while calm < 2 {
        holds(world.now() < world.horizon() + TIMEOUT, "liveness", || {
            format!("long after the last fault: {waiting}")
        })?;
        host.sleep(PAUSE).await;
        waiting = operate(world, &client, bank).await.map_err(unanswered)?;
        calm = if waiting.is_empty() { calm + 1 } else { 0 };
        for finding in all::<Findings, _>(&client).await.map_err(unanswered)? {
            holds(
                [
                    "twice (DU01",
                    "leaves late",
                    "also rejects it (TM01",
                    "comes back, so it counts as paid",
                ]
                .iter()
                .any(|words| finding.text.contains(words)),
                "no-surprise",
                || finding.text.clone(),
            )?;
            ask::<Dismiss>(&client, json!({"finding": finding.id.to_string()}))
                .await
                .map_err(unanswered)?;
        }
    }
    let mut payouts = Vec::new();
    for brief in all::<List, _>(&client).await.map_err(unanswered)? {
        payouts.push(
            ask::<GetPayout>(&client, json!({"payout": brief.id}))
                .await
                .map_err(unanswered)?,
        );
    }
    compare(world, &bank.lock(), &payouts)?;
    books(&client, bank, &payouts).await?;
    let events = all::<Events, _>(&client).await.map_err(unanswered)?;
    while !is_told(&bank.lock(), &events)? {
        holds(world.now() < world.horizon() + TIMEOUT, "webhooks", || {
            "the webhook has not received all events".to_owned()
        })?;
        host.sleep(PAUSE).await;
    }
    Ok(())
}

/// Performs the actions that the alarms request. Returns a description of any pending work.
async fn operate(world: &World, client: &Client, bank: &Shared) -> Result<String, ClientError> {
    let is_bank_done = bank.lock().is_done();
    let warnings = ask::<Check>(client, json!({})).await?.troubles.join("\n");
    if warnings.contains("payouts are paused") {
        ask::<Resume>(client, json!({})).await?;
    }
    let mut open = all::<List, _>(client).await?;
    for it in &open {
        let name = &it.attempts[0].end_to_end;
        if warnings.contains(&format!("resolve {name} settled")) {
            ask::<Resolve>(client, json!({"payout": name, "outcome": "settled"})).await?;
        } else if warnings.contains(&format!("{name} is held, and its file")) {
            ask::<Approve>(client, json!({"payout": name})).await?;
        }
    }
    open.retain(|it| it.status < Status::Settled);
    for it in &open {
        let is_lost = bank
            .lock()
            .transfers
            .iter()
            .any(|own| own.reference == it.attempts[0].end_to_end && own.state == State::Lost);
        if it.status == Status::AwaitingApproval && warnings.contains("awaits an approval") {
            bank.lock()
                .ordered
                .entry(it.id.clone())
                .or_default()
                .is_unwanted = true;
            ask::<Cancel>(client, json!({"payout": it.id})).await?;
        } else if is_lost && is_bank_done && warnings.contains("was to settle or reject") {
            world.mark("lost-payout-alarmed");
            ask::<Resolve>(client, json!({"payout": it.id, "outcome": "failed"})).await?;
        }
    }
    if let Some(first) = open.first() {
        return Ok(format!(
            "{} is {}. Alarms: {warnings}",
            first.id, first.status
        ));
    }
    if !is_bank_done || !bank.lock().is_done() {
        return Ok(format!(
            "the bank has not finished processing. Alarms: {warnings}"
        ));
    }
    let lines = all::<Unmatched, _>(client).await?;
    for line in &lines {
        assign(world, client, &line.id, &line.text, line.currency).await?;
    }
    Ok(lines
        .first()
        .map_or(warnings, |line| format!("{line:?} is unmatched")))
}

/// Assigns the lines that cannot be matched unambiguously: interest, partial returns, and ACH files that were late or
/// have equal sums.
async fn assign(
    world: &World,
    client: &Client,
    line: &str,
    text: &str,
    currency: Currency,
) -> Result<(), ClientError> {
    let mut requests =
        vec![json!({"line": line, "ledger_account": format!("income:interest:{currency}")})];
    if text.ends_with(PARTIAL_RETURN) {
        requests[0]["ledger_account"] = format!("liabilities:payouts:{currency}").into();
    } else if text != "INTEREST" {
        let files = all::<Files, _>(client)
            .await?
            .into_iter()
            .filter(|file| file.format == Format::Nacha && text == "ACH SETTLEMENT");
        requests = files
            .map(|file| json!({"line": line, "to": [file.id]}))
            .collect();
    }
    for request in requests {
        match ask::<Assign>(client, request).await {
            Err(error) if error.problem_kind() == Some(ProblemKind::WrongStatus) => {}
            other => return other.map(|()| world.mark("line-assigned")),
        }
    }
    Ok(())
}

/// Checks that each attempt's outcome matches the bank's, and that no payout is unpaid without a reason.
fn compare(world: &World, bank: &Bank, payouts: &[Payout]) -> Result<(), Broken> {
    for (id, _) in bank
        .ordered
        .iter()
        .filter(|(_, ordered)| ordered.is_acknowledged)
    {
        holds(payouts.iter().any(|it| it.id == *id), "durability", || {
            format!("{id} was acknowledged but is lost")
        })?;
    }
    for it in payouts {
        let (ordered, mut last) = (&bank.ordered[&it.id], None);
        for attempt in &it.attempts {
            let is_it = |reference: &str| {
                reference == attempt.end_to_end
                    || attempt.trace.as_deref() == reference.get(8..) && attempt.trace.is_some()
            };
            last = bank
                .transfers
                .iter()
                .find(|own| own.payout == it.id && is_it(&own.reference))
                .map(|own| own.state);
            let is_right = match (last, attempt.status) {
                (Some(State::Paid(_)), Status::Settled)
                | (Some(State::Returned), Status::Returned) => true,
                (Some(State::Rejected(_) | State::Lost), Status::Failed)
                | (Some(State::Rejected("CNOR")), Status::Rerouted) => true,
                (None, status) => {
                    status == Status::Cancelled && ordered.is_unwanted
                        || status == Status::Failed && ordered.is_unfunded
                }
                _ => false,
            };
            holds(is_right, "as-the-bank-says", || {
                format!(
                    "{} is {}, but the bank has {last:?}",
                    attempt.end_to_end, attempt.status
                )
            })?;
            if attempt.status == Status::Rerouted {
                world.mark("rerouted");
            }
        }
        let could_go_on =
            last == Some(State::Rejected("CNOR")) && !ordered.has_rail && !ordered.is_unwanted;
        holds(!could_go_on, "paid-where-possible", || {
            format!("{} failed although another rail could have paid it", it.id)
        })?;
        if it.status == Status::Settled && it.attempts.len() > 1 {
            world.mark("paid-at-second-attempt");
        }
    }
    Ok(())
}

/// Checks every account of the ledger against the bank.
async fn books(client: &Client, bank: &Shared, payouts: &[Payout]) -> Result<(), Broken> {
    ask::<Reconcile>(client, json!({}))
        .await
        .map_err(unanswered)?;
    let reserved = ask::<Reservations>(client, json!({}))
        .await
        .map_err(unanswered)?
        .reservations;
    holds(reserved.is_empty(), "books-agree", || {
        format!(
            "{} reservations are open, but no payout is open",
            reserved.len()
        )
    })?;
    let accounts = ask::<LedgerAccounts>(client, json!({}))
        .await
        .map_err(unanswered)?
        .accounts;
    let balances: BTreeMap<String, i64> = accounts
        .into_iter()
        .filter_map(|it| {
            Some((
                it.name?,
                it.debits_posted.0 as i64 - it.credits_posted.0 as i64,
            ))
        })
        .collect();
    let bank = bank.lock();
    for (id, account) in ["eur", "usd"].into_iter().zip(&bank.accounts) {
        let own = || {
            bank.transfers
                .iter()
                .filter(|it| it.ach.is_some() == (id == "usd"))
        };
        let paid: i64 = own()
            .filter(|it| matches!(it.state, State::Paid(_)))
            .map(|it| it.amount - it.returned_part)
            .sum();
        let fees = FEE
            * own()
                .filter(|it| it.is_instant && matches!(it.state, State::Paid(_) | State::Returned))
                .count() as i64;
        let has_statement = own().any(|it| matches!(it.state, State::Paid(_) | State::Returned));
        let expected = [
            (
                format!("assets:bank:{id}"),
                if has_statement { account.balance } else { 0 },
            ),
            (format!("assets:in-transit:{id}"), 0),
            (format!("assets:suspense:{id}"), 0),
            (
                format!("liabilities:payouts:{}", account.currency),
                paid + fees,
            ),
            (format!("income:payout-fees:{}", account.currency), -fees),
        ];
        for (name, amount) in expected {
            let found = balances.get(&name).copied().unwrap_or(0);
            holds(found == amount, "books-agree", || {
                format!(
                    "{name} has balance {found} after {} payouts, but the bank's records imply {amount}",
                    payouts.len()
                )
            })?;
        }
    }
    Ok(())
}

/// Checks that the webhook received each payout's events in order. Returns whether it has received all events.
fn is_told(bank: &Bank, events: &[Event]) -> Result<bool, Broken> {
    let (mut seen, mut last) = (BTreeMap::new(), BTreeMap::new());
    for hook in &bank.hooks {
        let event: Event = serde_json::from_value(hook["data"].clone()).expect("an event");
        if seen.insert(event.sequence, event.status).is_none() {
            let before = last.insert(event.payout.clone(), event.sequence);
            holds(before < Some(event.sequence), "webhooks", || {
                format!("the webhook received {event:?} after a later event")
            })?;
        }
    }
    Ok(events
        .iter()
        .all(|event| seen.get(&event.sequence) == Some(&event.status)))
}
