//! Outgoing webhooks, signed according to the Standard Webhooks specification.

use crate::{BodyPolicy, Client, Request};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_host::BoxFuture;
use holdfast_secrets::webhook::key;
use http::Method;
use ring::hmac;

/// Builds the signed request for a JSON event, timestamped with the client's clock. Returns `None` if the URL or the
/// secret is invalid.
pub fn request(client: &Client, url: &str, secret: &str, id: &str, body: &str) -> Option<Request> {
    let seconds = (client.host().unix_time().as_nanos() / 1_000_000_000).to_string();
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key(secret)?);
    let signature = hmac::sign(&key, format!("{id}.{seconds}.{body}").as_bytes());
    let signature = format!("v1,{}", BASE64.encode(signature));
    let headers = [
        ("content-type", "application/json"),
        ("webhook-id", id),
        ("webhook-timestamp", &seconds),
        ("webhook-signature", &signature),
    ];
    let request = Request::new(Method::POST, url.parse().ok()?).body(body.to_owned());
    let mut headers = headers.into_iter();
    let request = headers.try_fold(request, |request, (name, value)| {
        request.header(name, value)
    });
    request.ok()
}

/// Sends a webhook request.
///
/// # Errors
/// Returns the reason the event may not have been delivered. Any status other than 2xx is an error, including a
/// redirect.
pub fn send<'a>(client: &'a Client, request: &'a Request) -> BoxFuture<'a, Result<(), String>> {
    Box::pin(async move {
        match client.send(request, &|_| BodyPolicy::Discard).await {
            Ok(response) if response.head.status.is_success() => Ok(()),
            Ok(response) => Err(format!("the server returned {}", response.head.status)),
            Err(error) => Err(error.to_string()),
        }
    })
}
