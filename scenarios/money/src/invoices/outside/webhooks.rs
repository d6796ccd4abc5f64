//! Receivers for Standard Webhooks.

use super::{Outside, Reply, header, signatures::webhook_signature};
use crate::invoices::{
    SECOND,
    check::{Check, ensure},
    model::text,
};
use holdfast_sim::clock::WORLD_BEGINS;
use http::{Method, StatusCode, request::Parts};
use serde_json::Value;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// In seconds.
const DAY: u64 = 86_400;

#[derive(Default)]
pub struct State {
    /// The signing secret of each webhook. A request for any other is not found.
    pub secrets: BTreeMap<String, String>,
    /// The events that have not been checked yet, by webhook and invoice, without duplicates.
    pub inbox: BTreeMap<(String, String), VecDeque<Value>>,
    /// The end of an outage.
    pub down_until: Duration,
    /// The body for each `webhook-id`.
    bodies: BTreeMap<String, String>,
}

impl Outside {
    pub(super) fn receive_webhook(&self, webhook: &str, head: &Parts, body: &str) -> Check<Reply> {
        let state = &mut self.state().webhooks;
        let Some(secret) = state
            .secrets
            .get(webhook)
            .filter(|_| self.world.now() >= state.down_until)
        else {
            return Ok((StatusCode::NOT_FOUND, Value::Null));
        };
        let id = header(head, "webhook-id");
        let signature = webhook_signature(secret, id, header(head, "webhook-timestamp"), body);
        let expected = (&Method::POST, "application/json", signature.as_str());
        let actual = (
            &head.method,
            header(head, "content-type"),
            header(head, "webhook-signature"),
        );
        ensure(expected == actual, "webhooks", || {
            format!("webhook {webhook}: expected {expected:?}, got {actual:?}")
        })?;

        // The nodes' clocks move by whole days, so only the time of day is known, to within their errors.
        let timestamp = header(head, "webhook-timestamp")
            .parse::<u64>()
            .unwrap_or(0);
        let now = WORLD_BEGINS.as_nanos() / SECOND + self.world.now().as_secs();
        let error = timestamp.abs_diff(now);
        ensure(
            error < 5_000 * DAY && (error + DAY / 4) % DAY < DAY / 2,
            "webhooks",
            || {
                format!(
                    "webhook {webhook}: expected a timestamp near {now}, give or take whole days, got {timestamp}"
                )
            },
        )?;

        if let Some(first) = state.bodies.get(id) {
            self.world.mark("webhook-repeated");
            ensure(first == body, "webhooks", || {
                format!("redelivery of {id}: expected {first}, got {body}")
            })?;
        } else {
            state.bodies.insert(id.to_owned(), body.to_owned());
            let event: Value = serde_json::from_str(body).unwrap_or_default();
            let key = (webhook.to_owned(), text(&event["data"]["id"]).to_owned());
            state.inbox.entry(key).or_default().push_back(event);
        }
        Ok((
            *self.rng().pick(&[StatusCode::OK, StatusCode::ACCEPTED]),
            Value::Null,
        ))
    }
}
