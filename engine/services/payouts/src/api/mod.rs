//! The client-facing API operations.

mod bank;
mod candidates;
mod control;
mod import;
mod payouts;
mod records;
mod show;
mod transfer;

pub use bank::{
    Assign, AssignRequest, Dismiss, DismissRequest, FileName, Files, Findings, GetFile, Reconcile,
    ResolveFile, ResolveFileRequest, Responses, Take, Unmatched,
};
pub(crate) use control::until_booked;
pub use control::{
    Check, CheckReply, CountReply, NoMembers, Pause, Resume, SendNow, SendReply, SendRequest,
};
pub use import::{Departing, ImportReply};
pub use payouts::{
    Approve, ApproveList, Cancel, CancelList, Create, Events, EventsRequest, GetPayout, List,
    ListName, ListPayouts, PayoutName, PayoutRequest, Recall, RecallReason, RecallRequest, Resolve,
    ResolveRequest, Retry, RetryRequest,
};
pub use records::{
    Accounts, DeleteAccount, DeleteRail, DeleteRecipient, DeleteRule, DeleteWebhook, ForgetNotice,
    GetRail, GetRecipient, Named, Notices, Rails, Recipients, Rules, SetAccount, SetRail,
    SetRecipient, SetRule, SetWebhook, Webhooks, default_currency,
};
pub use transfer::{FILES_PATH, IMPORT_PATH, RESPONSE_PATH};

use crate::{Books, Outside, proposer::Proposer};
use holdfast_api::{
    Backend, Consistency, Parts, Problem, ProblemKind as P, RequestContext, Scope, Typed,
    backend::{COMMAND, READ},
    page::Position,
    table::{Operation, Path, Reply, Routes, joined},
    typed_paths,
};
use holdfast_payouts_state::{apply::Payouts, upgrade::Upgrade};
use holdfast_tables::{Reader, rejection::Applied};
use http::Method;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "payouts",
    about: "Payouts over ACH, SEPA and wire, with ledger reservations and bank reconciliation. Amounts are strings in major \
     currency units, such as \"12.50\".",
    paths: &joined::<{ TYPED.len() + transfer::PATHS.len() }>(transfer::PATHS, TYPED),
    tables: Some(|services| services.with(Upgrade).with(Payouts)),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

// The first matching path wins, so paths that begin with a payout id come last.
const TYPED: &[Path] = typed_paths!("payouts":
    List, Create;
    SendNow;
    Check;
    Pause;
    Resume;
    Events;
    ApproveList;
    CancelList;
    Files;
    GetFile;
    Take;
    ResolveFile;
    Responses;
    Unmatched;
    Assign;
    Findings;
    Dismiss;
    Reconcile;
    Accounts;
    SetAccount, DeleteAccount;
    Rails;
    GetRail, SetRail, DeleteRail;
    Recipients;
    GetRecipient, SetRecipient, DeleteRecipient;
    Rules;
    SetRule, DeleteRule;
    Webhooks;
    SetWebhook, DeleteWebhook;
    Notices;
    ForgetNotice;
    GetPayout;
    Approve;
    Cancel;
    Retry;
    Recall;
    Resolve;
);

/// Writes use three scopes for separation of duties: creating a payout does not require the right to approve it, delete
/// a rule, or report bank outcomes.
const READS: Scope = Scope::new("payouts:read");
const WRITES: Scope = Scope::new("payouts:write");
const APPROVES: Scope = Scope::new("approvals:write");
const TREASURY: Scope = Scope::new("treasury:write");
/// Problem kinds for reads and for writes.
const READ_ERRORS: &[&[P]] = &[&[P::NotFound, P::InvalidCursor, P::WrongStatus], READ];
const WRITE_ERRORS: &[&[P]] = &[&[P::NotFound, P::WrongStatus, P::ReadTimeout], COMMAND];
/// The default and maximum page size.
const PAGE: usize = 500;

/// A cursor for a listing ordered by row id.
#[derive(Serialize, Deserialize)]
struct AtRow(i64);

impl Position for AtRow {
    const LIST: u8 = 25;
}

const fn reading<T: Typed>(
    id: &'static str,
    summary: &'static str,
    about: &'static str,
) -> Operation {
    Operation::read::<T>(id, READS, summary, about).with_errors(READ_ERRORS)
}

const fn posting<T: Typed>(
    id: &'static str,
    scope: Scope,
    summary: &'static str,
    reply: Reply,
) -> Operation {
    Operation::change::<T>(Method::POST, id, scope, summary, reply).with_errors(WRITE_ERRORS)
}

/// Returns true if an id collides with a fixed path segment, which would make the payout unreachable.
fn is_reserved(id: &str) -> bool {
    SERVICE
        .paths
        .iter()
        .any(|path| path.template.split('/').nth(3) == Some(id))
}

fn outside(parts: &Parts) -> &Outside {
    parts.get().expect("the node brings it")
}

fn books(parts: &Parts) -> Result<&Arc<dyn Books>, Problem> {
    let books = outside(parts).books.as_ref();
    books.ok_or_else(|| Problem::new(P::WrongStatus, "payouts need the ledger for reservations, but it is disabled on this node: start the node with --set ledger.enabled=true"))
}

fn proposer<'a>(context: &RequestContext<'a>) -> Proposer<'a> {
    Proposer::new(context.backend, context.caller())
}

/// Reads what a command has just written. A failure is reported as an unknown outcome, so the client does not assume
/// that the command failed.
async fn read_back<T: Send + 'static>(
    backend: &Backend,
    read: impl FnOnce(Reader<'_>) -> Applied<T> + Send + 'static,
) -> Result<T, Problem> {
    let found = backend
        .read_tables(Consistency::Stale, |tables| {
            holdfast_tables::rejection::separated(read(tables))
        })
        .await;
    Ok(found.map_err(|problem| Problem::new(P::OutcomeUnknown, problem.detail))??)
}
