//! Posts events, signed as Standard Webhooks describes it.

use crate::{command::Report, types::Webhook};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_http::{BodyPolicy, Client, Request};
use http::Method;
use ring::hmac;

/// Posts an event. Any answer but 2xx, a redirect too, is tried again.
pub(super) async fn call(client: &Client, webhook: &Webhook, id: &str, body: &str) -> Report {
    let seconds = (client.host().unix_time().as_nanos() / 1_000_000_000).to_string();
    let request = || {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &webhook.key()?);
        let signature = hmac::sign(&key, format!("{id}.{seconds}.{body}").as_bytes());
        let signature = format!("v1,{}", BASE64.encode(signature));
        let headers = [
            ("content-type", "application/json"),
            ("webhook-id", id),
            ("webhook-timestamp", &seconds),
            ("webhook-signature", &signature),
        ];
        let request =
            Request::new(Method::POST, webhook.url.as_deref()?.parse().ok()?).body(body.to_owned());
        headers
            .into_iter()
            .try_fold(request, |request, (name, value)| {
                request.header(name, value)
            })
            .ok()
    };
    let Some(request) = request() else {
        return Report::Failed("the webhook has no usable URL or secret".to_owned());
    };
    match client.send(&request, &|_| BodyPolicy::Discard).await {
        Ok(answer) if answer.head.status.is_success() => Report::Done,
        Ok(answer) => Report::Later(format!("it answers {}", answer.head.status)),
        Err(error) => Report::Later(error.to_string()),
    }
}
