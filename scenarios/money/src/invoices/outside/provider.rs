//! A payment provider with Stripe's payment intents. It may forget an idempotency key at any time, except one whose
//! response was an internal error.

use super::{
    Outside, Reply, header,
    lists::{self, Lists},
    signatures::stripe_header,
};
use crate::invoices::{
    api::node_seconds,
    check::{Check, Violation, ensure},
    model::text,
};
use holdfast_client::{Call, Client, ClientConfig, Effect};
use holdfast_harness::cluster::{self, endpoints};
use holdfast_host::Host;
use http::{Method, StatusCode, request::Parts};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

pub const API_KEY: &str = "sk_test_key";
pub const EVENT_SECRET: &str = "whsec_events";
/// The customer that has no default payment method.
pub const WITHOUT_DEFAULT: &str = "cus_3";

/// The number of times that a cluster without faults may read one payment, charge or balance transaction.
const MAX_READS: u32 = 40;

/// Returns the number of Stripe's units in a currency's minor unit.
pub fn units(currency: &str) -> i64 {
    if currency == "ISK" { 100 } else { 1 }
}

/// Returns the payment method that a customer is charged with by default.
pub fn default_method(customer: &str) -> String {
    format!("pm_default_{customer}")
}

/// Builds the event for a payment intent.
pub fn event(kind: &str, intent: &Value) -> Value {
    json!({"id": format!("evt_{}_{kind}", text(&intent["id"])), "type": kind, "data": {"object": intent}})
}

/// The requests that the provider delays.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Stall {
    #[default]
    Nothing,
    Everything,
    /// Those for existing payment intents.
    Intents,
}

pub type Objects = BTreeMap<String, Vec<Value>>;

#[derive(Default)]
pub struct State {
    pub stall: Stall,
    /// The payment intents that were confirmed and have not been checked yet.
    pub confirmed: Vec<usize>,
    /// The id of each is `pi_` followed by its index.
    pub intents: Vec<Value>,
    /// Read-only objects by `collection/id`. Each read returns the next version, up to the last. Null means not found.
    pub objects: Objects,
    pub lists: Lists,
    /// The request and the response for each idempotency key.
    keys: BTreeMap<String, (String, Reply)>,
    /// The number of reads of each path since the last fault.
    reads: BTreeMap<String, u32>,
}

fn error(status: StatusCode, message: &str) -> Reply {
    (status, json!({"error": {"message": message}}))
}

impl Outside {
    pub(super) async fn serve_provider(
        self: &Arc<Self>,
        host: &Host,
        head: &Parts,
        path: &[&str],
        body: &str,
    ) -> Check<Reply> {
        let authorization = header(head, "authorization");
        ensure(
            authorization == format!("Bearer {API_KEY}"),
            "charges",
            || format!("{}: expected the API key, got {authorization:?}", head.uri),
        )?;
        let is_for_intent = matches!(path, ["v1", "payment_intents", _, ..]);
        loop {
            let stall = self.state().provider.stall;
            if stall == Stall::Nothing || (stall == Stall::Intents && !is_for_intent) {
                break;
            }
            host.sleep(Duration::from_millis(50)).await;
        }

        if let (&Method::GET, ["v1", collection]) = (&head.method, path) {
            return self.list(collection, head.uri.query().unwrap_or_default());
        }
        if head.method == Method::GET && !path.contains(&"customers") {
            self.count_read(head.uri.path())?;
        }
        match (&head.method, path) {
            (&Method::GET, ["v1", collection, id])
                if let Some(reply) = self.read_object(collection, id) =>
            {
                Ok(reply)
            }
            (&Method::GET, ["v1", "customers", id]) => Ok((StatusCode::OK, customer(id))),
            // The seller's own checkout exists only in events.
            (&Method::GET, ["v1", "payment_intents", id]) if id.starts_with("pi_checkout_") => {
                Ok(error(StatusCode::NOT_FOUND, "no such payment intent"))
            }
            (&Method::GET, ["v1", "payment_intents", id]) => {
                Ok(self.read_intent(host, self.intent_index(id)?))
            }
            _ => self.post(host, head, path, body),
        }
    }

    fn list(&self, collection: &str, query: &str) -> Check<Reply> {
        let state = &self.state().provider;
        let objects = match collection {
            "events" => &state.lists.events,
            "balance_transactions" => &state.lists.transactions,
            "payouts" => &state.lists.payouts,
            "payment_intents" => &state.intents,
            _ => {
                let message = format!("expected a list of Stripe's API, got {collection}");
                return Err(Violation("charges", message));
            }
        };
        Ok(lists::page(objects, query))
    }

    /// Checks that a lookup ends once it has an answer, also if that is "not found".
    fn count_read(&self, path: &str) -> Check {
        if cluster::time_since_faults(&self.world).is_zero() {
            return Ok(());
        }
        let reads = &mut self.state().provider.reads;
        let count = reads.entry(path.to_owned()).or_default();
        *count += 1;
        ensure(*count <= MAX_READS, "charges", || {
            format!("expected at most {MAX_READS} reads of {path} after the last fault, got more")
        })
    }

    fn read_object(&self, collection: &str, id: &str) -> Option<Reply> {
        let key = format!(
            "{collection}/{}",
            percent_decode_str(id).decode_utf8_lossy()
        );
        let mut state = self.state();
        let versions = state.provider.objects.get_mut(&key)?;
        let object = match versions.len() {
            1 => versions[0].clone(),
            _ => versions.remove(0),
        };
        Some(match object {
            Value::Null => error(StatusCode::NOT_FOUND, "no such object"),
            object => (StatusCode::OK, object),
        })
    }

    fn post(
        self: &Arc<Self>,
        host: &Host,
        head: &Parts,
        path: &[&str],
        body: &str,
    ) -> Check<Reply> {
        let key = header(head, "idempotency-key");
        let request = format!("{} {} {body}", head.method, head.uri.path());
        let is_form = header(head, "content-type") == "application/x-www-form-urlencoded";
        ensure(
            head.method == Method::POST && is_form && !key.is_empty(),
            "charges",
            || {
                format!(
                    "expected a POST with a form and an idempotency key, got {request} with {:?}",
                    head.headers
                )
            },
        )?;
        let known = self.state().provider.keys.get(key).cloned();
        if let Some((first, reply)) = known {
            ensure(first == request, "charges", || {
                format!("idempotency key {key}: expected {first}, got {request}")
            })?;
            if reply.0.is_server_error() || self.rng().chance(0.4) {
                return Ok(reply);
            }
        }

        let form = url::form_urlencoded::parse(body.as_bytes());
        let form = Value::Object(
            form.map(|(name, value)| (name.into_owned(), json!(value)))
                .collect(),
        );
        // An internal error occurs before or after the request has had its effect.
        let is_failing = self.fails();
        let has_effect = !is_failing || self.rng().chance(0.5);
        let mut reply = match path {
            _ if !has_effect => Reply::default(),
            ["v1", "payment_intents"] => self.create_intent(host, &form),
            ["v1", "payment_intents", id, "cancel"] => self.cancel(self.intent_index(id)?),
            ["v1", "payment_intents", id, "confirm"] if form["off_session"] == "true" => {
                self.confirm(host, self.intent_index(id)?)
            }
            _ => {
                return Err(Violation(
                    "charges",
                    format!("expected a request of Stripe's API, got {request}"),
                ));
            }
        };
        if is_failing {
            self.world.mark("provider-error-stored");
            let error = json!({"error": {"type": "api_error", "message": "internal error"}});
            reply = (StatusCode::INTERNAL_SERVER_ERROR, error);
        }
        self.state()
            .provider
            .keys
            .insert(key.to_owned(), (request, reply.clone()));
        Ok(reply)
    }

    fn intent_index(&self, id: &str) -> Check<usize> {
        let index = self
            .state()
            .provider
            .intents
            .iter()
            .position(|intent| intent["id"] == id);
        index.ok_or_else(|| {
            Violation(
                "charges",
                format!("expected the id of a payment intent, got {id}"),
            )
        })
    }

    fn create_intent(&self, host: &Host, form: &Value) -> Reply {
        let amount = text(&form["amount"]).parse::<i64>().unwrap_or(0);
        if amount <= 0 {
            return error(StatusCode::BAD_REQUEST, "the amount must be positive");
        }
        let State { intents, lists, .. } = &mut self.state().provider;
        let intent = json!({
            "id": format!("pi_{}", intents.len()),
            "status": "requires_confirmation",
            "created": seconds(host, lists),
            "amount": amount,
            "amount_received": 0,
            "currency": form["currency"],
            "customer": form["customer"],
            "payment_method": form["payment_method"],
            "metadata": {"holdfast_invoice": form["metadata[holdfast_invoice]"]},
        });
        intents.push(intent.clone());
        (StatusCode::OK, intent)
    }

    fn read_intent(self: &Arc<Self>, host: &Host, index: usize) -> Reply {
        let state = &mut self.state().provider;
        let intent = &mut state.intents[index];
        if intent["status"] == "processing" {
            let status = *self.rng().pick(&[
                "processing",
                "succeeded",
                "succeeded",
                "requires_payment_method",
            ]);
            self.set_status(host, intent, status, &mut state.lists);
        }
        (StatusCode::OK, intent.clone())
    }

    fn cancel(&self, index: usize) -> Reply {
        let intent = &mut self.state().provider.intents[index];
        if intent["status"] != "requires_confirmation" {
            return error(
                StatusCode::BAD_REQUEST,
                "the payment intent cannot be cancelled",
            );
        }
        self.world.mark("charge-cancelled");
        intent["status"] = json!("canceled");
        (StatusCode::OK, intent.clone())
    }

    fn confirm(self: &Arc<Self>, host: &Host, index: usize) -> Reply {
        let state = &mut self.state().provider;
        let intent = &mut state.intents[index];
        if intent["status"] != "requires_confirmation" {
            return error(
                StatusCode::BAD_REQUEST,
                "the payment intent cannot be confirmed",
            );
        }
        state.confirmed.push(index);

        let status = match self.rng().range(0, 20) {
            0..2 => "requires_payment_method",
            2 => "requires_action",
            3..6 => "processing",
            _ => "succeeded",
        };
        self.set_status(host, intent, status, &mut state.lists);
        if status == "requires_payment_method" {
            return error(StatusCode::PAYMENT_REQUIRED, "the card was declined");
        }
        (StatusCode::OK, intent.clone())
    }

    fn set_status(
        self: &Arc<Self>,
        host: &Host,
        intent: &mut Value,
        status: &str,
        lists: &mut Lists,
    ) {
        intent["status"] = json!(status);
        let kind = match status {
            "succeeded" => {
                intent["amount_received"] = intent["amount"].clone();
                let amount = intent["amount"].as_i64().unwrap_or_default();
                let money = (amount, text(&intent["currency"]));
                lists.add_transaction("charge", None, money, seconds(host, lists));
                "payment_intent.succeeded"
            }
            "processing" => "payment_intent.processing",
            _ => {
                self.world.mark("charge-declined");
                "payment_intent.payment_failed"
            }
        };
        let mut event = event(kind, intent);
        event["created"] = json!(seconds(host, lists));
        if !lists.events.iter().any(|known| known["id"] == event["id"]) {
            lists.add_event(event.clone());
        }
        if self.rng().chance(0.5) {
            host.spawn("provider-event", self.clone().report(host.clone(), event));
        }
    }

    /// Sends an event twice, each time to a random node after a random delay.
    async fn report(self: Arc<Self>, host: Host, event: Value) {
        let endpoints = endpoints(self.world.plan().nodes);
        let mut accepted = 0;
        for _ in 0..2 {
            let delay = self.rng().magnitude(1, 1_500);
            host.sleep(Duration::from_millis(delay)).await;

            let node = self.rng().range(0, endpoints.len() as u64) as usize;
            let client = Client::new(
                &host,
                ClientConfig::single_attempt(vec![endpoints[node].clone()]),
            );
            let mut call = Call::new(Method::POST, "/stripe/events", Effect::Command).json(&event);
            call.headers.push(stripe_header(
                EVENT_SECRET,
                node_seconds(&self.world, node as u32),
                &event,
            ));
            accepted += u32::from(client.send(&call).await.is_ok());
        }
        if accepted == 2 {
            self.world.mark("provider-event-repeated");
        }
    }
}

fn seconds(host: &Host, lists: &Lists) -> u64 {
    host.unix_time().as_nanos() / crate::invoices::SECOND + lists.clock_offset
}

fn customer(id: &str) -> Value {
    let method = default_method(id);
    match id {
        WITHOUT_DEFAULT => json!({"id": id, "invoice_settings": {"default_payment_method": null}}),
        "cus_2" => json!({"id": id, "default_source": method}),
        _ => {
            json!({"id": id, "invoice_settings": {"default_payment_method": method}, "default_source": "card_old"})
        }
    }
}
