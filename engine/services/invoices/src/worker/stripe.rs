//! The Stripe integration: charges as payment intents, and the signatures of webhook events.

use super::provider::{Intent, Provider, ProviderError, Receipt};
use crate::InvoicesSection;
use data_encoding::HEXLOWER;
use holdfast_host::{BoxFuture, Host};
use holdfast_http::{BodyPolicy, Client, Request};
use holdfast_invoices_state::{
    stripe::{
        PROCESSING, dates,
        events::{self, INVOICE, to_stripe_units},
    },
    types::{Charge, Summary},
};
use http::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::hmac;
use serde_json::Value;
use std::fmt;
use url::{Url, form_urlencoded};

/// The API version of all requests. Without it, Stripe would use the account's default, which can change.
const API_VERSION: &str = "2024-12-18.acacia";
/// The maximum size of a response, in bytes. A page has up to 100 events, each with a whole object.
const MAX_RESPONSE_BYTES: u64 = 16 << 20;
/// The maximum time between the signing of an event and its arrival, in seconds.
const TOLERANCE: u64 = 300;
const IN_A_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_');

/// A Stripe API client.
pub(super) struct Stripe {
    host: Host,
    client: Client,
    url: String,
    authorization: String,
}

/// The reason a request to Stripe did not succeed.
pub(super) enum ApiError {
    /// Stripe has rejected the request, and would do so again.
    Rejected(String),
    NotFound(String),
    /// The request may succeed later, or may have succeeded.
    Transient(String),
    /// Like `Transient`, but Stripe repeats this response for the same idempotency key.
    Internal(String),
    /// The API key lacks a permission, which an operator can grant.
    Forbidden(String),
}

impl ApiError {
    fn of_response(status: StatusCode, error: &Value) -> ApiError {
        let message = format!(
            "Stripe answers {status}: {}",
            error["message"].as_str().unwrap_or("it gives no reason")
        );
        let is_transient = !error.is_object()
            || error["type"] == "api_error"
            || matches!(error["code"].as_str(), Some("rate_limit" | "lock_timeout"));
        match status {
            // Omit the response, which may quote part of the API key.
            StatusCode::UNAUTHORIZED => {
                ApiError::Transient("Stripe does not take invoices.stripe_key".to_owned())
            }
            StatusCode::FORBIDDEN => {
                ApiError::Forbidden("invoices.stripe_key lacks a permission at Stripe".to_owned())
            }
            _ if status.is_server_error() => ApiError::Internal(message),
            _ if is_transient => ApiError::Transient(message),
            StatusCode::NOT_FOUND => ApiError::NotFound(message),
            StatusCode::BAD_REQUEST | StatusCode::PAYMENT_REQUIRED => ApiError::Rejected(message),
            _ => ApiError::Transient(message),
        }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ApiError::Rejected(message)
        | ApiError::NotFound(message)
        | ApiError::Transient(message)
        | ApiError::Internal(message)
        | ApiError::Forbidden(message)) = self;
        f.write_str(message)
    }
}

impl From<ApiError> for ProviderError {
    fn from(error: ApiError) -> ProviderError {
        match error {
            ApiError::Rejected(message) | ApiError::NotFound(message) => {
                ProviderError::Declined(message)
            }
            ApiError::Transient(message)
            | ApiError::Internal(message)
            | ApiError::Forbidden(message) => ProviderError::Unknown(message),
        }
    }
}

impl Stripe {
    /// Returns a client if the configuration has an API key.
    pub fn new(host: &Host, client: Client, section: &InvoicesSection) -> Option<Stripe> {
        let authorization = format!("Bearer {}", section.stripe_key.as_ref()?.0.trim());
        Some(Stripe {
            host: host.clone(),
            client,
            url: section.stripe_url.trim_end_matches('/').to_owned(),
            authorization,
        })
    }

    /// Sends a request to a path below `/v1`: a POST if an idempotency key and a form are given, otherwise a GET.
    async fn request(
        &self,
        path: &[&str],
        post: Option<(&str, &[(&str, &str)])>,
    ) -> Result<Value, ApiError> {
        self.send(path, &[], post).await
    }

    async fn send(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        post: Option<(&str, &[(&str, &str)])>,
    ) -> Result<Value, ApiError> {
        let unknown = |error: &dyn fmt::Display| ApiError::Transient(format!("Stripe: {error}"));
        let path: String = path
            .iter()
            .map(|part| format!("/{}", utf8_percent_encode(part, IN_A_PATH)))
            .collect();
        let mut url =
            Url::parse(&format!("{}/v1{path}", self.url)).map_err(|error| unknown(&error))?;
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        let request = match post {
            None => Ok(Request::get(url)),
            Some((key, form)) => Request::new(Method::POST, url)
                .body(
                    form_urlencoded::Serializer::new(String::new())
                        .extend_pairs(form)
                        .finish(),
                )
                .header("content-type", "application/x-www-form-urlencoded")
                .and_then(|request| request.header("idempotency-key", key)),
        };
        let request = request
            .and_then(|request| request.header("authorization", &self.authorization))
            .and_then(|request| request.header("stripe-version", API_VERSION));
        let request = request.map_err(|error| unknown(&error))?;
        let response = self
            .client
            .send(&request, &|_| BodyPolicy::Collect {
                max: MAX_RESPONSE_BYTES,
            })
            .await;
        let response = response.map_err(|error| unknown(&error))?;
        let status = response.head.status;
        let body = serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
        if status == StatusCode::OK && body.is_object() {
            Ok(body)
        } else {
            Err(ApiError::of_response(status, &body["error"]))
        }
    }

    /// Reads an object of a collection. Returns null if Stripe does not have it.
    pub async fn find(&self, collection: &str, id: &str) -> Result<Value, ApiError> {
        match self.request(&[collection, id], None).await {
            Err(ApiError::NotFound(_)) => Ok(Value::Null),
            found => found,
        }
    }

    /// Reads the page of a collection that follows the object `after`, newest first. Also returns whether there are more.
    pub async fn list(
        &self,
        collection: &str,
        after: Option<&str>,
    ) -> Result<(Vec<Value>, bool), ApiError> {
        let mut query = vec![("limit", "100")];
        query.extend(after.map(|id| ("starting_after", id)));
        let mut page = self.send(&[collection], &query, None).await?;
        match page["data"].take() {
            Value::Array(objects) => Ok((objects, page["has_more"] == true)),
            _ => Err(ApiError::Rejected(
                "Stripe's response is not a list".to_owned(),
            )),
        }
    }

    /// Returns the time at which a payment intent has succeeded, if Stripe tells it.
    pub async fn payment_time(&self, intent: &Value) -> Result<Option<u64>, ApiError> {
        let charge = self.expand("charges", &intent["latest_charge"]).await?;
        let transaction = self
            .expand("balance_transactions", &charge["balance_transaction"])
            .await?;
        // Other payment methods succeed days after their charge is created.
        let is_card = charge["payment_method_details"]["type"] == "card";
        Ok(dates::created(&transaction).or(dates::created(&charge).filter(|_| is_card)))
    }

    /// Reads the object that a reference names. Returns null if there is none, or if Stripe refuses to show it.
    async fn expand(&self, collection: &str, reference: &Value) -> Result<Value, ApiError> {
        let Some(id) = reference.as_str() else {
            return Ok(reference.clone());
        };
        match self.find(collection, id).await {
            Err(ApiError::Forbidden(_) | ApiError::Rejected(_)) => Ok(Value::Null),
            found => found,
        }
    }

    /// Returns an idempotency key that no earlier attempt has used, so that Stripe cannot repeat an internal error. It is
    /// safe for a confirmation or a cancellation, because a payment intent succeeds at most once.
    fn fresh_key(&self, prefix: &str) -> String {
        format!("{prefix}-{}", self.host.unix_time().as_nanos())
    }

    /// Looks up a customer's default payment method at Stripe.
    async fn default_method(&self, customer: &str) -> Result<String, ProviderError> {
        let known = self.request(&["customers", customer], None).await?;
        let method = known["invoice_settings"]["default_payment_method"]
            .as_str()
            .or(known["default_source"].as_str());
        method.map(str::to_owned).ok_or_else(|| {
            ProviderError::Declined(format!(
                "{customer} has no default payment method at Stripe"
            ))
        })
    }

    /// Confirms a payment intent as off-session. Retries without that flag for Stripe mocks, which reject it.
    async fn confirm_off_session(&self, id: &str) -> Result<Value, ApiError> {
        let path = ["payment_intents", id, "confirm"];
        match self
            .request(
                &path,
                Some((
                    &self.fresh_key(&format!("{id}-off-session")),
                    &[("off_session", "true")],
                )),
            )
            .await
        {
            // Only the mock's message identifies this rejection.
            Err(ApiError::Rejected(reason)) if reason.ends_with("Unexpected off_session") => {
                self.request(&path, Some((&self.fresh_key(id), &[]))).await
            }
            result => result,
        }
    }

    /// Reads a payment intent. An error response does not indicate whether money has moved.
    async fn intent(&self, intent: &str) -> Result<Value, ProviderError> {
        let read = self.request(&["payment_intents", intent], None).await;
        read.map_err(|error| ProviderError::Unknown(error.to_string()))
    }
}

impl Provider for Stripe {
    fn prepare<'a>(
        &'a self,
        key: &'a str,
        invoice: &'a Summary,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<String, ProviderError>> {
        Box::pin(async move {
            let currency = charge.currency;
            let amount = to_stripe_units(charge.amount, currency);
            let amount = amount.ok_or_else(|| {
                ProviderError::Declined(format!(
                    "Stripe cannot charge {}",
                    currency.show(charge.amount)
                ))
            })?;
            let method = match &charge.method {
                Some(method) => method.clone(),
                None => self.default_method(&charge.customer).await?,
            };
            let form = [
                ("amount", &*amount.to_string()),
                ("currency", &currency.code().to_ascii_lowercase()),
                ("customer", &charge.customer),
                ("payment_method", &method),
                (
                    &format!("metadata[{INVOICE}]"),
                    &format!("id:{}", invoice.id),
                ),
            ];
            let intent = match self.request(&["payment_intents"], Some((key, &form))).await {
                // An intent that the failed request may have created is never confirmed.
                Err(ApiError::Internal(_)) => {
                    let key = self.fresh_key(key);
                    self.request(&["payment_intents"], Some((&key, &form)))
                        .await?
                }
                response => response?,
            };
            intent["id"]
                .as_str()
                .map(str::to_owned)
                .ok_or_else(|| ProviderError::Unknown("Stripe names no payment intent".to_owned()))
        })
    }

    fn state<'a>(
        &'a self,
        id: &'a str,
        charge: &'a Charge,
    ) -> BoxFuture<'a, Result<Intent, ProviderError>> {
        Box::pin(async move {
            let intent = self.intent(id).await?;
            let amount = to_stripe_units(charge.amount, charge.currency);
            match intent["status"].as_str().unwrap_or_default() {
                "requires_confirmation" => Ok(Intent::Unconfirmed),
                "canceled" if intent["amount"].as_i64() == amount => Ok(Intent::Cancelled),
                "canceled" => Ok(Intent::Superseded),
                _ => outcome(&intent, None).map(|()| Intent::Succeeded),
            }
        })
    }

    fn receipt<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<Receipt>, ProviderError>> {
        Box::pin(async move {
            let unknown = |error: ApiError| ProviderError::Unknown(error.to_string());
            let intent = self.find("payment_intents", id).await.map_err(unknown)?;
            match intent["status"].as_str() {
                Some("succeeded") => {}
                Some("processing" | "requires_capture") => return Err(processing(&intent)),
                _ => return Ok(None),
            }
            let (amount, currency) = events::received(&intent)
                .map_err(|field| ProviderError::Unknown(format!("payment intent {id}: {field}")))?;
            let time = self.payment_time(&intent).await.map_err(unknown)?;
            Ok(Some(Receipt {
                amount,
                currency,
                time,
            }))
        })
    }

    fn confirm<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(async move {
            match self
                .confirm_off_session(id)
                .await
                .map_err(ProviderError::from)
            {
                Ok(confirmed) => outcome(&confirmed, None),
                // Another attempt may have confirmed it in the meantime.
                Err(ProviderError::Declined(reason)) => {
                    outcome(&self.intent(id).await?, Some(reason))
                }
                Err(unknown) => Err(unknown),
            }
        })
    }

    fn cancel<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(async move {
            let key = self.fresh_key(&format!("{id}-cancel"));
            let path = ["payment_intents", id, "cancel"];
            let response = self.request(&path, Some((&key, &[]))).await;
            // An earlier confirmation may have arrived in the meantime. The next attempt reads the state.
            response
                .map(drop)
                .map_err(|error| ProviderError::Unknown(error.to_string()))
        })
    }
}

/// Returns `Ok` if a payment intent has succeeded. `rejection` is Stripe's error response to its confirmation.
fn outcome(intent: &Value, rejection: Option<String>) -> Result<(), ProviderError> {
    let reason = intent["last_payment_error"]["message"]
        .as_str()
        .map(|reason| format!("Stripe declines it: {reason}"));
    match (
        intent["status"].as_str().unwrap_or_default(),
        rejection.or(reason),
    ) {
        ("succeeded", _) => Ok(()),
        ("requires_confirmation", Some(reason)) => Err(ProviderError::Declined(reason)),
        ("requires_action", None) => Err(ProviderError::Declined(
            "Stripe has not charged it: requires_action. The customer must authenticate the payment".to_owned(),
        )),
        (status @ ("requires_payment_method" | "requires_action" | "canceled"), reason) => {
            Err(ProviderError::Declined(reason.unwrap_or_else(|| {
                format!("Stripe has not charged it: {status}")
            })))
        }
        ("processing", _) => Err(processing(intent)),
        (status, _) => Err(ProviderError::Unknown(format!("Stripe is still at it: {status}"))),
    }
}

fn processing(intent: &Value) -> ProviderError {
    let id = events::id(intent).unwrap_or_default();
    ProviderError::Unknown(format!(
        "{PROCESSING} {id}, which takes days for a direct debit"
    ))
}

/// Returns whether a task's reason comes from [`processing`].
pub(super) fn is_processing(reason: &str) -> bool {
    reason.starts_with(PROCESSING)
}

fn signed(secret: &str, seconds: u64, body: &[u8]) -> (hmac::Key, Vec<u8>) {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.trim().as_bytes());
    (key, [format!("{seconds}.").as_bytes(), body].concat())
}

/// Computes the `Stripe-Signature` header of an event, as Stripe does.
pub fn signature(secret: &str, seconds: u64, body: &[u8]) -> String {
    let (key, text) = signed(secret, seconds, body);
    format!(
        "t={seconds},v1={}",
        HEXLOWER.encode(hmac::sign(&key, &text).as_ref())
    )
}

/// Verifies a `Stripe-Signature` header. `now` is in seconds. The error names the likely cause.
pub fn check_signature(
    secret: &str,
    header: &str,
    body: &[u8],
    now: u64,
) -> Result<(), &'static str> {
    let values = |name: &'static str| {
        header
            .split(',')
            .filter_map(move |pair| pair.trim().strip_prefix(name))
    };
    let seconds = values("t=")
        .next()
        .and_then(|seconds| seconds.parse::<u64>().ok())
        .ok_or("the Stripe-Signature header is missing or invalid")?;
    let (key, text) = signed(secret, seconds, body);
    let mut tags = values("v1=").filter_map(|tag| HEXLOWER.decode(tag.as_bytes()).ok());
    match tags.any(|tag| hmac::verify(&key, &text, &tag).is_ok()) {
        false => Err("the signature does not match invoices.stripe_webhook_secret"),
        true if seconds.abs_diff(now) > TOLERANCE => {
            Err("the signature timestamp is not within five minutes of this node's clock")
        }
        true => Ok(()),
    }
}
