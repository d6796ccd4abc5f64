//! Delivers events to webhooks.

use holdfast_http::{Client, webhook};
use holdfast_invoices_state::{command::Report, types::Webhook};

pub(super) async fn call(client: &Client, to: &Webhook, id: &str, body: &str) -> Report {
    let request = || webhook::request(client, to.url.as_deref()?, to.secret.as_deref()?, id, body);
    match request() {
        Some(request) => webhook::send(client, &request)
            .await
            .map_or_else(Report::Later, |()| Report::Done),
        None => Report::Failed("the webhook has no usable URL or secret".to_owned()),
    }
}
