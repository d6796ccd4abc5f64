//! Operations that book, read and reverse transactions: atomic groups of postings with a description.

use super::{
    AccountName, Number, READ_ERRORS, READS, WRITE_ERRORS, WRITES,
    account_name::Ids,
    accounts::unknown,
    booking::{
        self, MAX_PARTS, Side, Words, date, moves, number_of, parts, shown, sum, transaction_of,
        transfer_problem,
    },
    day, first_code,
    money::{self, Amount},
    read, read_as, tables,
    transfers::event_of,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, operations,
    table::{Operation, Reply},
};
use holdfast_host::Execution;
use holdfast_ledger::{Event, History, Ledger, Transfer, TransferStatus};
use holdfast_ledger_state::{DAY, Description, described};
use holdfast_planted::planted;
use holdfast_units::time::Exact;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

/// Maximum length of a transaction id or a note key, in bytes.
const MAX_ID: usize = 200;
/// Maximum combined size of a description and its notes, in bytes.
const MAX_WORDS: usize = 16 << 10;
/// Maximum number of attempts to reverse a transaction.
const MAX_REVERSALS: u32 = 100;

/// A transaction to book, with its amounts in minor units.
#[derive(Clone, Debug)]
pub struct BookRequest {
    /// The transaction id: any unique string, such as an invoice number. A transaction that is resent with the same id
    /// is booked only once.
    pub id: String,
    /// The accounts to debit, each with its amount.
    pub debit: BTreeMap<String, Number>,
    /// The accounts to credit, each with its amount. Total credits must equal total debits.
    pub credit: BTreeMap<String, Number>,
    /// The description.
    pub description: String,
    /// The accounting date, such as 2027-01-31. Defaults to the date of booking.
    pub date: Option<String>,
    /// Key-value metadata, such as a customer or an order.
    pub notes: BTreeMap<String, String>,
    /// A client-defined reason code.
    pub code: u16,
}

/// A transaction to book. An amount is an integer in minor units, or a decimal such as "119.00" or "119 EUR".
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "BookRequest")]
pub struct BookAmountsRequest {
    /// The transaction id: any unique string, such as an invoice number. A transaction that is resent with the same id
    /// is booked only once.
    pub id: String,
    /// The accounts to debit, each with its amount.
    pub debit: BTreeMap<String, Amount>,
    /// The accounts to credit, each with its amount. Total credits must equal total debits.
    pub credit: BTreeMap<String, Amount>,
    /// The description.
    #[serde(default)]
    pub description: String,
    /// The accounting date, such as 2027-01-31. Defaults to the date of booking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<String>,
    /// Key-value metadata, such as a customer or an order.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, String>,
    /// A client-defined reason code.
    #[serde(default = "first_code")]
    pub code: u16,
}

impl BookAmountsRequest {
    /// Converts the amounts to minor units. Rejects a mix of integers and decimals, where 19 probably means 19.00.
    fn in_minor_units(self, ids: &Ids) -> Result<BookRequest, Problem> {
        let mut amounts = self.debit.values().chain(self.credit.values());
        let has_decimals = amounts.any(|amount| matches!(amount, Amount::Major(_)));
        let convert = |side: &str, amounts: BTreeMap<String, Amount>| {
            let posting = |(name, amount): (String, Amount)| {
                let invalid =
                    |reason: &str| Problem::bad_request(format!("`{side}`, `{name}`: {reason}"));
                let minor = match amount {
                    Amount::Minor(_) if has_decimals => {
                        return Err(invalid(
                            "other amounts are decimals, so this one needs a decimal point or a currency",
                        ));
                    }
                    Amount::Minor(minor) => minor,
                    Amount::Major(_) => {
                        let account = AccountName::parse(&name).map_err(invalid)?;
                        let ledger = ids
                            .ledger(ids.get(&account))
                            .ok_or_else(|| unknown(&account))?;
                        amount
                            .minor(ledger)
                            .map_err(|error| invalid(&error.to_string()))?
                    }
                };
                Ok((name, minor))
            };
            amounts
                .into_iter()
                .map(posting)
                .collect::<Result<_, Problem>>()
        };
        Ok(BookRequest {
            debit: convert("debit", self.debit)?,
            credit: convert("credit", self.credit)?,
            id: self.id,
            description: self.description,
            date: self.date,
            notes: self.notes,
            code: self.code,
        })
    }
}

impl BookRequest {
    fn description(&self) -> Result<Description, Problem> {
        let id = self.id.trim();
        let words = self
            .notes
            .iter()
            .map(|(name, text)| name.len() + text.len());
        let fault = match () {
            () if id.is_empty() || id != self.id || id.len() > MAX_ID => {
                format!("`id` must be 1 to {MAX_ID} bytes, without leading or trailing spaces")
            }
            () if id.contains(char::is_control) => "`id` must be one line of text".to_owned(),
            () if is_own(id) => {
                "ids that end in /reversal or /end, optionally followed by a number, are reserved for the ledger"
                    .to_owned()
            }
            () if self
                .notes
                .keys()
                .any(|name| name.is_empty() || name.len() > MAX_ID) =>
            {
                format!("keys in `notes` must be 1 to {MAX_ID} bytes")
            }
            () if self.description.len() + words.sum::<usize>() > MAX_WORDS => {
                format!("`description` and `notes` must total at most {MAX_WORDS} bytes")
            }
            () => {
                return Ok(Description {
                    id: number_of(id),
                    name: id.to_owned(),
                    day: day("date", self.date.as_deref())?,
                    text: self.description.clone(),
                    notes: self.notes.clone(),
                    ends_period: false,
                });
            }
        };
        Err(Problem::bad_request(fault))
    }

    /// Returns the accounts whose names are valid.
    pub(super) fn accounts(&self) -> impl Iterator<Item = AccountName> {
        let names = self.debit.keys().chain(self.credit.keys());
        let names = names.take(MAX_PARTS);
        names.filter_map(|name| AccountName::parse(name).ok())
    }

    /// Validates the request, and returns its description and its transfers. `ids` must have its accounts.
    pub(super) fn prepare(&self, ids: &Ids) -> Result<(Description, Vec<Transfer>), Problem> {
        let description = self.description()?;
        let [debits, credits] = self.sides(ids)?;
        let transfers = booking::transfers(description.id, self.code, &debits, &credits);
        let transfers =
            transfers.ok_or_else(|| Problem::bad_request(self.imbalance(&debits, &credits)))?;
        Ok((description, transfers))
    }

    /// Builds the error message for postings that do not balance.
    fn imbalance(&self, debits: &[Side], credits: &[Side]) -> String {
        let debit = sum(debits);
        let credit = sum(credits);
        if debit == credit {
            return self.across_ledgers(debits.iter().chain(credits));
        }
        format!("debits ({debit}) and credits ({credit}) must be equal")
    }

    /// Returns the debits and the credits.
    fn sides(&self, ids: &Ids) -> Result<[Vec<Side>; 2], Problem> {
        let mut names = Vec::new();
        for (side, amounts) in [("debit", &self.debit), ("credit", &self.credit)] {
            if amounts.is_empty() {
                return Err(Problem::bad_request(format!(
                    "`{side}` must list at least one account"
                )));
            }
            for (name, amount) in amounts {
                let invalid =
                    |reason: &str| Problem::bad_request(format!("`{side}`, `{name}`: {reason}"));
                if amount.is_zero() {
                    return Err(invalid("the amount must be greater than 0"));
                }
                names.push((AccountName::parse(name).map_err(invalid)?, amount.0));
            }
        }
        if names.len() > MAX_PARTS {
            let reason = format!(
                "a transaction can have at most {MAX_PARTS} postings, got {}",
                names.len()
            );
            return Err(Problem::bad_request(reason));
        }
        let mut seen = BTreeSet::new();
        let mut sides = Vec::new();
        for (name, amount) in &names {
            let id = ids.get(name);
            // Reject before writing anything, so that the id can be reused once the account is open.
            let ledger = ids.ledger(id).ok_or_else(|| unknown(name))?;
            if !seen.insert(id) {
                let reason = format!("account `{name}` is listed twice");
                return Err(Problem::bad_request(reason));
            }
            sides.push(Side {
                account: id,
                ledger,
                amount: *amount,
            });
        }
        let credits = sides.split_off(self.debit.len());
        Ok([sides, credits])
    }

    /// Builds the error message for a transaction that spans ledgers, naming one account in each.
    fn across_ledgers<'a>(&self, sides: impl Iterator<Item = &'a Side>) -> String {
        let mut seen = BTreeSet::new();
        let names = self.debit.keys().chain(self.credit.keys());
        let firsts = names
            .zip(sides)
            .filter(|(_, side)| seen.insert(side.ledger));
        let locations = firsts.map(|(name, side)| format!("`{name}` is in ledger {}", side.ledger));
        let locations = Vec::from_iter(locations.take(4)).join(", ");
        format!("in each ledger, debits and credits must be equal: {locations}")
    }
}

/// A booked transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TransactionReply {
    /// The transaction id. For a standalone transfer, the transfer id.
    pub id: String,
    /// The accounting date.
    #[schemars(extend("format" = "date"))]
    pub date: String,
    /// The description.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Key-value metadata.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, String>,
    /// The debits, then the credits.
    pub postings: Vec<PostingReply>,
    /// The time at which the transaction was booked.
    #[schemars(extend("format" = "date-time"))]
    pub booked_at: String,
    /// Whether this is a closing entry, which zeroes the income and expense accounts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_period: bool,
    /// The transaction that reversed this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reversed_by: Option<String>,
}

/// A posting to one account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PostingReply {
    /// The account name or number.
    pub account: String,
    /// The account's ledger.
    pub ledger: u32,
    /// The amount, for a debit.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub debit: Number,
    /// The amount, for a credit.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub credit: Number,
    /// The account balance immediately after the transaction: credits minus debits, or debits minus credits for an
    /// asset or expense account.
    pub balance: String,
}

impl TransactionReply {
    /// Builds the reply from the events of one transaction.
    pub(super) fn of(events: &[Event], words: &Words) -> TransactionReply {
        let first = events.first().expect("a transaction has transfers");
        let debits = postings(events, words, |event| event.transfer.debit_account_id);
        let credits = postings(events, words, |event| event.transfer.credit_account_id);
        let debits = debits.map(|(posting, debit)| PostingReply { debit, ..posting });
        let credits = credits.map(|(posting, credit)| PostingReply { credit, ..posting });
        let details = words.transaction(&first.transfer);
        let described_day = words
            .description(&first.transfer)
            .and_then(|description| description.day);
        TransactionReply {
            id: details.map_or_else(
                || first.transfer.id.to_string(),
                |details| details.name.clone(),
            ),
            date: date(described_day.unwrap_or((first.timestamp / DAY) as u32)),
            description: words
                .description(&first.transfer)
                .map(|details| details.text.clone())
                .unwrap_or_default(),
            notes: details
                .map(|details| details.notes.clone())
                .unwrap_or_default(),
            postings: debits.chain(credits).collect(),
            booked_at: Exact(first.timestamp).to_string(),
            ends_period: details.is_some_and(|details| details.ends_period),
            reversed_by: None,
        }
    }

    /// Formats the transaction as a human-readable journal entry.
    pub(super) fn text(&self) -> String {
        let head = format!("{} ({}) {}", self.date, self.id, self.description);
        let mut text = format!("{}\n", head.trim_end());
        for (name, note) in &self.notes {
            writeln!(text, "    ; {name}: {note}").expect("a string takes what is written");
        }
        let names = self
            .postings
            .iter()
            .map(|posting| posting.account.chars().count());
        let width = names.max().unwrap_or(0);
        for posting in &self.postings {
            let (side, amount) = if posting.credit.is_zero() {
                ("debit", posting.debit)
            } else {
                ("credit", posting.credit)
            };
            let currency = money::currency(posting.ledger);
            let amount = money::format(currency, amount);
            let account = &posting.account;
            let balance = money::format(currency, &posting.balance);
            writeln!(
                text,
                "    {account:width$}  {side:6} {amount:>12}  balance {balance}"
            )
            .expect("a string takes what is written");
        }
        if let Some(by) = &self.reversed_by {
            writeln!(text, "    reversed by {by}").expect("a string takes what is written");
        }
        text
    }
}

/// Sums the events by account on one side, in order of each account's first event.
fn postings(
    events: &[Event],
    words: &Words,
    side: impl Fn(&Event) -> u128,
) -> impl Iterator<Item = (PostingReply, Number)> {
    let mut sums: Vec<(u128, Number, &Event)> = Vec::new();
    for event in events {
        let account = side(event);
        match sums.iter_mut().rfind(|(known, ..)| *known == account) {
            Some((_, sum, last)) => {
                sum.0 += event.transfer.amount;
                *last = event;
            }
            None => sums.push((account, Number(event.transfer.amount), event)),
        }
    }
    sums.into_iter().map(|(account, sum, last)| {
        let posting = PostingReply {
            account: shown(&words.accounts, account),
            ledger: last.transfer.ledger,
            debit: Number(0),
            credit: Number(0),
            balance: words.balance(last, account),
        };
        (posting, sum)
    })
}

/// Returns whether `id` is reserved for reversals and closing entries.
fn is_own(id: &str) -> bool {
    let mut parts = id.rsplit('/').peekable();
    parts.next_if(|last| last.parse::<u32>().is_ok());
    let is_last = matches!(parts.next(), Some("reversal" | "end"));
    is_last && parts.next().is_some()
}

/// Returns the events of the transaction or standalone transfer with this id.
fn find<H: History>(ledger: &Ledger<H>, id: &str) -> Vec<Event> {
    let parts = parts(ledger, number_of(id));
    if !parts.is_empty() {
        return parts;
    }
    let transfer = id.parse().ok().and_then(|id| event_of(ledger, id));
    let is_standalone = |event: &Event| moves(event) && transaction_of(&event.transfer).is_none();
    transfer.filter(is_standalone).into_iter().collect()
}

/// Returns the id for an attempt to reverse a transaction.
fn reversal(id: &str, attempt: u32) -> String {
    match attempt {
        1 => format!("{id}/reversal"),
        attempt => format!("{id}/reversal/{attempt}"),
    }
}

/// Reads a transaction with its events, and whether it was reversed.
async fn transaction(
    context: &RequestContext<'_>,
    id: &str,
    consistency: Consistency,
) -> Result<(TransactionReply, Vec<Event>), Problem> {
    let name = id.to_owned();
    let requested = id.to_owned();
    let tried = tables(context, consistency, move |reader| {
        let mut tried = Vec::new();
        for attempt in 1..=MAX_REVERSALS {
            let id = reversal(&name, attempt);
            if described(reader, [number_of(&id)])?.is_empty() {
                break;
            }
            tried.push(id);
        }
        Ok(tried)
    });
    let mut tried = tried.await?.into_iter();
    let found = read(context, consistency, move |ledger| {
        let reversed = tried.find(|id| !parts(ledger, number_of(id)).is_empty());
        (find(ledger, &requested), reversed)
    });
    let (events, reversed_by) = found.await?;
    if events.is_empty() {
        return Err(Problem::new(
            P::NotFound,
            format!("transaction `{id}` not found"),
        ));
    }
    let words = Words::of(context, consistency, &events).await?;
    let reply = TransactionReply {
        reversed_by,
        ..TransactionReply::of(&events, &words)
    };
    Ok((reply, events))
}

operations! {
    /// Books a transaction.
    Book: BookAmountsRequest => TransactionReply, at "/v1/ledger/transactions/{id}", by book,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerBook",
            WRITES,
            "Atomically book a transaction with any number of postings",
            Reply::json::<TransactionReply>("The new or existing transaction."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The transaction.")
        .verb("book", &[("notes", "note")]),
        show: |reply| reply.text();

    /// Reads a transaction.
    GetTransaction: TransactionRequest => TransactionReply, at Book::PATH, by get_transaction,
        Operation::read::<Self>(
            "ledgerTransaction",
            READS,
            "Show a transaction",
            "The transaction.",
        )
        .with_errors(READ_ERRORS)
        .verb("transaction", &[]),
        show: |reply| reply.text();

    /// Books the reversal of a transaction. Idempotent.
    Reverse: ReverseRequest => TransactionReply, at "/v1/ledger/transactions/{id}/reversal", by reverse,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerReverse",
            WRITES,
            "Reverse a transaction; it can be reversed only once",
            Reply::json::<TransactionReply>("The new or existing reversal."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .verb("reverse", &[]),
        show: |reply| reply.text();
}

async fn book(
    context: RequestContext<'_>,
    request: BookAmountsRequest,
) -> HandlerResult<TransactionReply> {
    let names = request
        .debit
        .keys()
        .chain(request.credit.keys())
        .take(MAX_PARTS);
    let accounts = Vec::from_iter(names.filter_map(|name| AccountName::parse(name).ok()));
    let ids = Ids::resolve(&context, accounts.iter()).await?;
    book_resolved(context, request.in_minor_units(&ids)?, &ids).await
}

async fn book_resolved(
    context: RequestContext<'_>,
    request: BookRequest,
    ids: &Ids,
) -> HandlerResult<TransactionReply> {
    let (description, transfers) = request.prepare(ids)?;
    let number = description.id;
    let execution = Execution::for_lookups(transfers.len());
    let is_new = match booking::book(&context, description, transfers).await? {
        Ok(is_new) => is_new,
        Err(cause) => {
            return Err(transfer_problem(&context, &format!("`{}`", request.id), &cause).await);
        }
    };
    if is_new {
        // It had no reversal when it was booked.
        let events = read_as(&context, execution, Consistency::Stale, move |ledger| {
            parts(ledger, number)
        });
        let events = events.await?;
        if !events.is_empty() {
            let words = Words::of(&context, Consistency::Stale, &events).await?;
            return Ok(TransactionReply::of(&events, &words).into());
        }
    }
    let booked = transaction(&context, &request.id, Consistency::Stale);
    booked.await.map(|(reply, _)| reply.into())
}

/// Identifies a transaction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransactionRequest {
    /// The transaction id.
    pub id: String,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

async fn get_transaction(
    context: RequestContext<'_>,
    request: TransactionRequest,
) -> HandlerResult<TransactionReply> {
    let found = transaction(&context, &request.id, request.consistency);
    found.await.map(|(reply, _)| reply.into())
}

/// A request to reverse a transaction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReverseRequest {
    /// The id of the transaction to reverse.
    pub id: String,
}

async fn reverse(
    context: RequestContext<'_>,
    request: ReverseRequest,
) -> HandlerResult<TransactionReply> {
    let found = transaction(&context, &request.id, Consistency::Linearizable);
    let (original, events) = found.await?;
    let is_blind = planted!("reversed-again");
    if let Some(by) = original.reversed_by.filter(|_| !is_blind) {
        let known = transaction(&context, &by, Consistency::Stale);
        return known.await.map(|(reply, _)| reply.into());
    }
    let today = (context.backend.host.unix_time().as_nanos() / DAY) as u32;
    // A closing entry is reversed on its own date. Other transactions are never reversed before their date.
    let day = day("date", Some(&original.date))?;
    let day = day.filter(|day| original.ends_period || *day > today);
    let sides = |account: fn(&Transfer) -> u128| -> Vec<Side> {
        let transfers = events.iter().map(|event| &event.transfer);
        let sides = transfers.map(|transfer| Side {
            account: account(transfer),
            ledger: transfer.ledger,
            amount: transfer.amount,
        });
        sides.collect()
    };
    let debits = sides(|transfer| transfer.credit_account_id);
    let credits = sides(|transfer| transfer.debit_account_id);
    for attempt in 1..=MAX_REVERSALS {
        let mut id = reversal(&request.id, attempt);
        if is_blind {
            id += &context.backend.host.now().as_nanos().to_string();
        }
        let description = Description {
            id: number_of(&id),
            name: id.clone(),
            day,
            text: format!("Reversal of {}", request.id),
            notes: BTreeMap::new(),
            ends_period: original.ends_period,
        };
        let code = events[0].transfer.code;
        let transfers = booking::transfers(description.id, code, &debits, &credits);
        let transfers = transfers.expect("a transaction is balanced, and so is its opposite");
        match booking::book(&context, description, transfers).await? {
            Ok(_) => {
                let booked = transaction(&context, &id, Consistency::Stale);
                return booked.await.map(|(reply, _)| reply.into());
            }
            // This attempt was rejected earlier, and can never succeed.
            Err(cause) if cause.status == TransferStatus::IdAlreadyFailed => {}
            Err(cause) => {
                return Err(transfer_problem(&context, &format!("`{id}`"), &cause).await);
            }
        }
    }
    let reason = format!(
        "`{}` cannot be reversed: {MAX_REVERSALS} attempts were rejected",
        request.id
    );
    Err(Problem::new(P::WrongStatus, reason))
}
