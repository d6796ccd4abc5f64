//! Aliases of the bank book's operations, which show only the lines that concern invoices.
//!
//! They also serve the lines from before data version 20.

use super::{
    AtRow, Named, PAGE, READ_ERRORS, READS, WRITE_ERRORS, WRITES, propose, read_back, show,
};
use holdfast_api::{
    Consistency, HandlerResult, Parts, Problem, Query, ReplyBody, RequestContext, Scope,
    TypedResponse,
    call::json_reply,
    list_request, operations,
    page::Page,
    table::{Call, Operation, Reply},
};
use holdfast_bank::{Bank, Trust, api::read_statements};
use holdfast_bank_state::{
    command::Target,
    line::{Filter, Row, State},
};
use holdfast_invoices_state::{
    apply::Invoices,
    command::Order,
    store::{self, column, word},
    types::{BankLine, LineState},
};
use holdfast_tables::{Reader, SqlError, TableService, params, rejection::Applied};
use http::{Method, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of statement lines per read.
const LINES_PER_BATCH: usize = 100;
/// The service's name in the bank book.
const NAME: &str = Invoices::SCHEMA.name;
/// Lists have the service's old lines first. The cursors of the bank book's lines start here.
const BANK_CURSORS: i64 = 1 << 48;
/// The scope that makes a statement count for the accounts of payouts.
const TREASURY: Scope = Scope::new("treasury:write");

/// The result of importing a bank statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BankStatementImport")]
pub struct StatementReply {
    /// The number of new lines.
    pub new: u32,
    /// The number of outgoing lines that do not reference a paid invoice. They are ignored.
    pub outgoing: u32,
    /// The remaining lines, in their current state.
    pub lines: Vec<BankLine>,
}

impl StatementReply {
    /// Formats the result as human-readable text.
    pub fn text(&self) -> String {
        let count = |state| self.lines.iter().filter(|line| line.state == state).count();
        let matched = count(LineState::Matched);
        let unmatched = count(LineState::Unmatched);
        let known = self.lines.len() - self.new as usize;
        let lines: String = self.lines.iter().map(show::bank_line).collect();
        format!(
            "{lines}{matched} matched, {unmatched} unmatched; {known} already imported, {} outgoing\n",
            self.outgoing
        )
    }
}

/// Imports a bank statement.
pub struct ImportStatement;

impl ImportStatement {
    /// The request path.
    pub const PATH: &str = "/v1/invoices/statements";
    pub(super) const OPERATION: Operation = super::files::upload(
        Method::POST,
        [
            "invoicesImportStatement",
            "Alias of `engine bank import` that shows the lines which concern invoices",
            "camt.052, camt.053, camt.054, MT940, MT942, BAI2, OFX or CSV, or a ZIP file of these.",
        ],
        Reply::json::<StatementReply>("The lines, each matched or with candidate invoices."),
        |call| Box::pin(import(call)),
    );
}

fn bank(parts: &Parts) -> &Bank {
    parts.get().expect("the bank book starts first")
}

/// Returns whether a line of the bank book may concern an invoice.
fn is_visible(row: &Row) -> bool {
    row.service == NAME || row.line().amount > 0
}

fn view(tables: Reader<'_>, row: Row) -> Result<BankLine, SqlError> {
    let is_own = row.service == NAME || row.state == State::PossibleDuplicate;
    let state = if row.is_dismissed || !is_own {
        LineState::Dismissed
    } else if row.state == State::Matched {
        LineState::Matched
    } else if row.state.is_open() {
        LineState::Unmatched
    } else {
        LineState::Dismissed
    };
    let currency = row.account(tables)?.currency;
    let line = row.line().clone();
    let words = [line.text].into_iter().chain(line.end_to_end);

    let review = row.review.filter(|_| state == LineState::Unmatched);
    let (reason, mut invoices) = review.map_or((None, Vec::new()), |review| {
        (Some(review.reason), review.candidates)
    });
    if let Some(matched) = row.matched.filter(|_| state == LineState::Matched) {
        invoices.extend(matched.items.into_iter().map(|(number, _)| number));
    }
    Ok(BankLine {
        id: row.id,
        state,
        date: line.date,
        amount: currency.major(line.amount),
        currency: Some(currency),
        payer: line.name,
        iban: line.account,
        text: Vec::from_iter(words).join(" ").trim().to_owned(),
        invoices,
        reason,
    })
}

/// Reads a line that was imported before data version 20, and is not in the bank book yet.
fn old_line(tables: Reader<'_>, id: &str) -> Applied<Option<BankLine>> {
    Ok(tables.first(
        "SELECT body FROM invoices_bank_lines WHERE id = ?1",
        [id],
        store::body,
    )?)
}

async fn import(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let body = call.read_body().await?;
    let backend = call.backend;
    let bank = bank(call.parts);
    let importer = bank.importer(backend, Some(call.caller(&[])?)).await?;

    let scopes = [TREASURY, holdfast_bank::api::WRITES];
    let has_scope =
        |scope| (call.identity.as_ref()).is_some_and(|client| client.check(scope).is_ok());
    let trust = if scopes.into_iter().any(has_scope) {
        Trust::Full
    } else {
        Trust::Restricted
    };
    let options = bank.options(backend, None).await?;
    let files = read_statements(&mut call, body, options).await?;
    let mut results = importer.import(files, None, trust).await??.results;
    results.retain(|result| result.row_id != 0);

    let mut reply = StatementReply {
        new: 0,
        outgoing: 0,
        lines: Vec::new(),
    };
    for results in results.chunks(LINES_PER_BATCH).map(<[_]>::to_vec) {
        let read = move |tables: Reader<'_>| {
            let mut lines = Vec::new();
            for result in results {
                let row = holdfast_bank_state::line::row(tables, result.row_id)?;
                if is_visible(&row) {
                    lines.push((result.is_new, view(tables, row)?));
                }
            }
            Ok(lines)
        };
        for (is_new, line) in read_back(backend, read).await? {
            reply.new += u32::from(is_new);
            reply.lines.push(line);
        }
    }
    reply.outgoing = (results.len() - reply.lines.len()) as u32;
    Ok(json_reply(&reply))
}

list_request! {
    /// A request to list bank statement lines.
    pub struct BankLinesRequest {
        /// The state to filter by. Defaults to unmatched.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub state: Option<LineState>,
    }
}

operations! {
    /// Lists bank statement lines.
    BankLines: BankLinesRequest => Page<BankLine>, at "/v1/invoices/bank-lines", by bank_lines,
        Operation::read::<Self>(
            "invoicesBankLines",
            READS,
            "Alias of `engine bank lines` for the lines that concern invoices",
            "A page of lines, oldest first.",
        )
        .with_errors(READ_ERRORS)
        .verb("bank-lines", &[]),
        header: "STATE  DATE  AMOUNT  PAYER  INVOICES",
        show: |page| page.items.iter().map(show::bank_line).collect();

    /// Assigns a bank line to invoices.
    Assign: AssignRequest => BankLine, at "/v1/invoices/bank-lines/{id}/assign", by handle_assign,
        Operation::change::<Self>(
            Method::POST,
            "invoicesAssign",
            WRITES,
            "Alias of `engine bank assign --invoices`",
            Reply::json::<BankLine>("The line."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The invoices.")
        .verb("assign", &[("invoices", "")]),
        show: show::bank_line;

    /// Dismisses a bank line that is not an invoice payment.
    Dismiss: Named => BankLine, at "/v1/invoices/bank-lines/{id}/dismiss",
        by |context, Named { id }| assign(context, id, Vec::new()),
        Operation::change::<Self>(
            Method::POST,
            "invoicesDismiss",
            WRITES,
            "Remove a line from `bank-lines`; prefer `engine bank assign --ledger-account`, which also books it",
            Reply::json::<BankLine>("The line."),
        )
        .with_errors(WRITE_ERRORS)
        .verb("dismiss", &[]),
        show: show::bank_line;
}

async fn bank_lines(
    context: RequestContext<'_>,
    request: BankLinesRequest,
) -> HandlerResult<Page<BankLine>> {
    let state = request.state.unwrap_or(LineState::Unmatched);
    let filter = match state {
        LineState::Unmatched => Filter::QueueOf(NAME),
        LineState::Matched => Filter::MatchedBy(NAME),
        LineState::Dismissed => Filter::Dismissed,
    };
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit: usize| {
        let after = from.map_or(0, |from| from.0);
        let sql = "SELECT place, body FROM invoices_bank_lines WHERE state = ?1 AND place > ?2 ORDER BY place LIMIT ?3";
        let values = params![word(&state), after, limit as i64];
        let mut lines = tables.all(sql, values, |row| Ok((row.get(0)?, column(row, 1)?)))?;

        let after = after.saturating_sub(BANK_CURSORS);
        for row in holdfast_bank_state::line::lines(tables, filter, after, limit - lines.len())? {
            lines.push((BANK_CURSORS + row.row_id, view(tables, row)?));
        }
        Ok(lines)
    };
    let (found, next) = context
        .list(&request.list(), PAGE, read, |(row_id, _)| AtRow(*row_id))
        .await?;
    Ok(Page::response((
        found.into_iter().map(|(_, line)| line).collect(),
        next,
    )))
}

/// The invoices that a bank line pays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "BankLineAssignment")]
pub struct AssignRequest {
    /// The line id.
    pub id: String,
    /// The invoice ids or numbers. Each invoice receives its outstanding amount, and the last receives the remainder.
    pub invoices: Vec<String>,
}

async fn assign(
    context: RequestContext<'_>,
    id: String,
    invoices: Vec<String>,
) -> Result<TypedResponse<BankLine>, Problem> {
    let line_id = id.clone();
    let row = (context.backend).read_tables(Consistency::Linearizable, move |tables| {
        holdfast_bank_state::line::find(tables, &line_id)
    });
    let line = id.clone();
    let is_replayed = if row.await?.as_ref().is_some_and(is_visible) {
        let service = NAME.to_owned();
        let operation = if invoices.is_empty() {
            holdfast_bank_state::command::Operation::Dismiss { line, service }
        } else {
            let target = Target::Items(service, invoices);
            holdfast_bank_state::command::Operation::Assign { line, target }
        };
        let importer = bank(context.parts).importer(context.backend, context.caller());
        importer.await?.propose(operation).await?.1
    } else {
        propose(&context, Order::Assign { line, invoices }).await?.1
    };

    let read = move |tables: Reader<'_>| match holdfast_bank_state::line::find(tables, &id)? {
        Some(row) => Ok(view(tables, row)?),
        None => Ok(old_line(tables, &id)?
            .expect("a line is deleted only when the bank book takes it over")),
    };
    Ok(TypedResponse::from(read_back(context.backend, read).await?).replayed(is_replayed))
}

async fn handle_assign(
    context: RequestContext<'_>,
    AssignRequest { id, invoices }: AssignRequest,
) -> HandlerResult<BankLine> {
    if invoices.is_empty() {
        Err(Problem::bad_request("`invoices` must not be empty"))
    } else {
        assign(context, id, invoices).await
    }
}
