//! Receives Stripe's webhook events.

use super::{OF_CHANGES, command, outcome, outside};
use crate::{
    Invoices,
    worker::{check_signature, reported_payment},
};
use holdfast_api::{
    Problem, ProblemKind as P, ReplyBody,
    call::json_reply,
    table::{Access, BodyLimit, Call, Content, Effect, Head, Operation, Path, Reply, RequestBody},
};
use holdfast_tables::Caller;
use http::{Method, Response};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;

/// The Stripe webhook endpoint. Events are authenticated by their signature instead of an API key.
pub(super) const STRIPE: &[Path] = &[Path {
    template: "/stripe/events",
    label: "invoices",
    parameters: &[],
    operations: &[Operation {
        method: Method::POST,
        head: Head::No,
        id: "invoicesStripeEvent",
        summary: "Receive a Stripe webhook event",
        access: Access::Open,
        effect: Effect::Change,
        parameters: &[],
        types: None,
        request: Some(RequestBody {
            content: Content::Bytes,
            limit: BodyLimit::Value,
            about: "The event.",
        }),
        reply: Reply::text("application/json", "The event was processed or ignored."),
        refusals: OF_CHANGES,
        run: |call| Box::pin(stripe_event(call)),
    }],
}];

async fn stripe_event(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let secret = outside(call.parts).section.stripe_webhook_secret.as_ref();
    let secret = secret.ok_or_else(|| {
        Problem::new(
            P::NotFound,
            "invoices.stripe_webhook_secret is not set in the node's configuration",
        )
    })?;
    let body = call.read_body().await?;
    let header = call
        .head
        .headers
        .get("stripe-signature")
        .and_then(|header| header.to_str().ok());
    let now = call.backend.host.unix_time().as_nanos() / 1_000_000_000;
    if let Err(why) = check_signature(&secret.0, header.unwrap_or_default(), &body, now) {
        // Unauthenticated clients can trigger this, so log at most one line per minute.
        if outside(call.parts)
            .warned_in
            .swap(now / 60, Ordering::Relaxed)
            != now / 60
        {
            tracing::warn!(why, "rejected a Stripe event");
        }
        return Err(Problem::bad_request(format!("event rejected: {why}")));
    }
    let event: Value =
        serde_json::from_slice(&body).map_err(|error| Problem::bad_request(error.to_string()))?;
    if let Some(order) = reported_payment(&event) {
        let caller = Caller {
            actor: "stripe".to_owned(),
            operation: call.operation.id.to_owned(),
            idempotency: None,
        };
        let carried = call
            .backend
            .propose_to::<Invoices>(caller, &command(call.backend, order))
            .await?;
        outcome(carried).inspect_err(|problem| {
            tracing::warn!(
                event = event["id"].as_str(),
                why = problem.detail,
                "Stripe reported a payment that cannot be applied to any invoice"
            );
        })?;
    }
    Ok(json_reply(&json!({"received": true})))
}
