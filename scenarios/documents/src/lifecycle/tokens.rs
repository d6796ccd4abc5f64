//! Tokens and the API key that issued them are revoked while one node is cut off. Afterwards no node may accept them.

use super::client::{SessionEnd, Users, command};
use holdfast_client::Call;
use holdfast_crdt::Document;
use holdfast_harness::{
    cluster::{endpoints, name},
    expect::Checked,
    rest,
};
use holdfast_sim::{check::Violation, draw::SeededRng};
use http::Method;
use serde_json::{Value, json};

const TOKENS: &str = "/v1/document-tokens/notes";

fn request(user: &str) -> Call {
    command(Method::POST, TOKENS).json(&json!({"user": user}))
}

fn token_in(body: &[u8]) -> String {
    let reply: Value = serde_json::from_slice(body).expect("the response is JSON");
    reply["token"].as_str().expect("it has a token").to_owned()
}

pub async fn run(users: &Users, rng: &mut SeededRng) -> Checked {
    let nodes = users.shuffled_nodes(rng);
    let isolated = nodes[0];
    let majority = &nodes[1..];
    let issue = |node, user| async move {
        let response = users.expect_success(node, &request(user)).await;
        response.map(|body| token_in(&body))
    };

    // Only the response to the first attempt has the key.
    let scopes = json!({"scopes": ["documents:read", "documents:write"]});
    let create = command(Method::POST, "/v1/keys").json(&scopes);
    let created = users.expect_success(isolated, &create).await?;
    let created: Value = serde_json::from_slice(&created).expect("the response is JSON");
    let key = created["key"].as_str().and_then(|key| key.parse().ok());
    let endpoint = endpoints(isolated + 1).split_off(isolated as usize);
    let backend = rest::client(&users.host, endpoint, key);

    let mut tokens = vec![
        ("ann's earlier token", issue(isolated, "ann").await?, false),
        ("bob's token", issue(*rng.pick(&nodes), "bob").await?, true),
    ];
    users.partition(&[&[isolated], majority]);
    let id = created["id"].as_str().expect("a key has an id");
    for target in [format!("{TOKENS}?user=ann"), format!("/v1/keys/{id}")] {
        let revoke = command(Method::DELETE, target);
        users.commit(*rng.pick(majority), revoke).await?;
    }
    tokens.push((
        "ann's later token",
        issue(*rng.pick(majority), "ann").await?,
        true,
    ));

    // The isolated node cannot know that the key is revoked.
    let response = backend.send(&request("eve")).await.map_err(|error| {
        let message = format!("expected a token from a node without a quorum, got: {error}");
        Violation::new("liveness", message).at(isolated)
    })?;
    tokens.push(("the revoked key's token", token_in(&response.body), false));
    users.heal();

    for node in nodes {
        for (description, token, is_valid) in &tokens {
            let subject = format!("whether {} accepts {description}", name(node));
            let query = format!("token={token}");
            let is_accepted = || async {
                let copy = &mut Document::default();
                Ok(users.sync(node, ("notes", &query), copy, &[]).await == SessionEnd::Saved)
            };
            users
                .eventually(("revocation", &subject), is_valid, is_accepted)
                .await?;
        }
    }
    Ok(())
}
