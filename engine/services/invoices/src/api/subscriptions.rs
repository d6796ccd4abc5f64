//! Operations that create, change, cancel and read subscriptions.

use super::{
    AtId, Dependency, PAGE, READ_ERRORS, READS, ReadRequest, WRITE_ERRORS, WRITES, propose, read,
    read_back, require, show,
};
use holdfast_api::{
    HandlerResult, Problem, RequestContext, Typed, TypedResponse, operations,
    page::{ListRequest, Page},
    table::{Operation, Reply},
};
use holdfast_invoices_state::{
    command::Order,
    store,
    types::{ChangeRequest, SubscribeRequest, Subscription},
};
use holdfast_money::Date;
use holdfast_tables::{Reader, params};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const fn changing<T: Typed>(method: Method, id: &'static str, summary: &'static str) -> Operation {
    Operation::change::<T>(
        method,
        id,
        WRITES,
        summary,
        Reply::json::<Subscription>("The subscription."),
    )
    .with_errors(WRITE_ERRORS)
}

async fn change(
    context: &RequestContext<'_>,
    id: String,
    order: Order,
) -> Result<TypedResponse<Subscription>, Problem> {
    let (_, is_replayed) = propose(context, order).await?;
    let subscription = read_back(context.backend, move |tables| {
        store::subscription(tables, &id)
    })
    .await?;
    Ok(TypedResponse::from(subscription).replayed(is_replayed))
}

operations! {
    /// Creates a subscription.
    Subscribe: SubscribeRequest => Subscription, at "/v1/invoices/subscriptions/{id}", by subscribe,
        changing::<Self>(
            Method::PUT,
            "invoicesSubscribe",
            "Create a subscription that is invoiced every period",
        )
        .with_body::<Self>("The subscription terms.")
        .verb("subscribe", &[("lines", "line")]),
        show: show::subscription;

    /// Replaces the lines of a subscription.
    Change: ChangeRequest => Subscription, at "/v1/invoices/subscriptions/{id}/change", by handle_change,
        changing::<Self>(
            Method::POST,
            "invoicesChange",
            "Replace the lines of a subscription, with proration",
        )
        .with_body::<Self>("The lines.")
        .verb("change", &[("lines", "line")]),
        show: show::subscription;

    /// Cancels a subscription.
    Cancel: CancelRequest => Subscription, at "/v1/invoices/subscriptions/{id}/cancel", by cancel,
        changing::<Self>(
            Method::POST,
            "invoicesCancel",
            "Cancel a subscription at the end of its period, or earlier",
        )
        .with_body::<Self>("The effective date.")
        .verb("cancel", &[]),
        show: show::subscription;

    /// Reads a subscription.
    GetSubscription: ReadRequest => Subscription, at Subscribe::PATH, by get_subscription,
        Operation::read::<Self>(
            "invoicesSubscription",
            READS,
            "Show a subscription",
            "The subscription.",
        )
        .with_errors(READ_ERRORS)
        .verb("subscription", &[]),
        show: show::subscription;

    /// Lists the subscriptions.
    Subscriptions: ListRequest => Page<Subscription>, at "/v1/invoices/subscriptions", by subscriptions,
        Operation::read::<Self>(
            "invoicesSubscriptions",
            READS,
            "List subscriptions",
            "A page of subscriptions, ordered by id.",
        )
        .with_errors(READ_ERRORS)
        .verb("subscriptions", &[]),
        header: "ID  STATUS  CUSTOMER  INTERVAL  INVOICES",
        show: |page| page.items.iter().map(show::subscription).collect();
}

async fn subscribe(
    context: RequestContext<'_>,
    mut request: SubscribeRequest,
) -> HandlerResult<Subscription> {
    request.normalize().map_err(Problem::bad_request)?;
    require(
        &context,
        &[
            (request.send, Dependency::Mail),
            (request.collect, Dependency::Provider),
        ],
    )?;
    change(&context, request.id.clone(), Order::Subscribe(request)).await
}

async fn handle_change(
    context: RequestContext<'_>,
    mut request: ChangeRequest,
) -> HandlerResult<Subscription> {
    request.normalize().map_err(Problem::bad_request)?;
    change(&context, request.id.clone(), Order::Change(request)).await
}

/// A subscription to cancel.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SubscriptionCancellation")]
pub struct CancelRequest {
    /// The subscription id.
    pub id: String,
    /// The date on which the cancellation takes effect, within the current period. A credit note is issued for the
    /// unused days. By default, the subscription runs to the end of the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Date>,
}

async fn cancel(
    context: RequestContext<'_>,
    CancelRequest { id, from }: CancelRequest,
) -> HandlerResult<Subscription> {
    change(&context, id.clone(), Order::Cancel { id, from }).await
}

async fn get_subscription(
    context: RequestContext<'_>,
    ReadRequest { id, consistency }: ReadRequest,
) -> HandlerResult<Subscription> {
    read(context.backend, consistency, move |tables| {
        store::subscription(tables, &id)
    })
    .await
    .map(TypedResponse::from)
}

async fn subscriptions(
    context: RequestContext<'_>,
    request: ListRequest,
) -> HandlerResult<Page<Subscription>> {
    let read = |tables: Reader<'_>, from: Option<AtId>, limit| {
        let sql = "SELECT body FROM invoices_subscriptions WHERE id > ?1 ORDER BY id LIMIT ?2";
        tables.all(
            sql,
            params![from.unwrap_or_default().0, limit as i64],
            store::body::<Subscription>,
        )
    };
    context
        .list(&request, PAGE, read, |last| AtId(last.terms.id.clone()))
        .await
        .map(Page::response)
}
