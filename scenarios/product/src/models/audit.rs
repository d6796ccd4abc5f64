//! The final checks of the replies, the prediction log and each node's revision.

use super::{
    history::{Exchange, History, Inference, MODEL, lock},
    workload::draw,
};
use holdfast_harness::client::TestClient;
use holdfast_inference::rest::read_reply;
use holdfast_models::{Repeated, api::Logged};
use http::Method;
use std::sync::Mutex;

/// The number of predictions that are replayed at the end.
const REPEATED: usize = 10;

/// Checks all replies and the log, and that each node reaches the latest revision.
pub(super) async fn run(client: &mut TestClient, history: &Mutex<History>) -> Option<()> {
    lock(history).check_all(client)?;
    let log = client
        .send(
            None,
            Method::GET,
            &format!("/v1/models/{MODEL}/predictions?last=1000"),
            String::new(),
        )
        .await?;
    let log: Logged = serde_json::from_slice(&log).expect("it is a log");
    lock(history).check_log(client, &log)?;
    let retained = lock(history).routes.last_key_value()?.1.versions.clone();
    for entry in log
        .items
        .iter()
        .filter(|entry| retained.contains(&entry.version))
        .step_by(log.items.len() / REPEATED + 1)
    {
        let response = client
            .send(
                None,
                Method::GET,
                &format!("/v1/models/{MODEL}/predictions/{}/repeat", entry.id),
                String::new(),
            )
            .await?;
        let again: Repeated = serde_json::from_slice(&response).expect("it is a repetition");
        client.check(again.is_identical, "same-bytes", || {
            format!(
                "expected a replay of prediction {} to be identical, got {again:?}",
                entry.id
            )
        })?;
        client.world.mark("repeated");
    }
    for node in 0..client.clients.len() {
        await_last_revision(client, history, node).await?;
    }
    Some(())
}

/// Waits until a node serves the latest revision to requests without a minimum revision.
async fn await_last_revision(
    client: &mut TestClient,
    history: &Mutex<History>,
    node: usize,
) -> Option<()> {
    let last = *lock(history).routes.last_key_value()?.0;
    loop {
        let request = Inference {
            version: String::new(),
            min_revision: 0,
            ..draw(client, history, "last".to_owned())
        };
        if request.is_valid() {
            let response = client.send_until_ok(Some(node), &request.call()).await?;
            let exchange =
                Exchange::of(request, read_reply(&response, None).expect("it is a reply"));
            lock(history).check(client, &exchange)?;
            if exchange.revision == last {
                return Some(());
            }
        }
        client.check(client.is_early(), "liveness", || {
            format!(
                "expected node-{} to serve revision {last}, got an earlier one",
                node + 1
            )
        })?;
        client.pause(500).await;
    }
}
