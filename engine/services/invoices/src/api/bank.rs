//! Bank statements, and the lines that concern invoices.

use super::{
    AtRow, Named, OF_CHANGES, OF_READS, PAGE, Page, READS, WRITES, command, outcome, propose,
    read_back, show,
};
use crate::{
    Invoices,
    command::{Applied, Order},
    store::{self, column, word},
    types::{BankLine, LineState},
};
use holdfast_api::{
    Answer, HandlerResult, Problem, Query, ReplyBody, RequestContext,
    call::json_reply,
    list_request, operations,
    table::{Call, Operation, Reply},
};
use holdfast_invoice::{Number, statement};
use holdfast_tables::{Caller, Reader, params};
use http::{Method, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of statement lines per command.
const LINES_AT_ONCE: usize = 100;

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
        let (matched, unmatched, known) = (
            count(LineState::Matched),
            count(LineState::Unmatched),
            self.lines.len() - self.new as usize,
        );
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
            "Import a bank statement and match its lines to invoices; lines already imported are skipped",
            "camt.053, camt.054, MT940 or CSV.",
        ],
        Reply::json::<StatementReply>("The lines, each matched or with candidate invoices."),
        |call| Box::pin(import(call)),
    );
}

fn line(tables: Reader<'_>, id: &str) -> Applied<Option<BankLine>> {
    Ok(tables.first(
        "SELECT body FROM invoices_bank_lines WHERE id = ?1",
        [id],
        store::body,
    )?)
}

async fn import(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let body = call.read_body().await?;
    // Line ids make the import idempotent, and its commands cannot share one idempotency key.
    let caller = Caller {
        idempotency: None,
        ..call.caller(&[])?
    };
    let all = statement::read(&body).map_err(|error| Problem::bad_request(error.to_string()))?;
    let mut all: Vec<BankLine> = all.into_iter().map(BankLine::unmatched).collect();
    // Banks may list the newest line first, but a returned payment must be applied after the original.
    all.sort_by_key(|line| line.amount <= Number::ZERO);
    let mut reply = StatementReply {
        new: 0,
        outgoing: 0,
        lines: Vec::new(),
    };
    for some in all.chunks(LINES_AT_ONCE) {
        let command = command(call.backend, Order::Statement(some.to_vec()));
        reply.new += outcome(
            call.backend
                .propose_to::<Invoices>(caller.clone(), &command)
                .await?,
        )?
        .0
        .done;
        let ids: Vec<String> = some.iter().map(|line| line.id.clone()).collect();
        let kept = move |tables: Reader<'_>| {
            ids.iter()
                .filter_map(|id| line(tables, id).transpose())
                .collect::<Applied<Vec<_>>>()
        };
        reply.lines.extend(read_back(call.backend, kept).await?);
    }
    reply.outgoing = (all.len() - reply.lines.len()) as u32;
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
            "List unmatched bank statement lines",
            "A page of lines, oldest first.",
        )
        .refusing(OF_READS)
        .verb("bank-lines", &[]),
        show: |page| page.items.iter().map(show::bank_line).collect();

    /// Assigns a bank line to invoices.
    Assign: AssignRequest => BankLine, at "/v1/invoices/bank-lines/{id}/assign", by handle_assign,
        Operation::change::<Self>(
            Method::POST,
            "invoicesAssign",
            WRITES,
            "Record a bank statement line as a payment of invoices",
            Reply::json::<BankLine>("The line."),
        )
        .refusing(OF_CHANGES)
        .with_body::<Self>("The invoices.")
        .verb("assign", &[("invoices", "")]),
        show: show::bank_line;

    /// Dismisses a bank line that is not an invoice payment.
    Dismiss: Named => BankLine, at "/v1/invoices/bank-lines/{id}/dismiss",
        by |asked, Named { id }| assign(asked, id, Vec::new()),
        Operation::change::<Self>(
            Method::POST,
            "invoicesDismiss",
            WRITES,
            "Dismiss a bank statement line that is not an invoice payment",
            Reply::json::<BankLine>("The line."),
        )
        .refusing(OF_CHANGES)
        .verb("dismiss", &[]),
        show: show::bank_line;
}

async fn bank_lines(
    asked: RequestContext<'_>,
    request: BankLinesRequest,
) -> HandlerResult<Page<BankLine>> {
    let state = word(&request.state.unwrap_or(LineState::Unmatched));
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit| {
        let sql = "SELECT place, body FROM invoices_bank_lines WHERE state = ?1 AND place > ?2 ORDER BY place LIMIT ?3";
        tables.all(
            sql,
            params![state, from.map_or(0, |from| from.0), limit as i64],
            |row| Ok((row.get(0)?, column(row, 1)?)),
        )
    };
    let (found, next) = asked
        .list(&request.list(), PAGE, read, |(place, _)| AtRow(*place))
        .await?;
    Ok(Page::answer((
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
    asked: RequestContext<'_>,
    id: String,
    invoices: Vec<String>,
) -> Result<Answer<BankLine>, Problem> {
    let (_, is_replayed) = propose(
        &asked,
        Order::Assign {
            line: id.clone(),
            invoices,
        },
    )
    .await?;
    Ok(Answer::from(
        read_back(asked.backend, move |tables| line(tables, &id))
            .await?
            .expect("lines are never deleted"),
    )
    .replayed(is_replayed))
}

async fn handle_assign(
    asked: RequestContext<'_>,
    AssignRequest { id, invoices }: AssignRequest,
) -> HandlerResult<BankLine> {
    match invoices.is_empty() {
        true => Err(Problem::bad_request("`invoices` must not be empty")),
        false => assign(asked, id, invoices).await,
    }
}
