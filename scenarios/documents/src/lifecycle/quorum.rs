//! A minority of the nodes is cut off. It must accept edits but not list them, and acknowledge nothing that needs a quorum.

use super::client::{Users, command, write};
use futures_util::future::try_join_all;
use holdfast_client::Call;
use holdfast_harness::{
    expect::{Checked, expect_equal, require},
    rest::get,
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// Requests the cluster's first token from a node without a quorum.
pub async fn request_first_token(users: &Users, rng: &mut SeededRng) -> Checked {
    users.operator.await_ready().await?;
    let nodes = users.shuffled_nodes(rng);
    users.partition(&[&nodes[..1], &nodes[1..]]);
    pause(users, rng).await;

    let token = command(Method::POST, "/v1/document-tokens/notes").json(&json!({"user": "ann"}));
    expect_failure(users, nodes[0], &token).await?;
    users.heal();
    Ok(())
}

pub async fn run(users: &Users, rng: &mut SeededRng) -> Checked {
    let nodes = users.shuffled_nodes(rng);
    let (minority, majority) = nodes.split_at(rng.range(1, nodes.len() as u64 / 2 + 1) as usize);
    let save_version =
        |version| command(Method::POST, "/v1/versions/notes").json(&json!({"version": version}));
    for call in [
        write("notes", "a"),
        write("old", "a"),
        save_version("first"),
    ] {
        users.commit(*rng.pick(&nodes), call).await?;
    }
    let mut committed = Vec::new();
    for node in minority {
        committed.push(listings(users, *node, "linearizable").await?);
    }

    users.partition(&[minority, majority]);
    for _ in 0..rng.range(1, 5) {
        let target = format!("{}?w=1", rng.pick(&["notes", "new"]));
        let edit = write(&target, "b");
        users.expect_success(*rng.pick(minority), &edit).await?;
        pause(users, rng).await;

        for (node, committed) in minority.iter().zip(&committed) {
            let listed = listings(users, *node, "stale").await?;
            let subject = "the list and the change feed of a node without a quorum";
            expect_equal("committed-only", subject, committed, &listed)
                .map_err(|violation| violation.at(*node))?;
        }
    }

    let calls = [
        command(Method::DELETE, "/v1/documents/old"),
        save_version("second"),
        command(Method::DELETE, "/v1/versions/notes?version=first"),
        command(Method::DELETE, "/v1/document-tokens/notes"),
    ];
    let attempt = |call| expect_failure(users, *rng.pick(minority), call);
    try_join_all(calls.iter().map(attempt)).await.map(drop)
}

/// Waits for a random time, after which a node that is cut off may or may not have noticed that.
async fn pause(users: &Users, rng: &mut SeededRng) {
    let pause = Duration::from_millis(rng.magnitude(10, 5_000));
    users.host.sleep(pause).await;
}

/// Reads the list of documents and the change feed.
async fn listings(users: &Users, node: u32, consistency: &str) -> Checked<Vec<Value>> {
    let mut listings = Vec::new();
    for path in ["/v1/documents", "/v1/document-changes"] {
        let call = get(format!("{path}?consistency={consistency}"));
        let body = users.expect_success(node, &call).await?;
        listings.push(serde_json::from_slice(&body).expect("the response is JSON"));
    }
    Ok(listings)
}

async fn expect_failure(users: &Users, node: u32, call: &Call) -> Checked {
    let result = users.operator.client(node).send(call).await;
    let message = || {
        let Call { method, target, .. } = call;
        format!("{method} {target}: expected a failure without a quorum, got success")
    };
    require(result.is_err(), "needs-quorum", message).map_err(|violation| violation.at(node))
}
