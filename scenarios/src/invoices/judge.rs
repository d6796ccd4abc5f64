//! Compares the invoices, the ledger, the users' records and the external services once nothing is in flight.

use super::{
    outside::{Outside, Seen},
    user::{self, Notes},
};
use holdfast_host::Host;
use holdfast_invoice::{Document, Kind};
use holdfast_invoices::{
    api::{
        GetInvoice, InvoiceName, InvoiceRequest, List, ListInvoices, Proof, Prove, Resume, Retry,
        Tasks, TasksRequest,
    },
    types::{EventKind, Method, Status, Summary, TaskState, Work},
};
use holdfast_ledger_service::api::{Accounts, AccountsRequest};
use holdfast_node::client::{Client, ClientError};
use holdfast_sim::full::World;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A violated property and a description of the violation.
type Broken = (&'static str, String);

/// The time that the cluster has to finish its tasks after the last fault.
const TIMEOUT: Duration = Duration::from_secs(240);
/// Longer than the scheduler's poll interval and the provider's delay before it repeats an event.
const QUIET: Duration = Duration::from_secs(3);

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

/// The complete state read from the cluster.
#[derive(PartialEq)]
struct Books {
    summaries: Vec<Summary>,
    /// The documents of invoices and credit notes by their ids.
    documents: BTreeMap<String, Document>,
    /// The proofs of invoices by their ids.
    proofs: BTreeMap<String, Proof>,
    /// Debits minus credits, by account.
    balances: BTreeMap<String, i64>,
}

pub(super) async fn judge(
    world: &World,
    host: &Host,
    notes: &[Notes],
    outside: &Outside,
) -> Result<(), Broken> {
    let client = user::client(world, host, Duration::from_secs(60));
    // The first invoice may have been dated by a wrong clock, which makes the correct clock look wrong.
    client
        .ask::<Resume>(&Default::default())
        .await
        .map_err(unanswered)?;
    let books = loop {
        holds(world.now() < world.horizon() + TIMEOUT, "liveness", || {
            "tasks are still pending long after the last fault".to_owned()
        })?;
        host.sleep(QUIET).await;
        if is_idle(&client).await.map_err(unanswered)? {
            let books = read(&client).await.map_err(unanswered)?;
            // A new leader's clock may make a task due at any time.
            if is_idle(&client).await.map_err(unanswered)?
                && summaries(&client).await.map_err(unanswered)? == books.summaries
            {
                break books;
            }
        }
    };
    numbers(&books, notes)?;
    dates(&books)?;
    ledger(&books)?;
    payments(world, &books, notes)?;
    periods(world, &books)?;
    let seen = outside.seen();
    charges(&books, &seen)?;
    messages(world, &books, &seen)
}

/// Returns whether no task is pending. Waiting tasks are retried immediately, as an operator would do.
async fn is_idle(client: &Client) -> Result<bool, ClientError> {
    let mut is_idle = true;
    for state in [
        TaskState::Queued,
        TaskState::Running,
        TaskState::Held,
        TaskState::Waiting,
    ] {
        for one in client
            .ask::<Tasks>(&TasksRequest {
                state: Some(state),
                ..TasksRequest::default()
            })
            .await?
            .items
        {
            is_idle = false;
            if state == TaskState::Waiting && !one.invoice.is_empty() {
                client
                    .ask::<Retry>(&InvoiceName {
                        invoice: one.invoice,
                    })
                    .await?;
            }
        }
    }
    Ok(is_idle)
}

async fn summaries(client: &Client) -> Result<Vec<Summary>, ClientError> {
    let (mut all, mut request) = (
        Vec::new(),
        ListInvoices {
            limit: 25,
            ..ListInvoices::default()
        },
    );
    loop {
        let page = client.ask::<List>(&request).await?;
        all.extend(page.items);
        request.cursor = page.next;
        if request.cursor.is_none() {
            return Ok(all);
        }
    }
}

async fn read(client: &Client) -> Result<Books, ClientError> {
    let (summaries, mut documents, mut proofs) =
        (summaries(client).await?, BTreeMap::new(), BTreeMap::new());
    for it in &summaries {
        let request = InvoiceRequest {
            invoice: it.id.clone(),
            ..InvoiceRequest::default()
        };
        documents.insert(
            it.id.clone(),
            client.ask::<GetInvoice>(&request).await?.document,
        );
        if it.kind == Kind::Invoice {
            proofs.insert(it.id.clone(), client.ask::<Prove>(&request).await?);
        }
    }
    let accounts = client
        .ask::<Accounts>(&AccountsRequest::default())
        .await?
        .accounts
        .into_iter();
    let balances = accounts.map(|one| {
        (
            one.name.unwrap_or_default(),
            one.debits_posted.0 as i64 - one.credits_posted.0 as i64,
        )
    });
    Ok(Books {
        summaries,
        documents,
        proofs,
        balances: balances.collect(),
    })
}

/// Checks that numbers have no gaps or duplicates, and that documents reported as final have not changed.
fn numbers(books: &Books, notes: &[Notes]) -> Result<(), Broken> {
    let mut series: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    for (form, count) in books
        .summaries
        .iter()
        .filter_map(|it| it.number.as_deref()?.rsplit_once('-'))
    {
        series
            .entry(form)
            .or_default()
            .push(count.parse().expect("a counter"));
    }
    for (form, counts) in &mut series {
        counts.sort_unstable();
        holds(
            counts.iter().copied().eq(1..=counts.len() as u32),
            "numbering",
            || format!("the numbers of {form} are not consecutive: {counts:?}"),
        )?;
    }
    for told in notes.iter().flat_map(|notes| notes.issued.values()) {
        let now = books
            .documents
            .get(&told.id)
            .map(|it| (&it.number, it.totals.total));
        holds(now == Some((&told.number, told.total)), "numbering", || {
            format!(
                "{} with total {} changed to {now:?}",
                told.name(),
                told.total
            )
        })?;
    }
    Ok(())
}

/// Checks that no invoice was dated by a badly skewed clock.
fn dates(books: &Books) -> Result<(), Broken> {
    let dates = || books.summaries.iter().map(|it| it.issue_date);
    let (first, last) = (dates().min(), dates().max());
    holds(
        first.map(|first| first.plus(60)) >= last,
        "numbering",
        || format!("invoice dates span too long a period: {first:?} to {last:?}"),
    )
}

/// Returns false for the accounts of other workloads on the same ledger.
fn is_of_invoices(account: &&String) -> bool {
    let is_of_payouts = account.contains("payout") || account.contains("in-transit");
    account.split(':').count() > 2 && !is_of_payouts
}

/// Checks that the ledger's balances follow from the documents and payments, independently of the entries.
fn ledger(books: &Books) -> Result<(), Broken> {
    let mut expected: BTreeMap<String, i64> = BTreeMap::new();
    for it in &books.summaries {
        let mut add = |name: &str, rate: String, amount| {
            *expected
                .entry(format!("{name}:{}{rate}", it.currency))
                .or_default() += amount
        };
        let sign = match it.status {
            Status::Draft | Status::Void => 0,
            Status::Issued => 1,
            _ => -1,
        };
        add(
            "income:sales",
            String::new(),
            sign * books.documents[&it.id].totals.net,
        );
        for one in &books.documents[&it.id].taxes {
            add(
                "liabilities:vat",
                format!(":{}", one.tax.percent),
                sign * one.amount,
            );
        }
        add("assets:receivable", String::new(), it.open);
        add("liabilities:customer-credit", String::new(), -it.overpaid);
        add("expenses:bad-debts", String::new(), it.written_off);
        for payment in books
            .proofs
            .get(&it.id)
            .iter()
            .flat_map(|proof| &proof.payments)
        {
            add(
                &format!("assets:{:?}", payment.method).to_lowercase(),
                String::new(),
                payment.amount,
            );
        }
    }
    for name in expected
        .keys()
        .chain(books.balances.keys().filter(is_of_invoices))
    {
        let [booked, right] =
            [&books.balances, &expected].map(|all| all.get(name).copied().unwrap_or(0));
        holds(booked == right, "books-agree", || {
            format!("{name} has balance {booked}, but the invoices imply {right}")
        })?;
    }
    for proof in books.proofs.values() {
        let (it, credited) = (
            &proof.invoice,
            proof
                .credit_notes
                .iter()
                .map(|note| note.total)
                .sum::<i64>(),
        );
        holds(proof.books_agree, "books-agree", || {
            format!("the proof of {} failed: {:?}", it.name(), proof.faults)
        })?;
        holds(
            credited == it.credited && credited <= it.total.max(0),
            "books-agree",
            || {
                format!(
                    "{} with total {} has credit notes totalling {credited}",
                    it.name(),
                    it.total
                )
            },
        )?;
    }
    Ok(())
}

/// Checks that each manual payment is recorded, and that no transfer is counted twice.
fn payments(world: &World, books: &Books, notes: &[Notes]) -> Result<(), Broken> {
    let of = |invoice: &str| {
        books
            .proofs
            .get(invoice)
            .map_or(&[][..], |proof| &proof.payments)
    };
    for (invoice, id, amount) in notes.iter().flat_map(|notes| &notes.payments) {
        let found: Vec<i64> = of(invoice)
            .iter()
            .filter(|one| one.id == *id)
            .map(|one| one.amount)
            .collect();
        holds(found == [*amount], "exactly-once", || {
            format!("payment {id} of {amount} is recorded as {found:?}")
        })?;
    }
    for (invoice, transferred) in notes.iter().flat_map(|notes| &notes.transferred) {
        let recorded: i64 = of(invoice)
            .iter()
            .filter(|one| one.id.starts_with("bank:"))
            .map(|one| one.amount)
            .sum();
        holds(recorded <= *transferred, "exactly-once", || {
            format!("{transferred} was transferred for {invoice}, but {recorded} is recorded")
        })?;
        if recorded > 0 {
            world.mark("bank-line-matched");
        }
    }
    Ok(())
}

/// Checks that the periods of a subscription have no gaps or overlaps.
fn periods(world: &World, books: &Books) -> Result<(), Broken> {
    let mut last = BTreeMap::new();
    for it in books.summaries.iter().rev() {
        let document = &books.documents[&it.id];
        if document.lines.iter().any(|line| line.period.is_some()) {
            world.mark("proration-billed");
        }
        let is_regular = document.lines.iter().any(|line| line.period.is_none());
        if let (Some(subscription), Some(period), true) =
            (&it.subscription, document.period, is_regular)
            && let Some(before) = last.insert(subscription, period)
        {
            world.mark("subscription-renewed");
            holds(before.end.plus(1) == period.start, "exactly-once", || {
                format!(
                    "{subscription} is billed until {}, but the next period starts on {}",
                    before.end, period.start
                )
            })?;
        }
    }
    Ok(())
}

/// Checks that the provider charged each invoice at most once, and that exactly those charges are recorded.
fn charges(books: &Books, seen: &Seen) -> Result<(), Broken> {
    for (id, proof) in &books.proofs {
        let own = seen.intents.iter().filter(|one| {
            one["status"] == "succeeded"
                && one["metadata"]["holdfast_invoice"] == format!("id:{id}")
        });
        let charged: Vec<_> = own
            .map(|one| {
                (
                    format!("stripe:{}", one["id"].as_str().expect("an id")),
                    one["amount"].as_i64(),
                )
            })
            .collect();
        let recorded = proof
            .payments
            .iter()
            .filter(|one| one.method == Method::Stripe);
        let recorded: Vec<_> = recorded
            .map(|one| (one.id.clone(), Some(one.amount)))
            .collect();
        holds(
            charged.len() <= 1 && charged == recorded,
            "exactly-once",
            || format!("{id} was charged {charged:?}, but its recorded payments are {recorded:?}"),
        )?;
    }
    Ok(())
}

/// Checks that each event reached the webhook in order and with the resulting state, and that each mail marked as sent
/// reached the server.
fn messages(world: &World, books: &Books, seen: &Seen) -> Result<(), Broken> {
    let (mut ids, mut heard) = (BTreeSet::new(), BTreeMap::<String, Vec<u32>>::new());
    for (id, event) in &seen.hooks {
        if !ids.insert(id) {
            world.mark("webhook-repeated");
            continue;
        }
        let it: Summary = serde_json::from_value(event["data"].clone()).expect("an invoice");
        let is_right = match serde_json::from_value(event["type"].clone()).expect("a kind of event")
        {
            EventKind::Finalized => it.status != Status::Draft,
            EventKind::Paid => it.open == 0,
            EventKind::Voided => it.status == Status::Void,
            _ => true,
        };
        holds(is_right, "webhooks", || {
            format!("an event has an outdated state: {event}")
        })?;
        heard.entry(it.id).or_default().push(it.version);
    }
    // Invoices of other workloads may predate the webhook.
    let is_own = |it: &&Summary| it.customer.starts_with("customer-");
    for it in books.summaries.iter().filter(is_own) {
        let heard = heard
            .remove(&it.id)
            .unwrap_or_default()
            .into_iter()
            .enumerate();
        // A late duplicate request may have recreated a deleted draft, which then emits its first event twice.
        let heard: Vec<u32> = heard
            .filter(|(at, version)| *at == 0 || *version != 1)
            .map(|(_, version)| version)
            .collect();
        holds(heard.iter().copied().eq(1..=it.version), "webhooks", || {
            format!(
                "expected {} events for {}, received {heard:?}",
                it.version, it.id
            )
        })?;
    }
    for task in books.proofs.values().flat_map(|proof| &proof.tasks) {
        if let Work::Mail(mail) = &task.work {
            let has_arrived = seen.mail.contains(&task.id);
            let is_owed =
                mail.reminder.is_none() && task.state == TaskState::Done && task.reason.is_none();
            holds(has_arrived || !is_owed, "recall", || {
                format!(
                    "{} is marked as sent, but the mail server did not receive it",
                    task.id
                )
            })?;
            if has_arrived && mail.reminder.is_some() {
                world.mark("reminder-mailed");
            }
        }
    }
    Ok(())
}
