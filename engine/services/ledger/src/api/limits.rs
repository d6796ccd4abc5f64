//! Minimum and maximum account balances.

use super::{
    AccountName, Signed, WRITE_ERRORS, WRITES, account_name,
    accounts::{AccountReply, account_of, unknown},
    propose, read,
    sign::flip_limits,
    tables,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, TypedResponse, operations,
    table::{Operation, Reply},
};
use holdfast_ledger::BalanceLimits;
use holdfast_ledger_books::Change;
use holdfast_ledger_state::names;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The new balance limits of an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LimitRequest {
    /// The account number or name.
    pub id: AccountName,
    /// The minimum balance, such as -50000 for a credit line. Reserved amounts count toward it. Omit for no minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<Signed>,
    /// The maximum balance. Omit for no maximum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceiling: Option<Signed>,
}

operations! {
    /// Sets the balance limits of an account.
    Limit: LimitRequest => AccountReply, at "/v1/ledger/accounts/{id}/limits", by limit,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerLimit",
            WRITES,
            "Set the minimum and maximum balance of an account, replacing the previous limits",
            Reply::json::<AccountReply>(
                "The account. If its balance is already outside a new limit, it can only move toward that limit.",
            ),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The limits.")
        .verb("limit", &[]);
}

async fn limit(context: RequestContext<'_>, request: LimitRequest) -> HandlerResult<AccountReply> {
    let id = account_name::id(&context, &request.id).await?;
    let found = read(&context, Consistency::Linearizable, move |ledger| {
        !ledger.lookup_accounts(&[id]).is_empty()
    });
    if !found.await? {
        return Err(unknown(&request.id));
    }
    let is_inverted = |(floor, ceiling): (Signed, Signed)| floor > ceiling;
    if request.floor.zip(request.ceiling).is_some_and(is_inverted) {
        return Err(Problem::bad_request("`floor` must not be above `ceiling`"));
    }
    let named = tables(&context, Consistency::Linearizable, move |reader| {
        names(reader, [id])
    });
    let class = named.await?.remove(&id).and_then(|named| named.class);
    let floor = request.floor.map(|floor| floor.0);
    let ceiling = request.ceiling.map(|ceiling| ceiling.0);
    let [floor, ceiling] = flip_limits(class, floor, ceiling);
    let limits = BalanceLimits {
        floor: floor.unwrap_or(i128::MIN),
        ceiling: ceiling.unwrap_or(i128::MAX),
        ..BalanceLimits::none(id)
    };
    propose(&context, Change::Limits(limits)).await?;
    let account = account_of(&context, &request.id, Consistency::Stale);
    account.await.map(TypedResponse::from)
}
