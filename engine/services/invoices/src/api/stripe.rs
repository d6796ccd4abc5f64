//! Receives Stripe's webhook events.

use super::{WRITE_ERRORS, outside, stripe_account};
use crate::worker::check_signature;
use holdfast_api::{
    Backend, Problem, ProblemKind as P, ReplyBody,
    call::json_reply,
    table::{Access, BodyLimit, Call, Content, Effect, Head, Operation, Path, Reply, RequestBody},
};
use holdfast_invoices_state::{apply::StripeAccount, stripe::events};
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
        errors: WRITE_ERRORS,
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
    if let Err(reason) = check_signature(&secret.0, header.unwrap_or_default(), &body, now) {
        // Unauthenticated clients can trigger this, so log at most one line per minute.
        if outside(call.parts)
            .warned_in
            .swap(now / 60, Ordering::Relaxed)
            != now / 60
        {
            tracing::warn!(reason, "rejected a Stripe event");
        }
        return Err(Problem::bad_request(format!("event rejected: {reason}")));
    }
    let event: Value =
        serde_json::from_slice(&body).map_err(|error| Problem::bad_request(error.to_string()))?;
    let key = outside(call.parts).section.stripe_key.as_ref();
    let applied = if key.is_some_and(|key| events::is_of_other_mode(&event, &key.0)) {
        Err(Problem::bad_request(
            "event rejected: its `livemode` does not match the mode of invoices.stripe_key",
        ))
    } else {
        apply_event(call.backend, call.operation.id, &event).await
    };
    applied.inspect_err(|problem| {
        tracing::warn!(
            event = event["id"].as_str(),
            reason = problem.detail,
            "cannot apply a Stripe event"
        );
    })?;
    Ok(json_reply(&json!({"received": true})))
}

/// Applies an authenticated event. Stripe repeats it after an error.
async fn apply_event(backend: &Backend, operation: &str, event: &Value) -> Result<(), Problem> {
    let actions = events::actions(event).map_err(rejected)?;

    // A payment that its invoice has rejected is recorded too, so that it raises the alarm.
    let mut result = Ok(());
    for action in actions {
        let command = stripe_account::command(backend, action);
        let proposal = backend.propose_to::<StripeAccount>(caller(operation), &command);
        result = result.and(proposal.await?.outcome.map(drop));
    }
    Ok(result?)
}

fn rejected(field: events::InvalidField) -> Problem {
    Problem::bad_request(format!("event rejected: {field}"))
}

fn caller(operation: &str) -> Caller {
    Caller {
        actor: "stripe".to_owned(),
        operation: operation.to_owned(),
        idempotency: None,
    }
}
