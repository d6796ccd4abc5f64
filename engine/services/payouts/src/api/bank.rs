//! Operations on payment files, bank responses, statement lines and findings.

use super::{
    AtRow, CountReply, PAGE, TREASURY, books, candidates, control::until_booked, outside, posting,
    proposer, read_back, reading, show,
};
use crate::{proposer::read, worker};
use holdfast_api::{
    Consistency, Problem, ProblemKind, RequestContext, TypedResponse, operations,
    page::{ListRequest, Page},
    show::columns,
    table::Reply,
};
use holdfast_bank_state::{
    command::Target,
    line::{Filter, State},
};
use holdfast_money::Currency;
use holdfast_payouts_state::{
    apply::Payouts,
    command::Order,
    formats::statement::to_line,
    rails::MAX_RECORDS,
    store::{self, Book, FileRow, OpenLine, column, line_state},
    types::{self, Account, Amount, BankLine, File, FileVerdict, Finding, Reconciliation, time},
    view,
};
use holdfast_tables::{
    Reader, Row, SqlError, TableService,
    rejection::{Applied, conflict},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of lines per page. Each is compared with the open payouts.
const LINES: usize = 50;
/// The list has the service's old lines first. The cursors of the bank book's lines start here.
const BANK_CURSORS: i64 = 1 << 48;
const OWN_LINES: Filter = Filter::OpenInAccountsOf(Payouts::SCHEMA.name);

/// Identifies a payment file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutFileName")]
pub struct FileName {
    /// The file id.
    pub file: String,
}

/// A request to record a file's outcome, as reported by the bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutResolveFileRequest")]
pub struct ResolveFileRequest {
    /// The file id.
    pub file: String,
    /// The outcome.
    pub verdict: FileVerdict,
}

/// A request to assign a bank statement line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutAssignRequest")]
pub struct AssignRequest {
    /// The line id.
    pub line: String,
    /// The payouts, or one file. Their amounts must add up to the line's amount.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// The ledger account for a line that is not a payout, such as income:interest. It is opened if necessary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger_account: Option<String>,
}

/// Identifies a finding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutDismissRequest")]
pub struct DismissRequest {
    /// The finding number, or `all`.
    pub finding: String,
}

/// Reads one page. The query takes the cursor position and the limit, and must return the position as its first column.
async fn rows<T: Send + 'static>(
    context: &RequestContext<'_>,
    request: &ListRequest,
    (sql, start, max_rows): (&'static str, i64, usize),
    item: fn(&Row<'_>) -> Result<T, SqlError>,
) -> Result<(Vec<T>, Option<String>), Problem> {
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit| {
        tables.all(
            sql,
            [from.map_or(start, |from| from.0), limit as i64],
            |row| Ok((row.get::<_, i64>(0)?, item(row)?)),
        )
    };
    let (found, next) = context
        .list(request, max_rows, read, |(row_id, _)| AtRow(*row_id))
        .await?;
    Ok((found.into_iter().map(|(_, item)| item).collect(), next))
}

async fn files(
    context: RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<File>>, Problem> {
    let sql = "SELECT place, body FROM payouts_files WHERE place < ?1 ORDER BY place DESC LIMIT ?2";
    rows(&context, &request, (sql, i64::MAX, PAGE), |row| {
        FileRow::from_row(row).map(FileRow::view)
    })
    .await
    .map(Page::response)
}

async fn file(
    context: RequestContext<'_>,
    FileName { file }: FileName,
) -> Result<TypedResponse<File>, Problem> {
    read(context.backend, Consistency::Linearizable, move |tables| {
        Ok(store::find_file(tables, &file)?.view())
    })
    .await
    .map(TypedResponse::from)
}

async fn responses(
    context: RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<types::ImportedResponse>>, Problem> {
    let sql =
        "SELECT place, body FROM payouts_answers WHERE place < ?1 ORDER BY place DESC LIMIT ?2";
    rows(&context, &request, (sql, i64::MAX, PAGE), |row| {
        column(row, 1)
    })
    .await
    .map(Page::response)
}

async fn findings(
    context: RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<Finding>>, Problem> {
    let sql = "SELECT place, time, text FROM payouts_findings WHERE is_open = 1 AND place > ?1 ORDER BY place LIMIT ?2";
    let finding = |row: &Row<'_>| {
        Ok(Finding {
            id: row.get(0)?,
            time: time(row.get(1)?),
            text: row.get(2)?,
        })
    };
    rows(&context, &request, (sql, 0, PAGE), finding)
        .await
        .map(Page::response)
}

/// Converts a line of the bank book.
fn open_line(
    tables: Reader<'_>,
    row: &holdfast_bank_state::line::Row,
) -> Result<OpenLine, SqlError> {
    let account = row.account(tables)?;
    // The other service's reason would be about invoices.
    let review = row.review.clone().filter(|_| row.state != State::Unmatched);
    Ok(OpenLine {
        line: to_line(&row.offer(), &account.id, account.currency),
        account: account.id,
        reason: review.map_or_else(|| "it names no payout".to_owned(), |review| review.reason),
    })
}

async fn unmatched(
    context: RequestContext<'_>,
    request: ListRequest,
) -> Result<TypedResponse<Page<BankLine>>, Problem> {
    let read = |tables: Reader<'_>, from: Option<AtRow>, limit: usize| {
        let after = from.map_or(0, |from| from.0);
        let sql = "SELECT place, body FROM payouts_lines INDEXED BY payouts_lines_open
                   WHERE state < 2 AND state IN (?3, ?4) AND place > ?1 ORDER BY place LIMIT ?2";
        let old = |row: &Row<'_>| Ok((row.get(0)?, column(row, 1)?));
        let mut lines = tables.all(
            sql,
            [
                after,
                limit as i64,
                line_state::SUSPECT,
                line_state::FOREIGN,
            ],
            old,
        )?;

        let after = after.saturating_sub(BANK_CURSORS);
        for row in holdfast_bank_state::line::lines(tables, OWN_LINES, after, limit - lines.len())?
        {
            lines.push((BANK_CURSORS + row.row_id, open_line(tables, &row)?));
        }
        Ok(lines)
    };
    let (lines, next) = context
        .list(&request, LINES, read, |(row_id, _)| AtRow(*row_id))
        .await?;
    let lines = lines.into_iter().map(|(_, line)| line).collect();
    let lines = context
        .backend
        .read_tables(Consistency::Stale, |tables| candidates::add(tables, lines))
        .await?;
    Ok(Page::response((lines, next)))
}

async fn change_file(
    context: RequestContext<'_>,
    order: Order,
) -> Result<TypedResponse<File>, Problem> {
    let (done, is_replayed) = proposer(&context)
        .propose_with_bytes(order, Vec::new())
        .await?;
    let file = read_back(context.backend, move |tables| {
        Ok(store::file(tables, done.row_id)?.view())
    })
    .await?;
    Ok(TypedResponse::from(file).replayed(is_replayed))
}

async fn take(
    context: RequestContext<'_>,
    FileName { file }: FileName,
) -> Result<TypedResponse<File>, Problem> {
    let unreserved = match &outside(context.parts).books {
        Some(books) => worker::unreserved_in_file(context.backend, &**books, file.clone()).await?,
        None => BTreeSet::new(),
    };
    let order = Order::Take { file, unreserved };
    let (done, is_replayed) = proposer(&context)
        .propose_with_bytes(order, Vec::new())
        .await?;

    let file = read_back(context.backend, move |tables| {
        if done.count > 0 {
            return Ok(store::file(tables, done.row_id)?.view());
        }
        Err(conflict(
            match store::on_hold_in_file(tables, done.row_id)? {
                Some(attempt) => view::describe_hold(tables, &attempt)?,
                None => "the file was on hold at the time of this request: send a new request"
                    .to_owned(),
            },
        ))
    })
    .await?;
    Ok(TypedResponse::from(file).replayed(is_replayed))
}

/// Returns true if a ledger account mirrors a bank account. Accounts such as `assets:bank:EUR`, where invoices book
/// transfers, do not.
async fn is_mirror(context: &RequestContext<'_>, name: &str) -> Result<bool, Problem> {
    let is_currency = |id: &&str| {
        id.parse::<Currency>()
            .is_ok_and(|currency| currency.to_string() == **id)
    };
    let Some(id) = name.strip_prefix("assets:bank:").filter(is_currency) else {
        return Ok(Book::is_of_a_bank(name));
    };
    let id = id.to_owned();
    let is_account = move |tables: Reader<'_>| -> Applied<bool> {
        Ok(store::record::<Account>(tables, &id)?.is_some())
    };
    read(context.backend, Consistency::Linearizable, is_account).await
}

async fn assign(
    context: RequestContext<'_>,
    AssignRequest {
        line,
        to,
        ledger_account,
    }: AssignRequest,
) -> Result<TypedResponse<()>, Problem> {
    let id = line.to_ascii_uppercase();
    let find = move |tables: Reader<'_>| -> Applied<(Option<Currency>, bool)> {
        if let Some(row) = holdfast_bank_state::line::find(tables, &id)?
            && let account = row.account(tables)?
            && account.owner == Payouts::SCHEMA.name
        {
            return Ok((Some(account.currency), true));
        }
        let sql = "SELECT body FROM payouts_lines WHERE id = ?1 AND body IS NOT NULL";
        let old: Option<OpenLine> = tables.first(sql, [id], |row| column(row, 0))?;
        Ok((old.map(|old| old.line.currency), false))
    };
    let (currency, is_in_book) = read(context.backend, Consistency::Linearizable, find).await?;

    if let Some(name) = ledger_account.as_ref().filter(|_| to.is_empty()) {
        let books = books(context.parts)?;
        let is_mirror = is_mirror(&context, name).await?;
        let fault = books
            .fault_of(name)
            .or(is_mirror.then_some("it mirrors a bank account"));
        fault.map_or(Ok(()), |fault| {
            Err(Problem::bad_request(format!("`ledger_account`: {fault}")))
        })?;
        if let Some(currency) = currency {
            books.open(name, currency).await?;
        }
    }

    let proposer = proposer(&context).timed(&Default::default()).await?;
    let is_replayed = if is_in_book {
        let target = match ledger_account {
            Some(name) if to.is_empty() => Target::LedgerAccount(name),
            None if !to.is_empty() => Target::Items(Payouts::SCHEMA.name.to_owned(), to),
            _ => {
                let detail =
                    "assign a line either `to` payouts or a file, or to a `ledger_account`";
                return Err(Problem::bad_request(detail));
            }
        };
        let operation = holdfast_bank_state::command::Operation::Assign { line, target };
        proposer.importer().propose(operation).await?.1
    } else {
        let order = Order::Assign {
            line,
            to,
            ledger_account,
        };
        proposer.propose_with_bytes(order, Vec::new()).await?.1
    };
    Ok(TypedResponse::from(()).replayed(is_replayed))
}

async fn dismiss(
    context: RequestContext<'_>,
    DismissRequest { finding }: DismissRequest,
) -> Result<TypedResponse<CountReply>, Problem> {
    let number = (finding != "all").then(|| finding.parse()).transpose();
    let finding = number.map_err(|_| {
        Problem::new(
            ProblemKind::NotFound,
            format!("finding `{finding}` not found: specify its number, or `all`"),
        )
    })?;
    let done = proposer(&context)
        .propose(Order::Dismiss { finding })
        .await?;
    Ok(CountReply {
        done: done.count,
        rejected: 0,
    }
    .into())
}

async fn reconcile(
    context: RequestContext<'_>,
    _: super::NoMembers,
) -> Result<TypedResponse<Page<Reconciliation>>, Problem> {
    let books = books(context.parts)?;
    until_booked(context.backend).await?;
    holdfast_bank::api::wait_until_booked(context.backend).await?;
    let accounts = context.backend.read_tables(Consistency::Stale, |tables| {
        let with_statements = |account: Account| Ok((store::totals(tables, &account.id)?, account));
        store::records(tables, "", MAX_RECORDS)?
            .into_iter()
            .map(with_statements)
            .collect::<Result<Vec<_>, SqlError>>()
    });
    let mut all = Vec::new();
    for ((statements, later), Account { id, currency, .. }) in accounts.await? {
        let Some(currency) = currency else { continue };
        let mut balances = [0; 3];
        for (balance, book) in balances
            .iter_mut()
            .zip([Book::Bank, Book::Transit, Book::Suspense])
        {
            *balance = books
                .balance(&book.of(&id))
                .await?
                .clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        }
        let (closing, [books, in_transit, suspense]) = (
            statements.closing,
            balances.map(|balance| Amount::of(balance, currency)),
        );
        all.push(Reconciliation {
            account: id,
            date: closing.map(|closing| closing.date),
            bank: closing.map(|closing| Amount::of(closing.amount, currency)),
            agrees: closing
                .is_some_and(|closing| closing.amount.saturating_add(later) == balances[0]),
            currency,
            books,
            in_transit,
            suspense,
        });
    }
    Ok(Page::response((all, None)))
}

const FILE: Reply = Reply::json::<File>("The file.");

operations! {
    Files: ListRequest => Page<File>, at "/v1/payouts/files", by files,
        reading::<Self>("payoutsFiles", "List payment files", "A page of files, newest first.").verb("files", &[]),
        header: "ID  STATE  RAIL  PAYOUTS  TOTAL  NAME",
        show: |page| page.items.iter().map(show::file).collect();

    GetFile: FileName => File, at "/v1/payouts/files/{file}", by file,
        reading::<Self>("payoutsFile", "Show the state of a payment file", "The file.").verb("file", &[]), show: show::file;

    ResolveFile: ResolveFileRequest => File, at "/v1/payouts/files/{file}/resolve",
        by |context, ResolveFileRequest { file, verdict }| change_file(context, Order::ResolveFile { file, verdict }),
        posting::<Self>("payoutsResolveFile", TREASURY, "Record the outcome of a payment file after confirming it with the bank", FILE)
            .with_body::<Self>("The outcome.").verb("resolve-file", &[("verdict", "")]), show: show::file;

    Take: FileName => File, at "/v1/payouts/files/{file}/take", by take,
        posting::<Self>("payoutsTake", TREASURY, "Claim a payment file to upload to the bank manually; only the first request succeeds", FILE);

    Responses: ListRequest => Page<types::ImportedResponse>, at "/v1/payouts/answers", by responses,
        reading::<Self>("payoutsAnswers", "List imported bank response files", "A page of files, newest first.").verb("answers", &[]),
        show: |page| page.items.iter().map(|response| format!("{}  {}", response.read, response.text())).collect();

    Unmatched: ListRequest => Page<BankLine>, at "/v1/payouts/lines", by unmatched,
        reading::<Self>("payoutsUnmatched", "Alias of `engine bank lines` for the accounts of payouts, with candidate payouts",
            "A page of lines, oldest first.")
            .verb("unmatched", &[]), header: "ID  ACCOUNT  DATE  AMOUNT  TEXT",
        show: |page| page.items.iter().map(show::line).collect();

    Assign: AssignRequest => (), at "/v1/payouts/lines/{line}/assign", by assign,
        posting::<Self>("payoutsAssign", TREASURY, "Alias of `engine bank assign` for the accounts of payouts",
            Reply::nothing("The line was matched."))
            .with_body::<Self>("The payouts, the file or the account.").verb("assign", &[]);

    Findings: ListRequest => Page<Finding>, at "/v1/payouts/findings", by findings,
        reading::<Self>("payoutsFindings", "List findings from banks and the ledger that need manual review",
            "A page of findings, oldest first.")
            .verb("findings", &[]),
        header: "ID\tTIME\tTEXT",
        show: |page| columns(&page.items, &["id", "time", "text"]);

    Dismiss: DismissRequest => CountReply, at "/v1/payouts/findings/{finding}/dismiss", by dismiss,
        posting::<Self>("payoutsDismiss", TREASURY, "Dismiss a resolved finding",
            Reply::json::<CountReply>("The number of dismissed findings."))
            .verb("dismiss", &[]), show: |reply| show::count(reply, "dismissed"), fault: show::count_failure;

    Reconcile: super::NoMembers => Page<Reconciliation>, at "/v1/payouts/reconciliation", by reconcile,
        reading::<Self>("payoutsReconcile",
            "Reconcile the ledger with each account's latest bank statement; the command fails if they differ", "All accounts.")
            .verb("reconcile", &[]), show: |page| page.items.iter().map(show::reconciliation).collect(),
        fault: show::reconciliation_failure;
}
