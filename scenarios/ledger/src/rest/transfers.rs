//! Transfers, alone and in batches.

use super::{
    RestClient,
    accounts::UNLIMITED,
    books::{Description, Transaction, kind, nonzero},
    feed::number,
    http::{Request, Response, without_nulls},
    time::{parse_time, time},
};
use crate::client::Checked;
use holdfast_api::ProblemKind::{self, BadRequest, NotFound, WrongStatus};
use holdfast_ledger::{CreateResult, Transfer, TransferStatus as S};
use holdfast_ledger_fast_lane::generate::pick_stable;
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

/// The first transfer id, which is above those of other clients.
const FIRST_ID: u128 = 1 << 100;
/// An id that no account or transfer has.
const UNUSED_ID: u128 = 7_999;
/// The time for a batch that created nothing, whose own time is unknown. Every reservation has expired by then.
const LATE: u64 = 1 << 62;
/// The earliest time for such a batch, at which no open reservation has expired.
const EARLY: u64 = 1 << 10;

type Results = Vec<CreateResult<S>>;

/// The transfers of one request, as JSON and as records.
#[derive(Clone)]
pub(super) struct TransferBatch {
    bodies: Vec<Value>,
    transfers: Vec<Transfer>,
    is_atomic: bool,
}

impl RestClient {
    pub(super) async fn transfer(&mut self, rng: &mut SeededRng) -> Checked {
        let mut order = self.order(rng, 1);
        if rng.chance(0.1)
            && self
                .books
                .model
                .transfers()
                .contains_key(&order.transfers[0].id)
        {
            order.transfers[0].code = 9;
            order.bodies[0]["code"] = 9.into();
        }
        let id = order.transfers[0].id;
        let mut body = order.bodies[0].clone();
        body["id"] = Value::Null;
        let response = self
            .http
            .send(&Request::put(&["transfers", &id.to_string()], body))
            .await?;
        self.switch_node(rng);

        let update = self.read_update().await?;
        let (first, again) = self.execute(&order, &update.transfers());
        expect_either(&response, status(first[0].status), status(again[0].status))?;
        self.check_update(&update)?;
        self.sent_transfers.push(order);
        if response.outcome.is_err() {
            return Ok(());
        }

        // The node may not have the latest names and types yet, and the reservation may expire at any time.
        let mut expected = self
            .books
            .transfer_with_state_json(id)
            .expect("it was created");
        let mut unsettled = Vec::new();
        if !expected["expires_at"].is_null() {
            unsettled.push("state");
        }
        if self.world.plan().nodes > 1 {
            unsettled.extend([
                "debit_account",
                "credit_account",
                "debit_balance",
                "credit_balance",
            ]);
        }
        for field in unsettled {
            expected[field] = response.body()[field].clone();
        }
        response.expect(&Ok(without_nulls(expected)))
    }

    pub(super) async fn transfer_batch(&mut self, rng: &mut SeededRng) -> Checked {
        let count = rng.range(2, 6);
        let order = self.order(rng, count);
        let body = json!({"transfers": order.bodies, "all_or_none": order.is_atomic});
        let response = self
            .http
            .send(&Request::new(Method::POST, &["transfers"], body))
            .await?;
        self.switch_node(rng);

        let exists = |transfer: &Transfer| self.books.model.transfers().contains_key(&transfer.id);
        let is_repeated = order.transfers.iter().all(exists);
        let update = self.read_update().await?;
        let (mut first, mut again) = self.execute(&order, &update.transfers());
        if order.is_atomic {
            let cause = |results: &Results| {
                let mut causes = results
                    .iter()
                    .filter(|result| result.status != S::LinkedEventFailed);
                causes.try_for_each(|result| status(result.status))
            };
            // If a reservation had not expired yet, a later transfer of the batch is the cause.
            let is_early_rejection =
                response.outcome.is_err() && update.transfers().is_empty() && {
                    let mut model = self.books.model.clone();
                    let early = model.create_transfers(EARLY, &order.transfers);
                    response.expect_status(cause(&early)).is_ok()
                };
            if !is_early_rejection {
                expect_either(&response, cause(&first), cause(&again))?;
            }
            if response.outcome.is_err() {
                return self.check_update(&update);
            }
            again
                .iter_mut()
                .for_each(|result| result.status = S::Exists);
            if is_repeated {
                first.clone_from(&again);
            }
        }

        let expected = order.transfers.iter().enumerate().map(|(index, transfer)| {
            let actual = &response.body()["results"][index];
            let is_second = response.is_retry && actual["status"] == again[index].status.name();
            let result = if is_second {
                again[index]
            } else {
                first[index]
            };
            let at = match result.status {
                S::Created | S::Exists => {
                    json!(time(self.books.model.transfers()[&transfer.id].timestamp))
                }
                _ => actual["at"].clone(),
            };
            json!({"id": transfer.id.to_string(), "status": result.status.name(), "at": at})
        });
        response.expect(&Ok(json!({"results": expected.collect::<Vec<_>>()})))?;
        self.sent_transfers.push(order);
        self.check_update(&update)
    }

    /// Executes an order on the model, at the time at which it `created` transfers. Returns its results, and those of a
    /// retry.
    fn execute(&mut self, order: &TransferBatch, created: &[&Value]) -> (Results, Results) {
        let transfers = &order.transfers;
        let time = created.first().and_then(|first| {
            let index = transfers
                .iter()
                .position(|transfer| transfer.id == number(&first["id"]))?;
            Some(parse_time(&first["created_at"]).max(1) + (transfers.len() - 1 - index) as u64)
        });
        let known = self.books.model.events().len();
        let results = self
            .books
            .model
            .create_transfers(time.unwrap_or(LATE), transfers);
        for result in &results {
            let is_created = result.status == S::Created;
            self.world.mark(if is_created {
                "transfer-created"
            } else {
                "transfer-rejected"
            });
        }

        let events = self.books.model.events()[known..].iter();
        let posted = events.filter(|event| matches!(kind(&event.transfer), "final" | "post"));
        self.books
            .transactions
            .extend(posted.map(|event| Transaction {
                description: Description {
                    id: event.transfer.id.to_string(),
                    ..Description::default()
                },
                is_standalone: true,
                events: vec![*event],
                reversed_by: None,
                has_rejected_reversal: false,
            }));
        (
            results,
            self.books.model.clone().create_transfers(LATE, transfers),
        )
    }

    /// Generates new transfers, or repeats an earlier request.
    fn order(&self, rng: &mut SeededRng, count: u64) -> TransferBatch {
        let earlier = self
            .sent_transfers
            .iter()
            .filter(|order| (order.transfers.len() == 1) == (count == 1));
        let earlier = pick_stable(rng, earlier, |order| order.transfers[0].id);
        if let Some(order) = earlier.filter(|_| rng.chance(0.25)) {
            return order.clone();
        }

        let mut order = TransferBatch {
            bodies: Vec::new(),
            transfers: Vec::new(),
            is_atomic: count > 1 && rng.chance(0.5),
        };
        for index in 1..=count {
            let resolution = self.resolution(rng);
            let (mut transfer, mut body) = resolution.unwrap_or_else(|| self.payment(rng));
            transfer.id = FIRST_ID + u128::from(self.step) * 10 + u128::from(index);
            transfer.user_data_128 = *rng.pick(&[0, 0, 3]);
            body["id"] = transfer.id.to_string().into();
            body["kind"] = json!(Some(kind(&transfer)).filter(|kind| *kind != "final"));
            body["user_data_128"] = json!(nonzero(transfer.user_data_128));
            if order.is_atomic && index < count {
                transfer.flags |= Transfer::LINKED;
            }
            order.bodies.push(without_nulls(body));
            order.transfers.push(transfer);
        }
        order
    }

    fn payment(&self, rng: &mut SeededRng) -> (Transfer, Value) {
        let debit = self.pick_account(rng, None);
        let mut transfer = Transfer {
            debit_account_id: debit.id,
            credit_account_id: self.pick_account(rng, Some(&debit)).id,
            amount: self.amount(rng, &debit),
            ledger: debit.ledger,
            code: *rng.pick(&[1, 1, 5]),
            flags: *rng.pick(&[0, 0, Transfer::PENDING]),
            ..Transfer::default()
        };
        let mut states_ledger = rng.chance(0.3);
        match rng.range(0, 40) {
            0 => transfer.credit_account_id = UNUSED_ID,
            1 => transfer.debit_account_id = UNUSED_ID,
            2 | 3 => transfer.credit_account_id = self.pick_account(rng, None).id,
            4 => transfer.amount = 0,
            5 => (transfer.flags, transfer.timeout) = (0, 1),
            6 => (transfer.ledger, states_ledger) = (1, true),
            7..14 => {
                let ids = UNLIMITED.map(|name| self.books.resolve(name).expect("it is open"));
                [transfer.debit_account_id, transfer.credit_account_id] = ids;
                transfer.ledger = super::CURRENCY;
                transfer.flags = Transfer::PENDING;
                transfer.timeout = *rng.pick(&[1, 1, 2, 5]);
            }
            _ => {}
        }
        let body = json!({
            "debit_account_id": self.refer_to(rng, transfer.debit_account_id),
            "credit_account_id": self.refer_to(rng, transfer.credit_account_id),
            "amount": transfer.amount.to_string(),
            "expires_after": (transfer.timeout != 0).then_some(transfer.timeout),
            "ledger": states_ledger.then_some(transfer.ledger),
            "code": (transfer.code != 1).then_some(transfer.code),
        });
        (transfer, body)
    }

    /// Sometimes returns a post or a void.
    fn resolution(&self, rng: &mut SeededRng) -> Option<(Transfer, Value)> {
        let model = &self.books.model;
        let id = |transfer: &&Transfer| transfer.id;
        let all = model.transfers().values();
        let pending = match rng.range(0, 24) {
            0 => pick_stable(rng, all, id)?,
            1 | 2 => pick_stable(rng, all.filter(|transfer| kind(transfer) == "pending"), id)?,
            3..10 => pick_stable(rng, model.open_reservations(), id)?,
            _ => return None,
        };

        let (flags, full_amount) = *rng.pick(&[
            (Transfer::POST_PENDING_TRANSFER, u128::MAX),
            (Transfer::VOID_PENDING_TRANSFER, 0),
        ]);
        let amounts = [pending.amount, pending.amount / 2, pending.amount + 1];
        let amount = rng.chance(0.4).then(|| *rng.pick(&amounts));
        let debit = rng
            .chance(0.2)
            .then(|| *rng.pick(&[pending.debit_account_id, pending.credit_account_id]));
        let transfer = Transfer {
            pending_id: if rng.chance(0.05) {
                UNUSED_ID
            } else {
                pending.id
            },
            debit_account_id: debit.unwrap_or(0),
            amount: amount.unwrap_or(full_amount),
            flags,
            ..Transfer::default()
        };
        let body = json!({
            "pending_id": transfer.pending_id.to_string(),
            "debit_account_id": debit.map(|id| self.books.label(id)),
            "amount": amount.map(|amount| amount.to_string()),
        });
        Some((transfer, body))
    }
}

/// Returns the HTTP outcome of a result code that the workload can cause.
fn status(status: S) -> Result<(), ProblemKind> {
    match status {
        S::Created | S::Exists => Ok(()),
        S::DebitAccountNotFound | S::CreditAccountNotFound | S::PendingTransferNotFound => {
            Err(NotFound)
        }
        S::AccountsMustBeDifferent
        | S::AccountsMustHaveTheSameLedger
        | S::TransferMustHaveTheSameLedgerAsAccounts
        | S::TimeoutReservedForPendingTransfer => Err(BadRequest),
        _ => Err(WrongStatus),
    }
}

/// Checks the status of a response, which after a retry may be that of a second execution.
fn expect_either(
    response: &Response,
    first: Result<(), ProblemKind>,
    again: Result<(), ProblemKind>,
) -> Checked {
    if response.is_retry && response.expect_status(again).is_ok() {
        return Ok(());
    }
    response.expect_status(first)
}
