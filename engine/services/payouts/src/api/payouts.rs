//! Operations on payouts.

use super::{
    APPROVES, AtRow, CountReply, PAGE, TREASURY, WRITES, books, is_reserved, posting, proposer,
    read_back, reading, show,
};
use crate::{
    Books,
    proposer::{Proposer, read},
};
use holdfast_api::{
    Consistency, Problem, RequestContext, TypedResponse, list_request, operations,
    page::{Page, Position},
    table::Reply,
};
use holdfast_money::{Currency, text::latin};
use holdfast_payouts_state::{
    command::{Order, PayoutSpec, Targets},
    ids::SPAN,
    interlock::{DAY, now},
    rails::MAX_RECORDS,
    select_attempts,
    store::{self, Attempt, Book, Mark},
    types::{
        Account, CreateRequest, Event, Outcome, Payee, Payout, Status, ValidationError, check_id,
        normalize_field, normalize_text, word,
    },
    view,
};
use holdfast_tables::{
    Reader, SqlError, params,
    rejection::{Applied, invalid},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, time::Duration};

/// The maximum number of days a payout may be scheduled in advance.
const DAYS_AHEAD: i64 = 400;
/// The maximum reference length that banks accept, in characters.
const MAX_REFERENCE: usize = 140;
/// The maximum number of payouts scanned for one page.
const LOOKED_AT: i64 = 20_000;
/// The maximum time that creating a payout with an explicit source waits for the ledger, which may reject the
/// reservation.
const RESERVING: Duration = Duration::from_secs(2);

/// Identifies a payout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PayoutName {
    /// The payout id or an end-to-end id.
    pub payout: String,
}

/// A request to read a payout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutReadRequest")]
pub struct PayoutRequest {
    /// The payout id or an end-to-end id.
    pub payout: String,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// A request to retry a payout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRetryRequest")]
pub struct RetryRequest {
    /// The payout id.
    pub payout: String,
    /// The rail. By default, it is chosen as for the first attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rail: Option<String>,
}

/// The reason for a recall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutRecallReason")]
pub enum RecallReason {
    /// Duplicate payment: DUPL.
    Duplicate,
    /// Technical problem: TECH.
    Technical,
    /// Fraud: FRAD.
    Fraud,
    /// Wrong amount: AM09.
    WrongAmount,
    /// Wrong account: AC03.
    WrongAccount,
    /// Any other reason: CUST.
    Other,
}

/// A request to recall a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutRecallRequest")]
pub struct RecallRequest {
    /// The payout id.
    pub payout: String,
    /// The reason.
    pub reason: RecallReason,
}

/// A request to record an outcome that the bank reported out of band.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutResolveRequest")]
pub struct ResolveRequest {
    /// The payout id.
    pub payout: String,
    /// The outcome.
    pub outcome: Outcome,
    /// A note on the source of the information.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Identifies an imported list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutListName")]
pub struct ListName {
    /// The list id, which is a hash of its rows.
    pub list: String,
}

list_request! {
    /// A request to list payouts.
    pub struct ListPayouts {
        /// Filters by status.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub status: Option<Status>,
        /// Filters by list id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub list: Option<String>,
        /// Lists only payouts with an attempt in the file with this id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub file: Option<String>,
        /// Text to search for in the id, name, account and reference.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub search: Option<String>,
    }
}

list_request! {
    /// A request to list events.
    pub struct EventsRequest {
        /// Lists only events after this `sequence`.
        #[serde(default)]
        pub after: u32,
    }
}

/// Returns the currencies of all accounts.
pub(super) fn currencies(tables: Reader<'_>) -> Applied<Vec<Currency>> {
    let mut all: Vec<Currency> = store::records::<Account>(tables, "", MAX_RECORDS)?
        .iter()
        .filter_map(|account| account.currency)
        .collect();
    all.sort_by_key(|currency| currency.number());
    all.dedup();
    if all.is_empty() {
        Err(invalid(
            "no bank account is configured: see `engine payouts set-account` and `set-rail`",
        ))
    } else {
        Ok(all)
    }
}

/// An invalid payout in a request or a list.
#[derive(Debug, thiserror::Error)]
pub(super) enum SpecError {
    #[error(transparent)]
    Validation(#[from] ValidationError),
    #[error("`amount` must be more than 0")]
    ZeroAmount,
    #[error(
        "`reference` exceeds the bank limit of {MAX_REFERENCE} characters after transliteration, such as ü to ue"
    )]
    ReferenceTooLong,
    #[error("`id` is a reserved API path segment: choose another")]
    ReservedId,
    #[error("`on` is more than {DAYS_AHEAD} days in the future")]
    TooFarAhead,
    #[error(
        "`source` must be the ledger account that owes the money, not the bank account, which `rail` selects"
    )]
    SourceIsBank,
    #[error("`source`: {0}")]
    Source(&'static str),
    #[error("specify a `recipient` or bank details, not both")]
    RecipientAndDetails,
    #[error("a payout needs a `recipient`, or a `name` and bank details")]
    NoPayee,
    #[error("duplicate of row {row}. If both are to be paid, give them {remedy}")]
    Duplicate { row: usize, remedy: &'static str },
}

/// Validates the fields of a payout, except its payee.
pub(super) fn checked(
    mut spec: PayoutSpec,
    books: &dyn Books,
    now: i64,
) -> Result<PayoutSpec, SpecError> {
    normalize_field("reference", &mut spec.reference, normalize_text)?;
    spec.reference.take_if(|text| text.is_empty());
    spec.id.as_deref().map(check_id).transpose()?;
    holdfast_payouts_state::plan::check_reference(&spec.payee, spec.reference.as_deref())
        .map_err(ValidationError::Inconsistent)?;

    if spec.amount == 0 {
        return Err(SpecError::ZeroAmount);
    }
    let reference = spec.reference.as_deref();
    if reference.is_some_and(|text| latin(text).len() > MAX_REFERENCE) {
        return Err(SpecError::ReferenceTooLong);
    }
    if spec.id.as_deref().is_some_and(is_reserved) {
        return Err(SpecError::ReservedId);
    }
    if spec
        .on
        .is_some_and(|on| on.number() > now / DAY + DAYS_AHEAD)
    {
        return Err(SpecError::TooFarAhead);
    }
    let source = spec.source.as_deref();
    if source.is_some_and(Book::is_of_a_bank) {
        return Err(SpecError::SourceIsBank);
    }
    if let Some(reason) = source.and_then(|source| books.fault_of(source)) {
        return Err(SpecError::Source(reason));
    }

    // A date far in the past means immediately.
    spec.on = spec.on.filter(|on| on.number() > 0);
    Ok(spec)
}

fn payout_spec(request: CreateRequest, currency: Currency) -> Result<PayoutSpec, SpecError> {
    let payee = request.payee().normalized()?.without_blanks();
    match (&request.recipient, payee == Payee::default()) {
        (Some(_), true) => {}
        (Some(_), false) => return Err(SpecError::RecipientAndDetails),
        (None, true) => return Err(SpecError::NoPayee),
        (None, false) => payee
            .lack()
            .map(ValidationError::Inconsistent)
            .map_or(Ok(()), Err)?,
    }
    let CreateRequest {
        id,
        recipient,
        reference,
        source,
        rail,
        speed,
        on,
        arrive_by,
        amount,
        ..
    } = request;
    let amount = amount
        .minor(currency)
        .map_err(|cause| ValidationError::field("amount", cause))?;
    Ok(PayoutSpec {
        id,
        amount,
        currency,
        recipient,
        payee,
        reference,
        source,
        rail,
        speed,
        on,
        arrive_by,
        run: None,
    })
}

async fn create(
    context: RequestContext<'_>,
    request: CreateRequest,
) -> Result<TypedResponse<Payout>, Problem> {
    let books = books(context.parts)?;
    let backend = context.backend;
    let currency = match request.currency {
        Some(currency) => currency,
        None => match read(backend, Consistency::Linearizable, currencies).await?[..] {
            [only] => only,
            _ => {
                return Err(Problem::bad_request(
                    "`currency` is required because there are accounts in several currencies",
                ));
            }
        },
    };
    let spec = payout_spec(request, currency)
        .and_then(|spec| checked(spec, &**books, now(&backend.host)))
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let proposer = proposer(&context)
        .timed(&spec.on.into_iter().collect())
        .await?;
    let may_lack_funds = spec.source.is_some();
    let (done, is_replayed) = proposer
        .propose_with_bytes(
            Order::Create {
                specs: vec![spec],
                list: None,
            },
            Vec::new(),
        )
        .await?;
    let mut changed = backend.tables.changed();
    let began = backend.host.now();
    loop {
        changed.mark_unchanged();
        let payout =
            read_back(backend, move |tables| Ok(view::whole(tables, done.row_id)?)).await?;
        if !may_lack_funds
            || payout.status != Status::Created
            || backend.host.now().since(began) >= RESERVING
        {
            return Ok(TypedResponse::from(payout).replayed(is_replayed || done.count == 0));
        }
        if let Ok(Err(_)) = backend.host.timeout(RESERVING, changed.changed()).await {
            return Ok(payout.into());
        }
    }
}

/// Proposes a command for one payout and returns the updated payout.
async fn change(
    context: RequestContext<'_>,
    order: Order,
) -> Result<TypedResponse<Payout>, Problem> {
    let (done, is_replayed) = proposer(&context)
        .timed(&BTreeSet::new())
        .await?
        .propose_with_bytes(order, Vec::new())
        .await?;
    let payout = read_back(context.backend, move |tables| {
        Ok(view::whole(tables, done.row_id)?)
    })
    .await?;
    Ok(TypedResponse::from(payout).replayed(is_replayed))
}

/// Proposes a command for each chunk of a list.
async fn change_list(
    context: RequestContext<'_>,
    list: String,
    order: fn(Targets) -> Order,
) -> Result<TypedResponse<CountReply>, Problem> {
    let proposer: Proposer<'_> = proposer(&context)
        .in_parts()
        .timed(&BTreeSet::new())
        .await?;
    let mut reply = CountReply::default();
    let mut after = 0;
    loop {
        let done = proposer
            .propose(order(Targets::List {
                list: list.clone(),
                after,
            }))
            .await?;
        if done.row_id == 0 {
            return Ok(reply.into());
        }
        reply.done += done.count;
        reply.rejected += done.left;
        after = done.row_id;
    }
}

/// Reads a page of payouts with row ids below `before`, newest first. Also returns `before` for the next page.
fn page(
    tables: Reader<'_>,
    request: &ListPayouts,
    before: i64,
    limit: usize,
) -> Applied<(Vec<Payout>, Option<i64>)> {
    let row_id = |row: &holdfast_tables::Row<'_>| row.get::<_, i64>(0);
    let looked_at = if request.status.is_some() || request.search.is_some() {
        LOOKED_AT
    } else {
        limit as i64 + 1
    };
    let row_ids = match (&request.file, &request.list) {
        (Some(file), _) => {
            let sql = "SELECT id / 16 FROM payouts_attempts WHERE file = ?1 AND id < ?2 ORDER BY id DESC LIMIT ?3";
            tables.all(
                sql,
                [
                    store::find_file(tables, file)?.row_id,
                    before.saturating_mul(SPAN),
                    looked_at,
                ],
                row_id,
            )?
        }
        (None, Some(list)) => {
            let sql = "SELECT place FROM payouts_orders WHERE list = ?1 AND place < ?2 ORDER BY place DESC LIMIT ?3";
            tables.all(
                sql,
                params![list.to_ascii_uppercase(), before, looked_at],
                row_id,
            )?
        }
        (None, None) => tables.all(
            "SELECT place FROM payouts_orders WHERE place < ?1 ORDER BY place DESC LIMIT ?2",
            [before, looked_at],
            row_id,
        )?,
    };
    let sql = select_attempts!(
        "WHERE a.id BETWEEN ?1 * 16 AND ?1 * 16 + 15 AND a.marks & ?5 AND a.status = coalesce(?2, a.status) \
         AND (?3 IS NULL OR (instr(lower(o.body), ?3) OR instr(o.body, ?4)) AND EXISTS (SELECT 1 FROM json_tree(o.body) \
         WHERE key IN ('id', 'name', 'iban', 'account_number', 'recipient', 'reference') AND (instr(lower(atom), ?3) OR instr(atom, ?4))))"
    );
    let search = request.search.as_deref().map(str::trim);
    let mut payouts = Vec::new();
    let status = request.status.map(|status| status as i64);
    let lowered = search.map(str::to_lowercase);
    for (at, row_id) in row_ids.iter().enumerate() {
        if payouts.len() == limit {
            return Ok((payouts, Some(row_ids[at - 1])));
        }
        let found = tables.first(
            sql,
            params![row_id, status, lowered, search, Mark::Counts as i64],
            Attempt::from_row,
        )?;
        payouts.extend(
            found
                .map(|attempt| view::brief(tables, attempt))
                .transpose()?,
        );
    }
    Ok((
        payouts,
        row_ids
            .last()
            .copied()
            .filter(|_| row_ids.len() as i64 == looked_at),
    ))
}

async fn list(
    context: RequestContext<'_>,
    request: ListPayouts,
) -> Result<TypedResponse<Page<Payout>>, Problem> {
    let page_request = request.page::<AtRow>(PAGE)?;
    let before = page_request.from.map_or(i64::MAX, |from| from.0);
    let (items, next) = read(context.backend, request.consistency, move |tables| {
        page(tables, &request, before, page_request.limit)
    })
    .await?;
    Ok(Page::response((
        items,
        next.map(|row_id| AtRow(row_id).to_cursor()),
    )))
}

async fn events(
    context: RequestContext<'_>,
    request: EventsRequest,
) -> Result<TypedResponse<Page<Event>>, Problem> {
    let first = i64::from(request.after);
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit| -> Result<_, SqlError> {
        Ok(view::events(tables, from.map_or(first, |from| from.0), limit, |_| true)?.0)
    };
    context
        .list(&request.list(), PAGE, read, |last| AtRow(last.sequence))
        .await
        .map(Page::response)
}

async fn get(
    context: RequestContext<'_>,
    request: PayoutRequest,
) -> Result<TypedResponse<Payout>, Problem> {
    let read_payout = move |tables: Reader<'_>| {
        Ok(view::whole(
            tables,
            store::find(tables, &request.payout)?.payout_row_id(),
        )?)
    };
    read(context.backend, request.consistency, read_payout)
        .await
        .map(TypedResponse::from)
}

async fn recall(
    context: RequestContext<'_>,
    RecallRequest { payout, reason }: RecallRequest,
) -> Result<TypedResponse<Payout>, Problem> {
    let reason = ["DUPL", "TECH", "FRAD", "AM09", "AC03", "CUST"][reason as usize].to_owned();
    change(context, Order::Recall { payout, reason }).await
}

async fn resolve(
    context: RequestContext<'_>,
    ResolveRequest {
        payout,
        outcome,
        note,
    }: ResolveRequest,
) -> Result<TypedResponse<Payout>, Problem> {
    let note = normalize_text(&note.unwrap_or_else(|| word(&outcome)))
        .map_err(|reason| Problem::bad_request(format!("`note`: {reason}")))?;
    change(
        context,
        Order::Resolve {
            payout,
            outcome,
            note,
            overrules_debits: true,
        },
    )
    .await
}

const PAYOUT: Reply = Reply::json::<Payout>("The payout.");
const COUNT: Reply = Reply::json::<CountReply>("The payout counts.");

operations! {
    List: ListPayouts => Page<Payout>, at "/v1/payouts", by list,
        reading::<Self>("payoutsList", "List and search payouts", "A page of payouts, newest first.").verb("list", &[]),
        header: "ID  STATUS  AMOUNT  RAIL  PAYEE",
        show: |page| page.items.iter().map(show::row).collect();

    Create: CreateRequest => Payout, at "/v1/payouts", by create,
        posting::<Self>("payoutsCreate", WRITES, "Create a payout and reserve its amount in the ledger", PAYOUT)
            .with_body::<Self>("The payout.").verb("create", &[]), show: show::payout;

    GetPayout: PayoutRequest => Payout, at "/v1/payouts/{payout}", by get,
        reading::<Self>("payoutsGet", "Show a payout with its attempts and their history", "The payout.").verb("get", &[]),
        show: show::payout;

    Approve: PayoutName => Payout, at "/v1/payouts/{payout}/approve",
        by |context, PayoutName { payout }| change(context, Order::Approve(Targets::Payout(payout))),
        posting::<Self>("payoutsApprove", APPROVES, "Approve a payout created by another API key", PAYOUT).verb("approve", &[]),
        show: show::payout;

    Cancel: PayoutName => Payout, at "/v1/payouts/{payout}/cancel",
        by |context, PayoutName { payout }| change(context, Order::Cancel(Targets::Payout(payout))),
        posting::<Self>("payoutsCancel", WRITES, "Cancel a payout that is not in a payment file yet", PAYOUT).verb("cancel", &[]), show: show::payout;

    Retry: RetryRequest => Payout, at "/v1/payouts/{payout}/retry",
        by |context, RetryRequest { payout, rail }| change(context, Order::Retry { payout, rail }),
        posting::<Self>("payoutsRetry", WRITES,
            "Retry a failed, returned or cancelled payout with the recipient's current details", PAYOUT)
            .verb("retry", &[]), show: show::payout;

    Recall: RecallRequest => Payout, at "/v1/payouts/{payout}/recall", by recall,
        posting::<Self>("payoutsRecall", WRITES, "Recall a payout from the recipient's bank with a camt.056", PAYOUT)
            .with_body::<Self>("The reason.").verb("recall", &[]), show: show::payout;

    Resolve: ResolveRequest => Payout, at "/v1/payouts/{payout}/resolve", by resolve,
        posting::<Self>("payoutsResolve", TREASURY, "Record the outcome of a payout after confirming it with the bank", PAYOUT)
            .with_body::<Self>("The outcome.").verb("resolve", &[("outcome", "")]), show: show::payout;

    ApproveList: ListName => CountReply, at "/v1/payouts/lists/{list}/approve",
        by |context, ListName { list }| change_list(context, list, Order::Approve),
        posting::<Self>("payoutsApproveList", APPROVES, "Approve the payouts of an imported list", COUNT).verb("approve-list", &[]),
        show: |reply| show::count(reply, "approved"), fault: show::count_failure;

    CancelList: ListName => CountReply, at "/v1/payouts/lists/{list}/cancel",
        by |context, ListName { list }| change_list(context, list, Order::Cancel),
        posting::<Self>("payoutsCancelList", WRITES, "Cancel the payouts of an imported list that are not in a payment file yet", COUNT)
            .verb("cancel-list", &[]), show: |reply| show::count(reply, "cancelled"), fault: show::count_failure;

    Events: EventsRequest => Page<Event>, at "/v1/payouts/events", by events,
        reading::<Self>("payoutsEvents", "List status changes", "A page of events, oldest first.").verb("events", &[]),
        header: "SEQUENCE\tTIME\tATTEMPT\tSTATUS\tAMOUNT\tCURRENCY",
        show: |page| holdfast_api::show::columns(&page.items, &["sequence", "time", "end_to_end", "status", "amount", "currency"]);
}
