//! Operations on lines and the review queue.

use super::{Parts, READ_ERRORS, READS, WRITE_ERRORS, WRITES, after_write, parse_amount};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind, RequestContext, Typed, TypedResponse,
    list_request, operations,
    page::{Page, Position},
    table::{Operation, Reply},
};
use holdfast_bank_state::{
    command::{Extension, Imported, Operation as Change, Split, Target},
    line::{Filter, Row, State, find, lines, row},
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::{Reader, SqlError};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The default and maximum page size.
const PAGE: usize = 200;
/// The maximum number of matched items that a line shows.
const MAX_ITEMS: usize = 100;
/// The maximum number of invoices and ledger accounts that a line is split between.
const MAX_PARTS: usize = 100;

/// A line of the bank book.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BankBookLine")]
pub struct BookLine {
    /// The line id.
    pub id: String,
    /// The id of your bank account.
    pub account: String,
    /// The booking date.
    pub date: Date,
    /// The amount, negative for a debit.
    pub amount: Number,
    /// The currency.
    pub currency: Currency,
    /// The counterparty's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The counterparty's IBAN or account number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_account: Option<String>,
    /// The remittance information.
    pub text: String,
    /// The state.
    pub state: State,
    /// Whether the line counts towards the account's balance. A line from a notification does not.
    pub is_booked: bool,
    /// The first 100 invoices or payouts that the line is matched to, or else its ledger account or its reversal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matched: Vec<String>,
    /// The amount of each invoice and ledger account, if the line is split.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<BookLinePart>,
    /// The id of the rule that has matched the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// The reason why the line waits for review, or was discarded without an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The invoices that the line may be for. `engine payouts unmatched` suggests payouts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<String>,
}

/// A part of a split line.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BankBookLinePart")]
pub struct BookLinePart {
    /// The invoice's number, or the ledger account.
    pub name: String,
    /// The amount, negative for money that goes out.
    pub amount: Number,
}

impl BookLine {
    /// Converts a stored line.
    pub fn of(tables: Reader<'_>, row: &Row) -> Result<BookLine, SqlError> {
        let account = row.account(tables)?;
        let line = row.line();
        let targets = row.matched.iter().flat_map(|matched| {
            if matched.items.is_empty() {
                &matched.postings
            } else {
                &matched.items
            }
        });
        let targets = Vec::from_iter(targets.chain(&row.split).take(MAX_ITEMS));
        let is_split = !row.split.is_empty() || row.service.is_empty() && targets.len() > 1;
        let parts = targets
            .iter()
            .filter(|_| is_split)
            .map(|(name, amount)| BookLinePart {
                name: name.clone(),
                amount: account.currency.major(*amount),
            });
        let parts = parts.collect();
        let mut matched = Vec::from_iter(targets.iter().map(|(name, _)| name.clone()));
        if matched.is_empty() {
            matched.extend(row.counterpart.clone());
        }

        let review = row.review.clone();
        let replaced = "it is the sum of a batch, whose parts are booked instead";
        let reason = review.as_ref().map(|review| review.reason.as_str());
        let reason = reason.or(row.batch.map(|_| replaced)).map(str::to_owned);
        Ok(BookLine {
            id: row.id.clone(),
            date: line.date,
            amount: account.currency.major(line.amount),
            currency: account.currency,
            account: account.id,
            name: line.name.clone(),
            other_account: line.account.clone(),
            text: line.text.clone(),
            state: row.state,
            is_booked: row.booked.is_some(),
            matched,
            parts,
            rule: row.rule.clone(),
            reason,
            candidates: review.map(|review| review.candidates).unwrap_or_default(),
        })
    }

    fn show(&self) -> String {
        let party = self.name.as_deref().unwrap_or("-");
        let head = format!(
            "{}  {}  {}  {:>12} {}  {party}  {}",
            self.id,
            self.account,
            self.date,
            self.amount.to_string(),
            self.currency,
            self.text
        );
        let detail = match (&self.reason, self.state) {
            (Some(reason), _) if self.candidates.is_empty() => reason.clone(),
            (Some(reason), _) => format!("{reason}; candidates: {}", self.candidates.join(" ")),
            (None, State::Discarded) => "discarded".to_owned(),
            (None, _) if !self.parts.is_empty() => {
                let parts = self.parts.iter();
                let parts = parts.map(|part| format!("{} {}", part.name, part.amount));
                format!("split into {}", Vec::from_iter(parts).join(", "))
            }
            (None, _) => {
                let rule = self.rule.as_ref().map(|rule| format!(" by rule {rule}"));
                format!(
                    "matched {}{}",
                    self.matched.join(" "),
                    rule.unwrap_or_default()
                )
            }
        };
        let [head, detail] = [head, detail].map(|text| text.replace(char::is_control, " "));
        format!("{}\n    {}\n", head.trim_end(), detail.trim_end())
    }
}

list_request! {
    /// A request to list lines of the bank book.
    pub struct BookLinesRequest {
        /// The state to filter by. Defaults to all states that wait for review.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub state: Option<State>,
    }
}

/// Identifies a line of the bank book.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BookLineName {
    /// The line id.
    pub line: String,
}

/// A request to match a line by hand: to payouts, or to invoices and ledger accounts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BookAssignRequest {
    /// The line id.
    pub line: String,
    /// Invoice ids or numbers. Each receives its outstanding amount, and the last receives the remainder, unless there is a ledger account for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invoices: Vec<String>,
    /// The amount that the line settles of invoices in another currency, in theirs. Defaults to all that is outstanding,
    /// if the line is within 5 % of its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settles: Option<Number>,
    /// Payouts, or one payment file. Their amounts must add up to the line's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub payouts: Vec<String>,
    /// A ledger account, such as expenses:rent, for what the invoices and the split leave or lack. It is opened if necessary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger_account: Option<String>,
    /// Amounts for ledger accounts, such as expenses:rent=-800.00. Money that goes out is negative.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub split: BTreeMap<String, String>,
    /// Amounts for invoices, by id or number. A negative amount is a refund.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub split_invoices: BTreeMap<String, String>,
}

/// A cursor: the row id of the last line.
#[derive(Serialize, Deserialize)]
struct After(i64);

impl Position for After {
    const LIST: u8 = 40;
}

async fn list(
    context: RequestContext<'_>,
    request: BookLinesRequest,
) -> HandlerResult<Page<BookLine>> {
    let filter = request.state.map_or(Filter::Open, Filter::In);
    let read = move |tables: Reader<'_>, after: Option<After>, limit| {
        let rows = lines(tables, filter, after.map_or(0, |after| after.0), limit)?;
        let convert = |row: &Row| Ok((row.row_id, BookLine::of(tables, row)?));
        rows.iter().map(convert).collect()
    };
    let (found, next) = context
        .list(&request.list(), PAGE, read, |(row_id, _)| After(*row_id))
        .await?;
    let lines = found.into_iter().map(|(_, line)| line);
    Ok(Page::response((lines.collect(), next)))
}

async fn read_line(context: &RequestContext<'_>, id: &str) -> Result<BookLine, Problem> {
    let line_id = id.to_owned();
    let found = (context.backend).read_tables(Consistency::Linearizable, move |tables| {
        let row = find(tables, &line_id)?;
        row.map(|row| BookLine::of(tables, &row)).transpose()
    });
    let missing = || Problem::new(ProblemKind::NotFound, format!("bank line `{id}` not found"));
    found.await?.ok_or_else(missing)
}

async fn get(context: RequestContext<'_>, request: BookLineName) -> HandlerResult<BookLine> {
    Ok(read_line(&context, &request.line).await?.into())
}

async fn change(context: RequestContext<'_>, change: Change) -> HandlerResult<BookLine> {
    let bank = &Parts::of(context.parts).bank;
    let importer = bank.importer(context.backend, context.caller()).await?;
    let (results, is_replayed) = importer.propose(change).await?;
    changed_line(&context, &results, is_replayed).await
}

async fn changed_line(
    context: &RequestContext<'_>,
    results: &[Imported],
    is_replayed: bool,
) -> HandlerResult<BookLine> {
    let row_id = results[0].row_id;
    let line = (context.backend).read_tables(Consistency::Stale, move |tables| {
        BookLine::of(tables, &row(tables, row_id)?)
    });
    Ok(TypedResponse::from(line.await.map_err(after_write)?).replayed(is_replayed))
}

async fn assign(
    context: RequestContext<'_>,
    mut request: BookAssignRequest,
) -> HandlerResult<BookLine> {
    if let Some(amount) = request.settles {
        if request.invoices.is_empty() {
            return Err(Problem::bad_request("`settles` needs `invoices`"));
        }
        // The bank book passes items to their service without reading them.
        request.invoices.push(format!("settles:{amount}"));
    }
    let has_amounts = !request.split.is_empty() || !request.split_invoices.is_empty();
    let has_both = !request.invoices.is_empty() && request.ledger_account.is_some();
    if request.payouts.is_empty() && (has_amounts || has_both) {
        return split(context, request).await;
    }

    let line = request.line;
    let target = match (request.invoices, request.payouts, request.ledger_account) {
        (items, payouts, None) if !items.is_empty() && payouts.is_empty() => {
            Target::Items("invoices".to_owned(), items)
        }
        (invoices, items, None) if !items.is_empty() && invoices.is_empty() && !has_amounts => {
            Target::Items("payouts".to_owned(), items)
        }
        (_, payouts, Some(name)) if payouts.is_empty() => {
            let parts = Parts::of(context.parts);
            parts.books()?;
            let currency = read_line(&context, &line).await?.currency;
            parts.open(&name, currency).await?;
            Target::LedgerAccount(name)
        }
        _ => {
            let detail = "specify either `payouts`, or any of `invoices`, `ledger_account`, `split` and `split_invoices`";
            return Err(Problem::bad_request(detail));
        }
    };
    change(context, Change::Assign { line, target }).await
}

async fn split(context: RequestContext<'_>, request: BookAssignRequest) -> HandlerResult<BookLine> {
    if request.invoices.len() + request.split.len() + request.split_invoices.len() >= MAX_PARTS {
        let detail = format!("a line can be split into fewer than {MAX_PARTS} parts");
        return Err(Problem::bad_request(detail));
    }

    let line = request.line;
    let currency = read_line(&context, &line).await?.currency;
    let amounts = |field, amounts: BTreeMap<String, String>| -> Result<Vec<_>, Problem> {
        let parse =
            |(name, text): (String, String)| Ok((name, parse_amount(field, &text, currency)?));
        amounts.into_iter().map(parse).collect()
    };
    let split = Split {
        service: "invoices".to_owned(),
        item_amounts: amounts("split_invoices", request.split_invoices)?,
        ledger_amounts: amounts("split", request.split)?,
        items: request.invoices,
        ledger_account: request.ledger_account,
    };

    for (name, _) in &split.ledger_amounts {
        Parts::of(context.parts).open(name, currency).await?;
    }
    if let Some(name) = &split.ledger_account {
        Parts::of(context.parts).open(name, currency).await?;
    }
    let bank = &Parts::of(context.parts).bank;
    let importer = bank.importer(context.backend, context.caller()).await?;
    let (results, is_replayed) = importer
        .propose_extension(Extension::Split { line, split })
        .await?;
    changed_line(&context, &results, is_replayed).await
}

const fn changing<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::json::<BookLine>("The line.");
    Operation::change::<T>(Method::POST, id, WRITES, summary, reply).with_errors(WRITE_ERRORS)
}

operations! {
    /// Lists lines.
    Lines: BookLinesRequest => Page<BookLine>, at "/v1/bank/lines", by list,
        Operation::read::<Self>("bankLines", READS, "List the bank lines that wait for review", "A page of lines, oldest first.")
            .with_errors(READ_ERRORS)
            .verb("lines", &[]),
        header: "ID  ACCOUNT  DATE  AMOUNT  PARTY  TEXT",
        show: |page| page.items.iter().map(BookLine::show).collect();

    /// Reads a line.
    GetLine: BookLineName => BookLine, at "/v1/bank/lines/{line}", by get,
        Operation::read::<Self>("bankLine", READS, "Show a bank line", "The line.")
            .with_errors(READ_ERRORS)
            .verb("line", &[]),
        show: BookLine::show;

    /// Matches a line by hand.
    Assign: BookAssignRequest => BookLine, at "/v1/bank/lines/{line}/assign", by assign,
        changing::<Self>("bankAssign", "Assign a bank line to invoices, payouts or a ledger account, or split it")
            .with_body::<Self>("The target.")
            .verb("assign", &[]),
        show: BookLine::show;

    /// Undoes a match.
    Unmatch: BookLineName => BookLine, at "/v1/bank/lines/{line}/unmatch",
        by |context, request: BookLineName| change(context, Change::Unmatch { line: request.line }),
        changing::<Self>("bankUnmatch", "Undo the match of a bank line, and return it to the review queue")
            .verb("unmatch", &[]),
        show: BookLine::show;

    /// Tries to match a line again.
    Rematch: BookLineName => BookLine, at "/v1/bank/lines/{line}/match",
        by |context, request: BookLineName| change(context, Change::Rematch { line: request.line }),
        changing::<Self>("bankMatch", "Try to match a bank line again; this books a possible duplicate or a discarded line")
            .verb("match", &[]),
        show: BookLine::show;

    /// Removes a line from the books.
    Discard: BookLineName => BookLine, at "/v1/bank/lines/{line}/discard",
        by |context, request: BookLineName| change(context, Change::Discard { line: request.line }),
        changing::<Self>("bankDiscard", "Remove a duplicate bank line from the books")
            .verb("discard", &[]),
        show: BookLine::show;
}
