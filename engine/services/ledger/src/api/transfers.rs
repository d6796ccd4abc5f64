//! Operations that create and read transfers, singly or in batches.

use super::{
    AccountName, Number, READ_ERRORS, READS, WRITE_ERRORS, WRITES,
    account_name::Ids,
    booking::{Cause, Words, create_all, transfer_problem},
    create, first_code, first_ledger, read,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, TypedResponse,
    operations,
    table::{Operation, Reply},
};
use holdfast_ledger::{
    CreateResult, Event, Found, History, Ledger, MAX_RESULTS, Outcome, Transfer, TransferStatus,
};
use holdfast_ledger_books::Change;
use holdfast_units::time::Exact;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of entries per page.
pub(super) const PAGE: usize = 1_000;

/// The kind of a transfer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TransferKind {
    /// Posts an amount immediately.
    #[default]
    Final,
    /// Reserves an amount until the reservation is posted, is voided, or expires.
    Pending,
    /// Posts all or part of a reserved amount, and releases the rest.
    Post,
    /// Voids a reservation.
    Void,
}

/// A transfer to create.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WriteRequest {
    /// The transfer id: a unique number. A transfer that is resent with the same id is created only once.
    pub id: Number,
    /// The transfer kind.
    #[serde(default)]
    pub kind: TransferKind,
    /// The number or name of the account to debit. Optional when posting or voiding.
    #[serde(default, skip_serializing_if = "AccountName::is_none")]
    pub debit_account_id: AccountName,
    /// The number or name of the account to credit. Optional when posting or voiding.
    #[serde(default, skip_serializing_if = "AccountName::is_none")]
    pub credit_account_id: AccountName,
    /// The amount in minor units, such as cents. When posting or voiding, it defaults to the full reserved amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Number>,
    /// The pending transfer to post or void.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub pending_id: Number,
    /// The number of seconds until a reservation expires; 0 for never.
    #[serde(default)]
    pub expires_after: u32,
    /// The ledger of both accounts. Optional.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// A client-defined reason code. Optional when posting or voiding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// Client-defined data.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub user_data_128: Number,
}

impl WriteRequest {
    /// Resolves the accounts named in `requests`, and any ledgers that they omit.
    async fn ids(context: &RequestContext<'_>, requests: &[WriteRequest]) -> Result<Ids, Problem> {
        let accounts = requests.iter();
        let accounts =
            accounts.flat_map(|request| [&request.debit_account_id, &request.credit_account_id]);
        let ids = Ids::of(context, accounts.filter(|account| !account.is_none())).await?;
        let open = requests.iter().filter(|request| request.ledger.is_none());
        let open = open.map(|request| &request.debit_account_id);
        ids.with_ledgers(context, open.filter(|account| !account.is_none()))
            .await
    }

    fn transfer(&self, ids: &Ids) -> Result<Transfer, Problem> {
        let (flags, all) = match self.kind {
            TransferKind::Final => (0, None),
            TransferKind::Pending => (Transfer::PENDING, None),
            TransferKind::Post => (Transfer::POST_PENDING_TRANSFER, Some(u128::MAX)),
            TransferKind::Void => (Transfer::VOID_PENDING_TRANSFER, Some(0)),
        };
        let amount = self.amount.map(|amount| amount.0).or(all);
        let missing =
            |name: &str| Problem::bad_request(format!("transfer {} is missing `{name}`", self.id));
        // A post or void inherits its other fields from the reservation.
        let ends = matches!(self.kind, TransferKind::Post | TransferKind::Void);
        let needed = if ends {
            &[("pending_id", self.pending_id.is_zero())][..]
        } else {
            &[
                ("debit_account_id", self.debit_account_id.is_none()),
                ("credit_account_id", self.credit_account_id.is_none()),
            ]
        };
        if let Some((name, _)) = needed.iter().find(|(_, is_missing)| *is_missing) {
            return Err(missing(name));
        }
        let id = |account: &AccountName| {
            if account.is_none() {
                0
            } else {
                ids.get(account)
            }
        };
        Ok(Transfer {
            id: self.id.0,
            debit_account_id: id(&self.debit_account_id),
            credit_account_id: id(&self.credit_account_id),
            amount: amount.ok_or_else(|| missing("amount"))?,
            pending_id: self.pending_id.0,
            user_data_128: self.user_data_128.0,
            timeout: self.expires_after,
            ledger: self.ledger.unwrap_or_else(|| {
                if ends {
                    0
                } else {
                    ids.ledger(id(&self.debit_account_id))
                        .unwrap_or_else(first_ledger)
                }
            }),
            code: self.code.unwrap_or(if ends { 0 } else { first_code() }),
            flags,
            ..Transfer::default()
        })
    }
}

/// A transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TransferReply {
    /// The transfer id.
    pub id: Number,
    /// The transfer kind.
    pub kind: TransferKind,
    /// The debited account.
    pub debit_account_id: Number,
    /// The credited account.
    pub credit_account_id: Number,
    /// The name of the debited account, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub debit_account: Option<String>,
    /// The name of the credited account, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credit_account: Option<String>,
    /// The amount.
    pub amount: Number,
    /// The balance of the debited account immediately after the transfer.
    #[serde(default)]
    pub debit_balance: String,
    /// The balance of the credited account immediately after the transfer.
    #[serde(default)]
    pub credit_balance: String,
    /// The time at which the reservation expires, if any.
    #[schemars(extend("format" = "date-time"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
    /// The state of the reservation. Returned only when a single transfer is requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<ReservationState>,
    /// The pending transfer that this one posted or voided.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub pending_id: Number,
    /// The ledger.
    pub ledger: u32,
    /// The client-defined reason code.
    pub code: u16,
    /// Client-defined data.
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub user_data_128: Number,
    /// The time at which the transfer was created.
    #[schemars(extend("format" = "date-time"))]
    pub created_at: String,
}

/// The state of a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReservationState {
    /// Pending; can be posted or voided.
    Open,
    /// Posted in full or in part.
    Posted,
    /// Voided.
    Voided,
    /// Expired.
    RanOut,
}

impl From<Option<Outcome>> for ReservationState {
    fn from(outcome: Option<Outcome>) -> Self {
        match outcome {
            None => ReservationState::Open,
            Some(Outcome::Posted) => ReservationState::Posted,
            Some(Outcome::Voided) => ReservationState::Voided,
            Some(Outcome::Expired) => ReservationState::RanOut,
        }
    }
}

/// Returns a transfer with the resulting balances.
pub(super) fn event_of<H: History>(ledger: &Ledger<H>, id: u128) -> Option<Event> {
    let Found::Transfer(transfer) = ledger.history().find(id) else {
        return None;
    };
    let mut found = None;
    let times = transfer.timestamp..=transfer.timestamp;
    let mut show = |event: &Event| found = Some(*event);
    ledger.history().events(times, 1, &mut show);
    found
}

pub(super) fn kind(transfer: &Transfer) -> TransferKind {
    match () {
        () if transfer.has(Transfer::PENDING) => TransferKind::Pending,
        () if transfer.has(Transfer::POST_PENDING_TRANSFER) => TransferKind::Post,
        () if transfer.has(Transfer::VOID_PENDING_TRANSFER) => TransferKind::Void,
        () => TransferKind::Final,
    }
}

impl TransferReply {
    /// Returns the names or numbers of the debit and credit accounts.
    pub(super) fn accounts(&self) -> [String; 2] {
        let named =
            |name: &Option<String>, id: Number| name.clone().unwrap_or_else(|| id.to_string());
        [
            named(&self.debit_account, self.debit_account_id),
            named(&self.credit_account, self.credit_account_id),
        ]
    }

    pub(super) fn of(event: &Event, words: &Words) -> TransferReply {
        let transfer = &event.transfer;
        TransferReply {
            expires_at: transfer.expires_at().map(|time| Exact(time).to_string()),
            state: None,
            debit_account: words.name(transfer.debit_account_id),
            credit_account: words.name(transfer.credit_account_id),
            debit_balance: words.balance(event, transfer.debit_account_id),
            credit_balance: words.balance(event, transfer.credit_account_id),
            id: Number(transfer.id),
            kind: kind(transfer),
            debit_account_id: Number(transfer.debit_account_id),
            credit_account_id: Number(transfer.credit_account_id),
            amount: Number(transfer.amount),
            pending_id: Number(transfer.pending_id),
            ledger: transfer.ledger,
            code: transfer.code,
            user_data_128: Number(transfer.user_data_128),
            created_at: Exact(transfer.timestamp).to_string(),
        }
    }
}

async fn transfer_of(
    context: &RequestContext<'_>,
    id: Number,
    consistency: Consistency,
) -> Result<TransferReply, Problem> {
    let found = read(context, consistency, move |ledger| {
        let event = event_of(ledger, id.0)?;
        let is_pending = event.transfer.has(Transfer::PENDING);
        let state = is_pending.then(|| ledger.history().outcome(id.0).into());
        Some((event, state))
    });
    let none = || Problem::new(P::NotFound, format!("transfer {id} not found"));
    let (found, state) = found.await?.ok_or_else(none)?;
    let words = Words::of(context, consistency, &[found]).await?;
    Ok(TransferReply {
        state,
        ..TransferReply::of(&found, &words)
    })
}

operations! {
    /// Creates a transfer.
    Write: WriteRequest => TransferReply, at "/v1/ledger/transfers/{id}", by write,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerTransfer",
            WRITES,
            "Transfer or reserve an amount between two accounts",
            Reply::json::<TransferReply>("The new or existing transfer."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The transfer.")
        .verb(
            "transfer",
            &[
                ("debit_account_id", "debit"),
                ("credit_account_id", "credit"),
                ("pending_id", "pending"),
            ],
        );

    /// Reads a transfer.
    GetTransfer: GetTransferRequest => TransferReply, at Write::PATH, by get_transfer,
        Operation::read::<Self>("ledgerGetTransfer", READS, "Show a transfer", "The transfer.")
            .with_errors(READ_ERRORS)
            .verb("get", &[]);

    /// Creates a batch of transfers.
    Transfers: TransfersRequest => TransfersReply, at "/v1/ledger/transfers", by transfers,
        Operation::change::<Self>(
            Method::POST,
            "ledgerTransfers",
            WRITES,
            "Create a batch of transfers, independently or atomically",
            Reply::json::<TransfersReply>("One result per transfer."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The transfers.")
        .verb("transfers", &[("transfers", "")]),
        fault: transfers_failure;
}

async fn write(context: RequestContext<'_>, request: WriteRequest) -> HandlerResult<TransferReply> {
    let ids = WriteRequest::ids(&context, std::slice::from_ref(&request)).await?;
    let transfer = request.transfer(&ids)?;
    let change = Change::Transfers(std::slice::from_ref(&transfer));
    let results = create(&context, change, CreateResult::<TransferStatus>::from_bytes).await?;
    let status = results[0].status;
    if !matches!(status, TransferStatus::Created | TransferStatus::Exists) {
        let cause = Cause { transfer, status };
        return Err(transfer_problem(&context, "the transfer", &cause).await);
    }
    transfer_of(&context, request.id, Consistency::Stale)
        .await
        .map(TypedResponse::from)
}

/// Identifies a transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetTransferRequest {
    /// The transfer id.
    pub id: Number,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

async fn get_transfer(
    context: RequestContext<'_>,
    request: GetTransferRequest,
) -> HandlerResult<TransferReply> {
    let transfer = transfer_of(&context, request.id, request.consistency);
    transfer.await.map(TypedResponse::from)
}

/// A batch of transfers to create.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransfersRequest {
    /// The transfers, in execution order.
    pub transfers: Vec<WriteRequest>,
    /// Makes the batch atomic, as for a sale with its tax and fees. If one transfer is rejected, the whole request
    /// fails with its error.
    #[serde(default)]
    pub all_or_none: bool,
}

/// The results of a batch of transfers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransfersReply {
    /// One result per transfer, in request order.
    pub results: Vec<Transferred>,
}

/// The result of a transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Transferred {
    /// The transfer id.
    pub id: Number,
    /// `created`, `exists`, or the reason why the transfer was rejected.
    pub status: String,
    /// The time at which the transfer was created or rejected.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
}

async fn transfers(
    context: RequestContext<'_>,
    request: TransfersRequest,
) -> HandlerResult<TransfersReply> {
    let count = request.transfers.len();
    if count == 0 || count > MAX_RESULTS {
        let detail = format!("`transfers` must have 1 to {MAX_RESULTS} items, got {count}");
        return Err(Problem::bad_request(detail));
    }
    let ids = WriteRequest::ids(&context, &request.transfers).await?;
    let transfers = request
        .transfers
        .iter()
        .map(|transfer| transfer.transfer(&ids));
    let mut transfers = transfers.collect::<Result<Vec<_>, _>>()?;
    if request.all_or_none {
        let (_, others) = transfers.split_last_mut().expect("there is one");
        others
            .iter_mut()
            .for_each(|transfer| transfer.flags |= Transfer::LINKED);
    }
    let results = if request.all_or_none {
        match create_all(&context, transfers.clone()).await? {
            Ok(results) => results,
            Err(cause) => {
                let id = cause.transfer.id;
                let message = format!("none of the {count} transfers was created: {id}");
                return Err(transfer_problem(&context, &message, &cause).await);
            }
        }
    } else {
        let change = Change::Transfers(&transfers);
        create(&context, change, CreateResult::<TransferStatus>::from_bytes).await?
    };
    let results = transfers
        .iter()
        .zip(results)
        .map(|(transfer, result)| Transferred {
            id: Number(transfer.id),
            status: result.status.name().to_owned(),
            at: Exact(result.timestamp).to_string(),
        });
    let results = results.collect();
    Ok(TypedResponse::from(TransfersReply { results }))
}

fn transfers_failure(reply: &TransfersReply) -> Option<String> {
    let is_made = |result: &&Transferred| result.status == "created" || result.status == "exists";
    let created = reply.results.iter().filter(is_made).count();
    let rejected = reply.results.len() - created;
    (rejected > 0).then(|| {
        format!(
            "{rejected} of {} transfers were rejected",
            reply.results.len()
        )
    })
}
